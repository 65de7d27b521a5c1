//! The rounds of a real cursor, as a node's router runs them. All that it hands out or refuses is held to the committed log.

use super::router::{self, Router, Sent};
use crate::{
    checkers::committed::CommittedLog,
    limits::{READERS_REST, READERS_REST_LEAD, WRITERS_PERIOD},
    models::{
        bucket::{layout, newest_document, place},
        cluster::Cluster,
    },
    runtime::Context,
    time::MILLI,
    violation::{Check, Violation},
};
use std::collections::{BTreeMap, BTreeSet};
use strata_archive::{
    Call,
    format::{
        documents::ParentReference,
        layout::Name,
        log_object::{self, LogPlace},
    },
    read::history::{Found, History},
    store::SimulatedObjects,
};
use strata_base::{Hlc, ShardId, SlotRange, TableId};
use strata_kv::{
    Reply, StreamId,
    format::change_stream::{Change, end_of, hlc_before},
};
use strata_node::change_stream::{Answer, Archived, Audience, Cursor, Log, Stop, limits};

/// A cursor on a node.
pub(crate) struct Reader {
    pub(crate) table: TableId,
    pub(crate) cursor: Cursor,
    audience: Audience,
    node: usize,
    /// All changes up to this id were handed out, and checked.
    pub(crate) position: StreamId,
    history: Option<History>,
    stage: Stage,
}

enum Stage {
    /// The next round begins at this time.
    Resting(u64),
    Leaders(Vec<(ShardId, SlotRange)>, Vec<Sent>),
    /// With the requests that the bucket has yet to answer.
    Bucket(Vec<Archived>, Vec<Call>),
}

/// How far a round is.
pub(crate) enum Round {
    UnderWay,
    Merged,
    /// Changes are gone indeed, and this is the earliest usable id.
    Lost(StreamId),
}

impl Reader {
    pub(crate) fn new(table: TableId, slots: SlotRange, audience: Audience, after: StreamId, node: usize) -> Reader {
        let cursor = Cursor::new(slots, audience, after);
        Reader { table, cursor, audience, node, position: after, history: None, stage: Stage::Resting(0) }
    }

    /// What it waits for, for a failure's sentence.
    pub(crate) fn describe(&self) -> String {
        let archived = if let Stage::Bucket(archived, _) = &self.stage { &archived[..] } else { &[] };
        let (slots, watermark) = (self.cursor.slots(), self.cursor.watermark());
        let reads = if self.history.is_some() { "the bucket" } else { "leaders" };
        format!("a reader of table {}, slots {slots}, at {} (watermark {watermark}, from {reads} {archived:?})", self.table, self.position)
    }

    /// Goes on with a round. Idle shards are asked to tick up to `goal`.
    pub(super) fn advance(
        &mut self,
        cx: &mut Context,
        cluster: &Cluster,
        committed: &mut CommittedLog,
        router: &mut Router,
        goal: Hlc,
    ) -> Result<Round, Violation> {
        match self.step_round(cx, cluster, committed, router, goal) {
            Ok(None) => Ok(Round::UnderWay),
            Ok(Some(pause_ms)) => {
                self.cursor.merge();
                self.stage = Stage::Resting(cx.now() + cx.rng.streams.u64(..=pause_ms) * MILLI);
                Ok(Round::Merged)
            }
            Err(Stop::Lost(earliest)) if earliest > self.position && self.is_gone(cluster, committed, earliest) => {
                cx.counts.streams.lost += 1;
                Ok(Round::Lost(earliest))
            }
            Err(stop) => Err(Check::Stream.says(format!("{} is stopped without cause: {stop}", self.describe()))),
        }
    }

