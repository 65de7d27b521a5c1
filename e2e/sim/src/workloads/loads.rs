//! A table that operators replace again and again while things break, and a client of its own.
//!
//! Every key of load `n` is a counter that begins at `n * STEP`, so each reply says which load it came from. What is checked: no reply comes from a load
//! older than one that was seen before its command was sent, on any node and in any later incarnation; and none comes from a damaged load.
//!
//! The feature level travels in the same catalog, and is raised at the start or with the second load. No node may use it before its volume and the bucket record it.

use crate::{
    models::{
        bucket::{document, layout},
        cluster::Cluster,
        dump::dump,
        kubernetes::{LoadRequests, TABLE, time},
    },
    runtime::{
        Context,
        action::{Action, Token},
    },
    time::{EPOCH_MILLIS, MILLI, SECOND},
    violation::Check,
};
use bytes::Bytes;
use fastrand::Rng;
use serde_json::json;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use strata_archive::{
    Cut,
    format::{
        documents::{CheckpointDocument, ClusterDocument, Document, FileDocument, OwnedIncarnation, Owner},
        layout::{Layout, Name, ObjectId},
    },
    store::{MemoryObjects, Request, SimulatedObjects},
};
use strata_base::{FeatureLevel, Hlc, IncarnationId, ShardId, SlotRange};
use strata_engine::{
    identity::{Identity, Membership},
    tablet::{MemoryTablet, Tablet, TabletChange, TabletFamily},
};
use strata_kv::{Overlay, Reply, View, command};
use strata_node::{
    bridge::{TabletReader, apply_effect},
    descriptor::{APPLIED_KEY, Applied},
    host::{Command, Event, Leased, Outcome, ReplyRoom},
};
use strata_node_api::{Order, OrderKind, TableState};

/// More than a run can count.
const STEP: u64 = 1_000_000;
const KEYS: usize = 8;

/// Tokens of this client are those with this bit.
pub(crate) const TOKENS: Token = 1 << 62;

/// The loads of a run, and what was seen of them.
pub(crate) struct Loads {
    rng: Rng,
    pub(crate) requests: LoadRequests,
    damaged: BTreeSet<u64>,
    /// When the next one is built even if this one is not finished, in microseconds.
    next_at: u64,
    /// The newest load that a reply came from.
    newest: u64,
    /// The newest load when each open command was sent.
    open: BTreeMap<Token, u64>,
    last_token: Token,
    /// The highest feature level that a node has used.
    level: FeatureLevel,
}

impl Loads {
    pub(crate) fn new(seed: u64) -> Loads {
        let (rng, damaged, open) = (Rng::with_seed(seed), BTreeSet::new(), BTreeMap::new());
        Loads {
            rng,
            requests: LoadRequests::default(),
            damaged,
            next_at: 0,
            newest: 0,

            open,
            last_token: TOKENS,
            level: FeatureLevel::FIRST,
        }
    }

    /// Builds the next load when it is due, and sends commands.
    pub(crate) fn step(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        let now = cx.now();
        if cluster.archive.is_whole && now < cx.options.trouble_micros && (self.newest == self.requests.count || now >= self.next_at) {
            self.build_load(cx, cluster);
        }
        // Old volumes rightly show old tables.
        if !cluster.are_volumes_old {
            (0..if is_switching(cluster) { 2 * KEYS } else { 1 }).for_each(|_| _ = self.ask_table(cx, cluster));
        }
        if !cluster.are_volumes_old && cluster.archive.is_whole {
            self.trim_tables(cx, cluster);
            self.check_level(cx, cluster);
        }
        let is_switch_near = self.newest < self.requests.count && !self.damaged.contains(&self.requests.count);
        let pause = self.rng.u64(MILLI..if is_switch_near { 20 * MILLI } else { 200 * MILLI });
        cx.queue.after(pause, Action::Table);
    }

    /// No node uses a feature level before its volume and the bucket record it.
    pub(crate) fn check_level(&mut self, cx: &mut Context, cluster: &Cluster) -> Option<()> {
        let node = cluster.nodes.iter().find(|node| node.host.is_some() && node.routes.catalog().feature_level > self.level)?;
        let (level, on_volume) = (node.routes.catalog().feature_level, node.disk.identity.format);
        let documents = cluster_documents(cluster.bucket.as_ref()?.store.inner());
        let archived = documents.filter_map(|text| Some(ClusterDocument::decode(&text).ok()?.feature_level())).max().unwrap_or_default();
        self.level = level;
        cx.tell(format!("feature level {level} is in effect"));
        if archived < level || on_volume < level.0 {
            cx.fail(Check::Bucket.says(format!("a node uses level {level}; its volume says {on_volume}, and the bucket {archived}")));
        }
        Some(())
    }

