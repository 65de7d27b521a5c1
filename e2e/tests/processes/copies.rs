//! Large replicas on their way to another node.

use crate::bulk;
use std::time::Duration;
use strata_base::{PeerId, ShardId};
use strata_e2e::{
    failure::Failure,
    harness::{node_process::Settings, process::Options, wait},
    scene::{Scene, play},
};
use strata_node_api::{Copied, Progress, ShardReport};

/// How long a copy may take here.
const COPIED_DEADLINE: Duration = Duration::from_secs(90);

/// Two nodes; the second has nothing yet.
fn two_nodes(log_bytes: u64) -> Options {
    Options { nodes: 2, settings: Settings { log_bytes, ..Settings::default() }, ..Options::one_node(1) }
}

#[test]
fn a_copy_that_outlasts_the_log_s_budget_arrives_at_the_first_try() -> Result<(), Failure> {
    const LOG_BYTES: u64 = 4 << 20;
    play("a_copy_that_outlasts_the_log_s_budget_arrives_at_the_first_try", two_nodes(LOG_BYTES), async |scene| {
        scene.cluster.bootstrap().await?;
        bulk::write(scene, &[0], 32 << 20).join_all().await;
        scene.cluster.tell_directory_and_rate(Some(4 << 20)).await?;
        let before = leader(scene).await?;
        // Many times the log's budget while the copy is under way.
        let writers = bulk::write(scene, &[0], 1 << 30);
        let learner = scene.cluster.add_learner(before.shard, 1).await?;
        until_copied(scene, learner.peer).await?;
        let written = leader(scene).await?.last_index - before.last_index;
        drop(writers);
        Failure::unless(written > LOG_BYTES / (16 << 10), || format!("only {written} entries were written: the log was never too long"))?;
        let snapshots = installed(scene, before.shard);
        Failure::unless(snapshots == 1, || format!("it took {snapshots} snapshots"))
    })
}

#[test]
fn a_copy_whose_receiver_restarts_goes_on_with_the_files_that_it_lacks() -> Result<(), Failure> {
    play("a_copy_whose_receiver_restarts_goes_on_with_the_files_that_it_lacks", two_nodes(64 << 20), async |scene| {
        scene.cluster.bootstrap().await?;
        bulk::write(scene, &[0], 64 << 20).join_all().await;
        until_files_rest(scene).await?;
        scene.cluster.tell_directory_and_rate(Some(8 << 20)).await?;
        let shard = leader(scene).await?.shard;
        let learner = scene.cluster.add_learner(shard, 1).await?;
        wait::until(COPIED_DEADLINE, "most of the files are there", async || copied(scene, learner.peer, 70).await).await?;
        scene.cluster.kill(1);
        wait::until(COPIED_DEADLINE, "the transfer broke off", async || match copied(scene, learner.peer, 0).await {
            Ok(copied) => Err(format!("{copied:?}")),
            Err(_) => Ok(()),
        })
        .await?;
        scene.cluster.restart(1).await?;
        let again = wait::until(COPIED_DEADLINE, "the next transfer is under way", async || copied(scene, learner.peer, 0).await).await?;
        let is_on = again.done_bytes >= again.total_bytes / 3;
        Failure::unless(is_on, || format!("it should go on where it was, and began with {again:?}"))?;
        until_copied(scene, learner.peer).await
    })
}

#[test]
fn a_second_copy_sends_only_the_new_files() -> Result<(), Failure> {
    play("a_second_copy_sends_only_the_new_files", two_nodes(4 << 20), async |scene| {
        scene.cluster.bootstrap().await?;
        bulk::write(scene, &[0], 96 << 20).join_all().await;
        until_files_rest(scene).await?;
        let learner = scene.cluster.add_learner(leader(scene).await?.shard, 1).await?;
        until_copied(scene, learner.peer).await?;
        scene.cluster.kill(1);
        let left_at = leader(scene).await?.last_index;
        wait::until(COPIED_DEADLINE, "the log has left the learner behind", async || {
            bulk::write(scene, &[0], 1 << 20).join_all().await;
            wait::pause(Duration::from_millis(500)).await;
            let first = leader(scene).await.map_err(|failure| failure.to_string())?.first_index;
            if first > left_at + 1 { Ok(()) } else { Err(format!("it begins at {first}")) }
        })
        .await?;
        scene.cluster.restart(1).await?;
        until_copied(scene, learner.peer).await?;
        let sent = scene.cluster.snapshot_bytes_sent(0)?;
        Failure::unless(matches!(sent[..], [first, .., last] if last < first / 2), || format!("the copies sent {sent:?} bytes"))
    })
}

/// What the leader of the only shard says of it.
async fn leader(scene: &Scene) -> Result<ShardReport, Failure> {
    let view = scene.cluster.until_led(&[0]).await?;
    let (_, leader) = view.leader(scene.cluster.shards()[0]).ok_or_else(|| Failure::broken("it is led"))?;
    Ok(leader.clone())
}

/// How far the copy for a member is, once so many percent of it are there.
async fn copied(scene: &Scene, peer: PeerId, percent: u64) -> Result<Copied, String> {
    let copied = progress(&leader(scene).await.map_err(|failure| failure.to_string())?, peer)?.copied;
    let copied = copied.ok_or_else(|| "nothing is on its way".to_owned())?;
    if copied.done_bytes >= copied.total_bytes / 100 * percent { Ok(copied) } else { Err(format!("{copied:?}")) }
}

fn progress(leader: &ShardReport, peer: PeerId) -> Result<Progress, String> {
    leader.progress.iter().find(|progress| progress.peer == peer).copied().ok_or_else(|| format!("{peer} is no member"))
}

/// Waits until a member keeps up with its leader.
async fn until_copied(scene: &Scene, peer: PeerId) -> Result<(), Failure> {
    wait::until(COPIED_DEADLINE, &format!("{peer} keeps up"), async || {
        let progress = progress(&leader(scene).await.map_err(|failure| failure.to_string())?, peer)?;
        if progress.matched > 0 && progress.behind_millis.is_none() { Ok(()) } else { Err(format!("{progress:?}")) }
    })
    .await
}

/// Waits until no compaction exchanges the files of the shard.
async fn until_files_rest(scene: &Scene) -> Result<(), Failure> {
    wait::until(COPIED_DEADLINE, "the files of the shard stay as they are", async || {
        let size = async || leader(scene).await.map(|leader| leader.file_bytes).map_err(|failure| failure.to_string());
        let before = size().await?;
        wait::pause(Duration::from_secs(2)).await;
        let after = size().await?;
        if before == after && before > 0 { Ok(()) } else { Err(format!("{before} bytes became {after}")) }
    })
    .await
}

/// How many snapshots of the shard the second node installed.
fn installed(scene: &Scene, shard: ShardId) -> usize {
    let log = std::fs::read_to_string(scene.cluster.log(1)).unwrap_or_default();
    log.matches(&format!("snapshot of shard {shard} installed")).count()
}
