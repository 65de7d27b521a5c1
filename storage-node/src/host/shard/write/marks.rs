//! Retry marks: which forwarded writes a shard has executed of late, with their replies. See [`crate::pipeline::retry`].
//!
//! Every replica fills its *window* from the entries that it applies, so a new leader knows what the old one did. The window is in memory only.
//! It holds the last batch of each connection, since a connection that begins another one waits for nothing older.
//! Long replies lie [in the tablet](strata_kv::connection::long_replies) instead.
//!
//! The absence of a mark is proof only above the window's *floor*. That is a time of sending, and no mark that the window lacks was sent later:
//! - Eviction raises the floor to the evicted marks' own times.
//! - After a restart or a snapshot, the floor is the tablet's HLC plus the clock error. Leaders refuse tags that are further ahead of their HLC.
//!
//! So a wrong clock costs retries, and never makes a write count twice.

use crate::{host::NotDone, limits};
use bytes::{Buf, BufMut, Bytes};
use std::collections::BTreeMap;
use strata_base::{
    Hlc,
    planted::{Mistake, planted},
};
use strata_kv::{Reply, RequestId, protocol::reply_codec};

/// The size of a mark without its reply: number(2) length(4).
const HEAD_BYTES: usize = 6;

/// The size of a connection in a generation, without its marks.
const CONNECTION_BYTES: usize = 128;

/// What is to be done with a command that has a tag.
#[derive(Debug, PartialEq)]
pub(crate) enum Verdict {
    Evaluate,
    /// The answer depends on an entry that is not applied yet.
    Wait,
    Replay(Reply),
    Refuse(NotDone),
}

/// The marks of one replica.
#[derive(Clone, Debug, Default)]
pub(crate) struct Marks {
    young: Generation,
    old: Generation,
    floor_ms: u64,
    /// The share of the memory for one generation; none before the first tick.
    share_bytes: Option<usize>,
    /// When the young generation began, in monotonic milliseconds.
    rotated_ms: u64,
    /// On the leader: the last write of each connection that is evaluated and not applied, with its HLC.
    proposed: BTreeMap<u64, (RequestId, Hlc)>,
}

#[derive(Clone, Debug, Default)]
struct Generation {
    connections: BTreeMap<u64, LastBatch>,
    bytes: usize,
}

#[derive(Clone, Debug, Default)]
struct LastBatch {
    /// Batch and number of the last mark.
    last: (u64, u16),
    /// The latest time of this and all earlier batches.
    sent_ms: u64,
    /// Head and reply of each mark. They are copies, or each would keep its whole entry in memory.
    marks: Vec<u8>,
    /// Whether a mark was left out for want of room.
    has_gaps: bool,
}

impl LastBatch {
    fn reply(&self, wanted: u16) -> Option<Reply> {
        let mut rest = &self.marks[..];
        loop {
            let (number, length) = (rest.try_get_u16().ok()?, rest.get_u32() as usize);
            if number == wanted {
                return Some(reply_codec::replay(Bytes::copy_from_slice(&rest[..length])));
            }
            rest.advance(length);
        }
    }
}

impl Marks {
    /// Of a replica that has not seen the entries up to this HLC.
    pub(crate) fn after(applied: Hlc) -> Marks {
        let floor_ms = if planted(Mistake::MarksWithoutFloor) { 0 } else { applied.millis() + limits::MARK_CLOCK_ERROR_MILLIS };
        Marks { floor_ms, ..Marks::default() }
    }

