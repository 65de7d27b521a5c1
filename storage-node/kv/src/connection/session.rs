//! The commands that a connection's own node answers: what they see, and what they may change.
//!
//! The host asks [`Session::admit`] before it dispatches any call, evaluates those of [`Run::Connection`](crate::command::Run) with
//! [`Call::answer`], and asks [`Session::takes_reply`] once per request, in their order, whether its reply may go out.

use crate::{
    AllCounts, ErrorReply, Failure, Protocol, Reply,
    command::{
        Call, Run,
        scripting::{Memory, running},
    },
    connection::{
        acl::{DEFAULT_USER, Denial, Rights, User, Users},
        pubsub::{self, Kind, Listeners},
        settings::Settings,
        statistics::{Refusal, Statistics},
        tracking::{Mode, Tracking},
        transaction::{Execution, Queue},
    },
    format::record::Keyspace,
    limits,
    protocol::{error::shown, publication::Publication},
    view::scripts::RunningScript,
};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write,
    sync::Arc,
};
use strata_base::{FeatureLevel, Hlc, SlotRange, StoreId};
use xxhash_rust::xxh3::xxh3_128;

/// The version of Redis whose behaviour is ours.
pub const REDIS_VERSION: &str = "7.2.0";

/// The reply to a call that waits for EXEC.
pub const QUEUED: Reply = Reply::Status("QUEUED");

/// What a connection may call while it only listens; the first ones cannot be part of a transaction.
const LISTENING: &[&str; 9] =
    &["subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe", "sunsubscribe", "ping", "quit", "reset"];

/// Evaluates a call on the node that the connection is with.
pub type ConnectionCommand = fn(&[Bytes], &mut Session, &dyn Node) -> Result<Reply, Failure>;

/// Which of a node's two client ports a connection came in by: RESP cannot tell what a client understands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Port {
    /// 6379, for clients that know of one server: the node forwards and splits, and cluster support is off.
    #[default]
    Plain,
    /// 6380, for clients that speak Redis Cluster: the node redirects.
    Cluster,
}

/// What CLIENT REPLY chose.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Replies {
    /// Every request has one.
    #[default]
    On,
    /// None has.
    Off,
    /// This many requests more go without a reply, the one that asked included.
    Skip(u8),
}

/// The memory that a connection holds, for CLIENT LIST.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClientMemory {
    /// Requests that are not answered yet.
    pub input_bytes: usize,
    /// Replies and messages that are not sent yet.
    pub output_bytes: usize,
    /// Both, and the connection itself.
    pub total_bytes: usize,
}

/// What a connection remembers between requests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Session {
    /// The number that CLIENT ID answers; unique per node process.
    pub id: u64,
    /// The port the connection came in by.
    pub port: Port,
    /// The protocol of its replies.
    pub protocol: Protocol,
    /// Whether the password was given, or none is needed.
    pub is_authenticated: bool,
    /// Whose rules hold for it.
    pub user: Bytes,
    /// That user as of the last call, once the connection is authenticated.
    pub admitted_as: Option<Arc<User>>,
    /// The name of that user's table, as of the last call; empty for the default table.
    pub table: Bytes,
    /// The name given by CLIENT SETNAME.
    pub name: Bytes,
    /// Given by CLIENT SETINFO.
    pub library_name: Bytes,
    /// Given by CLIENT SETINFO.
    pub library_version: Bytes,
    /// Whether READONLY was given: followers may answer reads on the cluster port. On the plain port a setting says so.
    pub is_read_only: bool,
    /// Whether CLIENT NO-EVICT was given: among stalled clients, it is closed last.
    pub is_spared_from_eviction: bool,
    /// Whether CLIENT NO-TOUCH was given; there is no idle time to touch.
    pub is_without_touch: bool,
    /// Whether the connection closes after this reply.
    pub is_closing: bool,
    /// The peer, `host:port`.
    pub address: String,
    /// Our end, `host:port`.
    pub local_address: String,
    /// When it was accepted, in milliseconds since the Unix epoch.
    pub connected_ms: u64,
    /// When its last request came, in milliseconds since the Unix epoch; set by the host.
    pub active_ms: u64,
    /// The full name of the command it called last; set by [`Session::admit`].
    pub last_command: &'static str,
    /// Whether requests have replies; see [`Session::takes_reply`].
    pub replies: Replies,
    /// What waits for EXEC, after MULTI.
    pub transaction: Option<Queue>,
    /// Keys that EXEC depends on, each by its database, with the HLC of its last write when it was watched.
    pub watched: BTreeMap<(u8, Bytes), Hlc>,
    /// What it listens to.
    pub subscriptions: BTreeSet<(Kind, Bytes)>,
    /// Which keys it hears of when they change, after CLIENT TRACKING ON.
    pub tracking: Option<Tracking>,
    /// Whether CLIENT CACHING came right before the current call, or before its transaction.
    pub has_caching_choice: bool,
    /// Whether it hears the commands of the node, after MONITOR.
    pub is_monitor: bool,
    /// The database that SELECT chose; how keys are spread is set by the host.
    pub keyspace: Keyspace,
    /// Set by the host before the session is shown.
    pub memory: ClientMemory,
}

