//! What a node tells its connections.

mod conflicts;

use super::{
    access::ClientAccess, blocked_keys::BlockedKeys, cluster_settings::Shared, connection::withdrawals::Withdrawals, latencies::Latencies,
    local_node::Local, registry::Clients,
};
use crate::shell::runtime::{clock::SystemClock, per_cpu::Counter, resources::disk_bytes, threads::HostHandle};
use bytes::Bytes;
use std::{
    ops::Deref,
    path::PathBuf,
    sync::{
        Arc, Mutex, PoisonError, RwLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};
use strata_base::FeatureLevel;
use strata_kv::{
    AllCounts, ErrorReply, Reply,
    command::{
        scan::Tickets,
        scripting::{LibraryCache, Memory},
    },
    connection::{
        acl::Users,
        pubsub::Listeners,
        session::{ClusterNode, ClusterView, LedRange, Node, NodeFacts, Session, TransactionFacts, node_id},
        settings::Settings,
        shared::CHANGED,
        statistics::Statistics,
    },
    protocol::publication::Publication,
    view::scripts::RunningScript,
};

/// Counters of a node's clients.
#[derive(Debug, Default)]
pub struct ClientCounters {
    /// Connections now.
    pub connected: AtomicU64,
    /// Connections that wait for their keys.
    pub blocked: AtomicU64,
    /// The keys that they wait for.
    pub blocked_keys: BlockedKeys,
    /// Their commands, until leaders have let go of them.
    pub withdrawals: Withdrawals,
    /// The queue of connections that move much data.
    pub turns: super::connection::Turns,
    /// Connections accepted so far.
    pub accepted: AtomicU64,
    /// Connections refused because there were too many.
    pub refused: AtomicU64,
    /// Connections without TLS so far.
    pub plaintext: AtomicU64,
    /// Connections whose TLS handshake failed, or was missing.
    pub failed_handshakes: AtomicU64,
    /// When the next of those is logged, by the monotonic clock in milliseconds.
    pub next_warning_ms: AtomicU64,
    /// Commands answered so far.
    pub commands: Counter,
    /// Error replies so far.
    pub errors: AtomicU64,
    /// What four of the counters above stood at when CONFIG RESETSTAT was last called. Metrics and client ids need them to keep rising, so INFO subtracts this.
    pub at_reset: [AtomicU64; 4],
    /// Bytes that clients have sent so far.
    pub input_bytes: Counter,
    /// Bytes that were sent to them so far.
    pub output_bytes: Counter,
    /// The transactions across shards that it has coordinated.
    pub transactions: super::router::TransactionCounts,
    /// Where commands have met such transactions, on the shards that it leads.
    pub conflicts: conflicts::Conflicts,
    /// What is left of the tables' quotas of commands and written bytes.
    pub buckets: Mutex<crate::pipeline::rate::Buckets>,
    /// Commands that those have delayed so far.
    pub delayed: AtomicU64,
    /// How long commands took.
    pub latencies: Latencies,
}

impl ClientCounters {
    /// The node's counts, and the keys of one table.
    fn transactions_of(&self, table: strata_base::TableId, spans_shards: bool) -> TransactionFacts {
        const SHOWN_KEYS_MAX: usize = 10;
        let (counts, conflicts) = (&self.transactions, &self.conflicts);
        let [committed, aborted, unknown, retries, recoveries] =
            [&counts.committed, &counts.aborted, &counts.unknown, &counts.retries, &counts.recoveries].map(|count| count.load(Relaxed));
        let (keys, waits) = (conflicts.most_frequent(table, SHOWN_KEYS_MAX), conflicts.waits.load(Relaxed));
        let conflicts = conflicts.count.load(Relaxed);
        TransactionFacts { spans_shards, committed, aborted, unknown, retries, conflicts, waits, recoveries, keys }
    }

    fn totals(&self) -> [u64; 4] {
        [self.accepted.load(Relaxed), self.refused.load(Relaxed), self.commands.sum(), self.errors.load(Relaxed)]
    }

    /// Accepted and refused connections, commands and error replies since the last reset.
    fn since_reset(&self) -> [u64; 4] {
        let totals = self.totals();
        std::array::from_fn(|at| totals[at].saturating_sub(self.at_reset[at].load(Relaxed)))
    }

    fn reset(&self) {
        self.at_reset.iter().zip(self.totals()).for_each(|(at_reset, total)| at_reset.store(total, Relaxed));
        [&self.input_bytes, &self.output_bytes].into_iter().for_each(Counter::reset);
    }
}

/// What a node tells its connections.
pub struct NodeView {
    /// The host.
    pub host: HostHandle,
    /// The clocks.
    pub clock: SystemClock,
    /// What clients did.
    pub counters: Arc<ClientCounters>,
    /// The connections.
    pub clients: Arc<Clients>,
    /// What all nodes share.
    pub shared: Shared,
    /// What CONFIG SET chose.
    pub settings: Mutex<Settings>,
    /// What is counted of commands.
    pub statistics: Statistics,
    /// What evaluation counts.
    pub local: &'static Local,
    /// The tickets of SCAN, and the numbers that they are drawn from.
    pub scan_tickets: Mutex<(Tickets, fastrand::Rng)>,
    /// The libraries that FCALLs have fetched.
    pub libraries: RwLock<LibraryCache>,
    /// Who gets in.
    pub access: Arc<ClientAccess>,
    /// The ports of plain and of cluster clients.
    pub ports: (u16, u16),
    /// The sizes that the node runs with.
    pub sizes: crate::sizing::Sizes,
    /// Knows what its memory holds.
    pub governor: Arc<crate::shell::governor::Governor>,
    /// How old what plain clients read may be, in milliseconds; none where only leaders answer them.
    pub plain_staleness_millis: Option<u64>,
    /// How long a client may take to receive replies that are under way, in milliseconds.
    pub client_write_millis: u64,
    /// The configuration file.
    pub config_file: String,
    /// The folder with the data.
    pub data_dir: PathBuf,
    /// The table of users that are bound to none; empty for the default table.
    pub default_table: Bytes,
}

/// A node as the connections of one table see it: shards, counts of keys and channels are those of the table.
pub struct NodeInTable<'a> {
    node: &'a NodeView,
    table: &'a Bytes,
}

