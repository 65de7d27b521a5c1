//! The limits of this room: name, unit, reason.

use std::time::Duration;

/// The most nodes that `spec.nodes` allows. A volume claim with a higher number was never a node's.
pub const NODES_MAX: i32 = 256;

/// How often a schedule of backups is looked at, and so how late a backup may begin.
pub const SCHEDULE_PASS: Duration = Duration::from_secs(15);

/// The default of `spec.keepFor` of a schedule: thirty days.
pub const KEEP_BACKUPS_FOR: Duration = Duration::from_secs(720 * 3_600);

/// The most backups that a schedule may keep: every pass over a cluster with a retention lists them. Hourly ones for a month fit.
pub const SCHEDULED_BACKUPS_MAX: usize = 1_000;

/// How long a backup outlives its KVBackup, in milliseconds. A namespace that is deleted loses its KVBackups before its nodes stop, and must not lose
/// the backups.
pub const BACKUP_GRACE_MILLIS: u64 = 15 * 60_000;

/// How many backups one pass orders to be recorded, and how many to be released; the others wait for later passes.
pub const BACKUP_ORDERS_MAX: usize = 16;

/// Objects of a kind that are looked at side by side. A pass over a cluster with a silent node waits for [`NODE_DEADLINE`], and the loss of one machine
/// silences a node of many clusters.
pub const RECONCILES_MAX: u16 = 64;

/// Changes that may wait for a controller to schedule their passes. A watch pauses while the queue is full.
pub const TRIGGERS_MAX: usize = 256;

/// Objects in one page of the list with which a watch begins. A page is in memory as text and as objects at once.
pub const WATCH_PAGE_OBJECTS: u32 = 100;

/// After how many seconds a watch connects anew, which is one request for each of 14 kinds.
pub const WATCH_SECONDS: u32 = 120;

/// The least time between two starts of the watch of a kind.
pub const WATCH_RETRY: Duration = Duration::from_secs(10);

/// Maximum age of the copy of a Secret that somebody else writes, in seconds: so long a rotation may wait.
pub const SECRET_AGE_SECONDS_MAX: i64 = 10;

/// Maximum age of the copy of a Secret that the operator writes, in seconds: so long a deleted one may go unnoticed. Every cluster has three or four.
pub const OWN_SECRET_AGE_SECONDS_MAX: i64 = 30;

/// How old `status.recovery.latest` may get, in seconds, before the status is written for it alone, while all writes are archived.
pub const RECOVERY_IDLE_SECONDS_MAX: i64 = 15;

/// The same while some are not.
pub const RECOVERY_BUSY_SECONDS_MAX: i64 = 5;

/// How long a node may take to answer; a slower one counts as silent in this pass.
pub const NODE_DEADLINE: Duration = Duration::from_secs(3);

/// How long a whole pass over one cluster may take.
pub const PASS_DEADLINE: Duration = Duration::from_secs(60);

/// Deadline for observing a cluster. A read that hangs must not keep `Ready` true for half a minute.
pub const OBSERVE_DEADLINE: Duration = Duration::from_secs(20);

/// How long to wait after a pass that failed, at first; it doubles with every failure in a row.
pub const RETRY_FIRST: Duration = Duration::from_millis(500);

/// How long to wait after a pass that failed, at most.
pub const RETRY_LAST: Duration = Duration::from_secs(30);

/// For how long a node may be silent, in seconds, until the status says so: one that starts again takes less.
pub const SILENT_SECONDS_MAX: i64 = 10;

/// For how long a restore waits for a silent node that no majority needs, in seconds. A node that is back by then uses the files it has fetched.
pub const RESTORE_SILENCE_SECONDS_MAX: i64 = 60;

/// For how long a replica may be behind, in milliseconds, until the status says so: one whose node starts again takes less.
pub const BEHIND_MILLIS_MAX: u64 = 10_000;

/// For how long a shard may be without a leader, in milliseconds, until the status says so: an election takes one or two seconds.
pub const LEADERLESS_MILLIS_MAX: u64 = 5_000;

/// For how long `Ready` stays true without a pass that saw every shard serve, in seconds. It covers an election, and two missed reports.
pub const UNCONFIRMED_SECONDS_MAX: i64 = 10;

/// Maximum wait after a failed pass over a cluster. Only passes keep `Ready` current.
pub const CLUSTER_RETRY_LAST: Duration = Duration::from_secs(5);

/// For how long every pass must find a machine or a shard gone before a volume is deleted for it, in milliseconds. A kubelet whose Node was deleted may
/// register again, and the reports of one pass are not of the same instant.
pub const LOSS_CONFIRMED_MILLIS: u64 = 10_000;

