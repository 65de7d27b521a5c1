//! A survivor that has not applied a split which the lost majority may have applied.
//!
//! | where the split entry is | what happens |
//! | --- | --- |
//! | in its log, or in the bucket | it applies the entry, and the child is a survivor like any other |
//! | lost; no archive | it commits a split entry of its own |
//! | lost; the bucket does not name the child | it keeps all slots, and splits again once the catalog has another child |
//! | lost; the bucket names the child | it refuses, since the child's archive does not continue its state |
//!
//! An archived entry counts as lost if the survivor may have missed a change of members before it, since the archive has those as empty entries.

use crate::{
    agreement::{LogEntry, SplitEntry},
    bridge::{commands_of, is_change},
    descriptor::Descriptor,
    host::shard::{context::LoopContext, lifecycle::split, replica::Replica},
};
use bytes::Bytes;
use strata_archive::Entry;
use strata_base::{Epoch, FeatureLevel, SlotRange, TableId};
use strata_engine::log::StoredEntry;
use strata_raft_group::Place;

/// The entries of its log that it has not applied.
fn unapplied<T>(replica: &Replica<T>, cx: &LoopContext<'_, T>) -> Vec<StoredEntry> {
    let read = |index: u64| cx.env.log.entries(replica.shard, index, index + 1, u64::MAX).ok()?.pop();
    (replica.applied.index + 1..=replica.group.last_index()).map_while(read).collect()
}

/// Takes the effect from each archived split entry that a missed change of members may have voided. The parent would have gone on with all slots,
/// and a child made here would lack those writes. The entry goes into the log with an epoch that no shard has, so a restart decides the same.
pub(super) fn void_doubtful<T>(replica: &Replica<T>, cx: &LoopContext<'_, T>, entries: &mut [Entry]) {
    for nth in 0..entries.len() {
        let Some(split) = SplitEntry::decode(&entries[nth].payload) else { continue };
        let (index, term) = (entries[nth].index, entries[nth].term);
        if may_follow_pending_change(term, (0..index).rev().map_while(|index| read_earlier(replica, cx, entries, index))) {
            entries[nth].payload = SplitEntry { epoch: Epoch(0), ..split }.encode();
        }
    }
}

/// Whether a survivor's log must not be cut up to this entry: it may have adopted a change of members as an empty entry, and no write has followed.
/// So what is cut never puts a split in doubt.
pub(in crate::host::shard) fn needs_log<T>(replica: &Replica<T>, cx: &LoopContext<'_, T>, index: u64) -> bool {
    if !replica.descriptor.as_ref().is_some_and(|descriptor| descriptor.lacks_quorum_without(&cx.node.identity.banned)) {
        return false;
    }
    let mut earlier = (0..=index).rev().map_while(|index| read_earlier(replica, cx, &[], index)).peekable();
    earlier.peek().map(|(term, _)| *term).is_none_or(|term| may_follow_pending_change(term, earlier))
}

/// The term and the payload of an entry, from its own log if that has it. A known change of members has no payload, nor has the last cut entry.
fn read_earlier<T>(replica: &Replica<T>, cx: &LoopContext<'_, T>, archived: &[Entry], index: u64) -> Option<(u64, Option<Bytes>)> {
    let found = archived.binary_search_by_key(&index, |entry| entry.index).ok().map(|nth| &archived[nth]);
    if let Some(entry) = found.filter(|entry| !replica.group.holds(Place { index, term: entry.term })) {
        return Some((entry.term, Some(entry.payload.clone())));
    }
    let (truncated, truncated_term) = replica.group.truncated();
    if index <= truncated || index > replica.group.persisted_index() {
        return (index == truncated).then_some((truncated_term, None));
    }
    let entry = cx.env.log.entries(replica.shard, index, index + 1, u64::MAX).ok()?.pop()?;
    Some((entry.term, (!is_change(&entry)).then_some(entry.data)))
}

