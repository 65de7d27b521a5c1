//! Runs: the order of a large sorted set in parts whose members are counted, so that nobody walks over a million members to learn the place of one.
//!
//! ```text
//! members   a b c d e f g h i j k l m n
//! runs     │4      │5        │5          a run ends where the next one begins, and the first begins before everything
//! ```
//!
//! A run keeps its place when the member there goes. Commands change members first; [`View::put_members`] then settles which runs these changes are in, cuts
//! the runs that have too many members, and joins those that have few with a neighbour.

use super::{Members, View, sorted_sets::corrupt};
use crate::{
    Failure, Span,
    format::record::{Elements, Kind, SCORED_BEGIN, SCORED_END, order_of, place_of_run, run_key, split_scored_key},
};
use bytes::Bytes;
use std::ops::ControlFlow;
use strata_base::FeatureLevel;

/// What was done to a sorted set, and its record does not say yet.
#[derive(Clone, Debug, Default)]
pub(super) struct Unsettled {
    /// The places where members came (`true`) or went, if runs count them.
    changes: Vec<(Vec<u8>, bool)>,
    /// Whether a member with the lowest score went, so that the next look may begin later.
    is_low_gone: bool,
    /// Likewise of the highest.
    is_high_gone: bool,
}

struct Run {
    /// The place in the order of scores where it begins.
    begin: Vec<u8>,
    members: u64,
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
        if self.state.runs > 0 {
            self.unsettled.changes.push((place, has_come));
        }
    }
}

