//! `status.mirror` and the condition `Mirroring`, from what the leaders of shards report.

use super::{roles, status};
use crate::{
    life::{self, Life},
    limits::{MIRROR_LAG_STEP_SECONDS, MIRROR_POSITION_SECONDS_MAX},
    names::Names,
    observation::Observation,
    tables,
};
use std::collections::BTreeMap;
use strata_base::{SlotRange, StreamRole, TableId};
use strata_crds::{
    ClusterPhase, CurrentRole, DEFAULT_TABLE, ErrorClass, KVClusterStatus, MirrorStatus, SeedProgress, StreamSpec, StreamStatus,
    time_of_millis,
};
use strata_node_api::{MirrorReport, ShardRole, StreamReport, TablePosition, TableState};

/// The condition of clusters that have a mirror.
pub const MIRRORING: &str = "Mirroring";

pub(super) fn tell(seen: &Observation, status: &mut KVClusterStatus) {
    status.conditions.retain(|condition| condition.type_ != MIRRORING);
    // The restore that follows a loss of all volumes takes omitted roles from the last status.
    if matches!(status.phase, ClusterPhase::Pending | ClusterPhase::Refused) {
        return;
    }
    let streams = seen.cluster.spec.streams().filter(|_| status.phase == ClusterPhase::Running);
    let tables: Vec<StreamStatus> = streams.filter_map(|spec| of_table(seen, &spec, status.stream(spec.table))).collect();
    for stream in tables.iter().filter(|stream| matches!(stream.role, CurrentRole::Promoting | CurrentRole::Demoting)) {
        status.waiting.push(format!("the role of table {} is changing", stream.table));
    }
    let lag_seconds = tables.iter().filter_map(|stream| stream.lag_seconds).max();
    status.mirror = (!tables.is_empty()).then_some(MirrorStatus { lag_seconds, tables });
    set_condition(seen, status);
}

/// Puts the progress of a seed in the place of the mirror's own words. Who must confirm one also needs to know the cause.
pub(super) fn show_seed(seen: &Observation, status: &mut KVClusterStatus, table: &str, seed: SeedProgress) {
    let Some(stream) = status.mirror.iter_mut().flat_map(|mirror| &mut mirror.tables).find(|stream| stream.table == table) else { return };
    if seed.confirmation.is_none() {
        (stream.reason, stream.message) = (StreamStatus::SEEDING.to_owned(), seed.message.clone());
    } else {
        let cause = stream.message.rsplit_once(": ").map_or(&stream.message[..], |(cause, _remedy)| cause);
        stream.message = format!("{cause}; {}", seed.message);
    }
    stream.seed = Some(seed);
    set_condition(seen, status);
}

fn set_condition(seen: &Observation, status: &mut KVClusterStatus) {
    let tables = status.mirror.iter().flat_map(|mirror| &mirror.tables);
    let is_well = |stream: &StreamStatus| [StreamStatus::FOLLOWING, StreamStatus::PRIMARY].contains(&&stream.reason[..]);
    // Two primaries have an alert of their own, which the trouble of another table must not hide.
    let rank = |stream: &&StreamStatus| (stream.reason != "TwoPrimaries", is_well(stream), stream.role == CurrentRole::Primary);
    if let Some(worst) = tables.filter(|stream| !stream.reason.is_empty()).min_by_key(rank) {
        let value = if is_well(worst) { status::TRUE } else { status::FALSE };
        let message = format!("table {}: {}", worst.table, worst.message);
        let condition = status::condition(seen, MIRRORING, value, &worst.reason, &message);
        match status.conditions.iter_mut().find(|condition| condition.type_ == MIRRORING) {
            Some(earlier) => *earlier = condition,
            None => status.conditions.push(condition),
        }
    }
}

/// What the newest leader of each shard of a table says, in the order of slots.
pub(super) fn reports<'a>(seen: &'a Observation, name: &str) -> Vec<(SlotRange, &'a StreamReport)> {
    let named = tables::catalog(seen).named(name, TableState::Serving).map(|table| table.id);
    let table = if name == DEFAULT_TABLE { Some(TableId::DEFAULT) } else { named };
    let Some(life) = seen.state().map(Life::of) else { return Vec::new() };
    let replicas = life::ours(seen, &life).flat_map(|(_, report)| &report.shards);
    let mut leaders: Vec<_> = replicas.filter(|held| Some(held.table) == table && held.role == ShardRole::Leader).collect();
    leaders.sort_by_key(|leader| leader.term);
    let newest: BTreeMap<_, _> = leaders.into_iter().map(|leader| (leader.slots.first(), leader)).collect();
    newest.into_values().filter_map(|leader| Some((leader.slots.served(), leader.stream.as_ref()?))).collect()
}

