//! The limits of this room: name, unit, reason.

mod archive;
mod tiering;

pub use archive::*;
pub use tiering::*;

/// How long a command may wait for a leader, for its turn and for its fate, in milliseconds. Clients give up redirects within half a
/// second, so holding a command is kinder than refusing it; five seconds is beyond any healthy election.
pub const COMMAND_DEADLINE_MILLIS: u64 = 5_000;

/// How often a forwarded command looks whether its shard has another leader, in milliseconds. A machine that dies closes no connection.
pub const LEADER_LOOK_MILLIS: u64 = 250;

/// How long a generation of retry marks is filled, in milliseconds. A replica keeps two.
pub const MARK_GENERATION_MILLIS: u64 = 3 * COMMAND_DEADLINE_MILLIS;

/// Maximum number of connections in one generation of a replica. More of them end it early.
pub const MARKED_CONNECTIONS_MAX: usize = 32_768;

/// Maximum size of the marks in one generation of a replica, in bytes. Replies take at most half, unless they are short.
pub const MARK_BYTES_MAX: usize = 8 << 20;

/// Maximum size of one connection's marks in a replica, in bytes, beyond which only short replies are kept.
pub const CONNECTION_MARK_BYTES_MAX: usize = 128 << 10;

/// Maximum size of a reply for which a first attempt that changed nothing leaves a mark, in bytes.
pub const IDLE_MARK_BYTES_MAX: usize = 256;

/// A reply of up to this many bytes is short. Each connection has room for one, whatever the others take.
pub const MARK_BYTES_SHORT: usize = 64;

/// How far the time of a forwarding node may be ahead of the leader's, in milliseconds.
pub const MARK_CLOCK_ERROR_MILLIS: u64 = 2 * CLOCK_SKEW_MILLIS_MAX as u64;

/// Under `acknowledge: Received`, writes wait for the disks again once an entry has waited for them this long, in milliseconds.
pub const UNSYNCED_MILLIS_MAX: u64 = 1_000;

/// Under `acknowledge: Received`, the maximum number of a shard's entries that no quorum has received. Further commands gather for the next one.
pub const UNRECEIVED_ENTRIES_MAX: u64 = 2;

/// How long a read may wait until a follower knows that it is recent enough, in milliseconds: some ticks, and a follower that lags a little. Then the
/// client is sent to the leader.
pub const FOLLOWER_READ_MILLIS_MAX: u64 = 300;

/// Commands that wait for evaluation in one shard, in bytes of their arguments; above it they are refused without effect.
pub const QUEUE_BYTES_MAX: usize = 64 << 20;

/// Commands that wait for evaluation in one shard, in number.
pub const QUEUE_COMMANDS_MAX: usize = 65_536;

/// Committed entries that wait for the disk of a tablet, in bytes; above it a follower takes no more from its leader.
pub const HELD_BYTES_MAX: usize = 64 << 20;

/// Ticks for which a leader holds committed entries until it gives its leadership away: its followers have them.
pub const HELD_TICKS_MAX: u64 = 20;

/// Number of keys that one step of a trim counts and deletes: a few seconds of reading. Each step leaves a range tombstone and empties the
/// caches of clients, so steps are few.
pub const TRIM_STEP_KEYS: u64 = 4_000_000;

/// How long the child of a split is independent before it says so, in milliseconds. Its parent then detaches segments at a later time than
/// the child's last use of them, whatever their clocks differ by.
pub const INDEPENDENCE_MARGIN_MILLIS: u64 = 1_000;

/// How many bytes of them are applied in one tick once the disk has caught up: so that the event loop is not busy with it for long, and faster than any log grows.
pub const HELD_BYTES_PER_TICK: usize = 8 << 20;

/// A round ends when its effects have this many bytes; the next begins another entry.
pub const ENTRY_BYTES_MAX: usize = 1 << 20;

/// The most commands of a shard that wait for their keys.
pub const WAITING_COMMANDS_MAX: usize = 1 << 16;

/// How long a leader lets a command wait, in milliseconds, before its client's node has to ask again: less than a command's deadline, and no longer than what is popped for a client that
/// went away may matter.
pub const WAITING_MILLIS_MAX: u64 = 2_000;

