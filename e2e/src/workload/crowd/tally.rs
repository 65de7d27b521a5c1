//! The counts of one kind of client.

use crate::harness::resp::Error;
use std::{
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// What clients were answered so far.
#[derive(Clone, Debug, Default)]
pub struct Counts {
    /// Right replies, messages and events.
    pub completed: u64,
    /// Error replies, wrong replies, timeouts and lost connections. Each ends its round.
    pub failed: u64,
    /// The wrong replies among them.
    pub wrong: u64,
    /// The first wrong reply, or else the first failure.
    first_error: Option<String>,
}

impl fmt::Display for Counts {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "completed={} failed={}", self.completed, self.failed)?;
        match &self.first_error {
            Some(error) => write!(out, " wrong={} first: {error:.300}", self.wrong),
            None => Ok(()),
        }
    }
}

/// Counts that all clones share.
#[derive(Clone, Debug, Default)]
pub struct Tally(Arc<Mutex<Counts>>);

impl Tally {
    /// The counts now.
    pub fn counts(&self) -> Counts {
        self.lock().clone()
    }

    pub(super) fn complete(&self) {
        self.lock().completed += 1;
    }

    pub(super) fn fail(&self, error: &Error) {
        let (mut counts, is_wrong) = (self.lock(), matches!(error, Error::Unexpected(_)));
        if counts.failed == 0 || (is_wrong && counts.wrong == 0) {
            counts.first_error = Some(error.to_string());
        }
        counts.failed += 1;
        counts.wrong += u64::from(is_wrong);
    }

    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
