//! A new archive meets other features.

use strata_e2e::failure::Failure;
use strata_sim::{Counts, Disaster, Loss, OperatorTrouble, Options, Run, StoreTrouble, StreamOptions};

/// Plays a small cluster without other faults, which begins a new archive and is restored from it.
fn check(nth: u64, change: impl FnOnce(&mut Options)) -> Result<Counts, Failure> {
    let is_plain = |of: &Options| of.nodes == 3 && of.replicas == 3 && of.splits.is_none() && !of.skew_stays;
    let drawn =
        (1..1_000).map(|seed| Run::by_operators(seed, true, None)).find(|run| is_plain(&run.options)).expect("some seeds are plain");
    let mut options = Options {
        shards: 2,
        clients: 3,
        think_micros: 65_536,
        trouble_micros: 12_000_000,
        log_bytes: 4_096,
        rates_percent: vec![100; 3],
        time_is_sound: true,
        store: Some(StoreTrouble::default()),
        operator: Some(OperatorTrouble::default()),
        is_lost_amid: false,
        archive_bound: None,
        command_bound: None,
        retention_millis: None,
        has_table: false,
        starts_at_newest_level: true,
        adds_archive_micros: None,
        abandons_archive: true,
        disaster: None,
        ..drawn.options.clone()
    };
    change(&mut options);
    let (outcome, journal) = Run { options, faults: Vec::new(), losses: vec![Loss::default()], ..drawn }.nth(nth).play_and_tell();
    let counts = outcome.map_err(|violation| Failure::broken(format!("run {nth}: {violation}\n{journal}")))?.counts;
    let is_complete = journal.contains("the archive that was added is complete") && counts.restores > 0;
    Failure::unless(is_complete, || format!("run {nth} has skipped a phase: {counts:?}"))?;
    Ok(counts)
}

#[test]
fn a_new_archive_is_trimmed_and_keeps_its_backups() -> Result<(), Failure> {
    check(0, |options| options.retention_millis = Some(2_000)).map(drop)
}

#[test]
fn consumers_go_on_in_a_new_archive_or_hear_that_their_changes_are_lost() -> Result<(), Failure> {
    let counts = check(0, |options| options.streams = Some(StreamOptions { pair: None, flushes_all: false }))?;
    Failure::unless(counts.streams.events > 0, || "no consumer got an event".to_owned())
}

#[test]
fn a_quorum_is_recovered_from_a_new_archive() -> Result<(), Failure> {
    let counts = check(0, |options| options.loses_quorum = true)?;
    Failure::unless(counts.recoveries > 0, || "no shard was recovered".to_owned())
}

#[test]
fn survivors_begin_a_new_archive_when_bucket_and_quorum_are_both_lost() -> Result<(), Failure> {
    (0..2).try_for_each(|nth| {
        let counts = check(nth, |of| (of.abandons_archive, of.loses_quorum, of.disaster) = (false, true, Some(Disaster::ArchiveLost)))?;
        Failure::unless(counts.recoveries > 0, || "no shard was recovered".to_owned())
    })
}
