//! Rebuilds the plan of a restore after the operator's state was lost. `cluster/0` has its members and cuts: nodes report that document until it
//! is published, and then the bucket has it.

use super::repair::unfinished;
use crate::{
    bucket::{Inquiry, Question},
    life::{self, Life},
    observation::Observation,
    origin,
    state::PersistedPlan,
    view,
};
use strata_archive::format::documents::{ClusterDocument, Document, ShardDocument};
use strata_crds::ClusterPhase;
use strata_planner::PlannedShard;

/// The incarnation that was being restored when the state was lost, if a node belongs to it. Of a deleted KVCluster, only the document tells
/// whether it was a restore.
pub(super) fn interrupted(seen: &Observation) -> Option<Life> {
    let is_lost = seen.state().is_none() && seen.starting_phase() == Some(ClusterPhase::Restoring);
    let own = Life::last_known(seen).filter(|life| is_lost && life::ours(seen, life).next().is_some());
    own.or_else(|| unfinished::orphaned_creation(seen).filter(|_| seen.cluster.spec.archive.is_some()))
}

/// What to ask the bucket for it.
pub(super) fn question(seen: &Observation) -> Option<Question> {
    origin::document_question(seen, interrupted(seen)?.incarnation).filter(|question| !seen.answers.contains_key(question))
}

/// The plan; none if neither a node nor the bucket has the document. An error while the bucket is being read.
pub(super) fn rebuild(seen: &Observation, life: &Life) -> Result<Option<PersistedPlan>, &'static str> {
    let answer = origin::document_question(seen, life.incarnation).and_then(|question| seen.answers.get(&question));
    let Some(Inquiry::Found(found)) = answer else { return Err("the restore goes on when the bucket has been read") };
    let claim = life::ours(seen, life).find_map(|(_, report)| report.archive.as_ref()?.unpublished.as_deref());
    let text = found.document.as_ref().or(claim.map(|claim| &claim.document));
    let Some(document) = text.and_then(|text| ClusterDocument::decode(text.as_bytes()).ok()) else { return Ok(None) };
    let Some(parent) = &document.parent else { return Ok(None) };
    let planned = |shard: &ShardDocument| {
        let members = shard.members.iter().map(|member| (member.peer, member.store)).collect();
        PlannedShard { shard: shard.shard, table: shard.table, slots: shard.slots, members }
    };
    let mut planned: Vec<PlannedShard> = document.shards.iter().map(planned).collect();
    planned.sort_by_key(|shard| shard.slots);
    // A recreated KVCluster may lack some claims. The missing shards may then be on those volumes.
    let are_all_here = planned.iter().flat_map(|shard| &shard.members).all(|(_, store)| unfinished::is_here(seen, *store));
    if Life::last_known(seen).is_none() && !are_all_here {
        return Ok(None);
    }
    let owner = found.owner.as_ref();
    Ok(Some(PersistedPlan {
        parent: Some(parent.incarnation.to_string()),
        document: text.cloned(),
        continues: claim.is_none_or(|claim| claim.may_continue) || owner.is_some_and(|owner| owner.incarnation == life.incarnation),
        gone: owner.and_then(|owner| origin::gone(seen, owner)),
        retire: claim.iter().flat_map(|claim| &claim.retire).map(ToString::to_string).collect(),
        restore: seen.cluster.status.as_ref().and_then(|status| status.restored_by.clone()),
        ..view::to_persisted(&planned)
    }))
}
