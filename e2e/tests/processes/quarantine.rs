//! One volume is rolled back to a snapshot of the same boot. Its store has forgotten acknowledged writes, and must not vote again.

use std::{path::PathBuf, time::Duration};
use strata_base::{FeatureLevel, PeerId, StoreId};
use strata_e2e::{
    failure::Failure,
    harness::{
        process::{Options, ProcessCluster},
        resp::Connection,
        wait,
    },
    scene::{Scene, play},
    workload::{Load, Size},
};
use strata_node_api::{Answer, MemberChange, NodeState, OrderKind};

const DEADLINE: Duration = Duration::from_secs(30);

/// The only node that keeps all writes.
const LEADER: usize = 0;
const ROLLED_BACK: usize = 1;
/// Misses the last writes, so with the vote of the rolled-back node it would lose them.
const LAGGING: usize = 2;

/// Twice the time within which a node stores what it has heard of its peers.
const REMEMBERED_MILLIS: u64 = 2_400;

#[test]
fn a_rolled_back_store_that_has_met_the_leader_elects_nobody_and_is_replaced() -> Result<(), Failure> {
    play("a_rolled_back_store_that_has_met_the_leader_elects_nobody_and_is_replaced", Options::three_nodes(2), async |scene| {
        let load = begin(scene).await?;
        scene.cluster.kill(LAGGING);
        let snapshot = take_snapshot(&scene.cluster).await?;
        load.until_acknowledged(300).await?;
        // These writes may fit between two rounds of gossip, and a leader without a quorum soon forgets what its followers had.
        until_it_has_run(&scene.cluster, ROLLED_BACK, 1_000).await?;
        scene.cluster.kill(ROLLED_BACK);
        scene.cluster.replace_disk(ROLLED_BACK, &snapshot)?;
        scene.cluster.launch(ROLLED_BACK)?;
        until_it_exits(&mut scene.cluster).await?;
        scene.cluster.kill(LEADER);
        scene.cluster.restart(LAGGING).await?;
        let quarantine = restart_without_quorum(&mut scene.cluster).await?;

        scene.cluster.restart(LEADER).await?;
        load.until_acknowledged(100).await?;
        let late = scene.cluster.order(ROLLED_BACK, OrderKind::DiscardStore { quarantine: "an earlier one".to_owned() }).await;
        Failure::unless(matches!(late, Ok(Answer::Refused { .. })), || format!("an order for another quarantine got {late:?}"))?;
        let state = end_quarantine(&mut scene.cluster, OrderKind::DiscardStore { quarantine }).await?;
        Failure::unless(state == NodeState::Empty, || format!("a discarded store is {state:?}"))?;
        scene.cluster.replace_store(ROLLED_BACK).await?;
        scene.judge(load).await
    })
}

#[test]
fn a_restarted_follower_finds_a_rollback_and_the_loss_can_be_accepted() -> Result<(), Failure> {
    play("a_restarted_follower_finds_a_rollback_and_the_loss_can_be_accepted", Options::three_nodes(2), async |scene| {
        let load = begin(scene).await?;
        let snapshot = take_snapshot(&scene.cluster).await?;
        load.until_acknowledged(100).await?;
        until_it_has_run(&scene.cluster, LAGGING, REMEMBERED_MILLIS).await?;
        scene.cluster.kill(LAGGING);
        load.until_acknowledged(300).await?;
        scene.cluster.kill_all(&[LEADER, ROLLED_BACK]);
        scene.cluster.replace_disk(ROLLED_BACK, &snapshot)?;
        scene.cluster.restart(LAGGING).await?;
        scene.cluster.launch(ROLLED_BACK)?;
        until_it_exits(&mut scene.cluster).await?;
        let quarantine = restart_without_quorum(&mut scene.cluster).await?;

        // Once the others have all writes again, accepting the loss loses nothing.
        scene.cluster.restart(LEADER).await?;
        scene.cluster.until_led(&[LEADER, LAGGING]).await?;
        end_quarantine(&mut scene.cluster, OrderKind::AcceptLoss { quarantine }).await?;
        scene.cluster.until_whole().await?;
        scene.judge(load).await
    })
}

