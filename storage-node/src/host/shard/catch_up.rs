//! Whether the replicas have caught up with their leaders since the node started. Control makes its readiness of that.

use super::replica::Replica;
use crate::{host::Led, limits};
use strata_raft_group::Role;

/// How far one replica is with that.
#[derive(Default)]
pub(super) struct CatchUp {
    /// Up to where its shard was committed when its leader was first heard after the start.
    awaited_index: Option<u64>,
    /// Whether it has applied that much, or leads.
    has_caught_up: bool,
}

/// The leader says how far the shard is: who has applied that much has caught up.
pub(super) fn hear_led<T>(replica: &mut Replica<T>, led: Led) {
    if matches!(replica.group.role(), Role::Follower(Some(_))) && replica.group.term() == led.term {
        replica.catch_up.awaited_index.get_or_insert(led.committed);
    }
}

pub(super) fn note_caught_up<T>(replica: &mut Replica<T>) {
    let reaches_it = replica.catch_up.awaited_index.is_some_and(|awaited| awaited <= replica.applied.index);
    replica.catch_up.has_caught_up |= replica.is_serving() || reaches_it;
}

/// Whether the node is not ready before this replica has caught up. One that stopped never will, a learner counts for nothing, and a shard that has had
/// no leader for long may have lost its quorum.
pub(super) fn is_awaited<T>(replica: &Replica<T>, uptime_ms: u64) -> bool {
    let is_voter = replica.group.configuration().is_voter(replica.group.peer());
    let is_leaderless = matches!(replica.group.role(), Role::Follower(None) | Role::Candidate);
    let is_given_up = is_leaderless && uptime_ms >= limits::LEADERLESS_MILLIS;
    replica.stopped.is_none() && is_voter && !replica.catch_up.has_caught_up && !is_given_up
}