/// The longest entry of commands, in bytes: a round that was nearly full, and one more command.
pub const ENTRY_BYTES_LONGEST: usize =
    ENTRY_BYTES_MAX + strata_kv::limits::MIRRORED_BYTES_MAX + strata_kv::limits::KEPT_REPLY_BYTES_MAX + ENTRY_HEADS_BYTES;

/// What an entry has beside its effects, in bytes: its own head, those of Raft and of its messages, and what ends a command.
const ENTRY_HEADS_BYTES: usize = 4 << 10;

/// While the log writes a round of fewer commands than this, another round may be begun beside it: so few hardly share the cost of their append,
/// and a client that waits for followers, too, should not wait for its turn besides.
pub const OVERLAPPING_ROUND_COMMANDS_MAX: usize = 16;

/// Entries kept in the log behind the applied index for members that lag a little, until the log nears its budget.
pub const LOG_ENTRIES_KEPT: u64 = 4_096;

/// The log that is kept for copies of replicas on their way may take one part in so many of the free disk, beside the log's budget.
pub const COPY_LOG_DISK_SHARE: u64 = 4;

/// How many entries a node keeps for copies on their way: the log knows in memory where each is, which takes it up to 100 bytes.
pub const COPY_LOG_ENTRIES_MAX: usize = 4_000_000;

/// How long a node waits after a snapshot that was refused or broke off, in milliseconds, before the next attempt.
pub const SNAPSHOT_PAUSE_MILLIS: u64 = 2_000;

/// The first pause before a damaged leader repeats its handover, or a sound one its snapshot for a damaged member, in ticks. It then doubles.
pub const REPAIR_PAUSE_TICKS: u64 = 40;

/// Maximum number of snapshots for a damaged member before it is left to the operator. With their pauses they take over a minute.
pub const REPAIR_ATTEMPTS_MAX: u32 = 6;

/// Minimum number of ticks between two handovers by one replica of a shard without a sound member. Each handover holds writes.
pub const ROTATION_TICKS: u64 = 100;

/// That pause doubles up to this many ticks.
pub const ROTATION_TICKS_MAX: u64 = 1_200;

/// How often a node whose tablet ran out of space checks whether a restart would help, in ticks.
pub const REOPEN_TICKS: u64 = 200;

/// Maximum number of ticks for which commands are held after a finding, so that their error can name the damaged file.
pub const DAMAGE_SEARCH_TICKS: u64 = 20;

/// A leader that does not answer a damaged member for so many ticks is taken for an older build.
pub const REPAIR_UNANSWERED_TICKS: u64 = 60;

/// A sound replica that has known no leader for so many ticks repairs damaged members itself.
pub const REPAIR_LEADERLESS_TICKS: u64 = 100;

/// Maximum size of the entries that a replica appends while its tablet does not open, in bytes. It cannot cut its log meanwhile.
pub const UNAPPLIED_LOG_BYTES_MAX: usize = 256 << 20;

/// How long the files of a finished snapshot are kept for another one, in milliseconds. They take room once the new replica compacts them.
pub const INSTALLED_FILES_MILLIS: u64 = 300_000;

/// How long a tablet defers rewrites after it was copied, in milliseconds. By then the receiver has installed the copy, and a further one has begun.
pub const REWRITES_DEFERRED_MILLIS: u64 = 60_000;

/// How long a survivor is silent before it goes on alone, in milliseconds: longer than any lease, and than clocks may differ.
pub const RECOVERY_SILENCE_MILLIS: u64 = 2_000;

/// By how much a forced recovery raises the term and the epoch of a shard, so that they pass all that the lost members may have reached.
pub const RECOVERY_JUMP: u64 = 1_000_000;

/// How many bytes a second a node copies to other nodes and to the bucket, until an order says otherwise: a copy of 50 GB takes nine minutes, and the
/// disks and networks that databases get have several times as much.
pub const COPY_BYTES_PER_SECOND: u64 = 100 << 20;

/// How long files of a transfer that broke off stay on the receiver, in milliseconds: long enough for a node that restarts, or a cable that is mended.
pub const KEPT_FILES_MILLIS: u64 = 3_600_000;

