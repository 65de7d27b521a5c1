//! Which objects of a namespace belong to a cluster. The operator changes, mounts and deletes no others.

use crate::names::{FIELD_MANAGER, LABEL_CLUSTER, LABEL_MANAGED_BY, Names};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use strata_crds::KVCluster;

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

fn label<'a>(object: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    object.labels.as_ref()?.get(key).map(String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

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
