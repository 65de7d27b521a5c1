//! History: the archived log of a running cluster, read onwards from a time, for the change stream.
//!
//! ```text
//! a shard's runs   ▪ ▪ ▪ ▪ ▪ │ ▪ ▪ ▪ ▪ ▪ ▪ ▪ ▪ ┤ the leader's own log
//!                          ▲ position
//!                       anchor
//! ```
//!
//! Time finds the objects, and indexes prove that nothing is missing: reading begins behind an *anchor*, an entry that is not later than the
//! position, and takes each index once. The objects are found by bisection, so the cost of the first answer grows with the logarithm of the archive's age.

mod runs;
mod window;

use super::survey::Source;
use crate::{
    Answered, Call, CallId, Entry,
    format::documents::ParentReference,
    limits::{CLOCK_ERROR_MS, HOLE_PATIENCE_MS, LOG_OBJECT_BYTES, STREAM_HEARTBEAT_MS},
    store::ObjectError,
    task::Task,
};
use strata_base::{Hlc, ShardId};
use window::{Piece, Scope, Search, Window};

/// How far before a position its anchor is looked for first.
const NEAR_MS: u64 = 4 * CLOCK_ERROR_MS;

/// Holes with no more than this much log between them count as one, in milliseconds. Each costs a search, and its consumer a copy of all keys.
const BETWEEN_HOLES_MS: u64 = 10_000;

/// What is wanted of one shard, and of those that it was split from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Query {
    /// The shard.
    pub shard: ShardId,
    /// Its current history. A cluster document that lacks this fork is too old to say which runs count.
    pub fork_epoch: u64,
    /// The asker has all entries up to this HLC. The answer may repeat some.
    pub after: Hlc,
    /// The last index that it has, if it knows that.
    pub index: Option<u64>,
    /// The last index that it wants.
    pub last: u64,
    /// No further run is read beyond this many bytes.
    pub bytes: u64,
}

/// What the archive has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// With these entries, the asker has all up to this index.
    Entries(u64, Vec<Entry>),
    /// The next entry is not archived yet.
    Pending,
    /// The runs of other shards have filled this round. The next one may ask again at once.
    Postponed,
    /// It is gone. Reading can go on behind this HLC.
    Lost(Hlc),
}

/// One reader of history. Between its rounds it keeps the footers that it has read ahead.
#[derive(Debug)]
pub struct History {
    at: ParentReference,
    task: Task<(Option<Window>, Option<Vec<Found>>)>,
}

impl History {
    /// A reader of one incarnation.
    pub fn new(at: ParentReference) -> History {
        History { at, task: Task::new(|_| async { (None, None) }) }
    }

    /// Begins a round, once the last has finished. No query of this round or a later one should be for less than `position`.
    pub fn ask(&mut self, position: Hlc, queries: Vec<Query>) {
        let (at, mut window) = (self.at.clone(), self.task.finished_mut().and_then(|(window, _)| window.take()));
        self.task.restart(|client| async move {
            let (source, mut located) = (Source::new(&client, at), Vec::<Result<Vec<Piece>, Found>>::new());
            window.take_if(|window| !window.advance(position));
            for query in &queries {
                let is_lost = located.iter().any(|earlier| matches!(earlier, Err(Found::Lost(_))));
                located.push(locate(&source, &mut window, position, query, is_lost).await);
            }
            postpone_excess(&queries, &mut located);
            let found = runs::read_all(&source, located).await;
            // Retention may have removed what the window names, and new objects may follow it.
            (window.filter(|_| !found.contains(&Found::Pending)), Some(found))
        });
    }

    /// Takes an answer or a tick at `now_ms`, in milliseconds of a clock that never falls back, and returns what to ask.
    pub fn step(&mut self, now_ms: u64, answer: Option<(CallId, Answered)>) -> Vec<Call> {
        self.task.step(now_ms, answer.into())
    }

