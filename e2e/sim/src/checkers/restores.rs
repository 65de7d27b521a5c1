//! Restores are exact: those that nodes make, and those that the checker makes of backups and of the moments around splits.

use super::{
    archive::attached_segments,
    replicas::{ReplicaChecker, Shown, shown},
};
use crate::{
    models::{
        bucket::{START, layout, newest_document, plan_from, without_retention},
        cluster::Cluster,
        dump::load,
    },
    runtime::Context,
    time::{EPOCH_MILLIS, MILLI},
    violation::{Check, Violation},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use strata_archive::{
    format::{
        documents::{Backup, Document},
        layout::Name,
        log_object::{self, LogPlace},
    },
    restore::{Plan, PlanError, ShardPlan, Target},
    store::MemoryObjects,
};
use strata_base::{Hlc, SLOT_COUNT, ShardId, TableId};
use strata_engine::tablet::{MemoryTabletStore, Tablet, TabletFamily, TabletStore};
use strata_node::{
    descriptor::{APPLIED_KEY, Applied},
    host::{FIRST_GENERATION, replay},
};
use strata_node_api::RecordedBackup;

/// How far the time of the shards may lag where it is sound, in milliseconds: the allowed skew, and the drift of the slowest clock.
const BEHIND_MILLIS_MAX: u64 = 1_000;

/// A tablet that reached its cut holds what a replica of the parent held there, if one was seen. Returns the time of the cut.
pub(crate) fn check_tablet(
    cx: &mut Context,
    cluster: &Cluster,
    replicas: &ReplicaChecker,
    shard: ShardId,
    tablet: &Arc<dyn Tablet>,
) -> Option<Hlc> {
    let origin = cluster.bucket.as_ref()?.first.shard(shard)?.origin?;
    let held = shown(tablet.as_ref()).map_err(|error| cx.fail(Check::Host.says(error.to_string()))).ok()?;
    let applied = tablet.get(TabletFamily::System, APPLIED_KEY).ok().flatten().and_then(|bytes| Applied::decode(&bytes));
    if let Some(Applied { index, .. }) = applied.filter(|applied| applied.index > origin.cut.index) {
        cx.fail(Check::Restore.says(format!("shard {shard} restored up to entry {index}, past its cut {}", origin.cut.index)));
        return None;
    }
    let before: Option<Shown> = replicas.shown_at(origin.shard, origin.cut.index);
    if before.is_some_and(|before| before != held) {
        let index = origin.cut.index;
        let sentence = format!("shard {shard} restored {held:?} at entry {index}, its parent {} held {before:?}", origin.shard);
        cx.fail(Check::Restore.says(sentence));
    }
    cx.counts.restored_tablets += u64::from(before.is_some());
    Some(origin.cut.hlc)
}

/// Each backup, given as its moment and its checkpoints, restores as if nothing had been trimmed.
pub(crate) fn check_backups(cx: &mut Context, cluster: &Cluster, kept: BTreeMap<u64, BTreeMap<ShardId, u64>>) -> Result<(), Violation> {
    let now_ms = cx.now() / MILLI;
    let Some(bucket) = &cluster.bucket else { return Ok(()) };
    let retention = newest_document(bucket.store.inner(), bucket.first.incarnation).and_then(|newest| newest.retention);
    let has_index = retention.is_some_and(|retention| retention.backup_index.is_some());
    for (until_ms, checkpoints) in kept {
        let whole = bucket.plan_from_all(now_ms, Target::Backup { checkpoints, ends: BTreeMap::new(), until_ms });
        // Where the archive dropped log, the moment was never there.
        if let Some(whole) = whole.ok().filter(|whole| whole.shards.iter().all(|shard| shard.gap.is_none())) {
            let judged = check_backup(bucket.store.inner(), now_ms, backup_at(until_ms).name, &whole);
            judged.map_err(|why| Check::Bucket.says(format!("the backup of {until_ms} ms cannot be restored: {why}")))?;
            if let Some(record) = record_with_ends(bucket.store.inner(), &whole, until_ms) {
                let judged = check_ends(cx, bucket.store.inner(), &record, &whole);
                judged.map_err(|why| Check::Bucket.says(format!("the backup of {until_ms} ms ends at {:?}, but {why}", record.ends)))?;
            }
            cx.counts.indexed_backups += u64::from(has_index);
        }
    }
    Ok(())
}

/// Each backup of the parent restores as if its successor had trimmed nothing. Nobody releases them.
pub(crate) fn check_earlier_backups(cx: &mut Context, cluster: &Cluster) -> Result<(), Violation> {
    let Some(bucket) = cluster.bucket.as_ref().filter(|_| cx.options.sweeps_earlier) else { return Ok(()) };
    let (store, now_ms) = (bucket.store.inner(), cx.now() / MILLI);
    let Some(parent) = bucket.first.parent.as_ref().and_then(|parent| newest_document(store, parent.incarnation)) else { return Ok(()) };
    let untrimmed = store.undeleted();
    for key in untrimmed.keys().iter().filter(|key| matches!(layout().parse(key), Ok(Name::Cluster(of, _)) if of != parent.incarnation)) {
        untrimmed.tamper(key, without_retention);
    }
    for backup in parent.backups() {
        let whole = plan_from(&untrimmed, now_ms, Target::Named(backup.name.clone()));
        if whole.as_ref().is_ok_and(|whole| whole.shards.iter().all(|shard| shard.gap.is_none())) {
            let trimmed = plan_from(store, now_ms, Target::Named(backup.name.clone()));
            check_trimmed(backup.time_ms, &trimmed, &whole)?;
            let restored = trimmed.iter().flat_map(|plan| &plan.shards).try_for_each(|shard| restore(store, shard).map(drop));
            restored.map_err(|why| Check::Bucket.says(format!("the parent's backup {} cannot be restored: {why}", backup.name)))?;
            cx.counts.earlier_backups += 1;
        }
    }
    Ok(())
}

/// Of another namespace than the simulated operators', which would release it.
pub(crate) fn backup_at(time_millis: u64) -> RecordedBackup {
    RecordedBackup { name: format!("at-{time_millis}"), time_millis, namespace_uid: "hand".to_owned() }
}

fn check_backup(store: &MemoryObjects, now_ms: u64, name: String, whole: &Plan) -> Result<(), Box<dyn std::error::Error>> {
    for target in [Target::Named(name), whole.cuts()] {
        let plan = plan_from(store, now_ms, target)?;
        if plan.origins() != whole.origins() {
            return Err(format!("it ends at {:?}, and would at {:?} if nothing had been removed", plan.origins(), whole.origins()).into());
        }
        plan.shards.iter().try_for_each(|shard| restore(store, shard).map(drop))?;
    }
    Ok(())
}

/// The record of a backup, unless it has no ends or only an index names it.
fn record_with_ends(store: &MemoryObjects, whole: &Plan, time_ms: u64) -> Option<Backup> {
    let newest = newest_document(store, whole.parent.incarnation)?;
    let mut record = newest.backups().iter().find(|backup| backup.time_ms == time_ms)?.clone();
    if let Some(object) = record.unread() {
        record = Backup::decode(&store.peek(&layout().key(Name::Backup(newest.incarnation, object)))?).ok()?;
    }
    (!record.ends.is_empty()).then_some(record)
}

/// The ends of a sound backup cause no gap, leave out no write, and show the loss of its log.
fn check_ends(cx: &Context, store: &MemoryObjects, record: &Backup, whole: &Plan) -> Result<(), Box<dyn std::error::Error>> {
    let (now_ms, undeleted, without_log) = (cx.now() / MILLI, store.undeleted(), store.fork());
    if let Some(torn) = plan_from(store, now_ms, record.into())?.shards.iter().find(|shard| shard.gap.is_some()) {
        return Err(format!("shard {} has the false gap {:?}", torn.shard, torn.gap).into());
    }
    for key in store.keys().iter().filter(|key| matches!(layout().parse(key), Ok(Name::Log(..)))) {
        without_log.tamper(key, |_| None);
    }
    let harmed = plan_from(&without_log, now_ms, record.into()).map(|plan| plan.shards).unwrap_or_default();
    for shard in &whole.shards {
        let (_, end) = *record.ends.get(&shard.shard).ok_or("a shard has no end")?;
        let last = last_write(&undeleted, shard)?;
        // A later leader with a slow clock may date new writes before the moment.
        if cx.options.time_is_sound && last > end {
            return Err(format!("entry {last} of shard {} belongs to it", shard.shard).into());
        }
        if harmed.iter().any(|short| short.shard == shard.shard && short.cut.index < last.min(end) && short.gap.is_none()) {
            return Err(format!("shard {} restores without its log, and has no gap", shard.shard).into());
        }
    }
    Ok(())
}

/// The index of the last replayed entry that has commands and advances the HLC; 0 if there is none.
fn last_write(store: &MemoryObjects, shard: &ShardPlan) -> Result<u64, Box<dyn std::error::Error>> {
    let (mut index, mut hlc) = (0, shard.base.as_ref().map_or(Hlc::ZERO, |(_, base)| base.at.hlc));
    for step in &shard.steps {
        for at in (step.place.object.seq..=step.last_seq).map(|seq| LogPlace { seq, ..step.place.object }) {
            let bytes = store.peek(&layout().key(Name::Log(at.incarnation, at.life, at.seq))).ok_or("a log object is gone")?;
            let (footer, runs) = log_object::decode(&bytes, at)?;
            for entry in footer.runs.iter().zip(runs).filter(|(run, _)| run.shard == step.run.shard).flat_map(|(_, entries)| entries) {
                // A document may advance it too: it repeats the last HLC that its leader has proposed, perhaps in vain and in an earlier term.
                let has_commands = strata_kv::format::entry::Entry::hlc_of(&entry.payload).is_some();
                if (step.from..=step.to).contains(&entry.index) && has_commands && entry.hlc > hlc {
                    (index, hlc) = (entry.index, entry.hlc);
                }
            }
        }
    }
    Ok(index)
}

/// Builds the tablet of a shard, and looks for each segment that it needs.
pub(crate) fn restore(store: &MemoryObjects, shard: &ShardPlan) -> Result<Arc<dyn Tablet>, Box<dyn std::error::Error>> {
    let read = |key: String| store.peek(&key).ok_or(format!("{key} is gone"));
    let tablet = MemoryTabletStore::default().create(shard.shard, FIRST_GENERATION)?;
    let mut applied = match shard.base.as_ref().map(|(at, checkpoint)| (at, &checkpoint.files[0])) {
        Some((at, file)) => load(tablet.as_ref(), read(layout().key(Name::File(at.incarnation, file.object, file.kind())))?)?,
        None => Applied { index: START.index, ..Applied::default() },
    };
    for step in &shard.steps {
        for at in (step.place.object.seq..=step.last_seq).map(|seq| LogPlace { seq, ..step.place.object }) {
            let (footer, runs) = log_object::decode(&read(layout().key(Name::Log(at.incarnation, at.life, at.seq)))?, at)?;
            let entries = footer.runs.iter().zip(runs).filter(|(run, _)| run.shard == step.run.shard).flat_map(|(_, entries)| entries);
            applied = replay(&tablet, applied, entries.filter(|entry| entry.index <= step.to).collect())?;
        }
    }
    for name in attached_segments(tablet.as_ref())? {
        read(layout().key(name))?;
    }
    Ok(tablet)
}

/// Restores the moments around each split, and the oldest one that retention must keep.
pub(crate) fn check_around_splits(cx: &Context, cluster: &Cluster, replicas: &ReplicaChecker) -> Result<(), Violation> {
    let Some(bucket) = cluster.bucket.as_ref().filter(|_| cx.options.splits.is_some()) else { return Ok(()) };
    let (store, now_ms) = (bucket.store.inner(), cx.now() / MILLI);
    let Some(newest) = newest_document(store, bucket.first.incarnation) else { return Ok(()) };
    let splits_ms = newest.shards.iter().filter(|shard| shard.split_from.is_some()).map(|child| child.start.hlc.millis());
    let moments_ms: BTreeSet<u64> = splits_ms.flat_map(|ms| [ms - 1, ms, ms + 700]).map(|ms| ms.max(newest.floor_ms())).collect();
    for moment_ms in moments_ms {
        let says =
            |why: String| Check::Restore.says(format!("a restore to {} ms, around a split: {why}", moment_ms.saturating_sub(EPOCH_MILLIS)));
        let plan = plan_from(store, now_ms, Target::Time(moment_ms));
        if newest.retention.is_some() {
            check_trimmed(moment_ms, &plan, &bucket.plan_from_all(now_ms, Target::Time(moment_ms)))?;
        }
        let plan = match plan {
            Err(PlanError::TooEarly { .. } | PlanError::OtherTables { .. } | PlanError::Unfinished { .. } | PlanError::Lineage(_)) => {
                continue;
            }
            plan => plan.map_err(|error| says(error.to_string()))?,
        };
        let shards = || plan.shards.iter().filter(|shard| shard.table == TableId::DEFAULT);
        if shards().map(|shard| shard.slots.served_count()).sum::<u32>() != u32::from(SLOT_COUNT) {
            return Err(says("its shards do not have each slot once".to_owned()));
        }
        for shard in shards().filter(|shard| shard.gap.is_none()) {
            let restored = restore(store, shard).and_then(|tablet| Ok(shown(&*tablet)?)).map_err(|why| says(why.to_string()))?;
            if replicas.shown_at(shard.shard, shard.cut.index).is_some_and(|held| held != restored) {
                return Err(says(format!("shard {} differs from its replicas at {:?}", shard.shard, shard.cut)));
            }
        }
    }
    Ok(())
}

/// No moment before the archive can be restored: the shards were not empty then.
pub(crate) fn check_before_archive(cx: &Context, cluster: &Cluster) -> Result<(), Violation> {
    let (Some(added_ms), Some(bucket)) = (cluster.archive.added_ms, &cluster.bucket) else { return Ok(()) };
    // The archive begins by the time of the shards.
    if !cx.options.time_is_sound {
        return Ok(());
    }
    match plan_from(bucket.store.inner(), cx.now() / MILLI, Target::Time(added_ms - BEHIND_MILLIS_MAX)) {
        Ok(plan) => Err(Check::Restore.says(format!("a moment before the archive was added is restored as {:?}", plan.origins()))),
        Err(_) => Ok(()),
    }
}

/// What was removed was not needed for this moment: it is restored as if all were there.
pub(crate) fn check_trimmed(target_ms: u64, trimmed: &Result<Plan, PlanError>, whole: &Result<Plan, PlanError>) -> Result<(), Violation> {
    let ends = |plan: &Result<Plan, PlanError>| plan.as_ref().map(Plan::origins).map_err(ToString::to_string);
    if whole.is_ok() && ends(trimmed) != ends(whole) {
        let sentence =
            format!("{target_ms} ms would be restored as {:?} if nothing had been removed, and is as {:?}", ends(whole), ends(trimmed));
        return Err(Check::Bucket.says(sentence));
    }
    Ok(())
}
