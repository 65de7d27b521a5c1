//! What commands and upkeep do around holds. Effects are applied at once here.

use crate::{
    parse, transaction,
    world::{key, shard_of},
};
use bytes::Bytes;
use std::sync::Arc;
use strata_base::{FeatureLevel, Hlc, StreamRole};
use strata_kv::{
    Evaluation, Facts, Failure, Overlay, ReadError, Reply, View,
    command::Call,
    connection::cross_shard::{self, Answer, Claim, Request, Step, Waiters},
    format::{intent::TransactionId, record},
    limits,
    testing::TieredShard,
    upkeep::{
        expiry, role,
        tiering::{self, Search, SlabLayout},
    },
    view::{
        holds::{Holds, Permit},
        notifications::Notifications,
    },
};

pub struct Leader {
    pub shard: TieredShard,
    pub holds: Holds,
    /// That of the last evaluation, without its effects.
    pub last: Evaluation,
}

impl Leader {
    pub fn with(lines: &[&str]) -> Leader {
        let facts = Facts { level: FeatureLevel::NEWEST, ..Facts::default() };
        let shard = TieredShard { facts, hlc: Hlc::from_millis(1_000_000), ..TieredShard::default() };
        let mut leader = Leader { shard, holds: Holds::default(), last: Evaluation::default() };
        lines.iter().for_each(|line| drop(leader.ask(line).expect("it is taken")));
        leader
    }

