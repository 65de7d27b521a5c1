//! Which objects of a namespace belong to a cluster. The operator changes and deletes no others, and uses only
//! the ServiceAccount and the volume claims that a user has prepared.

use crate::names::{FIELD_MANAGER, LABEL_CLUSTER, LABEL_MANAGED_BY, Names};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, ObjectMeta, OwnerReference};
use kube::Resource;
use strata_crds::KVCluster;

/// The programs that run the StatefulSet controller: in Kubernetes, k3s and MicroK8s.
const CONTROLLER_MANAGERS: [&str; 3] = ["kube-controller-manager", "k3s", "kubelite"];

/// The usual labels for the name of an application.
const APPLICATION_LABELS: [&str; 3] = ["app.kubernetes.io/name", "app", "k8s-app"];

/// Whether the operator made an object for a KVCluster of this name.
///
/// The owner's UID does not count: a KVCluster that is applied again takes over what is left of the last one. An object without a controller is judged
/// by its labels, since `kubectl delete --cascade=orphan` and backup tools remove owner references.
pub fn is_ours(names: &Names, object: &ObjectMeta) -> bool {
    match object.owner_references.iter().flatten().find(|owner| owner.controller == Some(true)) {
        Some(owner) => {
            let is_of_group = owner.api_version.split('/').next() == Some(&KVCluster::group(&()));
            is_of_group && owner.kind == KVCluster::kind(&()) && owner.name == names.cluster
        }
        None => is_labelled(names, object) && label(object, LABEL_MANAGED_BY) == Some(FIELD_MANAGER),
    }
}

/// Whether an object has the label of the cluster. A volume claim has no other mark.
pub fn is_labelled(names: &Names, object: &ObjectMeta) -> bool {
    label(object, LABEL_CLUSTER) == Some(&names.cluster)
}

/// Whether a volume claim that lacks the cluster's label shows that it belongs to something else. Otherwise a user has prepared it for the cluster.
pub fn is_foreign_claim(cluster: &ObjectMeta, claim: &ObjectMeta) -> bool {
    // With `deletionPolicy.volumes: Delete`, Kubernetes gives a prepared claim to the cluster's StatefulSet, whose name is checked by itself.
    let set = claim.name.as_deref().and_then(|name| Some(name.strip_prefix("data-")?.rsplit_once('-')?.0));
    let is_other = |owner: &OwnerReference| owner.kind != "StatefulSet" || Some(owner.name.as_str()) != set;
    claim.owner_references.iter().flatten().any(is_other)
        || label(claim, LABEL_CLUSTER).is_some()
        // Charts and kustomizations put the same labels on all their objects.
        || APPLICATION_LABELS.iter().any(|key| label(claim, key).is_some_and(|name| name != "strata" && Some(name) != label(cluster, key)))
        || is_from_template(claim) == Some(true)
}

/// Whether Kubernetes created a volume claim from a template. `None` without managed fields, which the watch caches drop.
pub fn is_from_template(claim: &ObjectMeta) -> Option<bool> {
    // The field is required and immutable, so the claim's creator has set it.
    let is_creator =
        |entry: &&ManagedFieldsEntry| entry.fields_v1.as_ref().is_some_and(|fields| fields.0.pointer("/f:spec/f:accessModes").is_some());
    let creator = claim.managed_fields.iter().flatten().find(is_creator)?;
    Some(CONTROLLER_MANAGERS.contains(&creator.manager.as_deref()?))
}

fn label<'a>(object: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    object.labels.as_ref()?.get(key).map(String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_claim_is_prepared_unless_it_shows_another_use() {
        let owned = |kind: &str| json!({"ownerReferences": [{"apiVersion": "v1", "kind": kind, "name": "billing", "uid": "1"}]});
        let made_by = |manager: &str| json!({"managedFields": [{"manager": manager, "fieldsV1": {"f:spec": {"f:accessModes": {}}}}]});
        let cluster: ObjectMeta = serde_json::from_value(json!({"labels": {"app.kubernetes.io/name": "shop"}})).expect("metadata");
        for (mut claim, is_foreign) in [
            (json!({"labels": {"app.kubernetes.io/name": "shop"}}), false),
            (made_by("kubectl-create"), false),
            (json!({"labels": {"app.kubernetes.io/managed-by": "Helm", "app": "strata"}}), false),
            (owned("StatefulSet"), false),
            (owned("Database"), true),
            (made_by("kube-controller-manager"), true),
            (json!({"labels": {"app.kubernetes.io/name": "postgresql"}}), true),
            (json!({"labels": {"strata.dev/cluster": "other"}}), true),
        ] {
            claim["name"] = json!("data-billing-0");
            assert_eq!(is_foreign_claim(&cluster, &serde_json::from_value(claim.clone()).expect("metadata")), is_foreign, "{claim}");
        }
    }

    #[test]
    fn the_controller_decides_and_labels_do_where_there_is_none() {
        let names = Names { cluster: "billing".to_owned(), namespace: "shop".to_owned() };
        let owner =
            |api: &str, kind: &str, name: &str| json!([{"apiVersion": api, "kind": kind, "name": name, "uid": "old", "controller": true}]);
        let (none, unlabelled, ours) = (json!(null), json!(null), json!(names.labels()));
        for (owners, labels, expected, what) in [
            (owner("strata.dev/v1alpha1", "KVCluster", "billing"), &unlabelled, true, "somebody removed the labels"),
            (none.clone(), &ours, true, "an orphan"),
            (none.clone(), &unlabelled, false, "an application's"),
            (none, &json!(names.selector()), false, "an application's, labelled to be listed with the cluster"),
            (owner("strata.dev/v1alpha1", "KVCluster", "billing-a"), &ours, false, "another cluster's"),
            (owner("other.example/v1", "KVCluster", "billing"), &ours, false, "another operator's"),
        ] {
            let object = serde_json::from_value(json!({"ownerReferences": owners, "labels": labels})).expect("metadata");
            assert_eq!(is_ours(&names, &object), expected, "{what}");
        }
    }
}
