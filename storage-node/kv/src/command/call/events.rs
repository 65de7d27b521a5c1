//! The names that keyspace notifications and the change stream give to the writes of a call.

use crate::{
    command::{Call, msetex, set},
    view::notifications::{Class, EXPIRE, Event, GONE, HDEL},
};
use bytes::Bytes;

/// What a call did to one of its keys, as Redis calls it.
pub(crate) fn events_of(call: &Call, key: &Bytes, exists: bool) -> Vec<Event> {
    let (name, arguments) = (call.spec.name, &call.arguments);
    let has = |words: &[&str]| arguments.iter().skip(2).any(|word| words.iter().any(|of| word.eq_ignore_ascii_case(of.as_bytes())));
    let is_at = |position: usize| arguments.get(position) == Some(key);
    let event = match call.spec.group {
        _ if !exists && (name.ends_with("store") || name == "sort" || call.spec.group == "geo" || name == "bitop") => return vec![GONE],
        "string" | "bitmap" | "hyperloglog" => return of_string(call, exists, has),
        "list" => return of_list(call, is_at),
        "set" if name == "smove" => (if is_at(1) { "srem" } else { "sadd" }, Class::Set),
        "set" => (name, Class::Set),
        "sorted-set" | "geo" => (of_sorted_set(call, has), Class::SortedSet),
        "hash" if name == "hgetdel" => HDEL,
        "hash" => (if ["hmset", "hsetnx"].contains(&name) { "hset" } else { name }, Class::Hash),
        "stream" => match of_stream(name) {
            Some(event) => (event, Class::Stream),
            None => return Vec::new(),
        },
        _ => match name {
            "rename" | "renamenx" => (if is_at(1) { "rename_from" } else { "rename_to" }, Class::Generic),
            "move" => (if exists { "move_to" } else { "move_from" }, Class::Generic),
            "copy" => ("copy_to", Class::Generic),
            "sort" => ("sortstore", Class::List),
            "persist" | "restore" => (name, Class::Generic),
            _ if !exists => GONE,
            _ => ("expire", Class::Generic),
        },
    };
    vec![event]
}

fn of_string(call: &Call, exists: bool, has: impl Fn(&[&str]) -> bool) -> Vec<Event> {
    let name = call.spec.name;
    let event = match name {
        _ if !exists => return vec![GONE],
        "getex" if has(&["persist"]) => return vec![("persist", Class::Generic)],
        "getex" => return vec![EXPIRE],
        "append" | "setrange" | "incrbyfloat" => name,
        "incr" | "decr" | "incrby" | "decrby" => "incrby",
        "setbit" | "bitfield" => "setbit",
        "pfadd" | "pfmerge" => "pfadd",
        _ => "set",
    };
    let expires = ["setex", "psetex"].contains(&name)
        || (name == "set" && set::expires(&call.arguments))
        || (name == "msetex" && msetex::expires(&call.arguments));
    [(event, Class::String)].into_iter().chain(expires.then_some(EXPIRE)).collect()
}

fn of_list(call: &Call, is_at: impl Fn(usize) -> bool) -> Vec<Event> {
    let (name, arguments) = (call.spec.name, &call.arguments);
    let is_left = |position: usize| arguments.get(position).is_some_and(|word| word.eq_ignore_ascii_case(b"left"));
    let pop = |is_left: bool| if is_left { "lpop" } else { "rpop" };
    let push = |is_left: bool| if is_left { "lpush" } else { "rpush" };
    // A list that is turned round both gives and gets.
    let moved = |from_left: bool, to_left: bool| {
        [is_at(1).then(|| pop(from_left)), is_at(2).then(|| push(to_left))]
            .into_iter()
            .flatten()
            .map(|event| (event, Class::List))
            .collect()
    };
    let event = match name {
        "rpoplpush" | "brpoplpush" => return moved(false, true),
        "lmove" | "blmove" => return moved(is_left(3), is_left(4)),
        "lpushx" => "lpush",
        "rpushx" => "rpush",
        "blpop" => "lpop",
        "brpop" => "rpop",
        "lmpop" | "blmpop" => pop(arguments.iter().skip(2).any(|word| word.eq_ignore_ascii_case(b"left"))),
        name => name,
    };
    vec![(event, Class::List)]
}

fn of_sorted_set(call: &Call, has: impl Fn(&[&str]) -> bool) -> &'static str {
    match call.spec.name {
        "zadd" if has(&["incr"]) => "zincr",
        "zincrby" => "zincr",
        "geoadd" => "zadd",
        "bzpopmin" => "zpopmin",
        "bzpopmax" => "zpopmax",
        "zmpop" | "bzmpop" => {
            if has(&["min"]) {
                "zpopmin"
            } else {
                "zpopmax"
            }
        }
        "georadius" | "georadiusbymember" => "georadiusstore",
        name => name,
    }
}

fn of_stream(name: &'static str) -> Option<&'static str> {
    Some(match name {
        "xgroup|create" => "xgroup-create",
        "xgroup|createconsumer" => "xgroup-createconsumer",
        "xgroup|delconsumer" => "xgroup-delconsumer",
        "xgroup|destroy" => "xgroup-destroy",
        "xgroup|setid" => "xgroup-setid",
        "xackdel" | "xdelex" => "xdel",
        "xadd" | "xdel" | "xtrim" | "xsetid" => name,
        _ => return None,
    })
}