/// The same where only the scheduler says that a volume has no machine, in milliseconds. A new machine may still lack its labels.
pub const UNSCHEDULABLE_MILLIS: u64 = 60_000;

/// Maximum age of an unclear verdict of the scheduler, in seconds. By itself, the scheduler tries again only after five minutes.
pub const SCHEDULER_VERDICT_SECONDS_MAX: i64 = 30;

/// Deadline for reading the volumes and machines of a cluster's waiting pods.
pub const MACHINES_DEADLINE: Duration = Duration::from_secs(3);

/// For how long a new machine with the name of an old one may fail to mount the old one's volume, in seconds. The kubelet's own timeout is as long.
pub const MOUNT_SECONDS_MAX: i64 = 120;

/// Maximum number of a scrub's findings that the status shows for each node.
pub const FINDINGS_SHOWN_MAX: usize = 3;

/// Maximum length of an event's message, in bytes. The API server rejects longer ones.
pub const EVENT_NOTE_BYTES_MAX: usize = 1_024;

/// Of how many copies, and of how many things that are waited for, the status tells: what Kubernetes stores is bounded.
pub const WORK_SHOWN_MAX: usize = 10;

/// How many epochs are passed over where the state with the last one is lost: more than anybody can have given orders of that no node reports.
pub const EPOCHS_FORGOTTEN_MAX: u64 = 1_000;

/// How many days before its end an authority is replaced. Long, since nothing replaces it while no operator runs.
pub const AUTHORITY_DAYS_LEFT_MIN: i64 = 2 * 365;

/// With fewer days left, the certificate of the client ports is a problem: enough to renew it on a working day.
pub const CERTIFICATE_DAYS_LEFT_MIN: i64 = 7;

/// How often the lease is renewed, or looked at.
pub const LEASE_BEAT: Duration = Duration::from_secs(2);

/// Beats without a renewal after which its holder gives up: before anybody else may take over.
pub const LEASE_BEATS_HELD: u32 = 4;

/// Beats without a change after which another operator takes over.
pub const LEASE_BEATS_EXPIRED: u32 = 8;

/// How long a request to the status port may take.
pub const STATUS_DEADLINE: Duration = Duration::from_secs(2);

/// The longest request to the status port that is read, in bytes.
pub const STATUS_REQUEST_BYTES_MAX: usize = 4_096;

/// How often a machine that reads a bucket is told of time.
pub const BUCKET_BEAT: Duration = Duration::from_millis(100);

/// How long connecting to an object store may take.
pub const BUCKET_CONNECT_DEADLINE: Duration = Duration::from_secs(3);

/// How long a request to an object store may take: a probe must have its class within a minute.
pub const BUCKET_DEADLINE: Duration = Duration::from_secs(10);

/// How long the tokens are valid that the operator requests for ServiceAccounts, in seconds: the least that Kubernetes allows.
pub const TOKEN_SECONDS: i64 = 600;

/// For how long such a token is used, in seconds: a right that was taken away shows within a minute.
pub const TOKEN_REUSE_SECONDS_MAX: i64 = 20;

/// Buckets that are read side by side, for all clusters and restores; more wait their turn.
pub const INQUIRIES_MAX: usize = 8;

/// Maximum number of answers of buckets that are kept or awaited. Most are a few bytes, and the plan of a large restore is under a mebibyte.
pub const FINDINGS_MAX: usize = 64;

/// How old, in seconds, what was read from a bucket may be to decide on it.
pub const FINDING_SECONDS_MAX: i64 = 15;

/// After how many seconds an inquiry ends that nobody asks for any more.
pub const INQUIRY_IDLE_SECONDS_MAX: i64 = 60;

/// How often a bucket is probed that answers.
pub const PROBE_PERIOD: Duration = Duration::from_secs(30);

/// The largest object that the operator reads whole, in bytes. A checkpoint document of terabytes takes about 11 MB.
pub const OBJECT_BYTES_MAX: u64 = 64 << 20;

/// Maximum number of attempts at one request of a probe, while the store throttles it.
pub const PROBE_ATTEMPTS_MAX: u32 = 3;

/// How often a bucket is probed that fails: a mended one is noticed within this time.
pub const PROBE_PERIOD_FAILING: Duration = Duration::from_secs(10);

/// How long to wait before a failed restore is ordered again, at first; it doubles.
pub const RESTORE_RETRY_FIRST: Duration = Duration::from_secs(30);

/// How long to wait before a failed restore is ordered again, at most.
pub const RESTORE_RETRY_LAST: Duration = Duration::from_secs(600);

