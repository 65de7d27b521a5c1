//! Tables and loads: what is ordered for a declaration, and what is said of bad input.

use crate::{
    bucket::{answer, put_cluster},
    jobs::{serving, yaml},
};
use std::sync::Arc;
use strata_archive::{format::documents::Owner, store::MemoryObjects};
use strata_base::FeatureLevel;
use strata_crds::{ClusterPhase, DeclaredState, ErrorClass, JobPhase, KVLoad, KVLoadStatus, TablePhase};
use strata_node_api::{Catalog, Heard, OrderKind, Report, ShardReport, ShardRole, TableState};
use strata_operator::{
    bucket::Inquiry,
    controllers::load,
    decide::{decide, question},
    decision::Act,
    life::Life,
    observation::Observation,
    tables::catalog,
    view,
};

/// One pass; nodes take over the catalog that it orders, and have the shards of its tables at once.
pub fn pass(seen: &mut Observation) {
    let decision = decide(seen);
    seen.cluster.status = Some(decision.status);
    for act in decision.acts {
        let Act::Order { order, .. } = act else { continue };
        let OrderKind::ChangeCatalog { catalog: next } = order.order else { continue };
        assert_eq!(catalog(seen).check_next(&next), Ok(()));
        for report in seen.reports.values_mut() {
            report.shards.truncate(2);
            for (table, shard) in next.tables.iter().flat_map(|table| table.shards.iter().map(|shard| (table.id, shard))) {
                report.shards.push(ShardReport { table, shard: shard.shard, slots: shard.slots, ..report.shards[0].clone() });
            }
            report.tables.get_or_insert_default().catalog = next.clone();
        }
    }
}

fn with_table(spec: &str) -> Observation {
    let mut seen = serving();
    seen.cluster.status.get_or_insert_default().phase = ClusterPhase::Running;
    seen.cluster.spec.tables = vec![yaml(spec)];
    (0..3).for_each(|_| pass(&mut seen));
    seen
}

fn states(catalog: &Catalog) -> Vec<TableState> {
    catalog.tables.iter().map(|table| table.state).collect()
}

fn has_problem(seen: &Observation, class: ErrorClass) -> bool {
    seen.cluster.status.iter().flat_map(|status| &status.problems).any(|problem| problem.class == class)
}

pub fn request(name: &str, table: &str) -> KVLoad {
    yaml(&format!("{{metadata: {{name: {name}, uid: {name}}}, spec: {{clusterRef: {{name: orders}}, table: {table}, path: loads/a}}}}"))
}

pub fn status(seen: &Observation) -> KVLoadStatus {
    load::decide(seen.now, &seen.loads[0], &seen.loads, Some(&seen.cluster))
}

#[test]
fn only_the_word_dropped_deletes_a_table() {
    let mut seen = with_table("{name: features, shards: 2}");
    let mut declared = seen.cluster.spec.tables.remove(0);
    pass(&mut seen);
    assert_eq!(states(catalog(&seen)), [TableState::Serving]);
    assert_eq!(seen.cluster.status.as_ref().map(|status| status.tables[0].phase), Some(TablePhase::Undeclared));
    declared.state = DeclaredState::Dropped;
    seen.cluster.spec.tables.push(declared);
    (0..2).for_each(|_| pass(&mut seen));
    assert_eq!(states(catalog(&seen)), [TableState::Closing], "it stays until its shards are closed");
    for held in seen.reports.values_mut().flat_map(|report| &mut report.shards[2..]) {
        held.role = ShardRole::Follower;
    }
    pass(&mut seen);
    assert_eq!(states(catalog(&seen)), [TableState::Closing], "also during an election");
    seen.reports.values_mut().for_each(|report| report.shards.truncate(2));
    pass(&mut seen);
    assert_eq!(states(catalog(&seen)), [], "but not when they are lost");
}

