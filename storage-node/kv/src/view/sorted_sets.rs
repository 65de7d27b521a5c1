//! Sorted sets: members by their names, and a second time in the order of their scores.

use super::{Members, View, elements::ElementVisitor};
use crate::{
    Failure, ReadError,
    format::record::{self, Kind, SCORED_BEGIN, SCORED_END, order_of, scored_key},
    view::ranges,
};
use bytes::Bytes;
use std::ops::ControlFlow;

/// Sees a member and its score, and says whether to go on.
pub type MemberVisitor<'a> = dyn FnMut(&[u8], f64) -> ControlFlow<()> + 'a;

/// Sees a member and its score, and says whether to go on. It may read other sets, which may fail.
pub type FallibleVisitor<'a> = dyn FnMut(&[u8], f64) -> Result<ControlFlow<()>, Failure> + 'a;

/// Members of a sorted set that follow each other in the order of scores, and of names among equal ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    /// The place of the first one, or before it.
    pub(super) from: Vec<u8>,
    /// A place behind the last one.
    pub(super) to: Vec<u8>,
}

impl Span {
    /// All members.
    pub fn all() -> Span {
        Span { from: SCORED_BEGIN.to_vec(), to: SCORED_END.to_vec() }
    }

    /// The members whose scores lie between two. Each comes with whether it is left out itself.
    pub fn of_scores((low, skips_low): (f64, bool), (high, skips_high): (f64, bool)) -> Span {
        // There is one zero.
        let place = |score: f64, is_behind: bool| scored_key(order_of(score + 0.0) + u64::from(is_behind), &[]);
        Span { from: place(low, skips_low), to: place(high, !skips_high) }
    }

    /// The members before one that has this score.
    pub fn before(member: &[u8], score: f64) -> Span {
        Span { from: SCORED_BEGIN.to_vec(), to: scored_key(order_of(score), member) }
    }

    /// The members behind one that has this score.
    pub fn behind(member: &[u8], score: f64) -> Span {
        Span { from: [&scored_key(order_of(score), member)[..], &[0]].concat(), to: SCORED_END.to_vec() }
    }
}

/// Where names are cut, in their order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NameCut {
    /// Before all of them.
    First,
    /// Before this one.
    Before(Bytes),
    /// Behind this one.
    Behind(Bytes),
    /// Behind all of them.
    Last,
}

impl NameCut {
    /// Whether it lies behind a name.
    fn is_behind(&self, member: &[u8]) -> bool {
        match self {
            NameCut::First => false,
            NameCut::Before(name) => member < name,
            NameCut::Behind(name) => member <= name,
            NameCut::Last => true,
        }
    }

    /// Its place among the members that have a score.
    fn place(&self, score: f64) -> Vec<u8> {
        match self {
            NameCut::First => SCORED_BEGIN.to_vec(),
            NameCut::Before(name) => scored_key(order_of(score), name),
            NameCut::Behind(name) => [&scored_key(order_of(score), name)[..], &[0]].concat(),
            NameCut::Last => SCORED_END.to_vec(),
        }
    }
}

