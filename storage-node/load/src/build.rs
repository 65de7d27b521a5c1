//! `strata-load build`: reads files of rows, and writes the archive of a cluster that holds them.
//!
//! Exit codes: 0 the archive is complete, 1 it is not.

use crate::{
    LoadError,
    archive::{Archive, Found},
    bucket::{self, Bucket},
    csv::CsvOptions,
    folder,
    input::{Input, Inputs},
    rdb,
    row::{Row, Value, shown},
    sample::Samples,
    sort::{Sorted, Sorter},
    table::TableOptions,
    tablet::{self, ShardRows},
    work_folder::WorkFolder,
};
use clap::Args;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use std::{
    collections::BTreeMap,
    fmt::Write as _,
    fs,
    io::Write,
    path::PathBuf,
    process::ExitCode,
    sync::atomic::{AtomicU16, Ordering},
    thread::{Builder, available_parallelism},
};
use strata_archive::{
    Cut,
    format::{
        documents::{ClusterDocument, ShardDocument, TableDocument},
        layout::Layout,
    },
    limits::PART_BYTES,
    write::checkpoint::CheckpointRequest,
};
use strata_base::{Epoch, FeatureLevel, IncarnationId, ShardId, SlotRange, TableId};
use strata_engine::tablet::{RocksSettings, RocksTabletStore};
use strata_kv::format::record::{self, Keyspace};
use strata_node::{
    cli::{
        bucket_arguments::{BucketArguments, NoBucket},
        run::seed,
    },
    config,
    shell::{runtime::clock::SystemClock, s3::object_stores::ObjectStores},
};

/// The table of a cluster.
const TABLE: TableId = TableId(0);

/// Rows between two looks at the clock.
const ROWS_PER_LOOK: u64 = 1 << 14;

/// The time between two lines about progress, in milliseconds.
const LINE_MILLIS: u64 = 2_000;

/// The most shards that are written at once: each reads all sorted files of rows, with a buffer for each.
const WORKERS_MAX: usize = 8;

/// What RocksDB takes beside the memory that rows are sorted in, in bytes: no tablet is read, and little is written through it.
const ROCKS: RocksSettings = RocksSettings { block_cache_bytes: 8 << 20, write_buffer_bytes: 8 << 20, open_files: 512, direct_io: false };

/// What to load, and where to.
#[derive(Args)]
pub struct Arguments {
    #[command(flatten)]
    bucket: BucketArguments,
    /// Files of rows, or folders of them: Parquet, JSON lines, CSV, or RDB files of Redis or Valkey, plain or compressed with gzip or zstd.
    /// s3://BUCKET/KEY is an object or a folder at --endpoint, and "-" is standard input. Where a key comes more than once, the last row counts.
    #[arg(required = true)]
    files: Vec<PathBuf>,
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
    /// Folder for temporary files, with room for about twice the size of all rows. The build makes a folder of its own in it.
    #[arg(long)]
    work_dir: PathBuf,
    /// Memory in which rows are sorted, in MiB.
    #[arg(long, default_value_t = 512, value_parser = clap::value_parser!(u32).range(16..))]
    memory_mib: u32,
    /// Load only this database of RDB files, as database 0. By default every key stays in its database.
    #[arg(long)]
    database: Option<u64>,
    /// Leave out what nodes do not support, such as the values of modules, and say how much it was.
    #[arg(long)]
    skip_unsupported: bool,
    /// How long to retry temporary failures of the store, in seconds.
    #[arg(long, default_value_t = 120)]
    patience_seconds: u64,
    /// Number of keys that the summary shows with their values; 0 keeps all data out of it.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u16).range(..=1_000))]
    show_keys: u16,
    #[command(flatten)]
    table: TableOptions,
    #[command(flatten)]
    csv: CsvOptions,
}

/// Builds, and says by the exit code whether the archive is complete.
pub fn run(arguments: &Arguments, variables: impl Iterator<Item = (String, String)>) -> ExitCode {
    let settings = arguments.bucket.settings(variables).map_err(|error: NoBucket| LoadError::Refused(error.to_string()));
    match settings.and_then(|settings| build(arguments, &settings)) {
        Ok(summary) => {
            // Whoever closed the output reads the exit code.
            let _ = std::io::stdout().lock().write_all(summary.as_bytes());
            ExitCode::SUCCESS
        }
        Err(error) => {
            tell(&error.to_string());
            ExitCode::FAILURE
        }
    }
}

/// A line for people, beside the answer.
fn tell(line: &str) {
    // Progress that nobody reads is no failure.
    let _ = writeln!(std::io::stderr(), "strata-load: {line}");
}

