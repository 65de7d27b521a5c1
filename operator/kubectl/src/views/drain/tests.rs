//! Each test changes a healthy cluster, and asks whether the machine `m0` can be drained.

use super::*;
use serde_json::json;
use strata_base::PeerId;

/// The cluster `shop/orders`, whose pod `pN` is on the machine `machines[N]`. Each shard lists its pods, the leader first. A member's id is
/// the number of its pod.
fn cluster(machines: &[u8], shards: &[&[u64]]) -> Cluster {
    let pod = |(number, machine)| Pod { name: format!("p{number}"), machine: format!("m{machine}"), is_ready: true, ..Pod::default() };
    let pods: Vec<Pod> = machines.iter().enumerate().map(pod).collect();
    let mut replicas: Nodes<Vec<ReplicaSummary>> = pods.iter().map(|pod| (pod.name.clone(), Some(Vec::new()))).collect();
    for (shard, members) in shards.iter().enumerate() {
        for peer in *members {
            let (role, others) = if *peer == members[0] { ("leader", &members[1..]) } else { ("follower", &[][..]) };
            let progress = others.iter().map(|peer| json!({"peer": peer, "matched": 9, "inSnapshot": false, "isActive": true}));
            let replica = json!({
                "shard": format!("{:016x}", shard + 1), "table": 0, "slots": {"first": shard, "last": shard}, "peer": peer, "role": role,
                "term": 2, "committed": 9, "keys": 0, "fileBytes": 0, "isStopped": false, "progress": Vec::from_iter(progress),
            });
            let held = replicas.entry(format!("p{peer}")).or_default().get_or_insert_default();
            held.push(serde_json::from_value(replica).expect("it is a replica"));
        }
    }
    Cluster { name: "shop/orders".to_owned(), pods, replicas, is_rolling_out: false }
}

/// One shard on three machines, led from `m1`.
fn three() -> Cluster {
    cluster(&[0, 1, 2], &[&[1, 0, 2]])
}

impl Cluster {
    fn replica(&mut self, pod: usize) -> &mut ReplicaSummary {
        &mut self.replicas.entry(format!("p{pod}")).or_default().get_or_insert_default()[0]
    }

    /// What the leader `p1` knows of a member.
    fn progress(&mut self, peer: u64) -> &mut Progress {
        self.replica(1).progress.iter_mut().find(|member| member.peer == PeerId(peer)).expect("it is a member")
    }

    fn silence(&mut self, pod: usize, is_ready: bool) {
        self.replicas.insert(format!("p{pod}"), None);
        self.pods[pod].is_ready = is_ready;
    }
}

fn changed(mut cluster: Cluster, change: impl FnOnce(&mut Cluster)) -> Cluster {
    change(&mut cluster);
    cluster
}

fn obstacles(clusters: Vec<Cluster>, cordoned: &[&str]) -> Vec<String> {
    Facts { machine: "m0".to_owned(), cordoned: cordoned.iter().map(|name| (*name).to_owned()).collect(), clusters }.obstacles()
}

/// Expects one obstacle for each of the phrases.
#[track_caller]
fn check(cluster: Cluster, phrases: &[&str]) {
    let found = obstacles(vec![cluster], &[]);
    assert!(found.len() == phrases.len() && found.iter().zip(phrases).all(|(line, phrase)| line.contains(phrase)), "{found:#?}");
}

#[test]
fn several_pods_go_together_if_each_shard_keeps_a_majority() {
    check(cluster(&[0, 0, 1, 1, 2, 2], &[&[0, 2, 4], &[3, 1, 5]]), &[]);
    check(cluster(&[0, 0, 1, 1, 2], &[&[0, 1, 2, 3, 4]]), &[]);
}

#[test]
fn a_majority_or_an_only_replica_on_the_machine_is_named() {
    let shards: &[&[u64]] = &[&[0, 2, 3], &[2, 0, 1], &[1], &[2]];
    check(cluster(&[0, 0, 1, 2], shards), &["shard 0000000000000002: most replicas", "shard 0000000000000003: the only replica"]);
}

#[test]
fn a_voter_that_is_down_behind_or_about_to_go_does_not_count() {
    check(changed(three(), |cluster| cluster.silence(2, false)), &["another replica is down"]);
    check(changed(three(), |cluster| cluster.progress(2).is_active = false), &["on p2 is behind"]);
    check(changed(three(), |cluster| cluster.progress(2).in_snapshot = true), &["on p2 is behind"]);
    check(changed(three(), |cluster| cluster.progress(2).behind_millis = Some(3_000)), &["on p2 is behind"]);
    check(changed(three(), |cluster| cluster.replica(2).is_stopped = true), &["on p2 has stopped"]);
    check(changed(three(), |cluster| cluster.pods[1].is_terminating = true), &["p1 is shutting down"]);
    check(changed(three(), |cluster| cluster.is_rolling_out = true), &["a rollout restarts its pods"]);
}

