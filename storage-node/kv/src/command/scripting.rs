//! Scripts: EVAL and its kin, as one command for the shard of their keys.
//!
//! ```text
//! connection   EVALSHA hash ─► resolve ─► EVAL script ─► the shard of its keys ─► strata-lua ─┐
//!                                │  ▲                            ▲  redis.call, as a part of  │
//!                                ▼  │                            └── a transaction, its reply ◄┘
//!                             Node: scripts by hash
//! ```
//!
//! - A script takes effect by one entry, or not at all: one that an error ends has no effects. Redis keeps what it wrote before. A script that *returns* an error has ended
//!   well, and what it wrote stays.
//! - No shard knows a hash: the node that the client is with remembers scripts, and puts the text in its place.
//! - A script may use keys that it did not declare, as long as they are in the slot of those that it did. One that
//!   [spans shards](Call::spans_shards) may use any, and then runs [call by call](crate::connection::cross_shard::run).
//! - Each call of a script is checked against the [`Rights`](crate::connection::acl::Rights) of the user who sent it.
//! - Functions are scripts that the cluster keeps: see [`Library`](crate::format::library::Library).
//! - Where a script takes long, [`Facts::script_steps_max`](crate::Facts::script_steps_max) ends it, and it is evaluated again where nobody waits for it.

use crate::{
    ErrorReply, Failure, ReadError, Reply, View,
    command::{self, Call},
    connection::session::Node,
    limits,
    protocol::{number, resp::split_words, slot},
};
use bytes::Bytes;
use calls::Calls;
use shortage::Admission;
use std::sync::Arc;
use strata_lua::{Ended, Entry, Script};

mod calls;
pub(crate) mod functions;
pub(crate) mod library;
mod library_cache;
pub(crate) mod memory;
pub mod payload;
mod remembered;
pub(crate) mod running;
mod shortage;
mod values;

pub use functions::{CALL_TO_READ, CALL_TO_WRITE, libraries_call, needs_libraries, with_libraries, with_library};
pub use library_cache::{CachedLibrary, Checked, FIND_LIBRARY, LibraryCache, LibraryCheck};
pub use remembered::{RecentScripts, Scripts};
pub use strata_lua::{CpuClock, STACK_BYTES, sha1_hex};

pub use strata_lua::{Memory, Meter, release_state};

/// What a script says of itself in its first line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Header {
    /// Whether there is such a line. Without it nothing is known of the script, and everything allowed.
    is_there: bool,
    /// Whether it promises not to write.
    only_reads: bool,
    /// Whether it may run, and add data, on a full disk.
    allows_oom: bool,
}

/// The flags that a script or a function may have.
const FLAGS: [&str; 5] = ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];

/// Splits a script into what its first line says and the code, which begins with the end of that line: lines are counted as the user does.
fn split_header(script: &[u8]) -> Result<(Header, &[u8]), ErrorReply> {
    const INVALID: ErrorReply = ErrorReply::fixed("ERR Invalid script shebang");
    if !script.starts_with(b"#!") {
        return Ok((Header::default(), script));
    }
    let end = script.iter().position(|byte| *byte == b'\n').ok_or(INVALID)?;
    let words = split_words(&script[..end]).map_err(|_| INVALID)?;
    let mut words = words.iter().map(|word| String::from_utf8_lossy(word));
    let engine = words.next().ok_or(INVALID)?;
    if engine != "#!lua" {
        return Err(ErrorReply::new(format!("ERR Unexpected engine in script shebang: {engine}")));
    }
    let mut header = Header { is_there: true, ..Header::default() };
    for word in words {
        let flags = word.strip_prefix("flags=").ok_or_else(|| ErrorReply::new(format!("ERR Unknown lua shebang option: {word}")))?;
        for flag in flags.split(',').filter(|flag| !flag.is_empty()) {
            if !FLAGS.contains(&flag) {
                return Err(ErrorReply::new(format!("ERR Unexpected flag in script shebang: {flag}")));
            }
            header.only_reads |= flag == "no-writes";
            header.allows_oom |= flag == "allow-oom";
        }
    }
    Ok((header, &script[end..]))
}

