//! The passes of `strata-follow mirror`, one or two workers for each direction. It restarts at any step, and its batches are lost, late and repeated.

use super::{
    phase::Phase,
    reader::{Reader, Round},
    router::{self, Router, Sent},
};
use crate::{
    checkers::{committed::CommittedLog, contents::PAIR},
    models::cluster::Cluster,
    runtime::Context,
    time::{EPOCH_MILLIS, MILLI, SECOND},
    violation::{Check, Violation},
};
use strata_base::{FeatureLevel, Hlc, SlotRange, TableId};
use strata_kv::{
    Reply, StreamId,
    command::{self, mirror::status_call},
    format::{
        change_stream::{Role, hlc_of},
        mirror::{Batch, Page, ReadRequest, ShardStatus},
    },
    upkeep::mirror::{Pass, Plan, Window, plan, share},
};
use strata_node::change_stream::{Audience, limits};

/// The mirrors of both directions.
#[derive(Default)]
pub(crate) struct Mirrors {
    /// The first workers in the order of [`PAIR`], by their standbys, and then the second ones.
    workers: [Mirror; 4],
}

#[derive(Default)]
struct Mirror {
    stage: Stage,
    paused_until: u64,
    /// The cursor that the source keeps between two reads.
    reader: Option<Reader>,
    /// What that cursor has handed out, if the mirror reads ahead.
    window: Option<Window>,
    /// Whether changes that it needs are gone, so that its standby would have to be cloned again.
    is_lost: bool,
}

#[derive(Default)]
enum Stage {
    #[default]
    Begin,
    OwnStatus(Vec<Sent>),
    SourceStatus(Vec<ShardStatus>, Vec<Sent>),
    /// For which shards it was planned, and since when it reads.
    Read(Pass, Vec<ShardStatus>, u64),
    /// Since when it reads a page for the window.
    ReadAhead(u64),
    Apply(Vec<Batch>, Vec<Sent>),
}

impl Mirrors {
    pub(super) fn step(
        &mut self,
        cx: &mut Context,
        cluster: &Cluster,
        committed: &mut CommittedLog,
        router: &mut Router,
        phase: Phase,
    ) -> Result<(), Violation> {
        for worker in 0..PAIR.len() * workers_per_side(cx) {
            let floor_ms = self.floor_ms(cx, committed);
            let mirror = &mut self.workers[worker];
            if phase == Phase::Working && cx.rng.streams.u16(..800) == 0 {
                (mirror.stage, mirror.reader, mirror.window) = (Stage::Begin, None, None);
                mirror.paused_until = cx.now() + cx.rng.streams.u64(..2 * SECOND);
            }
            if !mirror.is_lost && cx.now() >= mirror.paused_until {
                mirror.stage = mirror.step(cx, cluster, committed, router, worker, floor_ms)?;
                if matches!(mirror.stage, Stage::Begin) {
                    mirror.paused_until = cx.now() + cx.rng.streams.u64(..80 * MILLI);
                }
            }
        }
        Ok(())
    }

    /// Whether there is a pair whose mirrors can go on.
    pub(crate) fn is_mirroring(&self, cx: &Context) -> bool {
        cx.options.has_pair() && !self.workers.iter().any(|mirror| mirror.is_lost)
    }

    /// The oldest time that a standby needs, in milliseconds since the Unix epoch. A real retention is far longer than a mirror's lag.
    pub(crate) fn floor_ms(&self, cx: &Context, committed: &CommittedLog) -> u64 {
        let needed_by = |side: usize| {
            let standbys = committed.shards_of(PAIR[side], SlotRange::ALL).filter(|shard| shard.state.role != Role::Primary);
            standbys.flat_map(move |standby| {
                // A demoted primary goes on where its successors are promoted. Their clocks may be behind its own.
                let is_demoted = standby.state.position.stream == standby.state.stream;
                let successors = committed.shards_of(PAIR[1 - side], standby.slots).filter(move |_| is_demoted);
                // An heir may be demoted again before that.
                let position = standby.state.position;
                let promotions = successors.map(move |shard| {
                    let is_heir = shard.state.inherited.stream == position.stream && shard.state.inherited.id >= position.id;
                    if is_heir || shard.state.role == Role::Primary { shard.state.promoted } else { shard.hlc }
                });
                promotions.map(Hlc::millis).chain([standby.state.position.id.millis()])
            })
        };
        if self.is_mirroring(cx) { (0..PAIR.len()).flat_map(needed_by).min().unwrap_or(0) } else { u64::MAX }
    }

    /// The state of the pair, for a failure's sentence.
    pub(crate) fn describe(&self, committed: &CommittedLog) -> String {
        let readers: Vec<_> = self.workers.iter().filter_map(|mirror| mirror.reader.as_ref()).map(Reader::describe).collect();
        let shards: Vec<_> = PAIR.into_iter().flat_map(|table| committed.shards_of(table, SlotRange::ALL)).collect();
        format!("{readers:?} between {shards:?}")
    }
}

