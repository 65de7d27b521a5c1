//! `strata-load apply`: merges files of rows into a table that serves clients.
//!
//! All rows are read and sorted before the first is written, so a mistake changes nothing. They go out in the order of their slots: a leader
//! then reads each block or slab once, and a slot says how far the load is.

use crate::{
    LoadError,
    bucket::Bucket,
    input::{Input, InputOptions},
    row::{Row, Value},
    sample::Samples,
    sort::{Merged, RowSorter, row_of},
    store::Store,
    work_folder::{WorkFolder, WorkOptions},
};
use bytes::Bytes;
use clap::{Args, builder::Resettable};
use std::{collections::BTreeMap, path::PathBuf};
use strata_base::SlotRange;
use strata_client::{
    clock::Timer,
    endpoint::TargetArguments,
    key::{Content, Key},
    limits::PROGRESS,
    merge::{MergeOptions, Merger},
    output::{log, say},
};
use strata_kv::{format::rdb, protocol::slot::slot_of};
use strata_node::cli::bucket_arguments::BucketArguments;
use tokio::runtime::Runtime;

/// What to merge, and where to.
#[derive(Args)]
#[command(mut_args(|flag| flag.required_unless_present(Resettable::Reset)))]
#[command(mut_arg("bucket", |flag| flag.hide(true)), mut_arg("path", |flag| flag.hide(true)))]
pub struct Arguments {
    /// Files of rows, or folders of them, as for build. Where a key comes more than once, the last row counts.
    #[arg(required = true)]
    files: Vec<PathBuf>,
    #[command(flatten)]
    target: TargetArguments,
    #[command(flatten)]
    merge: MergeOptions,
    /// How long to wait for locked keys, full disks and other temporary failures, in seconds.
    #[arg(long, default_value_t = 120)]
    patience_seconds: u64,
    #[command(flatten)]
    work: WorkOptions,
    #[command(flatten)]
    input: InputOptions,
    #[command(flatten, next_help_heading = "For files in a bucket")]
    bucket: BucketArguments,
}

/// Merges, and writes the summary.
pub fn run(arguments: &Arguments) -> Result<(), LoadError> {
    let runtime = Runtime::new()?;
    let store =
        |name: &str| arguments.bucket.settings_in(name).map(|settings| Store::new(&settings, arguments.patience_seconds, runtime.handle()));
    let list = |path: &PathBuf| Input::list(path, |name| Ok(Bucket::new(&store(name)?, name, None)));
    let files = arguments.files.iter().map(list).collect::<Result<Vec<Input>, LoadError>>()?;
    let mut merger = Merger::connect(arguments.target.target(arguments.patience_seconds)?, arguments.merge.clone())?;
    let (work, slots) = (arguments.work.open()?, arguments.merge.slots.unwrap_or(SlotRange::ALL));
    let (rows, count) = sort(arguments, &files, &work, slots, merger.now_ms)?;
    if count > 0 && !arguments.merge.dry_run {
        log("an interruption from here on leaves a part of the rows merged; the same command finishes them");
    }
    if let Err(error) = write(&mut merger, rows, count, slots) {
        merger.left_out.say("left out");
        return Err(LoadError::Broken(format!("{error}; {}", resumption(&merger, slots))));
    }
    Ok(merger.conclude(false)?)
}

