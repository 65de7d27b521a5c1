//! Draws single faults and total losses, of the kinds that the seed's swarm has.

use crate::{
    limits::{FAULTS_MAX, LOSSES_MAX},
    schedule::{
        fault::{Fault, Loss, TimedFault, Victim, Work},
        options::{Options, Swarm},
        steps::Step,
    },
    time::{MILLI, SECOND},
};
use fastrand::Rng;

/// The kinds of faults that a swarm has, each as often as it shall be drawn.
#[derive(Clone, Copy)]
enum Kind {
    Crash,
    CrashAll,
    CutOneWay,
    Isolate,
    MendCuts,
    Lose,
    Delay,
    SlowDisk,
    Stall,
    Vanish,
    SkewClock,
    MendClocks,
    MoveLeaders,
    LoseDisk,
    MoveMember,
    Store,
    Rival,
    FailAppend,
    FillDisk,
    EndAt,
}

fn kinds(options: &Options, swarm: &Swarm) -> Vec<Kind> {
    let may_isolate = swarm.cuts && swarm.only_victim.is_none();
    let table = [
        (swarm.crashes, Kind::Crash, 2),
        (swarm.whole_crashes, Kind::CrashAll, 1),
        (may_isolate, Kind::CutOneWay, 1),
        (may_isolate, Kind::Isolate, 1),
        (may_isolate, Kind::MendCuts, 1),
        (swarm.loss && swarm.only_victim.is_none(), Kind::Lose, 1),
        (swarm.delays, Kind::Delay, 1),
        (swarm.slow_disks, Kind::SlowDisk, 1),
        (swarm.stalls, Kind::Stall, 1),
        (may_isolate && swarm.stalls, Kind::Vanish, 2),
        (swarm.skew_millis > 0, Kind::SkewClock, 1),
        (swarm.skew_millis > 0, Kind::MendClocks, 1),
        (swarm.transfers, Kind::MoveLeaders, 2),
        (swarm.replacement, Kind::LoseDisk, 1),
        (swarm.moves, Kind::MoveMember, 2),
        (options.store.is_some(), Kind::Store, 2),
        (options.store.is_some(), Kind::Rival, 1),
        (swarm.failed_appends, Kind::FailAppend, 1),
        (swarm.full_disks, Kind::FillDisk, 1),
        (swarm.ends, Kind::EndAt, 2),
    ];
    let chosen = table.into_iter().filter(|(is_chosen, ..)| *is_chosen);
    chosen.flat_map(|(_, kind, weight)| std::iter::repeat_n(kind, weight)).collect()
}

/// Draws what breaks: one fault after the other at random moments, of the kinds that the seed has chosen.
pub(crate) fn draw_faults(options: &Options, swarm: &Swarm, rng: &mut Rng) -> Vec<TimedFault> {
    faults_until(options.trouble_micros, options, swarm, &kinds(options, swarm), rng)
}

fn faults_until(end_micros: u64, options: &Options, swarm: &Swarm, kinds: &[Kind], rng: &mut Rng) -> Vec<TimedFault> {
    let mut at_micros = if rng.bool() { SECOND } else { 0 };
    let mut faults = Vec::new();
    while at_micros < end_micros && faults.len() < FAULTS_MAX {
        let Some(kind) = rng.choice(kinds) else { break };
        faults.push(TimedFault { at_micros, fault: Drawing { options, swarm, rng: &mut *rng }.fault(*kind) });
        at_micros += rng.u64(1..2 * swarm.calm_micros);
    }
    faults
}

/// Draws up to three losses of everything, each but the last in one of three runs amid the restore before it. Then clients go on, amid
/// faults of the kinds that the seed has chosen.
pub(crate) fn draw_losses(options: &Options, swarm: &Swarm, rng: &mut Rng) -> Vec<Loss> {
    let swarm = Swarm { replacement: false, moves: false, ..swarm.clone() };
    let kinds = kinds(options, &swarm);
    let mut loss = |is_last: bool| {
        let next_after_micros = (!is_last && rng.u8(..3) == 0).then(|| rng.u64(..3 * SECOND));
        let mut faults = Vec::new();
        for node in 0..options.nodes {
            if next_after_micros.is_none() && rng.u8(..4) == 0 {
                let at_micros = rng.u64(..3 * SECOND);
                faults.push(TimedFault { at_micros, fault: Fault::Crash { node, micros: rng.u64(MILLI..SECOND) } });
            }
        }
        let old_owner_returns = rng.u8(..3) == 0;
        let micros = rng.u64(2..=6) * SECOND;
        let work = Work { micros, faults: faults_until(micros, options, &swarm, &kinds, rng) };
        Loss {
            next_after_micros,
            faults,
            before: None,
            majority_restarts: None,
            setback: None,
            old_owner_returns,
            work: next_after_micros.is_none().then_some(work),
        }
    };
    (0..LOSSES_MAX).map(|nth| loss(nth + 1 == LOSSES_MAX)).collect()
}

