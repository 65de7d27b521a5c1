//! Streams: entries in the order of their ids.
//!
//! The first entry's id is known, so nobody who reads from the beginning passes what was trimmed. A stream without entries exists, too: it still has its last id and
//! its groups, which are in [`super::groups`].

use super::{Members, View, elements::ElementVisitor, hashes::PLAIN, index};
use crate::{
    ErrorReply, Failure, Family, ReadError,
    format::record::{ENTRIES_END, Kind, StreamState, entry_key, id_of_key},
    limits,
    protocol::stream_id::StreamId,
};
use bytes::{Buf, BufMut, Bytes};
use std::ops::ControlFlow;

/// Sees the id of an entry, and its fields and values in turn, and says whether to go on.
pub(crate) type EntryVisitor<'a> = dyn FnMut(StreamId, &[&[u8]]) -> ControlFlow<()> + 'a;

impl Members {
    /// What the record of a stream says beside its size.
    pub(crate) fn stream(&self) -> &StreamState {
        &self.state.stream
    }

    /// The same, to be changed. [`View::put_members`] must follow.
    pub(crate) fn stream_mut(&mut self) -> &mut StreamState {
        &mut self.state.stream
    }

    /// How many of the entries that were ever added have ids up to this one, where ids and counts alone tell it: what was deleted, and what others left out, is not
    /// known one by one.
    pub(crate) fn added_up_to(&self, id: StreamId) -> Option<u64> {
        let StreamState { first, last, max_deleted, added, .. } = self.state.stream;
        if added == 0 || id == last || (self.is_empty() && id < last) {
            return Some(added);
        }
        // What went before the first entry is all that is missing.
        let is_whole = max_deleted < first || max_deleted == StreamId::ZERO;
        let before = added.saturating_sub(self.len());
        match id.cmp(&first) {
            std::cmp::Ordering::Less if is_whole => Some(before),
            std::cmp::Ordering::Equal if is_whole => Some(before + 1),
            _ => None,
        }
    }

    /// Whether an entry may have been deleted by name that had this id or a greater one.
    pub(crate) fn has_gap_from(&self, id: StreamId) -> bool {
        let StreamState { first, max_deleted, .. } = self.state.stream;
        !self.is_empty() && max_deleted != StreamId::ZERO && max_deleted >= first.max(id)
    }
}

