//! A build on many machines, which share nothing but the bucket.
//!
//! ```text
//! plan ─► sort --task 0..N ─► build --task 0..SHARDS ─► finish
//!  │        │                   │                         └─ ckpt/<shard>/0, cluster/0; removes the runs
//!  │        │                   └─ file/…, then load/build/<shard>
//!  │        └─ load/run/<task>-<attempt>, then load/sort/<task>
//!  └─ OWNER, load/plan
//! ```
//!
//! - Each attempt at a task uploads under fresh names, and writes its receipt last. So a task may be killed, repeated, or run twice at once.
//! - Any complete attempt will do, since the plan fixes the inputs, the options and the time.
//! - No file of a tablet is deleted: a second `finish` may choose another attempt than the first.

mod plan;
mod receipts;
mod run;

use super::{ArchiveOptions, Arguments, Build, Recipe, Variables, list, publish, rows::Sorting, shard::ShardWriter};
use crate::{LoadError, archive::Archive, archive::Found, json::Seen, work_folder::WorkOptions};
use clap::{Args, Command, FromArgMatches as _};
use plan::Plan;
use receipts::{BuildReceipt, Objects, SortReceipt};
use std::{collections::BTreeMap, path::PathBuf};
use strata_client::output::log;

/// What to build in tasks.
#[derive(Args)]
pub struct PlanArguments {
    #[command(flatten)]
    archive: ArchiveOptions,
    /// Files of rows, or folders of them, as for build. All tasks must find them under these names, so they usually lie in a bucket.
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// Number of tasks of sort, at most 4096. Each gets whole files, or row groups of Parquet files, of about the same size.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=4_096))]
    tasks: u16,
    #[command(flatten)]
    recipe: Recipe,
}

/// Which rows to sort.
#[derive(Args)]
pub struct SortArguments {
    #[command(flatten)]
    archive: ArchiveOptions,
    /// The number of the task, from 0.
    #[arg(long, value_name = "N")]
    task: u16,
    #[command(flatten)]
    work: WorkOptions,
}

/// Which build to finish.
#[derive(Args)]
pub struct FinishArguments {
    #[command(flatten)]
    archive: ArchiveOptions,
}

/// Claims the path, and stores the plan. One of the same files and options stays, with the tasks that are done.
pub fn plan(arguments: &PlanArguments, variables: impl Variables) -> Result<String, LoadError> {
    let (_runtime, archive) = arguments.archive.open(variables)?;
    let plan = Plan::new(Build::new(&archive, &arguments.recipe), list(&archive, &arguments.files)?, arguments.tasks)?;
    if let Some((incarnation, None)) = archive.store.runtime.block_on(archive.last_build())?
        && Objects::new(&archive, incarnation).plan().is_ok_and(|earlier| earlier.is_some_and(|earlier| earlier.is_same(&plan)))
    {
        return Ok(format!("{} has this plan already, and keeps the tasks that are done\n{plan}", archive.layout.path()));
    }
    if let Found::Finished(document) = plan.build.claim(&archive)? {
        return publish::compare(&archive, &arguments.recipe, &plan.digest, &document);
    }
    Objects::new(&archive, plan.build.incarnation).put_plan(&plan)?;
    Ok(format!("{} is planned\n{plan}", archive.layout.path()))
}

/// Turns the files of a task into a run.
pub fn sort(arguments: &SortArguments, variables: impl Variables) -> Result<String, LoadError> {
    let ((_runtime, archive), task) = (arguments.archive.open(variables)?, usize::from(arguments.task));
    let (objects, Some(plan)) = open(&archive)? else { return Ok(is_finished(&archive)) };
    let splits = plan.tasks.get(task).ok_or_else(|| no_such_task(task, plan.tasks.len()))?;
    let (work, mut seen) = (arguments.work.open()?, BTreeMap::<usize, Seen>::new());
    let (mut inputs, mut sorting) = (plan.build.inputs(&work)?, Sorting::new(&plan.build.recipe, &work, arguments.work.memory_bytes())?);
    for split in splits {
        let part = split.open(&archive.store)?;
        inputs.read_one(&part, seen.entry(split.input).or_default(), &mut |row| sorting.take(row))?;
        // A file may also change while it is read.
        split.open(&archive.store)?;
    }
    let (sorted, totals) = sorting.finish(inputs)?;
    log(format!("{} rows read: storing them", totals.rows));
    let summary = format!("task {task}: {} rows sorted\n", totals.rows);
    let run = run::upload(&archive.store, objects.new_run(task), &sorted, plan.build.recipe.shards)?;
    objects.put_sorted(task, &SortReceipt { run, totals, seen })?;
    Ok(summary)
}

/// Merges one shard from all runs, and uploads its files.
pub(super) fn build_shard(archive: &Archive, arguments: &Arguments, ordinal: u16) -> Result<String, LoadError> {
    let (objects, Some(plan)) = open(archive)? else { return Ok(is_finished(archive)) };
    let defaults = Recipe::from_arg_matches(&Recipe::augment_args(Command::new("build")).get_matches_from(["build"]));
    if arguments.recipe != plan.build.recipe && defaults.is_ok_and(|defaults| defaults != arguments.recipe) {
        return Err(LoadError::Refused("with --task, the plan gives the options about shards and rows: leave them out".to_owned()));
    }
    if ordinal >= plan.build.recipe.shards {
        return Err(no_such_task(ordinal.into(), plan.build.recipe.shards.into()));
    }
    let ((runs, totals), work) = (objects.sorted(&plan)?, arguments.work.open()?);
    let (sorted, records) = run::download(&archive.store, &runs, ordinal, &work.folder("rows")?)?;
    let writer = ShardWriter::new(archive, &plan.build, &work, totals.level, arguments.work.memory_bytes())?;
    let uploaded = writer.write(ordinal, sorted.read(0)?)?;
    let summary = format!("task {ordinal}: {} keys, {} bytes\n", uploaded.keys, uploaded.bytes);
    objects.put_built(ordinal.into(), &BuildReceipt { uploaded, records })?;
    Ok(summary)
}

/// Checks all receipts, makes the archive exist, and removes the runs.
pub fn finish(arguments: &FinishArguments, variables: impl Variables) -> Result<String, LoadError> {
    let (_runtime, archive) = arguments.archive.open(variables)?;
    let (objects, plan) = open(&archive)?;
    let summary = match plan {
        None => is_finished(&archive),
        Some(plan) => {
            let (runs, totals) = objects.sorted(&plan)?;
            publish::publish(&archive, &plan.build, &plan.digest, &totals, &objects.built(&plan, &runs)?)?
        }
    };
    objects.remove_runs()?;
    Ok(summary)
}

/// The objects of the build at a path, and its plan unless it is finished.
fn open(archive: &Archive) -> Result<(Objects<'_>, Option<Plan>), LoadError> {
    let none = || LoadError::Refused(format!("{} has no plan: check --path, and run `strata-load plan` first", archive.layout.path()));
    let (incarnation, finished) = archive.store.runtime.block_on(archive.last_build())?.ok_or_else(none)?;
    let objects = Objects::new(archive, incarnation);
    let plan = if finished.is_some() { None } else { Some(objects.plan()?.ok_or_else(none)?) };
    Ok((objects, plan))
}

fn is_finished(archive: &Archive) -> String {
    format!("{} holds a finished build: nothing to do\n", archive.layout.path())
}

fn no_such_task(task: usize, count: usize) -> LoadError {
    LoadError::Refused(format!(
        "the plan has the tasks 0 to {}, and no task {task}: correct --task, or the completions of the Job",
        count - 1
    ))
}
