//! The parent's part of a split.
//!
//! ```text
//! the catalog orders it ─► members flush ─► the leader drains its holds and writes, ends its lease, and proposes the split entry
//! each replica: holds that entry ─► the child is linked and recorded (split_child.rs) ─► applies it, and has the lower half
//! ```
//!
//! The child is durable before the parent moves on, so a crash in between only replays the entry, which finds the child there.

use super::split_child::Child;
use crate::{
    agreement::SplitEntry,
    descriptor::{Applied, Descriptor, LastSplit},
    host::{
        HostEvent, NotDone,
        mail::message::Task,
        node_state::NodeState,
        shard::{context::LoopContext, replica::Replica, write::holds},
    },
};
use strata_base::{
    ShardId, SlotRange,
    planted::{Mistake, planted},
};
use strata_kv::upkeep::trim::{foreign_ranges, ranges_of};
use strata_node_api::{SplitPoint, SplitWork};
use strata_raft_group::{Committed, Payload};

/// What a replica remembers for splits.
#[derive(Default)]
pub(crate) struct SplitState {
    /// The child for which it has flushed, so that little is left to flush while clients wait.
    flushed_for: Option<ShardId>,
    pause: Pause,
    /// The child that it has asked for, and whether that is done.
    child: Option<(ShardId, bool)>,
    /// The generation of the tablet that was told which slots it keeps, and those slots.
    disowned: Option<(u64, SlotRange)>,
}

/// Why a leader evaluates nothing, and since when, in monotonic milliseconds.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Pause {
    #[default]
    None,
    Draining(u64),
    Proposed(u64),
}

impl SplitState {
    pub(crate) fn is_paused(&self) -> bool {
        self.pause != Pause::None
    }

    pub(crate) fn lose_lead(&mut self) {
        self.pause = Pause::None;
    }
}

/// The child that the catalog wants of this replica, if it can have one now.
fn ordered_child<T>(replica: &Replica<T>, cx: &LoopContext<'_, T>) -> Option<ShardId> {
    let split = cx.node.routes.catalog().ordered_split().filter(|split| split.parent == replica.shard && split.slots == replica.slots())?;
    let has_sound_files = replica.attachment().is_none() && !replica.damage.is_damaged();
    // The lost members may have made this child already. The catalog that lists their loss orders another one.
    let is_listed = replica.descriptor.as_ref()?.recoveries.last().is_none_or(|last| cx.node.routes.catalog().recoveries.contains(last));
    (has_sound_files && is_listed && !replica.group.configuration().is_joint() && cx.may_propose()).then_some(split.child)
}

/// By the tick: prepares an ordered split, and has the tablet free the half that it has lost.
pub(in crate::host::shard) fn tick<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    let kept = Some((replica.generation, replica.slots()));
    if replica.unfinished_split(cx.node).is_some() && std::mem::replace(&mut replica.split.disowned, kept) != kept {
        replica.tablet.iter().for_each(|tablet| tablet.disown(foreign_ranges(replica.slots())));
    }
    let Some(child) = ordered_child(replica, cx).filter(|_| !replica.raft.is_flushing()) else { return };
    if replica.split.flushed_for.replace(child) != Some(child) {
        replica.begin_flush(cx);
    } else if replica.may_step(cx) && (holds::drain(replica, cx.env.tick) || planted(Mistake::SplitUndrained)) {
        replica.split.pause = Pause::Draining(cx.env.now.monotonic_ms);
    }
}

/// Proposes the split entry once all earlier writes are applied.
pub(in crate::host::shard) fn propose_if_drained<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    let (Pause::Draining(since_ms), false) = (replica.split.pause, replica.writes.has_pending()) else { return };
    replica.split.pause = Pause::None;
    cx.touch(replica.shard);
    let (Some(child), Some(descriptor)) = (ordered_child(replica, cx), &replica.descriptor) else { return };
    let (hlc, catalog_version) = (replica.writes.next_hlc(cx.env.now_ms), cx.node.routes.catalog().version);
    if let Ok(place) = replica.group.propose(SplitEntry { child, hlc, epoch: descriptor.epoch, catalog_version }.encode()) {
        replica.split.pause = Pause::Proposed(since_ms);
        replica.writes.note_proposed(place);
        // Followers may apply the entry first, and elect a leader of the child.
        if !planted(Mistake::LeaseInSplit) {
            replica.close_lease(cx);
        }
    }
}

