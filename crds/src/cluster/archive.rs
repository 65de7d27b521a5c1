//! `spec.archive`: where a cluster is archived, and for how long.

use super::{Hold, KVCluster};
use crate::{
    Period, Reference, Size,
    quantity::{is_bytes, is_days, is_period},
};
use kube::{KubeSchema, core::Rule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The archive of the cluster in an S3 bucket.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = keeps_path(), validation = keeps_store())]
pub struct Archive {
    /// KVObjectStore that describes the bucket. The reference changes only together with `abandon`, but you can change the credentials
    /// in the KVObjectStore's Secret.
    pub object_store_ref: Reference,
    /// Path (key prefix) in the bucket under which the cluster stores its archive. No other cluster may use the same path. The default is
    /// `NAMESPACE/NAME` of the KVCluster, so a cluster that is recreated from the same manifest finds its archive. It changes only
    /// together with `abandon`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    #[x_kube(validation = Rule::new("self.matches('^[A-Za-z0-9._-]+(/[A-Za-z0-9._-]+)*$')")
        .message("spec.archive.path is not a path: write names of letters, digits, '.', '_' and '-', with '/' between them, such as shop/orders"))]
    pub path: Option<String>,
    /// Maximum time for which a node buffers committed writes before it uploads them to the bucket. If all volumes are lost, you lose
    /// roughly the writes of the last interval. A value below 10ms is treated as 10ms, and a value above 60s as 60s. Default: 1s.
    #[serde(default = "default_flush_interval")]
    #[x_kube(validation = is_period("spec.archive.flushInterval"))]
    pub flush_interval: Period,
    /// Maximum size of the unarchived log that a node keeps while the bucket is unavailable, such as `5Gi`. `onStoreDown` decides what
    /// happens when the log reaches this size. The value must not exceed half of `spec.storage.size`. Default: a quarter of the volume, but
    /// not less than `spec.limits.log`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = is_bytes("spec.archive.localLogBound"))]
    pub local_log_bound: Option<Size>,
    /// How far back a point-in-time restore can go, such as `168h`. The value must be at least 24h. Older data is deleted from the bucket,
    /// unless a KVBackup needs it. By default, nothing is deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = is_days("spec.archive.retention"))]
    pub retention: Option<Period>,
    /// Whether `retention` also deletes what was archived under this path before the cluster's last restore, including the backups of that
    /// time whose KVBackups were deleted. It takes effect from feature level 8 on. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub trim_earlier_incarnations: bool,
    /// What a node does when its unarchived log reaches `localLogBound`. With `KeepThenRefuseWrites`, the node rejects writes until uploads
    /// work again. With `KeepThenDrop`, the node drops the oldest unarchived entries, which leaves a gap in the archive. Default:
    /// KeepThenRefuseWrites.
    #[serde(default)]
    pub on_store_down: OnStoreDown,
    /// Gives up the archive with this id, and begins a new one at `path`, which must be empty. Earlier moments and backups cannot be restored
    /// from the new archive. The id is in `status.archive.id`. Needs feature level 8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32))]
    pub abandon: Option<String>,
    /// Gives up the cold values that were not copied to `path`. They cannot be read afterwards. Set it no later than `abandon`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub abandon_cold_values: Option<bool>,
    /// Each hold pauses the cleanup of the archive until it expires. Declare one for a clone in another namespace or Kubernetes cluster:
    /// its KVRestore shows the entry in `status.hold`. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub holds: Vec<Hold>,
}

/// The archive that the cluster writes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ArchiveStatus {
    /// Id of the archive, for `spec.archive.abandon`. It changes with each new archive and each restore.
    pub id: String,
    /// The value that `spec.archive.abandon` had when the archive got this id. It may stay in the manifest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub abandoned: Option<String>,
    /// Where the archive is, once a node has written it. Nodes keep this location until the operator accepts `spec.archive.abandon`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub location: Option<ArchiveLocation>,
    /// Where a new archive begins, while nodes restart for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_location: Option<ArchiveLocation>,
}

/// A path in a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveLocation {
    /// Name of the KVObjectStore.
    pub object_store: String,
    /// Path in its bucket.
    pub path: String,
}

impl KVCluster {
    /// The location that nodes are given, if the status has one. It overrides that of the spec.
    pub fn archive_location(&self) -> Option<&ArchiveLocation> {
        let archive = self.status.as_ref()?.archive.as_ref()?;
        archive.next_location.as_ref().or(archive.location.as_ref())
    }

    /// Name of the KVObjectStore that nodes are given; none without an archive.
    pub fn archive_store_name(&self) -> Option<&String> {
        let declared = &self.spec.archive.as_ref()?.object_store_ref.name;
        Some(self.archive_location().map_or(declared, |location| &location.object_store))
    }

    /// Whether nodes are given a location at which the new archive has not begun yet.
    pub fn is_leaving_archive(&self) -> bool {
        self.status.as_ref().and_then(|status| status.archive.as_ref()).is_some_and(|archive| archive.next_location.is_some())
    }
}

/// In CEL: the same edit sets, changes or removes `abandon`.
const IS_ABANDON_EDITED: &str = "has(self.abandon) != has(oldSelf.abandon) || (has(self.abandon) && self.abandon != oldSelf.abandon)";

fn keeps_store() -> Rule {
    Rule::new(format!("self.objectStoreRef == oldSelf.objectStoreRef || {IS_ABANDON_EDITED}"))
        .message("spec.archive.objectStoreRef cannot be changed: to move the archive, copy the bucket and then change the endpoint of the KVObjectStore")
        .field_path(".objectStoreRef")
}

fn keeps_path() -> Rule {
    Rule::new(format!("(has(self.path) == has(oldSelf.path) && (!has(self.path) || self.path == oldSelf.path)) || {IS_ABANDON_EDITED}"))
        .message("spec.archive.path cannot be changed: restore the old path, or begin a new archive by changing spec.archive.abandon in the same edit")
        .field_path(".path")
}

/// What happens when the bucket cannot be written and the log has reached its bound.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum OnStoreDown {
    /// Reject writes until the bucket accepts uploads again. The archive has no gaps.
    #[default]
    KeepThenRefuseWrites,
    /// Accept writes, and drop the oldest unarchived log entries. This leaves a gap in the archive until the next checkpoint. No time
    /// within the gap can be restored.
    KeepThenDrop,
}

fn default_flush_interval() -> Period {
    Period("1s".to_owned())
}