impl View<'_> {
    /// The number of members of a span. It walks over those of two runs at most.
    pub fn count_span(&self, set: &Members, span: &Span) -> Result<u64, Failure> {
        // The run in which the span begins counts members before it, too, and the last one also those behind it.
        let (mut first, mut last, mut between) = (None, None, 0);
        self.scan_runs(set, (&span.from, &span.to), false, &mut |run| {
            first.get_or_insert_with(|| run.begin.clone());
            between += last.replace(run).map_or(0, |run: Run| run.members);
            ControlFlow::Continue(())
        })?;
        let Some((first, last)) = first.zip(last) else { return self.walk(set, &span.from, &span.to) };
        Ok(self.walk(set, &span.from, &first)? + between + self.walk(set, &last.begin, &span.to)?)
    }

    /// Visits the members of a sorted set from one on, given how many lie before it, until the visitor breaks. Everything is counted and visited in reverse order
    /// where that is wanted.
    pub fn scan_from_place(
        &self,
        set: &Members,
        place: u64,
        is_reversed: bool,
        visit: &mut super::MemberVisitor<'_>,
    ) -> Result<(), Failure> {
        if place >= set.len() {
            return Ok(());
        }
        let (mut span, mut left) = (Span::all(), place);
        if place > 0 {
            self.scan_runs(set, (SCORED_BEGIN, SCORED_END), is_reversed, &mut |run| {
                let is_there = run.members > left;
                match (is_reversed, is_there) {
                    (false, true) => span.from = run.begin,
                    // In reverse order the next run ends where this one begins.
                    (true, false) => span.to = run.begin,
                    _ => {}
                }
                if is_there {
                    return ControlFlow::Break(());
                }
                left -= run.members;
                ControlFlow::Continue(())
            })?;
        }
        self.scan_span(set, &span, is_reversed, &mut |member, score| {
            if left == 0 {
                return visit(member, score);
            }
            left -= 1;
            ControlFlow::Continue(())
        })
    }

    /// Brings ends and runs of a sorted set in line with what was done to it; none where they are.
    pub(super) fn settle(&mut self, members: &Members) -> Result<Option<Members>, Failure> {
        let Members { state, unsettled, .. } = members;
        let lacks_runs = state.kind == Kind::SortedSet && state.runs == 0 && state.size > self.run_members_max();
        if !lacks_runs && unsettled.changes.is_empty() && !unsettled.is_low_gone && !unsettled.is_high_gone {
            return Ok(None);
        }
        let mut set = members.clone();
        let Unsettled { mut changes, is_low_gone, is_high_gone } = std::mem::take(&mut set.unsettled);
        for is_high in [(is_low_gone, false), (is_high_gone, true)].into_iter().filter_map(|(is_gone, end)| is_gone.then_some(end)) {
            self.settle_end(&mut set, is_high)?;
        }
        if lacks_runs {
            set.state.runs = 1;
            let all = Run { begin: SCORED_BEGIN.to_vec(), members: set.len() };
            self.cut_run(&mut set, all)?;
        }
        changes.sort_unstable();
        for begin in self.count_changes(&mut set, &changes)? {
            self.fit_run(&mut set, &begin)?;
        }
        Ok(Some(set))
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

    /// Removes a span of `count` members from the order of scores by one range, and corrects the runs. Their names are the caller's to see to.
    pub(super) fn remove_places(&mut self, set: &mut Members, span: &Span, count: u64) -> Result<(), Failure> {
        let (first, end) = set.ends();
        (set.unsettled.is_low_gone, set.unsettled.is_high_gone) =
            (self.is_first(set, &span.from, false)?, self.is_first(set, &span.to, true)?);
        let edges =
            self.first_run(set, (SCORED_BEGIN, &behind(&span.from)), true)?.zip(self.first_run(set, (SCORED_BEGIN, &span.to), true)?);
        let mut changed = Vec::new();
        match edges {
            None => {}
            Some((only, last)) if only.begin == last.begin => changed.push(Run { members: only.members - count, ..only }),
            Some((first, last)) => {
                let (kept, removed) = (self.walk(set, &first.begin, &span.from)?, self.walk(set, &last.begin, &span.to)?);
                let (from, mut between) = (behind(&first.begin), 0);
                self.scan_runs(set, (&from, &last.begin), false, &mut |_| {
                    between += 1;
                    ControlFlow::Continue(())
                })?;
                set.state.runs -= between;
                if between > 0 {
                    self.remove_range(set, &run_key(&from), &run_key(&last.begin))?;
                }
                changed.extend([Run { members: kept, ..first }, Run { members: last.members - removed, ..last }]);
            }
        }
        self.remove_range(set, span.from.as_slice().max(&first), span.to.as_slice().min(&end))?;
        set.state.size -= count;
        changed.iter().try_for_each(|run| self.put_run(set, run))?;
        changed.iter().try_for_each(|run| self.fit_run(set, &run.begin))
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

    /// Adds changes, which are in order, to the members of their runs. Returns where those runs begin that have too many now, or few.
    fn count_changes(&mut self, set: &mut Members, mut changes: &[(Vec<u8>, bool)]) -> Result<Vec<Vec<u8>>, Failure> {
        let (few, many) = (self.run_members_max() / 4, self.run_members_max());
        let mut unfit = Vec::new();
        while let [(place, _), rest @ ..] = changes {
            let run = self.first_run(set, (SCORED_BEGIN, &behind(place)), true)?.ok_or_else(|| corrupt(place))?;
            let next = if rest.is_empty() { None } else { self.first_run(set, (&behind(&run.begin), SCORED_END), false)? };
            let inside = changes.partition_point(|(place, _)| next.as_ref().is_none_or(|next| *place < next.begin));
            let (of_run, others) = changes.split_at(inside);
            let come = of_run.iter().filter(|(_, has_come)| *has_come).count() as u64;
            let gone = of_run.len() as u64 - come;
            let members = (run.members + come).checked_sub(gone).ok_or_else(|| corrupt(place))?;
            self.put_run(set, &Run { begin: run.begin.clone(), members })?;
            if !(few + 1..=many).contains(&members) {
                unfit.push(run.begin);
            }
            changes = others;
        }
        Ok(unfit)
    }

    /// Cuts a run that has too many members, or joins one that has few with its neighbours, as long as they have not many together.
    fn fit_run(&mut self, set: &mut Members, begin: &[u8]) -> Result<(), Failure> {
        // It may have been joined with the one before it.
        let Some(mut run) = self.first_run(set, (begin, &behind(begin)), false)? else { return Ok(()) };
        let max = self.run_members_max();
        if run.members > max {
            return self.cut_run(set, run);
        }
        while run.members <= max / 4 {
            let next = self.first_run(set, (&behind(&run.begin), SCORED_END), false)?;
            let (kept, joined) = match next.filter(|next| next.members + run.members <= max / 2) {
                Some(next) => (run, next),
                None => match self.first_run(set, (SCORED_BEGIN, &run.begin), true)? {
                    Some(before) if before.members + run.members <= max / 2 => (before, run),
                    _ => break,
                },
            };
            self.remove_run(set, &joined.begin)?;
            run = Run { members: kept.members + joined.members, ..kept };
            self.put_run(set, &run)?;
        }
        // Few members need no runs.
        if set.state.runs == 1 && set.len() <= max / 4 { self.remove_run(set, SCORED_BEGIN) } else { Ok(()) }
    }

    /// Cuts a run into several, each half as long as one may be, or somewhat more.
    fn cut_run(&mut self, set: &mut Members, run: Run) -> Result<(), Failure> {
        let half = (self.run_members_max() / 2).max(1);
        let parts = (run.members / half).max(1);
        let members_each = run.members.div_ceil(parts);
        let end = self.first_run(set, (&behind(&run.begin), SCORED_END), false)?.map_or(SCORED_END.to_vec(), |next| next.begin);
        let mut runs = vec![Run { begin: run.begin.clone(), members: 0 }];
        let mut before = Vec::new();
        self.scan_places_between(set, (&run.begin, &end), false, &mut |place, _| {
            match runs.last_mut().filter(|last| last.members < members_each) {
                Some(last) => last.members += 1,
                None => runs.push(Run { begin: separator(&before, place).to_vec(), members: 1 }),
            }
            if runs.last().is_some_and(|last| last.members == members_each) {
                before = place.to_vec();
            }
            ControlFlow::Continue(())
        })?;
        set.state.runs += runs.len() as u32 - 1;
        runs.iter().try_for_each(|run| self.put_run(set, run))
    }

    fn put_run(&mut self, set: &mut Members, run: &Run) -> Result<(), Failure> {
        let members = u32::try_from(run.members).unwrap_or(u32::MAX);
        self.put_element(set, &run_key(&run.begin), Bytes::copy_from_slice(&members.to_be_bytes()))
    }

    fn remove_run(&mut self, set: &mut Members, begin: &[u8]) -> Result<(), Failure> {
        set.state.runs -= 1;
        self.remove_element(set, &run_key(begin))
    }

    /// The first run that begins between two places, or the last one.
    fn first_run(&self, set: &Members, between: (&[u8], &[u8]), is_last: bool) -> Result<Option<Run>, Failure> {
        let mut found = None;
        self.scan_runs(set, between, is_last, &mut |run| {
            found = Some(run);
            ControlFlow::Break(())
        })?;
        Ok(found)
    }

    /// Visits the runs that begin between two places, in order or in reverse order, until the visitor breaks.
    fn scan_runs(
        &self,
        set: &Members,
        (from, to): (&[u8], &[u8]),
        is_reversed: bool,
        visit: &mut dyn FnMut(Run) -> ControlFlow<()>,
    ) -> Result<(), Failure> {
        if set.state.runs == 0 {
            return Ok(());
        }
        let (from, to, mut failed) = (run_key(from), run_key(to), None);
        let visit = &mut |key: &[u8], members: &[u8]| match members.try_into() {
            Ok(members) => visit(Run { begin: place_of_run(key), members: u32::from_be_bytes(members).into() }),
            Err(_) => {
                failed = Some(corrupt(key));
                ControlFlow::Break(())
            }
        };
        if is_reversed { self.scan_elements_back(set, &from, &to, visit) } else { self.scan_elements(set, &from, &to, visit) }?;
        failed.map_or(Ok(()), |error| Err(error.into()))
    }

    /// The number of members between two places, one by one.
    fn walk(&self, set: &Members, from: &[u8], to: &[u8]) -> Result<u64, Failure> {
        let mut count = 0;
        self.scan_places_between(set, (from, to), false, &mut |_, _| {
            count += 1;
            ControlFlow::Continue(())
        })?;
        Ok(count)
    }

    fn run_members_max(&self) -> u64 {
        self.facts.layout.run_members_max.into()
    }
}

/// The shortest beginning of a place that lies behind the place before it. A run is written with each of its members, and a member may be long.
fn separator<'a>(before: &[u8], place: &'a [u8]) -> &'a [u8] {
    let common = before.iter().zip(place).take_while(|(one, other)| one == other).count();
    &place[..place.len().min(common + 1)]
}

/// The place right behind one.
fn behind(place: &[u8]) -> Vec<u8> {
    [place, &[0]].concat()
}