impl Deref for NodeInTable<'_> {
    type Target = NodeView;

    fn deref(&self) -> &NodeView {
        self.node
    }
}

impl NodeView {
    /// For the connections of a table; the default table has the empty name.
    pub fn in_table<'a>(&'a self, table: &'a Bytes) -> NodeInTable<'a> {
        NodeInTable { node: self, table }
    }

    /// Milliseconds since the Unix epoch.
    pub fn now_ms(&self) -> u64 {
        self.clock.wall_ms()
    }

    /// Counts a reply.
    pub fn count(&self, reply: &Reply) {
        self.counters.commands.add(1);
        if matches!(reply, Reply::Error(_)) {
            self.counters.errors.fetch_add(1, Relaxed);
        }
    }
}

impl Node for NodeInTable<'_> {
    fn now_ms(&self) -> u64 {
        self.node.now_ms()
    }

    fn feature_level(&self) -> FeatureLevel {
        self.host.current_routes().catalog().feature_level
    }

    fn has_change_stream(&self, table: &[u8]) -> bool {
        str::from_utf8(table).is_ok_and(|name| self.host.current_routes().catalog().streams.contains_key(name))
    }

    fn facts(&self) -> NodeFacts {
        let routes = self.host.routes.borrow().clone();
        let all = routes.announced(self.table);
        let (resident, peak) = memory_bytes();
        let [total_connections_received, rejected_connections, total_commands_processed, total_error_replies] = self.counters.since_reset();
        let (cpu_user_us, cpu_system_us) = cpu_micros();
        let (disk_total_bytes, disk_free_bytes) = disk_bytes(&self.data_dir).unwrap_or_default();
        let leases = all.iter().filter_map(|route| routes.lease(route.shard)).map(|lease| lease.counts());
        let table = routes.table(self.table).map(|table| table.id);
        let [blocking_keys, blocking_keys_on_nokey] = self.counters.blocked_keys.totals();
        NodeFacts {
            default_table: self.default_table.clone(),
            transactions: table.map(|id| self.counters.transactions_of(id, routes.catalog().spans_shards(id))).unwrap_or_default(),
            blocking_keys,
            blocking_keys_on_nokey,
            cached_scripts: self.clients.scripts().count() as u64,
            strata_version: env!("CARGO_PKG_VERSION").to_owned(),
            os: "Linux".to_owned(),
            process_id: std::process::id(),
            store: self.host.store,
            plain_port: self.ports.0,
            cluster_port: self.ports.1,
            uptime_seconds: self.clock.now().monotonic_ms / 1_000,
            config_file: self.config_file.clone(),
            connected_clients: self.counters.connected.load(Relaxed),
            blocked_clients: self.counters.blocked.load(Relaxed),
            max_clients: self.sizes.connections,
            total_system_memory_bytes: self.sizes.system_memory_bytes,
            budgets: [self.sizes.info(), self.governor.report(&self.host).info()].concat(),
            integrity: self.host.integrity.info(),
            used_memory_bytes: resident,
            used_memory_rss_bytes: resident,
            used_memory_peak_bytes: peak,
            total_connections_received,
            rejected_connections,
            total_commands_processed,
            total_error_replies,
            shards_led: all.iter().filter(|route| route.leader == Some(self.host.store)).count() as u64,
            shards_held: all.iter().filter(|route| route.stores.contains(&self.host.store)).count() as u64,
            disk_total_bytes,
            disk_free_bytes,
            cpu_user_us,
            cpu_system_us,
            counts: leases.fold(AllCounts::NONE, |mut sum, one| {
                sum += one;
                sum
            }),
            tracking_clients: self.clients.tracked.clients(),
            net_input_bytes: Some(self.counters.input_bytes.sum()),
            net_output_bytes: Some(self.counters.output_bytes.sum()),
            expired_keys: Some(self.local.expired.sum()),
            evicted_clients: Some(
                self.clients.evictor.evicted.load(Relaxed).saturating_sub(self.clients.evictor.evicted_at_reset.load(Relaxed)),
            ),
            keyspace_hits: Some(self.local.hits.sum()),
            keyspace_misses: Some(self.local.misses.sum()),
        }
    }

    fn cluster(&self) -> ClusterView {
        let routes = self.host.routes.borrow().clone();
        let stores: Vec<_> = routes.nodes().map(|node| node.store).collect();
        let place = |store| stores.iter().position(|of| *of == store);
        let nodes = routes.nodes().map(|node| ClusterNode {
            id: node_id(node.store),
            host: node.client_host.clone(),
            port: node.cluster_port,
            is_me: node.store == self.host.store,
            is_connected: !routes.silent.contains(&node.store),
        });
        let all = routes.announced(self.table);
        let ranges: Vec<LedRange> = all
            .iter()
            .filter_map(|route| {
                // Some clients never ask again for slots that were missing once. During an election they are sent to a member, which holds their
                // commands and then redirects them.
                let member = route.stores.iter().filter(|store| **store == self.host.store).chain(&route.stores);
                let leader = route.leader.iter().chain(member).find_map(|store| place(*store))?;
                let replicas = route
                    .stores
                    .iter()
                    .filter_map(|store| place(*store))
                    .filter(|index| routes.announces_replicas(&all, route) && *index != leader)
                    .collect();
                Some(LedRange { slots: route.slots.served(), leader, replicas })
            })
            .collect();
        let covered: u32 = ranges.iter().map(|range| range.slots.served_count()).sum();
        let led: u32 = all.iter().filter(|route| route.leader.and_then(place).is_some()).map(|route| route.slots.served_count()).sum();
        ClusterView {
            nodes: nodes.collect(),
            is_ok: led == u32::from(strata_base::SLOT_COUNT),
            leaderless_slots: covered - led,
            epoch: all.iter().map(|route| route.epoch.0).max().unwrap_or(0),
            ranges,
        }
    }

    fn users(&self) -> Arc<Users> {
        self.shared.users().clone()
    }

    fn change_users(&self, from: &Arc<Users>, to: Users) -> Result<(), ErrorReply> {
        if self.users() != *from {
            return Err(CHANGED);
        }
        self.shared.change_users(to)
    }

    fn settings(&self) -> Settings {
        Settings { keyspace_events: self.shared.notifications(), ..self.settings.lock().unwrap_or_else(PoisonError::into_inner).clone() }
    }

    fn change_settings(&self, settings: Settings) -> Result<(), ErrorReply> {
        self.statistics.adjust(&settings);
        self.shared.change_notifications(settings.keyspace_events);
        *self.settings.lock().unwrap_or_else(PoisonError::into_inner) = settings;
        Ok(())
    }

    fn statistics(&self) -> &Statistics {
        &self.statistics
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        let read = std::fs::File::open("/dev/urandom").and_then(|mut source| std::io::Read::read_exact(&mut source, bytes));
        assert!(read.is_ok(), "a password that others may guess is none: /dev/urandom cannot be read");
    }

    fn unblock_client(&self, id: u64, with_error: bool) -> bool {
        self.counters.withdrawals.interrupt(id, || self.clients.unblock(id, with_error))
    }

    fn remember_script(&self, hash: &str, script: Bytes) {
        self.clients.scripts().remember(hash, script);
    }

    fn script(&self, hash: &str) -> Option<Bytes> {
        self.clients.scripts().find(hash)
    }

    fn running_scripts(&self) -> Vec<RunningScript> {
        if self.local.scripts.is_empty() {
            return Vec::new();
        }
        let table = self.host.routes.borrow().table(self.table).map(|table| table.id);
        table.map(|table| self.local.scripts.of(table, self.clock.monotonic_ms())).unwrap_or_default()
    }

    fn forget_scripts(&self) {
        self.clients.scripts().clear();
    }

    fn compile_memory(&self) -> Memory {
        self.clients.scripts().compile_memory
    }

    fn with_listeners(&self, see: &mut dyn FnMut(&mut Listeners)) {
        self.clients.with_listeners(self.table, see);
    }

    fn publish(&self, publication: Publication) -> u64 {
        self.clients.publish(self.table, publication)
    }

    fn other_clients(&self, me: u64) -> Vec<Session> {
        self.clients.sessions().into_iter().filter(|session| session.id != me).collect()
    }

    fn close_client(&self, id: u64) -> bool {
        self.counters.withdrawals.interrupt(id, || self.clients.kill(id))
    }

    /// Those that are also metrics go on counting.
    fn reset_statistics(&self) {
        let Local { hits, misses, expired, .. } = self.local;
        [hits, misses, expired].into_iter().for_each(Counter::reset);
        self.counters.conflicts.forget_keys();
        self.counters.reset();
        self.clients.evictor.evicted_at_reset.store(self.clients.evictor.evicted.load(Relaxed), Relaxed);
    }

    fn replicas_holding_writes(&self) -> u64 {
        let routes = self.host.routes.borrow().clone();
        routes.announced(self.table).iter().map(|route| route.stores.len() as u64 / 2).min().unwrap_or(0)
    }
}

/// Resident memory now and at its peak, in bytes, as the kernel counts it.
pub(in crate::shell) fn memory_bytes() -> (u64, u64) {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let value = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name))?;
        Some(line.trim().trim_end_matches(" kB").parse::<u64>().ok()? * 1_024)
    };
    (value("VmRSS:").unwrap_or(0), value("VmHWM:").unwrap_or(0))
}

/// CPU time of this process in user mode and in the kernel, in microseconds.
pub(in crate::shell) fn cpu_micros() -> (u64, u64) {
    // The kernel counts in hundredths of a second towards programs. The second field is the program's name, which may hold spaces.
    const TICK_MICROS: u64 = 10_000;
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
    let micros = |nth: usize| fields.get(nth).and_then(|field| field.parse::<u64>().ok()).unwrap_or(0) * TICK_MICROS;
    (micros(11), micros(12))
}
