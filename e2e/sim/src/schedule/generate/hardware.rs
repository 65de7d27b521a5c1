//! Draws damage to disks, and the threads of nodes with their stalls.

use crate::{
    limits::{LOOPS_MAX, NOTICED_AFTER},
    schedule::{
        fault::{Fault, TimedFault},
        options::{Options, Swarm},
    },
    time::{MILLI, SECOND},
};
use fastrand::Rng;

/// In one of so many seeds flushes fail, and in one of so many a disk rots.
const FLUSHES_SHARE: u8 = 3;
const ROT_SHARE: u8 = 2;

/// Draws what is damaged, and when: nothing rots where a disk is lost, or a clock may stay wrong, as another member of the same shard would be lost.
pub(crate) fn draw_damage(options: &Options, swarm: &Swarm, rng: &mut Rng) -> Vec<TimedFault> {
    let mut faults = Vec::new();
    let moment = |rng: &mut Rng| rng.u64(..options.trouble_micros.max(1));
    let (fails_flushes, rots) = (rng.u8(..FLUSHES_SHARE) == 0, rng.u8(..ROT_SHARE) == 0);
    if fails_flushes && swarm.only_victim.is_none() {
        for _ in 0..rng.u8(1..6) {
            let fault = Fault::FailFlush { node: rng.usize(..options.nodes), micros: rng.u64(MILLI..3 * SECOND) };
            faults.push(TimedFault { at_micros: moment(rng), fault });
        }
    }
    let is_survivable = options.replicas >= 3 && swarm.only_victim.is_none() && !swarm.replacement;
    if rots && is_survivable && !(swarm.skew_millis > 0 && options.skew_stays) {
        let node = rng.usize(..options.nodes);
        for _ in 0..rng.u8(1..8) {
            let shard = rng.usize(..usize::from(options.shards));
            let one_in = rng.choice([1, 3, 10, 30]).unwrap_or(1);
            let is_log = rng.u8(..3) == 0;
            let fault = if is_log { Fault::RotLog { node, shard, one_in } } else { Fault::RotTablet { node, shard, one_in } };
            faults.push(TimedFault { at_micros: moment(rng), fault });
        }
    }
    faults
}

/// For one seed in eight, an account in which a few entries fill a window, a loop's share or a log object.
pub(crate) fn account_bytes(seed: u64, has_bucket: bool) -> Option<usize> {
    // The archive must keep up with the clients.
    let least: usize = if has_bucket { 128 << 10 } else { 64 << 10 };
    (seed % 8 == 7).then_some(least << (seed / 8 % 2))
}

/// Draws the number of loops of each node and, for half of the seeds, stalls of single machines and late mail.
pub(crate) fn draw_threads(options: &mut Options, rng: &mut Rng) -> Vec<TimedFault> {
    options.loops = (0..options.nodes).map(|_| rng.usize(1..=LOOPS_MAX)).collect();
    options.feed_bytes = rng.bool().then_some(2 << 10);
    let count = if rng.bool() { rng.usize(1..12) } else { 0 };
    let fault = |_| {
        let (at_micros, node, machine) = (rng.u64(..options.trouble_micros.max(1)), rng.usize(..options.nodes), rng.usize(..60));
        let micros = rng.u64(10 * MILLI..3 * SECOND);
        let fault = match rng.u8(..20) {
            0 => Fault::StallMachine { node, machine, micros: NOTICED_AFTER + micros },
            1..10 => Fault::StallMachine { node, machine, micros },
            _ => Fault::DelayMail { node, machine, micros: micros.min(options.trouble_micros - at_micros) },
        };
        TimedFault { at_micros, fault }
    };
    (0..count).map(fault).collect()
}
