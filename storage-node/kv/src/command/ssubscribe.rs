//! `SSUBSCRIBE channel [channel …]`: listens to sharded channels. Any node will do: publications reach all of them, so a leader that moves takes no listener with it.

use super::{Keys, Run, Spec};
use crate::connection::pubsub::{self, Kind};

/// The row of SSUBSCRIBE.
pub static SPEC: Spec = Spec {
    name: "ssubscribe",
    arity: -2,
    flags: &["pubsub", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|arguments, session, node| Ok(pubsub::subscribe(Kind::Shard, &arguments[1..], session, node))),
    group: "pubsub",
    since: "7.0.0",
    summary: "Listens to sharded channels.",
    subcommands: &[],
};