    /// Decides on a command that would take this HLC.
    pub(super) fn judge(&self, id: RequestId, hlc: Hlc) -> Verdict {
        let place = (id.batch, id.number);
        let is_proposed = self.proposed.get(&id.connection).is_some_and(|(last, _)| place <= (last.batch, last.number));
        if is_proposed && !planted(Mistake::RetryBesideOriginal) {
            return Verdict::Wait;
        }
        let known = [&self.young, &self.old].into_iter().find_map(|generation| generation.connections.get(&id.connection));
        let passed = known.filter(|known| place <= known.last);
        if let Some(reply) = passed.filter(|known| known.last.0 == id.batch).and_then(|known| known.reply(id.number)) {
            return Verdict::Replay(reply);
        }
        let is_covered = self.floor_ms < id.sent_ms && id.sent_ms <= hlc.millis() + limits::MARK_CLOCK_ERROR_MILLIS;
        match passed {
            _ if !is_covered => Verdict::Refuse(NotDone::Untracked),
            Some(known) if known.has_gaps || known.last.0 > id.batch => Verdict::Refuse(NotDone::Untracked),
            Some(_) if !planted(Mistake::RetryOvertakes) => Verdict::Refuse(NotDone::Overtaken),
            _ => Verdict::Evaluate,
        }
    }

    /// The leader has evaluated a write.
    pub(super) fn propose(&mut self, id: RequestId, hlc: Hlc) {
        self.proposed.insert(id.connection, (id, hlc));
    }

    /// What was evaluated up to this HLC is applied, or never will be.
    pub(super) fn settle(&mut self, until: Hlc) {
        self.proposed.retain(|_, (_, hlc)| *hlc > until);
    }

    pub(super) fn set_memory_share(&mut self, bytes: usize) {
        self.share_bytes = Some(bytes);
    }

    pub(super) fn bytes(&self) -> usize {
        [&self.young, &self.old].iter().map(|generation| generation.bytes + generation.connections.len() * CONNECTION_BYTES).sum()
    }

    /// Takes a mark from an applied entry.
    pub(crate) fn apply(&mut self, id: RequestId, reply: &[u8]) {
        let bytes_max = self.share_bytes.unwrap_or(usize::MAX).min(limits::MARK_BYTES_MAX);
        if self.young.connections.len() >= limits::MARKED_CONNECTIONS_MAX.min(bytes_max / CONNECTION_BYTES) {
            self.rotate();
        }
        let Generation { connections, bytes } = &mut self.young;
        let known = connections.entry(id.connection).or_insert_with(|| {
            let known = self.old.connections.remove(&id.connection).unwrap_or_default();
            self.old.bytes -= known.marks.len();
            *bytes += known.marks.len();
            known
        });
        *bytes -= known.marks.len();
        if id.batch > known.last.0 {
            known.marks.clear();
            known.marks.shrink_to(limits::MARK_BYTES_SHORT);
            known.has_gaps = false;
        }
        (known.last, known.sent_ms) = (known.last.max((id.batch, id.number)), known.sent_ms.max(id.sent_ms));
        let taken = *bytes + known.marks.len();
        let has_room = known.marks.len() < limits::CONNECTION_MARK_BYTES_MAX && taken + reply.len() <= bytes_max / 2;
        let reply = if has_room || reply.len() <= limits::MARK_BYTES_SHORT { reply } else { &[] };
        if known.marks.is_empty() || taken + HEAD_BYTES + reply.len() <= bytes_max {
            known.marks.put_u16(id.number);
            known.marks.put_u32(reply.len() as u32);
            known.marks.put_slice(reply);
        } else {
            known.has_gaps = true;
        }
        *bytes += known.marks.len();
    }

    /// By the tick: forgets the connections that have not written for a generation.
    pub(super) fn age(&mut self, now_ms: u64) {
        if now_ms >= self.rotated_ms + limits::MARK_GENERATION_MILLIS {
            self.rotated_ms = now_ms;
            self.rotate();
        }
    }

