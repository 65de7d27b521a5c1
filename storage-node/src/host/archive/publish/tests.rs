//! A node that leads the first shard, beside a bucket in memory. `cluster/0` names only an earlier process.

use super::*;
use crate::{
    clock::Moment,
    host::{
        Effect, Event, Host, HostEvent, TierSettings,
        testing::{add_known_bucket, host_with_voters},
    },
    routes::Route,
};
use strata_archive::{
    Call, Cut, Entry, Place,
    format::{
        documents::Beat,
        layout::{Layout, Name},
        log_object::{self, LogPlace, Run},
    },
    limits::{COPY_PATIENCE_MS, COPY_REPAIR_MS, WATCH_PERIOD_MS},
    store::{ErrorClass, MemoryObjects, ObjectError, Request, SimulatedObjects},
    write::log::WhenFull,
};
use strata_base::{Epoch, Hlc, IncarnationId, SlotRange, StoreId, TableId};
use strata_engine::{identity::Membership, log::sync_history::SyncHistory};
use strata_node_api::ArchiveClaim;

const INCARNATION: IncarnationId = IncarnationId(2);
const EARLIER: LifeId = LifeId(11);
/// A shard without a replica on the node, and without a leader.
const REMOTE: ShardId = ShardId(7);
const START_MS: u64 = 1_700_000_000_000;

fn layout() -> Layout {
    Layout::new("shop").expect("it is a path")
}

fn first() -> ClusterDocument {
    let text = include_str!("../../../../archive/testdata/format/v1/cluster.json");
    ClusterDocument { parent: None, ..ClusterDocument::decode(text.as_bytes()).expect("it is a fixture") }
}

fn claim(uid: &str) -> ArchiveClaim {
    let (namespace_uid, kv_cluster_uid) = (uid.to_owned(), uid.to_owned());
    let document = String::from_utf8(first().encode().to_vec()).expect("it is JSON");
    ArchiveClaim { namespace_uid, kv_cluster_uid, may_continue: true, gone: None, retire: Vec::new(), document }
}

struct Node {
    host: Host<()>,
    bucket: MemoryObjects,
    now_ms: u64,
    denies_lists: bool,
    /// If present, requests for OWNER go here unanswered.
    held: Option<Vec<Call>>,
    /// If present, the requests of reviews and sweeps go here unanswered.
    cleanup: Option<Vec<Call>>,
    logged: Vec<HostEvent>,
}

impl Node {
    fn new(voters: u64) -> Node {
        Node::with_history(voters, &SyncHistory::default())
    }

    fn with_history(voters: u64, history: &SyncHistory) -> Node {
        let mut host = host_with_voters(voters);
        host.join(Membership { cluster: first().cluster, incarnation: INCARNATION });
        let settings = TierSettings {
            place: Place { store: "store".to_owned(), bucket: "bucket".to_owned() },
            layout: layout(),
            flush_interval_ms: 1_000,
            local_log_bound_bytes: 1 << 20,
            when_full: WhenFull::RefuseWrites,
            checkpoint_interval_ms: None,
            checkpoint_log_objects: u64::MAX,
            restart_search_ms: Some(crate::limits::RESTART_SEARCH_MS),
            source_store: None,
            replay_threads: 1,
            part_bytes: 1 << 20,
            cold_after_ms: None,
            slabs: None,
            read_only: false,
        };
        add_known_bucket(&mut host, settings, history);
        host.open_archive(claim("first"));
        host.state_mut().is_time_known = true;
        Node { host, bucket: MemoryObjects::default(), now_ms: 0, denies_lists: false, held: None, cleanup: None, logged: Vec::new() }
    }

    /// A node that `cluster/2` has registered.
    fn archiving() -> Node {
        let mut node = Node::new(1);
        node.run(10);
        node.assert_archives();
        node
    }

    /// Ticks for so many seconds. The disk and the bucket answer at once.
    fn run(&mut self, seconds: u64) {
        self.run_with(seconds, Vec::new());
    }

    fn is_cleanup(&self, call: &Call) -> bool {
        matches!(self.host.archiver().0.calls.machine_of(call.id), Some(Requester::Retention(_)))
    }