/// How long reads wait for the read barriers of other shards, so that their own travel in the same messages, in milliseconds: far above a round
/// trip in health, far below what a client notices of a shard that has lost its quorum.
pub const BARRIER_ROUND_MILLIS_MAX: u64 = 10;

/// Records that a read may visit on a thread that others wait for: a millisecond or less. Whoever needs more goes to the threads below.
pub const RECORDS_AT_ONCE: usize = 1_000;

/// For how much longer than its deadline a write is waited for that is evaluated aside, in milliseconds: it looks at the clock now and then.
pub const ASIDE_GRACE_MILLIS: u64 = 1_000;

/// Maximum number of keys that are compared when commands have overtaken a long write: of theirs, and of its own. Beyond it, the queue waits.
pub const OVERTAKING_KEYS_MAX: usize = 1 << 17;

/// A call that names more keys than this neither overtakes a long write nor is overtaken: the event loop hashes them all.
pub const OVERTAKING_CALL_KEYS_MAX: usize = 1_024;

/// Likewise a transaction of more words than this.
pub const OVERTAKING_TRANSACTION_WORDS_MAX: usize = 8_192;

/// The HLCs that a long write keeps for the ids of its new values when it is overtaken: half a millisecond.
pub const OVERTAKEN_IDS_MAX: u64 = 1 << 15;

/// A write that is outdated after running this long, in milliseconds, is too slow to be overtaken again: two runs would come near its deadline.
pub const SLOW_WRITE_MILLIS_MIN: u64 = COMMAND_DEADLINE_MILLIS / 4;

/// Maximum number of scripts and commands that a leader remembers as too slow to be overtaken. Beyond it, no write of the shard is.
pub const SLOW_KINDS_MAX: usize = 256;

/// For how long it remembers one, in milliseconds: its run may have been slow by chance, and all transactions are of one kind.
pub const SLOW_KIND_MILLIS: u64 = 300_000;

/// After long writes have held a shard for so many ticks in a row, the next one waits, so that expiry, tiering and the archive get a turn.
pub const ASIDE_TICKS_MAX: u64 = 10;

/// How many ticks it waits. The archive's promise needs two.
pub const ASIDE_PAUSE_TICKS: u64 = 3;

/// Maximum number of entries of a staged write that are proposed and not applied. Other shards' appends wait behind them.
pub const STAGED_ENTRIES_IN_FLIGHT: usize = 4;

/// A record counts as one more for each so many of its bytes, where a read may visit only some.
pub const BYTES_PER_RECORD: usize = 16 << 10;

/// Records that a read which was too long for [`RECORDS_AT_ONCE`] may visit before it waits for a thread of long reads: a few milliseconds, and
/// enough for a rank in a sorted set of millions.
pub const READER_RECORDS_MAX: usize = 16_000;

/// How long a leader holds a question for its changed keys while there are none, in milliseconds.
pub const CHANGES_WAIT_MILLIS: u64 = 500;

/// How long a node waits for the answer before it invalidates all that its clients cache, in milliseconds. No cache is stale for longer.
pub const CHANGES_ANSWER_MILLIS_MAX: u64 = 2_000;

/// Maximum size of the requests that a connection keeps while its client does not take replies, in bytes.
pub const READ_AHEAD_BYTES_MAX: usize = 256 << 20;

/// How long a client that has sent that much may take no reply before its connection is closed, in milliseconds.
pub const READ_AHEAD_FULL_MILLIS: u64 = 5_000;

/// How long SCRIPT LOAD and SCRIPT FLUSH wait for other nodes, in milliseconds: many round trips, and little delay while a node is down.
pub const SCRIPT_SHARING_MILLIS_MAX: u64 = 500;

/// The most users whose parsed rules a stream of forwarded commands keeps; beyond that it begins anew.
pub const FORWARDED_RIGHTS_MAX: usize = 256;

/// Instructions that scripts may take on a thread that others wait for: about a millisecond.
pub const SCRIPT_STEPS_AT_ONCE: u64 = 100_000;

/// Records that a write may visit before it is evaluated aside: until then it holds the event loop.
pub const WRITE_RECORDS_AT_ONCE: usize = 10_000;

