//! Bounds on the entries that a group has in memory.
//!
//! raft-rs limits the number of append messages in flight, which lets one lagging member cost 256 MiB. Here each member also has a window of bytes.

use super::{Contradiction, RaftGroup, Ready};
use crate::{limits, log::LogRead};
use bytes::Bytes;
use raft::eraftpb::{Message, MessageType};
use std::collections::{BTreeMap, VecDeque};

pub(super) struct Memory {
    share_bytes: usize,
    windows: BTreeMap<u64, Window>,
}

impl Default for Memory {
    fn default() -> Memory {
        Memory { share_bytes: usize::MAX, windows: BTreeMap::new() }
    }
}

impl Memory {
    pub(super) fn cache_bytes(&self) -> usize {
        self.share_bytes.min(limits::CACHE_BYTES_MAX)
    }
}

/// The append messages that one member has not acknowledged.
#[derive(Default)]
struct Window {
    /// The last index and the size of each.
    messages: VecDeque<(u64, usize)>,
    bytes: usize,
}

impl Window {
    fn release(&mut self, count: usize) {
        self.bytes -= self.messages.drain(..count).map(|(_, bytes)| bytes).sum::<usize>();
    }
}

impl<L: LogRead> RaftGroup<L> {
    /// Bounds the cache, each member's window, a message, and the committed entries of a ready by this size. One entry always passes.
    pub fn set_memory_share(&mut self, bytes: usize) {
        self.memory.share_bytes = bytes.max(1);
        self.node.raft.max_msg_size = limits::MESSAGE_BYTES_MAX.min(bytes as u64);
        self.node.raft.set_max_committed_size_per_ready(limits::COMMITTED_BYTES_PER_READY_MAX.min(bytes as u64));
        self.node.mut_store().trim_cache(self.persisted, self.memory.cache_bytes());
    }

    /// The size of the entries in memory.
    pub fn cached_bytes(&self) -> usize {
        self.node.store().cache_bytes
    }

    /// The size of those that are not applied.
    pub fn unapplied_bytes(&self) -> usize {
        self.node.store().unapplied_bytes
    }

    /// The data of the entry that was just proposed. A clone that the caller kept would make [`RaftGroup::propose`] copy it.
    pub fn proposed_data(&self) -> Option<Bytes> {
        self.node.raft.raft_log.unstable_entries().last().map(|entry| entry.data.clone())
    }

    /// Like [`RaftGroup::receive`], with a budget for reads of the log that several groups share. At zero, a lagging member waits for a heartbeat.
    pub fn receive_within(&mut self, bytes: &[u8], readable_bytes: &mut usize) -> Result<(), Contradiction> {
        self.node.store().readable_bytes.set(*readable_bytes);
        let received = self.receive(bytes);
        *readable_bytes = self.node.store().readable_bytes.replace(usize::MAX);
        received
    }

    /// Like [`RaftGroup::ready`], but committed entries stay in the log. If there are any, [`RaftGroup::has_ready`] stays true.
    pub fn ready_without_committed(&mut self) -> Ready {
        self.node.mut_store().withholds_committed = true;
        let ready = self.ready();
        self.node.mut_store().withholds_committed = false;
        ready
    }

    /// raft-rs answers an acknowledgment with as many messages as it can fill, so it gets only the entries that the window has room for.
    pub(super) fn step_within_window(&mut self, message: Message) {
        let is_acknowledgment = message.get_msg_type() == MessageType::MsgAppendResponse && !message.reject && message.term == self.term();
        if is_acknowledgment && self.is_leader() {
            let window = self.memory.windows.entry(message.from).or_default();
            let acknowledged = window.messages.partition_point(|(last, _)| *last <= message.index);
            window.release(acknowledged);
            self.node.store().sendable_bytes.set(self.memory.share_bytes.saturating_sub(window.bytes));
            self.node.raft.adjust_max_inflight_msgs(message.from, limits::MESSAGES_IN_FLIGHT_MAX);
        }
        let queued = self.node.raft.msgs.len();
        // A stranger's answer is an error of theirs, not of ours.
        let _ = self.node.step(message);
        self.node.store().sendable_bytes.set(usize::MAX);
        self.fill_windows(queued);
    }

    /// Adds the outgoing messages behind the first `queued` to the windows, and pauses the members whose windows are full.
    pub(super) fn fill_windows(&mut self, queued: usize) {
        let (raft, Memory { share_bytes, windows }) = (&mut self.node.raft, &mut self.memory);
        for message in raft.msgs.iter().skip(queued) {
            let Some(last) = message.get_entries().last() else { continue };
            let bytes: usize = message.get_entries().iter().map(|entry| entry.get_data().len()).sum();
            let window = windows.entry(message.to).or_default();
            window.messages.push_back((last.index, bytes));
            window.bytes += bytes;
        }
        windows.retain(|peer, window| {
            let Some(in_flight) = raft.prs().get(*peer).map(|progress| progress.ins.count()) else { return false };
            // raft-rs gives up all messages after a rejection, and the oldest of a paused member at each heartbeat. So losses wedge nothing.
            let given_up = window.messages.len().saturating_sub(in_flight);
            window.release(given_up);
            raft.adjust_max_inflight_msgs(*peer, if window.bytes < *share_bytes { limits::MESSAGES_IN_FLIGHT_MAX } else { in_flight });
            true
        });
    }
}

