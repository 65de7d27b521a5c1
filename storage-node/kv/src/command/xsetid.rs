//! `XSETID key last-id [ENTRIESADDED count] [MAXDELETEDID id]`: changes what a stream knows of entries that it does not hold. Who copies streams needs it.

use super::{Keys, Run, Spec, Split, xrange::parse_id};
use crate::{ErrorReply, Failure, Reply, StreamId, View, protocol::number};
use bytes::Bytes;

/// The row of XSETID.
pub static SPEC: Spec = Spec {
    name: "xsetid",
    arity: -3,
    flags: &["write", "denyoom", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "stream",
    since: "5.0.0",
    summary: "Sets the last id of a stream.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const NEGATIVE: ErrorReply = ErrorReply::fixed("ERR entries_added must be positive");
    const BELOW_GIVEN: ErrorReply = ErrorReply::fixed("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
    const BELOW_DELETED: ErrorReply = ErrorReply::fixed("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
    const BELOW_LAST: ErrorReply = ErrorReply::fixed("ERR The ID specified in XSETID is smaller than the target stream top item");
    const TOO_FEW: ErrorReply = ErrorReply::fixed("ERR The entries_added specified in XSETID is smaller than the target stream length");
    let last = parse_id(&arguments[2], 0)?;
    let (mut added, mut max_deleted, mut rest) = (None, StreamId::ZERO, &arguments[3..]);
    while let [word, value, after @ ..] = rest {
        rest = after;
        if word.eq_ignore_ascii_case(b"entriesadded") {
            let count = number::parse_integer(value).ok_or(ErrorReply::NOT_AN_INTEGER)?;
            added = Some(u64::try_from(count).map_err(|_| NEGATIVE)?);
        } else if word.eq_ignore_ascii_case(b"maxdeletedid") {
            max_deleted = parse_id(value, 0)?;
            if last < max_deleted {
                return Err(BELOW_GIVEN.into());
            }
        } else {
            return Err(ErrorReply::SYNTAX.into());
        }
    }
    if !rest.is_empty() {
        return Err(ErrorReply::SYNTAX.into());
    }
    let mut stream = view.load_stream(&arguments[1])?.ok_or(ErrorReply::NO_SUCH_KEY)?;
    if last < stream.stream().max_deleted {
        return Err(BELOW_DELETED.into());
    }
    if last < view.last_entry(&stream)? {
        return Err(BELOW_LAST.into());
    }
    if added.is_some_and(|added| added < stream.len()) {
        return Err(TOO_FEW.into());
    }
    let state = stream.stream_mut();
    (state.last, state.added) = (last, added.unwrap_or(state.added));
    if max_deleted != StreamId::ZERO {
        state.max_deleted = max_deleted;
    }
    view.put_members(&arguments[1], &stream)?;
    Ok(Reply::OK)
}