    /// Delivers these events with the first tick.
    fn run_with(&mut self, seconds: u64, mut late: Vec<Event<()>>) {
        for _ in 0..seconds * 20 {
            self.now_ms += 50;
            let (now, mut events) = (Moment { monotonic_ms: self.now_ms, wall_ms: START_MS + self.now_ms }, vec![Event::Tick]);
            events.append(&mut late);
            while !events.is_empty() {
                for effect in self.host.turn(now, std::mem::take(&mut events)) {
                    match effect {
                        Effect::WriteLog { batch, id } => {
                            self.host.env().log.writable().write(batch).expect("memory takes it");
                            events.push(Event::LogWritten(id));
                        }
                        Effect::Log(event) => self.logged.push(event),
                        Effect::Call(call) if self.held.is_some() && call.request.key() == layout().key(Name::Owner) => {
                            self.held.get_or_insert_default().push(call)
                        }
                        Effect::Call(call) if self.cleanup.is_some() && self.is_cleanup(&call) => {
                            self.cleanup.get_or_insert_default().push(call)
                        }
                        Effect::Call(Call { id, request: Request::List { .. }, .. }) if self.denies_lists => {
                            events.push(Event::Answered { id, answered: Err(ObjectError::new(ErrorClass::AccessDenied, "no lists")) })
                        }
                        Effect::Call(Call { id, request, .. }) => {
                            events.push(Event::Answered { id, answered: self.bucket.answer(0, request).result })
                        }
                        _ => {}
                    }
                }
            }
        }
    }

    /// Replaces or deletes an object, and gives the node time to notice.
    fn change(&mut self, name: Name, bytes: Option<Bytes>) {
        self.bucket.tamper(&layout().key(name), |_| bytes);
        self.run(30);
    }

    fn read<D: Document>(&self, name: Name) -> Option<D> {
        D::decode(&self.bucket.peek(&layout().key(name))?).ok()
    }

    fn document(&self, number: u64) -> Option<ClusterDocument> {
        self.read(Name::Cluster(INCARNATION, number))
    }

    fn upload_as_earlier(&self, seq: u64) {
        let (at, hlc) = (LogPlace { incarnation: INCARNATION, life: EARLIER, seq }, Hlc::from_millis(START_MS));
        let run =
            Run { shard: REMOTE, fork_epoch: 0, entries: vec![Entry { index: seq + 1, term: 1, hlc, payload: Bytes::from("write") }] };
        self.bucket.tamper(&layout().key(Name::Log(INCARNATION, EARLIER, seq)), |_| Some(log_object::encode(at, seq, hlc, &[run])));
    }

    fn beat_as_earlier(&mut self, periods: u64) {
        for count in 0..periods {
            self.change(Name::Beat(INCARNATION), Some(Beat { incarnation: INCARNATION, life: EARLIER, count }.encode()));
        }
    }

    fn problem(&self) -> String {
        let (archiver, view) = self.host.archiver();
        archiver.report(&view).archive.and_then(|archive| archive.problem).map(|problem| problem.message).unwrap_or_default()
    }

    #[track_caller]
    fn assert_archives(&self) {
        let open = self.host.archiver().0.open.as_ref().expect("it was opened");
        assert_eq!((open.publication.claim_state(), open.may_write(), self.problem()), (ClaimState::Taken, true, String::new()));
    }
}

#[test]
fn a_document_that_arrives_between_two_terms_as_leader_is_no_sign_of_old_volumes() {
    let mut node = Node::new(3);
    // It asked as the leader, and is a follower now.
    let (archiver, mut cx) = node.host.archiver_mut();
    archiver.on_verdict(&mut cx, Arc::new(first()), Verdict::Superseded);
    let publication = &archiver.open().expect("it was opened").publication;
    assert!(!publication.is_in_doubt() && publication.may_ask(0), "at {:?}", publication.operation);
}

#[test]
fn a_withdrawal_gets_ticks_although_the_volumes_are_behind() {
    let mut node = Node::archiving();
    assert!(node.document(2).is_some());
    let (archiver, mut cx) = node.host.archiver_mut();
    archiver.volumes_are_behind(&mut cx, START_MS);
    let waiting = (archiver.next_attempt(), Operation::withdraw(location(&archiver.settings, INCARNATION), 2, Bytes::new()));
    let publication = &mut archiver.open().expect("it was opened").publication;
    (publication.has_withdrawn, publication.operation) = (true, Some(waiting));
    node.run(2);
    assert_eq!(node.document(2), None);
}

