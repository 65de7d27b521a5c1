//! What a survey keeps of the log of one life. Consecutive runs of a shard are folded into one [`Span`], so memory follows the changes of leaders
//! and not the number of objects.
//!
//! ```text
//! runs of a shard   ▪ ▪ ▪ ▪ ▪ ▪ ▪ ▪ ▪ ▪ ▪ ▪ ▪ ▪ ▪ ▪ ▪ ▪ ▪ ▪ ▪ ▪ ▪ ▪
//! spans             ▪ ▪ ▪ ▪ ═══════════ ▪ ═══════════════ ▪ ▪ ▪ ▪
//!                   edge                mark              edge
//! ```
//!
//! A plan reads the entries of runs that it cuts or compares, so these stay single: marked runs, and the edges, where leaders overlap.

use super::LogItem;
use crate::{
    format::log_object::{Footer, LogPlace, RunSummary},
    limits::{FOLD_GAP_OBJECTS_MAX, LOG_UPLOADS_MAX},
};
use std::{
    collections::BTreeMap,
    ops::{Range, RangeInclusive},
};
use strata_base::{Hlc, ShardId};

/// How many runs stay single at both ends of a leadership.
const EDGE: usize = LOG_UPLOADS_MAX;

/// The log objects of one life, or those of a window.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LifeSurvey {
    /// In the order of their objects.
    spans: BTreeMap<ShardId, Vec<Span>>,
    lost: Vec<Lost>,
    /// When the last readable object was made.
    made: Hlc,
    /// The first object that does not count, if the log was read to its end.
    pub(crate) end: Option<u64>,
}

/// One run of a shard, or consecutive runs in several objects of a life.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    /// The first object.
    pub object: LogPlace,
    /// Which run of that object, from 0.
    pub number: usize,
    /// The last object. Those between may lack the shard.
    pub last_seq: u64,
    /// When the first object was made.
    pub made: Hlc,
    /// All its runs as one. Offset and checksum are those of the first.
    pub run: RunSummary,
}

/// Objects in a row that count, and are missing or damaged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lost {
    /// Which.
    pub seqs: Range<u64>,
    /// When the readable object before them was made; zero where none was read.
    pub made_before: Hlc,
    /// When the readable object behind them, or their stand-in, was made, if there is one.
    pub made_behind: Option<Hlc>,
}

/// Which runs are kept, and which of them stay single.
#[derive(Clone, Debug)]
pub(crate) struct Folding {
    /// The runs of other shards are dropped.
    pub(crate) shards: BTreeMap<ShardId, ShardFolding>,
    /// The run that holds this moment stays single.
    pub(crate) until: Hlc,
}

#[derive(Clone, Debug)]
pub(crate) struct ShardFolding {
    /// Runs that end before this index are dropped.
    pub(crate) from: u64,
    /// Runs that hold one of these indexes stay single.
    pub(crate) marks: Vec<RangeInclusive<u64>>,
}

impl Folding {
    fn keeps(&self, run: &RunSummary) -> bool {
        self.shards.get(&run.shard).is_some_and(|shard| run.last >= shard.from)
    }

    fn may_fold(&self, span: &Span, next: &Span) -> bool {
        let (first, last) = (span.run.first, next.run.last);
        let is_marked = self.shards[&span.run.shard].marks.iter().any(|mark| *mark.start() <= last && first <= *mark.end());
        let is_late = [span.run.first_hlc, span.run.last_hlc, next.run.first_hlc, next.run.last_hlc].map(|hlc| hlc > self.until);
        // A restore reads every object of a span, so it must not bridge many that lack the shard. Runs after the target are never read.
        let is_near = next.object.seq - span.last_seq <= FOLD_GAP_OBJECTS_MAX;
        !is_marked && next.object.seq > span.last_seq && (is_late == [true; 4] || (is_late == [false; 4] && is_near))
    }
}

impl Span {
    /// The runs of an object, each by itself.
    pub(super) fn all_of(footer: &Footer) -> impl Iterator<Item = Span> {
        let (object, last_seq, made) = (footer.at, footer.at.seq, footer.made);
        footer.runs.iter().enumerate().map(move |(number, run)| Span { object, number, last_seq, made, run: run.clone() })
    }

