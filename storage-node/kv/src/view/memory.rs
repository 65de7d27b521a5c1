//! The memory that a command holds, and may hold.

use super::View;
use crate::{ErrorReply, limits};

impl<'a> View<'a> {
    /// About how much memory its effects take, with their places in the overlay.
    pub(crate) fn effect_memory_bytes(&self) -> usize {
        self.effect_bytes + 2 * size_of_val(self.effects.as_slice())
    }

    /// Maximum size of the reply that a call gathers. It is lower in a script that has little memory.
    pub(crate) fn reply_bytes_max(&self) -> usize {
        self.script_memory.bytes_max.unwrap_or(usize::MAX).min(limits::REPLY_BYTES_MAX)
    }

    /// Whether the command may gather so many bytes in all, by [`View::reply_bytes_max`] and by the node's memory.
    pub(crate) fn may_keep(&self, bytes: usize) -> bool {
        self.keep_check()(bytes)
    }

    /// [`View::may_keep`] for a visitor that cannot borrow the view.
    pub(crate) fn keep_check(&self) -> impl Fn(usize) -> bool + use<'a> {
        let (tablet, bytes_max) = (self.tablet, self.reply_bytes_max());
        move |bytes| bytes <= bytes_max && tablet.may_keep(bytes)
    }

    /// Asks only the node's memory, for what has another limit.
    pub(crate) fn reserve(&self, bytes: usize) -> Result<(), ErrorReply> {
        if self.tablet.may_keep(bytes) { Ok(()) } else { Err(ErrorReply::REPLY_TOO_LARGE) }
    }
}
