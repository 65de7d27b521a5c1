//! What breaks in a run, and when: plain data, drawn before anything happens, so that leaving one fault out changes no other.

use super::{options::Options, steps::Step};
use crate::time::{MILLI, SECOND};
use serde::{Deserialize, Serialize};
use std::{fmt, hash::Hash};

/// Whom a fault meets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Victim {
    /// This node.
    Node(usize),
    /// Whichever node leads a shard then, the shard being named by its place in the order of slots.
    LeaderOf {
        /// The shard.
        shard: usize,
        /// The node that it meets where nobody leads.
        or_node: usize,
    },
}

/// Something that breaks, or is ordered at a bad moment. Nodes and shards are named by their places, lengths are in microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Fault {
    /// A process is killed, and starts again `micros` later.
    Crash { node: usize, micros: u64 },
    /// All processes are killed, and start again so much later each.
    CrashAll { micros: Vec<u64> },
    /// One direction between two nodes carries nothing.
    CutOneWay { from: usize, to: usize },
    /// A node is cut off in both directions.
    Isolate { whom: Victim },
    /// A node is stuck for `micros`, and cut off in both directions until something mends that.
    Vanish { whom: Victim, micros: u64 },
    /// All cuts are mended.
    MendCuts,
    /// So many of a thousand messages are lost from now on, and so many of a thousand batches arrive twice.
    Lose { loss: u32, doubling: u32 },
    /// Messages take up to so long from now on, and a few of them twenty times that.
    Delay { micros: u64 },
    /// The disk of a node is slow for a while.
    SlowDisk { node: usize, micros: u64 },
    /// A process does nothing at all for a while.
    Stall { node: usize, micros: u64 },
    /// One machine of a node takes no turn. They are counted round and round: the shard loops, control, the archiver.
    StallMachine { node: usize, machine: usize, micros: u64 },
    /// One machine of a node, counted likewise, works on while its mail is late.
    DelayMail { node: usize, machine: usize, micros: u64 },
    /// The wall clock of a node is off by `millis`.
    SkewClock { node: usize, millis: i64 },
    /// The wall clock of every node is set, each to be off by so much.
    SetClocks { millis: Vec<i64> },
    /// All wall clocks are right again.
    MendClocks,
    /// The process of a node is told to shut down, hands its leaders over, ends, and starts again `micros` later.
    ShutDown { node: usize, micros: u64 },
    /// A node is told to give its leaders away for `millis`.
    EvictLeaders { node: usize, millis: u64 },
    /// The leader of a shard is told to make way for a member, which is named by its place.
    TransferLeader { shard: usize, member: usize },
    /// The disk of a node is lost for ever; an empty one comes in its place `micros` later. Once in a run.
    LoseDisk { node: usize, micros: u64 },
    /// A member of a shard moves to a node that has none: the member and the node, among those, by place. Where `goes_back` is set, the last move is
    /// undone, if there was one and it can be.
    MoveMember { shard: usize, member: usize, other: usize, goes_back: bool },
    /// The store of objects does not answer any more.
    StoreLeaves,
    /// The store of objects answers again.
    StoreReturns,
    /// The store forgets the next upload in several parts once it has one of them: a rule of the bucket for what is unfinished.
    ForgetUpload,
    /// A shard is to be checkpointed now.
    Checkpoint { shard: usize },
    /// Another KVCluster claims the path: for an empty cluster, or to go on with what lies there.
    Rival { may_continue: bool },
    /// The next append to the log of a node fails: its process ends, and starts again `micros` later.
    FailAppend { node: usize, micros: u64 },
    /// The disk of a node is full for a while, but for its reserve.
    FillDisk { node: usize, micros: u64 },
    /// The process of a node ends when it comes to a step, before or after it, and starts again `micros` later.
    EndAt { node: usize, step: Step, is_done: bool, micros: u64 },
    /// Something befalls the operators, where there are any.
    Operator(OperatorFault),
    /// The next flush of a tablet of a node fails, and the process is started anew `micros` later.
    FailFlush { node: usize, micros: u64 },
    /// On the disk of a node one record in `one_in` of a shard's tablet cannot be read any more.
    RotTablet { node: usize, shard: usize, one_in: u32 },
    /// On the disk of a node one entry in `one_in` of a shard's log cannot be read any more.
    RotLog { node: usize, shard: usize, one_in: u32 },
    /// A snapshot is taken of the volume of a node, whether that runs or not.
    SnapshotVolume { node: usize },
    /// The process of a node is killed, its log loses synced writes, and it starts again `micros` later.
    Forget { node: usize, how: Amnesia, micros: u64 },
    /// The process that leads a shard is killed, and starts again `micros` later.
    CrashLeader { shard: usize, micros: u64 },
}

