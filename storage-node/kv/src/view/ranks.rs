//! The rank tree: counters over the order of a large sorted set, so that nobody walks over a million members to learn the place of one.
//!
//! ```text
//! parents  │9                │5
//! runs     │4      │5        │5          a counter ends where the next of its height begins, and the first begins before everything
//! members   a b c d e f g h i j k l m n
//! ```
//!
//! Each height counts all members by itself, and a set has a height only while it is large enough. A new parent begins where a run does. No
//! result depends on that: where runs were joined since, the part between the two is counted member by member.
//!
//! This file reads the counters, and [`super::runs`] keeps them.

use super::{MemberVisitor, Members, View, sorted_sets::corrupt};
use crate::{
    Failure, Span,
    format::record::{Height, SCORED_BEGIN, SCORED_END, counter_key, place_of_counter},
};
use std::ops::ControlFlow;

/// A run or a parent.
pub(super) struct Counter {
    /// The place in the order of scores where it begins.
    pub(super) begin: Vec<u8>,
    pub(super) members: u64,
}

impl Members {
    /// The number of its counters of a height.
    pub(super) fn counters(&self, height: Height) -> u32 {
        if height == Height::Run { self.state.runs } else { self.state.parents }
    }
}

impl View<'_> {
    /// The number of members of a span. It walks over those of two runs at most, and over the runs of two parents.
    pub fn count_span(&self, set: &Members, span: &Span) -> Result<u64, Failure> {
        self.count_between(set, Some(Height::Parent), (&span.from, &span.to))
    }

    /// The number of members between two places, by the counters of a height and of those below it. Without a height, one by one.
    pub(super) fn count_between(&self, set: &Members, height: Option<Height>, (from, to): (&[u8], &[u8])) -> Result<u64, Failure> {
        let (mut first, mut last, mut count) = (None, None, 0);
        let Some(height) = height else {
            self.scan_places_between(set, (from, to), false, &mut |_, _| {
                count += 1;
                ControlFlow::Continue(())
            })?;
            return Ok(count);
        };
        self.scan_counters(set, height, (from, to), false, &mut |counter| {
            first.get_or_insert_with(|| counter.begin.clone());
            count += last.replace(counter).map_or(0, |counter: Counter| counter.members);
            ControlFlow::Continue(())
        })?;
        let below = |range| self.count_between(set, height.below(), range);
        let Some((first, last)) = first.zip(last) else { return below((from, to)) };
        // The counter in which the range begins has members before it, too, and the last one may have some behind it.
        Ok(below((from, &first))? + count + if to == SCORED_END { last.members } else { below((&last.begin, to))? })
    }

    /// Visits the members of a sorted set from one on, given how many lie before it, until the visitor breaks. Everything is counted and visited
    /// in reverse order where that is wanted.
    pub fn scan_from_place(&self, set: &Members, place: u64, is_reversed: bool, visit: &mut MemberVisitor<'_>) -> Result<(), Failure> {
        if place >= set.len() {
            return Ok(());
        }
        let (mut span, mut left) = (Span::all(), place);
        for height in Height::ALL.into_iter().rev() {
            left -= self.skip_counters(set, height, &mut span, left, is_reversed)?;
        }
        self.scan_span(set, &span, is_reversed, &mut |member, score| {
            if left == 0 {
                return visit(member, score);
            }
            left -= 1;
            ControlFlow::Continue(())
        })
    }

    /// Moves the first end of a span, or its last, from counter to counter past at most so many members. Returns how many it has passed.
    fn skip_counters(&self, set: &Members, height: Height, span: &mut Span, members_max: u64, is_reversed: bool) -> Result<u64, Failure> {
        if members_max == 0 {
            return Ok(0);
        }
        let (end, mut skipped) = (if is_reversed { &mut span.to } else { &mut span.from }, 0);
        // A parent may have left it within a run.
        if ![SCORED_BEGIN, SCORED_END].contains(&&end[..]) {
            let edge =
                if is_reversed { self.counter_at(set, height, end)? } else { self.first_counter(set, height, (end, SCORED_END), false)? };
            let Some(Counter { begin, .. }) = edge else { return Ok(0) };
            skipped = self.count_between(set, height.below(), if is_reversed { (&begin, end) } else { (end, &begin) })?;
            if skipped > members_max {
                return Ok(0);
            }
            *end = begin;
        }
        let start = end.clone();
        let ahead = if is_reversed { (SCORED_BEGIN, &start[..]) } else { (&start[..], SCORED_END) };
        self.scan_counters(set, height, ahead, is_reversed, &mut |counter| {
            let is_passed = skipped + counter.members <= members_max;
            // In reverse order, the next counter ends where this one begins.
            if is_passed || !is_reversed {
                *end = counter.begin;
            }
            if !is_passed {
                return ControlFlow::Break(());
            }
            skipped += counter.members;
            ControlFlow::Continue(())
        })?;
        Ok(skipped)
    }

    /// The counter in which a place lies; none if the set lacks that height.
    pub(super) fn counter_at(&self, set: &Members, height: Height, place: &[u8]) -> Result<Option<Counter>, Failure> {
        self.first_counter(set, height, (SCORED_BEGIN, &behind(place)), true)
    }

    /// The first counter that begins between two places, or the last one.
    pub(super) fn first_counter(
        &self,
        set: &Members,
        height: Height,
        between: (&[u8], &[u8]),
        is_last: bool,
    ) -> Result<Option<Counter>, Failure> {
        let mut found = None;
        self.scan_counters(set, height, between, is_last, &mut |counter| {
            found = Some(counter);
            ControlFlow::Break(())
        })?;
        Ok(found)
    }

    /// Visits the counters that begin between two places, in order or in reverse order, until the visitor breaks.
    pub(super) fn scan_counters(
        &self,
        set: &Members,
        height: Height,
        (from, to): (&[u8], &[u8]),
        is_reversed: bool,
        visit: &mut dyn FnMut(Counter) -> ControlFlow<()>,
    ) -> Result<(), Failure> {
        if set.counters(height) == 0 {
            return Ok(());
        }
        let (from, to, mut failed) = (counter_key(height, from), counter_key(height, to), None);
        let visit = &mut |key: &[u8], members: &[u8]| match members.try_into() {
            Ok(members) => visit(Counter { begin: place_of_counter(key), members: u32::from_be_bytes(members).into() }),
            Err(_) => {
                failed = Some(corrupt(key));
                ControlFlow::Break(())
            }
        };
        if is_reversed { self.scan_elements_back(set, &from, &to, visit) } else { self.scan_elements(set, &from, &to, visit) }?;
        failed.map_or(Ok(()), |error| Err(error.into()))
    }
}

/// The place right behind one.
pub(super) fn behind(place: &[u8]) -> Vec<u8> {
    [place, &[0]].concat()
}
