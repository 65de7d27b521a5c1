//! Cold values: what they save, what a read of one costs, and what clients of hot ones notice while they move or while the store is away.

use crate::{
    Ground,
    generator::{
        self, Load, Work,
        bulk::fill_with,
        routes::{Routes, key_name},
    },
    measure::meter::Latencies,
    servers::{endpoints, product_settings},
    tell,
};
use std::{
    ops::Range,
    time::{Duration, Instant},
};
use strata_archive::{
    Call, CallId,
    store::{self, Request},
};
use strata_e2e::{
    failure::Failure,
    harness::{
        archive::unix_millis,
        folder::bytes_below,
        node_process::{ArchiveSettings, Settings},
        object_store::ObjectStore,
        process::{Options, ProcessCluster},
        s3_proxy::{Mode, S3Proxy},
        wait,
    },
    workload::client::{Door, RedisClient},
};

/// The names of the rows.
pub(crate) const SPACE: &str = "tiering_space";
pub(crate) const READS: &str = "tiering_reads";
pub(crate) const FREEZING: &str = "tiering_freezing";
pub(crate) const OUTAGE: &str = "tiering_outage";

const PATH: &str = "bench/tiering";

const VALUE_BYTES: usize = 4 << 10;

/// How long values may take to move, and disks to shrink.
const PATIENCE: Duration = Duration::from_secs(900);

/// The rows that are wished.
pub(crate) async fn rows(ground: &mut Ground) -> Result<(), Failure> {
    if ground.wish.has(SPACE) {
        space(ground).await?;
    }
    if ground.wish.has(READS) {
        reads(ground).await?;
    }
    if ground.wish.has(FREEZING) {
        freezing(ground).await?;
    }
    if ground.wish.has(OUTAGE) {
        outage(ground).await?;
    }
    Ok(())
}

/// Nine tenths of the values are not used: what disks and bucket hold once nothing changes any more.
async fn space(ground: &mut Ground) -> Result<(), Failure> {
    const SETTLED: Duration = Duration::from_secs(60);
    // Reads are noted by the minute, so they keep nothing hot for a shorter time.
    let tiered = Tiered::start(ground, 60).await?;
    let payload = ground.wish.tiering_mib << 20;
    let keys = (payload / VALUE_BYTES as u64) as u32;
    generator::fill(&Routes::ask(endpoints(&tiered.cluster), keys).await?, VALUE_BYTES, 1).await?;
    let read_hot = async || {
        let load = Load { work: Work::Get, connections: 6, depth: 32, value_bytes: VALUE_BYTES };
        generator::run(load, Routes::ask(endpoints(&tiered.cluster), keys / 10).await?, ground.times(), || {}, || {}).await
    };
    let on_disks = |part| tiered.cluster.indexes().map(|node| bytes_below(&tiered.cluster.disk(node), part)).sum::<u64>() >> 20;
    let mut last = (0, Instant::now());
    let settled = wait::until(PATIENCE, "values have moved and tablets have settled", async || {
        read_hot().await.map_err(|error| error.to_string())?;
        wait::pause(Duration::from_secs(10)).await;
        let (cold, mib) = (tiered.cold().await?.0, on_disks("/tablets/"));
        tell(&format!("  {SPACE}: {cold} of {keys} values are cold, tablets take {mib} MiB"));
        if mib != last.0 || cold.abs_diff((keys - keys / 10).into()) > (keys / 200).into() {
            last = (mib, Instant::now());
        }
        if last.1.elapsed() >= SETTLED { Ok(mib) } else { Err(format!("{cold} are cold")) }
    });
    let (after, replicas) = (settled.await?, 3 * ground.wish.tiering_mib);
    let (saved, log) = (100.0 * (1.0 - after as f64 / replicas as f64), on_disks("").saturating_sub(after));
    let bucket = tiered.trimmed().await? as f64 / payload as f64;
    tell(&format!(
        "bench {SPACE} saved={saved:.0}% bucket={bucket:.2} (tablets take {after} MiB for {replicas} MiB of replicas, Raft logs {log} MiB; \
         bytes in the bucket for each byte of values)"
    ));
    Ok(())
}

