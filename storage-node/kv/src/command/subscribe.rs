//! `SUBSCRIBE channel [channel …]`: from now on the connection hears what is published on these channels, on whatever node.

use super::{Keys, Run, Spec};
use crate::connection::pubsub::{self, Kind};

/// The row of SUBSCRIBE.
pub static SPEC: Spec = Spec {
    name: "subscribe",
    arity: -2,
    flags: &["pubsub", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|arguments, session, node| Ok(pubsub::subscribe(Kind::Channel, &arguments[1..], session, node))),
    group: "pubsub",
    since: "2.0.0",
    summary: "Listens to channels.",
    subcommands: &[],
};
