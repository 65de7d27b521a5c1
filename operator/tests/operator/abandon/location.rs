//! Nodes leave a working archive only for a new one that can begin.

use super::in_epoch;
use crate::{decide::seen_after, jobs::yaml};
use kube::ResourceExt;
use std::sync::Arc;
use strata_archive::format::layout::{Layout, Name};
use strata_base::{FeatureLevel, StoreId};
use strata_crds::{Archive, ErrorClass, Period};
use strata_node_api::{NodeState, OrderKind, SourceNeed};
use strata_operator::{
    bucket::{Ask, Finding, Inquiry},
    controllers::backup,
    decide::{decide, is_news, question},
    decision::Act,
    names::ANNOTATION_FINGERPRINT,
    observation::{Observation, StoreFact},
    origin,
};

/// A running cluster whose first node archives like this.
fn archiving(how: &str) -> Observation {
    let pods = "pod orders-a-0 holds a1\npod orders-b-0 holds b1\npod orders-c-0 holds c1\n";
    let passes = "> pass\n".repeat(6);
    seen_after(&format!("archive\n{pods}{passes}pod orders-a-0 archives {how}\n{passes}"))
}

fn spec(seen: &mut Observation) -> &mut Archive {
    seen.cluster.spec.archive.as_mut().expect("it has one")
}

fn id(seen: &Observation) -> String {
    decide(seen).status.archive.expect("it has one").id
}

/// A healthy cluster just after a valid edit.
fn edited() -> Observation {
    let mut seen = archiving("published");
    seen.cluster.spec.feature_level = Some(FeatureLevel::NEWEST.0.cast_signed());
    spec(&mut seen).abandon = Some(id(&seen));
    spec(&mut seen).path = Some("anew".to_owned());
    seen
}

/// Four passes while the new path holds these objects. Returns their acts.
fn settle(seen: &mut Observation, names: &[Name]) -> Vec<Act> {
    let (mut acts, layout) = (Vec::new(), Layout::new("anew").expect("it is a path"));
    for _ in 0..4 {
        seen.answers.clear();
        while let Some(asked) = question(seen) {
            let found = if matches!(asked.ask, Ask::Remains { .. }) {
                assert_eq!(asked.path, "anew");
                let keys = names.iter().map(|name| layout.key(*name)).collect();
                Finding { read_at: seen.now, owner: None, plan: None, document: None, keys }
            } else {
                crate::bucket::answer(&Arc::default(), &asked)
            };
            seen.answers.insert(asked, Inquiry::Found(Arc::new(found)));
        }
        let decision = decide(seen);
        for act in &decision.acts {
            match act {
                Act::Apply(object) => {
                    let key = (object.types.clone().unwrap_or_default().kind, object.name_any());
                    seen.pods.values_mut().for_each(|pod| pod.is_outdated |= key.0 == "StatefulSet");
                    seen.applied.insert(key, object.annotations()[ANNOTATION_FINGERPRINT].clone());
                }
                Act::Persist(state) => seen.state = Ok(Some((**state).clone())),
                _ => {}
            }
        }
        if is_news(seen, &decision.status) {
            seen.cluster.status = Some(decision.status);
        }
        acts.extend(decision.acts);
    }
    acts
}

/// The rollout to the new path is under way.
fn leaving() -> Observation {
    let mut seen = edited();
    settle(&mut seen, &[]);
    assert!(seen.cluster.is_leaving_archive() && seen.is_outdated("orders-a-0"));
    seen
}

fn restart_pods(seen: &mut Observation) {
    seen.pods.values_mut().for_each(|pod| pod.is_outdated = false);
}

fn lose_volumes(seen: &mut Observation) {
    for report in seen.reports.values_mut() {
        (report.store, report.state) = (StoreId(report.store.0 + 1), NodeState::Empty);
        (report.shards, report.archive) = (Vec::new(), None);
    }
}

fn problems(seen: &Observation) -> Vec<ErrorClass> {
    decide(seen).status.problems.iter().map(|problem| problem.class).collect()
}

#[test]
fn a_mistyped_or_refused_abandonment_restarts_no_pod() {
    use ErrorClass::{BucketInUse, ReferenceMissing, SecretMissing, WrongVersion};
    for class in [ReferenceMissing, WrongVersion, SecretMissing, BucketInUse] {
        let (mut seen, mut names) = (edited(), Vec::new());
        match class {
            ReferenceMissing => spec(&mut seen).abandon = Some("typo".to_owned()),
            WrongVersion => seen.cluster.spec.feature_level = Some(1),
            SecretMissing => {
                spec(&mut seen).object_store_ref.name = "west".to_owned();
                let west = StoreFact { spec: Some(yaml("{bucket: west}")), problem: Some((class, String::new())), verified: None };
                seen.stores.insert("west".to_owned(), west);
            }
            _ => names.push(Name::Owner),
        }
        settle(&mut seen, &names);
        assert!(!seen.is_outdated("orders-a-0"), "{class:?}");
        assert_eq!(origin::path(&seen.cluster), "shop/orders");
        // The problem stays while the path is listed again.
        seen.answers.clear();
        assert_eq!(problems(&seen), [class]);
    }
}