/// A build under way.
struct Build<'a> {
    arguments: &'a Arguments,
    files: Vec<Input>,
    archive: Archive,
    runtime: tokio::runtime::Runtime,
    incarnation: IncarnationId,
    work: WorkFolder,
    now_ms: u64,
}

/// What was read.
struct Rows {
    sorted: Sorted,
    /// The feature level of the archive.
    level: FeatureLevel,
    count: u64,
    digest: String,
    left_out: BTreeMap<String, u64>,
    doubts: crate::doubts::Doubts,
}

/// A shard in the bucket.
struct Uploaded {
    document: ShardDocument,
    keys: u64,
    bytes: u64,
    expired: u64,
    libraries: u64,
    samples: Samples,
}

fn build(arguments: &Arguments, settings: &config::Archive) -> Result<String, LoadError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let clock = SystemClock::start();
    let mut draws = fastrand::Rng::with_seed(seed(clock));
    let (incarnation, cluster) = (IncarnationId(draws.u64(..)), format!("{:032x}", draws.u128(..)));
    let stores = ObjectStores::new(settings, runtime.handle().clone());
    let layout = Layout::new(settings.path.as_str()).map_err(|error| LoadError::Refused(error.to_string()))?;
    let patience_millis = arguments.patience_seconds.saturating_mul(1_000);
    let archive = Archive { place: stores.place(), stores, layout, clock, patience_millis };
    let list = |path: &PathBuf| {
        let name = path.display().to_string();
        let parts = match bucket::address(&name)? {
            Some((bucket, key)) => Bucket::new(&archive, bucket, runtime.handle()).parts(key)?,
            None => folder::parts(path)?,
        };
        Ok(Input { name, parts })
    };
    let files = arguments.files.iter().map(list).collect::<Result<_, LoadError>>()?;
    let work = WorkFolder::new(&arguments.work_dir, draws.u64(..), &mut tell)?;
    let build = Build { arguments, files, archive, runtime, incarnation, work, now_ms: clock.now().wall_ms };
    if let Found::Finished(document) = build.runtime.block_on(build.archive.claim(&cluster, incarnation))? {
        return build.compare(&document);
    }
    let rows = build.read()?;
    if rows.count == 0 {
        return Err(LoadError::Refused(
            "the archive would have no keys, since the input has no rows: check the job that wrote it".to_owned(),
        ));
    }
    let shards = build.write(&rows)?;
    if shards.iter().all(|shard| shard.keys == 0) {
        let rows = rows.count;
        let expired = shards.iter().find_map(|shard| shard.samples.expired()).map_or(String::new(), |key| format!(", such as {key}"));
        return Err(LoadError::Refused(format!(
            "the archive would have no keys, from {rows} rows: check the files and their expire times{expired}"
        )));
    }
    let document = build.document(cluster, &shards, &rows);
    let plan = build.runtime.block_on(build.archive.publish(&document))?;
    if plan.shards.len() != shards.len() {
        return Err(LoadError::Broken(format!("{} shards were written, and a restore would find {}", shards.len(), plan.shards.len())));
    }
    Ok(build.summary(&rows, &shards))
}