impl Mirror {
    /// Returns the next stage. After any failure that is the beginning of a pass.
    fn step(
        &mut self,
        cx: &mut Context,
        cluster: &Cluster,
        committed: &mut CommittedLog,
        router: &mut Router,
        worker: usize,
        floor_ms: u64,
    ) -> Result<Stage, Violation> {
        let (own, source) = (PAIR[worker % 2], PAIR[1 - worker % 2]);
        let stage = std::mem::take(&mut self.stage);
        let replies = match &stage {
            Stage::OwnStatus(calls) | Stage::SourceStatus(_, calls) | Stage::Apply(_, calls) => router.take_replies(cx, calls),
            Stage::Begin | Stage::Read(..) | Stage::ReadAhead(..) => Some(Vec::new()),
        };
        let Some(replies) = replies else { return Ok(stage) };
        let next = match stage {
            Stage::Begin => ask_status(cx, cluster, router, own).map(Stage::OwnStatus),
            Stage::OwnStatus(_) => {
                let Some(all) = statuses(&replies) else { return Ok(Stage::Begin) };
                let shards = share(&all, worker / 2, workers_per_side(cx)).to_vec();
                self.slide(committed, source, &shards)?;
                match &self.window {
                    _ if shards.is_empty() => None,
                    Some(_) if !Window::needs_plan(&shards) => Some(Stage::ReadAhead(cx.now())),
                    _ => ask_status(cx, cluster, router, source).map(|calls| Stage::SourceStatus(shards, calls)),
                }
            }
            Stage::SourceStatus(shards, _) => match statuses(&replies).map(|sources| (plan(&shards, &sources), sources)) {
                Some((Err(trouble), sources)) => {
                    return Err(Check::Mirror.says(format!("the mirror finds {trouble:?} without cause: {shards:?} follow {sources:?}")));
                }
                Some((Ok(Plan::Pass(pass)), _)) if self.window.is_some() && (!pass.is_draining() || cx.rng.streams.bool()) => {
                    Some(Stage::ReadAhead(cx.now()))
                }
                Some((Ok(Plan::Pass(pass)), _)) => {
                    let pass = pass.for_all(&shards).filter(|_| cx.rng.streams.u8(..4) > 0).unwrap_or(pass);
                    self.open_reader(cx, cluster, source, pass.read);
                    Some(Stage::Read(pass, shards, cx.now()))
                }
                _ => None,
            },
            Stage::Read(pass, shards, since) => {
                Some(match self.read_page(cx, cluster, committed, router, (pass.read.until, since), floor_ms)? {
                    Some(page) => {
                        let batches = pass.batches(&page);
                        self.window = Window::new(&pass, &shards, page).filter(|_| cx.rng.streams.bool());
                        send_batches(cx, cluster, router, own, batches)
                    }
                    None if self.reader.is_none() => Stage::Begin,
                    None => Stage::Read(pass, shards, since),
                })
            }
            Stage::ReadAhead(since) => {
                let page = self.read_page(cx, cluster, committed, router, (StreamId::MAX, since), floor_ms)?;
                self.window.as_mut().map(|window| match page {
                    Some(page) => {
                        window.push(page);
                        let batches = if cx.rng.streams.u8(..20) == 0 { window.last_batches() } else { window.batches() };
                        send_batches(cx, cluster, router, own, batches)
                    }
                    None => Stage::ReadAhead(since),
                })
            }
            Stage::Apply(batches, _) => {
                // A router repeats what was not executed, for a while.
                let is_repeated = replies.contains(&None) && cx.rng.streams.u8(..8) > 0;
                batches.iter().zip(replies).try_for_each(|(batch, reply)| check_apply(cx, batch, reply))?;
                is_repeated.then(|| send_batches(cx, cluster, router, own, batches))
            }
        };
        Ok(next.unwrap_or_default())
    }

    /// Slides the window, and checks the position that the mirror would report.
    fn slide(&mut self, committed: &CommittedLog, source: TableId, shards: &[ShardStatus]) -> Result<(), Violation> {
        self.window.take_if(|window| !window.slide(shards));
        let Some(reported) = self.window.as_ref().and_then(Window::position) else { return Ok(()) };
        let lacked = |shard: &ShardStatus| {
            let later = committed.stream(source).after(shard.state.position.id, shard.slots);
            later.take_while(|change| change.id <= reported.id).find(|change| change.note.origin == 0)
        };
        match shards.iter().find_map(lacked) {
            Some(change) => Err(Check::Mirror.says(format!("the mirror reports {reported:?}, and its standby lacks {change:?}"))),
            None => Ok(()),
        }
    }

