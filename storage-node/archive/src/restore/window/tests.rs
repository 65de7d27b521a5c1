use super::*;
use crate::{
    Entry, TaskEvent,
    format::{
        documents::{ClusterDocument, Document, Retention},
        layout::Name,
    },
    restore::{Outline, Plan, Planner, tests::plan_of},
    store::{PerMille, SimulatedObjects},
    story::restore,
    testing::{INCARNATION, World, at, cut, entries, entry},
};
use fastrand::Rng;

const SHARDS: [u64; 3] = [7, 8, 9];

/// The time between two objects of a node. It is long, so that margins of an hour leave most of the archive unread.
const STEP_MS: u64 = 60_000;

/// Two nodes that restart, pass leaders to each other, upload late and twice, and sometimes drop entries.
struct Cluster {
    world: World,
    rng: Rng,
    document: ClusterDocument,
    seqs: [u64; 2],
    shards: Vec<Shard>,
}

#[derive(Default)]
struct Shard {
    log: Vec<Entry>,
    uploaded: usize,
    leader: usize,
    checkpoints: u64,
    /// Its leader uploads nothing before this moment.
    paused_until_ms: u64,
}

impl Cluster {
    fn after(steps: u64, seed: u64) -> Cluster {
        let world = World::new(&[(1, None)]);
        world.put_cluster(1, None, &[1, 2], &SHARDS.map(|shard| (shard, None, Vec::new())));
        let document = world.survey(PerMille::default(), 0).incarnations[&at(1)].clusters[&0].clone();
        let shards = SHARDS.iter().map(|_| Shard::default()).collect();
        let mut cluster = Cluster { world, rng: Rng::with_seed(seed), document, seqs: [0; 2], shards };
        (1..=steps).for_each(|step| cluster.step(step * STEP_MS));
        cluster
    }

    fn step(&mut self, now_ms: u64) {
        if self.rng.u8(..6) == 0 {
            if self.rng.u8(..12) == 0 {
                let node = self.rng.usize(..2);
                (self.document.lives[node].life.0, self.seqs[node]) = (now_ms, 0);
            }
            self.document.number += 1;
            self.world.put(Name::Cluster(INCARNATION, self.document.number), self.document.encode());
        }
        let mut runs = [Vec::new(), Vec::new()];
        for (id, shard) in SHARDS.into_iter().zip(&mut self.shards) {
            // The last shard is nearly idle.
            let writes = if id == SHARDS[2] { u64::from(self.rng.u8(..60) == 0) } else { self.rng.u64(..3) };
            for nth in 0..writes {
                shard.log.push(entry(shard.log.len() as u64 + 1, now_ms + nth * 1_000, &format!("{id} at {now_ms}")));
            }
            match self.rng.u16(..400) {
                0..6 => (shard.leader, shard.uploaded) = (1 - shard.leader, shard.uploaded.saturating_sub(self.rng.usize(..15))),
                6..10 => shard.paused_until_ms = now_ms + 20 * STEP_MS,
                10..16 if !shard.log.is_empty() => {
                    let last = &shard.log[shard.log.len() - 1];
                    self.world.put_checkpoint(1, id, shard.checkpoints, Cut { hlc: last.hlc, ..cut(0, last.index) });
                    shard.checkpoints += 1;
                    if self.rng.u8(..4) == 0 {
                        shard.uploaded = shard.log.len();
                    }
                }
                _ => {}
            }
            if shard.uploaded < shard.log.len() && shard.paused_until_ms <= now_ms {
                runs[shard.leader].push((id, 0, shard.log[shard.uploaded..].to_vec()));
                shard.uploaded = shard.log.len();
            }
        }
        for (node, runs) in runs.iter().enumerate().filter(|(_, runs)| !runs.is_empty()) {
            self.world.put_log_made(self.document.lives[node].life.0, self.seqs[node], now_ms + 5_000, runs);
            self.seqs[node] += 1;
        }
    }
}

