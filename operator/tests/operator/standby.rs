//! Standbys: which roles reach the catalog and when, what the status says of mirrors, and clones from another store.

use crate::{
    bucket,
    decide::seen_after,
    jobs::{serving, yaml},
    tables::{pass, request, status as load_status},
};
use std::sync::Arc;
use strata_archive::{
    format::{
        documents::{ClusterDocument, Document, TableDocument},
        layout::{Layout, Name},
    },
    store::MemoryObjects,
};
use strata_base::{FeatureLevel, IncarnationId, StreamRole, TableId};
use strata_crds::{ClusterPhase, CurrentRole, ErrorClass, JobPhase, KVClusterStatus, Role};
use strata_node_api::{ArchivePlace, Load, MirrorReport, OrderKind, STREAMS_SETTING, ShardRole, StreamReport, Table, TableState};
use strata_operator::{
    access::{self, Secrets},
    bucket::Inquiry,
    decide::{MIRRORING, decide, forced_promotions, is_news},
    decision::Act,
    observation::Observation,
    tables::catalog,
};

const NODES: &str = "pod orders-a-0 holds a1\npod orders-b-0 holds b1\npod orders-c-0 holds c1\n";
const CLONE: &str = "archive\nbucket holds 7 of other-uid until 9000 at shop/east\nrestoreRef Latest from shop/east\n";
const STANDBY_TABLE: &str = "{name: carts, shards: 1, changes: true, role: Standby, mirror: {address: 'east:6379'}}";

/// A running standby whose mirror follows.
fn standby() -> Observation {
    let mut seen = serving();
    seen.cluster.status.get_or_insert_default().phase = ClusterPhase::Running;
    let spec = &mut seen.cluster.spec;
    (spec.feature_level, spec.changes, spec.role, spec.mirror) = (Some(6), Some(true), Some(Role::Standby), yaml("{address: 'east:6379'}"));
    let position_ms = seen.now.as_millisecond().cast_unsigned();
    report(&mut seen, |stream| {
        *stream = StreamReport { is_standby: true, position_ms, mirror: says("Following"), ..StreamReport::default() }
    });
    (0..3).for_each(|_| pass(&mut seen));
    seen
}

fn says(reason: &str) -> Option<MirrorReport> {
    Some(MirrorReport { reason: reason.to_owned(), message: String::new(), source: None })
}

fn report(seen: &mut Observation, change: impl Fn(&mut StreamReport)) {
    seen.reports.values_mut().flat_map(|report| &mut report.shards).for_each(|held| change(held.stream.get_or_insert_default()));
}

fn status(seen: &Observation) -> KVClusterStatus {
    seen.cluster.status.clone().expect("there was a pass")
}

/// After two passes: the role in the catalog and in the status, and the condition.
fn settled(seen: &mut Observation) -> String {
    (0..2).for_each(|_| pass(seen));
    let status = status(seen);
    let condition = status.conditions.iter().filter(|one| one.type_ == MIRRORING).map(|one| [" ", &one.status, " ", &one.reason].concat());
    format!(
        "{:?} {:?}{}",
        catalog(seen).streams[""],
        status.stream("default").expect("it has a stream").role,
        condition.collect::<String>()
    )
}

#[test]
fn a_promotion_waits_while_there_is_a_mirror_and_says_once_what_it_loses_without() {
    let mut seen = standby();
    assert_eq!(settled(&mut seen), "Standby Standby True Following");
    seen.cluster.spec.role = Some(Role::Primary);
    assert_eq!(settled(&mut seen), "Successor Promoting False PromotionPending");
    seen.cluster.spec.mirror = None;
    let events = |seen: &Observation| forced_promotions(&status(seen), &decide(seen).status).concat();
    assert!(events(&seen).contains("after 2026-01-01T00:00:00Z"), "{}", events(&seen));
    assert_eq!(settled(&mut seen), "Primary Promoting False ForcedPromotion");
    assert_eq!(events(&seen), "");
    report(&mut seen, |stream| stream.is_standby = false);
    assert_eq!(settled(&mut seen), "Primary Primary");
}

