//! Volumes that are behind the archive: they were rolled back to a snapshot, or another copy of them has gone on.
//!
//! ```text
//! first shard's leader ─► audit ─► where the archive ends ─► tells all nodes ─► each leader compares its log
//!                           │ a document that it did not agree on                      │ lacks that entry
//!                           └─► fenced, while that document is there                   └─► fenced and halted
//! ```
//!
//! Such a cluster runs, and what it archives would be a second history of the same shards: nothing could be restored from both. So the archive is
//! read before any new process may upload, and no log or checkpoint of a shard is uploaded before its leader found there what the archive ends with.
//! Where it is missing nothing is archived any more, on no node, and writes are refused: they would exist on these volumes alone, and the way out is a
//! restore.
//!
//! - Only a leader can tell, and only after a quorum confirmed that it leads: then its log has every entry that was ever committed.
//! - Clients are served while the archive is read, since a cluster whose store is away must serve. What is written in these seconds to volumes that
//!   turn out to be behind is lost with them.

use super::{
    Archiver,
    context::{ArchiveContext, ArchiveView},
};
use crate::{
    agreement::{AgreementKind, LogEntry},
    bridge::commands_of,
    host::{PeerMessage, shard::ReplicaStatus},
};
use std::collections::BTreeMap;
use strata_archive::{
    Cut,
    format::layout::Name,
    limits::BEAT_PERIOD_MS,
    write::log::{ArchiveEvent, Fence},
};
use strata_base::{ShardId, rfc3339};
use strata_node_api::{ClaimState, ObjectProblem};

/// Maximum time for which a cluster document waits for comparisons while the archive stands still, in milliseconds: a shard may lack a
/// quorum for good. A copy that runs writes a heartbeat in that time.
const COMPARISON_MILLIS_MAX: u64 = BEAT_PERIOD_MS * 3 / 2;

/// How long it waits for an objection from a shard without a local replica, in milliseconds: a round of its quorum, and gossip both ways.
const REMOTE_COMPARISON_MILLIS: u64 = 5_000;

/// At most this much of a pause between two tellings of the ends counts towards that wait, in milliseconds: about a period of gossip.
const TELLING_MILLIS_MAX: u64 = 250;

/// Where the archive ends, as far as this node was told.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ends {
    /// Grows whenever this node is told something new.
    pub(super) version: u64,
    /// The last archived entry that was found of each shard.
    pub(super) entries: BTreeMap<ShardId, Cut>,
    /// For how long the leaders of shards without a local replica could object to these entries, in milliseconds.
    unopposed_ms: u64,
    /// When they were last told, in monotonic milliseconds.
    told_ms: Option<u64>,
}

impl Archiver {
    /// Whether the volumes seem to continue the archive, which has stood still for `still_ms`. Each leader checks its own shard before it
    /// uploads. This only keeps an outdated copy from stopping the cluster that runs.
    pub(super) fn seems_current<T>(&self, cx: &ArchiveView<'_, T>, still_ms: u64) -> bool {
        let unopposed_ms = self.open.as_ref().and_then(|open| open.ends.as_ref()).map_or(0, |ends| ends.unopposed_ms);
        let is_current = |(shard, end): (ShardId, Cut)| match cx.shards.status(shard) {
            Some(replica) => self.holds(cx, replica, end) == Some(true),
            None => unopposed_ms >= REMOTE_COMPARISON_MILLIS || cx.node.is_dropped(shard),
        };
        still_ms >= COMPARISON_MILLIS_MAX || self.known_ends().all(is_current)
    }

    /// The ends are being told to all nodes, by this one or another. Every node counts that time, so that the wait for objections ends even
    /// where leaders change more often than it takes.
    pub(super) fn await_objections<T>(&mut self, cx: &ArchiveView<'_, T>) {
        let (now_ms, can_object) = (cx.env.now.monotonic_ms, !self.lacks_remote_leader(cx));
        if let Some(ends) = self.open().and_then(|open| open.ends.as_mut())
            && let Some(told_ms) = ends.told_ms.replace(now_ms)
            && can_object
        {
            ends.unopposed_ms += now_ms.saturating_sub(told_ms).min(TELLING_MILLIS_MAX);
        }
    }

