//! The committed log of every shard, recorded as it is first applied. Nothing cuts it, so readers can be held to it.

use super::contents::{Contents, PAIR, SEEDED, Shard};
use crate::{
    models::{bucket::START, cluster::Cluster, node::Node},
    runtime::{Context, action::Token},
    violation::{Check, Violation},
};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
};
use strata_archive::limits::CLOCK_ERROR_MS;
use strata_base::{Hlc, ShardId, SlotRange, StoreId, TableId};
use strata_engine::{log::LogStore, tablet::TabletFamily};
use strata_kv::{
    Effect, Family, StreamId,
    format::{
        change_stream::{Change, Role, State, changes_of},
        record::split_due_key,
    },
};
use strata_node::{
    agreement::LogEntry,
    bridge::commands_of,
    change_stream::limits::JUMP_MARGIN,
    descriptor::{APPLIED_KEY, Applied},
    host,
};
use strata_node_api::ShardReport;

/// Where a committed entry lies.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Place {
    pub(crate) shard: ShardId,
    pub(crate) index: u64,
    /// The shard's slots at that time.
    pub(crate) slots: SlotRange,
    /// None for Raft's own entries.
    pub(crate) hlc: Option<Hlc>,
}

/// The stream of one table.
#[derive(Default)]
pub(crate) struct Stream {
    pub(crate) entries: Vec<Place>,
    /// Only the resets of several shards can share an id.
    changes: BTreeMap<StreamId, Vec<(Place, Change)>>,
    /// The changes that a forced recovery may have taken back. Readers may have them or not.
    doubtful: BTreeSet<StreamId>,
    /// The highest watermark of the readers of each range.
    passed: BTreeMap<SlotRange, StreamId>,
    /// The expire times that were written in each range, in milliseconds since the Unix epoch.
    expire_times: BTreeSet<(u64, SlotRange)>,
}

#[derive(Default)]
pub(crate) struct CommittedLog {
    shards: BTreeMap<ShardId, Shard>,
    streams: [Stream; 3],
    contents: Contents,
    /// Every entry that was appended anywhere, by index and term.
    proposed: BTreeMap<ShardId, BTreeMap<(u64, u64), Bytes>>,
    /// The term of what each process, by node and life, has last appended at an index. Its disk may not have that yet.
    appended: BTreeMap<(usize, u64, ShardId, u64), u64>,
    /// The stores that were declared lost.
    lost: Vec<StoreId>,
    /// Whether the recording has ended.
    is_closed: bool,
}

fn concerns(place: &Place, change: &Change, slots: SlotRange) -> bool {
    place.slots.overlap(change.slots()).and_then(|own| own.overlap(slots)).is_some()
}

impl Stream {
    /// The changes of some slots behind an id.
    pub(crate) fn after(&self, after: StreamId, slots: SlotRange) -> impl Iterator<Item = &Change> {
        let later = self.changes.range((Bound::Excluded(after), Bound::Unbounded));
        later.filter_map(move |(_, all)| all.iter().find(|(place, change)| concerns(place, change, slots))).map(|(_, change)| change)
    }

    pub(crate) fn is_doubtful(&self, change: &Change) -> bool {
        self.doubtful.contains(&change.id)
    }

    /// The id of the change that has so many behind it.
    pub(crate) fn id_from_end(&self, back: usize) -> StreamId {
        self.changes.keys().nth_back(back).copied().unwrap_or_default()
    }

    /// A reader was told that it has all changes of some slots up to an id.
    pub(crate) fn pass(&mut self, slots: SlotRange, id: StreamId) {
        let passed = self.passed.entry(slots).or_default();
        *passed = id.max(*passed);
    }

    fn add(&mut self, place: Place, change: Change) -> Result<(), Violation> {
        let passed = self.passed.iter().find(|(slots, id)| **id >= change.id && concerns(&place, &change, **slots));
        if let Some((slots, id)) = passed.filter(|_| !self.is_doubtful(&change)) {
            return Err(Check::Stream.says(format!("{} is committed after a reader of {slots} has passed {id}: {place:?}", change.id)));
        }
        let same_id = self.changes.entry(change.id).or_default();
        if let Some(other) = same_id.iter().find(|(_, other)| *other != change) {
            return Err(Check::Stream.says(format!("two changes have one id: {other:?} and {change:?} of {place:?}")));
        }
        same_id.push((place, change));
        Ok(())
    }
}

