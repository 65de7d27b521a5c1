//! `PSUBSCRIBE pattern [pattern …]`: from now on the connection hears what is published on channels that match one of the patterns.

use super::{Keys, Run, Spec};
use crate::connection::pubsub::{self, Kind};

/// The row of PSUBSCRIBE.
pub static SPEC: Spec = Spec {
    name: "psubscribe",
    arity: -2,
    flags: &["pubsub", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|arguments, session, node| Ok(pubsub::subscribe(Kind::Pattern, &arguments[1..], session, node))),
    group: "pubsub",
    since: "2.0.0",
    summary: "Listens to channels that match patterns.",
    subcommands: &[],
};
