//! Names that the cluster needs and others have taken; and the requests of pods whose spec declares none.

use crate::{decide::seen_after, jobs::serving};
use kube::ResourceExt;
use strata_base::Epoch;
use strata_crds::{ClusterPhase, ErrorClass, Size};
use strata_operator::{
    decide::{decide, question, unclaimed},
    decision::Act,
    life::Life,
    observation::{ClaimFact, Observation},
    places::{may_have_prepared_claims, sizes},
    view::view,
};
use strata_planner::NodeState;

fn key(kind: &str, name: &str) -> (String, String) {
    (kind.to_owned(), name.to_owned())
}

/// The kinds and names that a decision applies.
fn applied(seen: &Observation) -> Vec<(String, String)> {
    let objects = decide(seen).acts.into_iter().filter_map(|act| if let Act::Apply(object) = act { Some(object) } else { None });
    objects.map(|object| (object.types.clone().expect("it has a kind").kind, object.name_any())).collect()
}

#[test]
fn every_name_is_looked_up_before_it_is_applied_and_none_afterwards() {
    let new = seen_after("archive");
    let (looked_up, applied) = (unclaimed(&new), applied(&new));
    assert!(applied.len() >= 8 && applied.iter().all(|key| looked_up.contains(key)), "{applied:?} {looked_up:?}");
    assert!(looked_up.contains(&key("PersistentVolumeClaim", "data-orders-b-0")));
    assert_eq!(unclaimed(&serving()), []);
}

#[test]
fn a_new_cluster_does_nothing_while_any_of_its_names_is_taken() {
    let new = seen_after("archive");
    let by_name = [key("Secret", "orders-authority"), key("Secret", "orders-certificates"), key("ConfigMap", "orders-operator-state")];
    for taken in unclaimed(&new).into_iter().chain(by_name) {
        let seen = Observation { foreign: [taken.clone()].into(), ..new.clone() };
        let decision = decide(&seen);
        assert_eq!((&decision.acts[..], question(&seen)), (&[][..], None), "{taken:?}");
        let ready = &decision.status.conditions[0];
        assert_eq!((&ready.status[..], &ready.reason[..]), ("False", "NameConflict"));
        assert!(ready.message.contains(&format!("{} {}", taken.0, taken.1)), "{}", ready.message);
    }
}

#[test]
fn a_running_cluster_is_looked_after_and_does_not_grow_onto_a_foreign_claim() {
    let mut seen = serving();
    seen.cluster.spec.nodes = 4;
    let claim = key("PersistentVolumeClaim", "data-orders-a-1");
    assert!(applied(&seen).contains(&key("StatefulSet", "orders-a")) && unclaimed(&seen).contains(&claim));
    seen.foreign.insert(claim);
    let decision = decide(&seen);
    assert!(applied(&seen).iter().all(|(kind, _)| kind == "PodDisruptionBudget"), "{:?}", applied(&seen));
    assert!(decision.acts.iter().any(|act| matches!(act, Act::Order { .. })));
    assert_eq!(decision.status.problems[0].class, ErrorClass::NameConflict);
    assert!(
        decision.status.problems[0]
            .message
            .ends_with("kubectl label --namespace shop --overwrite pvc data-orders-a-1 strata.dev/cluster=orders")
    );
    assert_ne!(decision.status.phase, ClusterPhase::Refused);
}

#[test]
fn a_conflict_holds_back_volumes_but_not_a_new_authority_for_clients() {
    let mut seen = serving();
    seen.cluster.spec.storage.size.0 = "2Gi".to_owned();
    seen.access.authorities = Some("a certificate".to_owned());
    let grows = |seen: &Observation| decide(seen).acts.iter().any(|act| matches!(act, Act::Grow { .. }));
    assert!(grows(&seen));
    seen.foreign.insert(key("NetworkPolicy", "orders"));
    assert!(!grows(&seen) && applied(&seen).contains(&key("ConfigMap", "orders-tls-ca")));
}

#[test]
fn a_service_account_that_the_spec_names_is_the_users() {
    let (mut seen, account) = (seen_after(""), key("ServiceAccount", "orders-nodes"));
    assert!(unclaimed(&seen).contains(&account));
    seen.cluster.spec.pod_template.service_account_name = Some("orders-nodes".to_owned());
    assert!(!unclaimed(&seen).contains(&account) && !applied(&seen).contains(&account));
}

