//! What a seed chooses before anything happens: the size of the cluster, its budgets, and which kinds of trouble it meets (a swarm: each seed
//! has some of them, so that no kind always hides another).

use super::fault::Disaster;
use crate::{
    limits::{CLIENTS_MAX, NODES_MAX, PART_BYTES, RATES_PERCENT, SHARDS_MAX, THINK_MICROS, TROUBLE_MICROS},
    time::{MILLI, SECOND},
};
use fastrand::Rng;
use serde::{Deserialize, Serialize};
use strata_archive::store::PerMille;
use strata_kv::{Layout, upkeep::tiering::SlabLayout};
use strata_node::limits;
use strata_node_api::Durability;

/// Where and how a run is played: everything that is neither a fault nor a draw.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Options {
    /// Nodes.
    pub nodes: usize,
    /// Members of each shard.
    pub replicas: usize,
    /// Shards.
    pub shards: u16,
    /// Clients.
    pub clients: usize,
    /// The longest pause of a client between two commands, in microseconds.
    pub think_micros: u64,
    /// Whether one of the clients only reads, here and there.
    pub has_reader: bool,
    /// Whether clients give commands up.
    pub abandons: bool,
    /// How long things break, in microseconds; then everything is mended.
    pub trouble_micros: u64,
    /// How much log a node keeps, in bytes.
    pub log_bytes: u64,
    /// How fast the monotonic clock of each node runs, in percent of the true rate.
    pub rates_percent: Vec<u64>,
    /// Whether clocks stay wrong after the faults have ended.
    pub skew_stays: bool,
    /// Whether the time of the cluster is bounded by the true one, so that short times to live may be judged.
    pub time_is_sound: bool,
    /// Whether leaders read by leases.
    pub leases: bool,
    /// How long a pledge is, in milliseconds: that of the product, or one that outlasts elections, so that whatever breaks a lease shows.
    pub pledge_millis: u64,
    /// The bucket beside the nodes, if there is one, and how it fails.
    pub store: Option<StoreTrouble>,
    /// Whether the disks are lost amid writes, or after all is quiet.
    pub is_lost_amid: bool,
    /// Whether replicas are told, again and again, to say what they hold at one entry.
    #[serde(default)]
    pub compares: bool,
    /// How much each node keeps of what is not archived, where that is so little that it matters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive_bound: Option<ArchiveBound>,
    /// The size of a part of an upload or of a ranged read, in bytes, where that is so little that files have several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part_bytes: Option<u64>,
    /// How little one command may do, where that is so little that clients notice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command_bound: Option<CommandBound>,
    /// Above how many bytes values lie under ids, where that is so little that most of them do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_bytes: Option<usize>,
    /// After how long without use values move into the bucket, in milliseconds, where they do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cold_after_millis: Option<u64>,
    /// How rows are cut into slabs, where they move too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slabs: Option<TinySlabs>,
    /// For how long every moment must stay restorable, in milliseconds, where not all of them do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention_millis: Option<u64>,
    /// Whether the floor moves in long steps after a restore, so that earlier incarnations are swept in between. Their backups are then checked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sweeps_earlier: bool,
    /// Whether each backup is recorded under many names, so that an index lists them. No seed draws it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_many_backups: bool,
    /// Whether restores serve before all files have arrived.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub attach_first: bool,
    /// Whether clients read followers, too.
    #[serde(default)]
    pub reads_followers: bool,
    /// The operators that found and mend the cluster, and what goes wrong around them; without them the admin does their part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operator: Option<OperatorTrouble>,
    /// How they move leaders by load, where they do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load_moves: Option<LoadMoves>,
    /// Whether nodes hear how long their syncs take, so that they find slow disks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub times_syncs: bool,
    /// Whether operators give the default table a quota of storage for a while.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_quota: bool,
    /// Whether operators also keep a named table, which is replaced by loads where there is a bucket.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_table: bool,
    /// Whether the manifest declares no feature level, so that operators raise the new cluster to the newest one. Otherwise it declares level 1. Without
    /// operators, the nodes start at that level.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub starts_at_newest_level: bool,
    /// How many shards the default table gains by splits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub splits: Option<u16>,
    /// How long the half of a split takes to count the keys of the other one, in microseconds. Operators order further splits meanwhile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trim_micros: Option<u64>,
    /// Whether a majority of a shard is destroyed once the trouble is over, and operators recover it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub loses_quorum: bool,
    /// Whether that happens to three nodes during one more split. No seed draws it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loses_quorum_in_split: Option<super::steps::SplitStage>,
    /// Whether applications use retries, ONCE, locks and KEYRANGE, once the feature level allows it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_applications: bool,
    /// Whether half of their attempts have no memory for long replies.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_memory: bool,
    /// Whether clients run transactions across shards, once the feature level allows it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_transactions: bool,
    /// That of the default table, in a run without operators that starts at the newest level.
    #[serde(default, skip_serializing_if = "is_default")]
    pub durability: Durability,
    /// The budget of each node's record cache, in bytes. Without one, every read meets the faults of its tablet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub record_cache_bytes: Option<u64>,
    /// The numbers of shard loops that nodes start with, in turn; without any, one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub loops: Vec<usize>,
    /// How many bytes of entries the archiver's mailbox keeps, where that is less than in a real node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub feed_bytes: Option<usize>,
    /// The capacity of each node's memory account, if it has a limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account_bytes: Option<usize>,
    /// When the archive is added to the manifest, in microseconds, where the cluster begins without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adds_archive_micros: Option<u64>,
    /// Whether the bucket is emptied after the faults, and the cluster begins a new archive.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub abandons_archive: bool,
    /// What is done with change streams, where tables have them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub streams: Option<StreamOptions>,
    /// What befalls the cluster once it is at rest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disaster: Option<Disaster>,
}

