//! Which slots a node covers when a cluster client asks for all keys.
//!
//! Such a client sends SCAN, KEYS, DBSIZE or a flush to each primary of its slot map, and joins the replies. That is one *round*. Each node answers
//! for the slots that it leads. No key is named, so no MOVED corrects the client, and a round can go wrong in five ways:
//!
//! | what happens | SCAN | KEYS, DBSIZE, flushes |
//! | --- | --- | --- |
//! | a leader changes during the round | also covers that shard | are refused |
//! | this node has lost a shard since the slot map was made | also covers that shard | are refused once |
//! | the slot map may lack a primary | also covers that primary's shards | are refused once |
//! | the slot map is known to lack a primary | also covers that primary's shards | are refused until it is reloaded; for some seconds at most, unless it sees roles |
//! | the slot map names a node that leads nothing | covers all shards | are refused if that node may be the only one that is asked |
//!
//! A refusal makes the client reload its map and repeat the round. The protocol tells a node neither when a round began nor how old the map is, so
//! the node assumes the earliest time for which it has evidence: see [`Client`]. All times are monotonic microseconds.

mod clients;
pub mod limits;
mod scans;
#[cfg(test)]
mod tests;

use super::{Route, RouteTable};
use bytes::Bytes;
pub use clients::{Client, Notice, Told};
use clients::{Origin, Origins};
pub use scans::{Scan, Scans};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{SlotRange, StoreId};

/// The leaders of each table, by the table's name, since a client's map outlives a load.
#[derive(Debug, Default)]
pub struct Coverage {
    tables: BTreeMap<Bytes, Leaders>,
}

/// The leaders of one table, and when they changed.
#[derive(Debug)]
pub struct Leaders {
    own: StoreId,
    /// Sorted, and without a gap.
    ranges: Vec<Range>,
    /// Since when each node has led at least one shard.
    primaries: BTreeMap<StoreId, u64>,
    /// Whether there are fewer shards than nodes. Maps then name replicas, and often a single primary.
    has_few_shards: bool,
    /// The nodes that CLUSTER NODES surely calls healthy masters, even if they lead nothing.
    masters: Vec<StoreId>,
    /// Whether CLUSTER NODES calls this node a replica, so that no current map with roles makes a client ask it.
    is_announced_replica: bool,
    origins: Origins,
}

#[derive(Clone, Copy, Debug)]
struct Range {
    slots: SlotRange,
    leader: Option<StoreId>,
    /// An older build scans the shards whose first member it is, which need not be those that it leads.
    is_led_by_older_build: bool,
    changed_micros: u64,
    /// When this node last gained or lost these slots.
    own_changed_micros: u64,
}

/// The changes of leaders that may fall into a client's round.
#[derive(Clone, Copy, Debug)]
pub struct Round {
    /// Every later change counts. A node has to notice those between two others, since it may be the only one that is being asked then.
    since_micros: u64,
    /// The client may not ask a node that has become a primary since. This node's own gains and losses also count from here on, since the client
    /// may pause between two nodes for any time.
    map_micros: u64,
}

impl Round {
    fn new(map_micros: u64, now_micros: u64) -> Round {
        Round { since_micros: now_micros.saturating_sub(limits::SETTLE_MICROS), map_micros }
    }
}

impl Coverage {
    /// Notes what has changed since the last routes.
    pub fn observe(&mut self, own: StoreId, routes: &RouteTable, now_micros: u64) {
        let mut before = std::mem::take(&mut self.tables);
        for name in routes.catalog.tables.iter().map(|table| table.name.as_bytes()).chain([&b""[..]]) {
            let known = || before.remove(name).unwrap_or_else(|| Leaders::new(own));
            self.tables.entry(Bytes::copy_from_slice(name)).or_insert_with(known).observe(routes, name, now_micros);
        }
    }

    /// None if the table does not exist.
    pub fn of_table(&mut self, name: &[u8]) -> Option<&mut Leaders> {
        self.tables.get_mut(name)
    }
}

impl Leaders {
    fn new(own: StoreId) -> Leaders {
        Leaders {
            own,
            ranges: Vec::new(),
            primaries: BTreeMap::new(),
            has_few_shards: false,
            masters: Vec::new(),
            is_announced_replica: false,
            origins: Origins::default(),
        }
    }

