//! What a host gives to the evaluation of a command, and what it gets back.

use super::{
    holds::HoldChange,
    notifications::Notifications,
    scripts::{Allowance, Need, RunningScript, Shortage},
    staging::Staging,
};
use crate::{AllCounts, Effect, Reply, RequestId, limits, protocol::publication::Publication};
use bytes::Bytes;
use std::sync::{Arc, atomic::AtomicBool};
use strata_base::{FeatureLevel, Hlc, SlotRange, TableId};
use strata_lua::CpuClock;

/// What the host knows beside the store, given to a view as plain facts.
#[derive(Clone, Copy, Debug)]
pub struct Facts {
    /// The HLC of the last applied entry: what every later leader will know, too.
    pub applied: Hlc,
    /// The shard's counts, as of the last applied entry.
    pub counts: AllCounts,
    /// The slots of the shard.
    pub slots: SlotRange,
    /// A number drawn by the host for this command; the only randomness there is.
    pub random: u64,
    /// Set for a write that may be retried. Its reply is then [stored](crate::connection::long_replies) if it is long.
    pub request: Option<RequestId>,
    /// The most bytes of effects that the command may have in one entry: [`limits::EFFECT_BYTES_MAX`], or less in simulations.
    pub effect_bytes_max: usize,
    /// Whether it may have more, in several entries.
    pub staging: Staging,
    /// The node that evaluates it, and the shard's table; none where there is only a shard.
    pub node: Option<(&'static dyn LocalNode, TableId)>,
    /// The feature level in effect. It decides which formats are written; all are read.
    pub level: FeatureLevel,
    /// The id that the table's change stream has, or would have.
    pub stream: u64,
    /// False if the host knows that the shard has no change stream. Writes then do not look its state up.
    pub may_stream: bool,
    /// Where values are written to.
    pub layout: Layout,
    /// How far the shard's log is archived; none where the cluster has no archive.
    pub log_archived: Option<LogArchived>,
    /// Set while the node refuses commands that may add data.
    pub shortage: Option<&'static Shortage>,
    /// Whether the volume is so full that upkeep brings no slab home.
    pub is_nearly_full: bool,
    /// What clients want to hear of changes to keys.
    pub notifications: Notifications,
    /// How many instructions the scripts of the command may take here. Beyond that the command fails by [`ReadError::Long`], and is evaluated again where it may take longer:
    /// [`limits::SCRIPT_STEPS_MAX`] is where it ends.
    pub script_steps_max: u64,
    /// Ends scripts whose instructions are few and slow; none in simulations, where a run must repeat.
    pub script_clock: Option<CpuClock>,
    /// Whether it runs beside a long write. A flush then fails with [`ReadError::Long`](crate::ReadError::Long), since it would take that write's staged rows.
    pub is_overtaking: bool,
    /// Whether the command runs only to find out which records it reads.
    pub is_prefetch: bool,
    /// Whether such a run ends, with [`ReadError::Cold`](crate::ReadError::Cold), before it changes the parents of a sorted set. They are
    /// dear to search in the tablet, and so few that the leader usually has them in memory.
    pub stops_at_parents: bool,
    /// Who reads a value that lies apart and was last used before this time is to say so ([`Evaluation::used`]), in milliseconds since the Unix epoch; 0: nobody is.
    pub unused_before_ms: u64,
    /// Likewise for a value inside its record, where such records move into slabs. No later than `unused_before_ms`.
    pub inline_unused_before_ms: u64,
}

/// Which values lie in their records, and how larger ones are cut. A record says how it was written, so this may change at any time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layout {
    /// The longest string in a record, in bytes.
    pub string_bytes_max: usize,
    /// The most bytes of elements in a record; below 64 KiB.
    pub elements_bytes_max: usize,
    /// The chunks of strings that are written whole have 2 to the power of this many bytes: few, since they are read whole, too.
    pub chunk_bits: u8,
    /// Likewise of strings that are written in parts: small, since each write of a part writes a chunk.
    pub edited_chunk_bits: u8,
    /// The most members of a run: a sorted set with more of them counts them by runs.
    pub run_members_max: u32,
    /// Likewise of a parent, which spares a rank the runs that it covers.
    pub parent_members_max: u32,
    /// Maximum size of a reply that is left to its retry mark, in bytes. Longer ones are [stored](crate::connection::long_replies).
    pub marked_reply_bytes_max: usize,
}

impl Default for Layout {
    fn default() -> Layout {
        Layout {
            string_bytes_max: 1 << 10,
            elements_bytes_max: 512,
            chunk_bits: 16,
            edited_chunk_bits: 14,
            run_members_max: 2_048,
            parent_members_max: 128 * 2_048,
            marked_reply_bytes_max: 4 << 10,
        }
    }
}

