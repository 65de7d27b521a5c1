//! The Job of a rehearsal. It has the nodes' bucket identity and security context, but none of their certificates, passwords or labels.

use super::{
    Stores,
    config_map::OBJECT_STORE,
    object_store,
    stateful_set::{container_security, image, pod_security},
};
use crate::{
    bucket,
    names::{ANNOTATION_FINGERPRINT, DEFAULT_REQUESTS, LABEL_REHEARSAL, Names, fingerprint},
    observation::Defaults,
};
use k8s_openapi::{
    api::{
        batch::v1::{Job, JobSpec, PodFailurePolicy, PodFailurePolicyOnExitCodesRequirement, PodFailurePolicyRule},
        core::v1::{
            Affinity, Container, EmptyDirVolumeSource, EphemeralVolumeSource, LocalObjectReference, PersistentVolumeClaimSpec,
            PersistentVolumeClaimTemplate, PodReadinessGate, PodSpec, PodTemplateSpec, ResourceRequirements, Volume, VolumeMount,
            VolumeResourceRequirements,
        },
    },
    apimachinery::pkg::{api::resource::Quantity, apis::meta::v1::ObjectMeta},
};
use kube::{Resource, ResourceExt};
use std::{collections::BTreeMap, time::Duration};
use strata_crds::{KVBackup, KVCluster, KVObjectStoreSpec, KVScheduledBackup, Rehearsal};

/// Where the scratch space is mounted.
const SCRATCH: &str = "/var/lib/strata";
/// The default of `spec.rehearsal.timeout`, in milliseconds.
const TIMEOUT_MILLIS: u64 = 12 * 3_600_000;
/// Maximum timeout, in milliseconds. Kubernetes counts deadlines in nanoseconds, which must not overflow.
const TIMEOUT_MILLIS_MAX: u64 = 365 * 86_400_000;
/// How long the Job waits for a failing object store, and for its pod to start, in seconds.
const PATIENCE_SECONDS: i64 = 300;
/// How long a finished Job stays, with its log and its volume, in seconds.
const KEPT_SECONDS: i32 = 3_600;
/// Maximum number of new starts after an eviction or a kill.
const RETRIES_MAX: i32 = 2;
/// The memory limit. The rehearsal's buffers and caches have fixed sizes.
const MEMORY_LIMIT: &str = "2Gi";

/// How long a rehearsal may take.
pub fn timeout(spec: &Rehearsal) -> Duration {
    let millis = spec.timeout.as_ref().map_or(TIMEOUT_MILLIS, |period| period.millis().unwrap_or(u64::MAX));
    Duration::from_millis(millis.min(TIMEOUT_MILLIS_MAX))
}

/// It is short enough for a label, and follows from UIDs, so that no other Job has it.
pub fn job_name(schedule: &KVScheduledBackup, backup: &KVBackup) -> String {
    let uids = format!("{}/{}", schedule.uid().unwrap_or_default(), backup.uid().unwrap_or_default());
    format!("{}-rehearsal-{}", schedule.spec.cluster_ref.name, fingerprint(&uids))
}

/// The Job for a complete backup. The schedule owns it.
pub fn job(schedule: &KVScheduledBackup, backup: &KVBackup, cluster: &KVCluster, store: &KVObjectStoreSpec, defaults: &Defaults) -> Job {
    let (name, rehearsal) = (job_name(schedule, backup), schedule.spec.rehearsal.clone().unwrap_or_default());
    let mut labels = rehearsal.pod_labels.clone();
    // These would pass the pod off as a node or a mirror.
    labels.retain(|name, _| !name.starts_with("strata.dev/"));
    labels.insert("app.kubernetes.io/name".to_owned(), "strata-rehearsal".to_owned());
    labels.insert(LABEL_REHEARSAL.to_owned(), name.clone());
    let annotations = Some(cluster.spec.pod_template.annotations.clone());
    let verdicts = PodFailurePolicyOnExitCodesRequirement { container_name: None, operator: "In".to_owned(), values: vec![1, 2] };
    let is_final = PodFailurePolicyRule { action: "FailJob".to_owned(), on_exit_codes: Some(verdicts), on_pod_conditions: None };
    let spec = JobSpec {
        active_deadline_seconds: Some(timeout(&rehearsal).as_secs() as i64 + PATIENCE_SECONDS),
        backoff_limit: Some(RETRIES_MAX),
        pod_failure_policy: Some(PodFailurePolicy { rules: vec![is_final] }),
        ttl_seconds_after_finished: Some(KEPT_SECONDS),
        template: PodTemplateSpec {
            metadata: Some(ObjectMeta { labels: Some(labels.clone()), annotations, ..ObjectMeta::default() }),
            spec: Some(pod(&rehearsal, backup, cluster, store, defaults)),
        },
        ..JobSpec::default()
    };
    let owner_references = schedule.owner_ref(&()).map(|owner| vec![owner]);
    let made_from = fingerprint(&serde_json::to_string(&spec).unwrap_or_default());
    let annotations = Some(BTreeMap::from([(ANNOTATION_FINGERPRINT.to_owned(), made_from)]));
    let metadata = ObjectMeta { name: Some(name), labels: Some(labels), annotations, owner_references, ..ObjectMeta::default() };
    Job { metadata, spec: Some(spec), status: None }
}

