//! Reads beside the queue, and those that memory cannot answer, or not soon: the host hands these on, with all that they need, and goes on.
//! Whoever waits for the disk, or walks over many records, is one of many threads, and never the host.
//!
//! A read in the queue, behind a write of its own connection, must see that write and none that follows. Where it takes long it waits until all that is
//! before it is applied; then the host keeps that moment of the tablet for it, and the queue goes on. It sees the time of the last applied entry, so that it
//! takes nothing for expired of which the log does not know.

use super::{barrier::Reading, budget::ReadBudget, stripes::Stripes};
use crate::{
    bridge::{ViewReader, read_atomically, snapshot_for},
    host::{
        Command, Effect, NotDone, Outcome,
        command::{LoadCounter, Meter, Metering, Thread, WritePool},
        node_state::Common,
        shard::{
            context::LoopContext,
            lifecycle::damage,
            replica::Replica,
            write::{
                access_times::Uses,
                offload::{self, Evaluated},
                queue::Queued,
            },
        },
    },
    limits,
};
use bytes::Bytes;
use std::{
    cell::Cell,
    ops::ControlFlow,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc::sync_channel,
    },
};
use strata_base::{Hlc, ShardId};
use strata_engine::tablet::{Access, Reach, Tablet, TabletMoment};
use strata_kv::{
    Evaluation, Facts, Failure, Family, Overlay, Read, ReadError, Reply, View, Visitor,
    command::{Call, Run},
    format::{
        cold::{Frame, Wanted},
        record::Stub,
    },
    upkeep::tiering,
    view::{ClearCheck, LogArchived, WithFrames, holds::Holds},
};

/// The right to read a tablet at any later moment: when it was given, this node led, and nobody else could.
pub struct Grant {
    pub(in crate::host::shard) tablet: Arc<dyn Tablet>,
    pub(in crate::host::shard) generation: u64,
    pub(in crate::host::shard) hlc: Hlc,
    pub(in crate::host::shard) facts: Facts,
    pub(in crate::host::shard) length: Length,
    /// The one moment that it may read, where later ones would show too much.
    pub(in crate::host::shard) moment: Option<KeptMoment>,
    pub(in crate::host::shard) uses: Option<Arc<Uses>>,
    /// None on a follower.
    pub(in crate::host::shard) load: Option<Arc<LoadCounter>>,
    /// Once this is set, the tablet may lack keys that the command was admitted for.
    pub(in crate::host::shard) was_split: Arc<AtomicBool>,
    /// None on a follower, and where the moment has the holds.
    pub(in crate::host::shard) stripes: Option<Arc<Stripes>>,
}

/// How a read outside the queue learns that a transaction across shards holds one of its keys.
#[derive(Clone, Copy)]
pub(crate) enum HoldCheck<'a> {
    None,
    Stripes(&'a ClearCheck<'a>),
    Copy(&'a Holds),
}

/// How long a read takes a processor. Long ones have few threads, and wait for each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Length {
    /// It waits for the disk, if at all.
    Short,
    /// It has visited more records than the event loop allows. It may visit [`limits::READER_RECORDS_MAX`], and is long beyond that.
    Unknown,
    /// It walks over very much, or runs a long script.
    Long,
}

impl Length {
    /// That of a read which has ended with an error on a thread that others wait for.
    pub(super) fn after(error: &ReadError, lacked_records: bool) -> Length {
        match error {
            ReadError::Long => Length::Long,
            _ if lacked_records => Length::Unknown,
            _ => Length::Short,
        }
    }
}

/// A moment of a tablet that the host keeps for a read.
pub(crate) struct KeptMoment {
    moment: Box<dyn TabletMoment>,
    /// Counts those that are kept.
    counted: Arc<()>,
    write_pool: Arc<WritePool>,
    /// The holds of that moment.
    holds: Arc<Holds>,
}

impl KeptMoment {
    pub(crate) fn new(moment: Box<dyn TabletMoment>, common: &Common, holds: &Arc<Holds>) -> KeptMoment {
        KeptMoment { moment, counted: common.moments.clone(), write_pool: common.write_pool.clone(), holds: holds.clone() }
    }

