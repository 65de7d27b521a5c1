//! `OBJECT …`: how Redis would hold a key's value. Ours is on disk; the answers are those of a Redis that had just read it from there.

use super::{Keys, Run, Spec, Split};
use crate::{
    ErrorReply, Failure, Members, Reply, Side, Span, View,
    connection::session,
    format::record::{Body, Kind},
    limits,
    protocol::number,
};
use bytes::Bytes;
use std::ops::ControlFlow;

/// The row of OBJECT.
pub static SPEC: Spec = Spec {
    name: "object",
    arity: -2,
    flags: &[],
    keys: Keys::NONE,
    run: Run::Connection(session::without_subcommand),
    group: "generic",
    since: "2.2.3",
    summary: "A container for commands about how values are held.",
    subcommands: &[&ENCODING, &FREQ, &HELP, &IDLETIME, &REFCOUNT],
};

/// The row of OBJECT ENCODING.
pub static ENCODING: Spec = Spec {
    name: "object|encoding",
    arity: 3,
    flags: &["readonly"],
    keys: Keys::SECOND,
    run: Run::Keyed { evaluate: encoding, split: Split::Refuse },
    group: "generic",
    since: "2.2.3",
    summary: "Returns the encoding that Redis would use for a value.",
    subcommands: &[],
};

/// The row of OBJECT FREQ.
pub static FREQ: Spec = Spec {
    name: "object|freq",
    arity: 3,
    flags: &["readonly"],
    keys: Keys::SECOND,
    run: Run::Keyed { evaluate: frequency, split: Split::Refuse },
    group: "generic",
    since: "4.0.0",
    summary: "Not supported: accesses are not counted.",
    subcommands: &[],
};

/// The row of OBJECT HELP.
pub static HELP: Spec = Spec {
    name: "object|help",
    arity: 2,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, _| Ok(session::help(HELP_LINES))),
    group: "generic",
    since: "6.2.0",
    summary: "Returns help for OBJECT.",
    subcommands: &[],
};

/// The row of OBJECT IDLETIME.
pub static IDLETIME: Spec = Spec {
    name: "object|idletime",
    arity: 3,
    flags: &["readonly"],
    keys: Keys::SECOND,
    run: Run::Keyed { evaluate: |arguments, view| constant(&arguments[2], 0, view), split: Split::Refuse },
    group: "generic",
    since: "2.2.3",
    summary: "Returns 0: accesses are not timed.",
    subcommands: &[],
};

/// The row of OBJECT REFCOUNT.
pub static REFCOUNT: Spec = Spec {
    name: "object|refcount",
    arity: 3,
    flags: &["readonly"],
    keys: Keys::SECOND,
    run: Run::Keyed { evaluate: |arguments, view| constant(&arguments[2], 1, view), split: Split::Refuse },
    group: "generic",
    since: "2.2.3",
    summary: "Returns 1: values are not shared.",
    subcommands: &[],
};

const HELP_LINES: &[&str] = &[
    "OBJECT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "ENCODING <key>",
    "    Return the kind of internal representation used in order to store the value",
    "    associated with a <key>.",
    "FREQ <key>",
    "    Refused: accesses are not counted.",
    "IDLETIME <key>",
    "    Return 0: accesses are not timed.",
    "REFCOUNT <key>",
    "    Return 1: values are not shared.",
];

fn constant(key: &[u8], number: i64, view: &mut View<'_>) -> Result<Reply, Failure> {
    Ok(view.load(key)?.map_or(Reply::Null, |_| Reply::Integer(number)))
}

fn frequency(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const NOT_COUNTED: ErrorReply = ErrorReply::fixed(
        "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when switching between policies at \
         runtime LRU and LFU data will take some time to adjust.",
    );
    if view.load(&arguments[2])?.is_none() { Ok(Reply::Null) } else { Err(NOT_COUNTED.into()) }
}

fn encoding(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    Ok(encoding_of(&arguments[2], view)?.map_or(Reply::Null, Reply::bulk))
}

