//! `strata-follow compare`: values and expire times of all keys, in both directions, and libraries. It never uses DUMP, so it sees what a DUMP or an RDB file has changed.
//!
//! While `sync` runs the target is a little behind, so keys that differ are read again for a while. One that is never equal while it changes on the source is reported as
//! not compared.

use crate::limits::NAMED_KEYS_MAX;
use clap::Args;
use std::{collections::BTreeMap, time::Duration};
use strata_client::{
    Error, Result,
    clock::{Timer, pause},
    digest::{self, Digest},
    endpoint::BothArguments,
    key::Key,
    limits::{PAGE_KEYS, PROGRESS, RETRY},
    output::{Tally, log, say},
    plain::{self, Head, Kind},
    server::Server,
    source::Source,
    target::Target,
};
use strata_kv::limits::STRING_BYTES_MAX;

/// How far expire times may differ where a server has no PEXPIRETIME, in milliseconds.
const INEXACT_MILLIS: u64 = 1_000;

const MISSING: &str = "missing on the target";

/// What to compare.
#[derive(Args)]
pub struct Arguments {
    #[command(flatten)]
    servers: BothArguments,
    /// How long keys that differ are read again, in seconds. It must exceed the lag of `sync`.
    #[arg(long, default_value_t = 5)]
    settle_seconds: u64,
    /// Do not count keys that cannot be copied as differences.
    #[arg(long)]
    skip_unsupported: bool,
}

/// A key that was never equal on both sides.
#[derive(Default)]
struct Suspect {
    /// What the source held at the last look.
    source: Option<Digest>,
    difference: String,
    /// Whether it changed on the source between two looks.
    is_changing: bool,
}

/// Compares, and fails if there are differences.
pub fn run(arguments: &Arguments) -> Result<()> {
    let mut source = Source::connect(&arguments.servers.source()?)?;
    let mut target = Target::connect(arguments.servers.target()?)?.server;
    // Two users of one Strata may have different tables.
    let is_target =
        |primary: &Server| !primary.is_strata() && !primary.fact("run_id").is_empty() && primary.fact("run_id") == target.fact("run_id");
    if source.primaries.iter().any(is_target) {
        return Err(target.endpoint.fails("is the source itself: correct --from or --to"));
    }
    let (count, mut suspects) = scan_both(&mut source, &mut target)?;
    look_again(&mut source, &mut target, &mut suspects)?;
    let timer = Timer::start();
    while !suspects.is_empty() && timer.elapsed() < Duration::from_secs(arguments.settle_seconds) {
        pause(RETRY);
        look_again(&mut source, &mut target, &mut suspects)?;
    }
    if arguments.skip_unsupported && target.is_strata() {
        excuse_long_strings(&mut source, &mut suspects)?;
    }
    let (mut different, mut open) = (Tally::default(), Tally::default());
    for (key, suspect) in &suspects {
        match &suspect.source {
            Some(Digest::Unsupported(reason)) if arguments.skip_unsupported => open.add(reason, key),
            _ if suspect.is_changing => open.add("keeps changing on the source", key),
            _ => different.add(&suspect.difference, key),
        }
    }
    let libraries = target.libraries()?;
    for (name, _) in source.libraries()?.into_iter().filter(|(name, code)| libraries.get(name) != Some(code)) {
        different.add("library of functions", &Key { database: 0, name });
    }
    different.say("different");
    open.say("not compared");
    say(format!("{count} keys read, {} differences, {} not compared", different.total(), open.total()));
    if different.total() == 0 { Ok(()) } else { Err(Error::Failed("source and target differ: see the keys above".to_owned())) }
}

/// How many keys the source has, and those of either side that differ at first sight.
fn scan_both(source: &mut Source, target: &mut Server) -> Result<(usize, BTreeMap<Key, Suspect>)> {
    let (mut count, mut suspects, mut progress) = (0, BTreeMap::new(), Timer::start());
    let mut note = |side: &str, read: usize, keys: Vec<Key>| {
        suspects.extend(keys.into_iter().map(|key| (key, Suspect::default())));
        if progress.every(PROGRESS) {
            log(format!("comparing: {read} keys of the {side}, {} to read again", suspects.len()));
        }
        if suspects.len() > NAMED_KEYS_MAX {
            return Err(Error::Failed(format!("more than {NAMED_KEYS_MAX} keys differ: wait until the copy is complete")));
        }
        Ok(())
    };
    for primary in &mut source.primaries {
        primary.scan(|primary, keys| {
            count += keys.len();
            note("source", count, differing(primary, target, keys)?)
        })?;
    }
    let mut read = 0;
    target.scan(|_, keys| {
        read += keys.len();
        let found = source.by_owner(keys, Server::exist)?;
        let extra = keys.iter().zip(found).filter(|(_, found)| found.as_ref().and_then(|found| found.number()) != Some(1));
        note("target", read, extra.map(|(key, _)| key.clone()).collect())
    })?;
    Ok((count, suspects))
}