    fn build_load(&mut self, cx: &mut Context, cluster: &Cluster) {
        let (Some(bucket), now) = (&cluster.bucket, cx.now()) else { return };
        self.requests.count += 1;
        self.next_at = now + self.rng.u64(3 * SECOND..30 * SECOND);
        let (number, store) = (self.requests.count, bucket.store.inner());
        let path = format!("loads/{number}");
        let keys = write_load(store, &path, number, self.rng.u16(1..=3));
        if let Some(key) = self.rng.choice(keys).filter(|_| self.rng.u8(..5) == 0) {
            let is_cut = self.rng.bool();
            store.tamper(&key, |bytes| bytes.filter(|_| is_cut).map(|bytes| bytes.slice(1..)));
            self.damaged.insert(number);
        }
        let request = json!({
            "metadata": { "name": path, "uid": path, "creationTimestamp": time(now).to_string() },
            "spec": { "clusterRef": { "name": "simulated" }, "table": TABLE, "path": path },
        });
        self.requests.newest = Some(serde_json::from_value(request).expect("it is a KVLoad"));
        cx.tell(format!("load {number} is built{}", if self.damaged.contains(&number) { ", and damaged" } else { "" }));
    }

    /// Now and then old tables are to leave the bucket. Operators would keep them for a day at least.
    fn trim_tables(&mut self, cx: &mut Context, cluster: &mut Cluster) -> Option<()> {
        let retention_ms = cx.options.retention_millis.filter(|_| cx.era == 0 && self.rng.u8(..64) == 0)?;
        let (_, node, _) = cluster.nth_leader(0)?;
        let Identity { store, epoch, membership, .. } = cluster.nodes[node].disk.identity.clone();
        let Membership { cluster: name, incarnation } = membership?;
        let before_millis = EPOCH_MILLIS + (cx.now() / MILLI).saturating_sub(retention_ms);
        cluster.archive.floor_ms = cluster.archive.floor_ms.max(before_millis);
        let order = OrderKind::TrimArchive { before_millis, keep: BTreeMap::new(), retention_millis: 0, earlier_except: None };
        cluster.nodes[node]
            .arrive(cx, Event::Order { order: Box::new(Order { epoch, cluster: name, incarnation, store, order }), ticket: u64::MAX });
        Some(())
    }

    /// Does what a connection to some node would.
    fn ask_table(&mut self, cx: &mut Context, cluster: &Cluster) -> Option<()> {
        let rng = &mut self.rng;
        let (is_read, entry) = (rng.u8(..4) > 0, &cluster.nodes[rng.usize(..cluster.nodes.len())]);
        let call = call(&[if is_read { "get" } else { "incr" }, &key(rng.usize(..KEYS))]);
        let route = entry.host.as_ref().and(entry.routes.table(TABLE.as_bytes()))?.by_slot(call.slot().ok()??)?;
        let node = cluster.nodes.iter().position(|node| node.host.is_some() && Some(node.store()) == route.leader)?;
        let (shard, slots, token) = (route.shard, Some(route.slots), self.last_token + 1);
        self.last_token = token;
        self.open.insert(token, self.newest);
        if let Some(Leased::Reply(reply)) =
            cluster.nodes[node].routes.lease(shard).map(|lease| lease.read(&call, slots, || cluster.nodes[node].reader_ms(cx)))
        {
            self.hear(cx, cluster, token, &Outcome::Reply(reply));
            return None;
        }
        let command = Command {
            shard,
            slots,
            call: call.into(),
            is_beside_queue: is_read,
            grant: None,
            room: ReplyRoom::default(),
            token,
            tag: None,
        };
        cluster.nodes[node].arrive_after(cx, MILLI, Event::Commands(vec![command]));
        Some(())
    }

    /// Judges the outcome of a command, if it is one of this client's.
    pub(super) fn hear(&mut self, cx: &mut Context, cluster: &Cluster, token: Token, outcome: &Outcome) {
        let (Some(before), Outcome::Reply(reply)) = (self.open.remove(&token), outcome) else { return };
        let load = match reply {
            Reply::Error(_) => return,
            Reply::Integer(count) => count.cast_unsigned() / STEP,
            Reply::Bulk(count) => String::from_utf8_lossy(count).parse::<u64>().unwrap_or_default() / STEP,
            _ => 0,
        };
        if load < before || self.damaged.contains(&load) {
            let damaged = &self.damaged;
            cx.fail(Check::Account.says(format!("table {TABLE} answers {reply:?} after load {before} was seen; damaged are {damaged:?}")));
        } else if load > self.newest {
            self.newest = load;
            cx.counts.loads += 1;
            cx.tell(format!("clients see load {load}"));
            if !cluster.bucket.as_ref().is_some_and(|bucket| archive_names(bucket.store.inner(), load)) {
                cx.fail(Check::Bucket.says(format!("clients see load {load}, and no cluster document says that it serves")));
            }
        }
    }
}

