//! `SCRIPT …`: the scripts that a node remembers by their hashes.
//!
//! LOAD and FLUSH reach all nodes that are up, since the connections of one pool may end at different nodes. A node forgets its scripts when it restarts.
//! Client libraries send a script again where they are told that it is not known.

use super::{Keys, Run, Spec};
use crate::{
    ErrorReply, Failure, Reply,
    command::scripting,
    connection::session::{self, Node, Session},
};
use bytes::Bytes;
use strata_lua::sha1_hex;

/// The row of SCRIPT.
pub static SPEC: Spec = Spec {
    name: "script",
    arity: -2,
    flags: &[],
    keys: Keys::NONE,
    run: Run::Connection(session::without_subcommand),
    group: "scripting",
    since: "2.6.0",
    summary: "A container for commands about scripts.",
    subcommands: &[&DEBUG, &EXISTS, &FLUSH, &HELP, &KILL, &LOAD],
};

/// The row of SCRIPT DEBUG.
pub static DEBUG: Spec = Spec {
    name: "script|debug",
    arity: 3,
    flags: &["noscript"],
    keys: Keys::NONE,
    run: Run::Connection(debug),
    group: "scripting",
    since: "3.2.0",
    summary: "Not supported: there is no debugger.",
    subcommands: &[],
};

/// The row of SCRIPT EXISTS.
pub static EXISTS: Spec = Spec {
    name: "script|exists",
    arity: -3,
    flags: &["noscript"],
    keys: Keys::NONE,
    run: Run::Connection(exist),
    group: "scripting",
    since: "2.6.0",
    summary: "Says which scripts the node remembers.",
    subcommands: &[],
};

/// The row of SCRIPT FLUSH.
pub static FLUSH: Spec = Spec {
    name: "script|flush",
    arity: -2,
    flags: &["noscript"],
    keys: Keys::NONE,
    run: Run::Connection(flush),
    group: "scripting",
    since: "2.6.0",
    summary: "Forgets all scripts.",
    subcommands: &[],
};

/// The row of SCRIPT HELP.
pub static HELP: Spec = Spec {
    name: "script|help",
    arity: 2,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, _| Ok(session::help(HELP_LINES))),
    group: "scripting",
    since: "5.0.0",
    summary: "Returns help for SCRIPT.",
    subcommands: &[],
};

/// The row of SCRIPT KILL.
pub static KILL: Spec = Spec {
    name: "script|kill",
    arity: 2,
    flags: &["noscript", "allow_busy"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, node| crate::command::scripting::running::kill(node, false)),
    group: "scripting",
    since: "2.6.0",
    summary: "Ends the scripts that this node runs.",
    subcommands: &[],
};

/// The row of SCRIPT LOAD.
pub static LOAD: Spec = Spec {
    name: "script|load",
    arity: 3,
    flags: &["noscript", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(load),
    group: "scripting",
    since: "2.6.0",
    summary: "Remembers a script, and returns its SHA-1 digest.",
    subcommands: &[],
};

const HELP_LINES: &[&str] = &[
    "SCRIPT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "DEBUG (YES|SYNC|NO)",
    "    Refused but for NO: there is no debugger.",
    "EXISTS <sha1> [<sha1> ...]",
    "    Say which of these scripts the node remembers.",
    "FLUSH [ASYNC|SYNC]",
    "    Forget all scripts; both words mean the same.",
    "KILL",
    "    End the scripts that this node runs. They change nothing.",
    "LOAD <script>",
    "    Remember a script without running it.",
];

fn debug(arguments: &[Bytes], _: &mut Session, _: &dyn Node) -> Result<Reply, Failure> {
    match arguments[2].to_ascii_lowercase().as_slice() {
        b"no" => Ok(Reply::OK),
        b"yes" | b"sync" => Err(ErrorReply::fixed("ERR SCRIPT DEBUG is not supported: debug the script with a Redis").into()),
        _ => Err(ErrorReply::fixed("ERR Use SCRIPT DEBUG YES/SYNC/NO").into()),
    }
}

fn exist(arguments: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let is_known = |hash: &Bytes| node.script(&String::from_utf8_lossy(hash).to_ascii_lowercase()).is_some();
    Ok(Reply::Array(arguments[2..].iter().map(|hash| Reply::from_bool(is_known(hash))).collect()))
}

fn flush(arguments: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    match &arguments[2..] {
        [] => {}
        [word] if word.eq_ignore_ascii_case(b"async") || word.eq_ignore_ascii_case(b"sync") => {}
        _ => return Err(ErrorReply::fixed("ERR SCRIPT FLUSH only support SYNC|ASYNC option").into()),
    }
    node.forget_scripts();
    Ok(Reply::OK)
}

fn load(arguments: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let code = &arguments[2];
    scripting::check(code, node.compile_memory())?;
    let hash = sha1_hex(code);
    node.remember_script(&hash, code.clone());
    Ok(Reply::bulk(hash))
}
