//! Every view of the cluster in `testdata/input.yaml`, against the files beside it. `UPDATE=1` records them anew.

use super::{
    jobs::{Job, Step},
    *,
};
use crate::terminal::Format;
use std::time::Duration;
use strata_crds::{JobPhase, KVBackup, KVCluster, RestorePlan};
use strata_node_api::HotKey;

fn input<T: serde::de::DeserializeOwned>(key: &str) -> T {
    let mut all: serde_yaml_ng::Value = serde_yaml_ng::from_str(include_str!("../../testdata/input.yaml")).expect("it is YAML");
    all.apply_merge().expect("its anchors are maps");
    serde_json::from_value(serde_json::json!(all[key])).expect("it has the type")
}

fn check(name: &str, view: &impl View) -> Result<(), String> {
    strata_golden::compare(format!("testdata/{name}.txt"), &[Format::Text, Format::Json].map(|format| format.render(view)).join("\n"))
}

#[test]
fn views_are_as_recorded() {
    let samples = |key, seconds| {
        let sample = |page: String| top::Sample::of(&page, Duration::from_secs(seconds));
        input::<Nodes<String>>(key).into_iter().map(|(pod, page)| (pod, page.map(sample))).collect()
    };
    strata_golden::expect_all([
        check("status", &status::Status::of(input("cluster"))),
        check("status-without-operator", &status::Status::of(KVCluster { status: None, ..input("cluster") })),
        check("moves", &status::Moves::of(input("cluster"))),
        check("shards", &shards::shards(&input("replicas"))),
        check("recover", &super::recovery::Recovery::of(input("clusterWithoutQuorum"))),
        check("lag", &shards::lags(&input("replicas"))),
        check("top", &top::loads(&samples("metricsBefore", 1), &samples("metrics", 3))),
        check("top-shards", &busiest::shards(&input("replicas"))),
        check("top-keys", &busiest::keys(input("hotKeys"))),
        check("backup", &input::<KVBackup>("backup")),
        check("plan", &input::<RestorePlan>("plan")),
    ]);
}

#[test]
fn progress_follows_the_status_of_the_current_spec() {
    let running = |percent, message: &str| Step::Running { percent, message: message.to_owned() };
    let (mut backup, mut cluster): (KVBackup, KVCluster) = (input("backup"), input("cluster"));
    let status = backup.status.get_or_insert_default();
    (status.phase, status.shards) = (JobPhase::Running, Some("1/4".to_owned()));
    assert_eq!(backup.step(), running(25, "1/4 shards are in the bucket"));
    assert_eq!(cluster.step(), running(42, "replicas being copied: 1"));
    cluster.metadata.generation = Some(8);
    assert_eq!(cluster.step(), running(0, "waiting for the operator"));
}

#[test]
fn a_plan_without_a_write_says_so() {
    let text = RestorePlan { reachable: None, ..input("plan") }.text();
    assert!(text.lines().any(|line| line.starts_with("Last write:") && line.ends_with(" none")), "{text}");
}

#[test]
fn a_plan_and_a_restored_cluster_say_what_may_be_torn() {
    let time = strata_crds::time_of_millis;
    let (torn, mut cluster) = (Some(strata_crds::TornInterval { from: time(1_000), to: time(9_000) }), input::<KVCluster>("cluster"));
    cluster.status.get_or_insert_default().torn.clone_from(&torn);
    for text in [RestorePlan { torn, ..input("plan") }.text(), status::Status::of(cluster).text()] {
        assert!(text.contains("those from 1970-01-01T00:00:01Z to 1970-01-01T00:00:09Z"), "{text}");
    }
}

#[test]
fn only_the_hottest_keys_of_all_nodes_are_shown() {
    let hot = input::<Nodes<Vec<HotKey>>>("hotKeys").into_values().flatten().flatten().next().expect("it has a key");
    let node =
        |first: u64| (first.to_string(), Some((0..100).rev().map(|rank| HotKey { work: first + 2 * rank, ..hot.clone() }).collect()));
    let shown = serde_json::json!(busiest::keys(Nodes::from([node(0), node(1)])));
    let work: Vec<_> = shown.as_array().into_iter().flatten().filter_map(|key| key["workPerSecond"].as_u64()).collect();
    assert_eq!(work, Vec::from_iter((100..200).rev()));
}

#[test]
fn the_status_warns_of_a_hot_slot() {
    let mut cluster = input::<KVCluster>("cluster");
    let condition = &mut cluster.status.get_or_insert_default().conditions[0];
    (condition.type_, condition.message) = ("LoadSpread".to_owned(), "slot 7 takes the most".to_owned());
    let text = status::Status::of(cluster).text();
    assert!(text.lines().any(|line| line.starts_with("Warning:") && line.ends_with("slot 7 takes the most")), "{text}");
}
