//! Backfill: the files that an attach-first restore left in the bucket, fetched while their shards serve.
//!
//! ```text
//! a read meets an absent file ─► refused without effect, and repeated by its router
//!          └─► the tablet notes the file as wanted ─┐
//! no file is wanted ─► the next absent one ─────────┴─► GET in parts ─► checksum ─► into the tablet's folder
//! ```
//!
//! - The tablets know what is absent, also after a restart: backfill needs no order and keeps nothing on disk.
//! - A file that is missing or damaged holds up no other. It is reported, and tried again less and less often.
//! - Transfers share a link. Each that is given up for a timeout halves the bytes that later ones keep in flight.
//! - Checkpoints, snapshots, digests and walks of a replica wait until it has all its files.

use super::{
    Archiver,
    context::{ArchiveContext, ArchiveView},
    object_calls::Requester,
    restore::problem_of,
};
use crate::{
    bridge::{TabletReader, segment_rows},
    host::{
        Effect, FilesWork,
        command::{Meter, Metering, ReplyRoom},
        shard::{HoldCheck, ReplicaStatus, evaluate_read},
    },
    limits,
};
use std::{collections::BTreeMap, ops::ControlFlow, sync::Arc};
use strata_archive::{
    format::{
        documents::{FileDocument, ParentReference},
        layout::ObjectId,
    },
    restore::fetch::{Fetch, FetchEffect, FetchEvent},
    store::{ErrorClass, ObjectError},
};
use strata_base::{Hlc, ShardId};
use strata_engine::tablet::{Attachment, Supply, Tablet, TabletFamily};
use strata_kv::{Facts, connection::shared};
use strata_node_api::SourceNeed;

/// The backfill of a node.
#[derive(Default)]
pub(crate) struct Backfill {
    /// Files on their way, by attempt.
    transfers: BTreeMap<u64, Transfer>,
    /// Absent files whose last attempt failed.
    failures: BTreeMap<(ShardId, ObjectId), Failure>,
    /// From when on files are fetched that nobody wants, in monotonic milliseconds.
    background_from_ms: Option<u64>,
    /// Wanted files are taken from the shards in turn.
    last_shard: Option<ShardId>,
    /// Bounds the share of memory after a timeout. The window of a fetch knows of no other fetch, and ends with it.
    window_bytes: Option<u64>,
}

struct Transfer {
    shard: ShardId,
    file: FileDocument,
    is_wanted: bool,
    fetch: Fetch,
    /// When it last had no problem, in monotonic milliseconds.
    sound_ms: u64,
}

struct Failure {
    error: ObjectError,
    pause_ms: u64,
    retry_ms: u64,
}

impl Backfill {
    pub(super) fn memory_bytes(&self) -> u64 {
        self.transfers.values().map(|transfer| transfer.fetch.memory_bytes()).sum()
    }

    fn budget_bytes(&self, share_bytes: u64) -> u64 {
        self.window_bytes.unwrap_or(u64::MAX).min(share_bytes)
    }

    fn under_way(&self, is_wanted: bool) -> impl Iterator<Item = &Transfer> {
        self.transfers.values().filter(move |transfer| transfer.is_wanted == is_wanted)
    }

    fn has_room(&self, is_wanted: bool, share_bytes: u64) -> bool {
        let bytes: u64 = self.under_way(is_wanted).map(|transfer| transfer.file.size).sum();
        self.under_way(is_wanted).count() < limits::BACKFILL_FILES_MAX && bytes < limits::BACKFILL_BYTES.min(self.budget_bytes(share_bytes))
    }

    fn new_fetch(&self, source: &ParentReference, file: &FileDocument, part_bytes: u64, share_bytes: u64) -> Fetch {
        let budget_bytes = self.budget_bytes(share_bytes);
        Fetch::of_file(source, file, part_bytes.min(budget_bytes / 2)).within(budget_bytes)
    }