/// Refuses a script that does not compile.
pub(crate) fn check(script: &[u8], allowed: Memory) -> Result<(), ErrorReply> {
    let (_, code) = split_header(script)?;
    strata_lua::check(code, allowed).map_err(|ended| describe(ended, "", allowed))
}

/// The call that a shard gets in place of one that a client made: a script in place of its hash. A hash that nobody knows stays, and the shard says so. What the client
/// sent, the node remembers.
pub fn resolve(call: Call, node: &dyn Node) -> Call {
    let script = |at: usize| call.arguments[at].clone();
    match call.spec.name {
        "eval" | "eval_ro" => remember(script(1), node),
        "script|load" => remember(script(2), node),
        "evalsha" | "evalsha_ro" => {
            let hash = String::from_utf8_lossy(&call.arguments[1]).to_ascii_lowercase();
            if let Some(script) = node.script(&hash) {
                return with_text(call, script);
            }
        }
        _ => {}
    }
    call
}

/// The EVAL or EVAL_RO that an EVALSHA or EVALSHA_RO stands for.
fn with_text(mut call: Call, script: Bytes) -> Call {
    let name = if call.spec.name == "evalsha" { "eval" } else { "eval_ro" };
    call.spec = command::lookup(name.as_bytes()).expect("both are commands");
    (call.arguments[0], call.arguments[1]) = (Bytes::from_static(name.as_bytes()), script);
    call
}

/// Remembers a script that is well formed.
fn remember(script: Bytes, node: &dyn Node) {
    let hash = sha1_hex(&script);
    if node.script(&hash).is_none() && check(&script, node.compile_memory()).is_ok() {
        node.remember_script(&hash, script);
    }
}

/// Splits what follows the number of keys into them and the other arguments.
pub(crate) fn split_keys(arguments: &[Bytes]) -> Result<(&[Bytes], &[Bytes]), ErrorReply> {
    let count = number::parse_integer(&arguments[0]).ok_or(ErrorReply::NOT_AN_INTEGER)?;
    let count = usize::try_from(count).map_err(|_| ErrorReply::fixed("ERR Number of keys can't be negative"))?;
    arguments[1..].split_at_checked(count).ok_or(ErrorReply::fixed("ERR Number of keys can't be greater than number of args"))
}

/// Evaluates EVAL, or EVAL_RO where it `only_reads`.
pub(crate) fn evaluate(arguments: &[Bytes], view: &mut View<'_>, only_reads: bool) -> Result<Reply, Failure> {
    memory::with_enough(view, |view| evaluate_once(arguments, view, only_reads))
}

fn evaluate_once(arguments: &[Bytes], view: &mut View<'_>, only_reads: bool) -> Result<Reply, Failure> {
    let (keys, others) = split_keys(&arguments[2..])?;
    let (header, code) = split_header(&arguments[1])?;
    if only_reads && header.is_there && !header.only_reads {
        return Err(MAY_WRITE.into());
    }
    let run = Run { code, entry: Entry::Script, keys, arguments: others, only_reads: only_reads || header.only_reads };
    let is_exempt = header.only_reads || header.allows_oom;
    let admission = if header.is_there { Admission::with_flags(view, is_exempt)? } else { Admission::without_flags(view) };
    run.evaluate(view, admission, || sha1_hex(&arguments[1]))
}

/// A command that only reads calls something that did not promise so.
const MAY_WRITE: ErrorReply = ErrorReply::fixed("ERR Can not execute a script with write flag using *_ro command.");

/// A script with all that it is given.
struct Run<'a> {
    code: &'a [u8],
    entry: Entry<'a>,
    keys: &'a [Bytes],
    arguments: &'a [Bytes],
    only_reads: bool,
}

