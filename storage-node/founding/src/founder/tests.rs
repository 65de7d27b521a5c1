//! The founder against a model of a node and its bucket, which can be killed between any two steps. The real ones meet in the process tests.

use super::*;
use crate::{
    Decision, Finding, Folder, Moment, decide,
    decide::tests::{OWN, STORE, archive, nothing, wish},
};
use strata_base::FeatureLevel;

const SETTINGS: Settings =
    Settings { patience_ms: 5_000, retention_ms: Some(60_000), trims_earlier: false, serves_unarchived: false, shards: 1 };

/// What survives a kill.
#[derive(Clone, Debug, Default, PartialEq)]
struct Disk {
    founding: Option<Founding>,
    has_joined: bool,
    claim: Option<ArchiveClaim>,
    shards: BTreeSet<ShardId>,
    /// `cluster/0` in the bucket.
    uploaded: Option<String>,
    is_published: bool,
}

struct Process<'a> {
    disk: &'a mut Disk,
    restore: Option<RestoreState>,
}

impl Process<'_> {
    fn obey(&mut self, order: OrderKind) {
        let founding = self.disk.founding.clone().expect("the founding is stored before any order");
        assert!(self.disk.has_joined || order == OrderKind::Join, "{order:?} comes before Join");
        match order {
            OrderKind::Join => self.disk.has_joined = true,
            OrderKind::Directory { .. } => {}
            OrderKind::Restore { restore } => {
                assert_eq!(restore.source, founding.archive);
                self.restore = restore.shards.iter().any(|one| !self.disk.shards.contains(&one.shard)).then_some(RestoreState::Planning);
            }
            OrderKind::OpenArchive { claim } => {
                assert!(!founding.is_scratch(), "a scratch copy opens no archive");
                assert!(!(claim.may_continue && self.disk.is_published), "a published folder takes no path back");
                assert!(self.disk.claim.as_ref().is_none_or(|known| known.document == claim.document), "there is one first document");
                self.disk.claim = Some(claim);
            }
            OrderKind::CreateShard { shard, origin, .. } => {
                let is_new = self.disk.shards.insert(shard);
                assert_eq!(origin.is_some(), founding.first.parent.is_some());
                assert!(!is_new || origin.is_none() || self.restore == Some(RestoreState::Ready), "it is created before it is fetched");
                assert!(founding.is_scratch() || self.disk.claim.is_some(), "a shard would serve before its archive is open");
            }
            other => panic!("{other:?} founds nothing"),
        }
    }

    /// Does one thing by itself.
    fn work(&mut self) {
        let disk = &mut *self.disk;
        match (&self.restore, &disk.claim) {
            (Some(RestoreState::Planning), _) => self.restore = Some(RestoreState::Fetching),
            (Some(RestoreState::Fetching), _) => self.restore = Some(RestoreState::Ready),
            (_, Some(claim)) if disk.uploaded.is_none() => disk.uploaded = Some(claim.document.clone()),
            (_, claim) => disk.is_published = claim.is_some(),
        }
    }

    fn report(&self) -> Report {
        let text = include_str!("../../../node-api/testdata/format/v1/reports.txt");
        let mut report = sample(text);
        let held = report.shards.pop().expect("the sample has a shard");
        let archive =
            Some(strata_node_api::ShardArchive { archived: 5, recovery_latest_millis: 1, lag_millis: 0, bytes_at_risk: 0, gaps: vec![] });
        let held = |shard: &ShardId| ShardReport {
            shard: *shard,
            role: ShardRole::Leader,
            stopped: None,
            checkpointing: None,
            archive: archive.clone(),
            ..held.clone()
        };
        report.shards = self.disk.shards.iter().map(held).collect();
        report.restore = self.restore.clone().map(|state| strata_node_api::RestoreReport {
            state,
            done_bytes: 0,
            total_bytes: 0,
            millis: 0,
            problem: None,
        });
        report.archive = self.disk.claim.as_ref().map(|_| ArchiveReport {
            epoch: Default::default(),
            is_published: self.disk.is_published,
            unpublished: None,
            is_registered: self.disk.is_published,
            is_unchecked: false,
            claim: ClaimState::Taken,
            refuses_writes: false,
            objects: 0,
            restore_millis: None,
            floor_millis: 0,
            obstacles: None,
            removed: 0,
            backups: Vec::new(),
            cold_requests: None,
            problem: None,
        });
        report
    }
}