#[cfg(test)]
mod tests {
    use crate::{Configuration, LogEntry, LogRead, LogReadError, Message, RaftGroup, Settings, Start};
    use std::{cell::RefCell, rc::Rc};
    use strata_base::PeerId;

    const ENTRY_BYTES: usize = 10_000;
    const SHARE_BYTES: usize = 3 * ENTRY_BYTES;

    #[derive(Clone, Default)]
    struct Log(Rc<RefCell<Vec<LogEntry>>>);

    impl LogRead for Log {
        fn entries(&self, from: u64, _: u64, _: u64) -> Result<Vec<LogEntry>, LogReadError> {
            Ok(self.0.borrow().iter().filter(|entry| entry.index == from).cloned().collect())
        }
    }

    fn drain(group: &mut RaftGroup<Log>) -> Vec<Message> {
        let mut messages = Vec::new();
        while group.has_ready() {
            let ready = group.ready();
            group.node.store().log.0.borrow_mut().extend(ready.append.entries);
            group.persisted(ready.number);
            messages.extend(ready.messages.into_iter().chain(ready.after_persist));
            ready.committed.iter().for_each(|entry| group.applied(entry.index));
        }
        messages
    }

    /// Passes messages until there are none. Returns the most bytes that were on their way to the third member at once.
    fn pass(groups: &mut [RaftGroup<Log>], mut readable_bytes: usize) -> usize {
        let mut most = 0;
        loop {
            let messages: Vec<Message> = groups.iter_mut().flat_map(drain).collect();
            if messages.is_empty() {
                return most;
            }
            most = usize::max(most, messages.iter().filter(|message| message.to == PeerId(3)).map(|message| message.bytes.len()).sum());
            for message in messages {
                if let Some(group) = groups.get_mut(message.to.0 as usize - 1) {
                    group.receive_within(&message.bytes, &mut readable_bytes).expect("no member has lost anything");
                }
            }
        }
    }

    /// Members of which the first leads.
    fn members(count: u64) -> Vec<RaftGroup<Log>> {
        let start = |peer| Start::empty(PeerId(peer), Configuration::of_voters((1..=count).map(PeerId)));
        let mut groups: Vec<_> =
            (1..=count).map(|peer| RaftGroup::new(Settings::default(), start(peer), Log::default()).expect("it starts")).collect();
        groups[0].set_memory_share(SHARE_BYTES);
        groups[0].campaign();
        pass(&mut groups, usize::MAX);
        groups
    }

    #[test]
    fn a_member_that_lost_its_messages_catches_up_within_its_window() {
        let (mut groups, mut lost_bytes) = (members(3), 0);
        for _ in 0..100 {
            groups[0].propose(vec![0; ENTRY_BYTES].into()).expect("it leads");
            lost_bytes += pass(&mut groups[..2], usize::MAX);
        }
        assert!(lost_bytes < 2 * SHARE_BYTES, "{lost_bytes} bytes went to a silent member");
        assert!(groups[0].cached_bytes() <= SHARE_BYTES && groups[0].unapplied_bytes() == 0);
        groups[0].beat();
        assert!(pass(&mut groups, 0) < ENTRY_BYTES, "the log is not read without a budget");
        groups[0].beat();
        assert!(pass(&mut groups, usize::MAX) < 2 * SHARE_BYTES);
        assert_eq!(groups[2].last_index(), groups[0].last_index());
    }

    #[test]
    fn withheld_entries_come_with_a_later_ready() {
        let mut group = members(1).remove(0);
        let place = group.propose("entry".into()).expect("it leads");
        for _ in 0..3 {
            let ready = group.ready_without_committed();
            assert!(ready.committed.is_empty());
            group.persisted(ready.number);
        }
        assert_eq!(group.ready().committed.iter().map(|entry| entry.index).collect::<Vec<_>>(), [place.index]);
    }

    #[test]
    fn proposed_data_shares_the_memory_of_its_entry() {
        let mut group = members(1).remove(0);
        group.propose(vec![0; ENTRY_BYTES].into()).expect("it leads");
        let data = group.proposed_data().expect("it was just proposed");
        assert_eq!(group.ready().append.entries[0].data.as_ptr(), data.as_ptr());
    }
}
