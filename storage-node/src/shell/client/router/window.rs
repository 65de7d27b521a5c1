//! Bounds the large replies that a node has asked of other nodes and not yet received.
//!
//! Memory alone is no bound: a large node has room for more than its leaders can send within a command's deadline. A part of the window is held only
//! while a leader has the command, so no client can keep it.

use crate::memory::limits::{MEDIUM_BYTES_MAX, SMALL_BYTES_MAX};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The size of each queue's window, in bytes for each core.
const CORE_BYTES: usize = 4 << 20;

/// No reply counts for more bytes than this, so that one slow read does not hold up all others.
const REPLY_BYTES_MAX: usize = CORE_BYTES / 2;

/// Has one queue for medium replies, and one for large ones. Small replies pass.
pub(super) struct ReplyWindow([Arc<Semaphore>; 2]);

impl ReplyWindow {
    pub(super) fn new(cores: usize) -> ReplyWindow {
        ReplyWindow([(); 2].map(|()| Arc::new(Semaphore::new(cores.max(2) * CORE_BYTES))))
    }

    /// Whether replies of this size need a part of it.
    pub(super) fn applies_to(bytes: usize) -> bool {
        bytes > SMALL_BYTES_MAX
    }

    /// Takes a part, if it is free and nobody waits.
    pub(super) fn try_enter(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        self.queue(bytes).try_acquire_many_owned(bytes.min(REPLY_BYTES_MAX) as u32).ok()
    }

    /// Waits for a part, in the order of arrival.
    pub(super) async fn enter(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        self.queue(bytes).acquire_many_owned(bytes.min(REPLY_BYTES_MAX) as u32).await.ok()
    }

    fn queue(&self, bytes: usize) -> Arc<Semaphore> {
        self.0[usize::from(bytes > MEDIUM_BYTES_MAX)].clone()
    }
}