fn is_default(durability: &Durability) -> bool {
    *durability == Durability::default()
}

impl Options {
    /// The zone of a node in a run without operators.
    pub(crate) fn zone_of(&self, node: usize) -> String {
        if self.durability.in_two_zones { (node % 2).to_string() } else { String::new() }
    }

    /// Whether clients run transactions across shards, at a feature level that is sure to allow it.
    pub fn reaches_transactions(&self) -> bool {
        self.has_transactions && (self.starts_at_newest_level || self.has_pair())
    }

    /// Whether operators move leaders by load.
    pub fn moves_by_load(&self) -> bool {
        self.operator.is_some() && self.load_moves.is_some()
    }

    /// Whether two tables mirror each other.
    pub(crate) fn has_pair(&self) -> bool {
        self.streams.is_some_and(|streams| streams.pair.is_some())
    }

    /// Whether there are operators, and nodes to which they may move replicas.
    pub(crate) fn has_room_to_move(&self) -> bool {
        self.operator.is_some() && self.nodes > self.replicas
    }
}

/// Slabs so small that a few keys fill many, and that fingerprints collide.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TinySlabs {
    /// Maximum number of rows in one.
    pub rows: usize,
    /// The length of fingerprints.
    pub fingerprint_bits: u8,
    /// A larger payload than this moves as slabs.
    pub frame_bytes: usize,
}

impl TinySlabs {
    pub(crate) fn draw(rng: &mut Rng) -> TinySlabs {
        TinySlabs {
            rows: rng.usize(2..=4),
            fingerprint_bits: if rng.u8(..4) > 0 { 2 } else { 24 },
            frame_bytes: [0, 60, 150][rng.usize(..3)],
        }
    }

    pub(crate) fn layout(self) -> SlabLayout {
        let TinySlabs { rows: rows_max, fingerprint_bits, frame_bytes: frame_bytes_max } = self;
        SlabLayout { rows_max, fingerprint_bits, frame_bytes_max, bytes_min: 0, newest_entries: 1, ..SlabLayout::default() }
    }
}