fn pod(rehearsal: &Rehearsal, backup: &KVBackup, cluster: &KVCluster, store: &KVObjectStoreSpec, defaults: &Defaults) -> PodSpec {
    let overlay = cluster.spec.pod_template.clone();
    let largest = backup.status.iter().flat_map(|status| &status.checkpoints).map(|checkpoint| checkpoint.bytes).max().unwrap_or(0);
    let size =
        Quantity(rehearsal.scratch_size.as_ref().map_or_else(|| format!("{}Mi", 2 * (largest >> 20) + 1_024), |size| size.0.clone()));
    let mut requests = BTreeMap::from(DEFAULT_REQUESTS.map(|(name, amount)| (name.to_owned(), Quantity(amount.to_owned()))));
    requests.extend(rehearsal.scratch_class_name.is_none().then(|| ("ephemeral-storage".to_owned(), size.clone())));
    let mut limits = BTreeMap::from([("memory".to_owned(), Quantity(MEMORY_LIMIT.to_owned()))]);
    // A quota that demands a CPU limit of the nodes demands one here too.
    limits.extend(cluster.spec.resources.limits.cpu.as_ref().map(|_| ("cpu".to_owned(), Quantity("2".to_owned()))));
    let mounts = [("data", SCRATCH, false), ("object-store", OBJECT_STORE, true)].map(|(name, path, read_only)| VolumeMount {
        name: name.to_owned(),
        mount_path: path.to_owned(),
        read_only: Some(read_only),
        ..VolumeMount::default()
    });
    let container = Container {
        name: "rehearse".to_owned(),
        image: Some(image(cluster, defaults)),
        image_pull_policy: Some(format!("{:?}", overlay.image_pull_policy)),
        command: Some(vec!["/usr/local/bin/strata-node".to_owned(), "rehearse".to_owned()]),
        args: Some(arguments(rehearsal, backup, store)),
        // Ambient credentials may come from the template's variables and volumes.
        env: Some(overlay.env),
        volume_mounts: Some(mounts.into_iter().chain(overlay.volume_mounts).collect()),
        termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
        resources: Some(ResourceRequirements { requests: Some(requests), limits: Some(limits), claims: None }),
        security_context: Some(overlay.container_security_context.unwrap_or_else(container_security)),
        ..Container::default()
    };
    let account = overlay.service_account_name.or_else(|| Stores::of(Some(store)).account().cloned());
    PodSpec {
        restart_policy: Some("Never".to_owned()),
        service_account_name: Some(account.unwrap_or_else(|| Names::of(cluster).account())),
        automount_service_account_token: Some(false),
        enable_service_links: Some(false),
        // Nobody sets this condition, so a Service that selects `podLabels` sends the pod no traffic.
        readiness_gates: Some(vec![PodReadinessGate { condition_type: "strata.dev/never-ready".to_owned() }]),
        // It has nothing to save.
        termination_grace_period_seconds: Some(1),
        security_context: Some(overlay.security_context.unwrap_or_else(pod_security)),
        affinity: overlay.affinity.map(|theirs| Affinity { node_affinity: theirs.node_affinity, ..Affinity::default() }),
        node_selector: Some(overlay.node_selector),
        tolerations: Some(overlay.tolerations),
        image_pull_secrets: Some(overlay.image_pull_secrets.into_iter().map(|secret| LocalObjectReference { name: secret.name }).collect()),
        containers: vec![container],
        volumes: Some([scratch(rehearsal, size), object_store::volume(store, "object-store")].into_iter().chain(overlay.volumes).collect()),
        ..PodSpec::default()
    }
}

fn arguments(rehearsal: &Rehearsal, backup: &KVBackup, store: &KVObjectStoreSpec) -> Vec<String> {
    let (place, status) = (bucket::place(store), backup.status.clone().unwrap_or_default());
    let mut arguments = vec![
        format!("--backup={}", backup.name_any()),
        format!("--scratch={SCRATCH}"),
        format!("--deadline-seconds={}", timeout(rehearsal).as_secs()),
        format!("--patience-seconds={PATIENCE_SECONDS}"),
        "--verdict-file=/dev/termination-log".to_owned(),
        format!("--endpoint={}", place.store),
        format!("--region={}", store.region),
        format!("--bucket={}", place.bucket),
        format!("--path={}", status.path.unwrap_or_default()),
    ];
    arguments.extend(object_store::flags(store, OBJECT_STORE));
    arguments.extend(status.digests.iter().map(|digest| format!("--digest={}:{}:{}", digest.shard, digest.index, digest.sha256)));
    arguments
}

fn scratch(rehearsal: &Rehearsal, size: Quantity) -> Volume {
    let volume = Volume { name: "data".to_owned(), ..Volume::default() };
    if rehearsal.scratch_class_name.is_none() {
        return Volume { empty_dir: Some(EmptyDirVolumeSource::default()), ..volume };
    }
    let spec = PersistentVolumeClaimSpec {
        access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
        storage_class_name: rehearsal.scratch_class_name.clone(),
        resources: Some(VolumeResourceRequirements { requests: Some([("storage".to_owned(), size)].into()), limits: None }),
        ..PersistentVolumeClaimSpec::default()
    };
    let volume_claim_template = Some(PersistentVolumeClaimTemplate { metadata: None, spec });
    Volume { ephemeral: Some(EphemeralVolumeSource { volume_claim_template }), ..volume }
}