    /// The file to begin now, and whether a read wants it. Wanted files have a budget of their own, and no other begins while one is on its way.
    fn next<'a>(&self, attached: &[(ShardId, &'a Attachment)], share_bytes: u64, now_ms: u64) -> Option<(ShardId, &'a FileDocument, bool)> {
        let is_due = |shard: ShardId, file: &FileDocument| {
            self.transfers.values().all(|transfer| (transfer.shard, transfer.file.object) != (shard, file.object))
                && self.failures.get(&(shard, file.object)).is_none_or(|failure| failure.retry_ms <= now_ms)
        };
        let (served, others) = attached.split_at(attached.partition_point(|(shard, _)| Some(*shard) <= self.last_shard));
        let mut in_turn = others.iter().chain(served);
        let wanted = in_turn.find_map(|(shard, lacks)| Some((*shard, lacks.next_wanted(|file| is_due(*shard, file))?, true)));
        if wanted.is_some() {
            return wanted.filter(|_| self.has_room(true, share_bytes));
        }
        // A wanted file that the store keeps refusing must not stop all others.
        let is_awaited = self.under_way(true).any(|transfer| transfer.fetch.problem().is_none());
        if is_awaited || !self.has_room(false, share_bytes) || self.background_from_ms.is_none_or(|from_ms| now_ms < from_ms) {
            return None;
        }
        // Shard by shard, since each compacts and checkpoints again when it is complete.
        attached.iter().find_map(|(shard, lacks)| Some((*shard, lacks.next_absent(|file| is_due(*shard, file))?, false)))
    }

    fn finish(&mut self, attempt: u64) {
        let Some(Transfer { shard, file, .. }) = self.transfers.remove(&attempt) else { return };
        self.failures.remove(&(shard, file.object));
        // Slowly, since a window that is too large loses all its transfers.
        self.window_bytes = self.window_bytes.map(|bytes| bytes.saturating_add(file.size / 8));
    }

    fn fail(&mut self, attempt: u64, error: ObjectError, now_ms: u64) {
        let Some(Transfer { shard, file, .. }) = self.transfers.remove(&attempt) else { return };
        let doubled = self.failures.get(&(shard, file.object)).map_or(0, |failure| 2 * failure.pause_ms);
        let pause_ms = doubled.clamp(limits::BACKFILL_RETRY_MILLIS_MIN, limits::BACKFILL_RETRY_MILLIS_MAX);
        self.failures.insert((shard, file.object), Failure { error, pause_ms, retry_ms: now_ms + pause_ms });
    }

    /// Gives up the transfers that the store keeps refusing, since they take the room of others.
    fn fail_stuck(&mut self, share_bytes: u64, now_ms: u64) {
        let mut stuck = Vec::new();
        for (attempt, transfer) in &mut self.transfers {
            match transfer.fetch.problem() {
                None => transfer.sound_ms = now_ms,
                Some(error) if now_ms > transfer.sound_ms + limits::BACKFILL_STUCK_MILLIS => stuck.push((*attempt, error.clone())),
                Some(_) => {}
            }
        }
        for (attempt, error) in stuck {
            if error.class == ErrorClass::Timeout {
                self.window_bytes =
                    Some((self.budget_bytes(share_bytes).min(limits::BACKFILL_BYTES) / 2).max(limits::BACKFILL_WINDOW_BYTES_MIN));
            }
            self.fail(attempt, error, now_ms);
        }
    }

    fn problem(&self, shard: ShardId) -> Option<&ObjectError> {
        let failed = self.failures.iter().find(|((of, _), _)| *of == shard).map(|(_, failure)| &failure.error);
        failed.or_else(|| self.transfers.values().filter(|transfer| transfer.shard == shard).find_map(|transfer| transfer.fetch.problem()))
    }
}

