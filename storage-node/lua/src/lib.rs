//! Lua 5.1 in the sandbox that Redis gives scripts: plain values in and out, and limits on everything.
//!
//! ```text
//!  code, keys, arguments ──► run ──► a value, or why there is none
//!                             │ redis.call(…)     ▲
//!                             ▼                   │
//!                       the caller's closure ─► a value
//! ```
//!
//! - This crate knows nothing of keys, slots or commands: whoever runs a script evaluates its calls.
//! - A script changes nothing that a later one sees. Its globals and the libraries are behind empty tables that refuse writes; where a script finds a way around that, the
//!   whole Lua state goes after the run.
//! - Random numbers follow from one that the caller gives, and the only clock counts instructions. So a script that is run twice over the same data does the same.
//! - Built-in functions whose time grows with their arguments are charged as instructions, before they begin wherever the work is known by then: see `cost.rs`.
//! - A script ends once it has taken [`MEMORY_BYTES_MAX`] or its [`Budget`]. It cannot catch that by `pcall`: see `prelude.lua`.
//!
//! ```
//! use strata_lua::{Budget, Entry, Script, Value, run};
//!
//! let script = Script { code: b"return redis.call('GET', KEYS[1]) .. '!'", entry: Entry::Script, keys: &["greeting".into()], arguments: &[], budget: Budget::of_steps(1_000_000), seed: 0, kill_switch: None };
//! let run = run(&script, &mut |call, _| {
//!     assert_eq!(call, ["GET", "greeting"]);
//!     Ok(Value::Bulk("hello".into()))
//! });
//! assert_eq!(run.result, Ok(Value::Bulk("hello!".into())));
//! ```
//!
//! Not done, and why: the interpreter does not show the operands of an instruction, nor a table its empty slots. So `..`, `<` and arithmetic on long strings, `...` with many
//! values, colliding keys, and `next` over an emptied table count as one step each. Only [`Budget::clock`] ends a script that spends its time there, within [`STEPS_BETWEEN`]
//! instructions where the state is large. A function of C cannot be interrupted, but one call handles no more than the script's memory holds.
//! There is no debugger; `redis.breakpoint` answers that there is none.

#![expect(clippy::disallowed_macros, reason = "each thread keeps a Lua state: a script cannot tell whether its own is new")]

mod arguments;
mod bits;
mod builtins;
mod calls;
mod convert;
mod cost;
mod errors;
mod json;
mod msgpack;
mod number;
mod packing;
mod patterns;
mod random;
mod redis;
mod sandbox;
mod shared;

use bytes::Bytes;
pub use errors::Ended;
pub use sandbox::release_state;
use sha1::Digest;
pub use shared::STEPS_BETWEEN;
use std::sync::{Arc, atomic::AtomicBool};

/// The most memory that a script may have, in bytes, with what the state itself takes.
pub const MEMORY_BYTES_MAX: usize = 64 << 20;

/// The stack that threads should have which run scripts, in bytes. On a smaller one each script is given another stack, which takes longer than most scripts do.
pub const STACK_BYTES: usize = 8 << 20;

/// Values nest this deep at most, on their way in or out.
pub const DEPTH_MAX: usize = 100;

/// A value as RESP knows it.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// No value.
    Nil,
    /// Only RESP3 has it.
    Boolean(bool),
    /// A 64-bit integer.
    Integer(i64),
    /// A floating point number; only RESP3 has it.
    Double(f64),
    /// A string of bytes.
    Bulk(Bytes),
    /// A status line.
    Status(Bytes),
    /// An error line.
    Error(Bytes),
    /// A sequence.
    Array(Vec<Value>),
    /// Pairs; only RESP3 has them.
    Map(Vec<(Value, Value)>),
    /// An unordered collection; only RESP3 has it.
    Set(Vec<Value>),
    /// The digits of a large number; only RESP3 has it.
    BigNumber(Bytes),
    /// A text and its format; only RESP3 has it.
    Verbatim(Bytes, Bytes),
}

/// What to run.
#[derive(Clone, Copy, Debug)]
pub struct Script<'a> {
    /// The source, without a first line that begins with `#!`. Its end of line stays, so that lines are counted as the user does.
    pub code: &'a [u8],
    /// Where it begins.
    pub entry: Entry<'a>,
    /// What the script is told of keys.
    pub keys: &'a [Bytes],
    /// Its further arguments.
    pub arguments: &'a [Bytes],
    /// What it may take.
    pub budget: Budget,
    /// Where its random numbers begin.
    pub seed: u32,
    /// Another thread ends the run by setting this.
    pub kill_switch: Option<&'a Arc<AtomicBool>>,
}

/// Shows the CPU time of the calling thread.
pub type CpuClock = fn() -> std::time::Duration;

