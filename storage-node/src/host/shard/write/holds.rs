//! The leader's side of [transactions across shards](strata_kv::connection::cross_shard): it keeps the holds of its shard.
//!
//! ```text
//! elected ─► load the intents ─► evaluate commands and steps ─► a held key: park the command ─► released: wake it
//!                                     │ by the tick: open holds lapse, and old rows go to a recovery
//! ```
//!
//! A split or a change of the stream's role first [drains](drain) the shard: it refuses new transactions until the others have ended.

pub(super) mod parking;

use super::{maintenance::Maintenance, prefetch::Purpose, role};
use crate::{
    host::{
        Effect, NotDone,
        shard::{context::LoopContext, lifecycle::damage, read::stripes::Stripes, replica::Replica},
    },
    limits,
};
use parking::Parked;
use std::sync::Arc;
use strata_archive::limits::CLOCK_ERROR_MS;
use strata_base::{
    Hlc,
    planted::{Mistake, planted},
};
use strata_kv::{
    ReadError,
    command::{Call, Run},
    connection::cross_shard,
    view::holds::{HeldKeys, HoldChange, Holds},
};

/// What a leader keeps for transactions across shards, in one term.
pub(crate) struct HoldState<T> {
    /// As far as the overlay. Threads that evaluate commands get a copy.
    table: Arc<Holds>,
    /// Until then nothing is evaluated, and all stripes are closed.
    is_loaded: bool,
    stripes: Arc<Stripes>,
    parked: Parked<T>,
    /// The first and the last tick in which something has waited for a shard without holds.
    drain: Option<(u64, u64)>,
    /// A request was refused, since this HLC is too far ahead.
    wanted_hlc: Option<Hlc>,
}

impl<T> Default for HoldState<T> {
    fn default() -> HoldState<T> {
        let (table, stripes, parked) = Default::default();
        HoldState { table, is_loaded: false, stripes, parked, drain: None, wanted_hlc: None }
    }
}

impl<T> HoldState<T> {
    pub(crate) fn table(&self) -> &Arc<Holds> {
        &self.table
    }

    pub(crate) fn stripes(&self) -> &Arc<Stripes> {
        &self.stripes
    }

    pub(super) fn is_loaded(&self) -> bool {
        self.is_loaded
    }

    /// The table is ahead of the log. Its open holds are lost, and the rest is loaded again once the overlay is empty.
    pub(super) fn unload(&mut self) {
        self.stripes.close();
        self.is_loaded = false;
    }

    /// Whether new transactions are refused. One that cannot end must not keep all others out, so a drain pauses half of the time.
    fn is_draining(&self, tick: u64) -> bool {
        self.drain.is_some_and(|(first, last)| tick <= last + 1 && ((tick - first) / limits::DRAIN_TICKS).is_multiple_of(2))
    }

    fn release(&mut self, held: &HeldKeys, index: u64) {
        self.stripes.release(held, index);
        self.parked.note_released(&held.keys);
    }
}

/// In each turn of a replica: a leader that does not know its holds reads them, whatever level and setting it has heard of.
pub(in crate::host::shard) fn load<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    let writes = &replica.writes;
    if writes.holds.is_loaded || !replica.is_serving() || writes.must_drain || writes.prefetches.is_running(Purpose::Holds) {
        return;
    }
    let Some(tablet) = replica.tablet.clone().filter(|_| writes.unreadable_tick != Some(cx.env.tick)) else { return };
    let loaded = Holds::load(&writes.prefetches.reader(Purpose::Holds, &*tablet));
    replica.writes.prefetches.release(Purpose::Holds);
    match loaded {
        Ok(table) => {
            let state = &mut replica.writes.holds;
            let table = if planted(Mistake::IntentsUnloaded) { Holds::default() } else { table };
            state.stripes.open(table.held_keys(), replica.applied.index);
            let before = std::mem::replace(&mut state.table, Arc::new(table));
            before.held_keys().for_each(|held| state.parked.note_released(&held.keys));
            state.is_loaded = true;
        }
        Err(ReadError::Cold) => cx.prefetch_step(replica, &Maintenance::LoadHolds),
        Err(ReadError::Absent) => {
            replica.writes.unreadable_tick = Some(cx.env.tick);
            replica.refuse_queued(cx, NotDone::Loading);
        }
        Err(error) => {
            replica.writes.unreadable_tick = Some(cx.env.tick);
            damage::note(replica, cx, error.to_string());
            replica.fail_queued(cx, &error.to_string());
        }
    }
}

/// Takes the change of a step with these effects. They go into the next entry.
pub(in crate::host::shard) fn apply<T>(replica: &mut Replica<T>, change: HoldChange, effects: &[strata_kv::Effect], now_ms: u64) {
    let state = &mut replica.writes.holds;
    let change = Arc::make_mut(&mut state.table).apply(change, now_ms);
    // In this order, so that the keys of a hold that grows are never clear.
    change.taken.iter().for_each(|held| state.stripes.hold(held));
    if let Some(held) = &change.released {
        state.release(held, if effects.is_empty() { 0 } else { replica.group.last_index() + 1 });
        replica.writes.expiry.note_release(effects);
    }
}

/// Before a call is evaluated: raises the HLC to that of a step's other shards. Keys expire by it, so a far jump is left to [`tick`].
pub(super) fn follow_hlc<T>(replica: &mut Replica<T>, call: &Call, now_ms: u64) {
    let Run::Step(kind) = call.spec.run else { return };
    let after = cross_shard::after_of(call);
    if kind.is_decided() || after.millis() <= replica.writes.hlc.millis().max(now_ms) + CLOCK_ERROR_MS {
        replica.writes.raise_hlc(after);
    } else {
        replica.writes.holds.wanted_hlc = replica.writes.holds.wanted_hlc.max(Some(after));
    }
}

