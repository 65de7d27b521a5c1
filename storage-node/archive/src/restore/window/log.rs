//! Reads the log of one incarnation from the oldest base until every shard has passed the target.
//!
//! The start is found by the time at which objects were made. The end is not: after an outage or an election, old entries arrive late. So all
//! lives are read up to a frontier, which advances until the entries themselves show that nothing is missing.

use crate::{
    Cut,
    format::layout::LifeId,
    limits::{
        CLOCK_ERROR_MS, FOOTER_GUESS_BYTES, FRONTIER_STEP_MS_MIN, HOLE_PATIENCE_MS, LIVES_READ_AT_ONCE, LOG_UPLOADS_MAX, WIDENED_OBJECTS,
    },
    read::{
        lineage::Stretch,
        survey::{Folding, IncarnationSurvey, LifeSurvey, Limit, LogCursor, LogItem, ShardFolding, Source, Span},
    },
    restore::{
        Step,
        shard::{contiguous, pieces_of},
    },
    store::Range,
};
use futures_util::future::join_all;
use std::ops::RangeInclusive;
use strata_base::{
    Hlc,
    planted::{Mistake, planted},
};

/// What one shard needs of an incarnation's log.
pub(crate) struct Goal {
    pub(crate) stretch: Stretch,
    pub(crate) limit: Limit,
    /// The checkpoint that it begins with, if that lies in this incarnation.
    pub(crate) base: Option<Cut>,
    /// It needs no entry from before this moment.
    pub(crate) start_ms: u64,
    /// The index of the first checkpoint beyond the limit, which proves that the shard went on.
    pub(crate) later_index: Option<u64>,
    /// When its table ceased to serve.
    pub(crate) dropped_ms: Option<u64>,
    /// The index that was archived when the backup was made; 0 if the target tells none.
    pub(crate) backup_end: u64,
}

/// Where reading ends, in milliseconds since the Unix epoch.
#[derive(Clone, Copy)]
pub(crate) enum End {
    /// Probably here.
    Expected(u64),
    /// A backup was recorded, so all of its log was in the bucket by then. Only a hole is looked into.
    Recorded(u64),
    /// What followed that backup was trimmed, so only holes before its ends say anything.
    Trimmed(u64),
}

impl End {
    fn ms(self) -> u64 {
        let (End::Expected(ms) | End::Recorded(ms) | End::Trimmed(ms)) = self;
        ms
    }
}

/// How far the log that was read takes a shard.
enum Progress {
    /// The log ends at this index, before the limit, and more may follow.
    Open {
        reached: u64,
    },
    /// Entries lie behind a hole; the first of them was uploaded at this moment. A later life may begin with an old entry, so the hole may
    /// be only log that has not been read yet.
    Torn {
        reached: u64,
        made_ms: u64,
    },
    Passed,
}

impl Goal {
    fn from(&self) -> u64 {
        self.base.map_or(self.stretch.after, |base| base.index)
    }

    fn progress(&self, found: &IncarnationSurvey) -> Progress {
        let (steps, hole) = contiguous(&pieces_of(found, &self.stretch), self.from());
        let reached = steps.last().map_or(self.from(), |step| step.to);
        if reached >= self.limit.last || steps.iter().any(|step| step.run.last_hlc > self.limit.until) {
            return Progress::Passed;
        }
        let counts = |span: &Span| span.run.last > reached && self.stretch.bounds_of(span.run.fork_epoch).is_some();
        let made = hole.and_then(|_| found.spans(self.stretch.shard).filter(counts).map(|span| span.made).min());
        made.map_or(Progress::Open { reached }, |made| Progress::Torn { reached, made_ms: made.millis() })
    }

