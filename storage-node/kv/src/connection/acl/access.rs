//! What a call does with its keys: rules may allow to read a key, or to write it.
//!
//! Reading means that something of the value comes back or is copied; whether a key exists, or how long it is, is told to whoever may do anything with it. Most rows
//! of the command table say it by their flags; here are the others.

use crate::command::Call;
use bytes::Bytes;

/// What is done with a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Access {
    pub reads: bool,
    pub writes: bool,
}

const NOTHING: Access = Access { reads: false, writes: false };
const READS: Access = Access { reads: true, writes: false };
const WRITES: Access = Access { reads: false, writes: true };
const BOTH: Access = Access { reads: true, writes: true };

/// What a call does with its first key, and with the others.
pub(super) fn of(call: &Call) -> (Access, Access) {
    let has = |word: &str| call.arguments.iter().skip(3).any(|argument| argument.eq_ignore_ascii_case(word.as_bytes()));
    match call.spec.name {
        "exists" | "hexists" | "hlen" | "hstrlen" | "llen" | "object|encoding" | "object|freq" | "object|idletime" | "object|refcount"
        | "scard" | "sismember" | "strlen" | "touch" | "type" | "watch" | "xlen" | "zcard" => (NOTHING, NOTHING),
        "append"
        | "del"
        | "delex"
        | "delifeq"
        | "expire"
        | "expireat"
        | "geoadd"
        | "hdel"
        | "hmset"
        | "hset"
        | "hsetex"
        | "hsetnx"
        | "linsert"
        | "lpush"
        | "lpushx"
        | "lrem"
        | "lset"
        | "ltrim"
        | "mset"
        | "msetex"
        | "msetnx"
        | "persist"
        | "pexpire"
        | "pexpireat"
        | "pfadd"
        | "psetex"
        | "restore"
        | "rpush"
        | "rpushx"
        | "sadd"
        | "setex"
        | "setnx"
        | "setrange"
        | "srem"
        | "unlink"
        | "xack"
        | "xackdel"
        | "xadd"
        | "xautoclaim"
        | "xclaim"
        | "xdel"
        | "xdelex"
        | "xgroup|create"
        | "xgroup|createconsumer"
        | "xgroup|delconsumer"
        | "xgroup|destroy"
        | "xgroup|setid"
        | "xsetid"
        | "xtrim"
        | "zadd"
        | "zrem"
        | "zremrangebylex"
        | "zremrangebyrank"
        | "zremrangebyscore" => (WRITES, WRITES),
        // As in Redis and Valkey, a comparison such as IFEQ does not count as reading.
        "set" if !has("get") => (WRITES, WRITES),
        "bitfield" if !has("set") && !has("incrby") && !writes_first(&call.arguments) => (READS, READS),
        "lock" | "unlock" | "withlock" => (WRITES, WRITES),
        "xreadgroup" => (READS, READS),
        "copy" | "georadius" | "georadiusbymember" | "sort" => (READS, WRITES),
        "bitop" | "geosearchstore" | "sdiffstore" | "sinterstore" | "sunionstore" | "zdiffstore" | "zinterstore" | "zrangestore"
        | "zunionstore" => (WRITES, READS),
        "blmove" | "brpoplpush" | "lmove" | "rename" | "renamenx" | "rpoplpush" | "smove" => (BOTH, WRITES),
        "pfmerge" => (BOTH, READS),
        _ if call.spec.flags.contains(&"readonly") => (READS, READS),
        _ => (BOTH, BOTH),
    }
}

/// Whether the first operation of BITFIELD writes.
fn writes_first(arguments: &[Bytes]) -> bool {
    arguments.get(2).is_some_and(|word| word.eq_ignore_ascii_case(b"set") || word.eq_ignore_ascii_case(b"incrby"))
}

/// The positions of the channels of a call, and whether they are patterns themselves, which a rule must name as they are.
pub(super) fn channels(call: &Call) -> (std::ops::Range<usize>, bool) {
    match call.spec.name {
        "publish" | "spublish" => (1..2, false),
        "subscribe" | "ssubscribe" => (1..call.arguments.len(), false),
        "psubscribe" => (1..call.arguments.len(), true),
        _ => (0..0, false),
    }
}