/// How much one command may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CommandBound {
    /// How many bytes of effects; what would have more is refused.
    pub effect_bytes: usize,
    /// How many records a read visits on the event loop; others go on where it does not suffice.
    pub records: usize,
}

impl CommandBound {
    /// In one of four runs bounds between which commands of clients are: some that write two keys, or a key and its time to live, are refused.
    pub(crate) fn draw(rng: &mut Rng) -> Option<CommandBound> {
        let (is_felt, effect_bytes, records) = (rng.u8(..4) == 0, rng.usize(64..160), rng.usize(1..6));
        is_felt.then_some(CommandBound { effect_bytes, records })
    }
}

/// What a node keeps of what is not archived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ArchiveBound {
    /// How many bytes.
    pub bytes: u64,
    /// Whether what is beyond is dropped, and a checkpoint made instead; otherwise writes are refused.
    pub drops: bool,
}

impl ArchiveBound {
    /// In one of four runs a bound that clients reach within seconds while the store is away.
    pub(crate) fn draw(rng: &mut Rng) -> Option<ArchiveBound> {
        let (is_felt, bytes, drops) = (rng.u8(..4) == 0, 1 << rng.u32(11..15), rng.bool());
        is_felt.then_some(ArchiveBound { bytes, drops })
    }
}

/// In one of three runs parts of uploads and of ranged reads that are shorter than most files.
fn draw_part_bytes(rng: &mut Rng) -> Option<u64> {
    let (is_short, bytes) = (rng.u8(..3) == 0, 1 << rng.u32(9..13));
    is_short.then_some(bytes)
}

/// A pledge that outlasts elections, in milliseconds.
pub(crate) const LONG_PLEDGE_MILLIS: u64 = 4 * limits::PLEDGE_MILLIS;

/// How often requests to the store of objects go wrong, in thousandths: [`PerMille`] as a schedule's file has it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoreTrouble {
    /// 500 without effect.
    pub internal: u64,
    /// SlowDown without effect.
    pub throttled: u64,
    /// No answer, and nothing happened.
    pub timeout_without_effect: u64,
    /// No answer, yet it happened.
    pub timeout_with_effect: u64,
    /// No answer, and it happens later.
    pub late: u64,
    /// A read ends early.
    pub truncated: u64,
    /// A read has one bit flipped.
    pub flipped: u64,
    /// A list ends early.
    pub lagging: u64,
}

/// Which kinds of trouble a run meets, and how often: what its faults are drawn from.
#[derive(Clone, Debug)]
pub(crate) struct Swarm {
    /// The mean time between two faults, in microseconds.
    pub(crate) calm_micros: u64,
    pub(crate) crashes: bool,
    pub(crate) whole_crashes: bool,
    pub(crate) cuts: bool,
    pub(crate) loss: bool,
    pub(crate) delays: bool,
    pub(crate) slow_disks: bool,
    pub(crate) failed_appends: bool,
    pub(crate) full_disks: bool,
    /// Whether processes end at durable steps.
    pub(crate) ends: bool,
    pub(crate) stalls: bool,
    pub(crate) transfers: bool,
    pub(crate) replacement: bool,
    /// Whether members move between nodes, where there are more of these.
    pub(crate) moves: bool,
    /// The furthest that a minority's clocks are off, in milliseconds.
    pub(crate) skew_millis: i64,
    /// Where clocks are wildly wrong and deadlines are judged, trouble meets only this node: two of three clocks must be right and heard.
    pub(crate) only_victim: Option<usize>,
}

impl StoreTrouble {
    fn draw(rng: &mut Rng) -> StoreTrouble {
        let mut often = |bound: u64| if rng.bool() { rng.u64(..bound) } else { 0 };
        StoreTrouble {
            internal: often(80),
            throttled: often(40),
            timeout_without_effect: often(40),
            timeout_with_effect: often(40),
            late: often(20),
            truncated: often(20),
            flipped: often(40),
            lagging: often(40),
        }
    }

