//! The archive machine: uploads what the shards that this node leads commit, and says what would be lost if all disks were lost now.
//!
//! ```text
//! Committed ─► lane of each shard ─┐  1 s or 4 MiB      PUT log/<life>/<seq>        read back, in order of seq
//!              lane of each shard ─┼────────────────► upload ────────────────► confirmed ─► Archived{shard, index}
//!              lane of each shard ─┘
//! ```
//!
//! Rules it keeps:
//! - A seq is bound to its bytes when the object is made. A failed PUT is repeated under the same name with the same bytes until its end
//!   reads back; no seq is skipped, and the archived position follows confirmed seqs without a gap.
//! - Nothing is uploaded before the life stands in a cluster document ([`ArchiveEvent::Registered`]), and this process has itself read that document
//!   and an OWNER that names its incarnation ([`Archive::may_write`]). While OWNER names another one or is absent, uploads stop.
//! - An object counts only if both still hold after it was stored. So whoever replaces this process finds it ([`super::audit`]).
//! - Nothing of a shard is uploaded before its log was compared with where the archive ends ([`ArchiveEvent::Compared`]): a volume that was rolled
//!   back would add a second history. Where one is found, the archive halts for good.
//! - Nor before the bucket was found to hold the log that it continues ([`ArchiveEvent::Anchor`]).
//! - What waits is uploaded after the flush interval or at 4 MiB. What an earlier leader left has waited already, and is uploaded at once.
//! - Nothing new, no PUT. The leader of shard 0 writes BEAT every 30 s ([`ArchiveEvent::LeadsBeat`]), and every process once at its start.
//! - Memory is bounded: what does not fit into the buffer is counted, and read from the log again when there is room
//!   ([`ArchiveEffect::ReadLog`]).
//! - [`ShardStatus::recovery_latest_ms`] is the last HLC below the first write that is not archived, less 500 ms. An entry's HLC is that of
//!   its last command, so what lies below its first one is the entry before it, or what [`ArchiveEvent::Closed`] promised before it came.
//!   Without that promise it stays where the last archived entry was: it is never better than the truth.
//! - What the log no longer has cannot be archived: the lane is broken, [`ArchiveEffect::NeedCheckpoint`] asks for a checkpoint, and the
//!   position stands until [`ArchiveEvent::Checkpointed`] names one beyond the gap.
//! - Held bytes above the log's bound either refuse writes ([`ArchiveEffect::Pressure`]) or are dropped with a recorded gap. A shard that was
//!   added to the archive refuses none before its first checkpoint ([`ArchiveEvent::LeadAdded`]): its log alone restores nothing.
//!
//! Not done here, and why: the archived position of followers. It travels as a hint ([`ArchiveEvent::Hint`]), and it is the host that keeps
//! each log up to it.

mod anchors;
mod fence;
mod guard;
mod lane;
mod memory;
mod registration;
mod status;
mod upload;

pub(crate) use fence::object_missing;
pub use fence::{ArchiveMemory, Fence, archive_missing};
pub use lane::Gap;
pub use status::{ArchiveStatus, Problem, ShardStatus};

use crate::{
    Answered, Call, CallId, Cut, Entry, Place,
    format::{
        layout::{Layout, LifeId},
        log_object::LogPlace,
    },
    limits,
    store::ObjectError,
    task::calls::Calls,
};
use anchors::Anchors;
use guard::{Guard, Probe};
use lane::{Lane, Taken};
use std::collections::BTreeMap;
use strata_base::{Hlc, IncarnationId, ShardId};
use upload::Uploads;

/// What the machine is told once.
#[derive(Clone, Debug)]
pub struct ArchiveSettings {
    /// The bucket.
    pub place: Place,
    /// The path within.
    pub layout: Layout,
    /// The cluster's UUID.
    pub cluster: String,
    /// The incarnation that is archived.
    pub incarnation: IncarnationId,
    /// The life of this process.
    pub life: LifeId,
    /// How long an entry waits for others, in milliseconds. Default: 1,000.
    pub flush_interval_ms: u64,
    /// How many bytes of unarchived entries the node keeps before `when_full` counts.
    pub local_log_bound_bytes: u64,
    /// What happens above the bound.
    pub when_full: WhenFull,
}

