//! Transactions across shards, in a model of three shards: the real coordinator, participant and commands, over logs, leaders and a network that
//! a seed drives. `cross_shard/features.rs` has what one shard does around holds, and `cross_shard/commands.rs` what clients get.

#[path = "cross_shard/checker.rs"]
mod checker;
#[path = "cross_shard/commands.rs"]
mod commands;
#[path = "cross_shard/features.rs"]
mod features;
#[path = "cross_shard/formats.rs"]
mod formats;
#[path = "cross_shard/shard.rs"]
mod shard;
#[path = "cross_shard/world.rs"]
mod world;

use checker::Fate;
use shard::Mutant;
use std::collections::BTreeSet;
use strata_base::Hlc;
use strata_kv::{
    Reply,
    command::{self, Call},
    connection::session::{Port, Session},
    limits,
    testing::FixedNode,
};
use world::{Crash, Options, World};

fn parse(line: &str) -> Call {
    command::parse(line.split(' ').map(|word| word.to_owned().into()).collect()).expect("a well-formed call")
}

/// The call for MULTI, these lines, and EXEC, after a WATCH that has given this HLC.
fn transaction(watched: Option<(&str, Hlc)>, lines: &[impl AsRef<str>]) -> Call {
    let node = FixedNode::default();
    let mut session = Session::new(1, Port::Plain, &node);
    if let Some((key, hlc)) = watched {
        session.watch(&parse(&format!("WATCH {key}")), Reply::Array(vec![Reply::Integer(hlc.as_u64().cast_signed())]));
    }
    parse("MULTI").answer(&mut session, &node);
    for line in lines {
        assert!(matches!(session.take(parse(line.as_ref())), Ok(None)), "it is queued");
    }
    session.execute(&node).expect("nothing was refused").for_shard().expect("it has keys")
}

/// Plays a run, lets it come to rest, and checks its history and the cuts of its logs.
fn play(options: Options) -> Result<World, String> {
    let mut world = World::new(options);
    world.run()?;
    world.come_to_rest()?;
    checker::check_history(&world.history, &world.values())?;
    for mut restored in world.restores() {
        restored.come_to_rest()?;
        checker::check_cut(&world.history, &restored.values()).map_err(|problem| format!("after a restore, {problem}"))?;
    }
    Ok(world)
}

fn troubled(seed: u64) -> Options {
    Options { seed, clients: 5, operations: 12, keys: 6, has_faults: true, ..Options::default() }
}

/// Operations follow each other in other shards while a write waits for the log of the first one.
fn stalled(seed: u64) -> Options {
    Options { seed, clients: 8, operations: 1, pause_ms: 12, keys: 3, stall_ms: 100, ..Options::default() }
}

#[test]
fn transactions_are_strictly_serializable_amid_faults() {
    let (mut committed, mut unknown, mut recovered) = (0, 0, 0);
    for seed in 0..200 {
        let world = play(troubled(seed)).unwrap_or_else(|problem| panic!("seed {seed}: {problem}"));
        committed += world.history.iter().filter(|operation| matches!(operation.fate, Fate::Done { .. })).count();
        unknown += world.history.iter().filter(|operation| operation.fate == Fate::Unknown).count();
        recovered += world.recoveries;
    }
    assert!(committed > 6_000 && unknown > 200 && recovered > 200, "{committed} done, {unknown} unknown, {recovered} recoveries");
}

#[test]
fn transactions_are_strictly_serializable_beside_a_slow_log() {
    for seed in 0..1_000 {
        let world = play(stalled(seed)).unwrap_or_else(|problem| panic!("seed {seed}: {problem}"));
        assert!(world.history.iter().all(|operation| matches!(operation.fate, Fate::Done { .. })), "seed {seed}: {:?}", world.history);
    }
}

#[test]
fn holds_do_not_lapse_while_their_answers_wait_for_a_log() {
    let mut waited = 0;
    for seed in 0..200 {
        let world = play(Options { clients: 2, stall_ms: limits::HOLD_MILLIS + 300, ..stalled(seed) }).expect("all is well");
        let [first, second] = &world.history[..] else { panic!("there are two operations") };
        if first.reads.is_empty() && first.appends == [0] && second.reads.len() > 1 && second.reads.contains(&0) {
            assert!(matches!(second.fate, Fate::Done { .. }) && second.attempts == 1, "seed {seed}: {second:?}");
            waited += 1;
        }
    }
    assert!(waited > 0, "no transaction has read a write that was stalled");
}

#[test]
fn each_rule_of_a_leader_is_needed() {
    for mutant in Mutant::ALL {
        let mut runs = (0..200).map(troubled).chain((0..1_000).map(stalled));
        let problem = runs.find_map(|options| play(Options { mutant: Some(mutant), ..options }).err());
        assert!(problem.is_some(), "no seed notices {mutant:?}");
    }
}

#[test]
fn a_crash_at_any_step_leaves_all_or_nothing() {
    let options = Options { clients: 1, operations: 1, keys: 3, writes_all_keys: true, ..Options::default() };
    let steps = play(options).expect("nothing goes wrong").steps;
    for has_coordinator in [false, true] {
        let leaders = (0..shard::COUNT).flat_map(|shard| [Some((shard, false)), Some((shard, true))]);
        for leader in leaders.chain(has_coordinator.then_some(None)) {
            let mut written = BTreeSet::new();
            for step in 0..=steps {
                let crash = Crash { step, has_coordinator, leader };
                let world = play(Options { crash: Some(crash), ..options }).unwrap_or_else(|problem| panic!("{crash:?}: {problem}"));
                written.insert(world.values().iter().filter(|value| !value.is_empty()).count());
            }
            assert!(written.contains(&3) && (written.contains(&0) || !has_coordinator), "{leader:?}: {written:?} keys were written");
        }
    }
}

#[test]
fn a_transaction_of_three_shards_takes_six_entries() {
    let world = play(Options { clients: 1, operations: 1, keys: 3, writes_all_keys: true, ..Options::default() }).expect("all is well");
    assert_eq!(world.entries(), [2, 2, 2], "the anchor decides and forgets, and the others prepare and resolve");
}

#[test]
fn clients_on_the_same_keys_take_turns() {
    let world = play(Options { clients: 32, operations: 10, keys: 2, writes_all_keys: true, ..Options::default() }).expect("all is well");
    assert_eq!(world.values().iter().map(Vec::len).collect::<Vec<_>>(), [320, 320]);
    assert_eq!(world.history.iter().map(|operation| operation.attempts).max(), Some(2), "who waits in line gets the keys");
}

#[test]
fn without_faults_nothing_deadlocks_or_starves() {
    for seed in 0..50 {
        let world = play(Options { seed, clients: 12, operations: 10, keys: 6, ..Options::default() }).expect("all is well");
        let stuck = world.history.iter().find(|operation| !matches!(operation.fate, Fate::Done { .. }) || operation.attempts > 2);
        assert!(stuck.is_none(), "seed {seed}: {stuck:?}");
    }
}

#[test]
fn the_waiting_requests_of_a_dead_node_do_not_hold_keys_in_turn() {
    let crash = Some(Crash { step: 400, has_coordinator: true, leader: None });
    let world = play(Options { clients: 32, operations: 1, keys: 2, writes_all_keys: true, crash, ..Options::default() });
    let history = world.expect("the keys are free within three seconds").history;
    assert!(history.iter().filter(|operation| operation.fate == Fate::Unknown).count() > 10, "many were waiting");
}
