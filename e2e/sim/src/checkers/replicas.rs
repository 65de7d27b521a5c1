//! What a replica holds is a function of the entry that it has applied.

use super::archive;
use crate::{
    models::cluster::Cluster,
    runtime::Context,
    time::{EPOCH_MILLIS, MILLI},
    violation::{Check, Violation},
};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher},
    ops::ControlFlow,
};
use strata_archive::Cut;
use strata_base::{Hlc, ShardId, SlotRange, TableId};
use strata_engine::tablet::{MemoryTablet, Tablet, TabletFamily};
use strata_kv::{
    AllCounts, Family,
    format::{
        record::{self, Due, Record},
        slab::{self, Summary},
    },
    testing::check_structure,
};
use strata_node::descriptor::{APPLIED_KEY, Applied};
use strata_node_api::{ComparisonReport, ComparisonState, ShardReport, ShardRole};

/// How far the cluster's time may be ahead of the true one, in milliseconds: what a clock may be off, and the counter of a burst of writes.
const AHEAD_MILLIS_MAX: u64 = 550;

/// The database that clients select for FLUSHDB.
const FLUSHED_DATABASE: u8 = 1;

/// What a replica held when it had applied an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Content {
    hash: u64,
    records: usize,
    keys: u64,
    expires: u64,
    hlc: Hlc,
}

/// What clients could read of a tablet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Shown {
    hash: u64,
    records: usize,
}

/// What clients could read of a tablet.
pub(crate) fn shown(tablet: &dyn Tablet) -> Result<Shown, strata_engine::EngineError> {
    let mut hasher = DefaultHasher::new();
    let mut records = 0;
    for family in TabletFamily::CONTENT {
        tablet.scan(family, &[], &[0xff; 64], &mut |key, value| {
            records += 1;
            (key, value).hash(&mut hasher);
            ControlFlow::Continue(())
        })?;
    }
    Ok(Shown { hash: hasher.finish(), records })
}

/// What was ever seen of every shard at every applied entry.
#[derive(Default)]
pub(crate) struct ReplicaChecker {
    seen: BTreeMap<(ShardId, u64), (usize, Content)>,
    pub(crate) compared: u64,
    /// What replicas themselves told of entries at which they were compared.
    told: BTreeMap<(ShardId, u64), (usize, ComparisonReport)>,
    /// How often two of them told of the same entry.
    pub(crate) agreed: u64,
    /// Every leader that served, by shard and term.
    leaders: BTreeSet<(ShardId, u64)>,
    /// Replicas that stopped, by the life of their node.
    pub(crate) stopped: BTreeSet<(u64, usize, ShardId)>,
}

impl ReplicaChecker {
    /// A replica stops only for damage, which the journal tells once.
    pub(super) fn check_stop(&mut self, cx: &mut Context, cluster: &Cluster, node: usize, replica: &ShardReport) -> Result<(), Violation> {
        let (Some(reason), shard) = (&replica.stopped, replica.shard) else { return Ok(()) };
        if !cluster.nodes[node].may_stop(shard) {
            return Err(Check::Host.says(format!("node {node}: shard {shard} stopped: {reason}")));
        }
        if self.stopped.insert((cluster.nodes[node].life, node, shard)) {
            cx.tell(format!("node {node} stops its replica of shard {shard}: {reason}"));
        }
        Ok(())
    }

