//! Seals: where the log of a process ended when a cluster document had stopped naming it.
//!
//! The process may still run, on a copy of the volumes. Its uploads that were in flight then land behind the seal. Nobody was told that they are
//! archived, and they may contradict what its successor archives.
//!
//! Seals are a setting of the cluster document, which older builds keep and do not read.

use super::ClusterDocument;
use crate::{
    Cut,
    format::layout::LifeId,
    limits::{LOG_UPLOADS_MAX, SEALS_MAX},
};
use serde::{Deserialize, Serialize};
use strata_base::{
    ShardId,
    planted::{Mistake, planted},
};

const SETTING: &str = "seals";
const ENDS_SETTING: &str = "sealedEnds";

/// The end of the log of one process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seal {
    /// The boot id of the process.
    pub life: LifeId,
    /// The number of its log objects.
    pub objects: u64,
}

impl Seal {
    /// Whether this log object may have been in flight when the seal was made.
    pub(crate) fn is_late(&self, life: LifeId, seq: u64) -> bool {
        life == self.life
            && seq.checked_sub(self.objects).is_some_and(|behind| behind < LOG_UPLOADS_MAX as u64)
            && !planted(Mistake::SealIgnored)
    }
}

impl ClusterDocument {
    /// Where shards ended when all processes were last replaced, if the leader could not compare them itself. Later audits do not read those logs.
    pub fn sealed_ends(&self) -> Vec<(ShardId, Cut)> {
        self.settings.get(ENDS_SETTING).and_then(|ends| Vec::<(ShardId, Cut)>::deserialize(ends).ok()).unwrap_or_default()
    }

    /// Replaces [`ClusterDocument::sealed_ends`].
    pub fn seal_ends(&mut self, ends: &[(ShardId, Cut)]) {
        match ends {
            [] => self.settings.remove(ENDS_SETTING),
            ends => self.settings.insert(ENDS_SETTING.to_owned(), serde_json::json!(ends)),
        };
    }

    /// The latest seals, oldest first. A process that is registered again has none.
    pub fn seals(&self) -> Vec<Seal> {
        let mut seals = self.settings.get(SETTING).and_then(|seals| Vec::<Seal>::deserialize(seals).ok()).unwrap_or_default();
        seals.retain(|seal| !self.names(seal.life));
        seals
    }

    /// Records seals, in place of earlier ones of the same processes.
    pub fn seal(&mut self, new: &[Seal]) {
        let mut seals = self.seals();
        seals.retain(|old| new.iter().all(|new| new.life != old.life));
        seals.extend(new.iter().filter(|seal| !self.names(seal.life)));
        match &seals[seals.len().saturating_sub(SEALS_MAX)..] {
            [] => self.settings.remove(SETTING),
            latest => self.settings.insert(SETTING.to_owned(), serde_json::json!(latest)),
        };
    }
}