    /// A file in many parts is read by many requests, and any flipped bit spoils it: bits flip more seldom, so that it can be read at all.
    fn of_parts(self, part_bytes: Option<u64>) -> StoreTrouble {
        StoreTrouble { flipped: self.flipped.min(if part_bytes.is_some() { 3 } else { u64::MAX }), ..self }
    }

    pub(crate) fn per_mille(self) -> PerMille {
        let StoreTrouble { internal, throttled, timeout_without_effect, timeout_with_effect, late, truncated, flipped, lagging } = self;
        PerMille { internal, throttled, timeout_without_effect, timeout_with_effect, late, truncated, flipped, lagging }
    }
}

/// Nodes, and members of each shard.
fn size(rng: &mut Rng) -> (usize, usize) {
    let nodes = rng.choice([3, 3, 3, 3, 4, 5, 5, 6, NODES_MAX]).unwrap_or(3);
    let replicas = if nodes >= 5 && rng.u8(..3) == 0 { 5 } else { 3 };
    (nodes, replicas)
}

/// Draws the kinds of trouble. `often` is true with a chance in percent.
fn draw_swarm(has_spare_node: bool, often: &mut impl FnMut(u8) -> bool) -> Swarm {
    Swarm {
        calm_micros: 500 * MILLI,
        crashes: often(70),
        whole_crashes: often(30),
        cuts: often(60),
        loss: often(50),
        delays: often(50),
        slow_disks: often(40),
        failed_appends: often(40),
        full_disks: often(40),
        ends: often(50),
        stalls: often(40),
        transfers: often(60),
        replacement: often(35),
        moves: has_spare_node && often(70),
        skew_millis: 0,
        only_victim: None,
    }
}

fn draw_skew_millis(is_wild: bool, rng: &mut Rng) -> i64 {
    if is_wild { rng.choice([700, 3_000, 100_000, 3_600_000]).unwrap_or(700) } else { 450 }
}

/// Only one node's clock goes wrong, and the others stay a majority.
fn skew_only(swarm: &mut Swarm, victim: usize) {
    (swarm.only_victim, swarm.whole_crashes, swarm.replacement) = (Some(victim), false, false);
    (swarm.moves, swarm.crashes, swarm.transfers) = (false, true, true);
}

