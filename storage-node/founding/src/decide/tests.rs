use super::*;
use crate::{BEGINNING, ShardCut};
use strata_archive::{
    Cut,
    format::{
        documents::{Document, ParentReference, TableDocument},
        layout::Layout,
    },
};
use strata_base::{FeatureLevel, Hlc, IncarnationId, ShardId, SlotRange, TableId};

pub(crate) const STORE: StoreId = StoreId(7);
pub(crate) const OWN: IncarnationId = IncarnationId(7);
const PARENT: IncarnationId = IncarnationId(3);
const NOW_MS: u64 = 9_000;
const PATH: &str = "shop/orders";

pub(crate) fn wish(role: Role) -> Wish {
    Wish {
        role,
        archive: ArchivePlace { store: "http://store".into(), bucket: "bucket".into(), path: PATH.into() },
        restores_to_latest: false,
    }
}

fn owned_by(uid: &str) -> Option<Owner> {
    let (cluster, namespace_uid, incarnations) = Default::default();
    Some(Owner { cluster, namespace_uid, kv_cluster_uid: uid.to_owned(), incarnation: PARENT, incarnations })
}

pub(crate) fn nothing() -> Finding {
    Finding { owner: None, plan: Err(LineageError::NoCluster { path: PATH.into() }.into()) }
}

/// An archive with a default table of two shards and a table of one slot, written from 1 s to 5 s.
pub(crate) fn archive(uid: &str) -> Finding {
    let ranges = SlotRange::split_evenly(2).into_iter().map(|slots| (TableId::DEFAULT, slots)).chain([(TableId(4), SlotRange::ONE)]);
    let cut = Cut { fork_epoch: 0, index: 40, term: 6, hlc: Hlc::from_millis(1_000) };
    let shard = |(id, (table, slots))| ShardCut { shard: ShardId(id), table, slots, cut, gap: None, file_bytes: 0 };
    let place = Place { store: "http://store".into(), bucket: "bucket".into() };
    let plan = PlannedRestore {
        common_end: Hlc::MAX,
        parent: ParentReference { place, path: Layout::new(PATH).expect("it is a path"), incarnation: PARENT },
        shards: (1..).zip(ranges).map(shard).collect(),
        tables: vec![TableDocument::default(), TableDocument { table: TableId(4), name: "jobs".into(), ..TableDocument::default() }],
        all_tables: Vec::new(),
        feature_level: FeatureLevel::FIRST,
        last_write: cut.hlc,
        end: Hlc::from_millis(5_000),
        file_bytes: 0,
        log_bytes: 0,
        others: Vec::new(),
        outline: String::new(),
    };
    Finding { owner: owned_by(uid), plan: Ok(plan) }
}

fn changed(mut finding: Finding, change: impl FnOnce(&mut PlannedRestore)) -> Finding {
    change(finding.plan.as_mut().expect("it has a plan"));
    finding
}

fn plain() -> Folder {
    Folder { has_joined: true, ..Folder::default() }
}

fn found(role: Role, folder: &Folder, finding: &Finding) -> Founding {
    let wish = wish(role);
    assert_eq!(decide(Some(&wish), folder, None, NOW_MS), Ok(Decision::Read));
    match decide(Some(&wish), folder, Some(finding), NOW_MS) {
        Ok(Decision::Found(beginning)) => Founding::new(&wish, STORE, OWN, &beginning, FeatureLevel::NEWEST, 1),
        other => panic!("it should be founded: {other:?}"),
    }
}

#[track_caller]
fn refused(wish: Option<Wish>, folder: &Folder, finding: &Finding, words: &str) {
    let refusal = decide(wish.as_ref(), folder, Some(finding), NOW_MS).expect_err("it must be refused");
    assert!(refusal.contains(words), "{refusal}");
}

#[test]
fn only_an_empty_folder_claims_that_its_archive_begins_empty() {
    let start = |folder| found(Role::Archived, &folder, &nothing()).first.shards[0].start;
    assert_eq!(start(Folder::default()), BEGINNING);
    assert_eq!(start(plain()), Cut { hlc: Hlc::from_millis(NOW_MS), ..Cut::default() });
}

