//! The pipelined reads of one shard, when the first cannot be answered at once. None may show an older state than the one before it.
//!
//! They all start together, so that their waits for the disk or the bucket overlap. Their replies are then taken in order, and a read is
//! repeated at its turn if its keys may have been written since the start. That check needs the shard's lease. Without one, the reads go through
//! the queue, which keeps their order.

use super::{HostHandle, Token};
use crate::{
    host::{Command, NotDone, Outcome},
    limits,
    shell::runtime::deadline,
};
use std::time::Duration;
use tokio::{
    sync::oneshot,
    time::{Instant, timeout_at},
};

impl HostHandle {
    /// Answers the reads that one connection has sent to one shard, with no write among them.
    pub async fn read_in_order(self, mut reads: Vec<Command<Token>>) {
        if reads.len() < 2 {
            return self.submit(reads);
        }
        let end = deadline::after(Duration::from_millis(limits::COMMAND_DEADLINE_MILLIS) + deadline::GRACE);
        let start = self.current_routes().lease(reads[0].shard).map(|lease| (lease.clone(), lease.applied()));
        let (attempts, outcomes): (Vec<_>, Vec<_>) = reads.iter_mut().map(|read| self.attempt(read, start.is_some())).unzip();
        self.submit(attempts.into_iter().flatten().collect());
        for (nth, (mut read, outcome)) in reads.into_iter().zip(outcomes).enumerate() {
            let mut outcome = await_outcome(outcome, end).await;
            if nth > 0
                && let (Outcome::Reply(reply), Some((lease, since))) = (&outcome, &start)
                && !lease.is_current(&read.call, reply, *since, self.clock.monotonic_ms())
            {
                read.room.give_back(reply);
                outcome = self.repeat(&mut read, end).await;
            }
            // A client that went away takes no reply.
            let _ = read.token.send(outcome);
        }
    }

    async fn repeat(&self, read: &mut Command<Token>, end: Instant) -> Outcome {
        if deadline::has_come(end) {
            return Outcome::NotDone(NotDone::Deadline);
        }
        let (attempt, outcome) = self.attempt(read, true);
        self.submit(attempt.into_iter().collect());
        await_outcome(outcome, end).await
    }

    /// A copy of a read to submit, unless it was answered at once, and where its outcome arrives.
    fn attempt(&self, read: &mut Command<Token>, is_beside_queue: bool) -> (Option<Command<Token>>, oneshot::Receiver<Outcome>) {
        let (token, outcome) = read.token.fork();
        let (call, grant, room) = (read.call.clone(), read.grant.take(), read.room.clone());
        let copy = Command { shard: read.shard, slots: read.slots, tag: read.tag, call, is_beside_queue, grant, room, token };
        (if copy.grant.is_some() { Some(copy) } else { self.read_now(copy) }, outcome)
    }
}

async fn await_outcome(outcome: oneshot::Receiver<Outcome>, end: Instant) -> Outcome {
    match timeout_at(end, outcome).await {
        // In the queue, a read shares the fate of other clients' writes. It has had no effect in any case.
        Ok(Ok(Outcome::Unknown(_)) | Err(_)) => Outcome::NotDone(NotDone::NotLeader(None)),
        Ok(Ok(outcome)) => outcome,
        Err(_) => Outcome::NotDone(NotDone::Deadline),
    }
}
