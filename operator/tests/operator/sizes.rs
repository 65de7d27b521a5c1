//! Which sizes nodes are configured with, and when the status warns about them.

use crate::{
    jobs::{serving, yaml},
    readiness::Change,
};
use strata_crds::KVCluster;
use strata_operator::{
    decide::{LIMITS_FIT, decide},
    decision::Act,
    observation::Observation,
    resources::{Kept, Stores, configuration, objects},
};

/// What the API server wrote into a KVCluster while these fields had fixed defaults.
const FIXED: &str = "{blockCache: 128Mi, writeBuffer: 64Mi, log: 512Mi}";

/// A running cluster with volumes of 100Gi.
fn declaring(resources: &str, limits: &str) -> Observation {
    let mut seen = serving();
    let spec = &mut seen.cluster.spec;
    (spec.resources, spec.limits, spec.storage.size) = (yaml(resources), yaml(limits), yaml("100Gi"));
    seen
}

/// Block cache, memtables and log in the nodes' file, in MiB.
fn configured(seen: &Observation) -> [Option<u64>; 3] {
    let built = objects(&seen.cluster, Stores::of(seen.stores["s3"].spec.as_ref()), &seen.defaults, &Kept::default());
    let text = built.iter().find_map(|object| object.data["data"]["node.toml"].as_str()).expect("there is a ConfigMap");
    let mib = |key: &str| Some(text.lines().find_map(|line| line.strip_prefix(key))?.parse::<u64>().ok()? >> 20);
    ["block_cache_bytes = ", "write_buffer_bytes = ", "log_bytes = "].map(mib)
}

#[test]
fn sizes_follow_the_limit_or_else_the_request() {
    for (resources, limits, expected) in [
        ("{requests: {memory: 1Gi}, limits: {memory: 2Gi}}", "{}", [Some(716), Some(245), Some(512)]),
        ("{requests: {memory: 0.5Gi}}", "{}", [Some(179), Some(61), Some(128)]),
        ("{limits: {memory: 2Gi}}", "{blockCache: 1Gi}", [Some(1_024), Some(245), Some(512)]),
        ("{limits: {memory: 64Gi}}", FIXED, [Some(128), Some(64), Some(512)]),
        ("{}", "{}", [None, None, Some(512)]),
    ] {
        assert_eq!(configured(&declaring(resources, limits)), expected, "{resources} with {limits}");
    }
}

#[test]
fn the_log_fits_the_volume_and_a_volume_that_grows_restarts_nobody() {
    let large = declaring("{limits: {memory: 8Gi}}", "{}");
    let mut small = large.clone();
    small.cluster.spec.storage.size = yaml("2Gi");
    assert_eq!([configured(&small)[2], configured(&large)[2]], [Some(256), Some(2_048)]);
    let restarts_for = |seen: &Observation| configuration(&seen.cluster, Stores::of(seen.stores["s3"].spec.as_ref()));
    assert_eq!(restarts_for(&small), restarts_for(&large));
}

#[test]
fn a_higher_storage_size_reaches_the_volumes_and_the_mounted_file_of_full_or_crashing_nodes() {
    let faults: [Change; 2] = [
        |seen| seen.reports.values_mut().for_each(|report| (report.disk.free_bytes, report.disk.reserve_bytes) = (0, 50)),
        |seen| {
            seen.reports.clear();
            seen.pods.values_mut().for_each(|pod| (pod.is_ready, pod.is_crashed) = (false, true));
        },
    ];
    for fault in faults {
        let mut seen = serving();
        fault(&mut seen);
        seen.cluster.spec.storage.size = yaml("8Gi");
        let acts = decide(&seen).acts;
        assert_eq!(acts.iter().filter(|act| matches!(act, Act::Grow { size, .. } if size.0 == "8Gi")).count(), 3);
        let file = acts.iter().find_map(|act| match act {
            Act::Apply(object) => object.metadata.name.clone().zip(object.data["data"]["node.toml"].as_str()),
            _ => None,
        });
        let (name, text) = file.expect("the ConfigMap is applied");
        assert!(seen.applied.contains_key(&("ConfigMap".to_owned(), name)), "it is changed in place");
        assert!(text.contains("local_log_bound_bytes = 2147483648\n"), "{text}");
    }
}

