//! Commands that wait for their keys, such as BLPOP: kept by the leader until one of these keys is written, in the order in which they came.
//!
//! A command that finds nothing is put aside. Once an effect writes one of its keys it is evaluated again, right behind the command that wrote, before all others that are queued. If
//! there is still nothing for it, it keeps its place. So what is pushed goes to whoever waits longest, in the entry of the push, and a leader that steps down has given away nothing
//! that is not in the log.
//!
//! A write wakes the first command in each of its key's [`lines`]. A command that leaves its line wakes the next one, and one that finds nothing wakes
//! nobody. So the cost of a write depends on how many commands it serves, and not on how many wait.
//!
//! LOCK waits for the record of its lock in the same way. The end of a lease writes nothing, so an *alarm* wakes the first waiter then, before any newcomer is evaluated.

pub(super) mod lines;

use super::queue::{Queued, size};
use crate::{
    host::{
        NotDone, Outcome,
        shard::{context::LoopContext, replica::Replica},
    },
    limits,
};
use bytes::Bytes;
use lines::{Position, Want};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Bound, RangeBounds},
};
use strata_base::planted::{Mistake, planted};
use strata_kv::{Effect, Family, Reply, command::Call, format::record::Keyspace};

/// How long a line waits for a woken command that will come back, in milliseconds.
const ABSENCE_MILLIS_MAX: u64 = 200;

/// The order in which clients began to wait: by what their nodes say, so that a command that is asked again keeps its place; then by arrival here.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WaitingPlace {
    since_ms: u64,
    arrival: u64,
}

struct WaitingCommand<T> {
    queued: Queued<T>,
    positions: Vec<Position>,
    until_ms: u64,
}

/// The commands of a shard that wait.
pub(crate) struct Waiting<T> {
    arrivals: u64,
    commands: BTreeMap<WaitingPlace, WaitingCommand<T>>,
    lines: BTreeSet<Position>,
    /// The last millisecond of each lease that ends while somebody may wait for it, with the key of its lock.
    alarms: BTreeSet<(u64, Bytes)>,
    /// Woken commands that have left to reserve memory or to pop, each with the monotonic time at which its line goes on without it.
    absent: BTreeMap<WaitingPlace, (u64, Position)>,
}

impl<T> Default for Waiting<T> {
    fn default() -> Waiting<T> {
        Waiting { arrivals: 0, commands: BTreeMap::new(), lines: BTreeSet::new(), alarms: BTreeSet::new(), absent: BTreeMap::new() }
    }
}

impl<T> Waiting<T> {
    /// The place of a command that begins to wait, or goes on waiting.
    fn place_of(&mut self, queued: &Queued<T>) -> WaitingPlace {
        self.arrivals += 1;
        queued.waiting_place.unwrap_or(WaitingPlace { since_ms: queued.command.call.waits_since_ms, arrival: self.arrivals })
    }

    fn put(&mut self, place: WaitingPlace, command: WaitingCommand<T>) {
        self.lines.extend(command.positions.iter().cloned());
        self.commands.insert(place, command);
    }

    fn take(&mut self, place: WaitingPlace) -> Option<Queued<T>> {
        let WaitingCommand { queued, positions, .. } = self.commands.remove(&place)?;
        for position in &positions {
            self.lines.remove(position);
        }
        Some(queued)
    }

    /// The next position that is taken, in any line.
    fn behind(&self, position: &Position) -> Option<&Position> {
        self.lines.range::<Position, _>((Bound::Excluded(position), Bound::Unbounded)).next()
    }

    /// Takes the commands whose time is over, or that their clients have withdrawn.
    fn overdue(&mut self, now_ms: u64) -> Vec<Queued<T>> {
        let is_over =
            |waiting: &WaitingCommand<T>| waiting.until_ms <= now_ms || waiting.queued.command.room.refusal() == Some(NotDone::Frozen);
        let places: Vec<WaitingPlace> = self.commands.iter().filter(|(_, command)| is_over(command)).map(|(place, _)| *place).collect();
        places.into_iter().filter_map(|place| self.take(place)).collect()
    }

