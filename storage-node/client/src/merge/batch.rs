//! The commands of one pipeline of a merge. Each of them changes its keys at once, and may be repeated.
//!
//! Plain strings of one slot share an `MSET`, and deletions an `UNLINK`. No command spans slots, since it would be atomic only in parts.

use super::Counts;
use crate::{
    key::Key,
    limits::{ELEMENT_BYTES, GROUP_KEYS_MAX, GROUPED_BYTES_MAX, WHOLE_STRING_BYTES_MAX},
    restore,
    server::Server,
    wire::{Reply, Request},
};
use bytes::Bytes;
use strata_kv::{format::rdb::Value, protocol::slot::slot_of};

const MSET: &str = "MSET";
const UNLINK: &str = "UNLINK";

#[derive(Default)]
pub struct Batch {
    pub keys: u64,
    pub bytes: u64,
    requests: Vec<Request>,
    /// The last MSET and the last UNLINK: the database and slot of its keys, and its index.
    groups: [Option<((u64, u16), usize)>; 2],
    is_one_slot: bool,
    is_for_strata: bool,
    only_new: bool,
}

impl Batch {
    pub fn new(target: &Server, only_new: bool) -> Batch {
        Batch { is_one_slot: target.is_one_slot() == Some(true), is_for_strata: target.is_strata(), only_new, ..Batch::default() }
    }

    /// Adds the write of a key. False if no single command can carry the value.
    pub fn write(&mut self, key: &Key, value: &Value, expire_ms: Option<u64>) -> bool {
        let request = match (value, expire_ms) {
            (Value::String(string), None) if string.len() <= GROUPED_BYTES_MAX && !self.only_new => {
                self.join(MSET, key, Some(string));
                return true;
            }
            (Value::String(string), _) if string.len() <= WHOLE_STRING_BYTES_MAX => {
                let expiry = expire_ms.into_iter().flat_map(|expire_ms| ["PXAT".into(), expire_ms.to_string().into()]);
                key.request("SET").bytes(string).all(expiry).all(self.only_new.then(|| "NX".into()))
            }
            _ => match restore::at_once(key, value, expire_ms, self.is_for_strata) {
                Some(restore) => restore.all((!self.only_new).then(|| "REPLACE".into())),
                None => return false,
            },
        };
        (self.keys, self.bytes) = (self.keys + 1, self.bytes + request.size());
        self.requests.push(request);
        true
    }

    pub fn delete(&mut self, key: &Key) {
        self.join(UNLINK, key, None);
    }

    fn join(&mut self, command: &'static str, key: &Key, value: Option<&Bytes>) {
        let place = (key.database, if self.is_one_slot { 0 } else { slot_of(&key.name) });
        let group = &mut self.groups[usize::from(value.is_none())];
        let has_room = |(known, index): &((u64, u16), usize)| *known == place && key_count(&self.requests[*index]) < GROUP_KEYS_MAX as u64;
        let (_, index) = group.filter(has_room).unwrap_or((place, self.requests.len()));
        if index == self.requests.len() {
            self.requests.push(Request::new(command).on(key.database));
        }
        *group = Some((place, index));
        for argument in [&key.name].into_iter().chain(value) {
            self.bytes += (argument.len() + ELEMENT_BYTES) as u64;
            self.requests[index].arguments.push(argument.clone());
        }
        self.keys += 1;
    }

    /// Returns its commands, and begins anew.
    pub fn take(&mut self) -> Vec<Request> {
        (self.keys, self.bytes, self.groups) = Default::default();
        std::mem::take(&mut self.requests)
    }
}

/// The number of arguments that a command has for each of its keys.
fn width(request: &Request) -> usize {
    match &request.arguments[0] {
        name if name == MSET => 2,
        name if name == UNLINK => 1,
        _ => request.arguments.len() - 1,
    }
}

pub fn key_count(request: &Request) -> u64 {
    ((request.arguments.len() - 1) / width(request)) as u64
}

pub fn first_key(request: &Request) -> Key {
    Key { database: request.database, name: request.arguments[1].clone() }
}

/// The same command for each of its keys.
pub fn one_by_one(request: &Request) -> impl Iterator<Item = Request> {
    let single = |arguments| Request { database: request.database, arguments: [&request.arguments[..1], arguments].concat() };
    request.arguments[1..].chunks(width(request)).map(single)
}

/// Counts a command that was answered without a failure.
pub fn count(request: &Request, reply: &Reply, counts: &mut Counts) {
    match reply {
        Reply::Integer(deleted) => counts.deleted += deleted.unsigned_abs(),
        Reply::Null | Reply::Error(_) => counts.spared += 1,
        _ => counts.written += key_count(request),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(database: u64, name: &str) -> Key {
        Key { database, name: name.to_owned().into() }
    }

    fn lines(requests: impl IntoIterator<Item = Request>) -> Vec<String> {
        let words = |request: &Request| Vec::from_iter(request.arguments.iter().map(|word| String::from_utf8_lossy(word).into_owned()));
        requests.into_iter().map(|request| format!("{} {}", request.database, words(&request).join(" "))).collect()
    }

    fn commands(only_new: bool) -> Vec<Request> {
        let (mut batch, value) = (Batch { only_new, ..Batch::default() }, Value::String("v".into()));
        for (database, name, expire_ms) in [(0, "{a}1", None), (0, "{a}2", Some(7)), (0, "{a}3", None), (1, "{a}4", None), (1, "b", None)] {
            assert!(batch.write(&key(database, name), &value, expire_ms));
            if database == 0 && !only_new {
                batch.delete(&key(database, &format!("{name}x")));
            }
        }
        batch.take()
    }

    #[test]
    fn only_keys_of_one_slot_and_database_share_a_command() {
        let expected = ["0 MSET {a}1 v {a}3 v", "0 UNLINK {a}1x {a}2x {a}3x", "0 SET {a}2 v PXAT 7", "1 MSET {a}4 v", "1 MSET b v"];
        assert_eq!(lines(commands(false)), expected);
        assert_eq!(lines(one_by_one(&commands(false)[0])), ["0 MSET {a}1 v", "0 MSET {a}3 v"]);
        assert_eq!(lines(commands(true))[..2], ["0 SET {a}1 v NX", "0 SET {a}2 v PXAT 7 NX"]);
    }

    #[test]
    fn a_command_has_a_bounded_number_of_keys() {
        let mut batch = Batch { is_one_slot: true, ..Batch::default() };
        (0..=GROUP_KEYS_MAX).for_each(|nth| batch.delete(&key(0, &nth.to_string())));
        assert_eq!(Vec::from_iter(batch.take().iter().map(key_count)), [GROUP_KEYS_MAX as u64, 1]);
    }
}
