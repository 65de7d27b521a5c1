//! Effects: what evaluation decided, as bytes.

use crate::format::{change_stream::Note, record::Prefix, slab};
use bytes::Bytes;
use strata_base::Hlc;

/// A column family of a tablet. All are flushed together, atomically.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Family {
    /// One record per Redis key; never blobs.
    Meta = 0,
    /// Elements of collections, and chunks of long strings.
    Data = 1,
    /// What is to be done when: which key expires, and which payload is reclaimed.
    Due = 2,
}

impl Family {
    /// Every family, in the order of their numbers.
    pub const ALL: [Family; 3] = [Family::Meta, Family::Data, Family::Due];

    /// The family of a number in a log entry.
    pub const fn from_number(number: u8) -> Option<Family> {
        match number {
            0 => Some(Family::Meta),
            1 => Some(Family::Data),
            2 => Some(Family::Due),
            _ => None,
        }
    }
}

/// Names a forwarded command in all its attempts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RequestId {
    /// The client's connection, among those of all nodes and boots.
    pub connection: u64,
    /// A connection begins a batch when it waits for nothing of the earlier ones.
    pub batch: u64,
    /// The command's place in its batch.
    pub number: u16,
    /// When the batch was first sent, in milliseconds since the Unix epoch.
    pub sent_ms: u64,
}

/// A physical mutation of a tablet. Applying one reads nothing and decides nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The effects after this one belong to the command that took this HLC.
    Command {
        /// The command's own HLC.
        hlc: Hlc,
    },
    /// Writes a record.
    Put {
        /// Where to.
        family: Family,
        /// Encoded by [`crate::format::record`].
        key: Bytes,
        /// Encoded by [`crate::format::record`].
        value: Bytes,
    },
    /// Removes a record; absent is fine.
    Delete {
        /// Where from.
        family: Family,
        /// Encoded by [`crate::format::record`].
        key: Bytes,
    },
    /// Removes every record of `family` with `from <= key < to`.
    DeleteRange {
        /// Where from.
        family: Family,
        /// First key removed.
        from: Bytes,
        /// First key kept.
        to: Bytes,
    },
    /// Changes the counts of a database of the shard.
    Count {
        /// Which one.
        database: u8,
        /// More keys (or fewer).
        keys: i64,
        /// More keys with a time to live (or fewer).
        expires: i64,
    },
    /// Sets the counts of a database of the shard to zero: every record was removed.
    ResetCounts {
        /// Which one.
        database: u8,
    },
    /// Says that a forwarded write is done. Replicas remember it for a while, in memory only.
    Mark {
        /// Which write.
        id: RequestId,
        /// Encoded by [`crate::protocol::reply_codec::keep`].
        reply: Bytes,
    },
    /// Makes the effects before it a change of the stream. Applying ignores it.
    Note(Note),
}

impl Effect {
    /// The payload whose rows it changes.
    pub(crate) fn payload(&self) -> Option<Prefix> {
        match self {
            Effect::Put { family: Family::Data, key, .. }
            | Effect::Delete { family: Family::Data, key }
            | Effect::DeleteRange { family: Family::Data, from: key, .. } => {
                Prefix::of(key).filter(|_| slab::split_index_key(key).is_none())
            }
            _ => None,
        }
    }

    /// The most bytes that the effect takes in an entry.
    pub fn size(&self) -> usize {
        // A tag, a family and two lengths.
        const OVERHEAD: usize = 10;
        OVERHEAD
            + match self {
                Effect::Put { key, value, .. } => key.len() + value.len(),
                Effect::Delete { key, .. } => key.len(),
                Effect::DeleteRange { from, to, .. } => from.len() + to.len(),
                Effect::Mark { reply, .. } => size_of::<RequestId>() + reply.len(),
                Effect::Note(_) => Note::BYTES_MAX,
                Effect::Command { .. } | Effect::Count { .. } | Effect::ResetCounts { .. } => 8,
            }
    }
}