impl CommittedLog {
    /// After each turn of a machine, and before anybody hears of it.
    pub(crate) fn record(&mut self, cx: &mut Context, cluster: &Cluster, node: usize, effects: &[host::Effect<Token>]) {
        let at = &cluster.nodes[node];
        if cx.options.streams.is_none() || self.is_closed || self.lost.contains(&at.store()) {
            return;
        }
        let batches =
            effects.iter().filter_map(|effect| if let host::Effect::WriteLog { batch, .. } = effect { Some(batch) } else { None });
        for replica in
            batches.flat_map(|batch| &batch.replicas).filter(|replica| replica.shard.table_in(cluster.id.incarnation) != Some(SEEDED))
        {
            for entry in &replica.entries {
                self.proposed.entry(replica.shard).or_default().insert((entry.index, entry.term), commands_of(entry));
                self.appended.insert((node, at.life, replica.shard, entry.index), entry.term);
            }
        }
        let open = self
            .proposed
            .iter()
            .filter(|(id, entries)| entries.last_key_value().map(|((index, _), _)| *index) > self.shards.get(*id).map(|shard| shard.index));
        let open: Vec<ShardId> = open.map(|(id, _)| *id).collect();
        if let Err(violation) = open.into_iter().try_for_each(|id| self.follow(id, node, at)) {
            cx.fail(violation);
        }
    }

    /// Records nothing any more.
    pub(crate) fn close(&mut self) {
        self.is_closed = true;
    }

    pub(crate) fn stream(&self, table: TableId) -> &Stream {
        &self.streams[table.0 as usize]
    }

    pub(crate) fn stream_mut(&mut self, table: TableId) -> &mut Stream {
        &mut self.streams[table.0 as usize]
    }

    /// The shards of a table that have any of some slots.
    pub(crate) fn shards_of(&self, table: TableId, slots: SlotRange) -> impl Iterator<Item = &Shard> {
        self.shards.values().filter(move |shard| shard.table == table && shard.slots.overlap(slots).is_some())
    }

    /// The highest HLC of any entry of a table.
    pub(crate) fn newest(&self, table: TableId) -> Hlc {
        self.shards_of(table, SlotRange::ALL).map(|shard| shard.hlc).max().unwrap_or_default()
    }

    /// Whether readers of some slots must wait for an HLC that lies ahead of the true time: a shard would shorten a TTL by jumping there.
    pub(crate) fn must_wait_for(&self, table: TableId, slots: SlotRange, hlc: Hlc, now_ms: u64) -> bool {
        let goal_ms = self.newest(table).millis();
        let on_the_way = now_ms..=goal_ms + JUMP_MARGIN * goal_ms.saturating_sub(now_ms);
        let expires_on_the_way = |shard: &Shard| {
            self.stream(table).expire_times.iter().any(|(due_ms, of)| on_the_way.contains(due_ms) && of.overlap(shard.slots).is_some())
        };
        hlc.millis() > now_ms + CLOCK_ERROR_MS && self.shards_of(table, slots).filter(|shard| shard.hlc < hlc).any(expires_on_the_way)
    }

    /// The entries of a shard behind an index may be lost with these stores.
    pub(crate) fn forget_after(&mut self, id: ShardId, index: u64, lost: &[StoreId]) {
        let Some(shard) = self.shards.get_mut(&id) else { return };
        (shard.index, self.lost) = (index, lost.to_vec());
        let (stream, is_lost) = (&mut self.streams[shard.table.0 as usize], |place: &Place| place.shard == id && place.index > index);
        stream.entries.retain(|place| !is_lost(place));
        stream.doubtful.extend(stream.changes.extract_if(.., |_, all| all.iter().any(|(place, _)| is_lost(place))).map(|(id, _)| id));
    }