/// A cold read and a ranged GET of as many bytes, in turn, from a store that is as far away as S3.
async fn reads(ground: &mut Ground) -> Result<(), Failure> {
    const COUNT: u32 = 500;
    const DELAY: Duration = Duration::from_millis(30);
    let tiered = Tiered::start(ground, 5).await?;
    tiered.fill(0..COUNT).await?;
    let stub_bytes = tiered.until_cold(COUNT).await?;
    let segment = tiered.store.keys(PATH)?.into_iter().find(|key| key.contains("/seg/"));
    let key = segment.ok_or_else(|| Failure::broken("values are cold, and the bucket has no segment"))?;
    let request = Request::Get { key, range: store::Range::From { offset: 0, length: stub_bytes / u64::from(COUNT) } };
    let (mut client, stores) = (tiered.client(), tiered.cluster.reader(&tiered.proxy.endpoint()).stores);
    tiered.proxy.set_delay(DELAY);
    let (mut ours, mut raw, mut requests, mut bytes) = (Vec::new(), Vec::new(), 0, 0);
    for key in 0..COUNT {
        let (before, start) = (tiered.proxy.traffic(), Instant::now());
        get(&mut client, key).await.map_err(Failure::Broken)?;
        ours.push(start.elapsed());
        let since = tiered.proxy.traffic().since(&before);
        requests += since.of_segments("GET");
        bytes += since.segment_bytes;
        let start = Instant::now();
        stores.ask(Call { id: CallId(0), place: stores.place(), request: request.clone() }).await.map_err(Failure::of("read a segment"))?;
        raw.push(start.elapsed());
    }
    // Exact quantiles: the buckets of `Latencies` are as wide as the difference.
    let [(p50, p99), (raw_p50, raw_p99)] = [ours, raw].map(|mut times| {
        times.sort_unstable();
        (times[times.len() / 2], times[times.len() * 99 / 100])
    });
    tell(&format!(
        "bench {READS} requests={:.2} bytes={:.2} p50={:.2}x p99={:.2}x (cold {p50:.1?} and {p99:.1?}, raw {raw_p50:.1?} and {raw_p99:.1?}; \
         {COUNT} reads, {DELAY:?} injected)",
        requests as f64 / f64::from(COUNT),
        bytes as f64 / stub_bytes as f64,
        p50.div_duration_f64(raw_p50),
        p99.div_duration_f64(raw_p99),
    ));
    Ok(())
}

/// Short values, which never move, are read or written: while others move, and for as long afterwards, in turn.
async fn freezing(ground: &mut Ground) -> Result<(), Failure> {
    const HOT: u32 = 2_000;
    const BATCH: u32 = 16_000;
    const SLICE: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(500));
    let tiered = Tiered::start(ground, 8).await?;
    let (routes, value_bytes) = (Routes::ask(endpoints(&tiered.cluster), HOT).await?, ground.wish.value_bytes);
    generator::fill(&routes, value_bytes, 1).await?;
    let mut written = 0;
    for work in [Work::Get, Work::Set] {
        let load = Load { work, connections: 4, depth: 1, value_bytes };
        let slice = async || generator::run(load, routes.again().await?, SLICE, || {}, || {}).await;
        let (mut during, mut after) = (Latencies::default(), Latencies::default());
        for _ in 0..ground.wish.rounds {
            tiered.fill(HOT + written..HOT + written + BATCH).await?;
            written += BATCH;
            let (before, start, mut slices) = (tiered.proxy.traffic(), Instant::now(), 0);
            while tiered.cold().await.map_err(Failure::Broken)?.0 < written.into() {
                Failure::unless(start.elapsed() < PATIENCE, || format!("after {PATIENCE:?} values have not moved"))?;
                let tally = slice().await?;
                if tiered.proxy.traffic().since(&before).of_segments("PUT") > 0 {
                    during.append(&tally.latencies);
                    slices += 1;
                }
            }
            tell(&format!("  {FREEZING}: {BATCH} values moved in {:.1?}", (SLICE.0 + SLICE.1) * slices));
            for _ in 0..slices {
                after.append(&slice().await?.latencies);
            }
        }
        let (during, after) = (during.quantile_ms(0.99), after.quantile_ms(0.99));
        tell(&format!("bench {FREEZING} {work:?} p99={:.2}x ({during:.2} ms while values move, {after:.2} ms after)", during / after));
    }
    Ok(())
}

/// The store refuses connections for half of the time, and is silent for the other half. No hot request may fail.
async fn outage(ground: &mut Ground) -> Result<(), Failure> {
    const COUNT: u32 = 500;
    let mut tiered = Tiered::start(ground, 5).await?;
    tiered.fill(0..COUNT).await?;
    tiered.until_cold(COUNT).await?;
    let (mut of_hot, mut of_cold, mut hot, mut cold) = (tiered.client(), tiered.client(), Latencies::default(), Latencies::default());
    let (mut served, mut refused) = (0, 0);
    for mode in [Mode::Refuse, Mode::Hang] {
        tiered.proxy.set_mode(mode);
        let end = Instant::now() + ground.wish.outage / 2;
        let use_hot = async {
            while Instant::now() < end {
                let key = format!("hot:{served}");
                for command in [redis::cmd("SET").arg(&key).arg("short"), redis::cmd("GET").arg(&key)] {
                    let start = Instant::now();
                    of_hot.ask(command).await.map_err(|error| Failure::broken(format!("{mode:?}: a hot request fails: {error}")))?;
                    hot.add(start.elapsed(), 1);
                    served += 1;
                }
                wait::pause(Duration::from_millis(50)).await;
            }
            Ok::<_, Failure>(())
        };
        let use_cold = async {
            while Instant::now() < end {
                let start = Instant::now();
                let said = get(&mut of_cold, refused % COUNT).await;
                let is_refused = said.as_ref().is_err_and(|error| error.contains("COLDUNAVAILABLE"));
                Failure::unless(is_refused, || format!("{mode:?}: a cold read says {said:?}"))?;
                cold.add(start.elapsed(), 1);
                refused += 1;
                wait::pause(Duration::from_millis(500)).await;
            }
            Ok(())
        };
        tokio::try_join!(use_hot, use_cold)?;
    }
    tiered.proxy.set_mode(Mode::Pass);
    let start = Instant::now();
    for key in 0..COUNT {
        wait::until(PATIENCE, "a cold value is read again", async || get(&mut of_cold, key).await).await?;
    }
    tiered.cluster.until_archived().await?;
    let recovered = start.elapsed();
    tiered.cluster.check_alive()?;
    let report = tiered.cluster.verify_bucket().await?;
    Failure::unless(report.is_sound(), || format!("the bucket should be sound, and is {report:?}"))?;
    tell(&format!(
        "bench {OUTAGE} seconds={} hot_served={served} hot_p99={:.1}ms cold_refused={refused} slowest_refusal={:.0}ms recovered={recovered:.1?}",
        ground.wish.outage.as_secs(),
        hot.quantile_ms(0.99),
        cold.longest_ms()
    ));
    Ok(())
}

