//! Snapshots: a tablet's files instead of a log that is no longer there.

use super::{
    apply::BACKLOG_KEY,
    terms::{TERMS_KEY, TermHistory},
};
use crate::{
    agreement::{Agreed, AgreementKind},
    descriptor::{APPLIED_KEY, Applied, DESCRIPTOR_KEY, Descriptor},
    host::{
        Effect, HostEvent,
        shard::{
            ShardTurn,
            context::LoopContext,
            lifecycle::{damage, divergence, repair},
            open_tablet::{Made, Making},
            replica::Replica,
        },
    },
};
use bytes::Bytes;
use std::{collections::BTreeMap, sync::Arc};
use strata_archive::restore::cost::Backlog;
use strata_base::{
    PeerId, ShardId,
    planted::{Mistake, planted},
};
use strata_engine::{
    log::ReplicaBatch,
    tablet::{Tablet, TabletFamily},
};
use strata_raft_group::{Ready, SnapshotInstall};

/// A snapshot that Raft took, and whose tablet is being made.
pub(super) struct Installing {
    pub(super) install: SnapshotInstall,
    /// The generation that it becomes.
    pub(crate) generation: u64,
    /// What the group says besides, to be done behind it.
    pub(super) ready: Ready,
}

impl<T> ShardTurn<'_, T> {
    /// A snapshot is here, whole. Its tablet says which entry it holds; the message may say an earlier one, since files are taken after it.
    pub(crate) fn on_snapshot_arrived(&mut self, shard: ShardId, from: PeerId, to: PeerId, bytes: &Bytes, tablet: Arc<dyn Tablet>) {
        let Some(replica) = self.replicas.get_mut(&shard) else { return };
        if replica.group.peer() != to
            || replica.stopped.is_some()
            || replica.recovery.is_silent()
            || replica.repair.next_generation().is_some()
        {
            return;
        }
        let Ok(state) = read_state(&tablet) else { return };
        let State { applied, descriptor, .. } = &state;
        if descriptor.store_of(from).is_none_or(|store| !self.cx.node.may_replicate_with(store)) {
            return;
        }
        if let Some(index) = divergence::lost_by_snapshot(replica, &state) {
            divergence::begin(replica, &mut self.cx, index);
        } else if replica.group.receive_snapshot(bytes, (applied.index, applied.term), &descriptor.configuration()) {
            // Only now: Raft may refuse it, and have taken another one in this very turn.
            replica.raft.arrived = Some(tablet);
        } else {
            repair::on_snapshot(replica, &mut self.cx, tablet, &state);
        }
        self.cx.touch(shard);
    }

    /// A transfer has ended. One that was begun before this replica led anew says nothing of the one that is under way.
    pub(crate) fn on_snapshot_sent(&mut self, shard: ShardId, to: PeerId, begun_ms: u64, succeeded: bool, is_rejected: bool) {
        let Some(replica) = self.replicas.get_mut(&shard) else { return };
        if !repair::on_sent(replica, self.cx.env.tick, (to, begun_ms), succeeded, is_rejected)
            && replica.raft.copies.is_newest(to, begun_ms)
        {
            replica.group.snapshot_sent(to, succeeded);
        }
        let receiver = replica.descriptor.as_ref().and_then(|descriptor| descriptor.store_of(to));
        self.cx.touch(shard);
        if let Some(store) = receiver.filter(|_| succeeded) {
            self.cx.env.note(HostEvent::SnapshotSent { shard, store });
        }
    }

    /// The tablet of a snapshot was made, unless its replica was removed meanwhile.
    pub(in crate::host::shard) fn finish_install(&mut self, made: Made) {
        let Some(replica) = self.replicas.get_mut(&made.shard) else { return };
        if replica.repair.next_generation() == Some(made.generation) {
            return repair::on_opened(replica, &mut self.cx, made);
        }
        let installing = replica.raft.installing.take_if(|installing| installing.generation == made.generation);
        if let Some(installing) = installing.filter(|_| replica.stopped.is_none()) {
            match made.result {
                Ok(found) => {
                    replica.install_snapshot(&mut self.cx, found, installing.generation, &installing.install);
                    replica.finish_ready(&mut self.cx, installing.ready);
                }
                Err(error) => replica.stop(&mut self.cx, error.to_string()),
            }
        }
        self.cx.touch(made.shard);
    }

    pub(crate) fn on_snapshot_progress(&mut self, shard: ShardId, to: PeerId, done_bytes: u64, total_bytes: u64) {
        if let Some(replica) = self.replicas.get_mut(&shard) {
            replica.raft.copies.sent(to, done_bytes, total_bytes);
        }
    }
}