/// Moments of tablets that are kept for long reads in the queue. Each has a thread, and the disk keeps what is overwritten meanwhile. Where there are more,
/// the event loop reads by itself.
pub const MOMENTS_MAX: usize = 16;

/// Maximum size of the counters of sorted sets that the leader of a shard caches, in bytes: those of about 40 million members.
pub const COUNTER_CACHE_BYTES_MAX: usize = 8 << 20;

/// Maximum number of queued commands in one prefetch: one full pipeline.
pub const PREFETCH_COMMANDS_MAX: usize = PIPELINE_MAX;

/// Maximum number of jobs that share these commands, and so of concurrent disk reads for one shard's queue.
pub const PREFETCH_JOBS_MAX: usize = 16;

/// Threads that run prefetch jobs for all shards. They are separate from [`READERS`], which clients' reads may all occupy.
pub const PREFETCH_THREADS: usize = 32;

/// The number of keys in one batched lookup. RocksDB divides larger batches into parts of this size.
pub const PREFETCH_BATCH_KEYS: usize = 32;

/// Maximum length of a key in such a lookup, in bytes.
pub const PREFETCH_BATCH_KEY_BYTES_MAX: usize = 1 << 10;

/// A command with more keys than this has them prefetched side by side, and not by a dry run.
pub const PREFETCH_SERIAL_KEYS_MAX: usize = 256;

/// Bytes that prefetches of one kind may copy, divided among the replicas of a node.
pub const PREFETCH_NODE_BYTES: usize = 32 << 20;

/// The least share of one replica, in bytes: the small records of a full pipeline.
pub const PREFETCH_BYTES_MIN: usize = 512 << 10;

/// The largest share, in bytes, and the limit of a command's second prefetch. More than the longest record.
pub const PREFETCH_BYTES_MAX: usize = 16 << 20;

/// How long a prefetch whose journal is full may hold the queue, in milliseconds. Then it is dropped, and its step tries again.
pub const PREFETCH_HOLD_MILLIS_MAX: u64 = 1_000;

/// After this time, in milliseconds, a prefetch reads only for the first command, so that a slow disk does not keep that one waiting.
pub const PREFETCH_JOB_MILLIS: u64 = 250;

/// Prefetches for one command before it is evaluated on another thread. The first may miss because earlier writes were not applied yet.
pub const PREFETCH_ATTEMPTS_MAX: u8 = 2;

/// Bytes that may be applied during a prefetch before the queue waits for it, and after it before its records are dropped.
pub const PREFETCH_JOURNAL_BYTES_MAX: usize = 32 << 20;

/// How long the prefetch of an upkeep step may take, in milliseconds: a thousand reads from a very slow disk.
pub const PREFETCH_STEP_MILLIS_MAX: u64 = 30_000;

/// Threads that read from the disk what memory cannot answer: as many requests at once as it takes for a local SSD to give its rate.
pub const READERS: usize = 64;

/// A node has one group of [`READERS`] for each so many of its first 64 cores.
pub const CORES_PER_READER_GROUP: usize = 16;

/// For so many cores there is one thread for reads that visit more than [`RECORDS_AT_ONCE`] records, and one at least: KEYS on all shards would take every
/// core otherwise.
pub const CORES_PER_WALKER: usize = 4;

/// Reads that wait for one of those threads; more are refused as busy.
pub const COLD_READS_MAX: usize = 8_192;

/// Ticks until a proof of leadership that nobody answered is asked for again, of everybody.
pub const PROOF_TICKS: u64 = 2;

/// How long a voter that confirmed a leader helps nobody else to lead, in milliseconds: less than the shortest election timeout by the default
/// tick, so that a leader that dies is replaced no later for it. Leaders count on it in others: while versions mix in a cluster it stays the same.
pub const PLEDGE_MILLIS: u64 = 400;

/// Ticks between two looks at the sizes of log and tablets.
pub const MAINTENANCE_TICKS: u64 = 20;

/// Maximum number of keys whose work a leader counts. A new one replaces the lightest. Together they take 50 kB at most.
pub const HOT_KEYS_COUNTED: usize = 256;

/// Likewise of slots. Only the heaviest one is reported.
pub const HOT_SLOTS_COUNTED: usize = 16;

