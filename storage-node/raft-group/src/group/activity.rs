//! Which members have answered their leader within an election timeout.
//!
//! raft-rs clears its own `recent_active` at every quorum check, so a healthy member looks silent until its next answer. Among many groups some
//! are always in that gap, and whatever needs all of them healthy, such as a rollout, would wait.

use raft::eraftpb::{Message, MessageType};
use std::collections::BTreeMap;
use strata_base::PeerId;

#[derive(Default)]
pub(super) struct Activity {
    /// Ticks since each member's last answer in a term.
    silent_ticks: BTreeMap<(PeerId, u64), usize>,
}

impl Activity {
    pub(super) fn note(&mut self, message: &Message) {
        if matches!(message.get_msg_type(), MessageType::MsgAppendResponse | MessageType::MsgHeartbeatResponse) {
            self.silent_ticks.insert((PeerId(message.get_from()), message.get_term()), 0);
        }
    }

    pub(super) fn tick(&mut self, election_ticks: usize) {
        self.silent_ticks.retain(|_, ticks| {
            *ticks += 1;
            *ticks < election_ticks
        });
    }

    pub(super) fn silent_ticks(&self, peer: PeerId, term: u64) -> Option<usize> {
        self.silent_ticks.get(&(peer, term)).copied()
    }
}
