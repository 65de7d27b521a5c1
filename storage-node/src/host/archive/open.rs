//! Opens the archive of a cluster, and holds what exists only from then on.
//!
//! A claim with a higher [`ArchiveEpoch`] abandons the open archive:
//!
//! ```text
//! control stores the epoch ─► the archiver closes ─► each loop forgets its positions ─► the archiver opens the new one, as one that is added
//! ```

use super::{
    Archiver, checkpoint::Checkpoints, context::ArchiveContext, log::LogWanted, publish::Publication, retention::Retaining,
    rollback_check::Ends,
};
use crate::host::{Effect, HostEvent, archive_state::ArchiveState};
use std::{collections::BTreeMap, sync::Arc};
use strata_archive::{
    format::{documents::ClusterDocument, layout::LifeId},
    write::log::{Archive, ArchiveEvent, ArchiveMemory, ArchiveSettings, Fence, Position},
};
use strata_base::{
    ArchiveEpoch, ShardId,
    planted::{Mistake, planted},
};
use strata_node_api::{ArchiveClaim, ClaimState};

/// An archive that was opened by order.
pub(crate) struct Open {
    pub(super) claim: ArchiveClaim,
    /// `cluster/0`.
    pub(super) first: Arc<ClusterDocument>,
    pub(super) archive: Archive,
    pub(super) publication: Publication,
    pub(super) checkpoints: Checkpoints,
    pub(super) retaining: Retaining,
    pub(super) is_registered: bool,
    /// The fence that a leader of the first shard has found. It ends when one confirms the registration of this process.
    pub(super) told_fence: Option<Fence>,
    /// Likewise, the fence of the store's previous process.
    pub(super) remembered_fence: Option<Fence>,
    /// The fence that the log and INFO show.
    logged_fence: Option<Fence>,
    /// Where the archive ended before new lives were registered; none while nobody has told.
    pub(super) ends: Option<Ends>,
    pub(super) wanted: Vec<LogWanted>,
    /// The HLC of the last entry that was read for the archive, by shard: Raft's own entries repeat their predecessor's.
    pub(super) read_to: BTreeMap<ShardId, Position>,
}

/// The order for an archive that replaces an abandoned one.
pub(super) struct Successor {
    claim: ArchiveClaim,
    first: Arc<ClusterDocument>,
}

impl Open {
    /// Whether cold values may lie in the source of a restore. A new archive does not say whether its cluster was restored.
    pub(super) fn may_have_source(&self) -> bool {
        self.first.parent.is_some() || !self.first.archive_epoch().is_first()
    }

    /// Whether this process has checked that its object store holds the cluster's archive.
    pub(super) fn may_write(&self) -> bool {
        self.archive.may_write() || (planted(Mistake::GossipOpensStore) && self.is_registered)
    }

    /// The fence that this process finds in the bucket itself.
    pub(super) fn own_fence(&self) -> Option<Fence> {
        self.archive.fence().or(self.publication.fence)
    }

    /// Whether this node's own requests to the store fail.
    pub(super) fn is_failing(&self) -> bool {
        self.archive.problem().is_some()
    }

    /// How many log objects this process has uploaded.
    pub(super) fn log_objects(&self) -> u64 {
        self.archive.objects()
    }

    /// Whether this node has claimed the path, and may write below it.
    pub(super) fn holds_path(&self) -> bool {
        self.publication.claim_state() == ClaimState::Taken && self.may_write()
    }

    /// Whether OWNER, when it was read last, named another cluster or incarnation, or was absent.
    pub(super) fn has_lost_path(&self) -> bool {
        self.archive.has_lost_path()
    }
}

