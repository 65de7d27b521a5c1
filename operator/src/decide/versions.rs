//! Builds of different versions in one cluster: when the feature level rises, and what happens to a node that is too old.

use super::{objects, status};
use crate::{
    decision::Decision,
    life::{self, Life},
    observation::{Observation, PodFact},
    places::places,
    tables,
};
use std::borrow::Cow;
use strata_base::{FeatureLevel, UnsupportedLevel};
use strata_crds::{ErrorClass, FeatureLevelStatus, KVClusterStatus};

/// What a node says of a configuration key that only later versions have.
const UNKNOWN_KEY: &str = "unknown field";

/// The observation, in which a node that does not support the cluster's level counts as crashed.
///
/// Such a node refuses to start, unless its volume is empty or missed the raise. Then, too, it must get no replicas and stop a rollout.
pub(super) fn without_old_nodes(seen: &Observation) -> Cow<'_, Observation> {
    let (found, mut left) = (tables::catalog(seen).feature_level, Cow::Borrowed(seen));
    for (pod, report) in seen.reports.iter().filter(|(_, report)| report.newest_level < found) {
        left.to_mut().reports.remove(pod);
        let fact = left.to_mut().pods.entry(pod.clone()).or_default();
        fact.is_crashed = true;
        fact.last_error = Some(format!("cannot join the cluster: {}", UnsupportedLevel { found, newest: report.newest_level }));
    }
    left
}

/// The highest level that the operator and every node support; none while a node does not report.
fn supported(seen: &Observation) -> Option<FeatureLevel> {
    places(seen).iter().try_fold(FeatureLevel::NEWEST, |level, place| Some(level.min(seen.reports.get(&place.pod)?.newest_level)))
}

/// The level of a cluster that begins empty now: the highest that the operator and the nodes support. None if the spec declares one.
pub(super) fn first_level(seen: &Observation) -> Option<FeatureLevel> {
    let highest = seen.reports.values().map(|report| report.newest_level).fold(FeatureLevel::NEWEST, FeatureLevel::min);
    seen.cluster.spec.feature_level.is_none().then_some(highest)
}

/// The level that a forced recovery may count on. A new cluster needs its first shard to agree on a catalog, so until then it is the level that
/// the cluster is about to get.
pub(super) fn recovery_level(seen: &Observation) -> FeatureLevel {
    let catalog = tables::catalog(seen);
    let declared = seen.cluster.spec.feature_level.map(|level| FeatureLevel(level.unsigned_abs()));
    let first = declared.or_else(|| seen.state()?.plan.feature_level).filter(|_| catalog.version == 0);
    let supported = first.map(|first| seen.reports.values().map(|report| report.newest_level).fold(first, FeatureLevel::min));
    supported.unwrap_or_default().max(catalog.feature_level)
}

/// The level of the next catalog. The status says why, if that is not the declared one.
pub(super) fn next_level(seen: &Observation, life: &Life, decision: &mut Decision) -> FeatureLevel {
    let (current, supported) = (tables::catalog(seen).feature_level, supported(seen));
    let number = |level: FeatureLevel| i32::try_from(level.0).unwrap_or(i32::MAX);
    decision.status.feature_level = Some(FeatureLevelStatus { current: number(current), supported: supported.map(number) });
    // Nobody asked for the first level, so it is no problem if a rollback has put it out of reach.
    let first = seen.state().and_then(|state| state.plan.feature_level).unwrap_or(current).min(supported.unwrap_or(FeatureLevel::NEWEST));
    let agreed = life::ours(seen, life).map(|(_, report)| report.stored_level).fold(current, FeatureLevel::max);
    if agreed > current {
        let until = if seen.cluster.spec.archive.is_some() { ": it takes effect when the bucket records it" } else { "" };
        decision.status.waiting.push(format!("feature level {agreed} is agreed and cannot be cancelled{until}"));
    }
    let wanted = seen.cluster.spec.feature_level.map_or(agreed.max(first), |level| FeatureLevel(level.unsigned_abs()));
    if wanted == current && agreed == current {
        return current;
    }
    // Pods are not outdated until their StatefulSet is changed, and the change may be a rollback.
    let is_rolling = seen.pods.values().any(|pod| pod.is_outdated) || !objects::are_sets_current(seen, &objects::wanted(seen).0);
    let why = match supported.filter(|_| !is_rolling) {
        _ if wanted < agreed => format!("the cluster is at level {agreed}, which cannot be lowered: set it to {agreed}"),
        _ if wanted > FeatureLevel::NEWEST => {
            format!("the operator supports up to {}: upgrade it, or lower the field", FeatureLevel::NEWEST)
        }
        Some(supported) if wanted > supported => format!("the nodes support up to {supported}: raise spec.version, or lower the field"),
        Some(_) => return wanted,
        None => {
            decision.status.waiting.push(format!("feature level {wanted} waits until all pods are up to date and report"));
            return current;
        }
    };
    status::problem(seen, &mut decision.status, ErrorClass::WrongVersion, format!("spec.featureLevel is {wanted}, but {why}"), false);
    current
}

/// The error of a pod whose build is too old for its data or its configuration.
pub(super) fn refusal(pod: &PodFact) -> Option<&String> {
    pod.last_error.as_ref().filter(|error| error.contains(UnsupportedLevel::REMEDY) || error.contains(UNKNOWN_KEY))
}

/// Names the first pod that is too new for the operator, and the first that is too old for the cluster.
pub(super) fn tell(seen: &Observation, status: &mut KVClusterStatus) {
    if let Some((pod, error)) = seen.unreached.iter().find(|(pod, _)| seen.is_newer(pod)) {
        let message = format!("{pod} {error}, and its report cannot be read: upgrade the operator");
        status::problem(seen, status, ErrorClass::WrongVersion, message, false);
    }
    if let Some((pod, error)) = seen.pods.iter().find_map(|(pod, fact)| Some((pod, refusal(fact)?))) {
        let message = format!("{pod} runs a version that is too old for this cluster: raise spec.version or correct spec.image ({error})");
        status::problem(seen, status, ErrorClass::WrongVersion, message, false);
    }
}
