//! The planner: reads the window of a path that a target needs, reads the runs that the target cuts, and plans.

use super::{Head, Heads, Options, Outline, Plan, PlanError, Planned, RunPlace, Target, plan, window::read_window};
use crate::{
    Call, Place, TaskEvent,
    format::{layout::Layout, log_object},
    read::survey::{Survey, read_lineage},
    store::{ObjectError, Range, Request, Response},
    task::{Client, Object, Task},
};
use futures_util::future::join_all;
use strata_base::FeatureLevel;

/// The planning of one restore. The same bucket and target give the same plan.
#[derive(Debug)]
pub struct Planner(Task<(Option<Survey>, Result<Plan, PlanError>)>);

impl Planner {
    /// Begins with the first [`TaskEvent::Tick`].
    pub fn new(place: Place, layout: Layout, target: Target, options: Options) -> Planner {
        Planner::outlined(place, layout, target, options, None)
    }

    /// Takes the plan that an outline gives, if that ends at the target's cuts and its checkpoints are still there. Otherwise plans anew.
    pub fn outlined(place: Place, layout: Layout, target: Target, options: Options, outline: Option<Outline>) -> Planner {
        Planner(Task::new(|client| async move {
            if let Some(outline) = outline.filter(|outline| outline.cuts() == target)
                && let Some(plan) = outline.read_plan(&client, &place).await
            {
                return (None, Ok(plan));
            }
            let lineage = read_lineage(&client, place, layout).await;
            let outcome = read_and_plan(&client, lineage.clone(), &target, &options).await;
            (Some(lineage), outcome)
        }))
    }

    /// What keeps it from going on, while the store fails: wait, and show it.
    pub fn problem(&self) -> Option<&ObjectError> {
        self.0.problem()
    }

    /// The plan, or why there is none. An error here does not pass by itself.
    pub fn finished(&self) -> Option<&Result<Plan, PlanError>> {
        self.0.finished().map(|(_, outcome)| outcome)
    }

    /// The owner and the incarnations of the path, once planning has ended; none where an outline gave the plan.
    pub fn survey(&self) -> Option<&Survey> {
        self.0.finished()?.0.as_ref()
    }

    /// Takes one event at `now_ms`, in milliseconds of a clock that never falls back, and returns what to ask.
    pub fn step(&mut self, now_ms: u64, event: TaskEvent) -> Vec<Call> {
        self.0.step(now_ms, event)
    }
}

/// Plans from a survey that holds only the lineage so far.
pub(crate) async fn read_and_plan(client: &Client, lineage: Survey, target: &Target, options: &Options) -> Result<Plan, PlanError> {
    let is_consistent = *target == Target::Consistent;
    let plan = plan_until_stable(client, lineage.clone(), if is_consistent { &Target::Latest } else { target }, options).await?;
    if !is_consistent || plan.common_end >= plan.last_write() {
        return Ok(plan);
    }
    // A shard may have had further entries in the millisecond of its last one.
    plan_until_stable(client, lineage, &Target::Time(plan.common_end.millis().saturating_sub(1)), options).await
}

async fn plan_until_stable(client: &Client, mut lineage: Survey, target: &Target, options: &Options) -> Result<Plan, PlanError> {
    loop {
        let plan = plan_once(client, lineage.clone(), target, options).await?;
        // A living cluster may have published a split meanwhile. The log that was read may then delete the keys of a child that the plan lacks.
        let is_open = matches!(target, Target::Latest | Target::Time(_)) && plan.feature_level >= FeatureLevel::SPLITS;
        if !is_open || !lineage.read_new_splits(client, &plan.parent, plan.last_write()).await {
            return Ok(plan);
        }
    }
}

async fn plan_once(client: &Client, mut survey: Survey, target: &Target, options: &Options) -> Result<Plan, PlanError> {
    read_window(client, &mut survey, target, options).await?;
    let mut heads = Heads::new();
    loop {
        let places = match plan(&survey, target, options, &heads)? {
            Planned::Plan(plan) => return Ok(plan),
            Planned::Need(places) => places,
        };
        let read = join_all(places.iter().map(|place| read_heads(client, &survey, place))).await;
        for (place, read) in places.into_iter().zip(read) {
            heads.insert(place, read?);
        }
    }
}

async fn read_heads(client: &Client, survey: &Survey, place: &RunPlace) -> Result<Vec<Head>, PlanError> {
    let (bucket, key) = (&place.at.place, place.key());
    let run = survey.incarnations.get(&place.at).and_then(|found| found.single_run(place.object, place.run));
    let run = run.expect("a plan cuts and compares only runs that its window left single");
    let request = Request::Get { key: key.clone(), range: Range::From { offset: run.offset, length: run.length } };
    let client = client.sized(run.length);
    let decode = move |response: Response| match log_object::decode_run(&run, response.into_bytes()) {
        Ok(entries) => Ok(entries.iter().map(Head::from).collect::<Vec<Head>>()),
        Err(error) => Err(error.to_string()),
    };
    match client.read(bucket, request, decode).await {
        Object::Whole(heads) => Ok(heads),
        Object::Damaged => {
            let what = client.damaged().remove(&(bucket.clone(), key.clone())).unwrap_or_default();
            Err(PlanError::Damaged { key, what })
        }
        Object::Absent => Err(PlanError::Missing { key }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        limits::SURVEY_BYTES_MAX,
        store::SimulatedObjects,
        testing::{World, entry, layout, place},
    };

    #[test]
    fn the_runs_that_a_moment_cuts_are_read_a_few_at_a_time() {
        let (world, payload) = (World::new(&[(1, None)]), "x".repeat(1 << 20));
        world.put_cluster(1, None, &[1], &Vec::from_iter((0..16).map(|shard| (shard, None, Vec::new()))));
        for shard in 0..16 {
            world.put_log(1, 1, shard, &[(shard, 0, vec![entry(1, 1_000, &payload), entry(2, 9_000, "late")])]);
        }
        let mut planner = Planner::new(place(), layout(), Target::Time(5_000), Options::default());
        let length = |call: &Call| if let Request::Get { range: Range::From { length, .. }, .. } = call.request { length } else { 0 };
        let (mut calls, mut peak) = (planner.step(0, TaskEvent::Tick), 0);
        while let Some(Call { id, request, .. }) = calls.pop() {
            calls.extend(planner.step(0, TaskEvent::Answered { id, answered: world.bucket.answer(0, request).result }));
            peak = calls.iter().map(length).sum::<u64>().max(peak);
        }
        assert!(matches!(planner.finished(), Some(Ok(_))), "{:?}", planner.finished());
        assert!((1 << 20..=SURVEY_BYTES_MAX).contains(&peak), "{peak} bytes at once");
    }
}
