//! `SLOWLOG …`: the commands that took longest on this node.
//!
//! `slowlog-log-slower-than` says from which time on, and `slowlog-max-len` how many are kept. Passwords are not shown, and long calls are cut.

use super::{Keys, Run, Spec};
use crate::{
    ErrorReply, Failure, Reply,
    connection::{
        session::{self, Node, Session},
        statistics::SlowCommand,
    },
    protocol::number,
};
use bytes::Bytes;

/// The row of SLOWLOG.
pub static SPEC: Spec = Spec {
    name: "slowlog",
    arity: -2,
    flags: &[],
    keys: Keys::NONE,
    run: Run::Connection(session::without_subcommand),
    group: "server",
    since: "2.2.12",
    summary: "A container for commands about slow commands.",
    subcommands: &[&GET, &HELP, &LEN, &RESET],
};

/// The row of SLOWLOG GET.
pub static GET: Spec = Spec {
    name: "slowlog|get",
    arity: -2,
    flags: &["admin", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(get),
    group: "server",
    since: "2.2.12",
    summary: "Lists slow commands.",
    subcommands: &[],
};

/// The row of SLOWLOG HELP.
pub static HELP: Spec = Spec {
    name: "slowlog|help",
    arity: 2,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, _| Ok(session::help(HELP_LINES))),
    group: "server",
    since: "6.2.0",
    summary: "Returns help for SLOWLOG.",
    subcommands: &[],
};

/// The row of SLOWLOG LEN.
pub static LEN: Spec = Spec {
    name: "slowlog|len",
    arity: 2,
    flags: &["admin", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, node| Ok(Reply::Integer(node.statistics().slow_commands(0).1 as i64))),
    group: "server",
    since: "2.2.12",
    summary: "Counts the slow commands.",
    subcommands: &[],
};

/// The row of SLOWLOG RESET.
pub static RESET: Spec = Spec {
    name: "slowlog|reset",
    arity: 2,
    flags: &["admin", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(reset),
    group: "server",
    since: "2.2.12",
    summary: "Forgets the slow commands.",
    subcommands: &[],
};

const HELP_LINES: &[&str] = &[
    "SLOWLOG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "GET [<count>]",
    "    Return the last <count> slow commands of this node (default: 10, -1 means all).",
    "    Each has an id, the time of its end, microseconds, arguments, client address and",
    "    client name.",
    "LEN",
    "    Return how many slow commands are remembered.",
    "RESET",
    "    Forget them.",
];

fn get(arguments: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    const COUNT: usize = 10;
    const NO_COUNT: ErrorReply = ErrorReply::fixed("ERR count should be greater than or equal to -1");
    if arguments.len() > 3 {
        return Err(session::too_many_arguments(arguments).into());
    }
    let count = match arguments.get(2).map(|count| number::parse_integer(count)) {
        None => COUNT,
        Some(Some(-1)) => usize::MAX,
        Some(count) => count.and_then(|count| usize::try_from(count).ok()).ok_or(NO_COUNT)?,
    };
    let describe = |command: SlowCommand| {
        Reply::Array(vec![
            Reply::Integer(command.id as i64),
            Reply::Integer(command.seconds as i64),
            Reply::Integer(command.micros),
            Reply::Array(command.arguments.into_iter().map(Reply::Bulk).collect()),
            Reply::bulk(command.address),
            Reply::Bulk(command.name),
        ])
    };
    Ok(Reply::Array(node.statistics().slow_commands(count).0.into_iter().map(describe).collect()))
}

fn reset(_: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    node.statistics().forget_slow_commands();
    Ok(Reply::OK)
}
