//! `UNSUBSCRIBE [channel …]`: ends to listen to these channels, or to all.

use super::{Keys, Run, Spec};
use crate::connection::pubsub::{self, Kind};

/// The row of UNSUBSCRIBE.
pub static SPEC: Spec = Spec {
    name: "unsubscribe",
    arity: -1,
    flags: &["pubsub", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|arguments, session, node| Ok(pubsub::unsubscribe(Kind::Channel, &arguments[1..], session, node))),
    group: "pubsub",
    since: "2.0.0",
    summary: "Ends to listen to channels.",
    subcommands: &[],
};