impl Run<'_> {
    /// The FCALL that it stands for, if it is a function.
    fn fcall(&self) -> Option<Arc<[Bytes]>> {
        let Entry::Function(name) = self.entry else { return None };
        let head = [Bytes::from_static(b"fcall"), Bytes::copy_from_slice(name), self.keys.len().to_string().into()];
        Some(head.iter().chain(self.keys).chain(self.arguments).cloned().collect())
    }

    /// Runs it; `name` is what errors call it.
    fn evaluate(&self, view: &mut View<'_>, admission: Admission, name: impl FnOnce() -> String) -> Result<Reply, Failure> {
        let budget = view.script_budget();
        if budget.is_brief && budget.clock.is_some_and(|clock| !view.script_time.may_begin(clock)) {
            return Err(ReadError::Long.into());
        }
        let (budget, allowance) = budget.with_memory(view.script_memory.needs_large)?;
        view.script_memory.bytes_max = Some(budget.memory.bytes_max);
        let is_killed = view.node().filter(|_| !budget.is_brief).map(|(node, table)| node.begin_script(table, self.fcall()));
        let Run { code, entry, keys, arguments, .. } = *self;
        let script = Script { code, entry, keys, arguments, budget, seed: view.random() as u32, kill_switch: is_killed.as_ref() };
        let mut calls = Calls::new(view, self.keys.first().map(|key| slot::slot_of(key)), self.only_reads, admission);
        let run = strata_lua::run(&script, &mut |arguments, asked| calls.ask(arguments, asked));
        let failure = calls.finish();
        view.script_steps += run.steps;
        view.script_memory.bytes_max = None;
        match (run.result, failure) {
            (_, Some(Failure::Reply(error))) if error == memory::NEEDS_MORE => Err(allowance.exhausted(budget.is_brief)),
            (_, Some(failure)) => Err(failure),
            (Ok(value), None) => Ok(values::to_reply(value)),
            (Err(Ended::Memory), None) => Err(allowance.exhausted(budget.is_brief)),
            (Err(Ended::Steps), None) if budget.is_brief => Err(ReadError::Long.into()),
            (Err(ended), None) => Err(describe(ended, &name(), budget.memory).into()),
        }
    }
}

/// What the client reads of a script that has no reply.
fn describe(ended: Ended, name: &str, allowed: Memory) -> ErrorReply {
    match ended {
        Ended::Malformed(why) => ErrorReply::new(format!("ERR Error compiling script (new function): {why}")),
        Ended::Raised { text, place: Some((source, line)) } => ErrorReply::new(format!("{text} script: {name}, on {source}:{line}.")),
        Ended::Raised { text, place: None } => ErrorReply::new(format!("{text} script: {name}")),
        Ended::NoFunction => ErrorReply::fixed("ERR Function not found"),
        Ended::Steps => ErrorReply::new(format!(
            "ERR script was stopped after {} instructions or 3 s of CPU time: split its work",
            limits::SCRIPT_STEPS_MAX
        )),
        Ended::Memory => memory::too_large(allowed),
        Ended::Killed => {
            ErrorReply::new(format!("ERR Script killed by user with SCRIPT KILL or FUNCTION KILL; it changed nothing. script: {name}"))
        }
        Ended::Abandoned => ErrorReply::fixed("ERR script was stopped"),
    }
}

const _: () = assert!(strata_lua::MEMORY_BYTES_MAX == 64 << 20, "an error says so");

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_says_what_a_script_does() {
        let header = |script: &str| split_header(script.as_bytes()).map(|(header, code)| (header.only_reads, code.len()));
        assert_eq!(header("return 1"), Ok((false, 8)));
        assert_eq!(header("#!lua flags=no-writes,allow-oom\nreturn 1"), Ok((true, 9)));
        assert_eq!(header("#!lua"), Err(ErrorReply::fixed("ERR Invalid script shebang")));
        assert_eq!(header("#!js\n"), Err(ErrorReply::fixed("ERR Unexpected engine in script shebang: #!js")));
    }
}
