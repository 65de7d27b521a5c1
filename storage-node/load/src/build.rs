//! `strata-load build`: reads files of rows, and writes the archive of a cluster that holds them.
//!
//! ```text
//! claim the path ─► rows: read and sort ─► shard: write and upload each ─► publish
//! ```
//!
//! [`tasks`] spreads the same steps over many machines.

mod publish;
mod rows;
mod shard;
pub mod tasks;

use crate::{
    LoadError,
    archive::{Archive, Found},
    bucket::Bucket,
    csv::CsvOptions,
    input::{Input, InputOptions, Inputs},
    store::Store,
    work_folder::{WorkFolder, WorkOptions},
    workers,
};
use clap::Args;
use rows::Sorting;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use shard::ShardWriter;
use std::{path::PathBuf, thread::available_parallelism};
use strata_archive::format::{documents::ClusterDocument, layout::Layout};
use strata_base::{FeatureLevel, IncarnationId, SlotRange};
use strata_client::output::log;
use strata_node::cli::{bucket_arguments::BucketArguments, run::seed};
use tokio::runtime::Runtime;

/// The most shards that are written at once: each reads all sorted files of rows, with a buffer for each.
const WORKERS_MAX: usize = 8;

/// What to load, and where to.
#[derive(Args)]
pub struct Arguments {
    #[command(flatten)]
    archive: ArchiveOptions,
    /// Files of rows, or folders of them: Parquet, JSON lines, CSV, or RDB files of Redis or Valkey, plain or compressed with gzip or zstd.
    /// s3://BUCKET/KEY is an object or a folder at --endpoint, and "-" is standard input. Where a key comes more than once, the last row counts.
    #[arg(required_unless_present = "task")]
    files: Vec<PathBuf>,
    /// Write only this shard, from 0, of the build that `plan` and `sort` have prepared at --path. The plan gives the files and options.
    #[arg(long, value_name = "N", conflicts_with = "files")]
    task: Option<u16>,
    #[command(flatten)]
    work: WorkOptions,
    #[command(flatten)]
    recipe: Recipe,
}

/// Where the archive is built.
#[derive(Args)]
struct ArchiveOptions {
    #[command(flatten)]
    bucket: BucketArguments,
    /// How long to retry temporary failures of the store, in seconds.
    #[arg(long, default_value_t = 120)]
    patience_seconds: u64,
}

/// The options that decide what an archive holds.
#[derive(Args, Clone, PartialEq, Serialize, Deserialize)]
struct Recipe {
    /// Number of shards, at most 512. The cluster that is restored from the archive has as many, whatever its spec.shards says.
    #[arg(long, default_value_t = 16, default_value_if("one_slot", "true", "1"), value_parser = clap::value_parser!(u16).range(1..=512))]
    shards: u16,
    /// Keep all keys in one slot of one shard, for a cluster with `spec.slots: One`.
    #[arg(long, conflicts_with = "shards")]
    one_slot: bool,
    /// Write the formats of this feature level, which a cluster then needs for the load. From level 3 on, small hashes keep the order of their fields.
    /// By default 1, or 3 if a string exceeds 8 MiB and --skip-unsupported is not given.
    #[arg(long, value_name = "N")]
    feature_level: Option<FeatureLevel>,
    #[command(flatten)]
    input: InputOptions,
}

/// What all steps of one build agree on.
#[derive(Serialize, Deserialize)]
struct Build {
    cluster: String,
    incarnation: IncarnationId,
    /// When it began, in milliseconds since the Unix epoch.
    now_ms: u64,
    recipe: Recipe,
}

/// The environment, which may override the keys of `--config`.
pub trait Variables: Iterator<Item = (String, String)> {}

impl<T: Iterator<Item = (String, String)>> Variables for T {}

