//! The limits of the simulation: name, unit, reason.

use crate::time::{MILLI, SECOND};
use std::ops::RangeInclusive;
use strata_node::{host::SlowDiskTimes, limits::MACHINE_SILENCE_MILLIS_MAX};

/// When a disk counts as slow, and when no more: sooner than in production, so that small runs reach both.
pub(crate) const SLOW_DISK: SlowDiskTimes = SlowDiskTimes { suspect_millis: 1_000, recovery_millis: 3_000 };

/// How long the cluster may take until it serves again, once everything is mended, in simulated microseconds: an election, an eviction that
/// was ordered last, and a command's deadline.
pub(crate) const SERVING_BOUND: u64 = 20 * SECOND;

/// How long the cluster may take until all replicas hold the same, in simulated microseconds.
pub(crate) const CONVERGED_BOUND: u64 = 40 * SECOND;

/// How long operators may take to found the cluster once everything is mended, in simulated microseconds: some passes, each of which may wait for a
/// node's deadline.
pub(crate) const FOUNDED_BOUND: u64 = 60 * SECOND;

/// How long a rollout may take once everything is mended, in simulated microseconds: for each of seven nodes an eviction, a restart, an election, and
/// leaders that are spread again.
pub(crate) const ROLLED_OUT_BOUND: u64 = 150 * SECOND;

/// The longest time between two passes of an operator that nothing disturbs, with room for slow clocks, in simulated microseconds.
pub(crate) const PASS_BOUND: u64 = 7 * SECOND;

/// How old what followers answer may be, in milliseconds.
pub(crate) const STALENESS_MILLIS: u64 = 1_000;

/// How long the replicas of removed nodes may take to move, or those of new ones, in simulated microseconds.
pub(crate) const SCALED_BOUND: u64 = 240 * SECOND;

/// How long the replicas of a machine that never returns may be missing, in simulated microseconds: the minute after which they are replaced by clocks that
/// may be a tenth slow, and as long as it takes to move them.
pub(crate) const REPAIRED_BOUND: u64 = 70 * SECOND + SCALED_BOUND;

/// How long the archive may take until it has everything, in simulated microseconds. That a late request of the past took the path back is noticed within
/// half a minute; it is claimed again a minute after the last claim, and its beat is watched for a minute and a half, twice where the last beat of the
/// dead takes effect meanwhile: 270 s by a clock that may be a tenth slow.
pub(crate) const ARCHIVED_BOUND: u64 = 340 * SECOND;

/// How long a restore may take, in simulated microseconds: three periods of a dead owner's beat, twice where the last one takes effect meanwhile, and
/// some.
pub(crate) const RESTORED_BOUND: u64 = 270 * SECOND;

/// How long a switchover may take on a cluster at rest, and then the readers of streams to reach their ends, in simulated microseconds.
pub(crate) const STREAMS_BOUND: u64 = 40 * SECOND;

/// How many actions a simulation may take; one that needs more goes in circles.
pub(crate) const ACTIONS_MAX: u64 = 20_000_000;

/// How many nodes, shards and clients a run may have: what a seed draws at most.
pub(crate) const NODES_MAX: usize = 7;
pub(crate) const SHARDS_MAX: u16 = 8;
pub(crate) const CLIENTS_MAX: usize = 8;

/// How fast the clocks of nodes run, in percent of the true rate: two nodes may differ by nearly as much as leases allow.
pub(crate) const RATES_PERCENT: RangeInclusive<u64> = 90..=110;

/// The longest and the shortest time within which things break, in microseconds. A schedule that was made smaller may be shorter than what seeds
/// draw.
pub(crate) const TROUBLE_MICROS: RangeInclusive<u64> = 1..=150 * SECOND;

/// The size of a part of an upload or of a ranged read, in bytes: shorter ones ask the store for nothing else any more.
pub(crate) const PART_BYTES: RangeInclusive<u64> = 64..=8 << 20;

/// The longest pause of a client between two commands, in microseconds, at least and at most.
pub(crate) const THINK_MICROS: RangeInclusive<u64> = MILLI..=SECOND;

/// How many faults a run may have, and how many losses of everything.
pub(crate) const FAULTS_MAX: usize = 2_000;
pub(crate) const LOSSES_MAX: usize = 3;

/// How many lines are told of one run: beyond it nobody reads them.
pub(crate) const JOURNAL_LINES_MAX: usize = 2_000;

/// How many seeds of the other draws a schedule's file may ask for.
pub(crate) const SEEDS_MAX: u64 = 1_000;

/// How many other runs are played to make one smaller: five faults out of a hundred are found in about a hundred.
pub const SHRINK_ATTEMPTS_MAX: u64 = 400;

/// How many seeds of the other draws are tried for a smaller cluster, in which everything happens at other moments.
pub(crate) const SHRINK_SEEDS: u64 = 3;

/// Maximum number of crashes of one scratch copy.
pub(crate) const COPY_CRASHES_MAX: u32 = 4;

/// How long a scratch copy runs once it is ready: longer than the checkpoint interval, so that every upload would be due.
pub(crate) const COPY_WATCHED: u64 = 6 * SECOND;

/// Maximum number of shard loops of a simulated node.
pub(crate) const LOOPS_MAX: usize = 4;

/// After so long a node must have noticed that a machine hangs, in microseconds. Its clock may be slow, and its ticks are late.
pub(crate) const NOTICED_AFTER: u64 = MACHINE_SILENCE_MILLIS_MAX * MILLI * 5 / 4;

/// Maximum time for which a cluster stays `Ready` while a shard cannot serve, in simulated microseconds.
pub(crate) const READY_BOUND: u64 = 30 * SECOND;

/// Maximum time until only one of two clusters on a path takes writes, in simulated microseconds: faults of the bucket, a few beats, and the
/// time that it takes to see that the other one has stopped.
pub(crate) const FENCED_BOUND: u64 = 120 * SECOND;

/// Maximum time until the volume of a deleted machine is replaced, in simulated microseconds: less than `spec.repair.after`.
pub(crate) const REPLACED_BOUND: u64 = 55 * SECOND;

/// Where clocks go wild, the writers of a pair rest at the end of each such period, in simulated microseconds. Its shards then live on promises.
pub(crate) const WRITERS_PERIOD: u64 = 8 * SECOND;

/// The length of that rest.
pub(crate) const WRITERS_REST: u64 = 1_600 * MILLI;

/// The readers begin their own rest so long before the writers' ends. A reader would tell a new leader how far time has come, and hide a broken promise.
pub(crate) const READERS_REST_LEAD: u64 = 400 * MILLI;

/// The length of the readers' rest: an election, and the first writes after it.
pub(crate) const READERS_REST: u64 = 1_600 * MILLI;
