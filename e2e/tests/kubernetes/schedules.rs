//! Backups by a schedule. What happens over weeks is tested with the operator's decisions; here it must be allowed to do it.

use crate::world::World;
use std::time::Duration;
use strata_crds::{KVBackup, KVScheduledBackup};
use strata_e2e::{failure::Failure, harness::kubernetes::manifest::archived};

const OLD_BACKUP: &str = "
apiVersion: strata.dev/v1alpha1
kind: KVBackup
metadata: {name: old, labels: {strata.dev/schedule: yearly}}
spec: {clusterRef: {name: scheduled}}
";

const LONG_AGO: &str = r#"{"status": {"phase": "Complete", "time": "2020-01-01T00:00:00Z", "endedAt": "2020-01-01T00:00:00Z"}}"#;

const SCHEDULE: &str = "
apiVersion: strata.dev/v1alpha1
kind: KVScheduledBackup
metadata: {name: yearly}
spec: {clusterRef: {name: scheduled}, schedule: '0 3 1 7 *'}
";

pub async fn a_schedule_makes_a_backup_and_deletes_an_old_one(world: &mut World) -> Result<(), Failure> {
    world.object_store().await?;
    world.kube.apply(OLD_BACKUP).await?;
    world.kube.kubectl(&["patch", "kvb", "old", "--subresource", "status", "--type", "merge", "--patch", LONG_AGO]).await?;
    let cluster = world.declare("scheduled", &archived("")).await?;
    world.kube.apply(SCHEDULE).await?;
    let look = |schedule: &KVScheduledBackup| {
        let newest = schedule.status.clone().and_then(|status| status.newest).map(|newest| newest.name);
        newest.filter(|name| name != "old").ok_or_else(|| format!("{:?}", schedule.status))
    };
    let newest = world.kube.until("yearly", Duration::from_secs(180), "the schedule has a new backup", look).await?;
    world.kube.delete(&["kvsb", "yearly"]).await?;
    let backups = world.kube.list::<KVBackup>("strata.dev/schedule=yearly").await?;
    let left: Vec<String> = backups.into_iter().filter_map(|backup| backup.metadata.name).collect();
    Failure::unless(left == [newest.clone()], || format!("only {newest} should be left, and these are: {left:?}"))?;
    world.kube.delete(&["kvb", &newest]).await?;
    world.remove(&cluster).await
}
