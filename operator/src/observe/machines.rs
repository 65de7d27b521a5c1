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
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
    jiff::Timestamp,
};
use kube::{ResourceExt, api::ListParams};

/// How the labels end by which Kubernetes and the drivers of local disks name one machine. Zones and regions are not among them.
const MACHINE_LABELS: [&str; 5] = ["/hostname", "/node", "/nodename", "/nodeid", "metadata.name"];

/// A request that fails is no evidence, and fails no pass.
pub(super) async fn find_stranded(reader: Reader<'_>, seen: &mut Observation, pods: &[Pod], claims: &[PersistentVolumeClaim]) {
    for pod in pods {
        let name = pod.name_any();
        let Some(fact) = seen.pods.get_mut(&name) else { continue };
        let Some(waits) = fact.waits.as_ref().filter(|_| fact.machine.is_empty() || cannot_mount(pod, seen.now)) else { continue };
        let Some(claim) = claims.iter().find(|claim| claim.name_any() == places::claim_of(&name)) else { continue };
        fact.stranded = match look_up(reader, claim, !fact.machine.is_empty()).await {
            Ok(stranded) => stranded,
            Err(error) if error.is_forbidden() => blames_only_volume(waits).then_some(Stranded::Unschedulable),
            Err(error) => {
                tracing::warn!(%error, pod = name, "cannot look up the machine of a volume");
                None
            }
        };
    }
}

async fn look_up(reader: Reader<'_>, claim: &PersistentVolumeClaim, is_placed: bool) -> Result<Option<Stranded>, Error> {
    let Some(volume) = claim.spec.as_ref().and_then(|spec| spec.volume_name.as_ref()) else { return Ok(None) };
    let volume = reader.volume(volume).await?;
    let Some((label, name)) = only_machine(&volume) else { return Ok(None) };
    // By name first: a machine that has just registered lacks the labels of its drivers.
    let machine = match reader.machine(&ListParams::default().fields(&format!("metadata.name={name}"))).await? {
        None => reader.machine(&ListParams::default().labels(&format!("{label}={name}"))).await?,
        found => found,
    };
    Ok(judge(name, machine.as_ref(), &volume.metadata, is_placed))
}

fn judge(name: &str, machine: Option<&ObjectMeta>, volume: &ObjectMeta, is_placed: bool) -> Option<Stranded> {
    match machine {
        None => Some(Stranded::MachineDeleted(name.to_owned())),
        Some(machine) => {
            (is_placed && machine.creation_timestamp > volume.creation_timestamp).then(|| Stranded::MachineReplaced(name.to_owned()))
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

/// Whether the scheduler says that a machine would take the pod but for its volume, and names no reason that may keep it off the volume's own machine.
fn blames_only_volume(words: &str) -> bool {
    let says = |phrases: &[&str]| phrases.iter().any(|phrase| words.contains(phrase));
    says(&["volume node affinity conflict", "PersistentVolume's node affinity"])
        && !says(&["were unschedulable", "node.kubernetes.io/", "taint(s)", "Insufficient"])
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
        assert_eq!(judge("m1", Some(&old), &volume, true), None);
        assert_eq!(judge("m1", Some(&new), &volume, false), None);
        assert_eq!(judge("m1", Some(&new), &volume, true), Some(Stranded::MachineReplaced("m1".to_owned())));
        let condition = json!({"type": "PodReadyToStartContainers", "status": "False", "lastTransitionTime": time_of_millis(0)});
        let pod = from_value(json!({"status": {"conditions": [condition]}})).expect("a pod");
        assert_eq!([119_000, 120_000].map(|millis| cannot_mount(&pod, time_of_millis(millis).0)), [false, true]);
    }

    #[test]
    fn a_machine_that_is_cordoned_or_down_may_be_that_of_the_volume() {
        for (other, expected) in [
            ("didn't match Pod's node affinity/selector", true),
            ("were unschedulable", false),
            ("had untolerated taint {node.kubernetes.io/unreachable: }", false),
        ] {
            assert_eq!(blames_only_volume(&format!("1 node(s) had volume node affinity conflict, 1 node(s) {other}")), expected);
            assert!(!blames_only_volume(other));
        }
    }
}