    fn leads_to(&self, next: &Span) -> bool {
        (self.run.fork_epoch, self.run.last + 1) == (next.run.fork_epoch, next.run.first)
    }

    fn absorb(&mut self, next: &Span) {
        let run = &mut self.run;
        (run.last, run.last_term, run.last_hlc) = (next.run.last, next.run.last_term, next.run.last_hlc);
        run.length += next.run.length;
        self.last_seq = next.last_seq;
    }
}

impl LifeSurvey {
    /// Takes the next item. Without a folding every run is kept by itself.
    pub(crate) fn note(&mut self, item: &LogItem, folding: Option<&Folding>) {
        let seqs = match item {
            LogItem::Whole(footer, _) => return self.note_footer(footer, folding),
            LogItem::Damaged(seq) => *seq..seq + 1,
            LogItem::Missing(seqs) => seqs.clone(),
        };
        match self.lost.last_mut().filter(|last| last.made_behind.is_none()) {
            Some(last) => last.seqs.end = seqs.end,
            None => self.lost.push(Lost { seqs, made_before: self.made, made_behind: None }),
        }
    }

    fn note_footer(&mut self, footer: &Footer, folding: Option<&Folding>) {
        if let Some(last) = self.lost.last_mut() {
            last.made_behind.get_or_insert(footer.made);
        }
        if footer.runs.is_empty() {
            // It stands in for a lost object, which may have held earlier writes of any shard.
            let seqs = footer.at.seq..footer.at.seq + 1;
            return self.lost.push(Lost { seqs, made_before: self.made, made_behind: Some(footer.made) });
        }
        self.made = footer.made;
        for span in Span::all_of(footer).filter(|span| folding.is_none_or(|folding| folding.keeps(&span.run))) {
            let spans = self.spans.entry(span.run.shard).or_default();
            spans.push(span);
            if let Some(folding) = folding {
                fold(spans, &self.lost, folding);
            }
        }
    }

    /// What it holds of a shard.
    pub fn spans(&self, shard: ShardId) -> &[Span] {
        self.spans.get(&shard).map_or(&[], Vec::as_slice)
    }

    pub(super) fn single_run(&self, seq: u64, number: usize) -> Option<&RunSummary> {
        let is_it = |span: &&Span| (span.object.seq, span.number, span.last_seq) == (seq, number, seq);
        self.spans.values().flatten().find(is_it).map(|span| &span.run)
    }

    /// The objects that the end of the log lacks, if it is known to have had so many.
    pub(crate) fn lost_end(&self, objects: u64) -> Option<Lost> {
        let end = self.end.filter(|end| *end < objects)?;
        Some(Lost { seqs: end..objects, made_before: self.made, made_behind: None })
    }

    /// The objects that count and cannot be read.
    pub fn lost(&self) -> &[Lost] {
        &self.lost
    }
}

/// Folds the run that has just left the trailing edge into the span before it.
fn fold(spans: &mut Vec<Span>, lost: &[Lost], folding: &Folding) {
    let Some(leading_edge) = spans.len().checked_sub(2 * EDGE + 2) else { return };
    let body = leading_edge + EDGE;
    let is_chain = spans[leading_edge..].windows(2).all(|pair| pair[0].leads_to(&pair[1]));
    let mut later = lost.iter().rev().take_while(|lost| lost.seqs.end > spans[body].last_seq);
    let has_lost_between = later.any(|lost| lost.seqs.start < spans[body + 1].object.seq);
    if is_chain && !has_lost_between && folding.may_fold(&spans[body], &spans[body + 1]) {
        let next = spans.remove(body + 1);
        spans[body].absorb(&next);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{format::layout::LifeId, testing::INCARNATION};

    #[test]
    fn a_stand_in_counts_as_lost_up_to_its_own_time() {
        let (at, made) = (LogPlace { incarnation: INCARNATION, life: LifeId(1), seq: 4 }, Hlc::from_millis(900));
        let mut survey = LifeSurvey::default();
        survey.note_footer(&Footer { at, confirmed: 0, made, runs: Vec::new() }, None);
        assert_eq!(survey.lost(), [Lost { seqs: 4..5, made_before: Hlc::ZERO, made_behind: Some(made) }]);
    }
}
