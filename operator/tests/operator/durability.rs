//! Which declared durability reaches the catalog, and what the status says of it.

use crate::{
    jobs::{serving, yaml},
    tables::pass,
};
use strata_base::TableId;
use strata_crds::{ClusterPhase, ErrorClass};
use strata_node_api::Durability;
use strata_operator::tables::catalog;

#[test]
fn each_table_gets_its_own_durability_where_that_is_possible() {
    let mut seen = serving();
    seen.cluster.status.get_or_insert_default().phase = ClusterPhase::Running;
    let mut declare = |level, default, table: &str| {
        let spec = &mut seen.cluster.spec;
        (spec.feature_level, spec.durability) = (Some(level), yaml(default));
        spec.tables = vec![yaml(&format!("{{name: jobs, shards: 1, replicationFactor: 1, durability: {table}}}"))];
        (0..5).for_each(|_| pass(&mut seen));
        let problems = seen.cluster.status.iter().flat_map(|status| &status.problems);
        let refusals: String = problems.filter(|one| one.class == ErrorClass::InvalidDurability).map(|one| &one.message[..]).collect();
        ([TableId::DEFAULT, TableId(1)].map(|table| catalog(&seen).durability_of(table)), refusals)
    };
    let (usual, early) = (Durability::default(), Durability { on_receipt: true, in_two_zones: false });
    let (found, refusals) = declare(4, "{acknowledge: Received}", "{}");
    assert!(found == [usual, usual] && refusals.contains("raise spec.featureLevel"), "{refusals}");
    assert_eq!(declare(5, "{acknowledge: Received}", "{}"), ([early, usual], String::new()));
    assert_eq!(declare(5, "null", "{acknowledge: Received}"), ([usual, early], String::new()));
    let (found, refusals) = declare(5, "null", "{zones: 2}");
    assert!(found == [usual, usual] && refusals.contains("remove durability.zones"), "{refusals}");
}

#[test]
fn the_status_says_when_writes_wait_for_a_second_zone() {
    let mut seen = serving();
    seen.cluster.status.get_or_insert_default().phase = ClusterPhase::Running;
    let mut is_said = |durability, lagging| {
        (seen.cluster.spec.feature_level, seen.cluster.spec.durability) = (Some(5), yaml(durability));
        let replicas = seen.reports.values_mut().flat_map(|report| &mut report.shards);
        replicas.flat_map(|replica| replica.progress.iter_mut().take(lagging)).for_each(|progress| progress.behind_millis = Some(60_000));
        (0..5).for_each(|_| pass(&mut seen));
        crate::readiness::ready_after(&mut seen, 0) == "False SecondZoneMissing"
    };
    let steps = [("{zones: 2}", 0), ("{zones: 2}", 1), ("{zones: 2}", 2), ("null", 2)];
    assert_eq!(steps.map(|(durability, lagging)| is_said(durability, lagging)), [false, false, true, false]);
}
