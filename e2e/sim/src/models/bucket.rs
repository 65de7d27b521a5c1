//! The bucket: an object store that fails, and the plans that a restore would make from it.

use crate::schedule::options::{ArchiveBound, Options};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use strata_archive::{
    Cut, Place, TaskEvent,
    format::{
        documents::{ClusterDocument, Document, MemberDocument, Origin, ShardDocument, TableDocument},
        layout::{Layout, Name},
    },
    limits::PART_BYTES,
    restore::{self, Plan, PlanError, Planner, Target},
    store::{Answer, ErrorClass, FaultyObjects, MemoryObjects, PerMille, Request, SimulatedObjects},
    write::log::WhenFull,
};
use strata_base::{Epoch, IncarnationId, ShardId, SlotRange, StoreId, TableId};
use strata_node::host::TierSettings;
use strata_node_api::{ArchiveClaim, ArchivePlace, RestoreOrder, RestoreShard, ShardOrigin};

/// The object store, and the faults that are set on it.
pub(crate) struct Bucket {
    pub(crate) store: Arc<FaultyObjects<MemoryObjects>>,
    /// The first cluster document of the current incarnation.
    pub(crate) first: ClusterDocument,
    /// A node whose endpoint leads to another store, and that store.
    pub(crate) stray: Option<(usize, MemoryObjects)>,
    /// The OWNER of the incarnation that was lost last.
    last_owner: Option<Bytes>,
    /// Whether it does not answer at all.
    pub(crate) is_down: bool,
    /// Whether it forgets the next upload in several parts, once it has one of them.
    pub(crate) forgets_upload: bool,
    /// Whether this cluster's uploads of log objects stay in flight.
    pub(crate) delays_log: bool,
    /// The keys of writes that have timed out, and so may still take effect.
    pub(crate) timed_out: BTreeSet<String>,
    /// Uploads of segments that succeeded, and those that failed.
    pub(crate) segment_uploads: (u64, u64),
}

/// A log begins behind this entry.
pub(crate) const START: Cut = Cut { fork_epoch: 0, index: 5, term: 5, hlc: strata_base::Hlc::ZERO };

pub(crate) fn place() -> Place {
    Place { store: "simulated".to_owned(), bucket: "bucket".to_owned() }
}

pub(crate) fn layout() -> Layout {
    Layout::new("simulated/cluster").expect("a path")
}

/// What a node is told of the bucket.
pub(crate) fn settings(options: &Options) -> TierSettings {
    let ArchiveBound { bytes, drops } = options.archive_bound.unwrap_or(ArchiveBound { bytes: 1 << 30, drops: false });
    TierSettings {
        place: place(),
        layout: layout(),
        flush_interval_ms: 300,
        local_log_bound_bytes: bytes,
        when_full: if drops { WhenFull::DropAndRecordGap } else { WhenFull::RefuseWrites },
        checkpoint_interval_ms: Some(4_000),
        checkpoint_log_objects: 20,
        restart_search_ms: None,
        source_store: None,
        replay_threads: 1,
        part_bytes: options.part_bytes.unwrap_or(PART_BYTES),
        cold_after_ms: options.cold_after_millis,
        slabs: options.slabs.map(|slabs| slabs.layout()),
        read_only: false,
    }
}

/// The document of an incarnation that begins now.
pub(crate) fn document(
    cluster: &str,
    incarnation: IncarnationId,
    shards: &[(ShardId, SlotRange, Vec<MemberDocument>)],
    plan: Option<&Plan>,
) -> ClusterDocument {
    let origin = |slots: SlotRange| plan?.shards.iter().find(|of| of.slots == slots).map(|of| Origin { shard: of.shard, cut: of.cut });
    let shard = |(shard, slots, members): &(ShardId, SlotRange, Vec<MemberDocument>)| ShardDocument {
        shard: *shard,
        table: TableId(0),
        slots: *slots,
        epoch: Epoch(1),
        members: members.clone(),
        forks: Vec::new(),
        origin: origin(*slots),
        start: START,
        split_from: None,
    };
    ClusterDocument {
        cluster: cluster.to_owned(),
        incarnation,
        number: 0,
        parent: plan.map(|plan| plan.parent.clone().named_in(&place())),
        shards: shards.iter().map(shard).collect(),
        lives: Vec::new(),
        tables: vec![TableDocument::default()],
        settings: BTreeMap::new(),
        retention: None,
    }
}

