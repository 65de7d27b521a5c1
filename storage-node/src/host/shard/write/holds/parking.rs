//! Commands that meet a held key wait outside the queue, since the step that releases the key must pass through it. The rest of a command's
//! pipeline waits behind it.

use crate::host::{
    NotDone, Outcome,
    shard::{
        context::LoopContext,
        replica::Replica,
        write::queue::{Queued, size},
    },
};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use strata_kv::connection::cross_shard::{Answer, Claim, FirstHold, Place, Waiters};

/// The parked commands of one shard.
pub(super) struct Parked<T> {
    /// The first command of each pipeline, by the [id](crate::host::ReplyRoom::id) of its room.
    waiters: Waiters<usize>,
    /// By the same id. Its order means nothing, and differs between runs.
    pipelines: BTreeMap<usize, VecDeque<Queued<T>>>,
    count: usize,
    bytes: usize,
}

impl<T> Default for Parked<T> {
    fn default() -> Parked<T> {
        Parked { waiters: Waiters::default(), pipelines: BTreeMap::new(), count: 0, bytes: 0 }
    }
}

impl<T> Parked<T> {
    pub(super) fn amount(&self) -> (usize, usize) {
        (self.count, self.bytes)
    }

    pub(super) fn note_released(&mut self, keys: &[Bytes]) {
        self.waiters.note_released(keys);
    }

    fn place_of(&mut self, queued: &Queued<T>) -> Place {
        queued.parked_place.unwrap_or_else(|| self.waiters.place_of(&queued.command.call))
    }

    fn push(&mut self, queued: Queued<T>) {
        (self.count, self.bytes) = (self.count + 1, self.bytes + size(&queued));
        self.pipelines.entry(queued.command.room.id()).or_default().push_back(queued);
    }

    fn take(&mut self, room: usize) -> VecDeque<Queued<T>> {
        let pipeline = self.pipelines.remove(&room).unwrap_or_default();
        (self.count, self.bytes) = (self.count - pipeline.len(), self.bytes - pipeline.iter().map(size).sum::<usize>());
        pipeline
    }

    /// The commands whose time is over, in the order in which they wait.
    fn take_overdue(&mut self, now_ms: u64) -> Vec<Queued<T>> {
        self.waiters.take_overdue(now_ms).into_iter().flat_map(|room| self.take(room)).collect()
    }
}

/// The keys of a command, and of the hold that it has met.
fn claim_of<T>(queued: &Queued<T>) -> Claim {
    let call = &queued.command.call;
    Claim::of(call, FirstHold::of(call).map_or(!call.spec.is_write(), |hold| hold.is_shared))
}

/// Returns the next command of the queue, unless it must not pass a parked one, or would begin a transaction on a shard that drains.
pub(in crate::host::shard::write) fn admit<T>(
    replica: &mut Replica<T>,
    cx: &mut LoopContext<'_, T>,
    queued: Queued<T>,
) -> Option<Queued<T>> {
    let state = &mut replica.writes.holds;
    if state.parked.count > 0 && state.parked.pipelines.contains_key(&queued.command.room.id()) {
        state.parked.push(queued);
        return None;
    }
    let Some(hold) = FirstHold::of(&queued.command.call) else { return Some(queued) };
    if state.is_draining(cx.env.tick) {
        cx.env.refuse(queued.command.token, NotDone::Busy);
        return None;
    }
    let place = state.parked.place_of(&queued);
    let Some(claim) = (!state.parked.waiters.is_empty()).then(|| claim_of(&queued)) else { return Some(queued) };
    let Some(key) = state.parked.waiters.contested(&claim, place) else { return Some(queued) };
    count_conflict(replica, cx, Some(key), hold.waits);
    if hold.waits {
        wait(replica, cx, queued, claim, place);
    } else {
        cx.env.done(queued.command.token, Outcome::Reply(Answer::Conflict.into_reply()));
    }
    None
}

fn count_conflict<T>(replica: &Replica<T>, cx: &LoopContext<'_, T>, meta_key: Option<&Bytes>, waits: bool) {
    let (table, meta_key) = (cx.node.table_of(replica.shard), meta_key.map(|key| &key[..]));
    cx.env.settings.node.into_iter().for_each(|node| node.count_conflict(table, meta_key, waits));
}

/// A command has met a hold: on this key, or without one on any.
pub(in crate::host::shard::write) fn park<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, queued: Queued<T>, key: Option<Bytes>) {
    count_conflict(replica, cx, key.as_ref(), true);
    let (place, claim) = (replica.writes.holds.parked.place_of(&queued), claim_of(&queued).and(key));
    wait(replica, cx, queued, claim, place);
}

/// Parks a long read if one of its keys is held. Later it could neither wait nor be repeated, since writes of its pipeline may pass it.
pub(in crate::host::shard::write) fn admit_long_read<T>(
    replica: &mut Replica<T>,
    cx: &mut LoopContext<'_, T>,
    queued: Queued<T>,
) -> Option<Queued<T>> {
    let state = &mut replica.writes.holds;
    let claim = (!state.table.is_empty()).then(|| claim_of(&queued));
    let Some(claim) = claim.filter(|claim| !claim.is_free_in(&state.table)) else { return Some(queued) };
    let place = state.parked.place_of(&queued);
    wait(replica, cx, queued, claim, place);
    None
}

fn wait<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, queued: Queued<T>, claim: Claim, place: Place) {
    let now_ms = cx.env.now.monotonic_ms;
    if now_ms >= queued.deadline_ms {
        return refuse(replica, cx, queued);
    }
    let parked = &mut replica.writes.holds.parked;
    parked.waiters.park(queued.command.room.id(), claim, place, now_ms);
    parked.push(Queued { parked_place: Some(place), misses: 0, ..queued });
}

/// Puts the next pipeline whose turn has come in front of the queue. The last one must have been evaluated, and so must the blocking commands
/// that were woken, or this one could pass them.
pub(in crate::host::shard::write) fn wake<T>(replica: &mut Replica<T>) {
    let writes = &mut replica.writes;
    if writes.holds.parked.count > 0
        && writes.holds.is_loaded
        && writes.queue.front().is_none_or(|next| next.parked_place.is_none() && next.woken_by.is_none())
        && let Some((room, _)) = writes.holds.parked.waiters.wake(&writes.holds.table)
    {
        writes.holds.parked.take(room).into_iter().rev().for_each(|queued| writes.push_front(queued));
    }
}

/// Their nodes repeat them, with the place that they had.
pub(super) fn refuse_overdue<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    for queued in replica.writes.holds.parked.take_overdue(cx.env.now.monotonic_ms) {
        refuse(replica, cx, queued);
    }
}

fn refuse<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, queued: Queued<T>) {
    queued.command.room.halt();
    replica.pass_on(queued.woken());
    cx.env.refuse(queued.command.token, NotDone::Held);
}

/// All parked commands.
pub(in crate::host::shard::write) fn take_all<T>(replica: &mut Replica<T>) -> Vec<Queued<T>> {
    replica.writes.holds.parked.take_overdue(u64::MAX)
}
