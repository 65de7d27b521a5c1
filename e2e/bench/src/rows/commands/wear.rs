//! Commands on fresh data and on the same data after heavy churn, on a standalone node and on redis-server.
//!
//! Every case gets a new node, so that it meets only its own tombstones. `cases` lists the kinds of churn. `neighbours` has the cases in
//! which other commands slow a command down.

mod cases;
mod neighbours;

use crate::{Ground, tell};
use cases::{CASES, Case, Fill, Wear};
use fastrand::Rng;
use std::time::{Duration, Instant};
use strata_e2e::{
    failure::Failure,
    harness::{
        ports::Ports,
        redis_server::{Keeping, RedisServer},
        resp::Connection,
        standalone::StandaloneNode,
        wait,
    },
};

/// The row's name.
pub(crate) const NAME: &str = "wear";

/// Maximum ratio of worn to fresh time that counts as flat.
const FLAT_RATIO_MAX: f64 = 3.0;

/// Number of times that a short command is repeated in one timed pipeline, so that round trip and fsync do not hide its cost.
const DEPTH: u32 = 10;

/// Number of timed pipelines in each round.
const PIPELINES_PER_ROUND: usize = 5;

/// Both servers get the same commands in every run.
const SEED: u64 = 1;

/// The pauses after which commands that became slow are timed again. By the first a node has flushed its tombstones, and by the second compacted them.
const SETTLING: [Duration; 2] = [Duration::from_secs(3), Duration::from_secs(30)];

/// Maximum time until expired keys are gone.
const EXPIRY_DEADLINE: Duration = Duration::from_secs(180);

/// The flags of the row `wear`.
#[derive(Clone, Debug, clap::Args)]
pub struct WearSettings {
    /// wear: only the cases whose names begin with one of these, such as `zset,removal_list`.
    #[arg(long, value_delimiter = ',')]
    cases: Vec<String>,
    /// wear: elements of each collection.
    #[arg(long, value_delimiter = ',', default_value = "1000,300000", value_parser = clap::value_parser!(u32).range(100..))]
    sizes: Vec<u32>,
    /// wear: steps of churn; most add one element and remove one.
    #[arg(long, default_value_t = 20_000)]
    churn: u32,
    /// wear: elements that come and go all at once.
    #[arg(long, default_value_t = 300_000)]
    surge: u32,
    /// wear: elements that one command removes beside another client.
    #[arg(long, default_value_t = 1_000_000)]
    removed: u32,
    /// wear: for how long that client is watched after the removal, in seconds.
    #[arg(long, default_value_t = 10)]
    watch_seconds: u64,
}

impl WearSettings {
    fn has(&self, case: &str) -> bool {
        self.cases.is_empty() || self.cases.iter().any(|wished| case.starts_with(wished.as_str()))
    }
}

/// The times of one command, in microseconds.
#[derive(Clone, Copy)]
struct Times {
    fresh_us: f64,
    worn_us: f64,
    /// After [`SETTLING`]; only in a case that has a slow command.
    settled_us: Option<f64>,
}

impl Times {
    fn ratio(self) -> f64 {
        self.worn_us / self.fresh_us
    }
}