#[test]
fn a_rollback_that_loses_only_a_ban_is_found() -> Result<(), Failure> {
    play("a_rollback_that_loses_only_a_ban_is_found", Options::three_nodes(1), async |scene| {
        let cluster = &mut scene.cluster;
        cluster.join_all().await?;
        cluster.until_heard().await?;
        let snapshot = take_snapshot(cluster).await?;
        cluster.obey(ROLLED_BACK, OrderKind::Ban { stores: [StoreId(7)].into() }).await?;
        wait::until(DEADLINE, "the log is synced", async || match cluster.report(ROLLED_BACK).await?.disk.fsyncs {
            0 => Err("it never was".to_owned()),
            _ => Ok(()),
        })
        .await?;
        until_it_has_run(cluster, ROLLED_BACK, REMEMBERED_MILLIS).await?;
        cluster.until_heard().await?;
        cluster.kill(ROLLED_BACK);
        cluster.replace_disk(ROLLED_BACK, &snapshot)?;
        cluster.launch(ROLLED_BACK)?;
        until_it_exits(cluster).await?;
        let reason = cluster.restart(ROLLED_BACK).await?.integrity.quarantine.unwrap_or_default();
        Failure::unless(reason.contains("rolled back"), || format!("the report says {reason:?}"))
    })
}

#[test]
fn the_last_copy_of_a_write_outlives_its_removal_and_can_be_recovered() -> Result<(), Failure> {
    play("the_last_copy_of_a_write_outlives_its_removal_and_can_be_recovered", Options::three_nodes(1), async |scene| {
        let cluster = &mut scene.cluster;
        diverge(cluster).await?;
        until_it_is_kept(cluster).await?;
        let shard = cluster.shards()[0];
        wait::until(DEADLINE, "the shard has removed the replica", async || {
            let view = cluster.view().await;
            let (node, led) = view.leader(shard).ok_or("nobody leads")?;
            if led.members.len() == 2 && !led.is_joint {
                return Ok(());
            }
            let changes = vec![MemberChange::Remove { peer: PeerId(1) }];
            Err(format!("{:?}", cluster.order(node, OrderKind::ChangeMembers { shard, shard_epoch: led.shard_epoch, changes }).await))
        })
        .await?;
        cluster.restart(LEADER).await?;
        until_it_is_kept(cluster).await?;
        until_it_has_run(cluster, LEADER, 1_000).await?;

        cluster.kill_all(&[ROLLED_BACK, LAGGING]);
        cluster.restart(LEADER).await?;
        cluster.recover_from(LEADER).await?;
        cluster.restart(LEADER).await?;
        cluster.until_led(&[LEADER]).await?;
        Connection::open(cluster.ports(LEADER).plain).await?.expect("GET 20", "acknowledged").await
    })
}

/// The two other nodes go on without writes that the first one has committed. Then that one returns.
async fn diverge(cluster: &mut ProcessCluster) -> Result<(), Failure> {
    cluster.bootstrap().await?;
    cluster.change_catalog(|catalog| catalog.feature_level = FeatureLevel::FORCED_RECOVERY).await?;
    cluster.until_converged().await?;
    cluster.kill(LAGGING);
    cluster.until_led(&[LEADER, ROLLED_BACK]).await?;
    let (snapshot, shard) = (take_snapshot(cluster).await?, cluster.shards()[0]);
    let mut client = Connection::open(cluster.ports(LEADER).plain).await?;
    // More entries than the elections of the others will make.
    for key in 1..=20 {
        client.expect(&format!("SET {key} acknowledged"), "OK").await?;
    }
    let term = wait::until(DEADLINE, "the first node has applied the writes", async || {
        cluster.report(LEADER).await?.shards.iter().find(|replica| replica.keys == 20).map(|replica| replica.term).ok_or(String::new())
    })
    .await?;
    cluster.kill(ROLLED_BACK);
    cluster.shut_down(LEADER).await?;
    cluster.replace_disk(ROLLED_BACK, &snapshot)?;
    // Otherwise the first node would have this one quarantined, and the other history would lose its leader.
    std::fs::write(cluster.disk(ROLLED_BACK).join("ACCEPT-LOSS"), "").map_err(Failure::of("accept the loss"))?;
    cluster.restart(ROLLED_BACK).await?;
    cluster.restart(LAGGING).await?;
    while let Some((node, _)) = cluster.until_led(&[ROLLED_BACK, LAGGING]).await?.leader(shard).filter(|(_, led)| led.term <= term) {
        cluster.restart(node).await?;
    }
    cluster.restart(LEADER).await.map(drop)
}

