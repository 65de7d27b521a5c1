//! The beginning, the gaps and the restore estimate of `status.recovery`.

use crate::{
    decide::seen_after,
    readiness::{RUNNING, replicas},
    tables::pass,
};
use strata_archive::{
    Cut,
    format::documents::{ClusterDocument, Document, Origin},
};
use strata_base::Hlc;
use strata_crds::{RecoveryStatus, time_of_millis};
use strata_operator::observation::Observation;

/// An adopted cluster whose KVCluster was created at second 20.
fn adopted() -> Observation {
    let mut seen = seen_after(&format!(
        "{RUNNING}pod orders-a-0 archives published\nshard 0 checkpointed at 40000
         shard 0 archived until 90000 risk 0\nshard 1 archived until 90000 risk 0\n> look"
    ));
    seen.cluster.metadata.creation_timestamp = Some(time_of_millis(20_000));
    seen
}

/// The status after a pass at this floor.
fn recovery(seen: &mut Observation, floor_millis: u64) -> RecoveryStatus {
    seen.reports.values_mut().flat_map(|report| &mut report.archive).for_each(|archive| archive.floor_millis = floor_millis);
    pass(seen);
    seen.cluster.status.clone().and_then(|status| status.recovery).expect("both shards are archived")
}

#[test]
fn an_adopted_cluster_is_restorable_from_its_adoption_or_its_floor() {
    let mut seen = adopted();
    for (floor_millis, expected) in [(0, 20_000), (5_000, 5_000), (0, 5_000), (30_000, 30_000), (30_400, 31_000)] {
        assert_eq!(recovery(&mut seen, floor_millis).earliest, Some(time_of_millis(expected)));
    }
}

#[test]
fn a_restored_cluster_is_restorable_from_its_last_cut() {
    let mut seen = adopted();
    let text = seen.state.iter_mut().flatten().find_map(|state| state.plan.document.as_mut()).expect("the document was read");
    let mut document = ClusterDocument::decode(text.as_bytes()).expect("it decodes");
    for (shard, millis) in document.shards.iter_mut().zip([30_500, 25_000]) {
        shard.origin = Some(Origin { shard: shard.shard, cut: Cut { hlc: Hlc::from_millis(millis), ..shard.start } });
    }
    *text = String::from_utf8_lossy(&document.encode()).into_owned();
    assert_eq!(recovery(&mut seen, 0).earliest, Some(time_of_millis(31_000)));
}

#[test]
fn a_gap_outlives_its_leader_until_the_floor_passes_its_checkpoint() {
    let mut seen = adopted();
    replicas(&mut seen).flat_map(|held| &mut held.checkpoint).for_each(|checkpoint| checkpoint.at.index = 8);
    replicas(&mut seen).flat_map(|held| &mut held.archive).for_each(|archive| archive.gaps = vec![(6, 8)]);
    let gaps = recovery(&mut seen, 0).gaps;
    assert!(gaps.len() == 2 && gaps[0].ends_with("6 to 8") && gaps[1].ends_with("from 1970-01-01T00:00:40Z"), "{gaps:?}");
    replicas(&mut seen).flat_map(|held| &mut held.archive).for_each(|archive| archive.gaps.clear());
    assert_eq!(recovery(&mut seen, 39_000).gaps, gaps);
    assert_eq!(recovery(&mut seen, 40_000).gaps, gaps[..1], "the other shard has no checkpoint");
}

#[test]
fn the_restore_estimate_is_that_of_the_slowest_node_and_stays_while_none_has_one() {
    let mut seen = adopted();
    let archive = seen.reports["orders-a-0"].archive.clone().expect("it archives");
    for (reported, expected) in
        [([None; 3], None), ([Some(9_000), Some(74_001), None], Some(75)), ([None; 3], Some(75)), ([Some(2_000); 3], Some(2))]
    {
        for (report, millis) in seen.reports.values_mut().zip(reported) {
            report.archive.get_or_insert_with(|| archive.clone()).restore_millis = millis;
        }
        assert_eq!(recovery(&mut seen, 0).estimated_restore_seconds, expected);
    }
}