/// What a run may take.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    /// Instructions, to within [`STEPS_BETWEEN`]. The work of built-in functions counts as instructions.
    pub steps: u64,
    /// One instruction may copy megabytes. With a clock, a run also ends when it has taken far longer than its instructions should.
    pub clock: Option<CpuClock>,
    /// Whether others wait for this thread. The run then gets about a megabyte, so that no single instruction takes long.
    pub is_brief: bool,
    /// The memory that it may take.
    pub memory: Memory,
}

/// The memory of a run, and of the state that its thread keeps afterwards.
#[derive(Clone, Copy, Debug)]
pub struct Memory {
    /// Maximum size of the state, and of each buffer beside it, in bytes. [`MEMORY_BYTES_MAX`] holds in any case.
    pub bytes_max: usize,
    /// The thread drops its state after the run unless it is smaller than this, in bytes.
    pub kept_bytes_max: usize,
    /// Whether it gets a stack that is freed afterwards. That takes some microseconds, but a thread never frees the pages of its own.
    pub has_own_stack: bool,
    /// Is told the size of the state.
    pub meter: Option<&'static dyn Meter>,
}

impl Memory {
    /// For a process with ample memory.
    pub const AMPLE: Memory = Memory { bytes_max: usize::MAX, kept_bytes_max: 4 << 20, has_own_stack: false, meter: None };
}

/// Adds up the sizes of Lua states.
pub trait Meter: std::fmt::Debug + Sync {
    /// A state has changed its size. It begins and ends at zero, and small changes are left out.
    fn resize(&self, from_bytes: usize, to_bytes: usize);
}

impl Budget {
    /// So many instructions, however long they take.
    pub const fn of_steps(steps: u64) -> Budget {
        Budget { steps, clock: None, is_brief: false, memory: Memory::AMPLE }
    }
}

/// Where a run begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entry<'a> {
    /// The code is the script; it reads `KEYS` and `ARGV`.
    Script,
    /// The code is a library. It registers functions, and then the one of this name is called with both.
    Function(&'a [u8]),
}

/// How a run went.
#[derive(Debug, PartialEq)]
pub struct Run {
    /// How many instructions it took, to within [`STEPS_BETWEEN`].
    pub steps: u64,
    /// What the script returned.
    pub result: Result<Value, Ended>,
}

/// The caller has a reason to end the script now, which it knows better than Lua.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Abandon;

/// What a script wants to know of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asked {
    /// Its reply, by `redis.call` or `redis.pcall`.
    Reply {
        /// Whether the script chose RESP3.
        is_resp3: bool,
    },
    /// Whether its user may call it, by `redis.acl_check_cmd`: a [`Value::Boolean`].
    Permission,
}

/// Answers what a script asks. A [`Value::Error`] is raised in the script.
pub type Caller<'a> = dyn FnMut(Vec<Bytes>, Asked) -> Result<Value, Abandon> + 'a;

/// A function that a library registered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Function {
    /// What FCALL names it by.
    pub name: Bytes,
    /// What it is for.
    pub description: Option<Bytes>,
    /// Flags such as `no-writes`.
    pub flags: Vec<Bytes>,
}

/// Runs a script.
pub fn run(script: &Script<'_>, call: &mut Caller<'_>) -> Run {
    sandbox::with_state(script.budget.memory, |state| state.run(script, call))
}

/// Finds an error in a script without running it.
pub fn check(code: &[u8], memory: Memory) -> Result<(), Ended> {
    sandbox::with_state(memory, |state| state.check(code, memory))
}

/// Runs the code of a new library, and tells what it registered. As in Redis, code outside its functions sees only a few fields of `redis`.
pub fn functions(code: &[u8], budget: Budget) -> Result<Vec<Function>, Ended> {
    sandbox::with_state(budget.memory, |state| state.functions(code, budget, true))
}

/// Likewise for a library from a dump. It sees all globals, since a dump may come from a build that showed them to new libraries, too.
pub fn restored_functions(code: &[u8], budget: Budget) -> Result<Vec<Function>, Ended> {
    sandbox::with_state(budget.memory, |state| state.functions(code, budget, false))
}

/// What to say where [`is_name`] does not hold.
pub const MALFORMED_NAME: &str =
    "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long";

/// Whether a library or a function may have this name.
pub fn is_name(name: &[u8]) -> bool {
    !name.is_empty() && name.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
}

/// The SHA-1 of a script in hexadecimal digits, which is its name.
pub fn sha1_hex(text: &[u8]) -> String {
    let digit = |nibble: u8| char::from(b"0123456789abcdef"[usize::from(nibble)]);
    sha1::Sha1::digest(text).iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 0xf)]).collect()
}