/// How a log loses writes that it had synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Amnesia {
    /// The whole volume returns to its last snapshot.
    RolledBack,
    /// The first write after that snapshot is damaged, so that the log reads as if it ended there. All other files stay.
    LogDamaged,
    /// The files of the log are gone. All other files stay.
    LogLost,
}

/// Something that befalls an operator, or the Kubernetes below it. Lengths are in microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum OperatorFault {
    /// Every operator is killed after so many more acts, and another one begins `micros` later.
    Kill { acts: u8, micros: u64 },
    /// Another operator takes over, and those before do not notice for `micros`.
    Second { micros: u64 },
    /// Kubernetes answers nobody for `micros`.
    Away { micros: u64 },
    /// What Kubernetes shows is of any time, for `micros`.
    Stale { micros: u64 },
    /// Kubernetes is rebuilt with nothing in it, and the KVCluster is declared anew; operators notice within `micros`. Only once the cluster serves.
    Rebuilt { micros: u64 },
    /// Somebody deletes the ConfigMap that orders follow from. Only once the cluster serves.
    Forgotten,
    /// Operators and a node do not reach each other for `micros`.
    Unreached { node: usize, micros: u64 },
    /// Another template of pods is declared, so that every pod is to be restarted.
    Rollout,
    /// Another number of nodes is declared.
    Scale { nodes: usize },
    /// The machine of a node is drained, and its disk goes with it; another one takes its place `micros` after the eviction.
    Drain { node: usize, micros: u64 },
}

/// A fault and its moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TimedFault {
    /// Microseconds since the run began, or since the restore began which it befalls.
    pub at_micros: u64,
    /// What breaks.
    pub fault: Fault,
}

/// Every process and every disk is lost at once, and the bucket is restored. The first loss comes when the trouble ends, another one after the
/// restore before it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Loss {
    /// Where the next loss does not wait for this restore: how long after its beginning it comes, in microseconds.
    pub next_after_micros: Option<u64>,
    /// What breaks while it is restored.
    pub faults: Vec<TimedFault>,
    /// What befalls volumes or store before it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<Mishap>,
    /// When a majority of a shard's members restarts, if the restore attaches first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub majority_restarts: Option<RestoreStage>,
    /// What the restore loses, if operators run it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub setback: Option<super::setback::Setback>,
    /// Whether the lost incarnation's claim of the path takes effect once more, after the restore.
    pub old_owner_returns: bool,
    /// What befalls the cluster once it is restored, while clients work with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub work: Option<Work>,
}

/// How far the attach-first restore of a shard is. Its replicas lack files at each stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RestoreStage {
    /// Only one member has its replica. The others restart, and may then vote as empty members.
    FirstReplica,
    /// All members have their replicas, and the incarnation is not published.
    Created,
    /// The incarnation is published, so the shard may serve.
    Published,
}

/// How long clients work with a restored cluster, and what breaks meanwhile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Work {
    /// How long, in microseconds.
    pub micros: u64,
    /// What breaks; moments count from when it was restored.
    pub faults: Vec<TimedFault>,
}