    pub fn run<R>(&mut self, run: impl FnOnce(&mut View<'_>) -> Result<R, Failure>) -> Result<R, Failure> {
        let (mut overlay, hlc) = (Overlay::default(), self.shard.hlc.next(0));
        let facts = Facts { counts: self.shard.tablet.counts, random: hlc.as_u64(), ..self.shard.facts };
        let mut view = View::with_facts(&self.shard.tablet, &mut overlay, hlc, facts).with_holds(&self.holds);
        let result = run(&mut view)?;
        self.last = view.finish();
        self.last.effects.drain(..).for_each(|effect| self.shard.tablet.apply(&effect));
        self.last.holds.take().into_iter().for_each(|change| drop(self.holds.apply(*change, 0)));
        self.shard.hlc = self.last.hlc;
        Ok(result)
    }

    fn ask(&mut self, line: &str) -> Result<Reply, Failure> {
        self.run(|view| parse(line).try_evaluate(view))
    }

    fn request(&mut self, id: u128, step: Step) -> Result<Answer, Failure> {
        self.run(|view| cross_shard::evaluate(&Request { id: TransactionId(id), slot: 0, after: Hlc::ZERO, step }, view))
    }

    fn try_hold(&mut self, id: u128, call: Call) -> Result<Answer, Failure> {
        self.request(id, Step::Hold { is_shared: !call.spec.is_write(), call: Arc::new(call), waits: false, permit: None })
    }

    fn hold(&mut self, id: u128, lines: &[&str]) -> (Permit, Vec<Reply>) {
        match self.try_hold(id, transaction(None, lines)) {
            Ok(Answer::Held { permit, replies, .. }) => (permit, replies),
            other => panic!("{lines:?} gave {other:?}"),
        }
    }

    /// Prepares a hold, and lets a new leader take over.
    fn prepare(&mut self, lines: &[&str]) {
        let (permit, _) = self.hold(1, lines);
        assert!(matches!(self.request(1, Step::Prepare { permit, anchor: 0 }), Ok(Answer::Done(_))));
        self.holds = Holds::load(&self.shard.tablet).expect("a map is always readable");
    }

    fn resolve(&mut self) {
        assert!(matches!(self.request(1, Step::Resolve), Ok(Answer::Done(_))));
        self.shard.check().expect("the tablet is sound");
    }

    pub fn pass(&mut self, millis: u64) {
        self.shard.hlc = Hlc::from_millis(self.shard.hlc.millis() + millis);
    }

    fn tier(&mut self, frame_bytes_max: usize) {
        let slabs = SlabLayout { rows_max: 3, bytes_min: 0, frame_bytes_max, newest_entries: 1, ..SlabLayout::default() };
        let batch = self.shard.bucket.upload(&self.shard.tablet, &Search { moves_rows: true, slabs, ..Search::default() });
        self.run(|view| batch.propose(view)).expect("upkeep passes over held keys");
    }
}

fn held(key: &str) -> Result<Reply, Failure> {
    Err(ReadError::Held(Some(record::meta_key(key.as_bytes()))).into())
}

fn bulk(text: &str) -> Reply {
    Reply::Bulk(Bytes::copy_from_slice(text.as_bytes()))
}

#[test]
fn nobody_sees_or_changes_a_held_key() {
    let mut leader = Leader::with(&["SET a 1"]);
    assert_eq!(leader.hold(1, &["INCR a", "GET absent"]).1, [Reply::Integer(2), Reply::Null]);
    for line in ["GET a", "MSET other 1 a 5", "DEL a", "LOCK a me 100", "EVAL return(redis.pcall('get','a')) 1 {a}x"] {
        assert_eq!(leader.ask(line), held("a"), "{line}");
    }
    assert_eq!(leader.ask("SET absent 1"), held("absent"));
    assert_eq!(leader.ask("FLUSHALL"), Err(ReadError::Held(None).into()));
    assert_eq!(leader.ask("DBSIZE"), Ok(Reply::Integer(1)));
    leader.request(1, Step::Abort).expect("it is taken");
    assert_eq!(leader.ask("GET a"), Ok(bulk("1")));
}

#[test]
fn readers_share_keys_and_keep_writers_out() {
    let mut leader = Leader::with(&["SET a 1"]);
    [1, 2].into_iter().for_each(|id| drop(leader.hold(id, &["GET a"])));
    assert_eq!(leader.ask("GET a"), Ok(bulk("1")));
    leader.request(1, Step::Abort).expect("it is taken");
    assert_eq!(leader.ask("SET a 2"), held("a"));
    assert_eq!(leader.try_hold(3, transaction(None, &["GET a", "SET b 1"])), Ok(Answer::Conflict));
}

#[test]
fn a_reader_begins_again_if_a_key_has_expired_under_its_hold() {
    let mut leader = Leader::with(&["SET a 1 PX 10", "HSET h f v", "HPEXPIRE h 10 FIELDS 1 f"]);
    let permits = [(1, "GET a"), (2, "HGET h f")].map(|(id, line)| (id, leader.hold(id, &[line]).0));
    leader.pass(11);
    for (id, permit) in permits {
        assert_eq!(leader.request(id, Step::Release { permit }), Ok(Answer::Lost));
    }
}

#[test]
fn a_hold_covers_the_lock_that_has_refused_its_write() {
    let mut leader = Leader::with(&[]);
    let Ok(Reply::Bulk(token)) = leader.ask("LOCK a me 100") else { panic!("nobody has the lock") };
    let token = String::from_utf8_lossy(&token).into_owned();
    assert!(matches!(&leader.hold(1, &["INCR a"]).1[..], [Reply::Error(_)]));
    for line in [format!("UNLOCK a {token}"), "BREAKLOCK a".to_owned(), format!("WITHLOCK a {token} GET {{a}}x")] {
        assert_eq!(leader.ask(&line), held("a"), "{line}");
        assert!(!Claim::of(&parse(&line), true).is_free_in(&leader.holds), "{line}");
    }
    leader.request(1, Step::Abort).expect("it is taken");
    assert_eq!(leader.ask(&format!("UNLOCK a {token}")), Ok(Reply::OK));
}

#[test]
fn a_reader_that_has_seen_a_key_expire_waits_for_an_entry() {
    let mut leader = Leader::with(&["SET a 1 PX 10"]);
    leader.shard.facts.applied = leader.shard.hlc;
    leader.pass(11);
    let (permit, replies) = leader.hold(1, &["GET a"]);
    assert_eq!((replies, leader.last.needs_tick), (vec![Reply::Null], true));
    assert!(matches!(leader.request(1, Step::Release { permit }), Ok(Answer::Done(_))) && !leader.last.needs_tick);
}

#[test]
fn a_hold_waits_for_an_entry_only_if_it_has_read_an_unapplied_write() {
    let waits = |unapplied: &str, line: &str| {
        let (leader, mut overlay) = (Leader::with(&["SET a 1", "HSET h f 1"]), Overlay::default());
        let (tablet, facts) = (&leader.shard.tablet, leader.shard.facts);
        let mut view = View::with_facts(tablet, &mut overlay, leader.shard.hlc.next(0), facts);
        parse(unapplied).try_evaluate(&mut view).expect("it is taken");
        let hlc = view.finish().hlc.next(0);
        let call = Arc::new(transaction(None, &[line]));
        let step = Step::Hold { is_shared: !call.spec.is_write(), call, waits: false, permit: None };
        let mut view = View::with_facts(tablet, &mut overlay, hlc, facts);
        let answer = cross_shard::evaluate(&Request { id: TransactionId(1), slot: 0, after: Hlc::ZERO, step }, &mut view);
        assert!(matches!(answer, Ok(Answer::Held { .. })), "{line} after {unapplied} gave {answer:?}");
        view.finish().needs_tick
    };
    let read = [("SET a 2", "GET a"), ("DEL a", "GET a"), ("HSET h f 2", "HGET h f"), ("FLUSHALL", "GET a"), ("SET a 2", "INCR a")];
    for (unapplied, line) in read.into_iter().chain([("LOCK a me 100", "INCR a")]) {
        assert!(waits(unapplied, line), "{line} after {unapplied}");
    }
    for (unapplied, line) in [("SET b 2", "GET a"), ("SET b 2", "INCR a"), ("GET a", "INCR a")] {
        assert!(!waits(unapplied, line), "{line} after {unapplied}");
    }
}

#[test]
fn a_hold_that_has_lapsed_cannot_decide_through_a_late_copy_of_its_request() {
    let mut leader = Leader::with(&[]);
    let (permit, _) = leader.hold(1, &["SET a 1"]);
    assert_eq!(leader.holds.lapse(limits::HOLD_MILLIS).len(), 1);
    assert_eq!(leader.request(1, Step::Inquire), Ok(Answer::Aborted));
    leader.hold(1, &["SET a 1"]);
    assert_eq!(leader.request(1, Step::Decide { permit, slots: vec![9_000] }), Ok(Answer::Aborted));
}

#[test]
fn a_watched_key_is_compared_and_held() {
    let mut leader = Leader::with(&["SET a 1"]);
    let written = leader.shard.hlc;
    assert_eq!(leader.try_hold(1, transaction(Some(("a", Hlc::ZERO)), &["SET b 1"])), Ok(Answer::WatchFailed));
    assert!(leader.holds.is_empty());
    assert!(matches!(leader.try_hold(2, transaction(Some(("a", written)), &["SET b 1"])), Ok(Answer::Held { .. })));
    assert_eq!(leader.ask("SET a 2"), held("a"));
}

#[test]
fn a_script_holds_the_keys_that_it_computes_and_cannot_scan() {
    let mut leader = Leader::with(&[]);
    let (_, replies) =
        leader.hold(1, &["EVAL return(redis.call('incr',KEYS[1]..'x')) 1 {a}", "EVAL return(redis.call('keyrange',KEYS[1])) 1 {a}"]);
    assert!(matches!(&replies[..], [Reply::Integer(1), Reply::Error(error)] if error.text().contains("cannot span shards")), "{replies:?}");
    assert_eq!(leader.ask("GET {a}x"), held("{a}x"));
}

#[test]
fn notifications_and_counts_come_with_the_resolve() {
    let mut leader = Leader::with(&[]);
    leader.shard.facts.notifications = Notifications::parse(b"K$").expect("it is valid");
    leader.prepare(&["SET a 1 PX 50"]);
    assert!(leader.last.told.is_empty() && leader.ask("DBSIZE") == Ok(Reply::Integer(0)));
    leader.resolve();
    assert_eq!(leader.last.told.iter().map(|told| &told.channel[..]).collect::<Vec<_>>(), [b"__keyspace@0__:a"]);
    assert_eq!(leader.ask("DBSIZE"), Ok(Reply::Integer(1)));
}

#[test]
fn expiry_passes_over_held_keys_and_says_where() {
    let mut leader = Leader::with(&["SET a 1 PX 10", "SET b 1 PX 20"]);
    leader.prepare(&["PERSIST a"]);
    leader.pass(30);
    let step = leader.run(|view| expiry::remove_due(view, expiry::Work::of(10))).expect("it is not stopped");
    assert_eq!((step.removed, step.first_held), (1, Some(Bytes::copy_from_slice(&1_000_010u64.to_be_bytes()))));
    leader.resolve();
    assert_eq!(leader.ask("GET a"), Ok(bulk("1")));
}

#[test]
fn many_held_hashes_of_one_millisecond_do_not_stop_expiry() {
    let mut leader = Leader::with(&["SET a 1 PX 20"]);
    for line in (0..8).flat_map(|nth| [format!("HSET h{nth} f v"), format!("HPEXPIREAT h{nth} 1000010 FIELDS 1 f")]) {
        leader.ask(&line).expect("it is taken");
    }
    leader.prepare(&["DEL h0 h1 h2 h3 h4 h5 h6 h7"]);
    leader.pass(30);
    let (mut from, mut removed) = (Bytes::new(), 0);
    for _ in 0..3 {
        let step = leader.run(|view| expiry::remove_due(view, expiry::Work { from, ..expiry::Work::of(4) })).expect("it is not stopped");
        (from, removed) = (step.resume_at, removed + step.removed);
    }
    assert_eq!(removed, 1);
}

#[test]
fn no_row_of_a_held_key_moves_out() {
    let long = "v".repeat(600);
    for frame_bytes_max in [0, 1 << 20] {
        let mut leader = Leader::with(&["MSET {t}a 1 {t}b 2 {t}c 3", &format!("HSET h f {long} g {long} i {long}")]);
        leader.prepare(&["DEL {t}a", "HDEL h f"]);
        leader.tier(frame_bytes_max);
        leader.resolve();
        assert!(matches!(leader.ask("GET {t}b"), Err(Failure::Read(ReadError::Frozen(_)))), "its neighbours have moved");
        let replies = ["EXISTS {t}a", "HEXISTS h f", "HEXISTS h g"].map(|line| leader.shard.answer(&parse(line), false));
        assert_eq!(replies, [0, 0, 1].map(Reply::Integer));
    }
}

#[test]
fn no_slab_comes_home_while_stored_effects_remove_its_neighbours() {
    let entries: Vec<String> = (1..=8).map(|id| format!("XADD s {id}-0 f {}", "v".repeat(200))).collect();
    let mut leader = Leader::with(&entries.iter().map(String::as_str).collect::<Vec<_>>());
    leader.shard.facts.layout.run_members_max = 2;
    leader.tier(0);
    let Err(Failure::Read(ReadError::Frozen(wanted))) = leader.ask("XRANGE s 7 7") else { panic!("it is cold") };
    let trim = transaction(None, &["XTRIM s MAXLEN 5"]);
    while let Err(Failure::Read(ReadError::Frozen(needed))) = leader.try_hold(1, trim.clone()) {
        leader.shard.thaw(&needed);
    }
    let (frame, before) = (leader.shard.bucket.fetch(&wanted[0]), leader.shard.tablet.clone());
    leader.run(|view| tiering::thaw(view, &wanted[0], &frame)).expect("it is not stopped");
    assert!(!leader.holds.is_empty() && leader.shard.tablet == before);
}

#[test]
fn a_part_is_bounded_and_so_is_the_number_of_holds() {
    let mut leader = Leader::with(&[]);
    leader.shard.facts.effect_bytes_max = 300;
    let refused = leader.try_hold(0, transaction(None, &["SET a 1", "GET b", "GET c"]));
    assert!(matches!(&refused, Err(Failure::Reply(error)) if error.text().contains("split it")), "{refused:?}");
    (0..limits::HOLDS_MAX).for_each(|id| drop(leader.hold(id.into(), &["GET a"])));
    assert_eq!(leader.try_hold(5_000, transaction(None, &["GET a"])), Ok(Answer::Conflict));
}

#[test]
fn one_large_hold_neither_waits_for_small_ones_nor_keeps_them_out() {
    let mut leader = Leader::with(&[]);
    leader.holds.set_memory_share(5_000);
    let large = |key: &str| format!("SET {key} {}", "v".repeat(10_000));
    leader.hold(1, &["SET a 1"]);
    leader.hold(2, &[&large("b")]);
    leader.hold(3, &["SET c 1"]);
    assert_eq!(leader.try_hold(4, transaction(None, &[large("d")])), Ok(Answer::Conflict));
}

/// Gives the shard a role in the stream with this id.
pub fn take_role(leader: &mut Leader, stream: u64, role: StreamRole) -> Result<(), Failure> {
    (leader.shard.facts.may_stream, leader.shard.facts.stream) = (true, stream);
    leader
        .run(|view| role::settle(view, &role::Wanted { stream, catalog_version: 1, role: Some(role), is_staged_seed: false, cut: None }))
        .map(drop)
}

#[test]
fn only_a_clone_of_a_primary_discards_its_intents_to_become_a_standby() {
    let mut live = Leader::with(&[]);
    live.prepare(&["SET a 1"]);
    assert_eq!(take_role(&mut live, 2, StreamRole::Standby), Err(ReadError::Held(None).into()));

    let mut clone = Leader::with(&[]);
    assert_eq!(take_role(&mut clone, 1, StreamRole::Primary), Ok(()));
    clone.prepare(&["SET a 1"]);
    assert_eq!(take_role(&mut clone, 1, StreamRole::Standby), Err(ReadError::Held(None).into()));
    assert_eq!(take_role(&mut clone, 2, StreamRole::Standby), Ok(()));
    assert!(!Holds::load(&clone.shard.tablet).expect("a map is always readable").has_rows());
}

#[test]
fn a_shard_that_has_split_refuses_the_keys_that_it_has_lost() {
    let mut leader = Leader::with(&[]);
    leader.shard.facts.slots = shard_of(0).1;
    assert_eq!(leader.try_hold(1, transaction(None, &[format!("MGET {} {}", key(0), key(1))])), Ok(Answer::Lost));
}

#[test]
fn a_request_is_refused_below_the_hlc_that_it_names() {
    let request = Request { id: TransactionId(1), slot: 0, after: Hlc::from_millis(2_000_000), step: Step::Resolve };
    let refused = Leader::with(&[]).run(|view| cross_shard::evaluate(&request, view));
    assert!(matches!(&refused, Err(Failure::Reply(error)) if error.text().contains("clock")), "{refused:?}");
}

#[test]
fn a_flush_waits_for_all_holds_and_no_later_hold_passes_it() {
    let (mut leader, mut waiters) = (Leader::with(&[]), Waiters::default());
    leader.hold(1, &["SET a 1"]);
    let (flush, later) = (parse("FLUSHALL"), transaction(None, &["SET b 1"]));
    let places = [&flush, &later].map(|call| waiters.place_of(call));
    waiters.park("flush", Claim::of(&flush, false).and(None), places[0], 0);
    assert!(waiters.is_behind(&Claim::of(&later, false), places[1]));
    waiters.park("later", Claim::of(&later, false), places[1], 0);
    waiters.note_released(&[record::meta_key(b"b")]);
    assert_eq!(waiters.wake(&leader.holds), None);
    leader.holds.lapse(u64::MAX).iter().for_each(|held| waiters.note_released(&held.keys));
    assert_eq!(Vec::from_iter(std::iter::from_fn(|| waiters.wake(&leader.holds)).map(|(name, _)| name)), ["flush", "later"]);
}