    /// Checks a replica's clock, counts and structure, and compares it with whoever was seen at the same entry.
    pub(super) fn check(&mut self, cx: &mut Context, cluster: &Cluster, node: usize, replica: &ShardReport) -> Result<(), Violation> {
        let shard = replica.shard;
        if replica.members.is_empty() {
            return Ok(());
        }
        if replica.role == ShardRole::Leader && self.leaders.insert((shard, replica.term)) {
            let (ordinal, term) = (cluster.shards.iter().position(|(led, _)| *led == shard), replica.term);
            cx.tell(format!("node {node} leads shard {} in term {term}", ordinal.unwrap_or_default()));
        }
        archive::check_fork(cx, cluster, replica)?;
        if let Some(told) = replica.comparison.clone() {
            self.hear(shard, node, told)?;
        }
        // A snapshot may lie beside the tablet that the replica uses.
        let mut tablets = cluster.nodes[node].disk.tablets.newest_first(shard).into_iter();
        let found = tablets.find_map(|tablet| Some((applied_of(&tablet).filter(|applied| applied.index == replica.applied)?, tablet)));
        let Some((applied, tablet)) = found else {
            return Err(Check::Replicas.says(format!("node {node} has no tablet of shard {shard} at entry {}", replica.applied)));
        };
        let content = content(&tablet, replica);
        let ahead = replica.hlc.millis().saturating_sub(EPOCH_MILLIS + cx.now() / MILLI);
        if cx.options.time_is_sound && !cluster.has_lost_time && ahead > AHEAD_MILLIS_MAX {
            return Err(Check::Clock.says(format!("shard {shard} on node {node} lives {ahead} ms ahead of the true time")));
        }
        // Behind all databases lie side records, and what the shard knows of its segments.
        let mut metas: u64 = slabs_of_records(&tablet).iter().map(|summary| summary.live_rows() as u64).sum();
        tablet.for_each_record(TabletFamily::Meta, |key, _| metas += u64::from(key[0] < strata_kv::format::record::DATABASES));
        if metas != replica.keys {
            let counted = replica.keys;
            return Err(Check::Replicas.says(format!("shard {shard} on node {node} holds {metas} keys and counts {counted}")));
        }
        let is_newest = self.seen.range((shard, replica.applied)..=(shard, u64::MAX)).next().is_none();
        if is_newest && replica.role == ShardRole::Leader && replica.table == TableId::DEFAULT {
            archive::check_split(cx, cluster, &tablet, replica)?;
        }
        match self.seen.insert((shard, replica.applied), (node, content)) {
            Some((other, before)) if before != content => {
                let index = replica.applied;
                let sentence = format!("at entry {index} of shard {shard} node {other} held {before:?}, and node {node} holds {content:?}");
                Err(Check::Replicas.says(sentence))
            }
            Some((other, _)) => {
                self.compared += u64::from(other != node);
                Ok(())
            }
            // The keys of the other half of a split lose their entries in the expiry index before they go.
            None if cx.options.splits.is_some() && has_foreign_keys(&tablet, replica.slots) => Ok(()),
            // Whoever is seen at this entry later must hold the same.
            None => structure(&tablet, replica.slots, &applied.counts)
                .map_err(|problem| Check::Structure.says(format!("shard {shard} on node {node}, entry {}: {problem}", replica.applied))),
        }
    }

    /// A replica tells what it held at the entry of a comparison; the others must tell the same.
    fn hear(&mut self, shard: ShardId, node: usize, told: ComparisonReport) -> Result<(), Violation> {
        if !matches!(told.state, ComparisonState::Done { .. }) {
            return Ok(());
        }
        match self.told.insert((shard, told.index), (node, told.clone())) {
            Some((other, before)) if before != told => {
                Err(Check::Replicas.says(format!("shard {shard}: node {other} told {before:?}, and node {node} tells {told:?}")))
            }
            before => {
                self.agreed += u64::from(before.is_some_and(|(other, _)| other != node));
                Ok(())
            }
        }
    }

    /// The entries of a shard behind an index are lost, and others will take their places.
    pub(crate) fn forget_after(&mut self, shard: ShardId, last: u64) {
        self.seen.retain(|(of, index), _| *of != shard || *index <= last);
        self.told.retain(|(of, index), _| *of != shard || *index <= last);
    }

    /// How many leaders came after the first of their shard.
    pub(crate) fn leader_changes(&self) -> u64 {
        let shards: BTreeSet<ShardId> = self.leaders.iter().map(|(shard, _)| *shard).collect();
        (self.leaders.len() - shards.len()) as u64
    }

    /// What a replica of a shard held at an entry, if one was looked at then.
    pub(crate) fn shown_at(&self, shard: ShardId, index: u64) -> Option<Shown> {
        self.seen.get(&(shard, index)).map(|(_, content)| Shown { hash: content.hash, records: content.records })
    }

    /// The time of an entry at which a replica was looked at, in milliseconds since the Unix epoch.
    pub(crate) fn draw_millis(&self, rng: &mut fastrand::Rng) -> Option<u64> {
        rng.choice(self.seen.values()).map(|(_, content)| content.hlc.millis())
    }