    /// Records the entries that a replica is the first to have applied.
    fn follow(&mut self, id: ShardId, node: usize, at: &Node) -> Result<(), Violation> {
        let known = self.shards.get(&id).map_or(START.index, |shard| shard.index);
        let Some(applied) = applied_at(at, id).filter(|applied| applied.index > known) else { return Ok(()) };
        if let std::collections::btree_map::Entry::Vacant(new) = self.shards.entry(id) {
            let Some(ShardReport { table, slots, .. }) = report_of(at, id) else { return Ok(()) };
            new.insert(Shard { table, slots, state: State::default(), index: known, hlc: Hlc::ZERO });
        }
        for index in known + 1..=applied.index {
            let proposed = |term: &u64| self.proposed.get(&id)?.get(&(index, *term)).cloned();
            let on_disk = || at.disk.log.entries(id, index, index + 1, 0).ok()?.first().map(commands_of);
            let found = proposed(&applied.term).or_else(|| self.appended.get(&(node, at.life, id, index)).and_then(proposed));
            let Some(payload) = found.or_else(on_disk) else { break };
            self.commit(id, payload, at)?;
        }
        Ok(())
    }

    fn commit(&mut self, id: ShardId, payload: Bytes, at: &Node) -> Result<(), Violation> {
        let entry = (!payload.is_empty()).then(|| LogEntry::decode(payload)).transpose().map_err(|error| Check::Stream.says(error))?;
        let mut shard = self.shards[&id];
        let place = Place { shard: id, index: shard.index + 1, slots: shard.slots, hlc: entry.as_ref().map(LogEntry::hlc) };
        (shard.index, shard.hlc) = (place.index, shard.hlc.max(place.hlc.unwrap_or_default()));
        self.stream_mut(shard.table).entries.push(place);
        match entry {
            Some(LogEntry::Commands(entry)) => {
                for effects in entry.effects.chunk_by(|_, next| !matches!(next, Effect::Command { .. })) {
                    self.commit_command(&mut shard, place, effects)?;
                }
            }
            Some(LogEntry::Recovery(recovery)) => self.stream_mut(shard.table).add(place, Change::reset(recovery.hlc))?,
            // The entry has no effect if the members have changed since it was proposed.
            Some(LogEntry::Split(split)) if report_of(at, id).is_some_and(|report| report.slots != shard.slots) => {
                let (lower, upper) = shard.slots.halves().expect("it has split");
                self.shards.insert(split.child, Shard { slots: upper, ..shard });
                shard.slots = lower;
            }
            _ => {}
        }
        self.shards.insert(id, shard);
        Ok(())
    }

    fn commit_command(&mut self, shard: &mut Shard, place: Place, effects: &[Effect]) -> Result<(), Violation> {
        let (before, changes) = (shard.state, changes_of(effects.to_vec()));
        for effect in effects {
            match effect {
                Effect::Put { family: Family::Meta, key, value } => shard.state = State::written_by(key, value).unwrap_or(shard.state),
                Effect::Put { family: Family::Due, key, .. } => {
                    self.stream_mut(shard.table).expire_times.extend(split_due_key(key).map(|(due_ms, _)| (due_ms, shard.slots)));
                }
                _ => {}
            }
        }
        if PAIR.contains(&shard.table) && shard.state.role == Role::Primary {
            let mut others = PAIR.into_iter().filter(|table| *table != shard.table).flat_map(|table| self.shards_of(table, shard.slots));
            if let Some(other) = others.find(|other| other.state.role == Role::Primary) {
                return Err(Check::Mirror.says(format!("both tables take writes for some slots: {shard:?} and {other:?}")));
            }
        }
        // The contents cannot be rolled back.
        if self.lost.is_empty() {
            let placed = |violation: Violation| violation.check.says(format!("{}; at {place:?}", violation.sentence));
            self.contents.apply(shard, &before, effects, &changes).map_err(placed)?;
        }
        changes.into_iter().try_for_each(|change| self.stream_mut(shard.table).add(place, change))
    }
}

fn applied_at(node: &Node, shard: ShardId) -> Option<Applied> {
    let mut applied = None;
    // `get` fails where the disk has rotted.
    node.disk.tablets.newest(shard)?.for_each_record(TabletFamily::System, |key, value| {
        if key == APPLIED_KEY {
            applied = Applied::decode(value);
        }
    });
    applied
}

fn report_of(node: &Node, shard: ShardId) -> Option<ShardReport> {
    node.host.as_ref()?.report().shards.into_iter().find(|replica| replica.shard == shard)
}
