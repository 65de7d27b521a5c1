//! Seeds: when a standby table is replaced by a copy of its source, and when it waits for a person.

use crate::{
    bucket::{answer, put_cluster},
    jobs::{serving, yaml},
    tables,
};
use std::{sync::Arc, time::Duration};
use strata_archive::{
    format::{
        documents::{ClusterDocument, Document, Lifetime, TableDocument},
        layout::{Layout, Name},
    },
    store::MemoryObjects,
};
use strata_base::{IncarnationId, TableId};
use strata_crds::{ClusterPhase, MirrorSeed, Role, StreamStatus};
use strata_kv::format::change_stream::stream_of;
use strata_node_api::{
    CheckpointReport, Checkpointing, LOAD_SETTING, MirrorReport, ObjectProblem, ShardOrigin, SourceNeed, SourceStream, StreamReport,
    TablePosition, TableState, stream_name,
};
use strata_operator::{bucket::Inquiry, decide::question, observation::Observation, tables::catalog};

const OWN: &str = "00000000000000aa";
const DROPPED: u32 = 0;
const ARCHIVED_MS: u64 = 9_000;

/// The stream of a table of the source. Table 1 was created after another was dropped, and replaced by table 2.
fn stream(table: u32) -> String {
    stream_name(stream_of(IncarnationId(7), TableId(table)))
}

struct Standby {
    seen: Observation,
    bucket: Arc<MemoryObjects>,
    /// What the shards of the serving table report, and those of a staged one.
    old: StreamReport,
    new: (StreamReport, Option<SourceNeed>),
    /// Whether the checkpoints of new tables fail.
    is_bucket_down: bool,
    questions: usize,
}

impl Standby {
    fn new(reason: &str, follows: Option<String>, is_loaded: bool) -> Standby {
        let mut seen = serving();
        seen.cluster.status.get_or_insert_default().phase = ClusterPhase::Running;
        let table = "{name: carts, shards: 1, changes: true, role: Standby, mirror: {address: 'east:6379', seed: {path: shop/east}}}";
        (seen.cluster.spec.feature_level, seen.cluster.spec.tables) = (Some(13), vec![yaml(table)]);
        (0..4).for_each(|_| tables::pass(&mut seen));
        let source = Some(SourceStream { id: stream(2), since_ms: ARCHIVED_MS });
        let mirror = Some(MirrorReport { reason: reason.to_owned(), message: "it says: cause: remedy".to_owned(), source });
        let old = StreamReport { id: OWN.to_owned(), is_standby: true, follows, mirror, ..StreamReport::default() };
        let new = StreamReport { id: "b".repeat(16), follows: Some(stream(2)), mirror: None, ..old.clone() };
        Standby {
            seen,
            bucket: source_bucket(is_loaded),
            old,
            new: (new, Some(SourceNeed::ColdValues)),
            is_bucket_down: false,
            questions: 0,
        }
    }

    fn spec(&mut self) -> &mut MirrorSeed {
        self.seen.cluster.spec.tables[0].mirror.as_mut().and_then(|mirror| mirror.seed.as_mut()).expect("it is declared")
    }

    /// Some passes. Returns the states of the tables, and the reason.
    fn settle(&mut self) -> String {
        for _ in 0..4 {
            for held in self.seen.reports.values_mut().flat_map(|report| &mut report.shards[2..]) {
                let at = ShardOrigin { shard: held.shard, fork_epoch: 0, index: 8, term: 6, hlc: held.hlc };
                let (stream, need) = if held.table == TableId(1) { (self.old.clone(), None) } else { self.new.clone() };
                (held.stream, held.needs_source, held.checkpoint) =
                    (Some(stream), need, Some(CheckpointReport { number: 0, at, covers_millis: 1, bytes: 0 }));
                if self.is_bucket_down {
                    let problem =
                        ObjectProblem { class: "AccessDenied".to_owned(), message: "it refuses".to_owned(), millis: 1, attempts: 1 };
                    (held.checkpoint, held.checkpointing) =
                        (None, Some(Checkpointing { done_bytes: 0, total_bytes: 1, problem: Some(problem) }));
                }
            }
            self.seen.answers.clear();
            while let Some(question) = question(&self.seen) {
                self.questions += usize::from(question.path.starts_with("shop/e"));
                self.seen.answers.insert(question.clone(), Inquiry::Found(Arc::new(answer(&self.bucket, &question))));
            }
            tables::pass(&mut self.seen);
        }
        let states: Vec<TableState> = catalog(&self.seen).tables.iter().map(|table| table.state).collect();
        format!("{states:?} {}", self.status().reason)
    }