/// What happens when more is unarchived than the local log may hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhenFull {
    /// Writes are refused until there is room.
    RefuseWrites,
    /// The longest lane drops what it has not uploaded; a gap is recorded, and a checkpoint asked for.
    DropAndRecordGap,
}

/// What happened.
#[derive(Clone, Debug)]
pub enum ArchiveEvent {
    /// The life stands in a cluster document that reads back from the bucket.
    Registered,
    /// This node leads the shard from now on. Given again, it starts anew with what it says.
    Lead {
        /// The shard.
        shard: ShardId,
        /// Which history of it.
        fork_epoch: u64,
        /// Up to where the log is known to be archived: the last hint, or the position of a checkpoint in the bucket, or where the shard
        /// started. Too low costs repeated uploads, which readers drop.
        archived: Position,
        /// The last committed index now. What lies between is read from the log.
        committed: u64,
        /// How many bytes lie between, roughly.
        bytes: u64,
    },
    /// Like [`ArchiveEvent::Lead`], for a shard that held data before it had an archive, and whose first checkpoint may not be in the bucket.
    LeadAdded {
        /// The shard.
        shard: ShardId,
        /// Which history of it.
        fork_epoch: u64,
        /// The log is archived behind this position. Nothing counts before a checkpoint at or above it does.
        after: Position,
        /// The last committed index now.
        committed: u64,
        /// How many bytes lie between, roughly.
        bytes: u64,
    },
    /// The position of the last [`ArchiveEvent::Lead`] or the next [`ArchiveEvent::Hint`] holds only in a bucket that has this object.
    Anchor {
        /// The shard.
        shard: ShardId,
        /// What [`Archive::last_object`] was when a leader reached that position.
        object: LogPlace,
    },
    /// This node no longer leads the shard. What is on its way goes on.
    Follow {
        /// The shard.
        shard: ShardId,
    },
    /// The log of a shard that this node leads was compared with where the archive ends, and continues it.
    Compared {
        /// The shard.
        shard: ShardId,
    },
    /// Upload the entries up to this one without waiting for others; see [`Archive::is_flushed`].
    Flush {
        /// The shard.
        shard: ShardId,
        /// A committed index.
        index: u64,
    },
    /// The volumes lack entries that are archived: nothing is uploaded or promised from now on.
    Halt,
    /// Entries were committed, following the last ones without a gap.
    Committed {
        /// The shard.
        shard: ShardId,
        /// In the order of their indexes.
        entries: Vec<Entry>,
    },
    /// Like [`ArchiveEvent::Committed`], for entries that are only in the log.
    Skipped {
        /// The shard.
        shard: ShardId,
        /// The last of them.
        last: Position,
        /// Their size.
        bytes: u64,
    },
    /// The answer to [`ArchiveEffect::ReadLog`].
    LogRead {
        /// The shard.
        shard: ShardId,
        /// What was asked for.
        from: u64,
        /// Entries from there on, at least one; or the first index that the log still has.
        entries: Result<Vec<Entry>, u64>,
    },
    /// A promise of the leader: every entry that holds a command with an HLC up to this one was given in [`ArchiveEvent::Committed`], and
    /// no later command gets such an HLC. With nothing evaluated and unfinished, it is the shard's clock.
    Closed {
        /// The shard.
        shard: ShardId,
        /// Up to and including which HLC.
        hlc: Hlc,
        /// Bytes evaluated and not yet committed.
        pending_bytes: u64,
    },
    /// Another replica knows this much to be archived.
    Hint {
        /// The shard.
        shard: ShardId,
        /// Which history of it.
        fork_epoch: u64,
        /// Up to where.
        archived: Position,
    },
    /// A checkpoint's document of this shard reads back from the bucket.
    Checkpointed {
        /// The shard.
        shard: ShardId,
        /// What it holds.
        at: Cut,
    },
    /// How many bytes of unarchived entries the node may keep from now on: the volume was grown, or the bound was larger than half of it.
    LogBound(u64),
    /// Whether this node writes BEAT: it leads shard 0.
    LeadsBeat(bool),
    /// The store answered.
    Answered {
        /// Which call.
        id: CallId,
        /// What it said.
        answered: Answered,
    },
    /// Time passed. At least every 100 ms while something waits.
    Tick,
}