impl Options {
    pub(crate) fn draw(has_bucket: bool, rng: &mut Rng) -> (Options, Swarm) {
        let (nodes, replicas) = size(rng);
        let mut often = |percent: u8| rng.u8(..100) < percent;
        let (is_small, is_skewed, is_wild, keeps_time) = (often(60), often(40), often(50), often(50));
        let mut swarm = draw_swarm(nodes > replicas, &mut often);
        let (has_reader, abandons, skew_stays, is_lost_amid) = (often(50), often(40), often(50), often(50));
        let most_shards = if often(60) { SHARDS_MAX / 2 } else { SHARDS_MAX };
        swarm.calm_micros = rng.u64(80..=500) * MILLI;
        swarm.skew_millis = if is_skewed { draw_skew_millis(is_wild, rng) } else { 0 };
        if is_skewed && is_wild && keeps_time {
            skew_only(&mut swarm, rng.usize(..nodes));
        }
        let options = Options {
            nodes,
            replicas,
            shards: rng.u16(1..=most_shards),
            clients: rng.usize(5..=CLIENTS_MAX),
            think_micros: 1 << rng.u32(11..15),
            has_reader,
            abandons,
            trouble_micros: rng.u64(14..=28) * SECOND,
            log_bytes: if is_small { 1 << rng.u32(11..15) } else { 64 << 20 },
            rates_percent: (0..nodes).map(|_| rng.u64(RATES_PERCENT)).collect(),
            // One disk lost for ever and one clock wrong for ever are two of three members: whoever has the newest log may not lead then.
            skew_stays: skew_stays && !swarm.replacement,
            time_is_sound: !(is_skewed && is_wild) || keeps_time,
            leases: rng.u8(..4) > 0,
            pledge_millis: if rng.bool() { LONG_PLEDGE_MILLIS } else { limits::PLEDGE_MILLIS },
            store: has_bucket.then(|| StoreTrouble::draw(rng)),
            is_lost_amid,
            compares: false,
            archive_bound: None,
            part_bytes: None,
            command_bound: None,
            value_bytes: None,
            cold_after_millis: None,
            slabs: None,
            retention_millis: None,
            sweeps_earlier: false,
            has_many_backups: false,
            attach_first: false,
            reads_followers: false,
            operator: None,
            load_moves: None,
            times_syncs: false,
            has_quota: false,
            has_table: false,
            starts_at_newest_level: false,
            splits: None,
            trim_micros: None,
            loses_quorum: false,
            loses_quorum_in_split: None,
            has_applications: false,
            lacks_memory: false,
            has_transactions: false,
            durability: Durability::default(),
            record_cache_bytes: None,
            loops: Vec::new(),
            feed_bytes: None,
            account_bytes: None,
            adds_archive_micros: None,
            abandons_archive: false,
            streams: None,
            disaster: None,
        };
        (options.with_parts(draw_part_bytes(rng).filter(|_| has_bucket)), swarm)
    }

    fn with_parts(self, part_bytes: Option<u64>) -> Options {
        Options { part_bytes, store: self.store.map(|trouble| trouble.of_parts(part_bytes)), ..self }
    }

    /// How fast the monotonic clock of a node runs, in percent of the true rate.
    pub(crate) fn rate_percent(&self, node: usize) -> u64 {
        self.rates_percent.get(node).copied().unwrap_or(100)
    }

    /// Where values lie.
    pub(crate) fn layout(&self) -> Layout {
        let small = |bytes: usize| Layout {
            string_bytes_max: bytes,
            elements_bytes_max: 8 * bytes,
            chunk_bits: 2,
            edited_chunk_bits: 1,
            run_members_max: if bytes.is_multiple_of(2) { 8 } else { 3 },
            parent_members_max: 8,
            marked_reply_bytes_max: 100,
        };
        self.value_bytes.map_or_else(Layout::default, small)
    }

    /// In a third of the runs with small values, entries so small that copies and unions of these are staged.
    pub(crate) fn stage_large_values(&mut self, seed: u64) {
        if self.value_bytes.is_some() && seed.is_multiple_of(3) {
            self.command_bound = Some(CommandBound { effect_bytes: 300 + (seed % 200) as usize, records: limits::RECORDS_AT_ONCE });
        }
    }

    /// In two of three runs values that mostly lie under ids. What their effects take is beyond what commands are bounded to in others.
    pub(crate) fn draw_value_bytes(&mut self, rng: &mut Rng) {
        let (is_small, bytes) = (rng.u8(..3) > 0, rng.usize(..6));
        self.value_bytes = (is_small && self.command_bound.is_none()).then_some(bytes);
    }

    /// Where there is a bucket, in two of three runs values move there after a moment.
    pub(crate) fn draw_cold_after(&mut self, rng: &mut Rng) {
        let (is_tiered, millis) = (rng.u8(..3) > 0, 1 << rng.u32(8..13));
        self.cold_after_millis = (is_tiered && self.store.is_some()).then_some(millis);
    }

    /// Where there is a bucket, in half of the runs what is older than some seconds leaves it.
    pub(crate) fn draw_retention(&mut self, rng: &mut Rng) {
        let (is_trimmed, millis) = (rng.bool(), 500 << rng.u32(..6));
        self.retention_millis = (is_trimmed && self.store.is_some()).then_some(millis);
    }

