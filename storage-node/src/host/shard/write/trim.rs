//! When a leader [trims](strata_kv::upkeep::trim) the keys outside its slots. Every new leader looks for some: a restore may bring them back.

use super::maintenance::Maintenance;
use crate::host::{
    Effect, FilesWork,
    shard::{context::LoopContext, lifecycle::damage, replica::Replica},
};
use strata_base::{
    FeatureLevel, SlotRange,
    planted::{Mistake, planted},
};
use strata_engine::tablet::{Access, DamageMark};
use strata_kv::upkeep::trim::ForeignKeys;

/// How far a leader is.
pub(super) enum Trim {
    /// The next count begins once this index is applied.
    After(u64),
    /// A worker counts the snapshot of this index.
    Counting(u64),
    Counted(Maintenance),
    Done,
}

/// Whether the keys outside the replica's slots must stay as they are: a restore would look for them here.
pub(super) fn keeps_foreign_keys<T>(replica: &Replica<T>, cx: &LoopContext<'_, T>) -> bool {
    replica.unpublished_split(cx.node).is_some_and(|split| split.child != replica.shard) && !planted(Mistake::TrimUnpublished)
}

/// By the tick: has a worker count the next keys.
pub(in crate::host::shard) fn begin_count<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    let (shard, slots, index) = (replica.shard, replica.slots(), replica.applied.index);
    let is_due = replica.is_serving() && matches!(replica.writes.trim, Trim::After(after) if after <= index);
    let may_have_some = cx.node.routes.catalog().feature_level >= FeatureLevel::SPLITS && slots.served() != SlotRange::ALL;
    if is_due
        && may_have_some
        && replica.attachment().is_none()
        && !keeps_foreign_keys(replica, cx)
        && let Some(Ok(moment)) = replica.tablet.clone().map(|tablet| tablet.moment(Access::Sequential))
    {
        replica.writes.trim = Trim::Counting(index);
        cx.env.effects.push(Effect::Files(FilesWork::CountForeign { shard, slots, index, moment }));
    }
}

/// The worker has counted.
pub(in crate::host::shard) fn on_counted<T>(
    replica: &mut Replica<T>,
    cx: &mut LoopContext<'_, T>,
    index: u64,
    result: Result<Option<ForeignKeys>, String>,
) {
    if matches!(replica.writes.trim, Trim::Counting(counted) if counted == index) {
        match result {
            Ok(foreign) => replica.writes.trim = foreign.map_or(Trim::Done, |foreign| Trim::Counted(Maintenance::Trim(foreign))),
            Err(reason) if DamageMark::is_shortage(&reason) => replica.writes.restart_trim(),
            Err(reason) => damage::note(replica, cx, format!("cannot count the keys outside its slots: {reason}")),
        }
        cx.touch(replica.shard);
    }
}

/// Proposes the removal of what was counted, if that is possible now.
pub(in crate::host::shard) fn propose_counted<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    if let Trim::Counted(step) = &replica.writes.trim
        && replica.run_maintenance(cx, &step.clone()).is_some()
    {
        replica.writes.trim = Trim::After(replica.writes.last_proposed());
    }
}