impl View<'_> {
    /// The sorted set of a key; refused where the key holds another type. Where there is none it is an empty one, which [`View::put_members`] creates.
    pub fn load_sorted_set(&mut self, key: &[u8]) -> Result<Members, Failure> {
        self.load_members(key, Kind::SortedSet)
    }

    /// The sorted set of a key, or its set, whose members all have the score 1.
    pub fn load_scored(&mut self, key: &[u8]) -> Result<Members, Failure> {
        let is_set = self.load(key)?.is_some_and(|record| record.body.type_name() == "set");
        self.load_members(key, if is_set { Kind::Set } else { Kind::SortedSet })
    }

    /// The score of a member.
    pub fn score(&self, set: &Members, member: &[u8]) -> Result<Option<f64>, Failure> {
        let Some(element) = self.element(set, &record::named_key(member))? else { return Ok(None) };
        let score = score_of(&element).ok_or_else(|| corrupt(member))?;
        Ok((!self.is_stale_name(set, member, &element)?).then_some(score))
    }

    /// Whether the row of a name, with this value, is left over from a large removal.
    pub(super) fn is_stale_name(&self, set: &Members, member: &[u8], element: &[u8]) -> Result<bool, Failure> {
        if !set.has_stale_rows() {
            return Ok(false);
        }
        let score = score_of(element).ok_or_else(|| corrupt(member))?;
        Ok(self.element(set, &scored_key(order_of(score), member))?.is_none())
    }

    /// Gives a member a score, which is a number, and returns the one that it had. [`View::put_members`] must follow.
    pub fn set_score(&mut self, set: &mut Members, member: &[u8], score: f64) -> Result<Option<f64>, Failure> {
        // There is one zero.
        let score = score + 0.0;
        let old = self.score(set, member)?;
        if old.is_none() && set.has_stale_rows() && self.element(set, &record::named_key(member))?.is_some() {
            set.forget_stale_row();
        }
        match old {
            Some(old) if old == score => return Ok(Some(old)),
            Some(old) => self.leave_place(set, member, old)?,
            None => set.state.size += 1,
        }
        self.put_element(set, &record::named_key(member), Bytes::copy_from_slice(&score_bytes(score)))?;
        let (order, place) = (order_of(score), scored_key(order_of(score), member));
        set.state.low = set.state.low.min(order);
        set.state.high = set.state.high.max(order);
        self.put_element(set, &place, Bytes::new())?;
        set.note_change(place, true);
        Ok(old)
    }

    /// Removes a member; whether it was there. [`View::put_members`] must follow.
    pub fn remove_member(&mut self, set: &mut Members, member: &[u8]) -> Result<bool, Failure> {
        let Some(score) = self.score(set, member)? else { return Ok(false) };
        self.remove_scored(set, member, score)?;
        Ok(true)
    }

    /// Removes a member that has this score. [`View::put_members`] must follow.
    pub(crate) fn remove_scored(&mut self, set: &mut Members, member: &[u8], score: f64) -> Result<(), Failure> {
        set.state.size -= 1;
        set.removed_rows += 1;
        self.remove_element(set, &record::named_key(member))?;
        self.leave_place(set, member, score)
    }

    fn leave_place(&mut self, set: &mut Members, member: &[u8], score: f64) -> Result<(), Failure> {
        let place = scored_key(order_of(score), member);
        self.remove_element(set, &place)?;
        set.removed_rows += 1;
        set.note_change(place, false);
        Ok(())
    }

    /// Makes a key hold a sorted set of these members, each named once, whatever it held before. Without members it holds nothing.
    pub fn put_sorted_set(&mut self, key: &[u8], members: &[(Bytes, f64)]) -> Result<(), Failure> {
        self.put_sorted_set_until(key, members, None)
    }

    /// The same, with a time at which the key expires.
    pub(super) fn put_sorted_set_until(&mut self, key: &[u8], members: &[(Bytes, f64)], expire_ms: Option<u64>) -> Result<(), Failure> {
        if members.is_empty() {
            self.delete(key)?;
            return Ok(());
        }
        let mut set = self.new_members(key, Kind::SortedSet);
        set.expire_ms = expire_ms;
        members.iter().try_for_each(|(member, score)| self.set_score(&mut set, member, *score).map(drop))?;
        self.put_members(key, &set)
    }

    /// The members whose names lie between two cuts. Names are in order only where all members have the same score. Otherwise it is the first
    /// unbroken series of such members, as in a small set of Redis.
    pub fn span_of_names(&self, set: &Members, from: &NameCut, to: &NameCut) -> Result<Span, Failure> {
        let (lowest, highest) = (self.end_score(set, false)?, self.end_score(set, true)?);
        if lowest == highest || (from, to) == (&NameCut::First, &NameCut::Last) {
            return Ok(Span { from: from.place(lowest.unwrap_or_default()), to: to.place(highest.unwrap_or_default()) });
        }
        let (mut first, mut end) = (None, SCORED_END.to_vec());
        self.scan_span(set, &Span::all(), false, &mut |member, score| {
            if first.is_none() && !from.is_behind(member) {
                first = Some(scored_key(order_of(score), member));
            }
            if first.is_some() && !to.is_behind(member) {
                end = scored_key(order_of(score), member);
                return ControlFlow::Break(());
            }
            ControlFlow::Continue(())
        })?;
        Ok(Span { from: first.unwrap_or_else(|| end.clone()), to: end })
    }

    /// The lowest score, or the highest.
    fn end_score(&self, set: &Members, is_highest: bool) -> Result<Option<f64>, Failure> {
        let mut found = None;
        self.scan_span(set, &Span::all(), is_highest, &mut |_, score| {
            found = Some(score);
            ControlFlow::Break(())
        })?;
        Ok(found)
    }

    /// Whether no member of a sorted set lies outside of a span, as far as can be told without a look at them.
    pub fn is_all(&self, set: &Members, span: &Span) -> bool {
        let (from, to) = set.ends();
        span.from <= from && to <= span.to
    }

    /// Visits the members of a span in order, or in reverse order, until the visitor breaks.
    pub fn scan_span(&self, set: &Members, span: &Span, is_reversed: bool, visit: &mut MemberVisitor<'_>) -> Result<(), Failure> {
        let mut failed = None;
        self.scan_places_between(set, (&span.from, &span.to), is_reversed, &mut |key, _| match record::split_scored_key(key) {
            Some((score, member)) => visit(member, score),
            None => {
                failed = Some(corrupt(key));
                ControlFlow::Break(())
            }
        })?;
        failed.map_or(Ok(()), |error| Err(error.into()))
    }

    /// Visits what lies in the order of scores between two places.
    pub(super) fn scan_places_between(
        &self,
        set: &Members,
        (from, to): (&[u8], &[u8]),
        is_reversed: bool,
        visit: &mut ElementVisitor<'_>,
    ) -> Result<(), Failure> {
        // Beyond them lies only what was removed.
        let (first, end) = set.ends();
        let (from, to) = (from.max(&first), to.min(&end));
        let gaps = set.state.marks.as_ref().map(|marks| marks.gaps()).unwrap_or_default();
        let parts = ranges::without((from, to), gaps.iter().map(|(from, to)| (&from[..], &to[..])));
        ranges::scan_parts(parts, is_reversed, visit, |from, to, visit| {
            // An outlier is one place, and a lookup costs far less than a seek.
            if to.strip_prefix(from) == Some(&[0]) {
                return self.element(set, from).map(|value| value.into_iter().for_each(|value| _ = visit(from, &value)));
            }
            if is_reversed { self.scan_elements_back(set, from, to, visit) } else { self.scan_elements(set, from, to, visit) }
        })
    }

    /// Visits the members of a sorted set, or of a set, until the visitor breaks or fails.
    pub fn scan_scored(&self, set: &Members, visit: &mut FallibleVisitor<'_>) -> Result<(), Failure> {
        if set.kind() == Kind::Set {
            return self.scan_set(set, &mut |member| visit(member, 1.0));
        }
        let mut failed = None;
        self.scan_span(set, &Span::all(), false, &mut |member, score| {
            visit(member, score).unwrap_or_else(|failure| {
                failed = Some(failure);
                ControlFlow::Break(())
            })
        })?;
        failed.map_or(Ok(()), Err)
    }
}

impl Members {
    /// No member of a sorted set lies before the first of these places, nor at the second or behind it.
    pub(super) fn ends(&self) -> (Vec<u8>, Vec<u8>) {
        // The highest order is that of no number, so there is one behind each.
        (scored_key(self.state.low, &[]), scored_key(self.state.high.saturating_add(1), &[]))
    }
}

/// A score as the row of a name holds it.
pub fn score_bytes(score: f64) -> [u8; 8] {
    score.to_bits().to_be_bytes()
}

/// The score that an element holds; 1 where it holds nothing, as in a set.
pub fn score_of(element: &[u8]) -> Option<f64> {
    if element.is_empty() {
        return Some(1.0);
    }
    element.try_into().ok().map(|bits| f64::from_bits(u64::from_be_bytes(bits)))
}

pub(super) fn corrupt(element: &[u8]) -> ReadError {
    ReadError::Corrupt { key: element.to_vec(), reason: "the element is none that this build knows" }
}
