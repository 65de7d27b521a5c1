//! `LATENCY …`: how long commands took on this node.
//!
//! There are two events: `fast-command` is one that takes the same time whatever its key holds, `command` any other. `latency-monitor-threshold` says from which time
//! on they are remembered. What delays them in Redis, such as a fork, does not happen here; the metrics of the node tell of its disks and of replication.

use super::{Keys, Run, Spec};
use crate::{
    ErrorReply, Failure, Reply,
    connection::{
        session::{self, Node, Session},
        statistics::{Spike, Spikes},
    },
    limits,
    protocol::error::shown,
};
use bytes::Bytes;
use std::fmt::Write;

/// The row of LATENCY.
pub static SPEC: Spec = Spec {
    name: "latency",
    arity: -2,
    flags: &[],
    keys: Keys::NONE,
    run: Run::Connection(session::without_subcommand),
    group: "server",
    since: "2.8.13",
    summary: "A container for commands about how long commands take.",
    subcommands: &[&DOCTOR, &GRAPH, &HELP, &HISTOGRAM, &HISTORY, &LATEST, &RESET],
};

/// The row of LATENCY DOCTOR.
pub static DOCTOR: Spec = Spec {
    name: "latency|doctor",
    arity: 2,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(diagnose),
    group: "server",
    since: "2.8.13",
    summary: "Describes what was slow, as a text.",
    subcommands: &[],
};

/// The row of LATENCY GRAPH.
pub static GRAPH: Spec = Spec {
    name: "latency|graph",
    arity: 3,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(graph),
    group: "server",
    since: "2.8.13",
    summary: "Draws the times of an event.",
    subcommands: &[],
};

/// The row of LATENCY HELP.
pub static HELP: Spec = Spec {
    name: "latency|help",
    arity: 2,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, _| Ok(session::help(HELP_LINES))),
    group: "server",
    since: "2.8.13",
    summary: "Returns help for LATENCY.",
    subcommands: &[],
};

/// The row of LATENCY HISTOGRAM.
pub static HISTOGRAM: Spec = Spec {
    name: "latency|histogram",
    arity: -2,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(histogram),
    group: "server",
    since: "7.0.0",
    summary: "Returns how many calls of each command took how long.",
    subcommands: &[],
};

/// The row of LATENCY HISTORY.
pub static HISTORY: Spec = Spec {
    name: "latency|history",
    arity: 3,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(history),
    group: "server",
    since: "2.8.13",
    summary: "Lists the times of an event.",
    subcommands: &[],
};

/// The row of LATENCY LATEST.
pub static LATEST: Spec = Spec {
    name: "latency|latest",
    arity: 2,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(latest),
    group: "server",
    since: "2.8.13",
    summary: "Lists the last time of each event.",
    subcommands: &[],
};

/// The row of LATENCY RESET.
pub static RESET: Spec = Spec {
    name: "latency|reset",
    arity: -2,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|arguments, _, node| Ok(Reply::Integer(node.statistics().forget_spikes(&arguments[2..]) as i64))),
    group: "server",
    since: "2.8.13",
    summary: "Forgets the times of events.",
    subcommands: &[],
};

const HELP_LINES: &[&str] = &[
    "LATENCY <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "DOCTOR",
    "    Return a text about what was slow.",
    "GRAPH <event>",
    "    Return an ASCII graph of the times of <event>.",
    "HISTORY <event>",
    "    Return the times of <event>.",
    "LATEST",
    "    Return the last time of each event.",
    "RESET [<event> ...]",
    "    Forget the times of these events, or of all.",
    "HISTOGRAM [COMMAND ...]",
    "    Return how many calls of these commands, or of all, took how long.",
];

fn latest(_: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let describe = |(event, spikes): (&'static str, Spikes)| {
        let last = *spikes.samples.back()?;
        let numbers = [last.seconds, last.millis, spikes.longest_millis].map(|number| Reply::Integer(number as i64));
        Some(Reply::Array(std::iter::once(Reply::bulk(event)).chain(numbers).collect()))
    };
    Ok(Reply::Array(node.statistics().spikes().into_iter().filter_map(describe).collect()))
}

fn samples(event: &Bytes, node: &dyn Node) -> Vec<Spike> {
    let spikes = node.statistics().spikes();
    let found = spikes.into_iter().find(|(name, _)| event == name);
    found.map(|(_, spikes)| spikes.samples.into()).unwrap_or_default()
}