/// Whether some nodes close a table that others still serve. This is over within milliseconds, and a single command would seldom meet both.
fn is_switching(cluster: &Cluster) -> bool {
    let catalogs = || cluster.nodes.iter().filter(|node| node.host.is_some()).map(|node| node.routes.catalog());
    let ids = |state| catalogs().flat_map(move |catalog| catalog.in_state(state).map(|table| table.id));
    ids(TableState::Closing).any(|closing| ids(TableState::Serving).any(|serving| serving == closing))
}

fn cluster_documents(store: &MemoryObjects) -> impl Iterator<Item = Bytes> {
    let documents = store.keys().into_iter().filter(|key| matches!(layout().parse(key), Ok(Name::Cluster(..))));
    documents.filter_map(|key| store.peek(&key))
}

fn archive_names(store: &MemoryObjects, load: u64) -> bool {
    cluster_documents(store).any(|text| String::from_utf8_lossy(&text).contains(&format!("\"loads/{load}\"")))
}

fn key(nth: usize) -> String {
    format!("feature:{nth}")
}

fn call(words: &[&str]) -> command::Call {
    command::parse(words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()).expect("it is well-formed")
}

/// Writes what `strata-load` would, in the file format of the simulation; the keys of its objects.
fn write_load(store: &MemoryObjects, path: &str, number: u64, shards: u16) -> Vec<String> {
    let (layout, incarnation) = (Layout::new(path).expect("it is a path"), IncarnationId(number));
    let shards: Vec<_> =
        (0..).zip(SlotRange::split_evenly(shards)).map(|(nth, slots)| (ShardId::derive(number, 0, nth), slots, vec![])).collect();
    let incarnations = vec![OwnedIncarnation { id: incarnation, parent: None, retired: false }];
    let owner =
        Owner { cluster: path.into(), namespace_uid: String::new(), kv_cluster_uid: Owner::BUILDER.into(), incarnation, incarnations };
    let mut objects =
        vec![(Name::Owner, owner.encode()), (Name::Cluster(incarnation, 0), document(path, incarnation, &shards, None).encode())];
    for (shard, slots, _) in shards {
        let (bytes, Applied { index, term, hlc, .. }) = dump(&*loaded(number, slots)).expect("memory can be read");
        let (size, crc32) = (bytes.len() as u64, crc32fast::hash(&bytes));
        let file = FileDocument { name: "load.sst".to_owned(), object: ObjectId(shard.0.into()), size, crc32 };
        objects.push((Name::File(incarnation, file.object, file.kind()), bytes));
        let at = Cut { fork_epoch: 0, index, term, hlc };
        let checkpoint = CheckpointDocument { incarnation, shard, number: 0, at, source: path.into(), files: vec![file], manifest: None };
        objects.push((Name::Checkpoint(incarnation, shard, 0), checkpoint.encode()));
    }
    let put = |(name, bytes)| {
        store.answer(0, Request::put(layout.key(name), bytes)).result.expect("memory takes it");
        layout.key(name)
    };
    objects.into_iter().map(put).collect()
}

/// The tablet of one shard of a load.
fn loaded(number: u64, slots: SlotRange) -> Arc<dyn Tablet> {
    let tablet: Arc<dyn Tablet> = Arc::new(MemoryTablet::default());
    let mut applied = Applied { index: 6, term: 5, hlc: Hlc::from_millis(EPOCH_MILLIS), ..Applied::default() };
    let (reader, mut overlay, mut changes) = (TabletReader(tablet.clone()), Overlay::default(), Vec::new());
    let calls = (0..KEYS).map(|nth| call(&["set", &key(nth), &(number * STEP).to_string()]));
    for call in calls.filter(|call| call.slot().is_ok_and(|slot| slot.is_some_and(|slot| slots.contains(slot)))) {
        let mut view = View::new(&reader, &mut overlay, applied.hlc);
        call.evaluate(&mut view);
        view.finish().effects.into_iter().for_each(|effect| apply_effect(effect, &mut changes, &mut applied.counts));
    }
    changes.push(TabletChange::Put(TabletFamily::System, Bytes::from_static(APPLIED_KEY), applied.encode()));
    tablet.write(changes).expect("memory takes it");
    tablet
}
