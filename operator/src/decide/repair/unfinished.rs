//! An incarnation that loses volumes before it has run.
//!
//! ```text
//! every shard has a majority left                 it goes on, and the ordinary repair adds what is missing     (decide/restore.rs)
//! no volume has a write, and none can get one     all volumes are replaced, and another incarnation begins
//! it can still be published                       the lost stores are banned, so their shards are recovered
//! it may have served                              it counts as running, with a lost quorum or lost shards
//! ```
//!
//! A restored shard serves only after the first shard has published `cluster/0`. The shards of a new cluster serve at once.

use super::{has_lasted, known, lost_shards, machines, replace_volume, tell, total_loss};
use crate::{
    bucket::{Finding, Inquiry, Question},
    decide::recovery,
    decision::Decision,
    life::{self, Life},
    limits::{LOSS_CONFIRMED_MILLIS, LOST_SILENCE_MILLIS},
    observation::Observation,
    origin,
    places::places,
    tables,
    view::{self, may_have_fetched},
};
use std::collections::BTreeSet;
use strata_archive::format::documents::{ClusterDocument, Document};
use strata_base::{
    Epoch, Hlc, IncarnationId, StoreId,
    planted::{Mistake, planted},
};
use strata_crds::{ClusterPhase, ErrorClass, KVClusterStatus};
use strata_node_api::{MemberRole, NodeState, Report, ShardReport, ShardRole};
use strata_planner::{
    PlannedShard,
    bootstrap::{self, Bootstrap, BootstrapRefusal, BucketFact},
};

const FINDING: &str = "the cluster lost too many volumes, or its plan, before it served";
const REPLACING: &str = "the cluster begins again when all pods report new volumes";

/// An incarnation that cannot be completed as it was planned.
struct Stuck<'a> {
    seen: &'a Observation,
    life: Life,
    /// Empty if the plan was lost.
    planned: Vec<PlannedShard>,
    /// Of stores that had only joined: whether it may be one.
    is_restore: bool,
}

/// What to ask the bucket: whether a restore was published, and whether it can be repeated.
pub(in crate::decide) fn question(seen: &Observation) -> Option<Question> {
    let life = match Stuck::find(seen) {
        Some(stuck) if stuck.is_restore => stuck.life,
        // A pass that asks nothing drops the reads that are under way.
        None if is_report_missed(seen) && seen.starting_phase() != Some(ClusterPhase::Creating) => {
            Life::last_known(seen).or_else(|| seen.reports.values().find_map(life_of))?
        }
        _ => return None,
    };
    let first = origin::document_question(seen, life.incarnation).filter(|question| !seen.answers.contains_key(question));
    first.or_else(|| origin::next_question(seen, &BTreeSet::new()))
}

/// Replaces the volumes of an incarnation that can never serve. Returns whether it is one: it must get no more orders.
pub(in crate::decide) fn abandon(seen: &Observation, decision: &mut Decision) -> bool {
    if is_report_missed(seen) {
        keep_confirmed(seen, decision);
        return true;
    }
    let Some(stuck) = Stuck::find(seen).filter(Stuck::is_unused) else { return false };
    if let Err(why) = lost_shards::check_silence(seen) {
        decision.status.waiting.push(why);
        return true;
    }
    tell(seen, &mut decision.status, ErrorClass::ShardsLost, FINDING, "; it begins again, on new volumes");
    if let Err(why) = stuck.check_bucket() {
        decision.status.waiting.push(format!("the volumes are kept until the restore can be repeated: {why}"));
    } else if has_lasted(seen, ErrorClass::ShardsLost, FINDING, LOSS_CONFIRMED_MILLIS) && !stuck.is_absence_stale() {
        // An order to join may still be on its way to a planned store.
        let is_planned = |store: StoreId| stuck.planned.iter().flat_map(|shard| &shard.members).any(|(_, planned)| *planned == store);
        let is_used =
            |pod: &String| seen.reports.get(pod).is_none_or(|report| report.state != NodeState::Empty || is_planned(report.store));
        places(seen).iter().filter(|place| is_used(&place.pod)).for_each(|place| replace_volume(seen, &place.pod, decision));
    }
    true
}