    /// A bucket that is down must leave half of the moments to commands that do not need it.
    fn may_await_bucket(&self) -> bool {
        Arc::strong_count(&self.counted) <= limits::MOMENTS_MAX / 2
    }
}

impl std::fmt::Debug for Grant {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "Grant of generation {} at {:?}", self.generation, self.hlc)
    }
}

/// A command that was granted its read, and needs the disk.
pub struct DiskRead<T> {
    grant: Grant,
    deadline_ms: u64,
    command: Command<T>,
    /// What was fetched for it from the bucket.
    frames: Vec<(Stub, Arc<Frame>)>,
}

/// What became of a cold read.
pub enum DiskReadDone<T> {
    /// It has its reply.
    Answered {
        /// Whose.
        token: T,
        /// What.
        reply: Reply,
    },
    /// Nothing was read.
    Refused {
        /// Whose.
        token: T,
        /// Its client has too many replies waiting, or its deadline came.
        why: NotDone,
    },
    /// It has turned out to be long, and begins again among the long ones.
    Long(Box<DiskRead<T>>),
    /// It needs values from the bucket, and goes on with them.
    Frozen(Box<DiskRead<T>>, Vec<Wanted>),
    /// The host must see to it.
    Returned(DiskReadReturn<T>),
}

/// A cold read that could not be answered from the disk.
pub enum DiskReadReturn<T> {
    /// The key is expired by the clock only, which is for the queue to say. Or the command must wait there for a held key.
    Queue(Command<T>),
    /// It is a write, and this is what it came to.
    Evaluated(Box<Evaluated<T>>),
    /// The disk failed.
    Failed {
        /// The command that met the failure.
        command: Command<T>,
        /// The generation of the tablet that failed.
        generation: u64,
        /// What the disk said.
        reason: String,
    },
}

impl<T> DiskReadReturn<T> {
    pub(crate) fn shard(&self) -> ShardId {
        match self {
            DiskReadReturn::Queue(command) | DiskReadReturn::Failed { command, .. } => command.shard,
            DiskReadReturn::Evaluated(evaluated) => evaluated.shard,
        }
    }
}

impl<T> DiskRead<T> {
    /// A command that a lease granted its read; back where none did, or where it may not pass the queue any more. `clock` shows the
    /// host's monotonic time, in milliseconds.
    pub fn by_lease(mut command: Command<T>, clock: impl FnOnce() -> u64) -> Result<DiskRead<T>, Command<T>> {
        match command.grant.take() {
            Some(grant) if command.is_beside_queue => {
                Ok(DiskRead { grant: *grant, deadline_ms: clock() + limits::COMMAND_DEADLINE_MILLIS, command, frames: Vec::new() })
            }
            _ => Err(command),
        }
    }

    /// A command that is to see one moment only.
    pub(in crate::host::shard) fn of_moment(grant: Grant, queued: Queued<T>) -> DiskRead<T> {
        DiskRead { grant, deadline_ms: queued.deadline_ms, command: queued.command, frames: Vec::new() }
    }

    /// Reads one moment of the tablet, not before the read was granted. Waits for the disk. `clock` shows the host's monotonic time, in milliseconds.
    pub fn perform(self, clock: impl Fn() -> u64 + Send + 'static) -> DiskReadDone<T> {
        let DiskRead { grant, deadline_ms, command, .. } = &self;
        let (hlc, facts, deadline_ms) = (grant.hlc, grant.facts, *deadline_ms);
        if let Some(kept) = grant.moment.as_ref().filter(|_| command.call.spec.is_write()) {
            if command.room.is_spent() || deadline_ms <= clock() {
                return DiskReadDone::Returned(unevaluated(self.command, hlc, deadline_ms));
            }
            let (room, pool, holds, load) = (command.room.clone(), kept.write_pool.clone(), kept.holds.clone(), grant.load.clone());
            let found = read_moment(kept, command.call.clone(), move |reader, call| {
                let reader = InTime { reader, clock, deadline_ms, left: Cell::new(0) };
                offload::evaluate((&reader, &room, load.as_deref()), (pool, &holds), call, (hlc, facts))
            });
            let evaluated = Evaluated { shard: command.shard, hlc, deadline_ms, command: self.command, found };
            return DiskReadDone::Returned(DiskReadReturn::Evaluated(Box::new(evaluated)));
        }
        // A read with a moment has had its turn in the queue, before the command that has spent the room.
        let refusal = command.room.shortage().filter(|_| grant.moment.is_none()).or((deadline_ms <= clock()).then_some(NotDone::Deadline));
        if let Some(why) = refusal {
            return DiskReadDone::Refused { token: self.command.token, why };
        }
        let found = self.read(clock);
        self.conclude(found)
    }

