//! Mail between the machines of a node: the sender's state at the end of a turn, and the messages that it has queued until then.
//!
//! - Mail is never lost, and that of one sender stays in order. It may be late by any time, and nobody waits for it.
//! - A mailbox holds one mail for each sender: a newer state replaces the older one, and messages are appended.
//! - The receiver takes the state first. So a message never meets a state of its sender that is older than itself.
//! - Every machine sends its state at each tick. That wakes nobody: a turn begins with the mail.

pub(super) mod message;
#[cfg(test)]
mod tests;

use super::{MachineId, archive_state::ArchiveState, node_state::NodeState, shard::LoopStatus};
use crate::memory::{Account, Purpose, Reservation};
use message::{ArchiveTask, Feed, Message, RouteChange, Task};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use strata_archive::{Entry, write::log::Position};
use strata_base::{
    ShardId,
    planted::{Mistake, planted},
};

/// The state of a sender.
#[derive(Clone)]
pub(super) enum Published {
    Loop(Arc<LoopStatus>),
    Node(Arc<NodeState>),
    Archive(Arc<ArchiveState>),
}

impl Published {
    pub(super) fn sender(&self) -> MachineId {
        match self {
            Published::Loop(status) => MachineId::Loop(status.number),
            Published::Node(_) => MachineId::Control,
            Published::Archive(_) => MachineId::Archiver,
        }
    }
}

/// What one machine has to tell another.
pub struct Mail {
    state: Published,
    messages: Vec<Message>,
    is_urgent: bool,
    /// The size of the messages that the archiver could read from the Raft log instead, and the most that a mailbox keeps of them.
    feed: Reservation,
    feed_bytes_max: usize,
}

impl Mail {
    /// Whether the receiver should take a turn for it. Other mail waits for a turn that has another cause.
    pub fn is_urgent(&self) -> bool {
        self.is_urgent
    }

    pub(super) fn open(self) -> (Published, Vec<Message>) {
        (self.state, self.messages)
    }

    fn append(&mut self, newer: Mail) {
        let mut feed_bytes = self.feed.bytes() + newer.feed.bytes();
        self.state = newer.state;
        self.messages.extend(newer.messages);
        if feed_bytes > self.feed_bytes_max {
            (self.messages, feed_bytes) = (skip_entries(std::mem::take(&mut self.messages)), 0);
        }
        drop(newer.feed);
        self.feed.resize(feed_bytes);
    }
}

/// Replaces the entries of each shard and term by one [`Feed::Skipped`]. Promises and hints are dropped: later ones take their place.
fn skip_entries(messages: Vec<Message>) -> Vec<Message> {
    let (mut kept, mut skipped) = (Vec::new(), BTreeMap::new());
    let told = |(shard, (last, bytes))| Message::Feed(Feed::Skipped { shard, last, bytes });
    for message in messages {
        let (shard, last, bytes) = match message {
            Message::Feed(Feed::Committed { shard, entries }) => {
                let Some(last) = entries.last().filter(|_| !planted(Mistake::FeedGap)) else { continue };
                (shard, Position { index: last.index, hlc: last.hlc }, entries.iter().map(Entry::size).sum())
            }
            Message::Feed(Feed::Skipped { shard, last, bytes }) => (shard, last, bytes),
            Message::Feed(Feed::Closed { .. } | Feed::Hint { .. }) => continue,
            message => {
                if let Message::Feed(Feed::Follow(shard)) = &message {
                    kept.extend(skipped.remove_entry(shard).map(told));
                }
                kept.push(message);
                continue;
            }
        };
        skipped.insert(shard, (last, bytes + skipped.get(&shard).map_or(0, |(_, before)| *before)));
    }
    kept.extend(skipped.into_iter().map(told));
    kept
}

/// The mail that waits for a machine.
#[derive(Default)]
pub struct Mailbox(BTreeMap<MachineId, Mail>);

impl Mailbox {
    /// Adds mail, behind that of the same sender.
    pub fn put(&mut self, mail: Mail) {
        match self.0.get_mut(&mail.state.sender()) {
            Some(waiting) => waiting.append(mail),
            None => drop(self.0.insert(mail.state.sender(), mail)),
        }
    }

    pub(super) fn into_mail(self) -> impl Iterator<Item = Mail> {
        self.0.into_values()
    }
}

/// The mail that a machine has yet to send.
#[derive(Default)]
pub(crate) struct Post {
    queued: BTreeMap<MachineId, Vec<Message>>,
    /// Who gets mail at the end of this turn in any case.
    urgent: BTreeSet<MachineId>,
    is_state_due: bool,
    wakes_all: bool,
    /// The size of the queued feed.
    feed_bytes: usize,
}

impl Post {
    pub(super) fn task(&mut self, shard_loop: usize, shard: ShardId, task: Task) {
        self.queue(MachineId::Loop(shard_loop), Message::Task(shard, task));
    }

    pub(super) fn relay(&mut self, shard: ShardId, task: Task) {
        self.queue(MachineId::Control, Message::Relay(shard, task));
    }

    pub(super) fn archive_task(&mut self, task: ArchiveTask) {
        self.queue(MachineId::Archiver, Message::Archive(Box::new(task)));
    }

    /// Entries wait for the tick only up to a size: a fast disk takes tens of megabytes meanwhile.
    pub(super) fn feed(&mut self, feed: Feed, unsent_bytes_max: usize) {
        let message = Message::Feed(feed);
        self.feed_bytes += message.feed_bytes();
        if self.feed_bytes > unsent_bytes_max {
            self.urgent.insert(MachineId::Archiver);
        }
        self.queue(MachineId::Archiver, message);
    }

    pub(super) fn feed_bytes(&self) -> usize {
        self.feed_bytes
    }

    pub(super) fn route(&mut self, change: RouteChange) {
        self.queue(MachineId::Control, Message::Route(change));
    }

    /// All others get the state at the end of this turn, and see it when they next work.
    pub(super) fn publish_state(&mut self) {
        self.is_state_due = true;
    }

    /// Likewise, and they are woken for it.
    pub(super) fn announce_state(&mut self) {
        (self.is_state_due, self.wakes_all) = (true, true);
    }

    pub(super) fn is_due(&self) -> bool {
        self.is_state_due || !self.urgent.is_empty()
    }

    /// Takes the mail that is due.
    pub(super) fn take(
        &mut self,
        receivers: impl Iterator<Item = MachineId>,
        state: &Published,
        memory: &Account,
        feed_bytes_max: usize,
    ) -> Vec<(MachineId, Mail)> {
        let Post { mut queued, urgent, is_state_due, wakes_all, mut feed_bytes } = std::mem::take(self);
        let mail = receivers.filter(|to| is_state_due || urgent.contains(to)).map(|to| {
            let messages = queued.remove(&to).unwrap_or_default();
            let (is_urgent, mut feed) = (wakes_all || !messages.is_empty(), memory.reserve(Purpose::Transfers));
            if to == MachineId::Archiver {
                feed.resize(std::mem::take(&mut feed_bytes));
            }
            (to, Mail { state: state.clone(), messages, is_urgent, feed, feed_bytes_max })
        });
        let mail = mail.collect();
        (self.queued, self.feed_bytes) = (queued, feed_bytes);
        mail
    }

    fn queue(&mut self, to: MachineId, message: Message) {
        if !message.may_wait_for_tick() {
            self.urgent.insert(to);
        }
        self.queued.entry(to).or_default().push(message);
    }
}
