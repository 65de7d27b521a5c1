//! The router: from a call to the node that leads its shard, and back.
//!
//! A command that certainly had no effect is held and tried again until its deadline, since clients give up redirects within half a second. One
//! that may have had an effect is tried again only if it has a [tag](crate::pipeline::retry).

use crate::{
    host::{Command, Grant, Leased, NotDone, Outcome, ReadLease, ReplyRoom},
    limits,
    pipeline::retry::Attempts,
    routes::{Route, RouteTable, TableRoutes},
    shell::{
        client::{eviction::Gauge, node_view::NodeView},
        peer::client::Peers,
        runtime::{
            deadline,
            threads::{HostHandle, Routes, Token},
        },
    },
};
use replies::{nobody_leads, to_reply, unanswered, unknown};
use std::{
    ops::ControlFlow,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use strata_base::{ShardId, SlotRange, StoreId};
use strata_kv::{
    ErrorReply, Reply, RequestId,
    command::{Call, Run},
    connection::session::Port,
};
use strata_telemetry::{child_span, spans};
use tokio::{
    sync::watch,
    time::{Instant, timeout_at},
};
use tracing::Instrument;

mod archived;
mod batch;
mod change_stream;
mod coverage;
mod cross_shard;
mod cursors;
mod fan_out;
mod memory;
mod replies;
mod table;
mod waiting;
mod window;

pub use batch::{Batch, Begun};
pub use cross_shard::TransactionCounts;
use memory::{MemoryWait, ReplyMemory};
pub use replies::NO_MEMORY;
use table::{Binding, REPLACED};
pub(in crate::shell) use waiting::Abandoned;
use window::{ReplyWindow, ReplyWindows};

/// How long a command is held before the next try, unless the routes change first.
const HOLD: Duration = Duration::from_millis(20);

/// Finds leaders.
#[derive(Clone)]
pub struct Router {
    host: HostHandle,
    peers: Peers,
    node: Arc<NodeView>,
    table: Binding,
    /// Chooses among the streams to another node.
    client_id: u64,
    /// The number of batches that its connection has begun. None for the node's own router, whose tasks send side by side.
    batches: Option<Arc<AtomicU64>>,
    /// None for the node's own router.
    memory: Option<Arc<ReplyMemory>>,
    /// Shared by all routers of the node.
    cursors: Arc<cursors::Cursors>,
    rounds: Arc<Mutex<coverage::Rounds>>,
    windows: Arc<ReplyWindows>,
    threads: Arc<cross_shard::Threads>,
    /// In the router of one blocking call: whether its client has withdrawn it.
    withdrawn: Option<watch::Receiver<bool>>,
}

/// Where a part of a call goes.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The shard.
    pub shard: ShardId,
    /// Its slots, when the call was routed.
    slots: SlotRange,
    /// One of them, for MOVED.
    slot: u16,
}

/// An attempt that is under way.
#[derive(Clone, Copy)]
struct Sent {
    shard: ShardId,
    to: StoreId,
    is_repeatable: bool,
    deadline: Instant,
}

impl Target {
    fn of(route: &Route, slot: u16) -> Target {
        Target { shard: route.shard, slots: route.slots, slot }
    }
}

impl Router {
    /// A router for the default table, over a node and its peers.
    pub fn new(node: Arc<NodeView>, peers: Peers) -> Router {
        let host = node.host.clone();
        let mut rng = fastrand::Rng::with_seed(host.store.0 ^ host.clock.now().wall_ms);
        let (random, threads) = (rng.u32(..), Arc::new(cross_shard::Threads::new(rng.u64(..) ^ host.clock.micros(), &host.memory)));
        let cursors = Arc::new(cursors::Cursors::new(&host.memory));
        let rounds = Arc::new(Mutex::new(coverage::Rounds::new(random)));
        let windows = Arc::new(ReplyWindows::new(std::thread::available_parallelism().map_or(1, |cores| cores.get())));
        Router {
            host,
            peers,
            node,
            table: Binding::DEFAULT,
            client_id: 0,
            batches: None,
            memory: None,
            cursors,
            rounds,
            windows,
            threads,
            withdrawn: None,
        }
    }

    /// The router of one client connection.
    #[must_use]
    pub fn for_client(&self, client_id: u64, gauge: Arc<Gauge>) -> Router {
        Router { client_id, batches: Some(Arc::default()), memory: Some(Arc::new(ReplyMemory::new(gauge))), ..self.clone() }
    }

