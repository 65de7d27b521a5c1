//! Clients may resolve the name of a restarted pod to its old address for a while.

use super::{seen_after, yaml};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use std::time::Duration;
use strata_node_api::{Heard, OrderKind};
use strata_operator::{decide::decide, decision::Act, observation::Observation};

/// A cluster with the default delay. The node of `orders-a-0` has run for so long and leads nothing, and the others are old.
fn restarted(shards: usize, uptime_millis: u64, more: &str) -> Observation {
    let mut script = format!("cluster with {shards} shards\npod orders-a-0 holds a1\npod orders-b-0 holds b1\npod orders-c-0 holds c1\n");
    script += &"> pass\n".repeat(6);
    script.extend((0..shards).map(|shard| format!("shard {shard} led by {}\n", ["b1", "c1"][shard % 2])));
    let mut seen = seen_after(&(script + more));
    seen.cluster.spec.balance = yaml("{}");
    for (pod, report) in &mut seen.reports {
        report.uptime_millis = if pod == "orders-a-0" { uptime_millis } else { 600_000 };
    }
    seen
}

fn orders(seen: &Observation) -> Vec<OrderKind> {
    decide(seen).acts.into_iter().filter_map(|act| if let Act::Order { order, .. } = act { Some(order.order) } else { None }).collect()
}

#[test]
fn a_restarted_pod_gets_leaders_after_the_dns_delay() {
    let longer = "{leaders: {dnsDelay: 1m}}";
    for (balance, uptime_millis, expected) in [("{}", 34_999, false), ("{}", 35_000, true), (longer, 59_999, false), (longer, 60_000, true)]
    {
        let mut seen = restarted(12, uptime_millis, "");
        seen.cluster.spec.balance = yaml(balance);
        let transfers = orders(&seen).iter().any(|order| matches!(order, OrderKind::TransferLeader { .. }));
        assert_eq!(transfers, expected, "{balance} after {uptime_millis} ms");
    }
}

#[test]
fn a_rollout_goes_on_after_the_dns_delay() {
    for (uptime_millis, expected) in [(34_999, false), (35_000, true)] {
        let seen = restarted(2, uptime_millis, "pod orders-b-0 outdated");
        assert_eq!(orders(&seen).iter().any(|order| matches!(order, OrderKind::EvictLeaders { .. })), expected, "after {uptime_millis} ms");
        let blocked_by = decide(&seen).status.update.expect("a pod is outdated").blocked_by.concat();
        assert_eq!(blocked_by.contains("orders-a-0") && blocked_by.contains("dnsDelay"), !expected, "{blocked_by}");
    }
}

#[test]
fn a_drain_goes_on_after_the_dns_delay() {
    for (uptime_millis, is_ready, expected) in [(1_000, false, true), (34_999, true, true), (35_000, true, false), (35_000, false, false)] {
        let mut seen = restarted(2, uptime_millis, "");
        seen.pods.get_mut("orders-a-0").expect("it exists").is_ready = is_ready;
        let acts = decide(&seen).acts;
        let closes = acts.iter().any(|act| matches!(act, Act::Apply(object) if object.data["spec"]["maxUnavailable"] == 0));
        assert_eq!(closes, expected, "after {uptime_millis} ms");
    }
}

#[test]
fn only_nodes_that_take_them_are_told_ip_addresses() {
    let mut seen = restarted(2, 0, "");
    seen.pods.get_mut("orders-a-0").expect("it exists").ip = "192.0.2.7".parse().ok();
    seen.reports.get_mut("orders-c-0").expect("it reports").takes_peer_ips = false;
    let directories = orders(&seen).into_iter().filter(|order| matches!(order, OrderKind::Directory { .. }));
    let told: Vec<_> = directories.map(|order| serde_json::json!(order).get("peerIps").cloned()).collect();
    let ips = serde_json::json!({"00000000000000a1": "192.0.2.7"});
    assert_eq!(told, [Some(ips.clone()), Some(ips), None]);
}

#[test]
fn nodes_that_started_together_are_balanced_at_once() {
    let mut seen = restarted(12, 1_000, "");
    seen.reports.values_mut().for_each(|report| report.uptime_millis = 1_000);
    assert!(orders(&seen).iter().any(|order| matches!(order, OrderKind::TransferLeader { .. })));
}

#[test]
fn an_outdated_pod_that_is_cut_off_by_a_broken_proxy_waits_for_nothing() {
    let pod = "orders-b-0".to_owned();
    for (has_broken_container, silent_seconds, unheard_millis, expected) in [
        (true, Some(10), 10_000, true),
        (false, Some(10), 10_000, false),
        (true, None, 10_000, false),
        (true, Some(3), 10_000, false),
        (true, Some(10), 200, false),
    ] {
        let mut seen = restarted(2, 1_000, "pod orders-b-0 outdated\nshard 0 led by a1");
        seen.pods.get_mut(&pod).expect("it exists").has_broken_container = has_broken_container;
        let heard = Heard { store: seen.reports[&pod].store, millis_ago: unheard_millis };
        seen.reports.values_mut().for_each(|report| report.heard = vec![heard]);
        if let Some(seconds) = silent_seconds {
            seen.reports.remove(&pod);
            let member = seen.cluster.status.iter_mut().flat_map(|status| &mut status.members).find(|member| member.pod == pod);
            member.expect("it is a member").silent_since = Some(Time(seen.now - Duration::from_secs(seconds)));
        }
        let restarts = decide(&seen).acts.contains(&Act::Restart { pod: pod.clone() });
        assert_eq!(restarts, expected, "broken: {has_broken_container}, silent for {silent_seconds:?} s, unheard for {unheard_millis} ms");
    }
}
