//! What every status is made of: conditions, phases of jobs, and errors of one closed list of classes.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One aspect of an object's state, as `kubectl wait --for=condition=TYPE` reads it.
pub type Condition = k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

/// The classes of errors: a closed list, shared by the reasons of conditions and events and by the labels of metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
pub enum ErrorClass {
    /// The object store refused the credentials, or they do not permit this. Correct the Secret or the bucket's policy.
    AccessDenied,
    /// The bucket does not exist. Create it, or correct its name.
    NoSuchBucket,
    /// The object does not exist in the bucket.
    NotFound,
    /// The name of the endpoint does not resolve.
    Dns,
    /// The endpoint's certificate is not trusted.
    Tls,
    /// The object store rejected the time of the request, or a node's clock differs too much from those of the others. Correct the clock.
    ClockSkew,
    /// The object store limits the rate of requests.
    Throttled,
    /// No response within the deadline.
    Timeout,
    /// The connection failed or was interrupted.
    Unreachable,
    /// The endpoint is not an S3 server. Correct the endpoint.
    NotS3,
    /// An object in the bucket is corrupt. The message names it.
    Damaged,
    /// The path in the bucket belongs to another living cluster. Choose another path.
    ForeignOwner,
    /// The object store does not hold the archive of this cluster. Copy the archive there, go back to the old store, or set `spec.archive.abandon`.
    ArchiveMissing,
    /// The log is archived, but checkpoints keep failing, so restores get slower and retention frees nothing. Correct what the message names.
    CheckpointFailing,
    /// A node cannot read or move cold values, read the archived log, or delete old objects. Correct what the message names.
    ArchiveFailing,
    /// The volumes were rolled back to an older state than the archive holds. Restore the cluster from its archive, or set `spec.archive.abandon`.
    VolumesBehind,
    /// The archive holds two histories of a shard. Restore to a time before they diverge.
    Forked,
    /// A Secret does not exist or lacks an entry.
    SecretMissing,
    /// A certificate of `spec.tls` is malformed, expired, for other names, or does not fit its key. Nodes keep the previous one. Correct the Secret.
    InvalidCertificate,
    /// The certificate of the client ports expires soon, or has expired. Renew it.
    CertificateExpiring,
    /// A line in the Secret of `spec.auth.usersSecretRef` is malformed. Nodes keep the previous users. Correct the line.
    InvalidUsers,
    /// A referenced object does not exist.
    ReferenceMissing,
    /// Pods do not report, or wait for their volumes. The operator does not assume that their volumes are empty, and waits for them.
    NodesSilent,
    /// The nodes serve, but no pod is ready, so the Service has no endpoints. Correct the sidecar or readiness gate that the message names.
    NoReadyPods,
    /// A volume belongs to another cluster.
    ForeignStore,
    /// Some volumes survived, but not enough to continue. The message says what each choice would lose.
    AmbiguousBootstrap,
    /// The path holds more than one active incarnation. Choose one with a KVRestore.
    AmbiguousLineage,
    /// The path already holds a cluster, and the policy is InitOnly.
    BucketInUse,
    /// There is no data to restore.
    NothingToRestore,
    /// The requested time is after the end of the archive.
    TargetBeyondEnd,
    /// The requested time is before the oldest state that can be restored.
    TargetTooEarly,
    /// Shards have no leader, because too few of their replicas work.
    QuorumLost,
    /// Some shards have had no sound leader for ten seconds, or the operator has found none.
    ShardsUnavailable,
    /// No volume holds some shards any more. The message says whether the operator restores the cluster, or what you can do.
    ShardsLost,
    /// A store is damaged or was rolled back. The operator replaces it if the other replicas suffice; otherwise the message names your choices.
    StoreQuarantined,
    /// Replicas have damaged files. The nodes copy them anew from sound replicas.
    ReplicaDamaged,
    /// The machine of a local volume is gone. The operator replaces the volume if the other replicas suffice.
    MachineGone,
    /// Shards have fewer replicas than declared.
    UnderReplicated,
    /// Shards with `durability.zones: 2` refuse writes, because only one zone has up-to-date replicas of them.
    SecondZoneMissing,
    /// A node's disk is below its reserve. Grow the volume or delete data.
    DiskFull,
    /// Fsyncs on a node's disk are slow.
    DiskSlow,
    /// Clients write to a shard faster than its replica is copied, so the copy keeps restarting. Raise `spec.balance.rate`.
    CopyTooSlow,
    /// A replica stopped because applying an entry failed.
    ReplicaStopped,
    /// A node or the operator is too old for the data, the archive or the spec, or `spec.featureLevel` cannot be reached. Use a newer version, or correct the field.
    WrongVersion,
    /// The Kubernetes API server rejected an object of the cluster, or a change of one; the message quotes its error. Correct the field,
    /// the quota or the policy that the error names. On a KVBackup: the archive records no more backups.
    ObjectRejected,
    /// An object that is not the cluster's has a name that the cluster needs. Delete that object, or use another name for the KVCluster.
    NameConflict,
    /// A schedule of backups is malformed, never fires, or would keep too many. Correct `spec.schedule` or `spec.keepFor`.
    InvalidSchedule,
    /// A table would have too many shards, or a load does not fit its table. The message says what to change.
    InvalidTable,
    /// A split is not possible: the data is in one slot, the feature level is too low, or the cluster has too many shards. Nothing was changed.
    InvalidSplit,
    /// A declared durability is not in effect: the feature level is too low, or the cluster has one zone or one replica. The table has the default.
    InvalidDurability,
    /// `spec.repair.lostStores` names a store that lives, no quorum needs the named ones, or a survivor cannot go on. The message says which.
    RecoveryRefused,
    /// A newer KVLoad of the same table, or a restore of the cluster, has taken the place of this load.
    Superseded,
    /// Any other problem. The message describes it.
    // After a rollback a status may hold a newer class. One such object would fail the list of its whole kind.
    #[serde(other)]
    Internal,
}

