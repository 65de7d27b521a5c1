//! What only backups keep. It is read by name and kept apart: it is no contiguous history, so most plans must not start from it.

use super::{Ask, IncarnationSurvey, Surveyor};
use crate::tier::{
    documents::{Backup, CheckpointDocument, ClusterDocument, ParentReference},
    layout::LifeId,
    limits::FOOTER_GUESS_BYTES,
    log_object::Footer,
};
use std::collections::BTreeMap;
use strata_base::ShardId;

/// The objects that backups name before the first kept ones; none for one that is missing or damaged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Held {
    /// By shard and number.
    pub checkpoints: BTreeMap<(ShardId, u64), Option<CheckpointDocument>>,
    /// By life and seq.
    pub log: BTreeMap<(LifeId, u64), Option<Footer>>,
}

impl IncarnationSurvey {
    /// Its backups, oldest first.
    pub fn backups(&self) -> &[Backup] {
        self.newest().map_or(&[], ClusterDocument::backups)
    }

    /// A checkpoint, held by a backup or not.
    pub fn checkpoint(&self, shard: ShardId, number: u64) -> Option<&CheckpointDocument> {
        let held = self.held.checkpoints.get(&(shard, number)).and_then(Option::as_ref);
        held.or_else(|| self.checkpoints.get(&shard)?.get(&number))
    }

    /// All log objects that count, held by a backup or not.
    pub fn footers(&self) -> impl Iterator<Item = &Footer> {
        self.held.log.values().flatten().chain(self.lives.values().flat_map(|life| life.objects()).map(|(footer, _)| footer))
    }
}

impl Surveyor {
    /// Asks for the checkpoints of a shard from `first` on, and for those of backups before it.
    pub(super) fn ask_checkpoints(&mut self, at: &ParentReference, shard: ShardId, first: u64) {
        self.queue.push_back((Ask::Checkpoint(at.clone(), shard, first), 0));
        let Some(found) = self.survey.incarnations.get_mut(at) else { return };
        let numbers: Vec<u64> = found.backups().iter().filter_map(|backup| backup.checkpoints.get(&shard).copied()).collect();
        for number in numbers.into_iter().filter(|number| *number < first) {
            if found.held.checkpoints.insert((shard, number), None).is_none() {
                self.queue.push_back((Ask::Checkpoint(at.clone(), shard, number), 0));
            }
        }
    }

    pub(super) fn ask_held_log(&mut self, at: &ParentReference) {
        let Some(found) = self.survey.incarnations.get_mut(at) else { return };
        found.held.log = found.backups().iter().flat_map(Backup::log_objects).map(|object| (object, None)).collect();
        self.queue.extend(found.held.log.keys().map(|(life, seq)| (Ask::LogEnd(at.clone(), *life, *seq, FOOTER_GUESS_BYTES), 0)));
    }

    /// Whether an object was asked for because a backup holds it: then it says nothing of the one that follows.
    pub(super) fn is_held(&self, ask: &Ask) -> bool {
        let held = |at| self.survey.incarnations.get(at).map(|found| &found.held);
        match ask {
            Ask::Checkpoint(at, shard, number) => held(at).is_some_and(|held| held.checkpoints.contains_key(&(*shard, *number))),
            Ask::LogEnd(at, life, seq, _) => held(at).is_some_and(|held| held.log.contains_key(&(*life, *seq))),
            _ => false,
        }
    }
}
