//! Forced recovery: a replica whose quorum is banned goes on as the only member of its shard.
//!
//! ```text
//! order ─► silent: no Raft message, no election ─► commits what only the bucket has ─► commits its whole log and the recovery entry ─► elects itself
//! ```
//!
//! All of it goes through the Raft log. A crash before the last entry leaves a follower that knows more, and the order is given again.

mod missed_split;

pub(in crate::host::shard) use missed_split::needs_log;

use super::divergence;
use crate::{
    agreement::{Agreed, AgreementKind, RecoveryEntry},
    descriptor::{Applied, DESCRIPTOR_KEY},
    host::{
        HostEvent,
        event::refused,
        mail::message::Feed,
        node_state::NodeState,
        shard::{context::LoopContext, replica::Replica},
    },
    limits,
};
use bytes::Bytes;
use strata_archive::{
    Cut, Entry,
    read::tail::{Hole, Numbered},
};
use strata_base::{
    Epoch, Hlc, SlotRange, TableId,
    planted::{Mistake, planted},
};
use strata_engine::tablet::{TabletChange, TabletFamily};
use strata_node_api::{Answer, Catalog, Recovery, RefusalClass, Survivor};
use strata_raft_group::Place;

/// Where the archive of a shard ends, and its last documents.
pub(crate) struct ArchiveEnd {
    pub(crate) cut: Cut,
    pub(crate) slots: SlotRange,
    pub(crate) hole: Option<Hole>,
    pub(crate) checkpoint: Option<Numbered>,
    pub(crate) cluster: Option<Numbered>,
}

/// The recovery of one replica.
#[derive(Default)]
pub(crate) struct RecoveryState {
    stage: Stage,
    /// Why the last attempt has failed.
    failure: Option<String>,
    /// The last index before a hole in the archived log, if that is why.
    hole: Option<u64>,
    /// The hole that the last order accepts, likewise.
    accepted_hole: Option<u64>,
    /// Whether it has [another history](divergence) than its shard.
    pub(in crate::host::shard) is_diverged: bool,
    pub(super) removal: divergence::Removal,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    None,
    /// Since this monotonic time, in milliseconds.
    Silent(u64),
    /// The archiver reads the bucket, or the recovery entry waits to be applied.
    Working,
    Failed,
}

impl RecoveryState {
    /// Whether the replica keeps out of Raft. The other survivors must not learn what it has committed.
    pub(crate) fn is_silent(&self) -> bool {
        self.stage != Stage::None || self.is_diverged
    }
}

/// What a replica reports while its shard has no quorum but for banned stores.
pub(in crate::host::shard) fn survivor<T>(replica: &Replica<T>, node: &NodeState) -> Option<Survivor> {
    let (is_chosen, failure) = (replica.recovery.stage != Stage::None, replica.recovery.failure.clone());
    let is_lost = is_chosen || replica.descriptor.as_ref()?.lacks_quorum_without(&node.identity.banned);
    (is_lost && replica.failure().is_none()).then(|| Survivor {
        last_term: replica.group.last_term(),
        is_chosen,
        failure,
        hole: replica.recovery.hole,
    })
}

/// The order to go on alone.
pub(in crate::host::shard) fn order<T>(
    replica: &mut Replica<T>,
    cx: &LoopContext<'_, T>,
    shard_epoch: Epoch,
    accepted_hole: Option<u64>,
) -> Answer {
    let shard = replica.shard;
    if replica.descriptor.as_ref().is_none_or(|descriptor| descriptor.epoch != shard_epoch) {
        return refused(RefusalClass::Conflict, format!("shard {shard} is not at epoch {shard_epoch}: plan again"));
    }
    if survivor(replica, cx.node).is_none() {
        return refused(
            RefusalClass::Conflict,
            format!("shard {shard} has a quorum without the banned stores, or this replica has stopped"),
        );
    }
    if replica.group.is_leader() || !cx.node.knows_time() {
        return refused(RefusalClass::NotReady, format!("this node still leads shard {shard}, or has not heard the clocks of the others"));
    }
    replica.recovery.accepted_hole = accepted_hole;
    if matches!(replica.recovery.stage, Stage::None | Stage::Failed) {
        replica.recovery.stage = Stage::Silent(cx.env.now.monotonic_ms);
    }
    Answer::Accepted
}

/// By the tick: goes on once every lease of the lost members has ended.
pub(in crate::host::shard) fn tick<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    let Stage::Silent(since_ms) = replica.recovery.stage else { return };
    let is_archive_opening = !cx.node.identity.archive.is_null() && cx.archive.first.is_none();
    if is_archive_opening
        || cx.env.now.monotonic_ms < since_ms + limits::RECOVERY_SILENCE_MILLIS
        || replica.applied.index < replica.group.committed()
    {
        return;
    }
    if cx.archive.first.is_none() && missed_split::commit_next(replica, cx) {
        return;
    }
    replica.recovery.stage = Stage::Working;
    match replica.descriptor.as_ref().and_then(|descriptor| missed_split::check_ordered(descriptor, cx).err()) {
        Some(reason) => finish(replica, cx, Err(reason)),
        None if cx.archive.first.is_some() => cx.feed(Feed::Recover(replica.shard)),
        None => finish(replica, cx, Ok(None)),
    }
}