/// Ticks between two looks for keys whose time has come, and for what nothing names any more.
pub const EXPIRY_TICKS: u64 = 10;

/// Keys and records that one expiry step removes: about a millisecond of the event loop.
pub const EXPIRY_STEP_RECORDS: usize = 200;

/// The same while clients add expiring keys faster than short steps remove them: about two full pipelines.
pub const EXPIRY_STEP_RECORDS_MAX: usize = 2_000;

/// Expiry steps and their prefetches in one tick, shared by the shards that have a backlog: about 25,000 keys a second.
pub const EXPIRY_STEPS_PER_TICK: usize = 8;

/// The size of a step while expiry yields to clients. Each has a prefetch of its own, if it needs one, on one thread. A write may wait for
/// a step each time it changes threads.
pub const EXPIRY_YIELDING_STEP_RECORDS: usize = 25;

/// The same where such steps fall behind, and among the rows of collections: there each step passes those that earlier ones have removed.
pub const EXPIRY_YIELDING_STEP_RECORDS_MAX: usize = 100;

/// The least share of one shard: a prefetch and a step.
pub const EXPIRY_STEPS_PER_TICK_MIN: usize = 2;

/// For so many entries that a batch adds to the expiry index, it pays for the removal of one more.
pub const EXPIRY_OWED_PER_EXTRA_RECORD: usize = 8;

/// Maximum size of the steps that follow each other without waiting for a commit, in bytes: more than a shard takes of clients for one.
pub const EXPIRY_AHEAD_BYTES_MAX: usize = 4 << 20;

/// Records that one prefetch reads for the next expiry steps.
pub const EXPIRY_PREFETCH_RECORDS: usize = 1_000;

/// The same while steps do not wait for each other's commits.
pub const EXPIRY_AHEAD_PREFETCH_RECORDS_MAX: usize = 10 * EXPIRY_STEP_RECORDS_MAX;

/// Jobs that share these records, since each may be a disk read.
pub const EXPIRY_PREFETCH_JOBS: usize = 4;

/// That prefetch also reads keys that expire within this time, in milliseconds: they may be due when it returns.
pub const EXPIRY_LOOKAHEAD_MILLIS: u64 = 1_000;

/// Milliseconds between two looks for tablets with many tombstones. Each look moves them one level down, and lists every file.
pub const TOMBSTONE_LOOK_MILLIS: u64 = 30_000;

/// Table files of an older release are rewritten only while this much of the disk is free, in percent: checkpoints and copies keep the old ones for a while.
pub const FILE_REWRITE_PERCENT_FREE: u64 = 10;

/// The pause between the rewrites of two table files of an older release, in milliseconds: about as long as one rewrite takes.
pub const FILE_REWRITE_PAUSE_MILLIS: u64 = 2_000;

/// Minimum rate of flushes and compactions, in bytes per second. A lower number probably lacks its unit, and would stall all writes.
pub const COMPACTION_BYTES_PER_SECOND_MIN: u64 = 1_000_000;

/// Ticks between two heartbeats of a leader: several fit into the shortest election timeout, which is 10 ticks.
pub const HEARTBEAT_TICKS: u64 = 2;

/// Milliseconds between two looks at mounted certificates and passwords: they are read at once after a change, and cost nothing otherwise.
pub const MOUNTED_PERIOD_MILLIS: u64 = 1_000;

/// Ticks between two tellings of who leads what.
pub const GOSSIP_TICKS: u64 = 4;

/// Shards with a latency histogram: twice what a cluster may have. Commands of further ones count only by family, until a scrape forgets dropped shards.
pub const LATENCY_SHARDS_MAX: usize = 1_024;

/// Sampled uploads that have not ended. Beyond it the trace of the oldest ends, which was probably given up.
pub const TRACED_UPLOADS_MAX: usize = 64;

/// Ticks without a word from a node until it counts as unheard.
pub const UNHEARD_TICKS: u64 = 60;

/// Maximum number of shard loops of a node.
pub const LOOPS_MAX: usize = 64;

/// Minimum memory for each shard loop that a node starts of its own accord, in bytes. A small container may see all cores of a large machine,
/// and each thread has its own heap and its own Lua state.
pub const MEMORY_BYTES_PER_LOOP: u64 = 256 << 20;

