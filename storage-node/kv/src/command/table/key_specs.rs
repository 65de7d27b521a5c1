//! Key specifications: how COMMAND tells a cluster client where the keys of a call are, and what the call does with them.
//!
//! They follow from the [`Keys`] of a row. The shapes and flags are those of Redis, without its notes.

use crate::{
    Reply,
    command::{Call, Further, Keys, Spec, set},
};

/// The flags of a key: RO, RW, OW (overwritten) or RM (removed), then what happens to its data.
type Flags = &'static [&'static str];

const INSPECTS: Flags = &["RO"];
const READS: Flags = &["RO", "access"];
const CHANGES: Flags = &["RW", "access", "update"];
const TAKES: Flags = &["RW", "access", "delete"];
const INSERTS: Flags = &["RW", "insert"];
const UPDATES: Flags = &["RW", "update"];
const DELETES: Flags = &["RW", "delete"];
const CREATES: Flags = &["OW", "insert"];
const OVERWRITES: Flags = &["OW", "update"];
const REMOVES: Flags = &["RM", "delete"];

/// The flags of the first key and of the others, and the commands that have them. Any other command [`CHANGES`] its keys if it writes, and [`READS`] them if not.
const FLAGS: &[(Flags, Flags, &str)] = &[
    (INSPECTS, INSPECTS, "exists hexists hlen hstrlen llen memory|usage scard sismember strlen touch type watch xlen zcard"),
    (INSPECTS, INSPECTS, "object|encoding object|freq object|idletime object|refcount"),
    (READS, READS, "xreadgroup"),
    (READS, OVERWRITES, "copy georadius georadiusbymember sort"),
    (TAKES, TAKES, "blmpop blpop brpop bzmpop bzpopmax bzpopmin getdel hgetdel lmpop lpop rpop spop zmpop zpopmax zpopmin"),
    (TAKES, INSERTS, "blmove brpoplpush lmove rpoplpush smove"),
    (TAKES, OVERWRITES, "rename"),
    (TAKES, CREATES, "renamenx"),
    (INSERTS, INSERTS, "append hsetnx linsert lpush lpushx pfadd rpush rpushx sadd xgroup|create xgroup|createconsumer"),
    (UPDATES, UPDATES, "expire expireat geoadd lset persist pexpire pexpireat setrange xack xadd xclaim xgroup|setid xsetid zadd"),
    (UPDATES, UPDATES, "hexpire hexpireat hmset hpersist hpexpire hpexpireat hset hsetex"),
    (UPDATES, CHANGES, "lock unlock withlock"),
    (UPDATES, READS, "sinterstore"),
    (DELETES, DELETES, "delex hdel lrem ltrim srem zrem zremrangebylex zremrangebyrank zremrangebyscore"),
    (DELETES, DELETES, "xautoclaim xdel xdelex xgroup|delconsumer xgroup|destroy xtrim"),
    (CREATES, CREATES, "msetnx setnx"),
    (OVERWRITES, OVERWRITES, "mset msetex psetex restore setex"),
    (OVERWRITES, READS, "bitop geosearchstore sdiffstore sunionstore zdiffstore zinterstore zrangestore zunionstore"),
    (REMOVES, REMOVES, "del delifeq unlink"),
    (&["RW", "access"], &["RW", "access"], "pfcount"),
    (&["RW", "access", "insert"], READS, "pfmerge"),
    (&["RW", "update", "delete"], &["RW", "update", "delete"], "xackdel"),
];

/// Commands whose flags depend on their options: see [`flags_in`].
const VARIABLE: [&str; 3] = ["bitfield", "delex", "set"];

/// The flags of a command's first key, and of its others.
fn flags_of(spec: &Spec) -> (Flags, Flags) {
    let listed = FLAGS.iter().find(|(_, _, names)| names.split(' ').any(|name| name == spec.name));
    listed.map_or(if spec.is_write() { (CHANGES, CHANGES) } else { (READS, READS) }, |(first, others, _)| (*first, *others))
}

