//! Which splits are ordered, and which are refused.

mod by_load;

use crate::{
    jobs::{serving, yaml},
    tables::pass,
};
use strata_crds::{ClusterPhase, ErrorClass};
use strata_node_api::{Frozen, SourceNeed};
use strata_operator::{observation::Observation, tables::catalog};

/// A cluster of two shards, each with these halves in GiB, some passes after its spec was changed.
fn after(halves: [u64; 2], change: impl FnOnce(&mut Observation)) -> Observation {
    let mut seen = serving();
    seen.cluster.status.get_or_insert_default().phase = ClusterPhase::Running;
    seen.cluster.spec.feature_level = Some(4);
    seen.reports.values_mut().flat_map(|report| &mut report.shards).for_each(|held| held.half_bytes = Some(halves.map(|gib| gib << 30)));
    change(&mut seen);
    (0..5).for_each(|_| pass(&mut seen));
    seen
}

#[test]
fn large_shards_split_by_default_and_are_ordered_one_at_a_time() {
    for (halves, splits) in [([15, 16], 0), ([16, 17], 1), ([1, 40], 0)] {
        let seen = after(halves, |_| {});
        assert_eq!(catalog(&seen).splits.len(), splits, "{halves:?}: {:?}", seen.cluster.status);
    }
}

#[test]
fn impossible_splits_are_named_and_change_nothing() {
    let with = |policy, level, halves| {
        after(halves, |seen| (seen.cluster.spec.split, seen.cluster.spec.feature_level) = (yaml(policy), Some(level)))
    };
    let with_table = |table| after([0, 0], |seen| seen.cluster.spec.tables = vec![yaml(table)]);
    for (seen, reason) in [
        (with("{minShards: 3}", 3, [0, 0]), "raise spec.featureLevel to 4"),
        (with("{aboveSize: 1Gi}", 4, [0, 2]), "more hash tags"),
        (after([1, 40], |_| {}), "more hash tags"),
        (after([200, 200], |seen| seen.cluster.spec.tables = vec![yaml("{name: jobs, shards: 382}")]), "kept for tables and loads"),
        (with_table("{name: jobs, slots: One, shards: 1, split: {minShards: 2}}"), "one slot"),
        (with_table("{name: jobs, shards: 1, split: {minShards: 511}}"), "may have 512"),
    ] {
        let problems = seen.cluster.status.clone().unwrap_or_default().problems;
        assert!(
            problems.iter().any(|problem| problem.class == ErrorClass::InvalidSplit && problem.message.contains(reason)),
            "{reason}: {problems:?}"
        );
        assert_eq!(catalog(&seen).splits, []);
    }
}

#[test]
fn the_default_size_grows_with_the_shards_and_only_min_shards_uses_the_reserve() {
    // The default table has two more.
    for (table, half_gib, splits) in [
        ("shards: 125", 17, 1),
        ("shards: 126", 17, 0),
        ("shards: 126", 33, 1),
        ("shards: 381, split: {aboveSize: 1Gi}", 1, 1),
        ("shards: 382, split: {aboveSize: 1Gi}", 1, 0),
        ("shards: 382, split: {minShards: 383}", 1, 1),
    ] {
        let seen = after([half_gib; 2], |seen| seen.cluster.spec.tables = vec![yaml(&format!("{{name: jobs, {table}}}"))]);
        assert_eq!(catalog(&seen).splits.len(), splits, "{table}, halves of {half_gib} GiB");
    }
}

#[test]
fn unreadable_cold_values_keep_a_clone_dependent_and_let_it_split() {
    for (need, elsewhere_bytes, level, expected) in
        [(Some(SourceNeed::ColdValues), 9, 8, (true, 0)), (None, 9, 7, (true, 0)), (None, 9, 8, (true, 1)), (None, 0, 8, (false, 1))]
    {
        let seen = after([16, 17], |seen| {
            seen.cluster.spec.feature_level = Some(level);
            seen.cluster.status.get_or_insert_default().depends_on_source = Some(yaml("{}"));
            for held in seen.reports.values_mut().flat_map(|report| &mut report.shards) {
                (held.needs_source, held.frozen) = (need.clone(), Some(Frozen { elsewhere_bytes, ..Frozen::default() }));
            }
        });
        let status = seen.cluster.status.clone().unwrap_or_default();
        assert_eq!((status.depends_on_source.is_some(), catalog(&seen).splits.len()), expected, "{status:?}");
    }
}