#[test]
fn a_fenced_node_begins_a_new_archive_and_ignores_peers_of_the_old_one() {
    use crate::host::PeerMessage;
    let mut node = Node::archiving();
    let hear_fence = |node: &mut Node| {
        let (now, messages) = (node.host.env().now, vec![PeerMessage::VolumesBehind { archived_until_ms: START_MS }]);
        node.host.turn(now, [Event::Messages { from: strata_base::StoreId(2), messages }]);
        node.run(1);
    };
    hear_fence(&mut node);
    assert!(node.problem().contains("gone on without these volumes"));

    let mut next = first();
    next.set_archive_epoch(strata_base::ArchiveEpoch(7));
    let document = String::from_utf8(next.encode().to_vec()).expect("it is JSON");
    node.bucket = MemoryObjects::default();
    node.host.open_archive(ArchiveClaim { document, may_continue: false, ..claim("first") });
    node.run(20);
    hear_fence(&mut node);
    node.assert_archives();
    assert_eq!(node.document(0), Some(next));
}

#[test]
fn a_cluster_that_is_adopted_in_another_namespace_is_not_fenced_by_its_own_heartbeats() {
    for beats_of_peers in [0, 4] {
        let mut node = Node::archiving();
        let (archiver, mut cx) = node.host.archiver_mut();
        archiver.open_archive(&mut cx, claim("second"), Arc::new(first()));
        node.beat_as_earlier(beats_of_peers);
        node.run(110);
        node.assert_archives();
        assert_eq!(node.read::<Owner>(Name::Owner).expect("it is there").kv_cluster_uid, "second");
    }
}

#[test]
fn a_copy_with_an_uncompared_shard_waits_while_the_original_runs_and_then_records_the_end() {
    let mut node = Node::new(1);
    node.upload_as_earlier(0);
    node.beat_as_earlier(3);
    assert_eq!(node.document(1), None);
    node.run(30);
    node.assert_archives();
    let end = Cut { fork_epoch: 0, index: 1, term: 1, hlc: Hlc::from_millis(START_MS) };
    assert_eq!(node.document(2).expect("it is there").sealed_ends(), [(REMOTE, end)]);
}

#[test]
fn the_wait_for_objections_ends_although_the_first_shard_changes_its_leader_more_often() {
    let (mut node, other) = (Node::new(1), StoreId(99));
    node.upload_as_earlier(0);
    let route = Route {
        shard: REMOTE,
        table: TableId(9),
        slots: SlotRange::ALL,
        epoch: Epoch(1),
        term: 1,
        leader: Some(other),
        stores: vec![other],
    };
    assert!(node.host.state_mut().routes.learn(&route));
    let mut lead_for_three_seconds = || {
        node.host.archiver_mut().0.open().expect("it was opened").publication.begin_anew();
        for _ in 0..3 {
            let state = node.host.state_mut();
            state.heard.insert(other, state.tick);
            node.run(1);
        }
        node.document(1).is_some()
    };
    let is_published = [(); 5].map(|()| lead_for_three_seconds());
    assert!(matches!(is_published, [false, .., true]), "{is_published:?}");
}

#[test]
fn retention_may_forget_lives_until_the_directory_has_an_unregistered_node() {
    let mut node = Node::archiving();
    let own = node.host.state_mut().identity.store;
    for store in [own, StoreId(own.0 + 1)] {
        let (zone, peer, client_host) = Default::default();
        node.host.state_mut().nodes.push(strata_node_api::NodeAddress { store, zone, peer, client_host, plain_port: 1, cluster_port: 2 });
        node.run(2);
        assert_eq!(node.host.archiver().0.open.as_ref().expect("it was opened").retaining.are_all_registered, store == own);
    }
}

#[test]
fn uploads_of_a_peer_that_is_heard_again_hold_no_document_back() {
    let mut node = Node::new(1);
    for seq in 0..20 {
        node.upload_as_earlier(seq);
        if seq < 10 {
            assert_eq!(node.document(1), None);
        } else {
            let state = node.host.state_mut();
            state.heard.insert(StoreId(2), state.tick);
            node.host.archiver_mut().0.lives.insert(StoreId(2), EARLIER);
        }
        node.run(1);
    }
    node.assert_archives();
}

