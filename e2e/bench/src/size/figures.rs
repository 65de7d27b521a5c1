//! Runs traffic with progress lines, and collects its figures.

use crate::{
    generator::{
        Errors, Tally,
        checked::Access,
        sliding::{Traffic, connect_patiently},
    },
    measure::meter,
    tell,
};
use serde::{Deserialize, Serialize};
use std::{
    cell::{Cell, RefCell},
    fmt,
    pin::pin,
    time::{Duration, Instant},
};
use strata_e2e::harness::{memory_group::MemoryUse, wait};

/// Pause between two SETs of the second client.
const SECOND_CLIENT_PAUSE: Duration = Duration::from_millis(50);

/// The figures of one run of traffic.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Figures {
    /// The conditions of the run. Two runs are compared only if these are equal.
    pub settings: String,
    pub operations: u64,
    pub seconds: f64,
    /// Operations per second in each interval. The last interval counts if it has at least half the length.
    pub rates: Vec<f64>,
    pub errors: Errors,
    pub p99_ms: f64,
    pub server_cpu_seconds: f64,
    pub client_cpu_seconds: f64,
    /// Only inserts have a second client.
    pub second_client_slowest_ms: Option<f64>,
    /// The first row that an insert may have left out.
    pub inserted_below: u64,
    pub memory: MemoryUse,
}

impl Figures {
    /// Operations per second.
    pub fn rate(&self) -> f64 {
        self.operations as f64 / self.seconds
    }

    /// The rates of the first interval and of the slowest.
    pub fn first_and_slowest(&self) -> (f64, f64) {
        let first = self.rates.first().copied().unwrap_or_else(|| self.rate());
        (first, self.rates.iter().copied().fold(first, f64::min))
    }

    /// Whether no request failed and no server was killed.
    pub fn is_clean(&self) -> bool {
        self.errors.total() == 0 && self.memory.oom_kills == 0
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (first, slowest) = self.first_and_slowest();
        let micros = |seconds: f64| seconds * 1e6 / self.operations.max(1) as f64;
        write!(out, "{:.0}/s ({} in {:.0}s) first={first:.0}/s slowest={slowest:.0}/s ", self.rate(), self.operations, self.seconds)?;
        write!(
            out,
            "p99={:.1}ms cpu={:.1}us client_cpu={:.1}us ",
            self.p99_ms,
            micros(self.server_cpu_seconds),
            micros(self.client_cpu_seconds)
        )?;
        if let Some(slowest_ms) = self.second_client_slowest_ms {
            write!(out, "second_client_slowest={slowest_ms:.0}ms ")?;
        }
        write!(out, "errors={} {}", self.errors, self.memory)
    }
}

/// Counters at one moment.
#[derive(Clone, Copy)]
struct Reading {
    at: Instant,
    operations: u64,
    server_cpu_seconds: f64,
    client_cpu_seconds: f64,
}

/// Runs the traffic against these server processes, with a line of progress for each interval. The caller adds settings and memory.
pub async fn measure(label: &str, traffic: &Traffic, servers: &[u32], interval: Duration) -> Figures {
    let (tally, is_done) = (RefCell::new(Tally::default()), Cell::new(false));
    let read = || Reading {
        at: Instant::now(),
        operations: tally.borrow().operations,
        server_cpu_seconds: meter::cpu_seconds(servers),
        client_cpu_seconds: meter::cpu_seconds(&[std::process::id()]),
    };
    let (start, mut rates, mut inserted_below) = (read(), Vec::new(), 0);
    let watched = async {
        let (mut running, mut last) = (pin!(traffic.run(&tally)), start);
        while !is_done.get() {
            if let Ok(row) = tokio::time::timeout(interval, &mut running).await {
                inserted_below = row;
                is_done.set(true);
            }
            let now = read();
            let (length, operations) = (now.at - last.at, now.operations - last.operations);
            if length >= interval / 2 {
                let rate = operations as f64 / length.as_secs_f64();
                let cpu = (now.server_cpu_seconds - last.server_cpu_seconds) * 1e6 / operations.max(1) as f64;
                let resident_mib = servers.iter().filter_map(|server| meter::resident_bytes(*server)).max().unwrap_or(0) >> 20;
                let (seconds, done, errors) = ((now.at - start.at).as_secs(), now.operations, tally.borrow().errors.to_string());
                tell(&format!("  {label}: {seconds}s done={done} {rate:.0}/s cpu={cpu:.1}us resident={resident_mib}MiB errors={errors}"));
                rates.push(rate);
            }
            last = now;
        }
        last
    };
    let (end, second_client_slowest_ms) = tokio::join!(watched, second_client(traffic, &tally, &is_done));
    let tally = tally.take();
    Figures {
        operations: tally.operations,
        seconds: (end.at - start.at).as_secs_f64(),
        rates,
        errors: tally.errors,
        p99_ms: tally.latencies.quantile_ms(0.99),
        server_cpu_seconds: end.server_cpu_seconds - start.server_cpu_seconds,
        client_cpu_seconds: end.client_cpu_seconds - start.client_cpu_seconds,
        second_client_slowest_ms,
        inserted_below,
        ..Figures::default()
    }
}

/// Sends single SETs beside an insert, and returns the time of the slowest in milliseconds.
async fn second_client(traffic: &Traffic, tally: &RefCell<Tally>, is_done: &Cell<bool>) -> Option<f64> {
    if !matches!(traffic.work, Access::Insert { .. }) {
        return None;
    }
    let (mut slowest, mut kept) = (Duration::ZERO, None);
    while !is_done.get() {
        let sent = Instant::now();
        let set = async {
            let mut connection = match kept.take() {
                Some(connection) => connection,
                None => connect_patiently(traffic.port).await?,
            };
            connection.ask(&["SET", "second-client", "value"]).await.map(drop).map(|()| connection)
        };
        match set.await {
            Ok(connection) => kept = Some(connection),
            Err(error) => tally.borrow_mut().errors.add(&format!("second client: {error}")),
        }
        slowest = slowest.max(sent.elapsed());
        wait::pause(SECOND_CLIENT_PAUSE).await;
    }
    Some(slowest.as_secs_f64() * 1e3)
}

/// Reads random rows below `rows` for a second, and returns the errors.
pub async fn check_rows(port: u16, rows: u64) -> Errors {
    let tally = RefCell::default();
    Traffic { port, work: Access::Get(rows), connections: 1, depth: 64, duration: Duration::from_secs(1) }.run(&tally).await;
    tally.into_inner().errors
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_shorter_than_an_interval_has_its_overall_rate() {
        let short = Figures { operations: 100, seconds: 2.0, ..Figures::default() };
        assert_eq!(short.first_and_slowest(), (50.0, 50.0));
        assert_eq!(Figures { rates: vec![8.0, 3.0, 9.0], ..short }.first_and_slowest(), (8.0, 3.0));
    }
}
