//! `COPY source destination [DB index] [REPLACE]`: gives another key, perhaps of another database, the same value and time to live; 1 where it did.
//!
//! The value is written anew, so a large one is [staged](crate::view::staging).

use super::{Keys, Run, Spec, Split, select};
use crate::{ErrorReply, Failure, Reply, View, format::record::Record, view::check_key};
use bytes::Bytes;

/// The row of COPY.
pub static SPEC: Spec = Spec {
    name: "copy",
    arity: -3,
    flags: &["write", "denyoom"],
    keys: Keys::TWO,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "generic",
    since: "6.2.0",
    summary: "Copies the value and expiry time of a key to another key.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (source, destination) = (&arguments[1], &arguments[2]);
    let here = view.keyspace().database;
    let (replaces, there) = parse_options(&arguments[3..])?;
    let there = there.unwrap_or(here);
    if source == destination && here == there {
        return Err(SAME_OBJECT.into());
    }
    let Some(record) = view.load(source)? else { return Ok(Reply::from_bool(false)) };
    put_copy((source, &record), (there, destination), replaces, view).map(Reply::from_bool)
}

pub(super) const SAME_OBJECT: ErrorReply = ErrorReply::fixed("ERR source and destination objects are the same");

/// Reads whether to replace what is there, and the database to copy to.
pub(crate) fn parse_options(words: &[Bytes]) -> Result<(bool, Option<u8>), ErrorReply> {
    let (mut replaces, mut there) = (false, None);
    let mut rest = words;
    while let [word, after @ ..] = rest {
        rest = after;
        match (word.to_ascii_uppercase().as_slice(), after) {
            (b"REPLACE", _) => replaces = true,
            (b"DB", [index, after @ ..]) => {
                there = Some(select::database(select::parse_index(index)?)?);
                rest = after;
            }
            _ => return Err(ErrorReply::SYNTAX),
        }
    }
    Ok((replaces, there))
}

/// Makes a key of a database hold what `source` holds here, and stays there; whether it did. What the key held before stays unless `replaces`.
pub(super) fn put_copy(
    (source, record): (&[u8], &Record),
    (there, destination): (u8, &[u8]),
    replaces: bool,
    view: &mut View<'_>,
) -> Result<bool, Failure> {
    check_key(destination)?;
    let members = view.members(source, record);
    let string = members.is_none().then(|| view.read_as_stored(source, record)).transpose()?;
    view.select(there);
    if !replaces && view.load(destination)?.is_some() {
        return Ok(false);
    }
    members.map_or(Ok(()), |members| view.copy_members(destination, &members))?;
    string.map_or(Ok(()), |string| view.put_sparse(destination, string, record.expire_ms))?;
    Ok(true)
}
