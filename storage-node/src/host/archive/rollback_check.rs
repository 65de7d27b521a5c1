//! Volumes that are behind the archive: rolled back to an older state, by a VolumeSnapshot or by a tool for backups.
//!
//! ```text
//! first shard's leader ─► is there a newer cluster document? ─► where does the archive end? ─► tells all nodes ─► each leader compares its log
//!                                     │ yes                                                                             │ lacks that entry
//!                                     └──────────────────────────────► VolumesBehind ◄──────────────────────────────────┘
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
//!
//! Not done here, and why: a minority of volumes that was rolled back is not noticed as long as the majority leads. Nothing committed is missing then,
//! but Raft does not allow for a member that forgot its votes.

use super::{
    Archiver,
    context::{ArchiveContext, ArchiveView},
    object_calls::Requester,
    publish::Stage,
};
use crate::{
    agreement::{Agreed, AgreementKind, LogEntry},
    bridge::commands_of,
    host::{PeerMessage, shard::ReplicaStatus},
};
use std::collections::BTreeMap;
use strata_base::{
    ShardId,
    planted::{Mistake, planted},
    rfc3339,
};
use strata_engine::tier::{
    Cut,
    archive::ArchiveEvent,
    documents::{ClusterDocument, Document},
    ends::{EndsEvent, EndsReader},
    layout::LifeId,
};
use strata_node_api::ObjectProblem;

/// Where the archive ends, as far as this node was told.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ends {
    /// Grows whenever this node is told something new.
    pub(super) version: u64,
    /// The last archived entry that was found of each shard.
    pub(super) entries: BTreeMap<ShardId, Cut>,
}

/// The check of the volumes before new lives are registered.
#[derive(Debug)]
pub(crate) struct VolumeCheck {
    /// The cluster document that the first shard agreed on last.
    number: u64,
    /// Whether the bucket holds documents behind that one.
    has_newer: bool,
    /// The lives that uploaded last, and the first log object that is kept of each.
    lives: BTreeMap<LifeId, u64>,
    reader: Option<(u64, EndsReader)>,
    is_passed: bool,
    /// Where there are newer documents: the last write of the archive, in milliseconds. It counts once a quorum has confirmed that this node still leads:
    /// a successor may have written them meanwhile.
    newer_until_ms: Option<u64>,
}

impl VolumeCheck {
    fn of(document: &ClusterDocument) -> VolumeCheck {
        let (number, lives) = (document.number, BTreeMap::new());
        let mut check = VolumeCheck { number, has_newer: false, lives, reader: None, is_passed: false, newer_until_ms: None };
        check.add_lives(document);
        check
    }

    fn add_lives(&mut self, document: &ClusterDocument) {
        self.lives.extend(document.lives.iter().map(|life| (life.life, document.first_log(life.life))));
    }
}

impl Archiver {
    /// Whether the archive is known to hold nothing that the first shard's volumes lack. If not, goes on to find out.
    pub(super) fn check_volumes<T>(&mut self, cx: &mut ArchiveContext<'_, T>, agreed: &Agreed) -> bool {
        let now_ms = cx.env.now.monotonic_ms;
        if planted(Mistake::VolumesTrusted) {
            self.note_ends(BTreeMap::new());
            return true;
        }
        let Some(open) = self.open() else { return false };
        let publication = &mut open.publication;
        let known = publication.check.as_ref().filter(|check| check.number == agreed.number);
        match known {
            Some(check) if check.is_passed => return true,
            Some(check) if check.newer_until_ms.is_some() => {}
            Some(check) if check.reader.is_some() => {
                let attempt = check.reader.as_ref().map_or(0, |(attempt, _)| *attempt);
                self.step_ends(cx, attempt, EndsEvent::Tick);
            }
            _ if publication.may_ask(now_ms) => {
                // What was agreed was a document when it was proposed.
                publication.check = ClusterDocument::decode(&agreed.document).ok().map(|document| VolumeCheck::of(&document));
                self.look_for_document(cx, agreed.number + 1);
            }
            _ => {}
        }
        false
    }

    fn look_for_document<T>(&mut self, cx: &mut ArchiveContext<'_, T>, number: u64) {
        if let Some(open) = self.open() {
            open.publication.stage = Stage::Newer(number);
            self.ask_document(cx, number, None);
        }
    }

