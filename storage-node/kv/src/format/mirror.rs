//! The mirror: a client of two clusters, which carries the changes of a table to its standby.
//!
//! ```text
//! MIRROR STATUS of the standby, then of the source ─► plan ─► MIRROR READ at the source ─► MIRROR APPLY at the standby
//! ```
//!
//! - The mirror remembers nothing between two passes. Each shard of the standby stores its position in the entry that applies the changes.
//! - A batch names the position that it continues. So a late, repeated or rival one changes nothing.
//! - A mirrored change names its origin, and is never mirrored again.

mod plan;
mod wire;

pub use plan::{Pass, Plan, Trouble, plan};
pub use wire::{Batch, Page, ReadRequest, ShardStatus};

use crate::ErrorReply;

/// The argument of MIRROR READ or MIRROR APPLY does not decode.
pub const MALFORMED: ErrorReply = ErrorReply::fixed("ERR the argument of MIRROR is none that this build knows: use strata-follow mirror");