#[test]
fn a_copy_has_every_shard_of_every_table_at_the_level_of_the_archive() {
    let first = found(Role::Scratch(Moment::Latest), &Folder::default(), &archive("a-uid")).first;
    let parent_of = |table, ordinal| first.shard(ShardId::derive(OWN.0, table, ordinal)).and_then(|shard| Some(shard.origin?.shard.0));
    assert_eq!([parent_of(0, 0), parent_of(0, 1), parent_of(4, 0)], [Some(1), Some(2), Some(3)]);
    assert_eq!((first.tables.len(), first.feature_level()), (2, FeatureLevel::FIRST));
}

#[test]
fn nothing_is_founded_on_what_belongs_to_others_or_cannot_be_read() {
    let (empty, archived, copy) = (Folder::default(), || Some(wish(Role::Archived)), |moment| Some(wish(Role::Scratch(moment))));
    refused(archived(), &empty, &archive("a-uid"), "belongs to the KVCluster with UID a-uid");
    refused(archived(), &empty, &archive(Owner::BUILDER), "holds a bulk load");
    refused(archived(), &empty, &Finding { owner: owned_by(STANDALONE), ..nothing() }, "no finished archive");
    refused(archived(), &empty, &Finding { owner: None, plan: Err(PlanError::Missing { key: "a/key".into() }) }, "a/key is missing; put");
    refused(archived(), &plain(), &archive(STANDALONE), "choose a free --path");
    refused(None, &Folder { has_claim: true, ..plain() }, &nothing(), "founding.json is gone");
    refused(copy(Moment::Latest), &plain(), &archive("a-uid"), "holds other data");
    refused(copy(Moment::Latest), &empty, &nothing(), "has no archive below shop/orders");
    refused(copy(Moment::Latest), &empty, &changed(archive(""), |plan| plan.feature_level = FeatureLevel(99)), "use a newer build");
    refused(copy(Moment::Latest), &empty, &changed(archive(""), |plan| plan.shards.truncate(1)), "does not support");
    refused(copy(Moment::Time(5_001)), &empty, &archive(""), "ends at 1970-01-01T00:00:05.000Z");
    refused(copy(Moment::Time(500)), &empty, &changed(archive(""), |plan| plan.last_write = Hlc::ZERO), "no write before");
    let torn = changed(archive(""), |plan| plan.shards[1].gap = Some((40, 50)));
    refused(copy(Moment::Backup("night".into())), &empty, &torn, "so --backup night may lack writes");
    found(Role::Scratch(Moment::Latest), &empty, &torn);
}

#[test]
fn a_copy_stops_short_of_its_moment_only_on_request() {
    let (empty, torn) = (Folder::default(), changed(archive(""), |plan| plan.shards[1].gap = Some((40, 42))));
    let accepting = |moment| Wish { restores_to_latest: true, ..wish(Role::Scratch(moment)) };
    for moment in [Moment::Backup("night".into()), Moment::Time(2_000), Moment::Time(5_001)] {
        refused(Some(wish(Role::Scratch(moment.clone()))), &empty, &torn, "add --restore-to-latest");
        let decision = decide(Some(&accepting(moment)), &empty, Some(&torn), NOW_MS);
        assert!(matches!(decision, Ok(Decision::Found(Beginning::Restored { .. }))), "{decision:?}");
    }
    refused(Some(accepting(Moment::Time(500))), &empty, &changed(torn, |plan| plan.last_write = Hlc::ZERO), "no write before");
}

