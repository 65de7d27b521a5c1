//! `PUBSUB …`: who listens to what. It tells of this node only, as in Redis Cluster.

use super::{Keys, Run, Spec};
use crate::{
    Reply,
    connection::{
        pubsub::{Kind, Listeners},
        session::{self, Node},
    },
    protocol::glob,
};
use bytes::Bytes;

/// The row of PUBSUB.
pub static SPEC: Spec = Spec {
    name: "pubsub",
    arity: -2,
    flags: &[],
    keys: Keys::NONE,
    run: Run::Connection(session::without_subcommand),
    group: "pubsub",
    since: "2.8.0",
    summary: "Tells who listens to what.",
    subcommands: &[&CHANNELS, &HELP, &NUMPAT, &NUMSUB, &SHARDCHANNELS, &SHARDNUMSUB],
};

/// The row of PUBSUB CHANNELS.
pub static CHANNELS: Spec = Spec {
    name: "pubsub|channels",
    arity: -2,
    flags: &["pubsub", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|arguments, _, node| Ok(names(Kind::Channel, arguments.get(2), node))),
    group: "pubsub",
    since: "2.8.0",
    summary: "Returns the channels that somebody listens to.",
    subcommands: &[],
};

/// The row of PUBSUB HELP.
pub static HELP: Spec = Spec {
    name: "pubsub|help",
    arity: 2,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, _| Ok(session::help(HELP_LINES))),
    group: "pubsub",
    since: "6.2.0",
    summary: "Returns help about the subcommands.",
    subcommands: &[],
};

/// The row of PUBSUB NUMPAT.
pub static NUMPAT: Spec = Spec {
    name: "pubsub|numpat",
    arity: 2,
    flags: &["pubsub", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, node| Ok(ask(node, &|listeners| Reply::Integer(listeners.of(Kind::Pattern).count() as i64)))),
    group: "pubsub",
    since: "2.8.0",
    summary: "Returns how many patterns somebody listens by.",
    subcommands: &[],
};

/// The row of PUBSUB NUMSUB.
pub static NUMSUB: Spec = Spec {
    name: "pubsub|numsub",
    arity: -2,
    flags: &["pubsub", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|arguments, _, node| Ok(numbers(Kind::Channel, &arguments[2..], node))),
    group: "pubsub",
    since: "2.8.0",
    summary: "Returns how many connections listen to channels.",
    subcommands: &[],
};

/// The row of PUBSUB SHARDCHANNELS.
pub static SHARDCHANNELS: Spec = Spec {
    name: "pubsub|shardchannels",
    arity: -2,
    flags: &["pubsub", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|arguments, _, node| Ok(names(Kind::Shard, arguments.get(2), node))),
    group: "pubsub",
    since: "7.0.0",
    summary: "Returns the sharded channels that somebody listens to.",
    subcommands: &[],
};

/// The row of PUBSUB SHARDNUMSUB.
pub static SHARDNUMSUB: Spec = Spec {
    name: "pubsub|shardnumsub",
    arity: -2,
    flags: &["pubsub", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|arguments, _, node| Ok(numbers(Kind::Shard, &arguments[2..], node))),
    group: "pubsub",
    since: "7.0.0",
    summary: "Returns how many connections listen to sharded channels.",
    subcommands: &[],
};

const HELP_LINES: &[&str] = &[
    "PUBSUB <subcommand> [<arg> ...]. Subcommands are:",
    "CHANNELS [<pattern>]",
    "    Returns the channels that somebody listens to, of those that match.",
    "NUMPAT",
    "    Returns how many patterns somebody listens by.",
    "NUMSUB [<channel> ...]",
    "    Returns how many connections listen to each channel.",
    "SHARDCHANNELS [<pattern>]",
    "    Returns the sharded channels that somebody listens to, of those that match.",
    "SHARDNUMSUB [<channel> ...]",
    "    Returns how many connections listen to each sharded channel.",
];

fn ask(node: &dyn Node, question: &dyn Fn(&Listeners) -> Reply) -> Reply {
    let mut reply = Reply::Null;
    node.with_listeners(&mut |listeners| reply = question(listeners));
    reply
}

fn names(kind: Kind, pattern: Option<&Bytes>, node: &dyn Node) -> Reply {
    let matches = |name: &Bytes| pattern.is_none_or(|pattern| glob::matches(pattern, name));
    ask(node, &|listeners| {
        Reply::Array(listeners.of(kind).filter(|(name, _)| matches(name)).map(|(name, _)| Reply::Bulk(name.clone())).collect())
    })
}

fn numbers(kind: Kind, names: &[Bytes], node: &dyn Node) -> Reply {
    ask(node, &|listeners| {
        let count = |name: &Bytes| listeners.of(kind).find(|(of, _)| *of == name).map_or(0, |(_, clients)| clients.len());
        Reply::Array(names.iter().flat_map(|name| [Reply::Bulk(name.clone()), Reply::Integer(count(name) as i64)]).collect())
    })
}
