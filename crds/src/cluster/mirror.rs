//! Change streams, standbys and their mirrors: `changes`, `role` and `mirror` of each table, and `status.mirror`.

use super::{DeclaredState, KVClusterSpec, KVClusterStatus};
use crate::{Problem, Reference, SecretKeyReference};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{KubeSchema, core::Rule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The name of the table that every cluster has.
pub const DEFAULT_TABLE: &str = "default";

/// Who writes to a table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Role {
    /// Clients write.
    #[default]
    Primary,
    /// Only the mirror writes. Clients read, and their writes fail with `READONLY`.
    Standby,
}

/// How the mirror reaches the same table in the other cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.user) || has(self.secretRef)").message("mirror.user needs a password: set mirror.secretRef"))]
pub struct Mirror {
    /// Host and port of the other cluster for plain clients, such as `orders.east.example:6379`.
    #[schemars(length(max = 260))]
    #[x_kube(validation = is_address())]
    pub address: String,
    /// User in the other cluster. Its table is the one that is mirrored. It needs the rules `%R~* +mirror|status +mirror|read`. A table
    /// of `spec.tables` must name one. Default: the user `default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128), regex(pattern = "^[A-Za-z0-9._-]+$"))]
    pub user: Option<String>,
    /// Secret entry with the password of that user. A new password needs no restart. By default, the mirror does not log in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<SecretKeyReference>,
    /// TLS to the other cluster. Write `tls: {}` to trust the public certificate authorities. By default, the mirror connects without TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<MirrorTls>,
    /// How the mirror reaches its own cluster. You need it only with `spec.tls.secretRef` or `spec.tls.clientCASecretRef`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub local: Option<MirrorLocal>,
    /// Lets a standby of `spec.tables` copy its source again when it cannot follow it, while all other tables go on. Needs feature level 13.
    /// By default, such a standby stays as it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<MirrorSeed>,
}

/// Where a standby finds a copy of its source. It takes one by itself if it is empty, or if a load has replaced its source.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct MirrorSeed {
    /// Path of the other cluster's archive, such as `shop/orders`. It is read from the store of `spec.bootstrap.sourceStoreRef`, or without
    /// that field from the store of `spec.archive`.
    #[schemars(length(min = 1, max = 512))]
    #[x_kube(validation = Rule::new("self.matches('^[A-Za-z0-9._-]+(/[A-Za-z0-9._-]+)*$')")
        .message("mirror.seed.path is not a path: write that of the other cluster's archive, such as shop/orders"))]
    pub path: String,
    /// Confirms that a seed may drop data which only this standby holds. Copy it from `status.mirror.tables[].seed.confirmation`. It counts
    /// only for the data that the standby holds then. By default, the standby keeps such data and waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    #[x_kube(validation = Rule::new("self.matches('^[0-9a-f]{16}$')")
        .message("mirror.seed.discard is not a confirmation: copy it from status.mirror.tables, in quotes"))]
    pub discard: Option<String>,
}

/// TLS to the other cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MirrorTls {
    /// Secret with the CA of the other cluster in `ca.crt`, and with `tls.crt` and `tls.key` if that cluster wants a client certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<Reference>,
}

/// How a mirror reaches its own cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct MirrorLocal {
    /// Host and port of this cluster. Its certificate must be valid for the host. Default: `NAME.NAMESPACE.svc:6379`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 260))]
    #[x_kube(validation = is_address())]
    pub address: Option<String>,
    /// Secret with a client certificate in `tls.crt` and `tls.key`. With `spec.tls.secretRef`, it also has this cluster's CA in `ca.crt`.
    /// By default, the mirror shows no certificate, and trusts the operator's CA or the `ca.crt` of `spec.tls.secretRef`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls_secret_ref: Option<Reference>,
}

/// The address becomes part of a URL in the arguments of a container, where `@` and `$(…)` have a meaning.
fn is_address() -> Rule {
    Rule::new(r"self.matches(r'^([A-Za-z0-9][-A-Za-z0-9.]*|\[[0-9A-Fa-f:.]+\]):[0-9]{1,5}$')")
        .message("the address of a mirror is not HOST:PORT: write it like orders.east.example:6379, without a scheme or a user")
}

/// In CEL, of a spec.
const HAS_CHANGES: &str = "((has(self.changes) && self.changes) || self.tables.exists(t, has(t.changes) && t.changes))";

pub(super) fn has_bucket_for_changes() -> Rule {
    Rule::new(format!("has(self.archive) || !{HAS_CHANGES}")).message("changes needs a bucket: add spec.archive, or remove changes")
}

pub(super) fn has_level_for_changes() -> Rule {
    Rule::new(format!("!has(self.featureLevel) || self.featureLevel >= 6 || !{HAS_CHANGES}"))
        .message("changes needs feature level 6: raise spec.featureLevel, or remove changes")
        .field_path(".featureLevel")
}

pub(super) fn standby_has_mirror() -> Rule {
    Rule::new("!has(self.role) || self.role != 'Standby' || has(self.mirror)")
        .message("role Standby needs a primary to follow: set mirror")
        .field_path(".role")
}

/// If a mirror implied the stream, a forced promotion would turn the stream off.
pub(super) fn mirror_has_changes() -> Rule {
    Rule::new("!has(self.mirror) || (has(self.changes) && self.changes)")
        .message("mirror needs the table's change stream: set changes to true")
        .field_path(".changes")
}

/// The default table holds the catalog, and cannot be replaced.
pub(super) fn default_table_has_no_seed() -> Rule {
    Rule::new("!has(self.mirror) || !has(self.mirror.seed)")
        .message("the default table cannot be seeded: keep its standby in a table of spec.tables, or remove mirror.seed")
        .field_path(".mirror")
}

