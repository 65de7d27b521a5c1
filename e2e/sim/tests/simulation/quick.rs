//! The quick tier: the first few seeds of each family of runs.
//!
//! A family is chosen by its options, not by a list of seeds, because what a seed reaches shifts whenever the nodes change.

use super::{judge, played};
use strata_e2e::{failure::Failure, say::say};
use strata_sim::{
    Amnesia, Casualty, Counts, Disaster, Fault, Loss, Mishap, Options, RestorePhase, RestoreStage, Run, Setback, SplitStage, StoreTrouble,
    TimedFault, Work,
};

/// Number of runs of a family that are always played.
const RUNS_MIN: usize = 2;
/// Maximum number of runs until one must have reached what its family is about.
const RUNS_MAX: usize = 10;
/// The seeds among which a family's runs are sought. Drawing a run costs next to nothing.
const SEEDS: std::ops::RangeInclusive<u64> = 1..=20_000;

/// Plays the first runs whose options fit. All must pass every check, linearizability included, and one must have the counts.
fn check(draw: fn(u64) -> Run, fits: fn(&Options) -> bool, is_reached: fn(&Counts) -> bool) -> Result<(), Failure> {
    check_runs(|seed| Some(draw(seed)).filter(|run| fits(&run.options)), is_reached)
}

fn check_runs(draw: impl Fn(u64) -> Option<Run>, is_reached: fn(&Counts) -> bool) -> Result<(), Failure> {
    let mut counts = Vec::new();
    for (seed, run) in SEEDS.filter_map(|seed| Some((seed, draw(seed)?))).take(RUNS_MAX) {
        let played = played(&run, &run.about)?;
        say(format!("simulation: seed {seed}: {}", played.summary));
        // Some clusters are lost before they ever served.
        if played.counts.operations > 0 {
            judge(seed, &played)?;
        }
        counts.push(played.counts);
        if counts.len() >= RUNS_MIN && counts.iter().any(is_reached) {
            return Ok(());
        }
    }
    Err(Failure::broken(format!("no run reached what its family is about: {counts:#?}")))
}

fn without_bucket(seed: u64) -> Run {
    Run::of(seed, false, None)
}

/// A run beside a bucket, with only the first of its total losses.
fn with_one_loss(seed: u64) -> Run {
    let mut run = Run::of(seed, true, None);
    run.losses.truncate(1);
    run
}

#[test]
fn clients_are_served_amid_faults() -> Result<(), Failure> {
    check(
        without_bucket,
        |options| options.operator.is_none() && options.reads_followers && options.log_bytes < 1 << 20,
        |of| [of.faults, of.crashes, of.leader_changes, of.snapshots, of.leased_reads, of.follower_reads].iter().all(|count| *count > 0),
    )
}

#[test]
fn applications_retry_and_lock() -> Result<(), Failure> {
    check(without_bucket, |options| options.has_applications && options.starts_at_newest_level, |of| of.application_requests > 100)
}

#[test]
fn nodes_with_little_memory_replicate_and_restore() -> Result<(), Failure> {
    let fits: fn(&Options) -> bool = |options| options.account_bytes.is_some() && options.operator.is_none() && options.replicas > 1;
    check(without_bucket, fits, |of| of.crashes > 0 && of.operations > 100)?;
    check(with_one_loss, fits, |of| of.restored_tablets > 0)
}

#[test]
fn a_small_account_changes_a_run() -> Result<(), Failure> {
    for mut run in SEEDS.map(without_bucket).filter(|run| run.options.account_bytes.is_some()).take(RUNS_MAX) {
        let bounded = played(&run, &run.about)?.trace;
        run.options.account_bytes = None;
        if played(&run, &run.about)?.trace != bounded {
            return Ok(());
        }
    }
    Err(Failure::broken("no run has reached a bound of its account"))
}

#[test]
fn shards_split() -> Result<(), Failure> {
    check(without_bucket, |options| options.operator.is_none() && options.splits > Some(1), |of| of.splits > 0)
}

#[test]
fn operators_split_several_shards_at_once() -> Result<(), Failure> {
    let fits: fn(&Options) -> bool = |of| of.trim_micros.is_some() && of.shards > 2 && !of.loses_quorum;
    check(without_bucket, fits, |of| of.concurrent_splits > 0)?;
    check(with_one_loss, fits, |of| of.concurrent_splits > 0 && of.restores > 0)
}

#[test]
fn operators_found_and_repair_a_cluster() -> Result<(), Failure> {
    check(
        without_bucket,
        |options| options.operator.is_some() && !options.loses_quorum,
        |of| of.operator_passes > 0 && of.crashes > 0 && of.operations > 100,
    )
}

