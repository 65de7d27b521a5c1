//! `strata-node rehearse`: restores a backup into scratch space, and compares it with digests of the live cluster.
//!
//! ```text
//! plan ─► for each shard: fetch ─► replay to the digest's entry ─► compare ─► replay to the cut ─► read its segments ─► delete it
//! ```
//!
//! The planner, the fetch machine and the replay are those of a node's restore. The object store refuses writes unsent.
//!
//! Exit codes: 0 passed, 1 failed, 2 no verdict, 130 after SIGINT, 143 after SIGTERM.

mod replay;
mod segments;
mod shard;

use super::bucket_arguments::BucketArguments;
use crate::{
    config,
    shell::{
        runtime::clock::SystemClock,
        s3::{inspect::BucketReader, object_stores::ObjectStores},
    },
};
use clap::Args;
use replay::LiveDigest;
use std::{
    fmt::Display,
    fs,
    io::Write,
    path::{Path, PathBuf},
    time::Duration,
};
use strata_archive::{
    format::layout::Layout,
    restore::{Options, Plan, PlanError, Target},
    store::{ErrorClass, ObjectError},
};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::oneshot,
};

/// The pause before a request is repeated.
const RETRY: Duration = Duration::from_secs(1);

/// Maximum number of attempts to remove the scratch folder. Unfinished work adds files until their folder is gone.
const REMOVALS_MAX: usize = 16;

/// Which backup to rehearse, and where.
#[derive(Args, Clone)]
pub struct Arguments {
    #[command(flatten)]
    bucket: BucketArguments,
    /// Name of the backup. verify-bucket lists the names.
    #[arg(long)]
    backup: String,
    /// An existing folder with room for twice the largest shard. Its contents are left alone.
    #[arg(long)]
    scratch: PathBuf,
    /// What a shard held at a log entry, from status.digests of the KVBackup. Repeat it for each shard.
    #[arg(long, value_name = "SHARD:INDEX:SHA256", value_parser = LiveDigest::parse)]
    digest: Vec<LiveDigest>,
    /// Give up after this many seconds.
    #[arg(long, default_value_t = 43_200)]
    deadline_seconds: u64,
    /// How long to retry failures of the object store, in seconds.
    #[arg(long, default_value_t = 30)]
    patience_seconds: u64,
    /// Also write the verdict to this file, such as /dev/termination-log.
    #[arg(long)]
    verdict_file: Option<PathBuf>,
}

/// Why a rehearsal did not pass.
#[derive(Debug)]
enum Failure {
    /// The backup cannot be restored, or differs from the cluster.
    Unsound(String),
    /// Something else went wrong, which says nothing about the backup.
    NoVerdict(String),
    /// The signal of this number ended it.
    Stopped(i32),
}

impl From<ObjectError> for Failure {
    fn from(error: ObjectError) -> Failure {
        Failure::NoVerdict(format!("cannot read the bucket: {error}"))
    }
}

impl Failure {
    fn local(error: impl Display) -> Failure {
        Failure::NoVerdict(error.to_string())
    }

    fn of_scratch(error: impl Display) -> Failure {
        Failure::NoVerdict(format!("cannot restore into the scratch folder: {error}"))
    }

    /// For an object that is missing or damaged.
    fn of_object(key: &str, error: ObjectError) -> Failure {
        Failure::Unsound(match error.class {
            ErrorClass::NotFound => format!("{key} is missing"),
            _ if error.message.contains(key) => error.message,
            _ => format!("{key}: {}", error.message),
        })
    }
}

/// Rehearses, prints the verdict, and returns the exit code. After the deadline or a signal, a thread may still be inside RocksDB.
pub fn run(arguments: &Arguments, variables: impl Iterator<Item = (String, String)>) -> i32 {
    let settings = arguments.bucket.settings(variables).map_err(Failure::local);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(Failure::local);
    let (code, verdict) = match settings.and_then(|settings| runtime?.block_on(in_scratch(arguments, settings))) {
        Ok(summary) => (0, format!("passed: {summary}")),
        Err(Failure::Unsound(why)) => (1, format!("failed: {why}")),
        Err(Failure::NoVerdict(why)) => (2, format!("no verdict: {why}")),
        // A Job takes 1 and 2 as final, but must replace a pod that was evicted.
        Err(Failure::Stopped(number)) => (128 + number, format!("no verdict: stopped by signal {number}")),
    };
    // Whoever closed the output reads the exit code.
    let _ = writeln!(std::io::stdout(), "{verdict}");
    if let Some(Err(error)) = arguments.verdict_file.as_ref().map(|file| fs::write(file, &verdict)) {
        tell(&format!("cannot write --verdict-file: {error}"));
    }
    code
}

