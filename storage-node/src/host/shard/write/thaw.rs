//! Values that lie in the bucket, and that somebody asks for.
//!
//! ```text
//! a read beside the queue ─► fetched by whoever reads ─► answered ─► read again soon: brought home
//! a command in the queue ──► refused without effect ─► fetched ─► brought home ─► whoever asked tries again, and finds it
//! ```
//!
//! No queue waits for the bucket, and no other client.

use super::{maintenance::Maintenance, queue::Queued};
use crate::{
    host::{
        NotDone,
        mail::message::Feed,
        shard::{ShardTurn, context::LoopContext, replica::Replica},
    },
    limits,
    memory::{Account, Purpose, Reservation},
};
use bytes::Bytes;
use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};
use strata_archive::{
    Answered, Call, CallId, Place,
    format::layout::{Layout, Name, ObjectId},
    shares::Shares,
    store::{Range, Request, Response},
};
use strata_base::{IncarnationId, ShardId};
use strata_kv::{
    ReadError,
    format::{
        cold::{Frame, Segment, Wanted},
        record::Stub,
    },
};

/// A value on its way home.
#[derive(Debug)]
pub(crate) enum Thawing {
    /// It was asked for.
    Asked { wanted: Wanted, memory: ThawMemory },
    /// It is here, and the shard must agree.
    Here { step: Maintenance, _memory: ThawMemory },
}

/// The memory of one value, out of the share that the thaws of all shards have together.
#[derive(Debug)]
pub(crate) struct ThawMemory {
    node_bytes: Arc<AtomicU64>,
    reserved: Reservation,
}

impl ThawMemory {
    /// None while the share is used up. The last value may exceed it, so that small ones do not starve a large one.
    fn take(account: &Account, node_bytes: &Arc<AtomicU64>, bytes: u32) -> Option<ThawMemory> {
        if node_bytes.fetch_add(bytes.into(), Relaxed) >= Shares::of(account.capacity_bytes()).thaw_bytes {
            node_bytes.fetch_sub(bytes.into(), Relaxed);
            return None;
        }
        let mut reserved = account.reserve(Purpose::Transfers);
        reserved.resize(bytes as usize);
        Some(ThawMemory { node_bytes: node_bytes.clone(), reserved })
    }
}

impl Drop for ThawMemory {
    fn drop(&mut self) {
        self.node_bytes.fetch_sub(self.reserved.bytes() as u64, Relaxed);
    }
}

/// A cold value that a client has read, on its way to its shard, which may thaw it.
#[derive(Debug)]
pub struct ReadValue {
    pub(super) value: Arc<(Wanted, Frame)>,
    _memory: ThawMemory,
}

impl ReadValue {
    /// None while the values that `node_bytes` counts have used up their share. The shard then hears of a later read.
    pub fn admit(account: &Account, node_bytes: &Arc<AtomicU64>, value: Arc<(Wanted, Frame)>) -> Option<Arc<ReadValue>> {
        let list_bytes = value.1.iter().count() * size_of::<(Bytes, Bytes)>();
        let memory = ThawMemory::take(account, node_bytes, value.0.stub.bytes.saturating_add(list_bytes as u32))?;
        Some(Arc::new(ReadValue { value, _memory: memory }))
    }
}

/// The request for what a stub names, of a node whose archive lies at `place` and `layout`. None where the name of the segment makes no sense.
pub fn request_of(wanted: &Wanted, place: &Place, layout: &Layout) -> Option<Call> {
    let Segment { incarnation, shard, object, origin, .. } = &wanted.segment;
    let name = Name::Segment(IncarnationId(*incarnation), ShardId(*shard), u64::from(wanted.stub.segment), ObjectId(*object));
    let (store, origin) = strata_kv::format::cold::split_origin(origin);
    let store = store.unwrap_or(&place.store).to_owned();
    let (place, key) = match origin.split_once('/') {
        None => (place.clone(), layout.key(name)),
        Some((bucket, path)) => (Place { store, bucket: bucket.to_owned() }, Layout::new(path).ok()?.key(name)),
    };
    let range = Range::From { offset: wanted.stub.offset.into(), length: u64::from(wanted.stub.bytes).max(1) };
    Some(Call { id: CallId(0), place, request: Request::Get { key, range } })
}

/// The value in an answer; none where it is none, or not what was frozen.
pub fn opened(wanted: &Wanted, answered: &Answered) -> Option<Frame> {
    if let Ok(Response::Bytes { bytes, .. }) = answered { wanted.open(bytes.clone()) } else { None }
}

