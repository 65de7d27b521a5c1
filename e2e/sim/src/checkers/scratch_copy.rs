//! A scratch copy of the simulated archive: one more real host, with the founder of a standalone node.
//!
//! ```text
//! the bucket at a loss ─► a drawn moment ─► decide ─► the founder's orders, amid crashes and store errors ─► ready ─► some seconds more
//! ```
//!
//! The copy must become ready, its tablets must hold what their parents held at the cuts, and it must never write to the bucket.
//! It has its own clock and a fork of the bucket, so the cluster's run is the same with and without it.

use super::replicas::{ReplicaChecker, shown};
use crate::{
    limits::{COPY_CRASHES_MAX, COPY_WATCHED, RESTORED_BOUND},
    models::{
        bucket::{self, finished_planner, layout, place},
        cluster::Cluster,
        node::Node,
    },
    planted::Planted,
    runtime::{Context, action::Token},
    schedule::{options::Options, steps::Step},
    time::MILLI,
    violation::{Check, Violation},
};
use fastrand::Rng;
use std::{collections::BTreeSet, fmt::Display};
use strata_archive::{
    format::documents::Document,
    store::{FaultyObjects, MemoryObjects, PerMille, SimulatedObjects},
};
use strata_base::{IncarnationId, ShardId, StoreId};
use strata_engine::{
    log::LogStore,
    tablet::{Tablet, TabletFamily, TabletStore},
};
use strata_founding as founding;
use strata_founding::{Decision, Finding, Folder, Founder, Founding, Moment, PlannedRestore, Role, STANDALONE, Wish};
use strata_node::{
    descriptor::{APPLIED_KEY, Applied},
    host::{Effect, Event, FilesWork, TierSettings, first_catalog},
};
use strata_node_api::{Answer, ArchiveClaim, ArchivePlace, NodeAddress, Order, OrderKind};

/// No node of a simulated cluster has this store.
const STORE: StoreId = StoreId(999);

/// The incarnation of the copy.
const INCARNATION: IncarnationId = IncarnationId(STORE.0);

/// Opens a copy of the latest state, or of a moment at which a replica was looked at.
pub(crate) fn check(cx: &mut Context, cluster: &Cluster, replicas: &ReplicaChecker) -> Result<(), Violation> {
    // Other mutants are left to their own checks.
    let is_wanted = cx.planted.is_none_or(|planted| planted == Planted::CopyArchives);
    let Some(bucket) = cluster.bucket.as_ref().filter(|_| is_wanted) else { return Ok(()) };
    let (mut rng, now, source) = (cx.rng.copies.fork(), cx.now(), bucket.store.inner().fork());
    let moment = replicas.draw_millis(&mut rng).filter(|_| rng.u8(..3) > 0).map_or(Moment::Latest, Moment::Time);
    let founding = match found(&source, &moment, now / MILLI) {
        Ok(Some(founding)) => founding,
        Ok(None) => return Ok(()),
        Err(refusal) => return Err(Check::Restore.says(format!("a scratch copy{moment} is refused: {refusal}"))),
    };
    let document = String::from_utf8_lossy(&founding.first.encode()).into_owned();
    let faults = cx.options.store.map_or_else(PerMille::default, |trouble| trouble.per_mille());
    let mut copy = ScratchCopy {
        node: Node::new(0, STORE, 0, 100),
        founder: None,
        mistaken_claim: cx.planted.map(|_| ArchiveClaim { document, may_continue: true, ..bucket.claim() }),
        source: FaultyObjects::new(source, faults, rng.u64(..)),
        founding,
        options: &cx.options,
        replicas,
        now,
        crashes_left: rng.u32(..=COPY_CRASHES_MAX),
        steps_per_crash: 1 << rng.u32(2..7),
        rng,
        is_ordering: false,
        inbox: Vec::new(),
        looked_at: BTreeSet::new(),
        compared: 0,
    };
    copy.play().map_err(|violation| violation.check.says(format!("a scratch copy{moment}: {}", violation.sentence)))?;
    cx.counts.copied_tablets += copy.compared;
    Ok(())
}

/// The founding of an empty folder, or why a standalone node refuses it. None for a moment outside of the archive, or in a gap.
fn found(source: &MemoryObjects, moment: &Moment, now_ms: u64) -> Result<Option<Founding>, String> {
    let archive = ArchivePlace { store: place().store, bucket: place().bucket, path: layout().path().to_owned() };
    let wish = Wish { role: Role::Scratch(moment.clone()), archive, restores_to_latest: false };
    let planner = finished_planner(source, now_ms, wish.role.target());
    let (plan, survey) = planner.finished().zip(planner.survey()).ok_or("the planner has no result")?;
    let finding = Finding { plan: plan.clone().map(|plan| PlannedRestore::of(plan, survey)), owner: survey.owner.clone() };
    if let Moment::Time(wanted_ms) = *moment {
        let Ok(plan) = &finding.plan else { return Ok(None) };
        if plan.end.millis() < wanted_ms || plan.last_write.millis() == 0 || plan.shards.iter().any(|shard| shard.gap.is_some()) {
            return Ok(None);
        }
    }
    match (founding::decide(Some(&wish), &Folder::default(), Some(&finding), now_ms)?, finding.plan) {
        (Decision::Found(beginning), Ok(plan)) => Ok(Some(Founding::new(&wish, STORE, INCARNATION, &beginning, plan.feature_level, 1))),
        (other, _) => Err(format!("an empty folder is not founded: {other:?}")),
    }
}

