//! How an incarnation begins: its first document, and the orders that follow from it.
//!
//! ```text
//! plan of the engine ─► PlannedRestore ─► Beginning ─► first_document ─► Restore, OpenArchive, CreateShard
//! ```
//!
//! The operator and a standalone node both begin this way. The operator places the shards, and keeps the document in a ConfigMap. A standalone node
//! has [`decide`] choose, keeps the result as a [`Founding`], and takes its orders from a [`Founder`].
//!
//! - The first document is stored before any order is given, and every order follows from it. So whoever is interrupted gives the same orders again.
//! - Nothing here reads a clock, a file or a bucket.
//!
//! Not done here, and why: no placement, credentials or status. Only the operator has those.

mod abandon;
mod decide;
mod document;
mod founder;
pub mod limits;
pub mod orders;
mod planned;
mod record;

pub use abandon::successor;
pub use decide::{Decision, Finding, Folder, Wish, decide, is_current};
pub use document::{BEGINNING, Beginning, first_document};
pub use founder::{Founder, Settings, Step};
pub use planned::{PlannedRestore, ShardCut, gaps};
pub use record::{Founding, Moment, Role};

/// How a standalone node names its cluster and its owner. No KVCluster has this name, since theirs are UUIDs.
pub const STANDALONE: &str = "standalone";
