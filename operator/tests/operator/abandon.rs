//! When `spec.archive.abandon` begins a new archive, and when it must not.

mod location;

use crate::decide::seen_after;
use kube::ResourceExt;
use std::sync::Arc;
use strata_archive::format::{
    documents::{ClusterDocument, Document},
    layout::{Layout, LifeId, Name, ObjectId},
};
use strata_base::{ArchiveEpoch, FeatureLevel, Hlc, ShardId, TableId};
use strata_node_api::{ShardRole, Survivor};
use strata_operator::{
    bucket::{Ask, Finding, Inquiry, Question},
    decide::decide,
    decision::Act,
    names::ANNOTATION_FINGERPRINT,
    observation::Observation,
};

/// A cluster whose archive is missing and abandoned, and then what `more` says.
fn abandoned(more: &str) -> Observation {
    let founded = "archive\npod orders-a-0 holds a1\npod orders-b-0 holds b1\npod orders-c-0 holds c1\n".to_owned() + &"> pass\n".repeat(6);
    seen_after(&format!("{founded}pod orders-a-0 archives failing ArchiveMissing\n> pass\n> pass\narchive abandoned\n{more}"))
}

/// The same cluster with an archive that began at this second.
pub fn in_epoch(seen: &Observation, second: u32) -> Observation {
    let (mut seen, epoch) = (seen.clone(), ArchiveEpoch(second));
    seen.reports.values_mut().flat_map(|report| &mut report.archive).for_each(|archive| archive.epoch = epoch);
    let text = seen.state.iter_mut().flatten().find_map(|state| state.plan.document.as_mut()).expect("it archives");
    let mut document = ClusterDocument::decode(text.as_bytes()).expect("it is a document");
    document.set_archive_epoch(epoch);
    *text = String::from_utf8_lossy(&document.encode()).into_owned();
    seen
}

/// Whether a new archive begins if the path holds these objects.
fn begins(seen: &Observation, names: &[Name]) -> bool {
    first_document(seen, names).is_some()
}

fn first_document(seen: &Observation, names: &[Name]) -> Option<ClusterDocument> {
    let (mut seen, layout) = (seen.clone(), Layout::new("shop/orders").expect("it is a path"));
    let ask = Ask::Remains { incarnation: seen.state().expect("it has begun").incarnation };
    let keys = names.iter().map(|name| layout.key(*name)).collect();
    let found = Finding { read_at: seen.now, owner: None, plan: None, document: None, keys };
    seen.answers.insert(Question { store: "s3".to_owned(), path: layout.path().to_owned(), ask }, Inquiry::Found(Arc::new(found)));
    decide(&seen).acts.iter().find_map(|act| match act {
        Act::Persist(state) if state.plan.adding => ClusterDocument::decode(state.plan.document.as_ref()?.as_bytes()).ok(),
        _ => None,
    })
}

#[test]
fn a_new_archive_needs_the_right_id_and_a_path_with_nothing_but_segments() {
    let mut seen = abandoned("");
    let incarnation = seen.state().expect("it has begun").incarnation;
    assert!(begins(&seen, &[]));
    assert!(begins(&seen, &[Name::Segment(incarnation, ShardId(1), 0, ObjectId(1))]));
    for left in [Name::Owner, Name::Cluster(incarnation, 4), Name::Log(incarnation, LifeId(1), 9)] {
        assert!(!begins(&seen, &[left]), "{left:?}");
    }
    seen.cluster.spec.archive.as_mut().expect("it has one").abandon = Some("true".to_owned());
    assert!(!begins(&seen, &[]));
    let remedy = format!("spec.archive.abandon is \"true\", but the archive's id is \"{incarnation}\"");
    assert!(decide(&seen).status.problems.iter().any(|problem| problem.message.contains(&remedy)));
}

#[test]
fn a_new_archive_needs_its_level_declared_but_not_in_effect() {
    let mut seen = abandoned("");
    assert!(strata_operator::tables::catalog(&seen).feature_level < FeatureLevel::NEW_ARCHIVES);
    assert!(begins(&seen, &[]));
    seen.reports.values_mut().for_each(|report| report.stored_level = FeatureLevel::NEW_ARCHIVES);
    assert!(begins(&seen, &[]), "the raise is agreed, and waits for the lost bucket");
    seen.cluster.spec.feature_level = Some(1);
    assert!(!begins(&seen, &[]));
}

