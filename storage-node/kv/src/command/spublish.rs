//! `SPUBLISH channel message`: tells everybody who listens to a sharded channel, on all nodes. The reply counts those of this node, as in Redis Cluster.

use super::{Keys, Run, Spec};
use crate::{Reply, protocol::publication::Publication};

/// The row of SPUBLISH.
pub static SPEC: Spec = Spec {
    name: "spublish",
    arity: 3,
    flags: &["pubsub", "loading", "stale", "fast"],
    keys: Keys::NONE,
    run: Run::Connection(|arguments, _, node| {
        let publication = Publication { is_sharded: true, channel: arguments[1].clone(), message: arguments[2].clone() };
        Ok(Reply::Integer(node.publish(publication) as i64))
    }),
    group: "pubsub",
    since: "7.0.0",
    summary: "Tells everybody who listens to a sharded channel.",
    subcommands: &[],
};
