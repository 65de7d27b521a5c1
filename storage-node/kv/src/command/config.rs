//! `CONFIG …`: a few settings that clients and tools ask for, as a Redis server with our behaviour would answer.
//!
//! What a cluster is, its KVCluster declares, and what a node is, its configuration file says. CONFIG SET accepts what it can keep: a value that holds
//! already, any value of a setting that only tunes how Redis works inside, and the few that [`crate::connection::settings`] has. Client libraries and test suites send them.

use super::{Keys, Run, Spec};
use crate::{
    ErrorReply, Failure, Reply,
    connection::{
        session::{self, Node, Port, Session},
        settings::refused,
    },
    limits,
    protocol::{error::shown, glob, number},
};
use bytes::Bytes;
use std::collections::BTreeSet;

/// The row of CONFIG.
pub static SPEC: Spec = Spec {
    name: "config",
    arity: -2,
    flags: &[],
    keys: Keys::NONE,
    run: Run::Connection(session::without_subcommand),
    group: "server",
    since: "2.0.0",
    summary: "A container for commands about the configuration.",
    subcommands: &[&GET, &HELP, &RESETSTAT, &REWRITE, &SET],
};

/// The row of CONFIG GET.
pub static GET: Spec = Spec {
    name: "config|get",
    arity: -3,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(get),
    group: "server",
    since: "2.0.0",
    summary: "Returns settings.",
    subcommands: &[],
};

/// The row of CONFIG HELP.
pub static HELP: Spec = Spec {
    name: "config|help",
    arity: 2,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, _| Ok(session::help(HELP_LINES))),
    group: "server",
    since: "5.0.0",
    summary: "Returns help for CONFIG.",
    subcommands: &[],
};

/// The row of CONFIG RESETSTAT.
pub static RESETSTAT: Spec = Spec {
    name: "config|resetstat",
    arity: 2,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(reset_statistics),
    group: "server",
    since: "2.0.0",
    summary: "Sets the counters of INFO back to zero.",
    subcommands: &[],
};

/// The row of CONFIG REWRITE.
pub static REWRITE: Spec = Spec {
    name: "config|rewrite",
    arity: 2,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(refuse_rewrite),
    group: "server",
    since: "2.8.0",
    summary: "Not supported: edit the KVCluster, or the configuration file.",
    subcommands: &[],
};

/// The row of CONFIG SET.
pub static SET: Spec = Spec {
    name: "config|set",
    arity: -4,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(set),
    group: "server",
    since: "2.0.0",
    summary: "Changes settings; those that only tune Redis have no effect.",
    subcommands: &[],
};

const HELP_LINES: &[&str] = &[
    "CONFIG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "GET <pattern>",
    "    Return parameters matching the glob-like <pattern> and their values.",
    "SET <directive> <value>",
    "    Set the configuration <directive> to <value>. What is declared by the KVCluster is refused.",
    "RESETSTAT",
    "    Reset statistics reported by the INFO command.",
];

/// What is the same on every node, and what to say to whoever wants it otherwise.
const FIXED: &[(&str, &str, &str)] = &[
    ("appendfsync", "always", DURABLE),
    ("appendonly", "yes", DURABLE),
    ("databases", "16", "there are always 16"),
    (
        "maxmemory",
        "0",
        "keys are never evicted: for the memory of a node, edit spec.resources of the KVCluster, or --memory of a standalone node",
    ),
    ("maxmemory-policy", "noeviction", "keys are never evicted"),
    ("replica-read-only", "yes", "writes go through the leader of a shard"),
    ("save", "", DURABLE),
];

const DURABLE: &str = "every write is on disk before its reply";

/// What tunes parts of Redis that Strata does not have, with Redis's defaults: encodings, background work, files of its own. Any value of the same kind is accepted and
/// can be read back, and nothing follows from it.
const WITHOUT_EFFECT: &[(&str, &str)] = &[
    ("active-expire-effort", "1"),
    ("activedefrag", "no"),
    ("activerehashing", "yes"),
    ("aof-load-truncated", "yes"),
    ("aof-rewrite-incremental-fsync", "yes"),
    ("aof-use-rdb-preamble", "yes"),
    ("auto-aof-rewrite-min-size", "67108864"),
    ("auto-aof-rewrite-percentage", "100"),
    ("client-query-buffer-limit", "1073741824"),
    ("dynamic-hz", "yes"),
    ("hash-max-listpack-entries", "512"),
    ("hash-max-listpack-value", "64"),
    ("hash-max-ziplist-entries", "512"),
    ("hash-max-ziplist-value", "64"),
    ("hll-sparse-max-bytes", "3000"),
    ("hz", "10"),
    ("jemalloc-bg-thread", "yes"),
    ("latency-tracking", "yes"),
    ("lazyfree-lazy-eviction", "no"),
    ("lazyfree-lazy-expire", "no"),
    ("lazyfree-lazy-server-del", "no"),
    ("lazyfree-lazy-user-del", "yes"),
    ("lazyfree-lazy-user-flush", "yes"),
    ("lfu-decay-time", "1"),
    ("lfu-log-factor", "10"),
    ("list-compress-depth", "0"),
    ("list-max-listpack-size", "-2"),
    ("list-max-ziplist-size", "-2"),
    ("maxmemory-eviction-tenacity", "10"),
    ("maxmemory-samples", "5"),
    ("no-appendfsync-on-rewrite", "no"),
    ("rdb-save-incremental-fsync", "yes"),
    ("rdbchecksum", "yes"),
    ("rdbcompression", "yes"),
    ("repl-backlog-size", "1048576"),
    ("repl-diskless-sync", "yes"),
    ("repl-diskless-sync-delay", "5"),
    ("repl-timeout", "60"),
    ("set-max-intset-entries", "512"),
    ("set-max-listpack-entries", "128"),
    ("set-max-listpack-value", "64"),
    ("stop-writes-on-bgsave-error", "yes"),
    ("stream-node-max-bytes", "4096"),
    ("tracking-table-max-keys", "1000000"),
    ("zset-max-listpack-entries", "128"),
    ("zset-max-listpack-value", "64"),
    ("zset-max-ziplist-entries", "128"),
    ("zset-max-ziplist-value", "64"),
];