    /// Has the other nodes repeat a SCRIPT LOAD or SCRIPT FLUSH that succeeded here. Other calls are ignored.
    pub async fn share_scripts(&self, call: &Call) {
        match call.spec.name {
            "script|load" => self.peers.change_scripts(Some(call.arguments[2].clone())).await,
            "script|flush" => self.peers.change_scripts(None).await,
            _ => {}
        }
    }

    /// Who leads what, now.
    pub fn routes(&self) -> Routes {
        self.host.current_routes()
    }

    /// The id of the first command of a new batch. Nothing earlier of this connection may be under way to the same shard.
    fn next_batch(&self, routes: &RouteTable) -> Option<RequestId> {
        routes.request_id(self.client_id, self.batches.as_ref()?.fetch_add(1, Ordering::Relaxed) + 1, self.host.clock.monotonic_ms())
    }

    /// For a call that is a batch of its own.
    fn attempts_of(&self, call: &Call) -> Attempts {
        let is_write = call.spec.is_write();
        Attempts::new(is_write.then(|| self.next_batch(&self.routes())).flatten(), is_write)
    }

    /// Where a call for one slot goes.
    fn target_of(&self, call: &Call) -> Option<Target> {
        let slot = call.slot().ok()??;
        Some(Target::of(self.table(&self.routes())?.by_slot(slot)?, slot))
    }

    /// The lease by which this node reads a shard, as its leader or as a follower.
    fn any_lease(&self, shard: ShardId) -> Option<Arc<ReadLease>> {
        let routes = self.routes();
        routes.lease(shard).or_else(|| routes.follower_lease(shard)).cloned()
    }

    /// The shard of a call for one slot.
    pub fn shard_of(&self, call: &Call) -> Option<ShardId> {
        Some(self.target_of(call)?.shard)
    }

    /// Reads a shard that this node follows, for a client that may read followers. None where the leader is to be asked: it is a write, this node has no
    /// replica, or it cannot prove that its data is recent enough. It is waited for that only until `deadline`.
    pub async fn read_follower(&self, call: &Call, deadline: Instant) -> Option<Reply> {
        let (Run::Keyed { .. }, false, None) = (call.spec.run, call.spec.is_write(), call.patience()) else { return None };
        let mut memory = self.memory_wait();
        loop {
            let room = self.room();
            if let Some(reply) = self.read_follower_into(&room, call, deadline).await {
                room.keep();
                return Some(reply);
            }
            let NotDone::Memory { needed_bytes } = room.shortage()? else { return None };
            if let Err(error) = Box::pin(memory.as_mut()?.wait(needed_bytes, None)).await {
                return Some(Reply::Error(error));
            }
        }
    }

    async fn read_follower_into(&self, room: &ReplyRoom, call: &Call, deadline: Instant) -> Option<Reply> {
        let mut routes = self.host.routes.clone();
        loop {
            routes.mark_unchanged();
            let target = self.target_of(call)?;
            let lease = self.any_lease(target.shard)?;
            match lease.read_into(room, call, Some(target.slots), || self.host.clock.monotonic_ms()) {
                Leased::Reply(reply) => {
                    room.take(&reply);
                    return Some(reply);
                }
                Leased::Disk(grant) => return self.read_granted(room.clone(), call, target, grant).await,
                Leased::Host if room.is_spent() || lease.lasts(self.host.clock.monotonic_ms()) => return None,
                Leased::Host => {}
            }
            if deadline::has_come(deadline) {
                return None;
            }
            // It asks its leader at the next tick, now that somebody wants to read.
            hold(&mut routes, deadline).await;
        }
    }

    /// Reads from the disk what memory lacks.
    async fn read_granted(&self, room: ReplyRoom, call: &Call, target: Target, grant: Box<Grant>) -> Option<Reply> {
        let (token, mut outcome) = Token::channel(&spans::current());
        let (shard, slots) = (target.shard, Some(target.slots));
        let command =
            Command { shard, slots, call: call.clone().into(), is_beside_queue: true, grant: Some(grant), room, token, tag: None };
        self.host.submit(vec![command]);
        match timeout_at(command_deadline() + deadline::GRACE, &mut outcome).await.ok()?.ok()? {
            Outcome::Reply(reply) => Some(reply),
            Outcome::NotDone(_) | Outcome::Unknown(_) => None,
        }
    }