fn comparing() -> Options {
    Options { compares_entries: true, ..Options::default() }
}

#[test]
fn a_window_gives_the_plan_of_the_whole_archive_and_its_fetch_gives_the_log() {
    const STEPS: u64 = 500;
    let (mut folded, mut gaps) = (0, 0);
    for seed in 0..25 {
        let mut cluster = Cluster::after(STEPS, seed);
        let (world, survey) = (&cluster.world, cluster.world.survey(PerMille::default(), seed));
        let times = (0..6).map(|_| Target::Time(cluster.rng.u64(..(STEPS + 20) * STEP_MS)));
        for target in times.chain([Target::Latest]) {
            let ends =
                |plan: &Plan| plan.shards.iter().map(|shard| (shard.base.clone(), shard.cut, shard.gap.is_some())).collect::<Vec<_>>();
            let (whole, window) = (plan_of(&world.bucket, &survey, &target, &comparing()), world.plan(target.clone(), comparing()).0);
            assert_eq!(window.as_ref().map(ends), whole.as_ref().map(ends), "seed {seed}, {target:?}");
            let Ok(plan) = window else { continue };
            let of_nodes = world.plan(plan.cuts(), Options::default()).0.expect("nodes reach the cuts");
            let restored = restore(&of_nodes, world.bucket.fork(), seed);
            for (planned, shard) in of_nodes.shards.iter().zip(&cluster.shards) {
                let base = planned.base.as_ref().map_or(0, |(_, document)| document.at.index);
                assert_eq!(restored[&planned.shard], shard.log[base as usize..planned.cut.index as usize], "seed {seed}, {target:?}");
            }
            assert_eq!(of_nodes.origins(), plan.origins());
            let bases = plan.shards.iter().filter(|shard| shard.base.is_some()).count();
            assert_eq!(by_outline(world, &plan), (Ok(plan.clone()), bases), "seed {seed}, {target:?}");
            folded += plan.shards.iter().flat_map(|shard| &shard.steps).filter(|step| step.is_folded()).count();
            gaps += plan.shards.iter().filter(|shard| shard.gap.is_some()).count();
        }
    }
    assert!(folded > 100 && gaps > 0, "it proves something: {folded} folded steps, {gaps} gaps");
}

/// What a node makes of the outline of a plan, and how many requests that takes.
fn by_outline(world: &World, plan: &Plan) -> (Result<Plan, PlanError>, usize) {
    let (parent, outline) = (plan.parent.clone(), Outline::from_text(&Outline::of(plan).to_text()));
    let mut planner = Planner::outlined(parent.place, parent.path, plan.cuts(), Options::default(), outline);
    let (mut calls, mut requests) = (planner.step(0, TaskEvent::Tick), 0);
    while let Some(call) = calls.pop() {
        requests += 1;
        calls.extend(planner.step(0, TaskEvent::Answered { id: call.id, answered: world.bucket.answer(0, call.request).result }));
    }
    (planner.finished().expect("memory answers everything").clone(), requests)
}

#[test]
fn an_outline_whose_checkpoint_is_gone_is_planned_anew() {
    let world = straight();
    let plan = world.plan(Target::Latest, comparing()).0.expect("it can be restored");
    world.put_checkpoint(1, 7, 1, cut(0, 350));
    world.bucket.tamper(&at(1).path.key(Name::Checkpoint(INCARNATION, ShardId(7), 0)), |_| None);
    let again = by_outline(&world, &plan).0.expect("the later checkpoint does as well");
    assert_eq!((again.origins(), again.shards[0].base.as_ref().map(|(_, base)| base.number)), (plan.origins(), Some(1)));
}

/// One shard with an entry in each of 400 objects, and a checkpoint at entry 300.
fn straight() -> World {
    let world = World::new(&[(1, None)]);
    world.put_cluster(1, None, &[1, 2], &[(7, None, Vec::new())]);
    (0..400).for_each(|seq| world.put_log(1, 1, seq, &[(7, 0, entries(seq + 1, seq + 1))]));
    world.put_checkpoint(1, 7, 0, cut(0, 300));
    world
}

