//! Lists: elements at positions, and in their order.
//!
//! Positions begin in the middle of all numbers and lie [`STEP`] apart, so that a list can grow at both ends, and an element finds room between two others. While all
//! neighbours lie that far apart, an index says where its element is. If an element comes or goes near an end, those up to that end are shifted. Deeper inside that
//! would cost too much: the list is uneven from then on, and an index is found by a walk from the nearer end. Positions are even numbers; the lowest bit of `high` says that a list is uneven, since its ends and its size cannot: a gap and an
//! element in between add up to nothing.

use super::{Members, View, hashes::PLAIN};
use crate::{
    ErrorReply, Failure, ReadError,
    format::record::{self, Kind},
    limits,
};
use bytes::Bytes;
use std::{collections::VecDeque, ops::ControlFlow};

/// An end of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// Its head.
    Left,
    /// Its tail.
    Right,
}

/// Where an element of a list lies; good until the list changes.
pub type Position = u64;

/// Sees an element and its position, and says whether to go on.
pub type ItemVisitor<'a> = dyn FnMut(Position, &[u8]) -> ControlFlow<()> + 'a;

/// The position of a list's first element ever.
const START: Position = 1 << 63;

/// How far neighbours lie apart, unless the list is uneven.
const STEP: u64 = 1 << 16;

/// What the effect of an element takes beside its value, in bytes.
pub(crate) const ITEM_BYTES: usize = 31;

/// The bit of `high` that says that the list is uneven.
const UNEVEN: u64 = 1;

