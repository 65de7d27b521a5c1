//! The footers of all lives around a position, which move on with it. All shards of a reader share them.

use super::{BETWEEN_HOLES_MS, Found, NEAR_MS, Query};
use crate::{
    Cut,
    format::{
        documents::ClusterDocument,
        layout::LifeId,
        log_object::{LogPlace, RunSummary},
    },
    limits::{FOOTER_GUESS_BYTES, HISTORY_RUNS_MAX, LIVES_READ_AT_ONCE, SEARCH_WIDTH, STREAM_HEARTBEAT_MS, SURVEY_CALLS_MAX},
    read::{
        lineage::{self, Stretch},
        search::guess_end,
        survey::{IncarnationSurvey, Limit, LogCursor, LogItem, Source, Survey},
    },
    store::Range,
};
use futures_util::future::join_all;
use std::{collections::BTreeMap, ops::RangeInclusive};
use strata_base::{Hlc, ShardId};

/// The indexes of a run that count.
pub(super) struct Piece {
    pub(super) object: LogPlace,
    pub(super) run: RunSummary,
    pub(super) indexes: RangeInclusive<u64>,
}

pub(super) enum Search {
    Done(Result<Vec<Piece>, Found>),
    /// No entry of the shard lies between the window's beginning and the position.
    NoAnchor,
    /// The next entry is missing, and this is the first later run.
    Hole(Box<Piece>),
}

/// Whose objects a window reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// The lives around its position. What it finds there is right, but what it lacks may be elsewhere.
    Near,
    /// All lives since then, which costs more with each restart of a node.
    All,
}

pub(super) struct Window {
    source: Source,
    survey: Survey,
    floor: Hlc,
    position: Hlc,
    lives: Vec<Life>,
    scope: Scope,
    /// By shard and fork epoch.
    logs: BTreeMap<(ShardId, u64), Log>,
    /// The time of the latest entry that it has seen.
    reached_ms: u64,
    /// Whether it was opened in this round.
    is_fresh: bool,
    /// Whether it still has the runs of all shards.
    is_whole: bool,
}

struct Life {
    cursor: LogCursor,
    /// The time of the oldest entry in its last object. That of the object would not do: one moment with a fast clock makes all later ones look late.
    position_ms: u64,
}

#[derive(Default)]
struct Log {
    /// The last index that is known not to be later than the position.
    anchor: Option<u64>,
    /// The runs that reach beyond it, by their last and first index.
    runs: BTreeMap<(u64, u64), (LogPlace, RunSummary)>,
    /// Those behind a seal. They may hold writes of another copy of the volumes, so they only fill holes.
    late: Vec<(LogPlace, RunSummary)>,
}

impl Log {
    fn prune(&mut self, position: Hlc) {
        let passed = self.runs.values().map(|(_, run)| run).filter(|run| run.has_payload()).take_while(|run| run.last_hlc <= position);
        self.anchor = self.anchor.max(passed.last().map(|run| run.last));
        while let Some(first) = self.runs.first_entry().filter(|first| Some(first.key().0) <= self.anchor) {
            first.remove();
        }
        self.late.retain(|(_, run)| Some(run.last) > self.anchor);
    }
}

impl Window {
    /// Reads the cluster document; none if there is none yet. [`Window::seek`] must follow.
    pub(super) async fn open(source: &Source, position: Hlc, scope: Scope) -> Option<Window> {
        let survey = Survey::of_one(&source.client, &source.at).await;
        let floor = Hlc::from_millis(survey.incarnations.get(&source.at)?.newest()?.floor_ms());
        let (source, position, (lives, logs)) = (source.clone(), position.max(floor), Default::default());
        Some(Window { source, survey, floor, position, lives, scope, logs, reached_ms: 0, is_fresh: true, is_whole: true })
    }

    fn found(&self) -> &IncarnationSurvey {
        &self.survey.incarnations[&self.source.at]
    }

    pub(super) fn position(&self) -> Hlc {
        self.position
    }

