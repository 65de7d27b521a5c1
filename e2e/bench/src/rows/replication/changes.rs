//! The change stream of three nodes with an archive: its delay, its cost to writers, and the speed of its history.

use crate::{
    Ground, Wish,
    generator::{Load, Work, paced, routes::Routes},
    measure::{
        meter::{self, Latencies},
        sample::{median, medians, tell_row},
    },
    servers::{Side, endpoints, product_settings},
    tell,
};
use consumer::{Consumed, END, PROBE, consume};
use std::time::{Duration, Instant};
use strata_base::StreamRole::Primary;
use strata_e2e::{
    failure::Failure,
    harness::{
        node_process::{ArchiveSettings, Settings},
        object_store::ObjectStore,
        ports::Ports,
        process::{Options, ProcessCluster},
        resp::Connection,
        wait,
    },
};

mod consumer;
mod idle;

pub(crate) use idle::IDLE;

pub(crate) const DELAY: &str = "changes_delay";
pub(crate) const CPU: &str = "changes_cpu";
pub(crate) const REPLAY: &str = "changes_replay";
pub(crate) const STALLED: &str = "changes_stalled";

/// The pause between the reply to one timed write and the next.
const PROBE_PAUSE: Duration = Duration::from_millis(1);

/// Number of requests whose replies the stalled consumer does not read. Together these would take gigabytes.
const UNREAD_REPLIES: usize = 1_000;

pub(crate) async fn rows(ground: &Ground) -> Result<(), Failure> {
    let is_busy = [DELAY, CPU, REPLAY, STALLED].iter().any(|row| ground.wish.has(row));
    if !is_busy && !ground.wish.names(IDLE) {
        return Ok(());
    }
    let (mut ports, wish) = (Ports::reserve(84)?, &ground.wish);
    let store = ObjectStore::start(ground.folder(), ports.take()).await?;
    let archive =
        ArchiveSettings { endpoint: store.endpoint(), credentials: store.credentials(), ..ArchiveSettings::below("bench/changes") };
    let settings = Settings { archive: Some(archive), ..product_settings() };
    let mut cluster = ProcessCluster::start(83, Options { settings, ..Options::three_nodes(wish.shards) }).await?;
    cluster.bootstrap_archived().await?;
    cluster.spread_leaders().await?;
    if wish.names(IDLE) {
        idle::row(wish, &cluster, &store).await?;
    }
    for depth in [1, 16].into_iter().filter(|_| is_busy) {
        let load = Load { work: Work::Set, connections: 64, depth, value_bytes: wish.value_bytes };
        let mut bench = Bench { wish, cluster: &mut cluster, load };
        let capacity = bench.capacity().await?;
        if wish.has(DELAY) {
            bench.delay(capacity).await?;
        }
        if wish.has(CPU) {
            bench.cpu(capacity).await?;
        }
        if wish.has(STALLED) && depth > 1 {
            bench.stalled().await?;
        }
        if wish.has(REPLAY) {
            bench.replay(capacity).await?;
        }
    }
    Ok(())
}

struct Bench<'a> {
    wish: &'a Wish,
    cluster: &'a mut ProcessCluster,
    load: Load,
}