    fn confirm(&mut self) {
        self.spec().discard = self.status().seed.as_ref().and_then(|seed| seed.confirmation.clone());
    }

    fn status(&self) -> &StreamStatus {
        self.seen.cluster.status.as_ref().and_then(|status| status.stream("carts")).expect("it has a stream")
    }
}

fn source_bucket(is_loaded: bool) -> Arc<MemoryObjects> {
    let (bucket, key) = (MemoryObjects::default(), Layout::new("shop/east").expect("it is a path").key(Name::Cluster(IncarnationId(7), 0)));
    put_cluster(&bucket, "shop/east", 7, "east-uid", ARCHIVED_MS);
    let mut document = ClusterDocument::decode(&bucket.peek(&key).expect("it was put")).expect("it is a document");
    let load =
        serde_json::json!({"request": "monday", "source": {"store": "", "bucket": "", "path": "loads/a"}, "build": IncarnationId(1)});
    let table = |id, until_ms| TableDocument {
        table: TableId(id),
        name: "carts".to_owned(),
        settings: (is_loaded && id == 2).then(|| (LOAD_SETTING.to_owned(), load.clone())).into_iter().collect(),
        lifetime: Lifetime { since_ms: Some(u64::from(id)), until_ms },
    };
    document.tables = vec![table(DROPPED, Some(1)), table(1, Some(2)), table(2, None)];
    document.shards.iter_mut().for_each(|shard| shard.table = TableId(2));
    bucket.tamper(&key, |_| Some(document.encode()));
    Arc::new(bucket)
}

#[test]
fn only_an_empty_table_and_the_copy_of_a_loaded_one_go_without_a_confirmation() {
    for (reason, follows, is_loaded, goes) in [
        ("SourceReplaced", Some(stream(1)), true, true),
        ("NeedsClone", None, false, true),
        ("SourceReplaced", Some(stream(DROPPED)), true, false),
        ("SourceReplaced", Some(stream(1)), false, false),
        ("SourceReplaced", Some(stream_name(stream_of(IncarnationId(6), TableId(1)))), true, false),
        ("ChangesLost", Some(stream(2)), true, false),
        ("Diverged", Some(OWN.to_owned()), true, false),
    ] {
        let mut standby = Standby::new(reason, follows, is_loaded);
        if !goes {
            standby.spec().discard = Some("c".repeat(16));
            assert_eq!(standby.settle(), format!("[Serving] {reason}"));
            let message = &standby.status().message;
            assert!(message.starts_with("it says: cause; if mirror.address") && message.ends_with("does not match)"), "{message}");
            assert!(standby.questions <= 1, "the other region's bucket is read {} times", standby.questions);
            standby.confirm();
        }
        assert_eq!(standby.settle(), "[Serving, Staged] Seeding", "{reason}: {:?}", standby.status());
        standby.new.1 = None;
        assert!(standby.settle().starts_with("[Closing, Serving]"), "{reason}: {:?}", standby.status());
    }
}

