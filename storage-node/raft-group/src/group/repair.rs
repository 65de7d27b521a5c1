//! A member gets another tablet, and keeps its log and its vote.
//!
//! raft-rs has `request_snapshot` for that, but a member that uses it refuses entries until the snapshot is there, and then drops its log. Here
//! the snapshot travels beside the log, and the member starts over from it as it would after a crash.

use super::{Damage, HardState, Message, Place, RaftGroup, Role, Settings, Start, to_message};
use crate::{configuration::Configuration, log::LogRead};
use raft::{
    Storage,
    eraftpb::{Message as RaftMessage, MessageType},
};
use strata_base::PeerId;

impl<L: LogRead + Clone> RaftGroup<L> {
    /// While this is set, a leader sends no snapshot. Members that need one wait for another leader.
    pub fn withhold_snapshots(&mut self, withholds: bool) {
        self.node.mut_store().withholds_snapshots = withholds;
    }

    /// On the leader: announces a snapshot to a member, which goes on getting entries.
    pub fn extra_snapshot(&self, to: PeerId) -> Option<Message> {
        let mut message = self.message(to, MessageType::MsgSnapshot);
        message.set_snapshot(self.node.store().snapshot(0, to.0).ok().filter(|_| self.is_leader())?);
        Some(to_message(message))
    }

    /// Asks the leader for a snapshot in raft-rs's own way, which every build understands. The leader sends no entries meanwhile.
    pub fn request_snapshot(&mut self) {
        let Role::Follower(Some(leader)) = self.role() else { return };
        let mut message = self.message(leader, MessageType::MsgAppendResponse);
        (message.reject, message.index, message.request_snapshot) = (true, self.last_index(), self.committed());
        self.node.raft.msgs.push(message);
    }

    /// Whether this member follows, and its log continues a tablet that has applied this entry.
    pub fn continues(&self, applied: Place) -> bool {
        matches!(self.role(), Role::Follower(_))
            && self.installing.is_none()
            && self.pending_snapshot().is_none()
            && (self.truncated().0..=self.committed()).contains(&applied.index)
            && self.node.raft.raft_log.match_term(applied.index, applied.term)
    }

    /// Starts over from a tablet that the log [continues](RaftGroup::continues): the committed entries behind it are delivered again. Every ready
    /// must have been taken and persisted.
    pub fn restart_at(&mut self, applied: Place, configuration: Configuration) -> Result<(), Damage> {
        assert!(!self.has_ready() && self.pending_last.is_empty(), "a member restarts only from what is durable");
        let raft = &self.node.raft;
        let start = Start {
            peer: self.peer(),
            configuration,
            hard_state: HardState { term: raft.term, vote: raft.vote, commit: self.committed() },
            truncated: self.truncated(),
            last: (self.last_index(), self.last_term()),
            applied: (applied.index, applied.term),
        };
        let mut group = RaftGroup::new(Settings { seed: self.draws, ..self.settings }, start, self.node.store().log.clone())?;
        (group.node.raft.leader_id, group.is_pledged) = (raft.leader_id, self.is_pledged);
        *self = group;
        Ok(())
    }

    fn message(&self, to: PeerId, msg_type: MessageType) -> RaftMessage {
        RaftMessage { msg_type, to: to.0, from: self.peer().0, term: self.term(), ..RaftMessage::default() }
    }
}