impl ErrorClass {
    /// The whole list.
    pub const ALL: [ErrorClass; 53] = [
        ErrorClass::AccessDenied,
        ErrorClass::NoSuchBucket,
        ErrorClass::NotFound,
        ErrorClass::Dns,
        ErrorClass::Tls,
        ErrorClass::ClockSkew,
        ErrorClass::Throttled,
        ErrorClass::Timeout,
        ErrorClass::Unreachable,
        ErrorClass::NotS3,
        ErrorClass::Damaged,
        ErrorClass::ForeignOwner,
        ErrorClass::ArchiveMissing,
        ErrorClass::CheckpointFailing,
        ErrorClass::ArchiveFailing,
        ErrorClass::VolumesBehind,
        ErrorClass::Forked,
        ErrorClass::SecretMissing,
        ErrorClass::InvalidCertificate,
        ErrorClass::CertificateExpiring,
        ErrorClass::InvalidUsers,
        ErrorClass::ReferenceMissing,
        ErrorClass::NodesSilent,
        ErrorClass::NoReadyPods,
        ErrorClass::ForeignStore,
        ErrorClass::AmbiguousBootstrap,
        ErrorClass::AmbiguousLineage,
        ErrorClass::BucketInUse,
        ErrorClass::NothingToRestore,
        ErrorClass::TargetBeyondEnd,
        ErrorClass::TargetTooEarly,
        ErrorClass::QuorumLost,
        ErrorClass::ShardsUnavailable,
        ErrorClass::ShardsLost,
        ErrorClass::StoreQuarantined,
        ErrorClass::ReplicaDamaged,
        ErrorClass::MachineGone,
        ErrorClass::UnderReplicated,
        ErrorClass::SecondZoneMissing,
        ErrorClass::DiskFull,
        ErrorClass::DiskSlow,
        ErrorClass::CopyTooSlow,
        ErrorClass::ReplicaStopped,
        ErrorClass::WrongVersion,
        ErrorClass::ObjectRejected,
        ErrorClass::NameConflict,
        ErrorClass::InvalidSchedule,
        ErrorClass::InvalidTable,
        ErrorClass::InvalidSplit,
        ErrorClass::InvalidDurability,
        ErrorClass::RecoveryRefused,
        ErrorClass::Superseded,
        ErrorClass::Internal,
    ];

    /// The class of this name, as it is written in reasons and labels; `None` if the list has none.
    pub fn named(name: &str) -> Option<ErrorClass> {
        ErrorClass::ALL.into_iter().find(|class| class.name() == name)
    }

    /// Its name, as it is written in reasons and labels.
    pub fn name(self) -> String {
        format!("{self:?}")
    }
}

/// A current problem, and when it began.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    /// Error class of the problem, such as `AccessDenied`.
    pub class: ErrorClass,
    /// What is wrong, and what to do about it.
    pub message: String,
    /// Whether the operator retries automatically.
    pub retryable: bool,
    /// When the problem was first seen.
    pub since: Time,
    /// Number of attempts so far.
    pub attempts: i32,
}

/// Phase of a backup, load or restore.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum JobPhase {
    /// Not started.
    #[default]
    Pending,
    /// In progress.
    Running,
    /// Blocked by a problem that may be temporary. Work continues by itself when the problem ends.
    Waiting,
    /// Done.
    Complete,
    /// Failed for good: create another object to try again.
    Failed,
}

impl JobPhase {
    /// Whether nothing changes any more.
    pub const fn is_terminal(self) -> bool {
        matches!(self, JobPhase::Complete | JobPhase::Failed)
    }
}

/// A moment, as statuses hold it; the end of time for what no calendar has.
pub fn time_of_millis(unix_millis: u64) -> Time {
    let moment = i64::try_from(unix_millis).ok().and_then(|millis| k8s_openapi::jiff::Timestamp::from_millisecond(millis).ok());
    Time(moment.unwrap_or(k8s_openapi::jiff::Timestamp::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_class_is_found_by_its_name() {
        for class in ErrorClass::ALL {
            assert_eq!(ErrorClass::named(&class.name()), Some(class));
            assert_eq!(serde_json::to_value(class).expect("a class is JSON"), class.name());
        }
    }

    #[test]
    fn a_class_of_a_newer_version_reads_as_internal() {
        assert_eq!(serde_json::from_value::<ErrorClass>("OfTomorrow".into()).ok(), Some(ErrorClass::Internal));
    }
}
