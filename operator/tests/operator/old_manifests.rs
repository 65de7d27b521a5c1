//! The example manifests of earlier builds, in `e2e/fixtures/manifests`: the operator reads every field, and their clusters get pods.

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;
use std::{collections::BTreeMap, fs, path::Path};
use strata_crds::{KVBackup, KVCluster, KVLoad, KVObjectStore, KVObjectStoreSpec, KVRestore, KVScheduledBackup};
use strata_golden::files;
use strata_operator::{
    observation::Defaults,
    resources::{Kept, Stores, objects},
};

#[test]
fn old_examples_are_read_and_their_clusters_get_pods() {
    for build in files("../e2e/fixtures/manifests", "") {
        let (mut clusters, mut stores) = (Vec::new(), BTreeMap::new());
        for document in files(build.join("examples"), ".yaml").iter().flat_map(|path| documents(path)) {
            match document["kind"].as_str().expect("an object has a kind") {
                "KVCluster" => clusters.push(read::<KVCluster>(&document)),
                "KVObjectStore" => {
                    let store: KVObjectStore = read(&document);
                    stores.insert(store.metadata.name.expect("a store has a name"), store.spec);
                }
                "KVBackup" => drop(read::<KVBackup>(&document)),
                "KVLoad" => drop(read::<KVLoad>(&document)),
                "KVRestore" => drop(read::<KVRestore>(&document)),
                "KVScheduledBackup" => drop(read::<KVScheduledBackup>(&document)),
                other => assert_eq!(other, "Secret"),
            }
        }
        assert!(!clusters.is_empty(), "{} has no cluster", build.display());
        for mut cluster in clusters {
            // The API server adds these.
            cluster.metadata.namespace = Some("shop".to_owned());
            cluster.metadata.uid = Some("11111111-2222-3333-4444-555555555555".to_owned());
            assert_eq!(pods(&cluster, &stores), i64::from(cluster.spec.nodes), "{}: {:?}", build.display(), cluster.metadata.name);
        }
    }
}

fn documents(path: &Path) -> Vec<Value> {
    let text = fs::read_to_string(path).expect("a fixture is readable");
    serde_yaml_ng::Deserializer::from_str(&text).map(|document| Value::deserialize(document).expect("a fixture is YAML")).collect()
}

/// Serde skips unknown fields, so the object is written again and compared.
fn read<K: DeserializeOwned + Serialize>(document: &Value) -> K {
    let object: K = serde_json::from_value(document.clone()).unwrap_or_else(|error| panic!("{document} is refused: {error}"));
    let written = serde_json::to_value(&object).expect("an object is JSON");
    assert!(contains(&written, document), "{document} is read as {written}");
    object
}

fn contains(whole: &Value, part: &Value) -> bool {
    match part {
        Value::Object(fields) => fields.iter().all(|(name, field)| contains(&whole[name], field)),
        Value::Array(items) => items.iter().enumerate().all(|(index, item)| contains(&whole[index], item)),
        _ => whole == part,
    }
}

/// The number of pods in all StatefulSets of a cluster.
fn pods(cluster: &KVCluster, stores: &BTreeMap<String, KVObjectStoreSpec>) -> i64 {
    let archive = cluster.spec.archive.as_ref().map(|archive| &stores[&archive.object_store_ref.name]);
    let source = cluster.spec.bootstrap.source_store_ref.as_ref().map(|store| &stores[&store.name]);
    let defaults = Defaults { node_image: "strata".to_owned(), operator_namespace: None };
    objects(cluster, Stores { archive, source }, &defaults, &Kept::default())
        .iter()
        .filter(|object| object.types.as_ref().is_some_and(|types| types.kind == "StatefulSet"))
        .filter_map(|set| set.data["spec"]["replicas"].as_i64())
        .sum()
}