/// A position in a shard's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The last index, included.
    pub index: u64,
    /// Its HLC.
    pub hlc: Hlc,
}

/// What the host must do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ArchiveEffect {
    /// Ask the store.
    Call(Call),
    /// Read committed entries from the log and answer with [`ArchiveEvent::LogRead`], once there is [`Archive::buffer_room`].
    ReadLog {
        /// The shard.
        shard: ShardId,
        /// The first index.
        from: u64,
        /// The last index that is wanted.
        to: u64,
        /// Stop with the entry that reaches so many bytes.
        bytes_max: u64,
    },
    /// The shard is archived this far: the log may be cut behind it, and the other replicas shall know.
    Archived {
        /// The shard.
        shard: ShardId,
        /// Which history of it.
        fork_epoch: u64,
        /// Up to where.
        position: Position,
    },
    /// The archive cannot have these entries: checkpoint the shard at or above `above`, as soon as the store permits.
    NeedCheckpoint {
        /// The shard.
        shard: ShardId,
        /// The last index of the gap.
        above: u64,
    },
    /// By policy the log need not be kept up to here for the archive's sake.
    Released {
        /// The shard.
        shard: ShardId,
        /// Up to which index.
        index: u64,
    },
    /// Whether writes may be taken.
    Pressure(Pressure),
}

/// Whether writes may be taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pressure {
    /// There is room.
    Normal,
    /// Unarchived bytes reached the bound: refuse writes that grow data.
    RefuseWrites,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ask {
    Put(u64),
    ReadBack(u64),
    Probe(Probe),
    Registration,
    Anchor(LogPlace),
    Beat,
}

/// The archive of one node.
#[derive(Debug)]
pub struct Archive {
    settings: ArchiveSettings,
    registered: bool,
    is_halted: bool,
    lanes: BTreeMap<ShardId, Lane>,
    uploads: Uploads,
    /// For the buffers of the lanes and the uploads together.
    memory_bytes_max: u64,
    guard: Guard,
    anchors: Anchors,
    /// The latest HLC in the logs of this node.
    log_hlc: Hlc,
    calls: Calls<Ask>,
    pressure: Pressure,
    problem: Option<Problem>,
    /// Why the last upload or heartbeat failed. Reads that succeed do not refute it.
    write_error: Option<ObjectError>,
    /// The shard whose lane the next object begins with, so that a busy one starves nobody.
    turn: ShardId,
    /// Since when something waits for its object, in milliseconds.
    waiting_since_ms: Option<u64>,
}

impl Archive {
    /// An archive that has uploaded nothing in this life.
    pub fn new(settings: ArchiveSettings) -> Archive {
        Archive {
            settings,
            registered: false,
            is_halted: false,
            lanes: BTreeMap::new(),
            uploads: Uploads::default(),
            memory_bytes_max: u64::MAX,
            guard: Guard::default(),
            anchors: Anchors::default(),
            log_hlc: Hlc::ZERO,
            calls: Calls::default(),
            pressure: Pressure::Normal,
            problem: None,
            write_error: None,
            turn: ShardId(0),
            waiting_since_ms: None,
        }
    }

    /// The archive of a store whose earlier process uploaded this object last.
    #[must_use]
    pub fn after(mut self, last_object: Option<LogPlace>) -> Archive {
        self.guard.last_object = last_object.filter(|last| last.incarnation == self.settings.incarnation);
        self
    }