/// The number of shard loops that share one stream to another node. Messages that share an envelope cost less.
pub const LOOPS_PER_PEER_STREAM: usize = 4;

/// Maximum number of shard loops with which the Raft log compresses ordinary batches. The log's one thread takes about a sixth of the loops'
/// time, so with more of them it would limit the node.
pub const COMPRESSING_LOOPS_MAX: usize = 5;

/// Maximum number of streams of one kind to another node. Each takes a file descriptor on both.
pub const PEER_STREAMS_MAX: usize = 8;

/// Maximum age of a machine's state that control still gossips, in ticks.
pub const STALE_STATE_TICKS: u64 = 10;

/// Maximum time that a shard loop or the archiver may be silent before `/healthz` fails, in milliseconds.
pub const MACHINE_SILENCE_MILLIS_MAX: u64 = 10_000;

/// Maximum time that opening the disk may make no progress before `/healthz` fails, in milliseconds. One slow fsync must fit in.
pub const OPENING_STALL_MILLIS_MAX: u64 = 120_000;

/// Maximum size of the committed entries that wait in the archiver's mailbox, for all loops together. Beyond it the archiver reads the Raft log.
pub const FEED_BYTES_MAX: usize = 128 << 20;

/// How long after its start a node waits for replicas whose shard has no leader before it is ready, in milliseconds: far beyond an election. A shard that
/// lost its quorum must not keep clients from all others.
pub const LEADERLESS_MILLIS: u64 = 30_000;

/// Ticks that a node which shall end waits for a member that could take over what it leads, where there is none: longer than a leader takes to notice that
/// all others are gone.
pub const SUCCESSOR_TICKS: u64 = 12;

/// How long a node that shall end tries to hand its leaders over, in milliseconds.
pub const HANDOVER_MILLIS_MAX: u64 = 10_000;

/// How long a node that has handed its leaders over still answers other nodes, in milliseconds: until they know the new leaders, of which they hear every
/// [`GOSSIP_TICKS`].
pub const FAREWELL_MILLIS: u64 = 500;

/// How long a node that is about to end tries to hand over leaders that came back to it, in milliseconds.
pub const RETURNED_MILLIS_MAX: u64 = 2_000;

/// How long a node that shall end goes on serving its clients, in milliseconds: until Kubernetes sends new ones elsewhere.
pub const FORWARDING_MILLIS: u64 = 5_000;

/// How long client connections may take to answer what they have read before the process ends, in milliseconds: as long as a command may take.
pub const CLOSING_MILLIS_MAX: u64 = COMMAND_DEADLINE_MILLIS + 1_000;

/// How long tablets may be flushed before the process ends, in milliseconds. The log has what is not flushed.
pub const LAST_FLUSH_MILLIS_MAX: u64 = 20_000;

/// How long a node without peers waits for its last writes to be archived, in milliseconds. Its tablets are flushed meanwhile.
pub const LAST_UPLOAD_MILLIS_MAX: u64 = 8_000;

/// From how long on an fsync of the log is told as slow, in microseconds: as long as the shortest election timeout.
pub const SLOW_SYNC_MICROS: u64 = 500_000;

/// Ticks between two warnings of a slow disk.
pub const SLOW_SYNC_TICKS: u64 = 200;

/// A sync that has run this long makes its disk slow at once, in milliseconds.
pub const STALLED_SYNC_MILLIS: u64 = 2_000;

/// A disk is suspect while its syncs take longer than this on average, in microseconds, and [`SUSPECT_SYNC_FACTOR`] times those of its peers.
pub const SUSPECT_SYNC_MICROS: u64 = 50_000;

/// See [`SUSPECT_SYNC_MICROS`].
pub const SUSPECT_SYNC_FACTOR: u64 = 5;

/// Minimum number of syncs before a suspect disk is slow. One long sync lifts the average for about half as many.
pub const SUSPECT_SYNCS_MIN: u64 = 32;

/// A table that has reached its quota of storage grows again below this share of it.
pub const QUOTA_RESUME_PERCENT: u64 = 95;

/// A shard of a table with such a quota is flushed once it has this share of its part of the quota in memory, where no estimate sees it.
pub const QUOTA_UNFLUSHED_PERCENT: u64 = 5;