    /// The bucket holds a cluster document that the first shard did not agree on.
    pub(super) fn found_newer<T>(&mut self, cx: &mut ArchiveContext<'_, T>, document: &ClusterDocument) {
        if let Some(open) = self.open() {
            let check = open.publication.check.get_or_insert_with(|| VolumeCheck::of(document));
            check.has_newer = true;
            check.add_lives(document);
        }
        self.look_for_document(cx, document.number + 1);
    }

    /// All cluster documents are known: goes on to where the last lives ended.
    pub(super) fn read_ends<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let attempt = self.next_attempt();
        let Some(open) = &mut self.open else { return };
        let Some(check) = &mut open.publication.check else { return };
        let (place, layout) = (self.settings.place.clone(), self.settings.layout.clone());
        check.reader = Some((attempt, EndsReader::new(place, layout, open.first.incarnation, check.lives.clone())));
        self.step_ends(cx, attempt, EndsEvent::Tick);
    }

    pub(super) fn step_ends<T>(&mut self, cx: &mut ArchiveContext<'_, T>, attempt: u64, event: EndsEvent) {
        let now_ms = cx.env.now.monotonic_ms;
        let Some(check) = self.open().and_then(|open| open.publication.check.as_mut()) else { return };
        let has_newer = check.has_newer;
        let Some((_, reader)) = check.reader.as_mut().filter(|(known, _)| *known == attempt) else { return };
        let calls = reader.step(now_ms, event);
        let (problem, ends) = (reader.problem().cloned(), reader.finished().cloned());
        if let Some(ends) = &ends {
            (check.reader, check.is_passed) = (None, !has_newer);
            check.newer_until_ms = has_newer.then(|| last_write_ms(ends.values()));
        }
        if let Some(open) = self.open() {
            open.publication.note_problem(now_ms, problem);
        }
        calls.into_iter().for_each(|call| self.call(cx, Requester::Ends(attempt), call));
        match ends {
            Some(entries) if has_newer => {
                // As something new in any case, so that a quorum is asked again.
                let Some(open) = self.open() else { return };
                let version = open.ends.as_ref().map_or(0, |known| known.version) + 1;
                open.ends = Some(Ends { version, entries });
            }
            Some(entries) => self.note_ends(entries),
            None => {}
        }
    }

    /// Up to when the archive reaches, where it has cluster documents that the first shard, led by this node, did not agree on.
    fn newer_until_ms<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId) -> Option<u64> {
        let first = cx.shards.first_shard_led().filter(|first| *first == shard)?;
        let number = cx.shards.status(first)?.agreed.get(&AgreementKind::Cluster)?.number;
        self.open()?.publication.check.as_ref().filter(|check| check.number == number)?.newer_until_ms
    }

    /// The archive ends like this, says whoever read it.
    pub(crate) fn note_ends(&mut self, entries: BTreeMap<ShardId, Cut>) {
        let Some(open) = self.open() else { return };
        let version = open.ends.as_ref().map_or(0, |known| known.version);
        if open.ends.as_ref().is_none_or(|known| known.entries != entries) {
            open.ends = Some(Ends { version: version + 1, entries });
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
        let newer_until_ms = self.newer_until_ms(cx, shard);
        let ends = self.open.as_ref().and_then(|open| open.ends.as_ref());
        let Some(ends) = ends.filter(|ends| ends.version == version) else { return };
        if let Some(until_ms) = newer_until_ms {
            return self.volumes_are_behind(cx, until_ms);
        }
        match ends.entries.get(&shard).map_or(Some(true), |end| self.holds(&cx.view(), replica, *end)) {
            Some(true) => {
                self.compared.insert(shard, version);
                self.tell(ArchiveEvent::Compared { shard });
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
        if end.index > replica.last_index {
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
        let ends = open.ends.as_ref().filter(|_| open.publication.lives.is_some())?;
        Some(PeerMessage::ArchiveEnds { ends: ends.entries.iter().map(|(shard, end)| (*shard, *end)).collect() })
    }
}

/// What reports say of it.
pub(crate) fn problem(archived_until_ms: u64) -> ObjectProblem {
    let until = if archived_until_ms > 0 { format!(", up to {}", rfc3339(archived_until_ms)) } else { String::new() };
    let message = format!(
        "the volumes were rolled back to an older state: the archive holds later writes{until}; writes are refused and nothing is archived until the \
         cluster is restored from its archive"
    );
    ObjectProblem { class: "VolumesBehind".to_owned(), message, millis: 0, attempts: 1 }
}

fn last_write_ms<'a>(ends: impl Iterator<Item = &'a Cut>) -> u64 {
    ends.map(|end| end.hlc.millis()).max().unwrap_or_default()
}
