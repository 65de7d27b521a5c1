//! Stores one segment, and reads its end back before any stub names it.

use crate::limits;
use bytes::Bytes;
use strata_archive::{
    Answered,
    store::{ObjectError, Range, Request, Response},
};

/// How much of a segment's end is read back, in bytes.
const END_BYTES: usize = 64;

/// The pauses between the tries of one request.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Backoff {
    failures: u32,
    until_ms: u64,
}

impl Backoff {
    pub(super) fn is_over(&self, now_ms: u64) -> bool {
        now_ms >= self.until_ms
    }

    /// Counts a failure. Returns whether that was the last try.
    pub(super) fn fail(&mut self, now_ms: u64) -> bool {
        self.until_ms = now_ms + (limits::FREEZE_RETRY_MILLIS << self.failures);
        self.failures += 1;
        self.failures >= limits::FREEZE_TRIES_MAX
    }
}

/// An error of the store, as a node reports it.
pub(super) fn describe(error: &ObjectError) -> String {
    format!("{}: {}", error.class.name(), error.message)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Put,
    ReadBack,
    Done,
}

pub(super) struct Upload {
    key: String,
    object: Bytes,
    phase: Phase,
    is_asked: bool,
    backoff: Backoff,
}

impl Upload {
    pub(super) fn new(key: String, object: Bytes) -> Upload {
        Upload { key, object, phase: Phase::Put, is_asked: false, backoff: Backoff::default() }
    }

    pub(super) fn is_done(&self) -> bool {
        self.phase == Phase::Done
    }

    pub(super) fn next_request(&mut self, now_ms: u64) -> Option<Request> {
        if !self.backoff.is_over(now_ms) || std::mem::replace(&mut self.is_asked, true) {
            return None;
        }
        match self.phase {
            Phase::Put => Some(Request::put(self.key.clone(), self.object.clone())),
            Phase::ReadBack => Some(Request::Get { key: self.key.clone(), range: Range::Last(END_BYTES as u64) }),
            Phase::Done => None,
        }
    }

    /// An error has the reason, and whether that was the last try. A repeated PUT has the same key and bytes, so a late one does no harm.
    pub(super) fn on_answered(&mut self, answered: Answered, now_ms: u64) -> Result<(), (String, bool)> {
        self.is_asked = false;
        let end = &self.object[self.object.len().saturating_sub(END_BYTES)..];
        let (phase, failure) = match (self.phase, answered) {
            (Phase::Put, Ok(_)) => (Phase::ReadBack, None),
            (_, Ok(Response::Bytes { bytes, .. })) if bytes[..] == *end => (Phase::Done, None),
            (_, Ok(_)) => (Phase::Put, Some("the object store returns something else than was written".to_owned())),
            (phase, Err(error)) => (if error.is_not_found() { Phase::Put } else { phase }, Some(describe(&error))),
        };
        self.phase = phase;
        failure.map_or(Ok(()), |reason| Err((reason, self.backoff.fail(now_ms))))
    }
}
