//! The memory of a loop's replicas: their shares of the node's account, and what they take of it.
//!
//! Replication never waits for the account. It overdraws, so that clients wait, and keeps to shares of the capacity:
//!
//! | what | share | beyond it |
//! | --- | --- | --- |
//! | proposed entries, which have about five copies on their way | 1/32 | shards take turns to evaluate; small commands pass |
//! | entries that wait for the log, and those that wait for tablets | 1/8 each | followers drop appends, which leaders send again |
//! | applied entries for the archiver | 1/64 | they are sent before the tick |
//! | entries read for lagging members in one turn | 1/32 | they wait for a heartbeat |
//! | cached entries, windows, journals of prefetches, retry marks, changed keys | 1/32 each, divided among the replicas | the oldest go, or the newest wait |
//! | further cached entries and windows | 1/32 each, divided among the replicas that are written to | likewise |
//! | the log's index | 1/16 | tablets are flushed, so that the log is cut |
//!
//! In the tiny accounts of the simulation, the least window and the size of a small command shrink too.

use crate::{
    host::{
        HostSettings,
        shard::{context::LoopContext, replica::Replica},
    },
    limits,
    memory::{Purpose, Reservation},
};
use std::collections::BTreeMap;
use strata_base::ShardId;

/// The least share of one replica, in bytes: room for the longest reply in a retry mark.
const REPLICA_BYTES_MIN: usize = 160 << 10;

/// Maximum size of a command, a round or an append that passes while large ones wait, in bytes.
const SMALL_BYTES: usize = 4 << 10;

/// The average size of an entry in the log's index, in bytes: 48, in a queue that doubles.
const INDEX_BYTES_PER_ENTRY: usize = 64;

/// The reservation changes in steps of this size, in bytes, so that small writes seldom touch the account.
const STEP_BYTES: usize = 64 << 10;

/// Bytes of one replica, or of all replicas of a loop.
#[derive(Clone, Copy, Default)]
pub(super) struct Footprint {
    proposed: usize,
    held: usize,
    total: usize,
}

/// What a loop knows of its memory.
#[derive(Default)]
pub(crate) struct LoopMemory {
    replicas: Footprint,
    /// What changes slowly, as of the last tick.
    lasting_bytes: usize,
    /// Shards that wait for room to evaluate, in the order of their turns.
    waiting: Vec<ShardId>,
    /// Bytes that this turn may still read from the log for lagging members.
    pub(super) readable_bytes: usize,
    reservation: Option<Reservation>,
}

/// The bounds of one round of evaluation, in bytes.
#[derive(Clone, Copy)]
pub(crate) struct RoundBounds {
    pub(crate) entry_bytes: usize,
    pub(crate) command_bytes: usize,
}

/// A thirty-second of the account.
pub(crate) fn node_share(settings: &HostSettings) -> usize {
    settings.memory.capacity_bytes() / 32
}

pub(in crate::host::shard) fn loop_share(settings: &HostSettings) -> usize {
    (node_share(settings) / settings.loops).max(1)
}

pub(in crate::host::shard) fn replica_share<T>(cx: &LoopContext<'_, T>) -> usize {
    let share = node_share(&cx.env.settings);
    (share / cx.replica_count.max(1)).max(REPLICA_BYTES_MIN.min(share / 4))
}

fn small_bytes(settings: &HostSettings) -> usize {
    SMALL_BYTES.min(node_share(settings) / 16)
}

/// Maximum number of entries that one replica applies before it is flushed.
pub(super) fn unflushed_entries_max<T>(cx: &LoopContext<'_, T>) -> u64 {
    limits::LOG_ENTRIES_KEPT.max((2 * node_share(&cx.env.settings) / INDEX_BYTES_PER_ENTRY / cx.replica_count.max(1)) as u64)
}

/// Maximum number of entries that the node keeps for snapshots and repairs.
pub(super) fn copy_entries_max(settings: &HostSettings) -> usize {
    (8 * node_share(settings) / INDEX_BYTES_PER_ENTRY).clamp(4 * limits::LOG_ENTRIES_KEPT as usize, limits::COPY_LOG_ENTRIES_MAX)
}

/// The overlay lacks overwritten and staged rows, and the entries lack the overlay's cost for each row.
fn proposed_bytes<T>(replica: &Replica<T>) -> usize {
    // The entries of a failed tablet may stay for ever, and must not hold up other shards.
    let counts = replica.is_serving() && replica.failure().is_none();
    if counts { replica.group.unapplied_bytes().max(replica.writes.pending_bytes()) } else { 0 }
}

/// A shard begins no round while its unapplied entries exceed this. With a slow tablet or slow followers, it leaves half of its loop's share
/// to the others.
pub(in crate::host::shard) fn proposed_bytes_max(settings: &HostSettings) -> usize {
    /// The messages that renew its lease queue behind these entries, however much memory there is.
    const BYTES_MAX: usize = 2 << 20;
    (loop_share(settings) / 2).min(BYTES_MAX)
}

/// Whether a shard's unapplied entries, committed or not, exceed their bound.
pub(in crate::host::shard) fn is_backlogged<T>(replica: &Replica<T>, settings: &HostSettings) -> bool {
    proposed_bytes(replica) > proposed_bytes_max(settings)
}

/// What the loop's proposed entries leave of their share.
pub(in crate::host::shard) fn room_bytes<T>(cx: &LoopContext<'_, T>) -> usize {
    loop_share(&cx.env.settings).saturating_sub(cx.shared.memory.replicas.proposed)
}

