//! Cases in which other commands slow a command down: those in the same pipeline, and those of another client.

use super::{
    Driver, NAME, Times,
    cases::{Fill, HASH, KEYS, LIST, RISING_SCORES, STREAM, fill},
    on_both, tell_times,
};
use crate::{Ground, measure::sample::median, tell};
use std::{
    cell::Cell,
    time::{Duration, Instant},
};
use strata_e2e::{
    failure::Failure,
    harness::{resp::Connection, wait},
};

/// Maximum wait of another client during a removal that is not marked, in milliseconds.
const WAIT_MS_MAX: f64 = 50.0;

/// Number of writes in a pipeline. Its "fresh" time is that of the writes alone.
const PIPELINED_WRITES: u32 = 1_000;
const PIPELINES: [(&str, &str); 2] = [("pipeline_multi", "MULTI; SET k%a value; EXEC"), ("pipeline_ping", "SET k%a value; PING")];

/// ZRANK's "fresh" time is that without the other client.
const BESIDE_KEYS: &str = "zrank_beside_keys";
const RANKED_MEMBERS: u32 = 2_000;

/// A walk over the few keys that are left, right after all others were deleted.
const AFTER_DELETIONS: &str = "scan_after_deletions";

/// Maximum time of one call of that walk that is not marked, in milliseconds.
const SCAN_MS_MAX: f64 = 5.0;

/// Elements that stay, so that a removal is not the deletion of its key.
const KEPT_ELEMENTS: u32 = 10;

/// Number of entries that one XREADGROUP makes pending.
const DELIVERED_ENTRIES: u32 = 5_000;

/// Name, fill and command of each removal.
const REMOVALS: [(&str, Fill, &str); 8] = [
    ("removal_zset", RISING_SCORES, "ZREMRANGEBYSCORE k 1 %n"),
    ("removal_consumer", STREAM, "XGROUP DELCONSUMER k g worker"),
    ("removal_list", LIST, "LTRIM k %n -1"),
    ("removal_lrem_one", LIST, "LREM k 0 m%m"),
    ("removal_lrem_tenth", fill("RPUSH k", "m%d"), "LREM k 0 m0"),
    ("removal_lrem_half", fill("RPUSH k", "m%b"), "LREM k 0 m0"),
    ("removal_stream", STREAM, "XTRIM k MINID %i"),
    ("removal_key", HASH, "DEL k"),
];

pub(super) fn names() -> Vec<&'static str> {
    PIPELINES
        .iter()
        .map(|pipeline| pipeline.0)
        .chain([BESIDE_KEYS, AFTER_DELETIONS])
        .chain(REMOVALS.iter().map(|removal| removal.0))
        .collect()
}

/// Runs the chosen cases, and returns how many lines are marked.
pub(super) async fn run(ground: &Ground, peer_port: u16) -> Result<usize, Failure> {
    let (settings, rounds) = (&ground.wish.wear, ground.wish.rounds);
    let mut marked = 0;
    for (name, template) in PIPELINES.into_iter().filter(|pipeline| settings.has(pipeline.0)) {
        let (ours, peer) = on_both(ground, peer_port, async |port| pipeline(port, template, rounds).await).await?;
        marked += usize::from(tell_times(name, PIPELINED_WRITES, template, ours, peer));
    }
    if settings.has(BESIDE_KEYS) {
        let (ours, peer) = on_both(ground, peer_port, async |port| rank_beside_keys(port, settings.surge, rounds).await).await?;
        marked += usize::from(tell_times(BESIDE_KEYS, RANKED_MEMBERS, "ZRANK k m%a", ours, peer));
    }
    if settings.has(AFTER_DELETIONS) {
        let (ours, peer) = on_both(ground, peer_port, async |port| scan_after_deletions(port, settings.surge).await).await?;
        let show = |times: &[f64]| {
            let (middle, longest) = (median(times.to_vec()), times.iter().copied().fold(0.0, f64::max));
            format!("calls={} first={:.2}ms median={middle:.2}ms longest={longest:.2}ms", times.len(), times[0])
        };
        let is_marked = ours.iter().any(|ms| *ms > SCAN_MS_MAX);
        let mark = if is_marked { " SLOWER" } else { "" };
        tell(&format!("bench {NAME} {AFTER_DELETIONS} size={} ours: {} peer: {}{mark}", settings.surge, show(&ours), show(&peer)));
        marked += usize::from(is_marked);
    }
    for (name, fill, command) in REMOVALS.into_iter().filter(|removal| settings.has(removal.0)) {
        let measure = async |port: u16| {
            // redis-server has done all the work when it replies.
            let seconds = if port == peer_port { 1 } else { settings.watch_seconds };
            removal(port, fill, command, settings.removed, Duration::from_secs(seconds)).await
        };
        let (ours, peer) = on_both(ground, peer_port, measure).await?;
        let is_marked = ours.get_ms.max(ours.set_ms) > WAIT_MS_MAX;
        let mark = if is_marked { " SLOWER" } else { "" };
        tell(&format!("bench {NAME} {name} size={} ours: {} peer: {} ({command}){mark}", settings.removed, ours.show(), peer.show()));
        marked += usize::from(is_marked);
    }
    Ok(marked)
}