    fn read(&self, clock: impl Fn() -> u64 + Send + 'static) -> Result<Option<Reply>, ReadError> {
        let DiskRead { grant: Grant { tablet, hlc, facts, moment, length, uses, load, stripes, .. }, deadline_ms, command, frames } = self;
        let (hlc, facts, length, deadline_ms) = (*hlc, *facts, *length, *deadline_ms);
        let (room, metering) = (command.room.clone(), if moment.is_some() { Metering::LastChance } else { Metering::Read });
        let (fetched, by, load) = (frames.clone(), uses.clone(), load.clone());
        let in_time = move |reader: &dyn Read, call: &Call, holds: HoldCheck<'_>| {
            let reader = InTime { reader, clock: &clock, deadline_ms, left: Cell::new(0) };
            let budget = ReadBudget::new(&reader, if length == Length::Unknown { limits::READER_RECORDS_MAX } else { usize::MAX });
            let with_frames = WithFrames { tablet: &budget, frames: &fetched };
            let meter = Meter::new(&with_frames, &room, metering).counting(load.as_deref(), Thread::Other);
            let found = evaluate_read(meter, call, (hlc, facts), by.as_ref(), holds);
            found.map_err(|error| match error {
                _ if budget.lacked_records() => ReadError::Long,
                ReadError::Frozen(first) => {
                    let (with_frames, mut empty) = (WithFrames { tablet: &reader, frames: &fetched }, Overlay::default());
                    ReadError::Frozen(tiering::wanted_by(call, &mut View::with_facts(&with_frames, &mut empty, hlc, facts), first))
                }
                error => error,
            })
        };
        let is_clear = stripes.as_deref().map(Stripes::begin_read);
        let check = is_clear.as_ref().map_or(HoldCheck::None, |is_clear| HoldCheck::Stripes(is_clear));
        match moment {
            Some(kept) => {
                let holds = kept.holds.clone();
                read_moment(kept, command.call.clone(), move |reader, call| in_time(reader, call, HoldCheck::Copy(&holds)))
            }
            None if length == Length::Short && command.call.spec.flags.contains(&"fast") => {
                read_atomically(&**tablet, Reach::Disk, |reader| in_time(reader, &command.call, check))
            }
            // Any other read may take long, and would then meet a write and begin again.
            None => in_time(&snapshot_for(&**tablet, &command.call), &command.call, check),
        }
    }

    fn conclude(mut self, found: Result<Option<Reply>, ReadError>) -> DiskReadDone<T> {
        let is_kept = self.grant.moment.is_some();
        let why = match found {
            _ if !is_kept && self.grant.was_split.load(Ordering::SeqCst) => NotDone::Busy,
            Err(ReadError::Long) if self.grant.length == Length::Unknown => {
                (self.grant.moment, self.grant.length) = (None, Length::Long);
                return DiskReadDone::Long(Box::new(self));
            }
            Err(ReadError::Cold | ReadError::Long | ReadError::Tombstones(_)) => self.command.room.why_stopped(),
            Err(ReadError::Absent) => NotDone::Loading,
            Err(ReadError::Frozen(_)) if self.grant.moment.as_ref().is_some_and(|kept| !kept.may_await_bucket()) => NotDone::Frozen,
            Err(ReadError::Frozen(wanted)) => return DiskReadDone::Frozen(Box::new(self), wanted),
            // Its turn in the queue is over, and writes of its pipeline may have passed it.
            Err(ReadError::Held(_)) if is_kept => NotDone::Held,
            Err(ReadError::OtherSlots) if is_kept => NotDone::OtherSlots,
            Ok(None) | Err(ReadError::Held(_) | ReadError::OtherSlots) => {
                return DiskReadDone::Returned(DiskReadReturn::Queue(Command { is_beside_queue: false, ..self.command }));
            }
            Ok(Some(reply)) => {
                self.command.room.take(&reply);
                return DiskReadDone::Answered { token: self.command.token, reply };
            }
            Err(error @ (ReadError::Storage(_) | ReadError::Corrupt { .. })) => {
                let (command, generation, reason) = (self.command, self.grant.generation, error.to_string());
                return DiskReadDone::Returned(DiskReadReturn::Failed { command, generation, reason });
            }
        };
        DiskReadDone::Refused { token: self.command.token, why }
    }

    /// Nobody has room for it. A write goes back to the host, whose queue waits for it; whoever waits for anything else is told.
    pub fn refuse(self) -> Result<DiskReadReturn<T>, T> {
        let DiskRead { grant: Grant { hlc, moment, .. }, deadline_ms, command, .. } = self;
        let is_aside = moment.is_some() && command.call.spec.is_write();
        if is_aside { Ok(unevaluated(command, hlc, deadline_ms)) } else { Err(command.token) }
    }

    /// The same read, with a value that was fetched from the bucket.
    pub fn with_frame(mut self, stub: Stub, frame: Arc<Frame>) -> DiskRead<T> {
        self.frames.push((stub, frame));
        self
    }

    /// Forgets what was fetched for it, whose memory is then free.
    pub fn drop_frames(&mut self) {
        self.frames.clear();
    }

    /// Whose tablet it reads.
    pub fn shard(&self) -> ShardId {
        self.command.shard
    }

    /// Whether it has found many records in memory, and so needs a processor more than the disk.
    pub fn is_scan(&self) -> bool {
        self.grant.length == Length::Unknown
    }

    /// Whether it takes a processor for long.
    pub fn is_long(&self) -> bool {
        self.grant.length == Length::Long
    }

    /// Who waits, while it goes on.
    pub fn token(&mut self) -> &mut T {
        &mut self.command.token
    }

    /// Who waits.
    pub fn into_token(self) -> T {
        self.command.token
    }

    /// Until when, in monotonic milliseconds.
    pub(super) fn deadline_ms(&self) -> u64 {
        self.deadline_ms
    }
}

