//! Scenes: faults that show something only together, in one order, at about the right distances. Drawn one by one they come together too rarely.
//!
//! Each is the worst moment for one rule, told in faults that any run may have; a scene decides nothing but when and whom.

use crate::{
    schedule::{
        fault::{Fault, TimedFault, Victim},
        options::{Options, Swarm},
    },
    time::{MILLI, SECOND},
};
use fastrand::Rng;
use std::ops::Range;

/// One of so many seeds has a scene, where it can have one.
const SHARE: u8 = 2;

/// A scene.
#[derive(Clone, Copy)]
enum Scene {
    /// A leader is stuck and cut off, and wakes up; the store leaves, and everything is lost. What that leader promises of the archive meanwhile is about
    /// a shard that another one has led since.
    LateWord,
    /// Two nodes lose sight of each other, and later the third one, which both still hear, starts anew just as one of them is cut off: what it pledged to
    /// that one it must still keep to.
    FreshStart,
    /// A member leaves a node whose disk is slow, and comes back before it has gone.
    QuickReturn,
}

/// Plays a scene among the faults before everything is mended. Where it needs quiet, what breaks meanwhile is left out.
pub(crate) fn stage(options: &Options, swarm: &Swarm, faults: &mut Vec<TimedFault>, rng: &mut Rng) {
    let may_cut = swarm.cuts && swarm.only_victim.is_none();
    let table = [
        (may_cut && options.store.is_some() && options.is_lost_amid, Scene::LateWord),
        (may_cut && swarm.crashes && options.leases, Scene::FreshStart),
        (swarm.moves, Scene::QuickReturn),
    ];
    let possible: Vec<Scene> = table.into_iter().filter(|(is_possible, _)| *is_possible).map(|(_, scene)| scene).collect();
    let (is_played, scene) = (rng.u8(..SHARE) == 0, rng.choice(possible));
    let played = match scene.filter(|_| is_played) {
        Some(Scene::LateWord) => late_word(options, faults, rng),
        Some(Scene::FreshStart) => fresh_start(options, faults, rng),
        Some(Scene::QuickReturn) => quick_return(options, rng),
        None => Vec::new(),
    };
    faults.extend(played);
}

/// The first loop of each node gets no mail while all shards lose their leaders and elect new ones. So a task that was made in one term
/// arrives in another, and a node that has started with a wrong clock leads before its loop knows the time.
pub(crate) fn late_mail(options: &Options, others: &[TimedFault], rng: &mut Rng) -> Vec<TimedFault> {
    const LENGTH: u64 = 3_500 * MILLI;
    let skewed = others.iter().find_map(|timed| match timed.fault {
        Fault::SkewClock { node, millis } if millis > 60_000 && timed.at_micros > LENGTH => {
            Some((timed.at_micros + 1, Fault::Crash { node, micros: MILLI }))
        }
        _ => None,
    });
    let checkpoint = options.store.map(|_| (moment(options, LENGTH, rng), Fault::Checkpoint { shard: 0 }));
    let Some((begin, first)) = skewed.or(checkpoint).filter(|(begin, _)| begin + LENGTH < options.trouble_micros && rng.u8(..SHARE) == 0)
    else {
        return Vec::new();
    };
    let delays = (0..options.nodes).map(|node| at(begin + MILLI + 1, Fault::DelayMail { node, machine: 0, micros: LENGTH }));
    let cuts = (0..options.nodes).map(|node| at(begin + 700 * MILLI, Fault::Isolate { whom: Victim::Node(node) }));
    delays.chain(cuts).chain([at(begin, first), at(begin + 2 * SECOND, Fault::MendCuts)]).collect()
}

/// Leaves out what breaks within some time; messages arrive meanwhile.
pub(super) fn quiet(faults: &mut Vec<TimedFault>, within: Range<u64>) {
    faults.retain(|fault| !within.contains(&fault.at_micros));
    faults.extend([at(within.start, Fault::MendCuts), at(within.start, Fault::Lose { loss: 0, doubling: 0 })]);
}

pub(super) fn at(at_micros: u64, fault: Fault) -> TimedFault {
    TimedFault { at_micros, fault }
}

/// A moment that leaves so much time until the end, in microseconds; the beginning, where there is not so much.
fn moment(options: &Options, left: u64, rng: &mut Rng) -> u64 {
    rng.u64(..options.trouble_micros.saturating_sub(left).max(1))
}

fn late_word(options: &Options, faults: &mut Vec<TimedFault>, rng: &mut Rng) -> Vec<TimedFault> {
    let (micros, awake) = (rng.u64(2_400 * MILLI..3_200 * MILLI), rng.u64(700 * MILLI..1_300 * MILLI));
    let whom = Victim::LeaderOf { shard: rng.usize(..usize::from(options.shards)), or_node: rng.usize(..options.nodes) };
    let begin = options.trouble_micros.saturating_sub(micros + awake);
    quiet(faults, begin.saturating_sub(SECOND)..options.trouble_micros);
    // It has uploaded what it had when the store goes; the other leader has not.
    let store_leaves = begin + micros + rng.u64(100 * MILLI..250 * MILLI);
    vec![
        at(begin.saturating_sub(SECOND), Fault::StoreReturns),
        at(begin, Fault::Vanish { whom, micros }),
        at(store_leaves, Fault::StoreLeaves),
    ]
}

fn fresh_start(options: &Options, faults: &mut Vec<TimedFault>, rng: &mut Rng) -> Vec<TimedFault> {
    let mut nodes: Vec<usize> = (0..options.nodes).collect();
    rng.shuffle(&mut nodes);
    let [one, other, third, ..] = nodes[..] else { return Vec::new() };
    let begin = moment(options, 6 * SECOND, rng);
    let later = begin + rng.u64(1_200 * MILLI..2_500 * MILLI);
    quiet(faults, begin..later + SECOND);
    vec![
        at(begin, Fault::CutOneWay { from: one, to: other }),
        at(begin, Fault::CutOneWay { from: other, to: one }),
        at(later, Fault::Isolate { whom: Victim::Node(one) }),
        at(later, Fault::Crash { node: third, micros: rng.u64(MILLI..100 * MILLI) }),
        at(later + rng.u64(2 * SECOND..4 * SECOND), Fault::MendCuts),
    ]
}

fn quick_return(options: &Options, rng: &mut Rng) -> Vec<TimedFault> {
    let begin = moment(options, 8 * SECOND, rng);
    let shard = rng.usize(..usize::from(options.shards));
    let mut go = |goes_back: bool| {
        let (member, other) = (rng.usize(..options.replicas), rng.usize(..options.nodes));
        Fault::MoveMember { shard, member, other, goes_back }
    };
    let mut faults = vec![at(begin, go(false))];
    faults.extend((1..60).map(|nth| at(begin + nth * 100 * MILLI, go(true))));
    faults.push(at(begin, Fault::SlowDisk { node: rng.usize(..options.nodes), micros: 6 * SECOND }));
    faults
}