/// The next entries that the bucket has. They were committed, so they replace a tail that conflicts.
pub(in crate::host::shard) fn adopt<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, mut entries: Vec<Entry>) {
    if replica.recovery.is_diverged && entries.iter().any(|entry| entry.term > replica.applied.term) {
        replica.recovery.stage = Stage::Failed;
        let reason = "the bucket continues the history of the volumes that were rolled back: restore the cluster, or keep this replica's \
                      history by setting spec.archive.abandon with a new path and then restarting this node";
        return replica.stop(cx, reason.to_owned());
    }
    missed_split::void_doubtful(replica, cx, &mut entries);
    if replica.recovery.stage == Stage::Working
        && !replica.group.force_commit(entries.into_iter().map(|Entry { index, term, payload, .. }| (Place { index, term }, payload)))
    {
        replica.stop(cx, "its log cannot take the archived entries".to_owned());
    }
}

/// All archived entries are applied. Its own tail is kept, too, since the lost leader may have acknowledged it.
pub(in crate::host::shard) fn finish<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, end: Result<Option<ArchiveEnd>, String>) {
    if replica.recovery.stage != Stage::Working {
        return;
    }
    let place = Place { index: replica.group.last_index() + 1, term: replica.group.term() + limits::RECOVERY_JUMP };
    let hole = end.as_ref().ok().and_then(|end| end.as_ref()?.hole.clone());
    replica.recovery.hole = None;
    let entry = end.and_then(|end| recovery_entry(replica, cx, end));
    match entry.and_then(|entry| check_hole(replica, hole).map(|()| entry)) {
        Ok(entry) if replica.group.force_commit([(place, entry.encode())]) => {
            divergence::end(replica, cx);
            cx.env.note(HostEvent::ShardRecovered { shard: replica.shard, index: place.index - 1 })
        }
        Ok(_) => replica.stop(cx, "its log cannot take the entry of its recovery".to_owned()),
        Err(reason) => (replica.recovery.stage, replica.recovery.failure) = (Stage::Failed, Some(reason)),
    }
}

/// The fork cuts off what was archived behind a hole, for good. So the survivor's own log must have it, or a person must agree.
fn check_hole<T>(replica: &mut Replica<T>, hole: Option<Hole>) -> Result<(), String> {
    let Some(Hole { after, end, key }) = hole else { return Ok(()) };
    let is_bridged = end.is_some_and(|end| replica.group.holds(Place { index: end.index, term: end.term }));
    if is_bridged || replica.recovery.accepted_hole == Some(after) {
        return Ok(());
    }
    replica.recovery.hole = Some(after);
    let until = end.map(|end| format!(" up to {}", strata_base::rfc3339(end.hlc.millis()))).unwrap_or_default();
    let remedy = key.map(|key| format!(": put {key} back if you can")).unwrap_or_default();
    Err(format!("its archived log breaks off after entry {after}, so later writes{until} would be lost{remedy}"))
}

fn recovery_entry<T>(replica: &Replica<T>, cx: &LoopContext<'_, T>, end: Option<ArchiveEnd>) -> Result<RecoveryEntry, String> {
    let (catalog, descriptor) = (cx.node.routes.catalog(), replica.descriptor.as_ref().ok_or("the survivor has no data")?);
    let lacks = |end: &&ArchiveEnd| {
        !replica.group.holds(Place { index: end.cut.index, term: end.cut.term }) && !planted(Mistake::RecoveryWithoutTail)
    };
    if let Some(end) = end.as_ref().filter(lacks) {
        let (own, archived) = (replica.applied.index, end.cut.index);
        return Err(format!(
            "the bucket reaches entry {archived}, and its log does not connect to entry {own} of the survivor: delete its pod and its \
             claim to have the shard fetched, which loses the writes that only this volume has; or restore the cluster; \
             or set spec.archive.abandon to go on without the writes that only the bucket has"
        ));
    }
    missed_split::check_slots(replica, cx, end.as_ref().map(|end| end.slots))?;
    if catalog.recoveries.iter().any(|earlier| earlier.shard == replica.shard && earlier.shard_epoch > descriptor.epoch) {
        return Err("the survivor has missed an earlier recovery of its shard: restore the cluster".to_owned());
    }
    let is_first = descriptor.table == TableId::DEFAULT && descriptor.slots.contains(0);
    let text = |(number, bytes): &Numbered| (cx.shared.archive_epoch.qualify(*number), String::from_utf8_lossy(bytes).into_owned());
    Ok(RecoveryEntry {
        member: (replica.group.peer(), cx.node.identity.store),
        hlc: replica.applied.hlc.max(cx.shared.floors.of(replica.shard)).next(cx.env.now_ms),
        fork: end.as_ref().map(|end| (end.cut.index, end.cut.hlc)),
        checkpoint: end.as_ref().and_then(|end| end.checkpoint.as_ref()).map(text),
        cluster: end.as_ref().filter(|_| is_first).and_then(|end| end.cluster.as_ref()).map(text),
        catalog: is_first.then(|| Catalog::clone(catalog)),
    })
}

