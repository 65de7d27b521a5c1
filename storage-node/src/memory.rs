//! The node's one account of the memory that grows with clients and work.
//!
//! Work takes a [`Reservation`] before it allocates, and drops it with the allocation. There are three ways to grow one:
//!
//! | method | if memory is short | for |
//! | --- | --- | --- |
//! | [`Reservation::grow`] | waits its turn | tasks |
//! | [`Reservation::try_grow`] | fails | state machines, which try again later, and caches, which evict |
//! | [`Reservation::resize`] | overdraws, so that others wait | Raft's own traffic, and memory that is allocated already |
//!
//! The account has no clock and no runtime. Whoever waits brings a deadline.

mod account;

pub use account::{Account, Reservation, Shortage, Usage};

/// What memory is reserved for. `INFO memory` and the metrics show each purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The fixed cost of connections, and their sessions.
    Connections,
    /// Commands from their first byte to their outcome, forwarded and queued ones included.
    Requests,
    /// Replies from their evaluation until the socket has taken them.
    Replies,
    /// Subscriptions, tracked keys, and messages that wait for their clients.
    Subscriptions,
    /// Lua states, and cached scripts and libraries.
    Scripts,
    /// Readers of the change stream.
    ChangeStream,
    /// Raft entries on their way, the log's index, and retry marks.
    Replication,
    /// Restores, snapshots, uploads and tiering.
    Transfers,
}

impl Purpose {
    /// All purposes, in the order of their declaration.
    pub const ALL: [Purpose; 8] = [
        Purpose::Connections,
        Purpose::Requests,
        Purpose::Replies,
        Purpose::Subscriptions,
        Purpose::Scripts,
        Purpose::ChangeStream,
        Purpose::Replication,
        Purpose::Transfers,
    ];

    /// Its name in `INFO memory` and in the metrics.
    pub fn name(self) -> &'static str {
        match self {
            Purpose::Connections => "connections",
            Purpose::Requests => "requests",
            Purpose::Replies => "replies",
            Purpose::Subscriptions => "subscriptions",
            Purpose::Scripts => "scripts",
            Purpose::ChangeStream => "change_stream",
            Purpose::Replication => "replication",
            Purpose::Transfers => "transfers",
        }
    }
}
