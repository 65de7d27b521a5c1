//! Disks that take long to sync, or hang.

use futures_util::future::try_join_all;
use std::{
    cell::{Cell, RefCell},
    time::{Duration, Instant},
};
use strata_e2e::{
    failure::Failure,
    harness::{
        node_process::Settings,
        process::{Options, ProcessCluster},
        resp::Connection,
        slow_sync::SlowSync,
        wait,
    },
    say::say,
    scene::play,
};

/// The node whose disk is worst. Clients are with another one.
const SLOW: usize = 2;

/// Counts up on all shards while `trouble` lasts, and expects each reply. `trouble` gets a function that takes the latencies so far.
async fn count_amid(
    cluster: &ProcessCluster,
    trouble: impl AsyncFnOnce(&dyn Fn() -> Vec<Duration>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let (is_over, latencies) = (Cell::new(false), RefCell::new(Vec::new()));
    let count = async |number: usize| {
        let mut client = Connection::open(cluster.ports(0).plain).await?;
        for own in (1..).take_while(|_| !is_over.get()) {
            let begun = Instant::now();
            client.expect(&format!("INCR count:{number}"), &format!("{own}")).await?;
            latencies.borrow_mut().push(begun.elapsed());
            wait::pause(Duration::from_millis(20)).await;
        }
        Ok(())
    };
    let trouble = async { trouble(&|| latencies.take()).await.inspect(|()| is_over.set(true)) };
    tokio::try_join!(try_join_all((0..24).map(count)), trouble).map(drop)
}

/// The sum of the terms of all replicas, which each new leader raises.
async fn terms(cluster: &ProcessCluster) -> Result<u64, Failure> {
    let reports = try_join_all(cluster.indexes().map(|node| cluster.report(node))).await.map_err(Failure::Broken)?;
    Ok(reports.iter().flat_map(|report| &report.shards).map(|shard| shard.term).sum())
}

async fn until_shed(cluster: &ProcessCluster) -> Result<(), Failure> {
    wait::until(Duration::from_secs(90), "the slow node leads nothing", async || {
        let (is_slow, led) = (cluster.report(SLOW).await?.disk.is_slow, cluster.view().await.led_by(SLOW).len());
        if is_slow && led == 0 { Ok(()) } else { Err(format!("it leads {led} shards; slow: {is_slow}")) }
    })
    .await
}

fn p99(mut latencies: Vec<Duration>) -> Duration {
    latencies.sort();
    latencies.get(latencies.len() * 99 / 100).copied().unwrap_or_default()
}

fn options(disks: &SlowSync) -> Options {
    Options { settings: Settings { environment: disks.environment(), ..Settings::default() }, ..Options::three_nodes(6) }
}

#[test]
fn leaders_stay_while_all_disks_are_slow_and_leave_the_last_slow_one() -> Result<(), Failure> {
    let disks = SlowSync::new()?;
    play("leaders_stay_while_all_disks_are_slow_and_leave_the_last_slow_one", options(&disks), async |scene| {
        let cluster = &mut scene.cluster;
        cluster.bootstrap().await?;
        cluster.spread_leaders().await?;
        let (cluster, processes) = (&*cluster, cluster.processes());
        count_amid(cluster, async |latencies| {
            let before = terms(cluster).await?;
            wait::pause(Duration::from_secs(3)).await;
            let fast = p99(latencies());
            processes.iter().try_for_each(|process| disks.slow_down(*process))?;
            wait::pause(Duration::from_secs(40)).await;
            assert_eq!(terms(cluster).await?, before, "a leader has moved");
            assert_eq!(cluster.view().await.led_by(SLOW).len(), 2);

            processes[..SLOW].iter().try_for_each(|process| disks.speed_up(*process))?;
            let (begun, _) = (Instant::now(), latencies());
            until_shed(cluster).await?;
            let (took, slow) = (begun.elapsed(), p99(latencies()));
            wait::pause(Duration::from_secs(1)).await;
            latencies();
            wait::pause(Duration::from_secs(3)).await;
            say(format!("p99: {fast:.0?} with fast disks, {slow:.0?} with one slow disk, and {:.0?} after {took:.0?}", p99(latencies())));
            assert!(!cluster.report(0).await.map_err(Failure::Broken)?.disk.is_slow);
            Ok(())
        })
        .await
    })
}

#[test]
fn leaders_leave_a_disk_that_hangs_and_no_write_fails() -> Result<(), Failure> {
    let disks = SlowSync::new()?;
    play("leaders_leave_a_disk_that_hangs_and_no_write_fails", options(&disks), async |scene| {
        let cluster = &mut scene.cluster;
        cluster.bootstrap().await?;
        cluster.raise_level().await?;
        cluster.spread_leaders().await?;
        let (cluster, process) = (&*cluster, cluster.processes()[SLOW]);
        count_amid(cluster, async |_| {
            wait::pause(Duration::from_secs(1)).await;
            disks.hang(process)?;
            until_shed(cluster).await?;
            // Longer than any command waits.
            wait::pause(Duration::from_secs(6)).await;
            disks.speed_up(process)
        })
        .await
    })
}
