//! The quotas of tables on their way into the catalog, and the warning of a full table.

use crate::{
    jobs::{serving, yaml},
    tables::pass,
};
use std::num::NonZeroU64;
use strata_base::TableId;
use strata_crds::{ClusterPhase, ErrorClass};
use strata_node_api::Quota;
use strata_operator::{
    decide::{WITHIN_QUOTAS, decide},
    observation::Observation,
    tables::catalog,
};

/// Declares a quota for a named table. Returns the quotas of both tables, and what is said of the level.
fn declare(seen: &mut Observation, level: i32, quota: &str) -> ([Option<Quota>; 2], String) {
    seen.cluster.status.get_or_insert_default().phase = ClusterPhase::Running;
    seen.cluster.spec.feature_level = Some(level);
    seen.cluster.spec.tables = vec![yaml(&format!("{{name: ids, shards: 1, replicationFactor: 1, quota: {{{quota}}}}}"))];
    (0..5).for_each(|_| pass(seen));
    let problems = seen.cluster.status.iter().flat_map(|status| &status.problems);
    let refusals = problems.filter(|one| one.class == ErrorClass::WrongVersion).map(|one| &one.message[..]).collect();
    ([TableId::DEFAULT, TableId(1)].map(|table| catalog(seen).quota_of(table).copied()), refusals)
}

#[test]
fn a_table_has_its_own_quota_from_level_12_on() {
    const ALL: &str = "storage: 2Gi, commandsPerSecondPerNode: 500, writeBytesPerSecondPerNode: 1Mi";
    let mut seen = serving();
    let refusal = "the quota of table ids needs feature level 12: raise spec.featureLevel";
    assert_eq!(declare(&mut seen, 11, ALL), ([None, None], refusal.into()));
    let (commands_per_second, write_bytes_per_second) = (NonZeroU64::new(500), NonZeroU64::new(1 << 20));
    let quota = Quota { storage_bytes: Some(2 << 30), commands_per_second, write_bytes_per_second };
    assert_eq!(declare(&mut seen, 12, ALL), ([None, Some(quota)], String::new()));
    assert_eq!(declare(&mut seen, 12, ""), ([None, None], String::new()));
}

#[test]
fn a_full_table_is_named_and_is_no_problem() {
    let mut seen = serving();
    declare(&mut seen, 12, "storage: 1Gi");
    for at_quota in [vec![TableId(1)], Vec::new()] {
        let reported = seen.reports.values_mut().flat_map(|report| &mut report.tables);
        reported.for_each(|tables| tables.at_quota = at_quota.iter().copied().collect());
        let status = decide(&seen).status;
        let named = status.conditions.iter().find(|one| one.type_ == WITHIN_QUOTAS).map(|one| one.message.contains(": ids;"));
        assert_eq!((named, status.problems.len()), (at_quota.first().map(|_| true), 0));
        seen.cluster.status = Some(status);
    }
}