impl Session {
    /// A new connection on `port`, accepted now. The host fills in the addresses.
    pub fn new(id: u64, port: Port, node: &dyn Node) -> Session {
        let (now_ms, users) = (node.now_ms(), node.users());
        let (is_authenticated, user) = (!users.require_password(), Bytes::from_static(DEFAULT_USER));
        let admitted_as = users.shared(&user).filter(|_| is_authenticated).cloned();
        Session { id, port, is_authenticated, user, admitted_as, connected_ms: now_ms, active_ms: now_ms, ..Session::default() }
    }

    /// Whether the connection may make this call at all; asked before every dispatch, in the order of requests. What only a shard can check goes along with the call.
    pub fn admit(&mut self, call: &mut Call, users: &Users, node: &dyn Node) -> Result<(), ErrorReply> {
        if !self.is_authenticated && !call.spec.flags.contains(&"no_auth") {
            return Err(ErrorReply::NO_AUTH);
        }
        if self.only_listens() && !LISTENING.contains(&call.spec.name) {
            return Err(pubsub::only_listens(call.spec.name));
        }
        self.has_caching_choice &= self.last_command == "client|caching" || self.transaction.is_some();
        self.last_command = call.spec.name;
        let Some(user) = users.shared(&self.user).filter(|user| self.follows(user)) else {
            // The user was deleted or displaced, perhaps by way of another node.
            self.is_closing = true;
            return Err(ErrorReply::NO_AUTH);
        };
        self.check(user, call, node).map_err(|denial| denial.error(&self.user))?;
        if self.table != user.table() {
            self.table = user.table().clone();
        }
        call.qualify_client(&self.user);
        if Rights::matter_for(call) {
            call.rights = users.rights_of(&self.user);
        }
        if self.port == Port::Plain && call.spec.group == "cluster" {
            return Err(ErrorReply::CLUSTER_DISABLED);
        }
        running::refuse_while_busy(call, node).map_err(|busy| self.abort_exec(call, busy))
    }

    /// Likewise for a call that the last one makes, as HOP does. A choice of CLIENT CACHING holds for all of them.
    pub fn admit_part(&mut self, call: &mut Call, users: &Users, node: &dyn Node) -> Result<(), ErrorReply> {
        let (before, admitted) = ((self.last_command, self.has_caching_choice), self.admit(call, users, node));
        (self.last_command, self.has_caching_choice) = before;
        admitted
    }

    /// The reply to a refused call. A refused EXEC ends its transaction.
    fn abort_exec(&mut self, call: &Call, refusal: ErrorReply) -> ErrorReply {
        if !matches!(call.spec.run, Run::Exec) {
            return refusal;
        }
        (self.transaction, self.watched) = (None, BTreeMap::new());
        ErrorReply::new(format!("EXECABORT Transaction discarded because of: {refusal}"))
    }

    /// Whether its user may read every key, as of the last call.
    pub(crate) fn may_read_all_keys(&self) -> bool {
        self.admitted_as.as_ref().is_some_and(|user| user.reads_all_keys())
    }

