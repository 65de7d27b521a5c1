//! `WITHLOCK key token command…`: runs a command if the lock is still held, and lets it write the locked key. It is a [wrapper](crate::command::call::wrappers).

use super::{Call, Further, Keys, Spec};
use crate::{Failure, Reply, View, command::call::wrappers};

/// The row of WITHLOCK.
pub static SPEC: Spec = Spec {
    name: "withlock",
    arity: -5,
    flags: &["write", "noscript"],
    keys: Keys::ONE.and(Further::Wrapped),
    run: wrappers::RUN,
    group: "generic",
    since: "7.2.0",
    summary: "Runs a command as the holder of a lock. Only in Strata.",
    subcommands: &[],
};

/// Evaluates a call under all the locks that it names.
pub(crate) fn evaluate(call: &Call, view: &mut View<'_>) -> Result<Reply, Failure> {
    let held = call.locks().map(|(key, token)| Ok(view.lock_of_token(key, token)?.0)).collect::<Result<_, Failure>>()?;
    view.locks.held = held;
    let result = call.evaluate_command(view);
    view.locks.held.clear();
    result
}