    /// The answers of the round in the order of its queries, once all is read.
    pub fn take_found(&mut self) -> Option<Vec<Found>> {
        self.task.finished_mut()?.1.take()
    }

    /// What keeps it from going on, while the store fails.
    pub fn problem(&self) -> Option<&ObjectError> {
        self.task.problem()
    }
}

/// Bounds a round, since each shard's next run may fill a log object. The shards that are furthest behind go first, and one always fits.
fn postpone_excess(queries: &[Query], located: &mut [Result<Vec<Piece>, Found>]) {
    let bytes_max = queries.iter().map(|query| query.bytes).fold(LOG_OBJECT_BYTES, u64::saturating_add);
    let mut shards: Vec<_> = queries.iter().zip(located).collect();
    shards.sort_by_key(|(query, _)| query.after);
    let mut taken = 0;
    for (_, located) in shards {
        let Ok(pieces) = located.as_ref() else { continue };
        let bytes: u64 = pieces.iter().map(|piece| piece.run.length).sum();
        if taken > 0 && taken + bytes > bytes_max {
            *located = Err(Found::Postponed);
        } else {
            taken += bytes;
        }
    }
}

/// The next runs of a shard, or the answer without any. A hole counts only when a window that was opened after it was seen has it, too: an
/// earlier one may have passed one node's objects before another's arrived. That proof is spared if the reader `is_lost` by another shard.
async fn locate(source: &Source, kept: &mut Option<Window>, position: Hlc, query: &Query, is_lost: bool) -> Result<Vec<Piece>, Found> {
    if let Some(window) = kept.as_mut().filter(|window| window.is_whole()) {
        match window.search(query, 0).await {
            Search::Done(Err(Found::Pending)) if !window.sees_end() => {}
            Search::Done(done) => return done,
            Search::Hole(later) if is_lost && window.sees_end() => return Err(Found::Lost(window.behind_holes(query, &later))),
            Search::NoAnchor | Search::Hole(_) => {}
        }
    }
    for before_ms in [NEAR_MS, NEAR_MS + STREAM_HEARTBEAT_MS] {
        for scope in [Scope::Near, Scope::All] {
            let window = kept.insert(Window::open(source, position, scope).await.ok_or(Found::Pending)?);
            window.seek(window.position().millis().saturating_sub(before_ms)).await;

            match window.search(query, 0).await {
                Search::Done(Err(Found::Pending)) if !window.sees_end() => {}
                Search::Done(done) => return done,
                // Most likely the shard was idle.
                Search::NoAnchor if before_ms == NEAR_MS => break,
                Search::NoAnchor | Search::Hole(_) => {}
            }
        }
    }
    // The shard had no leader at that time, or retention has kept little before it. A checkpoint is an anchor, too.
    let base = kept.as_ref().ok_or(Found::Pending)?.base(query.shard).await;
    let (query, mut lost) = (Query { index: query.index.max(Some(base.index)), ..*query }, Hlc::ZERO);
    for patience_ms in [0, HOLE_PATIENCE_MS] {
        let window = kept.insert(Window::open(source, position, Scope::All).await.ok_or(Found::Pending)?);
        window.seek(base.hlc.min(position).millis().saturating_sub(NEAR_MS)).await;
        match window.search(&query, patience_ms).await {
            Search::Done(done) => return done,
            Search::NoAnchor => return Err(Found::Pending),
            Search::Hole(later) => {
                // The hole may lie before the position. Only the entries of the run behind it can tell.
                let entries = runs::read(source, window.begun_before(&later).as_ref().unwrap_or(&later)).await.whole().unwrap_or_default();
                if let Some(anchor) = entries.iter().rfind(|entry| !entry.payload.is_empty() && entry.hlc <= query.after) {
                    return Err(Found::Entries(anchor.index.min(*later.indexes.end()).min(query.last), Vec::new()));
                }
                lost = window.behind_holes(&query, &later);
            }
        }
    }
    Err(Found::Lost(lost))
}

#[cfg(test)]
mod tests;