#[test]
fn trouble_that_the_drain_does_not_worsen_is_no_obstacle() {
    check(changed(three(), |cluster| cluster.progress(0).is_active = false), &[]);
    check(changed(cluster(&[0, 1, 2, 3, 4], &[&[1, 0, 2, 3, 4]]), |cluster| cluster.silence(4, false)), &[]);
    let elsewhere = || cluster(&[0, 1, 2, 3], &[&[1, 2, 3]]);
    check(changed(elsewhere(), |cluster| cluster.silence(1, false)), &[]);
    check(changed(elsewhere(), |cluster| [2, 3].into_iter().for_each(|pod| cluster.silence(pod, false))), &[]);
}

#[test]
fn of_two_drains_at_once_one_sees_the_cordon_of_the_other() {
    assert_eq!(obstacles(vec![three()], &["m0", "m7"]), [""; 0]);
    let found = obstacles(vec![three()], &["m0", "m2"]);
    assert_eq!(found, ["shop/orders: shard 0000000000000001: p2 is on m2, which is cordoned and may go too; uncordon it"]);
}

#[test]
fn what_is_unknown_is_refused() {
    // Nobody else knows of a shard whose only replica is on the silent pod.
    check(changed(cluster(&[0, 1], &[&[0]]), |cluster| cluster.silence(0, true)), &["p0 does not answer"]);
    check(changed(cluster(&[0, 1], &[&[0]]), |cluster| cluster.silence(0, false)), &["use kubectl drain"]);
    check(changed(cluster(&[0, 1, 2, 3], &[&[1, 0, 2]]), |cluster| cluster.silence(3, true)), &["p3 does not answer"]);
    check(changed(three(), |cluster| cluster.replica(1).role = ShardRole::Candidate), &["there is no leader"]);
    check(changed(three(), |cluster| cluster.replica(2).term = 3), &["there is no leader"]);
}

#[test]
fn a_change_of_members_needs_a_majority_before_and_after() {
    let (changing, four) = ("being added or removed", |machines: &[u8]| cluster(machines, &[&[1, 0, 2, 3]]));
    // In a joint configuration all four report as voters, and any three are a majority of both sides.
    check(four(&[0, 1, 2, 3]), &[]);
    check(four(&[0, 1, 2, 0]), &[changing]);
    check(changed(four(&[0, 1, 2, 3]), |cluster| cluster.silence(3, false)), &["another replica is down"]);
    let learning = || changed(four(&[0, 1, 2, 3]), |cluster| cluster.replica(3).role = ShardRole::Learner);
    check(learning(), &[]);
    check(changed(learning(), |cluster| cluster.progress(3).in_snapshot = true), &[changing]);
    // A learner does not make up for one of two voters.
    check(changed(three(), |cluster| cluster.replica(2).role = ShardRole::Learner), &[changing]);
}

#[test]
fn a_replica_that_was_removed_counts_for_nothing() {
    let removed = |pod: u64| move |cluster: &mut Cluster| cluster.replica(1).progress.retain(|member| member.peer != PeerId(pod));
    check(changed(cluster(&[0, 1], &[&[1, 0]]), removed(0)), &[]);
    check(changed(cluster(&[0, 1, 0, 3], &[&[1, 0, 2, 3]]), removed(3)), &["most replicas"]);
}

#[test]
fn clusters_with_the_same_pod_names_are_checked_apart() {
    let other = Cluster { name: "test/orders".to_owned(), ..cluster(&[0], &vec![&[0][..]; SHARDS_NAMED_MAX + 2]) };
    let found = obstacles(vec![three(), other], &[]);
    assert!(matches!(&found[..], [line] if line.starts_with("test/orders: shards ") && line.contains("10 and 2 more: ")), "{found:?}");
}

#[test]
fn a_second_run_waits_for_the_pods_that_the_first_has_deleted() {
    let ending = || changed(changed(three(), |cluster| cluster.silence(0, false)), |cluster| cluster.pods[0].is_terminating = true);
    assert_eq!(obstacles(vec![ending()], &["m0"]), [""; 0]);
    // Without a cordon the pod would return, so a drain does take it away.
    check(ending(), &["p0 does not answer"]);
}

#[test]
fn a_pod_that_tolerates_the_cordon_is_refused() {
    check(changed(three(), |cluster| cluster.pods[0].tolerates_cordon = true), &["p0 tolerates a cordon"]);
    for (toleration, expected) in [
        (json!({"operator": "Exists"}), true),
        (json!({"key": TAINT_CORDON, "effect": "NoSchedule"}), true),
        (json!({"operator": "Exists", "effect": "NoExecute"}), false),
        (json!({"key": "dedicated", "operator": "Exists"}), false),
    ] {
        assert_eq!(Pod::of(&json!({"spec": {"tolerations": [toleration]}})).tolerates_cordon, expected, "{toleration}");
    }
}
