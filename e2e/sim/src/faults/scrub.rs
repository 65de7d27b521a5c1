//! Rotten tablets from their damage to their repair, and an imitation of the scrub, which finds what no read has met.

use crate::{
    models::cluster::Cluster,
    runtime::Context,
    shell::{observer::Connections, process},
    time::MILLI,
};
use std::sync::Arc;
use strata_base::ShardId;
use strata_engine::tablet::Tablet;

/// A node ends a pass in one of so many rounds of the admin: about every three seconds.
const ROUNDS_PER_PASS: u8 = 35;

/// The tablets with damaged files, by node and shard. A file stays damaged when its records are written anew.
#[derive(Default)]
pub(crate) struct Scrub {
    rotten: Vec<(usize, ShardId, Arc<dyn Tablet>)>,
}

impl Scrub {
    /// One record in `one_in` of a tablet's files cannot be read any more. Whether there is such a record.
    pub(crate) fn rot(&mut self, cluster: &mut Cluster, node: usize, shard: ShardId, one_in: u32) -> bool {
        let disk = &mut cluster.nodes[node].disk;
        let has_rotted = disk.tablets.newest(shard).is_some_and(|tablet| tablet.rot(one_in));
        if has_rotted {
            disk.damaged.insert(shard);
            self.rotten.extend(disk.generations(shard).last().map(|tablet| (node, shard, tablet)));
        }
        has_rotted
    }

    /// Takes note of repairs, and lets some nodes end a pass.
    pub(crate) fn step(&mut self, cx: &mut Context, cluster: &mut Cluster, connections: &mut impl Connections) {
        self.rotten
            .retain(|(node, shard, rotten)| cluster.nodes[*node].disk.generations(*shard).any(|tablet| Arc::ptr_eq(&tablet, rotten)));
        for node in 0..cluster.nodes.len() {
            let at = &cluster.nodes[node];
            if at.disk.damaged.is_empty() || at.disk.marker.is_some() || at.host.is_none() || cx.rng.disks.u8(..ROUNDS_PER_PASS) > 0 {
                continue;
            }
            if at.disk.has_rotten_log() {
                cx.tell(format!("the scrub of node {node} finds damage in its log"));
                process::crash_for(cx, cluster, connections, node, 100 * MILLI);
            } else {
                self.check_tablets(cx, cluster, node);
            }
        }
    }

    fn check_tablets(&self, cx: &mut Context, cluster: &mut Cluster, node: usize) {
        let own = || self.rotten.iter().filter(|(of, ..)| *of == node);
        for (.., tablet) in own().filter(|(.., tablet)| tablet.damage().reason().is_none()) {
            cx.counts.scrub_findings += 1;
            tablet.damage().note("the scrub has found a bad block".to_owned());
        }
        let (store, mut damaged) = (cluster.nodes[node].store(), cluster.nodes[node].disk.damaged.clone());
        let is_behind = |shard| cluster.counts_on_lost_entries(node, shard);
        damaged.retain(|shard| own().any(|(_, of, _)| of == shard) || cluster.has_stopped(store, *shard) || is_behind(*shard));
        cluster.nodes[node].disk.damaged = damaged;
    }
}