#[test]
fn a_silent_old_shard_holds_up_its_successor_until_its_volume_is_replaced() {
    for is_replaced in [true, false] {
        let mut seen = with_table("{name: features, shards: 1}");
        let mut next = catalog(&seen).clone();
        if is_replaced {
            let mut successor = next.tables[0].clone();
            (successor.id.0, successor.shards[0].shard.0, next.last_table.0) = (2, 77, 2);
            next.tables.push(successor);
        }
        next.tables[0].state = TableState::Closing;
        // Only the last node has the old shard.
        for report in seen.reports.values_mut() {
            report.shards.truncate(2);
            (report.uptime_millis, report.heard) = (3_600_000, Vec::new());
            report.tables.get_or_insert_default().catalog = next.clone();
        }
        let (pod, mut report) = seen.reports.pop_last().expect("it has nodes");
        let is_closing = |mut seen: Observation| {
            pass(&mut seen);
            states(catalog(&seen)).contains(&TableState::Closing)
        };
        assert_eq!(is_closing(seen.clone()), is_replaced, "only a table that is dropped goes without it");
        let waits = |seen: &Observation| decide(seen).status.waiting.iter().any(|line| line.contains("old shards"));
        let old = &next.tables[0];
        let mut stale =
            ShardReport { table: old.id, shard: old.shards[0].shard, role: ShardRole::Candidate, leader: None, ..report.shards[0].clone() };
        stale.members.iter_mut().skip(1).for_each(|member| member.store.0 += 0x100);
        let mut moved = seen.clone();
        moved.reports.values_mut().next().expect("it has nodes").shards.push(stale);
        assert_eq!(waits(&moved), is_replaced, "a stale replica does not know where the shard is");
        let heard = vec![Heard { store: report.store, millis_ago: 50 }];
        (report.store.0, report.shards) = (0xc2, Vec::new());
        seen.reports.insert(pod.clone(), Report { heard, ..report.clone() });
        assert_eq!(waits(&seen), is_replaced, "the process has outlived its pod");
        seen.reports.insert(pod, report);
        let decided = decide(&seen).status.waiting;
        assert!(decided.iter().all(|line| !line.contains("old shards")), "{decided:?}");
    }
}

#[test]
fn a_table_has_a_replication_factor_of_its_own() {
    let seen = with_table("{name: features, shards: 1, replicationFactor: 1}");
    let view = view::view(&seen, &Life::of(seen.state().expect("it has begun")), Default::default(), Vec::new());
    let plan = strata_planner::plan(&view, &view::policy(&seen.cluster));
    let shrunk: Vec<_> = plan.steps.iter().filter_map(|step| step.action.shard()).collect();
    assert_eq!(shrunk, Vec::from_iter(catalog(&seen).tables[0].shard_ids()), "all shards have three replicas, and only its own lose one");
}

#[test]
fn too_many_shards_are_named_and_not_created() {
    let seen = with_table("{name: features, shards: 511}");
    assert!(catalog(&seen).tables.is_empty() && has_problem(&seen, ErrorClass::InvalidTable));
}

#[test]
fn a_password_stays_while_its_secret_is_missing() {
    let mut seen = with_table("{name: features, shards: 1}");
    for (found, expected) in [(Ok("01"), "#01 "), (Err("no Secret"), "#01 "), (Ok("02"), "#02 ")] {
        seen.table_passwords.insert("features".to_owned(), found.map(str::to_owned).map_err(str::to_owned));
        pass(&mut seen);
        assert!(catalog(&seen).users["features"].contains(expected));
        assert_eq!(has_problem(&seen, ErrorClass::SecretMissing), found.is_err());
    }
}

