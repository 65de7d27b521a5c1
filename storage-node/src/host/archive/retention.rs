//! What nobody can restore any more leaves the bucket.
//!
//! ```text
//! order: a floor ─► review ─► the next cluster document says what is kept ─► it reads back ─► sweep
//!                                          └─► all nodes hear of the floor ─► leaders remove segments (freeze.rs)
//! ```
//!
//! The leader of the first shard does it, while the path is its cluster's. Where it changes, the next one begins anew, with what was agreed.

mod backups;
mod earlier;
mod index;
mod obstacles;
mod overlap;
#[cfg(test)]
mod tests;

use super::{Archiver, context::ArchiveContext, object_calls::Requester};
use crate::host::event::refused;
use backups::BackupOrders;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use strata_archive::{
    TaskEvent,
    format::documents::{ClusterDocument, ParentReference, Retention},
    retention::{EarlierTrim, Horizon, IndexRead, Review, Subject, Sweep},
    store::ObjectError,
};
use strata_base::{IncarnationId, ShardId};
use strata_node_api::{Answer, Catalog, OrderKind, RefusalClass};

/// How far a node is with what is not needed any more.
#[derive(Default)]
pub(crate) struct Retaining {
    /// The earliest moment that must stay restorable, as ordered last, in milliseconds since the Unix epoch.
    wanted_ms: u64,
    /// The archive is trimmed when this much can go, in milliseconds.
    step_ms: u64,
    /// The first checkpoint of each shard that a backup needs which is not recorded.
    pinned: BTreeMap<ShardId, u64>,
    /// What can be restored, as agreed and published, as far as this node was told.
    pub(super) horizon: Horizon,
    /// The last cluster document that read back while this node led, with the backups of its index.
    published: Option<Arc<ClusterDocument>>,
    /// The number of the last cluster document for whose agreement the log was flushed.
    flushed: Option<u64>,
    /// Whether the published document names a process of each node.
    pub(super) are_all_registered: bool,
    backups: BackupOrders,
    earlier: earlier::Earlier,
    work: Option<(u64, Work)>,
    /// What a review found; the next cluster document says it.
    found: Option<Retention>,
    /// The floor of the document that was reviewed. After another review's result, this one's could name objects that are gone.
    reviewed_ms: u64,
    /// That document, with the ended tables that it leaves out.
    reviewed: Option<ClusterDocument>,
    /// The pins that the review began with.
    reviewed_pins: BTreeMap<ShardId, u64>,
    /// What was swept by last.
    swept: Option<Retention>,
    /// Whether a review was due when the last sweep began. A backup may expire during each sweep, so the review waits for no second one.
    has_review_waited: bool,
    /// What the last sweep that came to its end was by. The next one starts there. A new leader has none, and so finds what others missed.
    cleared: Option<Retention>,
    /// Why the last sweep was given up; none where it came to its end.
    failure: Option<ObjectError>,
    obstacles: obstacles::Obstacles,
    /// Objects that this process removed.
    removed: u64,
}

#[derive(Debug)]
enum Work {
    Index(Box<IndexRead>),
    Review(Box<Review>),
    Sweep(Box<Sweep>, Retention),
    Earlier(Box<EarlierTrim>),
}

impl Work {
    fn problem(&self) -> Option<&ObjectError> {
        match self {
            Work::Index(read) => read.problem(),
            Work::Review(review) => review.problem(),
            Work::Sweep(sweep, _) => sweep.problem(),
            Work::Earlier(trim) => trim.problem(),
        }
    }
}

impl Retaining {
    /// What the next cluster document says is kept, after one that says `last`. Both are [expanded](Retention::is_expanded).
    fn next(&self, last: Option<&Retention>) -> Option<Retention> {
        let kept = self.earlier.apply(self.backups.apply(last.cloned().unwrap_or_default()));
        let found = self.found.as_ref().filter(|_| self.reviewed_ms == kept.floor_ms);
        let next = found.and_then(|found| kept.after_review(found)).unwrap_or(kept);
        (last.is_some() || next != Retention::default()).then_some(next)
    }

    /// Ended tables leave the document while nothing trims the archive, and return with the first floor, which decides on them.
    pub(super) fn describe_ended(&self, last: &ClusterDocument, next: &mut ClusterDocument) {
        if let Some(reviewed) = self.reviewed.as_ref().filter(|_| next.floor_ms() > last.floor_ms()) {
            next.include_ended(reviewed);
        } else if self.wanted_ms == 0 && self.published.as_ref().is_some_and(|published| published.number == last.number) {
            next.omit_ended(last);
        }
    }

