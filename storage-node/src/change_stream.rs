//! The reading side of the [change stream](strata_kv::change_stream): a cursor on the client's node merges the logs of a table's shards.
//!
//! ```text
//! shard 1   ▪──▪────▪──▪┊─▪──┤ applied      from its leader's log, or from the bucket where that is cut
//! shard 2   ──▪───▪─────┤ applied
//!                   watermark
//! ```
//!
//! A change is handed out once every shard was read up to its HLC. Only applied entries move the watermark: a clock, or a promise that is not in
//! the log, would not bind the next leader. So even a deposed leader's answer is true. A shard that holds others up is told the highest HLC
//! that they have applied, and moves its own there whatever its clock shows: at once, or in real time if keys expire on the way.
//!
//! A cursor is only a cache. It can be made anew from its position on any node.

pub mod limits;
mod question;

pub use question::{Answer, Log, Question};

use crate::{agreement::LogEntry, routes::Route};
use bytes::Bytes;
use std::collections::VecDeque;
use strata_base::{Hlc, IncarnationId, ShardId, SlotRange};
use strata_engine::tier::history::{Found, Query};
use strata_kv::{
    ErrorReply, StreamId,
    change_stream::{Change, NoteKind, changes_of, end_of, hlc_before, hlc_of, read_log_call},
    command::Call,
};

/// Who reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    /// A client, which gets events.
    Consumer,
    /// A mirror, which gets every change that this table has made itself.
    Mirror {
        /// The stream that it takes this one for.
        source: u64,
        /// The stream of its standby.
        standby: u64,
    },
}

/// Why a cursor cannot go on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Stop {
    /// Changes behind its position are gone. It has the earliest id behind which its shard has all.
    #[error(
        "CHANGESLOST {0} is the earliest usable id: earlier changes are past the retention, were not archived, or precede a restore, a load or the start of the stream; read all keys again"
    )]
    Lost(StreamId),
    /// A standby cannot follow what comes next.
    #[error("CHANGESLOST the source {0}: clone the standby again")]
    Unfollowable(&'static str),
    /// An entry or an answer does not decode.
    #[error("ERR cannot read the log for the change stream: {0}")]
    Unreadable(String),
}

impl From<Stop> for ErrorReply {
    fn from(stop: Stop) -> ErrorReply {
        ErrorReply::new(stop.to_string())
    }
}

/// A call for the leader of a shard.
#[derive(Debug)]
pub struct Ask {
    /// The shard.
    pub shard: ShardId,
    /// The slots by which it must be routed. A shard that has split refuses it.
    pub slots: SlotRange,
    /// The call.
    pub call: Call,
}

/// What only the bucket has of a shard.
#[derive(Clone, Copy, Debug)]
pub struct Archived {
    /// Whose archive.
    pub incarnation: IncarnationId,
    /// What to ask it.
    pub query: Query,
    /// The leader has all behind this HLC.
    earliest: Hlc,
}

/// A reader's place in the stream. In each round it asks, takes the answers, and merges.
#[derive(Debug)]
pub struct Cursor {
    slots: SlotRange,
    audience: Audience,
    /// The last id that was handed out, or the first position.
    position: StreamId,
    /// All changes up to here were handed out, or are ready.
    merged: StreamId,
    ready: VecDeque<Change>,
    /// The log that the changes of the last round keep in memory.
    bytes: usize,
    /// How much log it asks for in one round.
    round_bytes: usize,
    lanes: Vec<Lane>,
    /// The changes of these slots are left out up to these HLCs.
    heads: Vec<(SlotRange, Hlc)>,
    /// The highest HLC that a shard is known to have applied. Unlike a position, it never comes from a client.
    reached: Option<Hlc>,
}

/// What was read of one shard.
#[derive(Debug)]
struct Lane {
    shard: ShardId,
    slots: SlotRange,
    /// Every entry up to this HLC was read.
    after: Hlc,
    /// The last index that was read, and the number of forced recoveries before it.
    place: Option<(u64, u64)>,
    recoveries: u64,
    /// Whether it was read up to the leader's last applied entry.
    is_caught_up: bool,
    changes: VecDeque<Change>,
    bytes: usize,
}

impl Cursor {
    /// A cursor for the changes of some slots behind an id.
    pub fn new(slots: SlotRange, audience: Audience, after: StreamId) -> Cursor {
        Cursor {
            slots,
            audience,
            position: after,
            merged: after,
            ready: VecDeque::new(),
            bytes: 0,
            round_bytes: limits::ROUND_BYTES,
            lanes: Vec::new(),
            heads: Vec::new(),
            reached: None,
        }
    }

