//! Keeps the runs and parents of the [rank tree](super::ranks) in line with the members of a sorted set.
//!
//! A counter keeps its place when the member there goes. Commands change members first. [`View::put_members`] then settles which counters these
//! changes are in, cuts those that have too many members, and joins those that have few with a neighbour.

use super::{
    Members, View,
    ranks::{Counter, behind},
    sorted_sets::corrupt,
};
use crate::{
    Failure, ReadError, Span,
    format::record::{Elements, Height, Kind, SCORED_BEGIN, SCORED_END, counter_key, order_of, split_scored_key},
    limits,
};
use bytes::Bytes;
use std::ops::ControlFlow;
use strata_base::{
    FeatureLevel,
    planted::{Mistake, planted},
};

/// What was done to a sorted set, and its record does not say yet.
#[derive(Clone, Debug, Default)]
pub(super) struct Unsettled {
    /// The places where members came (`true`) or went, if the set has counters.
    changes: Vec<(Vec<u8>, bool)>,
    /// Whether a member with the lowest score went, so that the next look may begin later.
    is_low_gone: bool,
    /// Likewise of the highest.
    is_high_gone: bool,
}

impl Members {
    /// A member came to a place in the order of scores, or went from there.
    pub(super) fn note_change(&mut self, place: Vec<u8>, has_come: bool) {
        let order = split_scored_key(&place).map(|(score, _)| order_of(score));
        self.unsettled.is_low_gone |= !has_come && order == Some(self.state.low);
        self.unsettled.is_high_gone |= !has_come && order == Some(self.state.high);
        if has_come {
            self.state.marks.iter_mut().for_each(|marks| marks.note_added(&place));
            self.state.marks.take_if(|marks| marks.is_empty());
        }
        if self.state.runs > 0 || self.state.parents > 0 {
            self.unsettled.changes.push((place, has_come));
        }
    }

    fn counters_mut(&mut self, height: Height) -> &mut u32 {
        if height == Height::Run { &mut self.state.runs } else { &mut self.state.parents }
    }
}

