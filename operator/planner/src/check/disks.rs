//! What moves do to disks, judged in percent of each disk, and not in the units of the picker.

use super::{Begun, Rule, Verdict, is_silent, pairs};
use crate::{
    policy::Policy,
    step::{Action, Cause, Plan, Reason},
    view::{NodeState, ShardView, View},
};
use strata_base::StoreId;

/// How full a disk may be that gets a replica, in percent, and how full the replica may make it.
const FULL_BEFORE_AND_AFTER: (f64, f64) = (90.0, 95.0);

/// What the picker may lose by rounding, in percentage points.
const ROUNDING: f64 = 0.05;

/// Judges every copy that a plan begins, and every one that it puts to use.
pub(super) fn check_disks(view: &View, policy: &Policy, plan: &Plan, begun: &Begun, verdict: &mut Verdict) {
    for step in &plan.steps {
        let (shard, to) = match &step.action {
            Action::AddLearner { shard, store, .. } | Action::Swap { shard, store, .. } => (*shard, *store),
            _ => continue,
        };
        let Some(shard) = view.shards.iter().find(|found| found.shard == shard) else { continue };
        if matches!(step.action, Action::AddLearner { .. }) {
            verdict.hold(Rule::LeavesRoomOnDisks, has_room(view, shard, to), step);
        }
        match step.reason {
            Reason::Needed(Cause::DiskFuller { store: from, .. }) => {
                verdict.hold(Rule::LevelsDisks, levels(view, policy, begun, shard, (from, to)), step);
            }
            Reason::Needed(Cause::Fuller { .. }) => {
                let after = fill(view, begun, to).0 + percent(shard.file_bytes, disk(view, to));
                verdict.hold(Rule::KeepsDisksLevel, after <= fill_max(view, policy) + ROUNDING, step);
            }
            Reason::CaughtUp { cause: Some(Cause::DiskFuller { store: from, .. }), .. } => {
                let is_level = fill(view, begun, to).0 <= fill(view, begun, from).1;
                verdict.hold(Rule::LevelsDisks, is_level && keeps_spread(view, shard, from, to), step);
            }
            _ => {}
        }
    }
}

/// Whether a shard's learner is on a disk that its copy would not make full. In whole bytes, since no rounding may count one that the picker does not.
pub(super) fn has_learner_with_space(view: &View, shard: &ShardView) -> bool {
    let Some(learner) = shard.members.iter().find(|member| !member.is_voter) else { return false };
    let Some(node) = view.nodes.get(&learner.store) else { return true };
    node.disk_bytes == 0 || node.disk_used_bytes.saturating_add(shard.file_bytes) < node.disk_bytes / 100 * 90
}

fn percent(part: u64, whole: u64) -> f64 {
    if whole == 0 { 0.0 } else { part as f64 * 100.0 / whole as f64 }
}

fn disk(view: &View, store: StoreId) -> u64 {
    view.nodes.get(&store).map_or(0, |node| node.disk_bytes)
}

fn has_room(view: &View, shard: &ShardView, store: StoreId) -> bool {
    let used = view.nodes.get(&store).map_or(0, |node| node.disk_used_bytes);
    let (before, after) = (percent(used, disk(view, store)), percent(used + shard.file_bytes, disk(view, store)));
    before < FULL_BEFORE_AND_AFTER.0 && after <= FULL_BEFORE_AND_AFTER.1 + ROUNDING
}

/// How much of a disk shards take once all moves are finished. It depends on who makes way for learners, so this is the least and the most.
fn fill(view: &View, begun: &Begun, store: StoreId) -> (f64, f64) {
    let (mut least, mut most) = (0, 0);
    for shard in &view.shards {
        let is_member = shard.members.iter().any(|member| member.store == store);
        let is_moving = || shard.members.iter().any(|member| !member.is_voter) || begun.contains_key(&shard.shard);
        least += if is_member && !is_moving() { shard.file_bytes } else { 0 };
        most += if is_member || begun.get(&shard.shard) == Some(&store) { shard.file_bytes } else { 0 };
    }
    (percent(least, disk(view, store)), percent(most, disk(view, store)))
}

/// How much of any disk shards are to take at most.
fn fill_max(view: &View, policy: &Policy) -> f64 {
    let bytes = view.shards.iter().map(|shard| shard.file_bytes * policy.voters_of(shard) as u64).sum();
    let stay = view.nodes.values().filter(|node| node.state == NodeState::Member && !node.is_leaving && !is_silent(node, policy));
    let mean = percent(bytes, stay.map(|node| node.disk_bytes).sum());
    f64::from(policy.disk_plenty_percent).max(mean + f64::from(policy.disk_band_points))
}

/// Whether a shard is as spread with one store as with the other.
pub(super) fn keeps_spread(view: &View, shard: &ShardView, from: StoreId, to: StoreId) -> bool {
    let leaver = shard.members.iter().find(|member| member.store == from && member.is_voter);
    leaver.is_some_and(|leaver| pairs(view, shard, leaver, to) <= pairs(view, shard, leaver, from))
}

/// Whether the disk that gives a replica is too full, and the one that gets it stays emptier.
fn levels(view: &View, policy: &Policy, begun: &Begun, shard: &ShardView, (from, to): (StoreId, StoreId)) -> bool {
    let (giver, taker) = (fill(view, begun, from).1, fill(view, begun, to).0);
    let stays_below = taker + percent(shard.file_bytes, disk(view, to)) < giver - percent(shard.file_bytes, disk(view, from));
    stays_below && giver > fill_max(view, policy) && keeps_spread(view, shard, from, to)
}