    /// The work that is due under a published document, if any.
    fn begin(&mut self, at: ParentReference, document: &ClusterDocument, is_splitting: bool, unix_ms: u64) -> Option<Work> {
        let ParentReference { place, path: layout, incarnation } = at.clone();
        let floor_ms = document.floor_ms();
        if self.found.is_some() && self.next(document.retention.as_ref()) == document.retention {
            // It is agreed or void. A sweep may now delete the records that it names.
            self.found = None;
        }
        let is_review_due = self.wanted_ms > floor_ms + self.step_ms && self.next(document.retention.as_ref()) == document.retention;
        let work = match &document.retention {
            Some(kept) if document.has_backups_to_move() => {
                if self.next(Some(kept)) != document.retention {
                    return None;
                }
                (self.found, self.reviewed_ms) = (None, floor_ms);
                Work::Review(Box::new(Review::moving_backups(place, layout, document)))
            }
            // The result may name the record of a released backup, which the next document adopts if the backup is recorded again.
            _ if self.found.is_some() => return None,
            Some(kept) if self.is_sweep_next(kept, is_review_due && !is_splitting) => {
                self.has_review_waited = is_review_due;
                if is_review_due {
                    // Even if this sweep is discarded, it may have deleted backups that the last one kept.
                    self.swept = None;
                }
                let sweep = Sweep::new(place, layout, incarnation, kept).with_documents(document);
                Work::Sweep(Box::new(sweep.after(self.cleared.as_ref().unwrap_or(&Retention::default()))), kept.clone())
            }
            // A review keeps the past of only those children that the document names.
            _ if is_splitting => return None,
            _ if is_review_due => {
                (self.found, self.reviewed_ms, self.reviewed_pins) = (None, floor_ms, self.pinned.clone());
                let mut document = document.clone();
                if let Some(swept) = document.retention.as_mut().filter(|_| self.failure.is_none()) {
                    swept.gone.clear();
                    self.include_unswept(swept);
                }
                let subject = Subject { place, layout, document, floor_ms: self.wanted_ms, pinned: self.pinned.clone() };
                Work::Review(Box::new(Review::forgetting(subject, self.are_all_registered)))
            }
            _ => return self.begin_earlier(at, document, unix_ms),
        };
        Some(work)
    }

    fn finish_review(&mut self, found: Retention, obstacles: Vec<String>) {
        // One that only moves records has not looked for obstacles.
        if found.floor_ms > self.reviewed_ms {
            self.obstacles.of_review = Some(obstacles);
        }
        (self.found, self.work) = (Some(found), None);
        self.check_pins();
    }

    /// How many objects this process removed.
    pub(super) fn removed(&self) -> u64 {
        self.removed
    }
}

/// A review knows only the cluster document, which lacks a child that was split off while the nodes ran without their bucket.
fn spare_serving(found: &mut Retention, catalog: &Catalog) {
    for serving in catalog.tables.iter().flat_map(|table| catalog.serving_shards(table.id)).chain(&catalog.default_shards) {
        found.gone.remove(&serving.shard);
    }
}

impl Archiver {
    /// The order that nobody will restore the cluster to a moment before this one.
    pub(crate) fn order_trim<T>(
        &mut self,
        cx: &mut ArchiveContext<'_, T>,
        before_ms: u64,
        keep: BTreeMap<ShardId, u64>,
        retention_ms: u64,
        earlier_except: Option<BTreeSet<IncarnationId>>,
    ) -> Answer {
        if cx.shards.first_shard_led().is_none() {
            return refused(RefusalClass::NotLeader, "this node does not lead the first shard");
        }
        // Whoever orders may have another clock.
        let before_ms = before_ms.min(cx.env.now_ms.saturating_sub(retention_ms));
        let Some(open) = self.open() else { return refused(RefusalClass::NotReady, "no archive is open: order it first") };
        let retaining = &mut open.retaining;
        retaining.order_earlier(earlier_except);
        if before_ms < retaining.wanted_ms {
            // What was found out knows nothing of the backup or the restore that holds the floor back.
            retaining.found = None;
            retaining.work.take_if(|(_, work)| matches!(work, Work::Review(_)));
        }
        (retaining.wanted_ms, retaining.pinned, retaining.step_ms) = (before_ms, keep, retention_ms / OrderKind::TRIMS);
        retaining.check_pins();
        Answer::Done
    }