fn history(arguments: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let describe = |spike: Spike| Reply::Array([spike.seconds, spike.millis].map(|number| Reply::Integer(number as i64)).to_vec());
    Ok(Reply::Array(samples(&arguments[2], node).into_iter().map(describe).collect()))
}

/// Draws the last times as columns, the latest one on the right, and below each how long ago it was.
fn graph(arguments: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    const COLUMNS: usize = 80;
    const ROWS: u64 = 4;
    let event = shown(&arguments[2], limits::SHOWN_BYTES_MAX);
    let samples = samples(&arguments[2], node);
    let samples = &samples[samples.len().saturating_sub(COLUMNS)..];
    let millis = || samples.iter().map(|spike| spike.millis);
    let (Some(high), Some(low)) = (millis().max(), millis().min()) else {
        return Err(ErrorReply::new(format!("ERR No samples available for event '{event}'")).into());
    };
    let mut text = format!("{event} - high {high} ms, low {low} ms\n{}\n", "-".repeat(COLUMNS));
    for row in (0..ROWS).rev() {
        let draw = |millis: u64| match ((millis - low) * ROWS).checked_div(high - low + 1).unwrap_or(0) {
            height if height == row => {
                if row == 0 {
                    '_'
                } else {
                    '#'
                }
            }
            height if height > row => '|',
            _ => ' ',
        };
        text.extend(millis().map(draw));
        text.push('\n');
    }
    let ages: Vec<String> = samples.iter().map(|spike| age(node.now_ms() / 1_000, spike.seconds)).collect();
    for row in 0..ages.iter().map(String::len).max().unwrap_or(0) {
        text.push('\n');
        text.extend(ages.iter().map(|age| age.chars().nth(row).unwrap_or(' ')));
    }
    Ok(Reply::Verbatim("txt", Bytes::from(text + "\n")))
}

/// How long ago something was, in its largest unit.
fn age(now: u64, then: u64) -> String {
    let seconds = now.saturating_sub(then);
    match seconds {
        0..60 => format!("{seconds}s"),
        60..3_600 => format!("{}m", seconds / 60),
        3_600..86_400 => format!("{}h", seconds / 3_600),
        _ => format!("{}d", seconds / 86_400),
    }
}

fn histogram(arguments: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let wanted = &arguments[2..];
    // A container stands for its subcommands.
    let is_wanted = |name: &str| {
        let container = name.split('|').next().unwrap_or(name);
        wanted.is_empty() || wanted.iter().any(|word| [name, container].iter().any(|name| word.eq_ignore_ascii_case(name.as_bytes())))
    };
    let describe = |(name, buckets): (&'static str, Vec<(u64, u64)>)| {
        let calls = buckets.last().map_or(0, |(_, calls)| *calls);
        let integer = |number: u64| Reply::Integer(number as i64);
        let buckets = buckets.into_iter().map(|(micros, calls)| (integer(micros), integer(calls))).collect();
        (Reply::bulk(name), Reply::Map(vec![(Reply::bulk("calls"), integer(calls)), (Reply::bulk("histogram_usec"), Reply::Map(buckets))]))
    };
    let wanted_ones = node.statistics().histograms().into_iter().filter(|(name, _)| is_wanted(name));
    Ok(Reply::Map(wanted_ones.map(describe).collect()))
}

fn diagnose(_: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let mut text = String::new();
    let threshold = node.settings().latency_threshold_millis;
    let spikes = node.statistics().spikes();
    if threshold == 0 && spikes.is_empty() {
        text.push_str("Latency monitoring is disabled on this node: CONFIG SET latency-monitor-threshold <milliseconds> enables it.\n");
    } else if spikes.is_empty() {
        writeln!(text, "No command took {threshold} ms or longer.").expect("a string takes every write");
    }
    for (event, spikes) in spikes {
        let (seconds, mean) =
            (spikes.samples.len(), spikes.samples.iter().map(|spike| spike.millis).sum::<u64>() / spikes.samples.len().max(1) as u64);
        writeln!(
            text,
            "{event}: seconds with slow ones {seconds}, mean {mean} ms, longest {} ms. SLOWLOG GET lists the commands.",
            spikes.longest_millis
        )
        .expect("a string takes every write");
    }
    Ok(Reply::Verbatim("txt", Bytes::from(text)))
}
