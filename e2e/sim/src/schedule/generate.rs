//! Draws a [`Run`] from a seed. The order of the draws is what a seed means, so a new one goes last.

mod bad_luck;
mod features;
mod hardware;
mod operators;
mod scenes;
mod swarm;
mod upkeep;

use super::{
    fault::{Loss, Work},
    options::{ArchiveBound, CommandBound, LONG_PLEDGE_MILLIS, Options},
    run::Run,
};
use crate::{planted::Planted, time::SECOND};
use fastrand::Rng;
use swarm::{draw_faults, draw_losses};

/// One seed of so many has its replicas compared, again and again.
const COMPARED: u8 = 8;

impl Run {
    /// The run that a seed stands for: options, faults and the rest are drawn from streams of their own.
    pub fn of(seed: u64, has_bucket: bool, planted: Option<Planted>) -> Run {
        Run::drawn(seed, has_bucket, planted, false)
    }

    /// Likewise, and operators look after the cluster in any case.
    pub fn by_operators(seed: u64, has_bucket: bool, planted: Option<Planted>) -> Run {
        Run::drawn(seed, has_bucket, planted, true)
    }

    /// A run beside a bucket in which consumers read change streams. Without operators, two tables also mirror each other.
    pub fn with_streams(seed: u64, planted: Option<Planted>, by_operators: bool) -> Run {
        let mut run = Run::drawn(seed, true, planted, by_operators);
        features::draw_streams(&mut run, &mut Rng::with_seed(!seed));
        run
    }

    fn drawn(seed: u64, has_bucket: bool, planted: Option<Planted>, by_operators: bool) -> Run {
        let mut root = Rng::with_seed(seed);
        let (mut of_options, mut of_faults, mut of_losses) = (root.fork(), root.fork(), root.fork());
        let (mut options, swarm) = Options::draw(has_bucket, &mut of_options);
        if let Some(leases) = planted.and_then(Planted::needs_leases) {
            (options.leases, options.pledge_millis) = (leases, LONG_PLEDGE_MILLIS);
        }
        let (run_seed, mut of_operator) = (root.u64(..), root.fork());
        let operated = operators::draw(&mut options, by_operators, &mut of_operator);
        let mut faults = draw_faults(&options, &swarm, &mut of_faults);
        let mut losses = if has_bucket { draw_losses(&options, &swarm, &mut of_losses) } else { Vec::new() };
        faults.extend(operated);
        faults.extend(hardware::draw_damage(&options, &swarm, &mut root.fork()));
        scenes::stage(&options, &swarm, &mut faults, &mut root.fork());
        options.compares = root.u8(..COMPARED) == 0;
        options.archive_bound = ArchiveBound::draw(&mut root).filter(|_| has_bucket);
        let upkeep = upkeep::draw(&mut options, &swarm, &faults, &mut root.fork());
        faults.extend(upkeep);
        options.command_bound = CommandBound::draw(&mut root);
        features::draw_mishaps(&mut losses, &mut root.fork());
        options.reads_followers = options.leases && root.bool();
        options.draw_value_bytes(&mut root);
        options.stage_large_values(seed);
        options.draw_cold_after(&mut root);
        options.draw_retention(&mut root);
        // Only where parts are small are simulated files large enough to be deferred.
        options.attach_first = options.part_bytes.is_some() && root.u8(..4) > 0;
        options.has_table = options.operator.is_some() && (root.bool() || planted.is_some_and(Planted::needs_table));
        options.starts_at_newest_level = (options.operator.is_some() || options.store.is_none()) && seed.is_multiple_of(2);
        // No cache, one that keeps evicting, and one that holds everything.
        options.record_cache_bytes = [None, Some(4 << 10), Some(1 << 20)][(seed / 3 % 3) as usize];
        options.adds_archive_micros = features::draw_added_archive(&options, planted, &mut root);
        faults.extend(hardware::draw_threads(&mut options, &mut root.fork()));
        faults.extend(scenes::late_mail(&options, &faults, &mut root.fork()));
        features::draw_splits(&mut options, planted, &mut root.fork());
        features::draw_applications(&mut options, &mut faults, planted, &mut root.fork());
        bad_luck::draw_amnesia(&mut options, &swarm, &mut faults, planted, &mut root.fork());
        bad_luck::draw_disaster(&mut options, &mut losses, planted, &mut root.fork());
        bad_luck::draw_bare_quorum(&options, &swarm, &mut faults, planted, &mut root.fork());
        bad_luck::draw_clocks_back(&mut options, &swarm, &mut faults, planted, &mut root.fork());
        options.abandons_archive = planted.is_some_and(Planted::needs_new_archive);
        options.account_bytes = hardware::account_bytes(seed, has_bucket).filter(|_| planted.is_none());
        super::setback::draw(&options, &mut losses, planted, &mut root.fork());
        features::draw_slabs(&mut options, planted, &mut root.fork());
        features::draw_transactions(&mut options, planted, &mut root.fork());
        features::draw_load_moves(&mut options, planted, &mut root.fork());
        features::draw_slow_disks(&mut options, &mut faults, planted, &mut root.fork());
        features::draw_quota(&mut options, planted, &mut root.fork());
        faults.sort_by_key(|timed| timed.at_micros);
        let run =
            Run { about: format!("drawn from seed {seed}"), planted, expects: None, seed: run_seed, seeds: 1, options, faults, losses };
        if has_bucket && planted.is_some_and(Planted::needs_earlier_trim) { run.outliving_its_parent() } else { run }
    }

    /// Turns a run with operators and a bucket into one that is restored once, and then works until the lost incarnation has expired.
    #[must_use]
    pub fn outliving_its_parent(mut self) -> Run {
        let options = &mut self.options;
        (options.sweeps_earlier, options.retention_millis, options.cold_after_millis) = (true, Some(2_000), None);
        (options.starts_at_newest_level, options.has_table) = (options.operator.is_some(), false);
        (options.is_lost_amid, options.loses_quorum, options.disaster, options.adds_archive_micros) = (false, false, None, None);
        let work = Some(Work { micros: 20 * SECOND, faults: Vec::new() });
        Run { losses: vec![Loss { work, ..Loss::default() }], ..self }
    }
}
