//! Meters an evaluation: what a command gathers is taken from its room first. What it only visits costs no memory, and counts as load.

use super::{LoadCounter, ReplyRoom, Thread, WriteMemory, write_memory::WRITE_TOO_LARGE};
use crate::memory::{Account, Shortage, limits};
use bytes::Bytes;
use std::{
    cell::{Cell, OnceCell, RefCell},
    sync::Arc,
};
use strata_base::Hlc;
use strata_kv::{
    Facts, Failure, Family, Overlay, Read, ReadError, Reply, View, Visitor,
    command::Call,
    format::{cold::Frame, record::Stub},
};

/// How a command is metered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Metering {
    /// It gathers its reply, so it stops as soon as the forwarding node could not take that.
    Read,
    /// Much of what it gathers may stay on this node.
    Write,
    /// A read that later writes of its pipeline may have passed. It cannot be repeated, so it takes whatever the account has.
    LastChance,
}

/// The reader of one evaluation.
pub(crate) struct Meter<'a> {
    reader: &'a dyn Read,
    room: &'a ReplyRoom,
    metering: Metering,
    /// What it has of the room.
    claimed: Cell<usize>,
    /// The result of the evaluation once a claim has failed, even if a script or a transaction goes on.
    failure: OnceCell<Failure>,
    /// None on the loop, which evaluates one entry at a time.
    effects: Option<&'a RefCell<WriteMemory>>,
    /// None where the replica does not lead.
    load: Option<(&'a LoadCounter, Thread)>,
    /// The number of records that were read.
    records: Cell<u64>,
}

impl<'a> Meter<'a> {
    pub(crate) fn new(reader: &'a dyn Read, room: &'a ReplyRoom, metering: Metering) -> Meter<'a> {
        Meter { reader, room, metering, claimed: Cell::new(0), failure: OnceCell::new(), effects: None, load: None, records: Cell::new(0) }
    }

    /// The same meter on a leader.
    pub(crate) fn counting(mut self, load: Option<&'a LoadCounter>, thread: Thread) -> Meter<'a> {
        self.load = load.map(|load| (load, thread));
        self
    }

    /// A view of this reader.
    pub(crate) fn view<'v>(&'v self, overlay: &'v mut Overlay, hlc: Hlc, facts: Facts) -> View<'v> {
        let view = View::with_facts(self, overlay, hlc, facts);
        match self.load {
            Some((load, _)) => view.with_hot_keys(load),
            None => view,
        }
    }

    /// The same meter for an offloaded write.
    pub(crate) fn with_effects(mut self, memory: &'a RefCell<WriteMemory>) -> Meter<'a> {
        self.effects = Some(memory);
        self
    }

    /// Evaluates a call in a view of this reader. If memory is short, the call has no effect, the room is spent, and the error is
    /// [`ReadError::Cold`]. What it has claimed otherwise stays in the room, for [`ReplyRoom::take`] or the next evaluation.
    pub(crate) fn evaluate(&self, call: &Call, view: &mut View<'_>) -> Result<Reply, Failure> {
        let result = call.try_evaluate(view);
        let reply_bytes = result.as_ref().ok().map(Reply::size);
        if let Some(bytes) = reply_bytes {
            self.claim(ReplyRoom::cost(bytes), true);
        }
        let Some(failure) = self.failure.get() else {
            // An attempt that has missed a cache is repeated. A new leader has many of those, which say nothing about its shard.
            if let Some((load, thread)) = self.load.filter(|_| !matches!(result, Err(Failure::Read(_)))) {
                load.count(thread, call, view, self.records.get(), reply_bytes.unwrap_or(0));
            }
            return result;
        };
        if result.is_ok() {
            view.undo();
        }
        Err(failure.clone())
    }

    fn claim(&self, bytes: usize, is_reply: bool) {
        if let (Some(account), 1.., None) = (self.room.account(), bytes, self.failure.get())
            && let Err(failure) = self.try_claim(account, bytes, is_reply)
        {
            self.room.free(self.claimed.take());
            self.failure.get_or_init(|| failure);
        }
    }

    fn try_claim(&self, account: &Account, bytes: usize, is_reply: bool) -> Result<(), Failure> {
        if bytes > account.command_bytes_max() {
            return Err(account.result_too_large().into());
        }
        let claimed = self.claimed.get() + self.room.take_deposit();
        self.claimed.set(claimed);
        // What still grows claims ahead, so that it asks seldom.
        let wanted = if is_reply { bytes } else { (bytes + bytes / 8).min(account.command_bytes_max()) };
        let (more, others) = (wanted.saturating_sub(claimed), self.room.bytes().saturating_sub(claimed));
        let fits_batch = others == 0 || others + bytes <= account.batch_bytes_max();
        let fits_sender = others + bytes <= self.room.allowance() || (self.metering == Metering::Write && !is_reply);
        if !(fits_batch && fits_sender && (more == 0 || self.room.try_grow(more))) {
            if self.metering != Metering::LastChance || account.used_bytes() + more > account.overdrawn_bytes_max() {
                self.room.spend(wanted);
                return Err(ReadError::Cold.into());
            }
            self.room.overdraw(more);
        }
        self.claimed.set(claimed + more);
        Ok(())
    }

    /// For one lookup or scan, which counts as a record.
    fn reader(&self) -> Result<&dyn Read, ReadError> {
        self.count_record();
        if self.failure.get().is_none() { Ok(self.reader) } else { Err(ReadError::Cold) }
    }

    fn count_record(&self) {
        self.records.set(self.records.get() + 1);
    }
}

impl Drop for Meter<'_> {
    fn drop(&mut self) {
        if self.claimed.get() > 0 {
            self.room.deposit(self.claimed.get());
        }
    }
}

