//! When the feature level rises, and what happens to nodes that are too old for it.

use crate::{decide::seen_after, jobs::serving, tables::pass};
use kube::ResourceExt;
use std::sync::Arc;
use strata_archive::format::documents::{ClusterDocument, Document};
use strata_base::FeatureLevel;
use strata_crds::{ClusterPhase, ErrorClass};
use strata_node_api::{NodeState, OrderKind, Report};
use strata_operator::{
    bucket::Inquiry,
    decide::decide,
    decision::{Act, Decision},
    names::ANNOTATION_FINGERPRINT,
    observation::Observation,
    state::OperatorState,
    tables::catalog,
};

const POD: &str = "orders-c-0";

/// A running cluster, one pass after a level was declared and `change` was made.
fn declaring(level: Option<i32>, change: fn(&mut Observation)) -> Observation {
    let mut seen = serving();
    seen.cluster.status.get_or_insert_default().phase = ClusterPhase::Running;
    seen.cluster.spec.feature_level = level;
    change(&mut seen);
    pass(&mut seen);
    seen
}

fn node(seen: &mut Observation) -> &mut Report {
    seen.reports.get_mut(POD).expect("it reports")
}

fn outdate(seen: &mut Observation, is_outdated: fn(&str) -> bool) {
    seen.pods.iter_mut().for_each(|(pod, fact)| fact.is_outdated = is_outdated(pod));
}

fn problem(decision: &Decision) -> &str {
    decision.status.problems.first().filter(|problem| problem.class == ErrorClass::WrongVersion).map_or("", |problem| &problem.message)
}

/// The pods that are restarted, prepared for it, or told to join.
fn touched(decision: &Decision) -> Vec<&str> {
    let pods = decision.acts.iter().filter_map(|act| match act {
        Act::Restart { pod } => Some(pod.as_str()),
        Act::Order { pod, order, .. } if matches!(order.order, OrderKind::Join | OrderKind::EvictLeaders { .. }) => Some(pod),
        _ => None,
    });
    pods.collect()
}

#[test]
fn the_level_rises_only_when_it_is_declared_and_all_nodes_support_it() {
    let check = |declared, change, level, words: &str| {
        let seen = declaring(declared, change);
        let decision = decide(&seen);
        let said = format!("{} {:?}", problem(&decision), decision.status.waiting);
        assert_eq!(decision.status.feature_level.map(|level| level.current), Some(level), "{said}");
        assert!(said.contains(words), "{said}");
    };
    check(Some(2), |_| {}, 2, "");
    check(None, |_| {}, 1, "");
    check(Some(99), |_| {}, 1, "the operator supports up to");
    check(Some(2), |seen| node(seen).newest_level = FeatureLevel::FIRST, 1, "the nodes support up to 1");
    check(Some(2), |seen| drop(seen.reports.remove(POD)), 1, "level 2 waits");
    check(Some(2), |seen| outdate(seen, |pod| pod == POD), 1, "level 2 waits");
    check(Some(2), |seen| seen.cluster.spec.version = "0.0.1".into(), 1, "level 2 waits");
    check(Some(2), |seen| (seen.cluster.spec.version, seen.access.is_incomplete) = ("0.0.1".into(), true), 1, "level 2 waits");
    check(Some(2), |seen| seen.sets.values_mut().for_each(|set| set.is_unobserved = true), 1, "level 2 waits");
}

/// The level that a cluster without `spec.featureLevel` has, if `change` held when it was created and all nodes were upgraded afterwards.
fn level_of_new_cluster(change: fn(&mut Observation)) -> FeatureLevel {
    let mut empty = seen_after("pod orders-a-0 holds a1\npod orders-b-0 holds b1\npod orders-c-0 holds c1");
    empty.cluster.spec.feature_level = None;
    change(&mut empty);
    let state = decide(&empty).acts.into_iter().find_map(|act| if let Act::Persist(state) = act { Some(state) } else { None });
    let persisted = OperatorState::read(&state.expect("the cluster begins").entries()).expect("the state reads back");
    let mut seen = declaring(None, |_| {});
    seen.state.iter_mut().flatten().for_each(|state| state.plan.feature_level = persisted.plan.feature_level);
    pass(&mut seen);
    assert_eq!(problem(&decide(&seen)), "");
    catalog(&seen).feature_level
}

