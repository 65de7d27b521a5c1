//! The row `expiry`: half of all keys expire within a minute, beside other clients of the same shard.
//!
//! The node is a cluster of one node with one shard, because a standalone node serves no metrics.

use super::{
    Arguments,
    cluster::LimitedCluster,
    disk::{self, DiskUse},
    summary,
};
use crate::{
    generator::{checked::Access, steady::SteadyLoad},
    measure::meter::Latencies,
    servers::endpoints,
    tell,
};
use std::{
    ops::Range,
    time::{Duration, Instant, SystemTime},
};
use strata_e2e::{
    failure::Failure,
    harness::{
        memory_group::field,
        process::{Options, ProcessCluster, test_folder},
        socket, wait,
    },
};

/// Other clients, each with one key and 50 requests a second.
const CLIENTS: usize = 16;

/// Time between two looks at the node.
const POLL: Duration = Duration::from_secs(2);

/// The targets.
const P99_RATIO_MAX: f64 = 2.0;
const TURN_MS_MAX: f64 = 50.0;
const RECLAIM_MAX: Duration = Duration::from_secs(1_200);

/// The space is back once the tablets have shrunk to this share: the half that stays, and a tenth of it for garbage.
const RECLAIMED_PERCENT: u64 = 55;

/// The state of the node at one moment.
struct Look {
    keys: u64,
    tablet_bytes: u64,
    /// Of the last one to two minutes.
    longest_turn_ms: f64,
}

/// What happened from the first expiry on. Times count from the last expiry.
#[derive(Default)]
struct Watched {
    /// Of the other clients, until all expired keys were deleted, and from then until their space was back.
    deleting: Latencies,
    compacting: Latencies,
    refused: u64,
    longest_turn_ms: f64,
    deleted_after: Option<Duration>,
    reclaimed_after: Option<Duration>,
    tablet_bytes: u64,
}

/// Measures the row and prints its line.
pub async fn measure(arguments: &Arguments) -> Result<(), Failure> {
    disk::require_room(&test_folder()?, arguments.expiry_keys * 2)?;
    let limited = LimitedCluster::start(Options::one_node(1), arguments.memory_mib, None).await?;
    let cluster = &limited.cluster;
    let expiry = load(arguments, &limited).await?;
    let until = |moment: Instant| moment.saturating_duration_since(Instant::now());
    let baseline_start = expiry.start - Duration::from_secs(arguments.expiry_seconds.min(arguments.expiry_pause_seconds / 2));
    tell(&format!("  expiry: the first key expires in {} s", until(expiry.start).as_secs()));
    disk::settle("expiry", &cluster.processes(), &cluster.disk(0), until(baseline_start)).await;
    while Instant::now() < baseline_start {
        wait::pause(until(baseline_start).min(arguments.interval())).await;
        tell(&format!("  expiry: the first key expires in {} s", until(expiry.start).as_secs()));
    }
    let others = SteadyLoad::start(&endpoints(cluster), &cluster.slots(), CLIENTS).await?;
    wait::pause(until(expiry.start).saturating_sub(POLL)).await;
    let before = look(cluster).await?;
    wait::pause(until(expiry.start)).await;
    let before_ms = others.take(0).0.quantile_ms(0.99);
    let watched = watch(arguments, cluster, &others, &before, expiry.end).await?;

    let (during_ms, memory) = (watched.deleting.quantile_ms(0.99), limited.memory());
    let after = |time: Option<Duration>| time.map_or("never".to_owned(), |time| format!("{}s", time.as_secs()));
    let text = [
        format!("strata p99={during_ms:.2}ms before={before_ms:.2}ms ratio={:.2}", during_ms / before_ms),
        format!("p99_until_space_back={:.2}ms errors={}", watched.compacting.quantile_ms(0.99), watched.refused),
        format!("longest_turn={:.1}ms before={:.1}ms", watched.longest_turn_ms, before.longest_turn_ms),
        format!("deleted_after={} space_back_after={}", after(watched.deleted_after), after(watched.reclaimed_after)),
        format!("tablets={}MiB before={}MiB {memory}", watched.tablet_bytes >> 20, before.tablet_bytes >> 20),
    ];
    let target = format!(
        "half of {} keys expire within {} s, p99 at most {P99_RATIO_MAX}x, no turn over {TURN_MS_MAX} ms, tablets down to {RECLAIMED_PERCENT}% within {} s",
        arguments.expiry_keys,
        arguments.expiry_seconds,
        RECLAIM_MAX.as_secs()
    );
    let conditions = [
        ("no error", Some(watched.refused == 0)),
        ("p99", Some(during_ms <= before_ms * P99_RATIO_MAX)),
        ("longest turn", Some(watched.longest_turn_ms <= TURN_MS_MAX)),
        ("space", Some(watched.reclaimed_after.is_some_and(|time| time <= RECLAIM_MAX))),
    ];
    tell(&summary::line("expiry", &text.join(" "), &target, &conditions));
    Ok(())
}

