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
//!
//! # Whose turn it is
//!
//! Clients reserve in a [`Pool`]. A pool has three *lanes*, for small, medium and large reservations, and each lane has a queue. So small work
//! never stands behind large work. A reservation draws a *ticket* at its first wait and keeps it until its work is done. The oldest ticket of a
//! lane is granted, and only then woken, if either holds:
//!
//! - The lane stays below its *ceiling*, and the account below its capacity. The last eighth is for small reservations and the node's own work.
//! - Those in the lane that do not wait in it hold no more than its *floor*. This may overdraw the account, by the floor and one reservation.
//!
//! The reply to a large request queues near the front. Otherwise all large writes would wait for the whole queue of large reads.
//!
//! Under *pressure*, when the account is overdrawn or the process is near its limit, only the second rule holds, with the lowest floor.
//!
//! # Why every wait ends
//!
//! By the second rule, the oldest ticket depends only on the holders of its own lane that do not wait there. So half-read requests, open
//! transactions and the parts of a reply cannot block each other: the oldest goes on until it is done. Nothing younger is admitted before
//! it, so it does not starve. Each holder that it depends on waits for one of these:
//!
//! | it waits for | which ends because |
//! | --- | --- |
//! | a larger lane, or a later pool: read-ahead, then requests, then replies or messages | that order has no cycle, since messages are sent while a request waits |
//! | a shard | commands have deadlines, and evaluation stops without effect instead of waiting |
//! | another node | a leader refuses instead of waiting, and its own clients cannot fill the pools of forwarded commands |
//! | its client, or room to read ahead | stalled clients are evicted until they hold less than any floor |
//!
//! What a client may keep for ever, or while a quota delays it, is in [`Pool::Sessions`], where nobody waits.

mod account;
mod ledger;
pub mod limits;
mod reply_budget;
#[cfg(test)]
mod tests;

pub use account::{Account, Reservation, Shortage, Usage};
pub use reply_budget::ReplyBudget;

/// The kinds of memory that clients compete for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pool {
    /// What a client sends while it takes no replies.
    ReadAhead,
    /// Requests that are being read or executed, and open transactions.
    Requests,
    /// Replies for this node's clients.
    Replies,
    /// Messages for subscribers, monitors and caches.
    Messages,
    /// Requests that other nodes have forwarded.
    ForwardedRequests,
    /// The replies to those.
    ForwardedReplies,
    /// The buffers of the streams that carry both. They exist already, so nobody waits here.
    StreamBuffers,
    /// Subscriptions, watched keys and large blocked commands.
    Sessions,
}

impl Pool {
    const COUNT: usize = Pool::Sessions as usize + 1;

    fn purpose(self) -> Purpose {
        match self {
            Pool::ReadAhead | Pool::Requests | Pool::ForwardedRequests => Purpose::Requests,
            Pool::Replies | Pool::ForwardedReplies | Pool::StreamBuffers => Purpose::Replies,
            Pool::Messages | Pool::Sessions => Purpose::Subscriptions,
        }
    }
}

/// What memory is reserved for. `INFO memory` and the metrics show each purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The fixed cost of connections, and their sessions.
    Connections,
    /// The kernel's part of connections, which the allocator does not see.
    Sockets,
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
    pub const ALL: [Purpose; 9] = [
        Purpose::Connections,
        Purpose::Sockets,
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
            Purpose::Sockets => "sockets",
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