#[test]
fn a_new_cluster_starts_at_the_highest_level_that_all_support() {
    assert_eq!(level_of_new_cluster(|_| {}), FeatureLevel::NEWEST);
    assert_eq!(level_of_new_cluster(|seen| node(seen).newest_level = FeatureLevel::FIRST), FeatureLevel::FIRST);
    assert_eq!(level_of_new_cluster(|seen| seen.cluster.spec.feature_level = Some(1)), FeatureLevel::FIRST);
}

#[test]
fn restored_and_adopted_clusters_are_not_raised() {
    let restored =
        "archive\nbucket holds 7 of old-uid until 9000\npod orders-a-0 holds a1\npod orders-b-0 holds b1\npod orders-c-0 holds c1\n> look";
    let adopted = "pod orders-a-0 belongs a1 7\npod orders-b-0 belongs b1 7\npod orders-c-0 belongs c1 7";
    for script in [restored, adopted] {
        let mut seen = seen_after(script);
        seen.cluster.spec.feature_level = None;
        let state = decide(&seen).acts.into_iter().find_map(|act| if let Act::Persist(state) = act { Some(state) } else { None });
        assert_eq!(state.expect("the cluster begins").plan.feature_level, None, "{script}");
    }
}

#[test]
fn an_agreed_raise_stays_in_the_status_when_the_field_is_taken_back() {
    for declared in [None, Some(1), Some(2)] {
        let mut seen = declaring(None, |_| {});
        seen.cluster.spec.feature_level = declared;
        node(&mut seen).stored_level = FeatureLevel(2);
        let decision = decide(&seen);
        assert!(decision.status.waiting.iter().any(|what| what.starts_with("feature level 2 is agreed")), "{declared:?}");
        assert_eq!(problem(&decision).contains("cannot be lowered: set it to 2"), declared == Some(1));
    }
}

#[test]
fn a_node_that_is_newer_than_the_operator_is_not_called_silent() {
    let mut seen = declaring(None, |_| {});
    seen.reports.remove(POD);
    seen.unreached.insert(POD.to_owned(), strata_operator::node_client::NEWER_NODE.to_owned());
    pass(&mut seen);
    seen.now += std::time::Duration::from_secs(60);
    let decision = decide(&seen);
    assert!(problem(&decision).ends_with("upgrade the operator"), "{decision:?}");
    assert!(decision.status.problems.iter().all(|problem| problem.class != ErrorClass::NodesSilent));
    assert!(decision.status.members.iter().all(|member| member.state != strata_crds::MemberState::Down));
}

#[test]
fn the_level_is_never_lowered() {
    let mut seen = declaring(Some(2), |_| {});
    for declared in [None, Some(1)] {
        seen.cluster.spec.feature_level = declared;
        pass(&mut seen);
        assert_eq!(catalog(&seen).feature_level, FeatureLevel(2));
        assert_eq!(problem(&decide(&seen)).contains("cannot be lowered"), declared.is_some());
    }
}

#[test]
fn a_rollout_stops_at_a_node_that_is_too_old_and_can_be_reverted() {
    let exits = |seen: &mut Observation| {
        seen.reports.remove(POD);
        seen.pods.entry(POD.into()).or_default().last_error = FeatureLevel(99).check().err().map(|error| error.to_string());
    };
    let missed_the_raise = |seen: &mut Observation| node(seen).newest_level = FeatureLevel::FIRST;
    let is_empty = |seen: &mut Observation| (node(seen).newest_level, node(seen).state) = (FeatureLevel::FIRST, NodeState::Empty);
    for too_old in [exits, missed_the_raise, is_empty] {
        let mut seen = declaring(Some(2), |_| {});
        outdate(&mut seen, |pod| pod != POD);
        assert_eq!(touched(&decide(&seen)).len(), 1, "with a build that fits, the rollout goes on");
        too_old(&mut seen);
        let stopped = decide(&seen);
        assert!(touched(&stopped).is_empty() && problem(&stopped).starts_with(POD), "{stopped:?}");
        outdate(&mut seen, |pod| pod == POD);
        assert_eq!(touched(&decide(&seen)), [POD]);
    }
}