impl Bucket {
    pub(crate) fn new(faults: PerMille, seed: u64, first: ClusterDocument) -> Bucket {
        let store = Arc::new(FaultyObjects::new(MemoryObjects::default(), faults, seed));
        Bucket {
            store,
            first,
            stray: None,

            last_owner: None,
            is_down: false,
            forgets_upload: false,
            delays_log: false,
            timed_out: BTreeSet::new(),

            segment_uploads: (0, 0),
        }
    }

    /// The same store, for another cluster.
    pub(crate) fn share(&self) -> Bucket {
        Bucket { store: self.store.clone(), ..Bucket::new(PerMille::default(), 0, self.first.clone()) }
    }

    /// What the operator orders every node.
    pub(crate) fn claim(&self) -> ArchiveClaim {
        ArchiveClaim {
            namespace_uid: "namespace".to_owned(),
            kv_cluster_uid: "cluster".to_owned(),
            may_continue: self.first.parent.is_some(),
            gone: Some("cluster".to_owned()),
            retire: Vec::new(),
            document: String::from_utf8(self.first.encode().to_vec()).expect("JSON is text"),
        }
    }

    /// What nodes are ordered to fetch; nothing for an incarnation that began empty.
    pub(crate) fn restore_order(&self, attach_first: bool) -> Option<RestoreOrder> {
        let parent = self.first.parent.clone()?.read_in(&place());
        let shard = |document: &ShardDocument| {
            let stores: Vec<StoreId> = document.members.iter().map(|member| member.store).collect();
            Some(RestoreShard { shard: document.shard, stores, origin: origin_of(&document.origin?) })
        };
        let source =
            ArchivePlace { store: parent.place.store.clone(), bucket: parent.place.bucket.clone(), path: parent.path.path().to_owned() };
        let shards = self.first.shards.iter().filter_map(shard).collect();
        Some(RestoreOrder { source, incarnation: parent.incarnation, accept_damage: false, attach_first, shards, outline: None })
    }

    /// What a shard continues.
    pub(crate) fn origin(&self, shard: ShardId) -> Option<ShardOrigin> {
        self.first.shard(shard)?.origin.as_ref().map(origin_of)
    }

    /// The store fails for a while, or no longer.
    pub(crate) fn set_outage(&mut self, is_down: bool) {
        self.is_down = is_down;
        self.store.set_outage(is_down.then_some(ErrorClass::Unreachable));
    }

    /// From now on the store does what it is asked, late effects of the past aside.
    pub(crate) fn mend(&mut self) {
        self.set_outage(false);
        self.forgets_upload = false;
        self.store.set_faults(PerMille::default());
    }

    /// Whether a request has yet to reach the store.
    pub(crate) fn delays(&self, request: &Request) -> bool {
        self.delays_log && request.is_write() && matches!(layout().parse(request.key()), Ok(Name::Log(..)))
    }

    /// Answers a request, and forgets the upload that it belongs to where that was to happen. Whether it did.
    pub(crate) fn answer(&mut self, now_ms: u64, request: &Request) -> (Answer, bool) {
        let answer = self.store.answer(now_ms, request.clone());
        if request.is_write() && answer.result.as_ref().is_err_and(|error| error.class == ErrorClass::Timeout) {
            self.timed_out.insert(request.key().to_owned());
        }
        if matches!(request, Request::Put { key, .. } if matches!(layout().parse(key), Ok(Name::Segment(..)))) {
            *if answer.result.is_ok() { &mut self.segment_uploads.0 } else { &mut self.segment_uploads.1 } += 1;
        }
        let forgotten = match (request, &answer.result) {
            (Request::PutPart { key, upload, .. }, Ok(_)) if self.forgets_upload => {
                Some(Request::AbortUpload { key: key.clone(), upload: upload.clone() })
            }
            _ => None,
        };
        let has_forgotten = forgotten.is_some_and(|abort| self.store.inner().answer(now_ms, abort).result.is_ok());
        self.forgets_upload &= !has_forgotten;
        (answer, has_forgotten)
    }

