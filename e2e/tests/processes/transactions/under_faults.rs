//! Transactions across shards amid faults, and in restores.

use super::{SHARDS, found};
use crate::standalone_bucket::bucket;
use std::time::{Duration, Instant};
use strata_archive::restore::Target;
use strata_base::rfc3339;
use strata_e2e::{
    failure::Failure,
    harness::{
        archive::unix_millis,
        info::Info,
        partition::{Cut, Cuts},
        process::{Options, ProcessCluster},
        resp::Connection,
        standalone::StandaloneNode,
        wait,
    },
    say::say,
    scene::{Ground, number, play, play_archived},
    workload::bank::{Bank, audit_at_rest, transact},
};

const ACCOUNTS: usize = 1_000;
const FIRST_GROUP: u32 = 61_000;

/// Partitions need a network of their own: `unshare --net`, with `STRATA_PARTITIONS=1`.
fn cuts() -> Result<Option<Cuts>, Failure> {
    if number("STRATA_PARTITIONS", 0)? == 0 {
        return Ok(None);
    }
    let devices = std::fs::read_to_string("/proc/net/dev").map_err(Failure::of("list the network devices"))?;
    let is_alone = devices.lines().filter_map(|line| line.split_once(':')).all(|(name, _)| name.trim() == "lo");
    Failure::unless(is_alone, || "STRATA_PARTITIONS changes the rules of the network: run the test below `unshare --net`".to_owned())?;
    strata_e2e::siege::namespace::furnish().and_then(|()| Cuts::none()).map(Some)
}

/// Cuts a node off from its peers, or else freezes it, until the others have gone on.
async fn isolate(cluster: &ProcessCluster, node: usize, bank: &Bank, cuts: &mut Option<Cuts>) -> Result<(), Failure> {
    let others: Vec<usize> = cluster.indexes().filter(|other| *other != node).collect();
    let cut = |from: usize, to: usize| Cut { group: FIRST_GROUP + from as u32, port: cluster.ports(to).peer };
    match cuts {
        Some(cuts) => others.iter().try_for_each(|other| cuts.cut(cut(node, *other)).and_then(|()| cuts.cut(cut(*other, node))))?,
        None => cluster.stop(node)?,
    }
    cluster.until_led(&others).await?;
    bank.until_acknowledged(50).await?;
    cuts.as_mut().map_or_else(|| cluster.cont(node), Cuts::heal)
}

/// Audits a scratch copy of a moment, whose node finishes the transactions that were under way. Returns the number of its writes.
async fn audit_copy(cluster: &ProcessCluster, ground: &Ground, millis: u64) -> Result<i64, Failure> {
    let folder = tempfile::tempdir_in(cluster.folder()).map_err(Failure::of("make a folder"))?;
    let flags = bucket(ground, &format!("--from {} --at {}", cluster.archive().path, rfc3339(millis)));
    let copy = StandaloneNode::start(folder.path(), &flags).await?;
    audit_at_rest(&mut Connection::open(copy.port).await?, ACCOUNTS).await.map_err(|failure| failure.and(&flags))
}

