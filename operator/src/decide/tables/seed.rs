//! A seed: a standby that cannot follow its source is replaced by a copy from the source's archive. Until the switch it serves what it had.
//!
//! ```text
//! the mirror names a stream that it cannot follow ─► find it in the archive ─► may the old table go? ─► stage, and fill as for a load
//!     ─► each shard is a standby of that stream, and needs the source's bucket no more ─► switch ─► the mirror catches up
//! ```
//!
//! The old table goes without `mirror.seed.discard` only if it is empty, or if a load has replaced the very table that it followed.

use super::{
    Pass,
    fill::{self, Remedies, Step},
    load,
};
use crate::{
    access,
    bucket::{self, Ask, Inquiry, Moment, PlannedRestore, Question, ShardCut},
    decide::mirror,
    limits::{SEED_RETRY_DOUBLINGS_MAX, SEED_RETRY_SECONDS},
    observation::Observation,
    origin, status, tables,
};
use std::collections::BTreeSet;
use strata_archive::format::documents::TableDocument;
use strata_base::{FeatureLevel, SlotRange, StreamRole, TableId};
use strata_crds::{ErrorClass, MirrorSeed, Problem, Role, SeedProgress};
use strata_kv::format::change_stream::stream_of;
use strata_node_api::{LOAD_SETTING, Load, Seed, SourceStream, StreamReport, Table, TableState, stream_name};

const SOURCE_REPLACED: &str = "SourceReplaced";
const NEEDS_CLONE: &str = "NeedsClone";

/// The reasons of a mirror that a seed ends.
const REASONS: [&str; 4] = [SOURCE_REPLACED, NEEDS_CLONE, "ChangesLost", "Diverged"];

const REMEDIES: Remedies = Remedies { disk: "check its volume", damage: "check the source's archive with strata-node verify-bucket" };

/// A standby that may be seeded.
struct Standby<'a> {
    table: &'a Table,
    spec: &'a MirrorSeed,
    /// Of all its shards, in the order of their slots.
    shards: Vec<&'a StreamReport>,
}

/// The `mirror.seed` of a table that is a standby, and is to stay one.
fn declared<'a>(seen: &'a Observation, name: &str) -> Option<&'a MirrorSeed> {
    let spec = tables::active(seen).find(|spec| spec.name == name && spec.role == Some(Role::Standby))?;
    spec.mirror.as_ref()?.seed.as_ref().filter(|_| tables::catalog(seen).streams.get(name) == Some(&StreamRole::Standby))
}

/// What the last pass said of the seed from a stream.
fn said<'a>(seen: &'a Observation, name: &str, source: &str) -> Option<&'a SeedProgress> {
    seen.cluster.status.as_ref()?.stream(name)?.seed.as_ref().filter(|progress| progress.source == source)
}

/// The pause after so many failures, in seconds.
fn pause_seconds(failures: i32) -> i64 {
    SEED_RETRY_SECONDS << (failures - 1).clamp(0, SEED_RETRY_DOUBLINGS_MAX)
}

/// Whether a problem has lasted so long.
fn has_lasted(seen: &Observation, problem: &Problem, seconds: i64) -> bool {
    seen.now.duration_since(problem.since.0).as_secs() >= seconds
}

/// What the last pass said, during the pause after a failure.
fn failure<'a>(seen: &'a Observation, name: &str, source: &str) -> Option<&'a SeedProgress> {
    let is_pausing =
        |said: &&SeedProgress| said.problem.iter().any(|of| !of.retryable && !has_lasted(seen, of, pause_seconds(said.failures)));
    said(seen, name, source).filter(is_pausing)
}