impl<T> ShardTurn<'_, T> {
    /// The bucket answered. Where it has failed, whoever needs the value asks again.
    pub(crate) fn on_thawed(&mut self, shard: ShardId, stub: Stub, answered: &Answered) {
        let Some(replica) = self.replicas.get_mut(&shard) else { return };
        if let Some(Thawing::Asked { wanted, memory }) = replica.writes.thaws.remove(&stub)
            && let Some(frame) = opened(&wanted, answered)
        {
            replica.writes.thaws.insert(stub, Thawing::Here { step: Maintenance::Thaw(Arc::new((wanted, frame))), _memory: memory });
            replica.settle_thaws(&mut self.cx);
        }
        self.cx.touch(shard);
    }

    /// A client has read a value from the bucket.
    pub(crate) fn on_frozen_read(&mut self, shard: ShardId, value: Arc<ReadValue>) {
        // A disk that is nearly full is for writes, and so is a log that nobody can archive.
        if self.cx.node.has_less_than(2 * self.cx.node.disk.reserve_bytes)
            || self.cx.shared.is_archive_full(&self.cx.env.settings, self.cx.archive)
        {
            return;
        }
        let since_ms = self.cx.env.now_ms.saturating_sub(self.cx.cold_after_ms(shard).unwrap_or(u64::MAX));
        let Some(replica) = self.replicas.get_mut(&shard) else { return };
        // Where it is not possible now, the next read costs another request.
        if replica.writes.overlay.bytes() <= limits::THAWED_BYTES_AT_ONCE {
            replica.run_maintenance(&mut self.cx, &Maintenance::NoteRead(value, since_ms));
        }
        self.cx.touch(shard);
    }
}

impl<T> Replica<T> {
    /// Refuses a command that needs a value or a file from the bucket; its router repeats it.
    pub(super) fn refuse_until_fetched(&mut self, cx: &mut LoopContext<'_, T>, queued: Queued<T>, lacks: ReadError) {
        // What its connection has sent behind it must not pass it.
        queued.command.room.halt();
        let ReadError::Frozen(wanted) = lacks else { return cx.env.refuse(queued.command.token, NotDone::Loading) };
        cx.env.refuse(queued.command.token, NotDone::Frozen);
        wanted.into_iter().for_each(|wanted| self.begin_thaw(cx, wanted));
    }

    /// A command in the queue needs a value from the bucket.
    fn begin_thaw(&mut self, cx: &mut LoopContext<'_, T>, wanted: Wanted) {
        let Some(settings) = &cx.env.settings.tier else { return };
        if self.writes.thaws.len() >= limits::THAWS_MAX || self.writes.thaws.contains_key(&wanted.stub) {
            return;
        }
        let Some(call) = request_of(&wanted, &settings.place, &settings.layout) else { return };
        let stub = wanted.stub;
        let Some(memory) = ThawMemory::take(&cx.env.settings.memory, &cx.node.common.thawing_bytes, stub.bytes) else { return };
        self.writes.thaws.insert(stub, Thawing::Asked { wanted, memory });
        cx.feed(Feed::FetchFrame { shard: self.shard, stub, call: Box::new(call) });
    }

    /// Proposes what is here, now or at the next tick.
    pub(crate) fn settle_thaws(&mut self, cx: &mut LoopContext<'_, T>) {
        let here = self
            .writes
            .thaws
            .iter()
            .filter_map(|(stub, thawing)| if let Thawing::Here { step, .. } = thawing { Some((*stub, step.clone())) } else { None });
        for (stub, step) in here.collect::<Vec<_>>() {
            if self.writes.overlay.bytes() > limits::THAWED_BYTES_AT_ONCE || self.run_maintenance(cx, &step).is_none() {
                return;
            }
            self.writes.thaws.remove(&stub);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thaws_take_their_share_and_one_value_at_most() {
        let (account, node_bytes) = (Account::new(64 << 20), Arc::new(AtomicU64::new(0)));
        for (bytes, admitted) in [(1 << 20, 4), (8 << 20, 1), (3 << 20, 2)] {
            let taken: Vec<ThawMemory> = (0..100).filter_map(|_| ThawMemory::take(&account, &node_bytes, bytes)).collect();
            assert_eq!(taken.len(), admitted);
            assert!(account.usage().bytes[Purpose::Transfers as usize] >= admitted * bytes as usize);
        }
    }
}
