//! Groups of a stream: what was delivered to their consumers, and what is pending there.
//!
//! Entries are pending in the order of their ids, for the group as for each consumer. The lowest of these ids is known, so nobody passes what was acknowledged before it.
//!
//! A consumer with very many pending entries is removed by one range, and the group's rows of these entries stay behind as [stale rows](super::stale).
//! A row is stale if its consumer does not exist; numbers of consumers are never used again.

use super::{Members, View, streams::corrupt};
use crate::{
    ErrorReply, Failure,
    format::{
        rdb::streams,
        record::{
            ConsumerState, GROUPS_END, GroupState, Pending, consumer_key, consumer_name_key, group_key, id_of_key, pending_key,
            pending_of_consumer_key,
        },
    },
    limits,
    protocol::stream_id::StreamId,
    view::notifications::Class,
};
use bytes::{Buf, Bytes};
use std::{
    collections::{BTreeMap, btree_map::Entry},
    ops::ControlFlow,
};
use strata_base::FeatureLevel;

/// A group within one command. Whoever changes it ends with [`View::put_group`].
#[derive(Clone, Debug)]
pub(crate) struct Group {
    /// Its name.
    pub(crate) name: Bytes,
    /// What is stored of it.
    pub(crate) state: GroupState,
    /// The consumers that the command changes, by their numbers.
    consumers: BTreeMap<u32, ConsumerState>,
    /// Whether the pending entry with the lowest id went.
    is_low_gone: bool,
    /// Whether records were written that its state does not tell of.
    is_changed: bool,
    /// What was stored of it before the command.
    stored: Option<GroupState>,
}

impl Group {
    fn of(name: Bytes, state: GroupState, stored: Option<GroupState>) -> Group {
        Group { name, state, consumers: BTreeMap::new(), is_low_gone: false, is_changed: false, stored }
    }
}

/// Sees the id of a pending entry and who has it, and says whether to go on.
pub(crate) type PendingVisitor<'a> = dyn FnMut(StreamId, Pending) -> ControlFlow<()> + 'a;

const NAME_TOO_LONG: ErrorReply =
    ErrorReply::fixed("ERR the name of a group or consumer exceeds maximum allowed size (65536 bytes): use a shorter name");