    /// Whether a shard that only other nodes can compare has no leader to do so.
    fn lacks_remote_leader<T>(&self, cx: &ArchiveView<'_, T>) -> bool {
        let is_led = |shard| cx.node.routes.by_shard(shard).and_then(|route| route.leader).is_some_and(|store| cx.node.is_heard(store));
        self.known_ends().any(|(shard, _)| cx.shards.status(shard).is_none() && !cx.node.is_dropped(shard) && !is_led(shard))
    }

    /// The ends of the archive that no local replica has applied.
    pub(super) fn unproven_ends<T>(&self, cx: &ArchiveView<'_, T>) -> Vec<(ShardId, Cut)> {
        let is_unproven = |&(shard, end): &(ShardId, Cut)| match cx.shards.status(shard) {
            Some(replica) => replica.applied.index < end.index || self.holds(cx, replica, end) != Some(true),
            None => !cx.node.is_dropped(shard),
        };
        self.known_ends().filter(is_unproven).collect()
    }

    fn known_ends(&self) -> impl Iterator<Item = (ShardId, Cut)> {
        self.open.iter().flat_map(|open| &open.ends).flat_map(|ends| &ends.entries).map(|(shard, end)| (*shard, *end))
    }

    /// Has every leader on this node ask its quorum again, and returns the version that the answers will name.
    pub(super) fn renew_ends(&mut self) -> u64 {
        let Some(open) = self.open() else { return 0 };
        let ends = open.ends.get_or_insert_default();
        ends.version += 1;
        ends.version
    }

    /// This process was registered. Only a comparison with the latest end counts, since its predecessor could upload until then.
    pub(super) fn admit_compared(&mut self) {
        let version = self.ends_version();
        self.compared.retain(|_, compared| *compared == version);
        self.inbox.extend(self.compared.keys().map(|shard| ArchiveEvent::Compared { shard: *shard }));
    }

    /// The archive ends like this, says whoever read it.
    pub(crate) fn note_ends(&mut self, entries: BTreeMap<ShardId, Cut>) {
        let Some(open) = self.open() else { return };
        let version = open.ends.as_ref().map_or(0, |known| known.version);
        if open.ends.as_ref().is_none_or(|known| known.entries != entries) {
            open.ends = Some(Ends { version: version + 1, entries, ..Ends::default() });
        }
    }

    /// The version of what this node was told of the archive's end; 0 where it was told nothing.
    pub(super) fn ends_version(&self) -> u64 {
        let ends = self.open.as_ref().and_then(|open| open.ends.as_ref());
        ends.map_or(0, |ends| ends.version)
    }

