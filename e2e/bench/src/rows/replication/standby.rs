//! A standby of three nodes behind a long link: its lag, and how fast it catches up. The primary takes a fifth of what it can take alone.

use crate::{
    Ground, Wish,
    generator::{
        Load, Work, paced,
        routes::{Routes, key_name},
    },
    measure::meter::Latencies,
    servers::{Side, archived_product_settings, endpoints},
    tell,
};
use std::{
    net::Ipv4Addr,
    path::PathBuf,
    time::{Duration, Instant},
};
use strata_base::{
    SlotRange,
    StreamRole::{Primary, Standby},
};
use strata_e2e::{
    failure::Failure,
    harness::{
        child::Ward,
        link::Link,
        node_process::built,
        object_store::ObjectStore,
        ports::Ports,
        process::{Options, ProcessCluster},
        resp::Connection,
        wait,
    },
    workload::slot::slot_of,
};

pub(crate) const LAG: &str = "standby_lag";
pub(crate) const CATCH_UP: &str = "standby_catch_up";

/// In each direction.
const DELAY: Duration = Duration::from_millis(50);

/// The time between two writes of a probe, and between two reads.
const PROBE_PAUSE: Duration = Duration::from_millis(10);

/// The lag is measured for so many times `--seconds`, and the mirror is away for so many.
const LENGTHS: (u32, u32) = (10, 200);

/// A standby has caught up once its lag is below this.
const CAUGHT_UP: Duration = Duration::from_secs(1);

/// The time between two progress lines.
const PROGRESS_PAUSE: Duration = Duration::from_secs(30);

pub(crate) async fn rows(ground: &Ground) -> Result<(), Failure> {
    let wish = &ground.wish;
    if !wish.names(LAG) && !wish.names(CATCH_UP) {
        return Ok(());
    }
    let store = ObjectStore::start(ground.folder(), Ports::reserve(85)?.take()).await?;
    for (name, slots) in [("even", SlotRange::ALL), ("one_shard", SlotRange::split_evenly(wish.shards)[0])] {
        let primary = start(&store, wish, 86, &format!("east-{name}")).await?;
        let keys = (0..).filter(|key| slots.contains(slot_of(&key_name(*key)))).take(wish.write_keys as usize);
        let routes = Routes::of_keys(endpoints(&primary), keys.collect()).await?;
        let load = Load { work: Work::Set, connections: 64, depth: 16, value_bytes: wish.value_bytes };
        let rate = Side::ours(&primary).measure_drained((wish.warm, wish.length), load, routes.clone()).await?.rate() / 5.0;
        // An empty standby may follow a stream that began on an empty table.
        Connection::open(primary.ports(0).plain).await?.expect("FLUSHALL", "OK").await?;
        primary.set_role(Some(Primary)).await?;
        let standby = start(&store, wish, 88, &format!("west-{name}")).await?;
        standby.set_role(Some(Standby)).await?;
        let link = Link::to(Ipv4Addr::LOCALHOST, format!("127.0.0.1:{}", primary.ports(0).plain), DELAY).await?;
        let probe = (0..).map(|nth| format!("probe:{nth}")).find(|key| slots.contains(slot_of(key))).unwrap_or_default();
        let pair = Pair { wish, standby: &standby, link, probe, start: Instant::now(), title: format!("writes={name} rate={rate:.0}") };
        tokio::select! {
            biased;
            measured = pair.measure() => measured?,
            failed = pair.write_probes(primary.ports(0).plain) => failed?,
            ended = paced::set(load, &routes, rate, wish.length * 4 * LENGTHS.1) => {
                return ended.and(Err(Failure::broken("the standby does not catch up")));
            }
        }
    }
    Ok(())
}

async fn start(store: &ObjectStore, wish: &Wish, seed: u64, path: &str) -> Result<ProcessCluster, Failure> {
    let settings = archived_product_settings(store, path);
    let cluster = ProcessCluster::start(seed, Options { settings, ..Options::three_nodes(wish.shards) }).await?;
    cluster.bootstrap_archived().await?;
    cluster.raise_level().await?;
    cluster.spread_leaders().await.map(|()| cluster)
}

struct Pair<'a> {
    wish: &'a Wish,
    standby: &'a ProcessCluster,
    link: Link,
    /// A key that holds the time of its write, in microseconds since `start`.
    probe: String,
    start: Instant,
    title: String,
}

impl Pair<'_> {
    async fn measure(&self) -> Result<(), Failure> {
        let (mut mirror, mut reader) = (self.mirror()?, Connection::open(self.standby.ports(0).plain).await?);
        wait::pause(2 * CAUGHT_UP).await;
        self.catch_up(&mut reader).await?;
        if self.wish.names(LAG) {
            let (mut lags, begun) = (Latencies::default(), Instant::now());
            while begun.elapsed() < self.wish.length * LENGTHS.0 {
                lags.add(self.lag(&mut reader).await?, 1);
            }
            tell(&format!("bench {LAG} {} p50_ms={:.0} p99_ms={:.0}", self.title, lags.quantile_ms(0.5), lags.quantile_ms(0.99)));
        }
        if self.wish.names(CATCH_UP) {
            drop(mirror);
            let away = self.wish.length * LENGTHS.1;
            tell(&format!("  the mirror is away for {away:.0?}"));
            wait::pause(away).await;
            mirror = self.mirror()?;
            let took = self.catch_up(&mut reader).await?;
            tell(&format!(
                "bench {CATCH_UP} {} ratio={:.2} ({away:.0?} of writes in {took:.0?})",
                self.title,
                (away + took).div_duration_f64(took)
            ));
            drop(mirror);
        }
        Ok(())
    }

    fn mirror(&self) -> Result<Ward, Failure> {
        let program = std::env::var_os("STRATA_FOLLOW_BIN").map_or_else(|| built("strata-follow"), |path| Ok(PathBuf::from(path)))?;
        let line = format!("mirror --from redis://{} --to redis://127.0.0.1:{}", self.link.address, self.standby.ports(0).plain);
        Ward::start(&program, line.split(' '), &self.standby.folder().join("mirror.log"))
    }

    async fn write_probes(&self, port: u16) -> Result<(), Failure> {
        let mut writer = Connection::open(port).await?;
        loop {
            writer.expect(&format!("SET {} {}", self.probe, self.start.elapsed().as_micros()), "OK").await?;
            wait::pause(PROBE_PAUSE).await;
        }
    }

    /// The age of the newest probe that the standby shows.
    async fn lag(&self, reader: &mut Connection) -> Result<Duration, Failure> {
        wait::pause(PROBE_PAUSE).await;
        let written = reader.call(&format!("GET {}", self.probe)).await?.to_string().parse().unwrap_or(0);
        Ok(self.start.elapsed().saturating_sub(Duration::from_micros(written)))
    }

    async fn catch_up(&self, reader: &mut Connection) -> Result<Duration, Failure> {
        let (begun, mut next_line) = (Instant::now(), PROGRESS_PAUSE);
        loop {
            let (lag, took) = (self.lag(reader).await?, begun.elapsed());
            if lag < CAUGHT_UP {
                return Ok(took);
            } else if took >= next_line {
                tell(&format!("  after {took:.0?}, the lag is {lag:.0?}"));
                next_line += PROGRESS_PAUSE;
            }
        }
    }
}