/// `STRATA_MOMENTS` sets how many moments are restored.
#[test]
fn transfers_keep_their_sum_amid_faults_and_in_restores() -> Result<(), Failure> {
    let (moments, has_cuts) = (number("STRATA_MOMENTS", 4)?, cuts()?.is_some());
    let options = Options { first_group: has_cuts.then_some(FIRST_GROUP), ..Options::three_nodes(SHARDS) };
    play_archived("transfers_keep_their_sum_amid_faults_and_in_restores", options, async |scene, ground| {
        let (cluster, mut cuts) = (&mut scene.cluster, cuts()?);
        cluster.bootstrap_archived().await?;
        cluster.span_shards(true).await?;
        let bank = Bank::open((0..6).map(|nth| cluster.ports(nth % 3).plain), None, ACCOUNTS, scene.seed);
        bank.until_acknowledged(100).await?;
        let begun = unix_millis();
        for node in cluster.indexes() {
            cluster.kill(node);
            bank.until_acknowledged(50).await?;
            cluster.restart(node).await?;
            cluster.until_whole().await?;
            cluster.spread_leaders().await?;
            isolate(cluster, (node + 1) % 3, &bank, &mut cuts).await?;
            cluster.until_whole().await?;
            cluster.begin_split(cluster.shards()[5 * node]).await?;
            cluster.finish_splits().await?;
            bank.until_acknowledged(100).await?;
        }
        let latest = cluster.until_archived().await?.latest();
        let consistent = cluster.plan_restore(Target::Consistent).await.map_err(Failure::of("read the bucket"))?;
        let plan = consistent.map_err(Failure::of("plan a restore"))?;
        Failure::unless(plan.tables[0].spans_shards() && plan.common_end >= plan.last_write(), || {
            format!("it may tear: {:?}", plan.tables)
        })?;
        let consistent = plan.last_write().millis();
        let book = bank.close().await?;
        Failure::unless(book.audits > 0 && consistent + 15_000 > latest, || format!("{} audits; {consistent}, {latest}", book.audits))?;

        let mut writes = Vec::new();
        for millis in (1..moments).map(|nth| begun + (latest - begun) * nth / (moments - 1)).chain([consistent]) {
            writes.push(audit_copy(cluster, ground, millis).await?);
        }
        let (acknowledged, audits, failures) = (book.acknowledged(), book.audits, book.failures);
        say(format!("bank: acknowledged={acknowledged} audits={audits} failures={failures} partitions={has_cuts} restored={writes:?}"));
        Failure::unless(writes.iter().all(|writes| *writes > 0), || "a restore is empty".to_owned())
    })
}

#[test]
fn idle_shards_do_not_hold_the_consistent_target_back() -> Result<(), Failure> {
    play_archived("idle_shards_do_not_hold_the_consistent_target_back", Options::one_node(4), async |scene, _| {
        let cluster = &scene.cluster;
        cluster.bootstrap_archived().await?;
        cluster.span_shards(true).await?;
        Connection::open(cluster.ports(0).plain).await?.expect("SET only one", "OK").await?;
        let written = unix_millis();
        wait::until(Duration::from_secs(60), "all shards reach the write", async || {
            let plan = cluster.plan_restore(Target::Consistent).await.map_err(|error| error.to_string())?;
            let reached = plan.map_err(|error| error.to_string())?.last_write().millis();
            if reached > written { Ok(()) } else { Err(format!("they reach {reached}")) }
        })
        .await
    })
}

/// The leaders are elsewhere, so only the coordinators die.
#[test]
fn the_keys_of_a_dead_coordinator_are_freed() -> Result<(), Failure> {
    const FEW: usize = 64;
    play("the_keys_of_a_dead_coordinator_are_freed", Options::three_nodes(SHARDS), async |scene| {
        let (cluster, mut slowest) = (&mut scene.cluster, Duration::ZERO);
        found(cluster).await?;
        let writes = Vec::from_iter((0..FEW).map(|number| format!("INCRBY account:{number} 0")));
        let recoveries = async |cluster: &ProcessCluster, node: usize| {
            Info::read(cluster.ports(node).plain, "transactions").await?.number("strata_transaction_recoveries")
        };
        // A kill may meet no transaction that has prepared.
        for _ in 0..5 {
            for shard in cluster.shards() {
                while cluster.leader_now(shard).await?.0 == 0 {
                    cluster.transfer_leader(shard).await?;
                }
            }
            let bank = Bank::open([cluster.ports(0).plain; 16].into_iter(), None, FEW, scene.seed);
            bank.until_acknowledged(200).await?;
            let (mut survivor, killed) = (Connection::open(cluster.ports(1).plain).await?, Instant::now());
            cluster.kill(0);
            transact(&mut survivor, &writes).await?;
            slowest = slowest.max(killed.elapsed());
            bank.close().await?;
            audit_at_rest(&mut survivor, FEW).await?;
            if recoveries(cluster, 1).await? + recoveries(cluster, 2).await? > 0 {
                say(format!("the keys were free after {slowest:.2?}"));
                return Ok(());
            }
            cluster.restart(0).await?;
            cluster.until_whole().await?;
            wait::pause(Duration::from_millis(100)).await;
        }
        Err(Failure::broken("no kill has left an intent"))
    })
}
