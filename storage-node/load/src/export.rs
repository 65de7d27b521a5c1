//! `strata-load export`: writes the keys of a table to files.
//!
//! ```text
//! a part: a range of slots ─► scan ─► values ─┬───────────────┬─► part-00000.rdb, or TYPE/part-00000.parquet ─► _export/part-00000.json
//!                                             └─ large: spool ┘
//! ```
//!
//! - Several parts are written at once, each by a connection of its own. `_SUCCESS` comes last.
//! - A key is in the files once, or not at all if it expires meanwhile. One that cannot be read fails the export.
//! - A part that is done is not written again by `--resume`, unless the source is another one.

mod destination;
mod spool;
mod tables;

use crate::{LoadError, folder::EXPORT_MARKS, workers};
use bytes::Bytes;
use clap::{Args, ValueEnum, builder::Resettable};
use destination::{Destination, Output};
use serde::{Deserialize, Serialize};
use spool::Spool;
use std::{
    ffi::OsString,
    io,
    ops::ControlFlow,
    path::PathBuf,
    sync::{Mutex, PoisonError},
    time::Duration,
};
use strata_base::SlotRange;
use strata_client::{
    Error,
    clock::Timer,
    endpoint::{Endpoint, SourceArguments},
    key::{Content, Key},
    limits::PROGRESS,
    output::log,
    scan::{Selection, slot_range},
    server::Server,
    values::{self, Values},
    wire::Request,
};
use strata_kv::format::rdb::{Outline, Value};
use strata_node::cli::bucket_arguments::BucketArguments;
use tables::Tables;
use tokio::runtime::Runtime;

/// About how many keys of the table a part covers by default.
const PART_KEYS: u64 = 2_000_000;

const PLAN: &str = EXPORT_MARKS.0;
const SUCCESS: &str = EXPORT_MARKS.1;

/// Maximum number of times that a key is read which changes meanwhile.
const READS_MAX: usize = 3;

/// What to export, and where to.
#[derive(Args)]
#[command(mut_args(|flag| flag.required_unless_present(Resettable::Reset)))]
#[command(mut_arg("bucket", |flag| flag.hide(true)), mut_arg("path", |flag| flag.hide(true)))]
#[command(mut_arg("from", |flag| flag.help("The port for plain clients of a Strata, as redis://[USER@]HOST[:PORT], or rediss://… for TLS. The user chooses the table")))]
pub struct Arguments {
    /// An empty or new folder, or s3://BUCKET/KEY for one at --endpoint.
    folder: PathBuf,
    #[command(flatten)]
    source: SourceArguments,
    /// The format of the files.
    #[arg(long, value_enum, default_value_t)]
    format: FileFormat,
    /// Only the keys that begin with this text, which is no pattern.
    #[arg(long, value_name = "TEXT")]
    prefix: Option<OsString>,
    /// Only the keys of these hash slots, such as 0-8191.
    #[arg(long, value_name = "FIRST-LAST", value_parser = slot_range)]
    slots: Option<SlotRange>,
    /// Number of RDB files, or of Parquet files for each type. Default: one for every two million keys of the table.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=16_384))]
    parts: Option<u16>,
    /// Number of parts that are written at once. Each takes about 150 MiB of memory.
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=256))]
    connections: u16,
    /// Go on with an unfinished export in the folder, if there is one. Its finished parts stay if they came from this very node or scratch copy.
    #[arg(long)]
    resume: bool,
    /// Folder with room for the largest collections, one for each connection. Default: the system's temporary folder.
    #[arg(long, value_name = "DIR")]
    work_dir: Option<PathBuf>,
    /// How long to wait for a source that is still starting, such as a scratch copy, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    startup_seconds: u64,
    #[command(flatten, next_help_heading = "For a folder in a bucket")]
    bucket: BucketArguments,
}

#[derive(Clone, Copy, Default, PartialEq, ValueEnum, Serialize, Deserialize)]
enum FileFormat {
    /// A folder for each type, with a row for each string or element.
    #[default]
    Parquet,
    /// Files of Redis, which also have consumer groups and functions.
    Rdb,
}

/// What a resumed export must have in common with the first attempt.
#[derive(PartialEq, Serialize, Deserialize)]
struct Plan {
    table: String,
    format: FileFormat,
    prefix: Vec<u8>,
    slots: SlotRange,
    parts: u16,
}

/// Written when all files of a part are.
#[derive(Serialize, Deserialize)]
struct Receipt {
    /// The store of the node that it was read from. Another scratch copy may serve another moment.
    source: String,
    keys: u64,
    bytes: u64,
}

struct Export<'a> {
    arguments: &'a Arguments,
    source: Endpoint,
    /// See [`Receipt::source`].
    store: String,
    destination: Destination,
    plan: Plan,
    /// The number of keys of this attempt, and when it was last shown.
    progress: Mutex<(u64, Timer)>,
}