    /// Takes over changes of the connection's user; false if another one has its name now.
    fn follows(&mut self, user: &Arc<User>) -> bool {
        let Some(before) = self.admitted_as.as_mut().filter(|before| !Arc::ptr_eq(before, user)) else { return true };
        let is_same = !user.displaces(before);
        if is_same {
            *before = user.clone();
        }
        is_same
    }

    /// Whether the connection can do nothing but listen: in RESP2 a reply could not be told from a message.
    pub(crate) fn only_listens(&self) -> bool {
        self.protocol == Protocol::Resp2 && !self.subscriptions.is_empty()
    }

    /// Whether the rules of the connection's user allow a call; what they do not is remembered for ACL LOG.
    fn check(&self, user: &User, call: &Call, node: &dyn Node) -> Result<(), Denial> {
        user.check(call, node.feature_level()).inspect_err(|denial| self.remember_denial(denial, node))
    }

    /// Whether the user, as it is now, may read the change stream by a call that was admitted earlier.
    pub fn check_change_stream(&mut self, call: &Call, node: &dyn Node) -> Result<(), ErrorReply> {
        const GONE: ErrorReply = ErrorReply::fixed("NOPERM the user was removed or bound to another table during the call: log in again");
        let users = node.users();
        let user = users.shared(&self.user).filter(|user| self.follows(user) && self.table == user.table()).ok_or(GONE)?;
        let checked = user.check_change_stream(call, node.feature_level());
        checked
            .inspect_err(|denial| self.remember_denial(denial, node))
            .map_err(|denial| ErrorReply::new(format!("NOPERM {}", user.explain_change_stream(&denial, node.feature_level()))))
    }

    fn remember_denial(&self, denial: &Denial, node: &dyn Node) {
        let (reason, object) = match denial {
            Denial::Command(name) => ("command", name.as_bytes()),
            Denial::Key(_, key) => ("key", &key[..]),
            Denial::Channel(_, channel) => ("channel", &channel[..]),
        };
        self.remember_refusal(reason, object, &self.user, node);
    }

    /// Remembers for ACL LOG that a user was refused something.
    pub(crate) fn remember_refusal(&self, reason: &'static str, object: &[u8], user: &[u8], node: &dyn Node) {
        let now_ms = node.now_ms();
        // A copy, and of its beginning only: what is remembered must not keep a request alive.
        let remembered = |text: &[u8]| Bytes::copy_from_slice(&text[..text.len().min(limits::SHOWN_BYTES_MAX)]);
        node.statistics().refuse(Refusal {
            id: 0,
            count: 1,
            reason,
            context: if self.transaction.is_some() { "multi" } else { "toplevel" },
            object: remembered(object),
            user: remembered(user),
            client: self.describe(now_ms).chars().take(limits::LOGGED_CLIENT_BYTES_MAX).collect(),
            created_ms: now_ms,
            updated_ms: now_ms,
        });
    }

    /// The call, if it is to be dispatched now. After MULTI most calls wait for EXEC instead, and the client reads [`QUEUED`].
    pub fn take(&mut self, mut call: Call) -> Result<Option<Call>, ErrorReply> {
        const WATCHES_TOO_MUCH: ErrorReply = ErrorReply::fixed("ERR a connection watches at most 65535 keys");
        if matches!(call.spec.run, Run::Watch(_)) && self.watched.len() + call.arguments.len() > limits::WATCHED_KEYS_MAX {
            return Err(WATCHES_TOO_MUCH);
        }
        call.keyspace = self.keyspace;
        let stands_alone = matches!(call.spec.run, Run::UntilArchived(_) | Run::Hop) || call.is_once();
        let Some(transaction) = &mut self.transaction else { return Ok(Some(call)) };
        match (call.spec.name, call.spec.run) {
            ("multi" | "discard" | "quit" | "reset", _) | (_, Run::Exec) => Ok(Some(call)),
            (_, Run::Watch(_)) => Err(ErrorReply::fixed("ERR WATCH inside MULTI is not allowed")),
            // With any other number of names it has several replies, which would break the reply of EXEC.
            (name, _) if name.ends_with("unsubscribe") && call.arguments.len() == 2 => transaction.push(call).map(|()| None),
            _ if stands_alone || ["save", "monitor"].contains(&call.spec.name) || LISTENING[..6].contains(&call.spec.name) => {
                transaction.refuse();
                Err(ErrorReply::fixed("ERR Command not allowed inside a transaction"))
            }
            _ => transaction.push(call).map(|()| None),
        }
    }

