//! The splits that still trim or compact, by node. The limits are per node, so a larger cluster splits more shards at once.

use super::{Pass, Step};
use crate::{life, limits::SPLITS_PER_NODE_MAX};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::StoreId;
use strata_node_api::{Split, SplitWork};
use strata_planner::ShardView;

/// What the splits on one node take.
#[derive(Clone, Copy, Default)]
struct Taken {
    splits: usize,
    /// The disk space that they may still need, in bytes. Each half may rewrite its values before the shared files are freed.
    bytes: u64,
}

/// The splits that rewrite files.
pub(super) struct Rewrites {
    /// By the stores that have a replica of either half.
    by_store: BTreeMap<StoreId, Taken>,
    /// The stores that lead a half with keys of the other one. Each half reads those keys on a thread of its own.
    trimming: BTreeSet<StoreId>,
}

impl Rewrites {
    pub(super) fn of(pass: &Pass<'_>, open: &[(Split, Step)]) -> Rewrites {
        let reports = BTreeMap::from_iter(life::ours(pass.seen, pass.life).map(|(_, report)| (report.store, report)));
        let mut by_store: BTreeMap<StoreId, Taken> = BTreeMap::new();
        for (split, _) in open.iter().filter(|(_, step)| step.rewrites_files()) {
            let halves = Vec::from_iter(pass.view.shards.iter().filter(|shard| split.involves(shard.shard)));
            let led_bytes = halves.iter().map(|half| half.file_bytes).max().unwrap_or(0);
            for store in BTreeSet::from_iter(halves.iter().flat_map(|half| &half.members).map(|member| member.store)) {
                // A follower may not have begun when the leaders have halved their files.
                let own = reports.get(&store).into_iter().flat_map(|report| &report.shards).filter(|held| split.involves(held.shard));
                let bytes = own.map(|held| held.file_bytes).fold(led_bytes, u64::max);
                let taken = by_store.entry(store).or_default();
                *taken = Taken { splits: taken.splits + 1, bytes: taken.bytes + bytes };
            }
        }
        let trimming =
            reports.values().filter(|report| report.shards.iter().any(|replica| replica.split_work == Some(SplitWork::Trimming)));
        Rewrites { by_store, trimming: trimming.map(|report| report.store).collect() }
    }

    /// Whether the nodes of a shard are within their limits if it splits too.
    pub(super) fn admit(&self, shard: &ShardView) -> bool {
        shard.leading().is_none_or(|leader| !self.trimming.contains(&leader.store))
            && shard.members.iter().all(|member| self.on(member.store).splits < SPLITS_PER_NODE_MAX)
    }

    /// The disk space that a store must keep for them, in bytes.
    pub(super) fn reserved_bytes(&self, store: StoreId) -> u64 {
        self.on(store).bytes
    }

    fn on(&self, store: StoreId) -> Taken {
        self.by_store.get(&store).copied().unwrap_or_default()
    }
}