    /// Whether it reaches to the present end of the archive.
    pub(super) fn sees_end(&self) -> bool {
        self.is_fresh && self.scope == Scope::All
    }

    pub(super) fn is_whole(&self) -> bool {
        self.is_whole
    }

    /// Finds each life's first object from a time on.
    pub(super) async fn seek(&mut self, start_ms: u64) {
        let oldest = self.found().newest().map_or(0, |newest| newest.first_document());
        let nodes = self.found().newest().map_or(1, |newest| newest.lives.len().max(1));
        let width = ((SURVEY_CALLS_MAX / nodes) as u64).clamp(1, SEARCH_WIDTH);
        let lives = match self.scope {
            Scope::Near => self.source.lives_near(self.found(), start_ms, width).await,
            Scope::All => self.source.lives_since(self.found(), oldest, start_ms).await,
        };
        self.lives = join_all(lives.into_iter().map(|life| self.seek_life(life, start_ms, width))).await;
    }

    async fn seek_life(&self, life: LifeId, start_ms: u64, width: u64) -> Life {
        let first = self.source.first_log(self.found(), life).await;
        // Most lives begin long after an old position, and cost this one request.
        let later = self.source.footer(life, first).await.whole().filter(|footer| footer.made.millis() >= start_ms);
        let is_earlier =
            |seq| async move { self.source.footer(life, seq).await.whole().is_some_and(|footer| footer.made.millis() < start_ms) };
        let from = match later {
            Some(_) => first,
            None => self.source.seek_log(life, guess_end(first, None, width, is_earlier).await, start_ms).await,
        };
        let position_ms = later.and_then(|footer| oldest_ms(&footer.runs)).unwrap_or(0);
        Life { cursor: LogCursor::new(self.source.clone(), life, from, Range::Last(FOOTER_GUESS_BYTES)), position_ms }
    }

    /// Moves to the position of a new round. Returns false if that needs another window.
    pub(super) fn advance(&mut self, position: Hlc) -> bool {
        let position = position.max(self.floor);
        let is_near = self.position <= position && position.millis() <= self.reached_ms + STREAM_HEARTBEAT_MS;
        (self.position, self.is_fresh) = (position, false);
        self.logs.values_mut().for_each(|log| log.prune(position));
        is_near
    }

    fn past(&self, shard: ShardId) -> Vec<Stretch> {
        lineage::stretches(&self.survey, &self.source.at, shard)
    }

    /// The last checkpoint up to the position, or else where the shard's log begins.
    pub(super) async fn base(&self, shard: ShardId) -> Cut {
        let mut beginning = Cut::default();
        for stretch in self.past(shard).iter().rev() {
            let limit = Limit { until: self.position, last: stretch.until };
            let first = self.source.first_checkpoint(self.found(), stretch.shard).await;
            let around = self.source.checkpoints_around(first, stretch, limit).await;
            let checkpoint = around.values().map(|document| document.at).rfind(|at| limit.admits(*at) && stretch.has_checkpoint_at(*at));
            beginning = checkpoint.unwrap_or(stretch.origin.map_or(stretch.start, |origin| origin.cut));
            if beginning.hlc <= self.position {
                break;
            }
        }
        beginning
    }

