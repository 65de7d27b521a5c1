//! Transactions across shards: two-phase locking, and two-phase commit.
//!
//! ```text
//! coordinator        anchor                          other shards with effects     shards without effects
//!   Hold ──────────► takes keys, evaluates           the same                      the same
//!   Prepare, Release ──────────────────────────────► logs an intent                releases
//!   Decide ────────► logs effects and a commit row
//!   Resolve ───────────────────────────────────────► logs the effects, releases
//!   (the client is answered)
//!   Forget ────────► deletes the commit row
//! ```
//!
//! The [`Coordinator`] stores nothing. The *anchor* is the first shard with effects, and its entry decides. If the coordinator dies, open holds
//! lapse, and a leader that has an old row runs [the rest of the machine](Coordinator::recover).
//!
//! - **Strictly serializable.** Nothing is released before everything is held. Even an open hold stops reads, since other shards may have released.
//!   For the same reason a Hold is answered only once all that it has read is applied, so that no later read misses it.
//! - **No deadlock.** The first attempt waits for nobody. Later ones take the shards in the order of their slots, and wait [in line](Waiters).
//! - **Safety needs no clock.** An intent aborts only once the anchor has neither a commit row nor the hold, and Decide needs that hold.
//! - **A cut at one HLC is consistent.** The HLCs of entries rise from all that was read to Decide, and from Prepare to Decide, Resolve
//!   and Forget.
//!
//! A [`Transaction`] whose calls each lie in one shard takes one Hold for each shard. Scripts and commands that combine keys of several slots
//! run [call by call](run): each call is a further Hold.
//!
//! A leader [evaluates](evaluate) each [`Request`] like a command, and keeps these rules:
//!
//! 1. It [loads](crate::view::holds::Holds::load) the holds before it serves, and evaluates every command [with them](crate::View::with_holds).
//! 2. It gives a request an HLC above [`Request::after`], or the request fails. It never gives out an HLC that a hold has taken.
//! 3. An answer that [needs a quorum](needs_quorum) waits until all that was evaluated is applied and the leadership is confirmed. It is
//!    [stamped] with the HLC of the last entry. One that [needs a tick](crate::Evaluation::needs_tick) makes its round an entry, and waits for that.
//! 4. It tells a repeated Decide from the original by a retry mark.
//! 5. It checks the [tickets](crate::connection::watches::Tickets::hold_for) of a Hold's call, as for any transaction.
//! 6. After a release, its expiry steps go back to the entries that they have passed over, and to those that the stored effects add.
//!
//! `tests/cross_shard.rs` plays the first four rules over a network that loses, delays and repeats.

mod call_by_call;
mod coordinator;
mod copies;
mod dependent;
mod participant;
mod plan;
pub mod pops;
mod scratch;
mod transaction;
mod waiters;
pub(crate) mod wire;

pub use call_by_call::{Ask, Ended, run};
pub use coordinator::{Coordinator, Manner, Next, Outcome, Verdict};
pub use participant::{CLOCK_BEHIND, evaluate};
pub use plan::Plan;
pub use scratch::Reserve;
pub use transaction::Transaction;
pub use waiters::{Claim, Place, Waiters};
pub use wire::{FirstHold, HOLD_OF_SCRIPT, StepKind, after_of, needs_quorum, renewal_of, stamped};

use crate::{
    Reply,
    command::{Call, Spec},
    format::intent::TransactionId,
    view::holds::Permit,
};
use std::sync::Arc;
use strata_base::Hlc;

/// A coordinator's message to the leader of a shard.
#[derive(Clone, Debug)]
pub struct Request {
    /// The attempt.
    pub id: TransactionId,
    /// It goes to the shard that has this slot.
    pub slot: u16,
    /// The leader must evaluate it at a later HLC.
    pub after: Hlc,
    /// What to do.
    pub step: Step,
}

/// A step of the protocol. Each may be delivered twice, or late.
#[derive(Clone, Debug)]
pub enum Step {
    /// Take the keys of the shard's part, and evaluate it in private.
    Hold {
        /// The part, as a transaction of one shard.
        call: Arc<Call>,
        /// Whether readers may pass.
        is_shared: bool,
        /// Whether it waits for keys that others hold or wait for. Otherwise the answer is [`Answer::Conflict`].
        waits: bool,
        /// That of the hold which it extends. Its calls then see the effects of the earlier ones, and the answer has a new permit.
        permit: Option<Permit>,
    },
    /// Keep an open hold from lapsing.
    Renew,
    /// Confirm that the hold has lasted until now, so that its reads count. Then drop it, with any effects.
    Release {
        /// That of the hold.
        permit: Permit,
    },
    /// Log an intent.
    Prepare {
        /// That of the hold.
        permit: Permit,
        /// A slot of the shard that decides.
        anchor: u16,
    },
    /// Commit. Only a retry mark tells whether it was done before, since its commit row may be forgotten or never written.
    Decide {
        /// That of the hold.
        permit: Permit,
        /// A slot of each shard that has an intent.
        slots: Vec<u16>,
    },
    /// The transaction has committed: apply the intent.
    Resolve,
    /// It never will: drop the hold, and the intent.
    Abort,
    /// Tell whether it has committed.
    Inquire,
    /// All intents are resolved: delete the commit row.
    Forget,
}

/// A leader's answer.
#[derive(Clone, Debug, PartialEq)]
pub enum Answer {
    /// The keys are held.
    Held {
        /// Prepare and Decide must name it.
        permit: Permit,
        /// The last HLC that the calls have taken.
        hlc: Hlc,
        /// Whether the shard has anything to commit.
        has_effects: bool,
        /// Whether the shard is a standby, so that its data may be old.
        is_standby: bool,
        /// One for each call. They count only if the transaction commits.
        replies: Vec<Reply>,
    },
    /// A watched key was written.
    WatchFailed,
    /// Others hold a key or wait for it, or they take the room that the hold needs.
    Conflict,
    /// The hold is gone or out of date, or cannot be granted to this attempt.
    Lost,
    /// The step is in the log, in an entry with at most this HLC. To an inquiry it says that the transaction has committed.
    Done(Hlc),
    /// The transaction has not committed and never will. An inquiry also hears it once all intents are resolved.
    Aborted,
    /// The anchor still has the open hold.
    Undecided,
    /// Nothing follows from the answer.
    Noted,
}

/// The rows of the calls that only coordinators make.
pub(super) fn rows() -> impl Iterator<Item = &'static Spec> {
    wire::ROWS.into_iter().chain(copies::ROWS).chain(pops::ROWS)
}
