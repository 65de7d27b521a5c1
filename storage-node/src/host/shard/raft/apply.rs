//! Applying committed entries: bytes into the tablet, in one batch with the applied index; then the replies.

use crate::{
    agreement::{Agreed, Agreement, Comparison, LogEntry},
    bridge::apply_effect,
    descriptor::{APPLIED_KEY, Applied, DESCRIPTOR_KEY},
    host::{Host, Outcome, archive::log::archived_entry, control::orders::ChangeContext, event_log::HostEvent, shard::replica::Replica},
    limits,
};
use bytes::Bytes;
use std::vec::IntoIter;
use strata_base::{
    Epoch,
    planted::{Mistake, planted},
};
use strata_engine::tablet::{TabletChange, TabletFamily};
use strata_kv::record::split_segment_key;
use strata_node_api::MemberChange;
use strata_raft_group::{Committed, Payload};

impl<T> Host<T> {
    /// Applies entries in order, or holds them while the tablet's disk is behind: the event loop would wait for it otherwise.
    pub(in crate::host) fn apply(&mut self, replica: &mut Replica<T>, committed: Vec<Committed>) {
        if replica.held.is_empty() && !replica.is_stalled() {
            self.apply_now(replica, committed);
        } else {
            replica.held.push_back(committed);
        }
    }

    /// By the tick: applies what was held, as much as a tick has time for.
    pub(in crate::host) fn apply_held(&mut self, replica: &mut Replica<T>) {
        replica.held_ticks = if replica.held.is_empty() { 0 } else { replica.held_ticks + 1 };
        let mut bytes = 0;
        while bytes < limits::HELD_BYTES_PER_TICK
            && !replica.is_stalled()
            && replica.stopped.is_none()
            && let Some(committed) = replica.held.pop_front()
        {
            bytes += committed.iter().map(Committed::bytes).sum::<usize>();
            self.apply_now(replica, committed);
        }
    }

    /// An entry that cannot be applied stops the replica; none is ever skipped.
    fn apply_now(&mut self, replica: &mut Replica<T>, committed: Vec<Committed>) {
        let mut committed = committed.into_iter();
        while committed.len() > 0 && replica.stopped.is_none() {
            self.apply_batch(replica, &mut committed);
        }
    }

    /// Applies entries in one batch, the first comparison being the last of them: what is compared is what the tablet holds right behind it.
    fn apply_batch(&mut self, replica: &mut Replica<T>, committed: &mut IntoIter<Committed>) {
        let mut changes = Vec::new();
        let mut applied = replica.applied;
        let epoch_before = replica.descriptor.as_ref().map(|descriptor| descriptor.epoch);
        let mut places = Vec::with_capacity(committed.len());
        let mut archived = Vec::new();
        let mut comparison = None;
        while comparison.is_none()
            && let Some(entry) = committed.next()
        {
            places.push((entry.index, entry.term));
            let for_archive = self.tier.is_some().then(|| archived_entry(&entry, applied.hlc));
            match apply_entry(replica, entry, &mut changes, &mut applied) {
                Ok(found) => comparison = found,
                Err(reason) => return self.stop(replica, reason),
            }
            archived.extend(for_archive.map(|entry| strata_engine::tier::Entry { hlc: applied.hlc, ..entry }));
        }
        if changes.iter().any(frees_space) {
            replica.shrinks_until_tick = self.tick + limits::FLUSH_TICKS_MAX;
        }
        changes.push(TabletChange::Put(TabletFamily::System, Bytes::from_static(APPLIED_KEY), applied.encode()));
        let Some(tablet) = &replica.tablet else { return self.stop(replica, "it has entries to apply and no tablet".to_owned()) };
        replica.prefetches.apply(&changes);
        replica.expiry.apply(&changes);
        replica.changes.apply(&changes);
        if let Err(error) = tablet.write(changes) {
            return self.stop(replica, error.to_string());
        }
        replica.applied = applied;
        self.note_members(replica, epoch_before);
        replica.tell_lease();
        replica.settle_follower_read();
        replica.group.applied(applied.index);
        if let Some(comparison) = comparison {
            self.begin_comparison(replica, comparison.number);
        }
        self.tell_committed(replica, archived);
        for (index, term) in places {
            self.resolve(replica, index, term);
        }
        for pending in replica.take_overtaken() {
            self.refuse_pending(pending);
        }
        let is_awaited = replica.staged.is_some() || replica.changes.is_asked();
        if is_awaited || (replica.must_drain && replica.pending.is_empty()) || replica.expiry.may_step(applied.index) {
            self.touch(replica.shard);
        }
    }

    /// An entry is applied: the commands it carries are done, those it overwrote are not.
    fn resolve(&mut self, replica: &mut Replica<T>, index: u64, term: u64) {
        let Some(pending) = replica.pending.remove(&index) else { return };
        if pending.term != term && !planted(Mistake::IndexWithoutTerm) {
            return self.refuse_pending(pending);
        }
        if replica.is_serving() {
            replica.overlay.applied(pending.round);
        }
        if !pending.told.is_empty() {
            self.tell_subscribers(replica.shard, pending.told);
        }
        for (token, reply) in pending.replies {
            self.done(token, Outcome::Reply(reply));
        }
    }

    /// The replica can go on no more. The others of its shard can.
    pub(in crate::host) fn stop(&mut self, replica: &mut Replica<T>, reason: String) {
        if replica.stopped.is_none() {
            self.note(HostEvent::ReplicaStopped { shard: replica.shard, reason: reason.clone() });
            replica.stopped = Some(reason);
        }
    }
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
    let Agreement { kind, number, document, .. } = agreement;
    let next = replica.agreed.get(&kind).map_or(0, |last| last.number + 1);
    if number == next {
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
            replica.unflushed_bytes += bytes.len() as u64;
            let entry = LogEntry::decode(bytes).map_err(|error| format!("cannot apply entry {index}: {error}"))?;
            applied.hlc = applied.hlc.max(entry.hlc());
            match entry {
                LogEntry::Commands(entry) => {
                    replica.last_write = index;
                    for effect in entry.effects {
                        apply_effect(effect, changes, &mut applied.counts);
                    }
                }
                LogEntry::Agreement(agreement) => agree(replica, agreement, changes),
                LogEntry::Comparison(comparison) => return Ok(Some(comparison)),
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