/// Keeps the loss that earlier passes have confirmed while a report is missed, or the bucket is read again: only such a later read lets [`abandon`] act.
pub(in crate::decide) fn keep_confirmed(seen: &Observation, decision: &mut Decision) {
    if is_report_missed(seen) || (Stuck::find(seen).is_some_and(|stuck| stuck.is_unused()) && lost_shards::check_silence(seen).is_ok()) {
        decision.status.problems.extend(known(seen, ErrorClass::ShardsLost, FINDING).cloned());
    }
}

/// Whether the status says that the incarnation is given up, because the volumes that were left had no write.
pub(in crate::decide) fn is_given_up(seen: &Observation) -> bool {
    [FINDING, REPLACING].into_iter().any(|finding| known(seen, ErrorClass::ShardsLost, finding).is_some())
}

/// Keeps that in the status while the volumes are replaced. Without an archive, nothing else allows the cluster to begin again.
pub(in crate::decide) fn keep_given_up(seen: &Observation, status: &mut KVClusterStatus) {
    if seen.cluster.spec.archive.is_some() || status.phase != ClusterPhase::Creating || !is_given_up(seen) {
        return;
    }
    let is_same = seen.cluster.status.as_ref().is_some_and(|last| last.incarnation == status.incarnation);
    let is_replacing = !silent_pods(seen).is_empty() || seen.reports.values().all(|report| report.state == NodeState::Empty);
    let is_told = status.problems.iter().any(|problem| problem.class == ErrorClass::ShardsLost);
    if is_same && is_replacing && !is_told && are_replicas_blank(seen) {
        tell(seen, status, ErrorClass::ShardsLost, REPLACING, "");
    }
}

/// Whether a loss is being confirmed, and pods have only just fallen silent. If a lost store returns within so short a gap, their next reports
/// still show that they heard it.
fn is_report_missed(seen: &Observation) -> bool {
    if known(seen, ErrorClass::ShardsLost, FINDING).is_none() {
        return false;
    }
    let is_brief = |pod: &String| {
        let since = seen.last_member(pod).and_then(|member| member.silent_since.as_ref());
        since.is_none_or(|since| seen.now.duration_since(since.0).as_millis().abs() < i128::from(LOST_SILENCE_MILLIS))
    };
    let missed: Vec<String> = silent_pods(seen).into_iter().filter(|pod| !machines::is_gone(seen, pod)).collect();
    !missed.is_empty() && missed.iter().all(is_brief)
}

/// Hands an incarnation that must keep its volumes to the repairs of a running cluster.
pub(in crate::decide) fn hand_over(seen: &Observation, epoch: Epoch, decision: &mut Decision) {
    let Some(stuck) = Stuck::find(seen) else { return };
    if !stuck.is_restore || stuck.is_published() == Some(true) {
        // A running cluster creates no planned replicas.
        if stuck.planned.iter().all(|shard| is_created(seen, shard)) {
            (decision.status.phase, decision.status.restore) = (ClusterPhase::Running, None);
        }
    } else if stuck.is_published() == Some(false) && lost_shards::check_possible(seen).and(lost_shards::check_silence(seen)).is_ok() {
        let lost = stuck.planned.iter().flat_map(|shard| voters(seen, shard)).filter(|store| !is_here(seen, *store));
        decision.acts.extend(recovery::ban(seen, &stuck.life, epoch, &lost.collect()));
    }
}

