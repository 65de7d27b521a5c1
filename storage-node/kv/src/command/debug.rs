//! `DEBUG …`: what clients and test suites ask for that does no harm. Everything else is refused as by a Redis server without `enable-debug-command`: a node serves others,
//! too, who would wait for a DEBUG SLEEP.

use super::{Keys, Run, Spec, Split, object};
use crate::{ErrorReply, Failure, Reply, View, connection::session, limits, protocol::error::shown};
use bytes::Bytes;

/// The row of DEBUG.
pub static SPEC: Spec = Spec {
    name: "debug",
    arity: -2,
    flags: FLAGS,
    keys: Keys::NONE,
    run: Run::Connection(session::without_subcommand),
    group: "server",
    since: "1.0.0",
    summary: "A container for debugging commands.",
    subcommands: &[&ERROR, &OBJECT, &PACKED_THRESHOLD, &RELOAD, &SET_ACTIVE_EXPIRE],
};

const FLAGS: &[&str] = &["admin", "noscript", "loading", "stale"];

/// The error of every other subcommand.
pub(super) const NOT_ALLOWED: ErrorReply = ErrorReply::fixed(
    "ERR DEBUG command not allowed. If the enable-debug-command option is set to \"local\", you can run it from a local connection, otherwise \
     you need to set this option in the configuration file, and then restart the server.",
);

/// The row of DEBUG ERROR.
pub static ERROR: Spec = of_connection("debug|error", 3, "Returns an error with this text.", |arguments, _, _| {
    Err(ErrorReply::new(shown(&arguments[2], limits::SHOWN_BYTES_MAX).replace(['\r', '\n'], " ")).into())
});

/// The row of DEBUG OBJECT.
pub static OBJECT: Spec = Spec {
    name: "debug|object",
    arity: 3,
    flags: FLAGS,
    keys: Keys::SECOND,
    run: Run::Keyed { evaluate: describe, split: Split::Refuse },
    group: "server",
    since: "1.0.0",
    summary: "Returns how Redis would hold a value, and its size.",
    subcommands: &[],
};

/// The row of DEBUG QUICKLIST-PACKED-THRESHOLD.
pub static PACKED_THRESHOLD: Spec =
    of_connection("debug|quicklist-packed-threshold", 3, "Does nothing: it tunes Redis's lists.", |_, _, _| Ok(Reply::OK));

/// The row of DEBUG RELOAD.
pub static RELOAD: Spec = of_connection("debug|reload", -2, "Does nothing: what is read comes from disk.", |_, _, _| Ok(Reply::OK));

/// The row of DEBUG SET-ACTIVE-EXPIRE.
pub static SET_ACTIVE_EXPIRE: Spec =
    of_connection("debug|set-active-expire", 3, "Does nothing: expired keys are invisible at once.", |_, _, _| Ok(Reply::OK));

const fn of_connection(name: &'static str, arity: i32, summary: &'static str, evaluate: session::ConnectionCommand) -> Spec {
    let run = Run::Connection(evaluate);
    Spec { name, arity, flags: FLAGS, keys: Keys::NONE, run, group: "server", since: "1.0.0", summary, subcommands: &[] }
}

/// The line that clients take apart. There is no address, and accesses are not timed.
fn describe(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let key = &arguments[2];
    let record = view.load(key)?.ok_or(ErrorReply::NO_SUCH_KEY)?;
    let (encoding, bytes) = (object::encoding_of(key, view)?.unwrap_or("raw"), view.stored_bytes(key, &record, 5)?);
    Ok(Reply::bulk(format!("Value at:0x0 refcount:1 encoding:{encoding} serializedlength:{bytes} lru:0 lru_seconds_idle:0")))
}