    /// Reads footers until it has the next runs of a shard. It reads `patience_ms` past a run behind a hole.
    pub(super) async fn search(&mut self, query: &Query, patience_ms: u64) -> Search {
        let past = self.past(query.shard);
        if query.after < self.floor {
            return Search::Done(Err(Found::Lost(self.floor)));
        }
        if past.last().is_none_or(|own| own.forks.last().map_or(0, |fork| fork.epoch) < query.fork_epoch) {
            return Search::Done(Err(Found::Pending));
        }
        let horizon_ms = if self.scope == Scope::Near { query.after.millis() + STREAM_HEARTBEAT_MS } else { u64::MAX };
        // The asker's index may lag far behind its HLC, and an anchor may be a grandparent's. A parent's log that ends before the window would
        // look unarchived for ever, because no later run shows a hole in it.
        let passed = parents_end(&past, query.after);
        loop {
            let (until_ms, otherwise) = match query.index.max(self.anchor(&past)).map(|index| index.max(passed)) {
                None => (self.position.millis(), Search::NoAnchor),
                Some(index) if index >= query.last => return Search::Done(Err(Found::Entries(query.last, Vec::new()))),
                Some(index) => match (self.chain(&past, index, query), self.behind_hole(&past, index)) {
                    (pieces, _) if !pieces.is_empty() => return Search::Done(Ok(pieces)),
                    (_, Some(later)) => (later.run.last_hlc.millis() + patience_ms, Search::Hole(later.into())),
                    (_, None) => (horizon_ms, Search::Done(Err(Found::Pending))),
                },
            };
            if !self.make_room(&past) || !self.read_more(until_ms.saturating_add(NEAR_MS)).await {
                // Only a patient search knows that no other process has archived the missing entries.
                let is_filled = patience_ms > 0 && matches!(otherwise, Search::Hole(_)) && self.fill_holes(&past);
                if !is_filled {
                    return otherwise;
                }
            }
        }
    }

    /// Admits the late runs that end in a hole, as a restore does. Returns whether there were any.
    fn fill_holes(&mut self, past: &[Stretch]) -> bool {
        let seals = self.found().newest().map(ClusterDocument::seals).unwrap_or_default();
        let mut is_filled = false;
        for (_, log) in self.logs.iter_mut().filter(|((shard, _), _)| past.iter().any(|stretch| stretch.shard == *shard)) {
            // The process that was sealed last goes first.
            log.late.sort_by_key(|(object, _)| seals.iter().position(|seal| seal.life == object.life));
            while let Some((object, run)) = log.late.pop() {
                let next_first = log.runs.range((run.last, 0)..).map(|((_, first), _)| *first).min();
                if next_first.is_some_and(|first| first > run.last) {
                    log.runs.insert((run.last, run.first), (object, run));
                    is_filled = true;
                }
            }
            log.prune(self.position);
        }
        is_filled
    }