async fn until_it_is_kept(cluster: &ProcessCluster) -> Result<(), Failure> {
    wait::until(DEADLINE, "the first node has stopped its replica", async || {
        let replicas = cluster.report(LEADER).await?.shards;
        let is_kept = replicas.iter().filter_map(|replica| replica.stopped.as_ref()).any(|reason| reason.contains("rolled back"));
        if is_kept { Ok(()) } else { Err(format!("{replicas:?}")) }
    })
    .await
}

async fn begin(scene: &mut Scene) -> Result<Load, Failure> {
    scene.cluster.bootstrap().await?;
    let load = scene.load(Size::default());
    load.until_acknowledged(100).await?;
    scene.cluster.until_whole().await?;
    Ok(load)
}

async fn take_snapshot(cluster: &ProcessCluster) -> Result<PathBuf, Failure> {
    let snapshot = cluster.folder().join("snapshot");
    cluster.copy_disk(ROLLED_BACK, &snapshot).await?;
    Ok(snapshot)
}

/// Restarts the rolled-back node beside the lagging one, and returns why it is quarantined.
async fn restart_without_quorum(cluster: &mut ProcessCluster) -> Result<String, Failure> {
    let reason = cluster.restart(ROLLED_BACK).await?.integrity.quarantine.unwrap_or_default();
    until_it_has_run(cluster, ROLLED_BACK, REMEMBERED_MILLIS).await?;
    let led = cluster.view_of(&[LAGGING]).await.led_by(LAGGING);
    Failure::unless(led.is_empty(), || format!("the node that lacks acknowledged writes leads {led:?}"))?;
    let readiness = cluster.readiness(ROLLED_BACK).await;
    let is_named = reason.contains("rolled back") && readiness.as_ref().is_err_and(|why| why.contains(&reason));
    Failure::unless(is_named, || format!("the report says {reason:?}, and the probe {readiness:?}")).map(|()| reason)
}

async fn end_quarantine(cluster: &mut ProcessCluster, order: OrderKind) -> Result<NodeState, Failure> {
    // The process may end before its answer has left.
    let answer = cluster.order(ROLLED_BACK, order).await;
    Failure::unless(!matches!(answer, Ok(Answer::Refused { .. })), || format!("the order got {answer:?}"))?;
    until_it_exits(cluster).await?;
    let report = cluster.restart(ROLLED_BACK).await?;
    Failure::unless(report.integrity.quarantine.is_none(), || format!("it still reports {:?}", report.integrity)).map(|()| report.state)
}

async fn until_it_exits(cluster: &mut ProcessCluster) -> Result<(), Failure> {
    wait::until(DEADLINE, "the rolled-back node exits", async || cluster.check_alive().err().map(drop).ok_or("it runs".to_owned())).await
}

async fn until_it_has_run(cluster: &ProcessCluster, node: usize, millis: u64) -> Result<(), Failure> {
    let end = cluster.report(node).await.map_err(Failure::Broken)?.uptime_millis + millis;
    wait::until(DEADLINE, &format!("node {node} has run for {end} ms"), async || {
        let uptime = cluster.report(node).await?.uptime_millis;
        if uptime >= end { Ok(()) } else { Err(format!("{uptime} ms")) }
    })
    .await
}