async fn pipeline(port: u16, template: &str, rounds: usize) -> Result<Times, Failure> {
    let mut driver = Driver::open(port, PIPELINED_WRITES).await?;
    let fresh_us = driver.time("SET k%a value", false, PIPELINED_WRITES, rounds).await?;
    let worn_us = driver.time(template, false, PIPELINED_WRITES, rounds).await?;
    Ok(Times { fresh_us, worn_us, settled_us: None })
}

async fn rank_beside_keys(port: u16, keys: u32, rounds: usize) -> Result<Times, Failure> {
    let (mut driver, mut other) = (Driver::open(port, RANKED_MEMBERS).await?, Connection::open(port).await?);
    driver.fill(KEYS, keys).await?;
    driver.fill(RISING_SCORES, RANKED_MEMBERS).await?;
    let fresh_us = driver.time("ZRANK k m%a", false, 1, rounds * 15).await?;
    let mut times: Vec<f64> = Vec::new();
    for _ in 0..rounds * 5 {
        other.send(&["KEYS nothing*"]).await?;
        // KEYS gets a head start, so that ZRANK arrives while it runs.
        wait::pause(Duration::from_millis(2)).await;
        times.push(driver.time("ZRANK k m%a", false, 1, 1).await?);
        other.read().await?.check("KEYS", "[]")?;
    }
    times.sort_by(f64::total_cmp);
    Ok(Times { fresh_us, worn_us: times[times.len() / 2], settled_us: None })
}

/// The time of each call, in milliseconds.
async fn scan_after_deletions(port: u16, deleted: u32) -> Result<Vec<f64>, Failure> {
    const KEPT_KEYS: u32 = 5;
    let mut driver = Driver::open(port, deleted).await?;
    driver.fill(KEYS, deleted + KEPT_KEYS).await?;
    driver.fill(fill("", "DEL k%i"), deleted).await?;
    let (mut times, mut found, mut cursor) = (Vec::new(), 0, "0".to_owned());
    while times.is_empty() || cursor != "0" {
        let start = Instant::now();
        let reply = driver.client.call(&format!("SCAN {cursor}")).await?;
        times.push(start.elapsed().as_secs_f64() * 1e3);
        let [next, keys] = reply.items() else { return Err(Failure::broken(format!("SCAN replied {reply}"))) };
        (cursor, found) = (next.to_string(), found + keys.items().len());
    }
    Failure::unless(found == KEPT_KEYS as usize, || format!("SCAN found {found} of {KEPT_KEYS} keys")).map(|()| times)
}

/// The time of a removal, and the longest waits of another client from its start until some seconds after its reply.
struct Waits {
    removal_ms: f64,
    get_ms: f64,
    set_ms: f64,
}

impl Waits {
    fn show(&self) -> String {
        format!("removal={:.1}ms longest_get={:.1}ms longest_set={:.1}ms", self.removal_ms, self.get_ms, self.set_ms)
    }
}

async fn removal(port: u16, fill: Fill, command: &str, size: u32, watched: Duration) -> Result<Waits, Failure> {
    let mut driver = Driver::open(port, size).await?;
    driver.fill(fill, size + KEPT_ELEMENTS).await?;
    if command.contains("DELCONSUMER") {
        driver.run("XGROUP CREATE k g 0").await?;
        for _ in 0..size.div_ceil(DELIVERED_ENTRIES) {
            driver.run(&format!("XREADGROUP GROUP g worker COUNT {DELIVERED_ENTRIES} STREAMS k >")).await?;
        }
    }
    let is_over = Cell::new(false);
    let remove = async {
        // The other clients connect meanwhile.
        wait::pause(Duration::from_millis(200)).await;
        let time_us = driver.time(command, false, 1, 1).await;
        wait::pause(watched).await;
        is_over.set(true);
        time_us
    };
    let (removal_us, get_ms, set_ms) =
        tokio::join!(remove, longest_wait_ms(port, "GET other", &is_over), longest_wait_ms(port, "SET other value", &is_over));
    Ok(Waits { removal_ms: removal_us? / 1e3, get_ms: get_ms?, set_ms: set_ms? })
}

async fn longest_wait_ms(port: u16, line: &str, is_over: &Cell<bool>) -> Result<f64, Failure> {
    let mut client = Connection::open(port).await?;
    let mut longest = Duration::ZERO;
    while !is_over.get() {
        let start = Instant::now();
        client.run(&[line]).await?;
        longest = longest.max(start.elapsed());
        // The client leaves the cores to the server.
        wait::pause(Duration::from_millis(1)).await;
    }
    Ok(longest.as_secs_f64() * 1e3)
}
