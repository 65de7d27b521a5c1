//! Values that lie in the bucket, and that somebody asks for.
//!
//! ```text
//! a read beside the queue ─► fetched by whoever reads ─► answered ─► read again soon: brought home
//! a command in the queue ──► refused without effect ─► fetched ─► brought home ─► whoever asked tries again, and finds it
//! ```
//!
//! No queue waits for the bucket, and no other client. The rest of a refused command's pipeline is refused too, each command after a dry run
//! that finds its values. So a pipeline waits for one round trip, and not for one per command.

mod seeds;
mod unreadable;

pub(super) use seeds::Seeds;
pub(super) use unreadable::FailedThaws;
pub use unreadable::unreadable;

use super::{maintenance::Maintenance, prefetch, queue::Queued};
use crate::{
    host::{
        Command, NotDone, Outcome,
        mail::message::Feed,
        shard::{ShardTurn, context::LoopContext, read::budget::ReadBudget, replica::Replica},
    },
    limits,
    memory::{Account, Purpose, Reservation},
};
use std::{
    ops::ControlFlow,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};
use strata_archive::{
    Answered, Call, CallId, Place,
    format::layout::{Layout, Name, ObjectId},
    shares::Shares,
    store::{Range, Request, Response},
};
use strata_base::{Hlc, IncarnationId, ShardId};
use strata_engine::tablet::Tablet;
use strata_kv::{
    ErrorReply, ReadError, Reply, View,
    command::Call as KvCall,
    format::{
        cold::{Frame, Segment, Wanted},
        record::Stub,
    },
    upkeep::tiering,
};

const NO_ROOM: ErrorReply = ErrorReply::fixed(
    "OOM the command would bring a range of rows back from the object store, and the disk is nearly full: try again later, or grow the volume",
);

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
    /// None while the values that `node_bytes` counts have used up their share: the shard then hears of a later read.
    pub fn admit(account: &Account, node_bytes: &Arc<AtomicU64>, value: Arc<(Wanted, Frame)>) -> Option<Arc<ReadValue>> {
        let list_bytes = size_of_val(value.1.records());
        let memory = ThawMemory::take(account, node_bytes, value.0.open_bytes().saturating_add(list_bytes as u32))?;
        Some(Arc::new(ReadValue { value, _memory: memory }))
    }
}

