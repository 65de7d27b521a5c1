//! The short ways, for calls of one shard: a read by a lease, and a batch of commands that go to their leaders together.

use super::{Router, Target, command_deadline, overdue, to_reply, unanswered};
use crate::{
    host::{Command, Grant, Leased, NotDone, Outcome, ReplyRoom},
    pipeline::PipelineOrder,
    shell::{
        client::completions::CompletionQueue,
        runtime::{
            deadline,
            threads::{Routes, Token},
        },
    },
};
use std::sync::Arc;
use strata_base::{ShardId, StoreId};
use strata_kv::{
    Reply,
    command::{Call, Run},
    session::Port,
};
use tokio::time::{Instant, timeout_at};
use tracing::{Instrument, Span};

/// Commands that a connection begins before it waits for any. It is submitted once.
pub struct Batch {
    /// Who led what at its beginning. All its commands go by these routes, so that no two for one shard go to different nodes.
    pub routes: Routes,
    /// What the replies may take.
    pub room: ReplyRoom,
    /// The size of the arguments of its commands.
    pub argument_bytes: usize,
    order: PipelineOrder,
    /// Commands that are not submitted yet, each with the node that it goes to.
    outgoing: Vec<(StoreId, Command<Token>)>,
    /// Made for the first command: most batches only read by leases.
    completions: Option<Arc<CompletionQueue>>,
    /// By the number of their command; none while it is under way.
    outcomes: Vec<Option<Outcome>>,
}

/// A command of a batch.
pub struct Begun {
    /// The command.
    pub call: Arc<Call>,
    number: usize,
    target: Target,
    deadline: Instant,
}

impl Begun {
    /// The shard it went to.
    pub fn shard(&self) -> ShardId {
        self.target.shard
    }
}

impl Batch {
    /// An empty batch.
    pub fn new(routes: Routes) -> Batch {
        let (room, order) = Default::default();
        Batch { routes, room, argument_bytes: 0, order, outgoing: Vec::new(), completions: None, outcomes: Vec::new() }
    }

    /// Ends this batch, which is returned, and begins the next.
    pub fn end(&mut self, routes: Routes) -> Batch {
        let mut ended = std::mem::replace(self, Batch::new(routes));
        if !ended.outgoing.is_empty() {
            // A thread can borrow only a few routes without counting references, and connections that wait would take them all.
            for routes in [&mut self.routes, &mut ended.routes] {
                *routes = Arc::clone(routes).into();
            }
        }
        ended
    }

    /// Whether a read of a shard may be answered at once: it passes no command of the batch, and there is room for its reply.
    pub fn may_answer_at_once(&self, shard: ShardId) -> bool {
        !self.room.is_spent() && self.order.may_answer_at_once(shard)
    }

    /// What to answer where a command had no effect, and may not be tried again, since one of those behind it has passed it: a later one on the same
    /// shard, either of them a write. `None` otherwise; waits until that is known.
    pub async fn refusal(&mut self, port: Port, begun: &Begun, behind: impl Iterator<Item = &Begun>) -> Option<Reply> {
        let &mut Outcome::NotDone(why) = self.outcome(begun).await else { return None };
        if self.room.is_spent() {
            return None;
        }
        for later in behind {
            let conflicts = later.shard() == begun.shard() && (begun.call.spec.is_write() || later.call.spec.is_write());
            if conflicts && !matches!(self.outcome(later).await, Outcome::NotDone(_)) {
                return Some(overdue(port, why));
            }
        }
        None
    }

    /// Waits for the outcome of a command. The first that it gets stays: an answer after the deadline changes nothing.
    async fn outcome(&mut self, begun: &Begun) -> &mut Outcome {
        while self.outcomes[begun.number].is_none()
            && let Some(completions) = &self.completions
            && let Ok(completed) = timeout_at(begun.deadline + deadline::GRACE, completions.take()).await
        {
            for (number, outcome) in completed {
                self.outcomes[number as usize].get_or_insert(outcome);
            }
        }
        self.outcomes[begun.number].get_or_insert_with(|| unanswered(&begun.call))
    }

    /// Keeps a write from passing the reads before it. One that a follower has granted here goes where the write goes.
    fn queue_earlier_reads(&mut self, shard: ShardId, leader: StoreId) {
        for (to, command) in self.outgoing.iter_mut().filter(|(_, command)| command.shard == shard && command.grant.is_some()) {
            (*to, command.grant) = (leader, None);
        }
    }
}