    /// A request was no call, or may not be made: a transaction that it belongs to is not executed.
    pub fn refuse(&mut self) {
        self.transaction.iter_mut().for_each(Queue::refuse);
    }

    /// Ends the transaction of a call of [`Run::Exec`], and says what to do for it.
    pub fn execute(&mut self, node: &dyn Node) -> Result<Execution, ErrorReply> {
        let queue = self.transaction.take().ok_or(ErrorReply::fixed("ERR EXEC without MULTI"))?;
        let (users, watched) = (node.users(), std::mem::take(&mut self.watched));
        let mut execution = Execution::new(queue, watched, (self.port, self.keyspace), users.rights_of(&self.user))?;
        if let Some(user) = users.get(&self.user) {
            // Rules may have changed since its calls were queued.
            execution.refuse_calls(|call| self.check(user, call, node).map_err(|denial| denial.since_queued()));
        }
        Ok(execution)
    }

    /// Remembers what a shard replied to a call of [`Run::Watch`]; gives the reply for the client.
    pub fn watch(&mut self, call: &Call, reply: Reply) -> Reply {
        let Reply::Array(written) = reply else { return reply };
        let hlcs =
            written.iter().filter_map(|hlc| if let Reply::Integer(hlc) = hlc { Some(Hlc::from_u64(hlc.cast_unsigned())) } else { None });
        for (key, hlc) in call.arguments[1..].iter().zip(hlcs) {
            // The first look counts.
            self.watched.entry((call.keyspace.database, key.clone())).or_insert(hlc);
        }
        Reply::OK
    }

    /// Whether the reply of the request just dispatched may go out (CLIENT REPLY). Asked exactly once per request, errors included, in
    /// the order of requests.
    pub fn takes_reply(&mut self) -> bool {
        match self.replies {
            Replies::On => true,
            Replies::Off => false,
            Replies::Skip(more) => {
                self.replies = if more > 1 { Replies::Skip(more - 1) } else { Replies::On };
                false
            }
        }
    }

    /// Back to how the connection began, as RESET does.
    pub(crate) fn reset(&mut self, node: &dyn Node) {
        pubsub::leave(self, node);
        *self = Session {
            address: std::mem::take(&mut self.address),
            local_address: std::mem::take(&mut self.local_address),
            library_name: std::mem::take(&mut self.library_name),
            library_version: std::mem::take(&mut self.library_version),
            connected_ms: self.connected_ms,
            active_ms: self.active_ms,
            last_command: self.last_command,
            keyspace: Keyspace { database: 0, ..self.keyspace },
            ..Session::new(self.id, self.port, node)
        };
    }

    /// One line of CLIENT LIST, without its end.
    pub fn describe(&self, now_ms: u64) -> String {
        let mut flags = String::new();
        for (is_set, flag) in [
            (self.is_monitor, 'O'),
            (!self.subscriptions.is_empty(), 'P'),
            (self.transaction.is_some(), 'x'),
            (self.tracking.is_some(), 't'),
            (self.tracking.as_ref().is_some_and(|tracking| tracking.mode == Mode::Broadcast), 'B'),
            (self.is_closing, 'c'),
            (self.is_read_only, 'r'),
            (self.is_spared_from_eviction, 'e'),
            (self.is_without_touch, 'T'),
        ] {
            flags.extend(is_set.then_some(flag));
        }
        let seconds_since = |then_ms: u64| now_ms.saturating_sub(then_ms) / 1_000;
        let subscribed = |kind: Kind| self.subscriptions.iter().filter(|(of, _)| *of == kind).count();
        let ClientMemory { input_bytes, output_bytes, total_bytes } = self.memory;
        let mut line = String::new();
        write!(
            line,
            "id={} addr={} laddr={} fd=0 name={} age={} idle={} flags={} db={} sub={} psub={} ssub={} multi={} qbuf={input_bytes} qbuf-free=0 argv-mem=0 \
             multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem={output_bytes} tot-mem={total_bytes} events=r cmd={} user={} redir={} resp={} lib-name={} lib-ver={}",
            self.id,
            self.address,
            self.local_address,
            self.name.escape_ascii(),
            seconds_since(self.connected_ms),
            seconds_since(self.active_ms),
            if flags.is_empty() { "N" } else { &flags },
            self.keyspace.database,
            subscribed(Kind::Channel),
            subscribed(Kind::Pattern),
            subscribed(Kind::Shard),
            self.transaction.as_ref().map_or(-1, |transaction| transaction.len() as i64),
            if self.last_command.is_empty() { "NULL" } else { self.last_command },
            self.user.escape_ascii(),
            self.redirect(),
            self.protocol.number(),
            self.library_name.escape_ascii(),
            self.library_version.escape_ascii(),
        )
        .expect("a string takes every write");
        line
    }
}