    /// The logs of this node, also of the shards that it follows, reach this time. The clock may be behind it.
    pub fn note_log_hlc(&mut self, hlc: Hlc) {
        self.log_hlc = hlc;
    }

    /// The process that was last heard of each other node. A cluster document that knows nothing of one may be that of an older copy.
    pub fn note_peers(&mut self, lives: Vec<LifeId>) {
        self.guard.peers = lives;
    }

    /// The later of the clock and the logs.
    fn latest(&self, now_ms: u64) -> Hlc {
        self.log_hlc.max(Hlc::from_millis(now_ms))
    }

    /// Takes one event at `now_ms`, in milliseconds since the Unix epoch by the shard clocks' source.
    pub fn step(&mut self, now_ms: u64, event: ArchiveEvent) -> Vec<ArchiveEffect> {
        let mut effects = Vec::new();
        if self.is_halted {
            return effects;
        }
        match event {
            ArchiveEvent::Registered => self.registered = true,
            ArchiveEvent::Halt => {
                (self.is_halted, self.problem) = (true, None);
                self.lanes.clear();
                if std::mem::replace(&mut self.pressure, Pressure::Normal) != Pressure::Normal {
                    effects.push(ArchiveEffect::Pressure(Pressure::Normal));
                }
                return effects;
            }
            ArchiveEvent::Compared { shard } => self.lanes.get_mut(&shard).into_iter().for_each(|lane| lane.is_compared = true),
            ArchiveEvent::Flush { shard, index } => self.lanes.get_mut(&shard).into_iter().for_each(|lane| lane.flush(index)),
            ArchiveEvent::Lead { shard, fork_epoch, archived, committed, bytes } => {
                self.lanes.insert(shard, Lane::new(fork_epoch, archived, committed, bytes));
            }
            ArchiveEvent::LeadAdded { shard, fork_epoch, after, committed, bytes } => {
                self.lanes.insert(shard, Lane::added(fork_epoch, after, committed, bytes));
                effects.push(ArchiveEffect::NeedCheckpoint { shard, above: after.index });
            }
            ArchiveEvent::Anchor { shard, object } => self.lanes.get_mut(&shard).into_iter().for_each(|lane| lane.anchor = Some(object)),
            ArchiveEvent::Follow { shard } => drop(self.lanes.remove(&shard)),
            ArchiveEvent::Committed { shard, entries } => {
                let room = self.buffer_room();
                if let Some(lane) = self.lanes.get_mut(&shard) {
                    lane.commit(entries, room);
                }
            }
            ArchiveEvent::Skipped { shard, last, bytes } => self.lanes.get_mut(&shard).into_iter().for_each(|lane| lane.skip(last, bytes)),
            ArchiveEvent::LogRead { shard, from, entries } => {
                if let Some(lane) = self.lanes.get_mut(&shard)
                    && let Some(above) = lane.log_read(from, entries)
                {
                    effects.push(ArchiveEffect::NeedCheckpoint { shard, above });
                }
            }
            ArchiveEvent::Closed { shard, hlc, pending_bytes } => {
                if let Some(lane) = self.lanes.get_mut(&shard) {
                    lane.close(hlc, pending_bytes);
                }
            }
            ArchiveEvent::Hint { shard, fork_epoch, archived } => {
                if let Some(lane) = self.lanes.get_mut(&shard).filter(|lane| lane.fork_epoch == fork_epoch) {
                    lane.hint(archived);
                }
            }
            ArchiveEvent::Checkpointed { shard, at } => {
                if let Some(lane) = self.lanes.get_mut(&shard).filter(|lane| lane.fork_epoch == at.fork_epoch)
                    && let Some(position) = lane.checkpointed(Position { index: at.index, hlc: at.hlc })
                {
                    effects.push(ArchiveEffect::Archived { shard, fork_epoch: at.fork_epoch, position });
                }
            }
            ArchiveEvent::LogBound(bytes) => self.settings.local_log_bound_bytes = bytes,
            ArchiveEvent::LeadsBeat(leads) => self.guard.leads_beat = leads,
            ArchiveEvent::Answered { id, answered } => self.answered(now_ms, id, answered, &mut effects),
            ArchiveEvent::Tick => {}
        }
        self.advance(now_ms, &mut effects);
        effects
    }