/// A report with a shard, from the fixtures of reports.
fn sample(text: &'static str) -> Report {
    let reports = strata_golden::fixture(text).map(|(text, _)| serde_json::from_str::<Report>(text).expect("it is a report"));
    reports.into_iter().find(|report| !report.shards.is_empty()).expect("one has a shard")
}

fn founder(disk: &Disk, settings: Settings) -> Founder {
    let (zone, peer, client_host) = Default::default();
    Founder::new(
        NodeAddress { store: STORE, zone, peer, client_host, plain_port: 1, cluster_port: 2 },
        OWN,
        disk.founding.clone(),
        settings,
    )
}

/// Starts a node at `now_ms`, and kills it after so many steps; whether it was ready before.
fn start(disk: &mut Disk, (role, finding): &(Role, Finding), now_ms: u64, steps: usize) -> bool {
    let (has_joined, has_claim, is_published) = (disk.has_joined, disk.claim.is_some(), disk.is_published);
    let (wish, folder) =
        (wish(role.clone()), Folder { name: String::new(), founding: disk.founding.clone(), has_joined, has_claim, is_published });
    disk.founding = Some(match decide(Some(&wish), &folder, Some(finding), now_ms) {
        Ok(Decision::Found(beginning)) => Founding::new(&wish, STORE, OWN, &beginning, FeatureLevel::NEWEST, 1),
        Ok(Decision::Resume(founding)) => *founding,
        other => panic!("{other:?} after {disk:?}"),
    });
    let (mut founder, mut process) = (founder(disk, SETTINGS), Process { disk, restore: None });
    for _ in 0..steps {
        match founder.step(now_ms, &process.report()).expect("nothing fails") {
            Step::Order(order) => process.obey(order),
            Step::Wait(_) => process.work(),
            Step::Ready => return true,
        }
    }
    false
}

#[test]
fn a_node_that_is_killed_at_any_two_steps_ends_like_one_that_is_not() {
    const STEPS: usize = 16;
    let plain = Disk { has_joined: true, shards: [ShardId::derive(OWN.0, 0, 0)].into(), ..Disk::default() };
    for (before, flags, shards) in [
        (Disk::default(), (Role::Archived, nothing()), 1),
        (plain, (Role::Archived, nothing()), 1),
        (Disk::default(), (Role::Archived, archive(STANDALONE)), 3),
        (Disk::default(), (Role::Scratch(Moment::Latest), archive("a-uid")), 3),
    ] {
        let mut whole = before.clone();
        assert!(start(&mut whole, &flags, 1_000, STEPS), "{whole:?}");
        let is_archived = flags.0 == Role::Archived;
        assert_eq!((whole.shards.len(), whole.is_published), (shards, is_archived));
        assert_eq!(whole.claim.as_ref().map(|claim| claim.may_continue), is_archived.then_some(false));
        for (first, second) in (0..STEPS).flat_map(|first| (0..STEPS).map(move |second| (first, second))) {
            let mut disk = before.clone();
            start(&mut disk, &flags, 1_000, first);
            start(&mut disk, &flags, 2_000, second);
            assert!(start(&mut disk, &flags, 3_000, STEPS), "killed after {first} and {second} steps");
            assert_eq!(disk, whole, "killed after {first} and {second} steps");
        }
    }
}

/// The first step that is no order, at the start and 10 s later, of a folder that had so many steps and whose reports are changed.
fn outcome(finding: Finding, steps: usize, settings: Settings, change: impl Fn(&mut Report)) -> [Result<Step, String>; 2] {
    let mut disk = Disk::default();
    start(&mut disk, &(Role::Archived, finding), 0, steps);
    let (mut founder, mut process) = (founder(&disk, settings), Process { disk: &mut disk, restore: None });
    [0, 10_000].map(|now_ms| {
        loop {
            let mut report = process.report();
            change(&mut report);
            match founder.step(now_ms, &report) {
                Ok(Step::Order(order)) => process.obey(order),
                other => break other,
            }
        }
    })
}