fn latest(world: &World) -> Result<(u64, Option<(u64, u64)>), PlanError> {
    world.plan(Target::Latest, comparing()).0.map(|plan| (plan.shards[0].cut.index, plan.shards[0].gap))
}

#[test]
fn objects_that_are_lost_before_the_window_cost_few_requests_and_those_within_it_are_named() {
    let world = straight();
    let key = |seq| at(1).path.key(Name::Log(INCARNATION, LifeId(1), seq));
    (0..250).for_each(|seq| world.bucket.tamper(&key(seq), |_| None));
    assert_eq!(latest(&world), Ok((400, None)));
    assert!(world.plan(Target::Latest, comparing()).1 < 220, "the lost ones are not asked for one by one");
    for lost in 340..380 {
        world.bucket.tamper(&key(lost), |_| None);
        assert_eq!(latest(&world), Err(PlanError::Missing { key: key(340) }), "without 340 to {lost}");
    }
}

#[test]
fn an_election_that_a_slow_clock_has_put_before_the_window_is_no_gap() {
    let world = straight();
    world.put_log_made(2, 0, 5_000, &[(7, 0, vec![entry(401, 1_000, "")])]);
    (1..50).for_each(|seq| world.put_log_made(2, seq, 5_000, &[(8, 0, vec![entry(seq, 1_000, "of another shard")])]));
    world.put_log(1, 2, 50, &[(7, 0, entries(402, 402))]);
    assert_eq!(latest(&world), Ok((402, None)));
}

const HOUR_MS: u64 = 3_600_000;

/// Shard 8 writes every minute for a day. Shard 7 has entries in the first minute and after five hours, and an election after a restart.
fn with_a_quiet_shard() -> World {
    let world = World::new(&[(1, None)]);
    world.put_cluster(1, None, &[1, 2], &[(7, None, Vec::new()), (8, None, Vec::new())]);
    for seq in 0..24 * 60 {
        let now_ms = (seq + 1) * STEP_MS;
        let quiet = [0, 5 * 60].iter().position(|at| *at == seq).map(|nth| (7, 0, vec![entry(nth as u64 + 1, now_ms, "rare")]));
        let runs: Vec<_> = quiet.into_iter().chain([(8, 0, vec![entry(seq + 1, now_ms, "frequent")])]).collect();
        world.put_log_made(1, seq, now_ms, &runs);
    }
    // The election of a shard that was always idle has the oldest time.
    world.put_log_made(2, 0, 25 * HOUR_MS, &[(7, 0, vec![entry(3, 5 * HOUR_MS + STEP_MS, "")]), (9, 0, vec![entry(1, 1, "")])]);
    world
}

fn change_document(world: &World, change: impl FnOnce(&mut ClusterDocument)) {
    let mut document = world.survey(PerMille::default(), 0).incarnations[&at(1)].clusters[&0].clone();
    change(&mut document);
    document.number += 1;
    world.put(Name::Cluster(INCARNATION, document.number), document.encode());
}

#[test]
fn one_process_with_a_slow_clock_hides_no_earlier_one() {
    const NOW_MS: u64 = 24 * HOUR_MS;
    let world = World::new(&[(1, None)]);
    world.put_cluster(1, None, &[1, 2], &[(7, None, Vec::new())]);
    world.put_checkpoint(1, 7, 0, Cut { hlc: Hlc::from_millis(NOW_MS), ..cut(0, 1) });
    world.put_log_made(1, 0, NOW_MS, &[(7, 0, vec![entry(2, NOW_MS, "only the first process has it")])]);
    world.put_log_made(4, 0, 1, &[(7, 0, vec![entry(3, 1, "")])]);
    let mut document = world.survey(PerMille::default(), 0).incarnations[&at(1)].clusters[&0].clone();
    for number in 1..=40 {
        (document.number, document.lives[0].life) = (number, LifeId(if number < 40 { 3 } else { 4 }));
        world.put(Name::Cluster(INCARNATION, number), document.encode());
    }
    assert_eq!(latest(&world), Ok((3, None)));
}