#[test]
fn a_table_that_never_followed_since_its_demotion_names_no_time_for_its_loss() {
    let mut seen = standby();
    report(&mut seen, |stream| stream.follows = Some(stream.id.clone()));
    let loss = decide(&seen).status.stream("default").expect("it has a stream").loss();
    assert!(loss.contains("after this table last followed it"), "{loss}");
}

#[test]
fn the_condition_has_the_reason_of_the_mirror() {
    let mut seen = standby();
    for (said, expected) in [(says("ChangesLost"), "ChangesLost"), (None, "MirrorSilent"), (says("no \"word\""), "MirrorSilent")] {
        report(&mut seen, |stream| stream.mirror.clone_from(&said));
        assert_eq!(settled(&mut seen), format!("Standby Standby False {expected}"));
    }
}

#[test]
fn a_steady_lag_is_no_news_and_a_shard_without_a_leader_lags() {
    let mut seen = standby();
    report(&mut seen, |stream| stream.position_ms += 5_000);
    assert!(!is_news(&seen, &decide(&seen).status));
    report(&mut seen, |stream| stream.lag_millis = 5_000);
    assert!(is_news(&seen, &decide(&seen).status));
    seen.reports.values_mut().for_each(|report| report.shards[1].role = ShardRole::Follower);
    seen.now += std::time::Duration::from_secs(90);
    let status = decide(&seen).status;
    assert_eq!(status.stream("default").map(|stream| (stream.role, stream.lag_seconds)), Some((CurrentRole::Unknown, Some(90))));
}

#[test]
fn a_role_changes_during_a_rollout_and_before_tables_do() {
    let mut seen = standby();
    seen.pods.values_mut().for_each(|pod| pod.is_outdated = true);
    (seen.cluster.spec.role, seen.cluster.spec.tables) = (Some(Role::Primary), vec![yaml(STANDBY_TABLE)]);
    for expected in [None, Some(StreamRole::Standby)] {
        pass(&mut seen);
        assert_eq!([0, 1].map(|id| catalog(&seen).role_of(TableId(id))), [Some(StreamRole::Successor), expected]);
        assert_eq!(catalog(&seen).tables.is_empty(), expected.is_none(), "a table has its role from its first version on");
    }
}

#[test]
fn a_standby_table_is_not_created_below_its_feature_level() {
    let mut seen = serving();
    seen.cluster.status.get_or_insert_default().phase = ClusterPhase::Running;
    (seen.cluster.spec.feature_level, seen.cluster.spec.tables) = (None, vec![yaml(STANDBY_TABLE)]);
    (0..3).for_each(|_| pass(&mut seen));
    assert!(catalog(&seen).tables.is_empty());
    assert!(status(&seen).problems.iter().any(|problem| problem.message.contains("raise spec.featureLevel")));
}

#[test]
fn a_running_load_fails_when_its_table_becomes_a_standby() {
    let mut seen = standby();
    seen.cluster.spec.tables = vec![yaml("{name: carts, shards: 1}")];
    (0..3).for_each(|_| pass(&mut seen));
    let source = ArchivePlace { store: String::new(), bucket: String::new(), path: String::new() };
    let load = Some(Load { request: "monday".to_owned(), source, build: IncarnationId(7), seed: None });
    for catalog in seen.reports.values_mut().flat_map(|report| &mut report.tables).map(|tables| &mut tables.catalog) {
        catalog.last_table = TableId(2);
        catalog.tables.push(Table { id: TableId(2), state: TableState::Staged, load: load.clone(), ..catalog.tables[0].clone() });
    }
    (seen.loads, seen.cluster.spec.tables) = (vec![request("monday", "carts")], vec![yaml(STANDBY_TABLE)]);
    pass(&mut seen);
    let said = load_status(&seen);
    assert_eq!((said.phase, said.problem.map(|problem| problem.class)), (JobPhase::Failed, Some(ErrorClass::InvalidTable)));
    assert_eq!(catalog(&seen).tables.len(), 1);
}