impl View<'_> {
    /// The list of a key; refused where the key holds another type. Where there is none it is an empty one, which [`View::put_members`] creates.
    pub fn load_list(&mut self, key: &[u8]) -> Result<Members, Failure> {
        self.load_members(key, Kind::List)
    }

    /// The element at an index, if there is one.
    pub fn item(&self, list: &Members, index: u64) -> Result<Option<Bytes>, Failure> {
        if index >= list.len() {
            return Ok(None);
        }
        let key = record::position_key(self.position_of(list, index)?);
        let element = self.element(list, &key)?.filter(|element| element.first() == Some(&PLAIN));
        Ok(Some(element.ok_or_else(|| corrupt(&key))?.slice(1..)))
    }

    /// Visits elements from one end towards the other, without the first `skipped` ones, until the visitor breaks.
    pub fn scan_items(&self, list: &Members, side: Side, skipped: u64, visit: &mut ItemVisitor<'_>) -> Result<(), Failure> {
        if skipped >= list.len() {
            return Ok(());
        }
        let index = if side == Side::Left { skipped } else { list.len() - 1 - skipped };
        self.scan_positions(list, side, self.position_of(list, index)?, visit)
    }

    /// Visits the element at a position, and then those that follow on the way from one end to the other.
    fn scan_positions(&self, list: &Members, side: Side, from: Position, visit: &mut ItemVisitor<'_>) -> Result<(), Failure> {
        let mut failed = None;
        let visit = &mut |key: &[u8], element: &[u8]| match (record::split_position_key(key), element.split_first()) {
            (Some(position), Some((&PLAIN, value))) => visit(position, value),
            _ => {
                failed = Some(corrupt(key));
                ControlFlow::Break(())
            }
        };
        // Nothing lies beyond the ends but what was removed there, which is not to be passed.
        let (first, last) = ends(list);
        match side {
            Side::Left => self.scan_elements(list, &record::position_key(from), &record::position_key(last + 1), visit)?,
            Side::Right => self.scan_elements_back(list, &record::position_key(first), &record::position_key(from + 1), visit)?,
        }
        failed.map_or(Ok(()), |error| Err(error.into()))
    }

    /// Where the element at an index lies; there is one.
    fn position_of(&self, list: &Members, index: u64) -> Result<Position, Failure> {
        let ((first, last), behind) = (ends(list), list.len() - 1 - index);
        if !is_uneven(list) {
            return Ok(first + index * STEP);
        }
        let (side, end, distance) = if index < behind { (Side::Left, first, index) } else { (Side::Right, last, behind) };
        let (mut found, mut passed) = (end, 0);
        if distance > 0 {
            self.scan_positions(list, side, end, &mut |position, _| {
                (found, passed) = (position, passed + 1);
                if passed > distance { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
        }
        Ok(found)
    }

    /// Adds an element at an end. [`View::put_members`] must follow.
    pub fn push_item(&mut self, list: &mut Members, side: Side, value: &[u8]) -> Result<(), Failure> {
        let (first, last) = ends(list);
        let position = match side {
            _ if list.is_empty() => START,
            Side::Left => first.checked_sub(STEP).ok_or(NO_ROOM)?,
            Side::Right => last.checked_add(STEP).ok_or(NO_ROOM)?,
        };
        if list.is_empty() {
            (list.state.low, list.state.high) = (START, START);
        } else if side == Side::Left {
            list.state.low = position;
        } else {
            list.state.high += STEP;
        }
        list.state.size += 1;
        self.put_item(list, position, value)
    }

    /// Gives the element at a position another value. [`View::put_members`] must follow.
    pub fn set_item(&mut self, list: &mut Members, index: u64, value: &[u8]) -> Result<(), Failure> {
        let position = self.position_of(list, index)?;
        self.put_item(list, position, value)
    }

    fn put_item(&mut self, list: &mut Members, position: Position, value: &[u8]) -> Result<(), Failure> {
        self.put_element(list, &record::position_key(position), Bytes::from([&[PLAIN], value].concat()))
    }

    /// Removes as many elements from an end; there are no fewer. [`View::put_members`] must follow.
    pub fn drop_items(&mut self, list: &mut Members, side: Side, count: u64) -> Result<(), Failure> {
        if count == 0 {
            return Ok(());
        }
        let ((first, last), left) = (ends(list), list.len() - count);
        let (new_first, new_last) = match side {
            _ if left == 0 => (last + 1, last),
            Side::Left => (self.position_of(list, count)?, last),
            Side::Right => (first, self.position_of(list, left - 1)?),
        };
        let removed = if side == Side::Left || left == 0 { first..new_first } else { new_last + 1..last + 1 };
        if count > limits::RECLAIMED_BY_KEY_MAX {
            self.remove_range(list, &record::position_key(removed.start), &record::position_key(removed.end))?;
        } else {
            for position in self.positions_at_end(list, side, count)? {
                self.remove_element(list, &record::position_key(position))?;
            }
        }
        let uneven = if left > 1 { list.state.high & UNEVEN } else { 0 };
        (list.state.size, list.state.low, list.state.high) = (left, new_first, new_last | uneven);
        Ok(())
    }

    /// The positions of the first elements from an end.
    fn positions_at_end(&self, list: &Members, side: Side, count: u64) -> Result<Vec<Position>, Failure> {
        let (first, last) = ends(list);
        if !is_uneven(list) {
            return Ok((0..count).map(|index| if side == Side::Left { first + index * STEP } else { last - index * STEP }).collect());
        }
        let mut positions = Vec::new();
        self.scan_items(list, side, 0, &mut |position, _| {
            positions.push(position);
            if positions.len() as u64 == count { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        Ok(positions)
    }

    /// Removes the elements at these positions, which are in order. [`View::put_members`] must follow.
    pub fn remove_items(&mut self, list: &mut Members, mut positions: VecDeque<Position>) -> Result<(), Failure> {
        // What goes at an end leaves no gap.
        while positions.pop_front_if(|position| *position == ends(list).0).is_some() {
            self.drop_items(list, Side::Left, 1)?;
        }
        while positions.pop_back_if(|position| *position == ends(list).1).is_some() {
            self.drop_items(list, Side::Right, 1)?;
        }
        if !is_uneven(list) {
            let (first, last) = ends(list);
            let right = positions.split_off(positions.partition_point(|position| position - first < last - position));
            let left = std::mem::take(&mut positions);
            for (side, mut removed) in [(Side::Left, left), (Side::Right, right)] {
                let Some(&innermost) = (if side == Side::Left { removed.back() } else { removed.front() }) else { continue };
                match self.items_to_shift(list, side, innermost)? {
                    Some(items) => {
                        let kept = items.into_iter().filter(|(position, _)| removed.binary_search(position).is_err());
                        self.put_towards(list, side, innermost, kept.map(|(_, value)| value).rev())?;
                        self.drop_items(list, side, removed.len() as u64)?;
                    }
                    None => positions.append(&mut removed),
                }
            }
        }
        for position in positions {
            self.remove_element(list, &record::position_key(position))?;
            list.state.size -= 1;
            list.state.high |= UNEVEN;
        }
        Ok(())
    }

    /// The elements of an even list from one end up to a position, which is included; none if they are too many or too large to be shifted.
    fn items_to_shift(&self, list: &Members, side: Side, innermost: Position) -> Result<Option<Vec<(Position, Bytes)>>, Failure> {
        let end = if side == Side::Left { ends(list).0 } else { ends(list).1 };
        if end.abs_diff(innermost) / STEP >= self.removed_by_key_max() {
            return Ok(None);
        }
        let (mut items, mut bytes, bytes_max) = (Vec::new(), 0, self.effect_bytes_max() / limits::REMOVED_BY_KEY_SHARE);
        self.scan_positions(list, side, end, &mut |position, value| {
            bytes += value.len() + ITEM_BYTES;
            if bytes <= bytes_max {
                items.push((position, Bytes::copy_from_slice(value)));
            }
            if bytes > bytes_max || position == innermost { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        // A transaction of many edits must not become too large by shifting.
        Ok((bytes + self.effect_bytes <= bytes_max).then_some(items))
    }

    /// Overwrites the elements of an even list from a position towards one end.
    fn put_towards(&mut self, list: &mut Members, side: Side, from: Position, values: impl Iterator<Item = Bytes>) -> Result<(), Failure> {
        let position = |steps: u64| if side == Side::Left { from - steps * STEP } else { from + steps * STEP };
        (0..).zip(values).try_for_each(|(steps, value)| self.put_item(list, position(steps), &value))
    }

    /// Makes a key hold a list of these elements until a time, whatever it held before. Without elements it holds nothing.
    pub fn put_list(&mut self, key: &[u8], values: &[Bytes], expire_ms: Option<u64>) -> Result<(), Failure> {
        if values.is_empty() {
            return self.delete(key).map(drop);
        }
        let mut list = self.new_members(key, Kind::List);
        list.expire_ms = expire_ms;
        values.iter().try_for_each(|value| self.push_item(&mut list, Side::Right, value))?;
        self.put_members(key, &list)
    }

    /// Adds an element between two neighbours; where there is only one it becomes the first or the last. [`View::put_members`] must follow.
    pub fn insert_item(
        &mut self,
        list: &mut Members,
        neighbours: (Option<Position>, Option<Position>),
        value: &[u8],
    ) -> Result<(), Failure> {
        let (before, after) = match neighbours {
            (Some(before), Some(after)) => (before, after),
            (None, _) => return self.push_item(list, Side::Left, value),
            (_, None) => return self.push_item(list, Side::Right, value),
        };
        let (first, last) = ends(list);
        let (side, innermost) = if before - first < last - after { (Side::Left, before) } else { (Side::Right, after) };
        if !is_uneven(list)
            && let Some(items) = self.items_to_shift(list, side, innermost)?
            && let [(_, outermost), inner @ ..] = &items[..]
        {
            let shifted = inner.iter().rev().map(|(_, value)| value.clone());
            self.put_towards(list, side, innermost, std::iter::once(Bytes::copy_from_slice(value)).chain(shifted))?;
            return self.push_item(list, side, outermost);
        }
        let half = (after - before) / 4 * 2;
        let position = before + if half > 0 { half } else { self.make_room(list, before, after)? };
        list.state.size += 1;
        list.state.high |= UNEVEN;
        self.put_item(list, position, value)
    }

    /// Moves elements from `after` on away from `before`, until there is room for one more behind that; how far behind. As few are moved as leave each of them the more
    /// room the more they are, so that the next insertions here find some (Dietz and Sleator, 1987).
    fn make_room(&mut self, list: &mut Members, before: Position, after: Position) -> Result<u64, Failure> {
        const ROOM_MAX: u64 = 1 << 10;
        let (mut moved, mut bytes, bytes_max, mut room) = (Vec::new(), 0, self.effect_bytes_max(), None);
        self.scan_positions(list, Side::Left, after, &mut |position, value| {
            let count = moved.len() as u64;
            let width = (position - before) / (count + 2) / 2 * 2;
            if width >= (4 * count).clamp(2, ROOM_MAX) {
                room = Some(width);
                return ControlFlow::Break(());
            }
            bytes += value.len();
            moved.push((position, Bytes::copy_from_slice(value)));
            if bytes > bytes_max || !self.may_write(moved.len(), bytes) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        if bytes > bytes_max || !self.may_write(moved.len(), bytes) {
            return Err(ErrorReply::TOO_MUCH_AT_ONCE.into());
        }
        // Behind the last element there is any room.
        let width = room.unwrap_or(STEP);
        if room.is_none() {
            let last = width.checked_mul(moved.len() as u64 + 1).and_then(|distance| before.checked_add(distance));
            list.state.high = last.ok_or(NO_ROOM)? | UNEVEN;
        }
        for (position, _) in &moved {
            self.remove_element(list, &record::position_key(*position))?;
        }
        for (place, (_, value)) in (2..).zip(&moved) {
            self.put_item(list, before + place * width, value)?;
        }
        Ok(width)
    }
}

/// After 2^47 elements that were added at one end, without the list ever being empty.
const NO_ROOM: ErrorReply = ErrorReply::fixed("ERR the list has no position left at this end: empty it, or write it anew");

/// The positions of the first and the last element.
fn ends(list: &Members) -> (Position, Position) {
    (list.state.low, list.state.high & !UNEVEN)
}

/// Whether some neighbours lie nearer together or farther apart than others.
fn is_uneven(list: &Members) -> bool {
    list.state.high & UNEVEN != 0
}

fn corrupt(element: &[u8]) -> ReadError {
    ReadError::Corrupt { key: element.to_vec(), reason: "the element is none that this build knows" }
}
