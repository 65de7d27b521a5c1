//! `spec.tables` and `status.tables` of a KVCluster.

use super::{DurabilityPolicy, Mirror, Quota, Role, Slots, SplitPolicy, TableTiering, Transactions, default_shards, mirror};
use crate::{Problem, SecretKeyReference, quantity::is_immutable};
use kube::{KubeSchema, core::Rule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A keyspace with its own shards, replicas, users, channels and functions.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = mirror::standby_has_mirror(), validation = mirror::mirror_has_changes(), validation = mirror::mirror_has_user())]
pub struct TableSpec {
    /// Name of the table. The user that `passwordSecretRef` creates has the same name.
    #[schemars(length(min = 1, max = 63))]
    #[x_kube(validation = Rule::new("self != 'default' && self.matches('^[a-z0-9][-a-z0-9]*$')")
        .message("spec.tables[].name is not a name of a table: write lowercase letters, digits and '-', and not default, which every cluster has"))]
    pub name: String,
    /// Number of shards that the table is created with. After a KVLoad, the table has as many shards as the loaded data set. A cluster can
    /// have at most 512 shards in all its tables together. Default: 16. Immutable.
    #[serde(default = "default_shards")]
    #[schemars(range(min = 1, max = 511))]
    #[x_kube(validation = is_immutable("spec.tables[].shards", "set its split.minShards to get more"))]
    pub shards: i32,
    /// When the table's shards are split, as in `spec.split`, which does not apply to it. Default: a shard is split above 32Gi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub split: Option<SplitPolicy>,
    /// When a write to the table is acknowledged, as in `spec.durability`, which does not apply to it. Default: when a majority has it on disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub durability: Option<DurabilityPolicy>,
    /// Which keys of the table one transaction may combine, as in `spec.transactions`, which does not apply to it. Default: Slot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transactions: Option<Transactions>,
    /// What the table may take of the cluster, as in `spec.quota`, which does not apply to it. Default: no limits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota: Option<Quota>,
    /// Which data of the table moves to the bucket, beside the large values that `spec.tiering` moves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tiering: Option<TableTiering>,
    /// Whether the table has a change stream, as in `spec.changes`, which does not apply to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changes: Option<bool>,
    /// Who writes to the table, as in `spec.role`, which does not apply to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// The other cluster that has the table, as in `spec.mirror`, which does not apply to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirror: Option<Mirror>,
    /// How keys are spread over slots, as in `spec.slots`. Default: All. Immutable.
    #[serde(default)]
    #[x_kube(validation = is_immutable("spec.tables[].slots", "declare another table, and copy the data into it"))]
    pub slots: Slots,
    /// Number of replicas of each shard. The number must be odd. You can change it while the table serves clients. Default:
    /// `spec.replicationFactor`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 9))]
    pub replication_factor: Option<i32>,
    /// Secret entry with the password of the table's user. That user has the same name as the table, and may run all commands except
    /// administrative ones. A new password takes effect within seconds. This field requires `spec.auth`. Without this field, no user is
    /// created for the table. You can also bind any other user to the table with `ACL SETUSER USER table=NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_secret_ref: Option<SecretKeyReference>,
    /// Set this to Dropped to delete the table and all its keys. Only a dropped table can be removed from `spec.tables`. Default: Active.
    #[serde(default)]
    pub state: DeclaredState,
}

/// Whether a table is to exist.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DeclaredState {
    /// The table exists.
    #[default]
    Active,
    /// The table is deleted. Only a restore to an earlier time brings its keys back.
    Dropped,
}

/// So that a line that is lost from a manifest deletes nothing.
pub(super) fn keeps_tables() -> Rule {
    Rule::new("oldSelf.tables.all(old, old.state == 'Dropped' || self.tables.exists(table, table.name == old.name))")
        .message("spec.tables lacks a table that is Active: put it back; to delete it with its keys, set its state to Dropped first")
        .field_path(".tables")
}

/// Whoever is `default` can make a user of any table.
pub(super) fn guards_tables() -> Rule {
    Rule::new("has(self.auth) || self.tables.all(table, !has(table.passwordSecretRef))")
        .message("spec.tables[].passwordSecretRef protects nothing while the user default has no password: set spec.auth, too")
        .field_path(".auth")
}

pub(super) fn has_level_for_transactions() -> Rule {
    Rule::new(
        "!has(self.featureLevel) || self.featureLevel >= 12 || !((has(self.transactions) && self.transactions == 'Table') || \
         self.tables.exists(t, t.state != 'Dropped' && has(t.transactions) && t.transactions == 'Table'))",
    )
    .message("transactions: Table needs feature level 12: raise spec.featureLevel, or remove the setting")
    .field_path(".featureLevel")
}

pub(super) fn tables_fit_nodes() -> Rule {
    Rule::new("self.tables.all(t, t.state == 'Dropped' || !has(t.replicationFactor) || (t.replicationFactor % 2 == 1 && t.replicationFactor <= self.nodes))")
        .message("spec.tables[].replicationFactor must be odd and at most spec.nodes: choose 1, 3 or 5, or raise spec.nodes")
        .field_path(".tables")
}

/// A table.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TableStatus {
    /// Name of the table.
    pub name: String,
    /// Whether the table serves clients.
    pub phase: TablePhase,
    /// Number of shards of the table.
    pub shards: i32,
    /// Number of voting replicas per shard. If the table's shards differ, this is the lowest number.
    pub replicas: i32,
    /// Bucket path of the load that last replaced this table.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loaded_from: Option<String>,
    /// UID of the KVLoad that last replaced this table.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loaded_by: Option<String>,
    /// The running load that will replace this table.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load: Option<LoadProgress>,
}

/// Whether a table serves clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TablePhase {
    /// The table does not serve yet; `status.waiting` says why.
    #[default]
    Creating,
    /// The table serves clients.
    Serving,
    /// Commands wait while a load replaces the table.
    Switching,
    /// The table was restored or found on the volumes, but is missing from `spec.tables`. It keeps its keys and serves clients. Add it to
    /// `spec.tables`, as Active or as Dropped.
    Undeclared,
    /// The table is being deleted.
    Dropping,
    /// The table is deleted, and can be removed from `spec.tables`.
    Dropped,
}

/// Progress of a KVLoad.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LoadProgress {
    /// UID of the KVLoad.
    pub uid: String,
    /// The current step of the load, and its progress.
    pub message: String,
    /// Why the load is waiting, or why it failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<Problem>,
}
