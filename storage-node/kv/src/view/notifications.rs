//! Keyspace notifications: what clients may hear of changes to keys, as `notify-keyspace-events` of Redis chooses.
//!
//! A view notes which keys a command wrote; what that is called follows from the command, unless the command names it. So every command that writes has its notice, and none tells of a change that was
//! undone. They are published when the entry is applied that makes the change, at most once, and never through the log.

use crate::{
    command::{Call, set},
    connection::pubsub::Publication,
};
use bytes::Bytes;
use std::fmt;

/// Which notices are published, and how.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Notifications(u16);

/// What a notice is about: a letter of the setting each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// `g`: commands for all types.
    Generic,
    /// `$`
    String,
    /// `l`
    List,
    /// `s`
    Set,
    /// `h`
    Hash,
    /// `z`
    SortedSet,
    /// `x`: keys whose time was over.
    Expired,
    /// `t`
    Stream,
    /// `n`: keys that did not exist before.
    New,
}

/// Letters in the order in which the setting is shown, and their bits. `e`, `d` and `m` are taken, and nothing here evicts, has modules or tells of misses.
const LETTERS: &[(u8, u16)] = &[
    (b'g', 1),
    (b'$', 1 << 1),
    (b'l', 1 << 2),
    (b's', 1 << 3),
    (b'h', 1 << 4),
    (b'z', 1 << 5),
    (b'x', 1 << 6),
    (b'e', 1 << 7),
    (b't', 1 << 8),
    (b'd', 1 << 9),
    (b'n', NEW),
    (b'K', 1 << 10),
    (b'E', 1 << 11),
    (b'm', 1 << 12),
];

/// `A` stands for these.
const ALL: u16 = (1 << 10) - 1;
const BY_KEY: u16 = 1 << 10;
const NEW: u16 = 1 << 13;
const BY_EVENT: u16 = 1 << 11;

impl Notifications {
    /// None is published.
    pub const NONE: Notifications = Notifications(0);

    /// The setting as a text of letters; none where one of them means nothing.
    pub fn parse(text: &[u8]) -> Option<Notifications> {
        let bits = |letter: &u8| match letter {
            b'A' => Some(ALL),
            letter => LETTERS.iter().find(|(of, _)| of == letter).map(|(_, bit)| *bit),
        };
        text.iter().map(bits).try_fold(0, |sum, bits| Some(sum | bits?)).map(Notifications)
    }

    /// Whether anything can be published.
    pub fn is_on(self) -> bool {
        self.0 & (BY_KEY | BY_EVENT) != 0 && self.0 & !(BY_KEY | BY_EVENT) != 0
    }

    fn tells(self, class: Class) -> bool {
        let bit = match class {
            Class::Generic => 1,
            Class::String => 1 << 1,
            Class::List => 1 << 2,
            Class::Set => 1 << 3,
            Class::Hash => 1 << 4,
            Class::SortedSet => 1 << 5,
            Class::Expired => 1 << 6,
            Class::Stream => 1 << 8,
            Class::New => NEW,
        };
        self.0 & bit != 0
    }
}

impl fmt::Display for Notifications {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_all = self.0 & ALL == ALL;
        if is_all {
            out.write_str("A")?;
        }
        // Where all classes are meant, the one for new keys is not shown, as in Redis.
        let shown = LETTERS.iter().filter(|(_, bit)| self.0 & bit != 0 && !(is_all && (ALL | NEW) & bit != 0));
        shown.into_iter().try_for_each(|(letter, _)| write!(out, "{}", char::from(*letter)))
    }
}

/// Something happened to a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// The database of the key.
    pub database: u8,
    /// The key.
    pub key: Bytes,
    /// What happened.
    pub event: &'static str,
    /// What it is about.
    pub class: Class,
}