    /// A consumer's cursor behind the last entry of each shard. No single id says that: a shard with a slower clock writes below the others.
    pub fn behind(slots: SlotRange, heads: Vec<(SlotRange, Hlc)>) -> Cursor {
        let after = end_of(heads.iter().map(|(_, head)| *head).min().unwrap_or_default());
        Cursor { heads, ..Cursor::new(slots, Audience::Consumer, after) }
    }

    /// The same cursor with rounds of another size.
    #[must_use]
    pub fn with_round_bytes(self, round_bytes: usize) -> Cursor {
        Cursor { round_bytes, ..self }
    }

    /// Whether it would hand out the same as a new one with these arguments.
    pub fn continues(&self, slots: SlotRange, audience: Audience, after: StreamId) -> bool {
        (self.slots, self.audience) == (slots, audience)
            && (self.position..=self.passed()).contains(&after)
            && self.heads.iter().all(|(_, head)| end_of(*head) <= after)
    }

    /// Who reads.
    pub fn audience(&self) -> Audience {
        self.audience
    }

    /// The slots that it reads.
    pub fn slots(&self) -> SlotRange {
        self.slots
    }

    /// All changes up to this id were handed out.
    pub fn passed(&self) -> StreamId {
        self.ready.front().and_then(|next| next.id.previous()).unwrap_or(self.merged)
    }

    /// Every shard was read up to this HLC.
    pub fn watermark(&self) -> Hlc {
        self.lanes.iter().map(|lane| lane.after).min().unwrap_or(hlc_before(self.merged))
    }

    /// Whether the next round can bring only what is written meanwhile.
    pub fn is_caught_up(&self) -> bool {
        let watermark = self.watermark();
        self.lanes.iter().any(|lane| lane.after == watermark && lane.is_caught_up)
    }

    /// The number of shards that it reads.
    pub fn shards(&self) -> usize {
        self.lanes.len()
    }

    /// About how much memory the changes of its last round took, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// About how much memory its changes hold now, in bytes. One change may keep the log of a whole round.
    pub fn held_bytes(&self) -> usize {
        let waiting: usize = self.lanes.iter().map(|lane| lane.bytes).sum();
        if waiting == 0 && self.ready.is_empty() { 0 } else { waiting.max(self.bytes) }
    }

    /// Drops the changes that wait for other shards. The next round reads them again.
    pub fn forget_read_ahead(&mut self) {
        self.lanes.clear();
    }

    /// Notes an HLC that a shard of the table has applied, perhaps outside the cursor's slots.
    pub fn note_applied(&mut self, hlc: Hlc) {
        self.reached = self.reached.max(Some(hlc));
    }

    /// Begins a round with the shards that cover its slots. Idle ones are asked for a clock tick if they are behind `goal`, or behind a change that waits.
    pub fn asks(&mut self, routes: &[&Route], goal: Hlc) -> Vec<Ask> {
        if !self.lanes.iter().map(|lane| (lane.shard, lane.slots)).eq(routes.iter().map(|route| (route.shard, route.slots))) {
            self.lanes = routes.iter().map(|route| Lane::new(route, self.start_of(route.slots))).collect();
        }
        let waiting = self.lanes.iter().filter_map(|lane| lane.changes.back()).map(|last| hlc_of(last.id)).max();
        let (wanted, reached) = (goal.max(waiting.unwrap_or_default()), self.reached.max(waiting));
        // The clocks of idle shards lag, and the next event can be on any other.
        let ahead_ms = if self.is_caught_up() { u64::MAX } else { self.watermark().millis() + limits::READ_AHEAD_MILLIS };
        let bytes = self.lane_bytes();
        let is_due = |lane: &&Lane| (lane.bytes as u64) < bytes && lane.after.millis() <= ahead_ms;
        let ask = |lane: &Lane| {
            let question = Question { after: lane.after, place: lane.place, wanted, reached, bytes };
            Ask { shard: lane.shard, slots: lane.slots, call: read_log_call(lane.slots.first(), question.encode()) }
        };
        self.lanes.iter().filter(is_due).map(ask).collect()
    }

    fn start_of(&self, slots: SlotRange) -> Hlc {
        let heads = self.heads.iter().filter(|(of, _)| of.overlap(slots).is_some());
        heads.map(|(_, head)| *head).min().unwrap_or_default().max(hlc_before(self.merged))
    }

    fn lane_bytes(&self) -> u64 {
        (self.round_bytes / self.lanes.len().max(1)) as u64
    }

