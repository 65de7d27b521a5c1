//! Everything that can be scheduled, as plain data. The driver hands each action to the part that it belongs to.

use crate::schedule::fault::Fault;
use std::sync::Arc;
use strata_archive::{Answered, Call, CallId};
use strata_base::{PeerId, ShardId, StoreId};
use strata_engine::tablet::Tablet;
use strata_kv::format::cold::Wanted;
use strata_node::host::{DiskRead, Event, LogRead, MachineId, Mail, Making, PeerMessage, PrefetchJob};
use strata_node_api::Order;

/// What names a command that a client waits for.
pub(crate) type Token = u64;

/// An entry of the event queue.
pub(crate) enum Action {
    /// Work of a node's process, which is dropped if that has ended meanwhile.
    Process { node: usize, life: u64, task: Task },
    /// Messages come out of the network. Gossip among them must tell of the sender's sync at `synced_at`.
    Deliver { to: StoreId, from: StoreId, messages: Vec<PeerMessage>, synced_at: Option<u64> },
    /// A request reaches the store of objects, whether who sent it lives or not.
    Ask { node: usize, life: u64, call: Call },
    /// A node starts again.
    Restart { node: usize, life: u64 },
    /// A client gives its next command.
    Client { number: usize },
    /// A client stops waiting.
    Abandon { token: Token },
    /// One of the applications looks at its request.
    Application,
    /// Consumers, mirrors and their writers look at their requests.
    Streams,
    /// The coordinators of transactions across shards look at their requests.
    Transactions,
    /// The admin does what is next.
    Admin,
    /// The client of the named table takes a step.
    Table,
    /// The archive is added to the manifest, if that is due.
    AddArchive,
    /// An operator does what is next in a pass.
    Operator { pass: PassId, step: PassStep },
    /// Another operator begins in the place of one that was killed.
    ReplaceOperator,
    /// Something befalls another KVCluster's claim of the path.
    Rival { number: u64, step: RivalStep },
    /// An operator's order reaches a node.
    Order { node: usize, life: u64, order: Box<Order>, ticket: u64 },
    /// Something breaks, unless everything was mended since it was planned.
    Fault { era: u64, fault: Fault },
    /// Whoever drains the machine of a node asks for the eviction of its pod, unless everything was mended since it was planned.
    Drain { era: u64, node: usize, micros: u64 },
    /// A node looks at the free space of its disk.
    LookAtDisk { node: usize },
    /// The checkers inspect the cluster.
    Inspect,
}

/// Work of one process.
pub(crate) enum Task {
    /// A node's timer.
    Tick,
    /// A machine takes what has arrived.
    Turn { machine: MachineId },
    /// Mail reaches a machine of the same node.
    Mail { to: MachineId, mail: Mail },
    /// Something comes back to the node that asked for it.
    Arrive { event: Event<Token> },
    /// The disk has written the oldest append.
    WriteLog,
    /// The disk has written a tablet.
    Flush { shard: ShardId, generation: u64, applied: u64, tablet: Arc<dyn Tablet> },
    /// The disk has looked for log files that nobody needs.
    Purge,
    /// The disk has removed old tablets.
    Retain { shard: ShardId, keep: Option<u64> },
    /// The disk has made a tablet.
    Make { making: Box<Making> },
    /// The disk has read what was not in memory.
    ReadDisk { read: Box<DiskRead<Token>> },
    /// The disk has read entries for a change stream.
    ReadLog { read: Box<LogRead<Token>> },
    /// The store has answered what a read needs.
    ReadBucket { read: Box<DiskRead<Token>>, wanted: Vec<Wanted> },
    /// The disk has read records that a write will need.
    Prefetch { job: Box<PrefetchJob> },
    /// The files of a snapshot are taken.
    TakeSnapshot { transfer: SnapshotTransfer },
    /// A snapshot has crossed the network, or not.
    LandSnapshot { transfer: SnapshotTransfer },
    /// A node that shuts down ends if it has handed its leaders over, or at `until`. It starts again `micros` later.
    Leave { until: u64, micros: u64 },
}

/// A snapshot on its way.
pub(crate) struct SnapshotTransfer {
    pub(crate) to: StoreId,
    pub(crate) shard: ShardId,
    pub(crate) from_peer: PeerId,
    pub(crate) to_peer: PeerId,
    pub(crate) bytes: bytes::Bytes,
    pub(crate) tablet: Arc<dyn Tablet>,
    pub(crate) begun_ms: u64,
    /// The receiver of a repair replays its own log, so the sender need keep none.
    pub(crate) is_repair: bool,
    /// The sender's term, and what it had applied, when the files were taken; none where it did not lead then.
    pub(crate) taken: Option<(u64, u64)>,
}

/// Names a reconcile pass of an operator process.
pub(crate) struct PassId {
    pub(crate) process: u64,
    pub(crate) number: u64,
}

/// What an operator does next.
#[derive(Clone, Debug)]
pub(crate) enum PassStep {
    /// It reads Kubernetes and asks every node for its report.
    Begin,
    /// A node is asked for its report.
    Report { node: usize },
    /// It decides.
    Decide,
    /// It does the next act.
    Act,
    /// It waits no longer for the answer to an order.
    Unanswered { ticket: u64 },
    /// Its process ends.
    End,
}

/// What befalls a claim.
pub(crate) enum RivalStep {
    /// Time passes.
    Tick,
    /// Its request reaches the store.
    Ask(Call),
    /// The store answers.
    Answered(CallId, Answered),
}
