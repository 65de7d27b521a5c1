//! Frames that the bucket lacks, or returns damaged. A command that needs one gets an error that names its object, and not a timeout.

use crate::limits;
use std::collections::BTreeMap;
use strata_kv::{
    ErrorReply,
    format::{
        cold::{Subject, Wanted},
        record::{Stub, describe_key},
    },
};

/// The frames whose last thaws found them missing or damaged.
#[derive(Debug, Default)]
pub(crate) struct FailedThaws {
    /// The number of such thaws in a row, and the monotonic time of the last one in milliseconds.
    failures: BTreeMap<Stub, (u32, u64)>,
}

impl FailedThaws {
    /// The bucket has answered a thaw, or has failed to.
    pub(super) fn note(&mut self, stub: Stub, is_unreadable: bool, now_ms: u64) {
        self.failures.retain(|known, (_, last_ms)| is_recent(*last_ms, now_ms) && (is_unreadable || *known != stub));
        if is_unreadable && (self.failures.len() < limits::THAWS_MAX || self.failures.contains_key(&stub)) {
            let (count, last_ms) = self.failures.entry(stub).or_default();
            (*count, *last_ms) = (count.saturating_add(1), now_ms);
        }
    }

    pub(super) fn is_unreadable(&self, stub: Stub, now_ms: u64) -> bool {
        self.failures.get(&stub).is_some_and(|(count, last_ms)| *count >= limits::FROZEN_TRIES && is_recent(*last_ms, now_ms))
    }
}

fn is_recent(last_ms: u64, now_ms: u64) -> bool {
    now_ms < last_ms + limits::FAILED_THAW_MILLIS
}

/// What a client is told if the store answers, and does not have what its command needs.
pub fn unreadable(wanted: &Wanted, object: &str) -> ErrorReply {
    ErrorReply::new(match &wanted.subject {
        Subject::Payload(meta_key) => format!(
            "COLDUNAVAILABLE the value of {} is damaged or missing in the object store; nothing was changed, put {object} back, or delete or \
             overwrite the key",
            describe_key(meta_key)
        ),
        Subject::Slab(_) => format!(
            "COLDUNAVAILABLE the command needs rows of {object}, which is damaged or missing in the object store; nothing was changed, put the \
             object back, or restore a backup"
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_is_unreadable_after_three_failures_in_a_row_and_not_for_long() {
        let (mut failed, stub) = (FailedThaws::default(), Stub::default());
        let answers = [true, true, false, true, true, true].map(|is_unreadable| {
            failed.note(stub, is_unreadable, 7);
            failed.is_unreadable(stub, 7)
        });
        assert_eq!(answers, [false, false, false, false, false, true]);
        assert!(!failed.is_unreadable(stub, 7 + limits::FAILED_THAW_MILLIS));
    }
}