/// It is not flushed for fewer bytes than these, which an almost empty memtable takes.
pub const QUOTA_UNFLUSHED_BYTES_MIN: u64 = 1 << 20;

/// How far a table may run ahead of a quota of commands or written bytes, in milliseconds.
pub const QUOTA_BURST_MILLIS: u64 = 100;

/// Delays by such a quota end at multiples of this time, in milliseconds. Commands that pass together share syncs and messages, and so take
/// less CPU time than one by one.
pub const QUOTA_STEP_MILLIS: u64 = 20;

const _: () = assert!(QUOTA_STEP_MILLIS < QUOTA_BURST_MILLIS, "a table makes up for the time that a step has cost it");

/// Maximum time for which such a quota delays a command, in milliseconds. One that would wait longer is refused.
pub const QUOTA_DELAY_MILLIS_MAX: u64 = COMMAND_DEADLINE_MILLIS;

/// Ticks after which a member that keeps up has on disk what was committed: more than a check of the quorum, during which nobody counts as heard.
pub const LAG_TICKS_MAX: u64 = 20;

/// Ticks that a planned transfer of leadership may take before the leader serves on.
pub const TRANSFER_TICKS: u64 = 20;

/// A node whose clock is this far from its quorum's median may not lead, in milliseconds.
pub const CLOCK_SKEW_MILLIS_MAX: i64 = 500;

/// Maximum pause between two orders to release a backup, in milliseconds; after a longer one its grace begins again. An operator repeats the order
/// every few seconds.
pub const RELEASE_PAUSE_MILLIS_MAX: u64 = 120_000;

/// The longest eviction of leaders that an order may ask for, in milliseconds: a dead operator must not keep a node idle.
pub const EVICTION_MILLIS_MAX: u64 = 600_000;

/// Events that wait for a host loop; above it their senders wait. One event holds at most what one connection pipelines.
pub const EVENTS_MAX: usize = 16_384;

/// Messages that wait for one other node, in number; above it the oldest kind of trouble is simulated: they are lost.
pub const PEER_MESSAGES_MAX: usize = 8_192;

/// Commands that a host loop takes in one turn before it looks at its clock again.
pub const COMMANDS_PER_TURN: usize = 4_096;

/// Requests of one connection that are evaluated at the same time; further ones stay in its socket.
pub const PIPELINE_MAX: usize = 1_024;

/// Likewise the bytes of their arguments. A short EVALSHA or FCALL carries all of its code to the leader.
pub const PIPELINE_BYTES_MAX: usize = 2 << 20;

/// Likewise the FCALLs among them, which share one deadline and one check of their libraries.
pub const PIPELINE_FUNCTIONS_MAX: usize = 32;

/// What the replies to commands that one connection has begun together may take until they are sent, in bytes: as much as the largest one. The
/// commands beyond it are begun one by one as their client takes replies. The account usually allows less.
pub const REPLY_BUFFER_BYTES_MAX: usize = 256 << 20;

/// How long a request of a file of a snapshot, or its sender, may take for one piece, in milliseconds.
pub const SNAPSHOT_PIECE_MILLIS_MAX: u64 = 30_000;

/// Maximum size of a piece of a snapshot, in bytes.
pub const SNAPSHOT_PIECE_BYTES: usize = 1 << 20;

/// How much of a received file may wait to be synced, in bytes: the log's own syncs wait behind it.
pub const SNAPSHOT_UNSYNCED_BYTES_MAX: u64 = 4 << 20;

/// Pieces of a snapshot between two tellings of how far it is.
pub const SNAPSHOT_PIECES_TOLD: u64 = 32;

/// Maximum size of the entries that a replica applies before it is flushed, in bytes, however large the log budget is. They are replayed after a
/// crash: this is about 1.5 million small rows, or five seconds.
pub const UNFLUSHED_BYTES_MAX: u64 = 96 << 20;

/// Ticks after which a tablet is flushed that was written to, however little: five minutes.
pub const FLUSH_TICKS_MAX: u64 = 6_000;

