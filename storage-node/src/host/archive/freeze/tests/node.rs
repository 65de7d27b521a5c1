//! A host that leads its shards alone, beside a bucket in memory. Time passes by ticks, and the bucket answers one tick after it was asked.

use crate::{
    bridge::{TabletReader, apply_effect},
    clock::Moment,
    descriptor::Descriptor,
    host::{
        Effect, Event, FilesWork, Host, TierSettings,
        archive::object_calls::Requester,
        count_foreign, pack,
        shard::{ReplicaStatus, request_of},
        take_census,
        testing::{add_bucket, host_with_voters},
    },
};
use bytes::Bytes;
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
    mpsc::sync_channel,
};
use strata_archive::{
    Call, CallId, Place,
    format::{
        documents::{ClusterDocument, Document, LifeDocument, Owner},
        layout::{Layout, LifeId, Name, ObjectId},
        segment::{FramePlace, SegmentWriter},
    },
    limits::PART_BYTES,
    store::{ErrorClass, MemoryObjects, ObjectError, Range, Request, Response, SimulatedObjects},
    write::log::WhenFull,
};
use strata_base::{Hlc, IncarnationId, PeerId, ShardId, SlotRange, StoreId, TableId};
use strata_engine::{
    EngineError,
    identity::Membership,
    tablet::{MemoryTabletStore, MomentReader, Tablet, TabletFamily, TabletMoment, TabletRead, TabletVisitor},
};
use strata_kv::{
    AllCounts, Overlay, View, command,
    format::{
        cold::{Segment, Subject, Wanted},
        record::Stub,
    },
    upkeep::tiering::{self, Found, Search, SlabLayout, Uploaded},
};
use strata_node_api::{ArchiveClaim, Frozen, Member, MemberRole};

pub(super) const TICK_MILLIS: u64 = 50;

/// The wall clock at the first tick. Values are written long before it.
const START_MILLIS: u64 = 1_700_000_000_000;

/// Decides which requests fail.
type Fails = Box<dyn FnMut(&Request) -> bool>;

pub(super) struct Node {
    pub(super) host: Host<()>,
    pub(super) ticks: u64,
    pub(super) fails: Fails,
    /// Whether flushes and prefetches are answered, as a split needs.
    pub(super) has_workers: bool,
    /// The requests about segments that were answered, and whether each succeeded.
    pub(super) requests: Vec<(Request, bool)>,
    /// The most ranged reads that were under way at once, and the most bytes that such reads asked for.
    pub(super) reads_at_once: (usize, u64),
    pub(super) entry_bytes_max: usize,
    /// The most that the archiver has had in the account.
    pub(super) reserved_bytes_max: u64,
    /// The keys that looks have passed.
    passed: Arc<AtomicUsize>,
    /// How long a count takes.
    pub(super) count_ticks: u64,
    /// The tick at which each count began.
    pub(super) counts: Vec<u64>,
    /// The results of counts, each with the tick at which it arrives.
    counted: Vec<(u64, Event<()>)>,
    pub(super) bucket: MemoryObjects,
    asked: Vec<Call>,
}

pub(super) fn place() -> Place {
    Place { store: "store".to_owned(), bucket: "bucket".to_owned() }
}

pub(super) fn layout() -> Layout {
    Layout::new("shop").expect("it is a path")
}

/// A bucket that the process of this life may write to.
fn bucket_of(first: ClusterDocument, life: LifeId) -> MemoryObjects {
    let (bucket, cluster, incarnation) = (MemoryObjects::default(), first.cluster.clone(), first.incarnation);
    let owner = Owner { cluster, namespace_uid: String::new(), kv_cluster_uid: String::new(), incarnation, incarnations: Vec::new() };
    let document = ClusterDocument { lives: vec![LifeDocument { life, store: StoreId(1) }], ..first };
    bucket.tamper(&layout().key(Name::Owner), |_| Some(owner.encode()));
    bucket.tamper(&layout().key(Name::Cluster(incarnation, 0)), |_| Some(document.encode()));
    bucket
}

impl Node {
    /// A node of a restored cluster, with shards that are numbered from 1.
    pub(super) fn new(shards: u64, cold_after_ms: Option<u64>) -> Node {
        Node::with_slabs(shards, cold_after_ms, None)
    }