impl Notice {
    /// What is published of it.
    pub fn publications(self, chosen: Notifications) -> impl Iterator<Item = Publication> {
        let Notice { database, key, event, class } = self;
        let publication = |channel: Vec<u8>, message| Publication { is_sharded: false, channel: channel.into(), message };
        let by_key = (chosen.0 & BY_KEY != 0)
            .then(|| publication([format!("__keyspace@{database}__:").as_bytes(), &key].concat(), Bytes::from_static(event.as_bytes())));
        let by_event = (chosen.0 & BY_EVENT != 0).then(|| publication(format!("__keyevent@{database}__:{event}").into_bytes(), key));
        [by_key, by_event].into_iter().flatten().filter(move |_| chosen.tells(class))
    }
}

/// A key that a command wrote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Written {
    pub(crate) database: u8,
    pub(crate) key: Bytes,
    /// Whether it existed before, and does now.
    pub(crate) existed: bool,
    pub(crate) exists: bool,
}

/// What to tell of the keys that a call wrote, in its order.
pub(crate) fn notices(call: &Call, written: Vec<Written>) -> Vec<Notice> {
    notices_by(written, |key, exists| events_of(call, key, exists))
}

/// The same, where `events_of` names the events of a key, given whether the key exists now.
pub(crate) fn notices_by(written: Vec<Written>, events_of: impl Fn(&Bytes, bool) -> Vec<Event>) -> Vec<Notice> {
    let mut keys: Vec<Written> = Vec::new();
    for one in written {
        // A key that was removed to be written anew was written once.
        match keys.iter_mut().find(|known| (known.database, &known.key) == (one.database, &one.key)) {
            Some(known) => known.exists = one.exists,
            None => keys.push(one),
        }
    }
    keys.retain(|key| key.existed || key.exists);
    let mut told = Vec::new();
    for Written { database, key, existed, exists } in keys {
        let notice = |(event, class)| Notice { database, key: key.clone(), event, class };
        if exists && !existed {
            told.push(notice(("new", Class::New)));
        }
        let events = events_of(&key, exists);
        let is_told_as_gone = events.contains(&GONE) || events.iter().any(|(event, _)| ["rename_from", "move_from"].contains(event));
        told.extend(events.into_iter().map(notice));
        if !exists && !is_told_as_gone {
            told.push(notice(GONE));
        }
    }
    told
}

const GONE: (&str, Class) = ("del", Class::Generic);
pub(crate) const EXPIRE: Event = ("expire", Class::Generic);
pub(crate) const HDEL: Event = ("hdel", Class::Hash);
pub(crate) const HEXPIRE: Event = ("hexpire", Class::Hash);
pub(crate) const HPERSIST: Event = ("hpersist", Class::Hash);
pub(crate) const HSET: Event = ("hset", Class::Hash);

/// The name of an event, and its class.
pub(crate) type Event = (&'static str, Class);

/// What the change stream calls a call's write to a key: its first event, or else the command.
pub(crate) fn operation_of(call: &Call, key: &Bytes, exists: bool) -> &'static str {
    events_of(call, key, exists).first().map_or(call.spec.name, |(event, _)| event)
}

/// What a call did to one of its keys, as Redis calls it.
fn events_of(call: &Call, key: &Bytes, exists: bool) -> Vec<Event> {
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
    let expires = ["setex", "psetex"].contains(&name) || (name == "set" && set::expires(&call.arguments));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_setting_reads_back_as_it_is_shown() {
        for (text, shown) in [("KEA", "AKE"), ("Kx", "xK"), ("", ""), ("Kg$lshztxedmn", "AKm"), ("nK", "nK"), ("Elg", "glE")] {
            let parsed = Notifications::parse(text.as_bytes()).expect("it is one");
            assert_eq!(parsed.to_string(), shown);
            assert_eq!(Notifications::parse(shown.as_bytes()).map(|again| again.to_string()).as_deref(), Some(shown));
        }
        assert_eq!(Notifications::parse(b"KEA?"), None);
        assert!(!Notifications::parse(b"A").is_some_and(Notifications::is_on), "nobody says how to tell them");
    }
}
