//! Snapshots on their way: a checkpoint's files, piece by piece, then the message that announces them.
//!
//! ```text
//! sender                                                     receiver
//! links the tablet's files into `outgoing`
//! FindFiles: which of these do you have?          ───────►   `incoming/kept`: what came before a transfer broke off
//! SendSnapshot: the others, at the node's pace    ───────►   `incoming`: written, synced, opened, verified
//!                                                            then its host hears of them
//! ```
//!
//! - The receiver has the files whole and checked before its host hears of them. It reads all that it wrote, so that damage on either disk is noticed; only
//!   if it objects does the sender read its whole tablet, and stop its replica where the damage is there.
//! - Table files are immutable, and one tablet never uses a name twice. So those that came whole are kept for the next transfer of the same tablet, for an
//!   hour at most.
//! - That holds for a finished transfer, too. If the log has outrun it, the next one sends and verifies only the files that are new. Attempts
//!   get shorter only while flushes and compactions write more slowly than the copy sends, so the sender defers the garbage collection of blob files.

mod kept;
mod receive;
mod room;
mod send;

pub use kept::{clear_incoming, sweep};
pub use receive::{OpenReceived, find, is_plain_name, receive};
pub use send::{Head, SnapshotError, send};

use std::{
    path::{Path, PathBuf},
    sync::atomic::{AtomicU64, Ordering},
};
use strata_base::ShardId;

/// The folder of snapshots that are being received.
pub const INCOMING: &str = "incoming";

/// The folder of snapshots that are being sent.
pub const OUTGOING: &str = "outgoing";

fn unique_folder(parent: &Path, shard: ShardId) -> PathBuf {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    parent.join(format!("{shard}-{}", NEXT.fetch_add(1, Ordering::Relaxed)))
}
