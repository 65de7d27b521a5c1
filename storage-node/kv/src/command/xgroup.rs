//! `XGROUP …`: creates and removes the consumer groups of a stream and their consumers, and sets what a group has read.

use super::{Keys, Run, Spec, Split, xrange::parse_id};
use crate::{
    ErrorReply, Failure, Members, Reply, StreamId, View,
    connection::session,
    limits,
    protocol::{error::shown, number},
    view::{Group, check_key},
};
use bytes::Bytes;

/// The row of XGROUP.
pub static SPEC: Spec = Spec {
    name: "xgroup",
    arity: -2,
    flags: &[],
    keys: Keys::NONE,
    run: Run::Connection(session::without_subcommand),
    group: "stream",
    since: "5.0.0",
    summary: "A container for commands about consumer groups.",
    subcommands: &[&CREATE, &CREATECONSUMER, &DELCONSUMER, &DESTROY, &HELP, &SETID],
};

/// The row of XGROUP CREATE.
pub static CREATE: Spec = Spec {
    name: "xgroup|create",
    arity: -5,
    flags: &["write", "denyoom"],
    keys: Keys::SECOND,
    run: Run::Keyed { evaluate: create, split: Split::Refuse },
    group: "stream",
    since: "5.0.0",
    summary: "Creates a consumer group.",
    subcommands: &[],
};

/// The row of XGROUP CREATECONSUMER.
pub static CREATECONSUMER: Spec = Spec {
    name: "xgroup|createconsumer",
    arity: 5,
    flags: &["write", "denyoom"],
    keys: Keys::SECOND,
    run: Run::Keyed { evaluate: create_consumer, split: Split::Refuse },
    group: "stream",
    since: "6.2.0",
    summary: "Creates a consumer in a consumer group.",
    subcommands: &[],
};

/// The row of XGROUP DELCONSUMER.
pub static DELCONSUMER: Spec = Spec {
    name: "xgroup|delconsumer",
    arity: 5,
    flags: &["write"],
    keys: Keys::SECOND,
    run: Run::Keyed { evaluate: delete_consumer, split: Split::Refuse },
    group: "stream",
    since: "5.0.0",
    summary: "Removes a consumer from a consumer group, with its pending entries.",
    subcommands: &[],
};

/// The row of XGROUP DESTROY.
pub static DESTROY: Spec = Spec {
    name: "xgroup|destroy",
    arity: 4,
    flags: &["write"],
    keys: Keys::SECOND,
    run: Run::Keyed { evaluate: destroy, split: Split::Refuse },
    group: "stream",
    since: "5.0.0",
    summary: "Removes a consumer group.",
    subcommands: &[],
};

/// The row of XGROUP HELP.
pub static HELP: Spec = Spec {
    name: "xgroup|help",
    arity: 2,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, _| Ok(session::help(HELP_LINES))),
    group: "stream",
    since: "5.0.0",
    summary: "Returns help for XGROUP.",
    subcommands: &[],
};

/// The row of XGROUP SETID.
pub static SETID: Spec = Spec {
    name: "xgroup|setid",
    arity: -5,
    flags: &["write"],
    keys: Keys::SECOND,
    run: Run::Keyed { evaluate: set_id, split: Split::Refuse },
    group: "stream",
    since: "5.0.0",
    summary: "Sets the last id that was delivered to a consumer group.",
    subcommands: &[],
};

const HELP_LINES: &[&str] = &[
    "XGROUP <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "CREATE <key> <groupname> <id|$> [MKSTREAM] [ENTRIESREAD <count>]",
    "    Create a group that gets the entries after an ID, and the stream if it is missing and MKSTREAM is given.",
    "CREATECONSUMER <key> <groupname> <consumer>",
    "    Create a consumer.",
    "DELCONSUMER <key> <groupname> <consumer>",
    "    Remove a consumer and its pending entries.",
    "DESTROY <key> <groupname>",
    "    Remove a group.",
    "SETID <key> <groupname> <id|$> [ENTRIESREAD <count>]",
    "    Let a group go on after another ID.",
];

/// The last id that a group got, as CREATE and SETID take it, and what follows.
struct Start<'a> {
    id: &'a Bytes,
    creates_stream: bool,
    read: Option<u64>,
}