impl View<'_> {
    /// Brings ends and counters of a sorted set in line with what was done to it; none where they are.
    pub(super) fn settle(&mut self, members: &Members) -> Result<Option<Members>, Failure> {
        let (unsettled, lacks_counters) = (&members.unsettled, Height::ALL.into_iter().any(|height| self.lacks(members, height)));
        if !lacks_counters && unsettled.changes.is_empty() && !unsettled.is_low_gone && !unsettled.is_high_gone {
            return Ok(None);
        }
        let mut set = members.clone();
        let Unsettled { mut changes, is_low_gone, is_high_gone } = std::mem::take(&mut set.unsettled);
        for is_high in [(is_low_gone, false), (is_high_gone, true)].into_iter().filter_map(|(is_gone, end)| is_gone.then_some(end)) {
            self.settle_end(&mut set, is_high)?;
        }
        changes.sort_unstable();
        // Parents are cut by their runs, so those come first.
        for height in Height::ALL {
            if self.lacks(&set, height) {
                *set.counters_mut(height) = 1;
                let all = Counter { begin: SCORED_BEGIN.to_vec(), members: set.len() };
                self.cut_counter(&mut set, height, all)?;
            } else if set.counters(height) > 0 {
                if height == Height::Parent && self.facts.stops_at_parents {
                    return Err(ReadError::Cold.into());
                }
                for begin in self.count_changes(&mut set, height, &changes)? {
                    self.fit_counter(&mut set, height, &begin)?;
                }
            }
        }
        Ok(Some(set))
    }

    /// Whether a collection is to get counters of a height. Those that it has are kept at any feature level.
    fn lacks(&self, set: &Members, height: Height) -> bool {
        let may_have = set.kind() == Kind::SortedSet && (height == Height::Run || self.level() >= FeatureLevel::RANK_TREE);
        // The first parent may keep nearly all members for a while, and has four bytes to count them.
        may_have && set.counters(height) == 0 && (self.members_max(height) + 1..u64::from(u32::MAX / 2)).contains(&set.len())
    }

    /// Finds the lowest member, or the highest, so that the next look begins there.
    fn settle_end(&self, set: &mut Members, is_high: bool) -> Result<(), Failure> {
        let mut end = None;
        self.scan_places_between(set, (SCORED_BEGIN, SCORED_END), is_high, &mut |place, _| {
            end = Some(place.to_vec());
            ControlFlow::Break(())
        })?;
        let Some(place) = end else { return Ok(()) };
        let (score, _) = split_scored_key(&place).ok_or_else(|| corrupt(&place))?;
        *(if is_high { &mut set.state.high } else { &mut set.state.low }) = order_of(score);
        // A record has no tombstones.
        if self.level() >= FeatureLevel::END_MARKS && matches!(set.state.elements, Elements::Apart(_)) {
            set.state.marks.get_or_insert_default().note_end(&place, is_high);
        }
        Ok(())
    }

    /// Removes a span of `count` members from the order of scores by one range, and corrects the counters. Their names are the caller's to see to.
    pub(super) fn remove_places(&mut self, set: &mut Members, span: &Span, count: u64) -> Result<(), Failure> {
        let (first, end) = set.ends();
        (set.unsettled.is_low_gone, set.unsettled.is_high_gone) =
            (self.is_first(set, &span.from, false)?, self.is_first(set, &span.to, true)?);
        // Each height is counted by the one below, which must still be whole.
        let parents = self.remove_counters_within(set, Height::Parent, span, count)?;
        let runs = self.remove_counters_within(set, Height::Run, span, count)?;
        self.remove_range(set, span.from.as_slice().max(&first), span.to.as_slice().min(&end))?;
        set.state.size -= count;
        for (height, edges) in [(Height::Run, runs), (Height::Parent, parents)] {
            edges.iter().try_for_each(|counter| self.put_counter(set, height, counter))?;
            edges.iter().try_for_each(|counter| self.fit_counter(set, height, &counter.begin))?;
        }
        Ok(())
    }

    /// Removes the counters that lie within a span of `count` members. Returns those at its edges, as they will be without these members.
    fn remove_counters_within(&mut self, set: &mut Members, height: Height, span: &Span, count: u64) -> Result<Vec<Counter>, Failure> {
        let edges = self.counter_at(set, height, &span.from)?.zip(self.first_counter(set, height, (SCORED_BEGIN, &span.to), true)?);
        let Some((first, last)) = edges else { return Ok(Vec::new()) };
        if first.begin == last.begin {
            return Ok(vec![Counter { members: first.members - count, ..first }]);
        }
        let kept = self.count_between(set, height.below(), (&first.begin, &span.from))?;
        let removed = self.count_between(set, height.below(), (&last.begin, &span.to))?;
        let (from, mut between) = (behind(&first.begin), 0);
        self.scan_counters(set, height, (&from, &last.begin), false, &mut |_| {
            between += 1;
            ControlFlow::Continue(())
        })?;
        *set.counters_mut(height) -= between;
        if between > 0 {
            self.remove_range(set, &counter_key(height, &from), &counter_key(height, &last.begin))?;
        }
        Ok(vec![Counter { members: kept, ..first }, Counter { members: last.members - removed, ..last }])
    }

    /// Whether no member lies before a place, or none at it or behind it.
    fn is_first(&self, set: &Members, place: &[u8], is_reversed: bool) -> Result<bool, Failure> {
        let mut is_first = true;
        self.scan_places_between(set, if is_reversed { (place, SCORED_END) } else { (SCORED_BEGIN, place) }, is_reversed, &mut |_, _| {
            is_first = false;
            ControlFlow::Break(())
        })?;
        Ok(is_first)
    }

    /// Adds changes, which are in order, to their counters. Returns where those begin that have too many members now, or few.
    fn count_changes(&mut self, set: &mut Members, height: Height, mut changes: &[(Vec<u8>, bool)]) -> Result<Vec<Vec<u8>>, Failure> {
        let (few, many) = (self.members_max(height) / 4, self.members_max(height));
        let mut unfit = Vec::new();
        // From the last one down, so that nobody has to look up where a counter ends.
        while let Some((place, _)) = changes.last() {
            let counter = self.counter_at(set, height, place)?.ok_or_else(|| corrupt(place))?;
            let (earlier, inside) = changes.split_at(changes.partition_point(|(place, _)| *place < counter.begin));
            let come = inside.iter().filter(|(_, has_come)| *has_come).count() as u64;
            let members = (counter.members + come).checked_sub(inside.len() as u64 - come).ok_or_else(|| corrupt(place))?;
            let is_skipped = height == Height::Parent && members > counter.members && planted(Mistake::ParentSkipped);
            if members != counter.members && !is_skipped {
                self.put_counter(set, height, &Counter { begin: counter.begin.clone(), members })?;
            }
            if !(few + 1..=many).contains(&members) {
                unfit.push(counter.begin);
            }
            changes = earlier;
        }
        unfit.reverse();
        Ok(unfit)
    }

    /// Cuts a counter that has too many members, or joins one that has few with its neighbours, as long as they have not many together.
    fn fit_counter(&mut self, set: &mut Members, height: Height, begin: &[u8]) -> Result<(), Failure> {
        // It may have been joined with the one before it.
        let Some(mut counter) = self.first_counter(set, height, (begin, &behind(begin)), false)? else { return Ok(()) };
        let max = self.members_max(height);
        if counter.members > max {
            return self.cut_counter(set, height, counter);
        }
        while counter.members <= max / 4 {
            let next = self.first_counter(set, height, (&behind(&counter.begin), SCORED_END), false)?;
            let (kept, joined) = match next.filter(|next| next.members + counter.members <= max / 2) {
                Some(next) => (counter, next),
                None => match self.first_counter(set, height, (SCORED_BEGIN, &counter.begin), true)? {
                    Some(before) if before.members + counter.members <= max / 2 => (before, counter),
                    _ => break,
                },
            };
            self.remove_counter(set, height, &joined.begin)?;
            counter = Counter { members: kept.members + joined.members, ..kept };
            self.put_counter(set, height, &counter)?;
        }
        // Few members need no counter.
        let is_needless = set.counters(height) == 1 && set.len() <= max / 4 && !(height == Height::Parent && planted(Mistake::ParentLeft));
        if is_needless { self.remove_counter(set, height, SCORED_BEGIN) } else { Ok(()) }
    }

    /// Cuts a counter into several, each half as large as one may be, or somewhat more.
    fn cut_counter(&mut self, set: &mut Members, height: Height, whole: Counter) -> Result<(), Failure> {
        let half = (self.members_max(height) / 2).max(1);
        let members_each = whole.members.div_ceil((whole.members / half).max(1));
        let next = self.first_counter(set, height, (&behind(&whole.begin), SCORED_END), false)?;
        let end = next.as_ref().map_or(SCORED_END, |next| &next.begin);
        let parts = match height {
            Height::Run => self.runs_between(set, (&whole.begin, end), members_each)?,
            Height::Parent => self.parents_of(set, &whole, end, members_each)?,
        };
        *set.counters_mut(height) += parts.len() as u32 - 1;
        parts.iter().try_for_each(|part| self.put_counter(set, height, part))
    }

    /// Divides the members between two places into runs.
    fn runs_between(&self, set: &Members, (from, to): (&[u8], &[u8]), members_each: u64) -> Result<Vec<Counter>, Failure> {
        let (mut runs, mut before) = (vec![Counter { begin: from.to_vec(), members: 0 }], Vec::new());
        self.scan_places_between(set, (from, to), false, &mut |place, _| {
            match runs.last_mut().filter(|last| last.members < members_each) {
                Some(last) => last.members += 1,
                None => runs.push(Counter { begin: separator(&before, place).to_vec(), members: 1 }),
            }
            if runs.last().is_some_and(|last| last.members == members_each) {
                before = place.to_vec();
            }
            ControlFlow::Continue(())
        })?;
        Ok(runs)
    }

    /// Divides a parent that ends at `end` where runs begin. In a stored set it reads [`limits::CUT_RUNS_MAX`] runs at most: the last part
    /// has all the rest, and the next write to that part goes on.
    fn parents_of(&self, set: &Members, whole: &Counter, end: &[u8], members_each: u64) -> Result<Vec<Counter>, Failure> {
        let mut runs = Vec::new();
        self.scan_counters(set, Height::Run, (&behind(&whole.begin), end), false, &mut |run| {
            runs.push(run);
            if set.is_new || runs.len() < limits::CUT_RUNS_MAX { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        let members = runs.first().map_or(Ok(0), |run| self.count_between(set, Some(Height::Run), (&whole.begin, &run.begin)))?;
        let (mut parents, mut last) = (Vec::new(), Counter { begin: whole.begin.clone(), members });
        for run in runs {
            if last.members < members_each {
                last.members += run.members;
            } else {
                parents.push(std::mem::replace(&mut last, run));
            }
        }
        let members = whole.members.checked_sub(parents.iter().map(|parent| parent.members).sum()).ok_or_else(|| corrupt(&whole.begin))?;
        parents.push(Counter { members, ..last });
        Ok(parents)
    }

    fn put_counter(&mut self, set: &mut Members, height: Height, counter: &Counter) -> Result<(), Failure> {
        let members = u32::try_from(counter.members).unwrap_or(u32::MAX);
        self.put_element(set, &counter_key(height, &counter.begin), Bytes::copy_from_slice(&members.to_be_bytes()))
    }

    fn remove_counter(&mut self, set: &mut Members, height: Height, begin: &[u8]) -> Result<(), Failure> {
        *set.counters_mut(height) -= 1;
        self.remove_element(set, &counter_key(height, begin))
    }

    fn members_max(&self, height: Height) -> u64 {
        let layout = self.facts.layout;
        if height == Height::Run { layout.run_members_max } else { layout.parent_members_max }.into()
    }
}

/// The shortest beginning of a place that lies behind the place before it. A run is written with each of its members, and a member may be long.
fn separator<'a>(before: &[u8], place: &'a [u8]) -> &'a [u8] {
    let common = before.iter().zip(place).take_while(|(one, other)| one == other).count();
    &place[..place.len().min(common + 1)]
}
