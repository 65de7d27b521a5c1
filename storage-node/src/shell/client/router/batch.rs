//! The short ways, for calls of one shard: a read by a lease, and a batch of commands that go to their leaders together.

use super::{ReplyWindow, Router, Sent, Target, command_deadline, replies::is_overdue, to_reply, unanswered};
use crate::{
    host::{Command, Grant, Leased, NotDone, Outcome, ReplyRoom},
    limits,
    pipeline::{PipelineOrder, retry::Attempts},
    shell::{
        client::completions::CompletionQueue,
        runtime::{
            deadline,
            threads::{Routes, Token},
        },
    },
};
use std::{collections::BTreeMap, ops::ControlFlow, sync::Arc, time::Duration};
use strata_base::{ShardId, StoreId};
use strata_kv::{
    Reply, RequestId,
    command::{Call, Run},
    connection::{session::Port, transaction},
};
use tokio::{
    task::JoinSet,
    time::{Instant, timeout},
};
use tracing::{Instrument, Span};

/// How long a pipeline waits for the [`ReplyWindow`]. Its deadline runs meanwhile.
const WINDOW_WAIT: Duration = Duration::from_millis(limits::COMMAND_DEADLINE_MILLIS / 10);

/// Commands that a connection begins before it waits for any. It is submitted once.
pub struct Batch {
    /// Who led what at its beginning. All its commands go by these routes, so that no two for one shard go to different nodes.
    pub routes: Routes,
    /// What the replies may take.
    pub room: ReplyRoom,
    /// The size of the arguments of its commands.
    pub argument_bytes: usize,
    /// The shard of a script that may turn out to need other shards. Only commands for this shard may follow it, since only those are halted.
    pub script_shard: Option<ShardId>,
    order: PipelineOrder,
    /// Commands that are not submitted yet, each with the node that it goes to.
    outgoing: Vec<(StoreId, Command<Token>)>,
    /// Made for the first command: most batches only read by leases.
    completions: Option<Arc<CompletionQueue>>,
    /// By the number of their command; none while it is under way.
    outcomes: Vec<Option<Outcome>>,
    /// That of its first command, once one is begun.
    id: Option<RequestId>,
    /// Likewise.
    deadline: Option<Instant>,
    /// Whether the last command that went the long way was done in time. Those behind it then have time for their turn.
    is_moving: bool,
    /// Whether one of its commands was refused for want of memory.
    has_lacked_memory: bool,
    /// The shard and the number of the first command for it that was not waited for any longer.
    given_up: Vec<(ShardId, usize)>,
    /// The shards on which a read was repeated. The replies to later reads are older than its reply, so those are repeated too.
    reread: Vec<ShardId>,
    /// A task for each shard of this node that has several unanswered reads. Made for the first.
    readers: Option<JoinSet<()>>,
}

/// A command of a batch.
pub struct Begun {
    /// The command.
    pub call: Arc<Call>,
    number: usize,
    target: Target,
    sent: Sent,
    attempts: Attempts,
}

impl Begun {
    /// The shard it went to.
    pub fn shard(&self) -> ShardId {
        self.target.shard
    }
}

impl Batch {
    /// An empty batch.
    pub fn new(router: &Router) -> Batch {
        let (routes, room, order) = (router.routes(), router.room(), PipelineOrder::default());
        Batch {
            routes,
            room,
            argument_bytes: 0,
            script_shard: None,
            order,
            outgoing: Vec::new(),
            completions: None,
            outcomes: Vec::new(),
            id: None,
            deadline: None,
            is_moving: false,
            has_lacked_memory: false,
            given_up: Vec::new(),
            reread: Vec::new(),
            readers: None,
        }
    }

    /// Ends this batch, which is returned, and begins the next.
    pub fn end(&mut self, router: &Router) -> Batch {
        let mut ended = std::mem::replace(self, Batch::new(router));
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

    /// Whether a command is known to be refused for want of memory.
    pub fn lacks_memory(&self, begun: &Begun) -> bool {
        matches!(self.outcomes[begun.number], Some(Outcome::NotDone(NotDone::Memory { .. })))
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
            Run::Slot(_) => call.spec.is_write(),
            _ => false,
        };
        let slot = is_of_one_shard.then(|| call.slot())?.ok()??;
        Some(Target::of(self.table(&batch.routes)?.by_slot(slot)?, slot))
    }