#[test]
fn log_that_has_not_been_read_is_no_gap() {
    let world = with_a_quiet_shard();
    for shard in &SHARDS[..2] {
        world.put_checkpoint(1, *shard, 0, Cut { hlc: Hlc::from_millis(STEP_MS), ..cut(0, 1) });
    }
    let checkpoints = SHARDS[..2].iter().map(|shard| (ShardId(*shard), 0)).collect();
    let backup = Backup { name: "early".to_owned(), time_ms: HOUR_MS, recorded_ms: HOUR_MS, checkpoints, ..Backup::default() };
    change_document(&world, |document| document.retention = Some(Retention { backups: vec![backup], ..Retention::default() }));
    for target in [Target::Time(HOUR_MS), Target::Named("early".to_owned())] {
        let (plan, requests) = world.plan(target.clone(), comparing());
        let ends: Vec<_> = plan.expect("it can be restored").shards.iter().map(|shard| (shard.cut.index, shard.gap)).collect();
        assert_eq!(ends, [(1, None), (60, None)], "{target:?}");
        assert!(requests < 10 * 60, "{target:?} reads {requests} objects, far beyond the next entry of the quiet shard");
    }
}

#[test]
fn a_fork_deep_within_folded_spans_is_named_by_its_first_entry() {
    let world = straight();
    for (seq, index) in (0..).zip(320..=380) {
        let payload = if index < 350 { format!("entry {index}") } else { "of another history".to_owned() };
        world.put_log(1, 2, seq, &[(7, 0, vec![entry(index, index * 1_000, &payload)])]);
    }
    assert!(matches!(latest(&world), Err(PlanError::Forked { index: 350, before_ms: 350_000, .. })), "{:?}", latest(&world));
}

#[test]
fn a_single_node_with_a_slow_clock_hides_no_earlier_process() {
    const NOW_MS: u64 = 240 * HOUR_MS;
    let world = World::new(&[(1, None)]);
    world.put_cluster(1, None, &[1], &[(7, None, Vec::new())]);
    world.put_checkpoint(1, 7, 0, Cut { hlc: Hlc::from_millis(NOW_MS), ..cut(0, 1) });
    world.put_log_made(1, 0, NOW_MS, &[(7, 0, vec![entry(2, NOW_MS, "only the first process has it")])]);
    world.put_log_made(2, 0, 1, &[(7, 0, vec![entry(3, 1, "")])]);
    let mut document = world.survey(PerMille::default(), 0).incarnations[&at(1)].clusters[&0].clone();
    for number in 1..=80 {
        (document.number, document.lives[0].life) = (number, LifeId(2));
        world.put(Name::Cluster(INCARNATION, number), document.encode());
    }
    assert_eq!(latest(&world), Ok((3, None)));
}

#[test]
fn a_copy_that_is_dated_too_late_ends_no_restore_early() {
    let world = straight();
    let late = entries(321, 390).into_iter().map(|entry| Entry { hlc: entry.hlc.max(cut(0, 380).hlc), ..entry });
    world.put_log(1, 2, 0, &[(7, 0, late.collect()), (8, 0, entries(310, 310))]);
    for index in [320, 321, 350, 379, 385] {
        let plan = world.plan(Target::Time(index * 1_000 + 500), comparing()).0.expect("it can be restored");
        assert_eq!((plan.shards[0].cut, plan.shards[0].gap), (cut(0, index), None));
        assert_eq!(restore(&plan, world.bucket.fork(), 1)[&ShardId(7)].len() as u64, index - 300);
        assert_eq!(world.plan(plan.cuts(), Options::default()).0.map(|again| again.origins()), Ok(plan.origins()));
    }
}
