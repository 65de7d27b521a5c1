//! Snapshots: a tablet's files instead of a log that is no longer there.

use crate::{
    agreement::{Agreed, AgreementKind},
    descriptor::{APPLIED_KEY, Applied, DESCRIPTOR_KEY, Descriptor},
    host::{
        Host, Outcome,
        event::Effect,
        event_log::HostEvent,
        shard::{
            open_tablet::{Made, Making},
            replica::{Installing, Replica},
        },
    },
};
use bytes::Bytes;
use std::{collections::BTreeMap, sync::Arc};
use strata_base::{
    PeerId, ShardId,
    planted::{Mistake, planted},
};
use strata_engine::{
    log::{LogState, ReplicaBatch},
    tablet::{Tablet, TabletFamily},
};
use strata_raft_group::{Ready, SnapshotInstall};

impl<T> Host<T> {
    /// A snapshot is here, whole. Its tablet says which entry it holds; the message may say an earlier one, since files are taken after it.
    pub(in crate::host) fn on_snapshot_arrived(
        &mut self,
        shard: ShardId,
        from: PeerId,
        to: PeerId,
        bytes: &Bytes,
        tablet: Arc<dyn Tablet>,
    ) {
        let Some(replica) = self.replicas.get_mut(&shard) else { return };
        if replica.group.peer() != to || replica.stopped.is_some() {
            return;
        }
        let Ok(State { applied, descriptor, .. }) = read_state(&tablet) else { return };
        if descriptor.store_of(from).is_none() {
            return;
        }
        // Raft may refuse it, and have taken another one in this very turn.
        if replica.group.receive_snapshot(bytes, (applied.index, applied.term), &descriptor.configuration()) {
            replica.arrived = Some(tablet);
        }
        self.touch(shard);
    }

    /// A transfer has ended. One that was begun before this replica led anew says nothing of the one that is under way.
    pub(in crate::host) fn on_snapshot_sent(&mut self, shard: ShardId, to: PeerId, begun_ms: u64, succeeded: bool) {
        let Some(replica) = self.replicas.get_mut(&shard).filter(|replica| replica.copies.is_newest(to, begun_ms)) else { return };
        replica.group.snapshot_sent(to, succeeded);
        let receiver = replica.descriptor.as_ref().and_then(|descriptor| descriptor.store_of(to));
        self.touch(shard);
        if let Some(store) = receiver.filter(|_| succeeded) {
            self.note(HostEvent::SnapshotSent { shard, store });
        }
    }

    /// Raft took the snapshot: its tablet is made, as the next generation. `ready` is what the group has to say besides, once it is there.
    pub(in crate::host) fn begin_install(&mut self, replica: &mut Replica<T>, install: SnapshotInstall, ready: Ready) {
        let Some(arrived) = replica.arrived.take() else {
            return self.stop(replica, "Raft took a snapshot that never arrived".to_owned());
        };
        let generation = 1 + replica.generation.max(self.generations_gone.get(&replica.shard).copied().unwrap_or(0));
        // The snapshot holds what waits to be applied.
        replica.held.clear();
        replica.installing = Some(Box::new(Installing { install, generation, ready }));
        self.effects.push(Effect::Make(Box::new(Making::received(replica.shard, generation, arrived))));
    }

    /// The tablet of a snapshot was made, unless its replica was removed meanwhile.
    pub(in crate::host) fn finish_install(&mut self, made: Made) {
        let Some(mut replica) = self.replicas.remove(&made.shard) else { return };
        let installing = replica.installing.take_if(|installing| installing.generation == made.generation);
        if let Some(installing) = installing.filter(|_| replica.stopped.is_none()) {
            match made.result {
                Ok(found) => {
                    self.install_snapshot(&mut replica, found, installing.generation, &installing.install);
                    self.finish_ready(&mut replica, installing.ready);
                }
                Err(error) => self.stop(&mut replica, error.to_string()),
            }
        }
        self.replicas.insert(made.shard, replica);
        self.touch(made.shard);
    }

    /// The record that names the new generation goes into the log, synced, together with the cut of everything before; until then a crash leaves the old
    /// generation in force.
    fn install_snapshot(
        &mut self,
        replica: &mut Replica<T>,
        (tablet, state): (Arc<dyn Tablet>, State),
        generation: u64,
        install: &SnapshotInstall,
    ) {
        let State { applied, descriptor, agreed } = state;
        assert_eq!((applied.index, applied.term), (install.index, install.term), "the snapshot's tablet holds what Raft was told");
        let closes = replica.tablet.replace(self.cached(replica.shard, tablet));
        replica.generation = generation;
        replica.applied = if planted(Mistake::SnapshotWithoutHlc) { Applied { hlc: replica.applied.hlc, ..applied } } else { applied };
        replica.flushed = applied.index;
        replica.is_flushing = false;
        replica.unflushed_bytes = 0;
        replica.hlc = replica.hlc.max(applied.hlc);
        replica.descriptor = Some(descriptor);
        replica.agreed = agreed;
        replica.last_write = applied.index;
        replica.correspondents.clear();
        replica.is_recorded = true;
        self.note(HostEvent::SnapshotInstalled { shard: replica.shard, term: install.term, index: install.index });
        let states = vec![(LogState::Replica, replica.record().encode())];
        let (drop_after, cut_before) = (Some(install.index), Some(install.index + 1));
        self.append(ReplicaBatch { shard: replica.shard, drop_after, cut_before, entries: Vec::new(), states }, true);
        let write = self.next_write();
        self.after_write.push((write, Effect::RetainTablet { shard: replica.shard, keep: Some(generation), closes }));
        self.end_covered(replica, install.index);
    }

    /// Entries that the snapshot covers: whether ours were among them nobody can say.
    fn end_covered(&mut self, replica: &mut Replica<T>, index: u64) {
        let later = replica.pending.split_off(&(index + 1));
        for pending in std::mem::replace(&mut replica.pending, later).into_values() {
            for (token, _) in pending.replies {
                self.done(token, Outcome::Unknown("a snapshot replaced the log that would tell"));
            }
        }
    }
}

/// What a tablet says of itself.
pub(in crate::host) struct State {
    pub(in crate::host) applied: Applied,
    pub(in crate::host) descriptor: Descriptor,
    pub(in crate::host) agreed: BTreeMap<AgreementKind, Agreed>,
}

/// Reads what a tablet says of itself.
pub(in crate::host) fn read_state(tablet: &Arc<dyn Tablet>) -> Result<State, strata_engine::EngineError> {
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
    Ok(State { applied, descriptor, agreed })
}