/// What befalls volumes or store before everything is lost, if the cluster is at rest then.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mishap {
    /// All volumes go back to an older state.
    VolumesGoBack,
    /// All nodes are told of a store that is empty, and then of one that holds a copy of the bucket.
    StoreIsExchanged,
    /// One node is told of a store that is empty.
    NodeFindsEmptyStore,
    /// One node is told of a store that holds an older copy of the bucket.
    NodeFindsStaleCopy,
    /// The disks are lost one after the other, and new stores join in between. Only with operators.
    DisksLostInTurn,
}

/// A scripted fault for a cluster at rest, which goes beyond one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Disaster {
    /// Most or all members of a shard are down or cut off, for longer than the cluster may stay `Ready`.
    LongOutage,
    /// Most members of a shard lose synced writes. A person accepts the loss of one.
    MajorityForgets,
    /// The tablets of most members of every shard rot, while clients work or not.
    TabletsRot,
    /// Machines are deleted with their local volumes, one after the other.
    MachinesDeleted,
    /// A run that loses a quorum loses all disks of that shard, in turn, while other shards are copied. Nobody helps.
    ShardLost,
    /// All volumes are copied, and the copies run as a second cluster on the same path of the bucket.
    Twin,
    /// The cluster is frozen until another one has restored its path, and then goes on.
    PathTaken,
    /// The cluster runs for half an hour, and must find no hole in its bucket. No seed draws it.
    Ages,
    /// The bucket loses a file of a checkpoint and a log object. No seed draws it, since the repair takes twenty minutes.
    ObjectsLost,
    /// The only shard splits while its cold values are damaged. No seed draws it, since the split takes ten minutes.
    SegmentsDamaged,
    /// A run that loses a quorum has lost its archive just before, and people give up both. No seed draws it.
    ArchiveLost,
}

impl Loss {
    /// All faults after it.
    pub(crate) fn all_faults(&self) -> impl Iterator<Item = &TimedFault> {
        self.faults.iter().chain(self.work.iter().flat_map(|work| &work.faults))
    }

    /// Likewise.
    pub(crate) fn all_faults_mut(&mut self) -> impl Iterator<Item = &mut TimedFault> {
        self.faults.iter_mut().chain(self.work.iter_mut().flat_map(|work| &mut work.faults))
    }
}

impl Fault {
    /// The nodes and the shard that it names.
    fn places(&mut self) -> (Vec<&mut usize>, Option<&mut usize>) {
        match self {
            Fault::Isolate { whom } | Fault::Vanish { whom, .. } => match whom {
                Victim::Node(node) => (vec![node], None),
                Victim::LeaderOf { shard, or_node } => (vec![or_node], Some(shard)),
            },
            Fault::CutOneWay { from, to } => (vec![from, to], None),
            Fault::Operator(OperatorFault::Unreached { node, .. } | OperatorFault::Drain { node, .. }) => (vec![node], None),
            Fault::Crash { node, .. }
            | Fault::SlowDisk { node, .. }
            | Fault::Stall { node, .. }
            | Fault::StallMachine { node, .. }
            | Fault::DelayMail { node, .. }
            | Fault::SkewClock { node, .. }
            | Fault::EvictLeaders { node, .. }
            | Fault::FailAppend { node, .. }
            | Fault::FillDisk { node, .. }
            | Fault::EndAt { node, .. }
            | Fault::ShutDown { node, .. }
            | Fault::FailFlush { node, .. }
            | Fault::SnapshotVolume { node }
            | Fault::Forget { node, .. }
            | Fault::LoseDisk { node, .. } => (vec![node], None),
            Fault::RotTablet { node, shard, .. } | Fault::RotLog { node, shard, .. } => (vec![node], Some(shard)),
            Fault::TransferLeader { shard, .. }
            | Fault::MoveMember { shard, .. }
            | Fault::Checkpoint { shard }
            | Fault::CrashLeader { shard, .. } => (Vec::new(), Some(shard)),
            Fault::CrashAll { .. }
            | Fault::SetClocks { .. }
            | Fault::MendCuts
            | Fault::Lose { .. }
            | Fault::Delay { .. }
            | Fault::MendClocks
            | Fault::StoreLeaves
            | Fault::StoreReturns
            | Fault::ForgetUpload
            | Fault::Rival { .. }
            | Fault::Operator(_) => (Vec::new(), None),
        }
    }