    /// Whether a cut loses an entry that is older than a promise, up to `index_max`. Raft's own entries repeat the HLC of the one before, and lose nothing.
    pub(crate) fn broken_promise(&self, shard: ShardId, cut: Cut, promised_ms: u64, index_max: u64) -> Option<String> {
        let lost = self.seen.range((shard, cut.index + 1)..=(shard, u64::MAX)).take_while(|((_, index), _)| *index <= index_max);
        let mut old = lost.filter(|(_, (_, content))| content.hlc > cut.hlc && content.hlc.millis() < promised_ms);
        let ((_, index), (_, content)) = old.next()?;
        let hlc = content.hlc;
        Some(format!("shard {shard} is restored to {cut:?}; entry {index} at {hlc} is lost, though {promised_ms} ms was promised"))
    }
}

/// Whether a tablet has a key outside these slots.
pub(crate) fn has_foreign_keys(tablet: &MemoryTablet, slots: SlotRange) -> bool {
    let is_foreign = |key: &[u8]| key[0] < record::DATABASES && record::place(key).is_some_and(|(slot, _)| !slots.contains(slot));
    let mut has_some = slabs_of_records(tablet).iter().any(|summary| is_foreign(&summary.last));
    tablet.for_each_record(TabletFamily::Meta, |key, _| has_some |= is_foreign(key));
    has_some
}

fn slabs_of_records(tablet: &MemoryTablet) -> Vec<Summary> {
    let mut summaries = Vec::new();
    tablet.for_each_record(TabletFamily::Data, |key, value| {
        if let Some((Family::Meta, _)) = slab::split_index_key(key) {
            summaries.extend(Summary::decode(key, value).expect("a leader writes valid summaries"));
        }
    });
    summaries
}

/// Unlike `get`, this works where the disk has rotted.
fn applied_of(tablet: &MemoryTablet) -> Option<Applied> {
    let (_, bytes) = tablet.records(TabletFamily::System).into_iter().find(|(key, _)| key == APPLIED_KEY)?;
    Applied::decode(&bytes)
}

fn structure(tablet: &MemoryTablet, slots: SlotRange, counts: &AllCounts) -> Result<(), String> {
    let mut families = TabletFamily::CONTENT.map(|family| tablet.records(family));
    let is_kept = |key: &[u8]| {
        let key = slab::split_index_key(key).map_or(key, |(_, row_key)| row_key);
        record::SideKind::of(key).is_some() || record::place(key).is_none_or(|(slot, _)| slots.contains(slot))
    };
    // What a split has left of the other half goes when it is due. A due entry names its key behind a time and a kind.
    for (family, offset) in [(TabletFamily::Data, 0), (TabletFamily::Due, 9)] {
        families[family as usize].retain(|(key, _)| is_kept(&key[offset..]));
    }
    let [meta, _, due] = &mut families;
    due.retain(|(key, _)| !may_be_left_by_flush(key, meta));
    check_structure(families.each_ref().map(|records| records.iter().map(|(key, value)| (&key[..], &value[..])).collect()), counts)
}

/// Whether a due entry is stale, in the database that clients flush. FLUSHDB leaves those while others have keys, which may go first.
fn may_be_left_by_flush(due_key: &[u8], meta: &[(Vec<u8>, Bytes)]) -> bool {
    let Some((due_ms, due @ (Due::Key(key) | Due::Fields(key)))) = record::split_due_key(due_key) else { return false };
    let is_due = |found: Record| Some(due_ms) == if matches!(due, Due::Key(_)) { found.expire_ms } else { found.body.fields_due_ms() };
    let claims = |(other, value): &(Vec<u8>, Bytes)| other == key && Record::decode(key, value).is_ok_and(is_due);
    record::database(key) == Some(FLUSHED_DATABASE) && !meta.iter().any(claims)
}

/// What a replica holds, whether it can read it or not.
fn content(tablet: &MemoryTablet, replica: &ShardReport) -> Content {
    let mut hasher = DefaultHasher::new();
    let mut records = 0;
    for family in TabletFamily::CONTENT {
        tablet.for_each_record(family, |key, value| {
            records += 1;
            (key, value).hash(&mut hasher);
        });
    }
    let hash = hasher.finish();
    Content { hash, records, keys: replica.keys, expires: replica.expires, hlc: replica.hlc }
}
