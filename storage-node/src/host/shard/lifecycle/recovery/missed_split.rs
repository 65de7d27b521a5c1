//! A survivor that has not applied a split which the lost majority may have applied.
//!
//! | where the split entry is | what happens |
//! | --- | --- |
//! | in its log, or in the bucket | it applies the entry, and the child is a survivor like any other |
//! | lost; no archive | it commits a split entry of its own |
//! | lost; the bucket does not name the child | it keeps all slots, and splits again once the catalog has another child |
//! | lost; the bucket names the child | it refuses, since the child's archive does not continue its state |

use crate::{
    agreement::{LogEntry, SplitEntry},
    bridge::{commands_of, is_change},
    descriptor::Descriptor,
    host::shard::{context::LoopContext, lifecycle::split, replica::Replica},
};
use strata_base::{FeatureLevel, SlotRange, TableId};
use strata_engine::log::StoredEntry;
use strata_raft_group::Place;

/// The entries of its log that it has not applied.
fn unapplied<T>(replica: &Replica<T>, cx: &LoopContext<'_, T>) -> Vec<StoredEntry> {
    let read = |index: u64| cx.env.log.entries(replica.shard, index, index + 1, u64::MAX).ok()?.pop();
    (replica.applied.index + 1..=replica.group.last_index()).map_while(read).collect()
}

/// Without an archive: commits its log and the next split that it lacks, and returns whether there was one. The entry has no effect if the log
/// changes the epoch, so the caller asks again once all is applied.
pub(super) fn commit_next<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) -> bool {
    let (catalog, Some(descriptor)) = (cx.node.routes.catalog(), &replica.descriptor) else { return false };
    let Some(child) = catalog.missed_child(descriptor.table, replica.shard, descriptor.slots) else { return false };
    // Time and term stay old: both halves report the last write that they kept, and a replica of the real child must seem more recent.
    let entries = unapplied(replica, cx).into_iter().map(|entry| commands_of(&entry)).filter(|payload| !payload.is_empty());
    let last_hlc =
        entries.filter_map(|payload| LogEntry::decode(payload).ok()).fold(replica.applied.hlc, |hlc, entry| hlc.max(entry.hlc()));
    let entry = SplitEntry { child, hlc: last_hlc.next(0), epoch: descriptor.epoch, catalog_version: catalog.version };
    let place = Place { index: replica.group.last_index() + 1, term: replica.group.last_term() };
    if !replica.group.force_commit([(place, entry.encode())]) {
        replica.stop(cx, "its log cannot take the entry of a split that it has missed".to_owned());
    }
    true
}

/// Whether a half may go on before the catalog in effect has its split. The log of the first shard holds that catalog.
fn may_precede_catalog<T>(descriptor: &Descriptor, cx: &LoopContext<'_, T>) -> bool {
    cx.archive.first.is_none() || (descriptor.table == TableId::DEFAULT && descriptor.slots.contains(0))
}

/// Only the catalog gets a child into the cluster document, and has its archive forked.
pub(super) fn check_ordered<T>(descriptor: &Descriptor, cx: &LoopContext<'_, T>) -> Result<(), String> {
    let is_unknown = descriptor.split.is_some_and(|last| cx.node.routes.catalog().lacks_child(descriptor.table, last.child));
    if is_unknown && !may_precede_catalog(descriptor, cx) {
        return Err("the catalog lacks its last split: if that lasts after the first shard serves, restore the cluster".to_owned());
    }
    Ok(())
}

/// Refuses a survivor that would go on with slots of another shard. `archived` are its slots in the cluster document, which may be ahead of the
/// catalog.
pub(super) fn check_slots<T>(replica: &Replica<T>, cx: &LoopContext<'_, T>, archived: Option<SlotRange>) -> Result<(), String> {
    // A change of members voids the split entries behind it that have the present epoch.
    let mut tail = unapplied(replica, cx).into_iter().take_while(|entry| !is_change(entry));
    let halves = tail.find_map(|entry| split::halves(replica, SplitEntry::decode(&entry.data)?, entry.index, entry.term));
    let descriptor = halves.as_ref().map(|(parent, _)| parent).or(replica.descriptor.as_ref()).ok_or("the survivor has no data")?;
    check_ordered(descriptor, cx)?;

    let (catalog, slots) = (cx.node.routes.catalog(), descriptor.slots);
    let listed = catalog.serving_shards(descriptor.table).iter().find(|listed| listed.shard == replica.shard).map(|listed| listed.slots);
    if listed.into_iter().chain(archived).any(|known| known.last() < slots.last()) {
        return Err("the survivor has missed a split that no log can replay: delete its pod and its claim to have both halves fetched \
                    from the bucket, or restore the cluster"
            .to_owned());
    }
    if listed.is_some_and(|listed| listed != slots) && catalog.feature_level < FeatureLevel::RECOVERY_IN_SPLITS {
        return Err("the survivor is in the middle of a split: restore the cluster".to_owned());
    }
    Ok(())
}