impl<'a> Standby<'a> {
    /// None while a shard does not report as a standby.
    fn of(seen: &'a Observation, name: &str) -> Option<Standby<'a>> {
        let (table, spec) = (tables::catalog(seen).named(name, TableState::Serving)?, declared(seen, name)?);
        let (slots, shards): (Vec<_>, Vec<_>) = mirror::reports(seen, name).into_iter().unzip();
        (SlotRange::cover_all(slots) && shards.iter().all(|shard| shard.is_standby)).then_some(Standby { table, spec, shards })
    }

    /// The mirror's reason, and the stream that it cannot follow.
    fn trouble(&self) -> Option<(&'a str, &'a SourceStream)> {
        let report = self.shards.first()?.mirror.as_ref().filter(|report| REASONS.contains(&&report.reason[..]))?;
        let (reason, source) = (&report.reason[..], report.source.as_ref()?);
        // Right after a switch, the report may be about the table before.
        let is_outdated =
            [SOURCE_REPLACED, NEEDS_CLONE].contains(&reason) && self.shards.iter().all(|of| of.follows.as_ref() == Some(&source.id));
        (!is_outdated).then_some((reason, source))
    }

    /// Names the data that it holds. A promotion, a switch and each change that it follows make another name.
    fn confirmation(&self) -> String {
        let streams: BTreeSet<_> = self.shards.iter().flat_map(|shard| [&shard.id].into_iter().chain(&shard.follows)).collect();
        let slowest_ms = self.shards.iter().map(|shard| shard.position_ms).min().unwrap_or_default();
        let state = streams.into_iter().fold(slowest_ms.to_string(), |state, stream| state + " " + stream);
        access::digest(&state)[..16].to_owned()
    }

    /// Whether its data may go: a person has said so, or all of it came from a stream that the seed supersedes.
    fn may_go(&self, superseded: Option<&String>) -> bool {
        let holds_nothing_else = |shard: &&StreamReport| shard.follows.is_none() || shard.follows.as_ref() == superseded;
        self.spec.discard == Some(self.confirmation()) || self.shards.iter().all(holds_nothing_else)
    }

    /// Whether only a person can help, as far as that is known without the bucket. A load begins another stream, and so ends the wait.
    fn awaits_person(&self, seen: &Observation, reason: &str, source: &SourceStream) -> bool {
        let has_asked = said(seen, &self.table.name, &source.id).is_some_and(|said| said.confirmation.is_some());
        (reason != SOURCE_REPLACED || has_asked) && !self.may_go(Some(&source.id).filter(|_| reason == NEEDS_CLONE))
    }

    fn question(&self, seen: &Observation) -> Option<Question> {
        let second = seen.cluster.spec.bootstrap.source_store_ref.as_ref().map(|store| &store.name);
        let store = second.or(seen.cluster.archive_store_name())?.clone();
        Some(Question { store, path: self.spec.path.clone(), ask: Ask::Plan { moment: Moment::Latest, incarnation: None } })
    }
}

fn standbys(seen: &Observation) -> impl Iterator<Item = Standby<'_>> {
    tables::active(seen).filter_map(|spec| Standby::of(seen, &spec.name))
}

/// What to ask the bucket for the seeds that may begin.
pub(super) fn question(seen: &Observation) -> Option<Question> {
    let catalog = tables::catalog(seen);
    let may_begin = |standby: &Standby<'_>| {
        let (name, Some((reason, source))) = (&standby.table.name, standby.trouble()) else { return false };
        !standby.awaits_person(seen, reason, source) && failure(seen, name, &source.id).is_none() && fill::may_begin(catalog, name)
    };
    let next = standbys(seen).filter(|standby| catalog.feature_level >= FeatureLevel::SEEDS && may_begin(standby));
    next.filter_map(|standby| standby.question(seen)).find(|question| !seen.answers.contains_key(question))
}