#[test]
fn nodes_keep_their_store_while_the_files_of_a_restore_arrive() {
    let mut seen = edited();
    for (need, is_leaving) in [(Some(SourceNeed::Files { absent_bytes: 1, total_bytes: 2, problem: None }), false), (None, true)] {
        seen.reports.get_mut("orders-a-0").expect("it reports").shards[0].needs_source = need;
        settle(&mut seen, &[]);
        assert_eq!(seen.cluster.is_leaving_archive(), is_leaving);
    }
}

#[test]
fn the_new_archive_begins_after_the_rollout_and_a_reverted_manifest_does_not_end_it() {
    let mut seen = leaving();
    let old = id(&edited());
    assert_eq!(id(&seen), old);
    restart_pods(&mut seen);
    settle(&mut seen, &[]);
    assert!(id(&seen) != old && !seen.cluster.is_leaving_archive());

    let mut seen = in_epoch(&seen, u32::try_from(seen.now.as_second()).expect("it fits"));
    seen.cluster.status = Some(decide(&seen).status);
    assert!(problems(&seen).is_empty(), "the used id may stay");
    spec(&mut seen).abandon = None;
    spec(&mut seen).path = None;
    settle(&mut seen, &[]);
    assert_eq!(origin::path(&seen.cluster), "anew");
    assert_eq!(problems(&seen), [ErrorClass::ReferenceMissing]);
}

#[test]
fn nodes_go_back_if_the_edit_is_withdrawn_or_the_path_is_taken_meanwhile() {
    let (mut withdrawn, mut taken) = (leaving(), leaving());
    spec(&mut withdrawn).abandon = None;
    restart_pods(&mut taken);
    for mut seen in [withdrawn, taken] {
        settle(&mut seen, &[Name::Owner]);
        assert_eq!(origin::path(&seen.cluster), "shop/orders");
    }
}

#[test]
fn a_path_that_has_never_worked_can_be_corrected() {
    let mut seen = archiving("failing ArchiveMissing");
    spec(&mut seen).path = Some("anew".to_owned());
    assert_eq!(origin::path(&seen.cluster), "anew");
}

#[test]
fn a_wrong_id_is_reported_unless_the_kvcluster_began_with_it() {
    let mut seen = archiving("published");
    assert_eq!(Some(id(&seen)), decide(&seen).status.incarnation);
    spec(&mut seen).abandon = Some("0123456789abcdef".to_owned());
    assert_eq!(problems(&seen), [ErrorClass::ReferenceMissing]);
    seen.cluster.status.get_or_insert_default().archive = None;
    assert!(problems(&seen).is_empty());
}

#[test]
fn no_archive_begins_while_nodes_keep_another_bucket_than_the_one_that_is_listed() {
    let mut seen = super::abandoned("");
    let store = seen.stores.get_mut("s3").expect("it is declared");
    store.verified = store.spec.replace(yaml("{bucket: west}"));
    assert!(!super::begins(&seen, &[]));
}

#[test]
fn nothing_is_trimmed_or_backed_up_while_nodes_have_two_paths() {
    let is_trim = |act: &Act| matches!(act, Act::Order { order, .. } if matches!(order.order, OrderKind::TrimArchive { .. }));
    for (mut seen, path) in [(edited(), Some("shop/orders")), (leaving(), None)] {
        spec(&mut seen).retention = Some(Period("24h".to_owned()));
        assert_eq!(decide(&seen).acts.iter().any(is_trim), path.is_some());
        let nightly: strata_crds::KVBackup = yaml("{metadata: {name: nightly}, spec: {clusterRef: {name: orders}}}");
        assert_eq!(backup::decide(seen.now, &nightly, Some(&seen)).status.path.as_deref(), path);
    }
}

#[test]
fn a_cluster_that_loses_its_volumes_amid_the_rollout_does_not_begin_empty() {
    let mut seen = leaving();
    restart_pods(&mut seen);
    lose_volumes(&mut seen);
    assert!(!settle(&mut seen, &[]).iter().any(|act| matches!(act, Act::Persist(_))));
    assert!(problems(&seen).contains(&ErrorClass::NothingToRestore));
}

#[test]
fn a_path_that_is_edited_after_a_total_loss_is_reported_with_its_remedy() {
    let is_told = |seen: &Observation| {
        let parts = ["is ignored", "shop/orders", "delete the KVCluster"];
        decide(seen).status.problems.iter().any(|problem| parts.iter().all(|part| problem.message.contains(*part)))
    };
    for has_state in [true, false] {
        let mut seen = edited();
        if !has_state {
            seen.state = Ok(None);
        }
        assert!(!is_told(&seen), "the volumes are there");
        lose_volumes(&mut seen);
        assert!(is_told(&seen));
        let mut silent = seen.clone();
        silent.reports.remove("orders-a-0");
        assert!(!is_told(&silent), "a silent pod may have its volume");
        spec(&mut seen).path = None;
        assert!(!is_told(&seen));
    }
}
