//! `WAIT numreplicas timeout`: how many replicas hold the writes of this connection.
//!
//! A write is on a quorum's disks before its reply, so there is nothing to wait for, and no number to reach by waiting: the reply is always
//! the number of voters beside the leader that surely hold it, 1 with three replicas. Asking for more is answered at once with that number,
//! as Redis does when the time is up. The host evaluates WAIT after the replies of the connection's earlier writes are known.
//!
//! Inside a script the reply is 0: the script's own writes are replicated only after it ends.

use super::{Call, Keys, Run, Spec};
use crate::{
    ErrorReply, Failure, Reply,
    connection::session::{Node, Session},
    protocol::number,
};
use bytes::Bytes;

/// The row of WAIT.
pub static SPEC: Spec = Spec {
    name: "wait",
    arity: 3,
    flags: &[],
    keys: Keys::NONE,
    run: Run::Connection(evaluate),
    group: "generic",
    since: "3.0.0",
    summary: "Returns the number of replicas that have the writes of this connection.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    check(arguments)?;
    Ok(Reply::Integer(node.replicas_holding_writes() as i64))
}

impl Call {
    /// Answers a WAIT that a script calls.
    pub(crate) fn wait_in_script(&self) -> Result<Reply, Failure> {
        check(&self.arguments).map(|()| Reply::Integer(0))
    }
}

fn check(arguments: &[Bytes]) -> Result<(), Failure> {
    let timeout = number::parse_integer(&arguments[2]).ok_or(ErrorReply::fixed("ERR timeout is not an integer or out of range"));
    number::parse_integer(&arguments[1]).ok_or(ErrorReply::NOT_AN_INTEGER)?;
    if timeout? < 0 {
        return Err(ErrorReply::fixed("ERR timeout is negative").into());
    }
    Ok(())
}