    fn answered(&mut self, now_ms: u64, id: CallId, answered: Answered, effects: &mut Vec<ArchiveEffect>) {
        let Some(ask) = self.calls.end(id) else { return };
        let is_failure = answered.as_ref().is_err_and(|error| !error.is_not_found());
        let (known_stand_in, now) = (self.guard.stand_in, self.latest(now_ms));
        match ask {
            Ask::Put(seq) => self.write_error = self.uploads.put(now_ms, seq, self.guard.begin_check(now_ms), answered).err(),
            Ask::ReadBack(seq) => self.write_error = self.uploads.read_back(now_ms, seq, answered).err(),
            Ask::Beat => self.write_error = self.guard.beat_written(now_ms, answered).err(),
            Ask::Probe(probe) => self.guard.probed(now_ms, &self.settings, probe, answered),
            Ask::Registration => self.guard.registration.answered(now_ms, &self.settings, answered),
            Ask::Anchor(anchor) => self.anchors.answered(now_ms, &self.settings, &self.guard, anchor, answered),
        }
        if self.guard.stand_in.is_some() && self.guard.stand_in != known_stand_in {
            // The lost object may have held log of any shard that this node leads.
            for (shard, lane) in &mut self.lanes {
                lane.anchor = lane.anchor.or(self.guard.stand_in);
                effects.push(ArchiveEffect::NeedCheckpoint { shard: *shard, above: lane.start_anew(now) });
            }
        }
        self.track_anchors(now_ms, effects);
        let (since_ms, attempts) =
            self.problem.as_ref().map_or((now_ms, 1), |known| (known.since_ms, known.attempts + u64::from(is_failure)));
        let error = self.guard.refusal().or(self.guard.error()).or(self.anchors.error(&self.guard)).or(self.write_error.as_ref());
        self.problem = error.map(|error| Problem { error: error.clone(), since_ms, attempts });
        for run in self.uploads.take_confirmed(self.guard.passed().min(self.anchors.passed())) {
            let ArchiveSettings { incarnation, life, .. } = self.settings;
            self.guard.last_object = Some(LogPlace { incarnation, life, seq: self.uploads.confirmed() - 1 });
            let Some(lane) = self.lanes.get_mut(&run.shard).filter(|lane| lane.fork_epoch == run.fork_epoch) else { continue };
            if self.anchors.admits(lane.anchor) {
                lane.anchor = None;
            }
            if let Some(position) = lane.confirm(&run) {
                effects.push(ArchiveEffect::Archived { shard: run.shard, fork_epoch: run.fork_epoch, position });
            }
        }
    }

    /// Has the anchors of all lanes looked for. A lane whose anchor is lost starts anew.
    fn track_anchors(&mut self, now_ms: u64, effects: &mut Vec<ArchiveEffect>) {
        let (now, lost_at) = (self.latest(now_ms), self.anchors.lost_at());
        for (shard, lane) in &mut self.lanes {
            if lane.anchor.take_if(|anchor| self.anchors.is_lost(*anchor)).is_some() && !lane.awaits_first_checkpoint() {
                effects.push(ArchiveEffect::NeedCheckpoint { shard: *shard, above: lane.start_anew(now) });
            }
            lane.postpone_loss(lost_at);
        }
        self.anchors.track(now, self.lanes.values().filter_map(|lane| lane.anchor).chain(self.guard.stand_in).collect());
    }