#[test]
fn a_restore_keeps_the_level_and_needs_nodes_that_support_it() {
    let mut seen = seen_after("archive\npod orders-a-0 holds a1\npod orders-b-0 holds b1\npod orders-c-0 holds c1\n> look");
    seen.answers.clear();
    let (bucket, asked) = (Arc::default(), strata_operator::decide::question(&seen).expect("the path is read"));
    crate::bucket::put_cluster(Arc::as_ref(&bucket), "shop/orders", 7, "old-uid", 9_000);
    let key = bucket.keys().into_iter().find(|key| key.contains("/cluster/")).expect("there is a cluster document");
    bucket.tamper(&key, |bytes| {
        let mut document = ClusterDocument::decode(&bytes?).ok()?;
        document.raise_level(FeatureLevel(2));
        Some(document.encode())
    });
    seen.answers.insert(asked.clone(), Inquiry::Found(Arc::new(crate::bucket::answer(&bucket, &asked))));
    let first_level = |decision: &Decision| {
        let state = decision.acts.iter().find_map(|act| if let Act::Persist(state) = act { Some(state) } else { None })?;
        Some(ClusterDocument::decode(state.plan.document.as_ref()?.as_bytes()).ok()?.feature_level())
    };
    assert_eq!(first_level(&decide(&seen)), Some(FeatureLevel(2)));
    node(&mut seen).newest_level = FeatureLevel::FIRST;
    outdate(&mut seen, |pod| pod == POD);
    let refused = decide(&seen);
    assert_eq!((first_level(&refused), touched(&refused)), (None, vec![POD]));
    assert!(problem(&refused).contains("the archive is at feature level 2"));
}

#[test]
fn a_rollout_stops_at_a_pod_that_is_missing_though_no_shard_misses_it() {
    let mut seen = declaring(None, |seen| outdate(seen, |_| true));
    assert_eq!(touched(&decide(&seen)).len(), 1);
    seen.cluster.spec.nodes += 1;
    assert_eq!(decide(&seen).status.update.expect("pods are outdated").blocked_by, ["pod orders-a-1 is not running"]);
}

#[test]
fn a_rollout_takes_no_pod_from_the_service_while_a_new_one_is_not_ready() {
    let mut seen = declaring(None, |seen| outdate(seen, |pod| pod != POD));
    seen.pods.entry(POD.to_owned()).or_default().is_ready = false;
    assert_eq!(decide(&seen).status.update.expect("pods are outdated").blocked_by, ["pod orders-c-0 is not ready"]);
    seen.pods.values_mut().for_each(|pod| pod.is_ready = false);
    assert_eq!(touched(&decide(&seen)).len(), 1, "the new settings may be what all wait for");
}

#[test]
fn after_another_edit_the_pod_that_is_not_ready_goes_first() {
    let all = declaring(None, |seen| outdate(seen, |_| true));
    for pod in all.pods.keys() {
        let mut seen = all.clone();
        seen.pods.entry(pod.clone()).or_default().is_ready = false;
        assert_eq!(touched(&decide(&seen)), [pod.as_str()]);
    }
}

#[test]
fn a_rollout_stops_when_a_secret_is_deleted_that_new_pods_need() {
    let mut seen = declaring(None, |seen| outdate(seen, |pod| pod != POD));
    assert_eq!(touched(&decide(&seen)).len(), 1);
    seen.access.is_incomplete = true;
    let decision = decide(&seen);
    assert!(touched(&decision).is_empty());
    assert_eq!(
        decision.status.update.expect("pods are outdated").blocked_by,
        ["a Secret of spec.auth or spec.tls is missing or rejected: correct the one that status.problems names"]
    );
}

#[test]
fn a_cluster_is_not_ready_while_sidecars_keep_all_pods_out_of_the_service() {
    let mut seen = declaring(None, |_| ());
    let ready = |seen: &Observation| decide(seen).status.conditions.swap_remove(0);
    for pod in Vec::from_iter(seen.pods.keys().cloned()) {
        assert_eq!(ready(&seen).status, "True", "{pod} is still ready");
        let fact = seen.pods.entry(pod).or_default();
        (fact.is_ready, fact.held_back) = (false, Some("containers with unready status: [shipper]".to_owned()));
    }
    let ready = ready(&seen);
    assert_eq!((&ready.type_[..], &ready.status[..], &ready.reason[..]), ("Ready", "False", "NoReadyPods"));
    assert!(ready.message.contains("[shipper]"), "{}", ready.message);
}