/// Random, so that no compression makes it smaller.
fn value(key: u32) -> Vec<u8> {
    let mut value = vec![0; VALUE_BYTES];
    fastrand::Rng::with_seed(key.into()).fill(&mut value);
    value
}

/// Reads a value, and compares it.
async fn get(client: &mut RedisClient, key: u32) -> Result<(), String> {
    let found = client.ask(redis::cmd("GET").arg(key_name(key))).await?;
    if found == redis::Value::BulkString(value(key)) { Ok(()) } else { Err(format!("{} has another value", key_name(key))) }
}

/// Three nodes with tiering, and their store behind a proxy.
struct Tiered {
    cluster: ProcessCluster,
    proxy: S3Proxy,
    store: ObjectStore,
}

impl Tiered {
    async fn start(ground: &mut Ground, cold_after_seconds: u64) -> Result<Tiered, Failure> {
        let (port, proxy_port) = (ground.ports.take(), ground.ports.take());
        let store = ObjectStore::start(ground.folder(), port).await?;
        let proxy = S3Proxy::start(proxy_port, store.port(), None).await?;
        let archive = ArchiveSettings {
            endpoint: proxy.endpoint(),
            credentials: store.credentials(),
            cold_after_seconds: Some(cold_after_seconds),
            ..ArchiveSettings::below(PATH)
        };
        let settings = Settings { archive: Some(archive), ..product_settings() };
        let cluster = ProcessCluster::start(79, Options { settings, ..Options::three_nodes(ground.wish.shards) }).await?;
        cluster.bootstrap_archived().await?;
        cluster.spread_leaders().await?;
        Ok(Tiered { cluster, proxy, store })
    }

    fn client(&self) -> RedisClient {
        RedisClient::new(Door::Cluster, endpoints(&self.cluster), 0)
    }

    async fn fill(&self, keys: Range<u32>) -> Result<(), Failure> {
        fill_with(&endpoints(&self.cluster), &keys.collect::<Vec<_>>(), value).await
    }

    /// How many values are cold, and the sum of the lengths in their stubs, as the leaders report.
    async fn cold(&self) -> Result<(u64, u64), String> {
        let mut sum = (0, 0);
        for node in self.cluster.indexes() {
            for frozen in self.cluster.report(node).await?.shards.iter().filter_map(|shard| shard.frozen) {
                sum = (sum.0 + frozen.keys, sum.1 + frozen.bytes);
            }
        }
        Ok(sum)
    }

    /// Waits until so many values are cold; their bytes.
    async fn until_cold(&self, wanted: u32) -> Result<u64, Failure> {
        let moved = wait::until(PATIENCE, "values have moved", async || {
            let (keys, bytes) = self.cold().await?;
            if keys == u64::from(wanted) { Ok(bytes) } else { Err(format!("{keys} of {wanted} have")) }
        });
        moved.await
    }

    /// What lies below the path once nothing before now is to be restored, in bytes.
    async fn trimmed(&self) -> Result<u64, Failure> {
        self.cluster.checkpoint_all().await?;
        let floor = unix_millis();
        let is_trimmed = wait::until(PATIENCE, "the archive is trimmed", async || {
            self.cluster.trim_archive(floor).await?;
            let mut floors = Vec::new();
            for node in self.cluster.indexes() {
                floors.extend(self.cluster.report(node).await?.archive.map(|archive| (archive.floor_millis, archive.removed)));
            }
            if floors.iter().any(|(known, removed)| *known >= floor && *removed > 0) { Ok(()) } else { Err(format!("{floors:?}")) }
        });
        is_trimmed.await?;
        Ok(bytes_below(&self.store.object(PATH), ""))
    }
}