/// None for a table that has no stream, and is to have none.
fn of_table(seen: &Observation, spec: &StreamSpec<'_>, old: Option<&StreamStatus>) -> Option<StreamStatus> {
    let shards = reports(seen, spec.table);
    let catalog = tables::catalog(seen);
    let has_stream = if catalog.version == 0 { old.is_some() } else { catalog.streams.contains_key(roles::key(spec.table)) };
    if shards.is_empty() && !has_stream && spec.changes != Some(true) {
        return None;
    }
    let standbys: Vec<&StreamReport> = shards.iter().map(|(_, shard)| *shard).filter(|shard| shard.is_standby).collect();
    let is_complete = SlotRange::cover_all(shards.iter().map(|(slots, _)| *slots));
    // By the catalog in effect: the old primary is demoted only once the shards here know that they are to take over.
    let role = match catalog.streams.get(roles::key(spec.table)) {
        _ if !is_complete => CurrentRole::Unknown,
        Some(StreamRole::Standby) if standbys.len() == shards.len() => CurrentRole::Standby,
        Some(StreamRole::Standby) => CurrentRole::Demoting,
        _ if standbys.is_empty() => CurrentRole::Primary,
        _ => CurrentRole::Promoting,
    };
    // A shard that does not report is as far as the table was before.
    let before = old.filter(|_| !is_complete).and_then(|old| old.position.clone());
    let slowest = standbys.iter().min_by_key(|shard| shard.position_ms);
    // An idle shard is further than the position that it has stored.
    let reported = standbys.first().and_then(|first| first.table.filter(|_| standbys.iter().all(|shard| shard.follows == first.follows)));
    let TablePosition { position_ms, lag_millis } = reported.unwrap_or(TablePosition { position_ms: 0, lag_millis: u64::MAX });
    let lags = standbys.iter().map(|shard| (shard.lag_millis.min(lag_millis) / 1_000).cast_signed());
    let mut stream = StreamStatus {
        table: spec.table.to_owned(),
        role,
        id: shards.first().map(|(_, shard)| shard.id.clone()),
        follows: slowest.and_then(|shard| shard.follows.clone()),
        lag_seconds: lags.chain(before.iter().map(|time| seen.now.duration_since(time.0).as_secs().max(0))).max(),
        // Kubernetes stores whole seconds.
        position: slowest.map(|shard| time_of_millis(shard.position_ms.max(position_ms) / 1_000 * 1_000)).into_iter().chain(before).min(),
        // It counts failures, so it outlasts a pass that does not come to the tables.
        seed: old.and_then(|old| old.seed.clone()),
        ..StreamStatus::default()
    };
    (stream.reason, stream.message) = reason(seen, spec, &stream, shards.first().and_then(|(_, shard)| shard.mirror.as_ref()));
    Some(stream)
}

fn reason(seen: &Observation, spec: &StreamSpec<'_>, stream: &StreamStatus, report: Option<&MirrorReport>) -> (String, String) {
    let is_forced = tables::catalog(seen).streams.get(roles::key(spec.table)) == Some(&StreamRole::Primary);
    if spec.role.is_none() && stream.position.is_some() && !is_forced {
        let message =
            "the manifest names no role, so it stays a standby: set role Standby and mirror to follow, or role Primary to promote it";
        return (StreamStatus::ROLE_MISSING.to_owned(), message.to_owned());
    }
    if spec.mirror.is_none() {
        return stream.position.as_ref().map(|_| (StreamStatus::FORCED_PROMOTION.to_owned(), stream.loss())).unwrap_or_default();
    }
    // A client wrote it, and it becomes the label of a metric.
    let is_word = |text: &str| (1..=64).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_alphabetic());
    match (seen.access.mirror_problems.get(spec.table), report.filter(|report| is_word(&report.reason))) {
        (Some(problem), _) => (ErrorClass::SecretMissing.name(), problem.clone()),
        (None, Some(report)) if report.reason == StreamStatus::FOLLOWING && stream.role == CurrentRole::Promoting => (
            StreamStatus::PROMOTION_PENDING.to_owned(),
            "it takes writes once the other cluster has role Standby and all its changes have arrived; kubectl strata promote does that"
                .to_owned(),
        ),
        (None, Some(report)) if report.reason == "SourceAccessDenied" => {
            (report.reason.clone(), format!("{}; see mirror.user, and the Secret of mirror.secretRef", report.message))
        }
        (None, Some(report)) => (report.reason.clone(), report.message.clone()),
        (None, None) => {
            let name = Names::of(&seen.cluster).mirror(spec.table);
            ("MirrorSilent".to_owned(), format!("the mirror does not report: check the pod and the log of the Deployment {name}"))
        }
    }
}

/// Whether two statuses differ by more than the steady advance of positions.
pub(super) fn has_moved(written: &MirrorStatus, now: &MirrorStatus) -> bool {
    let differs = |(old, new): (&StreamStatus, &StreamStatus)| {
        let second = |of: &StreamStatus| of.position.as_ref().map_or(0, |time| time.0.as_second());
        StreamStatus { position: old.position.clone(), lag_seconds: old.lag_seconds, ..new.clone() } != *old
            || second(old).abs_diff(second(new)) >= MIRROR_POSITION_SECONDS_MAX
            || old.lag_seconds.unwrap_or(0).abs_diff(new.lag_seconds.unwrap_or(0)) >= MIRROR_LAG_STEP_SECONDS
    };
    written.tables.len() != now.tables.len() || written.tables.iter().zip(&now.tables).any(differs)
}

/// What is lost by each forced promotion that has begun between two statuses.
pub fn forced_promotions(before: &KVClusterStatus, now: &KVClusterStatus) -> Vec<String> {
    let is_forced = |stream: &StreamStatus| stream.reason == StreamStatus::FORCED_PROMOTION;
    let streams = now.mirror.iter().flat_map(|mirror| &mirror.tables);
    streams.filter(|now| is_forced(now) && !before.stream(&now.table).is_some_and(is_forced)).map(StreamStatus::loss).collect()
}
