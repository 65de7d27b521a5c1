//! Cold mappings on three replicas: the space that they take, what commands on them cost, and what a copy of them transfers.

use super::{DELAY, MAPPINGS, PATH, PATIENCE, Tiered, VALUE_BYTES};
use crate::{
    Ground,
    generator::{
        self, Load, Work,
        routes::{KEY_BYTES, Routes, key_name},
    },
    measure::meter::Latencies,
    servers::endpoints,
    tell,
};
use std::time::{Duration, Instant};
use strata_archive::{
    Call, CallId,
    restore::Target,
    store::{Range, Request},
};
use strata_e2e::{
    failure::Failure,
    harness::{process::Options, s3_proxy::Mode, wait},
};

/// The first keys, which are read all the time.
const HOT: u32 = 2_000;

/// After this time a row is cold.
const IDLE: Duration = Duration::from_secs(125);

pub(super) async fn measure(ground: &mut Ground) -> Result<(), Failure> {
    let keys = ground.wish.slabs.mappings;
    let mut tiered = Tiered::start(ground, Options::three_nodes(ground.wish.shards), Some(60), 16 << 30).await?;
    tiered.found().await?;
    tiered.fill(0..keys).await?;
    // A few rows that turn cold behind the first walk would not be worth a rewrite of their slabs, and would stay.
    wait::pause(IDLE).await;
    hot_reads(&tiered, keys).await?;
    tiered.until_settled(MAPPINGS, u64::from(keys - 2 * HOT)).await?;
    let (live, dead) = (tiered.cold(|frozen| frozen.bytes).await, tiered.cold(|frozen| frozen.dead_bytes).await);
    let per_row = |bytes: u64| bytes as f64 / f64::from(keys);
    tell(&format!(
        "bench {MAPPINGS} space disk={:.2} bucket_live={:.1} bucket_dead={:.1} segments={:.1} (bytes for each of {keys} rows)",
        per_row(tiered.tablet_bytes()),
        per_row(live),
        per_row(dead),
        per_row(tiered.bucket_bytes("/seg/"))
    ));
    cold_reads(&tiered, keys, live / u64::from(keys) * 256).await?;
    overwrites(&tiered, keys).await?;
    copies(&mut tiered, keys).await
}

/// The p99 of hot GETs before rows move, while they do, and while the bucket is down.
async fn hot_reads(tiered: &Tiered, keys: u32) -> Result<(), Failure> {
    let routes = Routes::ask(endpoints(&tiered.cluster), HOT).await?;
    let load = Load { work: Work::Get, connections: 4, depth: 1, value_bytes: VALUE_BYTES };
    let slice = async || generator::run(load, routes.again().await?, (Duration::ZERO, Duration::from_secs(1)), || {}, || {}).await;
    let quiet = async || {
        let mut latencies = Latencies::default();
        for _ in 0..20 {
            latencies.append(&slice().await?.latencies);
        }
        Ok::<f64, Failure>(latencies.quantile_ms(0.99))
    };
    tiered.tier_rows().await?;
    let (begun, mut moving) = (Instant::now(), Latencies::default());
    while tiered.cold(|frozen| frozen.rows).await < u64::from(keys - 2 * HOT) {
        Failure::unless(begun.elapsed() < PATIENCE, || format!("after {PATIENCE:?} rows have not moved"))?;
        let (uploads, tally) = (tiered.requests(|asked| asked.uploads).await, slice().await?);
        if uploads > 0 {
            moving.append(&tally.latencies);
        }
    }
    let (took, moving, calm) = (begun.elapsed(), moving.quantile_ms(0.99), quiet().await?);
    tiered.proxy.set_mode(Mode::Refuse);
    let down = quiet().await?;
    tiered.proxy.set_mode(Mode::Pass);
    tell(&format!(
        "bench {MAPPINGS} hot_p99 moving={:.2}x down={:.2}x (of {calm:.2} ms; the move took {took:.0?})",
        moving / calm,
        down / calm
    ));
    Ok(())
}

