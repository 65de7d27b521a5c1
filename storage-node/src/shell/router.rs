//! The router: from a call to the node that leads its shard, and back.
//!
//! A command that certainly had no effect is held and tried again until its deadline, since clients give up redirects within half a second. One
//! that may have had an effect is never tried again.

use super::{
    deadline,
    driver::{HostHandle, Token},
    peer_client::Peers,
    segments,
};
use crate::{
    host::{Command, Grant, Leased, NotDone, Outcome, ReadLease, ReplyRoom},
    limits,
    routes::{Route, RouteTable},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use strata_base::{ShardId, StoreId};
use strata_kv::{
    ErrorReply, Reply,
    command::{
        Call, Run,
        scan::{self, Cursor},
    },
    session::Port,
};
use strata_telemetry::{child_span, spans};
use tokio::{
    sync::{oneshot, watch},
    time::{Instant, timeout_at},
};
use tracing::{Instrument, Span};

mod archived;
mod table;
mod waiting;

use table::{Binding, REPLACED};
pub(super) use waiting::Abandoned;
pub use waiting::WaitingCall;

/// How long a command is held before the next try, unless the routes change first.
const HOLD: Duration = Duration::from_millis(20);

/// Finds leaders.
#[derive(Clone)]
pub struct Router {
    host: HostHandle,
    peers: Peers,
    table: Binding,
}

/// Where a part of a call goes.
#[derive(Clone, Debug)]
struct Target {
    shard: ShardId,
    /// A slot of it, for MOVED.
    slot: u16,
}

/// A command that is on its way to the leader of its shard, while others of its connection are begun.
pub struct Begun {
    /// The command.
    pub call: Call,
    outcome: Fate,
    target: Target,
    room: ReplyRoom,
    deadline: Instant,
}

/// What became of a command, once it is known.
enum Fate {
    Awaited(oneshot::Receiver<Outcome>),
    Known(Outcome),
}

impl Begun {
    /// The shard it went to.
    pub fn shard(&self) -> ShardId {
        self.target.shard
    }

    /// What to answer where it had no effect, and may not be tried again, since one of those behind it has passed it: a later one on the same shard, either of
    /// them a write. `None` otherwise; waits until that is known.
    pub async fn refusal(&mut self, port: Port, behind: impl Iterator<Item = &mut Begun>) -> Option<Reply> {
        let &Outcome::NotDone(why) = self.settle().await else { return None };
        if self.room.is_spent() {
            return None;
        }
        let (shard, is_write) = (self.target.shard, self.call.spec.is_write());
        for later in behind.filter(|later| later.target.shard == shard && (is_write || later.call.spec.is_write())) {
            if !matches!(later.settle().await, Outcome::NotDone(_)) {
                return Some(overdue(port, why));
            }
        }
        None
    }

    /// Waits until its outcome is known.
    async fn settle(&mut self) -> &Outcome {
        let outcome = match std::mem::replace(&mut self.outcome, Fate::Known(Outcome::NotDone(NotDone::Deadline))) {
            Fate::Awaited(mut receiver) => outcome_of(&self.call, &mut receiver, self.deadline).await,
            Fate::Known(outcome) => outcome,
        };
        self.outcome = Fate::Known(outcome);
        let Fate::Known(outcome) = &self.outcome else { unreachable!("it was just settled") };
        outcome
    }
}

/// A command that was begun, and the node that it goes to.
pub type Outgoing = (StoreId, Command<Token>);

impl Router {
    /// A router for the default table, over a host and its peers.
    pub fn new(host: HostHandle, peers: Peers) -> Router {
        Router { host, peers, table: Binding::DEFAULT }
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
    pub fn routes(&self) -> Arc<RouteTable> {
        self.host.routes.borrow().clone()
    }

    /// The shortest way: a read of one shard that this node leads, and may answer for without asking anybody. `may_pass` says whether nothing that
    /// the connection has begun on the shard is unanswered, and `is_read_only` whether a follower may answer, too. With the shard, if a lease was asked.
    pub fn read_at_once(
        &self,
        (port, is_read_only): (Port, bool),
        call: &Call,
        may_pass: impl Fn(ShardId) -> bool,
    ) -> (Leased, Option<ShardId>) {
        let is_of_one_shard = match call.spec.run {
            Run::Keyed { .. } => call.patience().is_none(),
            // On the cluster port the walk of a node may have to begin in another shard.
            Run::Cursor(_) => port == Port::Plain,
            _ => false,
        };
        // A walk over all keys is not to miss one that its node has not heard of yet.
        let is_read_only = is_read_only && matches!(call.spec.run, Run::Keyed { .. });
        match self.lease_for(call, is_read_only, may_pass).filter(|_| is_of_one_shard) {
            Some((shard, lease)) => (self.host.read_by_lease(&lease, call), Some(shard)),
            None => (Leased::Host, None),
        }
    }

    fn lease_for(&self, call: &Call, is_read_only: bool, may_pass: impl Fn(ShardId) -> bool) -> Option<(ShardId, Arc<ReadLease>)> {
        let slot = call.slot().ok()??;
        let routes = self.host.routes.borrow();
        let shard = self.table(&routes)?.by_slot(slot).map(|route| route.shard).filter(|shard| may_pass(*shard))?;
        routes.lease(shard).or_else(|| routes.follower_lease(shard).filter(|_| is_read_only)).map(|lease| (shard, lease.clone()))
    }

    /// The shard of a call for one slot.
    pub fn shard_of(&self, call: &Call) -> Option<ShardId> {
        Some(self.table(&self.routes())?.by_slot(call.slot().ok()??)?.shard)
    }

    /// Reads a shard that this node follows, for a client that may read followers. None where the leader is to be asked: it is a write, this node has no
    /// replica, or it cannot prove that its data is recent enough. It is waited for that only until `deadline`.
    pub async fn read_follower(&self, call: &Call, deadline: Instant) -> Option<Reply> {
        let (Run::Keyed { .. }, false, None) = (call.spec.run, call.spec.is_write(), call.patience()) else { return None };
        let mut routes = self.host.routes.clone();
        loop {
            routes.mark_unchanged();
            let (_, lease) = self.lease_for(call, true, |_| true)?;
            match self.host.read_by_lease(&lease, call) {
                Leased::Reply(reply) => return Some(reply),
                Leased::Disk(grant) => return self.read_granted(call, grant).await,
                Leased::Host if lease.lasts(self.host.clock.monotonic_ms()) => return None,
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
    async fn read_granted(&self, call: &Call, grant: Box<Grant>) -> Option<Reply> {
        let (token, mut outcome) = Token::channel(&spans::current());
        let shard = self.shard_of(call)?;
        let command = Command { shard, call: call.clone(), is_beside_queue: true, grant: Some(grant), room: ReplyRoom::default(), token };
        self.host.submit(vec![command]);
        match outcome_of(call, &mut outcome, command_deadline()).await {
            Outcome::Reply(reply) => Some(reply),
            Outcome::NotDone(_) | Outcome::Unknown(_) => None,
        }
    }

    /// The short way, for most calls: one shard that has a leader, which only on the plain port may be another node. The command is added to `batch`, which is to
    /// be submitted before anything is waited for. All of a batch go by the same routes, so that no two for one shard go to different nodes.
    pub fn begin(
        &self,
        routes: &RouteTable,
        (port, call, grant, span): (Port, Call, Option<Box<Grant>>, &Span),
        batch: &mut Vec<Outgoing>,
        room: &ReplyRoom,
        is_beside_queue: impl Fn(ShardId) -> bool,
    ) -> Result<Begun, Call> {
        let own = self.host.store;
        let slot = if let (Run::Keyed { .. }, None) = (call.spec.run, call.patience()) { call.slot().ok().flatten() } else { None };
        let Some((slot, shard, leader)) = slot.and_then(|slot| {
            let route = self.table(routes)?.by_slot(slot)?;
            Some((slot, route.shard, route.leader.filter(|leader| *leader == own || port == Port::Plain)?))
        }) else {
            return Err(call);
        };
        let (token, outcome) = Token::channel(span);
        let is_beside_queue = is_beside_queue(shard);
        // Who was granted a read has it here.
        let to = if grant.is_some() { own } else { leader };
        batch.push((to, Command { shard, call: call.clone(), is_beside_queue, grant, room: room.clone(), token }));
        Ok(Begun {
            call,
            outcome: Fate::Awaited(outcome),
            target: Target { shard, slot },
            room: room.clone(),
            deadline: command_deadline(),
        })
    }

    /// Gives what was begun to the leaders, to each in the order of calls.
    pub fn submit(&self, batch: &mut Vec<Outgoing>) {
        let mut by_leader: BTreeMap<StoreId, Vec<Command<Token>>> = BTreeMap::new();
        for (to, command) in batch.drain(..) {
            by_leader.entry(to).or_default().push(command);
        }
        for (to, commands) in by_leader {
            if to == self.host.store { self.host.submit(commands) } else { self.peers.forward(to, commands) }
        }
    }

    /// Ends what was begun; what had no effect goes the long way. `None` where it had no room for its reply and `may_come_late` is false: it
    /// would be done after its successors.
    pub async fn finish(&self, port: Port, mut begun: Begun, may_come_late: bool, span: &Span) -> Option<Reply> {
        begun.settle().await;
        let Begun { call, outcome, target, room, deadline } = begun;
        let deadline = match outcome {
            // Those behind it wait for their turns: none may take as long again.
            // What was refused behind one that needs the bucket has not been tried yet.
            Fate::Known(Outcome::NotDone(why)) if why != NotDone::Frozen && !room.is_spent() && deadline::has_come(deadline) => {
                return Some(overdue(port, why));
            }
            Fate::Known(Outcome::NotDone(_)) if !room.is_spent() => deadline,
            Fate::Known(Outcome::NotDone(_)) if !may_come_late => return None,
            // It has waited for its client to take the replies before it, which is nobody else's delay.
            Fate::Known(Outcome::NotDone(_)) | Fate::Awaited(_) => command_deadline(),
            Fate::Known(outcome) => return Some(to_reply(outcome)),
        };
        Some(self.route_one(port, call, target, deadline).instrument(span.clone()).await)
    }

    /// The long way: any call, to any node.
    pub async fn route(&self, port: Port, call: Call) -> Reply {
        let deadline = command_deadline();
        match call.spec.run {
            Run::Keyed { .. } | Run::Watch(_) => self.route_keyed(port, call, deadline).await,
            Run::EveryShard { .. } => self.route_everywhere(port, call, deadline).await,
            Run::Slot(_) => match call.slot() {
                Ok(slot) => self.route_slot(port, call, slot.unwrap_or_default(), deadline).await,
                Err(error) => Reply::Error(error),
            },
            Run::Cursor(_) => self.route_cursor(port, call, deadline).await,
            Run::AnyShard(_) => self.route_anywhere(port, call, deadline).await,
            Run::UntilArchived(_) => self.wait_archived(&call).await,
            Run::Exec | Run::Connection(_) => Reply::Error(ErrorReply::new("ERR this command is answered by the connection")),
        }
    }

    async fn route_keyed(&self, port: Port, call: Call, deadline: Instant) -> Reply {
        match (port, call.slot()) {
            (_, Ok(Some(slot))) => self.route_slot(port, call, slot, deadline).await,
            // A count of keys that is none: any shard refuses it in the command's own words.
            (_, Ok(None)) => self.route_slot(Port::Plain, call, 0, deadline).await,
            (Port::Cluster, Err(error)) => Reply::Error(error),
            (Port::Plain, Err(_)) => self.route_split(call, deadline).await,
        }
    }

    async fn route_slot(&self, port: Port, call: Call, slot: u16, deadline: Instant) -> Reply {
        let find = |routes: &RouteTable| self.table(routes).map_or(Some(Err(REPLACED)), |table| Some(Ok(table.by_slot(slot)?.shard)));
        match self.await_route(deadline, find).await {
            Some(Ok(shard)) => self.route_one(port, call, Target { shard, slot }, deadline).await,
            Some(Err(replaced)) => replaced,
            None => nobody_leads(port),
        }
    }

    /// A step of a walk over the keys. On the cluster port a node walks the shards that name it first, whoever leads them: a leader that moves
    /// loses a client no keys.
    async fn route_cursor(&self, port: Port, mut call: Call, deadline: Instant) -> Reply {
        let slot = match call.slot() {
            Ok(slot) => slot.unwrap_or_default(),
            Err(error) => return Reply::Error(error),
        };
        if port == Port::Plain {
            return self.route_slot(port, call, slot, deadline).await;
        }
        let (own, routes) = (self.host.store, self.routes());
        let Some(table) = self.table(&routes) else { return REPLACED };
        let next_of = |slot: u16| {
            let mine = table.in_slot_order().into_iter().filter(|route| route.stores.first() == Some(&own)).map(|route| route.slots);
            mine.filter(|slots| slots.last() >= slot).map(|slots| slots.first().max(slot)).min()
        };
        match next_of(slot) {
            None => return Reply::Array(vec![Reply::bulk("0"), Reply::Array(Vec::new())]),
            Some(next) if next == slot => {}
            Some(next) => call.arguments[1] = Cursor::at_slot(next).as_u64().to_string().into(),
        }
        let slot = next_of(slot).unwrap_or(slot);
        let reply = self.route_slot(Port::Plain, call, slot, deadline).await;
        scan::redirect(reply, next_of)
    }

    async fn route_split(&self, call: Call, deadline: Instant) -> Reply {
        let routes = self.routes();
        let Some(table) = self.table(&routes) else { return REPLACED };
        let order = table.in_slot_order();
        let shard_of = |slot: u16| order.iter().position(|route| route.slots.served().contains(slot)).unwrap_or(usize::MAX);
        let parts = match call.split(shard_of) {
            Ok(parts) => parts,
            Err(error) => return Reply::Error(error),
        };
        let mut replies = Vec::with_capacity(parts.len());
        let mut under_way = Vec::with_capacity(parts.len());
        for part in parts {
            let Some(route) = order.get(part.shard) else { return nobody_leads(Port::Plain) };
            let target = Target { shard: route.shard, slot: route.slots.first() };
            under_way.push(async { (part.key_order, self.route_one(Port::Plain, part.call, target, deadline).await) });
        }
        for reply in futures_util::future::join_all(under_way).await {
            replies.push(reply);
        }
        call.merge(replies)
    }

    async fn route_everywhere(&self, port: Port, call: Call, deadline: Instant) -> Reply {
        let routes = self.routes();
        let Some(table) = self.table(&routes) else { return REPLACED };
        let all = table.in_slot_order();
        let own = |route: &&&Route| port == Port::Plain || route.leader == Some(self.host.store);
        if all.is_empty() {
            return nobody_leads(port);
        }
        let under_way = all.iter().filter(own).map(|route| {
            let target = Target { shard: route.shard, slot: route.slots.first() };
            // On the cluster port a node answers for what it leads; where leadership has just moved, the command follows it.
            async { (Vec::new(), self.route_one(Port::Plain, call.clone(), target, deadline).await) }
        });
        let replies = futures_util::future::join_all(under_way.collect::<Vec<_>>()).await;
        call.merge(replies)
    }

    async fn route_anywhere(&self, port: Port, call: Call, deadline: Instant) -> Reply {
        let routes = self.routes();
        let own = |route: &&&Route| port == Port::Plain || route.leader == Some(self.host.store);
        let mut reply = Reply::Null;
        let Some(table) = self.table(&routes) else { return REPLACED };
        for route in table.in_slot_order().iter().filter(own) {
            let target = Target { shard: route.shard, slot: route.slots.first() };
            reply = self.route_one(Port::Plain, call.clone(), target, deadline).await;
            if reply != Reply::Null {
                break;
            }
        }
        reply
    }

    /// Tries until the command is done, refused, of unknown fate, or overdue.
    async fn route_one(&self, port: Port, call: Call, target: Target, deadline: Instant) -> Reply {
        let mut routes = self.host.routes.clone();
        loop {
            let leader = {
                let routes = routes.borrow_and_update();
                let is_current = |route: &&Route| self.table(&routes).is_some_and(|table| table.id == route.table);
                let Some(route) = routes.by_shard(target.shard).filter(is_current) else { return REPLACED };
                route.leader
            };
            let mut why = NotDone::NotLeader(None);
            if let Some(leader) = leader {
                if leader != self.host.store && port == Port::Cluster {
                    return self.moved(target.slot, leader);
                }
                let attempt = child_span!(&spans::current(), "attempt", shard = %target.shard, %leader);
                match self.try_once(&call, &target, leader).instrument(attempt).await {
                    Outcome::NotDone(refused) => why = refused,
                    outcome => return to_reply(outcome),
                }
            }
            if deadline::has_come(deadline) {
                return overdue(port, why);
            }
            hold(&mut routes, deadline).await;
        }
    }

    async fn try_once(&self, call: &Call, target: &Target, leader: StoreId) -> Outcome {
        let (token, mut outcome) = Token::channel(&spans::current());
        // This connection waits for each command in turn here, so nothing of its own can be ahead in that shard's queue.
        let (shard, is_beside_queue, room) = (target.shard, !call.spec.is_write() && call.patience().is_none(), ReplyRoom::default());
        // What waits is not to be given to a client that went away.
        let _abandoned = call.patience().map(|_| Abandoned(room.clone()));
        let command = Command { shard, call: call.clone(), is_beside_queue, grant: None, room, token };
        if leader == self.host.store {
            self.host.submit(self.host.read_now(command).into_iter().collect());
        } else {
            self.peers.forward(leader, vec![command]);
        }
        outcome_of(call, &mut outcome, command_deadline()).await
    }

    async fn await_route<R>(&self, deadline: Instant, find: impl Fn(&RouteTable) -> Option<R>) -> Option<R> {
        let mut routes = self.host.routes.clone();
        loop {
            if let Some(found) = find(&routes.borrow_and_update()) {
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
        let routes = self.host.routes.borrow();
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

/// What became of a command. Whoever has it answers by its deadline; one that hangs, on a disk perhaps, holds no client.
async fn outcome_of(call: &Call, outcome: &mut oneshot::Receiver<Outcome>, deadline: Instant) -> Outcome {
    match timeout_at(deadline + deadline::GRACE, outcome).await {
        Ok(Ok(outcome)) => outcome,
        Ok(Err(_)) => Outcome::Unknown("the node is stopping"),
        Err(_) if call.spec.is_write() => Outcome::Unknown("the node did not answer in time"),
        Err(_) => Outcome::NotDone(NotDone::Deadline),
    }
}

fn to_reply(outcome: Outcome) -> Reply {
    match outcome {
        Outcome::Reply(reply) => reply,
        Outcome::Unknown(reason) => unknown(reason),
        Outcome::NotDone(why) => overdue(Port::Plain, why),
    }
}

fn unknown(reason: &str) -> Reply {
    Reply::Error(ErrorReply::new(format!("UNKNOWN the command may have been applied: {reason}")))
}

fn nobody_leads(port: Port) -> Reply {
    match port {
        Port::Plain => Reply::Error(ErrorReply::fixed("ERR shard has no leader; the command was not executed, try again")),
        Port::Cluster => Reply::Error(ErrorReply::fixed("CLUSTERDOWN Hash slot not served")),
    }
}

/// The command certainly had no effect. Only cluster clients understand an invitation to try again.
fn overdue(port: Port, why: NotDone) -> Reply {
    match (port, why) {
        (_, NotDone::NotLeader(_) | NotDone::Stopped) => nobody_leads(port),
        (_, NotDone::Frozen) => Reply::Error(segments::UNAVAILABLE),
        (_, NotDone::Loading) => Reply::Error(ErrorReply::fixed(
            "LOADING the restore has not fetched this data yet; the command was not executed, try again or see the conditions of the KVCluster",
        )),
        (Port::Cluster, NotDone::Busy | NotDone::Deadline) => {
            Reply::Error(ErrorReply::fixed("TRYAGAIN shard is busy; the command was not executed"))
        }
        (Port::Plain, NotDone::Busy | NotDone::Deadline) => {
            Reply::Error(ErrorReply::fixed("ERR shard is busy; the command was not executed, try again"))
        }
    }
}