impl Archiver {
    /// By the tick, and when a file has arrived: begins the transfers that are due, and gives time to all.
    pub(crate) fn run_backfill<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let (now_ms, has_space) = (cx.env.now.monotonic_ms, !cx.node.is_disk_full());
        let running = cx.shards.statuses().filter(|replica| !replica.is_stopped && replica.lacks_files);
        let tablets: Vec<(ShardId, Arc<dyn Tablet>)> = running.filter_map(|replica| Some((replica.shard, replica.tablet()?))).collect();
        let attached: Vec<(ShardId, &Attachment)> =
            tablets.iter().filter_map(|(shard, tablet)| Some((*shard, tablet.attachment()?))).collect();
        let attachment_of = |shard: ShardId| attached.iter().find(|(of, _)| *of == shard).map(|(_, attachment)| *attachment);
        // A replica may have been removed, or replaced by a snapshot.
        self.backfill.transfers.retain(|_, transfer| attachment_of(transfer.shard).is_some());
        self.backfill.failures.retain(|(shard, _), _| attachment_of(*shard).is_some());
        let share_bytes = self.shares.backfill_bytes;
        self.backfill.fail_stuck(share_bytes, now_ms);
        // A leader that empty members have elected commits nothing before they have its snapshot, so the restore would never be published.
        let may_owe_snapshot = cx.shards.statuses().any(|replica| replica.lacks_files && replica.is_leader && !replica.is_serving());
        let from_ms = self.backfill.background_from_ms.unwrap_or(now_ms + limits::BACKFILL_DELAY_MILLIS);
        self.backfill.background_from_ms = (cx.node.identity.is_published || may_owe_snapshot).then_some(from_ms);
        while has_space
            && let Some((shard, file, is_wanted)) = self.backfill.next(&attached, share_bytes, now_ms)
            && let Some(attachment) = attachment_of(shard)
        {
            let mut source = attachment.source().clone();
            source.place.store = endpoint_of(&source.place.store, &self.settings.place.store, self.settings.source_store.as_deref());
            let (attempt, fetch) = (self.next_attempt(), self.backfill.new_fetch(&source, file, self.settings.part_bytes, share_bytes));
            self.backfill.transfers.insert(attempt, Transfer { shard, file: file.clone(), is_wanted, fetch, sound_ms: now_ms });
            self.backfill.last_shard = Some(shard);
        }
        let attempts: Vec<u64> = self.backfill.transfers.keys().copied().collect();
        attempts.into_iter().for_each(|attempt| self.step_backfill(cx, attempt, FetchEvent::Tick));
    }

    pub(super) fn step_backfill<T>(&mut self, cx: &mut ArchiveContext<'_, T>, attempt: u64, event: FetchEvent) {
        let now_ms = cx.env.now.monotonic_ms;
        let Some(transfer) = self.backfill.transfers.get_mut(&attempt) else { return };
        let Some(tablet) = cx.shards.status(transfer.shard).and_then(ReplicaStatus::tablet) else { return };
        let name = transfer.file.name.clone();
        let work = |supply| Effect::Files(FilesWork::Supply { attempt, tablet: tablet.clone(), name: name.clone(), supply });
        for effect in transfer.fetch.step(now_ms, event) {
            match effect {
                FetchEffect::Call(call) => self.call(cx, Requester::Backfill(attempt), call),
                FetchEffect::WriteFile { offset, bytes, .. } => cx.env.effects.push(work(Supply::Part(offset, bytes))),
                FetchEffect::FinishFile { .. } => cx.env.effects.push(work(Supply::Finish)),
                FetchEffect::Failed { key, error } => {
                    let state = if error.is_not_found() { "missing" } else { "damaged" };
                    let error = ObjectError::new(error.class, format!("the object {key} is {state}"));
                    self.backfill.fail(attempt, error, now_ms);
                }
                // The fetch of one file has no shards.
                FetchEffect::FilesReady { .. } | FetchEffect::Apply { .. } | FetchEffect::ShardReady { .. } => {}
            }
        }
    }

    /// The part at `offset` is written; without an offset, the file is in its place.
    pub(super) fn on_supplied<T>(&mut self, cx: &mut ArchiveContext<'_, T>, attempt: u64, offset: Option<u64>, result: Result<(), String>) {
        let backfill = &mut self.backfill;
        let Some(object) = backfill.transfers.get(&attempt).map(|transfer| transfer.file.object) else { return };
        match (result, offset) {
            (Err(message), _) => backfill.fail(attempt, ObjectError::new(ErrorClass::Internal, message), cx.env.now.monotonic_ms),
            (Ok(()), Some(offset)) => self.step_backfill(cx, attempt, FetchEvent::Written { object, offset }),
            (Ok(()), None) => {
                backfill.finish(attempt);
                self.run_backfill(cx);
            }
        }
    }

    /// What a replica still needs the source of its restore for.
    pub(super) fn report_source_need<T>(&self, cx: &ArchiveView<'_, T>, replica: &ReplicaStatus) -> Option<SourceNeed> {
        let shard = replica.shard;
        if let Some(attachment) = replica.tablet().as_ref().and_then(|tablet| tablet.attachment()) {
            let problem = self.backfill.problem(shard).map(problem_of);
            return Some(SourceNeed::Files { absent_bytes: attachment.absent_bytes(), total_bytes: attachment.total_bytes(), problem });
        }
        self.open.as_ref().filter(|open| (open.may_have_source() || cx.node.is_seeded(shard)) && replica.is_serving())?;
        // A shard splits only after its first checkpoint, but either half may inherit cold values that could not be copied.
        if replica.last_split().is_none() && !self.has_checkpoint(cx, shard) {
            return Some(SourceNeed::Checkpoint);
        }
        let is_done =
            if cx.node.is_seeded(shard) { self.freezing.has_archived_adoption(replica) } else { self.freezing.has_adopted(shard) };
        (!is_done).then_some(SourceNeed::ColdValues)
    }
}

