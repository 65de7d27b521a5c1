//! Trims the earlier incarnations of a path: the ancestors of its owner, and the branches that restores abandoned.
//!
//! ```text
//! lineage ─► plan origins and backups ─► review up to the owner's floor ─┬─ the owner's document says so already ─► sweep
//!                                                                        └─ else: propose it, and run again once it is published
//! ```
//!
//! An earlier incarnation keeps its moments from the floor on, its backups, the *origin* of each child that has no checkpoints of its own at the
//! floor, and the segments that any kept state names. Origins and backups are planned under the remains that were agreed before, so new remains
//! name only objects that older ones keep, and a late DELETE does no harm.

mod copied;
mod roots;
mod segments;
#[cfg(test)]
mod tests;

pub use roots::EarlierSwept;

use super::{Subject, obstacles::give_up_index, review::review};
use crate::{
    Call, TaskEvent,
    format::documents::{Backup, ClusterDocument, ParentReference, Pins, Remains, ShardDocument},
    read::survey::{IncarnationSurvey, Source, Survey, read_lineage},
    restore::{Options, Plan, Selection, Target, read_and_plan},
    store::ObjectError,
    task::{Client, Progress, Task},
    verify::RowDecoder,
};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::IncarnationId;

/// Maximum number of attempts at one request: some minutes. The owner's own retention waits meanwhile.
const ATTEMPTS_MAX: u32 = 60;

/// Maximum number of obstacles of one pass. They end up in a status.
const OBSTACLES_MAX: usize = 4;

/// What the owner of a path was told about its earlier incarnations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EarlierOrders {
    /// Incarnations that stay as they are: they have backups that the bucket may not record.
    pub spared: BTreeSet<IncarnationId>,
    /// Backups to release, by moment and name.
    pub released: BTreeSet<(u64, String)>,
}

/// The result of an [`EarlierTrim`].
#[derive(Clone, Debug, Default)]
pub struct EarlierOutcome {
    /// The remains for the next cluster document, if they differ from those of the last. Nothing was deleted then.
    pub proposal: Option<BTreeMap<IncarnationId, Remains>>,
    /// The backups of earlier incarnations before the proposal, without their objects.
    pub backups: Vec<Backup>,
    /// Why more stays than is needed, as sentences for the status.
    pub obstacles: Vec<String>,
    /// The number of deleted objects.
    pub removed: u64,
    /// For the next pass of the same owner.
    pub swept: EarlierSwept,
}

/// One pass over the earlier incarnations of a path.
#[derive(Debug)]
pub struct EarlierTrim(Task<EarlierOutcome>);

impl EarlierTrim {
    /// By the newest `document` of the `owner`, which is agreed and reads back. Begins with the first [`TaskEvent::Tick`].
    pub fn new(
        owner: ParentReference,
        document: ClusterDocument,
        orders: EarlierOrders,
        swept: EarlierSwept,
        unix_ms: u64,
        decoder: RowDecoder,
    ) -> EarlierTrim {
        let task = Task::new(|client| async move {
            let lineage = read_lineage(&client, owner.place, owner.path).await;
            Pass { client, lineage, document, orders, unix_ms, decoder, removed: Progress::default() }.run(swept).await
        });
        EarlierTrim(task.with_attempts(ATTEMPTS_MAX))
    }

    /// What keeps it from going on, while the store fails.
    pub fn problem(&self) -> Option<&ObjectError> {
        self.0.problem()
    }

    /// The outcome, once it has ended. If it gave up, the store's failure is its obstacle.
    pub fn finished(&self) -> Option<EarlierOutcome> {
        let failed = |error: &ObjectError| stopped(&format!("{}: {}", error.class.name(), error.message));
        self.0.failure().map(failed).or_else(|| self.0.finished().cloned())
    }

    /// Takes one event at `now_ms`, in milliseconds of a clock that never falls back, and returns what to ask.
    pub fn step(&mut self, now_ms: u64, event: TaskEvent) -> Vec<Call> {
        self.0.step(now_ms, event)
    }
}

fn stopped(why: &str) -> EarlierOutcome {
    EarlierOutcome { obstacles: vec![format!("earlier incarnations are not trimmed: {why}")], ..EarlierOutcome::default() }
}

struct Pass {
    client: Client,
    lineage: Survey,
    document: ClusterDocument,
    orders: EarlierOrders,
    unix_ms: u64,
    decoder: RowDecoder,
    removed: Progress<u64>,
}

/// What children need of their ancestors.
#[derive(Default)]
struct Origins {
    pins: BTreeMap<IncarnationId, Pins>,
    /// The ancestors of the children whose origins cannot be planned, with the reason.
    unknown: BTreeMap<IncarnationId, String>,
}

