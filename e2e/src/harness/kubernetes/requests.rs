//! How many requests the operator sends, as the API server counts them.

use super::kube::{Kube, NAMESPACE};
use crate::failure::Failure;

/// The API server counts requests by the FlowSchema that they match. This one matches the operator's, its Lease included. Watches are left out:
/// all connect anew in the same second, every two minutes, so a short count would have none or twice their share.
fn flow_schema() -> String {
    format!(
        "apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {{name: strata-operator}}
spec:
  matchingPrecedence: 50
  priorityLevelConfiguration: {{name: workload-low}}
  rules:
  - subjects: [{{kind: ServiceAccount, serviceAccount: {{namespace: {NAMESPACE}, name: strata}}}}]
    resourceRules: [{{apiGroups: ['*'], resources: ['*'], verbs: [get, list, create, update, patch, delete], namespaces: ['*'], clusterScope: true}}]
    nonResourceRules: [{{nonResourceURLs: ['*'], verbs: ['*']}}]
"
    )
}

/// Starts the count.
pub async fn count(kube: &Kube) -> Result<(), Failure> {
    kube.apply(&flow_schema()).await
}

/// The requests since [`count`].
pub async fn counted(kube: &Kube) -> Result<u64, Failure> {
    let page = kube.kubectl(&["get", "--raw", "/metrics"]).await?;
    let series =
        page.lines().filter(|line| line.starts_with("apiserver_flowcontrol_dispatched_requests_total{flow_schema=\"strata-operator\""));
    Ok(series.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum())
}