impl Router {
    /// The shard of a call that may take a short way.
    pub fn target(&self, batch: &Batch, port: Port, call: &Call) -> Option<Target> {
        let is_of_one_shard = match call.spec.run {
            Run::Keyed { .. } => call.patience().is_none(),
            // On the cluster port the walk of a node may have to begin in another shard.
            Run::Cursor(_) => port == Port::Plain,
            _ => false,
        };
        let slot = is_of_one_shard.then(|| call.slot())?.ok()??;
        Some(Target::of(self.table(&batch.routes)?.by_slot(slot)?, slot))
    }

    /// The shortest way: a read that this node may answer without asking anybody. `reads_followers` says whether a follower may answer, too.
    pub fn read_at_once(&self, call: &Call, Target { shard, slots, .. }: Target, reads_followers: bool, rng: &mut fastrand::Rng) -> Leased {
        // A walk over all keys is not to miss one that its node has not heard of yet.
        let reads_followers = reads_followers && matches!(call.spec.run, Run::Keyed { .. });
        // The batch's routes may be old, and a follower's lease does not end with its table.
        let routes = self.routes();
        match routes.lease(shard).or_else(|| routes.follower_lease(shard).filter(|_| reads_followers)) {
            Some(lease) if self.table(&routes).is_some() => {
                lease.read_seeded(call, Some(slots), || rng.u64(..), || self.host.clock.monotonic_ms())
            }
            _ => Leased::Host,
        }
    }

    /// The short way, for most calls: its shard has a leader, which only on the plain port may be another node. Otherwise the call comes back.
    pub fn begin(
        &self,
        batch: &mut Batch,
        (port, target): (Port, Target),
        call: Call,
        grant: Option<Box<Grant>>,
        span: &Span,
    ) -> Result<Begun, Call> {
        let (own, shard, is_write) = (self.host.store, target.shard, call.spec.is_write());
        let leader = batch.routes.by_shard(shard).and_then(|route| route.leader).filter(|leader| *leader == own || port == Port::Plain);
        let (Some(leader), Run::Keyed { .. }) = (leader, call.spec.run) else { return Err(call) };
        let is_first_write = is_write && batch.order.is_beside_queue(shard, false);
        if is_first_write {
            batch.queue_earlier_reads(shard, leader);
        }
        let is_beside_queue = batch.order.is_beside_queue(shard, is_write);
        batch.order.begin(shard, is_write, batch.outgoing.iter_mut().map(|(_, command)| command));
        batch.argument_bytes += call.arguments.iter().map(|argument| argument.len()).sum::<usize>();
        let (call, number) = (Arc::new(call), batch.outcomes.len());
        let token = Token::in_batch(batch.completions.get_or_insert_default().expect(number as u64), span);
        // Who was granted a read has it here.
        let to = if grant.is_some() { own } else { leader };
        let (slots, room) = (Some(target.slots), batch.room.clone());
        batch.outgoing.push((to, Command { shard, slots, call: call.clone(), is_beside_queue, grant, room, token }));
        batch.outcomes.push(None);
        Ok(Begun { call, number, target, deadline: command_deadline() })
    }

    /// Gives what was begun to the leaders, to each in the order of calls.
    pub fn submit(&self, batch: &mut Batch) {
        while let Some(&(to, _)) = batch.outgoing.first() {
            let mut commands = Vec::with_capacity(batch.outgoing.len());
            commands.extend(batch.outgoing.extract_if(.., |(leader, _)| *leader == to).map(|(_, command)| command));
            if to == self.host.store { self.host.submit(commands) } else { self.peers.forward(self.client_id, to, commands) }
        }
    }

    /// Ends what was begun; what had no effect goes the long way. `None` where it had no room for its reply and the batch has writes: it would be
    /// done after its successors.
    pub async fn finish(&self, port: Port, batch: &mut Batch, begun: &Begun, span: &Span) -> Option<Reply> {
        let why = match std::mem::replace(batch.outcome(begun).await, Outcome::Reply(Reply::Null)) {
            Outcome::NotDone(why) => why,
            outcome => return Some(to_reply(outcome)),
        };
        let deadline = match batch.room.is_spent() {
            // Those behind it wait for their turns: none may take as long again.
            // What was refused behind one that needs the bucket has not been tried yet.
            false if why != NotDone::Frozen && deadline::has_come(begun.deadline) => return Some(overdue(port, why)),
            false => begun.deadline,
            true if batch.order.has_writes() => return None,
            // It has waited for its client to take the replies before it, which is nobody else's delay.
            true => command_deadline(),
        };
        // Boxed, so that the future of every other command is small.
        Some(Box::pin(self.route_slot(port, Call::clone(&begun.call), begun.target.slot, deadline).instrument(span.clone())).await)
    }
}