    /// Takes a leader's answer. If only the bucket has the next entries, [`Cursor::on_history`] may follow.
    pub fn on_answer(&mut self, shard: ShardId, answer: Answer) -> Result<Option<Archived>, Stop> {
        let bytes = self.lane_bytes();
        let Some(lane) = self.lanes.iter_mut().find(|lane| lane.shard == shard) else { return Ok(None) };
        if matches!(self.audience, Audience::Mirror { source, .. } if source != answer.stream) {
            return Err(Stop::Unfollowable("was restored or loaded"));
        }
        // A recovery may have given the same indexes to other entries.
        lane.place.take_if(|(_, recoveries)| *recoveries != answer.recoveries);
        (lane.recoveries, lane.is_caught_up) = (answer.recoveries, false);
        match answer.log {
            // Only a mirror names the stream, and so knows that nothing came before.
            Log::Begins { since, is_empty: true } if self.audience != Audience::Consumer => (lane.after, lane.place) = (since, None),
            Log::Begins { since, .. } => return Err(Stop::Lost(end_of(since))),
            Log::Cut { incarnation, fork_epoch, last, earliest } => {
                let query = Query { shard, fork_epoch, after: lane.after, index: lane.place.map(|(index, _)| index), last, bytes };
                return Ok(Some(Archived { incarnation, query, earliest }));
            }
            Log::Entries { last, applied, payloads } => {
                lane.read(last, payloads, (self.slots, self.audience, self.merged))?;
                (lane.after, lane.is_caught_up) = (lane.after.max(applied.unwrap_or_default()), applied.is_some());
                self.reached = self.reached.max(applied);
            }
        }
        Ok(None)
    }

    /// Takes what the bucket has.
    pub fn on_history(&mut self, asked: &Archived, found: Found) -> Result<(), Stop> {
        match (self.lanes.iter_mut().find(|lane| lane.shard == asked.query.shard), found) {
            (Some(lane), Found::Entries(last, entries)) => {
                lane.read(last, entries.into_iter().map(|entry| entry.payload), (self.slots, self.audience, self.merged))
            }
            (Some(_), Found::Lost(behind)) => Err(Stop::Lost(end_of(behind.min(asked.earliest)))),
            (None, _) | (_, Found::Pending) => Ok(()),
        }
    }

    /// Ends a round: the changes up to the watermark become ready.
    pub fn merge(&mut self) {
        let (merged, mut changes) = (self.merged.max(end_of(self.watermark())), Vec::new());
        self.bytes = self.lanes.iter().map(|lane| lane.bytes).sum();
        for lane in &mut self.lanes {
            let before = lane.changes.len().max(1);
            changes.extend(lane.changes.drain(..lane.changes.partition_point(|change| change.id <= merged)));
            // A lane that is nearly empty is asked again, so that shards are read together and not in turn.
            lane.bytes = (lane.bytes * lane.changes.len()).div_ceil(before);
            lane.changes.shrink_to(2 * lane.changes.len());
        }
        changes.sort_by_cached_key(|change| change.id);
        // Both halves of a split find the flushes and resets of their parent.
        changes.dedup_by(|one, other| one.id == other.id && one.key.is_empty());
        self.ready.extend(changes);
        self.merged = merged;
    }

    /// Hands out ready changes up to an id: at most `count`, and whole commands up to about [`limits::PAGE_BYTES`].
    pub fn take(&mut self, count: usize, until: StreamId) -> Vec<Change> {
        let (mut taken, mut bytes) = (Vec::<Change>::new(), 0);
        while taken.len() < count
            && let Some(next) = self.ready.pop_front_if(|next| {
                next.id <= until && (bytes < limits::PAGE_BYTES || taken.last().is_some_and(|last| last.shares_command(next)))
            })
        {
            (self.position, bytes) = (next.id, bytes + next.size());
            taken.push(next);
        }
        if self.ready.is_empty() {
            self.ready.shrink_to_fit();
        }
        taken
    }
}

impl Lane {
    fn new(route: &Route, after: Hlc) -> Lane {
        Lane {
            shard: route.shard,
            slots: route.slots,
            after,
            place: None,
            recoveries: 0,
            is_caught_up: false,
            changes: VecDeque::new(),
            bytes: 0,
        }
    }

    /// Reads the entries up to an index. Those from before a split hold the keys of both halves.
    fn read(
        &mut self,
        last: u64,
        payloads: impl IntoIterator<Item = Bytes>,
        (slots, audience, merged): (SlotRange, Audience, StreamId),
    ) -> Result<(), Stop> {
        let (after, slots, before, mut bytes) = (merged.max(end_of(self.after)), slots.overlap(self.slots), self.changes.len(), 0);
        for payload in payloads.into_iter().filter(|payload| !payload.is_empty()) {
            bytes += payload.len();
            let entry = LogEntry::decode(payload).map_err(Stop::Unreadable)?;
            self.after = self.after.max(entry.hlc());
            let changes = match entry {
                LogEntry::Commands(entry) => changes_of(entry.effects),
                LogEntry::Recovery(recovery) => vec![Change::reset(recovery.hlc)],
                LogEntry::Agreement(_) | LogEntry::Comparison(_) | LogEntry::Split(_) => continue,
            };
            for change in changes {
                if change.id > after && slots.is_some_and(|slots| slots.overlap(change.slots()).is_some()) && audience.wants(&change)? {
                    self.changes.push_back(change);
                }
            }
        }
        if self.changes.len() > before {
            self.bytes += bytes + (self.changes.len() - before) * size_of::<Change>();
        }
        self.place = Some((last, self.recoveries));
        Ok(())
    }
}