impl Pass<'_> {
    /// Stages the next seed, and says of the others what they wait for.
    pub(super) fn begin_seeds(&mut self) {
        for standby in standbys(self.seen) {
            let name = &standby.table.name;
            let is_staged = self.catalog.named(name, TableState::Staged).is_some();
            let Some((reason, source)) = standby.trouble().filter(|_| !is_staged) else { continue };
            if let Some(failed) = failure(self.seen, name, &source.id) {
                self.show_seed(name, failed.clone());
                continue;
            }
            let begun = if standby.awaits_person(self.seen, reason, source) { Ok(None) } else { self.begin_seed(&standby, reason, source) };
            match begun.unwrap_or_else(Some) {
                Some(step) => self.tell_seed(name, &source.id, step),
                None => {
                    self.wait(format!("the seed of table {name} needs a confirmation"));
                    self.show_seed(name, request_for(&standby, source));
                }
            }
        }
    }

    /// None if it needs a confirmation.
    fn begin_seed(&mut self, standby: &Standby<'_>, reason: &str, source: &SourceStream) -> Result<Option<Step>, Step> {
        let (name, path, level) = (&standby.table.name, &standby.spec.path, self.catalog.feature_level);
        if level < FeatureLevel::SEEDS {
            return Err(Step::Waits(ErrorClass::WrongVersion, "a seed needs feature level 13: raise spec.featureLevel".to_owned()));
        }
        if !fill::may_begin(self.catalog, name) || self.next.loading().is_some() {
            return Err(Step::Works("waits until an earlier load or seed has ended".to_owned()));
        }
        let found = plan(self.seen, standby, source)?;
        let stream = |table: TableId| stream_name(stream_of(found.parent.incarnation, table));
        let table = found.tables.iter().find(|table| stream(table.table) == source.id).ok_or_else(|| {
            let message =
                format!("{path} does not hold the source's table yet: if this lasts, check mirror.seed.path and the source's archive");
            Step::Waits(ErrorClass::NothingToRestore, message)
        })?;
        let is_followed = |stream: &String| standby.shards.iter().any(|shard| shard.follows.as_ref() == Some(stream));
        // Some shards of an empty standby may have begun to follow the source itself.
        let itself = (reason == NEEDS_CLONE).then(|| source.id.clone());
        let supersedes = itself.or_else(|| replaced_by(found, table.table).map(stream).find(is_followed));
        if !standby.may_go(supersedes.as_ref()) {
            return Ok(None);
        }
        if found.feature_level > level {
            let message =
                format!("the source has feature level {}, and this cluster {level}: raise spec.featureLevel", found.feature_level);
            return Err(Step::Waits(ErrorClass::WrongVersion, message));
        }
        let cuts: Vec<ShardCut> = found.shards.iter().filter(|shard| shard.table == table.table).copied().collect();
        if cuts.iter().any(|shard| shard.cut.hlc.millis() < source.since_ms) {
            return Err(Step::Works("waits until the source has archived the beginning of its stream".to_owned()));
        }
        if let Some(time) = cuts.iter().find_map(|shard| fill::time_ahead(self.seen, shard.cut.hlc)) {
            return Err(Step::Waits(
                ErrorClass::ClockSkew,
                format!("the source has a write of {time}: wait until then, or correct the clocks"),
            ));
        }
        self.check_shards(name, cuts.len()).map_err(|message| Step::Waits(ErrorClass::InvalidTable, message))?;
        let seed = Some(Seed { stream: source.id.clone(), supersedes });
        let load = Load { request: String::new(), source: fill::place_of(found), build: found.parent.incarnation, seed };
        self.stage_filled(name, load, &cuts).map(Some)
    }

    /// Takes the next step for a staged seed. It goes on if its source is loaded again, or a table that is often replaced would never arrive.
    pub(super) fn go_on_seeding(&mut self, table: &Table, seed: &Seed) {
        let (name, old) = (&table.name, Standby::of(self.seen, &table.name));
        if let Some(failed) = failure(self.seen, name, &seed.stream) {
            self.show_seed(name, failed.clone());
            return self.drop_table(table.id);
        }
        if declared(self.seen, name).is_none() || old.as_ref().is_some_and(|old| !old.may_go(seed.supersedes.as_ref())) {
            return self.drop_table(table.id);
        }
        let step = self.fetching(table, REMEDIES).or_else(|| self.archiving(table)).or_else(|| self.adopting(table, seed));
        let step = step.map(|step| self.yield_to_loads(name, seed, step)).unwrap_or_else(|| match old {
            Some(old) => self.switch(old.table, table),
            None => Step::Waits(ErrorClass::QuorumLost, "a shard of the old table has no leader: repair its nodes".to_owned()),
        });
        self.tell_seed(name, &seed.stream, step);
    }

    /// A fault in the other region must not hold up the loads of this one.
    fn yield_to_loads(&self, name: &str, seed: &Seed, step: Step) -> Step {
        let problem = said(self.seen, name, &seed.stream).and_then(|said| said.problem.as_ref());
        let is_stuck = problem.is_some_and(|problem| has_lasted(self.seen, problem, SEED_RETRY_SECONDS));
        match step {
            Step::Waits(class, message) if is_stuck && load::is_any_open(self.seen) => {
                Step::Fails(class, format!("{message}; a KVLoad goes first"))
            }
            step => step,
        }
    }

    /// None once each shard can follow the source, and has its cold values in this cluster's bucket.
    fn adopting(&self, table: &Table, seed: &Seed) -> Option<Step> {
        table.shard_ids().find_map(|shard| {
            let Some((led, stream)) = self.leader(shard).and_then(|(_, _, led)| Some((led, led.stream.as_ref()?))) else {
                return Some(Step::Works("its shards are becoming standbys".to_owned()));
            };
            if stream.follows.as_ref() != Some(&seed.stream) {
                let message = "the archived table cannot follow the source: check that the source is a primary, and that its archive works";
                Some(Step::Fails(ErrorClass::NothingToRestore, message.to_owned()))
            } else if led.needs_source.is_some() {
                Some(Step::Works("cold values are being copied".to_owned()))
            } else {
                let message = "some cold values cannot be read: repair their objects, or delete their keys in the source";
                led.frozen.filter(|frozen| frozen.elsewhere_bytes > 0).map(|_| Step::Fails(ErrorClass::Damaged, message.to_owned()))
            }
        })
    }

    fn tell_seed(&mut self, name: &str, source: &str, step: Step) {
        let said = said(self.seen, name, source);
        let before = said.and_then(|said| said.problem.as_ref()).filter(|problem| problem.retryable);
        let failures = said.map_or(0, |said| said.failures) + i32::from(matches!(step, Step::Fails(..)));
        let (message, problem) = match step {
            Step::Works(message) => (message, None),
            Step::Waits(class, message) => (message.clone(), Some(status::problem(self.seen.now, before, class, message, true))),
            Step::Fails(class, message) => {
                let message = format!("{message}; the table is unchanged, and the seed begins again after {} s", pause_seconds(failures));
                (message.clone(), Some(status::problem(self.seen.now, None, class, message, false)))
            }
        };
        self.wait(format!("the seed of table {name}: {message}"));
        self.show_seed(name, SeedProgress { source: source.to_owned(), confirmation: None, failures, message, problem });
    }

    fn show_seed(&mut self, name: &str, progress: SeedProgress) {
        mirror::show_seed(self.seen, &mut self.decision.status, name, progress);
    }
}