impl Bench<'_> {
    fn port(&self) -> u16 {
        self.cluster.ports(0).plain
    }

    async fn routes(&self) -> Result<Routes, Failure> {
        Routes::ask(endpoints(self.cluster), self.wish.write_keys).await
    }

    /// SETs a second, of clients that write as fast as they can.
    async fn full_rate(&self) -> Result<f64, Failure> {
        let sample = Side::ours(self.cluster).measure_drained((self.wish.warm, self.wish.length), self.load, self.routes().await?).await?;
        Failure::unless(!sample.is_spoiled(), || format!("writes were refused: {sample}")).map(|()| sample.rate())
    }

    /// That rate without a stream.
    async fn capacity(&self) -> Result<f64, Failure> {
        self.cluster.set_role(None).await?;
        let mut rates = Vec::new();
        for _ in 0..self.wish.rounds {
            rates.push(self.full_rate().await?);
        }
        tell(&format!("  changes depth={}: SETs a second without a stream: {rates:.0?}", self.load.depth));
        Ok(median(rates))
    }

    /// Turns the stream on, and returns its position.
    async fn begin(&self) -> Result<String, Failure> {
        self.cluster.set_role(Some(Primary)).await?;
        self.position().await
    }

    async fn position(&self) -> Result<String, Failure> {
        position(&mut Connection::open(self.port()).await?).await
    }

    /// Writes the last event. After XINFO STREAM, no shard can give it an id below that of an earlier write.
    async fn end(&self) -> Result<(), Failure> {
        self.position().await?;
        Connection::open(self.port()).await?.expect(&format!("SET {END} 1"), "OK").await
    }

    /// Runs a consumer beside writers, who return their number of writes.
    async fn consume_beside(&self, after: String, writers: impl Future<Output = Result<usize, Failure>>) -> Result<Consumed, Failure> {
        let write = async {
            let writes = writers.await?;
            self.end().await.map(|()| writes)
        };
        let (consumed, writes) = tokio::try_join!(consume(self.port(), after), write)?;
        check_complete(&consumed, writes).map(|()| consumed)
    }

    /// Writes one key after the other, and returns when each reply came.
    async fn probe(&self) -> Result<Vec<Instant>, Failure> {
        wait::pause(self.wish.warm).await;
        let (mut client, mut replies, start) = (Connection::open(self.port()).await?, Vec::new(), Instant::now());
        while start.elapsed() < self.wish.length {
            client.expect(&format!("SET {PROBE}{} 1", replies.len()), "OK").await?;
            replies.push(Instant::now());
            wait::pause(PROBE_PAUSE).await;
        }
        Ok(replies)
    }

    async fn delay(&self, capacity: f64) -> Result<(), Failure> {
        let (depth, mut rounds) = (self.load.depth, Vec::new());
        for round in 1..=self.wish.rounds {
            let (after, routes, mut replies, start) = (self.begin().await?, self.routes().await?, Vec::new(), Instant::now());
            let writers = async {
                let load = paced::set(self.load, &routes, capacity / 2.0, self.wish.warm + self.wish.length);
                let (writes, probes) = tokio::try_join!(load, self.probe())?;
                replies = probes;
                Ok(writes + replies.len())
            };
            let (consumed, mut delays) = (self.consume_beside(after, writers).await?, Latencies::default());
            consumed.probes.iter().for_each(|(number, came)| delays.add(came.saturating_duration_since(replies[*number]), 1));
            let (p50, p99) = (delays.quantile_ms(0.5), delays.quantile_ms(0.99));
            let (rate, timed) = (consumed.events as f64 / start.elapsed().as_secs_f64(), replies.len());
            tell(&format!(
                "  {DELAY} round {round}: p50={p50:.0}ms p99={p99:.0}ms of {timed} timed writes, among {rate:.0} events a second"
            ));
            rounds.push((p50, p99));
        }
        let (p50, p99) = medians(&rounds);
        tell(&format!(
            "bench {DELAY} depth={depth} p50={p50:.0}ms p99={p99:.0}ms (from reply to event, at half of {capacity:.0} SETs a second)"
        ));
        Ok(())
    }

    async fn cpu(&self, capacity: f64) -> Result<(), Failure> {
        let (depth, rate, mut rounds) = (self.load.depth, capacity / 2.0, Vec::new());
        for round in 0..self.wish.rounds {
            let mut micros = [0.0; 2];
            for is_on in in_turn(round) {
                let after = if is_on { Some(self.begin().await?) } else { self.cluster.set_role(None).await.map(|()| None)? };
                let (routes, before) = (self.routes().await?, meter::cpu_seconds(&self.cluster.processes()));
                let writers = paced::set(self.load, &routes, rate, self.wish.length);
                let writes = match after {
                    Some(after) => self.consume_beside(after, writers).await?.events,
                    None => writers.await?,
                };
                micros[usize::from(is_on)] = (meter::cpu_seconds(&self.cluster.processes()) - before) * 1e6 / writes as f64;
            }
            rounds.push((micros[1], micros[0]));
        }
        let ratio = median(rounds.iter().map(|(on, off)| on / off).collect());
        tell(&format!(
            "bench {CPU} depth={depth} ratio={ratio:.2} (microseconds of all nodes for a SET with one consumer, and without a stream, at \
             {rate:.0} a second: {rounds:.1?})"
        ));
        Ok(())
    }

    async fn stalled(&self) -> Result<(), Failure> {
        let request = format!("XREAD STREAMS __changes__ {}", self.begin().await?);
        self.full_rate().await?;
        let (mut rates, mut sizes) = (Vec::new(), Vec::new());
        for round in 0..self.wish.rounds {
            let (mut rate, mut mib) = ([0.0; 2], [0.0; 2]);
            for is_stalled in in_turn(round) {
                let mut consumer = Connection::open(self.port()).await?;
                if is_stalled {
                    consumer.send(&vec![&request; UNREAD_REPLIES]).await?;
                    let first = consumer.read().await?;
                    Failure::unless(!first.items().is_empty(), || format!("{request} gives {first}"))?;
                }
                rate[usize::from(is_stalled)] = self.full_rate().await?;
                let bytes: u64 = self.cluster.processes().into_iter().filter_map(meter::resident_bytes).sum();
                mib[usize::from(is_stalled)] = (bytes >> 20) as f64;
            }
            rates.push((rate[1], rate[0]));
            sizes.push((mib[1], mib[0]));
        }
        tell_row(
            STALLED,
            "SETs a second beside a consumer that stopped reading, and beside none",
            medians(&rates),
            &format!("{rates:.0?}"),
        );
        tell_row(&format!("{STALLED}_memory"), "resident MiB of all nodes, likewise", medians(&sizes), &format!("{sizes:.0?}"));
        Ok(())
    }

    async fn replay(&mut self, capacity: f64) -> Result<(), Failure> {
        let after = self.begin().await?;
        let writes = paced::set(self.load, &self.routes().await?, capacity, 2 * self.wish.length).await?;
        self.end().await?;
        self.cluster.cut_logs().await?;
        self.cluster.spread_leaders().await?;
        meter::until_quiet(&self.cluster.processes()).await?;
        let mut rounds = Vec::new();
        for _ in 0..self.wish.rounds {
            let (start, consumed) = (Instant::now(), consume(self.port(), after.clone()).await?);
            check_complete(&consumed, writes)?;
            let first_ms = consumed.first.map_or(f64::NAN, |first| (first - start).as_secs_f64() * 1e3);
            rounds.push((writes as f64 / start.elapsed().as_secs_f64(), first_ms));
        }
        let (name, (rate, first_ms)) = (format!("{REPLAY} depth={}", self.load.depth), medians(&rounds));
        let settings = format!("{writes} events that no node has in its log, the first after {first_ms:.0} ms");
        tell_row(&name, "events a second from the bucket, and SETs a second without a stream", (rate, capacity), &settings);
        Ok(())
    }
}

async fn position(client: &mut Connection) -> Result<String, Failure> {
    let info = client.call("XINFO STREAM __changes__").await?;
    info.items().get(1).map(ToString::to_string).ok_or_else(|| Failure::broken(format!("XINFO STREAM gives {info}")))
}

/// Both sides of a row. The first changes with each round, since the data grows.
fn in_turn(round: usize) -> [bool; 2] {
    if round.is_multiple_of(2) { [false, true] } else { [true, false] }
}

fn check_complete(consumed: &Consumed, writes: usize) -> Result<(), Failure> {
    Failure::unless(consumed.events == writes, || format!("{writes} writes gave {} events", consumed.events))
}
