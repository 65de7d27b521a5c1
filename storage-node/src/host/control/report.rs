//! What control says in a report.

use super::Control;
use crate::{host::env::Env, limits};
use strata_base::FeatureLevel;
use strata_node_api::{Heard, Integrity, Problem, ProblemClass, Report, Trust};

impl Control {
    /// A report without the parts of the other machines.
    pub(crate) fn report<T>(&self, env: &Env<T>) -> Report {
        let identity = &self.state.identity;
        let state = match &identity.membership {
            None => strata_node_api::NodeState::Empty,
            Some(membership) => {
                strata_node_api::NodeState::Member { cluster: membership.cluster.clone(), incarnation: membership.incarnation }
            }
        };
        let ago = |tick: u64| (env.tick - tick) * env.settings.tick_millis;
        Report {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            newest_level: FeatureLevel::NEWEST,
            takes_outlines: true,
            takes_peer_ips: true,
            may_add_archive: self.state.identity.archive.is_null(),
            stored_level: FeatureLevel(identity.format),
            is_log_full: false,
            load: None,
            store: identity.store,
            banned: identity.banned.clone(),
            life: self.state.life,
            state,
            epoch: identity.epoch,
            zone: env.settings.zone.clone(),
            uptime_millis: env.now.monotonic_ms - env.started.monotonic_ms,
            evicted_millis: match self.state.is_leaving {
                // Nobody shall give it leaders any more.
                true => limits::EVICTION_MILLIS_MAX,
                false => self.state.evicted_until_ms.saturating_sub(env.now.monotonic_ms),
            },
            clock_offset_millis: self.state.clock.skew_ms(env.now),
            time_millis: self.state.clock.told_ms(env.now),
            disk: self.state.disk,
            shards: Vec::new(),
            heard: self.state.heard.iter().map(|(store, tick)| Heard { store: *store, millis_ago: ago(*tick) }).collect(),
            problems: self.problems(env),
            archive: None,
            restore: None,
            // The shell knows it.
            trust: Trust::default(),
            tables: self.report_tables(),
            integrity: Integrity { quarantine: self.state.quarantine.as_deref().map(str::to_owned), ..Integrity::default() },
        }
    }

    fn clock_problem<T>(&self, env: &Env<T>) -> Option<String> {
        let (skew, bound) = (self.state.clock.skew_ms(env.now), limits::CLOCK_SKEW_MILLIS_MAX);
        if !self.state.clock.is_wall_right(env.now) {
            return Some(format!(
                "the clock is {skew} ms off the clocks of a majority of nodes, more than the allowed {bound} ms: fix time synchronization"
            ));
        }
        (!self.state.clock.is_in_time(env.now)).then(|| {
            format!(
                "the time of its shards is more than {bound} ms off that of the other nodes, so it hands over its leaders and then sets it: \
                 if this repeats, check the machine's clock source"
            )
        })
    }

    fn problems<T>(&self, env: &Env<T>) -> Vec<Problem> {
        let mut problems = Vec::new();
        let mut add = |class, message| problems.push(Problem { class, message });
        if self.state.is_disk_full() {
            let (free, reserve) = (self.state.disk.free_bytes, self.state.disk.reserve_bytes);
            add(
                ProblemClass::DiskFull,
                format!("free disk space is {free} bytes, below the reserve of {reserve}: grow the volume or delete data"),
            );
        }
        if let Some(message) = self.clock_problem(env) {
            add(ProblemClass::ClockSkew, message);
        }
        problems
    }
}
