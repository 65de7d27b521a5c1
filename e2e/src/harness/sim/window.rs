//! A planner reads only a window of the archive. It must find what a survey of the whole archive finds.

use super::{
    Check, Violation,
    bucket::{layout, place, plan_from},
};
use strata_engine::{
    objects::{MemoryObjects, SimulatedObjects},
    tier::{
        Call, log_object,
        restore::{Head, Heads, Options, Plan, PlanError, Planned, ShardPlan, Target, plan},
        survey::{Survey, SurveyEvent, Surveyor},
    },
};

pub(super) fn judge(store: &MemoryObjects, targets: &[Target]) -> Result<(), Violation> {
    let mut surveyor = Surveyor::new(place(), layout());
    let mut calls = surveyor.step(0, SurveyEvent::Tick);
    while let Some(Call { id, request, .. }) = calls.pop() {
        calls.extend(surveyor.step(0, SurveyEvent::Answered { id, answered: store.answer(0, request).result }));
    }
    let survey = surveyor.finished().expect("memory answers everything");
    for target in targets {
        let ends = |planned: Result<Plan, PlanError>| {
            // What lies behind a cut that was planned before is outside of the window.
            let is_torn = |shard: &ShardPlan| shard.gap.is_some() && !matches!(target, Target::Cuts(_));
            let ends = |plan: Plan| plan.shards.iter().map(|shard| (shard.shard, shard.cut.index, is_torn(shard))).collect::<Vec<_>>();
            planned.map(ends).map_err(|error| error.class())
        };
        let (whole, window) = (ends(plan_whole(store, survey, target)), ends(plan_from(store, 0, target.clone())));
        if whole != window {
            return Err(Check::Bucket.says(format!("{target:?} ends at {window:?} by its window, and at {whole:?} by the whole archive")));
        }
    }
    Ok(())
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
