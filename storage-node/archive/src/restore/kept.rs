//! Refuses the targets that the archive no longer keeps.

use super::{PlanError, Target};
use crate::{
    format::{documents::ParentReference, layout::Name},
    read::survey::Survey,
};

pub(super) fn check(survey: &Survey, at: &ParentReference, target: &Target) -> Result<(), PlanError> {
    let Some((found, newest)) = survey.incarnations.get(at).and_then(|found| Some((found, found.newest()?))) else { return Ok(()) };
    let is_freed = match target {
        Target::Latest | Target::Consistent | Target::Time(_) => found.is_expired(),
        Target::Backup { until_ms, .. } => found.remains.as_ref().is_some_and(|remains| !remains.backups.contains_key(until_ms)),
        // A plan reaches its cuts exactly, or fails.
        Target::Cuts(_) | Target::Named(_) => false,
    };
    if is_freed {
        return Err(PlanError::Freed { incarnation: at.incarnation });
    }
    let (&Target::Time(target_ms), Some(first)) = (target, newest.shards.first()) else { return Ok(()) };
    let earliest_ms = newest.floor_ms().max(survey.earlier_floor_ms());
    if target_ms < earliest_ms {
        return Err(PlanError::TooEarly { shard: first.shard, earliest_ms, target_ms });
    }
    if let Some(ended) = newest.ended_tables().filter(|ended| target_ms < ended.until_ms) {
        let key = at.path.key(Name::Cluster(at.incarnation, ended.document));
        return Err(PlanError::Damaged { key, what: "it cannot be read, and describes the tables of that time".to_owned() });
    }
    Ok(())
}