struct Drawing<'a> {
    options: &'a Options,
    swarm: &'a Swarm,
    rng: &'a mut Rng,
}

impl Drawing<'_> {
    fn node(&mut self) -> usize {
        let any = self.rng.usize(..self.options.nodes);
        self.swarm.only_victim.unwrap_or(any)
    }

    fn shard(&mut self) -> usize {
        self.rng.usize(..usize::from(self.options.shards))
    }

    /// Half of the time, a node that leads.
    fn whom(&mut self) -> Victim {
        let (node, shard) = (self.node(), self.shard());
        if self.rng.bool() { Victim::LeaderOf { shard, or_node: node } } else { Victim::Node(node) }
    }

    fn length(&mut self) -> u64 {
        if self.rng.u8(..3) == 0 { self.rng.u64(MILLI..50 * MILLI) } else { self.rng.u64(50 * MILLI..2 * SECOND) }
    }

    fn fault(&mut self, kind: Kind) -> Fault {
        match kind {
            Kind::Crash => Fault::Crash { node: self.node(), micros: self.length() },
            Kind::CrashAll => {
                let longest = if self.rng.u8(..3) == 0 { 50 * MILLI } else { SECOND };
                Fault::CrashAll { micros: (0..self.options.nodes).map(|_| self.rng.u64(5 * MILLI..longest)).collect() }
            }
            Kind::CutOneWay => Fault::CutOneWay { from: self.node(), to: self.rng.usize(..self.options.nodes) },
            Kind::Isolate => Fault::Isolate { whom: self.whom() },
            Kind::Vanish => Fault::Vanish { whom: self.whom(), micros: self.length() },
            Kind::MendCuts => Fault::MendCuts,
            Kind::Lose => Fault::Lose { loss: self.rng.u32(..200), doubling: self.rng.u32(..200) },
            Kind::Delay => Fault::Delay { micros: self.rng.u64(MILLI..60 * MILLI) },
            Kind::SlowDisk => Fault::SlowDisk { node: self.node(), micros: self.length() },
            Kind::Stall => Fault::Stall { node: self.node(), micros: self.length() },
            Kind::SkewClock => self.skew(),
            Kind::MendClocks => Fault::MendClocks,
            Kind::MoveLeaders if self.rng.u8(..3) == 0 => {
                Fault::EvictLeaders { node: self.rng.usize(..self.options.nodes), millis: self.rng.u64(..1_500) }
            }
            Kind::MoveLeaders => Fault::TransferLeader { shard: self.shard(), member: self.rng.usize(..self.options.replicas) },
            Kind::LoseDisk => Fault::LoseDisk { node: self.node(), micros: self.length() },
            Kind::MoveMember => Fault::MoveMember {
                shard: self.shard(),
                member: self.rng.usize(..self.options.replicas),
                other: self.rng.usize(..self.options.nodes),
                goes_back: self.rng.bool(),
            },
            Kind::Rival => Fault::Rival { may_continue: self.rng.u8(..4) > 0 },
            Kind::FailAppend => Fault::FailAppend { node: self.node(), micros: self.length() },
            Kind::FillDisk => Fault::FillDisk { node: self.node(), micros: self.length() },
            Kind::EndAt => Fault::EndAt {
                node: self.node(),
                step: self.rng.choice(Step::ALL).copied().unwrap_or(Step::Append),
                is_done: self.rng.bool(),
                micros: self.length(),
            },
            Kind::Store => match self.rng.u8(..5) {
                0 => Fault::StoreLeaves,
                1 => Fault::StoreReturns,
                2 if self.options.part_bytes.is_some() => Fault::ForgetUpload,
                _ => Fault::Checkpoint { shard: self.shard() },
            },
        }
    }

    /// The clocks of a minority of any shard's members are off; always of the same nodes, so that it stays one.
    fn skew(&mut self) -> Fault {
        let minority = self.options.replicas.saturating_sub(1) / 2;
        let any = self.rng.usize(..minority.max(1));
        let bound = self.swarm.skew_millis;
        let millis = self.rng.i64(-bound..=bound);
        // Half of the time it is as far off as it gets.
        let millis = if self.rng.bool() { millis } else { bound * millis.signum() };
        Fault::SkewClock { node: self.swarm.only_victim.unwrap_or(any), millis }
    }
}