/// The absent files that a tablet needs before it serves. Its own state and its segment rows are read where nothing can be repeated, and until a node
/// has read the users of the cluster, it lets in whom its configuration allows. Waits for the disk.
pub fn required_files(tablet: &Arc<dyn Tablet>) -> Vec<String> {
    let Some(attachment) = tablet.attachment() else { return Vec::new() };
    // Only what these reads want matters here. Whoever needs the records meets any other failure again.
    let _ = tablet.scan(TabletFamily::System, &[], &[0xff], &mut |_, _| ControlFlow::Continue(()));
    let _ = segment_rows::file_of(tablet.as_ref());
    let (reader, room) = (TabletReader(tablet.clone()), ReplyRoom::default());
    let _ = evaluate_read(
        Meter::new(&reader, &room, Metering::Read),
        &shared::read_call(),
        (Hlc::ZERO, Facts::default()),
        None,
        HoldCheck::None,
    );
    attachment.wanted()
}

/// Where the files are that a restore found at `recorded`: in the second store, or in the node's own, which may have moved since.
fn endpoint_of(recorded: &str, own: &str, second: Option<&str>) -> String {
    second.filter(|second| second.trim_end_matches('/') == recorded.trim_end_matches('/')).unwrap_or(own).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use strata_archive::{
        Call, CallId, Place,
        format::layout::Layout,
        limits::PART_BYTES,
        store::{Range, Request, Response},
    };
    use strata_base::IncarnationId;

    const SHARE_BYTES: u64 = 256 << 20;

    /// A request on the link. It stays there when its transfer is given up.
    struct Get {
        attempt: u64,
        id: CallId,
        length: u64,
        received_bytes: u64,
        deadline_ms: u64,
    }

    /// Steps a transfer beside a disk that takes no time. Returns whether that has completed its file.
    fn step(backfill: &mut Backfill, link: &mut Vec<Get>, attempt: u64, event: FetchEvent, now_ms: u64) -> bool {
        let Some(transfer) = backfill.transfers.get_mut(&attempt) else { return false };
        let mut effects = transfer.fetch.step(now_ms, event);
        while let Some(effect) = effects.pop() {
            if let FetchEffect::WriteFile { object, offset, bytes } = effect {
                if transfer.fetch.progress().done_bytes + bytes.len() as u64 == transfer.file.size {
                    backfill.finish(attempt);
                    return true;
                }
                effects.extend(transfer.fetch.step(now_ms, FetchEvent::Written { object, offset }));
            } else if let FetchEffect::Call(Call { id, request: Request::Get { range: Range::From { length, .. }, .. }, .. }) = effect {
                link.push(Get { attempt, id, length, received_bytes: 0, deadline_ms: now_ms + 30_000 });
            }
        }
        false
    }

    /// The files that are still absent after an hour at 500 kB/s, if reads want files all the time and others are fetched beside them.
    fn absent_files(backfill: &mut Backfill, mut absent: usize, size: u64) -> usize {
        let source = ParentReference { place: Place::default(), path: Layout::new("path").expect("a path"), incarnation: IncarnationId(1) };
        let file = FileDocument { name: "1.sst".to_owned(), object: ObjectId(1), size, crc32: 0 };
        let (mut link, mut attempts) = (Vec::<Get>::new(), 0_u64);
        for now_ms in (0..3_600_000_u64).step_by(1_000) {
            backfill.fail_stuck(SHARE_BYTES, now_ms);
            for is_wanted in [false, true] {
                while backfill.transfers.len() < absent && backfill.has_room(is_wanted, SHARE_BYTES) {
                    attempts += 1;
                    let fetch = backfill.new_fetch(&source, &file, PART_BYTES, SHARE_BYTES);
                    backfill
                        .transfers
                        .insert(attempts, Transfer { shard: ShardId(1), file: file.clone(), is_wanted, fetch, sound_ms: now_ms });
                }
            }
            let mut events = Vec::from_iter(backfill.transfers.keys().map(|attempt| (*attempt, FetchEvent::Tick)));
            let bytes_each = 500_000 / link.len().max(1) as u64;
            link.iter_mut().for_each(|get| get.received_bytes += bytes_each);
            for get in link.extract_if(.., |get| get.received_bytes >= get.length || get.deadline_ms <= now_ms) {
                let answered = if get.received_bytes >= get.length {
                    Ok(Response::Bytes { bytes: Bytes::from(vec![0_u8; get.length as usize]), size })
                } else {
                    Err(ObjectError::new(ErrorClass::Timeout, "no answer within the deadline"))
                };
                events.push((get.attempt, FetchEvent::Answered { id: get.id, answered }));
            }
            for (attempt, event) in events {
                absent -= usize::from(step(backfill, &mut link, attempt, event, now_ms));
            }
        }
        absent
    }

    #[test]
    fn a_clone_of_another_store_fetches_from_there() {
        let endpoints = [Some("http://east/"), Some("http://north"), None].map(|second| endpoint_of("http://east", "http://west", second));
        assert_eq!(endpoints, ["http://east/", "http://west", "http://west"]);
    }

    #[test]
    fn large_files_arrive_over_a_slow_link() {
        for (files, size) in [(1, 64 << 20), (3, 32 << 20), (24, 3 << 20)] {
            assert_eq!(absent_files(&mut Backfill::default(), files, size), 0, "{files} files of {size} bytes");
        }
    }

    #[test]
    fn files_that_meet_their_deadline_keep_the_whole_share() {
        let mut backfill = Backfill::default();
        assert_eq!(absent_files(&mut backfill, 48, 300_000), 0);
        assert_eq!(backfill.budget_bytes(SHARE_BYTES), SHARE_BYTES);
    }
}
