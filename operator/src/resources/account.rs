//! The ServiceAccount of the nodes. They never speak to Kubernetes, so it has no token and no rights.

use super::{Stores, metadata};
use crate::names::Names;
use k8s_openapi::api::core::v1::ServiceAccount;
use strata_crds::KVCluster;

/// None where the spec or the object store names an account of that very name: it is the user's.
pub(super) fn account(cluster: &KVCluster, stores: Stores<'_>) -> Option<ServiceAccount> {
    let name = Names::of(cluster).account();
    let is_named = [cluster.spec.pod_template.service_account_name.as_ref(), stores.account()].contains(&Some(&name));
    (!is_named).then(|| ServiceAccount {
        metadata: metadata(cluster, name),
        automount_service_account_token: Some(false),
        ..ServiceAccount::default()
    })
}