    /// The same fault in a smaller cluster: what met a node or a shard that is gone meets another one.
    pub(crate) fn fold(&mut self, nodes: usize, shards: usize) {
        if let Fault::CrashAll { micros } = self {
            micros.truncate(nodes);
        }
        if let Fault::SetClocks { millis } = self {
            millis.truncate(nodes);
        }
        if let Fault::Operator(OperatorFault::Scale { nodes: declared }) = self {
            *declared = (*declared).clamp(1, nodes);
        }
        let (of_nodes, of_shard) = self.places();
        of_nodes.into_iter().for_each(|node| *node %= nodes);
        of_shard.into_iter().for_each(|shard| *shard %= shards);
    }

    /// Whether members come or go by it.
    pub(crate) fn changes_members(&self) -> bool {
        self.harms_disk() || matches!(self, Fault::MoveMember { .. })
    }

    /// Whether a disk loses data by it.
    pub(crate) fn harms_disk(&self) -> bool {
        let is_drained = matches!(self, Fault::Operator(OperatorFault::Drain { .. }));
        is_drained || matches!(self, Fault::LoseDisk { .. } | Fault::Forget { .. } | Fault::RotTablet { .. } | Fault::RotLog { .. })
    }

    /// Whether every node and shard that it names is there.
    pub(crate) fn check(&self, options: &Options) -> Result<(), String> {
        let mut folded = self.clone();
        folded.fold(options.nodes, options.shards.into());
        if folded == *self { Ok(()) } else { Err(format!("the fault \"{self}\" names a node or a shard that is not there")) }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |micros: &u64| format!("{}.{:03} ms", micros / MILLI, micros % MILLI);
        match self {
            Fault::Crash { node, micros } => write!(out, "node {node} is killed, and starts again after {}", ms(micros)),
            Fault::CrashAll { micros } => {
                let each: Vec<String> = micros.iter().map(ms).collect();
                write!(out, "all nodes are killed, and start again after {}", each.join(", "))
            }
            Fault::CutOneWay { from, to } => write!(out, "nothing gets from node {from} to node {to}"),
            Fault::Isolate { whom } => write!(out, "{whom} is cut off"),
            Fault::Vanish { whom, micros } => write!(out, "{whom} is stuck for {}, and cut off", ms(micros)),
            Fault::MendCuts => write!(out, "all cuts are mended"),
            Fault::Lose { loss, doubling } => write!(out, "{loss} of 1000 messages are lost, {doubling} of 1000 batches come twice"),
            Fault::Delay { micros } => write!(out, "messages take up to {}, some 20 times that", ms(micros)),
            Fault::SlowDisk { node, micros } => write!(out, "the disk of node {node} is slow for {}", ms(micros)),
            Fault::StallMachine { node, machine, micros } => write!(out, "machine {machine} of node {node} is stuck for {}", ms(micros)),
            Fault::DelayMail { node, machine, micros } => write!(out, "machine {machine} of node {node} gets no mail for {}", ms(micros)),
            Fault::Stall { node, micros } => write!(out, "node {node} is stuck for {}", ms(micros)),
            Fault::SkewClock { node, millis } => write!(out, "the wall clock of node {node} is off by {millis} ms"),
            Fault::SetClocks { millis } => write!(out, "the wall clocks are set at once, and are off by {millis:?} ms"),
            Fault::MendClocks => write!(out, "all wall clocks are right"),
            Fault::ShutDown { node, micros } => write!(out, "node {node} is told to shut down, and starts again after {}", ms(micros)),
            Fault::EvictLeaders { node, millis } => write!(out, "node {node} is told to give its leaders away for {millis} ms"),
            Fault::TransferLeader { shard, member } => write!(out, "the leader of shard {shard} is told to make way for member {member}"),
            Fault::LoseDisk { node, micros } => write!(out, "node {node} loses its disk, and starts on an empty one after {}", ms(micros)),
            Fault::MoveMember { shard, member, other, goes_back } => {
                let back = if *goes_back { ", or the last one back" } else { "" };
                write!(out, "member {member} of shard {shard} moves to node {other} of those without one{back}")
            }
            Fault::StoreLeaves => write!(out, "the store of objects is away"),
            Fault::StoreReturns => write!(out, "the store of objects is back"),
            Fault::ForgetUpload => write!(out, "the next upload in several parts is forgotten by the store"),
            Fault::Rival { may_continue } => {
                let what = if *may_continue { "to go on with what lies there" } else { "for an empty cluster" };
                write!(out, "another KVCluster claims the path, {what}")
            }
            Fault::Checkpoint { shard } => write!(out, "shard {shard} is to be checkpointed"),
            Fault::FailAppend { node, micros } => {
                write!(out, "the next append of node {node} fails, which ends it, and it starts again after {}", ms(micros))
            }
            Fault::FillDisk { node, micros } => write!(out, "the disk of node {node} is full for {}", ms(micros)),
            Fault::EndAt { node, step, is_done, micros } => {
                let side = if *is_done { "after" } else { "before" };
                write!(out, "node {node} ends {side} it next {}, and starts again after {}", step.text(), ms(micros))
            }
            Fault::SnapshotVolume { node } => write!(out, "a snapshot is taken of the volume of node {node}"),
            Fault::Forget { node, how, micros } => write!(out, "node {node} loses writes ({how:?}), and starts again after {}", ms(micros)),
            Fault::CrashLeader { shard, micros } => write!(out, "the leader of shard {shard} is killed for {}", ms(micros)),
            Fault::Operator(fault) => fault.fmt(out),
            Fault::FailFlush { node, micros } => {
                write!(out, "the next flush of node {node} fails, and it is started anew after {}", ms(micros))
            }
            Fault::RotTablet { node, shard, one_in } => {
                write!(out, "one record in {one_in} of the tablet of shard {shard} on node {node} cannot be read")
            }
            Fault::RotLog { node, shard, one_in } => {
                write!(out, "one entry in {one_in} of the log of shard {shard} on node {node} cannot be read")
            }
        }
    }
}