#[test]
fn operators_move_leaders_by_load() -> Result<(), Failure> {
    check(without_bucket, |options| options.moves_by_load() && options.shards > 2 && !options.loses_quorum, |of| of.load_moves > 0)
}

#[test]
fn leaders_leave_slow_disks() -> Result<(), Failure> {
    check(without_bucket, |options| options.times_syncs && options.shards > 2 && !options.loses_quorum, |of| of.shed_leaders > 0)
}

#[test]
fn a_table_at_its_quota_refuses_growth() -> Result<(), Failure> {
    check(without_bucket, |of| of.has_quota && of.starts_at_newest_level && !of.loses_quorum, |of| of.quota_refusals > 0)
}

#[test]
fn operators_recover_a_lost_quorum() -> Result<(), Failure> {
    check(without_bucket, |options| options.loses_quorum, |of| of.recoveries > 0)
}

#[test]
fn a_quorum_that_is_lost_during_a_split_is_recovered() -> Result<(), Failure> {
    use SplitStage::{Archived, Published, Replicated, Unarchived};
    let fits = |of: &Options| {
        let is_plain = of.adds_archive_micros.is_none() && of.archive_bound.is_none();
        of.loses_quorum && of.starts_at_newest_level && (of.nodes, of.replicas) == (3, 3) && is_plain
    };
    for (has_bucket, stage) in
        [(false, Replicated), (false, Published), (true, Replicated), (true, Unarchived), (true, Archived), (true, Published)]
    {
        say(format!("simulation: the split is {stage:?}; with a bucket: {has_bucket}"));
        let draw = |seed: u64| {
            let mut run = if has_bucket { with_one_loss(seed) } else { without_bucket(seed) };
            // Faults may change the number of nodes.
            run.faults.clear();
            (run.options.splits, run.options.loses_quorum_in_split, run.options.disaster) = (Some(0), Some(stage), None);
            fits(&run.options).then_some(run)
        };
        check_runs(draw, |of| of.recoveries > 0 && of.splits > 0)?;
    }
    Ok(())
}

#[test]
fn operators_restore_a_lost_shard_beside_the_others() -> Result<(), Failure> {
    check(with_one_loss, |options| options.loses_quorum && options.disaster == Some(Disaster::ShardLost), |of| of.disasters > 0)
}

#[test]
fn a_lost_cluster_is_restored_and_copied() -> Result<(), Failure> {
    check(
        with_one_loss,
        |options| options.operator.is_none() && !options.is_lost_amid,
        |of| of.restores > 0 && of.restored_tablets > 0 && of.copied_tablets > 0,
    )
}

#[test]
fn cold_values_move_to_the_bucket_and_are_read() -> Result<(), Failure> {
    check(
        with_one_loss,
        |options| options.operator.is_none() && options.value_bytes.is_some() && matches!(options.cold_after_millis, Some(..1_000)),
        |of| of.segment_uploads.0 > 0 && of.cold_reads > 0,
    )
}

#[test]
fn rows_move_into_slabs_and_are_read() -> Result<(), Failure> {
    check(
        with_one_loss,
        |options| {
            options.operator.is_none()
                && options.slabs.is_some()
                && options.splits.is_some()
                && matches!(options.cold_after_millis, Some(..1_000))
        },
        |of| of.slab_reads > 0 && of.restores > 0,
    )
}

#[test]
fn transactions_span_shards_and_are_recovered() -> Result<(), Failure> {
    check(
        without_bucket,
        |options| options.has_transactions && options.starts_at_newest_level && options.shards > 1 && options.command_bound.is_none(),
        |Counts { transactions, .. }| transactions.committed > 30 && transactions.recoveries > 0,
    )
}

#[test]
fn restores_to_a_moment_keep_transactions_whole() -> Result<(), Failure> {
    check(
        with_one_loss,
        |options| {
            let has_level = options.starts_at_newest_level && options.operator.is_some();
            options.has_transactions && has_level && options.shards > 1 && options.command_bound.is_none() && options.time_is_sound
        },
        |of| of.transactions.restored_intents > 0,
    )
}

#[test]
fn loads_replace_a_table() -> Result<(), Failure> {
    check(with_one_loss, |options| options.has_table && options.adds_archive_micros.is_none() && !options.is_lost_amid, |of| of.loads > 0)
}

#[test]
fn consumers_read_and_mirrors_switch_over() -> Result<(), Failure> {
    check(
        |seed| Run::with_streams(seed, None, false),
        |options| options.operator.is_none() && options.time_is_sound,
        |Counts { streams, .. }| streams.events > 100 && streams.mirrored > 0 && streams.switchovers > 0,
    )
}

