//! Volume claims that wait for a StorageClass.

use serde_json::{Value, json};
use strata_operator::{
    decide::decide,
    decision::Act,
    observation::Observation,
    observe::{claim_fact, set_fact},
};

/// A new cluster with a declared StorageClass, one in its StatefulSet, and a claim.
fn with_classes(declared: Option<&str>, in_set: Option<&str>, claim: Value) -> Observation {
    let spec = json!({"version": "0.1.0", "nodes": 3, "storage": {"size": "1Gi", "className": declared}});
    let metadata = json!({"name": "orders", "namespace": "shop", "uid": "1", "creationTimestamp": "2026-01-01T00:00:00Z"});
    let cluster = json!({"apiVersion": "strata.dev/v1alpha1", "kind": "KVCluster", "metadata": metadata, "spec": spec});
    let mut seen = Observation::of(serde_json::from_value(cluster).expect("a cluster"), "2026-01-02T00:00:00Z".parse().expect("a time"));
    let spec = json!({"selector": {}, "template": {}, "volumeClaimTemplates": [{"spec": {"storageClassName": in_set}}]});
    let set = serde_json::from_value(json!({"metadata": metadata, "spec": spec})).expect("a StatefulSet");
    seen.sets.insert("orders".to_owned(), set_fact(&set));
    seen.claims.insert("data-orders-0".to_owned(), claim_fact(&serde_json::from_value(claim).expect("a claim")));
    seen
}

#[test]
fn a_missing_default_class_is_named() {
    for (spec, is_named) in [(json!({}), true), (json!({"storageClassName": "standard"}), false), (json!({"volumeName": "disk"}), false)] {
        let status = decide(&with_classes(None, None, json!({"spec": spec}))).status;
        assert_eq!(status.conditions[0].message.contains("no default StorageClass"), is_named, "{status:?}");
    }
}

#[test]
fn a_new_class_replaces_the_stateful_set_and_then_only_its_unbound_claims() {
    let deleted = |in_set: Option<&str>, claim: Value| -> Vec<String> {
        let name = |act: Act| match act {
            Act::Remove { name, .. } | Act::Release { claim: name } => Some(name),
            _ => None,
        };
        decide(&with_classes(Some("fast"), in_set, claim)).acts.into_iter().filter_map(name).collect()
    };
    let made_by =
        |manager: &str| json!({"metadata": {"managedFields": [{"manager": manager, "fieldsV1": {"f:spec": {"f:accessModes": {}}}}]}});
    assert_eq!(deleted(None, json!({})), ["orders"]);
    for claim in [made_by("kube-controller-manager"), json!({"spec": {"storageClassName": "mistyped"}})] {
        assert_eq!(deleted(Some("fast"), claim), ["data-orders-0"]);
    }
    for (claim, why) in [
        (json!({"spec": {"volumeName": "disk"}}), "it is bound"),
        (json!({"spec": {"storageClassName": "fast"}}), "it has the class"),
        (json!({"spec": {"dataSource": {"kind": "VolumeSnapshot", "name": "monday"}}}), "it will have data"),
        (made_by("helm"), "a user prepared it"),
        (json!({"metadata": {"creationTimestamp": "2026-01-01T00:00:01Z"}}), "a webhook changed its class, and would again"),
    ] {
        assert!(deleted(Some("fast"), claim).is_empty(), "{why}");
    }
}
