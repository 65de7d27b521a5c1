//! What must hold of the leaders that operators move where load counts. It reads the nodes' reports and the orders, and nothing of the planner.
//!
//! - A leader moves by load only from a busy node or loop, after its rest, and outside rollouts.
//! - Both nodes report their load, and neither leads a shard whose load is still unknown.
//! - The receiver then leads less work than the giver did.
//! - No resting leader leaves a busy node, or goes to one, for the sake of numbers, unless the receiver has started since.

use crate::schedule::options::LoadMoves;
use strata_base::{PeerId, ShardId, TableId};
use strata_node_api::{Averages, OrderKind, Report, ShardReport, ShardRole};
use strata_operator::{
    decision::{Act, Decision},
    observation::Observation,
};

/// An ordered transfer, in the reports that it was decided from.
struct Transfer<'a> {
    seen: &'a Observation,
    giver: &'a Report,
    receiver: &'a Report,
    leader: &'a ShardReport,
}

/// Checks the transfers of one decision.
pub(crate) fn check_decision(moves: LoadMoves, seen: &Observation, decision: &Decision) -> Result<(), String> {
    for act in &decision.acts {
        let Act::Order { pod, order, reason } = act else { continue };
        let OrderKind::TransferLeader { shard, to } = order.order else { continue };
        let transfer = Transfer::of(seen, pod, shard, to).ok_or_else(|| format!("a node of a transfer has not reported: {reason}"))?;
        let fault = if decision.load_moves.contains_key(&shard) {
            transfer.fault_by_load(moves, reason.contains("shard loop"))
        } else {
            transfer.fault_by_count(moves).filter(|_| reason.contains(", expected "))
        };
        if let Some(fault) = fault {
            return Err(format!("{fault}: {reason}"));
        }
    }
    Ok(())
}

fn is_busy(permille: &Averages) -> bool {
    permille.one_minute > 500 && permille.ten_minutes > 250
}

impl<'a> Transfer<'a> {
    fn of(seen: &'a Observation, pod: &str, shard: ShardId, to: PeerId) -> Option<Transfer<'a>> {
        let giver = seen.reports.get(pod)?;
        let leader = giver.shards.iter().find(|held| held.shard == shard)?;
        let store = leader.members.iter().find(|member| member.peer == to)?.store;
        Some(Transfer { seen, giver, receiver: seen.reports.values().find(|report| report.store == store)?, leader })
    }

    /// The shards that a node surely leads: nobody reports a later term, and their table is never dropped.
    fn led(&self, node: &'a Report) -> impl Iterator<Item = &'a ShardReport> {
        let all = || self.seen.reports.values().flat_map(|report| &report.shards);
        let is_latest = move |held: &ShardReport| all().all(|other| other.shard != held.shard || other.term <= held.term);
        node.shards.iter().filter(move |held| held.role == ShardRole::Leader && held.table == TableId::DEFAULT && is_latest(held))
    }

    fn led_millis(&self) -> u64 {
        self.leader.load.map_or(0, |load| load.led_millis)
    }

    fn fault_by_load(&self, moves: LoadMoves, is_for_loop: bool) -> Option<&'static str> {
        let is_known = |node: &'a Report| {
            node.load.is_some() && self.led(node).all(|held| held.load.is_some_and(|load| load.led_millis >= moves.unknown_millis()))
        };
        let has_cause = self.giver.load.as_ref().is_some_and(|load| match is_for_loop {
            true => self.leader.shard_loop.and_then(|number| load.loops_permille.get(usize::from(number))).is_some_and(is_busy),
            false => is_busy(&load.cpu_permille),
        });
        let work = |held: &ShardReport| held.load.map_or(0, |load| load.work.one_minute);
        let (had, gets) =
            (self.giver.shards.iter().map(work).sum::<u64>(), self.led(self.receiver).map(work).sum::<u64>() + work(self.leader));
        Some(match () {
            () if self.seen.pods.values().any(|pod| pod.is_outdated) => "a leader moves by load during a rollout",
            () if !is_known(self.giver) || !is_known(self.receiver) => "a leader moves by load that is unknown",
            () if self.led_millis() < moves.rest_millis => "a leader moves by load before it has rested",
            () if !has_cause => "a leader moves by load from where it is not busy",
            () if !is_for_loop && gets >= had => "a move by load does not lower the busier node",
            () => return None,
        })
    }

    fn fault_by_count(&self, moves: LoadMoves) -> Option<&'static str> {
        let loads = [self.giver.load.as_ref()?, self.receiver.load.as_ref()?];
        let is_resting = self.led_millis() < moves.rest_millis && self.led_millis() <= self.receiver.uptime_millis;
        (is_resting && loads.iter().any(|load| is_busy(&load.cpu_permille))).then_some("a resting leader moves for the sake of numbers")
    }
}
