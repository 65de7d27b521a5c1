//! `SELECT index`: chooses one of sixteen databases, each with its own keys; on the port for cluster clients there is one, 0.

use super::{Keys, Run, Spec};
use crate::{
    ErrorReply, Failure, Reply,
    connection::session::{Node, Port, Session},
    format::record::DATABASES,
    protocol::number,
};
use bytes::Bytes;

/// The row of SELECT.
pub static SPEC: Spec = Spec {
    name: "select",
    arity: 2,
    flags: &["loading", "stale", "fast"],
    keys: Keys::NONE,
    run: Run::Connection(evaluate),
    group: "connection",
    since: "1.0.0",
    summary: "Chooses a database.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], session: &mut Session, _: &dyn Node) -> Result<Reply, Failure> {
    session.keyspace.database = chosen(arguments, session.port)?;
    Ok(Reply::OK)
}

/// The database that a call chooses.
pub(crate) fn chosen(arguments: &[Bytes], port: Port) -> Result<u8, ErrorReply> {
    match parse_index(&arguments[1])? {
        0 => Ok(0),
        _ if port == Port::Cluster => Err(ErrorReply::fixed("ERR SELECT is not allowed in cluster mode")),
        index => database(index),
    }
}

/// The database of a number that [`parse_index`] read.
pub(super) fn database(index: i32) -> Result<u8, ErrorReply> {
    u8::try_from(index).ok().filter(|database| *database < DATABASES).ok_or(ErrorReply::NO_SUCH_DATABASE)
}

/// The number of a database, which is one of 32 bits to Redis.
pub(super) fn parse_index(text: &[u8]) -> Result<i32, ErrorReply> {
    const OUT_OF_RANGE: ErrorReply = ErrorReply::fixed("ERR value is out of range, value must between -2147483648 and 2147483647");
    let number = number::parse_integer(text).ok_or(ErrorReply::NOT_AN_INTEGER)?;
    i32::try_from(number).map_err(|_| OUT_OF_RANGE)
}