impl Call {
    /// Evaluates a call of [`Run::Connection`].
    pub fn answer(&self, session: &mut Session, node: &dyn Node) -> Reply {
        let Run::Connection(evaluate) = self.spec.run else {
            unreachable!("'{}' is evaluated by a shard, not by the connection", self.spec.name)
        };
        match evaluate(&self.arguments, session, node) {
            Ok(reply) => reply,
            Err(Failure::Reply(error)) => Reply::Error(error),
            Err(Failure::Read(error)) => Reply::Error(ErrorReply::new(format!("ERR {error}"))),
        }
    }
}

/// What a node tells its connections, as plain facts at this moment.
pub trait Node {
    /// Milliseconds since the Unix epoch.
    fn now_ms(&self) -> u64;

    /// The feature level in effect, as far as this node knows.
    fn feature_level(&self) -> FeatureLevel;

    /// Whether the table of this name has a change stream.
    fn has_change_stream(&self, table: &[u8]) -> bool;

    /// What INFO shows.
    fn facts(&self) -> NodeFacts;

    /// Who leads which slots, as far as this node knows.
    fn cluster(&self) -> ClusterView;

    /// The users of the cluster, as far as this node knows. Where the KVCluster, or the configuration
    /// file, gives `default` a password, [`Users::with_password`] puts it in; without anything set they are [`Users::default`].
    fn users(&self) -> Arc<Users>;

    /// Makes `to` the users of the cluster, provided that they still are `from`: two nodes may change them at the same time. Where they are not, or
    /// the cluster cannot agree now, nothing changes and the error says so. All nodes must learn of them, and keep them: as text, by [`Users::lines`] and
    /// [`Users::parse`]. A password of `default` that the KVCluster gives cannot change here.
    fn change_users(&self, from: &Arc<Users>, to: Users) -> Result<(), ErrorReply>;

    /// What CONFIG SET chose; [`Settings::default`] when the node begins.
    fn settings(&self) -> Settings;

    /// Keeps what CONFIG SET chose, and calls [`Statistics::adjust`]. The leader of a shard decides which events of its keys are published, so all nodes must
    /// learn of `keyspace_events`; the error says why that is not possible now.
    fn change_settings(&self, settings: Settings) -> Result<(), ErrorReply>;

    /// What this node counts of its commands. The node calls [`Statistics::record`] after each, and [`Statistics::reject`] for what [`Session::admit`] or the
    /// command table refused.
    fn statistics(&self) -> &Statistics;

    /// Fills the buffer with random bytes that nobody can guess: passwords are made of them.
    fn fill_random(&self, bytes: &mut [u8]);

    /// How many voters beside the leader surely hold every write acknowledged so far: half of the voters, rounded down, since a write is
    /// on a quorum's disks before its reply. The answer of WAIT; 1 with three replicas, 0 with one.
    fn replicas_holding_writes(&self) -> u64;

    /// The other connections of this node, for CLIENT LIST and KILL.
    fn other_clients(&self, me: u64) -> Vec<Session> {
        let _ = me;
        Vec::new()
    }

    /// Closes another connection; whether there was one.
    fn close_client(&self, id: u64) -> bool {
        let _ = id;
        false
    }

    /// Lets somebody look at who listens to what on this node, or change it.
    fn with_listeners(&self, see: &mut dyn FnMut(&mut Listeners));

    /// Tells everybody who listens, on all nodes; how many of this node did.
    fn publish(&self, publication: Publication) -> u64;

