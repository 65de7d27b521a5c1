//! Thousands of clients that together ask a node for more memory than it has.
//!
//! Each client has a [`Kind`], which says what it does in one round. Scenarios play one round, and the benchmark repeats them. A client
//! compares every reply with the shared [`Dataset`] as it arrives and keeps none, so that a crowd fits on the nodes' machine.

mod client;
mod dataset;
mod probe;
mod tally;
mod wire;

pub use dataset::{Dataset, HASH_KEY, LARGE_KEY};
pub use probe::Probe;
pub use tally::{Counts, Tally};

use crate::{failure::Failure, harness::wait};
use client::Client;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::task::JoinSet;

/// What a client does in each round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum Kind {
    /// Reads 1 MB when it connects, and then only pings.
    Idle,
    /// Sends 500 GETs of 100 kB before it reads a reply.
    Pipelines,
    /// Reads a hash of 1.7 MB.
    Hashes,
    /// Publishes to a subscriber that does not read, and which the node must close.
    Stalled,
    /// Publishes 50 MB to a subscriber that reads, and which must get all of it.
    Subscribers,
    /// Writes 1 MB, and reads it back.
    Sets,
    /// Writes ten values of 100 kB in a transaction, and reads them back in it.
    Transactions,
    /// Runs a new script that holds 2 MB.
    Scripts,
    /// Sends a pipeline of 50 writes between reads of 100 kB.
    Mixed,
    /// Reads the change stream up to a write of its own.
    Changes,
    /// Sends half of a SET of 1 MB, and leaves after some seconds.
    HalfSent,
}

impl Kind {
    /// Every kind.
    pub fn all() -> &'static [Kind] {
        <Kind as clap::ValueEnum>::value_variants()
    }

    /// The number of such clients in a scenario. The benchmark has a multiple of it.
    pub fn clients(self) -> usize {
        match self {
            Kind::Idle => 600,
            Kind::Pipelines => 16,
            Kind::Hashes => 400,
            Kind::Stalled => 20,
            Kind::Subscribers => 1,
            Kind::Sets | Kind::Transactions | Kind::Scripts | Kind::Mixed | Kind::Changes => 4,
            Kind::HalfSent => 10,
        }
    }

    /// The number of connections that one such client has during a round.
    pub fn connections(self) -> usize {
        if matches!(self, Kind::Stalled | Kind::Subscribers | Kind::Changes | Kind::HalfSent) { 2 } else { 1 }
    }

    /// The mean pause between rounds.
    fn pause(self) -> Duration {
        Duration::from_secs(if self == Kind::Idle { 30 } else { 1 })
    }
}

/// Connected clients that have not begun their rounds.
pub struct Crowd {
    clients: Vec<Client>,
    tallies: BTreeMap<Kind, Tally>,
}

impl Crowd {
    /// Connects so many clients of each kind, one after the other, to these ports of this machine in turn.
    pub async fn connect(ports: &[u16], dataset: &Arc<Dataset>, sizes: &[(Kind, usize)]) -> Result<Crowd, Failure> {
        let files = getrlimit(Resource::Nofile);
        setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files }).map_err(Failure::of("raise the limit on open files"))?;
        let mut crowd = Crowd { clients: Vec::new(), tallies: BTreeMap::new() };
        for &(kind, count) in sizes {
            for _ in 0..count {
                let (id, tally) = (crowd.clients.len(), crowd.tallies.entry(kind).or_default().clone());
                let client = Client::connect(kind, id, ports[id % ports.len()], Arc::clone(dataset), tally).await;
                crowd.clients.push(client.map_err(Failure::of(format!("connect client {id} ({kind:?})")))?);
            }
        }
        Ok(crowd)
    }

    /// The tally of each kind. They go on counting while the crowd plays.
    pub fn tallies(&self) -> BTreeMap<Kind, Tally> {
        self.tallies.clone()
    }

    /// Lets all clients play one round at the same time, and disconnects them. Fails unless every reply was right.
    pub async fn play_once(self) -> Result<(), Failure> {
        let mut tasks = JoinSet::new();
        for mut client in self.clients {
            tasks.spawn(async move {
                client.play_round().await;
                // The connection stays open until all have finished.
                client
            });
        }
        tasks.join_all().await;
        let counts = self.tallies.iter().map(|(kind, tally)| (kind, tally.counts()));
        let failed: Vec<String> =
            counts.filter(|(_, counts)| counts.failed > 0).map(|(kind, counts)| format!("{kind:?}: {counts}")).collect();
        Failure::unless(failed.is_empty(), || failed.join("\n"))
    }

    /// Lets all clients repeat their rounds until the returned tasks are dropped.
    pub fn repeat(self) -> JoinSet<()> {
        let mut tasks = JoinSet::<()>::new();
        for (id, mut client) in self.clients.into_iter().enumerate() {
            // Equal pauses would keep the clients in step.
            let pause = client.kind.pause() * (50 + id as u32 % 100) / 100;
            tasks.spawn(async move {
                loop {
                    client.play_round().await;
                    wait::pause(pause).await;
                }
            });
        }
        tasks
    }
}
