//! `MEMORY …`: how much a value takes, and what the node knows of its memory. Values lie on disk, so what MEMORY USAGE counts is there: the record and the payload, before
//! compression.

use super::{Keys, Run, Spec, Split};
use crate::{
    ErrorReply, Failure, Reply, View,
    connection::session::{self, Node, Session},
    protocol::number,
};
use bytes::Bytes;

/// The row of MEMORY.
pub static SPEC: Spec = Spec {
    name: "memory",
    arity: -2,
    flags: &[],
    keys: Keys::NONE,
    run: Run::Connection(session::without_subcommand),
    group: "server",
    since: "4.0.0",
    summary: "A container for commands about memory.",
    subcommands: &[&DOCTOR, &HELP, &MALLOC_STATS, &PURGE, &STATS, &USAGE],
};

/// The row of MEMORY DOCTOR.
pub static DOCTOR: Spec = of_connection("memory|doctor", &[], "Returns a sentence about the memory of the node.", advise);

/// The row of MEMORY HELP.
pub static HELP: Spec =
    of_connection("memory|help", &["loading", "stale"], "Returns help for MEMORY.", |_, _, _| Ok(session::help(HELP_LINES)));

/// The row of MEMORY MALLOC-STATS.
pub static MALLOC_STATS: Spec = of_connection("memory|malloc-stats", &[], "Not supported: see MEMORY STATS.", |_, _, _| {
    Ok(Reply::Verbatim("txt", Bytes::from_static(b"Stats not supported for the current allocator")))
});

/// The row of MEMORY PURGE.
pub static PURGE: Spec =
    of_connection("memory|purge", &[], "Does nothing: the allocator returns what is free by itself.", |_, _, _| Ok(Reply::OK));

/// The row of MEMORY STATS.
pub static STATS: Spec = of_connection("memory|stats", &[], "Returns figures about the memory of the node.", statistics);

/// The row of MEMORY USAGE.
pub static USAGE: Spec = Spec {
    name: "memory|usage",
    arity: -3,
    flags: &["readonly"],
    keys: Keys::SECOND,
    run: Run::Keyed { evaluate: usage, split: Split::Refuse },
    group: "server",
    since: "4.0.0",
    summary: "Estimates how many bytes a key and its value take.",
    subcommands: &[],
};

const HELP_LINES: &[&str] = &[
    "MEMORY <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "DOCTOR",
    "    Return a sentence about the memory of the node.",
    "MALLOC-STATS",
    "    Not supported: see STATS.",
    "PURGE",
    "    Does nothing: the allocator returns what is free by itself.",
    "STATS",
    "    Return figures about the memory of the node.",
    "USAGE <key> [SAMPLES <count>]",
    "    Estimate the bytes that <key> and its value take on disk, by <count> elements",
    "    (default: 5; 0 means all, up to a limit).",
];

const fn of_connection(
    name: &'static str,
    flags: &'static [&'static str],
    summary: &'static str,
    evaluate: session::ConnectionCommand,
) -> Spec {
    let run = Run::Connection(evaluate);
    Spec { name, arity: 2, flags, keys: Keys::NONE, run, group: "server", since: "4.0.0", summary, subcommands: &[] }
}

fn usage(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (options, rest) = arguments[3..].as_chunks::<2>();
    let mut samples = 5;
    for [word, count] in options {
        if !word.eq_ignore_ascii_case(b"samples") {
            return Err(ErrorReply::SYNTAX.into());
        }
        let count = number::parse_integer(count).ok_or(ErrorReply::NOT_AN_INTEGER)?;
        samples = u64::try_from(count).map_err(|_| ErrorReply::SYNTAX)?;
    }
    if !rest.is_empty() {
        return Err(ErrorReply::SYNTAX.into());
    }
    let samples = if samples == 0 { u64::MAX } else { samples };
    let Some(record) = view.load(&arguments[2])? else { return Ok(Reply::Null) };
    Ok(Reply::Integer(view.stored_bytes(&arguments[2], &record, samples)? as i64))
}

fn advise(_: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let facts = node.facts();
    let text = format!(
        "The node uses {} bytes of memory, {} at its peak. They hold caches, buffers and queues: keys and values lie on disk, and their number \
         does not matter here.\n",
        facts.used_memory_rss_bytes, facts.used_memory_peak_bytes
    );
    Ok(Reply::Verbatim("txt", Bytes::from(text)))
}

/// The figures of Redis that a node has. Tools look for them by their names.
fn statistics(_: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let facts = node.facts();
    let (used, resident, peak) = (facts.used_memory_bytes, facts.used_memory_rss_bytes, facts.used_memory_peak_bytes);
    let integer = |number: u64| Reply::Integer(number as i64);
    let ratio = |part: u64, whole: u64| Reply::Double(if whole == 0 { 0.0 } else { part as f64 / whole as f64 });
    let figures = [
        ("peak.allocated", integer(peak)),
        ("total.allocated", integer(used)),
        ("startup.allocated", integer(0)),
        ("replication.backlog", integer(0)),
        ("keys.count", integer(facts.counts.total().keys)),
        ("peak.percentage", ratio(100 * resident, peak)),
        ("allocator.allocated", integer(used)),
        ("allocator.resident", integer(resident)),
        ("fragmentation", ratio(resident, used)),
        ("fragmentation.bytes", Reply::Integer(resident as i64 - used as i64)),
    ];
    Ok(Reply::Map(figures.into_iter().map(|(name, value)| (Reply::bulk(name), value)).collect()))
}
