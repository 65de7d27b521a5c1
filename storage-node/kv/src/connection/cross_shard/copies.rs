//! The calls by which a coordinator takes keys, copies their values out of a shard, and writes them back. Clients cannot name them.
//!
//! ```text
//! key|take key                              ─► OK
//! key|read key bytes_max                    ─► null, or [expire time, dump]; with a maximum of 0 the dump is null
//! key|write key dump expire time event…     ─► OK; an empty dump deletes the key
//! ```
//!
//! An expire time is in milliseconds since the Unix epoch, and 0 if there is none.

use crate::{
    ErrorReply, Failure, Reply, View,
    command::{Call, Evaluate, Keys, Run, Spec, Split, dump, restore},
    format::record::Keyspace,
    protocol::number,
    view::notifications::{Class, EXPIRE, Event, GONE},
};
use bytes::Bytes;

const fn row(name: &'static str, flags: &'static [&'static str], evaluate: Evaluate) -> Spec {
    let (run, summary) = (Run::Keyed { evaluate, split: Split::Refuse }, "Serves a coordinator with one key.");
    Spec { name, arity: -2, flags, keys: Keys::ONE, run, group: "generic", since: "1.2.0", summary, subcommands: &[] }
}

static TAKE: Spec = row("key|take", &[], evaluate_take);
static READ: Spec = row("key|read", &["readonly"], evaluate_read);
static WRITE: Spec = row("key|write", &["write", "denyoom"], evaluate_write);

pub(super) static ROWS: [&Spec; 3] = [&TAKE, &READ, &WRITE];

const MALFORMED: ErrorReply = ErrorReply::fixed("ERR a call from the coordinator of a transaction is malformed");

pub(super) const TOO_LARGE: ErrorReply = ErrorReply::fixed(
    "ERR the command would copy more than 8 MiB between shards, and changed nothing: give its keys one hash tag, or split its work",
);

/// The events of all commands that work on copies.
const EVENTS: [Event; 17] = [
    GONE,
    EXPIRE,
    ("rename_from", Class::Generic),
    ("rename_to", Class::Generic),
    ("copy_to", Class::Generic),
    ("set", Class::String),
    ("pfadd", Class::String),
    ("sortstore", Class::List),
    ("sinterstore", Class::Set),
    ("sunionstore", Class::Set),
    ("sdiffstore", Class::Set),
    ("zinterstore", Class::SortedSet),
    ("zunionstore", Class::SortedSet),
    ("zdiffstore", Class::SortedSet),
    ("zrangestore", Class::SortedSet),
    ("geosearchstore", Class::SortedSet),
    ("georadiusstore", Class::SortedSet),
];

/// The value of a key, outside its shard.
#[derive(Clone, Debug)]
pub(super) struct Copied {
    /// None if only the key's existence was asked for.
    pub(super) dump: Option<Bytes>,
    pub(super) expire_ms: Option<u64>,
}

impl Copied {
    /// Reads the reply to [`read`]. None if the key does not exist.
    pub(super) fn of(reply: Reply) -> Result<Option<Copied>, ErrorReply> {
        let copied = |dump, expire_ms: i64| Ok(Some(Copied { dump, expire_ms: u64::try_from(expire_ms).ok().filter(|time| *time > 0) }));
        match reply {
            Reply::Null => Ok(None),
            Reply::Error(error) => Err(error),
            Reply::Array(parts) => match &parts[..] {
                [Reply::Integer(expire_ms), Reply::Bulk(dump)] => copied(Some(dump.clone()), *expire_ms),
                [Reply::Integer(expire_ms), Reply::Null] => copied(None, *expire_ms),
                _ => Err(MALFORMED),
            },
            _ => Err(MALFORMED),
        }
    }

    /// The value of a key in a view. Fails if it has more than `bytes_max`; with 0 it has no dump.
    pub(super) fn load(key: &Bytes, bytes_max: usize, view: &mut View<'_>) -> Result<Option<Copied>, Failure> {
        let Some(expire_ms) = view.load(key)?.map(|record| record.expire_ms) else { return Ok(None) };
        if bytes_max == 0 {
            return Ok(Some(Copied { dump: None, expire_ms }));
        }
        // Elements take several times their size while they are gathered.
        view.script_memory.bytes_max = Some(bytes_max.saturating_mul(4));
        let dumped = dump::evaluate(&[Bytes::new(), key.clone()], view);
        view.script_memory.bytes_max = None;
        match dumped {
            Ok(Reply::Bulk(dump)) if dump.len() <= bytes_max => Ok(Some(Copied { dump: Some(dump), expire_ms })),
            Ok(Reply::Bulk(_)) => Err(TOO_LARGE.into()),
            Ok(_) => Ok(None),
            Err(Failure::Reply(error)) if error == ErrorReply::REPLY_TOO_LARGE => Err(TOO_LARGE.into()),
            Err(failure) => Err(failure),
        }
    }

    /// Makes a key hold it. Without a dump, an empty string stands for the value.
    pub(super) fn store(&self, key: &[u8], view: &mut View<'_>) -> Result<(), Failure> {
        match &self.dump {
            Some(dump) => restore::put(key, restore::decode(dump, view)?, self.expire_ms, view),
            None => view.put_string(key, Bytes::new(), self.expire_ms),
        }
    }
}

fn call_of(spec: &'static Spec, database: u8, key: &Bytes, rest: impl IntoIterator<Item = Bytes>) -> Call {
    let arguments = [Bytes::from_static(spec.name.as_bytes()), key.clone()].into_iter().chain(rest).collect();
    Call { keyspace: Keyspace { database, ..Keyspace::default() }, ..Call::new(spec, arguments) }
}

/// The call that only holds a key.
pub(super) fn take(database: u8, key: &Bytes) -> Call {
    call_of(&TAKE, database, key, [])
}

/// The call that [loads](Copied::load) a key.
pub(super) fn read(database: u8, key: &Bytes, bytes_max: usize) -> Call {
    call_of(&READ, database, key, [bytes_max.to_string().into()])
}

/// The call that gives a key a value, or deletes it, and tells of it by these events.
pub(super) fn write(database: u8, key: &Bytes, value: Option<Copied>, events: &[Event]) -> Call {
    let Copied { dump, expire_ms } = value.unwrap_or(Copied { dump: None, expire_ms: None });
    let events = events.iter().map(|(name, _)| Bytes::from_static(name.as_bytes()));
    call_of(&WRITE, database, key, [dump.unwrap_or_default(), expire_ms.unwrap_or(0).to_string().into()].into_iter().chain(events))
}

fn parse_count(word: Option<&Bytes>) -> Result<u64, ErrorReply> {
    word.and_then(|word| u64::try_from(number::parse_integer(word)?).ok()).ok_or(MALFORMED)
}

/// No value comes home while its key is held, so it must be there before.
fn evaluate_take(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    view.require_payload(arguments.get(1).ok_or(MALFORMED)?)?;
    Ok(Reply::OK)
}

fn evaluate_read(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let bytes_max = parse_count(arguments.get(2))? as usize;
    let Some(Copied { dump, expire_ms }) = Copied::load(&arguments[1], bytes_max, view)? else { return Ok(Reply::Null) };
    Ok(Reply::Array(vec![Reply::Integer(expire_ms.unwrap_or(0).cast_signed()), Reply::bulk_or_null(dump)]))
}

fn evaluate_write(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let [_, key, dump, expire_ms, names @ ..] = arguments else { return Err(MALFORMED.into()) };
    let event = |name: &Bytes| EVENTS.into_iter().find(|(known, _)| name == known).ok_or(MALFORMED);
    let (expire_ms, events) = (parse_count(Some(expire_ms))?, names.iter().map(event).collect::<Result<Vec<_>, _>>()?);
    if dump.is_empty() {
        view.delete(key)?;
    } else {
        Copied { dump: Some(dump.clone()), expire_ms: (expire_ms > 0).then_some(expire_ms) }.store(key, view)?;
    }
    view.notice_as(&events);
    Ok(Reply::OK)
}
