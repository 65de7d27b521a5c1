//! What a command of the replication stream means for the target.

use bytes::Bytes;
use strata_client::{key::Key, wire::Request};
use strata_kv::command;

/// Commands whose effect depends only on their arguments and on the values of their keys, and that set no expire time. Others are never replayed by default.
const PLAIN: &[&str] = &[
    "APPEND",
    "BITFIELD",
    "DECR",
    "DECRBY",
    "HDEL",
    "HINCRBY",
    "HMSET",
    "HPERSIST",
    "HSET",
    "HSETNX",
    "INCR",
    "INCRBY",
    "LINSERT",
    "LMOVE",
    "LPOP",
    "LPUSH",
    "LPUSHX",
    "LREM",
    "LSET",
    "LTRIM",
    "PFADD",
    "RPOP",
    "RPOPLPUSH",
    "RPUSH",
    "RPUSHX",
    "SADD",
    "SETBIT",
    "SETRANGE",
    "SMOVE",
    "SREM",
    "XACK",
    "XADD",
    "XCLAIM",
    "XDEL",
    "XGROUP",
    "XSETID",
    "XTRIM",
    "ZADD",
    "ZINCRBY",
    "ZPOPMAX",
    "ZPOPMIN",
    "ZREM",
    "ZREMRANGEBYLEX",
    "ZREMRANGEBYRANK",
    "ZREMRANGEBYSCORE",
];

/// Like [`PLAIN`], but they write only their first key.
const STORING: &[&str] =
    &["BITOP", "PFMERGE", "SDIFFSTORE", "SINTERSTORE", "SUNIONSTORE", "ZDIFFSTORE", "ZINTERSTORE", "ZRANGESTORE", "ZUNIONSTORE"];

pub enum Action {
    Ignore,
    Select(u64),
    /// A transaction begins or ends. Its commands are replayed one by one: nobody reads the target yet.
    Transaction {
        is_open: bool,
    },
    Replay(Vec<Write>),
    /// The command is not replayed: these keys are copied.
    Copy(Vec<Key>),
    /// Likewise, but only the source knows its keys.
    Foreign,
    Flush,
    Libraries,
    /// The target cannot follow; the text says what to do.
    Refuse(&'static str),
}

pub struct Write {
    pub request: Request,
    /// The keys that it may change, then those that it only reads.
    pub keys: Vec<Key>,
    written: usize,
    pub expiry: Expiry,
}

impl Write {
    pub fn written(&self) -> &[Key] {
        &self.keys[..self.written]
    }
}

/// What a write does to expire times, which are in milliseconds since the Unix epoch.
#[derive(Clone, Copy)]
pub enum Expiry {
    /// It makes none earlier.
    Keep,
    /// It replaces the key, whatever that held.
    Replace(Option<u64>),
    Key(Option<u64>),
    Fields(u64),
    /// The second key takes over those of the first.
    Rename,
}

fn number(text: &Bytes) -> Option<u64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

pub fn action_of(request: &Request) -> Action {
    known(request).unwrap_or(Action::Foreign)
}

fn known(request: &Request) -> Option<Action> {
    let key = |name: &Bytes| Key { database: request.database, name: name.clone() };
    let replace = |command, name: &Bytes, rest: &[Bytes], expire_ms| {
        let request = key(name).request(command).all(rest.iter().cloned());
        Write { request, keys: vec![key(name)], written: 1, expiry: Expiry::Replace(expire_ms) }
    };
    let keys = || -> Option<Vec<Key>> {
        let call = command::parse(request.arguments.clone()).ok()?;
        Some(call.key_positions().map(|position| key(&call.arguments[position])).collect()).filter(|keys: &Vec<Key>| !keys.is_empty())
    };
    let name = request.name();
    let replay = |expiry| {
        let keys = keys()?;
        let written = if STORING.contains(&name.as_str()) { 1 } else { keys.len() };
        Some(Action::Replay(vec![Write { request: request.clone(), keys, written, expiry }]))
    };
    let is = |word: &Bytes, expected: &str| word.eq_ignore_ascii_case(expected.as_bytes());
    Some(match (name.as_str(), request.arguments.get(1..)?) {
        // PFCOUNT only caches its result.
        ("PING" | "REPLCONF" | "PUBLISH" | "SPUBLISH" | "SCRIPT" | "PFCOUNT", _) => Action::Ignore,
        ("SELECT", [database]) => Action::Select(number(database)?),
        ("MULTI" | "EXEC", _) => Action::Transaction { is_open: name == "MULTI" },
        ("FLUSHALL" | "FLUSHDB", _) => Action::Flush,
        ("FUNCTION", _) => Action::Libraries,
        ("SWAPDB", _) => Action::Refuse("Strata does not have it, so change the application"),
        ("EVAL" | "EVALSHA", _) => Action::Refuse("set lua-replicate-commands to yes on the source"),
        ("RESTORE-ASKING", _) => Action::Refuse("finish the resharding first"),
        // The stream has only commands that took effect, so their conditions are dropped.
        ("DEL" | "UNLINK", names) => Action::Replay(names.iter().map(|name| replace("DEL", name, &[], None)).collect()),
        ("MSET" | "MSETNX" | "SETNX", pairs) => {
            Action::Replay(pairs.chunks(2).map(|pair| replace("SET", &pair[0], &pair[1..], None)).collect())
        }
        ("SET", [name, value, options @ ..]) => {
            let options = options.iter().filter(|word| !["NX", "XX", "GET"].iter().any(|option| is(word, option)));
            let rest: Vec<Bytes> = [value].into_iter().chain(options).cloned().collect();
            match &rest[1..] {
                [] => Action::Replay(vec![replace("SET", name, &rest, None)]),
                [option, time] if is(option, "PXAT") => Action::Replay(vec![replace("SET", name, &rest, Some(number(time)?))]),
                [option] if is(option, "KEEPTTL") => replay(Expiry::Keep)?,
                _ => Action::Copy(vec![key(name)]),
            }
        }
        ("PEXPIREAT", [_, time, ..]) => replay(Expiry::Key(Some(number(time)?)))?,
        ("PERSIST", _) => replay(Expiry::Key(None))?,
        ("HPEXPIREAT", [_, time, ..]) => replay(Expiry::Fields(number(time)?))?,
        ("RENAME" | "RENAMENX", _) => replay(Expiry::Rename)?,
        ("MOVE", [name, database]) => Action::Copy(vec![key(name), Key { database: number(database)?, ..key(name) }]),
        ("COPY", [_, name, options @ ..]) => {
            // The only numbers among its options are databases, and the last one counts.
            Action::Copy(vec![Key { database: options.iter().rev().find_map(number).unwrap_or(request.database), ..key(name) }])
        }
        (name, _) if PLAIN.contains(&name) || STORING.contains(&name) => replay(Expiry::Keep)?,
        _ => Action::Copy(keys()?),
    })
}