/// The flags of the key at a place among the keys of a call, as COMMAND GETKEYSANDFLAGS shows them.
pub(crate) fn flags_in(call: &Call, place: usize) -> Reply {
    let has = |from: usize, option: &str| call.arguments.iter().skip(from).any(|word| word.eq_ignore_ascii_case(option.as_bytes()));
    let (first, others) = flags_of(call.spec);
    statuses(match call.spec.name {
        "set" if has(3, "get") => CHANGES,
        "set" if set::compares(&call.arguments) => UPDATES,
        "set" => OVERWRITES,
        "delex" if call.arguments.len() == 2 => REMOVES,
        "bitfield" if !has(2, "set") && !has(2, "incrby") => READS,
        _ if place == 0 => first,
        _ => others,
    })
}

/// The key specifications of a command.
pub(crate) fn of(spec: &Spec) -> Vec<Reply> {
    let Keys { first, last, step, further } = spec.keys;
    let (of_first, of_others) = flags_of(spec);
    let single = || range(0, 1, 0);
    // A last key that is not counted from the end is counted from the first one.
    let up_to_last = |from: usize| range(if last < 0 { i64::from(last) } else { i64::from(last) - from as i64 }, step, 0);
    let mut found = Vec::new();
    if first > 0 && of_first != of_others && last != first as i32 {
        found.extend([(of_first, index(first), single()), (of_others, index(first + 1), up_to_last(first + 1))]);
    } else if first > 0 {
        found.push((of_first, index(first), up_to_last(first)));
    }
    // The patterns of BY and GET name keys that no client can find.
    if spec.name.starts_with("sort") {
        found.push((READS, unknown(), unknown()));
    }
    match further {
        Further::None | Further::Libraries | Further::InCalls => {}
        Further::Wrapped | Further::FirstHop => found.push((of_others, unknown(), unknown())),
        Further::Counted(at) => found.push((of_others, index(at), counted(1))),
        Further::CountedPairs(at) => found.push((of_others, index(at), counted(2))),
        // The search skips the names of group and consumer, which could be "streams".
        Further::Streams => found.push((of_others, keyword("STREAMS", if spec.name == "xread" { 1 } else { 4 }), range(-1, 1, 2))),
        // A pattern could be "store", so a search for that word would mislead.
        Further::Stored(_) if spec.name == "sort" => found.push((of_others, unknown(), unknown())),
        Further::Stored(from) => found.extend(["STORE", "STOREDIST"].map(|word| (of_others, keyword(word, from), single()))),
    }
    let variable: Flags = if VARIABLE.contains(&spec.name) { &["variable_flags"] } else { &[] };
    let show = |(flags, begin, find): (Flags, Reply, Reply)| {
        map([("flags", statuses(&[flags, variable].concat())), ("begin_search", begin), ("find_keys", find)])
    };
    found.into_iter().map(show).collect()
}

/// The search begins at a position.
fn index(at: usize) -> Reply {
    method("index", map([("index", Reply::Integer(at as i64))]))
}

/// The search begins after a word, which is looked for from a position on.
fn keyword(word: &'static str, from: usize) -> Reply {
    method("keyword", map([("keyword", Reply::bulk(word)), ("startfrom", Reply::Integer(from as i64))]))
}

/// The keys reach up to `last`. With a `limit` of 2 they are the first half of these arguments.
fn range(last: i64, step: usize, limit: i64) -> Reply {
    method("range", map([("lastkey", Reply::Integer(last)), ("keystep", Reply::Integer(step as i64)), ("limit", Reply::Integer(limit))]))
}

/// The keys follow their count.
fn counted(step: i64) -> Reply {
    method("keynum", map([("keynumidx", Reply::Integer(0)), ("firstkey", Reply::Integer(1)), ("keystep", Reply::Integer(step))]))
}

/// The client has to ask COMMAND GETKEYS.
fn unknown() -> Reply {
    method("unknown", map([]))
}

fn method(name: &'static str, details: Reply) -> Reply {
    map([("type", Reply::bulk(name)), ("spec", details)])
}

fn map<const N: usize>(pairs: [(&'static str, Reply); N]) -> Reply {
    Reply::Map(pairs.into_iter().map(|(key, value)| (Reply::bulk(key), value)).collect())
}

fn statuses(words: &[&'static str]) -> Reply {
    Reply::Set(words.iter().map(|word| Reply::Status(word)).collect())
}