/// The name of the encoding that Redis would use for the value of a key, if there is one.
pub(super) fn encoding_of(key: &[u8], view: &mut View<'_>) -> Result<Option<&'static str>, Failure> {
    const EMBEDDED_BYTES_MAX: usize = 44;
    let name =
        match view.load(key)?.map(|record| record.body) {
            None => return Ok(None),
            Some(Body::String(value)) if number::parse_integer(&value).is_some() => "int",
            Some(Body::String(value)) if value.len() <= EMBEDDED_BYTES_MAX => "embstr",
            Some(Body::String(_) | Body::Chunks(_)) => "raw",
            Some(Body::Collection(collection)) if collection.kind == Kind::Stream => "stream",
            Some(Body::Collection(collection)) if collection.kind == Kind::SortedSet => {
                if is_small_set(&view.load_sorted_set(key)?, view)? { "listpack" } else { "skiplist" }
            }
            Some(Body::Collection(collection)) if collection.kind == Kind::Set => encoding_of_set(&view.load_set(key)?, view)?,
            Some(Body::Collection(collection)) if collection.kind == Kind::List => {
                if is_small_list(&view.load_list(key)?, view)? {
                    "listpack"
                } else {
                    "quicklist"
                }
            }
            Some(Body::Collection(_)) => {
                let hash = view.load_hash(key)?;
                match is_small(&hash, view)? {
                    true if hash.has_expiring_fields() => "listpackex",
                    true => "listpack",
                    false => "hashtable",
                }
            }
        };
    Ok(Some(name))
}

/// The longest field, value or member of a collection that Redis holds in one piece, in bytes.
const LISTPACK_BYTES_MAX: usize = 64;

/// Whether a list takes few bytes.
fn is_small_list(list: &Members, view: &View<'_>) -> Result<bool, Failure> {
    const LIST_BYTES_MAX: usize = 8 << 10;
    // What Redis adds to a short element.
    const OVERHEAD: usize = 2;
    let mut bytes = 0;
    view.scan_items(list, Side::Left, 0, &mut |_, element| {
        bytes += element.len() + OVERHEAD;
        if bytes <= LIST_BYTES_MAX { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok(bytes <= LIST_BYTES_MAX)
}

/// Whether a sorted set has few members, and only short ones.
fn is_small_set(set: &Members, view: &View<'_>) -> Result<bool, Failure> {
    const LISTPACK_MEMBERS_MAX: u64 = 128;
    let mut is_small = set.len() <= LISTPACK_MEMBERS_MAX;
    if is_small {
        view.scan_span(set, &Span::all(), false, &mut |member, _| {
            is_small = member.len() <= LISTPACK_BYTES_MAX;
            if is_small { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
    }
    Ok(is_small)
}

/// Whether a hash has few fields, and only short ones.
fn is_small(hash: &Members, view: &View<'_>) -> Result<bool, Failure> {
    let mut is_small = hash.len() <= limits::SMALL_HASH_FIELDS_MAX;
    if is_small {
        view.scan_fields(hash, 0, &mut |_, field, value| {
            is_small = field.len().max(value.len()) <= LISTPACK_BYTES_MAX;
            if is_small { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
    }
    Ok(is_small)
}

/// Few integers lie in order, few short members in one piece. Redis keeps a set as it was once it has been larger or had other members; we do not know that.
fn encoding_of_set(set: &Members, view: &View<'_>) -> Result<&'static str, Failure> {
    const LISTPACK_MEMBERS_MAX: u64 = 128;
    let (mut has_integers, mut has_short) = (set.len() <= limits::SMALL_HASH_FIELDS_MAX, set.len() <= LISTPACK_MEMBERS_MAX);
    if has_integers {
        view.scan_set(set, &mut |member| {
            has_integers &= number::parse_integer(member).is_some();
            has_short &= member.len() <= LISTPACK_BYTES_MAX;
            Ok(if has_integers || has_short { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        })?;
    }
    Ok(match (has_integers, has_short) {
        (true, _) => "intset",
        (false, true) => "listpack",
        (false, false) => "hashtable",
    })
}