impl Default for Facts {
    fn default() -> Facts {
        Facts {
            applied: Hlc::MAX,
            counts: AllCounts::default(),
            slots: SlotRange::ALL,
            random: 0,
            request: None,
            effect_bytes_max: limits::EFFECT_BYTES_MAX,
            staging: Staging::Off,
            node: None,
            level: FeatureLevel::FIRST,
            stream: 0,
            may_stream: false,
            layout: Layout::default(),
            log_archived: None,
            shortage: None,
            is_nearly_full: false,
            notifications: Notifications::NONE,
            script_steps_max: u64::MAX,
            script_clock: None,
            is_overtaking: false,
            is_prefetch: false,
            stops_at_parents: false,
            unused_before_ms: 0,
            inline_unused_before_ms: 0,
        }
    }
}

/// What evaluation of one command came to, beside its reply.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Evaluation {
    /// What to replicate; empty for a command that changed nothing.
    pub effects: Vec<Effect>,
    /// The last HLC that the command took, for itself or for an id. The commands that follow take later ones.
    pub hlc: Hlc,
    /// Whether the reply took a key for expired that a leader with an older clock would still show, or is that of a Hold which has read an
    /// unapplied write. It may go out only after an entry with an HLC of at least this view's was applied.
    pub needs_tick: bool,
    /// The last millisecond in which it would have read the same, if its keys stay as they are. None if time does not matter, and 0 if it has
    /// counted all keys.
    pub valid_until_ms: Option<u64>,
    /// Meta keys of values that had not been used for long, as [`Facts::unused_before_ms`] says; some of them, where they are many.
    pub used: Vec<Bytes>,
    /// Whether there was nothing for the command, and it may wait for something.
    pub waits: bool,
    /// If it waits for a lock, the last millisecond of that lock's lease.
    pub locked_until_ms: Option<u64>,
    /// What to tell those who listen, once the effects are applied.
    pub told: Vec<Publication>,
    /// What it has looked up.
    pub lookups: Lookups,
    /// Whether the effects [store the reply](crate::connection::long_replies), so that a retry mark need not keep it.
    pub has_stored_reply: bool,
    /// What a request of a transaction across shards does to the leader's holds.
    pub holds: Option<Box<HoldChange>>,
}

/// How often commands that only read have found their keys, and how often not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lookups {
    /// Keys that were found.
    pub hits: u64,
    /// Keys that were absent.
    pub misses: u64,
}

/// How far a shard's log goes, and how far the bucket has it, as indexes of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogArchived {
    /// The last applied entry: every write that was answered is in one up to it.
    pub applied: u64,
    /// The last archived entry.
    pub archived: u64,
}

/// What the sender of a command may do, for the commands that find out only in the shard which keys and commands they use. `command` is the
/// name of a row of the command table.
pub(crate) trait Permissions: Send + Sync {
    /// Refuses a call that the user may not make, with the reason.
    fn check(&self, command: &str, arguments: &[Bytes], level: FeatureLevel) -> Result<(), String>;

    /// Whether one set of rules allows the call, and to read every key.
    fn allow_with_any_key(&self, command: &str, arguments: &[Bytes], level: FeatureLevel) -> bool;
}

/// The node on which a command is evaluated.
pub trait LocalNode: std::fmt::Debug + Sync {
    /// The reply to INFO or PUBSUB, for a script in a table.
    fn answer(&self, table: TableId, arguments: &[Bytes]) -> Reply;

    /// Lists a long script for as long as its kill switch is held, which this returns. `fcall` is as in [`RunningScript`].
    fn begin_script(&self, table: TableId, fcall: Option<Arc<[Bytes]>>) -> Arc<AtomicBool>;

    /// Memory for a script; none if its turn has not come in time. A brief run never waits.
    fn script_allowance(&'static self, need: Need) -> Option<Allowance>;

    /// The long scripts of a table that run now.
    fn running_scripts(&self, table: TableId) -> Vec<RunningScript>;

    /// The setting `stream-node-max-entries`.
    fn stream_block_entries(&self) -> u64;

    /// Counts the lookups of a command, for INFO.
    fn count_lookups(&self, lookups: Lookups);

    /// Counts that a command has met a key which a transaction across shards holds or waits for, and whether it waits for that.
    fn count_conflict(&self, table: TableId, meta_key: Option<&[u8]>, waits: bool);

    /// Counts keys that were removed since their time was over, for INFO.
    fn count_expired(&self, keys: u64);
}
