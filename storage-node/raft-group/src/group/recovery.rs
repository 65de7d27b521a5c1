//! A member goes on without its quorum. This breaks Raft's guarantees: the caller must know that the others will never elect a leader again.

use super::{Damage, Place, RaftGroup};
use crate::{
    Change, Standing,
    configuration::{Configuration, to_raft_change},
    log::LogRead,
};
use bytes::Bytes;
use raft::eraftpb::{ConfChangeV2, Entry};

impl<L: LogRead> RaftGroup<L> {
    /// The term of the last entry in its log.
    pub fn last_term(&self) -> u64 {
        self.node.raft.raft_log.last_term()
    }

    /// Whether its log has an entry that is known to be committed, or once had it.
    pub fn holds(&self, place: Place) -> bool {
        place.index <= self.committed() || (place.index <= self.last_index() && self.node.raft.raft_log.match_term(place.index, place.term))
    }

    /// Appends consecutive entries as if a leader had sent them, and commits them with all before. They replace a tail that conflicts.
    /// Returns false, and changes nothing, if they do not connect to the log.
    pub fn force_commit(&mut self, entries: impl IntoIterator<Item = (Place, Bytes)>) -> bool {
        let new = entries.into_iter().filter(|(place, _)| place.index > self.committed());
        let entries: Vec<Entry> = new.map(|(Place { index, term }, data)| Entry { index, term, data, ..Entry::default() }).collect();
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else { return true };
        let (raft, before) = (&mut self.node.raft, first.index - 1);
        let Some(term_before) = raft.raft_log.term(before).ok().filter(|_| before <= raft.raft_log.last_index()) else { return false };
        raft.become_follower(raft.term.max(last.term), raft::INVALID_ID);
        raft.raft_log.maybe_append(before, term_before, last.index, &entries).is_some()
    }

    /// Makes this member the only one. Like [`RaftGroup::apply_change`], it belongs to an entry that is being applied.
    pub fn force_sole_voter(&mut self) -> Result<Configuration, Damage> {
        let (own, old) = (self.peer(), self.configuration().clone());
        let others = [&old.voters, &old.learners, &old.learners_next].into_iter().flatten().filter(|peer| **peer != own);
        // raft-rs takes one voter at a time, and an empty change ends a joint one.
        let steps = [Change::Put(own, Standing::Voter)].into_iter().chain(others.map(|peer| Change::Remove(*peer)));
        for change in old.is_joint().then(ConfChangeV2::default).into_iter().chain(steps.map(|step| to_raft_change(&[step], Vec::new()))) {
            let state = self.node.apply_conf_change(&change).map_err(|error| Damage::Inconsistent(error.to_string()))?;
            self.node.mut_store().configuration = Configuration::from_raft(&state);
        }
        Ok(self.configuration().clone())
    }
}
