//! Which tables the catalog lets have transactions across shards.

use crate::{
    jobs::{serving, yaml},
    tables::pass,
};
use strata_base::TableId;
use strata_crds::{ClusterPhase, ErrorClass};
use strata_node_api::ShardArchive;
use strata_operator::tables::catalog;

#[test]
fn each_table_chooses_for_itself_from_level_12_on_and_may_go_back() {
    let mut seen = serving();
    seen.cluster.status.get_or_insert_default().phase = ClusterPhase::Running;
    let mut declare = |level, default: &str, table: &str| {
        let spec = &mut seen.cluster.spec;
        (spec.feature_level, spec.transactions) = (Some(level), yaml(default));
        spec.tables = vec![yaml(&format!("{{name: jobs, shards: 1, replicationFactor: 1, transactions: {table}}}"))];
        (0..5).for_each(|_| pass(&mut seen));
        let problems = seen.cluster.status.iter().flat_map(|status| &status.problems);
        let refusals: String = problems.filter(|one| one.class == ErrorClass::WrongVersion).map(|one| &one.message[..]).collect();
        ([TableId::DEFAULT, TableId(1)].map(|table| catalog(&seen).spans_shards(table)), refusals)
    };
    let too_early = "transactions: Table of table jobs needs feature level 12: raise spec.featureLevel";
    assert_eq!(declare(11, "null", "Table"), ([false, false], too_early.into()));
    assert_eq!(declare(12, "null", "Table"), ([false, true], String::new()));
    assert_eq!(declare(12, "Table", "Slot"), ([true, false], String::new()));
}

#[test]
fn a_table_that_goes_back_may_be_torn_until_its_last_transactions_are_archived() {
    let mut seen = serving();
    seen.cluster.status.get_or_insert_default().phase = ClusterPhase::Running;
    seen.cluster.spec.feature_level = Some(12);
    let now_ms = seen.now.as_millisecond().cast_unsigned();
    let mut declare = |setting: &str, archived_ms: u64| {
        seen.cluster.spec.transactions = yaml(setting);
        for held in seen.reports.values_mut().flat_map(|report| &mut report.shards) {
            held.archive =
                Some(ShardArchive { archived: 9, recovery_latest_millis: archived_ms, lag_millis: 0, bytes_at_risk: 0, gaps: Vec::new() });
        }
        (0..5).for_each(|_| pass(&mut seen));
        (catalog(&seen).spans_shards(TableId::DEFAULT), catalog(&seen).may_tear(TableId::DEFAULT))
    };
    assert_eq!(declare("Slot", now_ms), (false, false));
    assert_eq!(declare("Table", now_ms), (true, true));
    assert_eq!(declare("Slot", now_ms + 30_000), (false, true));
    assert_eq!(declare("Slot", now_ms + 61_000), (false, false));
}
