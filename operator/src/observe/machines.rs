//! Finds the pods whose local volume went with its machine. Volumes and machines are read only for a pod that does not start.

use crate::{
    error::Error,
    limits::MOUNT_SECONDS_MAX,
    observation::{Observation, Stranded},
    places,
    reader::Reader,
};
use k8s_openapi::{
    api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod},
    apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time},
    jiff::Timestamp,
};
use kube::{ResourceExt, api::ListParams};

/// How the labels end by which Kubernetes and the drivers of local disks name one machine. Zones and regions are not among them.
const MACHINE_LABELS: [&str; 5] = ["/hostname", "/node", "/nodename", "/nodeid", "metadata.name"];

/// How versions of the scheduler say that a machine would take a pod but for its volume.
const VOLUME_CONFLICTS: [&str; 2] = ["had volume node affinity conflict", "didn't match PersistentVolume's node affinity"];

/// The scheduler's reasons for a machine that the pod should not wait for, even if its volume is there: one of another zone or pool, of the control
/// plane, or without room. No restart or maintenance of a machine causes them.
const LASTING_REASONS: [&str; 5] = [
    "didn't match Pod's node affinity/selector",
    "taint {node-role.kubernetes.io/",
    "Insufficient cpu",
    "Insufficient memory",
    "Too many pods",
];

/// A request that fails is no evidence, and fails no pass.
pub(super) async fn find_stranded(reader: Reader<'_>, seen: &mut Observation, pods: &[Pod], claims: &[PersistentVolumeClaim]) {
    for pod in pods {
        let name = pod.name_any();
        let silent_since = seen.last_member(&name).and_then(|member| member.silent_since.clone());
        let Some(fact) = seen.pods.get_mut(&name) else { continue };
        let Some(waits) = fact.waits.as_ref().filter(|_| fact.machine.is_empty() || cannot_mount(pod, seen.now)) else { continue };
        let Some(claim) = claims.iter().find(|claim| claim.name_any() == places::claim_of(&name)) else { continue };
        fact.stranded = match look_up(reader, claim, silent_since.filter(|_| !fact.machine.is_empty())).await {
            Ok(stranded) => stranded,
            Err(error) if error.is_forbidden() => read_verdict(waits, pod.creation_timestamp().map_or(seen.now, |time| time.0)),
            Err(error) => {
                tracing::warn!(%error, pod = name, "cannot look up the machine of a volume");
                None
            }
        };
    }
}

/// `silent_since` is given only for a pod that has a machine, and cannot mount its volume there.
async fn look_up(reader: Reader<'_>, claim: &PersistentVolumeClaim, silent_since: Option<Time>) -> Result<Option<Stranded>, Error> {
    let Some(volume) = claim.spec.as_ref().and_then(|spec| spec.volume_name.as_ref()) else { return Ok(None) };
    let volume = reader.volume(volume).await?;
    let Some((label, name)) = only_machine(&volume) else { return Ok(None) };
    // By name first: a machine that has just registered lacks the labels of its drivers.
    let machine = match reader.machine(&ListParams::default().fields(&format!("metadata.name={name}"))).await? {
        None => reader.machine(&ListParams::default().labels(&format!("{label}={name}"))).await?,
        found => found,
    };
    Ok(judge(name, machine.as_ref(), &volume.metadata, silent_since))
}

fn judge(name: &str, machine: Option<&ObjectMeta>, volume: &ObjectMeta, silent_since: Option<Time>) -> Option<Stranded> {
    match machine {
        None => Some(Stranded::MachineDeleted(name.to_owned())),
        Some(machine) => {
            // A Node that has registered again is younger than its volumes for ever, but the pod has run on it since.
            let is_new = machine.creation_timestamp > volume.creation_timestamp && machine.creation_timestamp >= silent_since;
            (silent_since.is_some() && is_new).then(|| Stranded::MachineReplaced(name.to_owned()))
        }
    }
}

/// The label and its value that tie a volume to one machine; none for a volume that can move.
fn only_machine(volume: &PersistentVolume) -> Option<(&str, &str)> {
    let [term] = &volume.spec.as_ref()?.node_affinity.as_ref()?.required.as_ref()?.node_selector_terms[..] else { return None };
    term.match_expressions.iter().chain(&term.match_fields).flatten().find_map(|rule| {
        let [value] = rule.values.as_deref()? else { return None };
        (rule.operator == "In" && MACHINE_LABELS.iter().any(|end| rule.key.ends_with(end))).then_some((&rule.key[..], &value[..]))
    })
}

