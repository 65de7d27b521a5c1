//! The search for holes in the bucket, which begins later than drawn runs end.

use super::played;
use strata_e2e::failure::Failure;
use strata_sim::{Counts, Disaster, Loss, Options, Run, StoreTrouble, Work};

/// Plays a small cluster without other faults. In the end it loses every disk, and clients go on with what was restored.
fn check(disaster: Disaster, retention_millis: Option<u64>) -> Result<Counts, Failure> {
    let is_plain = |of: &Options| of.nodes == 3 && of.operator.is_none() && of.splits.is_none() && !of.has_applications && !of.loses_quorum;
    let drawn = (1..1_000).map(|seed| Run::of(seed, true, None)).find(|run| is_plain(&run.options)).expect("some seeds are plain");
    let options = Options {
        shards: 2,
        clients: 2,
        think_micros: 100_000,
        trouble_micros: 5_000_000,
        rates_percent: vec![100; 3],
        time_is_sound: true,
        store: Some(StoreTrouble::default()),
        is_lost_amid: false,
        compares: false,
        archive_bound: None,
        cold_after_millis: None,
        retention_millis,
        reads_followers: false,
        loops: Vec::new(),
        disaster: Some(disaster),
        ..drawn.options.clone()
    };
    let work = Some(Work { micros: 1_000_000, faults: Vec::new() });
    let loss = Loss {
        next_after_micros: None,
        faults: Vec::new(),
        before: None,
        majority_restarts: None,
        setback: None,
        old_owner_returns: false,
        work,
    };
    let counts = played(&Run { options, faults: Vec::new(), losses: vec![loss], ..drawn }, "again: the same test")?.counts;
    Failure::unless(counts.disasters == 1 && counts.restored_tablets > 0, || format!("the run has skipped a phase: {counts:?}"))?;
    Ok(counts)
}

#[test]
fn searches_amid_checkpoints_trims_and_an_election_raise_no_alarm() -> Result<(), Failure> {
    let counts = check(Disaster::Ages, Some(2_000))?;
    Failure::unless(counts.leader_changes > 0, || "no leader has changed".to_owned())
}

#[test]
fn a_lost_file_and_a_lost_log_object_are_reported_and_bridged() -> Result<(), Failure> {
    check(Disaster::ObjectsLost, None).map(drop)
}