    /// Does what has become possible or due.
    fn advance(&mut self, now_ms: u64, effects: &mut Vec<ArchiveEffect>) {
        self.track_anchors(now_ms, effects);
        self.refill(effects);
        self.keep_bound(effects);
        self.flush(now_ms);
        if self.registered {
            let mut requests = self.guard.requests(now_ms, &self.settings, self.uploads.has_unsent(now_ms));
            requests.extend(self.anchors.requests(now_ms, &self.settings, &self.guard));
            requests.extend(self.uploads.requests(now_ms, self.guard.has_written && self.guard.is_fresh(now_ms)));
            requests.into_iter().for_each(|(ask, request)| self.call(ask, request, effects));
        }
    }

    fn call(&mut self, ask: Ask, request: crate::store::Request, effects: &mut Vec<ArchiveEffect>) {
        let id = self.calls.begin(ask);
        effects.push(ArchiveEffect::Call(Call { id, place: self.settings.place.clone(), request }));
    }

    /// Reads from the log what did not fit into the buffer, one read for a lane at a time.
    fn refill(&mut self, effects: &mut Vec<ArchiveEffect>) {
        let (mut room, bytes_max) = (self.buffer_room(), self.object_bytes());
        for (shard, lane) in &mut self.lanes {
            if room < bytes_max {
                return;
            }
            if let Some((from, to)) = lane.begin_read() {
                room -= bytes_max;
                effects.push(ArchiveEffect::ReadLog { shard: *shard, from, to, bytes_max });
            }
        }
    }

    /// Compares what is held with the bound.
    fn keep_bound(&mut self, effects: &mut Vec<ArchiveEffect>) {
        let bound = self.settings.local_log_bound_bytes;
        let held: u64 = self.lanes.values().map(Lane::waiting_bytes).sum::<u64>() + self.uploads.bytes();
        let full = held >= bound || (self.pressure == Pressure::RefuseWrites && held >= bound - bound / 8);
        let drops = self.settings.when_full == WhenFull::DropAndRecordGap;
        let may_drop = |lane: &Lane| full && (drops || lane.is_being_added());
        let longest = self.lanes.iter_mut().filter(|(_, lane)| may_drop(lane)).max_by_key(|(_, lane)| lane.waiting_bytes());
        if let Some((shard, lane)) = longest
            && let Some(above) = lane.drop_waiting()
        {
            effects.push(ArchiveEffect::Released { shard: *shard, index: above });
            effects.push(ArchiveEffect::NeedCheckpoint { shard: *shard, above });
            if !drops {
                // What is left may fit.
                return self.keep_bound(effects);
            }
        }
        let is_all_added = !self.lanes.is_empty() && self.lanes.values().all(Lane::is_being_added);
        let pressure = if full && !drops && !is_all_added { Pressure::RefuseWrites } else { Pressure::Normal };
        if pressure != self.pressure {
            self.pressure = pressure;
            effects.push(ArchiveEffect::Pressure(pressure));
        }
    }

    /// Makes log objects of what waits, when it is enough or has waited long enough.
    fn flush(&mut self, now_ms: u64) {
        let anchors = &self.anchors;
        let may_upload = |lane: &Lane| lane.is_compared && anchors.admits(lane.anchor);
        loop {
            let waiting = self.lanes.values().filter(|lane| may_upload(lane)).map(Lane::buffered_bytes).sum::<u64>();
            if waiting == 0 {
                self.waiting_since_ms = None;
                return;
            }
            let since_ms = *self.waiting_since_ms.get_or_insert(now_ms);
            let is_enough = waiting >= self.object_bytes() || self.lanes.values().any(|lane| may_upload(lane) && lane.holds_urgent());
            let due = is_enough || now_ms.saturating_sub(since_ms) >= self.settings.flush_interval_ms;
            // Entries get a seq only when they can be sent: what is bound to one can no longer be dropped.
            if !due || !self.may_write() || !self.has_room_for_upload() {
                return;
            }
            let mut room = self.object_bytes();
            let mut runs: Vec<Taken> = Vec::new();
            let (before, from): (Vec<_>, Vec<_>) = self.lanes.iter_mut().partition(|(shard, _)| **shard < self.turn);
            for (shard, lane) in from.into_iter().chain(before).filter(|(_, lane)| may_upload(lane)) {
                self.turn = *shard;
                if room == 0 {
                    break;
                }
                runs.extend(lane.take(*shard, &mut room));
            }
            runs.sort_by_key(|taken| taken.run.shard);
            self.uploads.bind(now_ms, &self.settings, runs);
            self.waiting_since_ms = None;
        }
    }

