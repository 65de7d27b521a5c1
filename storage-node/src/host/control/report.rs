//! What a host says of itself.

use super::{Control, context::ControlView};
use crate::{host::archive::Archiver, limits};
use strata_base::FeatureLevel;
use strata_node_api::{ArchiveReport, Heard, Problem, ProblemClass, Report, Trust};

impl Control {
    /// Everything as of now.
    pub(crate) fn report<T>(&self, cx: &ControlView<'_, T>) -> Report {
        let identity = &self.state.identity;
        let state = match &identity.membership {
            None => strata_node_api::NodeState::Empty,
            Some(membership) => {
                strata_node_api::NodeState::Member { cluster: membership.cluster.clone(), incarnation: membership.incarnation }
            }
        };
        let mut shards = cx.shards.reports(cx.env, &self.state);
        let archive = cx.ask_archiver(&self.state, |archiver, cx| archiver.report(cx, &mut shards));
        shards.sort_by_key(|shard| (shard.table, shard.slots, shard.shard));
        let ago = |tick: u64| (cx.env.tick - tick) * cx.env.settings.tick_millis;
        Report {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            newest_level: FeatureLevel::NEWEST,
            takes_outlines: true,
            may_add_archive: self.state.identity.archive.is_null(),
            store: identity.store,
            life: self.state.life,
            state,
            epoch: identity.epoch,
            zone: cx.env.settings.zone.clone(),
            uptime_millis: cx.env.now.monotonic_ms - cx.env.started.monotonic_ms,
            evicted_millis: match self.leaving {
                // Nobody shall give it leaders any more.
                Some(_) => limits::EVICTION_MILLIS_MAX,
                None => self.state.evicted_until_ms.saturating_sub(cx.env.now.monotonic_ms),
            },
            clock_offset_millis: self.state.clock.skew_ms(cx.env.now),
            time_millis: self.state.clock.told_ms(cx.env.now),
            disk: self.state.disk,
            shards,
            heard: self.state.heard.iter().map(|(store, tick)| Heard { store: *store, millis_ago: ago(*tick) }).collect(),
            problems: self.problems(cx, archive.as_ref()),
            archive,
            restore: cx.ask_archiver(&self.state, Archiver::report_restore).filter(|_| !self.is_loading(cx)),
            // The shell knows it.
            trust: Trust::default(),
            tables: self.report_tables(cx),
        }
    }

    fn clock_problem<T>(&self, cx: &ControlView<'_, T>) -> Option<String> {
        let (skew, bound) = (self.state.clock.skew_ms(cx.env.now), limits::CLOCK_SKEW_MILLIS_MAX);
        if !self.state.clock.is_wall_right(cx.env.now) {
            return Some(format!(
                "the clock is {skew} ms off the clocks of a majority of nodes, more than the allowed {bound} ms: fix time synchronization"
            ));
        }
        (!self.state.clock.is_in_time(cx.env.now)).then(|| {
            format!(
                "the time of its shards is more than {bound} ms off that of the other nodes, so it hands over its leaders and then sets it: \
                 if this repeats, check the machine's clock source"
            )
        })
    }

    fn problems<T>(&self, cx: &ControlView<'_, T>, archive: Option<&ArchiveReport>) -> Vec<Problem> {
        let mut problems = Vec::new();
        let mut add = |class, message| problems.push(Problem { class, message });
        if self.state.is_disk_full() {
            let (free, reserve) = (self.state.disk.free_bytes, self.state.disk.reserve_bytes);
            add(
                ProblemClass::DiskFull,
                format!("free disk space is {free} bytes, below the reserve of {reserve}: grow the volume or delete data"),
            );
        }
        if let Some(message) = self.clock_problem(cx) {
            add(ProblemClass::ClockSkew, message);
        }
        if let Some(problem) = archive.and_then(|archive| archive.problem.as_ref()) {
            add(ProblemClass::ArchiveFailing, format!("cannot archive: {}: {}", problem.class, problem.message));
        }
        if let Some(reason) = cx.ask_archiver(&self.state, Archiver::freezing_problem) {
            add(ProblemClass::ArchiveFailing, format!("cannot move cold values to the bucket: {reason}"));
        }
        if let Some(reason) = cx.archiver.and_then(Archiver::retention_problem) {
            add(ProblemClass::ArchiveFailing, format!("cannot delete old objects from the bucket: {reason}"));
        }
        cx.shards.outrun_copies().for_each(|sentence| add(ProblemClass::CopyTooSlow, sentence));
        for replica in cx.shards.statuses() {
            if let Some(reason) = &replica.stopped {
                add(ProblemClass::ReplicaStopped, format!("the replica of shard {} stopped: {reason}", replica.shard));
            }
        }
        problems
    }
}
