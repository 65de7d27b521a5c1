//! A restore replays a log that is longer than its volume, as long as the data fits.

use super::{VALUE_BYTES, holds_all, name, value};
use std::collections::BTreeSet;
use strata_archive::restore::Target;
use strata_e2e::{
    failure::Failure,
    harness::{
        node_process::{ArchiveSettings, Settings},
        process::Options,
        small_disk::SmallDisk,
    },
    say::say,
    scene::play_archived,
    workload::client::Door,
};

const DISK_BYTES: u64 = 160 << 20;

/// Each value is deleted when so many newer ones exist. They take half of the volume.
const KEPT: u32 = (DISK_BYTES / 2 / VALUE_BYTES as u64) as u32;

/// The first of these lie in a checkpoint, and the log after it is longer than the volume.
const VALUES: u32 = KEPT * 7 / 2;

/// The number of values in one command.
const BATCH: u32 = 32;

#[test]
fn a_log_that_is_longer_than_the_volume_is_restored_at_the_first_try() -> Result<(), Failure> {
    const NAME: &str = "a_log_that_is_longer_than_the_volume_is_restored_at_the_first_try";
    let archive = Some(ArchiveSettings::below("scenario/long-log"));
    let settings = Settings { archive, log_bytes: 16 << 20, disk_reserve_bytes: 48 << 20, ..Settings::default() };
    play_archived(NAME, Options { settings, ..Options::one_node(1) }, async |scene, _ground| {
        scene.cluster.bootstrap_archived().await?;
        let mut client = scene.client(Door::Plain, 0);
        for first in (0..VALUES).step_by(BATCH as usize) {
            if first == KEPT {
                scene.cluster.checkpoint_all().await?;
            }
            let pairs: Vec<_> = (first..first + BATCH).map(|nth| (name((0, nth)), value((0, nth)))).collect();
            client.ask(redis::cmd("MSET").arg(pairs)).await.map_err(Failure::Broken)?;
            if let Some(old) = first.checked_sub(KEPT) {
                let keys: Vec<_> = (old..old + BATCH).map(|nth| name((0, nth))).collect();
                client.ask(redis::cmd("DEL").arg(keys)).await.map_err(Failure::Broken)?;
            }
        }
        scene.cluster.until_archived().await?;
        scene.cluster.lose_everything().await?;

        scene.cluster.kill(0);
        let _disk = match SmallDisk::under(&scene.cluster.disk(0), DISK_BYTES) {
            Err(Failure::Lacking(why)) => {
                say(format!("skipped: {NAME}: {why}"));
                return Ok(());
            }
            disk => disk?,
        };
        scene.cluster.restart(0).await?;
        scene.cluster.restore(Target::Latest).await?;
        let kept: BTreeSet<_> = (VALUES - KEPT..VALUES).map(|nth| (0, nth)).collect();
        holds_all(&mut scene.client(Door::Plain, 0), &kept).await?;
        let said = std::fs::read_to_string(scene.cluster.log(0)).map_err(Failure::of("read the log"))?;
        Failure::unless(!said.contains("No space left"), || "the volume ran full".to_owned())
    })
}