impl Read for Meter<'_> {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        self.reader()?.get(family, key)
    }

    fn scan(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.reader()?.scan(family, from, to, &mut |key, value| {
            self.count_record();
            visit(key, value)
        })
    }

    fn scan_back(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.reader()?.scan_back(family, from, to, &mut |key, value| {
            self.count_record();
            visit(key, value)
        })
    }

    fn frame(&self, stub: Stub) -> Option<Arc<Frame>> {
        self.reader.frame(stub)
    }

    fn may_keep(&self, bytes: usize) -> bool {
        if bytes > self.claimed.get().max(limits::UNMETERED_BYTES) {
            self.claim(bytes, false);
        }
        self.failure.get().is_none()
    }

    fn may_write(&self, bytes: usize) -> bool {
        if let (Some(memory), None) = (self.effects, self.failure.get())
            && let Err(shortage) = memory.borrow_mut().reach(bytes)
        {
            self.room.free(self.claimed.take());
            self.failure.get_or_init(|| match shortage {
                Shortage::TooLarge { .. } => WRITE_TOO_LARGE.into(),
                Shortage::Busy => {
                    // The reply needs no more room, so the router only pauses.
                    self.room.spend(1);
                    ReadError::Cold.into()
                }
            });
        }
        self.failure.get().is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        host::{NotDone, command::WritePool},
        memory::{Pool, ReplyBudget},
    };
    use futures_util::FutureExt;
    use strata_base::Hlc;
    use strata_kv::{Overlay, command};

    const MIB: usize = 1 << 20;

    struct Empty;

    impl Read for Empty {
        fn get(&self, _: Family, _: &[u8]) -> Result<Option<Bytes>, ReadError> {
            Ok(None)
        }

        fn scan(&self, _: Family, _: &[u8], _: &[u8], _: &mut Visitor<'_>) -> Result<(), ReadError> {
            Ok(())
        }

        fn scan_back(&self, _: Family, _: &[u8], _: &[u8], _: &mut Visitor<'_>) -> Result<(), ReadError> {
            Ok(())
        }
    }

    /// A string and a list of 1 MiB each, and a connection of a node with an account of 12 MiB.
    struct Shard {
        overlay: Overlay,
        now_ms: u64,
        budget: Arc<ReplyBudget>,
    }

    impl Shard {
        fn new() -> Shard {
            let budget = Arc::new(ReplyBudget::new(&Account::new(12 * MIB), Pool::Replies));
            let mut shard = Shard { overlay: Overlay::default(), now_ms: 1, budget };
            for head in ["SET string", "RPUSH list"] {
                shard.ask(&ReplyRoom::default(), &format!("{head} {}", "a".repeat(MIB))).expect("it is written");
            }
            shard
        }

        fn room(&self, allowance: Option<usize>) -> ReplyRoom {
            ReplyRoom::new(self.budget.clone(), allowance)
        }

        fn ask(&mut self, room: &ReplyRoom, line: &str) -> Result<Reply, Failure> {
            let call = command::parse(line.split(' ').map(|word| Bytes::from(word.to_owned())).collect())?;
            let meter = Meter::new(&Empty, room, if call.spec.is_write() { Metering::Write } else { Metering::Read });
            self.now_ms += 1;
            let mut view = View::new(&meter, &mut self.overlay, Hlc::from_millis(self.now_ms));
            let reply = meter.evaluate(&call, &mut view)?;
            drop(view.finish());
            drop(meter);
            room.take(&reply);
            Ok(reply)
        }
    }

    #[test]
    fn a_pop_without_memory_has_no_effect_and_succeeds_with_a_promise() {
        let mut shard = Shard::new();
        let (account, refused) = (shard.budget.account().clone(), shard.room(None));
        let mut crowd = account.reserve_in(Pool::Replies).with_bytes(12 * MIB);
        assert!(shard.ask(&refused, "LPOP list").is_err());
        let Some(NotDone::Memory { needed_bytes }) = refused.refusal() else { panic!("the rest of the pipeline must be refused") };
        assert_eq!(shard.ask(&shard.room(None), "LLEN list"), Ok(Reply::Integer(1)));
        assert_eq!(shard.ask(&shard.room(None), "BITCOUNT string"), Ok(Reply::Integer(3 * MIB as i64)), "it keeps nothing");

        crowd.resize(0);
        assert!(shard.budget.promise(needed_bytes).now_or_never().is_some());
        crowd.resize(12 * MIB);
        assert!(shard.ask(&shard.room(None), "LPOP list").is_ok_and(|reply| reply.size() > MIB));
        shard.budget.release();
        assert_eq!(account.used_bytes(), crowd.bytes());
    }

    #[test]
    fn a_reply_that_can_never_fit_is_an_error_and_the_pipeline_goes_on() {
        let mut shard = Shard::new();
        let room = shard.room(None);
        let Err(Failure::Reply(error)) = shard.ask(&room, &format!("MGET{}", " string".repeat(5))) else { panic!("5 MiB do not fit") };
        assert!(error.text().starts_with("OOM") && error.text().contains("4 MiB that the node's memory limit"), "{error}");
        assert_eq!((room.refusal(), room.bytes()), (None, 0));
    }

    #[test]
    fn a_large_write_has_no_effect_until_another_has_ended() {
        let (mut shard, pool) = (Shard::new(), WritePool::new(&Account::new(32 * MIB)));
        let members: String = (0..8_000).map(|member| format!(" {member}")).collect();
        shard.ask(&ReplyRoom::default(), &format!("SADD {{a}}set{members}")).expect("it is written");
        for line in ["COPY {a}set {a}copy", "SUNIONSTORE {a}union {a}set", "SORT {a}set STORE {a}sorted"] {
            for is_alone in [false, true] {
                let mut other = WriteMemory::new(pool.clone(), 0);
                other.reach(if is_alone { 0 } else { 8 * MIB }).expect("it is the first");
                let call = command::parse(line.split(' ').map(Bytes::from).collect()).expect("well formed");
                let (room, memory) = (shard.room(None), RefCell::new(WriteMemory::new(pool.clone(), 0)));
                let meter = Meter::new(&Empty, &room, Metering::Write).with_effects(&memory);
                shard.now_ms += 1;
                let mut view = View::new(&meter, &mut shard.overlay, Hlc::from_millis(shard.now_ms));
                let is_done = meter.evaluate(&call, &mut view).is_ok();
                assert_eq!([is_done, !view.finish().effects.is_empty(), !room.is_spent()], [is_alone; 3], "{line}");
            }
        }
    }

    #[test]
    fn a_leader_makes_no_reply_beyond_the_allowance() {
        let mut shard = Shard::new();
        for line in ["GET string", "LRANGE list 0 -1", "GETDEL string", "RPOP list"] {
            let (narrow, wide) = (shard.room(Some(MIB / 2)), shard.room(Some(2 * MIB)));
            assert!(shard.ask(&narrow, line).is_err() && narrow.is_spent(), "{line}");
            assert!(shard.ask(&wide, line).is_ok_and(|reply| reply.size() > MIB), "{line}");
        }
    }

    #[test]
    fn a_kept_reply_outlives_its_room_until_it_is_sent() {
        let mut shard = Shard::new();
        let room = shard.room(None);
        let cost = ReplyRoom::cost(shard.ask(&room, "GET string").expect("it fits").size());
        room.keep();
        drop(room);
        assert_eq!((shard.budget.account().used_bytes(), shard.budget.bytes_left()), (MIB, 4 * MIB - cost));
        shard.room(None).note_sent(cost);
        assert_eq!(shard.budget.account().used_bytes(), 0);
    }

    #[test]
    fn listings_of_keys_stop_early_without_memory() {
        let mut shard = Shard::new();
        for number in 0..100 {
            shard.ask(&ReplyRoom::default(), &format!("SET {{a}}{number:010000} v")).expect("it is written");
        }
        for line in ["SCAN 0 COUNT 1000", "KEYRANGE {a}"] {
            let room = shard.room(Some(MIB / 8));
            assert!(shard.ask(&room, line).is_err(), "{line}");
            assert!(matches!(room.shortage(), Some(NotDone::Memory { needed_bytes }) if needed_bytes < MIB / 4), "{line}");
        }
    }
}
