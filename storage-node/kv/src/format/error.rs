//! Why a store could not be read, and why a command has no ordinary reply.

use super::cold::Wanted;
use crate::ErrorReply;
use bytes::Bytes;

/// Why a store could not be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The disk or the library below failed; the replica must stop.
    #[error("cannot read the tablet: {0}")]
    Storage(String),
    /// A record is not in memory, and the reader was not to wait for the disk: evaluate again with one that may.
    #[error("the record is not in memory")]
    Cold,
    /// It takes longer than it may here: evaluate again where nobody waits for it.
    #[error("it takes too long")]
    Long,
    /// A scan has passed many removed rows, and ends before this key. Only the reader of a page of SCAN does so.
    #[error("the scan has passed too many removed rows")]
    Tombstones(Bytes),
    /// Payloads or slabs lie in the bucket: evaluate again once they were fetched.
    #[error("the value lies in the object store")]
    Frozen(Vec<Wanted>),
    /// A file of the tablet is still in the bucket, and was asked for: evaluate again later.
    #[error("the restore has not fetched the record yet")]
    Absent,
    /// A transaction across shards holds this meta key: evaluate again once it is released. Without a key, once the shard has no holds.
    #[error("a transaction holds the key")]
    Held(Option<Bytes>),
    /// A script or a pattern of SORT has reached for a key outside its slot: run it again as a transaction across shards.
    #[error("the command needs keys of other slots")]
    OtherSlots,
    /// A record does not decode; the replica must stop and be replaced.
    #[error("the record of key {key:?} is damaged: {reason}")]
    Corrupt {
        /// The encoded key.
        key: Vec<u8>,
        /// What is wrong with its value.
        reason: &'static str,
    },
}

/// Why a command was not evaluated to an ordinary reply. It has no effects then.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The client's mistake, in Redis's words.
    #[error(transparent)]
    Reply(#[from] ErrorReply),
    /// The store's failure; the host handles it, the client sees a retryable error.
    #[error(transparent)]
    Read(#[from] ReadError),
}
