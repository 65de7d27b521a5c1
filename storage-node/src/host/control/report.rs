//! What a host says of itself.

use crate::{
    host::{
        Host,
        shard::{
            consistency_check::Compared,
            replica::{Lead, Replica},
        },
    },
    limits,
};
use strata_base::{Epoch, FeatureLevel, SlotRange};
use strata_node_api::{Heard, NodeState, Problem, ProblemClass, Progress, Report, ShardReport, ShardRole, Trust};
use strata_raft_group::Role;

impl<T> Host<T> {
    /// Everything as of now.
    pub fn report(&self) -> Report {
        let identity = &self.stores.identity;
        let state = match &identity.membership {
            None => NodeState::Empty,
            Some(membership) => NodeState::Member { cluster: membership.cluster.clone(), incarnation: membership.incarnation },
        };
        let (archive, mut archives) = self.report_archive(self.clock.peek_ms(self.now));
        let mut shards: Vec<ShardReport> = self.replicas.values().map(|replica| self.report_replica(replica)).collect();
        shards.iter_mut().for_each(|shard| shard.archive = archives.remove(&shard.shard));
        shards.sort_by_key(|shard| (shard.table, shard.slots, shard.shard));
        let ago = |tick: u64| (self.tick - tick) * self.settings.tick_millis;
        Report {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            newest_level: FeatureLevel::NEWEST,
            takes_outlines: true,
            may_add_archive: self.stores.identity.archive.is_null(),
            store: identity.store,
            life: self.life,
            state,
            epoch: identity.epoch,
            zone: self.settings.zone.clone(),
            uptime_millis: self.now.monotonic_ms - self.started.monotonic_ms,
            evicted_millis: match self.leaving {
                // Nobody shall give it leaders any more.
                Some(_) => limits::EVICTION_MILLIS_MAX,
                None => self.evicted_until_ms.saturating_sub(self.now.monotonic_ms),
            },
            clock_offset_millis: self.clock.skew_ms(self.now),
            time_millis: self.clock.told_ms(self.now),
            disk: self.disk,
            shards,
            heard: self.heard.iter().map(|(store, tick)| Heard { store: *store, millis_ago: ago(*tick) }).collect(),
            problems: self.problems(),
            archive,
            restore: self.report_restore().filter(|_| !self.is_loading()),
            // The shell knows it.
            trust: Trust::default(),
            tables: self.report_tables(),
        }
    }

    fn clock_problem(&self) -> Option<String> {
        let (skew, bound) = (self.clock.skew_ms(self.now), limits::CLOCK_SKEW_MILLIS_MAX);
        if !self.clock.is_wall_right(self.now) {
            return Some(format!(
                "the clock is {skew} ms off the clocks of a majority of nodes, more than the allowed {bound} ms: fix time synchronization"
            ));
        }
        (!self.clock.is_in_time(self.now)).then(|| {
            format!(
                "the time of its shards is more than {bound} ms off that of the other nodes, so it hands over its leaders and then sets it: \
                 if this repeats, check the machine's clock source"
            )
        })
    }

    fn problems(&self) -> Vec<Problem> {
        let mut problems = Vec::new();
        let mut add = |class, message| problems.push(Problem { class, message });
        if self.is_disk_full() {
            let (free, reserve) = (self.disk.free_bytes, self.disk.reserve_bytes);
            add(
                ProblemClass::DiskFull,
                format!("free disk space is {free} bytes, below the reserve of {reserve}: grow the volume or delete data"),
            );
        }
        if let Some(message) = self.clock_problem() {
            add(ProblemClass::ClockSkew, message);
        }
        if let Some(problem) = self.report_archive(self.clock.peek_ms(self.now)).0.and_then(|archive| archive.problem) {
            add(ProblemClass::ArchiveFailing, format!("cannot archive: {}: {}", problem.class, problem.message));
        }
        if let Some(reason) = self.freezing_problem() {
            add(ProblemClass::ArchiveFailing, format!("cannot move cold values to the bucket: {reason}"));
        }
        if let Some(reason) = self.retention_problem() {
            add(ProblemClass::ArchiveFailing, format!("cannot delete old objects from the bucket: {reason}"));
        }
        self.outrun_copies().for_each(|sentence| add(ProblemClass::CopyTooSlow, sentence));
        for replica in self.replicas.values() {
            if let Some(reason) = &replica.stopped {
                add(ProblemClass::ReplicaStopped, format!("the replica of shard {} stopped: {reason}", replica.shard));
            }
        }
        problems
    }

    fn report_replica(&self, replica: &Replica<T>) -> ShardReport {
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
        let millis = |ticks: u64| ticks * self.settings.tick_millis;
        let progress = replica.group.progress().into_iter().map(|member| Progress {
            peer: member.peer,
            matched: member.matched,
            in_snapshot: member.in_snapshot,
            is_active: member.is_active,
            behind_millis: replica.lags.behind(self.tick, member.peer).map(millis),
            copied: replica.copies.copied(member.peer, self.now.monotonic_ms).filter(|_| member.in_snapshot),
        });
        let counts = replica.applied.counts.total();
        ShardReport {
            shard: replica.shard,
            table: descriptor.map_or(self.table_of(replica.shard), |descriptor| descriptor.table),
            slots: replica.slots(),
            shard_epoch: descriptor.map_or(Epoch(0), |descriptor| descriptor.epoch),
            peer: own,
            role,
            term: replica.group.term(),
            leader,
            leaderless_millis: replica.leaderless_since.map(|since| millis(self.tick - since)),
            members: descriptor.map(|descriptor| descriptor.members()).unwrap_or_default(),
            is_joint: replica.group.configuration().is_joint(),
            last_index: replica.group.last_index(),
            committed: replica.group.committed(),
            applied: replica.applied.index,
            flushed: replica.flushed,
            first_index: replica.group.truncated().0 + 1,
            hlc: replica.applied.hlc,
            keys: counts.keys,
            expires: counts.expires,
            file_bytes: replica.tablet.as_ref().map_or(0, |tablet| tablet.file_bytes()),
            progress: progress.collect(),
            archive: None,
            checkpoint: self.report_checkpoint(replica.shard),
            checkpointing: self.report_checkpointing(replica.shard),
            comparison: replica.compared.as_ref().map(Compared::report),
            stopped: replica.stopped.clone(),
            frozen: self.report_frozen(replica),
            needs_source: self.report_source_need(replica),
        }
    }
}

impl<T> Replica<T> {
    /// Its slots; all of them while nobody has told it.
    pub(in crate::host) fn slots(&self) -> SlotRange {
        self.descriptor.as_ref().map_or(SlotRange::ALL, |descriptor| descriptor.slots)
    }
}
