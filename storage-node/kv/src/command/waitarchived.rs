//! `WAITARCHIVED milliseconds`: waits until the bucket holds everything that this connection wrote; 1 if it does, 0 if the time is over first.
//!
//! A write that was answered is on a quorum's disks; one that WAITARCHIVED confirmed also outlives all of them. It is Strata's own command, for the few writes
//! that are worth the second or two that the archive is behind. 0 milliseconds ask how it stands, without waiting.
//!
//! Each shard answers how far its log goes and how far the bucket has it. Whoever asks remembers the first, and asks again until the second has come there.

use super::{Keys, Run, Spec};
use crate::{ErrorReply, Failure, Reply, View, limits, protocol::number, view::LogArchived};
use bytes::Bytes;
use std::time::Duration;

/// The row of WAITARCHIVED.
pub static SPEC: Spec = Spec {
    name: "waitarchived",
    arity: 2,
    flags: &["readonly", "noscript"],
    keys: Keys::NONE,
    run: Run::UntilArchived(evaluate),
    group: "generic",
    since: "7.2.0",
    summary: "Waits until the writes of this connection are in the bucket.",
    subcommands: &[],
};

impl LogArchived {
    /// Reads a shard's reply; what is none is for the client.
    pub fn of(reply: Reply) -> Result<LogArchived, Reply> {
        if let Reply::Array(items) = &reply
            && let [Reply::Integer(applied), Reply::Integer(archived)] = items[..]
        {
            return Ok(LogArchived { applied: applied.cast_unsigned(), archived: archived.cast_unsigned() });
        }
        Err(reply)
    }
}

/// How long a call wants to wait.
pub fn patience(arguments: &[Bytes]) -> Result<Duration, ErrorReply> {
    const TOO_LONG: ErrorReply = ErrorReply::fixed("ERR timeout is out of range: WAITARCHIVED waits at most 600000 milliseconds");
    let millis = number::parse_integer(&arguments[1]).ok_or(ErrorReply::fixed("ERR timeout is not an integer or out of range"))?;
    let millis = u64::try_from(millis).map_err(|_| ErrorReply::fixed("ERR timeout is negative"))?;
    if millis > limits::WAIT_ARCHIVED_MILLIS_MAX { Err(TOO_LONG) } else { Ok(Duration::from_millis(millis)) }
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const NO_ARCHIVE: ErrorReply = ErrorReply::fixed(
        "ERR this cluster has no archive, so its writes are on its volumes only: set spec.archive of the KVCluster, or --bucket and --path of a standalone node",
    );
    patience(arguments)?;
    let LogArchived { applied, archived } = view.log_archived().ok_or(NO_ARCHIVE)?;
    Ok(Reply::Array([applied, archived].map(|index| Reply::Integer(index.cast_signed())).to_vec()))
}