    /// At the end of a round, returns the longest pause before the next one, in milliseconds.
    fn step_round(
        &mut self,
        cx: &mut Context,
        cluster: &Cluster,
        committed: &mut CommittedLog,
        router: &mut Router,
        goal: Hlc,
    ) -> Result<Option<u64>, Stop> {
        match &mut self.stage {
            Stage::Resting(until) if cx.now() < *until => Ok(None),
            Stage::Resting(_) => {
                let Some(routes) = router::routes_at(cluster, self.node, self.table, self.cursor.slots()) else {
                    *self = Reader::new(self.table, self.cursor.slots(), self.audience, self.position, router::any_node(cx, cluster));
                    return Ok(None);
                };
                let route = |shard| routes.iter().find(|route| route.shard == shard).expect("a cursor asks the shards that it is given");
                let asks = self.cursor.asks(&Vec::from_iter(&routes), goal);
                let asks = asks.into_iter().map(|ask| (route(ask.shard), ask.call));
                let (shards, calls) = asks.map(|(route, call)| ((route.shard, route.slots), router.send(cx, cluster, route, call))).unzip();
                self.stage = Stage::Leaders(shards, calls);
                Ok(None)
            }
            Stage::Leaders(shards, calls) => {
                let Some(replies) = router.take_replies(cx, calls) else { return Ok(None) };
                let mut archived = Vec::new();
                for ((shard, slots), reply) in shards.iter().zip(replies) {
                    let Some(reply) = reply.filter(|reply| !matches!(reply, Reply::Error(_))) else { continue };
                    let answer = Answer::from_reply(reply).ok_or_else(|| Stop::Unreadable("an answer does not decode".to_owned()))?;
                    // A leader's word binds its successors, even if another shard keeps this reader from passing it.
                    if let Log::Entries { applied: Some(closed), .. } = answer.log {
                        committed.stream_mut(self.table).pass(*slots, end_of(closed));
                    }
                    archived.extend(self.cursor.on_answer(*shard, answer)?);
                }
                let Some(&Archived { incarnation, .. }) = archived.first() else {
                    self.history.take_if(|_| self.cursor.is_caught_up());
                    return Ok(Some(limits::IDLE_POLL_MILLIS));
                };
                let history =
                    self.history.get_or_insert_with(|| History::new(ParentReference { place: place(), path: layout(), incarnation }));
                history.ask(self.cursor.watermark(), archived.iter().map(|wanted| wanted.query).collect());
                self.stage = Stage::Bucket(archived, Vec::new());
                Ok(None)
            }
            Stage::Bucket(archived, calls) => {
                let Some(found) = self.history.as_mut().and_then(|history| read_history(cx, cluster, history, calls)) else {
                    return Ok(None);
                };
                let pause_ms = if found.contains(&Found::Pending) { limits::ARCHIVE_POLL_MILLIS } else { 0 };
                let mut stop = None;
                for (asked, found) in archived.iter().zip(found) {
                    cx.counts.streams.bucket_reads += u64::from(matches!(&found, Found::Entries(_, entries) if !entries.is_empty()));
                    stop = stop.max(self.cursor.on_history(asked, found).err());
                }
                stop.map_or(Ok(Some(pause_ms)), Err)
            }
        }
    }

    /// Takes ready changes. They must be exactly those that the committed log has up to the reader's new position.
    pub(super) fn take_changes(
        &mut self,
        cx: &mut Context,
        committed: &mut CommittedLog,
        count: usize,
        until: StreamId,
    ) -> Result<Vec<Change>, Violation> {
        let taken = self.cursor.take(count, until);
        let (slots, passed) = (self.cursor.slots(), self.cursor.passed().min(until).max(self.position));
        let stream = committed.stream_mut(self.table);
        let is_wanted = |change: &&Change| if self.audience == Audience::Consumer { change.is_event() } else { change.note.origin == 0 };
        let committed = stream.after(self.position, slots).take_while(|change| change.id <= passed).filter(is_wanted);
        let committed: Vec<_> = committed.filter(|change| !stream.is_doubtful(change)).collect();
        let got: Vec<_> = taken.iter().filter(|change| !stream.is_doubtful(change)).collect();
        if let Some(nth) = (0..got.len().max(committed.len())).find(|nth| got.get(*nth) != committed.get(*nth)) {
            let (who, got, committed) = (self.describe(), got.get(nth), committed.get(nth));
            return Err(Check::Stream.says(format!("{who} gets {got:?} on its way to {passed}, and the log has {committed:?}")));
        }
        if passed > std::mem::replace(&mut self.position, passed) {
            stream.pass(slots, passed);
        }
        cx.trace.note((passed, taken.len()));
        Ok(taken)
    }