/// A write that was to be evaluated aside, and was not.
fn unevaluated<T>(command: Command<T>, hlc: Hlc, deadline_ms: u64) -> DiskReadReturn<T> {
    let evaluated = Evaluated { shard: command.shard, hlc, deadline_ms, command, found: Err(ReadError::Cold) };
    DiskReadReturn::Evaluated(Box::new(evaluated))
}

/// Reads until a deadline, and then says [`ReadError::Cold`]: whoever asked has given up, and may have asked again.
struct InTime<'a, C> {
    reader: &'a dyn Read,
    clock: C,
    deadline_ms: u64,
    /// Records until the clock is looked at.
    left: Cell<u32>,
}

impl<C: Fn() -> u64> InTime<'_, C> {
    fn is_over(&self) -> bool {
        /// A clock costs more than a record.
        const RECORDS_PER_LOOK: u32 = 1_000;
        if let Some(left) = self.left.get().checked_sub(1) {
            self.left.set(left);
            return false;
        }
        self.left.set(RECORDS_PER_LOOK);
        (self.clock)() >= self.deadline_ms
    }

    fn while_in_time(
        &self,
        visit: &mut Visitor<'_>,
        scan: impl FnOnce(&mut Visitor<'_>) -> Result<(), ReadError>,
    ) -> Result<(), ReadError> {
        let mut is_over = false;
        scan(&mut |key, value| {
            is_over = self.is_over();
            if is_over { ControlFlow::Break(()) } else { visit(key, value) }
        })?;
        if is_over { Err(ReadError::Cold) } else { Ok(()) }
    }
}

