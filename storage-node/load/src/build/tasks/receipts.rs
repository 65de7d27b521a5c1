//! The objects by which the steps of a build tell each other what they have done. They lie below its incarnation, and go with it.
//!
//! Each is a line with the release and the checksum of the rest, and then JSON. They have no format to keep: another release refuses them.

use super::{plan::Plan, run::Run};
use crate::{
    LoadError,
    archive::Archive,
    build::{rows::Totals, shard::Uploaded},
    json::Seen,
    workers,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::BTreeMap;
use strata_archive::store::{ObjectError, Request};
use strata_base::{FeatureLevel, IncarnationId};
use strata_node::cli::run::seed;

/// Raise it with any change to plans, receipts or runs, since builds between two releases have one version.
const REVISION: u32 = 1;

/// Maximum number of receipts that are fetched at once.
const READS_MAX: usize = 16;

/// Maximum number of missing tasks that an error names.
const NAMED_MAX: usize = 20;

#[derive(Serialize, Deserialize)]
pub(super) struct SortReceipt {
    pub run: Run,
    pub totals: Totals,
    /// What the JSON files of each input have shown.
    pub seen: BTreeMap<usize, Seen>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct BuildReceipt {
    pub uploaded: Uploaded,
    /// The number of records that it has merged.
    pub records: u64,
}

pub(super) struct Objects<'a> {
    archive: &'a Archive,
    incarnation: IncarnationId,
}

impl<'a> Objects<'a> {
    pub fn new(archive: &'a Archive, incarnation: IncarnationId) -> Objects<'a> {
        Objects { archive, incarnation }
    }

    fn key(&self, name: &str) -> String {
        format!("{}load/{name}", self.archive.layout.incarnation_prefix(self.incarnation))
    }

    /// The key for the run of a new attempt.
    pub fn new_run(&self, task: usize) -> String {
        self.key(&format!("run/{task}-{:016x}", seed(self.archive.store.clock)))
    }

    /// Also aborts the uploads that killed attempts have left.
    pub fn remove_runs(&self) -> Result<(), LoadError> {
        let Archive { store, layout } = self.archive;
        store.runtime.block_on(store.abort_uploads(&layout.incarnation_prefix(self.incarnation)));
        Ok(store.runtime.block_on(store.remove(&self.key("run/")))?)
    }

    pub fn plan(&self) -> Result<Option<Plan>, LoadError> {
        self.get("plan")
    }

    pub fn put_plan(&self, plan: &Plan) -> Result<(), LoadError> {
        self.put("plan", plan)
    }

    pub fn put_sorted(&self, task: usize, receipt: &SortReceipt) -> Result<(), LoadError> {
        self.put(&format!("sort/{task}"), receipt)
    }

    pub fn put_built(&self, task: usize, receipt: &BuildReceipt) -> Result<(), LoadError> {
        self.put(&format!("build/{task}"), receipt)
    }

    /// The runs of all tasks, and what they have seen together. That is checked as a single build checks it.
    pub fn sorted(&self, plan: &Plan) -> Result<(Vec<Run>, Totals), LoadError> {
        let (mut runs, mut totals, mut all_seen) = (Vec::new(), Totals::default(), BTreeMap::<usize, Seen>::new());
        let mistake = |input: usize, message| LoadError::File { file: plan.inputs[input].clone(), message };
        for SortReceipt { run, totals: of_task, seen } in self.all("sort", plan.tasks.len())? {
            runs.push(run);
            totals.add(&of_task);
            seen.into_iter()
                .try_for_each(|(input, seen)| all_seen.entry(input).or_default().add(seen).map_err(|why| mistake(input, why)))?;
        }
        let columns = &plan.build.recipe.input.table.columns;
        all_seen.iter().try_for_each(|(input, seen)| seen.finish(columns).map_err(|why| mistake(*input, why)))?;
        totals.require_rows()?;
        Ok((runs, totals))
    }

    /// All shards. Each must have merged as many records as the runs have for it.
    pub fn built(&self, plan: &Plan, runs: &[Run]) -> Result<Vec<Uploaded>, LoadError> {
        let sorted = |task: usize| runs.iter().map(|run| run.sections[task].records).sum::<u64>();
        let checked = |(task, BuildReceipt { uploaded, records })| match sorted(task) {
            expected if expected == records => Ok(uploaded),
            expected => Err(LoadError::Broken(format!("`build --task {task}` has merged {records} rows instead of {expected}: repeat it"))),
        };
        self.all("build", plan.build.recipe.shards.into())?.into_iter().enumerate().map(checked).collect()
    }

    fn all<T: DeserializeOwned + Send>(&self, step: &str, count: usize) -> Result<Vec<T>, LoadError> {
        let receipts = workers::run_all(READS_MAX, count, |task| self.get(&format!("{step}/{task}")))?;
        let missing = Vec::from_iter((0..count).filter(|task| receipts[*task].is_none()).map(|task| task.to_string()));
        if missing.is_empty() {
            return Ok(receipts.into_iter().flatten().collect());
        }
        let named = missing[..missing.len().min(NAMED_MAX)].join(", ") + if missing.len() > NAMED_MAX { ", …" } else { "" };
        Err(LoadError::Refused(format!("{} of {count} tasks are not done: wait for `{step} --task` {named}, or run them", missing.len())))
    }

    /// Fails if another build has taken the path: nobody would read it.
    fn put(&self, name: &str, value: &impl Serialize) -> Result<(), LoadError> {
        let json = serde_json::to_string(value).map_err(|error| LoadError::Broken(format!("cannot encode {name}: {error}")))?;
        self.archive.store.runtime.block_on(self.archive.require_path(self.incarnation))?;
        let text = format!("{} {:08x}\n{json}", release(), crc32fast::hash(json.as_bytes()));
        Ok(self.archive.store.wait(Request::put(self.key(name), text)).map(drop)?)
    }

    fn get<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, LoadError> {
        let (key, store) = (self.key(name), &self.archive.store);
        let Some(bytes) = store.runtime.block_on(store.get(&key))? else { return Ok(None) };
        let damaged = |why: &str| LoadError::Broken(format!("{}: repeat the step that wrote it", ObjectError::damaged(&key, why)));
        let parts = str::from_utf8(&bytes).ok().and_then(|text| text.split_once('\n'));
        let ((theirs, crc32), json) =
            parts.and_then(|(head, json)| Some((head.rsplit_once(' ')?, json))).ok_or_else(|| damaged("it has no head"))?;
        if theirs != release() {
            return Err(LoadError::Refused(format!("{key} is of {theirs:.80}, and this is {}: run all steps with one release", release())));
        }
        if u32::from_str_radix(crc32, 16) != Ok(crc32fast::hash(json.as_bytes())) {
            return Err(damaged("its checksum is wrong"));
        }
        serde_json::from_str(json).map(Some).map_err(|error| damaged(&error.to_string()))
    }
}

fn release() -> String {
    format!("strata-load {} (level {}, revision {REVISION})", env!("CARGO_PKG_VERSION"), FeatureLevel::NEWEST)
}