#[test]
fn a_new_or_cloned_standby_has_its_role_in_its_first_document() {
    for origin in ["archive\n", CLONE] {
        let seen = seen_after(&format!("{origin}standby\n{NODES}> pass"));
        let text = seen.state().and_then(|state| state.plan.document.clone()).expect("it has begun");
        let first = ClusterDocument::decode(text.as_bytes()).expect("it is a document");
        assert_eq!((first.feature_level(), first.settings[STREAMS_SETTING].to_string()), (FeatureLevel(6), r#"{"":"Standby"}"#.to_owned()));
        let mut old = seen_after(&format!("{origin}standby\n{NODES}> look"));
        old.reports.values_mut().take(1).for_each(|report| report.newest_level = FeatureLevel(5));
        assert_eq!(decide(&old).status.phase, ClusterPhase::Refused);
    }
}

#[test]
fn no_shard_is_created_before_its_nodes_know_the_roles() {
    let mut seen = seen_after(&format!("archive\nstandby\n{NODES}{}", "> pass\n".repeat(4)));
    let creates = |act: &Act| matches!(act, Act::Order { order, .. } if matches!(order.order, OrderKind::CreateShard { .. }));
    assert!(!decide(&seen).acts.iter().any(creates));
    seen.reports.values_mut().for_each(|report| report.tables = Some(Default::default()));
    assert!(decide(&seen).acts.iter().any(creates));
}

#[test]
fn a_clone_from_another_endpoint_begins_once_its_pods_have_that_store() {
    let script = format!("{CLONE}source at http://east.example\n{NODES}> pass\n");
    let refused = status(&seen_after(&script));
    assert!(refused.phase == ClusterPhase::Refused && refused.problems[0].message.contains("sourceStoreRef.name to east"), "{refused:?}");
    let levels = [1, 2].map(|passes| {
        let text = seen_after(&format!("{script}sourceStoreRef\n{}", "> pass\n".repeat(passes))).state()?.plan.document.clone()?;
        Some(ClusterDocument::decode(text.as_bytes()).expect("it is a document").feature_level())
    });
    assert_eq!(levels, [None, Some(FeatureLevel(6))]);
}

#[test]
fn a_mirror_gets_a_password_once_and_its_missing_secret_is_named() {
    let (mut seen, mut secrets) = (standby(), Secrets::new());
    seen.cluster.spec.mirror = yaml("{address: 'east:6379', secretRef: {name: east}}");
    let review = |secrets: &Secrets| access::review(&seen.cluster, secrets, &Default::default(), seen.now);
    let (name, entries) = access::generate(&seen.cluster, &secrets, &review(&secrets), seen.now).expect("it needs no key");
    let hash = access::digest(&entries["default"]);
    secrets.insert(name, (entries, "1".to_owned()));
    seen.access = review(&secrets).fact;
    assert!(!seen.access.is_outdated);
    assert_eq!(settled(&mut seen), "Standby Standby False SecretMissing");
    assert_eq!(catalog(&seen).users["strata-mirror.default"], format!("on #{hash} %W~* +mirror|status +mirror|apply +mirror|report"));
}

#[test]
fn a_mirror_comes_and_goes_without_a_change_to_the_nodes() {
    let mut seen = standby();
    let changed = |seen: &Observation| -> Vec<String> {
        let told = |act| match act {
            Act::Apply(object) => Some(object.types?.kind).filter(|kind| kind != "PodDisruptionBudget"),
            Act::Remove { name, .. } => Some(format!("remove {name}")),
            _ => None,
        };
        decide(seen).acts.into_iter().filter_map(told).collect()
    };
    assert_eq!(changed(&seen), ["NetworkPolicy", "Deployment"]);
    seen.applied.extend(["orders-default-mirror", "a-copy"].map(|name| (("Deployment".to_owned(), name.to_owned()), String::new())));
    (seen.cluster.spec.role, seen.cluster.spec.mirror) = (Some(Role::Primary), None);
    assert_eq!(changed(&seen), ["remove orders-default-mirror"]);
}

#[test]
fn a_standby_whose_manifest_loses_fields_stays_a_standby() {
    for (role, changes, expected) in [
        (Role::Standby, Some(true), "Standby Standby"),
        (Role::Standby, None, "Standby Standby"),
        (Role::Standby, Some(false), "Standby Standby"),
        (Role::Primary, None, "Successor Promoting"),
    ] {
        let mut seen = standby();
        seen.cluster.spec.role = Some(role);
        pass(&mut seen);
        (seen.cluster.spec.role, seen.cluster.spec.mirror, seen.cluster.spec.changes) = (None, None, changes);
        assert_eq!(settled(&mut seen), format!("{expected} False RoleMissing"));
        (seen.cluster.spec.role, seen.cluster.spec.changes) = (Some(Role::Primary), None);
        assert_eq!(settled(&mut seen), "Primary Promoting False ForcedPromotion");
    }
}

#[test]
fn a_promotion_that_ends_the_stream_does_not_wait_for_new_tables() {
    let mut seen = standby();
    let spec = &mut seen.cluster.spec;
    (spec.role, spec.mirror, spec.changes, spec.tables) = (Some(Role::Primary), None, Some(false), vec![yaml("{name: carts, shards: 1}")]);
    pass(&mut seen);
    assert!(catalog(&seen).streams.is_empty() && catalog(&seen).tables.is_empty());
}

#[test]
fn a_restore_keeps_a_role_that_the_manifest_omits() {
    for (last, changes, expected) in [(status(&standby()).mirror, None, "Standby"), (None, Some(true), "Successor")] {
        let mut seen = seen_after(&format!("archive\nbucket holds 7 of old-uid until 9000\n{NODES}> look"));
        (seen.cluster.status.get_or_insert_default().mirror, seen.cluster.spec.changes) = (last, changes);
        pass(&mut seen);
        let text = decide(&seen).acts.into_iter().find_map(|act| if let Act::Persist(state) = act { state.plan.document } else { None });
        let first = ClusterDocument::decode(text.expect("it begins").as_bytes()).expect("it is a document");
        assert_eq!(first.settings[STREAMS_SETTING][""], expected);
    }
}

#[test]
fn a_new_kvcluster_without_a_role_takes_it_from_the_archive() {
    let objects = Arc::new(MemoryObjects::default());
    bucket::put_cluster(&objects, "shop/orders", 7, "old-uid", 9_000);
    let key = Layout::new("shop/orders").expect("it is a path").key(Name::Cluster(IncarnationId(7), 0));
    let mut parent = ClusterDocument::decode(&objects.peek(&key).expect("it was put")).expect("it is a document");
    parent.tables = vec![TableDocument { settings: [(STREAMS_SETTING.to_owned(), "Standby".into())].into(), ..TableDocument::default() }];
    objects.tamper(&key, |_| Some(parent.encode()));
    for (role, changes, expected) in
        [(None, None, "Standby"), (None, Some(true), "Standby"), (None, Some(false), "Standby"), (Some(Role::Primary), None, "Primary")]
    {
        let mut seen = seen_after(&format!("archive\nbucket holds 7 of old-uid until 9000\n{NODES}> look"));
        seen.answers.iter_mut().for_each(|(question, answer)| *answer = Inquiry::Found(Arc::new(bucket::answer(&objects, question))));
        (seen.cluster.spec.role, seen.cluster.spec.changes) = (role, changes);
        let text = decide(&seen).acts.into_iter().find_map(|act| if let Act::Persist(state) = act { state.plan.document } else { None });
        let first = ClusterDocument::decode(text.expect("it begins").as_bytes()).expect("it is a document");
        assert_eq!(first.settings[STREAMS_SETTING][""], expected);
    }
}