#[test]
fn a_folder_keeps_its_role_and_its_archive() {
    let at = |role: &Role, store: &str, path: &str| {
        Some(Wish { archive: ArchivePlace { store: store.into(), bucket: "bucket".into(), path: path.into() }, ..wish(role.clone()) })
    };
    let (copy, own) = (Role::Scratch(Moment::Time(2_000)), Role::Archived);
    let wishes = [
        at(&copy, "http://store", PATH),
        at(&copy, "http://moved", PATH),
        at(&Role::Scratch(Moment::Latest), "http://store", PATH),
        at(&own, "http://store", PATH),
        at(&own, "http://moved", PATH),
        at(&own, "http://store", "other"),
        None,
    ];
    for (role, finding, is_published, taken) in [
        (&copy, archive(""), false, vec![0]),
        (&own, archive(STANDALONE), false, vec![3]),
        (&own, archive(STANDALONE), true, vec![3]),
        (&own, nothing(), true, vec![3]),
        (&own, nothing(), false, vec![3, 4, 5]),
    ] {
        let founding = found(role.clone(), &Folder::default(), &finding);
        let folder = Folder { founding: Some(founding.clone()), is_published, ..plain() };
        for (nth, wish) in wishes.iter().enumerate() {
            match decide(wish.as_ref(), &folder, Some(&finding), NOW_MS) {
                Ok(Decision::Resume(resumed)) if taken.contains(&nth) => assert_eq!(resumed.first, founding.first),
                Err(refusal) if !taken.contains(&nth) => assert!(refusal.contains(&founding.flags()), "{refusal}"),
                other => panic!("{role:?}, published {is_published}, with {wish:?}: {other:?}"),
            }
        }
    }
}

#[test]
fn only_a_bucket_that_the_folder_does_not_know_must_answer_before_the_start() {
    let founding = found(Role::Archived, &Folder::default(), &nothing());
    let folder = Folder { founding: Some(founding.clone()), is_published: true, ..plain() };
    let (home, mut moved) = (wish(Role::Archived), wish(Role::Archived));
    moved.archive.bucket = "another".into();
    assert_eq!(decide(Some(&home), &folder, None, NOW_MS), Ok(Decision::Resume(Box::new(founding.clone()))));
    assert_eq!(decide(Some(&moved), &folder, None, NOW_MS), Ok(Decision::Read));
    let copied = Finding { owner: owned_by(STANDALONE).map(|owner| Owner { incarnation: OWN, ..owner }), ..nothing() };
    let resumed = Founding { archive: moved.archive.clone(), ..founding };
    assert_eq!(decide(Some(&moved), &folder, Some(&copied), NOW_MS), Ok(Decision::Resume(Box::new(resumed))));
}

#[test]
fn an_interrupted_restore_does_not_abandon_later_writes() {
    let folder = Folder { founding: Some(found(Role::Archived, &Folder::default(), &archive(STANDALONE))), ..plain() };
    let wish = || Some(wish(Role::Archived));
    assert_eq!(decide(wish().as_ref(), &folder, None, NOW_MS), Ok(Decision::Read));
    refused(wish(), &folder, &changed(archive(STANDALONE), |plan| plan.shards[2].cut.index += 1), "another node has written");
    refused(wish(), &folder, &archive("a-uid"), "belongs to the KVCluster");
    let successor =
        |incarnation| changed(archive(STANDALONE), |plan| (plan.parent.incarnation, plan.shards[0].shard) = (incarnation, ShardId(99)));
    refused(wish(), &folder, &successor(IncarnationId(8)), "another node has written");
    // It was killed after its document reached the bucket, and before it noted that.
    assert!(matches!(decide(wish().as_ref(), &folder, Some(&successor(OWN)), NOW_MS), Ok(Decision::Resume(_))));
}

#[test]
fn foundings_of_version_1_mean_what_they_meant() {
    let read = |bytes: &[u8]| {
        let founding = Founding::decode(bytes).expect("an old founding decodes");
        assert_eq!(Founding::decode(&founding.encode()).as_ref(), Ok(&founding));
        (founding.role.clone(), founding.archive.path.clone(), founding.first.shards.len(), founding.restored_ms().is_some())
    };
    assert_eq!(read(include_bytes!("../../testdata/format/v1/archived.json")), (Role::Archived, "apps/notes".into(), 1, false));
    let (role, path, shards, is_restored) = read(include_bytes!("../../testdata/format/v1/scratch.json"));
    assert!(matches!(role, Role::Scratch(Moment::Time(millis)) if rfc3339(millis) == "2026-12-27T00:35:09.374Z"), "{role:?}");
    assert_eq!((path.as_str(), shards, is_restored), ("apps/notes", 1, true));
}