    /// Remembers the claim of the incarnation that is being lost.
    pub(crate) fn remember_owner(&mut self) {
        self.last_owner = self.store.inner().peek(&layout().key(Name::Owner));
    }

    /// A late request of the lost incarnation takes effect: its claim of the path.
    pub(crate) fn replay_old_owner(&mut self, now_ms: u64) {
        if let Some(owner) = self.last_owner.take() {
            let _unheard = self.store.inner().answer(now_ms, Request::put(layout().key(Name::Owner), owner));
        }
    }

    /// What can be restored, by a store that does what it is asked, but for listings that lag.
    pub(crate) fn plan(&mut self, now_ms: u64, target: Target) -> Result<Plan, PlanError> {
        self.set_outage(false);
        self.store.set_faults(PerMille { lagging: 300, ..PerMille::default() });
        plan_from(&*self.store, now_ms, target)
    }

    /// What could be restored if nothing had been removed since it was not needed any more.
    pub(crate) fn plan_from_all(&self, now_ms: u64, target: Target) -> Result<Plan, PlanError> {
        let whole = self.store.inner().undeleted();
        for key in whole.keys().iter().filter(|key| matches!(layout().parse(key), Ok(Name::Cluster(..)))) {
            whole.tamper(key, without_retention);
        }
        plan_from(&whole, now_ms, target)
    }
}

/// A cluster document that keeps everything. A tombstone stays, and makes the planner list all lives.
pub(crate) fn without_retention(bytes: Option<Bytes>) -> Option<Bytes> {
    if bytes.as_deref() == Some(ClusterDocument::TOMBSTONE) {
        return bytes;
    }
    Some(ClusterDocument { retention: None, ..ClusterDocument::decode(&bytes?).ok()? }.encode())
}

pub(crate) fn plan_from(store: &impl SimulatedObjects, now_ms: u64, target: Target) -> Result<Plan, PlanError> {
    finished_planner(store, now_ms, target).finished().expect("it ran to its end").clone()
}

/// The plan of a KVRestore that names an incarnation.
pub(crate) fn plan_named(store: &impl SimulatedObjects, now_ms: u64, incarnation: IncarnationId) -> Result<Plan, PlanError> {
    run_planner(store, now_ms, Target::Latest, Some(incarnation)).finished().expect("it ran to its end").clone()
}

pub(crate) fn finished_planner(store: &impl SimulatedObjects, now_ms: u64, target: Target) -> Planner {
    run_planner(store, now_ms, target, None)
}

fn run_planner(store: &impl SimulatedObjects, now_ms: u64, target: Target, incarnation: Option<IncarnationId>) -> Planner {
    let options = restore::Options { incarnation, compares_entries: true, ..restore::Options::default() };
    let mut planner = Planner::new(place(), layout(), target, options);
    let mut calls = planner.step(now_ms, TaskEvent::Tick);
    while planner.finished().is_none() {
        let Some(call) = calls.pop() else {
            calls = planner.step(now_ms + 1, TaskEvent::Tick);
            assert!(!calls.is_empty() || planner.finished().is_some(), "a planner without a call is finished");
            continue;
        };
        let answered = store.answer(now_ms, call.request).result;
        calls.extend(planner.step(now_ms, TaskEvent::Answered { id: call.id, answered }));
    }
    planner
}

fn origin_of(origin: &Origin) -> ShardOrigin {
    let Cut { fork_epoch, index, term, hlc } = origin.cut;
    ShardOrigin { shard: origin.shard, fork_epoch, index, term, hlc }
}

/// The last cluster document of an incarnation.
pub(crate) fn newest_document(store: &MemoryObjects, incarnation: IncarnationId) -> Option<ClusterDocument> {
    let read = |number| store.peek(&layout().key(Name::Cluster(incarnation, number)));
    ClusterDocument::decode(&(0..).map_while(read).last()?).ok()
}
