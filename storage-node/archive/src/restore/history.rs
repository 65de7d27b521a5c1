//! Whether the archived log of a shard is one history.
//!
//! ```text
//! life 1   ════════════════════════════╗ 100     the volumes go back to entry 80, and the cluster runs on:
//! life 2               76 ══════════╗ 90         both lives archived 81 to 90, and not the same entries
//! ```
//!
//! Raft never commits two entries at one index, and an entry determines all entries before it. So two runs belong to one history if the last entry
//! that both hold is the same: same term, same payload. Footers often tell by the terms alone; otherwise both runs are read.

use super::{Head, PlanError, RunPlace, Step, shard::Scope};
use crate::{Cut, format::log_object::RunSummary};
use std::collections::BTreeSet;

impl Scope<'_> {
    /// Refuses to join two histories, as far as entries up to the cut are concerned. Returns the runs that must be read first.
    pub(super) fn check_history(&self, pieces: &[Step], start: Cut, cut: Cut) -> Result<BTreeSet<RunPlace>, PlanError> {
        let mut needed = BTreeSet::new();
        let mut longest: Option<&Step> = None;
        for piece in pieces.iter().filter(|piece| piece.to >= start.index && piece.from <= cut.index) {
            if piece.from <= start.index && !may_have_term(&piece.run, start.index, start.term) {
                let other = format!("the checkpoint at entry {}", start.index);
                return Err(self.forked(piece.place.key(), other, start.index, piece));
            }
            let known = *longest.get_or_insert(piece);
            let last_shared = known.to.min(piece.to).min(cut.index);
            if known.place != piece.place && piece.from <= last_shared {
                self.compare(known, piece, last_shared, &mut needed)?;
            }
            if piece.to > known.to {
                longest = Some(piece);
            }
        }
        Ok(needed)
    }

    /// Compares two runs at the last entry that both hold.
    fn compare(&self, one: &Step, other: &Step, last_shared: u64, needed: &mut BTreeSet<RunPlace>) -> Result<(), PlanError> {
        let (of_one, of_other) = (&one.run, &other.run);
        if (of_one.first, of_one.last, of_one.length, of_one.crc32) == (of_other.first, of_other.last, of_other.length, of_other.crc32) {
            return Ok(());
        }
        let forked = |index| Err(self.forked(one.place.key(), other.place.key(), index, other));
        match (self.heads.get(&one.place), self.heads.get(&other.place)) {
            (Some(heads), Some(others)) => {
                if entry_at(heads, last_shared) == entry_at(others, last_shared) {
                    return Ok(());
                }
                let first_shared = one.run.first.max(other.run.first);
                let first_different = (first_shared..=last_shared).find(|index| entry_at(heads, *index) != entry_at(others, *index));
                forked(first_different.unwrap_or(last_shared))
            }
            _ if self.options.compares_entries && !one.is_folded() && !other.is_folded() => {
                needed.extend([one, other].map(|step| step.place.clone()).into_iter().filter(|place| !self.heads.contains_key(place)));
                Ok(())
            }
            _ => {
                let (from, to) = terms_at(of_one, last_shared);
                let (other_from, other_to) = terms_at(of_other, last_shared);
                if from <= other_to && other_from <= to { Ok(()) } else { forked(last_shared) }
            }
        }
    }

    fn forked(&self, one: String, other: String, index: u64, piece: &Step) -> PlanError {
        let head = self.heads.get(&piece.place).and_then(|heads| entry_at(heads, index));
        let before_ms = head.map_or(piece.run.first_hlc, |head| head.hlc).millis();
        PlanError::Forked { shard: self.shard, one, other, index, before_ms }
    }
}

fn entry_at(heads: &[Head], index: u64) -> Option<&Head> {
    heads.binary_search_by_key(&index, |head| head.index).ok().map(|place| &heads[place])
}

/// The lowest and the highest term that an entry of a run may have, as far as its footer tells.
fn terms_at(run: &RunSummary, index: u64) -> (u64, u64) {
    let lowest = if index == run.last { run.last_term } else { run.first_term };
    let highest = if index == run.first { run.first_term } else { run.last_term };
    (lowest, highest)
}

fn may_have_term(run: &RunSummary, index: u64, term: u64) -> bool {
    let (lowest, highest) = terms_at(run, index);
    (lowest..=highest).contains(&term)
}
