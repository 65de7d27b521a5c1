//! Collects what a bug report needs into a folder. A part that cannot be fetched is named, and the others are kept.

use crate::{
    Result,
    arguments::Target,
    kubectl::{Kubectl, name, namespace},
    limits::{CALLS_MAX, LOG_LINES_MAX},
    redact,
    terminal::progress_bar,
    views::jobs::Bundle,
};
use futures_util::{StreamExt, stream};
use serde_json::Value;
use std::path::Path;
use strata_crds::KVCluster;
use strata_node_api::REPLICAS_PATH;

/// Kinds of which all objects in the namespace are collected.
const OF_NAMESPACE: [&str; 7] = ["kvclusters", "kvobjectstores", "kvbackups", "kvscheduledbackups", "kvrestores", "kvloads", "events"];
/// Kinds of which the objects with the cluster's label are collected.
const OF_CLUSTER: [&str; 8] =
    ["pods", "statefulsets", "deployments", "persistentvolumeclaims", "services", "configmaps", "poddisruptionbudgets", "networkpolicies"];
const OPERATORS: &str = "app.kubernetes.io/name=strata-operator";

/// What one file holds.
enum Part<'a> {
    Objects { kubectl: &'a Kubectl, kind: &'a str, selector: &'a str },
    Log { kubectl: &'a Kubectl, pod: &'a str, container: &'a str, is_previous: bool },
    Page { kubectl: &'a Kubectl, pod: &'a str, path: &'a str },
}

pub async fn collect(kubectl: &Kubectl, target: &Target, folder: &Path, operator_namespace: Option<String>) -> Result<Bundle> {
    let cluster = kubectl.cluster(target).await?;
    let selector = &format!("strata.dev/cluster={}", name(&cluster));
    let operator = &Kubectl { namespace: operator_namespace.or(kubectl.namespace.clone()), ..kubectl.clone() };
    let (nodes, operators) = (pods(kubectl, selector).await, pods(operator, OPERATORS).await);
    let mirrors = pods(kubectl, &format!("strata.dev/mirror-of={}", name(&cluster))).await;
    let mut bundle = Bundle { folder: folder.display().to_string(), files: Vec::new(), missing: Vec::new() };
    bundle.missing.extend(operators.is_empty().then(|| "the operator's log: no pod was found; set --operator-namespace".to_owned()));

    let kinds = OF_NAMESPACE.map(|kind| (kind, "")).into_iter().chain(OF_CLUSTER.map(|kind| (kind, selector.as_str())));
    let mut parts: Vec<_> = kinds.map(|(kind, selector)| (format!("{kind}.json"), Part::Objects { kubectl, kind, selector })).collect();
    parts.push(("operators.json".to_owned(), Part::Objects { kubectl: operator, kind: "pods", selector: OPERATORS }));
    parts.extend(
        operators.iter().flat_map(|pod| logs(operator, pod)).chain(nodes.iter().chain(&mirrors).flat_map(|pod| logs(kubectl, pod))),
    );
    for pod in nodes.iter().filter_map(|pod| pod["metadata"]["name"].as_str()) {
        let pages = [("metrics.txt", "/metrics"), ("replicas.json", REPLICAS_PATH)];
        parts.extend(pages.map(|(ending, path)| (format!("{pod}.{ending}"), Part::Page { kubectl, pod, path })));
    }

    let unwritable = |error| format!("cannot write {}: {error}; choose another folder with --to", folder.display());
    std::fs::create_dir(folder).map_err(unwritable)?;
    let bar = progress_bar(parts.len() as u64);
    let mut fetched = stream::iter(&parts).map(|(file, part)| async { (file.clone(), fetch(part, &cluster).await) }).buffered(CALLS_MAX);
    while let Some((file, text)) = fetched.next().await {
        bar.inc(1);
        match text {
            Ok(text) => {
                std::fs::write(folder.join(&file), redact::urls(&text)).map_err(unwritable)?;
                bundle.files.push(file);
            }
            Err(error) => bundle.missing.push(format!("{file}: {error}")),
        }
    }
    Ok(bundle)
}

/// No pods if they cannot be listed; the file of these pods then fails with the reason.
async fn pods(kubectl: &Kubectl, selector: &str) -> Vec<Value> {
    let list: Value = kubectl.get(&["pods", "--selector", selector]).await.unwrap_or_default();
    list["items"].as_array().cloned().unwrap_or_default()
}

/// The logs of Strata's own container. Those of sidecars may hold anything.
fn logs<'a>(kubectl: &'a Kubectl, object: &'a Value) -> Vec<(String, Part<'a>)> {
    let (pod, mut parts) = (object["metadata"]["name"].as_str().unwrap_or_default(), Vec::new());
    for status in object["status"]["containerStatuses"].as_array().into_iter().flatten() {
        let Some(container @ ("strata-node" | "operator" | "mirror")) = status["name"].as_str() else { continue };
        let log = |ending, is_previous| (format!("{pod}.{ending}"), Part::Log { kubectl, pod, container, is_previous });
        parts.push(log("log", false));
        parts.extend((status["restartCount"] != 0).then(|| log("previous.log", true)));
    }
    parts
}

async fn fetch(part: &Part<'_>, cluster: &KVCluster) -> Result<String> {
    match *part {
        Part::Objects { kubectl, kind, selector } => {
            let mut list = kubectl.get(&[kind, "--selector", selector]).await?;
            redact::object(&mut list);
            Ok(format!("{list:#}\n"))
        }
        Part::Log { kubectl, pod, container, is_previous } => {
            kubectl
                .run(&["logs", pod, "--container", container, &format!("--tail={LOG_LINES_MAX}"), &format!("--previous={is_previous}")])
                .await
        }
        Part::Page { kubectl, pod, path } => kubectl.page(namespace(cluster), pod, path).await,
    }
}
