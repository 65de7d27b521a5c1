//! The reading side of the [change stream](strata_kv::format::change_stream): a cursor on the client's node merges the logs of a table's shards.
//!
//! ```text
//! shard 1   ▪──▪────▪──▪┊─▪──┤ applied      from its leader's log, or from the bucket where that is cut
//! shard 2   ──▪───▪─────┤ applied
//!                   watermark
//! ```
//!
//! A change is handed out once every shard was read up to its HLC. Only applied entries, and promises that a quorum has kept, move the
//! watermark: a clock would not bind the next leader. So even a deposed leader's answer is true. A shard that holds others up is told the highest HLC
//! that they have reached, and moves its own there whatever its clock shows: at once, or in real time if keys expire on the way.
//!
//! A cursor is only a cache. It can be made anew from its position on any node.

pub mod limits;
mod question;

pub use question::{Answer, Log, Question};

use crate::{agreement::LogEntry, routes::Route};
use bytes::Bytes;
use std::collections::VecDeque;
use strata_archive::read::history::{Found, Query};
use strata_base::{Hlc, IncarnationId, ShardId, SlotRange};
use strata_kv::{
    ErrorReply, StreamId,
    command::Call,
    connection::consumer::read_log_call,
    format::change_stream::{Change, NoteKind, changes_of, end_of, hlc_before, hlc_of},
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
    #[error("CHANGESLOST the source {0}: seed or clone the standby again")]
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
    /// Large entries are deferred while its lanes would hold more than this.
    waiting_bytes_max: usize,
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
    /// The shard will write nothing more up to this HLC.
    closed: Hlc,
    /// The last index that was read, and the number of forced recoveries before it.
    place: Option<(u64, u64)>,
    recoveries: u64,
    /// Whether it was read up to the leader's last applied entry.
    is_caught_up: bool,
    /// How fast its log grew within its last answer, in bytes a second.
    rate: u64,
    /// Its part of the current round, in bytes.
    share: u64,
    changes: VecDeque<Change>,
    bytes: usize,
    /// The size of its next entries, if they were read and found no room. Their first change is right behind `after`.
    deferred_bytes: Option<usize>,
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
            waiting_bytes_max: usize::MAX,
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

    /// The same cursor with rounds of another size, and a bound on the large entries that wait for other shards.
    #[must_use]
    pub fn with_limits(self, round_bytes: usize, waiting_bytes_max: usize) -> Cursor {
        Cursor { round_bytes, waiting_bytes_max, ..self }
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

    /// No shard will write anything more up to this HLC.
    pub fn closed(&self) -> Hlc {
        self.lanes.iter().map(|lane| lane.closed).min().unwrap_or_default()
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
        let waiting = self.waiting_bytes();
        if waiting == 0 && self.ready.is_empty() { 0 } else { waiting.max(self.bytes) }
    }

    fn waiting_bytes(&self) -> usize {
        self.lanes.iter().map(|lane| lane.bytes).sum()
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
        self.share_round();
        let admitted = self.admitted();
        let has_room = |lane: &Lane| (lane.bytes as u64) < lane.share && (lane.deferred_bytes.is_none() || lane.after <= admitted);
        let is_due = |lane: &&Lane| has_room(lane) && lane.after.millis() <= ahead_ms;
        let ask = |lane: &Lane| {
            let question = Question { after: lane.after, place: lane.place, wanted, reached, bytes: lane.share };
            Ask { shard: lane.shard, slots: lane.slots, call: read_log_call(lane.slots.first(), question.encode()) }
        };
        self.lanes.iter().filter(is_due).map(ask).collect()
    }

    /// Deferred lanes up to this HLC are asked again: those that hold up the watermark, and the earliest others that fit.
    fn admitted(&self) -> Hlc {
        let mut deferred: Vec<(Hlc, usize)> = self.lanes.iter().filter_map(|lane| Some((lane.after, lane.deferred_bytes?))).collect();
        deferred.sort_unstable();
        let (mut admitted, mut held) = (self.watermark(), self.waiting_bytes());
        for (after, bytes) in deferred {
            // One always fits. Without a change that waits, idle shards are not asked for a clock tick.
            if held > 0 && held + bytes > self.waiting_bytes_max {
                break;
            }
            (admitted, held) = (after, held + bytes);
        }
        admitted
    }

    fn start_of(&self, slots: SlotRange) -> Hlc {
        let heads = self.heads.iter().filter(|(of, _)| of.overlap(slots).is_some());
        heads.map(|(_, head)| *head).min().unwrap_or_default().max(hlc_before(self.merged))
    }

    /// Half of a round goes to the shards by their rates, so that all advance equally far in time. The other half is for those that wake up.
    fn share_round(&mut self) {
        let weight = |lane: &Lane| u128::from(lane.rate) + 1;
        let (half, count, total) = (self.round_bytes as u128 / 2, self.lanes.len() as u128, self.lanes.iter().map(weight).sum::<u128>());
        for lane in &mut self.lanes {
            lane.share = (half / count + half * weight(lane) / total).max(1) as u64;
        }
    }

    /// Takes a leader's answer. If only the bucket has the next entries, [`Cursor::on_history`] may follow.
    pub fn on_answer(&mut self, shard: ShardId, answer: Answer) -> Result<Option<Archived>, Stop> {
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
                let index = lane.place.map(|(index, _)| index);
                let query = Query { shard, fork_epoch, after: lane.after, index, last, bytes: lane.share };
                return Ok(Some(Archived { incarnation, query, earliest }));
            }
            Log::Entries { last, applied, payloads } => self.on_entries(shard, last, applied, payloads)?,
        }
        Ok(None)
    }

    /// Takes what the bucket has.
    pub fn on_history(&mut self, asked: &Archived, found: Found) -> Result<(), Stop> {
        let shard = asked.query.shard;
        match found {
            Found::Entries(last, entries) => self.on_entries(shard, last, None, entries.into_iter().map(|entry| entry.payload).collect()),
            Found::Lost(behind) if self.lanes.iter().any(|lane| lane.shard == shard) => Err(Stop::Lost(end_of(behind.min(asked.earliest)))),
            Found::Lost(_) | Found::Pending | Found::Postponed => Ok(()),
        }
    }

    /// Takes or defers the entries up to an index. A leader gives at least one entry, and the bucket one run, whatever was asked for.
    fn on_entries(&mut self, shard: ShardId, last: u64, applied: Option<Hlc>, payloads: Vec<Bytes>) -> Result<(), Stop> {
        let held = self.waiting_bytes();
        let Some(lane) = self.lanes.iter_mut().find(|lane| lane.shard == shard) else { return Ok(()) };
        let may_defer = lane.deferred_bytes.take().is_none() && held > 0;
        let size: usize = payloads.iter().map(Bytes::len).sum();
        let (before, from_ms) = ((lane.changes.len(), lane.bytes, lane.place), lane.after.millis());
        lane.read(last, payloads, (self.slots, self.audience, self.merged))?;
        (lane.after, lane.is_caught_up) = (lane.after.max(applied.unwrap_or_default()), applied.is_some());
        lane.closed = lane.closed.max(applied.unwrap_or_default());
        lane.rate = size as u64 * 1_000 / (lane.after.millis() - from_ms).max(1);
        self.reached = self.reached.max(applied);
        if may_defer && size as u64 > lane.share && held + size > self.waiting_bytes_max {
            lane.defer(before);
        }
        Ok(())
    }

    /// Ends a round: the changes up to the watermark become ready.
    pub fn merge(&mut self) {
        let (merged, mut changes) = (self.merged.max(end_of(self.watermark())), Vec::new());
        self.bytes = self.waiting_bytes();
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
            closed: Hlc::ZERO,
            place: None,
            recoveries: 0,
            is_caught_up: false,
            rate: 0,
            share: 0,
            changes: VecDeque::new(),
            bytes: 0,
            deferred_bytes: None,
        }
    }

    /// Takes back the last read, but remembers that nothing comes before its first change. So other shards can go on up to there.
    fn defer(&mut self, (changes, bytes, place): (usize, usize, Option<(u64, u64)>)) {
        let Some(first) = self.changes.get(changes) else { return };
        (self.after, self.deferred_bytes) = (hlc_before(first.id), Some(self.bytes - bytes));
        (self.bytes, self.place, self.is_caught_up) = (bytes, place, false);
        self.changes.truncate(changes);
        self.changes.shrink_to_fit();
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
mod tests;