/// Loads the keys that stay, then those that expire, which lie scattered among them. Returns the times of the first and the last expiry.
async fn load(arguments: &Arguments, limited: &LimitedCluster) -> Result<Range<Instant>, Failure> {
    let insert = async |label: &str, rows: Range<u64>, expiry: Option<Range<u64>>| {
        let figures = limited.load(arguments, label, Access::Insert { rows: rows.clone(), expiry }).await;
        let incomplete = || format!("only {} of {} keys were loaded", figures.inserted_below, arguments.expiry_keys);
        Failure::unless(figures.inserted_below == rows.end, incomplete).map(|()| Duration::from_secs_f64(figures.seconds))
    };
    let (keys, lasting) = (arguments.expiry_keys, arguments.expiry_keys - arguments.expiry_keys / 2);
    let first_half = insert("expiry, keys that stay", 0..lasting, None).await?;
    // The second half is slower: it also writes the index of expiry times, into a larger tablet.
    let (pause, window) = (Duration::from_secs(arguments.expiry_pause_seconds), Duration::from_secs(arguments.expiry_seconds));
    let delay = first_half * 3 + pause;
    let (start, start_unix) = (Instant::now() + delay, SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default() + delay);
    let expiry = start_unix.as_millis() as u64..(start_unix + window).as_millis() as u64;
    insert("expiry, keys that expire", lasting..keys, Some(expiry)).await?;
    let too_slow = || "the load ran into the time of the first expiry: raise --expiry-pause-seconds".to_owned();
    Failure::unless(Instant::now() + pause * 2 / 3 <= start, too_slow)?;
    Ok(start..start + window)
}

async fn watch(
    arguments: &Arguments,
    cluster: &ProcessCluster,
    others: &SteadyLoad,
    before: &Look,
    end: Instant,
) -> Result<Watched, Failure> {
    let (mut watched, mut reported) = (Watched::default(), Instant::now());
    let keys_left = before.keys.saturating_sub(arguments.expiry_keys / 2);
    let deadline = end + Duration::from_secs(arguments.reclaim_seconds);
    while watched.reclaimed_after.is_none() && Instant::now() < deadline {
        wait::pause(POLL).await;
        let (now, (latencies, refused)) = (look(cluster).await?, others.take(0));
        let phase = if watched.deleted_after.is_none() { &mut watched.deleting } else { &mut watched.compacting };
        phase.append(&latencies);
        watched.refused += refused;
        watched.longest_turn_ms = watched.longest_turn_ms.max(now.longest_turn_ms);
        watched.tablet_bytes = now.tablet_bytes;
        if now.keys <= keys_left {
            watched.deleted_after.get_or_insert(end.elapsed());
            watched.reclaimed_after = (now.tablet_bytes * 100 <= before.tablet_bytes * RECLAIMED_PERCENT).then(|| end.elapsed());
        }
        if reported.elapsed() >= arguments.interval() {
            reported = Instant::now();
            tell(&format!("  expiry: keys={} tablets={}MiB longest_turn={:.1}ms", now.keys, now.tablet_bytes >> 20, now.longest_turn_ms));
        }
    }
    Ok(watched)
}

async fn look(cluster: &ProcessCluster) -> Result<Look, Failure> {
    const DEADLINE: Duration = Duration::from_secs(60);
    wait::until(DEADLINE, "the node serves its metrics", async || {
        let answer = socket::ask(cluster.ports(0).status, b"GET /metrics HTTP/1.0\r\n\r\n").await.map_err(|failure| failure.to_string())?;
        let text = String::from_utf8_lossy(&answer);
        let metric = |name: &str| field(&text, name).ok_or_else(|| format!("there is no {name} in {}", socket::shown(&answer)));
        let longest_turn_ms = metric("strata_slowest_turn_microseconds")? as f64 / 1e3;
        Ok(Look { keys: metric("strata_keys")?, tablet_bytes: DiskUse::of(&cluster.disk(0)).table_bytes, longest_turn_ms })
    })
    .await
}