    /// Whether the changes up to an id precede the stream or the retention, or the archive has a gap ahead of the reader.
    fn is_gone(&self, cluster: &Cluster, committed: &CommittedLog, earliest: StreamId) -> bool {
        let Some(bucket) = &cluster.bucket else { return true };
        let (log, slots, store) = (committed, self.cursor.slots(), bucket.store.inner());
        let floor = Hlc::from_millis(newest_document(store, cluster.id.incarnation).map_or(0, |newest| newest.floor_ms()));
        if earliest <= end_of(log.shards_of(self.table, slots).map(|shard| shard.state.since).fold(floor, Hlc::max)) {
            return true;
        }
        // What retention has removed above its floor is no excuse.
        let (store, mut lives, mut archived) = (store.undeleted(), BTreeMap::<_, BTreeMap<u64, _>>::new(), BTreeSet::new());
        for key in store.keys() {
            let (Ok(Name::Log(incarnation, life, seq)), Some(bytes)) = (layout().parse(&key), store.peek(&key)) else { continue };
            let (footer, _) = log_object::decode(&bytes, LogPlace { incarnation, life, seq }).expect("nothing damages the bucket");
            lives.entry((incarnation, life)).or_default().insert(seq, footer);
        }
        for footers in lives.values() {
            // An upload does not count if it has overtaken one that never arrived.
            let confirmed = footers.values().map(|footer| footer.confirmed).max().unwrap_or(0);
            let counted = footers.range(..confirmed).map(|(_, footer)| footer).chain((confirmed..).map_while(|seq| footers.get(&seq)));
            archived.extend(counted.flat_map(|footer| &footer.runs).flat_map(|run| (run.first..=run.last).map(|index| (run.shard, index))));
        }
        // Only an archived entry up to the position can show that a gap lies before it.
        let mut anchored = BTreeSet::new();
        log.stream(self.table).entries.iter().rev().filter(|entry| entry.slots.overlap(slots).is_some()).any(|entry| {
            let is_archived = archived.contains(&(entry.shard, entry.index));
            if is_archived && entry.hlc.is_some_and(|hlc| hlc <= hlc_before(self.position)) {
                anchored.insert(entry.shard);
            }
            let is_passed = archived.range((entry.shard, entry.index)..(entry.shard, u64::MAX)).next().is_some();
            !is_archived && is_passed && !anchored.contains(&entry.shard)
        })
    }
}

pub(super) fn is_resting(cx: &Context) -> bool {
    !cx.options.time_is_sound && (cx.now() + READERS_REST_LEAD) % WRITERS_PERIOD < READERS_REST
}

/// The bucket answers some requests, in any order. Uploads and retention go on between two calls of this.
fn read_history(cx: &mut Context, cluster: &Cluster, history: &mut History, calls: &mut Vec<Call>) -> Option<Vec<Found>> {
    let (store, now_ms, rng) = (&cluster.bucket.as_ref()?.store, cx.now() / MILLI, &mut cx.rng.streams);
    calls.extend(history.step(now_ms, None));
    for _ in 0..rng.u8(1..40) {
        let Some(call) = rng.choice(0..calls.len()).map(|nth| calls.swap_remove(nth)) else { break };
        calls.extend(history.step(now_ms, Some((call.id, store.answer(now_ms, call.request).result))));
    }
    history.take_found()
}
