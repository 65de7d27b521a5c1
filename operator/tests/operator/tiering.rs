//! Which tables move their rows to the bucket, and what the status says of cold data.

use crate::{
    jobs::{serving, yaml},
    tables::pass,
};
use strata_base::TableId;
use strata_crds::{ClusterPhase, ErrorClass};
use strata_operator::{
    decide::{decide, is_news},
    tables::catalog,
};

#[test]
fn each_table_opts_in_for_itself_from_level_11_on() {
    let mut seen = serving();
    seen.cluster.status.get_or_insert_default().phase = ClusterPhase::Running;
    let mut declare = |level, default: bool, table: bool| {
        let spec = &mut seen.cluster.spec;
        (spec.feature_level, spec.tiering) = (Some(level), default.then(|| yaml("{rows: true}")));
        spec.tables = vec![yaml(&format!("{{name: ids, shards: 1, replicationFactor: 1, tiering: {{rows: {table}}}}}"))];
        (0..5).for_each(|_| pass(&mut seen));
        let problems = seen.cluster.status.iter().flat_map(|status| &status.problems);
        let refusals: String = problems.filter(|one| one.class == ErrorClass::WrongVersion).map(|one| &one.message[..]).collect();
        ([TableId::DEFAULT, TableId(1)].map(|table| catalog(&seen).tiers_rows(table)), refusals)
    };
    assert_eq!(
        declare(10, false, true),
        ([false, false], "tiering.rows of table ids needs feature level 11: raise spec.featureLevel".into())
    );
    assert_eq!(declare(11, false, true), ([false, true], String::new()));
    assert_eq!(declare(11, true, false), ([true, false], String::new()));
}

#[test]
fn the_status_says_which_tables_move_rows_and_how_many_shards_are_counted() {
    let mut seen = serving();
    seen.cluster.status.get_or_insert_default().phase = ClusterPhase::Running;
    // The first catalog would wait for the rollout that `spec.tiering` begins.
    seen.cluster.spec.feature_level = Some(11);
    seen.cluster.spec.tables = vec![yaml("{name: ids, shards: 1, replicationFactor: 1, tiering: {rows: true}}")];
    (0..5).for_each(|_| pass(&mut seen));
    seen.cluster.spec.tiering = Some(yaml("{rows: true}"));
    (0..5).for_each(|_| pass(&mut seen));
    let shard = seen.reports.values_mut().flat_map(|report| &mut report.shards).next().expect("a node has a shard");
    shard.frozen = Some(strata_node_api::Frozen::default());
    let tiering = decide(&seen).status.tiering.expect("a shard is counted");
    assert_eq!((tiering.counted_shards, tiering.row_tables), (1, vec!["default".to_owned(), "ids".to_owned()]));
}

/// Each write of a status calls for a pass, and every command may change these counts.
#[test]
fn counts_of_requests_and_keys_alone_are_no_news() {
    let mut seen = serving();
    let written = seen.cluster.status.get_or_insert_default();
    written.tiering = yaml("{coldKeys: 1, coldBytes: 1}");
    let mut status = written.clone();
    status.tiering = yaml("{coldKeys: 1, coldBytes: 1, hotKeys: 2, requests: {reads: 3}}");
    assert!(!is_news(&seen, &status));
    status.tiering = yaml("{coldKeys: 2, coldBytes: 1}");
    assert!(is_news(&seen, &status));
}
