//! `FLUSHDB [ASYNC | SYNC]`: removes every key of the database, in every shard, however many there are.

use super::{Keys, Merge, Run, Spec, flushall::check_mode};
use crate::{Failure, Reply, View};
use bytes::Bytes;

/// The row of FLUSHDB.
pub static SPEC: Spec = Spec {
    name: "flushdb",
    arity: -1,
    flags: &["write"],
    keys: Keys::NONE,
    run: Run::EveryShard { evaluate, merge: Merge::AllOk },
    group: "server",
    since: "1.0.0",
    summary: "Removes every key of the database.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    check_mode(arguments)?;
    view.flush(Some(view.keyspace().database))?;
    Ok(Reply::OK)
}