/// Exports, and returns the summary.
pub fn run(arguments: &Arguments) -> Result<String, LoadError> {
    let (runtime, source) = (Runtime::new()?, arguments.source.source()?);
    let destination = Destination::open(&arguments.folder, &arguments.bucket, source.patience.as_secs(), runtime.handle())?;
    let earlier = earlier_plan(&destination, arguments.resume)?;
    Spool::create(arguments.work_dir.as_deref())?;
    Server::await_start(&source, Duration::from_secs(arguments.startup_seconds));
    let mut server = Server::connect(source.clone())?;
    let (plan, store) = (Plan::new(arguments, &mut server, earlier.as_ref())?, server.fact("strata_store_id").to_owned());
    match earlier {
        None => destination.put(PLAN, &plan)?,
        Some(earlier) if earlier == plan => destination.remove_unfinished()?,
        Some(_) => return Err(destination.refuses("it holds an export of another table or with other options: choose another folder")),
    }
    let export = Export { arguments, source, store, destination, plan, progress: Mutex::new((0, Timer::start())) };
    let receipts = workers::run_all(arguments.connections.into(), export.plan.parts.into(), |part| export.part(part))?;
    export.destination.create(SUCCESS).and_then(Output::finish).map_err(|error| export.destination.fails(&error))?;
    let (keys, bytes) = receipts.iter().fold((0, 0), |(keys, bytes), receipt| (keys + receipt.keys, bytes + receipt.bytes));
    let unmatched = if keys == 0 && !export.plan.prefix.is_empty() { export.plan.selection(0).unmatched() + "\n" } else { String::new() };
    Ok(format!("{unmatched}{}: {keys} keys in {} parts, {bytes} bytes\n", export.destination, receipts.len()))
}

/// The plan of an export that is resumed; none in an empty folder. Any other folder is refused.
fn earlier_plan(destination: &Destination, resumes: bool) -> Result<Option<Plan>, LoadError> {
    match (destination.get::<Plan>(PLAN)?, resumes) {
        (Some(_), _) if destination.has(SUCCESS)? => Err(destination.refuses("it holds a finished export: choose another folder")),
        (Some(plan), true) => Ok(Some(plan)),
        (Some(_), false) => {
            Err(destination.refuses("it holds an unfinished export: choose another folder, or add --resume to finish that one"))
        }
        (None, _) => match destination.any_file()? {
            Some(name) => Err(destination.refuses(&format!("it is not empty (it has {name}): choose another folder"))),
            None => Ok(None),
        },
    }
}

impl Plan {
    fn new(arguments: &Arguments, server: &mut Server, earlier: Option<&Plan>) -> Result<Plan, LoadError> {
        // Other servers repeat keys in a scan.
        let Some(is_one_slot) = server.is_one_slot().filter(|_| !server.is_cluster()) else {
            let remedy = "name the port for plain clients of this release, such as a scratch copy; for Redis, use redis-cli --rdb";
            return Err(server.endpoint.fails(format!("cannot be exported: {remedy}")).into());
        };
        let slots = arguments.slots.unwrap_or(SlotRange::ALL);
        let (slot_count, mut keys) = (slots.last() - slots.first() + 1, 0);
        for database in server.databases()? {
            keys += server.ask(Request::new("DBSIZE").on(database))?.number().unwrap_or(0);
        }
        let by_size = (keys * u64::from(slot_count) / u64::from(strata_base::SLOT_COUNT)).div_ceil(PART_KEYS).clamp(1, u16::MAX.into());
        // In a table with one slot, each part would have to scan all keys.
        let parts = arguments.parts.or(earlier.map(|plan| plan.parts)).unwrap_or(if is_one_slot { 1 } else { by_size as u16 });
        let (table, prefix) = (server.fact("strata_table").to_owned(), arguments.prefix.clone().unwrap_or_default().into_encoded_bytes());
        Ok(Plan { table, format: arguments.format, prefix, slots, parts: parts.min(slot_count) })
    }

    fn selection(&self, part: usize) -> Selection {
        let count = usize::from(self.slots.last() - self.slots.first()) + 1;
        let first = |part: usize| self.slots.first() + (part * count / usize::from(self.parts)) as u16;
        let slots = SlotRange::new(first(part), first(part + 1) - 1).expect("each part has a slot");
        Selection { prefix: Bytes::from(self.prefix.clone()), slots }
    }
}

/// The files of a part.
enum Files<'a> {
    Parquet(Box<Tables<'a>>),
    Rdb(strata_rdb::Writer<Output>),
}