/// The request for what a stub names, of a node whose archive lies at `place` and `layout`. None where the name of the segment makes no sense.
pub fn request_of(stub: Stub, segment: &Segment, place: &Place, layout: &Layout) -> Option<Call> {
    let Segment { incarnation, shard, object, origin, .. } = segment;
    let name = Name::Segment(IncarnationId(*incarnation), ShardId(*shard), u64::from(stub.segment), ObjectId(*object));
    let (store, origin) = strata_kv::format::cold::split_origin(origin);
    let store = store.unwrap_or(&place.store).to_owned();
    let (place, key) = match origin.split_once('/') {
        None => (place.clone(), layout.key(name)),
        Some((bucket, path)) => (Place { store, bucket: bucket.to_owned() }, Layout::new(path).ok()?.key(name)),
    };
    let range = Range::From { offset: stub.offset.into(), length: u64::from(stub.bytes).max(1) };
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
        if let Some(Thawing::Asked { wanted, memory }) = replica.writes.thaws.remove(&stub) {
            let (frame, has_store_failed) = (opened(&wanted, answered), answered.as_ref().is_err_and(|error| !error.is_not_found()));
            replica.writes.failed_thaws.note(stub, frame.is_none() && !has_store_failed, self.cx.env.now.monotonic_ms);
            if let Some(frame) = frame {
                replica.writes.thaws.insert(stub, Thawing::Here { step: Maintenance::Thaw(Arc::new((wanted, frame))), _memory: memory });
                replica.settle_thaws(&mut self.cx);
            }
        }
        self.cx.touch(shard);
    }

    /// A client has read a value from the bucket.
    pub(crate) fn on_frozen_read(&mut self, shard: ShardId, value: Arc<ReadValue>) {
        // A walk in a hurry would soon upload a whole slab again.
        if !self.cx.may_thaw_for_reads() || (value.value.0.is_range() && self.cx.node.is_nearly_full()) {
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

impl<T> LoopContext<'_, T> {
    /// A disk that is nearly full is for writes, and so is a log that nobody can archive.
    fn may_thaw_for_reads(&self) -> bool {
        !self.is_near_reserve() && !self.shared.is_archive_full(&self.env.settings, self.archive)
    }

    fn is_near_reserve(&self) -> bool {
        self.node.has_less_than(2 * self.node.disk.reserve_bytes)
    }

    /// Whether a command only passes the rows of a slab, and may not fill the disk with them. A plain write may be about to free space.
    fn lacks_room_for(&self, call: &KvCall, wanted: &Wanted) -> bool {
        let may_only_read = ["scripting", "transactions"].contains(&call.spec.group) || call.spec.name.eq_ignore_ascii_case("xreadgroup");
        wanted.is_range() && (!call.spec.is_write() || may_only_read) && self.is_near_reserve()
    }

    /// Whether the node may fetch a value that no command waits for yet. That leaves half of the memory and a quarter of the requests to
    /// the values that commands wait for now.
    fn may_thaw_ahead(&self) -> bool {
        let (shares, node_bytes) = (Shares::of(self.env.settings.memory.capacity_bytes()), &self.node.common.thawing_bytes);
        // Each thaw of the node points to the counter.
        let thaws = Arc::strong_count(node_bytes) - 1;
        thaws < limits::thaw_requests(shares.requests) / 4 * 3 && node_bytes.load(Relaxed) < shares.thaw_bytes / 2
    }

    /// Whether a refused command gets its cold values fetched ahead. `is_refused` says that the node admits no such write now.
    pub(super) fn thaws_ahead_for(&self, command: &Command<T>, is_refused: bool) -> bool {
        command.room.awaits_thaw() && !is_refused && (command.call.spec.is_write() || self.may_thaw_for_reads())
    }
}

impl<T> Replica<T> {
    /// Refuses a command that needs a value or a file from the bucket; its router repeats it.
    pub(super) fn refuse_until_fetched(&mut self, cx: &mut LoopContext<'_, T>, queued: Queued<T>, lacks: ReadError) {
        // What its connection has sent behind it must not pass it.
        let ReadError::Frozen(wanted) = lacks else {
            queued.command.room.halt();
            return cx.env.refuse(queued.command.token, NotDone::Loading);
        };
        let lacks_room = wanted.iter().any(|wanted| cx.lacks_room_for(&queued.command.call, wanted));
        for wanted in wanted.iter().filter(|_| !lacks_room) {
            self.begin_thaw(cx, wanted);
        }
        let error = if lacks_room { Some(NO_ROOM) } else { self.unreadable_among(cx, &wanted) };
        // An error would leave no mark, and the original of a retry might still succeed.
        if let Some(error) = error.filter(|_| queued.command.tag.is_none_or(|tag| !tag.is_retry)) {
            self.pass_on(queued.woken());
            return cx.env.done(queued.command.token, Outcome::Reply(Reply::Error(error)));
        }
        queued.command.room.halt_for_thaw();
        self.writes.pins.on_refused(&queued.command.call, &wanted, cx.env.now.monotonic_ms + limits::PIN_MILLIS);
        // Its other keys or members may be cold too, so it is refused like those behind it. A woken command must not pass its turn on.
        let call = &queued.command.call;
        let may_need_more =
            call.spec.group == "transactions" || call.key_positions().nth(1).is_some() || wanted.iter().any(Wanted::is_slab);
        if queued.woken_by.is_none() && may_need_more {
            return self.writes.push_front(queued);
        }
        cx.env.refuse(queued.command.token, NotDone::Frozen);
    }

    fn unreadable_among(&self, cx: &LoopContext<'_, T>, wanted: &[Wanted]) -> Option<ErrorReply> {
        let wanted = wanted.iter().find(|wanted| self.writes.failed_thaws.is_unreadable(wanted.stub, cx.env.now.monotonic_ms))?;
        let tier = cx.env.settings.tier.as_ref()?;
        Some(unreadable(wanted, request_of(wanted.stub, &wanted.segment, &tier.place, &tier.layout)?.request.key()))
    }

    /// Refuses a command of a pipeline that waits for a cold value, and fetches what it will need. Breaks if the queue has to wait for a
    /// prefetch first.
    pub(super) fn refuse_and_thaw_ahead(
        &mut self,
        cx: &mut LoopContext<'_, T>,
        tablet: &dyn Tablet,
        queued: Queued<T>,
        hlc: Hlc,
    ) -> ControlFlow<()> {
        let (call, facts) = (&queued.command.call, cx.facts_on_loop(self, queued.random));
        let reader = self.writes.prefetches.reader(prefetch::Purpose::Commands, tablet);
        let records_max = if call.spec.is_write() { cx.env.settings.write_records_at_once } else { cx.env.settings.records_at_once };
        let budget = ReadBudget::new(&reader, records_max).keeping(limits::PREFETCH_BYTES_MIN);
        let (wanted, result) = tiering::needed_by(call, &mut View::with_facts(&budget, &mut self.writes.overlay, hlc, facts));
        let is_uncached = result == Err(ReadError::Cold) && !budget.lacked_records();
        drop(reader);
        let needs_slabs = wanted.iter().any(Wanted::is_slab);
        let wanted = wanted.into_iter().filter(|wanted| !cx.lacks_room_for(call, wanted));
        for wanted in wanted.filter(|wanted| wanted.key().len() <= limits::THAW_AHEAD_KEY_BYTES_MAX) {
            let ahead = &mut self.writes.thaws_ahead;
            if let Some((known, _)) = ahead.iter_mut().find(|(known, _)| known.stub == wanted.stub) {
                known.absorb(&wanted);
            } else if ahead.len() < limits::THAWS_AHEAD_MAX {
                ahead.push_back((wanted, queued.deadline_ms));
            }
        }
        self.begin_thaws_ahead(cx);
        if is_uncached && queued.misses < limits::THAW_AHEAD_PREFETCHES_MAX {
            self.writes.push_front(Queued { misses: queued.misses + 1, ..queued });
            cx.prefetch_queue(self);
            return ControlFlow::Break(());
        }
        if needs_slabs {
            self.writes.seeds.keep(&queued.command.call, queued.random);
        }
        self.pass_on(queued.woken());
        cx.env.refuse(queued.command.token, NotDone::Frozen);
        ControlFlow::Continue(())
    }

    /// Begins to fetch the values of later commands, as far as there is room.
    fn begin_thaws_ahead(&mut self, cx: &mut LoopContext<'_, T>) {
        while !self.writes.thaws_ahead.is_empty()
            && cx.may_thaw_ahead()
            && let Some((wanted, deadline_ms)) = self.writes.thaws_ahead.pop_front()
        {
            if cx.env.now.monotonic_ms < deadline_ms && !self.begin_thaw(cx, &wanted) {
                return self.writes.thaws_ahead.push_front((wanted, deadline_ms));
            }
        }
    }

    /// A command in the queue or a sweep needs a frame from the bucket. Returns false if there is no room for it now.
    pub(super) fn begin_thaw(&mut self, cx: &mut LoopContext<'_, T>, wanted: &Wanted) -> bool {
        let (stub, tier) = (wanted.stub, cx.env.settings.tier.as_ref());
        match self.writes.thaws.get_mut(&stub) {
            Some(Thawing::Asked { wanted: asked, .. }) => asked.absorb(wanted),
            Some(Thawing::Here { step: Maintenance::Thaw(value), .. }) => Arc::make_mut(value).0.absorb(wanted),
            Some(Thawing::Here { .. }) | None => {}
        }
        let tier = tier.filter(|_| !self.writes.thaws.contains_key(&stub));
        let Some(call) = tier.and_then(|tier| request_of(stub, &wanted.segment, &tier.place, &tier.layout)) else { return true };
        if self.writes.thaws.len() >= limits::THAWS_MAX {
            return false;
        }
        let Some(memory) = ThawMemory::take(&cx.env.settings.memory, &cx.node.common.thawing_bytes, wanted.open_bytes()) else {
            return false;
        };
        self.writes.thaws.insert(stub, Thawing::Asked { wanted: wanted.clone(), memory });
        cx.feed(Feed::FetchFrame { shard: self.shard, stub, call: Box::new(call) });
        true
    }

    /// The step without the rows that commands have [pinned](tiering::Pins), if it has any. A full disk would stop those commands, too.
    pub(super) fn without_pinned(&mut self, cx: &LoopContext<'_, T>, step: &Maintenance) -> Option<Maintenance> {
        let Maintenance::MoveOut(step) = step else { return None };
        let ((number, segment, runs), pins) = (&**step, &mut self.writes.pins);
        pins.lapse(cx.env.now.monotonic_ms);
        if cx.is_near_reserve() || !runs.iter().any(|run| pins.keeps(run)) {
            return None;
        }
        Some(Maintenance::MoveOut(Arc::new((*number, segment.clone(), runs.iter().filter(|run| !pins.keeps(run)).cloned().collect()))))
    }

    /// Proposes what is here, now or at the next tick, and asks for more.
    pub(crate) fn settle_thaws(&mut self, cx: &mut LoopContext<'_, T>) {
        let here = self
            .writes
            .thaws
            .iter()
            .filter_map(|(stub, thawing)| if let Thawing::Here { step, .. } = thawing { Some((*stub, step.clone())) } else { None });
        for (stub, step) in here.collect::<Vec<_>>() {
            if self.writes.overlay.bytes() > limits::THAWED_BYTES_AT_ONCE || self.run_maintenance(cx, &step).is_none() {
                break;
            }
            self.writes.thaws.remove(&stub);
        }
        self.begin_thaws_ahead(cx);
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