/// A node that is fenced by these documents of a copy. Number 2 is a late PUT over its own newest one.
fn fenced_by(numbers: &[u64]) -> Node {
    let mut node = Node::archiving();
    for &number in numbers {
        let foreign = ClusterDocument { number, lives: vec![LifeDocument { life: LifeId(99), store: StoreId(1) }], ..first() };
        node.change(Name::Cluster(INCARNATION, number), Some(foreign.encode()));
    }
    assert!(!node.host.archiver().0.state.may_confirm());
    node
}

#[test]
fn a_fence_ends_by_itself_when_a_copy_has_stopped_after_its_first_document() {
    for number in [2, 3] {
        let mut node = fenced_by(&[number]);
        node.run(90);
        node.assert_archives();
        assert!(node.host.archiver().0.state.may_confirm() && !node.document(number).expect("it is there").names(LifeId(99)));
    }
}

#[test]
fn a_fence_ends_when_the_documents_of_a_copy_that_archived_nothing_are_deleted() {
    for numbers in [[2, 3], [3, 4]] {
        let mut node = fenced_by(&numbers);
        node.run(90);
        assert!(node.problem().ends_with(&layout().key(Name::Cluster(INCARNATION, 2))), "{}", node.problem());
        numbers.into_iter().for_each(|number| node.bucket.tamper(&layout().key(Name::Cluster(INCARNATION, number)), |_| None));
        node.run(30);
        node.assert_archives();
    }
}

#[test]
fn a_fence_ends_when_the_owner_of_a_successor_that_never_lived_is_deleted() {
    let mut node = Node::archiving();
    let successor = Owner { incarnation: IncarnationId(3), ..node.read::<Owner>(Name::Owner).expect("it is there") };
    node.change(Name::Owner, Some(successor.encode()));
    node.run(limits::CLAIM_AGAIN_MILLIS / 1_000);
    let publication = &mut node.host.archiver_mut().0.open().expect("it was opened").publication;
    assert!(matches!(&publication.state, ClaimState::Refused { message } if message.contains("delete shop/OWNER")));
    // As a restart does.
    publication.begin_anew();
    node.change(Name::Owner, None);
    node.assert_archives();
}

#[test]
fn archiving_resumes_when_a_file_stands_in_for_a_lost_log_object() {
    let mut node = Node::archiving();
    let last = node.host.archiver().0.state.memory.last_object.expect("it has uploaded");
    node.change(Name::Log(INCARNATION, last.life, last.seq), None);
    assert!(node.problem().contains("put an empty file"), "{}", node.problem());
    node.change(Name::Log(INCARNATION, last.life, last.seq), Some(Bytes::new()));
    node.assert_archives();
    let (archiver, mut cx) = node.host.archiver_mut();
    assert!(archiver.may_begin(&mut cx, ShardId(1)) && !archiver.state.may_confirm(), "a checkpoint comes first");
}

#[test]
fn after_a_change_of_the_endpoint_writes_are_confirmed_only_once_the_bucket_can_be_restored() {
    let has_hole = |node: &Node| {
        let (archiver, view) = node.host.archiver();
        let term = view.shards.status(ShardId(1)).expect("it was created").term;
        (archiver.state.may_have_hole(ShardId(1), term), archiver.copy_problem().is_some())
    };
    let mut node = Node::archiving();
    node.upload_as_earlier(1);
    assert_eq!(has_hole(&node), (false, false));
    node.host.archiver_mut().0.settings.place.store = "another".to_owned();
    node.run(5);
    assert_eq!(has_hole(&node), (true, true));
    node.upload_as_earlier(0);
    node.run(5);
    assert_eq!(has_hole(&node), (false, false));
    node.logged.retain(|event| matches!(event, HostEvent::HoleChanged(_)));
    assert!(matches!(node.logged[..], [HostEvent::HoleChanged(Some(_)), HostEvent::HoleChanged(None)]), "{:?}", node.logged);
}