    /// The shortest way: a read that this node may answer without asking anybody. `reads_followers` says whether a follower may answer, too.
    pub fn read_at_once(
        &self,
        room: &ReplyRoom,
        call: &Call,
        Target { shard, slots, .. }: Target,
        reads_followers: bool,
        rng: &mut fastrand::Rng,
    ) -> Leased {
        // A walk over all keys is not to miss one that its node has not heard of yet.
        let reads_followers = reads_followers && matches!(call.spec.run, Run::Keyed { .. });
        // The batch's routes may be old, and a follower's lease does not end with its table.
        let routes = self.routes();
        match routes.lease(shard).or_else(|| routes.follower_lease(shard).filter(|_| reads_followers)) {
            Some(lease) if self.table(&routes).is_some() => {
                lease.read_seeded(room, call, Some(slots), || rng.u64(..), || self.host.clock.monotonic_ms())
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
        let argument_bytes = batch.argument_bytes + call.arguments.iter().map(|argument| argument.len()).sum::<usize>();
        if argument_bytes > limits::PIPELINE_BYTES_MAX && (!is_write || (leader != own && !batch.outgoing.is_empty())) {
            // It might be forwarded in a message of its own. Only within one does a leader order reads, and refuse all behind a refused command.
            return Err(call);
        }
        let is_first_write = is_write && batch.order.is_beside_queue(shard, false);
        if is_first_write {
            batch.queue_earlier_reads(shard, leader);
        }
        let is_beside_queue = batch.order.is_beside_queue(shard, is_write);
        batch.order.begin(shard, is_write, batch.outgoing.iter_mut().map(|(_, command)| command));
        batch.argument_bytes = argument_bytes;
        if call.spans_shards && transaction::may_leave_its_slot(&call) {
            batch.script_shard = Some(shard);
        }
        let (call, number) = (Arc::new(call), batch.outcomes.len());
        let token = Token::in_batch(batch.completions.get_or_insert_default().expect(number as u64), span);
        // Who was granted a read has it here.
        let to = if grant.is_some() { own } else { leader };
        batch.id = batch.id.or_else(|| self.next_batch(&batch.routes));
        let mut attempts = Attempts::new(batch.id.map(|id| RequestId { number: number as u16, ..id }), is_write);
        let (slots, room, tag) = (Some(target.slots), batch.room.clone(), attempts.begin(to != own));
        batch.outgoing.push((to, Command { shard, slots, call: call.clone(), tag, is_beside_queue, grant, room, token }));
        batch.outcomes.push(None);
        let deadline = *batch.deadline.get_or_insert_with(command_deadline);
        let sent = Sent { shard, to: leader, is_repeatable: attempts.is_repeatable(), deadline };
        Ok(Begun { call, number, target, sent, attempts })
    }

    /// Reserves for the replies that other nodes will send, which may cost so much each. Otherwise large ones would be asked for twice.
    pub async fn expect_replies(&self, batch: &mut Batch, cost: usize) {
        let Some(budget) = batch.room.budget() else { return };
        let count = batch.outgoing.iter().filter(|(to, _)| *to != self.host.store).count();
        let bytes = cost * count;
        if ReplyWindow::applies_to(bytes)
            && let Some((leader, last)) = batch.outgoing.iter_mut().rfind(|(to, _)| *to != self.host.store)
        {
            let window = self.windows.of(*leader);
            // A refused pipeline goes on command by command, so it is worth a wait. A single command may well be small.
            let permit = match count {
                1 => window.try_enter(bytes),
                _ => Box::pin(timeout(WINDOW_WAIT, window.enter(bytes, None))).await.ok().flatten(),
            };
            let Some(permit) = permit else { return };
            last.token.hold(permit);
        }
        budget.expect(bytes + bytes / 4);
    }

    /// Gives what was begun to the leaders, to each in the order of calls.
    pub fn submit(&self, batch: &mut Batch) {
        while let Some(&(to, _)) = batch.outgoing.first() {
            let mut commands = Vec::with_capacity(batch.outgoing.len());
            commands.extend(batch.outgoing.extract_if(.., |(leader, _)| *leader == to).map(|(_, command)| command));
            if to == self.host.store { self.submit_here(batch, commands) } else { self.peers.forward(self.client_id, to, commands) }
        }
    }

    fn submit_here(&self, batch: &mut Batch, mut commands: Vec<Command<Token>>) {
        let mut by_shard: BTreeMap<ShardId, Vec<Command<Token>>> = BTreeMap::new();
        if commands.len() > 1 {
            commands.extract_if(.., |command| command.is_beside_queue).for_each(|read| by_shard.entry(read.shard).or_default().push(read));
        }
        for reads in by_shard.into_values() {
            if reads.len() == 1 {
                commands.extend(reads);
            } else {
                batch.readers.get_or_insert_default().spawn(self.host.clone().read_in_order(reads));
            }
        }
        self.host.submit(commands);
    }

    /// Waits for the outcome of a command. The first that it gets stays: a later answer changes nothing.
    async fn outcome<'a>(&self, batch: &'a mut Batch, begun: &Begun) -> &'a mut Outcome {
        // A late answer may have passed the command that is now repeated, so those behind that one are repeated too.
        if begun.sent.is_repeatable && batch.given_up.iter().any(|(shard, number)| *shard == begun.shard() && *number < begun.number) {
            return batch.outcomes[begun.number].insert(unanswered(&begun.call));
        }
        while batch.outcomes[begun.number].is_none()
            && let Some(completions) = &batch.completions
            && let Some(completed) = self.await_answer(begun.sent, completions.take()).await
        {
            for (number, outcome) in completed {
                batch.outcomes[number as usize].get_or_insert(outcome);
            }
        }
        if batch.reread.contains(&begun.shard())
            && !begun.call.spec.is_write()
            && let Some(Outcome::Reply(reply)) = &batch.outcomes[begun.number]
        {
            batch.room.give_back(reply);
            batch.outcomes[begun.number] = Some(Outcome::NotDone(NotDone::Busy));
        }
        batch.outcomes[begun.number].get_or_insert_with(|| {
            batch.given_up.push((begun.shard(), begun.number));
            unanswered(&begun.call)
        })
    }