    fn observe(&mut self, routes: &RouteTable, name: &[u8], now_micros: u64) {
        let shards = routes.announced(name);
        let next = |slots, leader: Option<StoreId>| {
            let is_led_by_older_build = leader.is_some_and(|leader| routes.older_builds.contains(&leader));
            self.dated(Range { slots, leader, is_led_by_older_build, changed_micros: 0, own_changed_micros: 0 }, now_micros)
        };
        self.ranges = match SlotRange::cover_all(shards.iter().map(|route| route.slots)) {
            true => shards.iter().map(|Route { slots, leader, .. }| next(slots.served(), *leader)).collect(),
            false => vec![next(SlotRange::ALL, None)],
        };
        self.has_few_shards = self.ranges.len() == 1 || self.ranges.len() < routes.nodes().count();
        self.masters =
            routes.nodes().map(|node| node.store).filter(|store| !self.has_few_shards && !routes.silent.contains(store)).collect();
        let is_followed = |route: &&Route| route.stores.contains(&self.own) && routes.announces_replicas(&shards, route);
        self.is_announced_replica = self.is_replica() && shards.iter().any(is_followed);
        let leaders = self.ranges.iter().filter_map(|range| range.leader);
        self.primaries = leaders.map(|leader| (leader, self.primaries.get(&leader).copied().unwrap_or(now_micros))).collect();
    }

    /// Gives a range the times of those that had its slots. A split or a load changes nothing for slots that keep their leader.
    fn dated(&self, mut range: Range, now_micros: u64) -> Range {
        let first = self.ranges.partition_point(|old| old.slots.last() < range.slots.first());
        for old in self.ranges[first..].iter().take_while(|old| old.slots.first() <= range.slots.last()) {
            let has_changed = old.leader != range.leader;
            let is_own = has_changed && [old.leader, range.leader].contains(&Some(self.own));
            range.changed_micros = range.changed_micros.max(if has_changed { now_micros } else { old.changed_micros });
            range.own_changed_micros = range.own_changed_micros.max(if is_own { now_micros } else { old.own_changed_micros });
        }
        range
    }

    /// The client is about to get a map, a refusal or a part of a round. Returns what the other nodes should hear.
    pub fn tell(&mut self, client: &mut Client, told: Told, now_micros: u64) -> Option<Notice> {
        if told != Told::Part {
            client.checked_micros = now_micros;
        } else if self.origins.of(client).map.is_some() {
            // No round is older than its map.
            return None;
        }
        let masters = self.masters.iter().filter(|_| told == Told::AllNodes);
        let named: BTreeSet<StoreId> = self.primaries.keys().chain(masters).copied().collect();
        let notice = Notice { told, primaries: named.into_iter().collect(), origin: client.origin() };
        self.origins.note(&notice, true, now_micros);
        // Stale clients do not ask the newest primary, so no node may rely on its refusals.
        let is_established =
            self.primaries.get(&self.own).is_some_and(|own| self.primaries.values().filter(|since| *since >= own).count() > 1);
        (told != Told::ToReload || is_established).then_some(notice)
    }

    /// Takes the notice that another node sent at that time.
    pub fn hear(&mut self, notice: &Notice, sent_micros: u64) {
        self.origins.note(notice, false, sent_micros);
    }

    /// A node that lags gives out a map that is stale already. It counts as fetched before the primary that it omits became one.
    fn origin_of(&self, client: &Client) -> Origin {
        let mut origin = self.origins.of(client);
        let omitted_since = self.primaries.iter().filter(|(primary, _)| origin.omits(**primary)).map(|(_, since)| *since).min();
        if let Some(since) = omitted_since {
            origin.fetched_micros = origin.fetched_micros.min(since.saturating_sub(1));
        }
        origin
    }

    /// Whether the client may be asking this node in place of its successor. redis-py 4 does so even after a reload, if the map names it as a replica.
    pub fn is_mistaken_for_primary(&self, client: &Client, is_flush: bool) -> bool {
        // A client may add up the sizes of all nodes, but none expects a replica to accept a flush.
        let is_suspect = is_flush || self.ranges.iter().any(|range| range.own_changed_micros > 0);
        is_suspect && self.is_replica() && self.origins.of(client).map == Some(Told::Primaries)
    }

    fn is_replica(&self) -> bool {
        self.has_few_shards && self.led().next().is_none()
    }

