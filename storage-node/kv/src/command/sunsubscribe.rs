//! `SUNSUBSCRIBE [channel …]`: ends to listen to these sharded channels, or to all.

use super::{Keys, Run, Spec};
use crate::connection::pubsub::{self, Kind};

/// The row of SUNSUBSCRIBE.
pub static SPEC: Spec = Spec {
    name: "sunsubscribe",
    arity: -1,
    flags: &["pubsub", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|arguments, session, node| Ok(pubsub::unsubscribe(Kind::Shard, &arguments[1..], session, node))),
    group: "pubsub",
    since: "7.0.0",
    summary: "Ends to listen to sharded channels.",
    subcommands: &[],
};