/// Drops the suspects for which the target holds what the source does, or did at the last look.
fn look_again(source: &mut Source, target: &mut Server, suspects: &mut BTreeMap<Key, Suspect>) -> Result<()> {
    let is_exact = target.has_expire_time && source.primaries.iter().all(|primary| primary.has_expire_time);
    for keys in suspects.keys().cloned().collect::<Vec<_>>().chunks(PAGE_KEYS) {
        let both = source.by_owner(keys, |primary, keys| digest::of_both(primary, target, keys))?;
        // The source has no keys at all in the databases of these.
        let unasked = keys.iter().zip(&both).filter(|(key, both)| both.is_none() && key.is_addressable());
        let mut alone = digest::of_one(target, &unasked.map(|(key, _)| key.clone()).collect::<Vec<_>>())?.into_iter();
        for (key, both) in keys.iter().zip(both) {
            let mut of_target = || key.is_addressable().then(|| alone.next()).flatten().unwrap_or(Digest::Absent);
            let (theirs, ours) = both.unwrap_or_else(|| (Digest::Absent, of_target()));
            let before = suspects.remove(key).unwrap_or_default();
            let earlier = before.source.as_ref().unwrap_or(&theirs);
            if let Some(found) = difference(earlier, &ours, is_exact).and(difference(&theirs, &ours, is_exact)) {
                let is_changing = before.is_changing || (*earlier != theirs && difference(earlier, &theirs, is_exact).is_some());
                suspects.insert(key.clone(), Suspect { difference: found.to_owned(), is_changing, source: Some(theirs) });
            }
        }
    }
    Ok(())
}

/// Takes long strings that the target lacks for unsupported. Only a write could tell whether its feature level allows them.
fn excuse_long_strings(source: &mut Source, suspects: &mut BTreeMap<Key, Suspect>) -> Result<()> {
    let missing: Vec<Key> = suspects.iter().filter(|(_, suspect)| suspect.difference == MISSING).map(|(key, _)| key.clone()).collect();
    for keys in missing.chunks(PAGE_KEYS) {
        for (key, head) in keys.iter().zip(source.by_owner(keys, plain::heads)?) {
            if matches!(head, Some(Head::Present { kind: Kind::String | Kind::Bitmap, size, .. }) if size > STRING_BYTES_MAX as u64)
                && let Some(suspect) = suspects.get_mut(key)
            {
                suspect.source = Some(Digest::Unsupported("missing string over 8 MiB, which needs feature level 3".to_owned()));
            }
        }
    }
    Ok(())
}

/// The keys of a primary that the target does not hold alike.
pub(crate) fn differing(primary: &mut Server, target: &mut Server, keys: &[Key]) -> Result<Vec<Key>> {
    let is_exact = primary.has_expire_time && target.has_expire_time;
    let both = keys.iter().zip(digest::of_both(primary, target, keys)?);
    Ok(both.filter(|(_, (theirs, ours))| difference(theirs, ours, is_exact).is_some()).map(|(key, _)| key.clone()).collect())
}

/// Why each key cannot be copied by plain reads, if it cannot.
pub(crate) fn unsupported(server: &mut Server, keys: &[Key]) -> Result<Vec<Option<String>>> {
    let reason = |digest| if let Digest::Unsupported(reason) = digest { Some(reason) } else { None };
    Ok(digest::of_one(server, keys)?.into_iter().map(reason).collect())
}

fn difference<'a>(source: &'a Digest, target: &'a Digest, is_exact: bool) -> Option<&'a str> {
    match (source, target) {
        (Digest::Unsupported(reason), _) | (_, Digest::Unsupported(reason)) => Some(reason),
        _ if source == target => None,
        (_, Digest::Absent) => Some(MISSING),
        (Digest::Absent, _) => Some("only on the target"),
        (Digest::Present(one, _), Digest::Present(other, _)) if one != other => Some("value"),
        (Digest::Present(_, Some(one)), Digest::Present(_, Some(other))) if !is_exact && one.abs_diff(*other) <= INEXACT_MILLIS => None,
        _ => Some("expire time"),
    }
}
