//! Tickets: cursors of SCAN that stand for a key within a hash tag. Only the node that gave one out knows its key.

use super::{Cursor, FROM_KEY};
use crate::{Reply, command::Call, format::record, limits};
use bytes::Bytes;
use std::collections::BTreeMap;

/// The keys behind the tickets of one node. When they take too much room the oldest go.
#[derive(Debug, Default)]
pub struct Tickets {
    by_cursor: BTreeMap<u64, Ticket>,
    /// Cursors by the numbers of their tickets.
    by_age: BTreeMap<u64, u64>,
    issued: u64,
    bytes: usize,
    bytes_max: Option<usize>,
}

#[derive(Debug)]
struct Ticket {
    number: u64,
    table: Bytes,
    meta_key: Bytes,
    /// The cursor that led to it. It stays valid until this one was used, so that a client may repeat a call.
    previous: u64,
}

impl Tickets {
    /// What a shard is asked in place of a SCAN in a table. [`Tickets::issue`] must see the reply.
    pub fn resume(&self, table: &Bytes, scan: &Call) -> Call {
        let Ok(cursor) = Cursor::parse(&scan.arguments[1]) else { return scan.clone() };
        // A ticket that another node has given for another walk would make this one skip keys.
        let is_its = |ticket: &&Ticket| ticket.table == table && record::database(&ticket.meta_key) == Some(scan.keyspace.database);
        let (cursor, meta_key) = match self.by_cursor.get(&cursor.as_u64()).filter(is_its) {
            Some(Ticket { meta_key, .. }) => {
                let (slot, h) = record::place(meta_key).unwrap_or_default();
                (Cursor { slot, h, window: 0 }, meta_key.clone())
            }
            None if cursor.window == 0 => (cursor, Bytes::new()),
            None => return scan.clone(),
        };
        let head = [Bytes::from_static(FROM_KEY.name.as_bytes()), cursor.as_u64().to_string().into(), meta_key];
        Call { spec: &FROM_KEY, arguments: [&head, &scan.arguments[2..]].concat(), ..scan.clone() }
    }

    /// The client's reply to a SCAN, given the shard's. `random` is drawn for the ticket, if one is needed.
    pub fn issue(&mut self, table: &Bytes, scan: &Call, reply: Reply, random: u32) -> Reply {
        let Reply::Array(mut parts) = reply else { return reply };
        let previous = Cursor::parse(&scan.arguments[1]).unwrap_or_default().as_u64();
        if let Some(before) = self.by_cursor.get(&previous).map(|ticket| ticket.previous) {
            self.forget(before);
        }
        if let [Reply::Bulk(next), _, Reply::Bulk(meta_key)] = &mut parts[..] {
            let slot = Cursor::parse(next).unwrap_or_default().slot;
            let cursor = |tries: u32| Cursor { slot, h: random.wrapping_add(tries), window: Cursor::TICKET }.as_u64();
            let cursor = (0..).map(cursor).find(|cursor| !self.by_cursor.contains_key(cursor)).unwrap_or_default();
            self.keep(cursor, Ticket { number: self.issued, table: table.clone(), meta_key: Bytes::copy_from_slice(meta_key), previous });
            *next = cursor.to_string().into();
            parts.pop();
        }
        Reply::Array(parts)
    }

    /// Lowers the maximum size, from the next ticket on. Returns the size now.
    pub fn limit(&mut self, bytes_max: usize) -> usize {
        self.bytes_max = Some(bytes_max);
        self.bytes
    }

    fn keep(&mut self, cursor: u64, ticket: Ticket) {
        (self.issued, self.bytes) = (self.issued + 1, self.bytes + ticket.size());
        self.by_age.insert(ticket.number, cursor);
        self.by_cursor.insert(cursor, ticket);
        while self.bytes > self.bytes_max.unwrap_or(usize::MAX).min(limits::SCAN_TICKET_BYTES_MAX)
            && let Some((_, oldest)) = self.by_age.pop_first()
        {
            self.forget(oldest);
        }
    }

    fn forget(&mut self, cursor: u64) {
        if let Some(ticket) = self.by_cursor.remove(&cursor) {
            self.by_age.remove(&ticket.number);
            self.bytes -= ticket.size();
        }
    }
}

impl Ticket {
    fn size(&self) -> usize {
        self.meta_key.len() + 2 * size_of::<Ticket>()
    }
}
