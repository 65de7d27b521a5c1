//! `LINDEX key index`: the element of a list at an index, a negative one from the end.

use super::{Keys, Run, Spec, Split};
use crate::{ErrorReply, Failure, Members, Reply, View, protocol::number};
use bytes::Bytes;

/// The row of LINDEX.
pub static SPEC: Spec = Spec {
    name: "lindex",
    arity: 3,
    flags: &["readonly"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "list",
    since: "1.0.0",
    summary: "Returns an element of a list.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let list = view.load_list(&arguments[1])?;
    if list.is_empty() {
        return Ok(Reply::Null);
    }
    let Some(index) = parse_index(&arguments[2], &list)? else { return Ok(Reply::Null) };
    Ok(Reply::bulk_or_null(view.item(&list, index)?))
}

/// The index that an argument means, if the list has such an element.
pub(super) fn parse_index(text: &[u8], list: &Members) -> Result<Option<u64>, ErrorReply> {
    let index = number::parse_integer(text).ok_or(ErrorReply::NOT_AN_INTEGER)?;
    let index = if index < 0 { index + list.len() as i64 } else { index };
    Ok(u64::try_from(index).ok().filter(|index| *index < list.len()))
}
