//! Messages of a leader that cannot occur while every member keeps what it has acknowledged.

use super::RaftGroup;
use crate::log::LogRead;
use raft::eraftpb::{Message, MessageType};

/// Proof that a disk has lost data. raft-rs would panic at the first kind, and overlook the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contradiction {
    /// This member has acknowledged the entry with this index, and its log lacks it.
    Forgotten(u64),
    /// This member has committed the entry with this index, and the leader has another one: those who elected it have forgotten it.
    Overwritten(u64),
}

impl<L: LogRead> RaftGroup<L> {
    pub(super) fn check_leader(&self, message: &Message) -> Result<(), Contradiction> {
        let log = &self.node.raft.raft_log;
        match message.get_msg_type() {
            _ if message.term < self.term() => Ok(()),
            // A heartbeat never commits more than its receiver has acknowledged.
            MessageType::MsgHeartbeat if message.commit > log.last_index() => Err(Contradiction::Forgotten(message.commit)),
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
