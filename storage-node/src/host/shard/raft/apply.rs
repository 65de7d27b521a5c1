//! Applying committed entries: bytes into the tablet, in one batch with the applied index; then the replies.

use super::{membership::ChangeContext, memory, terms::TERMS_KEY};
use crate::{
    agreement::{Agreed, Agreement, AgreementKind, Comparison, LogEntry},
    bridge::apply_effect,
    descriptor::{APPLIED_KEY, Applied, DESCRIPTOR_KEY},
    host::{
        HostEvent,
        shard::{
            archive_feed::archived_entry,
            context::LoopContext,
            lifecycle::{damage, recovery, split},
            replica::{Lead, Replica},
        },
    },
    limits,
};
use bytes::Bytes;

use strata_base::Epoch;
use strata_engine::tablet::{TabletChange, TabletFamily};
use strata_kv::format::record::split_segment_key;
use strata_node_api::MemberChange;
use strata_raft_group::{Committed, Payload};

/// The key of a replica's backlog in the system family. Older builds neither read nor update it.
pub(super) const BACKLOG_KEY: &[u8] = b"backlog";

impl<T> Replica<T> {
    /// Applies entries in order, or holds them while the tablet's disk is behind: the event loop would wait for it otherwise.
    pub(crate) fn apply(&mut self, cx: &mut LoopContext<'_, T>, committed: Vec<Committed>) {
        if self.raft.held.is_empty() && !self.is_stalled() {
            self.apply_now(cx, committed);
        } else {
            cx.node.common.write_stalls.fetch_add(self.raft.held.is_empty().into(), std::sync::atomic::Ordering::Relaxed);
            self.raft.held_bytes += bytes_of(&committed);
            self.raft.held.push_back(committed);
        }
    }

    /// By the tick: applies what was held, as much as a tick has time for.
    pub(crate) fn apply_held(&mut self, cx: &mut LoopContext<'_, T>) {
        self.raft.held_ticks += 1;
        let mut bytes = 0;
        while bytes < limits::HELD_BYTES_PER_TICK
            && !self.is_stalled()
            && self.stopped.is_none()
            && let Some(committed) = self.raft.held.pop_front()
        {
            let size = bytes_of(&committed);
            self.raft.held_bytes -= size;
            bytes += size;
            if !self.apply_now(cx, committed) {
                break;
            }
        }
        // Full memtables stall a busy tablet again and again. That is no reason for another leader. A full replica may hold
        // nothing, since its entries stay in the log.
        if self.raft.held.is_empty() && !self.is_full(cx) {
            self.raft.held_ticks = 0;
        }
    }

    /// An entry that cannot be applied stops the replica; none is ever skipped. Returns false if the rest is held for the child of a split.
    fn apply_now(&mut self, cx: &mut LoopContext<'_, T>, committed: Vec<Committed>) -> bool {
        let mut committed = committed.into_iter();
        while let Some(next) = committed.as_slice().first().filter(|_| self.failure().is_none()) {
            if split::awaits_child(self, cx, next) {
                self.raft.held_bytes += bytes_of(committed.as_slice());
                self.raft.held.push_front(committed.collect());
                return false;
            }
            // A split is a batch of its own.
            let split = split::entry_of(next);
            let count = committed.as_slice().iter().take_while(|entry| split::entry_of(entry).is_none()).count().max(1);
            self.apply_batch(cx, committed.by_ref().take(count));
            split.into_iter().for_each(|entry| split::on_applied(self, cx, entry.child));
        }
        true
    }

