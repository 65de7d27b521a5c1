//! Which replicas are being copied, from where to where and why, and how far they are; and which leaders move by load.

use crate::{
    life::{self, Life},
    limits::WORK_SHOWN_MAX,
    observation::Observation,
};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::SignedDuration};
use std::{collections::BTreeMap, fmt::Display};
use strata_base::{PeerId, ShardId, StoreId};
use strata_crds::WorkStatus;
use strata_node_api::{Copied, ShardRole};
use strata_planner::{Action, Cause, Plan, Reason, Waiting};

/// Which replicas a plan copies: those that it waits for, and those that it begins or has just finished.
pub(super) fn under_way(seen: &Observation, life: &Life, plan: &Plan) -> Vec<WorkStatus> {
    let pods = Pods::of(seen);
    let waits = plan.waiting.iter().filter_map(|waiting| match waiting {
        Waiting::CatchingUp { shard, peer, store, cause } => Some((*shard, *peer, *store, *cause)),
        _ => None,
    });
    let steps = plan.steps.iter().filter_map(|step| match (&step.action, &step.reason) {
        (Action::AddLearner { shard, peer, store, .. }, Reason::Needed(cause)) => Some((*shard, *peer, *store, Some(*cause))),
        (Action::AddLearner { shard, peer, store, .. }, _) => Some((*shard, *peer, *store, None)),
        (Action::Swap { shard, peer, store, .. }, Reason::CaughtUp { cause, .. }) => Some((*shard, *peer, *store, *cause)),
        _ => None,
    });
    let one = |(shard, peer, store, cause): (ShardId, PeerId, StoreId, Option<Cause>)| {
        let now = WorkStatus {
            shard: shard.to_string(),
            from: cause.map(|cause| pods.name(cause.store())),
            to: pods.name(store),
            why: cause.map_or_else(|| "the shard has fewer replicas than declared".to_owned(), |cause| pods.named(&cause)),
            percent: None,
            expected_end: None,
        };
        match copied(seen, life, shard, peer) {
            Some(copied) => with_progress(seen, now, copied),
            None => now,
        }
    };
    waits.chain(steps).map(one).take(WORK_SHOWN_MAX).collect()
}

/// What a plan waits for, in words; beyond a bound it is only said how much more there is.
pub(super) fn waiting(seen: &Observation, plan: &Plan) -> Vec<String> {
    let pods = Pods::of(seen);
    let mut told: Vec<String> = plan.waiting.iter().take(WORK_SHOWN_MAX).map(|waiting| pods.named(waiting)).collect();
    let more = plan.waiting.len() - told.len();
    told.extend((more > 0).then(|| format!("and {more} more like these")));
    told
}

/// Each move of a leader by load, with its figures and the names of pods.
pub(super) fn load_moves(seen: &Observation, plan: &Plan) -> BTreeMap<ShardId, String> {
    let moves = plan.steps.iter().filter(|step| matches!(step.reason, Reason::Busy(_)));
    moves.filter_map(|step| Some((step.action.shard()?, Pods::of(seen).named(step)))).collect()
}

/// The pods by their stores, which is how plans call them.
struct Pods(BTreeMap<StoreId, String>);

impl Pods {
    fn of(seen: &Observation) -> Pods {
        Pods(seen.stores().into_iter().map(|(pod, store)| (store, pod)).collect())
    }

    /// The name of a store's pod. One that has none was lost, and keeps its own.
    fn name(&self, store: StoreId) -> String {
        self.0.get(&store).cloned().unwrap_or_else(|| store.to_string())
    }

    /// A sentence of the planner, with the names of pods.
    fn named(&self, sentence: &dyn Display) -> String {
        self.0.iter().fold(sentence.to_string(), |text, (store, pod)| text.replace(&store.to_string(), pod))
    }
}

/// How far the leader is with sending a replica its files; none before it begins, and once all are there.
fn copied(seen: &Observation, life: &Life, shard: ShardId, peer: PeerId) -> Option<Copied> {
    let held = life::ours(seen, life).flat_map(|(_, report)| &report.shards);
    let leader = held.filter(|held| held.shard == shard && held.role == ShardRole::Leader).max_by_key(|held| held.term)?;
    leader.progress.iter().find(|progress| progress.peer == peer)?.copied
}

/// Told anew when the percentage moves: a status that changed at every pass would call for the next one at once.
fn with_progress(seen: &Observation, now: WorkStatus, copied: Copied) -> WorkStatus {
    let percent = (u128::from(copied.done_bytes) * 100).checked_div(u128::from(copied.total_bytes)).map_or(0, |percent| percent.min(100));
    let percent = Some(percent as i32);
    let is_same = |old: &&WorkStatus| (&old.shard, &old.to, old.percent) == (&now.shard, &now.to, percent);
    let before = seen.cluster.status.iter().flat_map(|status| &status.work).find(is_same);
    let expected_end = before.map_or_else(|| expected_end(seen, copied), |before| before.expected_end.clone());
    WorkStatus { percent, expected_end, ..now }
}

fn expected_end(seen: &Observation, copied: Copied) -> Option<Time> {
    let left = u128::from(copied.total_bytes.saturating_sub(copied.done_bytes)) * u128::from(copied.millis);
    let millis = i64::try_from(left.checked_div(u128::from(copied.done_bytes))?).ok()?;
    seen.now.checked_add(SignedDuration::from_millis(millis)).ok().map(Time)
}