struct ScratchCopy<'a> {
    node: Node,
    founding: Founding,
    /// The founder of the running process; none once that is ready.
    founder: Option<Founder>,
    /// The claim of [`Planted::CopyArchives`].
    mistaken_claim: Option<ArchiveClaim>,
    source: FaultyObjects<MemoryObjects>,
    options: &'a Options,
    replicas: &'a ReplicaChecker,
    rng: Rng,
    /// The copy's own time, in microseconds.
    now: u64,
    crashes_left: u32,
    /// The process crashes before one of this many durable steps, on average.
    steps_per_crash: u32,
    /// Whether an order waits for its answer.
    is_ordering: bool,
    inbox: Vec<Event<Token>>,
    /// The shards whose tablets were looked at since the process started.
    looked_at: BTreeSet<ShardId>,
    /// How often a tablet could be compared with its parent.
    compared: u64,
}

impl ScratchCopy<'_> {
    fn play(&mut self) -> Result<(), Violation> {
        let identity = &mut self.node.disk.identity;
        identity.format = self.founding.first.feature_level().0;
        identity.catalog = serde_json::to_value(first_catalog(&self.founding.first)).map_err(failed)?;
        self.start()?;
        let (deadline, mut tick_at, mut end) = (self.now + RESTORED_BOUND, self.now, None);
        while end.is_none_or(|end| self.now < end) {
            if self.inbox.is_empty() || self.now >= tick_at {
                self.now = self.now.max(tick_at);
                tick_at = self.now + self.node.tick_micros();
                self.inbox.push(Event::Tick);
            }
            let waits_for = self.direct()?;
            self.turn()?;
            end = self.founder.is_none().then(|| end.unwrap_or(self.now + COPY_WATCHED));
            if let Some(what) = waits_for.filter(|_| self.now > deadline) {
                return Err(Check::Liveness.says(format!("it does not become ready: {what}")));
            }
        }
        Ok(())
    }

    fn start(&mut self) -> Result<(), Violation> {
        let tier = TierSettings { read_only: self.mistaken_claim.is_none(), ..bucket::settings(self.options) };
        self.node.start(self.options, Some(tier), self.rng.u64(..), self.now).map_err(failed)?;
        self.inbox.push(self.node.disk_event(self.now));
        let (zone, peer, client_host) = Default::default();
        let address = NodeAddress { store: STORE, zone, peer, client_host, plain_port: 0, cluster_port: 0 };
        let settings = founding::Settings { patience_ms: u64::MAX, ..founding::Settings::default() };
        self.founder = Some(Founder::new(address, INCARNATION, Some(self.founding.clone()), settings));
        self.is_ordering = false;
        self.looked_at.clear();
        Ok(())
    }

    fn restart(&mut self) -> Result<(), Violation> {
        self.node.crash(&mut self.rng, false);
        self.inbox.clear();
        self.start()
    }

    /// Gives the founder's next order. Returns what the start waits for, if it does.
    fn direct(&mut self) -> Result<Option<String>, Violation> {
        let (Some(founder), Some(host)) = (&mut self.founder, &self.node.host) else { return Ok(None) };
        if self.is_ordering {
            return Ok(Some("an order has no answer".to_owned()));
        }
        let report = host.report();
        let step = match founder.step(self.now / MILLI, &report) {
            // Bits that flip in several reads of one object end the start, and its user starts it again.
            Err(why) if why.contains("is damaged") && self.options.store.is_some_and(|trouble| trouble.flipped > 0) => {
                return self.restart().map(|()| Some(why));
            }
            step => step.map_err(failed)?,
        };
        let order = match step {
            founding::Step::Wait(what) => return Ok(Some(what)),
            founding::Step::Order(order) => Some(order),
            founding::Step::Ready => {
                self.founder = None;
                self.mistaken_claim.clone().map(|claim| OrderKind::OpenArchive { claim })
            }
        };
        let epoch = self.node.disk.identity.epoch;
        let order = order.map(|order| Order { epoch, cluster: STANDALONE.to_owned(), incarnation: INCARNATION, store: STORE, order });
        self.is_ordering = order.is_some();
        self.inbox.extend(order.map(|order| Event::Order { order: Box::new(order), ticket: 0 }));
        Ok(None)
    }

    fn turn(&mut self) -> Result<(), Violation> {
        self.now += MILLI;
        let (moment, events) = (self.node.moment(self.now), std::mem::take(&mut self.inbox));
        let effects = self.node.host.as_mut().map(|host| host.turn(moment, events)).unwrap_or_default();
        self.look_at_new_replicas()?;
        for effect in effects {
            let is_done_later = matches!(effect, Effect::WriteLog { .. } | Effect::Flush { .. } | Effect::Make(_));
            let is_durable = is_done_later || Step::of_effect(&effect).is_some();
            if is_durable && self.crashes_left > 0 && self.rng.u32(..self.steps_per_crash) == 0 {
                self.crashes_left -= 1;
                return self.restart();
            }
            let event = self.execute(effect)?;
            self.inbox.extend(event);
        }
        Ok(())
    }

    /// Disk and bucket answer at once.
    fn execute(&mut self, effect: Effect<Token>) -> Result<Option<Event<Token>>, Violation> {
        let disk = &mut self.node.disk;
        Ok(match effect {
            Effect::Call(call) if call.request.is_write() => {
                return Err(Check::Bucket.says(format!("it writes {} to its source", call.request.key())));
            }
            Effect::Call(call) => {
                Some(Event::Answered { id: call.id, answered: self.source.answer(self.now / MILLI, call.request).result })
            }
            Effect::WriteLog { batch, id } => {
                disk.log.write(batch).map_err(failed)?;
                Some(Event::LogWritten(id))
            }
            Effect::PurgeLog => Some(Event::Purged { late: disk.log.purge().map_err(failed)?, disk_bytes: disk.log.disk_bytes() }),
            Effect::Flush { shard, generation, applied, tablet } => {
                tablet.flush().map_err(failed)?;
                Some(Event::Flushed { shard, generation, applied: Ok(applied) })
            }
            Effect::Make(making) => Some(Event::Made(Box::new(making.perform(&*disk.tablets)))),
            Effect::RetainTablet { shard, keep, .. } => disk.tablets.retain(shard, keep).map(|()| None).map_err(failed)?,
            Effect::StoreIdentity(identity) => {
                disk.identity = identity;
                None
            }
            Effect::Files(work) => {
                if let FilesWork::Seal { shard, tablet } = &work {
                    self.check_cut(*shard, tablet.as_ref())?;
                    self.compare(*shard, tablet.as_ref())?;
                }
                self.node.disk.work_with_files(work, self.options).map(|done| Event::Files(Box::new(done)))
            }
            Effect::Prefetch(job) => {
                let now_ms = self.node.moment(self.now).monotonic_ms;
                Some(Event::Prefetched(Box::new(job.perform(|| now_ms))))
            }
            Effect::Answer { answer: Answer::Refused { message, .. }, .. } if self.founder.is_some() => return Err(failed(message)),
            Effect::Answer { .. } => {
                self.is_ordering = false;
                None
            }
            // It has no clients and no peers.
            _ => None,
        })
    }

    fn check_cut(&self, shard: ShardId, tablet: &dyn Tablet) -> Result<(), Violation> {
        let Some(origin) = self.founding.first.shard(shard).and_then(|shard| shard.origin) else { return Ok(()) };
        let applied = tablet.get(TabletFamily::System, APPLIED_KEY).map_err(failed)?.and_then(|bytes| Applied::decode(&bytes));
        let Some(Applied { index, .. }) = applied.filter(|applied| applied.index > origin.cut.index) else { return Ok(()) };
        Err(Check::Restore.says(format!("shard {shard} is restored up to entry {index}, past its cut {}", origin.cut.index)))
    }

    /// Compares each tablet as a process first opens it, so what a crash left is compared too. Later the leader removes expired keys.
    fn look_at_new_replicas(&mut self) -> Result<(), Violation> {
        let Some(host) = self.node.host.as_ref().filter(|_| self.looked_at.len() < self.founding.first.shards.len()) else { return Ok(()) };
        for replica in host.report().shards {
            let origin = self.founding.first.shard(replica.shard).and_then(|shard| shard.origin);
            if self.looked_at.insert(replica.shard) && origin.is_some_and(|origin| replica.hlc <= origin.cut.hlc) {
                let tablet = self.node.disk.tablets.newest(replica.shard);
                let tablet = tablet.ok_or_else(|| Check::Restore.says(format!("shard {} has no tablet", replica.shard)))?;
                self.compare(replica.shard, tablet.as_ref())?;
            }
        }
        Ok(())
    }

    /// A tablet holds what a replica of its parent held at the cut, if one was seen there.
    fn compare(&mut self, shard: ShardId, tablet: &dyn Tablet) -> Result<(), Violation> {
        let Some(origin) = self.founding.first.shard(shard).and_then(|shard| shard.origin) else { return Ok(()) };
        let Some(before) = self.replicas.shown_at(origin.shard, origin.cut.index) else { return Ok(()) };
        let (held, parent, index) = (shown(tablet).map_err(failed)?, origin.shard, origin.cut.index);
        self.compared += 1;
        if held == before {
            return Ok(());
        }
        Err(Check::Restore.says(format!("shard {shard} holds {held:?}, and its parent {parent} held {before:?} at entry {index}")))
    }
}

fn failed(error: impl Display) -> Violation {
    Check::Host.says(error.to_string())
}