const _: () = assert!(LEASE_BEATS_HELD < LEASE_BEATS_EXPIRED, "a holder must give up before another one takes over");
const _: () = assert!(PROBE_PERIOD.as_secs() + BUCKET_DEADLINE.as_secs() * 2 < 60, "a failing store has its class within a minute");

/// Shards of all tables of a cluster together.
pub const SHARDS_MAX: usize = strata_node_api::SHARDS_MAX;

/// The default of `split.aboveSize`, in bytes. Such a shard is copied to another node in minutes.
pub const SPLIT_ABOVE_BYTES: u64 = 32 << 30;

/// That default doubles with every so many shards of the cluster. An evenly filled table then holds 32 TiB in 256 shards.
pub const SPLIT_DOUBLING_SHARDS: usize = 128;

/// The number of shards that splits by size leave free for new tables, loads and `split.minShards`.
pub const SHARDS_RESERVED: usize = 128;

/// Maximum number of splits that trim or compact on one node; further shards wait. A node compacts one half at a time, so more would only
/// take disk space. With three replicas, each node can still lead one.
pub const SPLITS_PER_NODE_MAX: usize = 3;
/// The lowest `split.aboveSize` that counts, in bytes. Splits cannot be undone, so a forgotten unit must not make 512 shards of a small table.
pub const SPLIT_ABOVE_BYTES_MIN: u64 = 64 << 20;

/// The share of a shard loop's time above which one shard is too busy, in thousandths.
pub const BUSY_LOOP_PERMILLE: u128 = 600;

/// The share of its CPUs above which a node is busy, in thousandths.
pub const BUSY_NODE_PERMILLE: u128 = 500;

/// The share of its CPUs from which a node's idle loops are of no use, in thousandths.
pub const SATURATED_NODE_PERMILLE: u128 = 900;

/// Minimum work of a busy shard, in units per second: about 1,000 GETs. Below it, something else keeps the node busy, such as compaction.
pub const BUSY_WORK_MIN: u128 = 5_000;

/// By how much a shard must exceed a fair share of the work, and its loop or node another one, in percent. Even loads differ by less.
pub const BUSY_MARGIN_PERCENT: u128 = 25;

/// The warning about a busy shard ends below this part of the thresholds, in percent, so that a load near them does not turn it on and off.
pub const STILL_BUSY_PERCENT: u128 = 85;

/// Minimum age of that warning before it says something else of the same shard, in seconds.
pub const BUSY_WARNING_SECONDS_MIN: i64 = 600;

/// Minimum age of a leadership before its shard counts as busy, in milliseconds. Until then, its ten-minute average covers less time.
pub const BUSY_LED_MILLIS_MIN: u64 = 600_000;

/// Minimum age of all other leaderships, in milliseconds. Until then, the one-minute averages of the nodes still show the previous leaders.
pub const FIGURES_SETTLED_MILLIS: u64 = 120_000;

/// Minimum share of the work that each half gets in a split by load, in percent. Otherwise one hot slot would split its shard again and again.
pub const HALF_WORK_PERCENT_MIN: u8 = 25;

/// Splits by load end when a table has this many shards for each shard loop of the cluster.
pub const LOAD_SPLIT_SHARDS_PER_LOOP: usize = 4;

/// They also end when the cluster has this many shards. The others are left for growth, new tables and loads.
pub const LOAD_SPLIT_SHARDS_MAX: usize = SHARDS_MAX / 2;

const _: () = assert!((100 + BUSY_MARGIN_PERCENT) * STILL_BUSY_PERCENT > 100 * 100, "a shard with its fair share is not busy any more");

/// For how long no node may have heard a store before it can be declared lost, in milliseconds. Its last uploads have ended by then.
pub const LOST_SILENCE_MILLIS: u64 = 10_000;

/// How far the clock that built a load may be ahead, in milliseconds: as far as that of a node.
pub const LOAD_AHEAD_MILLIS_MAX: u64 = 500;

/// Maximum size of the operator's state with the outline of a restore, in bytes. A ConfigMap holds 1 MiB, and quoting makes the outline a fifth longer.
pub const OUTLINED_STATE_BYTES_MAX: usize = 700 << 10;

/// Maximum advance of a standby's position before the status is written for that alone, in seconds.
pub const MIRROR_POSITION_SECONDS_MAX: u64 = 30;

/// Minimum change of a standby's lag for which the status is written, in seconds. Every write calls for a pass.
pub const MIRROR_LAG_STEP_SECONDS: u64 = 2;

/// The pause after a seed has failed, in seconds. Each attempt reads a whole table, usually from another region.
pub const SEED_RETRY_SECONDS: i64 = 300;

/// Maximum number of times that further failures double that pause.
pub const SEED_RETRY_DOUBLINGS_MAX: i32 = 6;