    /// Applies entries in one batch, the first comparison being the last of them: what is compared is what the tablet holds right behind it.
    fn apply_batch(&mut self, cx: &mut LoopContext<'_, T>, mut committed: impl ExactSizeIterator<Item = Committed>) {
        let mut changes = Vec::new();
        let mut applied = self.applied;
        let epoch_before = self.descriptor.as_ref().map(|descriptor| descriptor.epoch);
        let mut places = Vec::with_capacity(committed.len());
        let mut archived = Vec::new();
        let mut comparison = None;
        let (agreements_before, backlog_before) = (self.agreements(), self.backlog);
        while comparison.is_none()
            && let Some(entry) = committed.next()
        {
            places.push((entry.index, entry.term));
            let for_archive = cx.env.settings.tier.is_some().then(|| archived_entry(&entry, applied.hlc));
            let first_change = changes.len();
            match apply_entry(self, entry, &mut changes, &mut applied) {
                Ok(found) => comparison = found,
                Err(reason) => return self.stop(cx, reason),
            }
            self.writes.changes.apply(&changes[first_change..]);
            archived.extend(for_archive.map(|entry| strata_archive::Entry { hlc: applied.hlc, ..entry }));
        }
        if changes.iter().any(frees_space) {
            self.raft.shrinks_until_tick = cx.env.tick + limits::FLUSH_TICKS_MAX;
        }
        let changes_shard = changes.iter().any(|change| matches!(change, TabletChange::Put(TabletFamily::System, ..)));
        changes.push(TabletChange::Put(TabletFamily::System, Bytes::from_static(APPLIED_KEY), applied.encode()));
        let terms = (applied.term != self.applied.term).then(|| self.terms.extended(self.applied.place(), &places));
        if let Some(terms) = &terms {
            changes.push(TabletChange::Put(TabletFamily::System, Bytes::from_static(TERMS_KEY), terms.encode(self.shard)));
        }
        if self.backlog.has_moved_from(&backlog_before) {
            changes.push(TabletChange::Put(TabletFamily::System, Bytes::from_static(BACKLOG_KEY), self.backlog.encode(self.shard)));
        }
        let Some(tablet) = &self.tablet else { return self.stop(cx, "it has entries to apply and no tablet".to_owned()) };
        self.writes.observe(&changes);
        self.warn_lease(applied.hlc);
        // Another leader's entries may belong to transactions whose holds this one has not seen.
        if self.lead != Lead::Serving(applied.term) {
            self.writes.holds.stripes().close();
        }
        if let Err(error) = tablet.write(changes) {
            // A repair delivers these entries again. But new members, slots and documents are in effect already, and cannot be taken back.
            return if changes_shard { self.stop(cx, error.to_string()) } else { damage::on_failed_write(self, cx, error.to_string()) };
        }
        self.applied = applied;
        if let Some(terms) = terms {
            self.terms = terms;
        }
        self.note_members(cx, epoch_before);
        if self.agreements() != agreements_before {
            cx.env.post.announce_state();
        }
        self.tell_lease();
        self.settle_follower_read();
        self.group.applied(applied.index);
        if let Some(comparison) = comparison {
            cx.begin_comparison(self, comparison.number);
        }
        cx.tell_committed(self, archived);
        self.answer_applied(cx, &places);
    }

    /// The replica can go on no more. The others of its shard can.
    pub(crate) fn stop(&mut self, cx: &mut LoopContext<'_, T>, reason: String) {
        if self.stopped.is_none() {
            cx.env.note(HostEvent::ReplicaStopped { shard: self.shard, reason: reason.clone() });
            self.stopped = Some(reason);
        }
    }

    /// Entries were applied. The leader tells where the members are others than before: it proposed the change, or went on with it.
    fn note_members(&self, cx: &mut LoopContext<'_, T>, epoch_before: Option<Epoch>) {
        let Some(descriptor) = self.descriptor.as_ref().filter(|descriptor| Some(descriptor.epoch) != epoch_before) else { return };
        if self.group.is_leader() && descriptor.split.is_none_or(|split| split.point.index != self.applied.index) {
            let (shard, term, members) = (self.shard, self.group.term(), descriptor.members());
            cx.env.note(HostEvent::MembersChanged { shard, term, members });
        }
    }

    /// Grows with each document that its shard agrees on.
    fn agreements(&self) -> u128 {
        self.agreed.values().map(|agreed| u128::from(agreed.number) + 1).sum()
    }

    /// Whether its tablet would keep a writer waiting, or takes no writes.
    fn is_stalled(&self) -> bool {
        self.damage.write_failure.is_some() || self.tablet.as_ref().is_some_and(|tablet| tablet.is_stalled())
    }

    /// Whether so much waits for the tablet's disk that no more is taken.
    pub(crate) fn is_full(&self, cx: &LoopContext<'_, T>) -> bool {
        self.raft.held_bytes > limits::HELD_BYTES_MAX
            || (memory::holds_too_much(self, cx) && (!self.raft.held.is_empty() || self.is_stalled()))
    }
}

fn bytes_of(entries: &[Committed]) -> usize {
    entries.iter().map(Committed::bytes).sum()
}

/// Whether a change of a few bytes may free many: values move to a segment, or a large collection or a database goes.
fn frees_space(change: &TabletChange) -> bool {
    match change {
        TabletChange::Put(TabletFamily::Meta, key, _) => split_segment_key(key).is_some(),
        other => matches!(other, TabletChange::DeleteRange(..)),
    }
}

/// A document counts if its number follows the last one.
fn agree<T>(replica: &mut Replica<T>, agreement: Agreement, changes: &mut Vec<TabletChange>) {
    if agreement.follows(replica.agreed.get(&agreement.kind)) {
        let Agreement { kind, number, document, .. } = agreement;
        if kind == AgreementKind::Checkpoint {
            replica.backlog.note_checkpoint(&document);
        }
        let agreed = Agreed { number, document };
        changes.push(TabletChange::Put(TabletFamily::System, Bytes::from_static(kind.key()), agreed.encode()));
        replica.agreed.insert(kind, agreed);
    }
}

