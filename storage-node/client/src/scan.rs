//! Scans the keys of a prefix and a range of slots.
//!
//! A Strata is asked only for those slots, and each of its keys comes once. Any other server is scanned whole, and may repeat keys.

use crate::{
    Result,
    key::{Key, MARKER},
    limits::SCANNED_KEYS,
    server::Server,
    wire::{Reply, Request},
};
use bytes::Bytes;
use strata_base::{SLOT_COUNT, SlotRange};
use strata_kv::{command::scan::Cursor, format::record::Keyspace, protocol::slot::slot_of};

/// Some keys of a table, in all its databases.
#[derive(Clone, Debug)]
pub struct Selection {
    /// What their names begin with. It is no pattern.
    pub prefix: Bytes,
    /// Their hash slots, as Redis Cluster computes them, also in a table with one slot.
    pub slots: SlotRange,
}

/// Reads the value of `--slots`.
pub fn slot_range(text: &str) -> std::result::Result<SlotRange, String> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let range = first.parse().ok().zip(last.parse().ok()).and_then(|(first, last)| SlotRange::new(first, last));
    range.ok_or_else(|| format!("write the first and the last slot, such as 0-{}", SLOT_COUNT - 1))
}

impl Selection {
    pub fn has(&self, name: &[u8]) -> bool {
        name.starts_with(&self.prefix) && (self.slots == SlotRange::ALL || self.slots.contains(slot_of(name)))
    }

    /// What to tell a user whose prefix has matched no key.
    pub fn unmatched(&self) -> String {
        let hint = if self.prefix.ends_with(b"*") { "; a prefix is no pattern, so leave out the *" } else { "" };
        format!("no key begins with {}{hint}", strata_rdb::shown(&self.prefix))
    }

    fn pattern(&self) -> Bytes {
        self.prefix.iter().flat_map(|byte| [b'\\', *byte]).chain([b'*']).collect()
    }

    /// Visits the keys in pages, which may be empty. With each comes a text that says how far the scan is.
    pub fn scan(&self, server: &mut Server, mut visit: impl FnMut(&mut Server, &[Key], &str) -> Result<()>) -> Result<()> {
        let Some(is_one_slot) = server.is_one_slot() else {
            let selected = |keys: &[Key]| Vec::from_iter(keys.iter().filter(|key| self.has(&key.name)).cloned());
            return server.scan(|server, keys| visit(server, &selected(keys), &format!("database {}", keys[0].database)));
        };
        let (slots, pattern) = (if is_one_slot { SlotRange::ONE } else { self.slots }, self.pattern());
        for database in server.databases()? {
            let (mut cursor, mut seen) = (Cursor::at_slot(slots.first()), Seen::new(is_one_slot));
            loop {
                let request = Request::new("SCAN").on(database).text(cursor.as_u64()).words("COUNT").text(SCANNED_KEYS);
                let page = server.ask(if self.prefix.is_empty() { request } else { request.words("MATCH").bytes(&pattern) })?;
                let [Reply::Bytes(next), Reply::Array(names)] = page.items() else { return server.understood("SCAN", None) };
                let place = format!("database {database}, slot {}", cursor.slot);
                cursor = server.understood("SCAN", Cursor::parse(next).ok())?;
                let keys = seen.unseen(names.iter().filter_map(Reply::bytes), cursor).into_iter().map(|name| Key { database, name });
                visit(server, &Vec::from_iter(keys.filter(|key| self.has(&key.name) && *key != MARKER)), &place)?;
                if cursor == Cursor::default() || cursor.slot > slots.last() {
                    break;
                }
            }
        }
        Ok(())
    }
}

/// Drops the keys that a node repeats when it has lost the ticket of a scan, and begins the slot again.
///
/// Pages follow the order of meta keys, except while a hash tag comes in windows. So all keys up to the greatest one before those windows were seen.
struct Seen {
    keyspace: Keyspace,
    greatest: Bytes,
    /// The greatest meta key up to which no key is missing.
    floor: Bytes,
}

impl Seen {
    fn new(is_one_slot: bool) -> Seen {
        Seen { keyspace: Keyspace { database: 0, is_one_slot }, greatest: Bytes::new(), floor: Bytes::new() }
    }

    /// The new names of a page, which ends at `next`.
    fn unseen(&mut self, names: impl Iterator<Item = Bytes>, next: Cursor) -> Vec<Bytes> {
        let is_new = |name: &Bytes| {
            let meta_key = self.keyspace.meta_key(name);
            let is_new = meta_key > self.floor;
            if meta_key > self.greatest {
                self.greatest = meta_key;
            }
            is_new
        };
        let names = names.filter(is_new).collect();
        let is_ticket = next.window == Cursor::handle(0).window;
        if next.window == 0 || is_ticket {
            self.floor = self.greatest.clone();
        }
        names
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_that_begins_again_in_windows_repeats_no_key_and_loses_none() {
        let (ticket, window, mut seen) = (Cursor::handle(7), Cursor { window: 9, ..Cursor::default() }, Seen::new(false));
        let mut page = |names: &str, next| seen.unseen(names.bytes().map(|name| vec![b'{', b't', b'}', name].into()), next);
        let pages = [page("ba", ticket), page("dc", ticket), page("hbf", window), page("ceagd", Cursor::default())];
        assert_eq!(pages.concat().iter().map(|name| char::from(name[3])).collect::<String>(), "badchfeg");
    }

    #[test]
    fn a_prefix_is_no_pattern() {
        let selection = Selection { prefix: "a*[\\".into(), slots: SlotRange::ALL };
        assert_eq!(selection.pattern(), r"\a\*\[\\*");
    }

    #[test]
    fn slots_are_a_range_or_one_number() {
        assert_eq!(["0-16383", "7"].map(|text| slot_range(text).ok()), [Some(SlotRange::ALL), SlotRange::new(7, 7)]);
        assert!(["9-8", "0-16384", "", "-5", "a-b"].iter().all(|text| slot_range(text).is_err()));
    }
}
