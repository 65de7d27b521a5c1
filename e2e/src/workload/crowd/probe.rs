//! Small GETs at a fixed rate beside a crowd. They have their own thread, so that they do not queue behind the crowd's tasks.

use super::{
    Counts, Tally,
    dataset::SMALL_KEY,
    wire::{Wire, bulk},
};
use crate::{failure::Failure, harness::resp::Error};
use std::{
    sync::mpsc::{Receiver, SyncSender, sync_channel},
    time::Duration,
};
use tokio::{
    runtime::{Builder, Runtime},
    time::{Instant, interval_at},
};

/// Time from one GET to the next.
const INTERVAL: Duration = Duration::from_millis(10);

/// Number of connections that take turns, so that one slow GET does not delay the next.
const CONNECTIONS: u32 = 21;

/// Maximum number of latencies that wait to be taken; later ones are dropped.
const LATENCIES_MAX: usize = 100_000;

/// A running probe. Dropping it ends the thread.
pub struct Probe {
    runtime: Option<Runtime>,
    tally: Tally,
    latencies: Receiver<Duration>,
}

impl Probe {
    /// Starts to read from these ports of this machine. The [`Dataset`](super::Dataset) must have been written.
    pub fn start(ports: &[u16]) -> Result<Probe, Failure> {
        let runtime = Builder::new_multi_thread().worker_threads(1).thread_name("probe").enable_all().build();
        let runtime = runtime.map_err(Failure::of("start a runtime"))?;
        let (tally, (sender, latencies)) = (Tally::default(), sync_channel(LATENCIES_MAX));
        for (nth, port) in (0..CONNECTIONS).zip(ports.iter().cycle()) {
            runtime.spawn(repeat(*port, Instant::now() + INTERVAL * nth, tally.clone(), sender.clone()));
        }
        Ok(Probe { runtime: Some(runtime), tally, latencies })
    }

    /// What the GETs were answered so far.
    pub fn counts(&self) -> Counts {
        self.tally.counts()
    }

    /// The latencies since the last call. Each counts from when its GET was due, so a stall shows in all GETs that it delayed.
    pub fn take_latencies(&self) -> Vec<Duration> {
        self.latencies.try_iter().collect()
    }
}

impl Drop for Probe {
    fn drop(&mut self) {
        // The owner is a task of another runtime, and must not block.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

async fn repeat(port: u16, start: Instant, tally: Tally, latencies: SyncSender<Duration>) {
    let (mut ticks, mut wire) = (interval_at(start, INTERVAL * CONNECTIONS), None);
    loop {
        let due = ticks.tick().await;
        wire = get(wire, port, &tally).await.inspect_err(|error| tally.fail(error)).ok();
        latencies.try_send(due.elapsed()).ok();
    }
}

async fn get(wire: Option<Wire>, port: u16, tally: &Tally) -> Result<Wire, Error> {
    let mut wire = match wire {
        Some(wire) => wire,
        None => Wire::connect(port, tally).await?,
    };
    wire.call(&["GET", SMALL_KEY], &bulk(SMALL_KEY)).await?;
    Ok(wire)
}