    /// The long way: any call, to any node.
    pub async fn route(&self, port: Port, call: Call) -> Reply {
        let deadline = command_deadline();
        match call.spec.run {
            Run::Keyed { .. } | Run::Watch(_) => self.route_keyed(port, call, deadline).await,
            Run::EveryShard { .. } => Box::pin(self.route_to_slots(&call, &[SlotRange::ALL], deadline)).await,
            Run::Slot(_) | Run::Cursor(_) => match call.slot() {
                Ok(slot) => self.route_slot(port, call, slot.unwrap_or_default(), deadline).await,
                Err(error) => Reply::Error(error),
            },
            Run::AnyShard(_) => Box::pin(self.route_anywhere(port, call, deadline)).await,
            Run::UntilArchived(_) => Box::pin(self.wait_archived(&call)).await,
            Run::Step(_) | Run::Exec | Run::Hop | Run::Connection(_) => {
                Reply::Error(ErrorReply::new("ERR this command is answered by the connection"))
            }
        }
    }

    async fn route_keyed(&self, port: Port, call: Call, deadline: Instant) -> Reply {
        match (port, call.slot()) {
            (_, Ok(Some(slot))) => self.route_slot(port, call, slot, deadline).await,
            // A count of keys that is none: any shard refuses it in the command's own words.
            (_, Ok(None)) => self.route_slot(Port::Plain, call, 0, deadline).await,
            (Port::Cluster, Err(error)) => Reply::Error(error),
            (Port::Plain, Err(_)) if call.spans_shards && (call.merging().is_none() || !call.wrappers.is_empty()) => {
                Box::pin(self.route_across(call)).await
            }
            (Port::Plain, Err(_)) => Box::pin(self.route_split(call, deadline)).await,
        }
    }

    async fn route_slot(&self, port: Port, call: Call, slot: u16, deadline: Instant) -> Reply {
        self.retry_slot(port, (&call, &mut self.attempts_of(&call)), slot, deadline).await
    }

    /// Adds to "no leader" what this node knows of damage in the shard. A shard whose tablet does not open may have no route.
    fn with_damage(&self, shard: Option<ShardId>, reply: Reply) -> Reply {
        let (Reply::Error(error), true) = (&reply, reply == nobody_leads(Port::Plain)) else { return reply };
        let is_it = |damaged: ShardId| shard.map_or_else(|| self.routes().by_shard(damaged).is_none(), |shard| shard == damaged);
        let Some((_, reason)) = self.host.integrity.replicas().into_iter().find(|(damaged, _)| is_it(*damaged)) else { return reply };
        let remedy = "start the other nodes of the shard, or restore the cluster if it has an archive";
        Reply::Error(ErrorReply::new(format!("{}; its replica on this node is damaged ({reason}): {remedy}", error.text())))
    }

    /// Goes on with the attempts of a call for one slot, and returns the client's reply.
    async fn retry_slot(&self, port: Port, (call, attempts): (&Call, &mut Attempts), slot: u16, deadline: Instant) -> Reply {
        let (shard, outcome) = self.try_slot(port, (call, attempts), slot, deadline).await;
        if let Some(read) = attempts.stored_reply_call(&outcome, slot)
            && let Some(reply) = Box::pin(self.read_stored_reply(&read, slot)).await
        {
            return reply;
        }
        self.with_damage(shard, self.conclude(port, call, outcome).await)
    }

    /// None if the read fails. Its error would say that nothing was executed.
    async fn read_stored_reply(&self, read: &Call, slot: u16) -> Option<Reply> {
        // A client that is unblocked meanwhile still gets what was taken for it.
        let router = Router { withdrawn: None, ..self.clone() };
        match router.try_slot(Port::Plain, (read, &mut Attempts::new(None, false)), slot, command_deadline()).await.1 {
            Outcome::Reply(Reply::Error(_)) | Outcome::NotDone(_) | Outcome::Unknown(_) => None,
            Outcome::Reply(reply) => Some(reply),
        }
    }

    /// The reply to a call whose attempts are over. A script that needs other slots begins anew, across shards.
    async fn conclude(&self, port: Port, call: &Call, outcome: Outcome) -> Reply {
        match outcome {
            Outcome::NotDone(NotDone::OtherSlots) => Box::pin(self.route_across(call.clone())).await,
            outcome => to_reply(port, outcome),
        }
    }

