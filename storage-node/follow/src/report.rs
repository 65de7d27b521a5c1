//! `strata-follow report`: what the source uses that Strata lacks, how much data it has, and what that would cost.
//!
//! The scan asks for type, size and idle time, none of which counts as a use of a key. Only values that may exceed a limit are read.

use crate::compare;
use clap::Args;
use std::collections::BTreeMap;
use strata_client::{
    Result,
    clock::Timer,
    endpoint::SourceArguments,
    key::Key,
    limits::PROGRESS,
    output::{Tally, log, say, size},
    server::Server,
    source::Source,
    wire::{Reply, Request},
};
use strata_kv::{
    Layout,
    command::{
        self, Keys, Run, Spec, Split,
        table::redis_commands::{DIFFERENT, MISSING},
    },
    format::cold::FRAME_BYTES_MAX,
    limits::KEY_BYTES_MAX,
};

const TYPES: &[&str] = &["string", "list", "set", "zset", "hash", "stream"];

/// What replicas call, and not the application.
const REPLICATION: &[&str] = &["psync", "sync", "replconf"];

/// A larger value is not read, in bytes: that would keep the source busy for too long.
const INSPECTED_BYTES_MAX: u64 = 64 << 20;

/// Copies of the data: a primary and its replica in Redis, three replicas in Strata.
const REDIS_COPIES: f64 = 2.0;
const STRATA_COPIES: f64 = 3.0;

/// Volumes are this many times as large as their data, for compactions and the log.
const VOLUME_HEADROOM: f64 = 2.0;

/// What to report on.
#[derive(Args)]
pub struct Arguments {
    #[command(flatten)]
    source: SourceArguments,
    /// A value counts as cold if it was not used for so many hours.
    #[arg(long, default_value_t = 168)]
    cold_after_hours: u32,
    /// What you pay for a GiB of memory per month.
    #[arg(long, default_value_t = 5.0)]
    memory_price: f64,
    /// What you pay for a GiB of a volume per month.
    #[arg(long, default_value_t = 0.1)]
    volume_price: f64,
    /// What you pay for a GiB in a bucket per month.
    #[arg(long, default_value_t = 0.025)]
    bucket_price: f64,
}

#[derive(Default)]
struct Survey {
    /// By command.
    calls: BTreeMap<String, u64>,
    /// Keys and bytes of memory, by type.
    types: BTreeMap<String, (u64, u64)>,
    cold_bytes: u64,
    without_idle_time: u64,
    without_size: u64,
    unsupported: Tally,
    uninspected: Tally,
}

/// Writes the report to standard output.
pub fn run(arguments: &Arguments) -> Result<()> {
    let mut source = Source::connect(&arguments.source.source()?)?;
    let (mut survey, mut progress) = (Survey::default(), Timer::start());
    for primary in &mut source.primaries {
        describe(primary)?;
        for (name, line) in primary.info("commandstats")? {
            let calls = line.split(',').find_map(|field| field.strip_prefix("calls=")?.parse::<u64>().ok());
            if let (Some(name), Some(calls @ 1..)) = (name.strip_prefix("cmdstat_"), calls) {
                *survey.calls.entry(name.to_ascii_lowercase()).or_default() += calls;
            }
        }
        primary.scan(|primary, keys| {
            if progress.every(PROGRESS) {
                log(format!("scanning: {} keys", survey.total().0));
            }
            survey.inspect(primary, keys, u64::from(arguments.cold_after_hours) * 3_600)
        })?;
    }
    survey.say_commands(source.primaries[0].is_cluster());
    survey.say_data(arguments);
    if survey.without_size == 0 {
        cost(arguments, survey.total().1, survey.cold_bytes).into_iter().for_each(say);
    }
    Ok(())
}

fn describe(primary: &mut Server) -> Result<()> {
    let version =
        |product| Some(primary.fact(&format!("{product}_version"))).filter(|text| !text.is_empty()).map(|text| format!("{product} {text}"));
    let product = ["strata", "kvrocks", "valkey", "redis"].into_iter().find_map(version).unwrap_or_default();
    say(format!("{}: {product}, up for {} days", primary.endpoint, primary.fact("uptime_in_days")));
    if let Some(policy) = primary.info("memory")?.get("maxmemory_policy").filter(|policy| *policy != "noeviction") {
        say(format!("eviction: the source has the policy {policy}, and Strata evicts nothing: give cached keys an expire time"));
    }
    Ok(())
}

impl Survey {
    fn total(&self) -> (u64, u64) {
        self.types.values().fold((0, 0), |(keys, bytes), of_type| (keys + of_type.0, bytes + of_type.1))
    }