impl Audience {
    fn wants(self, change: &Change) -> Result<bool, Stop> {
        match (self, change.note.origin) {
            (Audience::Consumer, _) => Ok(change.is_event()),
            _ if change.note.kind == NoteKind::Reset => Err(Stop::Unfollowable("was recovered by force, and may have lost writes")),
            (Audience::Mirror { standby, .. }, origin) if origin == 0 || origin == standby => Ok(origin == 0),
            _ => Err(Stop::Unfollowable("has followed a third cluster")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strata_base::{Epoch, TableId};
    use strata_kv::{Effect, change_stream::Note, entry::Entry};

    fn flush(slots: SlotRange, millis: u64) -> Bytes {
        let (hlc, kind) = (Hlc::from_millis(millis), NoteKind::Flush { database: None, slots });
        let effects = vec![Effect::Command { hlc }, Effect::Note(Note { kind, operation: "flushall".into(), origin: 0 })];
        Entry { origin: 0, hlc, effects }.encode()
    }

    fn two_routes() -> Vec<Route> {
        let route = |(shard, slots)| Route {
            shard: ShardId(shard),
            table: TableId::DEFAULT,
            slots,
            epoch: Epoch(1),
            term: 1,
            leader: None,
            stores: Vec::new(),
        };
        (0..).zip(SlotRange::split_evenly(2)).map(route).collect()
    }

    #[test]
    fn leaders_are_told_what_other_shards_have_applied_and_no_time_of_a_client() {
        let (routes, future, applied) = (two_routes(), Hlc::from_millis(9_000), Some(Hlc::from_millis(500)));
        let mut cursor = Cursor::new(SlotRange::ALL, Audience::Consumer, end_of(future));
        for expected in [None, applied] {
            let asks = cursor.asks(&Vec::from_iter(&routes), future);
            assert_eq!(Question::decode(&asks[0].call.arguments[1]).expect("it decodes").reached, expected);
            let log = Log::Entries { last: 2, applied, payloads: Vec::new() };
            cursor.on_answer(asks[1].shard, Answer { stream: 1, recoveries: 0, log }).expect("it decodes");
        }
    }

    #[test]
    fn a_cursor_reads_again_what_it_has_forgotten() {
        let routes = two_routes();
        let mut cursor = Cursor::new(SlotRange::ALL, Audience::Consumer, StreamId::ZERO);
        for (applied_ms, expected, holds_log) in [([300, 150], 100, true), ([300, 300], 200, false)] {
            for (ask, applied_ms) in cursor.asks(&Vec::from_iter(&routes), Hlc::ZERO).into_iter().zip(applied_ms) {
                let payloads = [100, 200].into_iter().filter(|_| ask.shard == ShardId(0)).map(|at| flush(ask.slots, at)).collect();
                let log = Log::Entries { last: 2, applied: Some(Hlc::from_millis(applied_ms)), payloads };
                cursor.on_answer(ask.shard, Answer { stream: 1, recoveries: 0, log }).expect("it decodes");
            }
            cursor.merge();
            assert_eq!(Vec::from_iter(cursor.take(9, StreamId::MAX).iter().map(|change| change.id.millis())), [expected]);
            assert_eq!(cursor.held_bytes() > 0, holds_log);
            cursor.forget_read_ahead();
            assert_eq!(cursor.held_bytes(), 0);
        }
    }

    #[test]
    fn a_cursor_from_now_on_has_the_writes_of_a_slower_clock_and_no_earlier_ones() {
        let routes = two_routes();
        let heads = routes.iter().map(|route| route.slots).zip([100, 400].map(Hlc::from_millis));
        let mut cursor = Cursor::behind(SlotRange::ALL, heads.collect());
        for (ask, written) in cursor.asks(&Vec::from_iter(&routes), Hlc::ZERO).into_iter().zip([[100, 110], [400, 410]]) {
            let log =
                Log::Entries { last: 2, applied: Some(Hlc::from_millis(500)), payloads: written.map(|at| flush(ask.slots, at)).into() };
            cursor.on_answer(ask.shard, Answer { stream: 1, recoveries: 0, log }).expect("it decodes");
        }
        cursor.merge();
        let taken = [(); 2].map(|()| {
            let id = cursor.take(1, StreamId::MAX)[0].id;
            (id.millis(), cursor.continues(SlotRange::ALL, Audience::Consumer, id))
        });
        assert_eq!(taken, [(110, false), (410, true)], "another consumer at 110 must get the change at 400");
    }
}
