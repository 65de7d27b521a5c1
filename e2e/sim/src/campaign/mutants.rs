//! The proof that the checks can fail: each mutant is found, and the same runs pass without it.

use super::{
    kept,
    pace::{Pace, Seeds},
    story::Story,
    verdict::{judge, median, silence_panics},
};
use crate::{planted::Planted, schedule::run::Run, violation::Violation};
use std::{
    collections::BTreeMap,
    path::Path,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Instant,
};
use strata_base::planted::CAN_PLANT;
use strata_e2e::{checker, failure::Failure, say::say};

/// The maximum number of characters of a violation that are shown beside a find.
const SENTENCE_CHARS_MAX: usize = 200;

/// The first run that a mutant fails.
struct Find {
    /// How many runs were tried.
    tried: u64,
    run: Run,
    violation: Violation,
}

/// Looks for each mutant, and then plays the control and the kept schedules of rules. Whether all were found, and nothing was found without them.
pub fn planted(mutants: &[Planted], seeds: Seeds) -> Result<bool, Failure> {
    silence_panics();
    checker::prepare()?;
    let folder = tempfile::tempdir().map_err(Failure::of("make a folder for histories"))?;
    let mut finds = Vec::new();
    for mutant in mutants {
        let (name, begun) = (mutant.name(), Instant::now());
        let found = find(*mutant, seeds, folder.path())?;
        let seconds = begun.elapsed().as_secs_f64();
        let Some(Find { tried, violation, .. }) = &found else {
            let tried = seeds.count;
            say(format!("planted {name} found=no checker=none seeds={tried} seconds={seconds:.1}"));
            continue;
        };
        say(format!("planted {name} found=yes checker={} seeds={tried} seconds={seconds:.1}", violation.check.name()));
        say(format!("  {}", violation.sentence.lines().next().unwrap_or_default().chars().take(SENTENCE_CHARS_MAX).collect::<String>()));
        finds.extend(found);
    }
    let violations = control(&finds, seeds, folder.path())?;
    let (sought, hit, middle) = (mutants.len(), finds.len(), median(finds.iter().map(|find| find.tried)));
    let are_kept_well = !CAN_PLANT || kept::rules_stand()?;
    say(format!("planted: mistakes={sought} found={hit} seeds_median={middle} control_violations={violations}"));
    Ok(hit == sought && violations == 0 && are_kept_well)
}

/// Plays the kept schedules of a mutant. They hold coincidences that few seeds draw.
fn find_by_schedule(mutant: Planted, folder: &Path) -> Result<Option<Find>, Failure> {
    for path in kept::schedules(kept::Shelf::Rules)? {
        let schedule = Run::read(&path)?;
        for nth in (0..schedule.seeds).filter(|_| schedule.planted == Some(mutant)) {
            let run = schedule.nth(nth);
            if let Err(violation) = judge("kept", &run, folder) {
                return Ok(Some(Find { tried: nth + 1, run, violation }));
            }
        }
    }
    Ok(None)
}

/// Plays kept schedules and then seeds, until a run fails.
fn find(mutant: Planted, seeds: Seeds, folder: &Path) -> Result<Option<Find>, Failure> {
    if let Some(found) = find_by_schedule(mutant, folder)? {
        return Ok(Some(found));
    }
    let finds: Mutex<BTreeMap<u64, Find>> = Mutex::default();
    Pace::new(seeds).over(|seed| {
        let run = Story::for_mistake(Some(mutant), seed).run(seed, Some(mutant));
        let outcome = judge(&format!("{seed}"), &run, folder);
        let mut finds = finds.lock().unwrap_or_else(PoisonError::into_inner);
        if let Err(violation) = outcome {
            let tried = seed.wrapping_sub(seeds.first) + 1;
            finds.insert(tried, Find { tried, run, violation });
        }
        finds.is_empty()
    })?;
    Ok(finds.into_inner().unwrap_or_else(PoisonError::into_inner).into_values().next())
}

/// How many runs fail without a mutant: of those that found one, and of the seeds that were drawn on the way.
fn control(finds: &[Find], seeds: Seeds, folder: &Path) -> Result<u64, Failure> {
    let violations = AtomicU64::new(0);
    let play = |name: u64, what: String, run: &Run| {
        if let Err(violation) = judge(&format!("{name}"), run, folder) {
            violations.fetch_add(1, Ordering::Relaxed);
            say(format!("planted: {what} breaks a promise with nothing planted: {violation}"));
        }
    };
    let count = finds.iter().map(|find| find.tried).max().unwrap_or(0);
    say(format!("planted: the control plays {} runs that found a mutant, and {count} seeds", finds.len()));
    Pace::new(Seeds { first: 0, count: finds.len() as u64, ..seeds }).over(|nth| {
        let found = &finds[nth as usize].run;
        play(nth, format!("the run that found {}", found.planted.map_or("", Planted::name)), &Run { planted: None, ..found.clone() });
        true
    })?;
    Pace::new(Seeds { count, ..seeds }).over(|seed| {
        for story in [Story::Trouble, Story::Loss] {
            play(seed, format!("seed {seed}, {story:?},"), &story.run(seed, None));
        }
        true
    })?;
    Ok(violations.into_inner())
}