#[test]
fn a_new_archive_waits_for_a_rollout_that_a_full_log_does_not_block() {
    let mut seen = abandoned("pod orders-b-0 outdated");
    seen.reports.values_mut().flat_map(|report| &mut report.archive).for_each(|archive| archive.refuses_writes = true);
    assert!(!begins(&seen, &[]));
    assert!(decide(&seen).acts.iter().any(|act| matches!(act, Act::Order { reason, .. } if reason == "it is restarted next")));
}

#[test]
fn a_new_archive_begins_once_and_no_promise_of_the_old_one_counts() {
    let promises = |shard: u8| format!("shard {shard} archived until 1767225609000 risk 0\nshard {shard} checkpointed at 1767225602000\n");
    let seen = abandoned(&format!("> pass\n> pass\npod orders-a-0 archives published\n{}{}> pass", promises(0), promises(1)));
    let status = decide(&seen).status;
    assert_eq!((status.adding_archive, status.recovery), (Some(strata_crds::AddingArchive::Uploading), None));
    assert!(!begins(&seen, &[]));
}

#[test]
fn a_new_archive_begins_without_a_leader_only_for_a_forced_recovery() {
    let mut seen = abandoned("");
    for survivor in [None, Some(Survivor { last_term: 6, is_chosen: true, failure: None, hole: None })] {
        for held in seen.reports.values_mut().flat_map(|report| &mut report.shards) {
            (held.role, held.leader, held.survivor) = (ShardRole::Follower, None, survivor.clone());
        }
        assert_eq!(begins(&seen, &[]), survivor.is_some());
    }
}

#[test]
fn cold_values_must_be_copied_or_given_up_also_without_spec_tiering() {
    for (is_declared, cold_keys, cold_bytes) in [(true, 0, 0), (false, 1, 0), (false, 0, 1)] {
        let mut seen = abandoned("");
        if is_declared {
            seen.cluster.spec.tiering = Some(strata_crds::Tiering::default());
            // The nodes have this setting already.
            for act in decide(&seen).acts {
                let Act::Apply(object) = act else { continue };
                let key = (object.types.clone().unwrap_or_default().kind, object.name_any());
                seen.applied.insert(key, object.annotations()[ANNOTATION_FINGERPRINT].clone());
            }
        } else {
            seen.cluster.status.get_or_insert_default().tiering =
                Some(strata_crds::TieringStatus { cold_keys, cold_bytes, ..Default::default() });
            // No leader counts them in this pass.
            seen.cluster.status.get_or_insert_default().tiering = decide(&seen).status.tiering;
        }
        let incarnation = seen.state().expect("it has begun").incarnation;
        assert!(!begins(&seen, &[]));
        assert!(begins(&seen, &[Name::Segment(incarnation, ShardId(1), 0, ObjectId(1))]));
        seen.cluster.spec.archive.as_mut().expect("it has one").abandon_cold_values = Some(true);
        assert!(begins(&seen, &[]));
    }
}

#[test]
fn a_new_archive_records_an_accepted_loss_of_cold_values_up_to_the_last_write() {
    let (mut seen, ahead_ms) = (abandoned(""), 1_800_000_000_000);
    seen.reports.values_mut().flat_map(|report| &mut report.shards).for_each(|held| held.hlc = Hlc::from_millis(ahead_ms));
    for is_accepted in [false, true] {
        seen.cluster.spec.archive.as_mut().expect("it has one").abandon_cold_values = Some(is_accepted);
        assert_eq!(first_document(&seen, &[]).expect("it begins").cold_abandoned_ms(), is_accepted.then_some(ahead_ms));
    }
}

#[test]
fn adopted_volumes_begin_a_new_archive_in_an_empty_bucket() {
    let adopted = "archive\npod orders-a-0 belongs a1 7\npod orders-b-0 belongs b1 7\npod orders-c-0 belongs c1 7\n";
    let mut seen =
        seen_after(&format!("{adopted}pod orders-a-0 archives failing ArchiveMissing\n{}archive abandoned", "> pass\n".repeat(6)));
    assert!(begins(&seen, &[]));
    seen.cluster.spec.archive.as_mut().expect("it has one").abandon = None;
    assert!(!begins(&seen, &[]));
}

#[test]
fn a_new_archive_knows_which_tables_were_dropped_before_it() {
    let mut seen = abandoned("");
    seen.reports.values_mut().for_each(|report| report.tables.get_or_insert_default().catalog.last_table = TableId(2));
    let first = first_document(&seen, &[]).expect("it begins");
    let ended = [0, 1, 2, 3].map(|table| first.has_ended(ShardId::derive(first.incarnation.0, table, 0), u64::MAX));
    assert_eq!(ended, [false, true, true, false]);
}