    /// All of them.
    pub(super) fn take_all(&mut self) -> Vec<Queued<T>> {
        self.lines.clear();
        self.absent.clear();
        std::mem::take(&mut self.commands).into_values().map(|command| command.queued).collect()
    }
}

impl<T> Replica<T> {
    /// There is nothing for a command: it waits for its keys, or for a lock with this end, as long as it says.
    pub(super) fn let_wait(&mut self, cx: &mut LoopContext<'_, T>, queued: Queued<T>, locked_until_ms: Option<u64>) {
        if self.writes.waiting.commands.len() >= limits::WAITING_COMMANDS_MAX {
            return cx.env.refuse(queued.command.token, NotDone::Busy);
        }
        // One that was woken in vain waits for the rest of its time.
        let until_ms = queued.waiting_until_ms.unwrap_or_else(|| {
            let patience = queued.command.call.patience().unwrap_or_default().as_millis();
            let until_ms = cx.env.now.monotonic_ms + u64::try_from(patience).unwrap_or(u64::MAX).clamp(1, limits::WAITING_MILLIS_MAX);
            // It may have waited long for its turn, and there must be time left for what it takes.
            until_ms.min(queued.deadline_ms.saturating_sub(limits::WAITING_MILLIS_MAX / 2))
        });
        let call = &queued.command.call;
        let keyspace = Keyspace { database: call.keyspace.database, ..Keyspace::of(self.slots()) };
        let place = self.writes.waiting.place_of(&queued);
        let positions = Position::all_of(call, keyspace, place);
        // Before a later end, every waiter has been asked again.
        if let (Some(end_ms), [lock]) = (locked_until_ms, &positions[..])
            && end_ms <= self.writes.hlc.next(cx.env.now_ms).millis() + 2 * limits::WAITING_MILLIS_MAX
            && !planted(Mistake::LeaseEndUnnoticed)
        {
            self.writes.waiting.alarms.insert((end_ms, lock.key.clone()));
        }
        let queued = Queued {
            waiting_place: Some(place),
            waiting_until_ms: Some(until_ms),
            woken_by: None,
            misses: 0,
            parked_place: None,
            ..queued
        };
        self.writes.waiting.put(place, WaitingCommand { queued, positions, until_ms });
    }

    /// Wakes the commands that the effects of a call may serve. `woken` is the position that the call has left, if it has waited.
    pub(super) fn wake(&mut self, call: &Call, effects: &[Effect], mut woken: Option<Position>) {
        if self.writes.waiting.lines.is_empty() {
            return;
        }
        // These write the record of a stream and add no entry. Each group would wake all the others.
        if matches!(call.spec.name, "xreadgroup" | "xack" | "xclaim" | "xautoclaim" | "xdel" | "xtrim") {
            // A consumer that was absent is known by the time since which it waits.
            let place = |arrival| WaitingPlace { since_ms: call.waits_since_ms, arrival };
            self.end_absences(place(0)..=place(u64::MAX), u64::MAX);
            return self.pass_on(woken);
        }
        // As in Redis, a consumer gets an error when its stream is deleted, and other commands go on waiting.
        let is_group = |want: &Want| matches!(want, Want::GroupEntry(_));
        for effect in effects {
            match effect {
                Effect::Put { family: Family::Meta, key, .. } => {
                    woken.take_if(|position| position.key == *key);
                    self.wake_lines(key, |other| other == key, |_| true);
                }
                Effect::Delete { family: Family::Meta, key } => {
                    self.wake_lines(key, |other| other == key, |want| is_group(want) || *want == Want::Lock);
                }
                Effect::DeleteRange { family: Family::Meta, from, to } => self.wake_lines(from, |key| key < to, is_group),
                _ => {}
            }
        }
        self.pass_on(woken);
    }