    pub(super) fn with_slabs(shards: u64, cold_after_ms: Option<u64>, slabs: Option<SlabLayout>) -> Node {
        let text = include_str!("../../../../../archive/testdata/format/v1/cluster.json");
        let first = ClusterDocument::decode(text.as_bytes()).expect("it is a fixture");
        let (cluster, incarnation) = (first.cluster.clone(), first.incarnation);
        let mut host = host_with_voters(1);
        let life = LifeId(host.state_mut().life);
        let members = [Member { peer: PeerId(1), store: StoreId(1), role: MemberRole::Voter }];
        for shard in 2..=shards {
            assert_eq!(
                host.shards().create_shard(None, Descriptor::create(ShardId(shard), TableId(0), SlotRange::ALL, &members), None),
                Ok(())
            );
        }
        host.join(Membership { cluster, incarnation });
        add_bucket(
            &mut host,
            TierSettings {
                place: place(),
                layout: layout(),
                flush_interval_ms: 1_000,
                local_log_bound_bytes: 1 << 30,
                when_full: WhenFull::RefuseWrites,
                checkpoint_interval_ms: None,
                checkpoint_log_objects: u64::MAX,
                restart_search_ms: None,
                source_store: None,
                replay_threads: 1,
                part_bytes: PART_BYTES,
                cold_after_ms,
                slabs,
                read_only: false,
            },
        );
        let (namespace_uid, kv_cluster_uid, document) = (String::new(), String::new(), text.to_owned());
        let claim = ArchiveClaim { namespace_uid, kv_cluster_uid, may_continue: true, gone: None, retire: Vec::new(), document };
        host.open_archive(claim);
        let (archiver, mut cx) = host.archiver_mut();
        archiver.note_registered(&mut cx, &[life]);
        host.state_mut().is_time_known = true;
        let mut node = Node {
            host,
            ticks: 0,
            fails: Box::new(|_| false),
            has_workers: false,
            requests: Vec::new(),
            reads_at_once: (0, 0),
            entry_bytes_max: 0,
            reserved_bytes_max: 0,
            passed: Arc::default(),
            count_ticks: 0,
            counts: Vec::new(),
            counted: Vec::new(),
            bucket: bucket_of(first, life),
            asked: Vec::new(),
        };
        node.settle(vec![Event::Tick]);
        node
    }

    pub(super) fn status(&self, shard: u64) -> &ReplicaStatus {
        self.host.archiver().1.shards.status(ShardId(shard)).expect("it was created")
    }

    pub(super) fn problem(&self) -> Option<&str> {
        let (archiver, view) = self.host.archiver();
        archiver.freezing_problem(&view)
    }

    pub(super) fn tablet(&self, shard: u64) -> Arc<dyn Tablet> {
        self.status(shard).tablet().expect("it was created")
    }