/// Removes its folder however the rehearsal ends.
async fn in_scratch(arguments: &Arguments, settings: config::Archive) -> Result<String, Failure> {
    // Signals are caught before there is anything to remove.
    let mut terminate = signal(SignalKind::terminate()).map_err(Failure::local)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(Failure::local)?;
    let folder = arguments.scratch.join(format!("rehearsal-{}-{}", SystemClock::start().wall_ms(), std::process::id()));
    fs::create_dir(&folder).map_err(|error| Failure::NoVerdict(format!("cannot create {}: {error}; check --scratch", folder.display())))?;
    let outcome = tokio::select! {
        biased;
        outcome = within_deadline(arguments.clone(), settings, folder.clone()) => outcome,
        _ = terminate.recv() => Err(Failure::Stopped(SignalKind::terminate().as_raw_value())),
        _ = interrupt.recv() => Err(Failure::Stopped(SignalKind::interrupt().as_raw_value())),
    };
    let mut removed = fs::remove_dir_all(&folder);
    for _ in 1..REMOVALS_MAX {
        removed = removed.or_else(|_| fs::remove_dir_all(&folder));
    }
    if let Err(error) = removed {
        tell(&format!("cannot remove {}: {error}", folder.display()));
    }
    outcome
}

/// The work has its own thread, since a scan of a tablet cannot be interrupted.
async fn within_deadline(arguments: Arguments, settings: config::Archive, scratch: PathBuf) -> Result<String, Failure> {
    let (sender, receiver) = oneshot::channel::<Result<String, Failure>>();
    let seconds = arguments.deadline_seconds;
    let work = move || {
        // Requests go on in the runtime's workers while this thread waits for the disk.
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().map_err(Failure::local);
        let _ = sender.send(runtime.and_then(|runtime| runtime.block_on(rehearse(&arguments, &settings, &scratch))));
    };
    std::thread::Builder::new().name("rehearsal".to_owned()).spawn(work).map_err(Failure::local)?;
    match tokio::time::timeout(Duration::from_secs(seconds), receiver).await {
        Ok(Ok(outcome)) => outcome,
        Ok(Err(_)) => Err(Failure::local("the rehearsal panicked")),
        Err(_) => Err(Failure::NoVerdict(format!("not finished within the deadline of {seconds} s"))),
    }
}

async fn rehearse(arguments: &Arguments, settings: &config::Archive, scratch: &Path) -> Result<String, Failure> {
    let stores = ObjectStores::read_only(settings, tokio::runtime::Handle::current());
    let reader = BucketReader { stores, clock: SystemClock::start(), patience_millis: arguments.patience_seconds.saturating_mul(1_000) };
    let plan = plan_backup(&reader, Layout::new(settings.path.as_str()).map_err(Failure::local)?, &arguments.backup).await?;
    if let Some(digest) = arguments.digest.iter().find(|digest| plan.shards.iter().all(|shard| shard.shard != digest.shard)) {
        return Err(Failure::Unsound(format!("the backup lacks shard {}, which has a digest", digest.shard)));
    }
    if let Some((shard, (last, _))) = plan.shards.iter().find_map(|shard| Some((shard.shard, shard.gap?))) {
        return Err(Failure::Unsound(format!("the log of shard {shard} has a gap after entry {last}")));
    }
    let (shards, folder) = (plan.shards.len(), scratch.join("shard"));
    let (mut compared, mut keys, mut cold) = (0_usize, 0_u64, 0_usize);
    for (done, wanted) in plan.shards.iter().enumerate() {
        tell(&format!("shard {}, {} of {shards}", wanted.shard, done + 1));
        let digest = arguments.digest.iter().find(|digest| digest.shard == wanted.shard);
        let checked = shard::check(&reader, &plan, wanted, digest.cloned(), &folder).await?;
        fs::remove_dir_all(&folder).map_err(Failure::of_scratch)?;
        if let Some(digest) = digest.filter(|_| !checked.is_compared) {
            tell(&format!("shard {} is not compared: its digest is older than its checkpoint", digest.shard));
        }
        compared += usize::from(checked.is_compared);
        keys += checked.keys;
        cold += checked.segments;
    }
    let bytes = plan.file_bytes() + plan.log_bytes();
    // The operator parses the last two numbers.
    Ok(format!("restored {keys} keys from {bytes} bytes, read {cold} segments, compared {compared} of {shards} shards"))
}

async fn plan_backup(reader: &BucketReader, layout: Layout, name: &str) -> Result<Plan, Failure> {
    let options = Options { compares_entries: true, ..Options::default() };
    match reader.plan(reader.stores.place(), layout, Target::Named(name.to_owned()), options).await?.0 {
        Ok(plan) => Ok(plan),
        Err(error @ PlanError::Level(_)) => Err(Failure::local(error)),
        Err(error) => Err(Failure::Unsound(error.to_string())),
    }
}

async fn pause() {
    let _elapsed = tokio::time::timeout(RETRY, std::future::pending::<()>()).await;
}

fn tell(line: &str) {
    // Progress that nobody reads is no failure.
    let _ = writeln!(std::io::stderr(), "rehearse: {line}");
}