/// Whether the shard has no holds. Until then, whoever asks at each tick has new transactions refused.
pub(in crate::host::shard) fn drain<T>(replica: &mut Replica<T>, tick: u64) -> bool {
    let state = &mut replica.writes.holds;
    let first = state.drain.filter(|(_, last)| tick <= last + 1).map_or(tick, |(first, _)| first);
    state.drain = Some((first, tick));
    state.is_loaded && state.table.is_empty()
}

/// At each tick. Nothing lapses while a step may be evaluated on another thread.
pub(in crate::host::shard) fn tick<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    parking::refuse_overdue(replica, cx);
    if !replica.may_step(cx) {
        return;
    }
    if let Some(goal) = replica.writes.holds.wanted_hlc.take() {
        role::catch_up(replica, cx, goal);
    }
    let (now_ms, slots, state) = (cx.env.now.monotonic_ms, replica.slots(), &mut replica.writes.holds);
    if state.table.has_overdue(now_ms) {
        let table = Arc::make_mut(&mut state.table);
        let (lapsed, orphans) = (table.lapse(now_ms), table.orphans(now_ms));
        for held in lapsed {
            state.release(&held, 0);
            replica.writes.expiry.note_release(&[]);
        }
        let table = cx.node.table_of(replica.shard);
        cx.env.effects.extend(orphans.into_iter().map(|orphan| Effect::Recover(Box::new(Recovery { table, slots, orphan }))));
    }
}

/// A transaction whose coordinator may have died. The leader's node [finishes](cross_shard::Coordinator::recover) it.
#[derive(Clone, Debug)]
pub struct Recovery {
    /// Its table.
    pub table: strata_base::TableId,
    /// Those of the shard that has the row.
    pub slots: strata_base::SlotRange,
    /// The row.
    pub orphan: strata_kv::view::holds::Orphan,
}

impl<T> HoldState<T> {
    /// Bounds the size of all holds.
    pub(super) fn set_memory_share(&mut self, bytes: usize) {
        Arc::get_mut(&mut self.table).into_iter().for_each(|table| table.set_memory_share(bytes));
    }

    /// The number and the size of the commands that are parked.
    pub(super) fn parked(&self) -> (usize, usize) {
        self.parked.amount()
    }
}

#[cfg(test)]
mod tests {
    use crate::host::{
        Command, Effect, Event, Moment, Outcome,
        testing::{Leader, command},
    };
    use std::sync::Arc;
    use strata_base::Hlc;
    use strata_kv::{
        Reply,
        command::Call,
        connection::{
            cross_shard::{self, Answer, Request, Step},
            session::{Port, Session},
        },
        format::intent::TransactionId,
        testing::FixedNode,
    };

    fn hold(id: u128, line: &str) -> Command<()> {
        let (plain, node) = (command(line, 0), FixedNode::default());
        let mut session = Session::new(0, Port::Plain, &node);
        command("MULTI", 0).call.answer(&mut session, &node);
        session.take(Call::clone(&plain.call)).expect("it is queued");
        let call = Arc::new(session.execute(&node).expect("nothing was refused").for_shard().expect("it has keys"));
        request(id, Step::Hold { is_shared: !call.spec.is_write(), call, waits: false, permit: None })
    }

    fn request(id: u128, step: Step) -> Command<()> {
        Command { call: Request { id: TransactionId(id), slot: 0, after: Hlc::ZERO, step }.to_call().into(), ..command("GET any", 0) }
    }

    fn read_by_hold(reply: Reply) -> Option<Vec<Reply>> {
        if let cross_shard::Outcome::Answer(Answer::Held { replies, .. }) = cross_shard::Outcome::of(reply) { Some(replies) } else { None }
    }

    #[test]
    fn a_hold_is_answered_once_what_it_has_read_is_committed() {
        let mut leader = Leader::new();
        leader.run("MSET {k}a old {k}b old");
        let now = Moment { monotonic_ms: leader.now_ms, wall_ms: leader.now_ms };
        let commands = vec![command("SET {k}a new", 0), hold(1, "GET {k}a"), hold(2, "GET {k}b")];
        let (mut at_once, mut written) = (Vec::new(), None);
        for effect in leader.host.turn(now, [Event::Commands(commands)]) {
            match effect {
                Effect::Done { outcome: Outcome::Reply(reply), .. } => at_once.extend(read_by_hold(reply)),
                Effect::WriteLog { batch, id } => {
                    leader.host.env().log.writable().write(batch).expect("memory takes it");
                    written = Some(Event::LogWritten(id));
                }
                _ => {}
            }
        }
        assert_eq!(at_once, [[Reply::bulk("old")]]);
        let later: Vec<_> = leader.take(written.expect("the SET goes to the log")).into_iter().filter_map(read_by_hold).collect();
        assert_eq!(later, [[Reply::bulk("new")]]);
    }

    #[test]
    fn a_parked_command_does_not_pass_a_waiter_that_another_has_woken() {
        let mut leader = Leader::new();
        assert_eq!(leader.run("BLPOP list 0"), []);
        assert_eq!(leader.take(Event::Commands(vec![hold(1, "SET list never")])).into_iter().filter_map(read_by_hold).count(), 1);
        assert_eq!([leader.run("RPUSH list first"), leader.run("LPOP list")], [[], []]);
        let replies = leader.take(Event::Commands(vec![request(1, Step::Abort)]));
        assert!(replies.contains(&Reply::Array(vec![Reply::bulk("list"), Reply::bulk("first")])), "{replies:?}");
    }
}
