//! A planner reads only a window of the archive. It must find what a survey of the whole archive finds.

use crate::{
    models::bucket::{layout, place, plan_from},
    time::{EPOCH_MILLIS, MILLI},
    violation::{Check, Violation},
};
use bytes::Bytes;
use strata_archive::{
    Call, Cut, Entry, TaskEvent,
    format::{
        documents::{Document, LifeDocument},
        layout::{LifeId, Name},
        log_object::{self, LogPlace, Run},
    },
    limits::LOG_UPLOADS_MAX,
    read::survey::{Survey, Surveyor},
    restore::{Head, Heads, Options, Plan, PlanError, Planned, ShardPlan, Target, plan},
    store::{MemoryObjects, SimulatedObjects},
};
use strata_base::{Hlc, StoreId};

/// How many moments amid the faults are planned. Late uploads matter only to a restore that ends among them.
const MOMENTS: u64 = 12;

/// Compares the plans for the latest state, for its cuts, for `target_ms`, and for moments of the trouble.
pub(crate) fn check(store: &MemoryObjects, latest: &Plan, target_ms: u64, trouble_micros: u64) -> Result<(), Violation> {
    let moments = (1..=MOMENTS).map(|nth| Target::Time(EPOCH_MILLIS + trouble_micros / MILLI * nth / MOMENTS));
    let survey = survey_of(store);
    compare(store, &survey, [Target::Latest, Target::Time(target_ms), latest.cuts()].into_iter().chain(moments))?;
    let Some(longer) = with_slow_leader(store, &survey, latest) else { return Ok(()) };
    compare(&longer, &survey_of(&longer), [Target::Latest])
}

/// A copy of the archive in which a last process has won some elections while its clock was far behind. Raft's own entries have no time of their
/// own, so its objects seem older than every checkpoint. Drawn faults do not come to that.
fn with_slow_leader(store: &MemoryObjects, survey: &Survey, latest: &Plan) -> Option<MemoryObjects> {
    let (copy, incarnation, life) = (store.fork(), latest.parent.incarnation, LifeId(u64::MAX));
    let ShardPlan { shard, cut: Cut { fork_epoch, index, term, .. }, .. } = *latest.shards.iter().find(|shard| shard.gap.is_none())?;
    let mut document = survey.incarnations.get(&latest.parent)?.newest()?.clone();
    document.number += 1;
    document.register([LifeDocument { life, store: StoreId(u64::MAX) }], |_| false);
    copy.tamper(&layout().key(Name::Cluster(incarnation, document.number)), |_| Some(document.encode()));
    for seq in 0..2 * LOG_UPLOADS_MAX as u64 {
        let election = Entry { index: index + 1 + seq, term: term + 1 + seq, hlc: Hlc::ZERO, payload: Bytes::new() };
        let runs = [Run { shard, fork_epoch, entries: vec![election] }];
        let object = log_object::encode(LogPlace { incarnation, life, seq }, seq, Hlc::from_millis(1), &runs);
        copy.tamper(&layout().key(Name::Log(incarnation, life, seq)), |_| Some(object));
    }
    Some(copy)
}

fn survey_of(store: &MemoryObjects) -> Survey {
    let mut surveyor = Surveyor::new(place(), layout());
    let mut calls = surveyor.step(0, TaskEvent::Tick);
    while let Some(Call { id, request, .. }) = calls.pop() {
        calls.extend(surveyor.step(0, TaskEvent::Answered { id, answered: store.answer(0, request).result }));
    }
    surveyor.finished().expect("memory answers everything").clone()
}

fn compare(store: &MemoryObjects, survey: &Survey, targets: impl IntoIterator<Item = Target>) -> Result<(), Violation> {
    let floor_ms = survey.incarnations.values().filter_map(|found| found.newest()).map(|newest| newest.floor_ms()).max().unwrap_or(0);
    for target in targets {
        let ends = |planned: Result<Plan, PlanError>| {
            // What lies behind a cut that was planned before is outside of the window.
            let is_torn = |shard: &ShardPlan| shard.gap.is_some() && !matches!(target, Target::Cuts(_));
            let ends = |plan: Plan| plan.shards.iter().map(|shard| (shard.shard, shard.cut.index, is_torn(shard))).collect::<Vec<_>>();
            planned.map(ends).map_err(|error| error.class())
        };
        let plans = [plan_from(store, 0, target.clone()), plan_whole(store, survey, &target)];
        let [window, whole] = plans.clone().map(ends);
        // Below an ancestor's floor nothing is promised, though the whole archive may happen to have enough left.
        let is_given_up = matches!(target, Target::Time(ms) if ms < floor_ms) && window == Err("TooEarly");
        if whole != window && !is_given_up {
            let ends = format!("{target:?} ends at {window:?} by its window, and at {whole:?} by the whole archive");
            return Err(Check::Bucket.says(ends + &differences(&plans)));
        }
    }
    Ok(())
}

/// The checkpoints and log objects of the shards whose cuts differ, a line for each plan.
fn differences(plans: &[Result<Plan, PlanError>; 2]) -> String {
    let [Ok(window), Ok(whole)] = plans else { return String::new() };
    let line = |ShardPlan { shard, base, steps, gap, .. }: &ShardPlan| {
        let base = base.as_ref().map(|(_, document)| (document.number, document.at.index));
        let steps: Vec<_> = steps.iter().map(|step| (step.from..=step.to, step.place.key())).collect();
        format!("\n{shard}: checkpoint and its index {base:?}, log {steps:?}, gap {gap:?}")
    };
    window
        .shards
        .iter()
        .zip(&whole.shards)
        .filter(|(one, other)| one.cut != other.cut)
        .flat_map(|(one, other)| [line(one), line(other)])
        .collect()
}

fn plan_whole(store: &MemoryObjects, survey: &Survey, target: &Target) -> Result<Plan, PlanError> {
    let (options, mut heads) = (Options { compares_entries: true, ..Options::default() }, Heads::new());
    loop {
        let places = match plan(survey, target, &options, &heads)? {
            Planned::Plan(plan) => return Ok(plan),
            Planned::Need(places) => places,
        };
        for place in places {
            let bytes = store.peek(&place.key()).expect("its footer was read");
            let (_, runs) = log_object::decode(&bytes, place.object).expect("nothing damages the bucket");
            heads.insert(place.clone(), runs[place.run].iter().map(Head::from).collect());
        }
    }
}