impl<C: Fn() -> u64> Read for InTime<'_, C> {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        if self.is_over() { Err(ReadError::Cold) } else { self.reader.get(family, key) }
    }

    fn scan(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.while_in_time(visit, |visit| self.reader.scan(family, from, to, visit))
    }

    fn scan_back(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.while_in_time(visit, |visit| self.reader.scan_back(family, from, to, visit))
    }
}

/// Reads a moment, by the thread that keeps it, and waits for that.
fn read_moment<R: Send + 'static>(
    kept: &KeptMoment,
    call: Arc<Call>,
    read: impl FnOnce(&dyn Read, &Call) -> Result<R, ReadError> + Send + 'static,
) -> Result<R, ReadError> {
    let (told, tells) = sync_channel(1);
    kept.moment.read(Box::new(move |tablet| {
        // Whoever asked waits for just this.
        let _ = told.send(read(&ViewReader(Box::new(tablet)), &call));
    }));
    tells.recv().unwrap_or_else(|_| Err(ReadError::Storage("the thread that reads it ended".to_owned())))
}

/// Evaluates a command that only reads; none where its key is expired by the clock, and not yet in the log.
pub(crate) fn evaluate_read(
    meter: Meter<'_>,
    call: &Call,
    (hlc, mut facts): (Hlc, Facts),
    uses: Option<&Arc<Uses>>,
    holds: HoldCheck<'_>,
) -> Result<Option<Reply>, ReadError> {
    let mut empty = Overlay::default();
    Uses::tell(uses, hlc, &mut facts);
    let view = meter.view(&mut empty, hlc, facts);
    let mut view = match holds {
        HoldCheck::None => view,
        HoldCheck::Stripes(is_clear) => view.with_clear_check(is_clear),
        HoldCheck::Copy(holds) => view.with_holds(holds),
    };
    let reply = match meter.evaluate(call, &mut view) {
        Ok(reply) => reply,
        Err(Failure::Reply(error)) => Reply::Error(error),
        Err(Failure::Read(error)) => return Err(error),
    };
    let Evaluation { needs_tick, used, lookups, .. } = view.finish();
    facts.node.filter(|_| !needs_tick).into_iter().for_each(|(node, _)| node.count_lookups(lookups));
    uses.into_iter().for_each(|uses| uses.note(used.clone()));
    Ok((!needs_tick).then_some(reply))
}

impl<T> LoopContext<'_, T> {
    /// Whether a queued read that takes long may leave the queue: each keeps a thread, and what the disk would reclaim.
    pub(crate) fn may_keep_moment(&self) -> bool {
        Arc::strong_count(&self.node.common.moments) <= limits::MOMENTS_MAX
    }
}