    fn buffered_bytes(&self) -> u64 {
        self.lanes.values().map(Lane::buffered_bytes).sum()
    }

    /// Whether the store behind this process's endpoint is known to hold the archive. Nothing may be written to it or removed from it otherwise.
    pub fn may_write(&self) -> bool {
        self.registered && !self.is_halted && self.guard.may_write()
    }

    /// Whether writes to the store must wait: the process was frozen, and is checking whether the path is still its own.
    pub fn is_waking(&self, now_ms: u64) -> bool {
        self.may_write() && self.guard.is_waking(now_ms)
    }

    /// Whether this process has read from its store and written to it.
    pub fn has_checked_access(&self) -> bool {
        self.guard.has_written
    }

    /// Why writes must be refused, by what this process has read itself.
    pub fn fence(&self) -> Option<Fence> {
        self.guard.fence()
    }

    /// Whether a restore would miss something below the archived positions: the bucket lacks an object, or a shard its first checkpoint.
    pub fn is_incomplete(&self) -> bool {
        self.problem.as_ref().is_some_and(|problem| problem.error.is_not_found()) || self.lanes.values().any(Lane::awaits_first_checkpoint)
    }

    /// Whether the shard waits for a checkpoint that is later than a loss of log, and a stamp at this time would give it one.
    pub fn needs_stamp(&self, now_ms: u64, shard: ShardId) -> bool {
        self.lanes.get(&shard).is_some_and(|lane| lane.needs_stamp(now_ms))
    }

    /// The last log object that this store has uploaded.
    pub fn last_object(&self) -> Option<LogPlace> {
        self.guard.last_object
    }

    /// Whether the bucket has the entries of earlier leaders, and those that [`ArchiveEvent::Flush`] named. No copy of the volumes that lacks them
    /// can continue the archive then.
    pub fn is_flushed(&self, shard: ShardId) -> bool {
        self.lanes.get(&shard).is_some_and(Lane::is_flushed)
    }

    /// Whether OWNER, when it was last read, named another cluster or incarnation, or was absent.
    pub fn has_lost_path(&self) -> bool {
        self.guard.has_lost_path()
    }

    /// Log objects confirmed in this life.
    pub fn objects(&self) -> u64 {
        self.uploads.confirmed()
    }

    /// What ails it; none in health.
    pub fn problem(&self) -> Option<&Problem> {
        self.problem.as_ref()
    }

    /// How far the archive is at `now_ms`.
    pub fn status(&self, now_ms: u64) -> ArchiveStatus {
        let shards = self.lanes.iter().map(|(shard, lane)| self.shard_status(now_ms, *shard, lane)).collect();
        ArchiveStatus { shards, problem: self.problem.clone(), pressure: self.pressure, objects: self.uploads.confirmed() }
    }

    fn shard_status(&self, now_ms: u64, shard: ShardId, lane: &Lane) -> ShardStatus {
        let in_flight = self.uploads.beyond(shard, lane.archived.index);
        let safe = lane.safe(in_flight.above);
        ShardStatus {
            shard,
            archived: lane.archived,
            recovery_latest_ms: if lane.awaits_first_checkpoint() { 0 } else { safe.millis().saturating_sub(limits::CLOCK_ERROR_MS) },
            lag_ms: now_ms.saturating_sub(safe.millis()),
            bytes_at_risk: in_flight.bytes + lane.bytes_at_risk(),
            gaps: lane.gaps.clone(),
        }
    }
}

#[cfg(test)]
mod tests;
