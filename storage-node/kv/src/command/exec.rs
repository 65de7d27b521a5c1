//! `EXEC`: executes the calls since MULTI, all or none, and replies with their replies; nil where a watched key was written meanwhile.
//!
//! The connection turns it into one call for the shard of its keys: see [`crate::connection::transaction`].

use super::{Keys, Run, Spec};

/// The row of EXEC.
pub static SPEC: Spec = Spec {
    name: "exec",
    arity: 1,
    flags: &["noscript", "loading", "stale", "skip_slowlog"],
    keys: Keys::NONE,
    run: Run::Exec,
    group: "transactions",
    since: "1.2.0",
    summary: "Executes a transaction.",
    subcommands: &[],
};