    /// Whether a run can be played so.
    pub(crate) fn check(&self) -> Result<(), String> {
        let Options { nodes, replicas, shards, clients, .. } = *self;
        let within = |is_within: bool, sentence: String| if is_within { Ok(()) } else { Err(sentence) };
        within((1..=NODES_MAX).contains(&nodes), format!("{nodes} nodes are not between 1 and {NODES_MAX}"))?;
        within((1..=nodes).contains(&replicas), format!("{replicas} replicas do not fit on {nodes} nodes"))?;
        within((1..=SHARDS_MAX).contains(&shards), format!("{shards} shards are not between 1 and {SHARDS_MAX}"))?;
        within((1..=CLIENTS_MAX).contains(&clients), format!("{clients} clients are not between 1 and {CLIENTS_MAX}"))?;
        within(THINK_MICROS.contains(&self.think_micros), format!("think_micros is not within {THINK_MICROS:?}"))?;
        within(TROUBLE_MICROS.contains(&self.trouble_micros), format!("trouble_micros is not within {TROUBLE_MICROS:?}"))?;
        let part = self.part_bytes.is_none_or(|bytes| PART_BYTES.contains(&bytes));
        within(part, format!("part_bytes is not within {PART_BYTES:?}"))?;
        within(self.account_bytes.is_none_or(|bytes| bytes >= 32 << 10), "account_bytes is less than 32 KiB".to_owned())?;
        let may_add = self.operator.is_some() && self.store.is_some();
        within(may_add || self.adds_archive_micros.is_none(), "only operators add an archive, and only to a store".to_owned())?;
        let may_stream = self.store.is_some() && !self.has_table;
        within(may_stream || self.streams.is_none(), "streams need a store, and no table that is loaded".to_owned())?;
        let is_pair = |pair: [u16; 2]| self.operator.is_none() && pair.iter().all(|shards| (1..=SHARDS_MAX).contains(shards));
        let pair = self.streams.and_then(|streams| streams.pair);
        within(pair.is_none_or(is_pair), format!("a pair needs 1 to {SHARDS_MAX} shards in each table, and no operators"))?;
        let zones = self.operator.map_or(0, |operator| operator.zones);
        within(zones == 0 || (zones == 3 && nodes >= 3), format!("{zones} zones are neither none nor three of {nodes} nodes"))?;
        let rates = self.rates_percent.iter().all(|rate| RATES_PERCENT.contains(rate));
        within(rates, format!("rates_percent are not all within {RATES_PERCENT:?}"))
    }
}

/// How often what goes wrong around an operator, in thousandths: requests to Kubernetes and to nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OperatorTrouble {
    /// Failure domains that the KVCluster names: three, or none.
    pub zones: usize,
    /// A read of Kubernetes shows an older version.
    pub stale: u64,
    /// A write to Kubernetes fails, and nothing happened.
    pub lost: u64,
    /// A write to Kubernetes fails, yet it happened.
    pub unheard: u64,
    /// A node's report does not come in time.
    pub silent: u64,
    /// An order does not reach its node.
    pub dropped: u64,
    /// An order reaches its node twice, the second time late.
    pub late: u64,
}

/// Moves by load, at the scale of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LoadMoves {
    /// For how long a shard keeps a new leader, in milliseconds.
    pub rest_millis: u64,
    /// The work at which a node or a shard loop is half busy, in units per second.
    pub busy_work: u64,
}

impl LoadMoves {
    /// For how long the load of a shard with a new leader is unknown, in milliseconds.
    pub(crate) fn unknown_millis(self) -> u64 {
        self.rest_millis / 2
    }
}

/// What a run does with change streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StreamOptions {
    /// The first numbers of shards of the two tables that mirror each other; none without a mirror.
    pub pair: Option<[u16; 2]>,
    /// Whether their writers use FLUSHALL. Their counters cannot be judged then.
    pub flushes_all: bool,
}