#[test]
fn a_prepared_service_account_is_used_and_not_written() {
    let (seen, account) = (Observation { has_prepared_account: true, ..seen_after("") }, key("ServiceAccount", "orders-nodes"));
    assert!(!unclaimed(&seen).contains(&account) && !applied(&seen).contains(&account));
    assert!(applied(&seen).contains(&key("StatefulSet", "orders-a")));
}

fn prepared_claim() -> ClaimFact {
    ClaimFact {
        requested: Size("2Gi".to_owned()),
        capacity: None,
        class: None,
        is_prepared: true,
        has_volume: true,
        is_going: false,
        created: None,
        condition: None,
    }
}

/// The same cluster on unlabelled claims: one for each of its three nodes, and one for `orders-a-1`.
fn on_prepared_claims(mut seen: Observation) -> Observation {
    seen.claims.clear();
    let pods = ["orders-a-0", "orders-a-1", "orders-b-0", "orders-c-0"];
    seen.prepared_volumes = pods.map(|pod| (pod.to_owned(), prepared_claim())).into();
    seen
}

#[test]
fn a_new_cluster_looks_at_every_prepared_volume() {
    let mut seen = on_prepared_claims(seen_after(""));
    seen.prepared_volumes.extend(["orders-a-2026", "orders-a-07"].map(|copy| (copy.to_owned(), prepared_claim())));
    assert_eq!(sizes(&seen)["orders-a"], 2);
    assert!(unclaimed(&seen).contains(&key("PersistentVolumeClaim", "data-orders-a-1")), "it may be somebody else's");
}

#[test]
fn unlabelled_claims_are_not_listed_for_a_cluster_whose_pods_all_have_labelled_ones() {
    let mut seen = serving();
    let labelled = seen.claims.keys().cloned().collect();
    let are_listed = |seen: &Observation, pod: &str| may_have_prepared_claims(seen, [pod.to_owned()].into_iter(), &labelled);
    assert!(!are_listed(&seen, "orders-a-0"));
    assert!(are_listed(&seen, "orders-a-1"));
    assert!(are_listed(&seen_after(""), "orders-a-0"), "a new cluster");
    seen.cluster.spec.nodes = 4;
    assert!(are_listed(&seen, "orders-a-0"));
}

#[test]
fn a_pod_on_a_spare_prepared_volume_leaves_for_good() {
    let mut seen = on_prepared_claims(serving());
    let members = &mut seen.cluster.status.as_mut().expect("it has one").members;
    members.push(strata_crds::MemberStatus { pod: "orders-a-1".to_owned(), store: None, ..members[0].clone() });
    let while_silent = |seen: &Observation| sizes(&Observation { reports: [].into(), ..seen.clone() })["orders-a"];
    assert_eq!((while_silent(&seen), sizes(&seen)["orders-a"]), (2, 1));
    seen.cluster.status = Some(decide(&seen).status);
    assert_eq!(while_silent(&seen), 1);
    seen.state = Ok(None);
    assert_eq!(while_silent(&seen), 1);
}

#[test]
fn a_slow_pod_on_a_prepared_volume_is_not_lost() {
    let mut seen = on_prepared_claims(serving());
    seen.cluster.status = None;
    let store = seen.reports.remove("orders-c-0").expect("it reports").store;
    let life = Life::last_known(&seen).expect("it has begun");
    let is_lost = |seen: &Observation| view(seen, &life, Epoch(1), Vec::new()).nodes[&store].state == NodeState::Lost;
    assert!(!is_lost(&seen));
    seen.prepared_volumes.remove("orders-c-0");
    assert!(is_lost(&seen));
}

/// `status.volumeSize` makes the API server refuse another class.
#[test]
fn prepared_volumes_have_a_size_in_the_status_and_do_not_grow() {
    let mut seen = on_prepared_claims(serving());
    for (declared, expected) in [("1Gi", "1Gi"), ("4Gi", "2Gi")] {
        seen.cluster.spec.storage.size = Size(declared.to_owned());
        let decision = decide(&seen);
        assert_eq!(decision.status.volume_size, Some(Size(expected.to_owned())));
        assert!(!decision.acts.iter().any(|act| matches!(act, Act::Grow { .. } | Act::Release { .. })));
    }
    seen.foreign = ["a", "b", "c"].map(|zone| key("PersistentVolumeClaim", &format!("data-orders-{zone}-0"))).into();
    assert_eq!(decide(&seen).status.volume_size, None);
}