#[test]
fn a_hole_behind_the_same_endpoint_stops_confirmations_and_then_calls_for_a_checkpoint() {
    let mut node = Node::archiving();
    node.upload_as_earlier(1);
    for (millis, wants_checkpoint) in [(WATCH_PERIOD_MS, false), (COPY_REPAIR_MS, true)] {
        node.run(millis / 1_000 + 5);
        let (archiver, mut cx) = node.host.archiver_mut();
        let term = cx.shards.status(ShardId(1)).expect("it was created").term;
        assert!(archiver.state.may_have_hole(ShardId(1), term) && archiver.copy_problem().is_some());
        assert_eq!(archiver.may_begin(&mut cx, ShardId(1)), wants_checkpoint);
    }
}

#[test]
fn a_restarted_node_soon_searches_for_holes_and_a_new_one_waits() {
    for endpoint in [Some(crc32fast::hash(b"store")), None] {
        let mut history = SyncHistory::default();
        history.archive.endpoint = endpoint;
        let mut node = Node::with_history(1, &history);
        node.run(10);
        node.assert_archives();
        assert!(!node.host.archiver().0.state.memory.is_copy, "the endpoint has not changed");
        node.upload_as_earlier(1);
        node.run(35);
        assert_eq!(node.host.archiver().0.copy_problem().is_some(), endpoint.is_some());
    }
}

#[test]
fn a_search_for_holes_that_lacks_rights_warns_once_in_a_round() {
    let mut node = Node::archiving();
    node.denies_lists = true;
    node.run((WATCH_PERIOD_MS + COPY_PATIENCE_MS) / 1_000 + 60);
    node.logged.retain(|event| event.is_warning() && matches!(event, HostEvent::HoleSearchFailed(_)));
    assert_eq!(node.logged, [HostEvent::HoleSearchFailed("AccessDenied: no lists".to_owned())]);
}

#[test]
fn a_damaged_document_is_uploaded_again_once_it_is_deleted() {
    let mut node = Node::archiving();
    node.change(Name::Cluster(INCARNATION, 2), Some(Bytes::from(vec![0; 100])));
    assert!(node.problem().contains("delete it"), "{}", node.problem());
    node.change(Name::Cluster(INCARNATION, 2), None);
    node.assert_archives();
}

#[test]
fn a_late_answer_to_an_earlier_claim_does_not_make_the_path_look_free() {
    let mut node = Node { held: Some(Vec::new()), ..Node::new(1) };
    node.run(10);
    let late = node.held.replace(Vec::new()).expect("it holds requests");
    assert!(!late.is_empty());
    node.host.archiver_mut().0.open().expect("it was opened").publication.begin_anew();
    node.run(1);
    let answers = late.into_iter().map(|call| Event::Answered { id: call.id, answered: Err(ObjectError::not_found("OWNER")) });
    let now = Moment { monotonic_ms: node.now_ms, wall_ms: START_MS + node.now_ms };
    for effect in node.host.turn(now, answers.collect::<Vec<_>>()) {
        assert!(!matches!(effect, Effect::Call(call) if call.request.is_write()));
    }
}

#[test]
fn the_floor_rises_although_backups_outpace_the_review() {
    let mut node = Node { cleanup: Some(Vec::new()), ..Node::archiving() };
    for count in 1..=100 {
        let time_millis = START_MS + node.now_ms;
        let backup = strata_node_api::RecordedBackup { name: "often".to_owned(), time_millis, namespace_uid: "first".to_owned() };
        let (archiver, mut cx) = node.host.archiver_mut();
        archiver.order_trim(&mut cx, START_MS, [(REMOTE, count)].into(), 0, None);
        archiver.order_record(&mut cx, backup, [(REMOTE, count)].into(), [].into());
        let calls = node.cleanup.replace(Vec::new()).expect("it holds requests");
        let answer = |call: Call| Event::Answered { id: call.id, answered: node.bucket.answer(0, call.request).result };
        let answers = calls.into_iter().map(answer).collect();
        node.run_with(3, answers);
        let horizon = node.host.archiver().0.horizon();
        if horizon.floor_ms == START_MS {
            let recorded = node.host.archiver().0.open.as_ref().expect("it was opened").retaining.recorded();
            assert!(count > 1 && recorded.len() as u64 == count, "{} of {count} backups", recorded.len());
            return;
        }
    }
    panic!("no review has ended");
}