impl Pass {
    async fn run(self, swept: EarlierSwept) -> EarlierOutcome {
        let earlier = match self.earlier() {
            Ok(earlier) => earlier,
            Err(why) => return stopped(why),
        };
        let (mut outcome, mut all) = (EarlierOutcome { swept, ..EarlierOutcome::default() }, self.lineage.remains());
        let origins = self.origins(earlier.values().all(|found| found.is_expired())).await;
        for (id, found) in &earlier {
            let listed =
                |backup: &Backup| Backup { checkpoints: BTreeMap::new(), ends: BTreeMap::new(), log: BTreeMap::new(), ..backup.clone() };
            outcome.backups.extend(found.backups().iter().map(listed));
            match self.next_remains(found, &origins, &mut outcome).await {
                Ok(next) if found.remains.as_ref() == Some(&next) => {}
                Ok(next) => all.extend([(*id, Remains { revision: next.revision + 1, ..next })]),
                Err(why) => outcome.obstacles.push(format!("incarnation {id} is not trimmed: {why}")),
            }
        }
        if self.document.retention.as_ref().is_some_and(|agreed| agreed.earlier == all) {
            self.sweep(&earlier, &origins, &mut outcome).await;
        } else {
            outcome.proposal = Some(all);
        }
        outcome.obstacles.truncate(OBSTACLES_MAX);
        outcome
    }

    fn source(&self, id: IncarnationId) -> Source {
        Source::new(&self.client, self.lineage.at(id))
    }

    /// The incarnations that are known to have had the path before the owner.
    fn earlier(&self) -> Result<BTreeMap<IncarnationId, &IncarnationSurvey>, &'static str> {
        let (lineage, own) = (&self.lineage, self.document.incarnation);
        let has_child = lineage.incarnations.keys().any(|at| self.ancestors(at.incarnation).contains(&own));
        let owner = lineage.owner.as_ref().filter(|owner| owner.incarnation == own && !has_child);
        let owner = owner.ok_or("the bucket does not show this incarnation as the last owner of the path")?;
        let newest = lineage.incarnations.get(&lineage.at(own)).and_then(IncarnationSurvey::newest);
        if newest.is_none_or(|newest| newest.number != self.document.number) {
            return Err("the newest cluster document does not read back");
        }
        let ancestors = self.ancestors(own);
        let all = lineage.incarnations.iter().map(|(at, found)| (at.incarnation, found));
        Ok(all.filter(|(id, _)| owner.succeeds(*id) || ancestors.contains(id)).collect())
    }

    /// The ancestors below the same path, from the parent on.
    fn ancestors(&self, mut id: IncarnationId) -> Vec<IncarnationId> {
        let (lineage, mut ancestors) = (&self.lineage, Vec::new());
        while let Some(parent) = lineage.incarnations.get(&lineage.at(id)).and_then(|found| found.newest()?.parent.as_ref())
            && lineage.is_here(parent)
            && !ancestors.contains(&parent.incarnation)
        {
            id = parent.incarnation;
            ancestors.push(id);
        }
        ancestors
    }

    async fn origins(&self, are_all_expired: bool) -> Origins {
        let mut origins = Origins::default();
        for (at, found) in &self.lineage.incarnations {
            let (child, ancestors) = (at.incarnation, self.ancestors(at.incarnation));
            let (Some(newest), Some(parent), false) = (found.newest(), ancestors.first(), found.is_expired()) else { continue };
            // A leader's checkpoint does not show that its followers have fetched their files, so they get a whole retention for that.
            let may_fetch = child == self.document.incarnation && !are_all_expired;
            let is_needed = |shard: &&ShardDocument| {
                let has_base = newest.retention.as_ref().is_some_and(|kept| kept.checkpoints.contains_key(&shard.shard));
                !newest.has_ended(shard.shard, newest.floor_ms()) && (may_fetch || !has_base)
            };
            let cuts: BTreeMap<_, _> =
                newest.shards.iter().filter(is_needed).filter_map(|shard| shard.origin).map(|origin| (origin.shard, origin.cut)).collect();
            if cuts.is_empty() {
                continue;
            }
            let shards = Selection::Only(cuts.keys().copied().collect());
            // The restore may have accepted damage. A plan for cuts reaches them exactly, or fails.
            let options = Options { incarnation: Some(*parent), shards, accept_damage: true, omits_files: true, ..Options::default() };
            match read_and_plan(&self.client, self.lineage.clone(), &Target::Cuts(cuts), &options).await {
                Ok(plan) => ancestors.iter().for_each(|id| pin(origins.pins.entry(*id).or_default(), &plan, *id)),
                Err(error) => {
                    let why = format!("the state from which incarnation {child} began cannot be restored: {error}");
                    origins.unknown.extend(ancestors.iter().map(|id| (*id, why.clone())));
                }
            }
        }
        origins
    }

    /// What is to stay of one incarnation, or why it must stay as it is.
    async fn next_remains(&self, found: &IncarnationSurvey, origins: &Origins, outcome: &mut EarlierOutcome) -> Result<Remains, String> {
        let newest = described(found)?;
        let (id, floor_ms) = (newest.incarnation, self.document.floor_ms().max(newest.floor_ms()));
        if let Some(why) = origins.unknown.get(&id) {
            return Err(why.clone());
        }
        if self.orders.spared.contains(&id) {
            return Err("it has a KVBackup that the bucket does not record: delete that once you do not need it".to_owned());
        }
        let mut next = found.remains.clone().unwrap_or(Remains { replaced_ms: self.unix_ms.max(floor_ms), ..Remains::default() });
        next.origins = origins.pins.get(&id).cloned().unwrap_or_default();
        let known = std::mem::take(&mut next.backups);
        for backup in found.backups() {
            if !self.orders.released.contains(&(backup.time_ms, backup.name.clone())) {
                let pins = match known.get(&backup.time_ms) {
                    Some(pins) => pins.clone(),
                    None => self.pin_once(id, roots::version(found), backup, &outcome.swept).await?,
                };
                next.backups.insert(backup.time_ms, pins);
            }
        }
        if next.is_expired() || next.floor_ms == floor_ms {
            return Ok(next);
        }
        (next.floor_ms, next.checkpoints, next.log) = (floor_ms, BTreeMap::new(), BTreeMap::new());
        if !next.is_expired() {
            let (place, layout, mut document) = (self.lineage.place.clone(), self.lineage.layout.clone(), newest.clone());
            let reviewed = document.retention.get_or_insert_default();
            (reviewed.backups, reviewed.backup_index) = (Vec::new(), None);
            let (kept, met) = review(self.source(id), Subject { place, layout, document, floor_ms, pinned: BTreeMap::new() }).await;
            (next.checkpoints, next.log) = (kept.checkpoints, kept.log);
            outcome.obstacles.extend(met);
        }
        Ok(next)
    }

    async fn pin_once(&self, id: IncarnationId, version: roots::Version, backup: &Backup, swept: &EarlierSwept) -> Result<Pins, String> {
        let (key, mut known) = ((id, version, backup.time_ms, backup.name.clone(), backup.object), None);
        swept.pins.update(|all| known = all.get(&key).cloned());
        let pins = if let Some(pins) = known { pins } else { self.pin_backup(id, backup).await? };
        swept.pins.update(|all| all.extend([(key, pins.clone())]));
        Ok(pins)
    }

    /// What a backup needs beyond its record. From then on a restore of it reads nothing else, so it must be whole.
    async fn pin_backup(&self, id: IncarnationId, backup: &Backup) -> Result<Pins, String> {
        if let Some(index) = backup.object.filter(|_| backup.is_placeholder()) {
            return Err(format!("{} is missing or damaged: put it back, or {}", self.source(id).record_key(index), give_up_index(index)));
        }
        let mut backup = backup.clone();
        self.source(id).read_record(&mut backup).await;
        let broken = |why: String| format!("its backup {} cannot be restored: {why}; repair or delete that backup", backup.name);
        let options = Options { incarnation: Some(id), omits_files: true, ..Options::default() };
        // A placeholder is the first backup, so it was released: the listed records count from now on. Restores go on doubting them.
        let mut lineage = self.lineage.clone();
        let documents = lineage.incarnations.values_mut().flat_map(|found| found.clusters.values_mut());
        for kept in documents.filter_map(|document| document.retention.as_mut()) {
            kept.backup_index = None;
        }
        let planned = read_and_plan(&self.client, lineage, &Target::from(&backup), &options).await;
        let plan = planned.map_err(|error| broken(error.to_string()))?;
        if let Some(torn) = plan.shards.iter().find(|shard| shard.gap.is_some()) {
            return Err(broken(format!("the log of shard {} has a gap", torn.shard)));
        }
        let mut pins = Pins::default();
        pin(&mut pins, &plan, id);
        pins.checkpoints.clear();
        pins.log.retain(|(life, first, last)| !backup.log.get(life).into_iter().flatten().any(|(from, to)| from <= first && last <= to));
        Ok(pins)
    }
}

