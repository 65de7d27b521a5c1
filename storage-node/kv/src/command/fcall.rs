//! `FCALL function numkeys [key …] [argument …]`: runs a function of a library. See [`crate::command::scripting`].

use super::{Run, Spec, Split, eval::KEYS};
use crate::command::scripting::functions;

/// The row of FCALL.
pub static SPEC: Spec = Spec {
    name: "fcall",
    arity: -3,
    flags: &["write", "denyoom", "noscript", "stale", "skip_monitor", "no_mandatory_keys"],
    keys: KEYS,
    run: Run::Keyed { evaluate: functions::refuse, split: Split::Refuse },
    group: "scripting",
    since: "7.0.0",
    summary: "Runs a function.",
    subcommands: &[],
};