/// Whether the kubelet has tried for long to set a pod up. It mounts volumes before the pod gets an address, and pulls images afterwards.
fn cannot_mount(pod: &Pod, now: Timestamp) -> bool {
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let unprepared = conditions.find(|condition| condition.type_ == "PodReadyToStartContainers" && condition.status == "False");
    let since = unprepared.and_then(|condition| condition.last_transition_time.as_ref());
    pod.metadata.deletion_timestamp.is_none() && since.is_some_and(|since| now.duration_since(since.0).as_secs() >= MOUNT_SECONDS_MAX)
}

/// Reads a message such as `0/3 nodes are available: 1 REASON, 2 REASON. preemption: …`. It has only the first objection to each machine, and
/// volumes are checked late, so any unknown reason may be that of the volume's own machine.
fn read_verdict(message: &str, pod_created: Timestamp) -> Option<Stranded> {
    let (_, rest) = message.split_once("nodes are available: ")?;
    let mut reasons = rest.split(". ").next()?.split(", ");
    let is_conflict = |reason: &str| VOLUME_CONFLICTS.iter().any(|phrase| reason.contains(phrase));
    let is_clear = reasons.clone().all(|reason| is_conflict(reason) || LASTING_REASONS.iter().any(|phrase| reason.contains(phrase)));
    reasons.any(is_conflict).then_some(if is_clear { Stranded::Unschedulable } else { Stranded::Unclear { pod_created } })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};
    use strata_crds::time_of_millis;

    #[test]
    fn only_a_volume_of_one_machine_is_local() {
        let term = |key: &str, values: &[&str]| json!({"matchExpressions": [{"key": key, "operator": "In", "values": values}]});
        let host = |values| term("kubernetes.io/hostname", values);
        for (terms, expected) in [
            (vec![host(&["m1"])], Some("m1")),
            (vec![term("topology.topolvm.io/node", &["m1"])], Some("m1")),
            (vec![term("topology.kubernetes.io/zone", &["a"])], None),
            (vec![host(&["m1", "m2"])], None),
            (vec![host(&["m1"]), host(&["m2"])], None),
        ] {
            let volume = from_value(json!({"spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}})).expect("a volume");
            assert_eq!(only_machine(&volume).map(|(_, name)| name), expected, "{terms:?}");
        }
    }

    #[test]
    fn a_machine_that_exists_is_another_one_only_if_it_is_younger_and_cannot_mount() {
        let [old, volume, new] =
            [1, 2, 3].map(|millis| ObjectMeta { creation_timestamp: Some(time_of_millis(millis)), ..ObjectMeta::default() });
        assert_eq!(judge("m1", Some(&old), &volume, Some(time_of_millis(0))), None);
        assert_eq!(judge("m1", Some(&new), &volume, None), None);
        assert_eq!(judge("m1", Some(&new), &volume, Some(time_of_millis(4))), None, "the pod has run on it");
        assert_eq!(judge("m1", Some(&new), &volume, Some(time_of_millis(2))), Some(Stranded::MachineReplaced("m1".to_owned())));
        let condition = json!({"type": "PodReadyToStartContainers", "status": "False", "lastTransitionTime": time_of_millis(0)});
        let pod = from_value(json!({"status": {"conditions": [condition]}})).expect("a pod");
        assert_eq!([119_000, 120_000].map(|millis| cannot_mount(&pod, time_of_millis(millis).0)), [false, true]);
    }

    #[test]
    fn a_machine_that_is_cordoned_or_down_may_be_that_of_the_volume() {
        let pod_created = Timestamp::UNIX_EPOCH;
        let read = |reasons: &str| {
            let rest = "no new claims to deallocate, preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling.";
            read_verdict(&format!("Unschedulable: 0/3 nodes are available: {reasons}. {rest}"), pod_created)
        };
        for (other, is_clear) in [
            ("2 node(s) didn't match Pod's node affinity/selector", true),
            ("2 node(s) were unschedulable", false),
            ("2 node(s) had untolerated taint {example.com/maintenance: }", false),
            ("2 node(s) had untolerated taint(s)", false),
            ("2 node(s) didn't match pod anti-affinity rules", false),
            ("2 node(s) had untolerated taint {node.kubernetes.io/unreachable: }", false),
            ("2 node(s) had untolerated taint {node-role.kubernetes.io/control-plane: }", true),
            ("1 Insufficient cpu, 1 Insufficient memory, 1 Too many pods", true),
            ("1 Insufficient cpu, 1 node(s) were unschedulable", false),
        ] {
            for conflict in VOLUME_CONFLICTS {
                let expected = if is_clear { Stranded::Unschedulable } else { Stranded::Unclear { pod_created } };
                assert_eq!(read(&format!("1 node(s) {conflict}, {other}")), Some(expected), "{other}");
            }
            assert_eq!(read(other), None, "no machine would take the pod with a new volume");
        }
    }
}