/// Whether the leader of a term may have proposed a split before it had applied a change of members that the survivor does not know. It had applied
/// its writes and the first entry of its term, so only an empty entry behind those can be that change. `earlier` goes back from the split.
fn may_follow_pending_change(term: u64, earlier: impl Iterator<Item = (u64, Option<Bytes>)>) -> bool {
    let mut is_next_empty = false;
    for (earlier_term, payload) in earlier {
        if earlier_term != term || is_next_empty {
            return earlier_term == term;
        }
        let Some(payload) = payload.filter(|payload| strata_kv::format::entry::Entry::hlc_of(payload).is_none()) else { return false };
        is_next_empty = payload.is_empty();
    }
    true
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

#[cfg(test)]
mod tests {
    use super::{
        super::{Stage, adopt},
        *,
    };
    use crate::{
        agreement::Comparison,
        host::{
            Effect, Event,
            testing::{drive, host_with_voters},
        },
    };
    use strata_base::{Hlc, ShardId, StoreId};

    /// Whether a survivor begins to make a child when the bucket has these entries of a new term, and then a split with the survivor's epoch.
    fn splits_after(payloads: &[&Bytes], batch_entries: usize) -> bool {
        let (mut host, mut makes_child) = (host_with_voters(3), false);
        let split = SplitEntry { child: ShardId(2), hlc: Hlc::ZERO, epoch: Epoch(1), catalog_version: 1 }.encode();
        let payloads: Vec<Bytes> = payloads.iter().copied().cloned().chain([split]).collect();
        for batch in payloads.chunks(batch_entries) {
            host.shards().with_replica(ShardId(1), |replica, cx| {
                let numbered = batch.iter().cloned().zip(replica.group.last_index() + 1..);
                replica.recovery.stage = Stage::Working;
                adopt(replica, cx, numbered.map(|(payload, index)| Entry { index, term: 90, hlc: Hlc::ZERO, payload }).collect());
            });
            for _ in 0..3 {
                drive(&mut host, 1_000, Event::Tick, |effect, _| makes_child |= matches!(effect, Effect::Make(_)));
            }
        }
        makes_child
    }

    #[test]
    fn an_archived_split_that_a_missed_change_of_members_may_have_voided_makes_no_child() {
        let (empty, other) = (Bytes::new(), Comparison { number: 1, hlc: Hlc::ZERO }.encode());
        let write = strata_kv::format::entry::Entry { origin: 0, hlc: Hlc::ZERO, effects: Vec::new() }.encode();
        for batch_entries in [1, 9] {
            assert!(splits_after(&[&empty], batch_entries), "every term begins with an empty entry");
            assert!(splits_after(&[&empty, &empty, &write, &other], batch_entries), "the leader had applied all before its write");
            assert!(!splits_after(&[&empty, &empty], batch_entries));
            assert!(!splits_after(&[&empty, &write, &empty, &other], batch_entries));
        }
    }

    #[test]
    fn a_survivor_keeps_the_log_that_may_hide_a_change_of_members_and_what_it_has_cut_leaves_no_doubt() {
        let (empty, other) = (Bytes::new(), Comparison { number: 1, hlc: Hlc::ZERO }.encode());
        let write = strata_kv::format::entry::Entry { origin: 0, hlc: Hlc::ZERO, effects: Vec::new() }.encode();
        let mut host = host_with_voters(3);
        std::sync::Arc::make_mut(&mut host.state_mut().identity).banned = [StoreId(2), StoreId(3)].into();
        for (payload, is_needed) in [(&empty, false), (&empty, true), (&other, true), (&write, false), (&other, false)] {
            host.shards().with_replica(ShardId(1), |replica, cx| {
                replica.recovery.stage = Stage::Working;
                adopt(
                    replica,
                    cx,
                    vec![Entry { index: replica.group.last_index() + 1, term: 90, hlc: Hlc::ZERO, payload: payload.clone() }],
                );
            });
            for _ in 0..3 {
                drive(&mut host, 1_000, Event::Tick, |_, _| {});
            }
            host.shards().with_replica(ShardId(1), |replica, cx| assert_eq!(needs_log(replica, cx, replica.applied.index), is_needed));
        }
        let split = SplitEntry { child: ShardId(2), hlc: Hlc::ZERO, epoch: Epoch(1), catalog_version: 1 }.encode();
        let mut entries = Vec::new();
        host.shards().with_replica(ShardId(1), |replica, cx| {
            assert!(replica.group.truncate(replica.applied.index));
            entries.push(Entry { index: replica.applied.index + 1, term: 90, hlc: Hlc::ZERO, payload: split.clone() });
            void_doubtful(replica, cx, &mut entries);
        });
        assert_eq!(entries[0].payload, split);
    }

    #[test]
    fn a_known_change_of_members_leaves_no_doubt_and_an_unreadable_log_does() {
        assert!(!may_follow_pending_change(6, std::iter::once((6, None))));
        assert!(may_follow_pending_change(6, std::iter::once((6, Some(Bytes::new())))));
    }
}