impl fmt::Display for Victim {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Victim::Node(node) => write!(out, "node {node}"),
            Victim::LeaderOf { shard, or_node } => write!(out, "the leader of shard {shard} (or node {or_node})"),
        }
    }
}

impl fmt::Display for TimedFault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:>3}.{:06} s  {}", self.at_micros / SECOND, self.at_micros % SECOND, self.fault)
    }
}

impl fmt::Display for OperatorFault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |micros: &u64| format!("{}.{:03} ms", micros / MILLI, micros % MILLI);
        match self {
            OperatorFault::Kill { acts, micros } => {
                write!(out, "the operator is killed after {acts} more acts, and another one begins {} later", ms(micros))
            }
            OperatorFault::Second { micros } => {
                write!(out, "another operator takes over, and those before do not notice for {}", ms(micros))
            }
            OperatorFault::Away { micros } => write!(out, "Kubernetes answers nobody for {}", ms(micros)),
            OperatorFault::Stale { micros } => write!(out, "what Kubernetes shows is of any time, for {}", ms(micros)),
            OperatorFault::Rebuilt { micros } => {
                write!(out, "Kubernetes is rebuilt with nothing in it, which operators notice within {}", ms(micros))
            }
            OperatorFault::Unreached { node, micros } => {
                write!(out, "operators and node {node} do not reach each other for {}", ms(micros))
            }
            OperatorFault::Drain { node, micros } => {
                write!(out, "the machine of node {node} is drained with its disk, and replaced {} later", ms(micros))
            }
            OperatorFault::Scale { nodes } => write!(out, "{nodes} nodes are declared"),
            OperatorFault::Forgotten => write!(out, "the operator's state is deleted"),
            OperatorFault::Rollout => write!(out, "another template of pods is declared"),
        }
    }
}
