//! Every branch of the health check for Argo CD. A Kubernetes scenario gives it what the operator really writes.

use serde_json::json;
use strata_e2e::{
    failure::Failure,
    harness::{argocd::health, process::Options},
    scene::play,
    workload::client::Door,
};

/// The kind, the observed generation of 2, the conditions with `!` before false ones, their reason, and the health.
const CASES: [(&str, i64, &str, &str, &str); 11] = [
    ("KVCluster", 2, "Ready !Progressing !Degraded", "Serving", "Healthy"),
    ("KVCluster", 1, "Ready !Progressing !Degraded", "Serving", "Progressing"),
    ("KVCluster", 2, "Ready Progressing !Degraded", "Serving", "Progressing"),
    ("KVCluster", 2, "!Ready Progressing !Degraded", "Pending", "Progressing"),
    ("KVCluster", 2, "Ready Progressing Degraded", "AccessDenied", "Degraded"),
    ("KVObjectStore", 2, "!Ready", "AccessDenied", "Degraded"),
    ("KVScheduledBackup", 2, "Ready", "Scheduled", "Healthy"),
    ("KVScheduledBackup", 2, "!Ready", "Suspended", "Suspended"),
    ("KVBackup", 2, "!Complete !Failed", "Running", "Progressing"),
    ("KVRestore", 1, "Complete !Failed !Independent", "Complete", "Healthy"),
    ("KVLoad", 2, "!Complete Failed", "Damaged", "Degraded"),
];

#[test]
fn argo_cd_is_told_the_health_of_every_kind() -> Result<(), Failure> {
    play("argo_cd_is_told_the_health_of_every_kind", Options::three_nodes(1), async |scene| {
        scene.cluster.bootstrap().await?;
        let mut lua = scene.client(Door::Plain, 0);
        let new =
            strata_crds::definitions().into_iter().map(|(_, definition)| (json!({"kind": definition.spec.names.kind}), "Progressing"));
        let observed = CASES.map(|(kind, generation, conditions, reason, expected)| {
            let condition = |word: &str| {
                let (name, status) = word.strip_prefix('!').map_or((word, "True"), |name| (name, "False"));
                json!({"type": name, "status": status, "reason": reason, "message": ""})
            };
            let status = json!({"observedGeneration": generation, "conditions": conditions.split(' ').map(condition).collect::<Vec<_>>()});
            (json!({"kind": kind, "metadata": {"generation": 2}, "status": status}), expected)
        });
        let mut restarting = observed.iter().find(|(_, health)| *health == "Degraded").expect("a cluster is degraded").0.clone();
        restarting["status"]["update"] = json!({});
        for (object, expected) in new.chain(observed).chain([(restarting, "Progressing")]) {
            let found = health(&mut lua, &object).await?;
            Failure::unless(found == expected, || format!("{object} is {found}, not {expected}"))?;
        }
        Ok(())
    })
}
