//! A message for those who listen to a channel: from PUBLISH, a script, or a keyspace notification.

use bytes::Bytes;

/// What somebody published.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Publication {
    /// Whether it is for sharded channels.
    pub is_sharded: bool,
    /// The channel.
    pub channel: Bytes,
    /// What is told there.
    pub message: Bytes,
}
