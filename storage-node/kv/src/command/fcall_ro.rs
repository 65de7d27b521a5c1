//! `FCALL_RO function numkeys [key …] [argument …]`: runs a function that does not write.

use super::{Run, Spec, Split, eval::KEYS};
use crate::command::scripting::functions;

/// The row of FCALL_RO.
pub static SPEC: Spec = Spec {
    name: "fcall_ro",
    arity: -3,
    flags: &["readonly", "noscript", "stale", "skip_monitor", "no_mandatory_keys"],
    keys: KEYS,
    run: Run::Keyed { evaluate: functions::refuse, split: Split::Refuse },
    group: "scripting",
    since: "7.0.0",
    summary: "Runs a function that does not write.",
    subcommands: &[],
};