fn request_for(standby: &Standby<'_>, source: &SourceStream) -> SeedProgress {
    let (confirmation, mismatch) =
        (standby.confirmation(), standby.spec.discard.as_ref().map_or("", |_| " (its present value does not match)"));
    let message = format!(
        "if mirror.address and mirror.user are right, the standby may hold data that its source lacks: save that, or force its promotion; to \
         drop it and copy the source, set mirror.seed.discard to \"{confirmation}\"{mismatch}"
    );
    SeedProgress { source: source.id.clone(), confirmation: Some(confirmation), message, ..SeedProgress::default() }
}

/// The tables that a KVLoad has replaced, one after the other, until this one served. A table that was dropped or seeded ends them.
fn replaced_by(found: &PlannedRestore, table: TableId) -> impl Iterator<Item = TableId> {
    let before = |next: &&TableDocument| {
        let load = serde_json::from_value::<Load>(next.settings.get(LOAD_SETTING)?.clone()).ok().filter(|load| load.seed.is_none());
        let switched_ms = load.and(next.lifetime.since_ms)?;
        found.all_tables.iter().find(|old| old.table < next.table && old.name == next.name && old.lifetime.until_ms == Some(switched_ms))
    };
    std::iter::successors(found.all_tables.iter().find(|of| of.table == table), before).skip(1).map(|old| old.table)
}

/// The newest state in the source's archive.
fn plan<'a>(seen: &'a Observation, standby: &Standby<'_>, source: &SourceStream) -> Result<&'a PlannedRestore, Step> {
    let no_archive = || Step::Waits(ErrorClass::ReferenceMissing, "a seed needs a bucket: add spec.archive".to_owned());
    let question = standby.question(seen).ok_or_else(no_archive)?;
    if let Some((class, message)) = seen.stores.get(&question.store).and_then(|store| store.problem.clone()) {
        return Err(Step::Waits(class, message));
    }
    match seen.answers.get(&question) {
        Some(Inquiry::Found(found)) => found.plan.as_ref().ok_or_else(no_archive)?.as_ref().map_err(|error| {
            let remedy = "check mirror.seed.path, and that spec.bootstrap.sourceStoreRef names the source's store";
            Step::Waits(origin::class_of(error), format!("{error}; {remedy}"))
        }),
        Some(Inquiry::Reading(Some(error))) => Err(Step::Waits(bucket::class_of(error), error.message.clone())),
        // Findings are read anew now and then, which ends no problem.
        _ => Err(match said(seen, &standby.table.name, &source.id).and_then(|progress| progress.problem.clone()) {
            Some(problem) if problem.retryable => Step::Waits(problem.class, problem.message),
            _ => Step::Works(format!("reading {}", question.path)),
        }),
    }
}
