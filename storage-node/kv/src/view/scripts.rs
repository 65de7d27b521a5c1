//! What a node allows to scripts, and what the scripts of one command have used of it. The rules are in [`scripting`](crate::command::scripting).

mod time;

pub(crate) use time::ScriptTime;

use crate::{ErrorReply, Failure, LocalNode, Reply};
use bytes::Bytes;
use std::{
    any::Any,
    sync::{Arc, atomic::AtomicBool},
};
use strata_lua::{CpuClock, Memory};

/// Evaluates the words of a call in a database, wherever its keys lie. The flag says that it may add data where only scripts have room.
/// A [`Failure::Read`] ends the script.
pub(crate) type Remote<'a> = dyn Fn(u8, Vec<Bytes>, bool) -> Result<Reply, Failure> + 'a;

/// Evaluates the words of calls with one key each in a database, wherever those keys lie, in one round trip.
pub(crate) type AskShards<'a> = dyn Fn(u8, Vec<Vec<Bytes>>) -> Result<Vec<Reply>, Failure> + 'a;

/// Which keys the scripts and the patterns of a command may use.
#[derive(Clone, Copy, Default)]
pub(crate) enum Reach<'a> {
    /// Those in the slot of their declared keys. Any other is an error that they may catch.
    #[default]
    Slot,
    /// Likewise, but any other key ends the command with [`ReadError::OtherSlots`](crate::ReadError::OtherSlots).
    SlotForNow,
    /// All keys of the table. The view is a coordinator's, and has no data.
    Table(&'a Remote<'a>),
    /// Likewise, but the view has copies of the keys that the command names. No script runs in it.
    Copies(&'a AskShards<'a>),
}

/// The allowance that a script asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// For a brief run on a thread that must not wait.
    Brief,
    /// For a brief run that only finds out which records to prefetch.
    Prefetch,
    /// A large one if that is free, or else a small one.
    Any,
    /// A large one.
    Large,
    /// For a script that runs across shards. It waits for shards, so no script of a shard may wait for its allowance.
    Coordinated {
        /// Whether a small one was too little.
        is_large: bool,
    },
}

/// The right to use some memory, until this is dropped.
#[derive(Debug)]
pub struct Allowance {
    /// How much.
    pub memory: Memory,
    /// Whether [`Need::Large`] would get more.
    pub is_small: bool,
    /// The node's guard of the script's turn.
    pub turn: Option<Box<dyn Any>>,
}

/// A script's [`Budget`](strata_lua::Budget) before it has its memory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ScriptBudget {
    pub steps: u64,
    pub clock: Option<CpuClock>,
    pub is_brief: bool,
    pub is_prefetch: bool,
    pub is_coordinated: bool,
    pub node: Option<&'static dyn LocalNode>,
}

/// The memory that the scripts of one command use outside of Lua.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MemoryUse {
    /// Whether a small allowance was too little.
    pub needs_large: bool,
    /// The allowance of the script that runs now. It also bounds the reply to each call, and the script's writes and messages together.
    pub bytes_max: Option<usize>,
    /// The memory of the effects that the command had before this script.
    pub earlier_bytes: usize,
    pub published_bytes: usize,
}

/// A script or function that a node runs now.
#[derive(Clone, Debug, Default)]
pub struct RunningScript {
    /// For a function, the FCALL that began it; the second word is its name.
    pub fcall: Option<Arc<[Bytes]>>,
    /// How long it has run, in milliseconds.
    pub millis: u64,
    /// The script ends soon after this is set.
    pub is_killed: Arc<AtomicBool>,
}

/// The node refuses commands that may add data.
#[derive(Debug)]
pub struct Shortage {
    /// The reply to such commands.
    pub error: ErrorReply,
    /// Whether there is still room for the scripts that Redis lets add data. Otherwise every call that may add data fails.
    pub has_room_for_scripts: bool,
}