    /// Remembers a script by its hash, which is in lower case: until [`Node::forget_scripts`], or until others need the room.
    /// [`Scripts`](crate::command::scripting::Scripts) does all three.
    fn remember_script(&self, hash: &str, script: Bytes);

    /// The memory in which a connection compiles a script to check it.
    fn compile_memory(&self) -> Memory {
        Memory::AMPLE
    }

    /// The script of a hash, if the node remembers it.
    fn script(&self, hash: &str) -> Option<Bytes>;

    /// The long scripts of the connection's table that this node runs now. It is asked for every command.
    fn running_scripts(&self) -> Vec<RunningScript>;

    /// Forgets all scripts.
    fn forget_scripts(&self);

    /// Ends the waiting of another connection (BLPOP and the like) as if its time were over, or with [`ErrorReply::UNBLOCKED`]; whether it waited.
    fn unblock_client(&self, id: u64, with_error: bool) -> bool;

    /// Sets the counters of INFO's stats back to zero, those of [`NodeFacts`]; [`Node::statistics`] are reset beside them.
    fn reset_statistics(&self) {}
}

/// What a node has counted of transactions across shards, in all tables.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TransactionFacts {
    /// Whether the connection's table has them.
    pub spans_shards: bool,
    /// Those that it has coordinated, and that have committed.
    pub committed: u64,
    /// Those that have ended without effect.
    pub aborted: u64,
    /// Those of unknown outcome.
    pub unknown: u64,
    /// Their attempts beyond the first.
    pub retries: u64,
    /// How often anything has met a held key on a shard that it leads.
    pub conflicts: u64,
    /// How often that has waited.
    pub waits: u64,
    /// Its attempts to finish one whose coordinator was silent.
    pub recoveries: u64,
    /// The keys of the connection's table that were met most often, with their counts.
    pub keys: Vec<(Bytes, u64)>,
}

/// What INFO shows of a node: plain data, all of it as of now. What a node does not count is none, and INFO does not show it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NodeFacts {
    /// Our own version; Redis's is [`REDIS_VERSION`].
    pub strata_version: String,
    /// The table of users that are bound to none; empty for the default table. A scratch copy may choose another.
    pub default_table: Bytes,
    /// The operating system and machine, as `uname` says.
    pub os: String,
    /// The process id.
    pub process_id: u32,
    /// The store of this node.
    pub store: StoreId,
    /// The port of plain clients.
    pub plain_port: u16,
    /// The port of cluster clients.
    pub cluster_port: u16,
    /// Since the process began, in seconds.
    pub uptime_seconds: u64,
    /// The configuration file.
    pub config_file: String,
    /// Connections now.
    pub connected_clients: u64,
    /// Connections that wait for their keys, as after BLPOP.
    pub blocked_clients: u64,
    /// Keys that they wait for.
    pub blocking_keys: u64,
    /// Those of these keys whose deletion ends a wait, as after XREADGROUP.
    pub blocking_keys_on_nokey: u64,
    /// Scripts that the node remembers.
    pub cached_scripts: u64,
    /// Connections that track keys for their caches.
    pub tracking_clients: u64,
    /// Connections that are allowed at once.
    pub max_clients: u64,
    /// Memory that caches, buffers and queues hold by their own count, in bytes.
    pub used_memory_bytes: u64,
    /// Resident memory of the process, in bytes.
    pub used_memory_rss_bytes: u64,
    /// The largest resident memory so far, in bytes.
    pub used_memory_peak_bytes: u64,
    /// Size of the file system with the data, in bytes.
    pub disk_total_bytes: u64,
    /// Bytes that are free on it.
    pub disk_free_bytes: u64,
    /// Connections accepted so far.
    pub total_connections_received: u64,
    /// Connections refused because there were too many.
    pub rejected_connections: u64,
    /// Commands evaluated so far.
    pub total_commands_processed: u64,
    /// Error replies so far.
    pub total_error_replies: u64,
    /// Shards that this node leads.
    pub shards_led: u64,
    /// Shards of which it holds a replica.
    pub shards_held: u64,
    /// System time of the process, in microseconds.
    pub cpu_system_us: u64,
    /// User time of the process, in microseconds.
    pub cpu_user_us: u64,
    /// Keys of the shards that it leads.
    pub counts: AllCounts,
    /// Memory of the machine, or what the container may use of it, in bytes.
    pub total_system_memory_bytes: Option<u64>,
    /// The sizes that follow from the node's memory, in bytes, by their names in INFO.
    pub budgets: Vec<(&'static str, u64)>,
    /// What is known of damage on the disk and of the scrub, by the names in INFO.
    pub integrity: Vec<(String, String)>,
    /// Bytes that clients sent so far.
    pub net_input_bytes: Option<u64>,
    /// Bytes that were sent to clients so far.
    pub net_output_bytes: Option<u64>,
    /// Keys that this node removed since their time was over, as leader of their shard.
    pub expired_keys: Option<u64>,
    /// Its transactions across shards.
    pub transactions: TransactionFacts,
    /// Clients that were closed for the memory that they held.
    pub evicted_clients: Option<u64>,
    /// Reads that found their key.
    pub keyspace_hits: Option<u64>,
    /// Reads that found no key.
    pub keyspace_misses: Option<u64>,
}