    fn inspect(&mut self, primary: &mut Server, keys: &[Key], cold_seconds: u64) -> Result<()> {
        let questions =
            |key: &Key| [key.request("OBJECT IDLETIME"), key.request("TYPE"), key.request("MEMORY USAGE").words("SAMPLES 10000")];
        let replies: Vec<Reply> = primary.ask_each(&keys.iter().flat_map(questions).collect::<Vec<Request>>(), 1)?;
        let mut candidates = Vec::new();
        for (key, [idle, kind, memory]) in keys.iter().zip(replies.as_chunks().0) {
            let (kind, bytes) = (kind.text(), memory.number().unwrap_or(0));
            if kind == "none" {
                continue;
            }
            let of_type = self.types.entry(kind.to_string()).or_default();
            *of_type = (of_type.0 + 1, of_type.1 + bytes);
            self.without_idle_time += u64::from(idle.error().is_some());
            self.without_size += u64::from(memory.error().is_some());
            // Smaller and larger values stay on the volumes.
            let can_move = (Layout::default().string_bytes_max as u64..FRAME_BYTES_MAX as u64).contains(&bytes);
            if can_move && idle.number().is_some_and(|seconds| seconds >= cold_seconds) {
                self.cold_bytes += bytes;
            }
            if memory.error().is_some() {
                // Kvrocks tells no sizes, and has types of its own.
                candidates.push(key.clone());
            } else if !TYPES.contains(&&*kind) {
                self.unsupported.add(&format!("type {kind}"), key);
            } else if bytes > INSPECTED_BYTES_MAX {
                self.uninspected.add(&format!("{kind} over {}", size(INSPECTED_BYTES_MAX)), key);
            } else if bytes > KEY_BYTES_MAX as u64 || !key.is_addressable() {
                candidates.push(key.clone());
            }
        }
        for (key, reason) in candidates.iter().zip(compare::unsupported(primary, &candidates)?) {
            reason.into_iter().for_each(|reason| self.unsupported.add(&reason, key));
        }
        Ok(())
    }

    fn say_commands(&self, is_cluster: bool) {
        let (mut missing, mut several_keys) = (0, Vec::new());
        for (name, calls) in self.calls.iter().filter(|(name, _)| !REPLICATION.contains(&name.as_str())) {
            let note = |notes: &[(&str, &'static str)]| notes.iter().find(|(noted, _)| noted == name).map(|(_, note)| *note);
            let shown = format!("{} ({calls} calls)", name.replace('|', " ").to_ascii_uppercase());
            let Some(spec) = spec_of(name) else {
                missing += 1;
                say(format!("missing command: {shown}: {}", note(MISSING).unwrap_or("it belongs to a module or to a newer server")));
                continue;
            };
            // Notes on the commands of monitoring, and of this program, would bury the others.
            if let Some(note) = note(DIFFERENT).filter(|_| !is_routine(name)) {
                say(format!("different command: {shown}: {note}"));
            }
            if needs_one_slot(spec) {
                several_keys.push(shown);
            }
        }
        say(format!("commands: {} in use, {missing} missing", self.calls.len()));
        if is_cluster || several_keys.is_empty() {
            say("slots: no command in use needs spec.slots: One");
        } else {
            say(format!(
                "slots: set spec.slots: One or spec.transactions: Table, unless the keys of each of these calls share a hash tag: {}",
                several_keys.join(", ")
            ));
        }
    }

    fn say_data(&self, arguments: &Arguments) {
        self.types.iter().for_each(|(kind, (keys, bytes))| say(format!("type {kind}: {keys} keys, {}", size(*bytes))));
        self.unsupported.say("cannot be copied");
        self.uninspected.say("not inspected");
        let (keys, bytes) = self.total();
        say(format!("data: {keys} keys, {} of memory, {} cannot be copied", size(bytes), self.unsupported.total()));
        say(format!("cold: {} were not used for {} h and can move to the bucket", size(self.cold_bytes), arguments.cold_after_hours));
        for (count, what) in
            [(self.without_idle_time, "idle time"), (self.without_size, "size")].into_iter().filter(|(count, _)| *count > 0)
        {
            say(format!("unknown: the source does not tell the {what} of {count} keys, which counts as 0"));
        }
    }
}

fn is_routine(name: &str) -> bool {
    ["info", "scan", "client|no-touch", "object|idletime", "memory|usage", "command|info", "role"].contains(&name)
}

/// The row of a command as INFO names it, such as `get` or `client|list`.
fn spec_of(name: &str) -> Option<&'static Spec> {
    match name.split_once('|') {
        Some((container, word)) => command::lookup(container.as_bytes())?.subcommand(word.as_bytes()),
        // DEBUG has a row that refuses nearly everything.
        None => command::lookup(name.as_bytes()).filter(|_| name != "debug"),
    }
}

/// Whether a call may name several keys, and is refused if their slots differ.
fn needs_one_slot(spec: &Spec) -> bool {
    match spec.run {
        Run::Exec => true,
        Run::Keyed { split: Split::Refuse | Split::Waits(_), .. } => {
            ![Keys::NONE, Keys::ONE, Keys::SECOND, Keys::LIBRARIES].contains(&spec.keys)
        }
        _ => false,
    }
}

/// The monthly cost of storage alone, with its arithmetic. It assumes that data takes as much room on disk as in Redis's memory.
fn cost(arguments: &Arguments, bytes: u64, cold_bytes: u64) -> [String; 2] {
    let Arguments { memory_price, volume_price, bucket_price, .. } = arguments;
    let [all, warm] = [bytes, bytes - cold_bytes].map(|bytes| bytes as f64 / f64::from(1 << 30));
    let (redis, strata) = (all * REDIS_COPIES * memory_price, warm * STRATA_COPIES * VOLUME_HEADROOM * volume_price + all * bucket_price);
    [
        format!("storage per month in memory: {all:.2} GiB x {REDIS_COPIES} copies x {memory_price} = {redis:.2}"),
        format!(
            "storage per month in Strata: {warm:.2} GiB x {STRATA_COPIES} replicas x {VOLUME_HEADROOM} for headroom x {volume_price} + {all:.2} GiB in the bucket x {bucket_price} = {strata:.2}, without nodes and requests"
        ),
    ]
}