/// Adds what the recovery entry does to a batch. `last_write` is the HLC before it.
pub(in crate::host::shard) fn apply<T>(
    replica: &mut Replica<T>,
    entry: RecoveryEntry,
    applied: &Applied,
    last_write: Hlc,
    changes: &mut Vec<TabletChange>,
) -> Result<(), String> {
    let mut put = |key: &'static [u8], value| changes.push(TabletChange::Put(TabletFamily::System, Bytes::from_static(key), value));
    let descriptor =
        replica.descriptor.as_mut().filter(|_| entry.member.0 == replica.group.peer()).ok_or("another member has recovered the shard")?;
    (descriptor.stores, descriptor.epoch) = (vec![entry.member], Epoch(descriptor.epoch.0 + limits::RECOVERY_JUMP));
    descriptor.set_configuration(&replica.group.force_sole_voter().map_err(|error| format!("cannot go on alone: {error}"))?);
    descriptor.recoveries.push(Recovery { shard: replica.shard, shard_epoch: descriptor.epoch, last_write, fork: entry.fork });
    put(DESCRIPTOR_KEY, descriptor.encode());

    let own = replica.agreed.get(&AgreementKind::Catalog);
    let own_version = own.and_then(|agreed| serde_json::from_slice::<Catalog>(&agreed.document).ok()).map_or(0, |catalog| catalog.version);
    let catalog = entry.catalog.filter(|catalog| catalog.version >= own_version);
    let catalog = catalog
        .map(|catalog| (own.map_or(0, |agreed| agreed.number + 1), serde_json::to_string(&catalog).expect("a catalog is plain data")));
    for (kind, found) in
        [(AgreementKind::Checkpoint, entry.checkpoint), (AgreementKind::Cluster, entry.cluster), (AgreementKind::Catalog, catalog)]
    {
        if let Some((number, text)) = found.filter(|(number, _)| replica.agreed.get(&kind).is_none_or(|own| own.number <= *number)) {
            let agreed = Agreed { number, document: text.into() };
            put(kind.key(), agreed.encode());
            replica.agreed.insert(kind, agreed);
        }
    }
    (replica.last_write, replica.recovery) = (applied.index, RecoveryState::default());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::testing::host_with_voters;
    use strata_base::ShardId;

    fn end_with(slots: SlotRange) -> ArchiveEnd {
        ArchiveEnd { cut: Cut::default(), slots, hole: None, checkpoint: None, cluster: None }
    }

    #[test]
    fn a_survivor_does_not_go_on_with_slots_that_the_bucket_gives_to_a_child() {
        let (mut host, mut failure) = (host_with_voters(3), None);
        host.shards().with_replica(ShardId(1), |replica, cx| {
            replica.recovery.stage = Stage::Working;
            finish(replica, cx, Ok(Some(end_with(SlotRange::split_evenly(2)[0]))));
            failure = replica.recovery.failure.take();
        });
        assert!(failure.is_some_and(|failure| failure.contains("has missed a split")));
    }

    /// The hole that stops a survivor. `beyond` is how far the archive reaches past its log; none if a lost object hides that.
    fn reported_hole(beyond: Option<u64>, accepted_hole: Option<u64>) -> Option<u64> {
        let (mut host, mut reported) = (host_with_voters(3), None);
        host.shards().with_replica(ShardId(1), |replica, cx| {
            let last = replica.group.last_index();
            let hole = Hole { after: 3, end: beyond.map(|more| Cut { index: last + more, ..Cut::default() }), key: None };
            (replica.recovery.stage, replica.recovery.accepted_hole) = (Stage::Working, accepted_hole);
            finish(replica, cx, Ok(Some(ArchiveEnd { hole: Some(hole), ..end_with(SlotRange::ALL) })));
            reported = replica.recovery.hole;
            assert_eq!(replica.group.committed(), last + u64::from(reported.is_none()), "only a recovery commits an entry");
        });
        reported
    }

    #[test]
    fn a_hole_stops_a_survivor_unless_its_log_bridges_it_or_it_is_accepted() {
        assert_eq!(reported_hole(Some(0), None), None);
        for beyond in [Some(1), None] {
            assert_eq!([None, Some(2), Some(3)].map(|accepted| reported_hole(beyond, accepted)), [Some(3), Some(3), None]);
        }
    }
}