    /// The logs that make up a shard's past, each with the last index before it and its own last one.
    fn logs_of<'a>(&'a self, past: &'a [Stretch]) -> impl Iterator<Item = (&'a Log, u64, u64)> {
        past.iter().flat_map(|stretch| {
            let logs = self.logs.range((stretch.shard, 0)..=(stretch.shard, u64::MAX));
            logs.filter_map(|((_, fork_epoch), log)| stretch.bounds_of(*fork_epoch).map(|(after, until)| (log, after, until)))
        })
    }

    fn anchor(&self, past: &[Stretch]) -> Option<u64> {
        self.logs_of(past).filter_map(|(log, _, until)| Some(log.anchor?.min(until))).max()
    }

    fn chain(&self, past: &[Stretch], mut index: u64, query: &Query) -> Vec<Piece> {
        let (mut pieces, mut bytes) = (Vec::new(), 0);
        while index < query.last
            && (pieces.is_empty() || bytes < query.bytes)
            && let Some((log, _, until)) = self.logs_of(past).find(|(_, after, until)| (*after..*until).contains(&index))
            && let Some((_, (object, run))) = log.runs.range((index + 1, 0)..).find(|((_, first), _)| *first <= index + 1)
        {
            let last = run.last.min(until).min(query.last);
            pieces.push(Piece { object: *object, run: run.clone(), indexes: index + 1..=last });
            (index, bytes) = (last, bytes + run.length);
        }
        pieces
    }

    /// The first later run in the log that should have the next index. A split's child is archived apart from its parent, and proves nothing.
    fn behind_hole(&self, past: &[Stretch], index: u64) -> Option<Piece> {
        let stretch = past.iter().find(|stretch| index < stretch.until)?;
        let logs = self.logs_of(std::slice::from_ref(stretch)).filter(|(.., until)| index < *until);
        let later = logs.filter_map(|(log, _, until)| {
            let (_, (object, run)) = log.runs.range((index + 1, 0)..).find(|(_, (_, run))| run.has_payload())?;
            Some(Piece { object: *object, run: run.clone(), indexes: run.first..=run.last.min(until) })
        });
        later.min_by_key(|piece| piece.run.last_hlc)
    }

    /// The run that begins first, if that is not the one that ends first. Two processes may have cut the same entries into different runs.
    pub(super) fn begun_before(&self, later: &Piece) -> Option<Piece> {
        let runs = self.logs.get(&(later.run.shard, later.run.fork_epoch))?.runs.range((later.run.last, 0)..).map(|(_, run)| run);
        let (object, run) = runs.filter(|(_, run)| run.first < later.run.first).min_by_key(|(_, run)| run.first)?;
        Some(Piece { object: *object, run: run.clone(), indexes: run.first..=*later.indexes.end() })
    }

    /// The HLC behind which reading can go on, given the first run behind a hole. It passes the known holes that follow closely.
    pub(super) fn behind_holes(&self, query: &Query, first: &Piece) -> Hlc {
        let (past, query) = (self.past(query.shard), Query { bytes: u64::MAX, ..*query });
        let end_of = |piece: &Piece| (*piece.indexes.end(), piece.run.last_hlc);
        let (mut index, mut hlc) = end_of(first);
        loop {
            let (last, last_hlc) = self.chain(&past, index, &query).last().map_or((index, hlc), end_of);
            let is_short = last < query.last && last_hlc.millis() <= hlc.millis() + BETWEEN_HOLES_MS;
            let Some(later) = self.behind_hole(&past, last).filter(|_| is_short) else { return hlc };
            (index, hlc) = end_of(&later);
        }
    }

    /// Whether there is room for more runs.
    fn make_room(&mut self, past: &[Stretch]) -> bool {
        let is_full = |logs: &BTreeMap<_, Log>| logs.values().map(|log| log.runs.len()).sum::<usize>() > HISTORY_RUNS_MAX;
        if is_full(&self.logs) {
            self.logs.retain(|(shard, _), _| past.iter().any(|stretch| stretch.shard == *shard));
            self.is_whole = false;
        }
        !is_full(&self.logs)
    }

    /// Reads on in the lives that are furthest behind. Returns false if all have ended, or have passed a time.
    async fn read_more(&mut self, until_ms: u64) -> bool {
        let seals = self.found().newest().map(ClusterDocument::seals).unwrap_or_default();
        self.lives.retain(|life| !life.cursor.is_over());
        let Some(slowest_ms) = self.lives.iter().map(|life| life.position_ms).min().filter(|ms| *ms <= until_ms) else { return false };
        let mut behind: Vec<_> =
            self.lives.iter_mut().filter(|life| life.position_ms <= slowest_ms + NEAR_MS).take(LIVES_READ_AT_ONCE).collect();
        let batches = join_all(behind.iter_mut().map(|life| life.cursor.next_batch())).await;
        for (life, items) in behind.into_iter().zip(batches) {
            for item in items {
                let LogItem::Whole(footer, _) = item else { continue };
                life.position_ms = oldest_ms(&footer.runs).unwrap_or(life.position_ms);
                let is_late = seals.iter().any(|seal| seal.is_late(footer.at.life, footer.at.seq));
                for run in footer.runs {
                    self.reached_ms = self.reached_ms.max(run.last_hlc.millis());
                    let log = self.logs.entry((run.shard, run.fork_epoch)).or_default();
                    if is_late {
                        log.late.push((footer.at, run));
                    } else {
                        log.runs.insert((run.last, run.first), (footer.at, run));
                    }
                    log.prune(self.position);
                }
            }
        }
        true
    }
}

/// The last index of the parents whose logs end by an HLC, or 0 if there are none.
fn parents_end(past: &[Stretch], hlc: Hlc) -> u64 {
    let begun = past.iter().filter(|stretch| stretch.origin.is_some_and(|origin| origin.cut.hlc <= hlc));
    begun.map(|stretch| stretch.after.min(stretch.until)).max().unwrap_or(0)
}

fn oldest_ms(runs: &[RunSummary]) -> Option<u64> {
    runs.iter().map(|run| run.first_hlc.millis()).min()
}
