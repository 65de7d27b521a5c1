//! Opens the archive of a cluster, and holds what exists only from then on.

use super::{
    Archiver, checkpoint::Checkpoints, context::ArchiveContext, log::LogWanted, publish::Publication, retention::Retaining,
    rollback_check::Ends,
};
use std::{collections::BTreeMap, sync::Arc};
use strata_base::{
    ShardId,
    planted::{Mistake, planted},
};
use strata_engine::tier::{
    archive::{Archive, ArchiveSettings, Position},
    documents::{ClusterDocument, Document},
    layout::LifeId,
};
use strata_node_api::{Answer, ArchiveClaim, ClaimState, RefusalClass};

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

    /// Where the archive ended before new lives were registered; none while nobody has told.
    pub(super) ends: Option<Ends>,
    pub(super) wanted: Vec<LogWanted>,
    /// The HLC of the last entry that was read for the archive, by shard: Raft's own entries repeat their predecessor's.
    pub(super) read_to: BTreeMap<ShardId, Position>,
}

impl Open {
    /// Whether this process has checked that its object store holds the cluster's archive.
    pub(super) fn may_write(&self) -> bool {
        self.archive.may_write() || (planted(Mistake::GossipOpensStore) && self.is_registered)
    }

    /// Whether another node has seen this process in a cluster document that this process has not found in its own store.
    pub(super) fn is_registered_elsewhere(&self) -> bool {
        self.is_registered && !self.archive.has_found_life()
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
    /// Opens the archive, by order or because an earlier life was ordered to. Returns `cluster/0`, unless nothing has changed.
    pub(crate) fn open_archive<T>(
        &mut self,
        cx: &mut ArchiveContext<'_, T>,
        claim: ArchiveClaim,
    ) -> Result<Option<Arc<ClusterDocument>>, Answer> {
        let refused = |message: String| Err(Answer::Refused { class: RefusalClass::Invalid, message });
        let Some(membership) = &cx.node.identity.membership else {
            return refused("this store belongs to no cluster yet: order it to join first".to_owned());
        };

        if self.settings.read_only {
            return refused("this node is a scratch copy, and writes to no bucket".to_owned());
        }
        let first = match ClusterDocument::decode(claim.document.as_bytes()) {
            Ok(first) => Arc::new(first),
            Err(error) => return refused(format!("claim.document is no cluster document: {error}")),
        };
        if (&first.cluster, first.incarnation, first.number) != (&membership.cluster, membership.incarnation, 0) {
            return refused("claim.document is not cluster/0 of this cluster and incarnation: plan again".to_owned());
        }
        if self.open.as_ref().is_some_and(|open| open.claim == claim) {
            return Ok(None);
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
            // Another claim for the same document: the take-over begins anew, what was archived stays.
            Some(open) if open.claim.document == claim.document => {
                open.claim = claim;
                open.publication.begin_anew();
            }
            _ => {
                (self.state.first, self.state.refuses_writes, self.state.behind_until_ms) = (Some(first.clone()), false, None);
                self.open = Some(Open {
                    claim,
                    first: first.clone(),
                    archive: Archive::new(settings),
                    publication: Publication::default(),
                    checkpoints: Checkpoints::default(),
                    retaining: Retaining::default(),
                    is_registered: false,

                    ends: None,

                    wanted: Vec::new(),
                    read_to: BTreeMap::new(),
                });
                cx.shards.statuses().filter(|replica| replica.is_serving()).for_each(|replica| self.tell(replica.lead_event(&self.state)));
            }
        }
        Ok(Some(first))
    }

    pub(crate) fn open(&mut self) -> Option<&mut Open> {
        self.open.as_mut()
    }

    pub(super) fn may_write_objects(&self) -> bool {
        self.open.as_ref().is_some_and(Open::may_write)
    }
}