    fn open_reader(&mut self, cx: &mut Context, cluster: &Cluster, source: TableId, read: ReadRequest) {
        let ReadRequest { slots, standby, after, .. } = read;
        let audience = Audience::Mirror { source: after.stream, standby };
        let kept = self.reader.take().filter(|reader| reader.cursor.continues(slots, audience, after.id));
        let reader = kept.unwrap_or_else(|| Reader::new(source, slots, audience, after.id, router::any_node(cx, cluster)));
        (self.reader.insert(reader).position, self.window) = (after.id, None);
    }

    /// What a node does for MIRROR READ.
    fn read_page(
        &mut self,
        cx: &mut Context,
        cluster: &Cluster,
        committed: &mut CommittedLog,
        router: &mut Router,
        (until, since): (StreamId, u64),
        floor_ms: u64,
    ) -> Result<Option<Page>, Violation> {
        let (reader, waited_ms) = (self.reader.as_mut().expect("each read has a cursor"), (cx.now() - since) / MILLI);
        let idle_goal = (waited_ms >= limits::MIRROR_WAIT_MILLIS).then(|| StreamId::new(EPOCH_MILLIS + since / MILLI, 0));
        let goal = (until < StreamId::MAX).then_some(until).or(idle_goal);
        if idle_goal.is_some() && until < StreamId::MAX && reader.cursor.slots() != SlotRange::ALL {
            reader.cursor.note_applied(committed.newest(reader.table));
        }
        match reader.advance(cx, cluster, committed, router, goal.map_or(Hlc::ZERO, hlc_of))? {
            Round::UnderWay => Ok(None),
            Round::Lost(_) => {
                // The pass may be stale: a late batch can have moved the standby on, and retention with it.
                self.is_lost = floor_ms <= reader.position.millis();
                cx.tell(format!("a mirror has lost changes, as {}", reader.describe()));
                (self.reader, self.window) = (None, None);
                Ok(None)
            }
            Round::Merged => {
                let changes = reader.take_changes(cx, committed, usize::MAX, until)?;
                let is_due =
                    !changes.is_empty() || goal.is_some_and(|goal| reader.position >= goal) || waited_ms >= limits::OVERTIME_MILLIS;
                Ok(is_due.then_some(Page { level: FeatureLevel::NEWEST, until: reader.position, changes }))
            }
        }
    }
}

/// Two for half of the pairs.
fn workers_per_side(cx: &Context) -> usize {
    cx.options.streams.and_then(|streams| streams.pair).map_or(1, |[east, west]| usize::from(east + west) % 2 + 1)
}

fn ask_status(cx: &mut Context, cluster: &Cluster, router: &mut Router, table: TableId) -> Option<Vec<Sent>> {
    let node = router::any_node(cx, cluster);
    Some(
        router::routes_at(cluster, node, table, SlotRange::ALL)?
            .iter()
            .map(|route| router.send(cx, cluster, route, status_call()))
            .collect(),
    )
}

fn send_batches(cx: &mut Context, cluster: &Cluster, router: &mut Router, table: TableId, batches: Vec<Batch>) -> Stage {
    let (node, mut sent, mut calls) = (router::any_node(cx, cluster), Vec::new(), Vec::new());
    let routes = router::routes_at(cluster, node, table, SlotRange::ALL).unwrap_or_default();
    for batch in batches {
        let Some(route) = routes.iter().find(|route| route.slots.contains(batch.slots.first())) else { continue };
        let call = command::parse(batch.words()).expect("a batch is a command");
        if cx.rng.streams.u8(..6) == 0 {
            let delay = cx.rng.streams.u64(..4 * SECOND) >> cx.rng.streams.u8(..8);
            router.send_after(cx, cluster, delay, route, call.clone());
        }
        if cx.rng.streams.u8(..12) > 0 {
            calls.push(router.send_after(cx, cluster, MILLI, route, call));
            sent.push(batch);
        }
    }
    Stage::Apply(sent, calls)
}

fn check_apply(cx: &mut Context, batch: &Batch, reply: Option<Reply>) -> Result<(), Violation> {
    match reply {
        Some(Reply::Error(error)) if !["MIRRORPOSITION ", "OOM "].iter().any(|code| error.text().starts_with(code)) => {
            return Err(Check::Mirror.says(format!("a standby refuses a batch without cause: {error}: {batch:?}")));
        }
        Some(Reply::Error(_)) | None => {}
        Some(_) => {
            cx.counts.streams.mirrored += batch.page.changes.len() as u64;
            cx.counts.streams.staged += batch.page.changes.iter().filter(|change| change.is_staged).count() as u64;
        }
    }
    Ok(())
}

/// None unless every shard has answered.
fn statuses(replies: &[Option<Reply>]) -> Option<Vec<ShardStatus>> {
    replies.iter().map(|reply| ShardStatus::all_of(reply.as_ref()?)?.pop()).collect()
}
