//! A KVLoad, from its files to the switch. Until the switch nothing has happened to the table that it replaces.
//!
//! ```text
//! read its path ─► check it ─► stage a table ─► nodes fetch ─► a checkpoint of each shard in the cluster's own archive ─► switch
//! ```

use super::{
    Pass,
    fill::{self, Remedies, Step},
};
use crate::{
    bucket::{self, Ask, Finding, Inquiry, Moment, PlannedRestore, Question},
    observation::Observation,
    origin, status, tables,
};
use kube::ResourceExt;
use strata_archive::format::documents::Owner;
use strata_base::SlotRange;
use strata_crds::{ErrorClass, KVLoad, LoadProgress, TableStatus};
use strata_node_api::{Load, Table, TableState};

const REMEDIES: Remedies = Remedies {
    disk: "check its volume, and create another KVLoad",
    damage: "the table is unchanged: build the load again at another path, and create another KVLoad",
};

/// What the last pass said of a load.
fn said<'a>(seen: &'a Observation, request: &KVLoad) -> Option<&'a LoadProgress> {
    let tables = seen.cluster.status.iter().flat_map(|status| &status.tables);
    tables.filter_map(|table| table.load.as_ref()).find(|progress| Some(&progress.uid) == request.metadata.uid.as_ref())
}

/// Likewise, if it failed: that stands, also before the KVLoad says so.
fn failure<'a>(seen: &'a Observation, request: &KVLoad) -> Option<&'a LoadProgress> {
    said(seen, request).filter(|progress| progress.problem.as_ref().is_some_and(|problem| !problem.retryable))
}

/// The KVLoads that have not ended, oldest first, each with the table that it is to replace.
fn open_loads(seen: &Observation) -> Vec<(&KVLoad, &Table)> {
    let open = |name: &str| {
        let request = tables::newest_load(&seen.loads, &seen.cluster.name_any(), name)?;
        let serving = tables::catalog(seen).named(name, TableState::Serving)?;
        let is_done = serving.load.as_ref().is_some_and(|load| Some(&load.request) == request.metadata.uid.as_ref());
        let has_ended =
            request.metadata.deletion_timestamp.is_some() || request.status.as_ref().is_some_and(|status| status.phase.is_terminal());
        (!is_done && !has_ended).then_some((request, serving))
    };
    let mut loads: Vec<_> = tables::active(seen).filter_map(|spec| open(&spec.name)).collect();
    loads.sort_by_key(|(request, _)| request.creation_timestamp());
    loads
}

/// Whether a KVLoad has yet to end.
pub(super) fn is_any_open(seen: &Observation) -> bool {
    open_loads(seen).iter().any(|(request, _)| failure(seen, request).is_none())
}

/// `status.tables` during a restore: every KVLoad fails that is there by then. It may be an old manifest that was applied again, and would replace what
/// is being restored.
pub(super) fn overtaken_by_restore(seen: &Observation) -> Vec<TableStatus> {
    let message = "the cluster was restored after this KVLoad was created: to replace the restored table, create another one";
    let failed = |request: &KVLoad| {
        let before = said(seen, request).and_then(|progress| progress.problem.as_ref());
        let problem = Some(status::problem(seen.now, before, ErrorClass::Superseded, message.to_owned(), false));
        LoadProgress { uid: request.uid().unwrap_or_default(), message: message.to_owned(), problem }
    };
    let load_of = |name: &str| tables::newest_load(&seen.loads, &seen.cluster.name_any(), name).map(failed);
    tables::active(seen).map(|spec| TableStatus { name: spec.name.clone(), load: load_of(&spec.name), ..TableStatus::default() }).collect()
}

fn question_of(seen: &Observation, request: &KVLoad) -> Option<Question> {
    let store = seen.cluster.archive_store_name()?.clone();
    Some(Question { store, path: request.spec.path.clone(), ask: Ask::Plan { moment: Moment::Latest, incarnation: None } })
}

/// What to ask the bucket for the loads that may begin.
pub(super) fn question(seen: &Observation) -> Option<Question> {
    let loads = open_loads(seen).into_iter().map(|(request, _)| request);
    let next = loads.filter(|request| failure(seen, request).is_none() && fill::may_begin(tables::catalog(seen), &request.spec.table));
    next.filter_map(|request| question_of(seen, request)).find(|question| !seen.answers.contains_key(question))
}