#[test]
fn a_rollout_stops_at_a_pod_that_cannot_archive_and_can_be_reverted_with_a_full_log() {
    let script = "archive\npod orders-a-0 holds a1\npod orders-c-0 holds c1\npod orders-a-0 archives published\npod orders-c-0 archives failing AccessDenied";
    let (mut seen, told) = (declaring(None, |seen| outdate(seen, |pod| pod != POD)), seen_after(&format!("{script}\n> look")));
    seen.reports.iter_mut().for_each(|(pod, report)| report.archive = told.reports.get(pod).and_then(|told| told.archive.clone()));
    assert_eq!(decide(&seen).status.update.expect("pods are outdated").blocked_by, ["pod orders-c-0 cannot archive with the new settings"]);
    // While the bucket is away for all, the new settings may be the cure.
    let mut outage = seen.clone();
    outage.reports.values_mut().flat_map(|report| &mut report.archive).for_each(|archive| archive.is_registered = false);
    assert!(!touched(&decide(&outage)).is_empty());
    node(&mut seen).archive.iter_mut().for_each(|archive| archive.refuses_writes = true);
    outdate(&mut seen, |pod| pod == POD);
    assert_eq!(touched(&decide(&seen)), [POD]);
}

#[test]
fn a_rollout_waits_until_an_idle_new_pod_has_checked_its_access_unless_an_old_pod_fails() {
    let script = "archive\npod orders-a-0 holds a1\npod orders-b-0 holds b1\npod orders-c-0 holds c1\npod orders-a-0 archives published\npod orders-b-0 archives published\npod orders-c-0 archives published";
    let (mut seen, told) = (declaring(None, |seen| outdate(seen, |pod| pod != POD)), seen_after(&format!("{script}\n> look")));
    seen.reports.iter_mut().for_each(|(pod, report)| report.archive = told.reports[pod].archive.clone());
    assert!(!touched(&decide(&seen)).is_empty());
    node(&mut seen).archive.iter_mut().for_each(|archive| archive.is_unchecked = true);
    assert_eq!(decide(&seen).status.update.expect("pods are outdated").blocked_by, ["pod orders-c-0 is checking its access to the bucket"]);
    seen.reports.get_mut("orders-a-0").and_then(|report| report.archive.as_mut()).expect("it archives").is_registered = false;
    assert!(!touched(&decide(&seen)).is_empty());
}

/// The acts on ConfigMaps, which are then done.
fn configure(seen: &mut Observation) -> Vec<String> {
    let mut done = Vec::new();
    for act in decide(seen).acts {
        match act {
            Act::Apply(object) => {
                let (kind, name) = (object.types.clone().expect("it has a kind").kind, object.name_any());
                done.extend((kind == "ConfigMap").then(|| format!("apply {name}")));
                seen.applied.insert((kind, name), object.annotations()[ANNOTATION_FINGERPRINT].clone());
            }
            Act::Remove { kind, name } => {
                done.push(format!("delete {name}"));
                seen.applied.remove(&(kind, name));
            }
            _ => {}
        }
    }
    done
}

#[test]
fn an_old_pod_keeps_its_configuration_until_it_is_replaced() {
    let mut seen = serving();
    let old = seen.applied.keys().find(|(kind, _)| kind == "ConfigMap").expect("the nodes have one").1.clone();
    seen.applied.insert(("ConfigMap".to_owned(), "orders-nodes-copy".to_owned()), String::new());
    seen.cluster.spec.leases = false;
    let applied = configure(&mut seen);
    assert!(applied.len() == 1 && applied[0].starts_with("apply") && !applied[0].ends_with(&old), "the sets name the old one: {applied:?}");

    seen.pods.entry(POD.to_owned()).or_default().configuration = Some(old.clone());
    assert_eq!(configure(&mut seen), [""; 0], "its container may restart");
    seen.pods.entry(POD.to_owned()).or_default().configuration = None;
    assert_eq!(configure(&mut seen), [format!("delete {old}")]);
}
