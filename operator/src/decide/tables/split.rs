//! Which shard splits next, and when a split is finished.
//!
//! Splits are ordered and published one at a time, which nodes enforce and retention relies on. Then they rewrite their files side by side,
//! within the [limits of each node](rewrites). The copying of cold values may take hours, and holds back only the two halves.

mod by_load;
mod figures;
mod rewrites;

pub use by_load::LOAD_SPREAD;

use super::{Pass, shards_by_name};
use crate::{
    decide::status,
    life,
    limits::{SHARDS_MAX, SHARDS_RESERVED, SPLIT_ABOVE_BYTES, SPLIT_ABOVE_BYTES_MIN, SPLIT_DOUBLING_SHARDS},
    tables, view,
};
use rewrites::Rewrites;
use std::cmp::Reverse;
use strata_base::{FeatureLevel, ShardId, SlotRange, TableId};
use strata_crds::{AddingArchive, ErrorClass, SplitPolicy, SplitStatus};
use strata_node_api::{Catalog, ShardReport, Split, SplitWork, TableShard, TableState};
use strata_planner::MemberView;

/// A split by size must give each half one part in so many. Otherwise one large hash tag would split its shard again and again.
const HALF_SHARE_MIN: u64 = 20;

const LOPSIDED: &str = "one half would keep nearly all data: spread its keys over more hash tags, or raise split.aboveSize";

/// What a split waits for, in the order of its steps.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Ordered,
    Leaderless,
    Work(SplitWork),
}

impl Step {
    /// Whether the halves have yet to free the files that they share.
    fn rewrites_files(self) -> bool {
        self <= Step::Work(SplitWork::Compacting)
    }

    fn text(self) -> &'static str {
        match self {
            Step::Ordered => "the new shard is being created and archived",
            Step::Leaderless => "waiting for a report of the leaders of both halves",
            Step::Work(SplitWork::Trimming) => "each half is deleting the keys of the other",
            Step::Work(SplitWork::Compacting) => "disk space is being freed",
            Step::Work(SplitWork::Checkpointing) => "the first checkpoint of the new shard is being uploaded",
            Step::Work(SplitWork::CopyingColdValues) => "the new shard is copying its cold values",
        }
    }
}

/// The number of shards of all tables together.
fn total_shards(listed: &Catalog) -> usize {
    listed.default_shards.len() + shards_by_name(listed).values().sum::<usize>()
}