    /// Evaluates something in the past, and writes its effects into the tablet.
    fn write(&self, shard: u64, millis: u64, evaluate: impl FnOnce(&mut View<'_>)) {
        let (reader, mut overlay) = (TabletReader(self.tablet(shard)), Overlay::default());
        let mut view = View::new(&reader, &mut overlay, Hlc::from_millis(millis));
        evaluate(&mut view);
        let (mut changes, mut counts) = (Vec::new(), AllCounts::NONE);
        view.finish().effects.into_iter().for_each(|effect| apply_effect(effect, &mut changes, &mut counts));
        self.tablet(shard).write(changes).expect("memory takes it");
    }

    /// Writes old strings of one length.
    pub(super) fn fill(&self, shard: u64, keys: u64, value_bytes: usize) {
        self.fill_below("key", shard, keys, value_bytes);
    }

    /// Likewise with another prefix of the keys.
    pub(super) fn fill_below(&self, prefix: &str, shard: u64, keys: u64, value_bytes: usize) {
        for key in 0..keys {
            let words = vec![Bytes::from("SET"), Bytes::from(format!("{prefix}:{key}")), Bytes::from(vec![key as u8; value_bytes])];
            let call = command::parse(words).expect("it is well-formed");
            self.write(shard, 1 + key, |view| drop(call.evaluate(view)));
        }
    }

    /// Everything that a shard has: its hot values as `old`, and its cold ones as `sparse`.
    pub(super) fn contents(&self, shard: u64) -> Found {
        let search = Search { sparse: Arc::new((0..10_000).collect()), ..Search::default() };
        tiering::find(&TabletReader(self.tablet(shard)), &search).expect("memory can be read")
    }

    /// Moves all values of a shard into segments of the parent. `segment_of` maps the place of a key in the shard to its segment. Each value is
    /// followed by `garbage_bytes` that no key needs.
    pub(super) fn freeze_in_parent(&self, shard: u64, garbage_bytes: usize, segment_of: impl Fn(usize) -> u32) {
        let old = self.contents(shard).old;
        for number in 0..=(0..old.len()).map(&segment_of).max().unwrap_or(0) {
            let (mut writer, mut values) = (SegmentWriter::default(), Vec::new());
            for (_, old) in old.iter().enumerate().filter(|(place, _)| segment_of(*place) == number) {
                let FramePlace { offset, bytes, crc32 } = writer.add(&old.frame);
                writer.add(&vec![0; garbage_bytes]);
                let stub = Stub { segment: number, offset, bytes, crc32 };
                values.push(Uploaded { meta_key: old.meta_key.clone(), record: old.record.clone(), stub });
            }
            let (object, origin) = (writer.finish(), "bucket/parent".to_owned());
            let (bytes, attached, detached) = (object.len() as u32, Hlc::ZERO, Hlc::ZERO);
            let segment = Segment { incarnation: 1, shard, object: 1, bytes, attached, detached, origin };
            let name = Name::Segment(IncarnationId(1), ShardId(shard), number.into(), ObjectId(1));
            self.bucket.tamper(&Layout::new("parent").expect("it is a path").key(name), |_| Some(object));
            self.write(shard, 1_000_000, |view| assert_eq!(tiering::freeze(view, number, &segment, &values), Ok(values.len())));
        }
    }

    /// How many values of a shard can be read, undamaged, from segments below the cluster's own path.
    pub(super) fn values_in_own_segments(&self, shard: u64) -> usize {
        let Found { sparse, segments, .. } = self.contents(shard);
        let is_readable = |value: &&Uploaded| {
            let wanted = Wanted {
                subject: Subject::Payload(value.meta_key.clone()),
                stub: value.stub,
                segment: segments[&value.stub.segment].clone(),
            };
            let request = request_of(wanted.stub, &wanted.segment, &place(), &layout()).expect("the segment has a name").request;
            let Ok(Response::Bytes { bytes, .. }) = self.bucket.answer(0, request).result else { return false };
            wanted.segment.origin.is_empty() && wanted.segment.detached == Hlc::ZERO && wanted.open(bytes).is_some()
        };
        sparse.iter().filter(is_readable).count()
    }

    /// What the last census of a shard reported.
    pub(super) fn frozen(&self, shard: u64) -> Option<Frozen> {
        self.host.archiver().0.report_frozen(self.status(shard))
    }

    /// The shard of each segment that was stored, in order.
    pub(super) fn uploads(&self) -> Vec<u64> {
        let stored = self.requests.iter().filter(|(request, succeeded)| *succeeded && matches!(request, Request::Put { .. }));
        let shard_of = |(request, _): &(Request, bool)| match layout().parse(request.key()) {
            Ok(Name::Segment(_, shard, ..)) => shard.0,
            other => panic!("{other:?} is no segment"),
        };
        stored.map(shard_of).collect()
    }

    pub(super) fn keys_passed(&self) -> usize {
        self.passed.load(Ordering::Relaxed)
    }

    /// Forgets all jobs and their results, as a new leader does.
    pub(super) fn change_leaders(&mut self) {
        self.host.archiver_mut().0.freezing.shards.clear();
    }

    pub(super) fn pass_ticks(&mut self, ticks: u64) {
        (0..ticks).for_each(|_| self.tick());
    }

    /// Ticks until something holds, for ten simulated minutes at most.
    pub(super) fn run_until(&mut self, what: &str, holds: impl Fn(&Node) -> bool) {
        let last = self.ticks + 600_000 / TICK_MILLIS;
        while !holds(self) {
            assert!(self.ticks < last, "in ten minutes it did not happen that {what}");
            self.tick();
        }
    }

    fn tick(&mut self) {
        self.ticks += 1;
        // Nobody answers the volume check, so the shards are declared to match it.
        let (archiver, cx) = self.host.archiver_mut();
        archiver.compared.extend(cx.shards.statuses().map(|replica| (replica.shard, 1)));
        let asked = std::mem::take(&mut self.asked);
        let lengths: Vec<u64> = asked.iter().filter_map(|call| ranged_bytes(&call.request)).collect();
        self.reads_at_once = (self.reads_at_once.0.max(lengths.len()), self.reads_at_once.1.max(lengths.iter().sum()));
        let mut events = vec![Event::Tick];
        events.extend(self.counted.extract_if(.., |(tick, _)| *tick <= self.ticks).map(|(_, event)| event));
        for Call { id, request, .. } in asked {
            let answered = match (self.fails)(&request) {
                true => Err(ObjectError::new(ErrorClass::Unreachable, "the store is away")),
                false => self.bucket.answer(0, request.clone()).result,
            };
            self.requests.push((request, answered.is_ok()));
            events.push(Event::Answered { id, answered });
        }
        self.settle(events);
    }

    fn machine_of(&self, id: CallId) -> Option<Requester> {
        self.host.archiver().0.calls.machine_of(id)
    }

    /// Runs turns until nothing follows. Disks and threads take no time, except for counts.
    pub(super) fn settle(&mut self, mut events: Vec<Event<()>>) {
        let monotonic_ms = self.ticks * TICK_MILLIS;
        while !events.is_empty() {
            for effect in self.host.turn(Moment { monotonic_ms, wall_ms: START_MILLIS + monotonic_ms }, std::mem::take(&mut events)) {
                match effect {
                    Effect::WriteLog { batch, id } => {
                        let sizes = batch.replicas.iter().flat_map(|replica| &replica.entries).map(|entry| entry.data.len());
                        self.entry_bytes_max = sizes.fold(self.entry_bytes_max, usize::max);
                        self.host.env().log.writable().write(batch).expect("memory takes it");
                        events.push(Event::LogWritten(id));
                    }
                    Effect::Flush { shard, generation, applied, .. } if self.has_workers => {
                        events.push(Event::Flushed { shard, generation, applied: Ok(applied) });
                    }
                    Effect::Prefetch(job) if self.has_workers => events.push(Event::Prefetched(Box::new(job.perform(|| monotonic_ms)))),
                    Effect::Make(making) => events.push(Event::Made(Box::new(making.perform(&MemoryTabletStore::default())))),
                    Effect::Files(FilesWork::Pack { attempt, moment, search }) => {
                        let (sender, receiver) = sync_channel(1);
                        let moment: Box<dyn TabletMoment> = Box::new(CountingMoment(moment, self.passed.clone()));
                        pack(attempt, (moment, search), move |done| drop(sender.send(done)));
                        events.push(Event::Files(Box::new(receiver.recv().expect("memory is read at once"))));
                    }
                    Effect::Files(FilesWork::Census { attempt, moment, job }) => {
                        let (sender, receiver) = sync_channel(1);
                        take_census(attempt, moment, job, move |done| drop(sender.send(done)));
                        let event = Event::Files(Box::new(receiver.recv().expect("memory is read at once")));
                        self.counts.push(self.ticks);
                        if self.count_ticks == 0 { events.push(event) } else { self.counted.push((self.ticks + self.count_ticks, event)) }
                    }
                    Effect::Files(FilesWork::CountForeign { shard, slots, index, moment }) if self.has_workers => {
                        let (sender, receiver) = sync_channel(1);
                        count_foreign(shard, slots, index, moment, move |done| drop(sender.send(done)));
                        events.push(Event::Files(Box::new(receiver.recv().expect("memory is read at once"))));
                    }
                    Effect::Call(call) if call.request.key().contains("/seg/") => self.asked.push(call),
                    Effect::Call(Call { id, request, .. }) if self.machine_of(id) == Some(Requester::Archive) => {
                        events.push(Event::Answered { id, answered: self.bucket.answer(0, request).result });
                    }
                    _ => {}
                }
            }
            self.reserved_bytes_max = self.reserved_bytes_max.max(self.host.archiver().0.reserved.bytes() as u64);
        }
    }
}

/// How many bytes a ranged read asks for.
pub(super) fn ranged_bytes(request: &Request) -> Option<u64> {
    if let Request::Get { range: Range::From { length, .. }, .. } = request { Some(*length) } else { None }
}

/// Counts the keys of clients that scans pass.
struct CountingMoment(Box<dyn TabletMoment>, Arc<AtomicUsize>);

struct CountingRead<'a>(&'a dyn TabletRead, Arc<AtomicUsize>);

impl TabletMoment for CountingMoment {
    fn read(&self, reader: MomentReader) {
        let (moment, passed) = (&self.0, self.1.clone());
        moment.read(Box::new(move |read| reader(&CountingRead(read, passed))));
    }
}

impl TabletRead for CountingRead<'_> {
    fn get(&self, family: TabletFamily, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.0.get(family, key)
    }

    fn scan(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        self.0.scan(family, from, to, &mut |key, value| {
            let flow = visit(key, value);
            self.1.fetch_add((family == TabletFamily::Meta && key[0] == 0 && flow.is_continue()).into(), Ordering::Relaxed);
            flow
        })
    }

    fn scan_back(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        self.0.scan_back(family, from, to, visit)
    }
}
