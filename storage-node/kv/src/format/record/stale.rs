//! Stale rows: what a large removal has left behind in a payload.

use bytes::{Buf, BufMut, Bytes, BytesMut};

/// Rows of a collection that no longer count: names of a sorted set that have no place among its scores, and pending entries of a stream whose
/// consumer is gone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stale {
    /// How many there are; never 0.
    pub rows: u64,
    /// Their removal, once it has begun.
    pub sweep: Option<Sweep>,
}

/// The walk that removes stale rows in steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sweep {
    /// When its next step is due, in milliseconds since the Unix epoch.
    pub due_ms: u64,
    /// Section and suffix at which that step begins; empty for the first one.
    pub from: Bytes,
}

impl Stale {
    pub(super) fn encode(&self, out: &mut BytesMut) {
        out.put_u64(self.rows);
        self.sweep.iter().for_each(|sweep| put_short(out, &sweep.from));
    }

    /// `due_ms` is from the head of the record.
    pub(super) fn decode(from: &mut Bytes, due_ms: Option<u64>) -> Option<Stale> {
        let rows = from.try_get_u64().ok().filter(|rows| *rows > 0)?;
        let sweep = match due_ms {
            Some(due_ms) => Some(Sweep { due_ms, from: take_short(from)? }),
            None => None,
        };
        Some(Stale { rows, sweep })
    }
}

/// Writes `length(1) bytes`.
pub(super) fn put_short(out: &mut BytesMut, bytes: &[u8]) {
    out.put_u8(u8::try_from(bytes.len()).expect("positions in a record are cut to less than 256 bytes"));
    out.put_slice(bytes);
}

/// Reads `length(1) bytes`.
pub(super) fn take_short(from: &mut Bytes) -> Option<Bytes> {
    let length = usize::from(from.try_get_u8().ok()?);
    (length <= from.len()).then(|| from.split_to(length))
}