impl View<'_> {
    /// The stream of a key, if there is one; refused where the key holds another type.
    pub(crate) fn load_stream(&mut self, key: &[u8]) -> Result<Option<Members>, Failure> {
        self.check_not_virtual(key)?;
        let Some(record) = self.load(key)? else { return Ok(None) };
        let stream = self.members(key, &record).filter(|members| members.state.kind == Kind::Stream);
        stream.map(Some).ok_or_else(|| ErrorReply::WRONG_TYPE.into())
    }

    /// A stream without entries for a key that holds nothing. [`View::put_members`] creates it.
    pub(crate) fn new_stream(&self, key: &[u8]) -> Members {
        self.new_members(key, Kind::Stream)
    }

    /// Adds an entry, whose id is greater than the stream's last one. [`View::put_members`] must follow.
    pub(crate) fn add_entry(&mut self, stream: &mut Members, id: StreamId, fields: &[Bytes]) -> Result<(), Failure> {
        let bytes: usize = fields.iter().map(|field| 4 + field.len()).sum();
        if bytes > self.effect_bytes_max() {
            return Err(ErrorReply::TOO_MUCH_AT_ONCE.into());
        }
        let mut element = Vec::with_capacity(5 + bytes);
        element.put_u8(PLAIN);
        element.put_u32(fields.len() as u32);
        for field in fields {
            element.put_u32(field.len() as u32);
            element.put_slice(field);
        }
        if stream.is_empty() {
            stream.state.stream.first = id;
        }
        stream.state.size += 1;
        stream.state.stream.last = id;
        stream.state.stream.added += 1;
        self.put_element(stream, &entry_key(id), Bytes::from(element))
    }

    /// Whether there is an entry with this id.
    pub(crate) fn has_entry(&self, stream: &Members, id: StreamId) -> Result<bool, Failure> {
        let StreamState { first, last, .. } = stream.state.stream;
        let may_be = !stream.is_empty() && first <= id && id <= last;
        Ok(may_be && self.element(stream, &entry_key(id))?.is_some())
    }

    /// Visits the entries from one id to another, both included, in order or in reverse order, until the visitor breaks.
    pub(crate) fn scan_entries(
        &self,
        stream: &Members,
        ids: (StreamId, StreamId),
        is_reversed: bool,
        visit: &mut EntryVisitor<'_>,
    ) -> Result<(), Failure> {
        let mut failed = None;
        self.scan_stored_entries(stream, ids, is_reversed, &mut |key, element| match (id_of_key(key), split_fields(element)) {
            (Some(id), Some(fields)) => visit(id, &fields),
            _ => {
                failed = Some(corrupt(key));
                ControlFlow::Break(())
            }
        })?;
        failed.map_or(Ok(()), |error| Err(error.into()))
    }

    /// The same, with entries as they are stored.
    fn scan_stored_entries(
        &self,
        stream: &Members,
        (from, to): (StreamId, StreamId),
        is_reversed: bool,
        visit: &mut ElementVisitor<'_>,
    ) -> Result<(), Failure> {
        // Before the first entry lies only what was removed.
        let (from, to) = (from.max(stream.state.stream.first), to.min(stream.state.stream.last));
        if stream.is_empty() || from > to {
            return Ok(());
        }
        // Unlike a scan, a lookup lets a command look ahead for the slabs of its other entries.
        if from == to {
            let key = entry_key(from);
            let _ = self.element(stream, &key)?.map(|entry| visit(&key, &entry));
            return Ok(());
        }
        let (from, to) = (entry_key(from), to.next().map_or(ENTRIES_END.to_vec(), entry_key));
        if is_reversed { self.scan_elements_back(stream, &from, &to, visit) } else { self.scan_elements(stream, &from, &to, visit) }
    }

    /// The ids of up to `count` entries from the first one on, or from the last one.
    fn ids_at_end(&self, stream: &Members, count: u64, is_last: bool) -> Result<Vec<StreamId>, Failure> {
        let mut ids = Vec::new();
        if count > 0 {
            self.scan_stored_entries(stream, (StreamId::ZERO, StreamId::MAX), is_last, &mut |key, _| {
                ids.extend(id_of_key(key));
                if ids.len() as u64 == count { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
        }
        Ok(ids)
    }

    /// The id of the last entry; 0-0 where there is none.
    pub(crate) fn last_entry(&self, stream: &Members) -> Result<StreamId, Failure> {
        Ok(self.ids_at_end(stream, 1, true)?.pop().unwrap_or_default())
    }

    /// How many entries have lower ids than this one, up to a limit. The entries before it and those from it on are counted in turn, until one side ends.
    pub(crate) fn count_before(&self, stream: &Members, id: StreamId, limit: u64) -> Result<u64, Failure> {
        let Some(last) = id.previous() else { return Ok(0) };
        if stream.state.stream.last <= last {
            return Ok(stream.len().min(limit));
        }
        let (mut before, mut after, mut before_from, mut after_from) = (0, 0, StreamId::ZERO, id);
        if let Some(cold_end) = self.end_of_slabs(stream)? {
            before = self.count_by_summaries(stream, &entry_key(id.min(cold_end)), limit)?.map_or(0, |(count, _)| count);
            if id <= cold_end || before == limit {
                return Ok(before);
            }
            before_from = cold_end;
        }
        loop {
            let step = limits::RECLAIMED_BY_KEY_MAX.min(limit - before);
            match self.count_entries(stream, (before_from, last), step, &mut before)? {
                Some(next) if before < limit => before_from = next,
                _ => return Ok(before),
            }
            match self.count_entries(stream, (after_from, StreamId::MAX), step, &mut after)? {
                Some(next) => after_from = next,
                None => return Ok((stream.len() - after).min(limit)),
            }
        }
    }

    /// The first id behind the slabs of a stream, if it has any.
    fn end_of_slabs(&self, stream: &Members) -> Result<Option<StreamId>, Failure> {
        let (Some(prefix), mut end) = (self.prefix_with_slabs(stream)?, None) else { return Ok(None) };
        index::scan_back(&self.layered(), Family::Data, (&prefix.key(&[]), &prefix.end()), &mut |summary| {
            end = id_of_key(&summary.last).and_then(StreamId::next);
            ControlFlow::Break(())
        })?;
        Ok(end)
    }

    /// Counts up to `count_max` entries before a key, and names the next one. None unless the stream has slabs, which this does not open
    /// if it counts them whole.
    fn count_by_summaries(&self, stream: &Members, to: &[u8], count_max: u64) -> Result<Option<(u64, Option<StreamId>)>, Failure> {
        let Some(prefix) = self.prefix_with_slabs(stream)? else { return Ok(None) };
        let (from, to) = (prefix.key(&entry_key(stream.state.stream.first)), prefix.key(to));
        let (count, next) = self.rows().count(Family::Data, (&from, &to), count_max)?;
        Ok(Some((count, next.and_then(|key| id_of_key(&key)))))
    }

    /// Adds up to `step` entries from one id to another to a count. Returns the id of the next one, if there are more.
    fn count_entries(&self, stream: &Members, ids: (StreamId, StreamId), step: u64, count: &mut u64) -> Result<Option<StreamId>, Failure> {
        let (end, mut next) = (*count + step, None);
        self.scan_stored_entries(stream, ids, false, &mut |key, _| {
            if *count == end {
                next = id_of_key(key);
                return ControlFlow::Break(());
            }
            *count += 1;
            ControlFlow::Continue(())
        })?;
        Ok(next)
    }

    /// Deletes entries by their ids; how many there were. [`View::put_members`] must follow.
    pub(crate) fn delete_entries(&mut self, stream: &mut Members, ids: &[StreamId]) -> Result<u64, Failure> {
        let size = stream.len();
        for id in ids {
            if self.has_entry(stream, *id)? {
                self.remove_element(stream, &entry_key(*id))?;
                stream.state.size -= 1;
                stream.removed_rows += u64::from(*id != stream.state.stream.first);
                stream.state.stream.max_deleted = stream.state.stream.max_deleted.max(*id);
            }
        }
        if ids.contains(&stream.state.stream.first) {
            stream.state.stream.first = self.ids_at_end(stream, 1, false)?.pop().unwrap_or_default();
        }
        Ok(size - stream.len())
    }

    /// Removes as many entries from the beginning; there are no fewer. [`View::put_members`] must follow.
    pub(crate) fn drop_entries(&mut self, stream: &mut Members, count: u64) -> Result<(), Failure> {
        let left = stream.len() - count;
        // Entries in slabs would have to come home to be removed one by one.
        if count > limits::RECLAIMED_BY_KEY_MAX || (count > self.removed_by_key_max() && self.prefix_with_slabs(stream)?.is_some()) {
            let first = self.first_after(stream, count)?;
            let end = if left == 0 { ENTRIES_END.to_vec() } else { entry_key(first) };
            self.remove_range(stream, &entry_key(stream.state.stream.first), &end)?;
            stream.state.stream.first = first;
        } else {
            let mut ids = self.ids_at_end(stream, count.saturating_add(1), false)?;
            stream.state.stream.first = if left == 0 { None } else { ids.pop() }.unwrap_or_default();
            ids.iter().try_for_each(|id| self.remove_element(stream, &entry_key(*id)))?;
        }
        stream.state.size = left;
        Ok(())
    }

    /// The id of the entry that `count` others lie before; 0-0 where there is none. It is looked for from the nearer end.
    fn first_after(&self, stream: &Members, count: u64) -> Result<StreamId, Failure> {
        match self.scan_to_first_after(stream, count) {
            Err(Failure::Read(ReadError::Frozen(wanted))) => match self.count_by_summaries(stream, ENTRIES_END, count)? {
                Some((_, next)) => Ok(next.unwrap_or_default()),
                None => Err(ReadError::Frozen(wanted).into()),
            },
            found => found,
        }
    }

    fn scan_to_first_after(&self, stream: &Members, count: u64) -> Result<StreamId, Failure> {
        let left = stream.len() - count;
        let (is_reversed, mut passed) = if left < count { (true, left) } else { (false, count + 1) };
        let mut found = StreamId::ZERO;
        if left > 0 {
            self.scan_stored_entries(stream, (StreamId::ZERO, StreamId::MAX), is_reversed, &mut |key, _| {
                passed -= 1;
                found = id_of_key(key).unwrap_or_default();
                if passed == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
        }
        Ok(found)
    }
}

/// The fields and values of a stored entry.
pub(crate) fn split_fields(mut element: &[u8]) -> Option<Vec<&[u8]>> {
    if element.try_get_u8().ok()? != PLAIN {
        return None;
    }
    let count = element.try_get_u32().ok()?;
    let mut fields = Vec::new();
    for _ in 0..count {
        let length = element.try_get_u32().ok()? as usize;
        let (field, rest) = element.split_at_checked(length)?;
        fields.push(field);
        element = rest;
    }
    element.is_empty().then_some(fields)
}

pub(super) fn corrupt(element: &[u8]) -> ReadError {
    ReadError::Corrupt { key: element.to_vec(), reason: "the element is none that this build knows" }
}