fn failing(class: &'static str) -> impl Fn(&mut Report) {
    move |report| {
        let problem = || Some(ObjectProblem { class: class.to_owned(), message: format!("it is {class}"), millis: 0, attempts: 1 });
        report.archive.iter_mut().for_each(|archive| archive.problem = problem());
        report.restore.iter_mut().for_each(|restore| restore.problem = problem());
    }
}

#[test]
fn a_new_folder_waits_for_its_store_and_then_gives_up() {
    for finding in [nothing(), archive(STANDALONE)] {
        let [early, late] = outcome(finding, 0, SETTINGS, failing("Unreachable"));
        assert!(matches!(&early, Ok(Step::Wait(what)) if what.contains("retrying: it is Unreachable")), "{early:?}");
        assert!(late.as_ref().is_err_and(|why| why.contains("it is Unreachable; repair")), "{late:?}");
    }
}

#[test]
fn an_archived_folder_serves_without_its_store_but_not_against_it() {
    assert_eq!(outcome(nothing(), 99, SETTINGS, failing("Unreachable"))[0], Ok(Step::Ready));
    let silent = outcome(nothing(), 99, SETTINGS, |report| report.archive.iter_mut().for_each(|archive| archive.is_registered = false));
    assert!(matches!(silent, [Ok(Step::Wait(_)), Ok(Step::Ready)]), "{silent:?}");
    for class in ["ArchiveMissing", "VolumesBehind", "ForeignOwner"] {
        let [step, _] = outcome(nothing(), 99, SETTINGS, failing(class));
        assert!(step.is_err_and(|why| why.contains("--serve-unarchived")), "{class}");
        assert_eq!(outcome(nothing(), 99, Settings { serves_unarchived: true, ..SETTINGS }, failing(class))[0], Ok(Step::Ready));
    }
}

#[test]
fn a_restore_does_not_serve_while_the_old_node_lives() {
    let refused =
        |report: &mut Report| report.archive.iter_mut().for_each(|one| one.claim = ClaimState::Refused { message: String::new() });
    let [step, _] = outcome(archive(STANDALONE), 9, Settings { serves_unarchived: true, ..SETTINGS }, refused);
    assert!(step.as_ref().is_err_and(|why| why.contains("another node still archives")), "{step:?}");
}

#[test]
fn the_archive_is_trimmed_only_by_a_retention() {
    let mut disk = Disk::default();
    start(&mut disk, &(Role::Archived, nothing()), 0, 99);
    let (kept, trimmed) = (founder(&disk, Settings::default()), founder(&disk, SETTINGS));
    let report = Process { disk: &mut disk, restore: None }.report();
    let order = OrderKind::TrimArchive { before_millis: 40_000, keep: BTreeMap::new(), retention_millis: 60_000, earlier_except: None };
    assert_eq!([kept.trim(100_000, &report), trimmed.trim(50_000, &report), trimmed.trim(100_000, &report)], [None, None, Some(order)]);
}

#[test]
fn earlier_incarnations_are_trimmed_on_request_once_no_shard_needs_them() {
    let mut disk = Disk::default();
    start(&mut disk, &(Role::Archived, nothing()), 0, 99);
    let asked = founder(&disk, Settings { trims_earlier: true, ..SETTINGS });
    let mut report = Process { disk: &mut disk, restore: None }.report();
    assert!(matches!(asked.trim(100_000, &report), Some(OrderKind::TrimArchive { earlier_except: Some(_), .. })));
    report.shards[0].needs_source = Some(strata_node_api::SourceNeed::Checkpoint);
    assert!(matches!(asked.trim(100_000, &report), Some(OrderKind::TrimArchive { earlier_except: None, .. })));
}