    /// What to answer where a command had no effect, and may not be tried again, since one of those behind it has passed it: a later one on the same
    /// shard, either of them a write. `None` otherwise; waits until that is known.
    pub async fn refusal(&self, port: Port, batch: &mut Batch, begun: &mut Begun, behind: impl Iterator<Item = &Begun>) -> Option<Reply> {
        let &mut Outcome::NotDone(why) = self.outcome(batch, begun).await else { return None };
        let (shard, is_write) = (begun.shard(), begun.call.spec.is_write());
        for later in behind.filter(|later| later.shard() == shard && (is_write || later.call.spec.is_write())) {
            match self.outcome(batch, later).await {
                Outcome::NotDone(_) => {}
                Outcome::Unknown(_) if later.sent.is_repeatable => begun.attempts.note_uncertain_successor(),
                _ => return Some(to_reply(port, Outcome::NotDone(why))),
            }
        }
        None
    }

    /// Ends what was begun; what may be repeated goes the long way.
    pub async fn finish(&self, port: Port, batch: &mut Batch, begun: &Begun, span: &Span) -> Reply {
        let mut attempts = begun.attempts;
        let why = match attempts.end(std::mem::replace(self.outcome(batch, begun).await, Outcome::Reply(Reply::Null))) {
            ControlFlow::Continue(why) => why,
            ControlFlow::Break(outcome) => {
                if outcome == Outcome::NotDone(NotDone::OtherSlots) {
                    // Those behind it have not been tried, or have read too early.
                    batch.is_moving = true;
                    batch.reread.push(begun.shard());
                }
                return self.conclude(port, &begun.call, outcome).await;
            }
        };
        if (batch.has_lacked_memory || matches!(why, NotDone::Memory { .. })) && self.is_evicted() {
            return to_reply(port, attempts.give_up(why));
        }
        if matches!(why, NotDone::Memory { .. }) && !std::mem::replace(&mut batch.has_lacked_memory, true) {
            batch.room.free_deposit();
            batch.is_moving = true;
        }
        let deadline = match batch.is_moving {
            // It has waited for memory, or for its client to take the replies before it, which is no delay of its shard.
            true if batch.has_lacked_memory => command_deadline(),
            true => begun.sent.deadline.max(deadline::after(deadline::GRACE)),
            // Those behind it wait for their turns: none may take as long again.
            // What was refused behind one that needs the bucket has not been tried yet.
            false if why != NotDone::Frozen && deadline::has_come(begun.sent.deadline) => return to_reply(port, attempts.give_up(why)),
            false => begun.sent.deadline,
        };
        // A long write that its leader has sent back may end after the deadline, and those behind it have not been tried yet.
        let may_end_late = batch.has_lacked_memory || (why == NotDone::Busy && !deadline::has_come(begun.sent.deadline));
        // Boxed, so that the future of every other command is small.
        let reply =
            Box::pin(self.retry_slot(port, (&begun.call, &mut attempts), begun.target.slot, deadline).instrument(span.clone())).await;
        batch.is_moving = !deadline::has_come(deadline) || (may_end_late && !is_overdue(&reply));
        let has_read = !begun.call.spec.is_write() && (batch.is_moving || !matches!(reply, Reply::Error(_)));
        if has_read && !batch.reread.contains(&begun.shard()) {
            batch.reread.push(begun.shard());
        }
        reply
    }
}
