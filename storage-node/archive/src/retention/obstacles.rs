//! Sentences that tell a person why the cleanup is held back.

use crate::{
    format::{documents::Backup, layout::ObjectId},
    read::survey::Source,
    task::Progress,
};
use std::collections::BTreeSet;

/// The maximum number of sentences of one review or sweep. They end up in a status.
const OBSTACLES_MAX: usize = 4;

/// The remedy for a lost index of backups.
pub(super) fn give_up_index(index: ObjectId) -> String {
    format!("keep only the backups that verify-bucket lists: annotate the KVCluster with strata.dev/give-up-backup-index={index}")
}

/// Clones share the sentences. Which ones are kept does not depend on the order of the store's answers.
#[derive(Clone, Debug, Default)]
pub(super) struct Obstacles(Progress<BTreeSet<String>>);

impl Obstacles {
    pub(super) fn note(&self, sentence: String) {
        self.0.update(|sentences| {
            sentences.insert(sentence);
            if sentences.len() > OBSTACLES_MAX {
                sentences.pop_last();
            }
        });
    }

    /// Notes an object that cannot be read. `remedy` is for those who have no copy of it.
    pub(super) fn note_lost(&self, key: &str, effect: &str, remedy: &str) {
        self.note(format!("{key} is missing or damaged, so {effect}: put it back, or {remedy}"));
    }

    /// Notes the backups whose records could not be read, and which might need anything. Returns the key of one.
    pub(super) fn note_unread(&self, source: &Source, backups: &[Backup]) -> Option<String> {
        let mut last = None;
        for backup in backups {
            let Some(object) = backup.unread() else { continue };
            let key = source.record_key(object);
            let remedy = if backup.is_placeholder() { give_up_index(object) } else { format!("delete the backup {}", backup.name) };
            self.note_lost(&key, "no checkpoint and no log is deleted", &remedy);
            last = Some(key);
        }
        last
    }

    pub(super) fn sentences(&self) -> Vec<String> {
        self.0.get().into_iter().collect()
    }
}