/// Who leads which slots: plain data, as far as a node knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterView {
    /// The nodes, in any order that stays.
    pub nodes: Vec<ClusterNode>,
    /// The ranges of slots in their order. A range without a known leader is left out.
    pub ranges: Vec<LedRange>,
    /// Whether every slot has a leader that this node knows of.
    pub is_ok: bool,
    /// The number of slots whose range names a member in place of a leader.
    pub leaderless_slots: u32,
    /// The highest epoch of a shard descriptor.
    pub epoch: u64,
}

/// A node as cluster clients see it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterNode {
    /// Forty hexadecimal digits; see [`node_id`].
    pub id: String,
    /// The address that clients reach it by: a host name or an IP address.
    pub host: String,
    /// Its port of cluster clients.
    pub port: u16,
    /// Whether it is the node that answers.
    pub is_me: bool,
    /// Whether it is heard.
    pub is_connected: bool,
}

/// Whether CLUSTER NODES says `slave` and `fail` to the library that CLIENT SETINFO has named. To all others, every node is a master.
///
/// A library skips such nodes even after they have become leaders, so its commands on all keys must be refused until it reloads. Lettuce reloads
/// only if it is configured to, so its user asks for roles by this name.
pub fn sees_node_roles(library: &[u8]) -> bool {
    library.starts_with(b"Lettuce(replicas)")
}

/// A range of slots, and who has it; nodes by their place in [`ClusterView::nodes`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LedRange {
    /// The slots of one shard.
    pub slots: SlotRange,
    /// The node that leads it.
    pub leader: usize,
    /// The nodes that follow.
    pub replicas: Vec<usize>,
}

/// The id that a node has for cluster clients: it follows from its store, so it survives a restart and not an emptied disk.
pub fn node_id(store: StoreId) -> String {
    let low = xxh3_128(&store.0.to_be_bytes());
    format!("{store}{:024x}", low >> 32)
}

/// The row of a container is evaluated only without a subcommand, which arity forbids.
pub(crate) fn without_subcommand(arguments: &[Bytes], _: &mut Session, _: &dyn Node) -> Result<Reply, Failure> {
    Err(ErrorReply::wrong_arity(&shown(&arguments[0], limits::SHOWN_BYTES_MAX).to_ascii_lowercase()).into())
}

/// A subcommand got more arguments than it has a use for.
pub(crate) fn too_many_arguments(arguments: &[Bytes]) -> ErrorReply {
    let [container, subcommand] = [&arguments[0], &arguments[1]].map(|word| shown(word, limits::SHOWN_BYTES_MAX));
    let container = container.to_ascii_uppercase();
    ErrorReply::new(format!("ERR unknown subcommand or wrong number of arguments for '{subcommand}'. Try {container} HELP."))
}

/// The reply of a container's HELP: its first line, and two for each subcommand.
pub(crate) fn help(lines: &[&'static str]) -> Reply {
    let end = ["HELP", "    Prints this help."];
    Reply::Array(lines.iter().chain(&end).map(|line| Reply::Status(line)).collect())
}
