//! The ServiceAccount of the nodes. They never speak to Kubernetes, so it has no token and no rights.

use super::metadata;
use crate::names::Names;
use k8s_openapi::api::core::v1::ServiceAccount;
use strata_crds::{KVCluster, KVObjectStoreSpec};

/// None where the spec or the object store names an account of that very name: it is the user's.
pub(super) fn account(cluster: &KVCluster, store: Option<&KVObjectStoreSpec>) -> Option<ServiceAccount> {
    let name = Names::of(cluster).account();
    let of_role = store.and_then(|store| store.web_identity.as_ref()).map(|role| &role.service_account_name);
    let is_named = [cluster.spec.pod_template.service_account_name.as_ref(), of_role].contains(&Some(&name));
    (!is_named).then(|| ServiceAccount {
        metadata: metadata(cluster, name),
        automount_service_account_token: Some(false),
        ..ServiceAccount::default()
    })
}