#[test]
fn a_seed_ends_when_its_table_is_promoted_or_gets_other_data() {
    let promote = |standby: &mut Standby| standby.seen.cluster.spec.tables[0].role = Some(Role::Primary);
    for change in [promote, |standby: &mut Standby| standby.old.follows = Some(OWN.to_owned())] {
        let mut standby = Standby::new("SourceReplaced", Some(stream(1)), true);
        assert_eq!(standby.settle(), "[Serving, Staged] Seeding");
        standby.new.1 = None;
        change(&mut standby);
        assert!(standby.settle().starts_with("[Serving] "));
        assert_eq!(catalog(&standby.seen).tables[0].id, TableId(1));
    }
}

#[test]
fn a_confirmation_counts_only_for_the_data_that_it_was_given_for() {
    let mut standby = Standby::new("Diverged", Some(OWN.to_owned()), true);
    standby.settle();
    standby.confirm();
    assert_eq!(standby.settle(), "[Serving, Staged] Seeding");
    // It was promoted, took writes, and was demoted by the old manifest.
    standby.old.position_ms += 1;
    assert_eq!(standby.settle(), "[Serving] Diverged");
}

#[test]
fn a_seed_waits_for_the_right_archive_and_for_the_beginning_of_the_stream() {
    let mut standby = Standby::new("NeedsClone", None, true);
    let says = |standby: &mut Standby, words: &str| {
        assert_eq!(standby.settle(), "[Serving] Seeding");
        assert!(standby.status().message.contains(words), "{:?}", standby.status());
    };
    standby.spec().path = "shop/eats".to_owned();
    says(&mut standby, "check mirror.seed.path");
    standby.spec().path = "shop/east".to_owned();
    for (id, words) in [(stream(3), "does not hold the source's table"), (stream(2), "the beginning of its stream")] {
        standby.old.mirror.iter_mut().for_each(|mirror| mirror.source = Some(SourceStream { id: id.clone(), since_ms: ARCHIVED_MS + 1 }));
        says(&mut standby, words);
    }
}

#[test]
fn a_copy_that_cannot_follow_is_dropped_and_tried_again_after_a_pause() {
    let mut standby = Standby::new("NeedsClone", None, true);
    standby.new.0.follows = Some(stream(9));
    assert_eq!([standby.settle(), standby.settle()], ["[Serving] Seeding"; 2]);
    assert_eq!(catalog(&standby.seen).last_table, TableId(2));
    for (seconds, last_table) in [(300, 3), (300, 3)] {
        standby.seen.now += Duration::from_secs(seconds);
        standby.settle();
        assert_eq!(catalog(&standby.seen).last_table, TableId(last_table));
    }
    standby.seen.now += Duration::from_secs(300);
    standby.new.0.follows = Some(stream(2));
    assert_eq!(standby.settle(), "[Serving, Staged] Seeding");
}

#[test]
fn a_seed_that_has_long_waited_for_a_bucket_gives_way_to_a_load() {
    let mut standby = Standby::new("NeedsClone", None, true);
    standby.seen.cluster.spec.tables.push(yaml("{name: prices, shards: 1}"));
    standby.is_bucket_down = true;
    assert_eq!(standby.settle(), "[Serving, Serving, Staged] Seeding");
    standby.seen.now += Duration::from_secs(300);
    assert_eq!(standby.settle(), "[Serving, Serving, Staged] Seeding");

    standby.seen.loads.push(tables::request("monday", "prices"));
    assert_eq!(standby.settle(), "[Serving, Serving] Seeding");
    assert!(standby.status().message.contains("a KVLoad goes first"), "{:?}", standby.status());
}

#[test]
fn idle_shards_are_as_far_as_the_mirror_says() {
    let mut standby = Standby::new("Following", Some(stream(2)), true);
    (standby.old.lag_millis, standby.old.table) = (9_000, Some(TablePosition { position_ms: 0, lag_millis: 1_000 }));
    assert_eq!((standby.settle(), standby.status().lag_seconds), ("[Serving] Following".to_owned(), Some(1)));
}