impl Archiver {
    /// Opens the archive, by order or because an earlier life was ordered to.
    pub(super) fn open_archive<T>(&mut self, cx: &mut ArchiveContext<'_, T>, claim: ArchiveClaim, first: Arc<ClusterDocument>) {
        if self.open.as_ref().is_some_and(|open| open.claim == claim) {
            return;
        }
        if first.archive_epoch() > self.state.memory.epoch || self.successor.is_some() {
            self.abandon_archive(cx, first.archive_epoch());
            self.successor = Some(Successor { claim, first });
            return;
        }

        let settings = ArchiveSettings {
            place: self.settings.place.clone(),
            layout: self.settings.layout.clone(),
            cluster: first.cluster.clone(),
            incarnation: first.incarnation,
            life: LifeId(cx.node.life),
            flush_interval_ms: self.settings.flush_interval_ms,
            local_log_bound_bytes: self.settings.local_log_bound_bytes,
            when_full: self.settings.when_full,
        };
        match &mut self.open {
            // Another claim for the same archive: the take-over begins anew, what was archived stays. An operator that has lost its state may
            // write another first document just before the real one is published. A process that forgot its uploads would take them for a twin's.
            Some(open) if open.claim.document == claim.document || (open.is_registered && open.first.incarnation == first.incarnation) => {
                open.claim = claim;
                open.publication.begin_anew();
                // The new claim may have to watch this cluster's own heartbeat.
                self.tell(ArchiveEvent::LeadsBeat(false));
            }
            _ => {
                (self.state.first, self.state.refuses_writes, self.state.behind_until_ms) = (Some(first.clone()), false, None);
                // What was queued for another archive would come before the leaders that are told below.
                self.inbox.clear();
                self.compared.clear();
                self.open = Some(Open {
                    claim,
                    first,
                    archive: Archive::new(settings).within(self.shares.log_bytes).after(self.state.memory.last_object),
                    publication: Publication::default(),
                    checkpoints: Checkpoints::default(),
                    retaining: Retaining::default(),
                    is_registered: false,
                    told_fence: None,
                    remembered_fence: self.state.memory.fence,
                    logged_fence: None,
                    ends: None,
                    wanted: Vec::new(),
                    read_to: BTreeMap::new(),
                });
                cx.shards.statuses().filter(|replica| replica.is_serving()).for_each(|replica| self.tell_lead(replica));
            }
        }
    }

    /// Forgets all about the open archive, also its fence. Loads, and reads of other archives, go on.
    fn abandon_archive<T>(&mut self, cx: &mut ArchiveContext<'_, T>, epoch: ArchiveEpoch) {
        let shards: Vec<ShardId> = cx.shards.statuses().map(|replica| replica.shard).collect();
        shards.into_iter().for_each(|shard| self.end_job(cx, shard));
        if self.open.take().is_some_and(|open| open.logged_fence.is_some()) {
            cx.env.effects.push(Effect::Log(HostEvent::FenceChanged(None)));
        }
        self.calls.abandon();
        self.send_waiting_calls(cx);
        (self.freezing, self.copy_check, self.hole_watch, self.lives, self.postponed) = Default::default();
        let ArchiveState { version, memory, restoring, .. } = std::mem::take(&mut self.state);
        self.state = ArchiveState { version, memory: memory.of(epoch), restoring, is_incomplete: true, ..ArchiveState::default() };
        cx.env.post.announce_state();
    }

    /// Runs after the mail, whose feed may be older than the statuses of the loops.
    pub(super) fn open_successor<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let epoch = self.state.memory.epoch;
        if let Some(next) = self.successor.take_if(|_| cx.shards.all().iter().all(|status| status.archive_epoch == epoch)) {
            self.open_archive(cx, next.claim, next.first);
            cx.env.post.announce_state();
        }
    }

    /// Tells the shard loops and control at once of a new fence, a new last upload, or an incomplete bucket.
    pub(super) fn update_memory<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let Some(open) = &mut self.open else { return };
        // It outlasts the leadership of this node.
        open.told_fence = open.publication.fence.or(open.told_fence);
        let fence = open.own_fence().or(self.state.is_behind().then_some(Fence::Superseded)).or(open.told_fence).or(open.remembered_fence);
        let (known, endpoint) = (self.state.memory, crc32fast::hash(self.settings.place.store.as_bytes()));
        let is_missing = open.archive.problem().is_some_and(|problem| problem.error.is_not_found())
            || open.publication.problem(cx.env.now.monotonic_ms).is_some_and(|problem| problem.class == "ArchiveMissing");
        if is_missing {
            // Earlier checks may have read another bucket.
            self.copy_check = None;
        }
        let is_copy = known.is_copy || is_missing || known.endpoint.is_some_and(|last| last != endpoint);
        let memory =
            ArchiveMemory { last_object: open.archive.last_object(), fence, endpoint: Some(endpoint), is_copy, epoch: known.epoch };
        let restorable = self.copy_check.as_ref().map(|(_, check)| check.restorable().clone()).unwrap_or_default();
        if std::mem::replace(&mut open.logged_fence, fence) != fence {
            cx.env.effects.push(Effect::Log(HostEvent::FenceChanged(fence)));
        }
        let news = (memory, open.archive.is_incomplete());
        if (self.state.memory, self.state.is_incomplete) != news || self.state.restorable != restorable {
            self.state.restorable = restorable;
            (self.state.memory, self.state.is_incomplete) = news;
            cx.env.post.announce_state();
        }
    }

    pub(crate) fn open(&mut self) -> Option<&mut Open> {
        self.open.as_mut()
    }

    pub(super) fn may_write_objects(&self) -> bool {
        self.open.as_ref().is_some_and(Open::may_write)
    }
}