    /// Begins this node's part of a scan. The evidence of a stale map stays until the client fetches another.
    pub fn begin_scan(&self, client: &mut Client, now_micros: u64) -> Round {
        let map_micros = self.origin_of(client).map_micros(client, now_micros);
        client.checked_micros = client.checked_micros.max(map_micros);
        Round::new(map_micros, now_micros)
    }

    /// Whether the client's map seems too old to leave each shard to its leader, and the notice of a newer one may be under way.
    pub fn awaits_notice(&self, client: &Client, now_micros: u64) -> bool {
        let origin = self.origin_of(client);
        let round = Round { since_micros: now_micros, map_micros: origin.map_micros(client, now_micros) };
        self.awaits_reload(&origin, now_micros) || (client.may_outrun_notice(now_micros) && !self.is_steady(round))
    }

    /// Whether the origin was just refused, and its map still lacks a primary. That must end: a plain client may share the origin, and never reloads.
    fn awaits_reload(&self, origin: &Origin, now_micros: u64) -> bool {
        origin.first_refused_micros.is_some_and(|micros| now_micros < micros + limits::RELOAD_MICROS) && self.lacks_primary(origin)
    }

    fn lacks_primary(&self, origin: &Origin) -> bool {
        self.primaries.keys().any(|primary| *primary != self.own && origin.omits(*primary))
    }

    /// Whether a client that reloads only in the background may have begun its round without a primary. If a replica knows no map of it, the map is
    /// from before the replica's start. The origin's last map may be that of another client, so it does not clear one that asks a replica.
    fn awaits_refresh(&self, origin: &Origin, now_micros: u64) -> bool {
        let is_asked_in_error = self.is_announced_replica || (origin.map.is_none() && self.is_replica());
        is_asked_in_error || self.lacks_primary(origin) || origin.has_just_grown(now_micros)
    }

    /// Begins this node's part of a round that must cover each slot exactly once. None if it must be refused.
    pub fn begin_exact(&self, client: &mut Client, now_micros: u64) -> Option<Round> {
        let origin = self.origin_of(client);
        if self.awaits_reload(&origin, now_micros) || (client.sees_node_roles() && self.awaits_refresh(&origin, now_micros)) {
            return None;
        }
        let mut map_micros = origin.warned_micros(client, now_micros);
        if self.is_replica() && origin.map != Some(Told::AllNodes) {
            // This node may have been the only primary before its start.
            map_micros = map_micros.min(origin.refused_micros);
        }
        client.checked_micros = client.checked_micros.max(map_micros);
        Some(Round::new(map_micros, now_micros)).filter(|round| self.is_steady(*round))
    }

    /// Whether a client with a new map could begin an exact round.
    pub fn is_settled(&self, now_micros: u64) -> bool {
        self.is_steady(Round::new(now_micros, now_micros))
    }

    /// Whether the table is known to have a single shard.
    pub fn is_one_shard(&self) -> bool {
        matches!(self.ranges[..], [Range { leader: Some(_), .. }])
    }

    /// The slots that this node leads.
    pub fn led(&self) -> impl Iterator<Item = SlotRange> {
        self.ranges.iter().filter(|range| range.leader == Some(self.own)).map(|range| range.slots)
    }

    /// Whether a scan that begins now covers the whole table. A node that leads nothing is asked by a map of unknown age, or as a replica.
    pub fn scans_everything(&self) -> bool {
        [0, self.ranges.len()].contains(&self.led().count())
    }

    /// Whether every shard has kept its leader throughout the round so far, and the client knows them all.
    pub fn is_steady(&self, round: Round) -> bool {
        self.ranges.iter().all(|range| self.is_left_to_leader(range, round))
    }

    /// The slots that a scan must cover, as far as is known by now.
    fn to_scan(&self, round: Round) -> impl Iterator<Item = SlotRange> {
        let is_wanted =
            move |range: &&Range| range.leader == Some(self.own) || range.is_led_by_older_build || !self.is_left_to_leader(range, round);
        self.ranges.iter().filter(is_wanted).map(|range| range.slots)
    }

    fn is_left_to_leader(&self, range: &Range, round: Round) -> bool {
        let is_asked = |leader: StoreId| leader == self.own || self.primaries.get(&leader).is_some_and(|since| *since <= round.map_micros);
        range.leader.is_some_and(is_asked) && range.changed_micros <= round.since_micros && range.own_changed_micros <= round.map_micros
    }
}
