//! `mirror`: carries the changes of a table to its standby, for ever. [`strata_kv::upkeep::mirror`] decides; this talks to both clusters.
//!
//! ```text
//! plan ─► a pass: read one page, apply it ─► all shards are equally far ─► rounds: slide the window, fill it, apply it
//!   ▲                                                                                 │
//!   └──────────────────── the source fails, a shard leaves the window, or the source is demoted ──┘
//! ```
//!
//! It stores nothing, and ends only for wrong arguments. Whatever else holds it up is logged, and told to the standby for its status.

mod cluster;
mod read_ahead;

use crate::limits::{MIRROR_REST, MIRROR_ROUND, MIRROR_ROUND_PER_SHARD, MIRROR_WINDOW_BYTES, MIRROR_WRITERS, POLL};
use cluster::Cluster;
use read_ahead::ReadAhead;
use std::{
    sync::mpsc::RecvTimeoutError,
    thread::{self, Builder},
    time::Duration,
};
use strata_client::{
    Result,
    clock::{Timer, pause},
    endpoint::BothArguments,
    limits::PROGRESS,
    output::log,
    wire::{Reply, Request},
};
use strata_kv::{
    format::mirror::{Batch, Page, ShardStatus},
    upkeep::mirror::{Plan, Window, plan},
};

/// The primary is the source, and the standby the target. Their users choose the tables.
#[derive(clap::Args)]
pub struct Arguments {
    #[command(flatten)]
    servers: BothArguments,
}

/// The reason and the message of the standby's condition.
#[derive(Clone, PartialEq, Eq)]
struct Condition(String, String);

type Outcome<T> = std::result::Result<T, Condition>;

const FOLLOWING: &str = "Following";

fn condition(reason: &str, message: impl ToString) -> Condition {
    Condition(reason.to_owned(), message.to_string())
}

struct Mirror<'a> {
    source: Cluster<'a>,
    /// A node applies the batches of one connection in turn, so several share the shards.
    standby: [Cluster<'a>; MIRROR_WRITERS],
    ahead: Option<(Window, ReadAhead)>,
    since_round: Timer,
}

/// Runs the mirror.
pub fn run(Arguments { servers }: &Arguments) -> Result<()> {
    log(format_args!("mirroring {} to {}", servers.source()?, servers.target()?));
    let (source, target) = (|| servers.source(), || servers.target());
    let (source, standby) = (Cluster::new(&source, "Source"), [(); MIRROR_WRITERS].map(|()| Cluster::new(&target, "Standby")));
    let mut mirror = Mirror { source, standby, ahead: None, since_round: Timer::start() };
    let (mut last, mut reported) = (None, Timer::start());
    loop {
        let (Ok(now) | Err(now)) = mirror.step();
        let (is_new, Condition(reason, message)) = (last.replace(now.clone()).as_ref() != Some(&now), &now);
        if is_new {
            log(format_args!("{reason}: {message}"));
        }
        if reported.every(PROGRESS) || is_new {
            // If the standby does not hear it, its status says that the mirror is silent.
            let _ = mirror.standby[0].call(&[Request::new("MIRROR REPORT 0").text(reason).text(message)]);
        }
        if reason != FOLLOWING {
            // A server may close them while they are idle.
            mirror.standby[1..].iter_mut().for_each(Cluster::disconnect);
            pause(if is_new { POLL } else { MIRROR_REST });
        }
    }
}

impl Mirror<'_> {
    /// A round of the window, or else a pass.
    fn step(&mut self) -> Outcome<Condition> {
        let (own, following) = (self.standby[0].status()?, condition(FOLLOWING, "the standby follows its source"));
        self.ahead.take_if(|(window, _)| !window.slide(&own));
        if !Window::needs_plan(&own)
            && let Some(batches) = self.fill_window(&own, false)
        {
            return self.apply(&batches).map(|()| following);
        }
        let sources = self.source.connect_for_pages().and_then(|()| self.source.status());
        // A forced promotion may follow, so the standby gets all that has arrived.
        if sources.is_err()
            && let Some(batches) = self.fill_window(&own, true)
        {
            self.apply(&batches)?;
        }
        let pass = match plan(&own, &sources?).map_err(|trouble| condition(&format!("{trouble:?}"), trouble))? {
            Plan::Idle => return Ok(condition("Primary", "this table takes writes, and the other cluster is its standby")),
            Plan::AwaitPromotion => {
                return Ok(condition("AwaitingPromotion", "this table is demoted, and the other one is a standby: promote one of them"));
            }
            Plan::Pass(pass) => pass,
        };
        if let Some(batches) = self.fill_window(&own, pass.is_draining()) {
            return self.apply(&batches).map(|()| following);
        }
        let read = self.source.call(&[Request::new("MIRROR READ").bytes(&pass.read.encode())])?;
        let page = read.first().and_then(Reply::bytes).and_then(Page::decode).ok_or_else(|| self.source.unreadable())?;
        let batches = pass.batches(&page);
        self.ahead =
            Window::new(&pass, &own, page).and_then(|window| Some((window, ReadAhead::start(self.source.take_for_reading_ahead()?).ok()?)));
        self.apply(&batches).map(|()| following)
    }

    /// Takes the pages that arrive until the next round is due, and cuts the window. None if there is no window, or it has just ended: it is
    /// empty, and its source is demoted or fails.
    fn fill_window(&mut self, own: &[ShardStatus], is_draining: bool) -> Option<Vec<Batch>> {
        let (window, pages) = self.ahead.as_mut()?;
        // Each round writes to every shard, also to those that only get a later position.
        let round = if is_draining { Duration::ZERO } else { MIRROR_ROUND.max(MIRROR_ROUND_PER_SHARD * own.len() as u32) };
        let (mut is_idle, mut is_ending) = (window.bytes() == 0 && !is_draining, is_draining);
        while window.bytes() < MIRROR_WINDOW_BYTES {
            match pages.next(if std::mem::take(&mut is_idle) { MIRROR_REST } else { round.saturating_sub(self.since_round.elapsed()) }) {
                Ok(page) => window.push(page),
                Err(error) => {
                    is_ending |= error == RecvTimeoutError::Disconnected;
                    break;
                }
            }
        }
        self.since_round = Timer::start();
        self.ahead.take_if(|(window, _)| is_ending && window.bytes() == 0);
        self.ahead.as_ref().map(|(window, _)| window.batches(own))
    }

    /// The batches of a shard follow each other, and go by one connection.
    fn apply(&mut self, batches: &[Batch]) -> Outcome<()> {
        let mut shares: [Vec<Request>; MIRROR_WRITERS] = Default::default();
        for (nth, of_shard) in batches.chunk_by(|one, other| one.slots == other.slots).enumerate() {
            shares[nth % MIRROR_WRITERS].extend(of_shard.iter().map(|batch| Request { database: 0, arguments: batch.words() }));
        }
        thread::scope(|scope| {
            let busy = self.standby.iter_mut().zip(&shares).filter(|(_, requests)| !requests.is_empty());
            let writers =
                busy.map(|(standby, requests)| Builder::new().name("writer".to_owned()).spawn_scoped(scope, || standby.call(requests)));
            writers.collect::<Vec<_>>().into_iter().try_for_each(|writer| {
                let writer =
                    writer.map_err(|error| condition("StandbyUnavailable", format!("the mirror cannot start a thread ({error})")))?;
                writer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)).map(drop)
            })
        })
    }
}
