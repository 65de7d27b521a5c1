//! Commands that wait for their keys, such as BLPOP: kept by the leader until one of these keys is written, in the order in which they came.
//!
//! A command that finds nothing is put aside. Once an effect writes one of its keys it is evaluated again, right behind the command that wrote, before all others that are queued. If
//! there is still nothing for it, it keeps its place. So what is pushed goes to whoever waits longest, in the entry of the push, and a leader that steps down has given away nothing
//! that is not in the log.
//!
//! A write wakes the first of those that wait for a key, and no other: many may wait for one list. What that one takes is a write, which wakes the next; where it takes nothing, or only
//! reads, it passes the word on.
//!
//! LOCK waits for the record of its lock in the same way. The end of a lease writes nothing, so an *alarm* wakes the first waiter then, before any newcomer is evaluated.

use super::queue::{Queued, size};
use crate::{
    host::{
        NotDone, Outcome,
        shard::{context::LoopContext, replica::Replica},
    },
    limits,
};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use strata_base::planted::{Mistake, planted};
use strata_kv::{
    Effect, Family, Reply,
    record::{self, Keyspace, SideKind},
};

/// The order in which clients began to wait: by what their nodes say, so that a command that is asked again keeps its place; then by arrival here.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WaitingPlace {
    since_ms: u64,
    arrival: u64,
}

struct WaitingCommand<T> {
    queued: Queued<T>,
    meta_keys: Vec<Bytes>,
    until_ms: u64,
}

/// The commands of a shard that wait.
pub(crate) struct Waiting<T> {
    arrivals: u64,
    commands: BTreeMap<WaitingPlace, WaitingCommand<T>>,
    by_key: BTreeMap<Bytes, BTreeSet<WaitingPlace>>,
    /// The last millisecond of each lease that ends while somebody may wait for it, with the key of its lock.
    alarms: BTreeSet<(u64, Bytes)>,
}

impl<T> Default for Waiting<T> {
    fn default() -> Waiting<T> {
        Waiting { arrivals: 0, commands: BTreeMap::new(), by_key: BTreeMap::new(), alarms: BTreeSet::new() }
    }
}

impl<T> Waiting<T> {
    fn put(&mut self, mut queued: Queued<T>, meta_keys: Vec<Bytes>, until_ms: u64) {
        self.arrivals += 1;
        let new_place = WaitingPlace { since_ms: queued.command.call.waits_since_ms, arrival: self.arrivals };
        let place = *queued.waiting_place.get_or_insert(new_place);

        for key in &meta_keys {
            self.by_key.entry(key.clone()).or_default().insert(place);
        }
        self.commands.insert(place, WaitingCommand { queued, meta_keys, until_ms });
    }

    fn take(&mut self, place: WaitingPlace) -> Option<Queued<T>> {
        let WaitingCommand { queued, meta_keys, .. } = self.commands.remove(&place)?;
        for key in meta_keys {
            if let Some(places) = self.by_key.get_mut(&key) {
                places.remove(&place);
                if places.is_empty() {
                    self.by_key.remove(&key);
                }
            }
        }
        Some(queued)
    }

    /// The first of those that wait for a key, from a place on.
    fn wake(&mut self, key: &Bytes, from: WaitingPlace) -> Option<Queued<T>> {
        let place = *self.by_key.get(key)?.range(from..).next()?;
        let queued = self.take(place)?;
        Some(Queued { woken_by: Some(key.clone()), ..queued })
    }

    /// Those whose time is over.
    fn overdue(&mut self, now_ms: u64) -> Vec<Queued<T>> {
        let places: Vec<WaitingPlace> =
            self.commands.iter().filter(|(_, command)| command.until_ms <= now_ms).map(|(place, _)| *place).collect();
        places.into_iter().filter_map(|place| self.take(place)).collect()
    }