/// The bounds of a round that begins with a command of this size. With none, the replica is run again once there is room.
pub(in crate::host::shard) fn admit_round<T>(replica: &Replica<T>, cx: &mut LoopContext<'_, T>, first_bytes: usize) -> Option<RoundBounds> {
    let (own, share) = (proposed_bytes(replica), loop_share(&cx.env.settings));
    if own > proposed_bytes_max(&cx.env.settings) {
        return None;
    }
    if room_bytes(cx) > 0 && cx.shared.memory.waiting.is_empty() {
        return Some(RoundBounds { entry_bytes: limits::ENTRY_BYTES_MAX, command_bytes: usize::MAX });
    }
    let (small, memory) = (small_bytes(&cx.env.settings), &mut cx.shared.memory);
    if !memory.waiting.contains(&replica.shard) {
        memory.waiting.push(replica.shard);
    }
    // Small commands may have large effects, so they have a bound too.
    let passes = own == 0 && first_bytes <= small && memory.replicas.proposed <= 4 * share;
    passes.then_some(RoundBounds { entry_bytes: small, command_bytes: small })
}

/// The shards that have waited, if a round can begin. They run before all others.
pub(in crate::host::shard) fn take_waiting<T>(cx: &mut LoopContext<'_, T>) -> Vec<ShardId> {
    let is_due = !cx.shared.memory.waiting.is_empty() && room_bytes(cx) > 0 && cx.shared.group_commit.may_begin();
    if is_due { std::mem::take(&mut cx.shared.memory.waiting) } else { Vec::new() }
}

/// Whether the entries that wait for tablets exceed their share.
pub(super) fn holds_too_much<T>(replica: &Replica<T>, cx: &LoopContext<'_, T>) -> bool {
    let others = cx.shared.memory.replicas.held.saturating_sub(replica.raft.footprint.held);
    others + replica.raft.held_bytes > 4 * loop_share(&cx.env.settings)
}

/// Whether so much waits for the log that an append of this size is dropped.
pub(super) fn is_log_behind<T>(cx: &LoopContext<'_, T>, append_bytes: usize) -> bool {
    append_bytes > small_bytes(&cx.env.settings) && cx.shared.appends.unwritten_bytes() > 4 * loop_share(&cx.env.settings)
}

/// Counts a replica anew, after it has run.
pub(in crate::host::shard) fn measure<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    let held = replica.raft.held_bytes;
    // Held entries share their bytes with the cache, unless they are replayed from the log.
    let total = replica.group.cached_bytes().max(held) + replica.writes.working_bytes();
    let now = Footprint { proposed: proposed_bytes(replica), held, total };
    let (before, sum) = (std::mem::replace(&mut replica.raft.footprint, now), &mut cx.shared.memory.replicas);
    sum.proposed = sum.proposed.saturating_sub(before.proposed) + now.proposed;
    sum.held = sum.held.saturating_sub(before.held) + now.held;
    sum.total = sum.total.saturating_sub(before.total) + now.total;
    if now.proposed < before.proposed && before.proposed > proposed_bytes_max(&cx.env.settings) {
        cx.touch(replica.shard);
    }
}

/// By the tick: gives each replica its share, and counts from zero, since replicas come and go.
pub(in crate::host::shard) fn tick<T>(replicas: &mut BTreeMap<ShardId, Box<Replica<T>>>, cx: &mut LoopContext<'_, T>) {
    let share = replica_share(cx);
    // A window passes once in a round trip. With only an equal share, one hot shard among many would outrun its followers.
    let is_busy = |replica: &Replica<T>| replica.group.last_index() != replica.raft.last_index_at_tick;
    let busy_share = share.max(loop_share(&cx.env.settings) / replicas.values().filter(|replica| is_busy(replica)).count().max(1));
    (cx.shared.memory.replicas, cx.shared.memory.lasting_bytes) = (Footprint::default(), 0);
    for replica in replicas.values_mut().map(Box::as_mut) {
        let group_share = if is_busy(replica) { busy_share } else { share };
        replica.group.set_memory_share(group_share);
        replica.raft.last_index_at_tick = replica.group.last_index();
        replica.writes.set_memory_share(share.max(REPLICA_BYTES_MIN));
        let entries = replica.group.last_index().saturating_sub(replica.group.truncated().0) as usize;
        cx.shared.memory.lasting_bytes += entries * INDEX_BYTES_PER_ENTRY + replica.writes.lasting_bytes();
        replica.raft.footprint = Footprint::default();
        measure(replica, cx);
    }
}

pub(in crate::host::shard) fn begin_turn<T>(cx: &mut LoopContext<'_, T>) {
    cx.shared.memory.readable_bytes = loop_share(&cx.env.settings);
}

/// Tells the account what the loop takes now.
pub(in crate::host::shard) fn end_turn<T>(cx: &mut LoopContext<'_, T>) {
    // The log makes its own copy of what it writes.
    let outgoing_bytes = cx.shared.appends.unwritten_bytes() + cx.env.post.feed_bytes();
    let bytes = cx.shared.memory.replicas.total + cx.shared.memory.lasting_bytes + outgoing_bytes;
    let account = &cx.env.settings.memory;
    let reservation = cx.shared.memory.reservation.get_or_insert_with(|| account.reserve(Purpose::Replication));
    if reservation.bytes().abs_diff(bytes) >= STEP_BYTES {
        reservation.resize(bytes);
    }
}

#[cfg(test)]
mod tests;