impl Files<'_> {
    fn write(
        &mut self,
        key: &Key,
        expire_ms: Option<u64>,
        outline: Outline,
        pieces: impl Iterator<Item = io::Result<Value>>,
    ) -> io::Result<()> {
        match self {
            Files::Parquet(tables) => tables.write(key, expire_ms, pieces),
            Files::Rdb(writer) => writer.key((key.database, &key.name, expire_ms), outline, pieces),
        }
    }

    /// Returns their size in bytes.
    fn finish(self) -> io::Result<u64> {
        match self {
            Files::Parquet(tables) => tables.finish(),
            Files::Rdb(writer) => writer.finish()?.finish(),
        }
    }
}

impl Export<'_> {
    fn part(&self, part: usize) -> Result<Receipt, LoadError> {
        let (name, selection) = (format!("part-{part:05}"), self.plan.selection(part));
        let receipt_name = format!("_export/{name}.json");
        if let Some(receipt) = self.destination.get::<Receipt>(&receipt_name)?.filter(|receipt| receipt.source == self.store) {
            return Ok(receipt);
        }
        let (mut server, failed) = (Server::connect(self.source.clone())?, |error: io::Error| self.destination.fails(&error));
        let mut files = match self.plan.format {
            FileFormat::Parquet => Files::Parquet(Box::new(Tables::new(&self.destination, name))),
            FileFormat::Rdb => Files::Rdb(strata_rdb::Writer::new(self.destination.create(&format!("{name}.rdb")).map_err(failed)?)),
        };
        if let Files::Rdb(writer) = &mut files
            && selection.prefix.is_empty()
            && selection.slots.first() == 0
        {
            server.libraries()?.values().try_for_each(|code| writer.library(code)).map_err(failed)?;
        }
        let (mut values, mut keys) = (Values::new(&mut server, false)?, 0);
        selection.scan(&mut server, |server, page, place| {
            self.show(page.len() as u64, part, place);
            values.read(server, page, |server, page, contents| {
                for (key, content) in page.iter().zip(contents) {
                    keys += u64::from(self.write(server, key, content, &mut files)?);
                }
                Ok(())
            })
        })?;
        let receipt = Receipt { source: self.store.clone(), keys, bytes: files.finish().map_err(failed)? };
        self.destination.put(&receipt_name, &receipt)?;
        Ok(receipt)
    }

    /// Writes a key, which is first read in pieces if it has no content. False if it is gone.
    fn write(&self, server: &mut Server, key: &Key, content: Option<Content>, files: &mut Files<'_>) -> strata_client::Result<bool> {
        let (mut content, mut spool) = (content, None);
        for _ in 0..READS_MAX {
            if content.as_ref().is_none_or(|content| matches!(content, Content::Unsupported(reason) if reason == values::CHANGES)) {
                (content, spool) = self.read_pieces(server, key).map(|(last, spool)| (Some(last), spool))?;
            }
        }
        let content = content.expect("it was read");
        let written = match (content, spool) {
            (Content::Absent, _) => return Ok(false),
            (Content::Unsupported(reason), _) => {
                return Err(server
                    .endpoint
                    .fails(format!("cannot return {key} ({reason}): remove the cause, and repeat the export with --resume")));
            }
            (Content::Present(value, expire_ms), None) => files.write(key, expire_ms, Outline::of(&value), [Ok(value)].into_iter()),
            (Content::Present(last, expire_ms), Some(spool)) => {
                spool.end_with(last).and_then(|(outline, pieces)| files.write(key, expire_ms, outline, pieces))
            }
        };
        written.map(|()| true).map_err(|error| Error::Failed(self.destination.fails(&error).to_string()))
    }

    /// The last piece of a key, and those before it. A file must not get a part of a key that then expires.
    fn read_pieces(&self, server: &mut Server, key: &Key) -> strata_client::Result<(Content, Option<Spool>)> {
        let (mut last, mut spool) = (Content::Absent, None);
        values::pieces(server, key, &mut |piece| {
            match piece.content {
                Content::Present(value, _) if !piece.is_last => {
                    let open = spool.take().map_or_else(|| Spool::create(self.arguments.work_dir.as_deref()), Ok);
                    let added = open.and_then(|open| spool.insert(open).add(&value));
                    added.map_err(|error| Error::Failed(LoadError::Disk(error).to_string()))?;
                }
                content => last = content,
            }
            Ok(ControlFlow::Continue(()))
        })?;
        Ok((last, spool))
    }

    fn show(&self, more_keys: u64, part: usize, place: &str) {
        let (keys, timer) = &mut *self.progress.lock().unwrap_or_else(PoisonError::into_inner);
        *keys += more_keys;
        if timer.every(PROGRESS) {
            log(format!("{keys} keys; part {} of {} is at {place}", part + 1, self.plan.parts));
        }
    }
}