/// The newest document of an incarnation, unless a lost one may keep more.
fn described(found: &IncarnationSurvey) -> Result<&ClusterDocument, String> {
    let is_empty = found.remains.as_ref().is_some_and(|remains| remains.is_expired() && remains.backups.is_empty());
    let moments: BTreeSet<u64> = found.backups().iter().map(|backup| backup.time_ms).collect();
    let has_all_backups = found.remains.iter().all(|remains| remains.backups.keys().eq(&moments));
    let newest = found.newest().filter(|newest| is_empty || (has_all_backups && !found.is_newest_lost && newest.ended_tables().is_none()));
    newest.ok_or_else(|| "a document that says what it keeps cannot be read; strata-node verify-bucket names it".to_owned())
}

/// Adds what a plan reads of one incarnation.
fn pin(pins: &mut Pins, plan: &Plan, id: IncarnationId) {
    let bases = plan.shards.iter().filter_map(|shard| shard.base.as_ref()).filter(|(at, _)| at.incarnation == id);
    pins.checkpoints.extend(bases.map(|(_, base)| (base.shard, base.number)));
    let steps = plan.shards.iter().flat_map(|shard| &shard.steps).filter(|step| step.place.at.incarnation == id);
    pins.add_log(steps.map(|step| (step.place.object.life, step.place.object.seq, step.last_seq)));
}