impl<T> Replica<T> {
    /// Answers a read that was granted, if memory suffices and it is over soon.
    pub(super) fn read_beside(
        &mut self,
        cx: &mut LoopContext<'_, T>,
        (tablet, in_memory): (&Arc<dyn Tablet>, &ViewReader<'_>),
        now_ms: u64,
        queued: Queued<T>,
    ) {
        if let Some(why) = queued.command.room.shortage() {
            return cx.env.refuse(queued.command.token, why);
        }
        let hlc = self.applied.hlc.max(Hlc::from_millis(now_ms));
        let is_unknown =
            self.is_unknown_to_archive(cx.node) || !cx.archive.may_confirm() || cx.archive.may_have_hole(self.shard, self.group.term());
        let log_archived =
            LogArchived { applied: self.applied.index, archived: if is_unknown { 0 } else { self.archive.archived().index } };
        let random = cx.env.rng.u64(..);
        let facts = cx.facts(self, random);
        let log_archived = cx.env.settings.archive().is_some().then_some(log_archived);
        let facts =
            Facts { log_archived, script_steps_max: limits::SCRIPT_STEPS_AT_ONCE, script_clock: cx.env.settings.script_clock, ..facts };
        let budget = ReadBudget::new(in_memory, cx.env.settings.records_at_once);
        let meter = Meter::new(&budget, &queued.command.room, Metering::Read).counting(self.load.as_deref(), Thread::ShardLoop);
        let stripes = self.writes.holds.stripes().clone();
        let found = evaluate_read(meter, &queued.command.call, (hlc, facts), self.uses.as_ref(), HoldCheck::Stripes(&stripes.begin_read()));
        match found {
            Ok(Some(reply)) => {
                queued.command.room.take(&reply);
                cx.env.done(queued.command.token, Outcome::Reply(reply));
            }
            // In the queue its expiry becomes part of the log before anybody hears of it, and it can wait for a held key.
            Ok(None) | Err(ReadError::Held(_) | ReadError::OtherSlots) => self.writes.push(queued),
            Err(ReadError::Cold) if queued.command.room.is_spent() => {
                cx.env.refuse(queued.command.token, queued.command.room.why_stopped())
            }
            Err(error @ (ReadError::Cold | ReadError::Long | ReadError::Frozen(_) | ReadError::Absent)) => {
                let (tablet, length) = (tablet.clone(), Length::after(&error, budget.lacked_records()));
                let facts = Facts { script_steps_max: u64::MAX, ..facts };
                let uses = self.uses.clone();
                let grant = Grant {
                    tablet,
                    generation: self.generation,
                    hlc,
                    facts,
                    length,
                    moment: None,
                    uses,
                    load: self.load.clone(),
                    was_split: self.reads.was_split(),
                    stripes: Some(stripes.clone()),
                };
                let read = DiskRead { grant, deadline_ms: queued.deadline_ms, command: queued.command, frames: Vec::new() };
                cx.env.effects.push(Effect::Read(Box::new(read)));
            }
            Err(error) => damage::on_failed_read(self, cx, queued.command, &error.to_string()),
        }
    }

    /// A queued read takes long, and the tablet holds just what it must see. It is read by others from this moment, once a barrier has shown that the
    /// moment was no later leader's.
    pub(crate) fn read_this_moment(&mut self, cx: &mut LoopContext<'_, T>, queued: Queued<T>, facts: Facts) {
        let Some(tablet) = self.tablet.clone() else { return cx.env.refuse(queued.command.token, NotDone::Stopped) };
        let Ok(moment) = tablet.clone().moment(Access::Random) else { return cx.env.refuse(queued.command.token, NotDone::Busy) };
        let moment = Some(KeptMoment::new(moment, &cx.node.common, self.writes.holds.table()));
        let uses = self.uses.clone();
        // The moment's own thread reads, and cannot begin again. What has keys is bounded by their size, and does not wait behind walks over all keys.
        let length = if matches!(queued.command.call.spec.run, Run::Keyed { .. }) { Length::Short } else { Length::Long };
        let grant = Grant {
            tablet,
            generation: self.generation,
            hlc: facts.applied,
            facts,
            length,
            moment,
            uses,
            load: self.load.clone(),
            was_split: self.reads.was_split(),
            stripes: None,
        };
        self.reads.readings.push(Reading::Kept(Box::new(DiskRead::of_moment(grant, queued))));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records without an end.
    struct Endless;

    impl Read for Endless {
        fn get(&self, _: Family, _: &[u8]) -> Result<Option<Bytes>, ReadError> {
            Ok(None)
        }

        fn scan(&self, _: Family, from: &[u8], _: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
            while visit(from, b"value").is_continue() {}
            Ok(())
        }

        fn scan_back(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
            self.scan(family, from, to, visit)
        }
    }

    #[test]
    fn a_read_that_nobody_waits_for_ends() {
        let now_ms = Cell::new(0);
        let clock = || now_ms.replace(now_ms.get() + 1);
        let reader = InTime { reader: &Endless, clock, deadline_ms: 5, left: Cell::new(0) };
        let mut visited = 0;
        let scanned = reader.scan(Family::Meta, b"a", b"b", &mut |_, _| {
            visited += 1;
            ControlFlow::Continue(())
        });
        assert!(matches!(scanned, Err(ReadError::Cold)));
        assert!((4_000..=6_000).contains(&visited), "the clock is looked at now and then: {visited}");
    }
}