impl Start<'_> {
    fn parse<'a>(arguments: &'a [Bytes], subcommand: &str) -> Result<Start<'a>, ErrorReply> {
        const NEGATIVE: ErrorReply = ErrorReply::fixed("ERR value for ENTRIESREAD must be positive or -1");
        let mut start = Start { id: &arguments[4], creates_stream: false, read: None };
        let mut rest = &arguments[5..];
        while let [word, after @ ..] = rest {
            rest = match (word.to_ascii_uppercase().as_slice(), after) {
                (b"MKSTREAM", _) if subcommand == "CREATE" => {
                    start.creates_stream = true;
                    after
                }
                (b"ENTRIESREAD", [count, after @ ..]) => {
                    let count = number::parse_integer(count).ok_or(ErrorReply::NOT_AN_INTEGER)?;
                    start.read = if count == -1 { None } else { Some(u64::try_from(count).map_err(|_| NEGATIVE)?) };
                    after
                }
                _ => return Err(wrong_syntax(&arguments[1])),
            };
        }
        Ok(start)
    }

    fn id_in(&self, stream: &Members) -> Result<StreamId, ErrorReply> {
        if self.id == "$" { Ok(stream.stream().last) } else { parse_id(self.id, 0) }
    }
}

/// The refusal of a subcommand whose options are wrong.
fn wrong_syntax(subcommand: &[u8]) -> ErrorReply {
    let subcommand = shown(subcommand, limits::SHOWN_BYTES_MAX);
    ErrorReply::new(format!("ERR unknown subcommand or wrong number of arguments for '{subcommand}'. Try XGROUP HELP."))
}

const NO_STREAM: ErrorReply = ErrorReply::fixed(
    "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream \
     automatically.",
);

/// The stream of a key, and its group; refused where there is none.
pub(super) fn load_group(key: &[u8], name: &[u8], view: &mut View<'_>) -> Result<(Members, Group), Failure> {
    let stream = view.load_stream(key)?.ok_or(NO_STREAM)?;
    let group = view.group(&stream, name)?.ok_or_else(|| no_group(key, name))?;
    Ok((stream, group))
}

pub(super) fn no_group(key: &[u8], name: &[u8]) -> ErrorReply {
    let (key, name) = (shown(key, limits::KEY_BYTES_MAX), shown(name, limits::KEY_BYTES_MAX));
    ErrorReply::new(format!("NOGROUP No such consumer group '{name}' for key name '{key}'"))
}

fn create(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const IS_THERE: ErrorReply = ErrorReply::fixed("BUSYGROUP Consumer Group name already exists");
    let (key, name) = (&arguments[2], &arguments[3]);
    let start = Start::parse(arguments, "CREATE")?;
    let stream = match view.load_stream(key)? {
        Some(stream) => stream,
        None if start.creates_stream => view.new_stream(key),
        None => return Err(NO_STREAM.into()),
    };
    check_key(key)?;
    let last = start.id_in(&stream)?;
    if view.group(&stream, name)?.is_some() {
        return Err(IS_THERE.into());
    }
    view.create_group(key, stream, name, (last, start.read))?;
    Ok(Reply::OK)
}

fn set_id(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let start = Start::parse(arguments, "SETID")?;
    let (stream, mut group) = load_group(&arguments[2], &arguments[3], view)?;
    // Only here Redis takes the ends of all ids, too.
    group.state.last = match &start.id[..] {
        b"-" => StreamId::ZERO,
        b"+" => StreamId::MAX,
        _ => start.id_in(&stream)?,
    };
    group.state.read = start.read;
    view.put_group(&arguments[2], stream, group)?;
    Ok(Reply::OK)
}

fn destroy(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let mut stream = view.load_stream(&arguments[2])?.ok_or(NO_STREAM)?;
    let Some(group) = view.group(&stream, &arguments[3])? else { return Ok(Reply::Integer(0)) };
    view.destroy_group(&mut stream, &group)?;
    view.put_members(&arguments[2], &stream)?;
    Ok(Reply::Integer(1))
}

fn create_consumer(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (mut stream, mut group) = load_group(&arguments[2], &arguments[3], view)?;
    if view.consumer_number(&stream, &group, &arguments[4])?.is_some() {
        return Ok(Reply::Integer(0));
    }
    view.create_consumer(&mut stream, &mut group, &arguments[4])?;
    view.put_group(&arguments[2], stream, group)?;
    Ok(Reply::Integer(1))
}

fn delete_consumer(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (mut stream, mut group) = load_group(&arguments[2], &arguments[3], view)?;
    let Some(number) = view.consumer_number(&stream, &group, &arguments[4])? else { return Ok(Reply::Integer(0)) };
    let pending = view.delete_consumer(&mut stream, &mut group, number)?;
    view.put_group(&arguments[2], stream, group)?;
    Ok(Reply::Integer(pending as i64))
}