    /// Goes on with the attempts of a call for one slot, across splits: a child has the marks of its parent. Also returns the last shard.
    async fn try_slot(
        &self,
        port: Port,
        (call, attempts): (&Call, &mut Attempts),
        slot: u16,
        deadline: Instant,
    ) -> (Option<ShardId>, Outcome) {
        loop {
            let target = match self.await_table(port, deadline, |table| Some(Target::of(table.by_slot(slot)?, slot))).await {
                Ok(target) => target,
                Err(refusal) if refusal == REPLACED => return (None, Outcome::Reply(refusal)),
                Err(_) => return (None, attempts.give_up(NotDone::NotLeader(None))),
            };
            if let Some(outcome) = self.try_shard(port, (call, attempts), target, deadline).await {
                return (Some(target.shard), outcome);
            }
        }
    }

    /// Routes one shard's part of a call for several slots. None if it had no effect and its shard has split: it must be divided anew.
    async fn route_one(&self, port: Port, call: &Call, target: Target, deadline: Instant) -> Option<Reply> {
        let mut attempts = self.attempts_of(call);
        let reply = self.try_shard(port, (call, &mut attempts), target, deadline).await.map(|outcome| to_reply(port, outcome));
        // Both halves would repeat the reply of the whole.
        reply.or_else(|| attempts.is_uncertain().then(|| unknown("its leader was lost while its shard split")))
    }

    /// Tries until the command is done, refused, of unknown fate, or overdue. None if its shard has split.
    async fn try_shard(&self, port: Port, (call, attempts): (&Call, &mut Attempts), target: Target, deadline: Instant) -> Option<Outcome> {
        let (mut routes, mut memory, mut deadline) = (self.host.routes.clone(), self.memory_wait(), deadline);
        loop {
            // After an unknown outcome, only a retry can tell what was taken.
            if self.is_withdrawn() && !attempts.is_uncertain() {
                return Some(Outcome::Reply(Reply::NullArray));
            }
            let leader = {
                routes.mark_unchanged();
                let routes = self.routes();
                let is_current = |route: &&Route| self.table(&routes).is_some_and(|table| table.id == route.table);
                let Some(route) = routes.by_shard(target.shard).filter(is_current) else { return Some(Outcome::Reply(REPLACED)) };
                (route.slots == target.slots).then_some(route.leader)?
            };
            let mut why = NotDone::NotLeader(None);
            if let Some(leader) = leader {
                if leader != self.host.store && port == Port::Cluster {
                    return Some(Outcome::Reply(self.moved(target.slot, leader)));
                }
                let attempt = child_span!(&spans::current(), "attempt", shard = %target.shard, %leader);
                let outcome = Box::pin(self.try_once((call, attempts), &target, leader).instrument(attempt)).await;
                match attempts.end(outcome) {
                    // The next attempt has no tag, so there is nothing to wait for.
                    ControlFlow::Continue(NotDone::Untracked) => continue,
                    ControlFlow::Continue(refused) => why = refused,
                    ControlFlow::Break(outcome) => return Some(outcome),
                }
            }
            memory.iter_mut().for_each(MemoryWait::leave_window);
            if let (NotDone::Memory { needed_bytes }, Some(memory)) = (why, &mut memory) {
                // A blocked command would keep its part of the window for seconds.
                let window = leader.filter(|to| *to != self.host.store && call.patience().is_none()).map(|to| self.windows.of(to));
                let wait = Box::pin(self.unless_withdrawn(attempts.is_uncertain(), memory.wait(needed_bytes, window.as_deref())));
                // Others wait for the keys that a step's transaction holds meanwhile.
                let is_step = matches!(call.spec.run, Run::Step(_));
                match if is_step { timeout_at(deadline + cross_shard::PATIENCE, wait).await } else { Ok(wait.await) } {
                    Ok(Some(Err(error))) if !attempts.is_uncertain() => return Some(Outcome::Reply(Reply::Error(error))),
                    Ok(Some(Err(_))) | Err(_) => return Some(attempts.give_up(why)),
                    Ok(_) if is_step => {}
                    // That wait has a deadline of its own.
                    Ok(_) => deadline = command_deadline(),
                }
                continue;
            }
            if deadline::has_come(deadline) {
                return Some(attempts.give_up(why));
            }
            hold(&mut routes, deadline).await;
        }
    }

