//! `PUNSUBSCRIBE [pattern …]`: ends to listen by these patterns, or by all.

use super::{Keys, Run, Spec};
use crate::connection::pubsub::{self, Kind};

/// The row of PUNSUBSCRIBE.
pub static SPEC: Spec = Spec {
    name: "punsubscribe",
    arity: -1,
    flags: &["pubsub", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|arguments, session, node| Ok(pubsub::unsubscribe(Kind::Pattern, &arguments[1..], session, node))),
    group: "pubsub",
    since: "2.0.0",
    summary: "Ends to listen to channels that match patterns.",
    subcommands: &[],
};