    /// Whether log behind the frontier may take the shard further.
    fn needs_more(&self, found: &IncarnationSurvey, frontier_ms: u64, end: End) -> bool {
        let may_follow = |moment_ms: u64| frontier_ms < moment_ms.max(end.ms()).saturating_add(HOLE_PATIENCE_MS);
        match (self.progress(found), end) {
            // The next entry was archived, whatever time it bears.
            (Progress::Open { reached }, _) if reached < self.backup_end => true,
            (Progress::Torn { reached, made_ms }, _) if reached < self.backup_end => may_follow(made_ms),
            (Progress::Passed, _) | (_, End::Trimmed(_)) | (Progress::Open { .. }, End::Recorded(_)) => false,
            // An earlier plan has reached this cut.
            _ if self.limit.until == Hlc::MAX && self.limit.last < u64::MAX => true,
            // A hole is filled by the next leader, or never.
            (Progress::Torn { made_ms, .. }, _) => may_follow(made_ms),
            (Progress::Open { .. }, End::Expected(_)) => self.dropped_ms.is_none_or(may_follow),
        }
    }

    /// Whether entries are known to exist that were not found.
    fn has_hole(&self, found: &IncarnationSurvey, end: End) -> bool {
        match self.progress(found) {
            Progress::Open { reached } | Progress::Torn { reached, .. } if reached < self.backup_end => true,
            _ if matches!(end, End::Trimmed(_)) => false,
            Progress::Open { reached } => self.limit.last < u64::MAX || self.later_index.is_some_and(|later| later > reached),
            Progress::Torn { .. } => true,
            Progress::Passed => false,
        }
    }

    /// A plan cuts runs at these indexes.
    fn marks(&self) -> impl Iterator<Item = RangeInclusive<u64>> {
        let forks = self.stretch.forks.iter().map(|fork| fork.after);
        forks.chain([self.from(), self.limit.last]).map(|index| index..=index)
    }

    /// The indexes that two lives hold, if a span was folded there: a plan compares such runs one by one.
    fn folded_overlaps(&self, found: &IncarnationSurvey) -> Vec<RangeInclusive<u64>> {
        let mut pieces = pieces_of(found, &self.stretch);
        pieces.retain(|piece| piece.to >= self.from() && piece.from <= self.limit.last && piece.run.first_hlc <= self.limit.until);
        let (mut overlaps, mut longest): (Vec<RangeInclusive<u64>>, Option<&Step>) = (Vec::new(), None);
        for piece in &pieces {
            if let Some(known) = longest.filter(|known| piece.from <= known.to && (known.is_folded() || piece.is_folded())) {
                let shared = piece.from..=piece.to.min(known.to);
                match overlaps.last_mut().filter(|last| *shared.start() <= last.end() + 1) {
                    Some(last) => *last = *last.start()..=*last.end().max(shared.end()),
                    None => overlaps.push(shared),
                }
            }
            longest = longest.filter(|known| known.to >= piece.to).or(Some(piece));
        }
        overlaps
    }
}

/// Puts the lives into `found`, with what the goals need of them.
pub(crate) async fn read_log(source: &Source, found: &mut IncarnationSurvey, goals: &[Goal], end: End) {
    let goals: Vec<&Goal> = goals.iter().filter(|goal| goal.from() < goal.limit.last).collect();
    let Some(earliest) = goals.iter().min_by_key(|goal| goal.start_ms) else { return };
    let (start_ms, until) = (earliest.start_ms.saturating_sub(2 * CLOCK_ERROR_MS), earliest.limit.until);
    let mut folding = Folding { shards: Default::default(), until };
    for goal in &goals {
        // The log of a parent may serve both halves of its split.
        let shard = folding.shards.entry(goal.stretch.shard).or_insert(ShardFolding { from: u64::MAX, marks: Vec::new() });
        shard.from = shard.from.min(goal.from());
        shard.marks.extend(goal.marks());
    }
    let oldest = found.newest().map_or(0, |newest| newest.first_document());
    let mut lives = source.lives_since(found, oldest, start_ms).await;
    // Only the objects before the start tell whether the first ones behind it count.
    let mut objects_before = LOG_UPLOADS_MAX as u64;
    loop {
        let mut readers = Vec::with_capacity(lives.len());
        for some in Vec::from_iter(lives.iter().copied()).chunks(LIVES_READ_AT_ONCE) {
            readers.extend(join_all(some.iter().map(|life| LifeReader::open(source, found, *life, start_ms, objects_before))).await);
        }
        advance(readers, found, &goals, &folding, end).await;

        // Raft's own entries have only a rough HLC, so a life with a wrong clock may hold them before the start.
        let may_widen = objects_before < WIDENED_OBJECTS && !planted(Mistake::HoleNotWidened);
        if may_widen && goals.iter().any(|goal| goal.has_hole(found, end)) {
            objects_before = WIDENED_OBJECTS;
            // A life that began with a slow clock seems old, and hides those before it. No margin covers every clock.
            lives = source.lives_since(found, oldest, 0).await;
            continue;
        }
        let mut is_final = true;
        for goal in &goals {
            let overlaps = goal.folded_overlaps(found);
            is_final &= overlaps.is_empty();
            folding.shards.get_mut(&goal.stretch.shard).expect("every goal has a folding").marks.extend(overlaps);
        }
        if is_final {
            return;
        }
    }
}