/// The row: a line for each case, size and command.
pub(crate) async fn wear(ground: &Ground) -> Result<(), Failure> {
    let settings = &ground.wish.wear;
    let names: Vec<&str> = CASES.iter().map(|case| case.name).chain(neighbours::names()).collect();
    if let Some(unknown) = settings.cases.iter().find(|wished| !names.iter().any(|name| name.starts_with(wished.as_str()))) {
        return Err(Failure::Lacking(format!("no case begins with `{unknown}`: there are {}", names.join(", "))));
    }
    if !RedisServer::is_installed() {
        return Err(Failure::Lacking("there is no redis-server: install the package of that name".to_owned()));
    }
    let mut ports = Ports::reserve(SEED)?;
    let (peer_port, bus_port) = (ports.take(), ports.take());
    let folder = tempfile::tempdir_in(ground.folder()).map_err(Failure::of("make a folder"))?;
    let _peer = RedisServer::start_keeping(folder.path(), [peer_port, bus_port], Keeping::EveryWrite).await?;
    let mut marked = 0;
    for case in CASES.iter().filter(|case| settings.has(case.name)) {
        // A case that begins empty is the same at every size.
        let sizes = if case.fill.each.is_empty() { vec![0] } else { settings.sizes.clone() };
        for size in sizes {
            let (ours, peer) = on_both(ground, peer_port, async |port| measure(ground, case, size, port).await).await?;
            for ((command, ours), peer) in case.timed().into_iter().zip(ours).zip(peer) {
                marked += usize::from(tell_times(case.name, size, command.0, ours, peer));
            }
        }
    }
    marked += neighbours::run(ground, peer_port).await?;
    tell(&format!("bench {NAME} marked={marked}"));
    Ok(())
}

/// Measures a new standalone node, and then the emptied redis-server. `measure` gets the server's port.
async fn on_both<T>(ground: &Ground, peer_port: u16, measure: impl AsyncFn(u16) -> Result<T, Failure>) -> Result<(T, T), Failure> {
    let folder = tempfile::tempdir_in(ground.folder()).map_err(Failure::of("make a folder"))?;
    let node = StandaloneNode::start(folder.path(), "").await?;
    let ours = measure(node.port).await?;
    drop(node);
    Connection::open(peer_port).await?.expect("FLUSHALL", "OK").await?;
    Ok((ours, measure(peer_port).await?))
}

/// Prints a line, and returns whether it is marked: Redis stays flat, and Strata does not.
fn tell_times(case: &str, size: u32, command: &str, ours: Times, peer: Times) -> bool {
    let is_marked = ours.ratio() > FLAT_RATIO_MAX && peer.ratio() <= FLAT_RATIO_MAX;
    let show = |times: Times| {
        let settled = times.settled_us.map(|settled_us| format!(" settled={:.2}", settled_us / times.fresh_us)).unwrap_or_default();
        format!("fresh={:.1}us worn={:.1}us ratio={:.2}{settled}", times.fresh_us, times.worn_us, times.ratio())
    };
    let mark = if is_marked { " SLOWER" } else { "" };
    tell(&format!("bench {NAME} {case} size={size} ours: {} peer: {} ({command}){mark}", show(ours), show(peer)));
    is_marked
}

/// The times of each command of [`Case::timed`].
async fn measure(ground: &Ground, case: &Case, size: u32, port: u16) -> Result<Vec<Times>, Failure> {
    let mut driver = Driver::open(port, size).await?;
    driver.run(case.first).await?;
    driver.fill(case.fill, size).await?;
    let fresh = driver.time_case(case, ground.wish.rounds).await?;
    driver.wear(case, &ground.wish.wear).await?;
    let worn = driver.time_case(case, ground.wish.rounds).await?;
    let mut times: Vec<Times> =
        fresh.into_iter().zip(worn).map(|(fresh_us, worn_us)| Times { fresh_us, worn_us, settled_us: None }).collect();
    for pause in SETTLING {
        if times.iter().all(|times| times.settled_us.unwrap_or(times.worn_us) <= times.fresh_us * FLAT_RATIO_MAX) {
            break;
        }
        wait::pause(pause).await;
        let settled = driver.time_case(case, ground.wish.rounds).await?;
        times.iter_mut().zip(settled).for_each(|(times, settled_us)| times.settled_us = Some(settled_us));
    }
    Ok(times)
}

/// A client that fills in the templates of `cases` and sends them.
struct Driver {
    client: Connection,
    rng: Rng,
    size: u32,
    /// Steps of churn so far. Where each step removes the oldest element, those from `steps + 1` to `steps + size` exist.
    steps: u32,
}

impl Driver {
    async fn open(port: u16, size: u32) -> Result<Driver, Failure> {
        Ok(Driver { client: Connection::open(port).await?, rng: Rng::with_seed(SEED), size, steps: 0 })
    }

