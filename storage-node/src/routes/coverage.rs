//! Which slots a node covers when a cluster client asks for all keys.
//!
//! Such a client sends SCAN, KEYS, DBSIZE or a flush to each primary of its slot map, and joins the replies. That is one *round*. Each node answers
//! for the slots that it leads. No key is named, so no MOVED corrects the client, and a round can go wrong in three ways:
//!
//! | what happens | SCAN | KEYS, DBSIZE, flushes |
//! | --- | --- | --- |
//! | a leader changes during the round | also covers that shard | are refused |
//! | the slot map lacks a primary | is refused | are refused |
//! | the slot map names a node that leads nothing | covers all shards | are refused |
//!
//! A refusal makes the client reload its map and repeat the round. The protocol tells a node neither when a round began nor how old the map is, so
//! the node assumes the earliest time for which it has evidence: see [`Client`]. All times are monotonic microseconds.

pub mod limits;
mod scans;
#[cfg(test)]
mod tests;

use super::{Route, RouteTable};
use bytes::Bytes;
pub use scans::{Scan, Scans};
use std::collections::BTreeMap;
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
    /// Since when each other node has led at least one shard.
    primaries: BTreeMap<StoreId, u64>,
    /// Some clients fetch the slot map on a connection that they then close.
    hosts: BTreeMap<String, Host>,
}

/// What this node has told the clients at one address.
#[derive(Debug)]
struct Host {
    /// The time of the oldest slot map that they may have.
    since_micros: u64,
    /// Whether the last map was that of CLUSTER NODES, which calls every node a master.
    asks_every_node: bool,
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

/// What a connection shows of the age of its client's slot map.
#[derive(Clone, Debug)]
pub struct Client {
    host: String,
    /// When it connected, fetched the map, or was last checked.
    since_micros: u64,
    /// Whether it has fetched the map itself. The maps of its host then belong to other clients.
    has_map: bool,
    /// Whether it was told to reload its map, and its caller has yet to get an error.
    pub is_redirected: bool,
}

/// The changes of leaders that may fall into a client's round.
#[derive(Clone, Copy, Debug)]
pub struct Round {
    /// Every later change counts. A node has to notice those between two others, since it may be the only one that is being asked then.
    since_micros: u64,
    /// This node's own gains and losses count from here on, for a client that pauses between two nodes.
    own_since_micros: u64,
    /// Whether a node has become a primary that the client may not ask.
    pub lacks_primary: bool,
}

impl Client {
    /// A client that has just connected from `host:port`.
    pub fn new(address: &str, now_micros: u64) -> Client {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host).to_owned();
        Client { host, since_micros: now_micros, has_map: false, is_redirected: false }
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
        Leaders { own, ranges: Vec::new(), primaries: BTreeMap::new(), hosts: BTreeMap::new() }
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
        let others = self.ranges.iter().filter_map(|range| range.leader).filter(|leader| *leader != self.own);
        self.primaries = others.map(|leader| (leader, self.primaries.get(&leader).copied().unwrap_or(now_micros))).collect();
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

    /// The client is about to get the slot map.
    pub fn announce(&mut self, client: &mut Client, names_every_node: bool, now_micros: u64) {
        (client.since_micros, client.has_map) = (now_micros, true);
        self.remember_host(&client.host, now_micros).asks_every_node = names_every_node;
    }

    fn remember_host(&mut self, address: &str, since_micros: u64) -> &mut Host {
        if self.hosts.len() >= limits::HOSTS_MAX
            && !self.hosts.contains_key(address)
            && let Some(oldest) = self.hosts.iter().min_by_key(|(_, host)| host.since_micros).map(|(address, _)| address.clone())
        {
            self.hosts.remove(&oldest);
        }
        self.hosts.entry(address.to_owned()).or_insert(Host { since_micros, asks_every_node: false })
    }

    /// Whether this node leads nothing, and the client may be asking it in place of its successor. One refusal does not cure every client.
    pub fn is_mistaken_for_primary(&self, client: &Client, is_flush: bool) -> bool {
        // A script may add up the sizes of all nodes, but none expects a replica to accept a flush.
        let is_suspect = is_flush || self.ranges.iter().any(|range| range.own_changed_micros > 0);
        is_suspect && self.led().next().is_none() && !self.hosts.get(&client.host).is_some_and(|host| host.asks_every_node)
    }

    /// Begins this node's part of a round. The client's map counts as current from now on: either it is, or the caller refuses the command.
    pub fn begin_round(&mut self, client: &mut Client, now_micros: u64) -> Round {
        let mut map_micros = std::mem::replace(&mut client.since_micros, now_micros);
        if !client.has_map {
            if self.led().next().is_none() {
                // No current map names this node. It may have led before its start.
                self.remember_host(&client.host, 0);
            }
            if let Some(host) = self.hosts.get_mut(&client.host) {
                map_micros = map_micros.min(std::mem::replace(&mut host.since_micros, now_micros));
            }
        }
        Round {
            since_micros: now_micros.saturating_sub(limits::SETTLE_MICROS),
            own_since_micros: map_micros.max(now_micros.saturating_sub(limits::PAUSE_MICROS_MAX)),
            lacks_primary: self.primaries.values().any(|since| *since > map_micros),
        }
    }

    /// The slots that this node leads.
    pub fn led(&self) -> impl Iterator<Item = SlotRange> {
        self.ranges.iter().filter(|range| range.leader == Some(self.own)).map(|range| range.slots)
    }

    /// Whether a scan that begins now covers the whole table. A node that leads nothing is asked by a map of unknown age, or as a replica.
    pub fn scans_everything(&self) -> bool {
        [0, self.ranges.len()].contains(&self.led().count())
    }

    /// Whether every shard has kept its leader throughout the round so far.
    pub fn is_steady(&self, round: Round) -> bool {
        self.ranges.iter().all(|range| range.is_steady(round))
    }

    /// The slots that a scan must cover, as far as is known by now.
    fn to_scan(&self, round: Round) -> impl Iterator<Item = SlotRange> {
        let is_wanted = move |range: &&Range| range.leader == Some(self.own) || range.is_led_by_older_build || !range.is_steady(round);
        self.ranges.iter().filter(is_wanted).map(|range| range.slots)
    }
}

impl Range {
    fn is_steady(&self, round: Round) -> bool {
        self.leader.is_some() && self.changed_micros <= round.since_micros && self.own_changed_micros <= round.own_since_micros
    }
}
