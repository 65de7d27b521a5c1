//! Messages of a leader that cannot occur while every member keeps what it has acknowledged.

use super::{Place, RaftGroup};
use crate::log::LogRead;
use raft::eraftpb::{Message, MessageType};
use strata_base::planted::{Mistake, planted};

/// Proof that a disk has lost data. raft-rs would panic at the first kind, and overlook the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contradiction {
    /// This member has acknowledged the entry with this index, and its log lacks it.
    Forgotten(u64),
    /// This member has committed the entry with this index, and the leader has another one: those who elected it have forgotten it.
    Overwritten(u64),
}

impl<L: LogRead> RaftGroup<L> {
    /// The last entry known to be committed. Its term is 0 where the log cannot be read.
    pub fn committed_place(&self) -> Place {
        let log = &self.node.raft.raft_log;
        Place { index: log.committed, term: log.term(log.committed).unwrap_or(0) }
    }

    pub(super) fn check_leader(&self, message: &Message) -> Result<(), Contradiction> {
        let log = &self.node.raft.raft_log;
        match message.get_msg_type() {
            _ if message.term < self.term() => Ok(()),
            // A heartbeat never commits more than its receiver has acknowledged.
            MessageType::MsgHeartbeat if message.commit > log.last_index() && !planted(Mistake::HeartbeatUnchecked) => {
                Err(Contradiction::Forgotten(message.commit))
            }
            MessageType::MsgAppend if message.index < log.committed => {
                let last = message.entries.iter().take_while(|entry| entry.index <= log.committed).last();
                let (index, term) = last.map_or((message.index, message.log_term), |entry| (entry.index, entry.term));
                // Terms never fall along a log, so this also finds an entry that was cut from ours.
                let is_newer = log.term(log.committed).is_ok_and(|committed| term > committed);
                if is_newer { Err(Contradiction::Overwritten(index)) } else { Ok(()) }
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Configuration, NoLog, Settings, Start};
    use protobuf::Message as _;
    use raft::eraftpb::Entry;
    use strata_base::PeerId;

    const NEXT: u64 = Start::ORIGIN + 1;

    fn follower() -> RaftGroup<NoLog> {
        let start = Start::empty(PeerId(1), Configuration::of_voters([1, 2, 3].map(PeerId)));
        RaftGroup::new(Settings::default(), start, NoLog).expect("a fresh member starts")
    }

    /// A message from the leader of `term` that commits the next entry, which is of `entry_term`.
    fn commit(msg_type: MessageType, term: u64, entry_term: u64) -> Vec<u8> {
        let (entries, index) = (vec![Entry { index: NEXT, term: entry_term, ..Entry::default() }].into(), Start::ORIGIN);
        let message = Message { msg_type, from: 2, to: 1, term, index, log_term: index, entries, commit: NEXT, ..Message::default() };
        message.write_to_bytes().expect("it encodes")
    }

    #[test]
    fn a_heartbeat_that_commits_an_absent_entry_shows_that_it_was_forgotten() {
        assert_eq!(follower().receive(&commit(MessageType::MsgHeartbeat, 10, 10)), Err(Contradiction::Forgotten(NEXT)));
    }

    #[test]
    fn a_later_leader_may_repeat_a_committed_entry_and_not_replace_it() {
        let mut follower = follower();
        let received =
            [(10, 10), (11, 10), (12, 12)].map(|(term, of_entry)| follower.receive(&commit(MessageType::MsgAppend, term, of_entry)));
        assert_eq!(received, [Ok(()), Ok(()), Err(Contradiction::Overwritten(NEXT))]);
    }
}