/// The rows of these slots, and their number with those that later ones replace. Times to live count from `now_ms`.
fn sort(arguments: &Arguments, files: &[Input], work: &WorkFolder, slots: SlotRange, now_ms: u64) -> Result<(Merged, u64), LoadError> {
    let mut options = arguments.input.clone();
    options.table.columns.expects_deletions = true;
    let (mut inputs, show_keys) = (options.inputs(work, now_ms)?, options.show_keys.into());
    let (mut sorter, mut samples) =
        (RowSorter::new(&work.folder("rows")?, arguments.work.memory_bytes(), 1), Samples::new(show_keys, now_ms));
    let mut expired = 0_u64;
    for input in files {
        inputs.read(input, &mut |row| {
            // Libraries go first, and belong to the first slot.
            let place = if matches!(row.value, Value::Library(_)) { 0 } else { slot_of(&row.key) + 1 };
            if !slots.contains(place.saturating_sub(1)) {
                return Ok(());
            }
            if row.expire_ms.is_some_and(|expire_ms| expire_ms <= now_ms) {
                expired += 1;
                samples.offer_expired(&row);
            } else {
                samples.offer(&row);
            }
            Ok(sorter.push(0, &[&place.to_be_bytes()[..], &row.meta_key(false)].concat(), &row)?)
        })?;
    }
    let mut summary = format!("{} rows read\n", sorter.rows());
    summary.extend(inputs.left_out.iter().filter(|(_, count)| **count > 0).map(|(why, count)| format!("left out: {count} {why}\n")));
    summary.extend((sorter.rows() == 0).then_some("check: there are no rows: did the job that wrote the files fail?\n"));
    let example = samples.expired().map_or(String::new(), |key| format!(", such as {key}"));
    summary.extend((expired > 0).then(|| format!("check: {expired} rows have expired and delete their keys{example}\n")));
    say(format!("{summary}{}{}", inputs.doubts, Samples::text([&samples].into_iter(), show_keys)).trim_end());
    let count = sorter.rows();
    Ok((sorter.finish()?.read(0)?, count))
}

fn write(merger: &mut Merger, rows: Merged, count: u64, slots: SlotRange) -> Result<(), LoadError> {
    let mut progress = Timer::start();
    for (nth, record) in rows.enumerate() {
        match row_of(record?, size_of::<u16>())? {
            Row { key, value: Value::Library(code), .. } => merger.put_library(&key, &code)?,
            Row { database, key, value, expire_ms } => {
                let content = whole(value)?.map_or(Content::Absent, |value| Content::Present(value, expire_ms));
                merger.put(Key { database: database.into(), name: key }, content)?;
            }
        }
        if progress.every(PROGRESS) {
            log(format!("{nth} of {count} rows; {}", resumption(merger, slots)));
        }
    }
    Ok(merger.finish()?)
}

/// The slot of the last confirmed key may have more rows.
fn resumption(merger: &Merger, slots: SlotRange) -> String {
    let first = merger.confirmed.as_ref().map_or(slots.first(), |key| slot_of(&key.name));
    format!("to resume from here, add --slots {first}-{}", slots.last())
}

/// The value of a key as a server takes it; none for a deletion.
fn whole(value: Value) -> Result<Option<rdb::Value>, LoadError> {
    Ok(match value {
        Value::String(string) => Some(rdb::Value::String(string)),
        Value::Hash(fields) => Some(rdb::Value::Hash(
            last_of_each(fields).into_iter().map(|(name, value)| rdb::Field { name, value, expire_ms: None }).collect(),
        )),
        Value::SortedSet(members) => Some(rdb::Value::SortedSet(last_of_each(members))),
        Value::Dumped(payload) => {
            let damaged = || LoadError::Broken("a sorted file does not hold what was written into it: the disk may be failing".to_owned());
            Some(strata_rdb::read_payload(&payload).ok().flatten().ok_or_else(damaged)?)
        }
        Value::Deleted => None,
        Value::Library(_) => unreachable!("a library is no key"),
    })
}

/// As HSET does: a name keeps its first place, and gets its last value. RESTORE refuses a name that comes twice.
fn last_of_each<T>(pairs: Vec<(Bytes, T)>) -> Vec<(Bytes, T)> {
    let (mut places, mut kept) = (BTreeMap::new(), Vec::with_capacity(pairs.len()));
    for pair in pairs {
        match *places.entry(pair.0.clone()).or_insert(kept.len()) {
            place if place == kept.len() => kept.push(pair),
            place => kept[place] = pair,
        }
    }
    kept
}