#[test]
fn a_large_prepared_volume_does_not_fix_a_size_that_the_others_never_got() {
    let mut seen = serving();
    let before = seen.claims.remove("data-orders-a-0").expect("it exists").requested;
    seen.prepared_volumes.insert("orders-a-0".to_owned(), ClaimFact { requested: Size("100Gi".to_owned()), ..prepared_claim() });
    seen.cluster.spec.storage.size = Size("20Gi".to_owned());
    assert_eq!(decide(&seen).status.volume_size, Some(before));
}

#[test]
fn a_pod_whose_prepared_claim_is_deleted_is_drained_and_then_restarted() {
    let (mut seen, pod) = (on_prepared_claims(serving()), "orders-c-0".to_owned());
    seen.prepared_volumes.get_mut(&pod).expect("it exists").is_going = true;
    let (life, store) = (Life::last_known(&seen).expect("it has begun"), seen.reports[&pod].store);
    assert!(view(&seen, &life, Epoch(1), Vec::new()).nodes[&store].is_leaving);
    let restart = Act::Restart { pod };
    assert!(!decide(&seen).acts.contains(&restart));
    for replica in seen.reports.values_mut().flat_map(|report| &mut report.shards) {
        replica.members.retain(|member| member.store != store);
    }
    assert!(decide(&seen).acts.contains(&restart));
}

#[test]
fn a_pod_on_a_prepared_claim_stays_until_its_replicas_have_moved() {
    let mut seen = on_prepared_claims(serving());
    seen.cluster.spec.nodes = 2;
    let stays = |seen: &Observation| strata_operator::places::places(seen).iter().any(|place| place.pod == "orders-c-0");
    assert!(stays(&seen));
    seen.pods.remove("orders-c-0");
    assert!(stays(&seen), "its StatefulSet creates it again");
    let store = seen.reports["orders-c-0"].store;
    for replica in seen.reports.values_mut().flat_map(|report| &mut report.shards) {
        replica.members.retain(|member| member.store != store);
    }
    assert!(!stays(&seen));
}

#[test]
fn a_secret_of_somebody_else_is_not_replaced_by_new_certificates() {
    let mut seen = serving();
    seen.secrets.authority = None;
    let issues = |seen: &Observation| decide(seen).acts.iter().any(|act| matches!(act, Act::Certificates(_)));
    assert!(issues(&seen));
    seen.foreign.insert(key("Secret", "orders-authority"));
    assert!(!issues(&seen));
}

#[test]
fn new_pods_get_default_requests_and_those_that_run_without_are_not_restarted_for_them() {
    let requests = |seen: &Observation| {
        let is_set = |act: Act| if let Act::Apply(object) = act { object.data["spec"].get("template").cloned() } else { None };
        let template = decide(seen).acts.into_iter().find_map(is_set).expect("a StatefulSet is applied");
        template["spec"]["containers"][0]["resources"]["requests"]["memory"].clone()
    };
    assert_eq!(requests(&seen_after("")), "512Mi");
    let mut old = serving();
    old.applied.clear();
    old.sets.values_mut().for_each(|set| set.lacks_resources = true);
    assert!(requests(&old).is_null());
    old.sets.clear();
    old.pods.values_mut().for_each(|pod| pod.lacks_default_requests = true);
    assert!(requests(&old).is_null(), "the StatefulSets are created anew after volumes have grown");
}

#[test]
fn pods_without_a_limit_are_told_their_request_when_they_are_new_or_get_another_image() {
    let node = |seen: &Observation| {
        let is_set = |act: Act| if let Act::Apply(object) = act { object.data["spec"].get("template").cloned() } else { None };
        decide(seen).acts.into_iter().find_map(is_set).expect("a StatefulSet is applied")["spec"]["containers"][0].clone()
    };
    let is_told = |seen: &Observation| node(seen)["env"].to_string().contains("536870912");
    assert!(is_told(&seen_after("")));
    let mut old = serving();
    old.applied.clear();
    let image = node(&old)["image"].as_str().map(str::to_owned);
    old.sets.values_mut().for_each(|set| set.image_without_request = Some("strata:older".to_owned()));
    assert!(is_told(&old));
    old.sets.values_mut().for_each(|set| set.image_without_request.clone_from(&image));
    assert!(!is_told(&old));
    old.sets.clear();
    old.pods.values_mut().for_each(|pod| pod.image_without_request.clone_from(&image));
    assert!(!is_told(&old), "the StatefulSets are created anew after volumes have grown");
}
