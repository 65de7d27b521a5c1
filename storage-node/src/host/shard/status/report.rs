//! What a shard loop says in a report.

use crate::host::{
    archive_state::ArchiveState,
    env::Env,
    machine::report::LoopPart,
    node_state::NodeState,
    shard::{
        ShardLoop,
        consistency_check::Compared,
        lifecycle::{recovery, split},
        replica::{Lead, Replica},
    },
};
use strata_base::Epoch;
use strata_node_api::{DamagedReplica, Problem, ProblemClass, Progress, ShardReport, ShardRole, SourceNeed};
use strata_raft_group::Role;

impl<T> ShardLoop<T> {
    pub(crate) fn report(&self, env: &Env<T>, node: &NodeState, archive: &ArchiveState) -> LoopPart {
        let copies = self.outrun_copies().map(|message| Problem { class: ProblemClass::CopyTooSlow, message });
        let stopped = self.replicas.values().filter_map(|replica| {
            let message = format!("the replica of shard {} stopped: {}", replica.shard, replica.stopped.as_ref()?);
            Some(Problem { class: ProblemClass::ReplicaStopped, message })
        });
        let shards = self.replicas.values().map(|replica| ShardReport {
            needs_source: source_need(replica, archive.has_parent() || node.is_seeded(replica.shard)),
            shard_loop: u16::try_from(self.shared.number).ok(),
            ..report(replica, env, node)
        });
        let damaged = self.replicas.values().filter_map(|replica| {
            let own = replica.stopped.as_ref().or(replica.damage.reason()).map(String::as_str);
            Some(DamagedReplica { shard: replica.shard, reason: own.or(node.log_damage.as_deref())?.to_owned() })
        });
        let is_log_full = self.is_archive_full(&env.settings, archive);
        LoopPart { shards: shards.collect(), damaged: damaged.collect(), is_log_full, problems: copies.chain(stopped).collect() }
    }
}

/// A restored replica needs its source unless the archiver knows better.
fn source_need<T>(replica: &Replica<T>, is_restored: bool) -> Option<SourceNeed> {
    match replica.attachment() {
        Some(lacks) => Some(SourceNeed::Files { absent_bytes: lacks.absent_bytes(), total_bytes: lacks.total_bytes(), problem: None }),
        None => (is_restored && replica.is_serving()).then_some(SourceNeed::ColdValues),
    }
}

fn report<T>(replica: &Replica<T>, env: &Env<T>, node: &NodeState) -> ShardReport {
    let descriptor = replica.descriptor.as_ref();
    let own = replica.group.peer();
    let raft_role = match replica.group.role() {
        // Whoever stopped leads nobody, whatever its group still says.
        Role::Leader | Role::Candidate if replica.stopped.is_some() => Role::Follower(None),
        role => role,
    };
    let role = match (replica.lead, raft_role) {
        (Lead::Serving(_), Role::Leader) => ShardRole::Leader,
        (_, Role::Leader) => ShardRole::LeaderElect,
        (_, Role::Candidate) => ShardRole::Candidate,
        (_, Role::Follower(_)) if replica.group.configuration().is_voter(own) => ShardRole::Follower,
        (_, Role::Follower(_)) => ShardRole::Learner,
    };
    let leader = match raft_role {
        Role::Leader => Some(own),
        Role::Follower(leader) => leader,
        Role::Candidate => None,
    };
    let millis = |ticks: u64| ticks * env.settings.tick_millis;
    let progress = replica.group.progress().into_iter().map(|member| Progress {
        peer: member.peer,
        matched: member.matched,
        in_snapshot: member.in_snapshot,
        is_active: member.is_active,
        behind_millis: replica.raft.lags().behind(env.tick, member.peer).map(millis),
        copied: replica.raft.copies().copied(member.peer, env.now.monotonic_ms).filter(|_| member.in_snapshot),
    });
    let counts = replica.applied.counts.total();
    ShardReport {
        shard: replica.shard,
        table: replica.table(node),
        slots: replica.slots(),
        shard_epoch: descriptor.map_or(Epoch(0), |descriptor| descriptor.epoch),
        peer: own,
        role,
        term: replica.group.term(),
        leader,
        leaderless_millis: replica.raft.leaderless_since().map(|since| millis(env.tick - since)),
        members: descriptor.map(|descriptor| descriptor.members()).unwrap_or_default(),
        is_joint: replica.group.configuration().is_joint(),
        last_index: replica.group.last_index(),
        committed: replica.group.committed(),
        applied: replica.applied.index,
        flushed: replica.raft.flushed(),
        first_index: replica.group.truncated().0 + 1,
        hlc: replica.applied.hlc,
        keys: counts.keys,
        expires: counts.expires,
        file_bytes: replica.tablet.as_ref().map_or(0, |tablet| tablet.file_bytes()),
        progress: progress.collect(),
        archive: None,
        checkpoint: None,
        checkpointing: None,
        comparison: replica.compared.as_ref().map(Compared::report),
        stopped: replica.stopped.clone(),
        frozen: None,
        needs_source: None,
        recoveries: descriptor.map(|descriptor| descriptor.recoveries.clone()).unwrap_or_default(),
        survivor: recovery::survivor(replica, node),
        half_bytes: replica.group.is_leader().then(|| split::half_bytes(replica)).flatten(),
        split_work: split::work_left(replica, node),
        stream: replica.writes.stream.report(env),
        shard_loop: None,
        load: replica.load.as_ref().filter(|_| role == ShardRole::Leader).map(|load| load.report(env.now.monotonic_ms)),
    }
}