/// The split that an entry holds.
pub(in crate::host::shard) fn entry_of(committed: &Committed) -> Option<SplitEntry> {
    if let Payload::Normal(bytes) = &committed.payload { SplitEntry::decode(bytes) } else { None }
}

/// The parent and the child after an entry; none if a change of members has come first, and the entry has no effect.
pub(in crate::host::shard) fn halves<T>(
    replica: &Replica<T>,
    entry: SplitEntry,
    index: u64,
    term: u64,
) -> Option<(Descriptor, Descriptor)> {
    let SplitEntry { child, hlc, epoch, catalog_version } = entry;
    let descriptor = replica.descriptor.as_ref().filter(|descriptor| descriptor.epoch == epoch)?;
    descriptor.halves(LastSplit { child, point: SplitPoint { index, term, hlc }, catalog_version })
}

/// Whether the next entry to apply is a split whose child is not there yet. Asks for the child, once.
pub(in crate::host::shard) fn awaits_child<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, next: &Committed) -> bool {
    let Some(entry) = entry_of(next) else { return false };
    let (Some((_, descriptor)), Some(tablet)) = (halves(replica, entry, next.index, next.term), replica.tablet.clone()) else {
        return false;
    };
    if let Some((_, is_done)) = replica.split.child.filter(|(child, _)| *child == entry.child) {
        return !is_done;
    }
    // Files that a restore has not fetched cannot be linked.
    if replica.attachment().is_none() {
        replica.split.child = Some((entry.child, false));
        let applied = Applied { index: next.index, term: next.term, hlc: entry.hlc, ..replica.applied };
        let child = Child {
            parent: replica.shard,
            peer: replica.group.peer(),
            campaigns: replica.group.is_leader(),
            tablet,
            descriptor,
            applied,
            marks: replica.writes.marks.clone(),
        };
        cx.env.post.relay(entry.child, Task::CreateChild(Box::new(child)));
        // Followers learn at once that the entry is committed.
        replica.group.beat();
    }
    true
}

/// The child is durable, or could not be made. Going on without it might leave its keys nowhere.
pub(in crate::host::shard) fn on_child<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, child: ShardId, failure: Option<String>) {
    let has_split = replica.descriptor.as_ref().and_then(|descriptor| descriptor.split).is_some_and(|split| split.child == child);
    // A snapshot may have taken the replica past the entry.
    if replica.split.child != Some((child, false)) || has_split {
        return;
    }
    match failure {
        Some(reason) => replica.stop(cx, format!("cannot split: {reason}")),
        None => replica.split.child = Some((child, true)),
    }
    replica.apply_held(cx);
}

/// A split entry is applied, and nothing behind it. What waits was routed by the old slots, and is routed again.
pub(in crate::host::shard) fn on_applied<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, child: ShardId) {
    replica.end_reads_of_old_slots(cx);
    replica.refuse_queued(cx, NotDone::Busy);
    replica.writes.restart_trim();
    replica.restart_load(cx.env.now.monotonic_ms);
    replica.reopen_lease(cx);
    if let Pause::Proposed(since_ms) = std::mem::take(&mut replica.split.pause)
        && replica.unfinished_split(cx.node).is_some()
    {
        cx.env.note(HostEvent::ShardSplit { shard: replica.shard, child, paused_ms: cx.env.now.monotonic_ms - since_ms });
    }
    cx.env.post.announce_state();
    cx.touch(replica.shard);
}

/// What a replica has left to do on its own disk.
pub(in crate::host::shard) fn work_left<T>(replica: &Replica<T>, node: &NodeState) -> Option<SplitWork> {
    replica.unfinished_split(node)?;
    if replica.group.is_leader() && !replica.writes.is_trimmed() {
        return Some(SplitWork::Trimming);
    }
    let is_told = replica.split.disowned == Some((replica.generation, replica.slots()));
    (!is_told || replica.tablet.as_ref()?.has_disowned()).then_some(SplitWork::Compacting)
}

/// What a split would give to each half. A shard that cannot split has all in the first.
pub(in crate::host::shard) fn half_bytes<T>(replica: &Replica<T>) -> Option<[u64; 2]> {
    let tablet = replica.tablet.as_ref()?;
    let Some((lower, upper)) = replica.slots().halves() else { return Some([tablet.file_bytes(), 0]) };
    tablet.estimate_bytes(&|| [lower, upper].map(ranges_of))
}
