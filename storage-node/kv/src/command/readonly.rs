//! `READONLY`: a cluster client allows reads from replicas.
//!
//! Followers answer reads of such a connection then, from data that may be some seconds old. Without it every read is linearizable, whichever node it reaches.

use super::{Keys, Run, Spec};
use crate::{
    Failure, Reply,
    connection::session::{Node, Session},
};
use bytes::Bytes;

/// The row of READONLY.
pub static SPEC: Spec = Spec {
    name: "readonly",
    arity: 1,
    flags: &["loading", "stale", "fast"],
    keys: Keys::NONE,
    run: Run::Connection(evaluate),
    group: "cluster",
    since: "3.0.0",
    summary: "Allows reads from replicas.",
    subcommands: &[],
};

fn evaluate(_: &[Bytes], session: &mut Session, _: &dyn Node) -> Result<Reply, Failure> {
    session.is_read_only = true;
    Ok(Reply::OK)
}
