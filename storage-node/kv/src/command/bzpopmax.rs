//! `BZPOPMAX key [key …] seconds`: BZPOPMIN from the other end.

use super::{Keys, Run, Spec, Split, bzpopmin::pop_any, waiting::Timeout};

/// The row of BZPOPMAX.
pub static SPEC: Spec = Spec {
    name: "bzpopmax",
    arity: -3,
    flags: &["write", "fast", "blocking"],
    keys: Keys::from(1, -2, 1),
    run: Run::Keyed { evaluate: |arguments, view| pop_any(arguments, true, view), split: Split::Waits(Timeout::Last) },
    group: "sorted-set",
    since: "5.0.0",
    summary: "Removes and returns the member with the highest score; waits for one.",
    subcommands: &[],
};