    /// By the tick: goes on with a review or a sweep, or begins what is due.
    pub(super) fn run_retention<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let first = cx.shards.first_shard_led().filter(|_| !self.state.is_behind());
        let published = first.and_then(|first| self.published_document(&cx.view(), first));
        let Some(open) = &mut self.open else { return };
        let Some(first) = first else {
            // Orders are for the leader, and old when this node leads again.
            let Retaining { horizon, removed, .. } = std::mem::take(&mut open.retaining);
            open.retaining = Retaining { horizon, removed, ..Retaining::default() };
            return;
        };
        let Some(document) = published.filter(|_| open.holds_path()) else {
            // Unless the path is lost or an audit has failed, the next document is only on its way.
            let is_between = open.holds_path() && open.publication.has_read_ends();
            open.retaining.work.take_if(|(_, work)| !(is_between && work.may_overlap()));
            return;
        };
        if open.retaining.published.as_ref().is_none_or(|known| known.number != document.number) {
            // Until the agreement is archived, a copy of the volumes could go on that knows nothing of what is deleted.
            if document.retention.is_some() && open.retaining.flushed.replace(document.number) != Some(document.number) {
                return self.flush_log(cx, first);
            }
            if document.retention.is_some() && !open.archive.is_flushed(first) {
                return;
            }
            open.retaining.note_published(document.clone());
        }
        if let Some((attempt, _)) = open.retaining.work {
            return self.step_retention(cx, attempt, TaskEvent::Tick);
        }
        let at =
            ParentReference { place: self.settings.place.clone(), path: self.settings.layout.clone(), incarnation: document.incarnation };
        open.retaining.are_all_registered = cx.node.nodes.iter().all(|node| document.lives.iter().any(|named| named.store == node.store));
        let is_splitting = cx.node.routes.catalog().ordered_split().is_some();
        let Some(work) = open.retaining.read_or_begin(at, &document, is_splitting, cx.env.now_ms) else { return };
        let attempt = self.next_attempt();
        if let Some(open) = &mut self.open {
            open.retaining.work = Some((attempt, work));
            open.retaining.obstacles.began_ms = cx.env.now.monotonic_ms;
        }
        self.step_retention(cx, attempt, TaskEvent::Tick);
    }

    pub(super) fn step_retention<T>(&mut self, cx: &mut ArchiveContext<'_, T>, attempt: u64, event: TaskEvent) {
        let now_ms = cx.env.now.monotonic_ms;
        let Some(retaining) = self.open().map(|open| &mut open.retaining) else { return };
        let Some((_, work)) = retaining.work.as_mut().filter(|(known, _)| *known == attempt) else { return };
        let calls = match work {
            Work::Index(read) => {
                let calls = read.step(now_ms, event);
                if let Some(document) = read.finished() {
                    retaining.work = None;
                    retaining.note_published(Arc::new(document));
                }
                calls
            }
            Work::Review(review) => {
                // A tick comes only once the last agreed document is known to let the review go on.
                let is_tick = matches!(event, TaskEvent::Tick);
                let calls = review.step(now_ms, event);
                if let Some(mut found) = review.finished().filter(|_| is_tick) {
                    spare_serving(&mut found, cx.node.routes.catalog());
                    let obstacles = review.obstacles();
                    retaining.reviewed = review.reviewed();
                    retaining.finish_review(found, obstacles);
                }
                calls
            }
            Work::Sweep(sweep, kept) => {
                let calls = sweep.step(now_ms, event);
                if let Some(removed) = sweep.finished() {
                    retaining.obstacles.of_sweep = sweep.obstacles();
                    retaining.removed += removed;
                    retaining.failure = sweep.failure().cloned();
                    if retaining.failure.is_none() {
                        retaining.cleared = Some(kept.clone());
                    }
                    (retaining.swept, retaining.work) = (Some(kept.clone()), None);
                }
                calls
            }
            Work::Earlier(trim) => {
                let calls = trim.step(now_ms, event);
                if let Some(outcome) = trim.finished() {
                    retaining.removed += outcome.removed;
                    retaining.earlier.finish(outcome);
                    retaining.work = None;
                }
                calls
            }
        };
        calls.into_iter().for_each(|call| self.call(cx, Requester::Retention(attempt), call));
    }

    /// Why old objects stay in the bucket, while this node is to remove them.
    pub(crate) fn retention_problem(&self) -> Option<String> {
        let retaining = &self.open.as_ref()?.retaining;
        let under_way = retaining.work.as_ref().and_then(|(_, work)| work.problem());
        let error = under_way.or(retaining.failure.as_ref())?;
        Some(format!("{}: {}", error.class.name(), error.message))
    }

    /// Another node tells what can be restored. A floor counts only together with the backups of the same document.
    pub(super) fn note_horizon(&mut self, horizon: Horizon) {
        if let Some(open) = self.open().filter(|open| open.retaining.horizon.floor_ms < horizon.floor_ms) {
            open.retaining.horizon = horizon;
        }
    }

    /// What can be restored, as this node knows it.
    pub(super) fn horizon(&self) -> Horizon {
        self.open.as_ref().map(|open| open.retaining.horizon.clone()).unwrap_or_default()
    }
}
