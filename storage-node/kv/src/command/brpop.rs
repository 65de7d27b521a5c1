//! `BRPOP key [key …] seconds`: BLPOP from the other end.

use super::{Keys, Run, Spec, Split, blpop::pop_any, waiting::Timeout};
use crate::Side;

/// The row of BRPOP.
pub static SPEC: Spec = Spec {
    name: "brpop",
    arity: -3,
    flags: &["write", "blocking"],
    keys: Keys::from(1, -2, 1),
    run: Run::Keyed { evaluate: |arguments, view| pop_any(arguments, Side::Right, view), split: Split::Waits(Timeout::Last) },
    group: "list",
    since: "2.0.0",
    summary: "Removes and returns the last element of a list; waits for one.",
    subcommands: &[],
};