fn is_small(run: &Run) -> bool {
    run.options.nodes <= 4 && run.options.shards <= 2
}

/// The admin and the operators each replace a store that has lost writes.
fn check_amnesia(kind: Amnesia) -> Result<(), Failure> {
    [false, true].into_iter().try_for_each(|has_operators| {
        let forgets = |run: &Run| run.faults.iter().any(|timed| matches!(timed.fault, Fault::Forget { how, .. } if how == kind));
        let fits = |run: &Run| run.options.operator.is_some() == has_operators && run.options.disaster.is_none();
        check_runs(|seed| Some(without_bucket(seed)).filter(is_small).filter(forgets).filter(fits), |of| of.discarded > 0)
    })
}

#[test]
fn a_volume_that_was_rolled_back_is_replaced() -> Result<(), Failure> {
    check_amnesia(Amnesia::RolledBack)
}

#[test]
fn a_store_with_a_damaged_or_lost_log_is_replaced() -> Result<(), Failure> {
    check_amnesia(Amnesia::LogDamaged).and_then(|()| check_amnesia(Amnesia::LogLost))
}

fn check_disaster(disaster: Disaster, is_reached: fn(&Counts) -> bool) -> Result<(), Failure> {
    let draw = |seed| Run { losses: Vec::new(), ..Run::of(seed, matches!(disaster, Disaster::Twin | Disaster::PathTaken), None) };
    check_runs(|seed| Some(draw(seed)).filter(|run| is_small(run) && run.options.disaster == Some(disaster)), is_reached)
}

#[test]
fn most_tablets_of_a_shard_rot_and_are_repaired() -> Result<(), Failure> {
    check_disaster(Disaster::TabletsRot, |of| of.disasters > 0 && of.scrub_findings > 1)
}

#[test]
fn a_long_outage_ends_readiness() -> Result<(), Failure> {
    check_disaster(Disaster::LongOutage, |of| of.long_outages > 0)
}

#[test]
fn a_quarantined_majority_is_kept_until_a_loss_is_accepted() -> Result<(), Failure> {
    check_disaster(Disaster::MajorityForgets, |of| of.disasters > 0 && of.rollbacks_found > 1)
}

#[test]
fn deleted_machines_are_replaced() -> Result<(), Failure> {
    check_disaster(Disaster::MachinesDeleted, |of| of.disasters > 0)
}

#[test]
fn one_of_two_clusters_on_a_path_stops_writing() -> Result<(), Failure> {
    [Disaster::Twin, Disaster::PathTaken].into_iter().try_for_each(|disaster| check_disaster(disaster, |of| of.disasters > 0))
}

#[test]
fn disks_that_are_lost_in_turn_are_restored() -> Result<(), Failure> {
    let fits = |run: &Run| is_small(run) && !run.options.is_lost_amid && run.losses[0].before == Some(Mishap::DisksLostInTurn);
    check_runs(|seed| Some(with_one_loss(seed)).filter(fits), |of| of.losses_in_turn > 0 && of.restored_tablets > 0)
}

/// Clients then work with the restored cluster, and read back every key.
fn check_majority_restart(stage: RestoreStage) -> Result<(), Failure> {
    let draw = |seed| {
        let work = Some(Work { micros: 1_000_000, faults: Vec::new() });
        let loss = Loss {
            next_after_micros: None,
            faults: Vec::new(),
            before: None,
            majority_restarts: Some(stage),
            setback: None,
            old_owner_returns: false,
            work,
        };
        let drawn = Run::by_operators(seed, true, None);
        Run { faults: Vec::new(), losses: vec![loss], options: Options { disaster: None, ..drawn.options }, ..drawn }
    };
    let is_calm = |of: &Options| !of.is_lost_amid && !of.loses_quorum && of.adds_archive_micros.is_none();
    let fits = |run: &Run| is_small(run) && run.options.attach_first && run.options.replicas == 3 && is_calm(&run.options);
    check_runs(|seed| Some(draw(seed)).filter(fits), |of| of.majority_restarts > 0 && of.restored_tablets > 0)
}

#[test]
fn operators_finish_a_restore_whose_majority_restarts_without_replicas() -> Result<(), Failure> {
    check_majority_restart(RestoreStage::FirstReplica)
}

#[test]
fn operators_finish_a_restore_whose_majority_restarts_with_incomplete_replicas() -> Result<(), Failure> {
    [RestoreStage::Created, RestoreStage::Published].into_iter().try_for_each(check_majority_restart)
}

