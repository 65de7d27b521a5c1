//! Backups by a schedule. What happens over weeks is tested with the operator's decisions; here it must be allowed to do it.

use crate::world::World;
use std::{fs, path::PathBuf, time::Duration};
use strata_crds::{KVBackup, KVScheduledBackup, RehearsalResult};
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

const REHEARSED: &str = "
apiVersion: strata.dev/v1alpha1
kind: KVScheduledBackup
metadata: {name: rehearsed}
spec: {clusterRef: {name: rehearsed}, schedule: '0 3 1 7 *', rehearsal: {scratchSize: 64Mi}}
";

pub async fn a_rehearsal_passes_and_then_names_a_damaged_object(world: &mut World) -> Result<(), Failure> {
    world.object_store().await?;
    let cluster = world.declare("rehearsed", &archived("    path: rehearsed/archive\n")).await?;
    world.fill(&cluster, (0..20).map(|number| format!("key:{number}"))).await?;
    // The pod of this Job never starts, so the rehearsal passes only if the corrected schedule replaces the Job.
    world.kube.apply(&REHEARSED.replace("64Mi", "64Mi, scratchClassName: mistyped")).await?;
    let look = |schedule: &KVScheduledBackup| {
        schedule.status.clone().and_then(|status| status.rehearsal?.job).ok_or_else(|| format!("{:?}", schedule.status))
    };
    world.kube.until("rehearsed", Duration::from_secs(180), "the rehearsal has a Job", look).await?;
    let sound = rehearse(world).await?;
    Failure::unless(sound.reason == "Passed" && sound.message.contains("restored 20 keys"), || format!("{sound:?}"))?;

    let names = damage_tables(world.folder.join("s3/strata/rehearsed")).map_err(Failure::of("damage the backup"))?;
    let damaged = rehearse(world).await?;
    let is_named = names.iter().any(|name| damaged.message.contains(name));
    Failure::unless(damaged.reason == "Damaged" && is_named, || format!("{damaged:?}"))?;
    world.kube.delete(&["kvb", &sound.backup]).await?;
    world.remove(&cluster).await
}

/// A schedule that is created again rehearses the same backup again.
async fn rehearse(world: &World) -> Result<RehearsalResult, Failure> {
    world.kube.apply(REHEARSED).await?;
    let look = |schedule: &KVScheduledBackup| {
        schedule.status.clone().and_then(|status| status.rehearsal?.last).ok_or_else(|| format!("{:?}", schedule.status))
    };
    let result = world.kube.until("rehearsed", Duration::from_secs(300), "a rehearsal has ended", look).await?;
    world.kube.delete(&["kvsb", "rehearsed"]).await?;
    Ok(result)
}

/// Flips a bit in each table file below a folder, and returns their names.
fn damage_tables(folder: PathBuf) -> std::io::Result<Vec<String>> {
    let (mut paths, mut names) = (vec![folder], Vec::new());
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(fs::read_dir(path)?.flatten().map(|entry| entry.path()));
        } else if path.extension().is_some_and(|extension| extension == "sst") {
            let mut bytes = fs::read(&path)?;
            bytes[0] ^= 1;
            fs::write(&path, bytes)?;
            names.extend(path.file_name().map(|name| name.to_string_lossy().into_owned()));
        }
    }
    Ok(names)
}