impl Pass<'_> {
    /// Finishes splits, says how far the others are, and orders the next one.
    pub(super) fn go_on_splits(&mut self) {
        let open: Vec<(Split, Step)> = self.catalog.splits.iter().filter_map(|split| Some((*split, self.step_of(split)?))).collect();
        self.decision.status.splits = open.iter().rev().map(|(split, step)| self.split_status(split, *step)).collect();
        if let Some((split, step)) = open.last() {
            self.wait(format!("shard {} is being split: {}", split.parent, step.text()));
        }
        // An archive that is being added learns of a child only from a split that is still listed.
        if self.decision.status.adding_archive.is_some_and(|phase| phase != AddingArchive::Possible) {
            return;
        }
        self.next.splits = open.iter().map(|(split, _)| *split).collect();
        let is_busy = self.next != *self.catalog || self.next.ordered_split().is_some();
        let Some(default_shards) = self.default_shards() else { return };
        let listed = Catalog { default_shards, ..self.next.clone() };
        let named = tables::active(self.seen).filter_map(|spec| Some((listed.named(&spec.name, TableState::Serving)?.id, &spec.split)));
        let policies: Vec<_> = [(TableId::DEFAULT, &self.seen.cluster.spec.split)].into_iter().chain(named).collect();
        let mut wanted: Vec<Split> = policies.iter().flat_map(|(table, policy)| self.wanted(&listed, *table, policy.as_ref())).collect();
        let by_load = policies.iter().filter(|(_, policy)| policy.as_ref().is_some_and(|policy| policy.by_load));
        let busy_shards = self.wanted_by_load(&listed, &Vec::from_iter(by_load.map(|(table, _)| *table)));
        // Rewrites make nodes look busy, and their splits may have spread the load already.
        if open.iter().all(|(_, step)| !step.rewrites_files()) {
            wanted.extend(busy_shards);
        }
        let Some(first) = wanted.first().filter(|_| !is_busy) else { return };
        let rewrites = Rewrites::of(self, &open);
        if let Some(split) = wanted.iter().find(|split| self.obstacle(split, &rewrites).is_none()) {
            self.wait(format!("shard {} is about to split", split.parent));
            self.next = listed;
            self.next.splits.push(*split);
        } else if let Some(obstacle) = self.obstacle(first, &rewrites) {
            self.wait(format!("shard {} is split once {obstacle}", first.parent));
        }
    }

    /// Gives the ordered split another child as the catalog lists a recovery of its parent from before the split. The lost members may have made
    /// the first child, and uploaded its log and checkpoints.
    pub(super) fn renew_lost_split(&mut self) {
        let Some(split) = self.catalog.ordered_split().copied() else { return };
        let mut replicas = life::ours(self.seen, self.life).flat_map(|(_, report)| &report.shards);
        let is_lost = replicas.any(|replica| {
            let is_unlisted = replica.recoveries.last().is_some_and(|last| !self.catalog.recoveries.contains(last));
            is_unlisted && (replica.shard, replica.slots) == (split.parent, split.slots)
        });
        if is_lost && self.catalog.feature_level >= FeatureLevel::RECOVERY_IN_SPLITS {
            let child = self.next_child(&self.next, split.table);
            self.next.splits.iter_mut().filter(|next| **next == split).for_each(|next| next.child = child);
        }
    }

    /// An id that no child has had: each earlier one was published, or lost with a quorum. Retention deletes the objects of skipped ordinals.
    fn next_child(&self, listed: &Catalog, table: TableId) -> ShardId {
        let skipped = if listed.feature_level >= FeatureLevel::RECOVERY_IN_SPLITS { listed.recoveries.len() } else { 0 };
        ShardId::derive(self.life.incarnation.0, table.0, (listed.serving_shards(table).len() + skipped) as u32)
    }

    /// None where the split is finished, or its table is gone.
    fn step_of(&self, split: &Split) -> Option<Step> {
        if self.catalog.has_dropped(split.table) || (split.point.is_none() && self.next.serving_shards(split.table).is_empty()) {
            return None;
        }
        // Only a leader that archives knows whether the child still needs its parent's objects.
        let is_archiving = |led: &ShardReport| led.archive.as_ref().map_or(self.seen.cluster.spec.archive.is_none(), |of| of.archived > 0);
        let is_led = |shard| self.leader(shard).is_some_and(|(.., led)| led.slots != split.slots && is_archiving(led));
        match split.point {
            None => Some(Step::Ordered),
            Some(_) if !is_led(split.parent) || !is_led(split.child) => Some(Step::Leaderless),
            Some(_) => {
                let replicas = life::ours(self.seen, self.life).flat_map(|(_, report)| &report.shards);
                let halves = replicas.filter(|replica| split.involves(replica.shard) && replica.stopped.is_none());
                halves.filter_map(|replica| replica.split_work).min().map(Step::Work)
            }
        }
    }

    /// The shards of the default table. Before the first split only reports tell, and all shards must be among them.
    fn default_shards(&self) -> Option<Vec<TableShard>> {
        if !self.catalog.default_shards.is_empty() {
            return Some(self.catalog.default_shards.clone());
        }
        let is_default = |shard: ShardId| shard.table_in(self.life.incarnation).is_none_or(|table| table == TableId::DEFAULT);
        let reported = self.view.shards.iter().filter(|shard| is_default(shard.shard) && !shard.members.is_empty());
        let shards: Vec<_> = reported.map(|shard| TableShard::serving(shard.shard, shard.slots)).collect();
        SlotRange::cover_all(shards.iter().map(|shard| shard.slots)).then_some(shards)
    }

    /// The splits that a table's policy asks for by size or number, the largest shard first. One that is impossible is a problem.
    fn wanted(&mut self, listed: &Catalog, table: TableId, policy: Option<&SplitPolicy>) -> Vec<Split> {
        let shards = listed.serving_shards(table);
        let missing = policy.and_then(|policy| usize::try_from(policy.min_shards?).ok()).unwrap_or(0).saturating_sub(shards.len());
        let total = total_shards(listed);
        let default_bytes = SPLIT_ABOVE_BYTES << (total.min(SHARDS_MAX) / SPLIT_DOUBLING_SHARDS);
        let bytes_max = policy.and_then(|policy| policy.above_size.as_ref()?.bytes()).unwrap_or(default_bytes).max(SPLIT_ABOVE_BYTES_MIN);
        let halves = |shard: &TableShard| self.leader(shard.shard).and_then(|(.., led)| led.half_bytes).unwrap_or_default();
        let bytes = |shard: &TableShard| halves(shard).iter().sum::<u64>();
        let widest = shards.iter().map(|shard| shard.slots.served_count()).max().filter(|_| missing > 0);
        let mut due: Vec<_> =
            shards.iter().filter(|shard| bytes(shard) > bytes_max || Some(shard.slots.served_count()) == widest).collect();
        due.sort_by_key(|shard| Reverse(bytes(shard)));
        let reserved = format!(
            "the last {SHARDS_RESERVED} of {SHARDS_MAX} shards are kept for tables and loads: raise split.aboveSize, or use them by split.minShards"
        );
        let too_many = format!("the cluster would have {} shards, and may have {SHARDS_MAX}: lower split.minShards", total + missing);
        let refusal = |shard: &&TableShard| {
            let is_lopsided =
                Some(shard.slots.served_count()) != widest && halves(shard).iter().any(|half| *half < bytes(shard) / HALF_SHARE_MIN);
            listed
                .check_splittable(shard.slots)
                .err()
                .or_else(|| (total + missing > SHARDS_MAX).then(|| too_many.clone()))
                .or_else(|| (missing == 0 && total + SHARDS_RESERVED >= SHARDS_MAX).then(|| reserved.clone()))
                .or_else(|| is_lopsided.then(|| LOPSIDED.to_owned()))
        };
        let child = self.next_child(listed, table);
        let possible = due.iter().filter(|shard| refusal(shard).is_none());
        let splits = possible.map(|shard| Split { table, parent: shard.shard, child, slots: shard.slots, point: None }).collect();
        if let Some((shard, why)) = due.iter().find_map(|shard| Some((shard.shard, refusal(shard)?))) {
            let size = if missing == 0 { format!(" exceeds split.aboveSize ({} MiB) and", bytes_max >> 20) } else { String::new() };
            let message = format!("shard {shard} of table {}{size} cannot split, since {why}", self.name_of(table));
            status::problem(self.seen, &mut self.decision.status, ErrorClass::InvalidSplit, message, false);
        }
        splits
    }

    /// What must happen before a split is ordered.
    fn obstacle(&self, split: &Split, rewrites: &Rewrites) -> Option<&'static str> {
        let (policy, status) = (view::policy(&self.seen.cluster), &self.decision.status);
        let Some(shard) = self.view.shards.iter().find(|shard| shard.shard == split.parent) else { return Some("its replicas report") };
        let is_well = |member: &MemberView| {
            member.is_voter && !member.is_stopped && self.view.is_able(member.store, &policy) && shard.is_caught_up(member, &policy)
        };
        // Each half may rewrite its values before the shared files are freed.
        let has_room = |member: &MemberView, reserved_bytes: u64| {
            let node = self.view.nodes.get(&member.store);
            node.is_some_and(|node| node.disk_used_bytes + reserved_bytes + shard.file_bytes <= node.disk_bytes / 10 * 9)
        };
        let must_wait = |member: &MemberView| {
            let reserved_bytes = rewrites.reserved_bytes(member.store);
            reserved_bytes > 0 && !has_room(member, reserved_bytes)
        };
        let mut archives = life::ours(self.seen, self.life).filter_map(|(_, report)| report.archive.as_ref());
        // In older builds, the halves of a split do not report that they need the source.
        let may_inherit = crate::decide::unfinished_copy(status).is_none() && self.catalog.feature_level >= FeatureLevel::SEGMENT_PINS;
        Some(match () {
            () if self.catalog.splits.iter().any(|other| other.involves(split.parent)) => "its last split has finished",
            () if status.depends_on_source.is_some() && !may_inherit => "the cluster is independent of the source of its restore",
            () if self.seen.pods.values().any(|pod| pod.is_outdated) => "the rolling restart has ended",
            () if crate::decide::routine::awaits_backup(self.seen) => "the running backup is complete",
            () if archives.any(|archive| archive.problem.is_some()) => "the archive works again",
            () if shard.is_joint || !shard.members.iter().all(is_well) => "all its replicas are up, and none is being moved",
            () if !rewrites.admit(shard) || shard.members.iter().any(must_wait) => "other splits on its nodes have freed their space",
            () if !shard.members.iter().all(|member| has_room(member, 0)) => {
                "its volumes have room for a second copy of it below 90%: raise spec.storage.size"
            }
            () => return None,
        })
    }

    fn name_of(&self, table: TableId) -> &str {
        self.catalog.table(table).map_or("default", |table| &table.name)
    }

    fn split_status(&self, split: &Split, step: Step) -> SplitStatus {
        let (shard, child, slots) = (split.parent.to_string(), split.child.to_string(), split.slots.to_string());
        SplitStatus { table: self.name_of(split.table).to_owned(), shard, child, slots, step: step.text().to_owned() }
    }
}