/// Moves the frontier until the goals are met, or cannot be. The readers are in the order of their lives.
async fn advance(mut readers: Vec<LifeReader>, found: &mut IncarnationSurvey, goals: &[&Goal], folding: &Folding, end: End) {
    found.lives = readers.iter().map(|client| (client.life, LifeSurvey::default())).collect();
    let mut frontier_ms = end.ms();
    loop {
        let mut behind: Vec<_> =
            readers.iter_mut().zip(found.lives.values_mut()).filter(|(client, _)| client.is_before(frontier_ms)).collect();
        for some in behind.chunks_mut(LIVES_READ_AT_ONCE) {
            join_all(some.iter_mut().map(|(client, survey)| client.read_until(frontier_ms, survey, folding))).await;
        }
        let needs_more = goals.iter().any(|goal| goal.needs_more(found, frontier_ms, end)) && !planted(Mistake::WindowEndsByMade);
        if !needs_more || readers.iter().all(|client| client.cursor.is_over()) {
            return;
        }
        frontier_ms = frontier_ms.saturating_add(((frontier_ms - end.ms()) / 4).max(FRONTIER_STEP_MS_MIN));
    }
}

struct LifeReader {
    life: LifeId,
    cursor: LogCursor,
    /// The time of the oldest entry in the last batch of objects.
    position_ms: u64,
}

impl LifeReader {
    async fn open(source: &Source, found: &IncarnationSurvey, life: LifeId, start_ms: u64, objects_before: u64) -> LifeReader {
        let first = source.first_log(found, life).await;
        let start = if start_ms == 0 { first } else { source.seek_log(life, first, start_ms).await };
        let cursor = LogCursor::new(source.clone(), life, start.saturating_sub(objects_before).max(first), Range::Last(FOOTER_GUESS_BYTES));
        LifeReader { life, cursor, position_ms: 0 }
    }

    fn is_before(&self, frontier_ms: u64) -> bool {
        !self.cursor.is_over() && self.position_ms <= frontier_ms
    }

    /// Pauses by the time of entries, not of objects: one moment with a fast clock makes all later objects of a life look late.
    async fn read_until(&mut self, frontier_ms: u64, survey: &mut LifeSurvey, folding: &Folding) {
        while self.is_before(frontier_ms) {
            let unread = (self.position_ms == 0).then(|| self.cursor.clone());
            let items = self.cursor.next_batch().await;
            let footers = items.iter().filter_map(|item| if let LogItem::Whole(footer, _) = item { Some(footer) } else { None });
            self.position_ms = footers.flat_map(|footer| &footer.runs).map(|run| run.first_hlc.millis()).min().unwrap_or(0);
            match unread.filter(|_| self.position_ms > frontier_ms && items.iter().all(|item| matches!(item, LogItem::Whole(..)))) {
                // Most lives that begin behind the frontier are never reached, and must take no memory.
                Some(unread) => self.cursor = unread,
                None => items.iter().for_each(|item| survey.note(item, Some(folding))),
            }
        }
        survey.end = self.cursor.end();
    }
}
