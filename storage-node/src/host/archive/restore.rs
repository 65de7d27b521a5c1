//! Restore: what shards continue, fetched from a bucket and kept aside until an order creates them.
//!
//! ```text
//! Restore order ─► plan up to the cuts ─► fetch files ─► build tablets ─► replay the log ─► seal ─► Ready
//!                                                                                     CreateShard with origin ─► a replica
//! ```
//!
//! - The plan comes from the outline in the order, if there is one.
//! - Every member fetches for itself, and ends at the same cut with the same visible content.
//! - Nothing is served before an order names it, so a restore that fails shows nothing partial.
//! - A store that fails is asked again for ever. A damaged or missing object ends the restore with its key; the same order begins it anew.
//! - Files that were fetched whole are kept by the ids of their objects until all shards are created: interrupted, it does not fetch them twice.
//!   On a disk that is nearly full they go once all tablets are built, since they would keep the space that compactions free.
//! - A shard that has lost all replicas is fetched likewise, with itself as its origin.
//! - An attach-first restore leaves large files in the bucket, for [`super::backfill`].

use super::{
    Archiver,
    context::{ArchiveContext, ArchiveView},
    object_calls::Requester,
};
use crate::{
    descriptor::{Applied, Descriptor},
    host::{
        Effect, FilesDone, FilesWork, ReplayError,
        event::refused,
        mail::message::Task,
        shard::{Origins, Restored},
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use strata_archive::{
    Cut, Entry, Place, TaskEvent,
    format::{
        documents::FileDocument,
        layout::{Layout, ObjectId},
    },
    restore::{
        Options, Outline, Plan, Planner, Selection, Target,
        fetch::{Fetch, FetchEffect, FetchEvent},
    },
    store::ObjectError,
};
use strata_base::{
    Hlc, ShardId,
    planted::{Mistake, planted},
};
use strata_engine::tablet::Tablet;
use strata_kv::AllCounts;
use strata_node_api::{Answer, ObjectProblem, RefusalClass, RestoreOrder, RestoreReport, RestoreShard, RestoreState, ShardOrigin};
use strata_raft_group::Start;

/// How long a restore waits for orders once other nodes lead all its shards, in milliseconds. It outlasts a change of operators.
const OVERTAKEN_MILLIS: u64 = 30_000;

/// A restore on this node.
pub(crate) struct Restore {
    order: RestoreOrder,
    attempt: u64,
    started_ms: u64,
    /// When other nodes were first seen to lead all shards that it has yet to create.
    overtaken_ms: Option<u64>,
    /// The first version of the archiver's state that reserves its shards; none once every loop has seen that.
    reserving_version: Option<u64>,
    state: RestoreState,
    planner: Option<Planner>,
    plan: Option<Plan>,
    fetch: Option<Fetch>,
    /// This node's shards, by the parent's ids.
    wanted: BTreeMap<ShardId, RestoreShard>,
    /// What waits until a tablet is built, by the parent's ids.
    held: BTreeMap<ShardId, Held>,
    /// What was built, by the parent's ids.
    tablets: BTreeMap<ShardId, (Arc<dyn Tablet>, Applied)>,
    /// Where the values of each lie that are in the bucket, by the parent's ids.
    origins: BTreeMap<ShardId, Origins>,
    /// Whether the fetched files were removed to make room.
    is_cleared: bool,
    /// What reached its cut and is durable, by the new ids.
    sealed: BTreeSet<ShardId>,
    /// What was created since, by the new ids.
    created: BTreeSet<ShardId>,
}

impl Restore {
    pub(super) fn memory_bytes(&self) -> u64 {
        self.fetch.as_ref().map_or(0, Fetch::memory_bytes)
    }

    /// The shards that continue themselves, and have no replica here yet.
    fn lost_shards(&self) -> impl Iterator<Item = &RestoreShard> {
        self.wanted.values().filter(|wanted| wanted.origin.shard == wanted.shard && !self.created.contains(&wanted.shard))
    }
}

/// What a tablet is to do as soon as it is there.
enum Held {
    Replay(Vec<Entry>),
    Seal,
}

impl Archiver {
    /// Begins a restore, or says how far it is.
    pub(crate) fn order_restore<T>(&mut self, cx: &mut ArchiveContext<'_, T>, order: RestoreOrder) -> Answer {
        self.begin_restore(cx, order, false)
    }

    /// The same. With `is_partial`, the order may leave out other tables of its source.
    pub(super) fn begin_restore<T>(&mut self, cx: &mut ArchiveContext<'_, T>, order: RestoreOrder, is_partial: bool) -> Answer {
        let refused = |class, message: String| Answer::Refused { class, message };
        let (own, now_ms) = (cx.node.identity.store, cx.env.now.monotonic_ms);

        let layout = match Layout::new(order.source.path.clone()) {
            Ok(layout) => layout,
            Err(error) => return refused(RefusalClass::Invalid, format!("restore.source.path: {error}")),
        };
        let wanted: BTreeMap<ShardId, RestoreShard> = order
            .shards
            .iter()
            .filter(|shard| shard.stores.contains(&own) && cx.shards.status(shard.shard).is_none())
            .map(|shard| (shard.origin.shard, shard.clone()))
            .collect();
        if wanted.is_empty() {
            return Answer::Done;
        }
        // An order for lost shards also names the cuts of other shards, which may change.
        let has_all = |known: &Restore| wanted.values().all(|shard| known.lost_shards().any(|lost| lost == shard));
        if let Some(known) = self.restore.as_ref().filter(|known| known.order == order || has_all(known)) {
            match &known.state {
                RestoreState::Ready => return Answer::Done,
                RestoreState::Failed { .. } => {}
                RestoreState::Planning | RestoreState::Fetching => return Answer::Accepted,
            }
        }
        let cuts = order.shards.iter().map(|shard| (shard.origin.shard, cut_of(&shard.origin))).collect();
        let are_lost = wanted.values().all(|wanted| wanted.origin.shard == wanted.shard);
        let shards = if are_lost || is_partial { Selection::Only(wanted.keys().copied().collect()) } else { Selection::All };
        // The operator compared the entries of overlapping runs when it planned these cuts.
        let options = Options { incarnation: Some(order.incarnation), accept_damage: order.accept_damage, shards, ..Options::default() };
        let place = Place { store: order.source.store.clone(), bucket: order.source.bucket.clone() };
        let target = if planted(Mistake::CutPerReplica) { Target::Latest } else { Target::Cuts(cuts) };
        // The tablets of the earlier restore go, unless this one goes on with them.
        if let Some(earlier) = &mut self.restore {
            earlier.wanted.retain(|_, old| wanted.values().all(|new| new.shard != old.shard));
        }
        self.abandon_restore(cx);
        self.state.restoring = wanted.values().map(|wanted| wanted.shard).collect();
        let attempt = self.next_attempt();
        self.restore = Some(Restore {
            attempt,
            started_ms: now_ms,
            overtaken_ms: None,
            reserving_version: Some(self.state.version + 1),
            state: RestoreState::Planning,
            planner: Some(Planner::outlined(place, layout, target, options, order.outline.as_deref().and_then(Outline::from_text))),
            plan: None,
            fetch: None,
            wanted,
            held: BTreeMap::new(),
            tablets: BTreeMap::new(),
            origins: BTreeMap::new(),
            is_cleared: false,
            sealed: BTreeSet::new(),
            created: BTreeSet::new(),
            order,
        });
        Answer::Accepted
    }

    /// A snapshot would put its files where the restore builds its tablets. So nothing begins until every loop refuses snapshots of these
    /// shards, and a shard is left out that has got a replica until then.
    pub(super) fn begin_planning<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let Some(restore) = &mut self.restore else { return };
        if restore.reserving_version.take_if(|version| cx.shards.all().iter().all(|status| status.archive_version >= *version)).is_none() {
            return;
        }
        restore.wanted.retain(|_, wanted| !cx.shards.has_begun(wanted.shard));
        self.state.restoring = restore.wanted.values().map(|wanted| wanted.shard).collect();
        self.restore.take_if(|restore| restore.wanted.is_empty());
        self.run_restore(cx);
    }

    fn restoring(&mut self, attempt: u64) -> Option<&mut Restore> {
        self.restore.as_mut().filter(|restore| restore.attempt == attempt)
    }

    /// Whether the cluster has begun to run without this node, as after a restart amid the restore. The operator then creates no more replicas,
    /// so they must come by snapshots. A load creates its own.
    fn is_overtaken<T>(&mut self, cx: &ArchiveView<'_, T>) -> bool {
        if self.state.restoring.is_empty() || self.restores_lost_shards() || self.loading(cx).is_some() {
            return false;
        }
        let Some(restore) = &mut self.restore else { return false };
        let now_ms = cx.env.now.monotonic_ms;
        let is_led = |shard: ShardId| cx.node.routes.by_shard(shard).is_some_and(|route| route.leader.is_some());
        if self.state.restoring.iter().all(|shard| is_led(*shard) || cx.node.is_dropped(*shard)) {
            restore.overtaken_ms.get_or_insert(now_ms);
        }
        restore.overtaken_ms.is_some_and(|since_ms| now_ms >= since_ms + OVERTAKEN_MILLIS)
    }

    fn make_room<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let is_built = |restore: &Restore| restore.wanted.keys().all(|parent| restore.tablets.contains_key(parent));
        if let Some(restore) = self.restore.as_mut().filter(|restore| !restore.is_cleared && is_built(restore))
            && (cx.node.is_nearly_full() || cx.node.has_less_than(2 * cx.node.disk.reserve_bytes))
        {
            restore.is_cleared = true;
            cx.env.effects.push(Effect::Files(FilesWork::ClearFetched));
        }
    }

    /// Time for a restore under way.
    pub(super) fn run_restore<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        self.make_room(cx);
        let is_overtaken = self.is_overtaken(&cx.view());
        let Some(restore) = self.restore.as_ref().filter(|restore| restore.reserving_version.is_none()) else { return };
        let is_back = restore
            .lost_shards()
            .filter_map(|lost| cx.node.routes.by_shard(lost.shard)?.leader)
            .any(|store| store != cx.node.identity.store && cx.node.is_heard(store) && !cx.node.is_banned(store));
        let is_dropped = restore.lost_shards().any(|lost| cx.node.is_dropped(lost.shard));
        let attempt = restore.attempt;
        match restore.state {
            // Nobody will order that replica, and this restore keeps snapshots and loads waiting.
            _ if is_back || is_dropped || is_overtaken => {
                self.abandon_restore(cx);
                cx.env.effects.push(Effect::Files(FilesWork::ClearFetched));
            }
            RestoreState::Planning => self.step_plan(cx, attempt, TaskEvent::Tick),
            RestoreState::Fetching => self.step_fetch(cx, attempt, FetchEvent::Tick),
            RestoreState::Ready | RestoreState::Failed { .. } => {}
        }
    }

    pub(super) fn step_plan<T>(&mut self, cx: &mut ArchiveContext<'_, T>, attempt: u64, event: TaskEvent) {
        let now_ms = cx.env.now.monotonic_ms;
        let Some(restore) = self.restoring(attempt) else { return };
        let Some(planner) = &mut restore.planner else { return };
        let calls = planner.step(now_ms, event);
        let finished = planner.finished().cloned();
        calls.into_iter().for_each(|call| self.call(cx, Requester::Plan(attempt), call));
        let Some(restore) = self.restoring(attempt) else { return };
        match finished {
            None => {}
            Some(Ok(plan)) => {
                restore.planner = None;
                restore.plan = Some(plan);
                let shards = restore.wanted.values().map(|wanted| wanted.shard).collect();
                cx.env.effects.push(Effect::Files(FilesWork::FindFetched { shards }));
            }
            Some(Err(error)) => {
                restore.planner = None;
                restore.state = RestoreState::Failed { class: error.class().to_owned(), message: error.to_string() };
            }
        }
    }

    pub(super) fn step_fetch<T>(&mut self, cx: &mut ArchiveContext<'_, T>, attempt: u64, event: FetchEvent) {
        let now_ms = cx.env.now.monotonic_ms;
        let Some(fetch) = self.restoring(attempt).and_then(|restore| restore.fetch.as_mut()) else { return };
        for effect in fetch.step(now_ms, event) {
            match effect {
                FetchEffect::Call(call) => self.call(cx, Requester::Fetch(attempt), call),
                FetchEffect::WriteFile { object, offset, bytes } => {
                    cx.env.effects.push(Effect::Files(FilesWork::WriteFetched { object, offset, bytes }));
                }
                FetchEffect::FinishFile { object } => cx.env.effects.push(Effect::Files(FilesWork::FinishFetched { object })),
                FetchEffect::FilesReady { shard, files } => self.build_restored(cx, attempt, shard, files),
                FetchEffect::Apply { shard, entries } => self.replay_restored(cx, attempt, shard, entries),
                FetchEffect::ShardReady { shard } => self.seal_restored(cx, attempt, shard),
                FetchEffect::Failed { key, error } => {
                    let class = error.class.name().to_owned();
                    let message = if error.message.contains(&key) { error.message } else { format!("{key}: {}", error.message) };
                    self.fail_restore(attempt, class, message);
                }
            }
        }
    }

    fn build_restored<T>(&mut self, cx: &mut ArchiveContext<'_, T>, attempt: u64, parent: ShardId, files: Vec<FileDocument>) {
        let Some(shard) = self.restoring(attempt).and_then(|restore| restore.wanted.get(&parent)).map(|wanted| wanted.shard) else {
            return;
        };
        let absent = self.restoring(attempt).and_then(|restore| restore.fetch.as_ref()?.deferred(parent)).map(Box::new);
        cx.env.effects.push(Effect::Files(FilesWork::Build { shard, files, absent }));
    }

    fn replay_restored<T>(&mut self, cx: &mut ArchiveContext<'_, T>, attempt: u64, parent: ShardId, entries: Vec<Entry>) {
        let Some(restore) = self.restoring(attempt) else { return };
        let Some(wanted) = restore.wanted.get(&parent) else { return };
        let Some((tablet, applied)) = restore.tablets.get(&parent) else {
            return drop(restore.held.insert(parent, Held::Replay(entries)));
        };
        let work = FilesWork::Replay { shard: wanted.shard, tablet: Arc::clone(tablet), applied: Box::new(*applied), entries };
        cx.env.effects.push(Effect::Files(work));
    }

    fn seal_restored<T>(&mut self, cx: &mut ArchiveContext<'_, T>, attempt: u64, parent: ShardId) {
        let Some(restore) = self.restoring(attempt) else { return };
        let Some(wanted) = restore.wanted.get(&parent) else { return };
        let Some((tablet, applied)) = restore.tablets.get(&parent) else { return drop(restore.held.insert(parent, Held::Seal)) };
        let (shard, cut, reached) = (wanted.shard, wanted.origin, applied.index);
        if reached != cut.index && !planted(Mistake::CutPerReplica) {
            let message = format!("shard {parent} reached entry {reached}, its cut is at {}", cut.index);
            return self.fail_restore(attempt, "CutUnreachable".to_owned(), message);
        }
        let tablet = Arc::clone(tablet);
        cx.env.effects.push(Effect::Files(FilesWork::Seal { shard, tablet }));
    }

    fn fail_restore(&mut self, attempt: u64, class: String, message: String) {
        if let Some(restore) = self.restoring(attempt) {
            (restore.fetch, restore.tablets, restore.held) = (None, BTreeMap::new(), BTreeMap::new());
            restore.state = RestoreState::Failed { class, message };
        }
    }

    /// Work with fetched files is done.
    pub(super) fn on_fetched_files<T>(&mut self, cx: &mut ArchiveContext<'_, T>, done: FilesDone) {
        let done = match done {
            FilesDone::Built { shard, result: Ok((tablet, _)) } if cx.node.is_dropped(shard) => {
                return cx.give(shard, Task::Discard(Some(tablet)));
            }
            FilesDone::Replayed { shard, .. } | FilesDone::Sealed { shard, .. } if cx.node.is_dropped(shard) => return,
            done => done,
        };
        let Some(restore) = self.restore.as_mut() else { return };
        let attempt = restore.attempt;
        // What comes before this attempt knows what is there was asked for by an earlier one.
        if restore.fetch.is_none() && !matches!(done, FilesDone::Found(_)) {
            return;
        }
        let parent_of = |shard: ShardId| restore.wanted.iter().find(|(_, wanted)| wanted.shard == shard).map(|(parent, _)| *parent);
        let outcome = match done {
            FilesDone::Found(finished) => return self.begin_fetch(cx, attempt, &finished),
            FilesDone::FetchedWritten { object, offset, result } => result.map(|()| Some(FetchEvent::Written { object, offset })),
            FilesDone::FetchedFinished { object, result } => result.map(|()| Some(FetchEvent::Finished { object })),
            FilesDone::Built { shard, result } => {
                let Some(parent) = parent_of(shard) else { return };
                match result {
                    Ok((tablet, applied)) => drop(restore.tablets.insert(parent, (tablet, applied.unwrap_or(EMPTY)))),
                    Err(message) => return self.fail_restore(attempt, "DiskFailed".to_owned(), message),
                }
                match restore.held.remove(&parent) {
                    Some(Held::Replay(entries)) => self.replay_restored(cx, attempt, parent, entries),
                    Some(Held::Seal) => self.seal_restored(cx, attempt, parent),
                    None => {}
                }
                Ok(None)
            }
            FilesDone::Requires { shard, names } => {
                let (Some(parent), Some(fetch)) = (parent_of(shard), &mut restore.fetch) else { return };
                names.iter().for_each(|name| fetch.require(parent, name));
                Ok(None)
            }
            FilesDone::Replayed { shard, result } => {
                let Some(parent) = parent_of(shard) else { return };
                let applied = match result {
                    Ok(applied) => applied,
                    Err(ReplayError::Damaged(message)) => return self.fail_restore(attempt, "Damaged".to_owned(), message),
                    Err(ReplayError::DiskFailed(message)) => return self.fail_restore(attempt, "DiskFailed".to_owned(), message),
                };
                if let Some(built) = restore.tablets.get_mut(&parent) {
                    built.1 = applied;
                }
                Ok(Some(FetchEvent::Applied { shard: parent, index: applied.index }))
            }
            FilesDone::Sealed { shard, result } => result.map(|()| {
                restore.sealed.insert(shard);
                if restore.wanted.values().all(|wanted| restore.sealed.contains(&wanted.shard)) {
                    restore.state = RestoreState::Ready;
                }
                None
            }),
            FilesDone::Checkpointed { .. }
            | FilesDone::CheckpointRead { .. }
            | FilesDone::Counted { .. }
            | FilesDone::CountedForeign { .. }
            | FilesDone::Digested { .. }
            | FilesDone::Packed { .. }
            | FilesDone::Supplied { .. } => {
                return;
            }
        };
        match outcome {
            Ok(Some(event)) => self.step_fetch(cx, attempt, event),
            Ok(None) => self.step_fetch(cx, attempt, FetchEvent::Tick),
            Err(message) => self.fail_restore(attempt, "DiskFailed".to_owned(), message),
        }
    }

    fn begin_fetch<T>(&mut self, cx: &mut ArchiveContext<'_, T>, attempt: u64, finished: &BTreeSet<ObjectId>) {
        let memory_bytes = if cx.shards.statuses().next().is_some() { self.shares.load_bytes } else { self.shares.restore_bytes };
        let settings = self.settings.clone();
        let (own, part_bytes) = ((&settings.place, settings.layout.path()), settings.part_bytes);
        let Some(restore) = self.restoring(attempt) else { return };
        let Some(plan) = restore.plan.take() else { return };
        restore.origins = plan.shards.iter().map(|shard| (shard.shard, Origins::of(shard, own))).collect();
        let wanted = restore.wanted.keys().copied().collect();
        let fetch = restore.fetch.insert(Fetch::new(&plan, &wanted, finished, part_bytes).within(memory_bytes));
        if restore.order.attach_first {
            fetch.defer_large_files();
        }
        restore.state = RestoreState::Fetching;
        self.step_fetch(cx, attempt, FetchEvent::Tick);
    }

    /// Has a loop create a replica, from the tablet that was restored up to its origin.
    pub(super) fn create_restored<T>(
        &self,
        cx: &mut ArchiveContext<'_, T>,
        ticket: Option<u64>,
        descriptor: Descriptor,
        origin: Option<ShardOrigin>,
    ) {
        let restored = origin.map(|origin| self.take_restored(descriptor.shard, &origin).map(Box::new));
        cx.give(descriptor.shard, Task::Create { ticket, descriptor: Box::new(descriptor), restored });
    }

    fn take_restored(&self, shard: ShardId, origin: &ShardOrigin) -> Result<Restored, Answer> {
        let not_ready = |message: String| Answer::Refused { class: RefusalClass::NotReady, message };
        let restore = self.restore.as_ref().ok_or_else(|| nothing_restored(shard))?;
        let wanted = restore.wanted.get(&origin.shard).filter(|wanted| wanted.shard == shard && wanted.origin == *origin);
        let Some(_) = wanted else {
            let message = format!("shard {shard} was not restored up to this cut: plan again");
            return Err(Answer::Refused { class: RefusalClass::Conflict, message });
        };
        // All or none: a restore that cannot be finished shows nothing partial.
        match restore.tablets.get(&origin.shard) {
            Some((tablet, applied)) if restore.state == RestoreState::Ready => {
                let applied = Applied { hlc: applied.hlc.max(origin.hlc), term: origin.term, ..*applied };
                let origins = restore.origins.get(&origin.shard).cloned().unwrap_or_default();
                Ok(Restored { tablet: Arc::clone(tablet), applied, origins })
            }
            _ => Err(not_ready(format!("the restore of shard {shard} is not finished"))),
        }
    }

    /// A restored shard has its replica: with the last one, what was fetched may go.
    pub(super) fn note_created<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId) {
        let Some(restore) = self.restore.as_mut() else { return };
        restore.created.insert(shard);
        self.state.restoring.remove(&shard);
        restore.tablets.retain(|parent, _| restore.wanted.get(parent).is_none_or(|wanted| wanted.shard != shard));
        if restore.wanted.values().all(|wanted| restore.created.contains(&wanted.shard)) {
            cx.env.effects.push(Effect::Files(FilesWork::ClearFetched));
        }
    }

    /// Whether this node is bringing back shards that have lost all replicas.
    pub(super) fn restores_lost_shards(&self) -> bool {
        self.restore.as_ref().is_some_and(|restore| restore.lost_shards().next().is_some())
    }

    /// What this node restores, or restored last.
    pub(crate) fn restore_order(&self) -> Option<&RestoreOrder> {
        Some(&self.restore.as_ref()?.order)
    }

    /// Forgets the restore, and removes its tablets that became no replicas.
    pub(crate) fn abandon_restore<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let Some(mut restore) = self.restore.take() else { return };
        self.state.restoring.clear();
        for (parent, RestoreShard { shard, .. }) in restore.wanted {
            if !restore.created.contains(&shard) {
                cx.give(shard, Task::Discard(restore.tablets.remove(&parent).map(|(tablet, _)| tablet)));
            }
        }
    }

    pub(crate) fn report_restore<T>(&self, cx: &ArchiveView<'_, T>) -> Option<RestoreReport> {
        let restore = self.restore.as_ref()?;
        let progress = restore.fetch.as_ref().map(Fetch::progress).unwrap_or_default();
        let problem = restore.fetch.as_ref().and_then(Fetch::problem).or(restore.planner.as_ref().and_then(Planner::problem));
        Some(RestoreReport {
            state: restore.state.clone(),
            done_bytes: progress.done_bytes,
            total_bytes: progress.total_bytes,
            millis: cx.env.now.monotonic_ms.saturating_sub(restore.started_ms),
            problem: problem.map(problem_of),
        })
    }
}

pub(crate) fn nothing_restored(shard: ShardId) -> Answer {
    refused(RefusalClass::NotReady, format!("shard {shard} continues another one, and nothing was restored: order the restore first"))
}

/// What a store keeps answering, for a report.
pub(crate) fn problem_of(error: &ObjectError) -> ObjectProblem {
    ObjectProblem { class: error.class.name().to_owned(), message: error.message.clone(), millis: 0, attempts: 1 }
}

pub(crate) fn cut_of(origin: &ShardOrigin) -> Cut {
    Cut { fork_epoch: origin.fork_epoch, index: origin.index, term: origin.term, hlc: origin.hlc }
}

/// How far a tablet is that begins empty.
const EMPTY: Applied = Applied { index: Start::ORIGIN, term: Start::ORIGIN, hlc: Hlc::ZERO, counts: AllCounts::NONE };

#[cfg(test)]
mod tests;