    /// Wakes the first waiter of each lock whose lease has ended.
    pub(super) fn ring_alarms(&mut self, now_ms: u64) {
        while self.writes.waiting.alarms.first().is_some_and(|(end_ms, _)| *end_ms < self.writes.hlc.next(now_ms).millis())
            && let Some((_, key)) = self.writes.waiting.alarms.pop_first()
        {
            self.wake_lines(&key, |other| *other == key, |_| true);
        }
    }

    /// Wakes the command that is next in line behind a woken one.
    pub(super) fn pass_on(&mut self, woken: Option<Position>) {
        if let Some(woken) = woken
            && let Some(next) = self.writes.waiting.behind(&woken).filter(|next| next.key == woken.key && next.want == woken.want).cloned()
        {
            self.wake_at(next);
        }
    }

    /// A woken command has taken nothing, and its client comes back for the element. The line goes on with that write, or soon without it.
    pub(super) fn keep_turn(&mut self, cx: &LoopContext<'_, T>, woken: Option<Position>) {
        let until_ms = cx.env.now.monotonic_ms + ABSENCE_MILLIS_MAX;
        self.writes.waiting.absent.extend(woken.map(|position| (position.place, (until_ms, position))));
    }

    /// Refuses a command that its node will repeat. If it was woken, the rest of its line must not miss the write.
    pub(super) fn refuse_for_now(&mut self, cx: &mut LoopContext<'_, T>, queued: Queued<T>, why: NotDone) {
        match (queued.woken(), why) {
            // It comes back for its element. If the next waiters were woken now, each would reserve as much in vain.
            (Some(position), NotDone::Memory { .. }) if queued.command.call.spec.is_write() => {
                self.keep_turn(cx, Some(position));
            }
            (woken, NotDone::Memory { .. } | NotDone::Busy) => self.pass_on(woken),
            // Its time is over, and so is the turn of those behind it.
            _ => {}
        }
        cx.env.refuse(queued.command.token, why);
    }

    /// Lets the lines of absent commands go on, if they are due by this time. Returns whether there was one.
    fn end_absences(&mut self, places: impl RangeBounds<WaitingPlace>, now_ms: u64) -> bool {
        let ended: Vec<_> = self.writes.waiting.absent.extract_if(places, |_, (due_ms, _)| *due_ms <= now_ms).collect();
        let is_any = !ended.is_empty();
        ended.into_iter().for_each(|(_, (_, position))| self.pass_on(Some(position)));
        is_any
    }

    /// Wakes the first command of each affected line, in a range of keys that begins with `from`.
    fn wake_lines(&mut self, from: &Bytes, is_in_range: impl Fn(&Bytes) -> bool, is_affected: impl Fn(&Want) -> bool) {
        let mut passed = Position::before(from);
        while let Some(first) = self.writes.waiting.behind(&passed).filter(|first| is_in_range(&first.key)).cloned() {
            passed = first.end_of_line();
            if is_affected(&first.want) {
                self.wake_at(first);
            }
        }
    }

    fn wake_at(&mut self, position: Position) {
        let Some(queued) = self.writes.waiting.take(position.place) else { return };
        self.writes.queue_bytes += size(&queued);
        // In front of the queue are those that were woken, in the order in which they began to wait.
        let index = self.writes.queue.partition_point(|other| other.woken_by.is_some() && other.waiting_place < queued.waiting_place);
        self.writes.queue.insert(index, Queued { woken_by: Some(Box::new(position)), ..queued });
    }

    /// Answers those whose time is over: there was nothing.
    pub(super) fn end_waiting(&mut self, cx: &mut LoopContext<'_, T>) {
        self.ring_alarms(cx.env.now_ms);
        if self.end_absences(.., cx.env.now.monotonic_ms) {
            cx.touch(self.shard);
        }
        for queued in self.writes.waiting.overdue(cx.env.now.monotonic_ms) {
            cx.env.done(queued.command.token, Outcome::Reply(Reply::NullArray));
        }
    }
}

#[cfg(test)]
mod tests;
