//! Makes one condition and one position of those of all workers, logs the condition, and tells the standby.

use super::{Condition, FOLLOWING, PRIMARY, cluster::Cluster};
use crate::limits::{MIRROR_REPORT, MIRRORS_MAX};
use strata_base::SlotRange;
use strata_client::{clock::Timer, limits::PROGRESS, output::log, wire::Request};
use strata_kv::format::change_stream::Position;

/// What a step of one worker came to.
pub struct Step {
    pub condition: Condition,
    /// Its slots, and how far they are, if it follows by a window.
    pub reached: Option<(SlotRange, Position)>,
    /// Where the source's stream begins, if the worker has reached the source and cannot follow it.
    pub source: Option<Position>,
}

/// Reports for as long as steps come. Each has the number of its worker, and is none if that is spare.
pub fn run(mut standby: Cluster<'_>, steps: impl Iterator<Item = (usize, Option<Step>)>) {
    let (mut latest, mut last, mut reported) = (<[Option<Step>; MIRRORS_MAX]>::default(), None, Timer::start());
    for (nth, step) in steps {
        let is_spare = step.is_none();
        latest[nth] = step;
        // A spare worker must not keep up the report of one that hangs.
        let Some((Step { condition: now, source, .. }, position)) = summary(&latest).filter(|_| !is_spare) else { continue };
        let positions = [position, *source];
        let (is_new, Condition(reason, message)) = (last.as_ref().is_none_or(|(before, _)| before != now), now);
        if is_new {
            log(format_args!("{reason}: {message}"));
        }
        let has_moved = last.as_ref().is_some_and(|(_, before)| *before != positions);
        if is_new || reported.elapsed() >= if has_moved { MIRROR_REPORT } else { PROGRESS } {
            let plain = || Request::new("MIRROR REPORT 0").text(reason).text(message);
            let whole = positions.iter().fold(plain(), |request, of| request.bytes(&of.map(Position::to_bytes).unwrap_or_default()));
            // An older node takes no positions. If the standby hears nothing, its status says that the mirror is silent.
            let _ = standby.call(&[whole]).or_else(|_| standby.call(&[plain()]));
            (last, reported) = (Some((now.clone(), positions)), Timer::start());
        }
    }
}

/// The step with the worst condition, and the slowest position if every slot has one.
fn summary(latest: &[Option<Step>]) -> Option<(&Step, Option<Position>)> {
    let steps = || latest.iter().flatten();
    // Two primaries have an alert of their own.
    let rank = |Step { condition: Condition(reason, _), .. }: &&Step| (reason != "TwoPrimaries", reason == PRIMARY, reason == FOLLOWING);
    let worst = steps().min_by_key(rank)?;
    let reached: Vec<_> = steps().filter_map(|step| step.reached).collect();
    let is_whole = SlotRange::cover_all(reached.iter().map(|(slots, _)| slots.served()));
    let slowest = reached.iter().map(|(_, position)| *position).min_by_key(|position| position.id);
    Some((worst, slowest.filter(|slowest| is_whole && reached.iter().all(|(_, position)| position.stream == slowest.stream))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mirror::condition;
    use strata_kv::StreamId;

    #[test]
    fn the_table_is_as_far_and_as_well_as_its_worst_share() {
        let (halves, at) = (SlotRange::split_evenly(2), |stream, millis| Position { stream, id: StreamId::new(millis, 0) });
        let step = |reason, reached| Some(Step { condition: condition(reason, ""), reached, source: None });
        let beside = |other| {
            let latest = [step(FOLLOWING, Some((halves[0], at(1, 9)))), other];
            summary(&latest).map(|(worst, position)| (worst.condition.0.clone(), position)).expect("a worker has stepped")
        };
        assert_eq!(beside(step(FOLLOWING, Some((halves[1], at(1, 7))))), (FOLLOWING.to_owned(), Some(at(1, 7))));
        assert_eq!(beside(step(FOLLOWING, Some((halves[1], at(2, 7))))), (FOLLOWING.to_owned(), None));
        assert_eq!(beside(step("ChangesLost", None)), ("ChangesLost".to_owned(), None));
        assert_eq!(beside(step(PRIMARY, None)), (FOLLOWING.to_owned(), None));
        assert_eq!(beside(None), (FOLLOWING.to_owned(), None));
    }
}
