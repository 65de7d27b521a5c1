//! `mirror`: carries the changes of a table to its standby, for ever. [`strata_kv::upkeep::mirror`] decides; this talks to both clusters.
//!
//! ```text
//! source ─► worker 1 ─► the first shards of the standby
//! source ─► worker 2 ─► the next ones                      all workers ─► one report, to the standby
//! ```
//!
//! It stores nothing, and ends only for wrong arguments. Whatever else holds it up is logged, and told to the standby for its status.

mod cluster;
mod read_ahead;
mod report;
mod statuses;
mod worker;

use crate::limits::MIRRORS_MAX;
use cluster::Cluster;
use statuses::Statuses;
use std::{
    sync::{atomic::AtomicU32, mpsc::sync_channel},
    thread::{self, Builder},
};
use strata_client::{Error, Result, endpoint::BothArguments, output::log};
use worker::Worker;

/// The primary is the source, and the standby the target. Their users choose the tables.
#[derive(clap::Args)]
pub struct Arguments {
    #[command(flatten)]
    servers: BothArguments,
}

/// The reason and the message of the standby's condition.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Condition(String, String);

type Outcome<T> = std::result::Result<T, Condition>;

const FOLLOWING: &str = "Following";
const PRIMARY: &str = "Primary";
const CHANGES_LOST: &str = "ChangesLost";

fn condition(reason: &str, message: impl ToString) -> Condition {
    Condition(reason.to_owned(), message.to_string())
}

/// Runs the mirror.
pub fn run(Arguments { servers }: &Arguments) -> Result<()> {
    log(format_args!("mirroring {} to {}", servers.source()?, servers.target()?));
    let (source, target) = (|| servers.source(), || servers.target());
    let (source, standby) = (|| Cluster::new(&source, "Source"), || Cluster::new(&target, "Standby"));
    let (statuses, stopped) = (Statuses::new(standby()), AtomicU32::new(0));
    thread::scope(|scope| {
        let (sender, steps) = sync_channel(MIRRORS_MAX);
        let start = |nth| {
            let (worker, sender) = (Worker::new(nth, (&statuses, &stopped), source(), std::array::from_fn(|_| standby())), sender.clone());
            Builder::new().name("mirror".to_owned()).spawn_scoped(scope, move || worker.run(&sender))
        };
        let workers = (0..MIRRORS_MAX)
            .map(start)
            .collect::<std::io::Result<Vec<_>>>()
            .map_err(|error| Error::Failed(format!("cannot start a thread: {error}")))?;
        // A worker ends only by a panic. The others then find nobody to report to, and the scope passes it on.
        report::run(standby(), steps.into_iter().take_while(|_| !workers.iter().any(|worker| worker.is_finished())));
        Ok(())
    })
}