impl<'a> Stuck<'a> {
    /// None while any volume is unknown: silent, quarantined, or of another incarnation.
    fn find(seen: &'a Observation) -> Option<Stuck<'a>> {
        let (life, is_restore) = match Life::last_known(seen) {
            Some(life) => (life, seen.starting_phase()? == ClusterPhase::Restoring),
            None if is_orphaned_join(seen) => (seen.reports.values().find_map(life_of)?, seen.cluster.spec.archive.is_some()),
            None => (orphaned_fetch(seen)?, true),
        };
        let is_known = |pod: &String| match seen.reports.get(pod) {
            Some(report) => report.state == NodeState::Empty || life::ours(seen, &life).any(|(ours, _)| ours == pod),
            // Only of a restore does the bucket tell that an unseen volume has no writes.
            None => is_restore && machines::is_gone(seen, pod),
        };
        if !places(seen).iter().all(|place| is_known(&place.pod)) {
            return None;
        }
        let planned = seen.state().map_or(Some(Vec::new()), |state| view::from_persisted(&state.plan, life.incarnation))?;
        let is_stuck = match seen.state() {
            Some(_) => planned.iter().any(|shard| !is_led(seen, shard) && !is_majority(seen, &voters(seen, shard))),
            None => life::ours(seen, &life).next().is_some() && !replicas(seen).any(|replica| may_commit(seen, replica)),
        };
        is_stuck.then_some(Stuck { seen, life, planned, is_restore })
    }

    /// None while the bucket is being read. A follower may hold a write before it hears of the publication, so its word is not enough.
    fn is_published(&self) -> Option<bool> {
        let mut archives = self.seen.reports.values().filter_map(|report| report.archive.as_ref());
        // Shards do not wait for an archive that replaces an abandoned one.
        if archives.any(|archive| archive.is_published || !archive.epoch.is_first()) {
            return Some(true);
        }
        if is_path_empty(self.seen) && !may_publish(self.seen) && self.may_have_later_write() {
            return Some(true);
        }
        Some(self.answer()?.document.is_some())
    }

    /// Whether a replica may hold a write beyond the cut that it was restored to. Without a known cut, every write counts. So does
    /// every unapplied entry: a leader acknowledges a write before its followers hear of the commit.
    fn may_have_later_write(&self) -> bool {
        let text = self.seen.state().and_then(|state| state.plan.document.as_ref());
        let document = text.and_then(|text| ClusterDocument::decode(text.as_bytes()).ok());
        let cut = |replica: &ShardReport| Some(document.as_ref()?.shard(replica.shard)?.origin?.cut.hlc);
        replicas(self.seen).any(|replica| replica.last_index > replica.applied || replica.hlc > cut(replica).unwrap_or(Hlc::ZERO))
    }

    /// Whether `cluster/0` was last seen absent before the loss was confirmed. Answers are cached for longer than that takes.
    fn is_absence_stale(&self) -> bool {
        let absence = self.answer().filter(|found| self.is_restore && found.document.is_none());
        let loss = known(self.seen, ErrorClass::ShardsLost, FINDING);
        absence
            .zip(loss)
            .is_some_and(|(found, loss)| found.read_at.duration_since(loss.since.0).as_millis() < i128::from(LOSS_CONFIRMED_MILLIS))
    }

    fn answer(&self) -> Option<&Finding> {
        match self.seen.answers.get(&origin::document_question(self.seen, self.life.incarnation)?)? {
            Inquiry::Found(found) => Some(found),
            Inquiry::Reading(_) => None,
        }
    }

    /// Whether no volume is known to have a client's write, and none can get one without further orders.
    fn is_unused(&self) -> bool {
        let seen = self.seen;
        if !self.is_restore {
            return are_replicas_blank(seen);
        }
        !may_publish(seen) && (self.is_published() != Some(true) || planted(Mistake::PublishedRestoreAbandoned))
    }

    /// State and status may be old ones that were brought back. Then unseen volumes belong to a later incarnation.
    fn may_be_superseded(&self, leaves: &[IncarnationId]) -> bool {
        let seen = self.seen;
        let parent = seen.state().and_then(|state| state.plan.parent.as_ref()?.parse::<IncarnationId>().ok());
        let has_moved_on = parent.is_some_and(|parent| leaves.iter().any(|leaf| *leaf != parent));
        has_moved_on && !silent_pods(seen).is_empty()
    }

    /// Fetched files may be the last copy of a source that was deleted since.
    fn check_bucket(&self) -> Result<(), String> {
        match origin::bucket(self.seen, &BTreeSet::new()) {
            _ if !self.is_restore => Ok(()),
            (BucketFact::Lineage { leaves, .. }, _) if self.may_be_superseded(&leaves) => {
                Err("the bucket has another incarnation, whose writes the silent pods may hold".to_owned())
            }
            _ if is_path_empty(self.seen) && !silent_pods(self.seen).is_empty() => Err(format!(
                "nothing shows that the volumes of {} are unused: bring their machines back, or delete those pods and their claims",
                silent_pods(self.seen).join(", ")
            )),
            _ if is_path_empty(self.seen) && !unsound_pods(self.seen).is_empty() => Err(format!(
                "damaged or stopped replicas on {} may hold writes: bring a lost volume back, or delete those pods and their claims",
                unsound_pods(self.seen).join(", ")
            )),
            (BucketFact::Lineage { .. }, _) if self.is_published().is_some() => Ok(()),
            (BucketFact::Unusable { message, .. }, _) | (_, Some((_, message))) => Err(message),
            (BucketFact::Nothing, _) if !is_orphaned_join(self.seen) => Err("its source is gone".to_owned()),
            (BucketFact::Nothing, _) if self.is_published().is_some() => Ok(()),
            _ => Err("the bucket is being read".to_owned()),
        }
    }
}

/// The restore of a deleted KVCluster, if no volume has a replica yet. It does not go on, since the new manifest may name another target.
fn orphaned_fetch(seen: &Observation) -> Option<Life> {
    let fetching = seen.reports.values().find(|report| may_have_fetched(report))?;
    life_of(fetching).filter(|_| are_all_bare(seen) && seen.cluster.spec.archive.is_some())
}

/// Whether the stores of a deleted KVCluster had at most joined it. Spare stores of a cluster that ran have no replicas either, but they show
/// that the volumes with its data are missing.
fn is_orphaned_join(seen: &Observation) -> bool {
    let has_only_joined = |report: &Report| {
        // The first document may bring the first version of the catalog.
        let has_run = report.tables.as_ref().is_some_and(|tables| tables.catalog.version > u64::from(report.archive.is_some()));
        // A node without a bucket does not report the archive that its store has.
        let may_be_published = report.archive.as_ref().map_or(!report.may_add_archive, |archive| archive.is_published);
        !has_run && !may_be_published && !may_have_fetched(report)
    };
    Life::last_known(seen).is_none() && are_all_bare(seen) && seen.reports.values().all(has_only_joined)
}

/// Whether every pod reports a volume without replicas.
fn are_all_bare(seen: &Observation) -> bool {
    let is_bare = |report: &Report| report.shards.is_empty() && report.integrity.damaged.is_empty();
    places(seen).iter().all(|place| seen.reports.get(&place.pod).is_some_and(is_bare))
}

/// The incarnation of a KVCluster that was deleted while its replicas were being created, if all its volumes are back unchanged.
/// It may have served, so it goes on, as it would if it had enough replicas to be adopted.
pub(in crate::decide) fn orphaned_creation(seen: &Observation) -> Option<Life> {
    let life = seen.reports.values().find_map(life_of).filter(|_| Life::last_known(seen).is_none())?;
    let created = || replicas(seen).filter(|held| !held.members.is_empty());
    let is_unchanged = |held: &ShardReport| held.shard_epoch == Epoch(1) && held.members.iter().all(|member| is_here(seen, member.store));
    // The first document may bring the first version of the catalog.
    let has_run = seen.reports.values().filter_map(|report| report.tables.as_ref()).any(|tables| tables.catalog.version > 1);
    let is_new = !has_run && created().next().is_some() && created().all(is_unchanged);
    let is_archived = seen.reports.values().any(|report| report.archive.is_some());
    let choice = bootstrap::decide(&view::bootstrap_view(seen, BucketFact::Reading));
    let is_incomplete = matches!(choice, Bootstrap::Refuse(BootstrapRefusal::Ambiguous { .. }));
    (is_new && is_incomplete && is_archived == seen.cluster.spec.archive.is_some() && are_all_intact(seen, &life)).then_some(life)
}

/// Whether all pods have sound volumes of an incarnation. A shard that was lost with its stores, or does not open, must not be created again.
pub(in crate::decide) fn are_all_intact(seen: &Observation, life: &Life) -> bool {
    let is_intact = |report: &Report| report.integrity.damaged.is_empty() && report.heard.iter().all(|heard| is_here(seen, heard.store));
    life::ours(seen, life).filter(|(_, report)| is_intact(report)).count() == places(seen).len()
}

fn life_of(report: &Report) -> Option<Life> {
    let NodeState::Member { cluster, incarnation } = report.state.clone() else { return None };
    Some(Life { cluster, incarnation })
}

/// Whether the source is another path, and the cluster's own holds nothing. It may have been emptied, so it says nothing about the volumes.
fn is_path_empty(seen: &Observation) -> bool {
    origin::chosen(seen, &BTreeSet::new()).is_some_and(|chosen| !chosen.source.is_own)
}

/// Whether no replica has any write, or can commit one.
fn are_replicas_blank(seen: &Observation) -> bool {
    unsound_pods(seen).is_empty()
        && replicas(seen).all(|held| held.hlc == Hlc::ZERO && held.last_index <= held.applied && !may_commit(seen, held))
}

/// The pods with a damaged or stopped replica. A tablet that does not open reports no write.
fn unsound_pods(seen: &Observation) -> Vec<String> {
    seen.reports.iter().filter(|(_, report)| total_loss::unsound(report).next().is_some()).map(|(pod, _)| pod.clone()).collect()
}

fn may_publish(seen: &Observation) -> bool {
    replicas(seen).any(|replica| tables::is_first(replica) && may_commit(seen, replica))
}

fn silent_pods(seen: &Observation) -> Vec<String> {
    places(seen).into_iter().map(|place| place.pod).filter(|pod| !seen.reports.contains_key(pod)).collect()
}

fn replicas(seen: &Observation) -> impl Iterator<Item = &ShardReport> {
    seen.reports.values().flat_map(|report| &report.shards)
}

pub(in crate::decide) fn is_here(seen: &Observation, store: StoreId) -> bool {
    seen.reports.values().any(|report| report.store == store)
}

fn is_majority(seen: &Observation, voters: &[StoreId]) -> bool {
    2 * voters.iter().filter(|store| is_here(seen, **store)).count() > voters.len()
}

fn voters_of(replica: &ShardReport) -> Vec<StoreId> {
    replica.members.iter().filter(|member| member.role == MemberRole::Voter).map(|member| member.store).collect()
}

/// A repair may have changed the planned members already.
fn voters(seen: &Observation, planned: &PlannedShard) -> Vec<StoreId> {
    let newest = lost_shards::copies(seen, planned.shard).max_by_key(|replica| replica.shard_epoch);
    newest.map_or_else(|| planned.members.iter().map(|(_, store)| *store).collect(), voters_of)
}

/// Members vote even before they have their replicas. Half of the voters of a joint change can be a majority of both its sides.
fn may_commit(seen: &Observation, replica: &ShardReport) -> bool {
    let voters = voters_of(replica);
    let here = voters.iter().filter(|store| is_here(seen, **store)).count();
    replica.role == ShardRole::Leader || replica.survivor.is_some() || 2 * here + usize::from(replica.is_joint) > voters.len()
}

fn is_led(seen: &Observation, planned: &PlannedShard) -> bool {
    lost_shards::copies(seen, planned.shard).any(|replica| replica.role == ShardRole::Leader)
}

/// Whether a shard has a copy, or no planned member is left that could make one.
fn is_created(seen: &Observation, planned: &PlannedShard) -> bool {
    lost_shards::copies(seen, planned.shard).next().is_some() || planned.members.iter().all(|(_, store)| !is_here(seen, *store))
}