impl Build<'_> {
    fn inputs(&self) -> Result<Inputs<'_>, LoadError> {
        let Arguments { shards, one_slot, database, skip_unsupported, ref table, ref csv, .. } = *self.arguments;
        let mut digest = Sha256::new_with_prefix(format!("{shards} {one_slot} {database:?} {skip_unsupported}\n{:?}", table.columns));
        // Without these flags the digest is that of releases which lack them, so that their archives are recognised.
        if table.time_unit.is_some() || *csv != CsvOptions::default() {
            digest.update(format!("{:?} {csv:?}", table.time_unit));
        }
        Ok(Inputs {
            rdb: rdb::Options { database, skips_unsupported: skip_unsupported },
            table,
            csv,
            now_ms: self.now_ms,
            spool: self.work.folder("input")?.join("copy.parquet"),
            digest,
            left_out: BTreeMap::new(),
            doubts: Default::default(),
        })
    }

    /// The slots of each shard.
    fn slots(&self) -> Vec<SlotRange> {
        SlotRange::of_table(self.arguments.shards, self.arguments.one_slot)
    }

    /// Whether a finished build was one of the same files: then there is nothing to do.
    fn compare(&self, document: &ClusterDocument) -> Result<String, LoadError> {
        let path = self.archive.layout.path();
        tell(&format!("{path} holds a finished build: comparing its files with these"));
        let mut inputs = self.inputs()?;
        self.files.iter().try_for_each(|input| inputs.sum(input))?;
        let has_level = match self.fixed_level() {
            Some(level) => document.feature_level() == level,
            None => document.feature_level().is_first() || document.settings.contains_key(RAISED),
        };
        if document.settings.get(LOADED) == Some(&json!(hex(inputs.digest))) && has_level {
            return Ok(format!(
                "{path} already holds an archive of the same files: nothing to do; `strata-node verify-bucket --deep` checks it\n"
            ));
        }
        Err(LoadError::Refused(format!(
            "{path} already holds an archive of other files or options: choose another path with --path, such as one with today's date"
        )))
    }

    /// Reads all files, and sorts their rows.
    fn read(&self) -> Result<Rows, LoadError> {
        let slots = self.slots();
        let shard_of = |slot: u16| slots.partition_point(|range| range.last() < slot) as u16;
        let folder = self.work.folder("rows")?;
        let mut sorter = Sorter::new(&folder, (self.arguments.memory_mib as usize) << 20, self.arguments.shards);
        let (mut inputs, mut count, mut told_ms, mut packed) = (self.inputs()?, 0_u64, 0, Vec::new());
        let (mut level, mut above_level) = (self.arguments.feature_level.unwrap_or_default(), 0_u64);
        for input in &self.files {
            inputs.read(input, &mut |row| {
                if !self.fits_level(&row)? {
                    above_level += 1;
                    return Ok(());
                }
                level = level.max(row.level());
                packed.clear();
                row.pack(&mut packed);
                let meta_key = match row.value {
                    Value::Library(_) => record::library_key(&row.key),
                    _ => Keyspace { database: row.database, is_one_slot: self.arguments.one_slot }.meta_key(&row.key),
                };
                let (slot, _) = record::place(&meta_key).expect("a meta key begins with its place");
                sorter.push(shard_of(slot), &meta_key, &packed)?;
                count += 1;
                if count.is_multiple_of(ROWS_PER_LOOK) && self.archive.clock.monotonic_ms() >= told_ms + LINE_MILLIS {
                    told_ms = self.archive.clock.monotonic_ms();
                    tell(&format!("{count} rows read"));
                }
                Ok(())
            })?;
        }
        tell(&format!("{count} rows read: writing {} shards", self.arguments.shards));
        inputs.left_out.insert(format!("not supported: string too long for --feature-level {level}"), above_level);
        Ok(Rows { sorted: sorter.finish()?, level, count, digest: hex(inputs.digest), left_out: inputs.left_out, doubts: inputs.doubts })
    }

    /// The level that no row may raise. A job with `--skip-unsupported` may feed a cluster that refuses a higher one.
    fn fixed_level(&self) -> Option<FeatureLevel> {
        self.arguments.feature_level.or(self.arguments.skip_unsupported.then_some(FeatureLevel::FIRST))
    }

    /// Whether that level allows a row. One that may not be left out either is an error.
    fn fits_level(&self, row: &Row) -> Result<bool, LoadError> {
        let fits = self.fixed_level().is_none_or(|level| row.level() <= level);
        if fits || self.arguments.skip_unsupported {
            return Ok(fits);
        }
        let (key, level) = (shown(&row.key), row.level());
        Err(LoadError::Refused(format!("the string {key} needs feature level {level}: raise --feature-level, or use --skip-unsupported")))
    }

    /// Writes and uploads all shards, several at once.
    fn write(&self, rows: &Rows) -> Result<Vec<Uploaded>, LoadError> {
        let store = RocksTabletStore::new(&self.work.folder("tablets")?, ROCKS)?;
        let workers = available_parallelism().map_or(1, |cores| cores.get()).min(WORKERS_MAX).min(self.arguments.shards.into());
        let memory_bytes = ((self.arguments.memory_mib as usize) << 20) / workers;
        let (next, shards) = (AtomicU16::new(0), self.arguments.shards);
        let work = || {
            let mut uploaded = Vec::new();
            loop {
                let ordinal = next.fetch_add(1, Ordering::Relaxed);
                if ordinal >= shards {
                    return Ok(uploaded);
                }
                // The others end after the shard that they are at.
                let shard = self.write_shard(&store, rows, ordinal, memory_bytes).inspect_err(|_| next.store(shards, Ordering::Relaxed))?;
                uploaded.push(shard);
                tell(&format!("shard {} of {shards} is in the bucket", ordinal + 1));
            }
        };
        let mut uploaded: Vec<Uploaded> = Vec::new();
        std::thread::scope(|scope| {
            let spawn = |nth| Builder::new().name(format!("shards-{nth}")).spawn_scoped(scope, work);
            let threads = (0..workers).map(spawn).collect::<Result<Vec<_>, _>>()?;
            for thread in threads {
                let done: Result<Vec<Uploaded>, LoadError> = thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
                uploaded.extend(done?);
            }
            Ok::<_, LoadError>(())
        })?;
        uploaded.sort_by_key(|shard| shard.document.shard);
        Ok(uploaded)
    }

    fn write_shard(&self, store: &RocksTabletStore, rows: &Rows, ordinal: u16, memory_bytes: usize) -> Result<Uploaded, LoadError> {
        let shard = ShardId::derive(self.incarnation.0, TABLE.0, ordinal.into());
        let due_folder = self.work.folder(&format!("due-{ordinal}"))?;
        let due = Sorter::new(&due_folder, memory_bytes, 1);
        let slots = self.slots()[usize::from(ordinal)];
        let level = rows.level;
        let samples = Samples::new(self.arguments.show_keys.into(), self.now_ms);
        let loaded = ShardRows { shard, slots, level, now_ms: self.now_ms, rows: rows.sorted.read(ordinal)?, due, samples }.write(store)?;
        fs::remove_dir_all(&due_folder)?;
        let folder = self.work.folder("checkpoints")?.join(ordinal.to_string());
        let files = tablet::checkpoint(&loaded.tablet, &folder)?;
        let Archive { place, layout, .. } = self.archive.clone();
        let at = Cut { fork_epoch: 0, index: loaded.applied.index, term: loaded.applied.term, hlc: loaded.applied.hlc };
        let request = CheckpointRequest {
            place,
            layout,
            incarnation: self.incarnation,
            shard,
            number: 0,
            at,
            source: "strata-load".to_owned(),
            files,
            previous: None,
            nonce: u128::from(self.incarnation.0) << 64 | u128::from(shard.0),
            part_bytes: PART_BYTES,
        };
        let bytes = self.runtime.block_on(self.archive.upload(request, &folder))?;
        drop(loaded.tablet);
        fs::remove_dir_all(&folder)?;
        strata_engine::tablet::TabletStore::retain(store, shard, None)?;
        let document = ShardDocument {
            shard,
            table: TABLE,
            slots,
            epoch: Epoch(1),
            members: Vec::new(),
            forks: Vec::new(),
            origin: None,
            // Not empty: without its checkpoint a restore fails.
            start: at,
            split_from: None,
        };
        let keys = loaded.applied.counts.total().keys;
        Ok(Uploaded { document, keys, bytes, expired: loaded.expired, libraries: loaded.libraries, samples: loaded.samples })
    }

    fn document(&self, cluster: String, shards: &[Uploaded], rows: &Rows) -> ClusterDocument {
        let mut document = ClusterDocument {
            cluster,
            incarnation: self.incarnation,
            number: 0,
            parent: None,
            shards: shards.iter().map(|shard| shard.document.clone()).collect(),
            lives: Vec::new(),
            tables: vec![TableDocument::default()],
            settings: [(LOADED.to_owned(), json!(rows.digest))].into(),
            retention: None,
        };
        document.raise_level(rows.level);
        if rows.level > self.arguments.feature_level.unwrap_or_default() {
            document.settings.insert(RAISED.to_owned(), json!(true));
        }
        document
    }

    fn summary(&self, rows: &Rows, shards: &[Uploaded]) -> String {
        let sum = |of: fn(&Uploaded) -> u64| shards.iter().map(of).sum::<u64>();
        let (keys, bytes, expired) = (sum(|shard| shard.keys), sum(|shard| shard.bytes), sum(|shard| shard.expired));
        let mut text = format!("{}: {keys} keys in {} shards, {bytes} bytes\n", self.archive.layout.path(), shards.len());
        let skipped = rows.left_out.iter().map(|(what, count)| (*count, what.clone()));
        let replaced = rows.count - keys - expired - sum(|shard| shard.libraries);
        let example = shards.iter().find_map(|shard| shard.samples.expired()).map_or(String::new(), |key| format!(", such as {key}"));
        let others = [(expired, format!("expired{example}")), (replaced, "replaced by later rows".to_owned())];
        for (count, why) in others.into_iter().chain(skipped).filter(|(count, _)| *count > 0) {
            // Writing into a text does not fail.
            let _ = writeln!(text, "left out: {count} {why}");
        }
        text + &rows.doubts.to_string() + &Samples::text(shards.iter().map(|shard| &shard.samples), self.arguments.show_keys.into())
    }
}

/// The setting of the cluster's document that says which files it was built of.
const LOADED: &str = "loadedFrom";

/// The setting that says that the rows have raised the feature level, and no flag.
const RAISED: &str = "levelRaisedByRows";

fn hex(digest: Sha256) -> String {
    digest.finalize().iter().fold(String::new(), |text, byte| text + &format!("{byte:02x}"))
}