    /// Replaces the placeholders, of which `%i` becomes `number`.
    fn render(&mut self, template: &str, number: u32) -> String {
        let mut parts = template.split('%');
        let mut line = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (letter, rest) = part.split_at(1);
            let value = match letter {
                "i" => number,
                "b" => number % 2,
                "d" => number % 10,
                "o" => self.steps + 1,
                "e" => self.steps + self.rng.u32(1..=self.size),
                "a" => self.rng.u32(1..=self.size),
                "l" => self.size - 1,
                "r" => self.rng.u32(..1_000_000_000),
                "n" => self.size,
                "m" => self.size / 2,
                other => unreachable!("no template has the placeholder %{other}"),
            };
            line.push_str(&value.to_string());
            line.push_str(rest);
        }
        line
    }

    /// The commands of a template, `count` times. With `is_step`, each time counts as a step of churn.
    fn commands(&mut self, template: &str, count: u32, is_step: bool) -> Vec<String> {
        let mut lines = Vec::new();
        for _ in 0..count {
            let text = self.render(template, self.size + self.steps + 1);
            lines.extend(text.split("; ").filter(|line| !line.is_empty()).map(str::to_owned));
            self.steps += u32::from(is_step);
        }
        lines
    }

    async fn run(&mut self, template: &str) -> Result<(), Failure> {
        let lines = self.commands(template, 1, false);
        self.client.run(&lines).await.map(drop)
    }

    async fn fill(&mut self, fill: Fill, count: u32) -> Result<(), Failure> {
        if fill.each.is_empty() {
            return Ok(());
        }
        let elements: Vec<String> = (1..=count).map(|number| self.render(fill.each, number)).collect();
        if fill.head.is_empty() {
            self.client.run(&elements).await.map(drop)
        } else {
            self.client.fill(fill.head, elements.into_iter()).await
        }
    }

    async fn wear(&mut self, case: &Case, settings: &WearSettings) -> Result<(), Failure> {
        match case.wear {
            Wear::Churn(step) => {
                // Short pipelines, so that steps that have become slow still meet their deadline.
                for _ in 0..settings.churn.div_ceil(250) {
                    let lines = self.commands(step, 250, true);
                    self.client.run(&lines).await?;
                }
                Ok(())
            }
            Wear::Once(template) => self.run(template).await,
            Wear::Surge(add, remove) => {
                self.fill(add, settings.surge).await?;
                self.fill(remove, settings.surge).await
            }
            Wear::Expiry(add) => {
                self.fill(add, settings.surge).await?;
                let (client, left) = (&mut self.client, self.size.to_string());
                wait::until(EXPIRY_DEADLINE, "the expired keys are gone", async || {
                    client.expect("DBSIZE", &left).await.map_err(|failure| failure.to_string())
                })
                .await
            }
        }
    }

    async fn time_case(&mut self, case: &Case, rounds: usize) -> Result<Vec<f64>, Failure> {
        let mut times = Vec::new();
        for (template, is_step) in case.timed() {
            let (depth, pipelines) = if case.long.contains(&template) { (1, rounds) } else { (DEPTH, rounds * PIPELINES_PER_ROUND) };
            times.push(self.time(template, is_step, depth, pipelines).await?);
        }
        Ok(times)
    }

    /// The median time of a template's commands, in microseconds, over pipelines that repeat them `depth` times.
    async fn time(&mut self, template: &str, is_step: bool, depth: u32, pipelines: usize) -> Result<f64, Failure> {
        let mut times: Vec<f64> = Vec::new();
        for _ in 0..pipelines {
            let lines = self.commands(template, depth, is_step);
            let start = Instant::now();
            self.client.run(&lines).await?;
            times.push(start.elapsed().as_secs_f64() * 1e6 / f64::from(depth));
        }
        times.sort_by(f64::total_cmp);
        Ok(times[times.len() / 2])
    }
}
