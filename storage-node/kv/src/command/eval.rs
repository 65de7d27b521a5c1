//! `EVAL script numkeys [key …] [argument …]`: runs a script of Lua, and replies with what it returns.
//!
//! A script that an error ends has no effect at all; Redis keeps what it wrote until then. All keys that it uses must be in one slot, and a script that is sent without keys
//! can use none, unless the cluster keeps all keys in one slot. See [`crate::command::scripting`].

use super::{Further, Keys, Run, Spec, Split};
use crate::command::scripting;

/// The row of EVAL.
pub static SPEC: Spec = Spec {
    name: "eval",
    arity: -3,
    flags: &["write", "denyoom", "noscript", "stale", "skip_monitor", "no_mandatory_keys"],
    keys: KEYS,
    run: Run::Keyed { evaluate: |arguments, view| scripting::evaluate(arguments, view, false), split: Split::Refuse },
    group: "scripting",
    since: "2.6.0",
    summary: "Runs a script.",
    subcommands: &[],
};

/// The second argument says how many keys follow.
pub(super) const KEYS: Keys = Keys::NONE.and(Further::Counted(2));