/// Builds, and returns the summary.
pub fn run(arguments: &Arguments, variables: impl Variables) -> Result<String, LoadError> {
    let (_runtime, archive) = arguments.archive.open(variables)?;
    if let Some(ordinal) = arguments.task {
        return tasks::build_shard(&archive, arguments, ordinal);
    }
    let (files, build, work) = (list(&archive, &arguments.files)?, Build::new(&archive, &arguments.recipe), arguments.work.open()?);
    if let Found::Finished(document) = build.claim(&archive)? {
        return build.compare(&archive, &files, &work, &document);
    }
    let (mut inputs, mut sorting) = (build.inputs(&work)?, Sorting::new(&build.recipe, &work, arguments.work.memory_bytes())?);
    files.iter().try_for_each(|input| inputs.read(input, &mut |row| sorting.take(row)))?;
    let (digest, shards) = (hex(inputs.digest.clone()), usize::from(build.recipe.shards));
    let (sorted, totals) = sorting.finish(inputs)?;
    totals.require_rows()?;
    log(format!("{} rows read: writing {shards} shards", totals.rows));
    let threads = available_parallelism().map_or(1, |cores| cores.get()).min(WORKERS_MAX).min(shards);
    let writer = ShardWriter::new(&archive, &build, &work, totals.level, arguments.work.memory_bytes() / threads)?;
    let uploaded = workers::run_all(threads, shards, |ordinal| writer.write(ordinal as u16, sorted.read(ordinal as u16)?))?;
    publish::publish(&archive, &build, &digest, &totals, &uploaded)
}

fn list(archive: &Archive, files: &[PathBuf]) -> Result<Vec<Input>, LoadError> {
    let bucket = |name: &str| Ok(Bucket::new(&archive.store, name, Some(archive.layout.prefix())));
    files.iter().map(|path| Input::list(path, bucket)).collect()
}

impl ArchiveOptions {
    /// The archive's requests run on the runtime, which must outlive it.
    fn open(&self, variables: impl Variables) -> Result<(Runtime, Archive), LoadError> {
        let (settings, runtime) = (self.bucket.settings(variables)?, Runtime::new()?);
        let layout = Layout::new(settings.path.as_str()).map_err(|error| LoadError::Refused(error.to_string()))?;
        let store = Store::new(&settings, self.patience_seconds, runtime.handle());
        Ok((runtime, Archive { store, layout }))
    }
}

impl Recipe {
    /// The slots of each shard.
    fn slots(&self) -> Vec<SlotRange> {
        SlotRange::of_table(self.shards, self.one_slot)
    }

    /// The level that no row may raise. A job with `--skip-unsupported` may feed a cluster that refuses a higher one.
    fn fixed_level(&self) -> Option<FeatureLevel> {
        self.feature_level.or(self.input.skip_unsupported.then_some(FeatureLevel::FIRST))
    }
}

impl Build {
    fn new(archive: &Archive, recipe: &Recipe) -> Build {
        let mut rng = fastrand::Rng::with_seed(seed(archive.store.clock));
        let (incarnation, cluster) = (IncarnationId(rng.u64(..)), format!("{:032x}", rng.u128(..)));
        Build { cluster, incarnation, now_ms: archive.store.clock.now().wall_ms, recipe: recipe.clone() }
    }

    fn claim(&self, archive: &Archive) -> Result<Found, LoadError> {
        archive.store.runtime.block_on(archive.claim(&self.cluster, self.incarnation))
    }

    fn inputs(&self, work: &WorkFolder) -> Result<Inputs<'_>, LoadError> {
        let Recipe { shards, one_slot, input: options @ InputOptions { database, skip_unsupported, table, csv, .. }, .. } = &self.recipe;
        let mut digest = Sha256::new_with_prefix(format!("{shards} {one_slot} {database:?} {skip_unsupported}\n{:?}", table.columns));
        // Without these flags the digest is that of releases which lack them, so that their archives are recognised.
        if table.time_unit.is_some() || *csv != CsvOptions::default() {
            digest.update(format!("{:?} {csv:?}", table.time_unit));
        }
        Ok(Inputs { digest, ..options.inputs(work, self.now_ms)? })
    }

    /// Whether a finished build was one of the same files: then there is nothing to do.
    fn compare(&self, archive: &Archive, files: &[Input], work: &WorkFolder, document: &ClusterDocument) -> Result<String, LoadError> {
        log(format!("{} holds a finished build: comparing its files with these", archive.layout.path()));
        let mut inputs = self.inputs(work)?;
        files.iter().try_for_each(|input| inputs.sum(input))?;
        publish::compare(archive, &self.recipe, &hex(inputs.digest), document)
    }
}

fn hex(digest: Sha256) -> String {
    digest.finalize().iter().fold(String::new(), |text, byte| text + &format!("{byte:02x}"))
}