/// Likewise after values moved to the bucket, or a range was deleted: half a minute. Such deletions are short, and free much of a disk that may be nearly full.
pub const SHRINKING_FLUSH_TICKS_MAX: u64 = 600;

/// Minimum number of ticks between two flushes of a tablet for a log that is over its budget: ten seconds. Each flush makes files to compact.
pub const OVER_BUDGET_FLUSH_TICKS: u64 = 200;

/// For so many ticks a shard that must be rid of its holds refuses new transactions. Then it admits them for as long.
pub const DRAIN_TICKS: u64 = 20;

/// Maximum number of scripts and dependent commands that a node coordinates at once. Each has a thread.
pub const COORDINATED_SCRIPTS_MAX: usize = 64;

/// Maximum number of transactions that a node recovers at once.
pub const RECOVERIES_MAX: usize = 1_024;

/// Tablets of one node that are digested at the same time: each is read whole by a thread of its own, and its disk keeps what is overwritten
/// meanwhile. A replica whose turn does not come says so, and is compared again by whoever asked.
pub const DIGESTS_MAX: usize = 2;

const _: () = assert!(ENTRY_BYTES_LONGEST as u64 <= strata_raft_group::limits::UNCOMMITTED_BYTES_MAX, "Raft takes every entry");
const _: () = assert!(ENTRY_BYTES_LONGEST as u64 <= strata_archive::limits::ENTRY_BYTES_MAX, "the archive takes every entry");
const _: () = assert!(ENTRY_BYTES_LONGEST + ENVELOPE_BYTES_MAX <= PEER_MESSAGE_BYTES_MAX, "every entry reaches the other members");
const _: () = assert!(GOSSIP_TICKS < UNHEARD_TICKS, "a node that gossips is heard");

/// The longest message between nodes, in bytes: a reply to a forwarded command. One that is longer would end the stream, and with it all other commands on
/// their way to that node.
pub const PEER_MESSAGE_BYTES_MAX: usize = 256 << 20;

/// Milliseconds between two looks at what the nodes of the cluster share.
pub const SHARED_PERIOD_MILLIS: u64 = 1_000;

/// How much later than its cluster document says a table may be switched without another document correcting that, in milliseconds.
pub const SWITCH_DELAY_MILLIS_MAX: u64 = 1_000;

/// What the messages may take in memory that a client was told and has not taken, in bytes. Beyond that its connection ends.
pub const MESSAGE_BYTES_MAX: usize = 32 << 20;

/// How many messages wait for one client. Beyond that its connection ends.
pub const MESSAGES_MAX: usize = 1 << 20;

/// Publications that wait for one node; further ones do not reach it.
pub const PUBLICATIONS_MAX: usize = 16_384;

/// Messages to one node travel together until they have this many bytes; heartbeats wait for no more than that, and one entry.
pub const ENVELOPE_BYTES_MAX: usize = 4 << 20;

/// How often a standalone node looks at its own report while it starts, in milliseconds.
pub const START_LOOK_MILLIS: u64 = 20;

/// How often it logs what its start waits for, in milliseconds.
pub const START_PROGRESS_MILLIS: u64 = 5_000;

/// Maximum time for which its event loop may give no report during the start, in milliseconds.
pub const START_SILENCE_MILLIS_MAX: u64 = 120_000;

/// How long it pauses between two plans of a restore that it has yet to publish, in milliseconds. The old node is silent for the last 60 s before a
/// takeover, so a plan that takes up to 25 s sees all that it wrote.
pub const RESTORE_REPLAN_MILLIS: u64 = 10_000;

/// How often a standalone node looks at the state of its archive, in milliseconds.
pub const ARCHIVE_LOOK_MILLIS: u64 = 5_000;

/// How often it logs that it still cannot archive, in milliseconds.
pub const ARCHIVE_TROUBLE_MILLIS: u64 = 60_000;

/// Memory that an open tablet takes beside the shared block cache and memtables, in bytes. 128 small ones took 0.6 MiB each.
pub const TABLET_MEMORY_BYTES: u64 = 1 << 20;

/// How long a call of another node's node-api may take, connecting included, in milliseconds; longer than a host may take to report.
pub const API_CALL_MILLIS_MAX: u64 = COMMAND_DEADLINE_MILLIS + 1_000;
