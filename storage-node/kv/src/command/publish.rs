//! `PUBLISH channel message`: tells everybody who listens to a channel, on all nodes. The reply counts those of this node, as in Redis Cluster.

use super::{Keys, Run, Spec};
use crate::{Reply, protocol::publication::Publication};

/// The row of PUBLISH.
pub static SPEC: Spec = Spec {
    name: "publish",
    arity: 3,
    flags: &["pubsub", "loading", "stale", "fast"],
    keys: Keys::NONE,
    run: Run::Connection(|arguments, _, node| {
        let publication = Publication { is_sharded: false, channel: arguments[1].clone(), message: arguments[2].clone() };
        Ok(Reply::Integer(node.publish(publication) as i64))
    }),
    group: "pubsub",
    since: "2.0.0",
    summary: "Tells everybody who listens to a channel.",
    subcommands: &[],
};
