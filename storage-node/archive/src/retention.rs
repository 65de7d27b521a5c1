//! Retention: what of an archive nobody can restore any more, and its removal.
//!
//! ```text
//! a floor ─► review ─► what is kept ─► agreed, as a part of cluster/<n> ─► sweep: deletes what is not kept
//! ```
//!
//! The floor is the earliest moment that must stay restorable. Of each shard the newest checkpoint at or below it is kept, with all that follow; and of each life the
//! log from the first object that one of these still needs. Before these, only the checkpoints of backups stay, with the log from them to the backup's moment.
//!
//! Why nothing is deleted that somebody needs:
//! - A document says what is kept before anything is deleted, and each says at least as much as those before it: whoever acts by an older one deletes less.
//! - A checkpoint names files of its own and of the one before it, and no others. So what the first one that is kept does not name, none after it will.
//! - A log object goes only if checkpoints hold all of its entries.
//! - A backup is recorded only while all that it needs is kept without it.
//! - What cannot be read keeps all that it might name. It is passed once later objects show that no restore needs it, and is named as an obstacle until then.
//!
//! So a DELETE may be late, repeated, or sent by somebody who does not lead any more. No safety rests on clocks, lists or conditions.
//!
//! [`EarlierTrim`] applies the same floor to the incarnations that had the path before.

mod documents;
mod earlier;
mod held;
mod horizon;
mod index;
mod obstacles;
mod records;
mod review;
mod short;
mod sweep;
mod unnamed;

pub use earlier::{EarlierOrders, EarlierOutcome, EarlierSwept, EarlierTrim};
pub use horizon::Horizon;
pub use index::IndexRead;
pub use review::{Review, Subject};
pub use sweep::Sweep;

#[cfg(test)]
mod age_tests;
#[cfg(test)]
mod backup_tests;
#[cfg(test)]
mod record_tests;
#[cfg(test)]
mod tests;
