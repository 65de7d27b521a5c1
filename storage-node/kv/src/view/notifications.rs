//! Keyspace notifications: what clients may hear of changes to keys, as `notify-keyspace-events` of Redis chooses.
//!
//! A view notes which keys a command wrote; what that is called follows from the command, unless the command names it. So every command that writes has its notice, and none tells of a change that was
//! undone. They are published when the entry is applied that makes the change, at most once, and never through the log.

use crate::protocol::publication::Publication;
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

/// What to tell of the keys that a call wrote, in its order. `events_of` names the events of a key, given whether the key exists now.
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

pub(crate) const GONE: Event = ("del", Class::Generic);
pub(crate) const EXPIRE: Event = ("expire", Class::Generic);
pub(crate) const HDEL: Event = ("hdel", Class::Hash);
pub(crate) const HEXPIRE: Event = ("hexpire", Class::Hash);
pub(crate) const HPERSIST: Event = ("hpersist", Class::Hash);
pub(crate) const HSET: Event = ("hset", Class::Hash);

/// The name of an event, and its class.
pub(crate) type Event = (&'static str, Class);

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
