//! The part of a report that needs no certificate: ids and numbers. It has no text, which could quote a key or a password hash.

use crate::{Progress, ShardArchive, ShardLoad, ShardReport, ShardRole, SplitWork};
use serde::{Deserialize, Serialize};
use strata_base::{PeerId, ShardId, SlotRange, TableId};

/// Where the status port of a node serves a list of [`ReplicaSummary`].
pub const REPLICAS_PATH: &str = "/v1/replicas";

/// One replica. The fields are those of [`ShardReport`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaSummary {
    pub shard: ShardId,
    pub table: TableId,
    pub slots: SlotRange,
    pub peer: PeerId,
    pub role: ShardRole,
    pub term: u64,
    pub committed: u64,
    pub keys: u64,
    pub file_bytes: u64,
    pub is_stopped: bool,
    pub progress: Vec<Progress>,
    pub archive: Option<ShardArchive>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub split_work: Option<SplitWork>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load: Option<ShardLoad>,
}

impl From<ShardReport> for ReplicaSummary {
    fn from(report: ShardReport) -> ReplicaSummary {
        let ShardReport {
            shard,
            table,
            slots,
            peer,
            role,
            term,
            committed,
            keys,
            file_bytes,
            stopped,
            progress,
            archive,
            split_work,
            load,
            ..
        } = report;
        ReplicaSummary {
            shard,
            table,
            slots,
            peer,
            role,
            term,
            committed,
            keys,
            file_bytes,
            is_stopped: stopped.is_some(),
            progress,
            archive,
            split_work,
            load,
        }
    }
}