#[test]
fn what_is_no_whole_load_fails_and_changes_nothing() {
    // The fixture has a log and no checkpoints.
    for (owner, class) in
        [(None, ErrorClass::NothingToRestore), (Some("a-cluster"), ErrorClass::ForeignOwner), (Some(Owner::BUILDER), ErrorClass::NotFound)]
    {
        let (mut seen, bucket) = (with_table("{name: features, shards: 1}"), Arc::new(MemoryObjects::default()));
        let before = catalog(&seen).clone();
        owner.into_iter().for_each(|owner| put_cluster(&bucket, "loads/a", 7, owner, 1_000));
        seen.loads.push(request("monday", "features"));
        let asked = question(&seen).expect("the path is read");
        seen.answers.insert(asked.clone(), Inquiry::Found(Arc::new(answer(&bucket, &asked))));
        pass(&mut seen);
        seen.answers.clear();
        pass(&mut seen);
        let problem = status(&seen).problem.expect("it failed");
        assert_eq!((status(&seen).phase, problem.class, catalog(&seen), question(&seen)), (JobPhase::Failed, class, &before, None));
        assert!(problem.message.contains("loads/a"), "{}", problem.message);
    }
}

#[test]
fn a_load_waits_until_the_cluster_has_its_feature_level() {
    let (mut seen, bucket) = (with_table("{name: features, shards: 1}"), Arc::new(MemoryObjects::default()));
    put_cluster(&bucket, "loads/a", 7, Owner::BUILDER, 1_000);
    seen.loads.push(request("monday", "features"));
    let asked = question(&seen).expect("the path is read");
    let mut found = answer(&bucket, &asked);
    let plan = found.plan.as_mut().and_then(|plan| plan.as_mut().ok()).expect("it can be planned");
    plan.shards.iter_mut().for_each(|shard| shard.file_bytes = 1);
    plan.feature_level = FeatureLevel::NEWEST;
    seen.answers.insert(asked, Inquiry::Found(Arc::new(found)));
    let mut at_level = |level| {
        seen.reports.values_mut().for_each(|report| report.tables.get_or_insert_default().catalog.feature_level = level);
        seen.cluster.spec.feature_level = Some(level.0 as i32);
        pass(&mut seen);
        (status(&seen).problem.map(|problem| problem.class), catalog(&seen).loading().is_some())
    };
    assert_eq!(at_level(FeatureLevel::FIRST), (Some(ErrorClass::WrongVersion), false));
    assert_eq!(at_level(FeatureLevel::NEWEST), (None, true));
}

#[test]
fn a_load_waits_for_its_table_and_gives_way_to_a_newer_one() {
    let mut seen = with_table("{name: features, shards: 1}");
    seen.loads.push(request("day-1", "faetures"));
    assert_eq!((status(&seen).phase, &status(&seen).conditions[0].reason[..]), (JobPhase::Waiting, "ReferenceMissing"));
    seen.loads = vec![request("day-1", "features"), request("day-2", "features")];
    pass(&mut seen);
    assert_eq!((status(&seen).phase, &status(&seen).conditions[0].reason[..]), (JobPhase::Failed, "Superseded"));
}

#[test]
fn the_first_table_waits_for_a_rollout() {
    let mut seen = with_table("{name: features, state: Dropped}");
    seen.cluster.spec.tables[0].state = DeclaredState::Active;
    seen.pods.values_mut().take(1).for_each(|pod| pod.is_outdated = true);
    pass(&mut seen);
    assert_eq!(catalog(&seen).version, 0);
}

#[test]
fn a_load_from_before_a_restore_replaces_nothing() {
    let mut seen = with_table("{name: features, shards: 1}");
    seen.loads.push(request("monday", "features"));
    for phase in [ClusterPhase::Restoring, ClusterPhase::Running] {
        seen.cluster.status.get_or_insert_default().phase = phase;
        pass(&mut seen);
        assert_eq!((status(&seen).phase, question(&seen)), (JobPhase::Failed, None));
    }
}

#[test]
fn a_load_that_waits_holds_up_no_other_table() {
    let mut seen = with_table("{name: features, shards: 1}");
    seen.cluster.spec.tables.push(yaml("{name: prices, shards: 1}"));
    (0..2).for_each(|_| pass(&mut seen));
    seen.loads = vec![request("one", "features"), request("two", "prices")];
    seen.loads[1].spec.path = "loads/b".to_owned();
    seen.answers.insert(question(&seen).expect("the first path is read"), Inquiry::Reading(None));
    assert_eq!(question(&seen).map(|asked| asked.path), Some("loads/b".to_owned()));
}
