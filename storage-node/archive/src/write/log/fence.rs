//! Why a node must not write, and what it remembers of that across restarts.

use crate::{
    Place,
    format::{layout::Layout, log_object::LogPlace},
    store::{ErrorClass, ObjectError},
};
use serde::{Deserialize, Serialize};
use strata_base::ArchiveEpoch;

/// Why a node refuses writes: somebody else continues its archive, so nothing would keep them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "camelCase")]
pub enum Fence {
    /// OWNER names another cluster, or a later incarnation.
    #[error(
        "another cluster has taken the archive's path over, so writes are refused: use that cluster, and retire this one once you have saved its unarchived writes"
    )]
    TakenOver,
    /// Another copy of the same volumes has written to the archive.
    #[error(
        "the archive has gone on without these volumes: they were rolled back to an older state, or a copy of them was started; writes are \
         refused and nothing is archived. If such a copy runs, use it, and retire this one once you have saved its unarchived writes"
    )]
    Superseded,
}

/// What a store keeps on its disk about its archive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveMemory {
    /// The last log object that it has uploaded. A bucket without it is an older copy.
    pub last_object: Option<LogPlace>,
    /// Holds after a restart, also while the bucket is down, until the new process is registered.
    pub fence: Option<Fence>,
    /// CRC-32 of the endpoint that it has used last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<u32>,
    /// Whether the bucket may be a copy with holes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_copy: bool,
    /// The archive that all this is about.
    #[serde(default, skip_serializing_if = "ArchiveEpoch::is_first")]
    pub epoch: ArchiveEpoch,
}

impl ArchiveMemory {
    /// What of it holds for an archive. A new one is checked like a copy: it may lack the cold values of the abandoned one.
    #[must_use]
    pub fn of(self, epoch: ArchiveEpoch) -> ArchiveMemory {
        if self.epoch == epoch { self } else { ArchiveMemory { epoch, is_copy: self.endpoint.is_some(), ..ArchiveMemory::default() } }
    }
}

/// The error for a store that lacks the archive, or holds only an older copy of it. The archive has no other problem of class `NotFound`.
pub fn archive_missing(place: &Place, layout: &Layout) -> ObjectError {
    let (Place { store, bucket }, path) = (place, layout.path());
    let message = format!(
        "bucket {bucket} at {store} does not hold the current archive of this cluster below {path}: copy the archive there (again, if it is an \
         older copy), or go back to the store that has it; this node writes nothing to it until then"
    );
    ObjectError::new(ErrorClass::NotFound, message)
}

/// The same, with the log object by which that was noticed.
pub(crate) fn object_missing(place: &Place, layout: &Layout, key: &str) -> ObjectError {
    let remedy = "If only log objects are lost, and for good, put an empty file under the key of each; in a KVCluster, then make a backup";
    ObjectError::new(ErrorClass::NotFound, format!("{key} is missing, so {}. {remedy}", archive_missing(place, layout).message))
}
