//! Reads the log of one incarnation from the oldest base until every shard has passed the target.
//!
//! The start is found by the time at which objects were made. The end is not: after an outage or an election, old entries arrive late. So all
//! lives are read up to a frontier, which advances until the entries themselves show that nothing is missing.

use crate::{
    objects::Range,
    tier::{
        Cut,
        layout::LifeId,
        limits::{CLOCK_ERROR_MS, FOOTER_GUESS_BYTES, FRONTIER_STEP_MS_MIN, HOLE_PATIENCE_MS, LOG_UPLOADS_MAX, WIDENED_OBJECTS},
        lineage::Stretch,
        restore::{
            Step,
            shard::{contiguous, pieces_of},
        },
        survey::{Folding, IncarnationSurvey, LifeSurvey, Limit, LogCursor, LogItem, ShardFolding, Source},
    },
};
use futures_util::future::join_all;
use std::ops::RangeInclusive;
use strata_base::planted::{Mistake, planted};

/// What one shard needs of an incarnation's log.
pub(super) struct Goal {
    pub(super) stretch: Stretch,
    pub(super) limit: Limit,
    /// The checkpoint that it begins with, if that lies in this incarnation.
    pub(super) base: Option<Cut>,
    /// It needs no entry from before this moment.
    pub(super) start_ms: u64,
    /// The index of the first checkpoint beyond the limit, which proves that the shard went on.
    pub(super) later_index: Option<u64>,
}

/// Where reading ends, in milliseconds since the Unix epoch.
#[derive(Clone, Copy)]
pub(super) enum End {
    /// Probably here.
    Expected(u64),
    /// Here: a backup was recorded, so all of its log was in the bucket.
    Recorded(u64),
}

/// How far the log that was read takes a shard; the worst comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Progress {
    /// The log ends before the limit, and more may follow.
    Open,
    /// Entries lie behind a hole.
    Torn,
    Passed,
}

impl Goal {
    fn from(&self) -> u64 {
        self.base.map_or(self.stretch.after, |base| base.index)
    }

    /// With the last index that can be reached.
    fn progress(&self, found: &IncarnationSurvey) -> (Progress, u64) {
        let (steps, hole) = contiguous(&pieces_of(found, &self.stretch), self.from());
        let reached = steps.last().map_or(self.from(), |step| step.to);
        if reached >= self.limit.last || steps.iter().any(|step| step.run.last_hlc > self.limit.until) {
            return (Progress::Passed, reached);
        }
        (if hole.is_some() { Progress::Torn } else { Progress::Open }, reached)
    }

    /// Whether entries are known to exist that were not found.
    fn has_hole(&self, found: &IncarnationSurvey) -> bool {
        match self.progress(found) {
            (Progress::Open, reached) => self.limit.last < u64::MAX || self.later_index.is_some_and(|later| later > reached),
            (progress, _) => progress == Progress::Torn,
        }
    }

    /// A plan cuts runs at these indexes.
    fn folding(&self) -> ShardFolding {
        let forks = self.stretch.forks.iter().map(|fork| fork.after);
        ShardFolding { from: self.from(), marks: forks.chain([self.from(), self.limit.last]).map(|index| index..=index).collect() }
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
pub(super) async fn read_log(source: &Source, found: &mut IncarnationSurvey, goals: &[Goal], end: End) {
    let goals: Vec<&Goal> = goals.iter().filter(|goal| goal.from() < goal.limit.last).collect();
    let Some(earliest) = goals.iter().min_by_key(|goal| goal.start_ms) else { return };
    let (start_ms, until) = (earliest.start_ms.saturating_sub(2 * CLOCK_ERROR_MS), earliest.limit.until);
    let mut folding = Folding { shards: goals.iter().map(|goal| (goal.stretch.shard, goal.folding())).collect(), until };
    let oldest = found.newest().map_or(0, |newest| newest.first_document());
    let mut lives = source.lives_since(found, oldest, start_ms).await;
    // Only the objects before the start tell whether the first ones behind it count.
    let mut objects_before = LOG_UPLOADS_MAX as u64;
    loop {
        let readers = join_all(lives.iter().map(|life| LifeReader::open(source, found, *life, start_ms, objects_before))).await;
        advance(readers, found, &goals, &folding, end).await;

        // Raft's own entries have only a rough HLC, so a life with a wrong clock may hold them before the start.
        let may_widen = matches!(end, End::Expected(_)) && objects_before < WIDENED_OBJECTS;
        if may_widen && goals.iter().any(|goal| goal.has_hole(found)) {
            objects_before = WIDENED_OBJECTS;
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

/// Moves the frontier until the goals are met, or cannot be.
async fn advance(mut readers: Vec<LifeReader>, found: &mut IncarnationSurvey, goals: &[&Goal], folding: &Folding, end: End) {
    let (End::Expected(end_ms) | End::Recorded(end_ms)) = end;
    let (mut frontier_ms, mut torn_since_ms) = (end_ms, None);
    loop {
        join_all(readers.iter_mut().map(|reader| reader.read_until(frontier_ms, folding))).await;
        found.lives = readers.iter().map(|reader| (reader.life, reader.survey.clone())).collect();
        let is_done = match goals.iter().map(|goal| goal.progress(found).0).min() {
            _ if matches!(end, End::Recorded(_)) || planted(Mistake::WindowEndsByMade) => true,
            Some(Progress::Open) => false,
            // A hole is filled by the next leader, or never.
            Some(Progress::Torn) => frontier_ms - *torn_since_ms.get_or_insert(frontier_ms) >= HOLE_PATIENCE_MS,
            Some(Progress::Passed) | None => true,
        };
        if is_done || readers.iter().all(|reader| reader.cursor.is_over()) {
            return;
        }
        frontier_ms = frontier_ms.saturating_add(((frontier_ms - end_ms) / 4).max(FRONTIER_STEP_MS_MIN));
    }
}

struct LifeReader {
    life: LifeId,
    cursor: LogCursor,
    survey: LifeSurvey,
    /// The time of the oldest entry in the last batch of objects.
    position_ms: u64,
}

impl LifeReader {
    async fn open(source: &Source, found: &IncarnationSurvey, life: LifeId, start_ms: u64, objects_before: u64) -> LifeReader {
        let first = source.first_log(found, life).await;
        let start = if start_ms == 0 { first } else { source.seek_log(life, first, start_ms).await };
        let cursor = LogCursor::new(source.clone(), life, start.saturating_sub(objects_before).max(first), Range::Last(FOOTER_GUESS_BYTES));
        LifeReader { life, cursor, survey: LifeSurvey::default(), position_ms: 0 }
    }

    /// Pauses by the time of entries, not of objects: one moment with a fast clock makes all later objects of a life look late.
    async fn read_until(&mut self, frontier_ms: u64, folding: &Folding) {
        while !self.cursor.is_over() && self.position_ms <= frontier_ms {
            let items = self.cursor.next_batch().await;
            items.iter().for_each(|item| self.survey.note(item, Some(folding)));
            let footers = items.iter().filter_map(|item| if let LogItem::Whole(footer, _) = item { Some(footer) } else { None });
            self.position_ms = footers.flat_map(|footer| &footer.runs).map(|run| run.first_hlc.millis()).min().unwrap_or(0);
        }
    }
}
