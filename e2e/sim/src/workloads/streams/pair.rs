//! The admin's part: it turns streams on, creates the two tables, splits their shards, and switches over between them.

use super::{
    mirror::Mirrors,
    router::{NAMES, name_of},
    seed::Seeder,
};
use crate::{
    checkers::{
        committed::CommittedLog,
        contents::{PAIR, is_within},
    },
    control::admin::Admin,
    models::{cluster::Cluster, cold::ask_whole},
    runtime::Context,
    time::SECOND,
};
use bytes::Bytes;
use std::{collections::BTreeMap, sync::Arc};
use strata_base::{FeatureLevel, Hlc, PeerId, ShardId, SlotRange, StreamRole, TableId};
use strata_engine::tablet::Tablet;
use strata_kv::{
    Counts, Reply,
    command::{self, Call},
    format::{
        change_stream::Role,
        record::{self, Keyspace},
    },
};
use strata_node_api::{Catalog, Member, MemberRole, Split, Table, TableShard, TableState};

/// Maximum number of shards of each table.
const SHARDS_MAX: usize = 4;

/// Together these show all that a key of any type holds.
const READS: [&str; 8] =
    ["pexpiretime", "get", "hgetall", "lrange 0 -1", "smembers", "zrange 0 -1 withscores", "xrange - +", "xpending group"];

#[derive(Default)]
pub(crate) struct Pair {
    /// The place in [`PAIR`] of the table that is, or is to become, the primary.
    pub(crate) primary: usize,
    is_switching: bool,
    /// No switchover begins before this time.
    calm_until: u64,
    seeder: Seeder,
}

impl Pair {
    /// Orders the next version of the catalog, if one is due.
    pub(super) fn step(&mut self, cx: &mut Context, cluster: &Cluster, admin: &mut Admin, committed: &CommittedLog, may_switch: bool) {
        let Some(counts) = cx.options.streams.and_then(|streams| streams.pair) else { return };
        let catalog = cluster.catalog();
        let mut next = Catalog { feature_level: FeatureLevel::NEWEST, ..catalog.clone() };
        if catalog.tables.is_empty() {
            let staged = |(id, count)| staged_table(cx, cluster, (id, name_of(id)), SlotRange::split_evenly(count));
            (next.tables, next.last_table) = (PAIR.into_iter().zip(counts).map(staged).collect(), PAIR[1]);
            let roles = [StreamRole::Primary, StreamRole::Primary, StreamRole::Standby];
            next.streams = NAMES.into_iter().map(str::to_owned).zip(roles).collect();
        } else if catalog.in_state(TableState::Staged).any(|table| PAIR.contains(&table.id)) {
            for table in next.tables.iter_mut().filter(|table| table.shard_ids().all(|shard| cluster.leader(shard).is_some())) {
                table.state = TableState::Serving;
                table.shards.iter_mut().for_each(|shard| shard.members.clear());
            }
            self.calm_until = cx.now() + cx.rng.streams.u64(..5 * SECOND);
        } else {
            self.switch_over(cx, committed, &mut next, may_switch);
            split(cx, cluster, admin, &mut next);
            self.seeder.step(cx, cluster, committed, PAIR[self.primary], &mut next);
        }
        admin.orders.change_catalog(cx, cluster, &catalog, next);
    }

    fn switch_over(&mut self, cx: &mut Context, committed: &CommittedLog, next: &mut Catalog, may_begin: bool) {
        let (now, primary) = (cx.now(), self.primary);
        let has_role = |side: usize, role| committed.shards_of(PAIR[side], SlotRange::ALL).all(|shard| shard.state.role == role);
        let is_settled = has_role(primary, Role::Primary) && has_role(1 - primary, Role::Standby);
        if self.is_switching && is_settled {
            (self.is_switching, self.calm_until) = (false, now + cx.rng.streams.u64(..5 * SECOND));
            cx.counts.streams.switchovers += 1;
            cx.tell(format!("table {} has taken over", name_of(PAIR[primary])));
        } else if self.is_switching {
            // Two clusters get their roles in any order.
            let (side, role) = if cx.rng.streams.bool() { (primary, StreamRole::Successor) } else { (1 - primary, StreamRole::Standby) };
            next.streams.insert(name_of(PAIR[side]).to_owned(), role);
        } else if is_settled && may_begin && now >= self.calm_until {
            (self.is_switching, self.primary) = (true, 1 - primary);
            cx.tell(format!("table {} is to take over", name_of(PAIR[1 - primary])));
        }
    }
}

