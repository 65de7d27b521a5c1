//! `EVAL_RO script numkeys [key …] [argument …]`: runs a script that does not write.

use super::{Run, Spec, Split, eval::KEYS};
use crate::command::scripting;

/// The row of EVAL_RO.
pub static SPEC: Spec = Spec {
    name: "eval_ro",
    arity: -3,
    flags: &["readonly", "noscript", "stale", "skip_monitor", "no_mandatory_keys"],
    keys: KEYS,
    run: Run::Keyed { evaluate: |arguments, view| scripting::evaluate(arguments, view, true), split: Split::Refuse },
    group: "scripting",
    since: "7.0.0",
    summary: "Runs a script that does not write.",
    subcommands: &[],
};