impl<T> Replica<T> {
    /// Raft took the snapshot: its tablet is made, as the next generation. `ready` is what the group has to say besides, once it is there.
    pub(super) fn begin_install(&mut self, cx: &mut LoopContext<'_, T>, install: SnapshotInstall, ready: Ready) {
        let Some(arrived) = self.raft.arrived.take() else {
            return self.stop(cx, "Raft took a snapshot that never arrived".to_owned());
        };
        let generation = 1 + self.generation.max(cx.shared.generations_gone.get(&self.shard).copied().unwrap_or(0));
        self.raft.forget_held();
        self.raft.installing = Some(Box::new(Installing { install, generation, ready }));
        cx.env.effects.push(Effect::Make(Box::new(Making::received(self.shard, generation, arrived))));
    }

    /// The snapshot replaces both the tablet and the log.
    fn install_snapshot(
        &mut self,
        cx: &mut LoopContext<'_, T>,
        opened: (Arc<dyn Tablet>, State),
        generation: u64,
        install: &SnapshotInstall,
    ) {
        let Applied { index, term, .. } = opened.1.applied;
        assert_eq!((index, term), (install.index, install.term), "the snapshot's tablet holds what Raft was told");
        let cut = ReplicaBatch { drop_after: Some(index), cut_before: Some(index + 1), ..ReplicaBatch::default() };
        self.replace_tablet(cx, opened, generation, cut);
    }

    /// The record that names the new generation goes into the log, synced, together with `cut`; until then a crash leaves the old generation in force.
    pub(in crate::host::shard) fn replace_tablet(
        &mut self,
        cx: &mut LoopContext<'_, T>,
        (tablet, state): (Arc<dyn Tablet>, State),
        generation: u64,
        cut: ReplicaBatch,
    ) {
        let State { applied, descriptor, agreed, terms, backlog } = state;
        let closes = self.tablet.replace(cx.cached(self.shard, tablet));
        self.generation = generation;
        self.applied = if planted(Mistake::SnapshotWithoutHlc) { Applied { hlc: self.applied.hlc, ..applied } } else { applied };
        self.raft.flushed = applied.index;
        self.raft.is_flushing = false;
        self.raft.unflushed_bytes = 0;
        self.writes.begin_after(applied.hlc);
        self.descriptor = Some(descriptor);
        self.agreed = agreed;
        self.terms = terms;
        self.backlog = backlog;
        self.last_write = applied.index;
        self.raft.correspondents.clear();
        self.raft.is_recorded = true;
        cx.env.note(HostEvent::SnapshotInstalled { shard: self.shard, term: applied.term, index: applied.index });
        let states = self.records(cx.shared.archive_epoch);
        cx.append(ReplicaBatch { shard: self.shard, states, ..cut }, true);

        cx.shared.appends.after_next(Effect::RetainTablet { shard: self.shard, keep: Some(generation), closes });
        self.give_up_pending(cx, applied.index, "a snapshot replaced the log that would tell");
        self.repair.forget_skipped();
        self.damage.write_failure = None;
        damage::watch_mark(self, cx);
    }

    /// The last generation of its tablet that has files, or may have some soon.
    pub(crate) fn last_generation(&self) -> u64 {
        self.raft.installing.as_ref().map(|installing| installing.generation).or(self.repair.next_generation()).unwrap_or(self.generation)
    }
}

/// What a tablet says of itself.
pub(crate) struct State {
    pub(crate) applied: Applied,
    pub(crate) descriptor: Descriptor,
    pub(crate) agreed: BTreeMap<AgreementKind, Agreed>,
    pub(crate) terms: TermHistory,
    pub(crate) backlog: Backlog,
}

/// Reads what a tablet says of itself.
pub(crate) fn read_state(tablet: &Arc<dyn Tablet>) -> Result<State, strata_engine::EngineError> {
    let damaged = |reason: &str| strata_engine::EngineError::Damaged { what: "a tablet".to_owned(), reason: reason.to_owned() };
    let applied = tablet.get(TabletFamily::System, APPLIED_KEY)?.ok_or_else(|| damaged("it has no applied state"))?;
    let applied = Applied::decode(&applied).ok_or_else(|| damaged("its applied state does not decode"))?;
    let descriptor = tablet.get(TabletFamily::System, DESCRIPTOR_KEY)?.ok_or_else(|| damaged("it has no descriptor"))?;
    let descriptor = Descriptor::decode(&descriptor).map_err(|reason| damaged(&reason))?;
    let mut agreed = BTreeMap::new();
    for kind in AgreementKind::ALL {
        if let Some(value) = tablet.get(TabletFamily::System, kind.key())? {
            agreed.insert(kind, Agreed::decode(value).ok_or_else(|| damaged("an agreed document does not decode"))?);
        }
    }
    let terms = TermHistory::decode(descriptor.shard, &tablet.get(TabletFamily::System, TERMS_KEY)?.unwrap_or_default());
    let backlog = tablet.get(TabletFamily::System, BACKLOG_KEY)?.and_then(|record| Backlog::decode(descriptor.shard, &record));
    Ok(State { applied, descriptor, agreed, terms, backlog: backlog.unwrap_or_default() })
}
