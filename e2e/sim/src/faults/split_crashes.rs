//! Crashes at the durable steps of a split. They cannot be in the schedule, which does not know when a split begins.

use crate::{
    models::cluster::Cluster,
    runtime::Context,
    schedule::steps::{CrashPoint, Step},
    time::{MILLI, SECOND},
};
use std::collections::BTreeSet;
use strata_base::ShardId;
use strata_node_api::Catalog;

/// The durable steps of a split.
const STEPS: [Step; 7] =
    [Step::StoreIdentity, Step::Flush, Step::Append, Step::MakeTablet, Step::CreateReplica, Step::WriteHardState, Step::PutCluster];

/// Sets crash points once for each split.
#[derive(Default)]
pub(crate) struct SplitCrashes {
    /// The children for which crashes were drawn.
    armed: BTreeSet<ShardId>,
}

impl SplitCrashes {
    /// Gives some nodes a crash point, if the catalog has a new split.
    pub(crate) fn arm(&mut self, cx: &mut Context, cluster: &mut Cluster, catalog: &Catalog) {
        // Even one crash may lose a write that was acknowledged on receipt, and the checkers allow no loss.
        if cx.options.durability.on_receipt {
            return;
        }
        if cx.now() < cx.options.trouble_micros && catalog.ordered_split().is_some_and(|split| self.armed.insert(split.child)) {
            let rng = &mut cx.rng.admin;
            for node in &mut cluster.nodes {
                let crash_point =
                    CrashPoint { step: STEPS[rng.usize(..STEPS.len())], is_done: rng.bool(), micros: rng.u64(MILLI..2 * SECOND) };
                node.crash_point = node.crash_point.or((rng.u8(..3) == 0).then_some(crash_point));
            }
        }
    }
}
