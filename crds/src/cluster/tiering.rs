//! `spec.tiering`, `spec.tables[].tiering` and `status.tiering` of a KVCluster.

use crate::{Period, quantity::is_minutes};
use kube::core::Rule;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Which data moves to the bucket. Commands work as before, but a command that needs moved data waits for a request to the bucket.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Tiering {
    /// A value moves to the bucket when no client has read or written it for this long. The minimum is 1m. Default: 168h.
    #[schemars(extend("x-kubernetes-validations" = [is_minutes("spec.tiering.coldAfter")]))]
    pub cold_after: Period,
    /// Whether the default table also moves small keys, values of any size, and the old entries of streams. Without it, keys and values
    /// of up to 1 KiB stay on the volumes. Requires `spec.archive.retention` and feature level 11. If you turn it off, rows that have moved
    /// stay in the bucket until clients use them. Default: false.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub rows: bool,
}

impl Default for Tiering {
    fn default() -> Tiering {
        Tiering { cold_after: Period("168h".to_owned()), rows: false }
    }
}

/// Which data of a table moves to the bucket, beside its large values.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TableTiering {
    /// Whether the table's rows move, as in `spec.tiering.rows`, which does not apply to it. `spec.tiering.coldAfter` does. Default: false.
    pub rows: bool,
}

/// In CEL, of a spec.
const HAS_ROWS: &str = "((has(self.tiering) && has(self.tiering.rows) && self.tiering.rows) || \
                        self.tables.exists(t, t.state != 'Dropped' && has(t.tiering) && t.tiering.rows))";

pub(super) fn has_bucket() -> Rule {
    Rule::new("!has(self.tiering) || has(self.archive)")
        .message("spec.tiering needs a bucket: add spec.archive, or remove spec.tiering")
        .field_path(".tiering")
}

pub(super) fn has_age_for_rows() -> Rule {
    Rule::new(format!("has(self.tiering) || !{HAS_ROWS}"))
        .message("tiering.rows of a table needs spec.tiering and spec.archive: add them, or remove tiering.rows")
        .field_path(".tiering")
}

/// Slabs are rewritten as rows come and go, and only a retention deletes the old ones.
pub(super) fn has_retention_for_rows() -> Rule {
    Rule::new(format!("!has(self.archive) || has(self.archive.retention) || !{HAS_ROWS}"))
        .message("tiering.rows needs a retention, or the bucket grows without end: set spec.archive.retention, or remove tiering.rows")
        .field_path(".archive.retention")
}

pub(super) fn has_level_for_rows() -> Rule {
    Rule::new(format!("!has(self.featureLevel) || self.featureLevel >= 11 || !{HAS_ROWS}"))
        .message("tiering.rows needs feature level 11: raise spec.featureLevel, or remove tiering.rows")
        .field_path(".featureLevel")
}

/// Values in the bucket, as of the last time that each shard was searched for old values.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TieringStatus {
    /// Number of keys whose values are in the bucket.
    pub cold_keys: i64,
    /// Number of the other keys. With `tiering.rows`, parts of their collections and streams may be in the bucket.
    #[serde(default)]
    pub hot_keys: i64,
    /// Number of rows that `tiering.rows` has moved to the bucket: small keys, elements, stream entries and chunks of strings.
    #[serde(default)]
    pub cold_rows: i64,
    /// Size of the values in the bucket, in bytes. Each value is stored once, not once per replica.
    pub cold_bytes: i64,
    /// Size of the data on the volumes, in bytes. Only one replica of each shard is counted.
    #[serde(default)]
    pub hot_bytes: i64,
    /// Size of deleted and overwritten values that still take up space in the bucket, in bytes. The cluster rewrites an object in the
    /// bucket when most of its values are deleted or overwritten.
    #[serde(default)]
    pub dead_bytes: i64,
    /// Size of the values that a restored cluster still reads from the archive that it was restored from, in bytes. The cluster copies
    /// these values into its own archive in the background.
    #[serde(default)]
    pub parent_bytes: i64,
    /// How long a value must currently be unused before it moves to the bucket, such as 168h. This time is shorter than
    /// `spec.tiering.coldAfter` while volumes are more than 70% full.
    #[serde(default)]
    pub cold_after: String,
    /// Number of shards that these figures include. A shard is missing until its current leader has counted it.
    #[serde(default)]
    pub counted_shards: i32,
    /// The tables for which `tiering.rows` is in effect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub row_tables: Vec<String>,
    /// Requests to the bucket for cold data, by cause. Each node counts from its last start.
    #[serde(default)]
    pub requests: ColdRequests,
}

/// Numbers of requests to the bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ColdRequests {
    /// GETs for commands that only read.
    pub reads: i64,
    /// GETs that bring data back to the volumes, for commands that write and for reads among them.
    pub writes: i64,
    /// GETs for data that is merged or copied into a new object.
    pub rewrites: i64,
    /// Requests for new objects: a PUT and a GET for each.
    pub uploads: i64,
}