impl Pass<'_> {
    /// Stages the next load, and says of the others what they wait for.
    pub(super) fn begin_loads(&mut self) {
        for (request, serving) in open_loads(self.seen) {
            if let Some(failed) = failure(self.seen, request) {
                self.loads.insert(serving.name.clone(), failed.clone());
            } else if self.is_standby(&serving.name) {
                let message = format!(
                    "table {} is a standby, which only its mirror writes to: load the primary, and set mirror.seed here",
                    serving.name
                );
                self.tell(request, Step::Fails(ErrorClass::InvalidTable, message));
            } else if fill::may_begin(self.catalog, &serving.name) && self.next.loading().is_none() {
                let (Ok(step) | Err(step)) = self.begin_load(request, serving);
                self.tell(request, step);
            } else if !self.loads.contains_key(&serving.name) {
                self.tell(request, Step::Works("waits until an earlier load has ended".to_owned()));
            }
        }
    }

    fn begin_load(&mut self, request: &KVLoad, serving: &Table) -> Result<Step, Step> {
        let found = usable(self.seen, request, finding(self.seen, request)?, serving)?;
        let load =
            Load { request: request.uid().unwrap_or_default(), source: fill::place_of(found), build: found.parent.incarnation, seed: None };
        if serving.load.as_ref().is_some_and(|before| before.build == load.build) {
            // A manifest that is applied again must not take back what was written since.
            self.next.tables.iter_mut().filter(|table| table.id == serving.id).for_each(|table| table.load = Some(load.clone()));
            return Ok(Step::Works("the table has this load already".to_owned()));
        }
        self.check_shards(&serving.name, found.shards.len()).map_err(|message| Step::Fails(ErrorClass::InvalidTable, message))?;
        self.stage_filled(&serving.name, load, &found.shards)
    }

    /// Takes the next step for the table that a load fills.
    pub(super) fn go_on_loading(&mut self, table: &Table, load: &Load) {
        let is_its = |(request, _): &(&KVLoad, &Table)| {
            request.metadata.uid.as_ref() == Some(&load.request) && failure(self.seen, request).is_none() && !self.is_standby(&table.name)
        };
        let Some((request, old)) = open_loads(self.seen).into_iter().find(is_its) else { return self.drop_table(table.id) };
        let step = self.fetching(table, REMEDIES).or_else(|| self.archiving(table)).unwrap_or_else(|| self.switch(old, table));
        self.tell(request, step);
    }

    fn tell(&mut self, request: &KVLoad, step: Step) {
        let (message, class, goes_on) = match step {
            Step::Works(message) => (message, None, true),
            Step::Waits(class, message) => (message, Some(class), true),
            Step::Fails(class, message) => (message, Some(class), false),
        };
        if goes_on {
            self.wait(format!("KVLoad {}: {message}", request.name_any()));
        }
        let before = said(self.seen, request).and_then(|progress| progress.problem.as_ref());
        let problem = class.map(|class| status::problem(self.seen.now, before, class, message.clone(), goes_on));
        self.loads.insert(request.spec.table.clone(), LoadProgress { uid: request.uid().unwrap_or_default(), message, problem });
    }
}

/// What the bucket has at the path of a load.
fn finding<'a>(seen: &'a Observation, request: &KVLoad) -> Result<&'a Finding, Step> {
    let no_archive = "the cluster has no spec.archive, whose bucket a load is read from: add it, and create another KVLoad";
    let question = question_of(seen, request).ok_or_else(|| Step::Fails(ErrorClass::ReferenceMissing, no_archive.to_owned()))?;
    if let Some((class, message)) = seen.stores.get(&question.store).and_then(|store| store.problem.clone()) {
        return Err(Step::Waits(class, message));
    }
    match seen.answers.get(&question) {
        // What was read for an earlier KVLoad of the same path may be another build.
        Some(Inquiry::Found(found)) if request.creation_timestamp().is_none_or(|created| created.0 <= found.read_at) => Ok(found),
        Some(Inquiry::Reading(Some(error))) => Err(Step::Waits(bucket::class_of(error), error.message.clone())),
        // Findings are read anew now and then, which ends no problem.
        _ => Err(match said(seen, request).and_then(|progress| progress.problem.clone()) {
            Some(problem) => Step::Waits(problem.class, problem.message),
            None => Step::Works(format!("reading {}", question.path)),
        }),
    }
}

/// The plan to fetch a load, if it can take the place of a table.
fn usable<'a>(seen: &Observation, request: &KVLoad, finding: &'a Finding, serving: &Table) -> Result<&'a PlannedRestore, Step> {
    let path = &request.spec.path;
    if finding.owner.as_ref().is_some_and(|owner| owner.kv_cluster_uid != Owner::BUILDER) {
        return Err(Step::Fails(
            ErrorClass::ForeignOwner,
            format!("{path} is the archive of a cluster: name the --path of strata-load build"),
        ));
    }
    let found = match &finding.plan {
        Some(Ok(found)) => found,
        Some(Err(error)) if error.class() != "NoCluster" => return Err(damaged(origin::class_of(error), &error.to_string())),
        _ => {
            let message = format!(
                "the cluster's bucket has no finished build at {path}: check the path or run strata-load build, then create another KVLoad"
            );
            return Err(Step::Fails(ErrorClass::NothingToRestore, message));
        }
    };
    if let Some(shard) = found.shards.iter().find(|shard| shard.file_bytes == 0) {
        return Err(damaged(ErrorClass::NotFound, &format!("the checkpoint of shard {} below {path} is missing or damaged", shard.shard)));
    }
    let is_one_slot = serving.shards.iter().any(|shard| shard.slots == SlotRange::ONE);
    if found.shards.iter().any(|shard| shard.slots == SlotRange::ONE) != is_one_slot {
        let (slots, with) = if is_one_slot { ("One", "with") } else { ("All", "without") };
        return Err(Step::Fails(
            ErrorClass::InvalidTable,
            format!("table {} has slots: {slots}; build the load {with} --one-slot", serving.name),
        ));
    }
    let (needed, current) = (found.feature_level, tables::catalog(seen).feature_level);
    if needed > current {
        let message = format!(
            "{path} needs feature level {needed}, and the cluster has {current}: raise spec.featureLevel, or build with --feature-level {current}"
        );
        return Err(Step::Waits(ErrorClass::WrongVersion, message));
    }
    if let Some(built) = fill::time_ahead(seen, found.last_write) {
        let message = format!("{path} says it was built at {built}: wait until then, or correct the builder's clock");
        return Err(Step::Waits(ErrorClass::ClockSkew, message));
    }
    Ok(found)
}

fn damaged(class: ErrorClass, what: &str) -> Step {
    Step::Fails(class, format!("{what}; {}", REMEDIES.damage))
}