/// Adds what an entry does to a batch; tells where it asks for a comparison.
fn apply_entry<T>(
    replica: &mut Replica<T>,
    committed: Committed,
    changes: &mut Vec<TabletChange>,
    applied: &mut Applied,
) -> Result<Option<Comparison>, String> {
    let Committed { index, term, payload } = committed;
    assert!(index > applied.index, "entries are applied once and in order: {index} after {}", applied.index);
    (applied.index, applied.term) = (index, term);
    match payload {
        Payload::Empty => {}
        Payload::Normal(bytes) => {
            let (entry_bytes, changes_before) = (bytes.len() as u64, changes.len());
            replica.raft.unflushed_bytes += entry_bytes;
            let entry = LogEntry::decode(bytes).map_err(|error| format!("cannot apply entry {index}: {error}"))?;
            let hlc_before = applied.hlc;
            applied.hlc = hlc_before.max(entry.hlc());
            match entry {
                LogEntry::Commands(entry) => {
                    replica.last_write = index;
                    for effect in entry.effects {
                        match effect {
                            strata_kv::Effect::Mark { id, reply } => replica.writes.marks.apply(id, &reply),
                            effect => apply_effect(effect, changes, &mut applied.counts),
                        }
                    }
                    replica.backlog.add(index, (changes.len() - changes_before) as u64, entry_bytes);
                }
                LogEntry::Agreement(agreement) => agree(replica, agreement, changes),
                LogEntry::Comparison(comparison) => return Ok(Some(comparison)),
                LogEntry::Recovery(entry) => recovery::apply(replica, *entry, applied, hlc_before, changes)?,
                LogEntry::Split(entry) => {
                    replica.last_write = index;
                    if let Some((parent, _)) = split::halves(replica, entry, index, term) {
                        changes.push(TabletChange::Put(TabletFamily::System, Bytes::from_static(DESCRIPTOR_KEY), parent.encode()));
                        replica.descriptor = Some(parent);
                    }
                }
            }
        }
        Payload::Change { context, change } => {
            replica.suspend_lease();
            let configuration = replica.group.apply_change(&change).map_err(|error| format!("cannot apply entry {index}: {error}"))?;
            let descriptor = replica.descriptor.as_mut().ok_or("a change of members reached a replica without a descriptor")?;
            for change in ChangeContext::decode(&context)?.changes {
                if let MemberChange::Put { member } = change {
                    descriptor.stores.retain(|(peer, _)| *peer != member.peer);
                    descriptor.stores.push((member.peer, member.store));
                }
            }
            descriptor.set_configuration(&configuration);
            descriptor.epoch = Epoch(descriptor.epoch.0 + 1);
            changes.push(TabletChange::Put(TabletFamily::System, Bytes::from_static(DESCRIPTOR_KEY), descriptor.encode()));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::{super::snapshot::read_state, *};
    use crate::host::testing::Leader;
    use strata_archive::restore::cost::Backlog;
    use strata_base::{Hlc, ShardId};

    impl crate::host::shard::ShardLoop<()> {
        pub(crate) fn backlog_mut(&mut self, shard: ShardId) -> &mut Backlog {
            &mut self.replicas.get_mut(&shard).expect("it is there").backlog
        }
    }

    fn replica(leader: &mut Leader) -> &mut Replica<()> {
        leader.host.first_loop_mut().replicas.get_mut(&ShardId(1)).expect("it is there")
    }

    #[test]
    fn the_backlog_is_kept_in_the_tablet_and_ends_with_a_checkpoint() {
        let mut leader = Leader::new();
        replica(&mut leader).backlog = Backlog::default();
        replica(&mut leader).backlog.add(6, 4_095, 1);
        assert_eq!(leader.run("SET key value").len(), 1);
        let replica = replica(&mut leader);
        let stored = read_state(replica.tablet.as_ref().expect("it has one")).expect("memory can be read").backlog;
        assert!(stored.has_moved_from(&Backlog::default()) && !stored.has_moved_from(&replica.backlog), "{stored:?}");

        let document = Bytes::from_static(include_bytes!("../../../../archive/testdata/format/v1/checkpoint.json"));
        agree(replica, Agreement { kind: AgreementKind::Checkpoint, number: 0, hlc: Hlc::ZERO, document }, &mut Vec::new());
        assert!(!replica.backlog.has_moved_from(&Backlog::default()));
    }
}