impl View<'_> {
    /// A group of a stream, if there is one of this name.
    pub(crate) fn group(&self, stream: &Members, name: &[u8]) -> Result<Option<Group>, Failure> {
        let key = group_key(name);
        let Some(stored) = self.element(stream, &key)? else { return Ok(None) };
        let state = GroupState::decode(&stored).ok_or_else(|| corrupt(&key))?;
        Ok(Some(Group::of(Bytes::copy_from_slice(name), state, Some(state))))
    }

    /// All groups of a stream, in the order of their names.
    pub(crate) fn groups(&self, stream: &Members) -> Result<Vec<Group>, Failure> {
        let mut stored = Vec::new();
        self.scan_elements(stream, &group_key(&[]), GROUPS_END, &mut |key, value| {
            stored.push((Bytes::copy_from_slice(&key[1..]), GroupState::decode(value)));
            ControlFlow::Continue(())
        })?;
        let group = |(name, state): (Bytes, Option<GroupState>)| {
            let state = state.ok_or_else(|| corrupt(&name))?;
            Ok(Group::of(name, state, Some(state)))
        };
        stored.into_iter().map(group).collect()
    }

    /// Adds a group to the stream of a key, which has none of this name, and writes the stream's record.
    pub(crate) fn create_group(
        &mut self,
        key: &[u8],
        mut stream: Members,
        name: &Bytes,
        (last, read): (StreamId, Option<u64>),
    ) -> Result<(), Failure> {
        let number = new_number(&mut stream, name)?;
        stream.state.stream.others += 1;
        let state = GroupState { number, last, read, pending: 0, low: StreamId::MAX };
        self.put_group(key, stream, Group::of(name.clone(), state, None))
    }

    /// Adds a group with all that belongs to it, as it was elsewhere; the stream has none of its name. [`View::put_members`] must follow.
    pub(crate) fn restore_group(&mut self, stream: &mut Members, from: &streams::Group) -> Result<(), Failure> {
        let number = new_number(stream, &from.name)?;
        let low = from.pending.first_key_value().map_or(StreamId::MAX, |(id, _)| *id);
        let state = GroupState { number, last: from.last, read: from.read, pending: from.pending.len() as u64, low };
        let mut consumers = Vec::new();
        for consumer in &from.consumers {
            let key = consumer_name_key(number, &consumer.name);
            if self.element(stream, &key)?.is_some() {
                return Err(ErrorReply::BAD_FORMAT.into());
            }
            let number = new_number(stream, &consumer.name)?;
            self.put_element(stream, &key, Bytes::copy_from_slice(&number.to_be_bytes()))?;
            let streams::Consumer { seen_ms, active_ms, name } = consumer.clone();
            consumers.push((number, ConsumerState { seen_ms, active_ms, pending: 0, name }));
        }
        for (id, delivery) in &from.pending {
            let (consumer, consumer_state) = &mut consumers[delivery.consumer];
            consumer_state.pending += 1;
            let pending = Pending { consumer: *consumer, delivered_ms: delivery.delivered_ms, deliveries: delivery.deliveries };
            self.put_element(stream, &pending_key(number, *id), pending.encode())?;
            self.put_element(stream, &pending_of_consumer_key(number, *consumer, *id), Bytes::new())?;
        }
        stream.state.stream.others += 1 + 2 * (consumers.len() + from.pending.len()) as u64;
        for (consumer, state) in &consumers {
            self.put_element(stream, &consumer_key(number, *consumer), state.encode())?;
        }
        self.put_element(stream, &group_key(&from.name), state.encode())
    }

    /// Ends a command that may have changed a group: writes it, the consumers that were changed, and the record of the stream. Nothing where nothing was changed.
    pub(crate) fn put_group(&mut self, key: &[u8], mut stream: Members, mut group: Group) -> Result<(), Failure> {
        if group.state.pending == 0 {
            group.state.low = StreamId::MAX;
        } else if group.is_low_gone {
            group.state.low = self.end_of_pending(&stream, &group, false)?;
        }
        let has_new_state = group.stored != Some(group.state);
        if !has_new_state && !group.is_changed && group.consumers.is_empty() {
            return Ok(());
        }
        for (number, consumer) in &group.consumers {
            self.put_element(&mut stream, &consumer_key(group.state.number, *number), consumer.encode())?;
        }
        if has_new_state {
            self.put_element(&mut stream, &group_key(&group.name), group.state.encode())?;
        }
        self.put_members(key, &stream)
    }

    /// Removes a group and all that belongs to it. [`View::put_members`] must follow.
    pub(crate) fn destroy_group(&mut self, stream: &mut Members, group: &Group) -> Result<(), Failure> {
        let GroupState { number, pending, .. } = group.state;
        let (first, last) = (StreamId::ZERO, StreamId::MAX);
        if stream.has_stale_rows() {
            // Nobody knows how many of them are this group's, so the sweep gets the others, too.
            stream.state.stream.others -= pending;
            stream.add_stale_rows(pending);
        } else {
            self.remove_records(stream, (&pending_key(number, first), &pending_key(number, last)), pending)?;
        }
        let of_consumers = (pending_of_consumer_key(number, 0, first), pending_of_consumer_key(number, u32::MAX, last));
        self.remove_records(stream, (&of_consumers.0, &of_consumers.1), pending)?;
        for (consumer, state) in self.consumers(stream, group)? {
            self.remove_record_of_stream(stream, &consumer_name_key(number, &state.name))?;
            self.remove_record_of_stream(stream, &consumer_key(number, consumer))?;
        }
        self.remove_record_of_stream(stream, &group_key(&group.name))
    }

    /// Removes records of a stream from one key to another, both included; there are as many as `count` says.
    fn remove_records(&mut self, stream: &mut Members, (from, to): (&[u8], &[u8]), count: u64) -> Result<(), Failure> {
        let end = [to, &[0]].concat();
        if count > limits::RECLAIMED_BY_KEY_MAX {
            stream.state.stream.others -= count;
            return self.remove_range(stream, from, &end);
        }
        let mut keys = Vec::new();
        if count > 0 {
            self.scan_elements(stream, from, &end, &mut |key, _| {
                keys.push(key.to_vec());
                ControlFlow::Continue(())
            })?;
        }
        keys.iter().try_for_each(|key| self.remove_record_of_stream(stream, key))
    }

    fn remove_record_of_stream(&mut self, stream: &mut Members, key: &[u8]) -> Result<(), Failure> {
        stream.state.stream.others -= 1;
        self.remove_element(stream, key)
    }

    /// The number of a consumer, if there is one of this name.
    pub(crate) fn consumer_number(&self, stream: &Members, group: &Group, name: &[u8]) -> Result<Option<u32>, Failure> {
        let key = consumer_name_key(group.state.number, name);
        let number = self.element(stream, &key)?.map(|mut number| number.try_get_u32());
        number.transpose().map_err(|_| corrupt(&key).into())
    }

    /// All consumers of a group with their numbers, in the order of their names.
    pub(crate) fn consumers(&self, stream: &Members, group: &Group) -> Result<Vec<(u32, ConsumerState)>, Failure> {
        let (from, end) = (consumer_name_key(group.state.number, &[]), consumer_name_key(group.state.number + 1, &[]));
        let mut numbers = Vec::new();
        self.scan_elements(stream, &from, &end, &mut |_, mut number| {
            numbers.extend(number.try_get_u32());
            ControlFlow::Continue(())
        })?;
        numbers.into_iter().map(|number| Ok((number, self.consumer(stream, group, number)?))).collect()
    }

    /// A consumer by its number.
    pub(crate) fn consumer(&self, stream: &Members, group: &Group, number: u32) -> Result<ConsumerState, Failure> {
        group.consumers.get(&number).map_or_else(|| self.stored_consumer(stream, group.state.number, number), |known| Ok(known.clone()))
    }

    fn stored_consumer(&self, stream: &Members, group: u32, number: u32) -> Result<ConsumerState, Failure> {
        let key = consumer_key(group, number);
        let consumer = self.element(stream, &key)?.and_then(ConsumerState::decode);
        consumer.ok_or_else(|| corrupt(&key).into())
    }

    /// The same, to be changed. [`View::put_group`] must follow.
    fn consumer_mut<'a>(&self, stream: &Members, group: &'a mut Group, number: u32) -> Result<&'a mut ConsumerState, Failure> {
        match group.consumers.entry(number) {
            Entry::Occupied(known) => Ok(known.into_mut()),
            Entry::Vacant(place) => Ok(place.insert(self.stored_consumer(stream, group.state.number, number)?)),
        }
    }

    /// Adds a consumer to a group, which has none of this name; its number. [`View::put_group`] must follow.
    pub(crate) fn create_consumer(&mut self, stream: &mut Members, group: &mut Group, name: &Bytes) -> Result<u32, Failure> {
        let number = new_number(stream, name)?;
        stream.state.stream.others += 2;
        let key = consumer_name_key(group.state.number, name);
        self.put_element(stream, &key, Bytes::copy_from_slice(&number.to_be_bytes()))?;
        group.consumers.insert(number, ConsumerState { seen_ms: self.now_ms(), active_ms: None, pending: 0, name: name.clone() });
        Ok(number)
    }

    /// The number of a consumer that asks for entries, and is created where there is none of its name. [`View::put_group`] must follow.
    pub(crate) fn see_consumer(&mut self, stream: &mut Members, group: &mut Group, name: &Bytes) -> Result<u32, Failure> {
        // Those who ask in vain all the time would fill the log.
        const SEEN_AGAIN_MILLIS: u64 = 1_000;
        let Some(number) = self.consumer_number(stream, group, name)? else {
            self.notice_of(stream, ("xgroup-createconsumer", Class::Stream));
            return self.create_consumer(stream, group, name);
        };
        let (consumer, now_ms) = (self.consumer(stream, group, number)?, self.now_ms());
        if now_ms >= consumer.seen_ms.saturating_add(SEEN_AGAIN_MILLIS) {
            group.consumers.insert(number, ConsumerState { seen_ms: now_ms, ..consumer });
        }
        Ok(number)
    }

    /// A consumer got entries that it keeps. [`View::put_group`] must follow.
    pub(crate) fn note_active(&self, stream: &Members, group: &mut Group, consumer: u32) -> Result<(), Failure> {
        let consumer = self.consumer_mut(stream, group, consumer)?;
        (consumer.seen_ms, consumer.active_ms) = (self.now_ms(), Some(self.now_ms()));
        Ok(())
    }

    /// Removes a consumer with its pending entries; how many these were. [`View::put_group`] must follow.
    pub(crate) fn delete_consumer(&mut self, stream: &mut Members, group: &mut Group, number: u32) -> Result<u64, Failure> {
        let consumer = self.consumer(stream, group, number)?;
        if consumer.pending > self.removed_by_key_max() && self.level() >= FeatureLevel::STALE_ROWS {
            let key = |consumer| pending_of_consumer_key(group.state.number, consumer, StreamId::ZERO);
            self.remove_range(stream, &key(number), &key(number + 1))?;
            stream.state.stream.others -= 2 * consumer.pending;
            stream.add_stale_rows(consumer.pending);
            (group.state.pending, group.is_low_gone) = (group.state.pending - consumer.pending, true);
        } else {
            // That many could not be removed by one command.
            let (ids_max, mut ids) = (self.effect_bytes_max() / size_of::<StreamId>(), Vec::new());
            self.scan_pending(stream, group, Some(number), (StreamId::ZERO, StreamId::MAX), &mut |id, pending| {
                ids.push((id, pending));
                if ids.len() > ids_max { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
            ids.into_iter().try_for_each(|(id, pending)| self.forget_pending(stream, group, id, pending))?;
        }
        group.consumers.remove(&number);
        group.is_changed = true;
        self.remove_record_of_stream(stream, &consumer_name_key(group.state.number, &consumer.name))?;
        self.remove_record_of_stream(stream, &consumer_key(group.state.number, number))?;
        Ok(consumer.pending)
    }

    /// Who has a pending entry.
    pub(crate) fn pending(&self, stream: &Members, group: &Group, id: StreamId) -> Result<Option<Pending>, Failure> {
        if group.state.pending == 0 || id < group.state.low {
            return Ok(None);
        }
        let key = pending_key(group.state.number, id);
        let Some(stored) = self.element(stream, &key)? else { return Ok(None) };
        let pending = Pending::decode(&stored).ok_or_else(|| corrupt(&key))?;
        Ok(self.has_consumer(stream, group, pending.consumer)?.then_some(pending))
    }

    /// Whether the consumer that a pending entry names still exists.
    fn has_consumer(&self, stream: &Members, group: &Group, consumer: u32) -> Result<bool, Failure> {
        let is_known = !stream.has_stale_rows() || group.consumers.contains_key(&consumer);
        Ok(is_known || self.element(stream, &consumer_key(group.state.number, consumer))?.is_some())
    }

    /// Makes an entry pending, which was so in another way before, or not at all. [`View::put_group`] must follow.
    pub(crate) fn set_pending(
        &mut self,
        stream: &mut Members,
        group: &mut Group,
        id: StreamId,
        (old, new): (Option<Pending>, Pending),
    ) -> Result<(), Failure> {
        let number = group.state.number;
        group.is_changed = true;
        if old.is_none() {
            if stream.has_stale_rows() && self.element(stream, &pending_key(number, id))?.is_some() {
                stream.forget_stale_row();
            }
            group.state.pending += 1;
            group.state.low = group.state.low.min(id);
            stream.state.stream.others += 1;
        }
        if old.is_none_or(|old| old.consumer != new.consumer) {
            if let Some(old) = old {
                self.consumer_mut(stream, group, old.consumer)?.pending -= 1;
                self.remove_record_of_stream(stream, &pending_of_consumer_key(number, old.consumer, id))?;
            }
            self.consumer_mut(stream, group, new.consumer)?.pending += 1;
            stream.state.stream.others += 1;
            self.put_element(stream, &pending_of_consumer_key(number, new.consumer, id), Bytes::new())?;
        }
        self.put_element(stream, &pending_key(number, id), new.encode())
    }

    /// An entry is pending no more. [`View::put_group`] must follow.
    pub(crate) fn forget_pending(&mut self, stream: &mut Members, group: &mut Group, id: StreamId, old: Pending) -> Result<(), Failure> {
        group.state.pending -= 1;
        group.is_low_gone |= id == group.state.low;
        stream.removed_rows += if id == group.state.low { 0 } else { 2 };
        self.consumer_mut(stream, group, old.consumer)?.pending -= 1;
        self.remove_record_of_stream(stream, &pending_of_consumer_key(group.state.number, old.consumer, id))?;
        self.remove_record_of_stream(stream, &pending_key(group.state.number, id))
    }

    /// Visits pending entries from one id to another, both included, in order, until the visitor breaks: all of a group, or those of one consumer.
    pub(crate) fn scan_pending(
        &self,
        stream: &Members,
        group: &Group,
        consumer: Option<u32>,
        (from, to): (StreamId, StreamId),
        visit: &mut PendingVisitor<'_>,
    ) -> Result<(), Failure> {
        // Before it lies only what was acknowledged.
        let (number, from) = (group.state.number, from.max(group.state.low));
        if group.state.pending == 0 || from > to {
            return Ok(());
        }
        if let Some(consumer) = consumer
            && self.consumer(stream, group, consumer)?.pending == 0
        {
            return Ok(());
        }
        let key = |id| consumer.map_or_else(|| pending_key(number, id), |consumer| pending_of_consumer_key(number, consumer, id));
        let (mut failed, mut gone) = (None, None);
        let mut look = |id: StreamId, row: &[u8], value: &[u8]| {
            if consumer.is_some() {
                return self.pending(stream, group, id)?.map(Some).ok_or_else(|| corrupt(row).into());
            }
            let pending = Pending::decode(value).ok_or_else(|| corrupt(row))?;
            if gone == Some(pending.consumer) || !self.has_consumer(stream, group, pending.consumer)? {
                gone = Some(pending.consumer);
                return Ok(None);
            }
            Ok(Some(pending))
        };
        self.scan_elements(stream, &key(from), &[&key(to)[..], &[0]].concat(), &mut |row, value| {
            let id = id_of_key(row).unwrap_or_default();
            match look(id, row, value) {
                Ok(pending) => pending.map_or(ControlFlow::Continue(()), |pending| visit(id, pending)),
                Err(failure) => {
                    failed = Some(failure);
                    ControlFlow::Break(())
                }
            }
        })?;
        failed.map_or(Ok(()), Err)
    }

    /// The lowest id that is pending, or the greatest; there is one.
    pub(crate) fn end_of_pending(&self, stream: &Members, group: &Group, is_last: bool) -> Result<StreamId, Failure> {
        let (number, low) = (group.state.number, group.state.low);
        let end_of = |from: &[u8], last: &[u8]| {
            let (to, mut end) = ([last, &[0]].concat(), None);
            let visit = &mut |key: &[u8], _: &[u8]| {
                end = id_of_key(key);
                ControlFlow::Break(())
            };
            if is_last { self.scan_elements_back(stream, from, &to, visit) } else { self.scan_elements(stream, from, &to, visit) }?;
            Ok::<_, Failure>(end)
        };
        let end = end_of(&pending_key(number, low), &pending_key(number, StreamId::MAX))?.unwrap_or(low);
        if !stream.has_stale_rows() || self.pending(stream, group, end)?.is_some() {
            return Ok(end);
        }
        // That row is stale, and so may be a million behind it. The lists of the consumers have no stale rows.
        let mut ends = Vec::new();
        for (consumer, _) in self.consumers(stream, group)?.into_iter().filter(|(_, state)| state.pending > 0) {
            ends.extend(end_of(
                &pending_of_consumer_key(number, consumer, low),
                &pending_of_consumer_key(number, consumer, StreamId::MAX),
            )?);
        }
        Ok(if is_last { ends.into_iter().max() } else { ends.into_iter().min() }.unwrap_or(low))
    }
}

/// A number for a group or consumer that is to be created.
fn new_number(stream: &mut Members, name: &[u8]) -> Result<u32, ErrorReply> {
    const NO_NUMBER: ErrorReply = ErrorReply::fixed("ERR the stream had too many groups and consumers: write it anew");
    if name.len() > limits::KEY_BYTES_MAX {
        return Err(NAME_TOO_LONG);
    }
    // The one after the last is needed as the end of a range.
    let number = stream.state.stream.numbers.checked_add(1).filter(|number| *number < u32::MAX).ok_or(NO_NUMBER)?;
    stream.state.stream.numbers = number;
    Ok(number)
}