pub(super) fn staged_table(cx: &Context, cluster: &Cluster, (id, name): (TableId, &str), slots: Vec<SlotRange>) -> Table {
    let shard = |(ordinal, slots): (usize, SlotRange)| {
        let store = |nth: usize| cluster.nodes[(id.0 as usize + ordinal + nth) % cluster.nodes.len()].store();
        let member = |nth| Member { peer: PeerId(nth as u64 + 1), store: store(nth), role: MemberRole::Voter };
        let members = (0..cx.options.replicas).map(member).collect();
        TableShard { shard: ShardId::derive(cluster.id.incarnation.0, id.0, ordinal as u32), slots, members, origin: None }
    };
    let shards = slots.into_iter().enumerate().map(shard).collect();
    Table { id, name: name.to_owned(), state: TableState::Staged, shards, load: None }
}

fn split(cx: &mut Context, cluster: &Cluster, admin: &Admin, next: &mut Catalog) {
    let (incarnation, rng) = (cluster.id.incarnation, &mut cx.rng.streams);
    let Table { id, shards, .. } = &next.tables[rng.usize(..PAIR.len())];
    let TableShard { shard: parent, slots, .. } = shards[rng.usize(..shards.len())];
    let is_free = next.ordered_split().is_none() && !next.splits.iter().any(|split| split.involves(parent)) && admin.is_idle();
    if is_free && cx.queue.now() < cx.options.trouble_micros && shards.len() < SHARDS_MAX && rng.u8(..40) == 0 {
        let child = ShardId::derive(incarnation.0, id.0, shards.len() as u32);
        next.splits.push(Split { table: *id, parent, child, slots, point: None });
        next.default_shards = cluster.shards.iter().map(|(shard, slots)| TableShard::serving(*shard, *slots)).collect();
    }
}

/// Whether the leaders' tablets of both tables answer all reads alike, and count the same.
pub(super) fn is_equal(cx: &Context, cluster: &Cluster, committed: &CommittedLog, mirrors: &Mirrors) -> Result<(), String> {
    if !mirrors.is_mirroring(cx) {
        return Ok(());
    }
    let [east, west] = PAIR.map(|table| read_table(cluster, table).ok_or_else(|| format!("a shard of table {table} has no leader")));
    let ((east_counts, east), (west_counts, west)) = (east?, west?);
    if let Some(key) = east.keys().chain(west.keys()).find(|key| east.get(*key) != west.get(*key)) {
        return Err(format!("the pair holds {:?} and {:?} in {key:?}: {}", east.get(key), west.get(key), mirrors.describe(committed)));
    }
    (east_counts == west_counts).then_some(()).ok_or_else(|| format!("the pair counts {east_counts:?} and {west_counts:?}"))
}

/// The keys of all databases, expired or not, on the volume and in slabs.
fn meta_keys(cluster: &Cluster, tablet: &Arc<dyn Tablet>) -> Vec<Bytes> {
    let of_database = |database| {
        let keyspace = Keyspace { database, ..Keyspace::default() };
        let call = Call { keyspace, ..command::parse(vec!["keys".into(), "*".into()]).expect("it is well-formed") };
        let Reply::Array(keys) = ask_whole(tablet, cluster.bucket.as_ref(), Hlc::from_millis(1), &call) else { panic!("KEYS lists keys") };
        keys.into_iter().filter_map(move |key| if let Reply::Bulk(key) = key { Some(keyspace.meta_key(&key)) } else { None })
    };
    (0..record::DATABASES).flat_map(of_database).collect()
}

fn read_table(cluster: &Cluster, table: TableId) -> Option<(Counts, BTreeMap<Bytes, Vec<Reply>>)> {
    let (mut counts, mut values) = (Counts::default(), BTreeMap::new());
    for shard in cluster.catalog().table(table)?.shard_ids() {
        let (node, leader) = cluster.leader(shard)?;
        let tablet = cluster.nodes[node].disk.tablets.newest(shard)?;
        counts += Counts { keys: leader.keys, expires: leader.expires };
        let tablet: Arc<dyn Tablet> = tablet;
        for key in meta_keys(cluster, &tablet).into_iter().filter(|key| is_within(key, leader.slots)) {
            let read = |line: &'static str| {
                let mut words: Vec<Bytes> = line.split(' ').map(Bytes::from).collect();
                words.insert(1, Bytes::copy_from_slice(record::user_key(&key).unwrap_or_default()));
                let mut call = command::parse(words).expect("the reads are well-formed");
                call.keyspace.database = key[0];
                // At this time nothing has expired.
                ask_whole(&tablet, cluster.bucket.as_ref(), Hlc::from_millis(1), &call)
            };
            let replies = READS.into_iter().map(read).collect();
            values.insert(key, replies);
        }
    }
    Some((counts, values))
}