    /// All of them.
    pub(super) fn take_all(&mut self) -> Vec<Queued<T>> {
        self.by_key.clear();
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
        let mut keys: Vec<Bytes> = call.key_positions().map(|position| keyspace.meta_key(&call.arguments[position])).collect();
        if let (Some(end_ms), [key]) = (locked_until_ms, &mut keys[..]) {
            *key = record::lock_key(key);
            // Before a later end, every waiter has been asked again.
            if end_ms <= self.writes.hlc.next(cx.env.now_ms).millis() + 2 * limits::WAITING_MILLIS_MAX
                && !planted(Mistake::LeaseEndUnnoticed)
            {
                self.writes.waiting.alarms.insert((end_ms, key.clone()));
            }
        }
        self.writes.waiting.put(Queued { waiting_until_ms: Some(until_ms), woken_by: None, misses: 0, ..queued }, keys, until_ms);
    }

    /// Puts the first ones that wait for what these effects write in front of the queue.
    pub(super) fn wake(&mut self, effects: &[Effect]) {
        if self.writes.waiting.by_key.is_empty() {
            return;
        }
        for effect in effects {
            match effect {
                Effect::Put { family: Family::Meta, key, .. } => self.wake_next(key, WaitingPlace::default()),
                Effect::Delete { family: Family::Meta, key } if SideKind::of(key).is_some() => self.wake_next(key, WaitingPlace::default()),
                _ => {}
            }
        }
    }

    /// Wakes the first waiter of each lock whose lease has ended.
    pub(super) fn ring_alarms(&mut self, now_ms: u64) {
        while self.writes.waiting.alarms.first().is_some_and(|(end_ms, _)| *end_ms < self.writes.hlc.next(now_ms).millis())
            && let Some((_, key)) = self.writes.waiting.alarms.pop_first()
        {
            self.wake_next(&key, WaitingPlace::default());
        }
    }

    /// A command that was woken took nothing: it is the turn of the next one.
    pub(super) fn pass_on(&mut self, woken: Option<(Bytes, WaitingPlace)>) {
        if let Some((key, place)) = woken {
            self.wake_next(&key, WaitingPlace { arrival: place.arrival + 1, ..place });
        }
    }

    fn wake_next(&mut self, key: &Bytes, from: WaitingPlace) {
        if let Some(queued) = self.writes.waiting.wake(key, from) {
            self.writes.queue_bytes += size(&queued);
            // In front of the queue are those that were woken, in the order in which they began to wait.
            let is_before = |other: &Queued<T>| other.woken_by.is_some() && other.waiting_place < queued.waiting_place;
            let place = self.writes.queue.iter().take_while(|other| is_before(other)).count();
            self.writes.queue.insert(place, queued);
        }
    }

    /// Answers those whose time is over: there was nothing.
    pub(super) fn end_waiting(&mut self, cx: &mut LoopContext<'_, T>) {
        self.ring_alarms(cx.env.now_ms);
        for queued in self.writes.waiting.overdue(cx.env.now.monotonic_ms) {
            cx.env.done(queued.command.token, Outcome::Reply(Reply::NullArray));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::{Command, ReplyRoom};
    use strata_base::ShardId;
    use strata_kv::{
        command::{Call, parse},
        record::meta_key,
    };

    #[test]
    fn a_command_that_is_asked_again_keeps_its_place() {
        let mut waiting = Waiting::default();
        for (token, waits_since_ms) in [("second", 2_000), ("third", 2_000), ("first, asked again", 1_000)] {
            let call = Call { waits_since_ms, ..parse(["BLPOP", "jobs", "2"].map(Bytes::from).to_vec()).expect("well formed") };
            let command = Command {
                shard: ShardId(1),
                call: call.into(),
                is_beside_queue: false,
                grant: None,
                room: ReplyRoom::default(),
                token,
                slots: None,
                tag: None,
            };
            waiting.put(Queued::new(command, 0, 0), vec![meta_key(b"jobs")], 0);
        }
        let woken = std::iter::from_fn(|| waiting.wake(&meta_key(b"jobs"), WaitingPlace::default()));
        assert_eq!(woken.map(|queued| queued.command.token).collect::<Vec<_>>(), ["first, asked again", "second", "third"]);
    }
}