    fn rotate(&mut self) {
        let evicted = std::mem::replace(&mut self.old, std::mem::take(&mut self.young));
        self.floor_ms = evicted.connections.values().map(|known| known.sent_ms).fold(self.floor_ms, u64::max);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = 100_000;
    const UNTRACKED: Verdict = Verdict::Refuse(NotDone::Untracked);

    fn id(connection: u64, batch: u64, number: u16) -> RequestId {
        RequestId { connection, batch, number, sent_ms: NOW_MS }
    }

    fn judge(marks: &Marks, id: RequestId) -> Verdict {
        marks.judge(id, Hlc::from_millis(NOW_MS))
    }

    #[test]
    fn a_mark_decides_on_its_write_and_on_those_before_it() {
        let mut marks = Marks::default();
        marks.propose(id(1, 7, 1), Hlc::from_millis(NOW_MS));
        assert_eq!([0, 1, 2].map(|number| judge(&marks, id(1, 7, number))), [Verdict::Wait, Verdict::Wait, Verdict::Evaluate]);
        marks.apply(id(1, 7, 1), &reply_codec::keep(&Reply::OK));
        marks.settle(Hlc::from_millis(NOW_MS));
        let expected = [Verdict::Refuse(NotDone::Overtaken), Verdict::Replay(Reply::OK), Verdict::Evaluate];
        assert_eq!([0, 1, 2].map(|number| judge(&marks, id(1, 7, number))), expected);
        assert_eq!([judge(&marks, id(1, 6, 1)), judge(&marks, id(2, 7, 1))], [UNTRACKED, Verdict::Evaluate]);
    }

    #[test]
    fn what_may_have_been_forgotten_is_not_executed() {
        let mut marks = Marks::default();
        marks.apply(id(1, 7, 0), &reply_codec::keep(&Reply::OK));
        marks.age(limits::MARK_GENERATION_MILLIS);
        assert_eq!(judge(&marks, id(1, 7, 0)), Verdict::Replay(Reply::OK));
        marks.age(2 * limits::MARK_GENERATION_MILLIS);
        let sent_at = |ahead_ms| judge(&marks, RequestId { sent_ms: NOW_MS + ahead_ms, ..id(1, 7, 0) });
        assert_eq!([0, 1, limits::MARK_CLOCK_ERROR_MILLIS + 1].map(sent_at), [UNTRACKED, Verdict::Evaluate, UNTRACKED]);
        assert_eq!(judge(&Marks::after(Hlc::from_millis(NOW_MS - limits::MARK_CLOCK_ERROR_MILLIS)), id(1, 7, 0)), UNTRACKED);
    }

    #[test]
    fn a_small_share_forgets_marks_and_executes_none_twice() {
        let (mut marks, reply) = (Marks::default(), reply_codec::keep(&Reply::bulk(vec![0; 1_000])));
        marks.set_memory_share(100_000);
        (0..10_000).for_each(|connection| marks.apply(id(connection, 1, 0), &reply));
        assert!(marks.bytes() < 400_000, "{} bytes", marks.bytes());
        assert!((0..10_000).all(|connection| judge(&marks, id(connection, 1, 0)) != Verdict::Evaluate));
    }

    #[test]
    fn long_replies_and_long_pipelines_take_bounded_memory_and_leave_others_their_mark() {
        let (mut marks, long, short) = (Marks::default(), reply_codec::keep(&Reply::bulk(vec![0; 60_000])), reply_codec::keep(&Reply::OK));
        (0..1_000).for_each(|number| marks.apply(id(0, 1, number), &long));
        assert!(matches!(judge(&marks, id(0, 1, 999)), Verdict::Replay(Reply::Error(error)) if error.text().starts_with("REPLYLOST")));
        marks.apply(id(2_000, 1, 0), &long);
        assert!(matches!(judge(&marks, id(2_000, 1, 0)), Verdict::Replay(Reply::Bulk(_))));
        (1..=1_000).for_each(|connection| (0..1_000).for_each(|number| marks.apply(id(connection, 1, number), &short)));
        assert!(marks.young.bytes < limits::MARK_BYTES_MAX + 1_000 * limits::MARK_BYTES_SHORT);
        assert_eq!([0, 1].map(|number| judge(&marks, id(1_000, 1, number))), [Verdict::Replay(Reply::OK), UNTRACKED]);
    }
}