/// What holds on this node and cannot be set: name, value, and what to do instead.
fn fixed(session: &Session, node: &dyn Node) -> Vec<(&'static str, String, &'static str)> {
    const ANOTHER_PORT: &str = "a node always has both: see `listen` in its configuration file";
    let facts = node.facts();
    let (port, cluster_enabled) = match session.port {
        Port::Plain => (facts.plain_port, "no"),
        Port::Cluster => (facts.cluster_port, "yes"),
    };
    let own = [
        ("cluster-enabled", cluster_enabled.to_owned(), ANOTHER_PORT),
        ("maxclients", facts.max_clients.to_string(), "edit spec.limits.connections of the KVCluster"),
        ("port", port.to_string(), ANOTHER_PORT),
        ("proto-max-bulk-len", limits::BULK_BYTES_MAX.to_string(), "a request is held in memory until it is replicated"),
    ];
    FIXED.iter().map(|(name, value, instead)| (*name, (*value).to_owned(), *instead)).chain(own).collect()
}

fn get(arguments: &[Bytes], session: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let settings = node.settings();
    let without_effect =
        WITHOUT_EFFECT.iter().map(|(name, value)| (*name, settings.without_effect.get(name).map_or(*value, |set| set).to_owned()));
    let fixed = fixed(session, node).into_iter().map(|(name, value, _)| (name, value));
    let mut all: Vec<_> = fixed.chain(settings.list()).chain(without_effect).collect();
    all.sort_unstable();
    all.retain(|(name, _)| arguments[2..].iter().any(|pattern| glob::matches(&pattern.to_ascii_lowercase(), name.as_bytes())));
    Ok(Reply::Map(all.into_iter().map(|(name, value)| (Reply::bulk(name), Reply::bulk(value))).collect()))
}

/// All pairs are accepted, or none.
fn set(arguments: &[Bytes], session: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let (pairs, []) = arguments[2..].as_chunks::<2>() else { return Err(ErrorReply::SYNTAX.into()) };
    let before = node.settings();
    let (mut settings, fixed) = (before.clone(), fixed(session, node));
    let mut names = BTreeSet::new();
    for [name, value] in pairs {
        let name = shown(name, limits::SHOWN_BYTES_MAX).to_ascii_lowercase();
        if !names.insert(name.clone()) {
            return Err(refused(&name, "duplicate parameter").into());
        }
        if settings.set(&name, value)? {
            continue;
        }
        if let Some((known, default)) = WITHOUT_EFFECT.iter().find(|(known, _)| *known == name) {
            check_kind(known, default, value)?;
            settings.without_effect.insert(known, String::from_utf8_lossy(value).into_owned());
        } else if let Some((known, now, instead)) = fixed.iter().find(|(known, ..)| *known == name) {
            if !value.eq_ignore_ascii_case(now.as_bytes()) && !asks_for_less(known, value) {
                let reason = if *known == "save" { "Invalid save parameters" } else { &format!("can't set immutable config: {instead}") };
                return Err(refused(known, reason).into());
            }
        } else if name == "requirepass" {
            return Err(refused(&name, "can't set immutable config: edit spec.auth of the KVCluster, or use ACL SETUSER").into());
        } else {
            return Err(ErrorReply::new(format!("ERR Unknown option or number of arguments for CONFIG SET - '{name}'")).into());
        }
    }
    if settings != before {
        node.change_settings(settings)?;
    }
    Ok(Reply::OK)
}

/// Whether a value asks for no more than every node does anyway: to write to disk at some times, or now and then.
fn asks_for_less(name: &str, value: &[u8]) -> bool {
    match name {
        "appendfsync" => [&b"everysec"[..], b"no"].iter().any(|known| value.eq_ignore_ascii_case(known)),
        "save" => value.split(|byte| *byte == b' ').all(|word| number::parse_integer(word).is_some_and(|number| number >= 0)),
        _ => false,
    }
}

/// Refuses a value of another kind than the default.
fn check_kind(name: &str, default: &str, value: &[u8]) -> Result<(), ErrorReply> {
    let is_switch = ["yes", "no"].contains(&default);
    if is_switch && !["yes", "no"].iter().any(|known| value.eq_ignore_ascii_case(known.as_bytes())) {
        return Err(refused(name, "argument must be 'yes' or 'no'"));
    }
    let is_size = ["-bytes", "-limit", "-min-size", "-value", "backlog-size"].iter().any(|end| name.ends_with(end));
    let unit = value.iter().position(u8::is_ascii_alphabetic).filter(|_| is_size).unwrap_or(value.len());
    let is_number = number::parse_integer(&value[..unit]).is_some();
    match (is_switch || is_number, is_size) {
        (true, _) => Ok(()),
        (false, true) => Err(refused(name, "argument must be a memory value")),
        (false, false) => Err(refused(name, "argument couldn't be parsed into an integer")),
    }
}

fn reset_statistics(_: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    node.reset_statistics();
    node.statistics().reset();
    Ok(Reply::OK)
}

fn refuse_rewrite(_: &[Bytes], _: &mut Session, _: &dyn Node) -> Result<Reply, Failure> {
    Err(ErrorReply::fixed("ERR CONFIG REWRITE is not supported: edit the KVCluster, or the configuration file of the node").into())
}