/// Without one, an empty standby would fill itself from the other cluster's default table.
pub(super) fn mirror_has_user() -> Rule {
    Rule::new("!has(self.mirror) || has(self.mirror.user)")
        .message("spec.tables[].mirror needs a user, who selects the table in the other cluster: set mirror.user")
        .field_path(".mirror")
}

/// Below level 6, nodes cannot refuse the writes of a table that serves already.
pub(super) fn has_level_for_standby() -> Rule {
    let has_standby = |of: &str| {
        format!("((has({of}.spec.role) && {of}.spec.role == 'Standby') || {of}.spec.tables.exists(t, has(t.role) && t.role == 'Standby'))")
    };
    let is_low = "has(oldSelf.status) && has(oldSelf.status.featureLevel) && oldSelf.status.featureLevel.current < 6";
    Rule::new(format!("!({is_low}) || !{} || {}", has_standby("self"), has_standby("oldSelf")))
        .message("role Standby needs feature level 6: raise spec.featureLevel first, and wait until status.featureLevel.current shows it")
}

/// The fields that the default table has in `spec`, and the others in `spec.tables`.
#[derive(Clone, Copy, Debug)]
pub struct StreamSpec<'a> {
    /// The table's name, or [`DEFAULT_TABLE`].
    pub table: &'a str,
    /// Whether it has a change stream; none to leave that as it is.
    pub changes: Option<bool>,
    /// Who writes to it; none to leave that as it is.
    pub role: Option<Role>,
    /// The other cluster.
    pub mirror: Option<&'a Mirror>,
}

impl KVClusterSpec {
    /// The stream settings of the default table, and of every active one.
    pub fn streams(&self) -> impl Iterator<Item = StreamSpec<'_>> {
        let active = self.tables.iter().filter(|of| of.state == DeclaredState::Active);
        let named = active.map(|of| StreamSpec { table: &of.name, changes: of.changes, role: of.role, mirror: of.mirror.as_ref() });
        [StreamSpec { table: DEFAULT_TABLE, changes: self.changes, role: self.role, mirror: self.mirror.as_ref() }].into_iter().chain(named)
    }

    /// The mirrors, each with the name of its table.
    pub fn mirrors(&self) -> impl Iterator<Item = (&str, &Mirror)> {
        self.streams().filter_map(|stream| Some((stream.table, stream.mirror?)))
    }
}

impl KVClusterStatus {
    /// The entry of a table in `status.mirror`.
    pub fn stream(&self, table: &str) -> Option<&StreamStatus> {
        self.mirror.as_ref()?.tables.iter().find(|stream| stream.table == table)
    }
}

/// Roles and lag of the tables that have a change stream.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MirrorStatus {
    /// The largest lag of any standby table, in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag_seconds: Option<i64>,
    /// The tables that have a change stream.
    pub tables: Vec<StreamStatus>,
}

/// A table that has a change stream.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct StreamStatus {
    /// Name of the table.
    pub table: String,
    /// The role that its shards have now.
    pub role: CurrentRole,
    /// Id of the table's change stream. A restore, a load or a seed begins another one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Id of the stream that a standby follows. Right after a demotion, this is its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub follows: Option<String>,
    /// A standby has all changes of its primary up to this time. While the lag is steady, this field is updated about every 30 seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub position: Option<Time>,
    /// How far a standby is behind its primary, in whole seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag_seconds: Option<i64>,
    /// State of the table's mirror, as a reason of the condition `Mirroring`. It is empty without a mirror.
    pub reason: String,
    /// What the reason means, and what to do about it.
    pub message: String,
    /// The seed that is to replace a standby which cannot follow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seed: Option<SeedProgress>,
}

/// Progress of a seed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SeedProgress {
    /// Id of the stream that the table will follow.
    pub source: String,
    /// The value of `mirror.seed.discard` that the seed waits for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirmation: Option<String>,
    /// Number of attempts that have failed. Each doubles the pause before the next.
    pub failures: i32,
    /// The current step of the seed, and its progress.
    pub message: String,
    /// Why the seed is waiting, or why its last attempt failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<Problem>,
}

impl StreamStatus {
    /// The reason of a standby whose mirror works.
    pub const FOLLOWING: &'static str = "Following";
    /// The reason of a primary whose mirror reaches a standby.
    pub const PRIMARY: &'static str = "Primary";
    /// The reason of a standby whose mirror works, and which takes over when its source is demoted.
    pub const PROMOTION_PENDING: &'static str = "PromotionPending";
    /// The reason of a standby that is being promoted without its mirror.
    pub const FORCED_PROMOTION: &'static str = "ForcedPromotion";
    /// The reason of a standby whose seed goes on.
    pub const SEEDING: &'static str = "Seeding";
    /// The reason of a standby whose manifest names no role.
    pub const ROLE_MISSING: &'static str = "RoleMissing";

    /// What a forced promotion of this standby loses, in a sentence.
    pub fn loss(&self) -> String {
        let since = match &self.position {
            None => "an unknown time".to_owned(),
            // The position is that of its own demotion, and the other table may have taken writes long before.
            Some(_) if self.follows.is_some() && self.follows == self.id => "this table last followed it".to_owned(),
            Some(time) => time.0.to_string(),
        };
        format!(
            "table {} may lack the writes that the old primary acknowledged after {since}; the old primary is not fenced: move its clients, \
             demote it, and seed or clone it anew",
            self.table
        )
    }
}

/// The role that the shards of a table have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CurrentRole {
    /// Not every shard has a leader that reports its role.
    #[default]
    Unknown,
    /// All shards take writes.
    Primary,
    /// No shard takes writes.
    Standby,
    /// The table is to be a primary, and some shards take no writes yet.
    Promoting,
    /// The table is to be a standby, and some shards still take writes.
    Demoting,
}