/// A cold GET and a ranged GET of a slab's size, in turn. Then GETs of absent keys.
async fn cold_reads(tiered: &Tiered, keys: u32, slab_bytes: u64) -> Result<(), Failure> {
    const COUNT: u32 = 300;
    const ABSENT: u32 = 500_000;
    let segments = tiered.store.sizes(PATH)?.into_iter().filter(|(key, _)| key.contains("/seg/"));
    let (key, _) =
        segments.max_by_key(|(_, bytes)| *bytes).ok_or_else(|| Failure::broken("rows are cold, and the bucket has no segment"))?;
    let request = Request::Get { key, range: Range::From { offset: 0, length: slab_bytes } };
    let (mut connection, stores) = (tiered.connect().await?, tiered.cluster.reader(&tiered.proxy.endpoint()).stores);
    let (before, mut ours, mut raw) = (tiered.requests(|asked| asked.reads).await, Vec::new(), Vec::new());
    for number in 0..COUNT {
        let start = Instant::now();
        connection.expect(&format!("STRLEN {}", key_name(keys / 2 + number)), &VALUE_BYTES.to_string()).await?;
        ours.push(start.elapsed());
        let start = Instant::now();
        stores.ask(Call { id: CallId(0), place: stores.place(), request: request.clone() }).await.map_err(Failure::of("read a segment"))?;
        raw.push(start.elapsed());
    }
    let [ours, raw] = [ours, raw].map(median);
    let between = tiered.requests(|asked| asked.reads).await;
    for first in (keys..keys + ABSENT).step_by(500) {
        connection.expect(&(first..first + 500).fold("EXISTS".to_owned(), |line, key| line + " " + &key_name(key)), "0").await?;
    }
    let of_absent = tiered.requests(|asked| asked.reads).await - between;
    tell(&format!(
        "bench {MAPPINGS} cold_read requests={:.2} p50={:.2}x absent={:.2} ({ours:.1?} and {raw:.1?}; requests for 10,000 absent keys)",
        (between - before) as f64 / f64::from(COUNT),
        ours.div_duration_f64(raw),
        of_absent as f64 * 1e4 / f64::from(ABSENT)
    ));
    Ok(())
}

/// The round trips of a pipeline show in how much longer it takes with a slower bucket. The rest of its time goes to CPU and commits.
async fn overwrites(tiered: &Tiered, keys: u32) -> Result<(), Failure> {
    const SLOWER_BY: Duration = Duration::from_millis(200);
    let (mut connection, mut times) = (tiered.connect().await?, [Vec::new(), Vec::new()]);
    for (first, is_slow) in (keys / 4..).step_by(32).zip([true, false].into_iter().cycle()).take(42) {
        tiered.proxy.set_delay(if is_slow { DELAY + SLOWER_BY } else { DELAY });
        let lines: Vec<String> = (first..first + 32).map(|key| format!("SET {} new", key_name(key))).collect();
        let start = Instant::now();
        connection.run(&lines).await?.iter().try_for_each(|reply| reply.check("SET", "OK"))?;
        times[usize::from(is_slow)].push(start.elapsed());
    }
    let [usual, slow] = times.map(median);
    tell(&format!(
        "bench {MAPPINGS} overwrites round_trips={:.1} ({usual:.1?} for a pipeline of 32, and {slow:.1?} with a bucket slower by {SLOWER_BY:?})",
        slow.saturating_sub(usual).div_duration_f64(SLOWER_BY)
    ));
    Ok(())
}

/// What a checkpoint uploads, what the copy of a node's replicas sends, and what a restore downloads on each node.
async fn copies(tiered: &mut Tiered, keys: u32) -> Result<(), Failure> {
    let percent = |bytes: u64| 100.0 * bytes as f64 / (f64::from(keys) * (KEY_BYTES + VALUE_BYTES) as f64);
    tiered.cluster.until_archived().await?;
    let before = tiered.proxy.traffic();
    tiered.cluster.checkpoint_all().await?;
    let checkpoint = tiered.proxy.traffic().since(&before).bytes_up;

    tiered.cluster.kill(2);
    tiered.cluster.empty_disk(2)?;
    tiered.cluster.restart(2).await?;
    tiered.cluster.replace_store(2).await?;
    let sent: u64 = [tiered.cluster.snapshot_bytes_sent(0)?, tiered.cluster.snapshot_bytes_sent(1)?].concat().into_iter().sum();

    tiered.cluster.until_archived().await?;
    tiered.cluster.lose_everything().await?;
    let before = tiered.proxy.traffic();
    tiered.cluster.restore(Target::Latest).await?;
    let restore = tiered.proxy.traffic().since(&before).bytes_down / 3;
    let count = async || tiered.connect().await?.expect("DBSIZE", &keys.to_string()).await;
    wait::until(Duration::from_secs(60), "all keys are back", async || count().await.map_err(|failure| failure.to_string())).await?;
    tell(&format!(
        "bench {MAPPINGS} transfers checkpoint={:.1}% move={:.1}% restore={:.1}% (of the keys and values)",
        percent(checkpoint),
        percent(sent),
        percent(restore)
    ));
    Ok(())
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort_unstable();
    times[times.len() / 2]
}