#[test]
fn an_earlier_incarnation_is_deleted_and_its_backups_restore() -> Result<(), Failure> {
    let fits = |run: &Run| is_small(run) && run.options.time_is_sound;
    check_runs(
        |seed| Some(Run::by_operators(seed, true, None)).filter(fits).map(Run::outliving_its_parent),
        |of| of.earlier_deletions > 0 && of.earlier_backups > 0,
    )
}

#[test]
fn the_backups_of_an_index_outlast_trims() -> Result<(), Failure> {
    let draw = |seed| {
        let mut run = Run::by_operators(seed, true, None);
        run.losses.truncate(1);
        run.options.has_many_backups = true;
        run
    };
    let is_trimmed = |of: &Options| matches!(of.retention_millis, Some(2_000..=8_000)) && of.adds_archive_micros.is_none();
    let fits = |of: &Options| is_trimmed(of) && of.starts_at_newest_level && of.time_is_sound && !of.has_table;
    check_runs(|seed| Some(draw(seed)).filter(|run| is_small(run) && fits(&run.options)), |of| of.indexed_backups > 0)
}

#[test]
fn old_cluster_documents_are_freed_before_faults_and_a_restore() -> Result<(), Failure> {
    let fits = |of: &Options| of.starts_at_newest_level && of.time_is_sound && !of.has_table && of.adds_archive_micros.is_none();
    // A sound store allows a trim every few seconds. Documents pile up for 135 s, and the last 15 s of the faults follow.
    let age = |mut run: Run| {
        let delay = 150_000_000 - run.options.trouble_micros;
        (run.options.trouble_micros, run.options.retention_millis) = (150_000_000, Some(1_000));
        (run.options.store, run.options.clients) = (Some(StoreTrouble::default()), 2);
        run.faults.iter_mut().for_each(|timed| timed.at_micros += delay);
        run.faults.retain(|timed| timed.at_micros >= 135_000_000);
        run.losses.truncate(1);
        run
    };
    check_runs(
        |seed| Some(Run::by_operators(seed, true, None)).filter(|run| is_small(run) && fits(&run.options)).map(age),
        |of| of.freed_documents > 0 && of.restores > 0,
    )
}

#[test]
fn ended_processes_are_forgotten_before_a_restore() -> Result<(), Failure> {
    let fits = |of: &Options| of.starts_at_newest_level && of.time_is_sound && !of.has_table && of.adds_archive_micros.is_none();
    // 300 processes end, so the first ones lose their seals. The last 30 s are left to retention.
    let age = |mut run: Run| {
        (run.options.trouble_micros, run.options.retention_millis) = (490_000_000, Some(1_000));
        (run.options.store, run.options.clients) = (Some(StoreTrouble::default()), 1);
        let restart = |nth: u64| TimedFault { at_micros: 10_000_000 + nth * 6_000_000, fault: Fault::CrashAll { micros: vec![1_000; 4] } };
        run.faults = (1..=75).map(restart).collect();
        run.losses.truncate(1);
        run
    };
    check_runs(
        |seed| {
            Some(Run::by_operators(seed, true, None)).filter(|run| is_small(run) && run.options.nodes == 4 && fits(&run.options)).map(age)
        },
        |of| of.has_forgotten_lives && of.restores > 0,
    )
}

/// Plays one run for each phase, each with another seed.
fn check_setbacks(casualty: Casualty) -> Result<(), Failure> {
    use RestorePhase::{Claiming, Creating, Fetching, Joining, Published};
    let is_calm = |of: &Options| !of.is_lost_amid && !of.loses_quorum && of.adds_archive_micros.is_none();
    let runs = SEEDS.map(|seed| Run::by_operators(seed, true, None));
    let runs = runs.filter(|run| is_small(run) && run.options.replicas == 3 && is_calm(&run.options));
    for (phase, drawn) in [Joining, Fetching, Creating, Claiming, Published].into_iter().zip(runs) {
        let work = Some(Work { micros: 1_000_000, faults: Vec::new() });
        let losses = vec![Loss { setback: Some(Setback { phase, casualty }), work, ..Loss::default() }];
        let run = Run { faults: Vec::new(), losses, options: Options { disaster: None, ..drawn.options }, ..drawn };
        let about = format!("{casualty:?} lost while {phase:?}, {}", run.about);
        Failure::unless(played(&run, &about)?.counts.setbacks == 1, || format!("the phase was not reached: {about}"))?;
    }
    Ok(())
}

#[test]
fn a_restore_outlasts_lost_volumes() -> Result<(), Failure> {
    [Casualty::Volume, Casualty::Majority].into_iter().try_for_each(check_setbacks)
}

#[test]
fn a_restore_outlasts_a_lost_machine_or_operator() -> Result<(), Failure> {
    [Casualty::Machine, Casualty::Operator].into_iter().try_for_each(check_setbacks)
}