#[test]
fn a_compaction_rate_reaches_the_nodes_only_if_it_is_stated() {
    let file = |limits: &str| configuration(&declaring("{}", limits).cluster, Stores::of(None));
    assert_eq!(file("{compactionRate: 80Mi}"), file("{}") + "compaction_bytes_per_second = 83886080\n");
}

/// The name of the ConfigMap is a hash of this text, and part of every pod.
#[test]
fn a_cluster_with_the_earlier_defaults_keeps_its_configuration() {
    let cluster: KVCluster = yaml(&format!(
        "{{metadata: {{name: orders}}, spec: {{version: 0.1.0, nodes: 3, storage: {{size: 1Gi}}, resources: {{limits: {{memory: 8Gi}}}}, limits: {FIXED}}}}}"
    ));
    let limits = "\n[limits]\nconnections = 10000\nblock_cache_bytes = 134217728\nwrite_buffer_bytes = 67108864\nlog_bytes = 536870912\n\
                  disk_reserve_bytes = 268435456\n";
    assert!(configuration(&cluster, Stores::of(None)).ends_with(limits), "{}", configuration(&cluster, Stores::of(None)));
}

#[test]
fn limits_that_do_not_fit_the_memory_get_a_condition_until_they_are_removed() {
    let warning = |seen: &Observation| {
        let status = decide(seen).status;
        assert_eq!(status.problems, []);
        let condition = status.conditions.into_iter().find(|condition| condition.type_ == LIMITS_FIT)?;
        Some(format!("{}: {}", condition.reason, condition.message))
    };
    for (resources, expected) in [
        ("{}", None),
        ("{requests: {memory: 128Mi}}", None),
        ("{limits: {memory: 256Mi}}", None),
        (
            "{requests: {memory: 4Gi}}",
            Some(
                "LimitsTooSmall: spec.limits leaves most of the nodes' 4096Mi of memory unused: remove spec.limits.blockCache to get 1433Mi, and \
                 spec.limits.writeBuffer to get 491Mi",
            ),
        ),
        (
            "{limits: {memory: 128Mi}}",
            Some(
                "MemoryTooSmall: block cache and memtables do not fit into 128Mi of memory: raise spec.resources.limits.memory to 256Mi or more, or \
                 remove spec.limits.blockCache and spec.limits.writeBuffer",
            ),
        ),
    ] {
        let mut seen = declaring(resources, FIXED);
        assert_eq!(warning(&seen).as_deref(), expected);
        seen.cluster.status = Some(decide(&seen).status);
        seen.cluster.spec.limits = yaml("{}");
        assert_eq!(warning(&seen), None, "{resources}");
    }
}

#[test]
fn loops_are_a_variable_which_older_nodes_ignore() {
    for (limits, expected) in [("{}", None), ("{loops: 6}", Some("6"))] {
        let seen = declaring("{}", limits);
        let built = objects(&seen.cluster, Stores::of(seen.stores["s3"].spec.as_ref()), &seen.defaults, &Kept::default());
        let variables = built.iter().find_map(|object| object.data["spec"]["template"]["spec"]["containers"][0]["env"].as_array());
        let loops = variables.expect("there is a StatefulSet").iter().find(|variable| variable["name"] == "STRATA_LIMITS_LOOPS");
        assert_eq!(loops.and_then(|variable| variable["value"].as_str()), expected);
        assert!(!configuration(&seen.cluster, Stores::of(None)).contains("loops"));
    }
}

#[test]
fn only_a_declared_scrub_reaches_the_configuration() {
    let mut cluster = declaring("{}", "{}").cluster;
    for (scrub, expected) in [("null", None), ("{}", Some("604800")), ("{interval: 24h}", Some("86400")), ("{enabled: false}", Some("0"))] {
        cluster.spec.scrub = crate::jobs::yaml(scrub);
        let file = strata_operator::resources::configuration(&cluster, strata_operator::resources::Stores { archive: None, source: None });
        assert_eq!(file.split_once("[scrub]\ninterval_seconds = ").map(|(_, seconds)| seconds.trim()), expected);
    }
}