    /// Compares the log of a shard with the archive's end. A quorum has confirmed that this node led in `term` when it knew this version of it.
    pub(super) fn compare_with_archive<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId, term: u64, version: u64) {
        let is_new = self.compared.get(&shard).copied().unwrap_or(0) < version;
        let Some(replica) = cx.shards.status(shard).filter(|replica| is_new && replica.serving_term() == Some(term)) else { return };
        let Some(open) = &mut self.open else { return };
        if cx.shards.first_shard_led() == Some(shard) {
            open.publication.confirm_lead(replica.agreed.get(&AgreementKind::Cluster).map_or(0, |agreed| agreed.number), version);
        }
        let Some(open) = self.open.as_ref().filter(|open| !open.publication.is_in_doubt()) else { return };
        let Some(ends) = open.ends.as_ref().filter(|ends| ends.version == version) else { return };
        match ends.entries.get(&shard).map_or(Some(true), |end| self.holds(&cx.view(), replica, *end)) {
            Some(true) => {
                self.compared.insert(shard, version);
                self.inbox.extend(open.is_registered.then_some(ArchiveEvent::Compared { shard }));
            }
            Some(false) => {
                let until_ms = last_write_ms(ends.entries.values());
                self.volumes_are_behind(cx, until_ms);
            }
            None => {}
        }
    }

    /// Whether a log holds an archived entry, or once did; `None` while that is not on disk or cannot be read.
    fn holds<T>(&self, cx: &ArchiveView<'_, T>, replica: &ReplicaStatus, end: Cut) -> Option<bool> {
        // A forced recovery has taken all that counts of an earlier history.
        if end.index <= replica.truncated || end.fork_epoch < replica.fork_epoch() {
            return Some(true);
        }
        // Only this process can have archived an entry of its own term. If it has uploaded nothing, a copy has held the same election.
        let is_of_twin = replica.serving_term() == Some(end.term) && self.open.as_ref().is_some_and(|open| !open.is_registered);
        if end.index > replica.last_index || is_of_twin {
            return Some(false);
        }
        if end.index > replica.persisted {
            return None;
        }
        let stored = cx.env.log.entries(replica.shard, end.index, end.index + 1, u64::MAX).ok()?;
        let entry = stored.first()?;
        // The clock tells two histories apart that began with the same election: a cluster that was stopped, copied, and started twice. What is written
        // after volumes went back is later than all that was archived before; and what is archived of an entry is never earlier than its own clock.
        let is_later = LogEntry::decode(commands_of(entry)).is_ok_and(|decoded| decoded.hlc() > end.hlc);
        Some(entry.term == end.term && !is_later)
    }

    /// The archive holds entries that these volumes lack, the last of them written at this moment. Every node is told.
    pub(crate) fn volumes_are_behind<T>(&mut self, cx: &mut ArchiveContext<'_, T>, archived_until_ms: u64) {
        if self.open.is_none() || self.state.is_behind() {
            return;
        }
        self.state.behind_until_ms = Some(archived_until_ms);
        cx.env.post.publish_state();
        self.tell(ArchiveEvent::Halt);
        self.withdraw_document(cx);
        let shards: Vec<ShardId> = cx.shards.statuses().map(|replica| replica.shard).collect();
        for shard in shards {
            self.abandon_checkpoint(cx, shard);
            self.end_job(cx, shard);
        }
    }

    /// What the other nodes are told of the archive's end: by the leader of the first shard, and by whoever found that the volumes are behind.
    pub(crate) fn archive_news(&self) -> Option<PeerMessage> {
        let open = self.open.as_ref()?;
        if let Some(archived_until_ms) = self.state.behind_until_ms {
            return Some(PeerMessage::VolumesBehind { archived_until_ms });
        }
        if let Some(fence) = open.own_fence().filter(|_| open.publication.claim_state() != ClaimState::Elsewhere) {
            return Some(PeerMessage::Fenced(fence));
        }
        let ends = open.ends.as_ref().filter(|_| open.publication.has_read_ends())?;
        Some(PeerMessage::ArchiveEnds { ends: ends.entries.iter().map(|(shard, end)| (*shard, *end)).collect() })
    }

    /// What reports say of a fence. It has no attempts while it is only remembered, or while a document is being withdrawn.
    pub(super) fn fence_problem(&self) -> Option<ObjectProblem> {
        let (open, fence) = (self.open.as_ref()?, self.state.memory.fence?);
        let class = match fence {
            Fence::TakenOver => "ForeignOwner",
            Fence::Superseded => "VolumesBehind",
        };
        let message = match (self.state.behind_until_ms.filter(|ms| *ms > 0), open.publication.superseded_document()) {
            (Some(until_ms), _) => format!("{fence}. The archive holds later writes, up to {}", rfc3339(until_ms)),
            (None, Some(number)) => {
                let key = self.settings.layout.key(Name::Cluster(open.first.incarnation, number));
                format!("{fence}. The last cluster document of these volumes is {key}")
            }
            (None, None) => fence.to_string(),
        };
        let is_found = self.state.is_behind() || open.own_fence().or(open.told_fence).is_some();
        Some(ObjectProblem {
            class: class.to_owned(),
            message,
            millis: 0,
            attempts: u64::from(is_found && !open.publication.is_withdrawing()),
        })
    }
}

fn last_write_ms<'a>(ends: impl Iterator<Item = &'a Cut>) -> u64 {
    ends.map(|end| end.hlc.millis()).max().unwrap_or_default()
}