    async fn try_once(&self, (call, attempts): (&Call, &mut Attempts), target: &Target, leader: StoreId) -> Outcome {
        let (mut token, outcome) = Token::channel(&spans::current());
        let tag = attempts.begin(leader != self.host.store);
        // This connection waits for each command in turn here, so nothing of its own can be ahead in that shard's queue.
        let (shard, is_beside_queue) = (target.shard, !call.spec.is_write() && call.patience().is_none() && tag.is_none());
        // A reader of the change stream asks many times for one reply, and has its own reservation.
        let room = if strata_kv::connection::consumer::is_for_host(call) { ReplyRoom::default() } else { self.room() };
        // What waits is not to be given to a client that went away.
        let interest = call.is_for_blocked_client().then(|| (Abandoned(room.clone()), token.withdrawable()));
        let command = Command {
            shard,
            slots: Some(target.slots),
            call: call.clone().into(),
            tag,
            is_beside_queue,
            grant: None,
            room: room.clone(),
            token,
        };
        if leader == self.host.store {
            self.host.submit(self.host.read_now(command).into_iter().collect());
        } else {
            self.peers.forward(self.client_id, leader, vec![command]);
        }
        let sent = Sent { shard, to: leader, is_repeatable: attempts.is_repeatable(), deadline: command_deadline() };
        let answer = self.await_answer(sent, self.keep_interest(interest, attempts.is_uncertain(), outcome)).await;
        if matches!(answer, Some(Ok(Outcome::Reply(_)))) {
            room.keep();
        }
        answer.map_or_else(|| unanswered(call), |answer| answer.unwrap_or(Outcome::Unknown("the node is stopping")))
    }

    /// Waits for the answer to an attempt. None once it is overdue, or can be repeated at a new leader. Whoever has a command answers by its
    /// deadline; one that hangs, on a disk perhaps, holds no client.
    async fn await_answer<R>(&self, sent: Sent, answer: impl Future<Output = R>) -> Option<R> {
        const LOOK: Duration = Duration::from_millis(limits::LEADER_LOOK_MILLIS);
        let (mut answer, last) = (std::pin::pin!(answer), sent.deadline + deadline::GRACE);
        let first = sent.deadline + LOOK - Duration::from_millis(limits::COMMAND_DEADLINE_MILLIS);
        let mut look = if sent.is_repeatable && sent.to != self.host.store { first } else { last };
        loop {
            if let Ok(answer) = timeout_at(look, &mut answer).await {
                return Some(answer);
            }
            if look == last || self.routes().by_shard(sent.shard).and_then(|route| route.leader).is_some_and(|leader| leader != sent.to) {
                return None;
            }
            look = deadline::after(LOOK).min(last);
        }
    }

    /// Waits until the routes of the router's table have something. The error is the client's reply.
    async fn await_table<R>(&self, port: Port, deadline: Instant, find: impl Fn(TableRoutes<'_>) -> Option<R>) -> Result<R, Reply> {
        let found = self.await_route(deadline, |routes| self.table(routes).map_or(Some(Err(REPLACED)), |table| find(table).map(Ok))).await;
        found.unwrap_or_else(|| Err(nobody_leads(port)))
    }

    async fn await_route<R>(&self, deadline: Instant, find: impl Fn(&RouteTable) -> Option<R>) -> Option<R> {
        let mut routes = self.host.routes.clone();
        loop {
            routes.mark_unchanged();
            if let Some(found) = find(&self.routes()) {
                return Some(found);
            }
            timeout_at(deadline, routes.changed()).await.ok()?.ok()?;
        }
    }

    /// What a cluster client hears whose call is for a shard that another node leads.
    pub fn misplaced(&self, routes: &RouteTable, call: &Call) -> Option<ErrorReply> {
        let slot = match call.slot() {
            Ok(slot) => slot?,
            Err(error) => return Some(error),
        };
        let leader = self.table(routes)?.by_slot(slot)?.leader.filter(|leader| *leader != self.host.store)?;
        if let Reply::Error(error) = self.moved(slot, leader) { Some(error) } else { None }
    }

    fn moved(&self, slot: u16, leader: StoreId) -> Reply {
        let routes = self.routes();
        match routes.node(leader) {
            Some(node) => Reply::Error(ErrorReply::new(format!("MOVED {slot} {}:{}", node.client_host, node.cluster_port))),
            None => nobody_leads(Port::Cluster),
        }
    }
}

/// Waits for the next try: until the routes are others than those that were last seen, but not for long.
async fn hold(routes: &mut watch::Receiver<Arc<RouteTable>>, deadline: Instant) {
    // Either is a reason to try again.
    let _ = timeout_at(deadline.min(deadline::after(HOLD)), routes.changed()).await;
}

fn command_deadline() -> Instant {
    deadline::after(Duration::from_millis(limits::COMMAND_DEADLINE_MILLIS))
}
