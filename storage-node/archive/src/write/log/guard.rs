//! Whether this process may write to its object store, and the heartbeat that says that the path is in use.
//!
//! A *check* is four small reads at once, one for each [`Probe`]. Checks are numbered, and a read counts for all checks that began before it was
//! sent. One begins after every upload of log, and otherwise every few seconds: so also right after the process was frozen.

use super::{
    ArchiveSettings, Ask, Fence, archive_missing, object_missing,
    registration::{self, Registration},
};
use crate::{
    Answered,
    format::{
        documents::{Beat, Document, Owner},
        layout::{LifeId, Name},
        log_object::{EMPTY_BYTES, LogPlace},
    },
    limits::{BEAT_PERIOD_MS, CHECK_FRESH_MS, CHECK_PERIOD_MS, KEY_WRITE_PERIOD_MS},
    store::{ErrorClass, ObjectError, Range, Request, Response},
    task::calls::Backoff,
};
use strata_base::planted::{Mistake, planted};

/// What must hold for a check to pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Probe {
    /// OWNER names this incarnation.
    Owner,
    /// The cluster document that names this process is unchanged.
    SameDocument,
    /// No cluster document follows that one.
    NoNextDocument,
    /// The last log object of this store is there, so the bucket is no older copy.
    LastObject,
}

const PROBES: [Probe; 4] = [Probe::Owner, Probe::SameDocument, Probe::NoNextDocument, Probe::LastObject];

#[derive(Debug, Default)]
struct ProbeState {
    /// The check that the request in flight counts for, and its key.
    asked: Option<(u64, String)>,
    /// The last check that it has passed.
    passed: u64,
    /// Why the store's last answer forbids writing. A failed request leaves this alone: a store that does not answer is still the same store.
    refusal: Option<ObjectError>,
    /// Why the last request failed.
    error: Option<ObjectError>,
    backoff: Backoff,
}

enum Outcome {
    Passed,
    Refused(ObjectError),
    AskAgain,
}

#[derive(Debug, Default)]
pub(super) struct Guard {
    pub(super) registration: Registration,
    /// The last log object that this store has uploaded, in this process or an earlier one.
    pub(super) last_object: Option<LogPlace>,
    /// That object, if a [stand-in](super::anchors) was found in its place.
    pub(super) stand_in: Option<LogPlace>,
    /// The process that was last heard of each other node.
    pub(super) peers: Vec<LifeId>,
    probes: [ProbeState; PROBES.len()],
    /// The number of the latest check, from 1 on.
    pub(super) begun: u64,
    begun_ms: Option<u64>,
    /// The first check after the process was last frozen.
    after_freeze: u64,
    /// When a check last passed.
    passed_ms: Option<u64>,
    /// Whether OWNER lists this incarnation among the earlier ones.
    has_successor: bool,
    pub(super) leads_beat: bool,
    /// When BEAT was last written; none if that failed.
    beat_ms: Option<u64>,
    /// Whether a heartbeat of this process was stored.
    pub(super) has_written: bool,
    beating: bool,
    beat_backoff: Backoff,
    beats: u64,
}

/// The clock may have been stepped back.
fn is_over(since_ms: Option<u64>, period_ms: u64, now_ms: u64) -> bool {
    since_ms.is_none_or(|since_ms| now_ms.abs_diff(since_ms) >= period_ms)
}

impl Guard {
    /// Whether a check has passed, and nothing that was read since speaks against it.
    pub(super) fn may_write(&self) -> bool {
        self.passed() > 0 && self.registration.is_found() && self.refusal().is_none()
    }

    /// Begins a check, and returns its number.
    pub(super) fn begin_check(&mut self, now_ms: u64) -> u64 {
        if self.has_missed_check(now_ms) {
            self.after_freeze = self.begun + 1;
        }
        (self.begun, self.begun_ms) = (self.begun + 1, Some(now_ms));
        self.begun
    }

    fn has_missed_check(&self, now_ms: u64) -> bool {
        is_over(self.begun_ms, 2 * CHECK_PERIOD_MS, now_ms)
    }

    /// Whether no check has passed since the process was frozen.
    pub(super) fn is_waking(&self, now_ms: u64) -> bool {
        self.has_missed_check(now_ms) || self.passed() < self.after_freeze
    }

    /// The number of the last check that has passed.
    pub(super) fn passed(&self) -> u64 {
        self.probes.iter().map(|probe| probe.passed).min().unwrap_or(0)
    }

    /// Whether a check has just passed, so that an upload is unlikely to be in vain.
    pub(super) fn is_fresh(&self, now_ms: u64) -> bool {
        self.may_write() && !self.is_waking(now_ms) && !is_over(self.passed_ms, CHECK_FRESH_MS, now_ms)
    }

    pub(super) fn has_lost_path(&self) -> bool {
        self.probes[Probe::Owner as usize].refusal.is_some()
    }

    pub(super) fn fence(&self) -> Option<Fence> {
        let is_foreign = |refusal: &Option<ObjectError>| refusal.as_ref().is_some_and(|error| error.class == ErrorClass::ForeignOwner);
        // A late request of an ancestor may have put its own name back. The cluster then claims the path again.
        let has_no_ancestor = self.registration.named_in.as_ref().is_some_and(|named| named.document.parent.is_none());
        let is_archive_gone = self.registration.refusal.as_ref().is_some_and(ObjectError::is_not_found) && self.passed() > 0;
        if is_foreign(&self.probes[Probe::Owner as usize].refusal) && (self.has_successor || has_no_ancestor || is_archive_gone) {
            return Some(Fence::TakenOver);
        }
        is_foreign(&self.registration.refusal).then_some(Fence::Superseded)
    }

    /// Why the store's contents forbid writing.
    pub(super) fn refusal(&self) -> Option<&ObjectError> {
        self.probes.iter().find_map(|probe| probe.refusal.as_ref()).or(self.registration.refusal.as_ref())
    }

    /// Why the store cannot be read.
    pub(super) fn error(&self) -> Option<&ObjectError> {
        self.probes.iter().find_map(|probe| probe.error.as_ref()).or(self.registration.error.as_ref())
    }

    /// What to ask the store now. `has_upload` says whether a log object waits to be sent.
    pub(super) fn requests(&mut self, now_ms: u64, settings: &ArchiveSettings, has_upload: bool) -> Vec<(Ask, Request)> {
        // Every process writes one heartbeat before any log: audits look for it, and an idle node finds out that its identity may only read.
        let is_beat_due = self.beat_ms.is_none() || (self.leads_beat && is_over(self.beat_ms, BEAT_PERIOD_MS, now_ms));
        let has_beat = is_beat_due && !self.beating && self.beat_backoff.is_due(now_ms);
        let needs_check = has_upload && !self.is_fresh(now_ms) && self.passed() == self.begun;
        if needs_check || is_over(self.begun_ms, CHECK_PERIOD_MS, now_ms) {
            self.begin_check(now_ms);
        }
        let mut requests: Vec<_> = PROBES.into_iter().filter_map(|probe| self.ask(now_ms, settings, probe)).collect();
        requests.extend(self.registration.request(now_ms, settings).map(|request| (Ask::Registration, request)));
        if has_beat && self.may_write() && !self.is_waking(now_ms) {
            (self.beating, self.beats) = (true, self.beats + 1);
            let beat = Beat { incarnation: settings.incarnation, life: settings.life, count: self.beats };
            requests.push((Ask::Beat, Request::put(settings.layout.key(Name::Beat(settings.incarnation)), beat.encode())));
        }
        requests
    }

    fn ask(&mut self, now_ms: u64, settings: &ArchiveSettings, probe: Probe) -> Option<(Ask, Request)> {
        let state = &self.probes[probe as usize];
        if state.passed == self.begun || state.asked.is_some() || !state.backoff.is_due(now_ms) {
            return None;
        }
        let request = self.request(settings, probe)?;
        self.probes[probe as usize].asked = Some((self.begun, request.key().to_owned()));
        Some((Ask::Probe(probe), request))
    }

    /// None while the probe waits for the newest document.
    fn request(&self, settings: &ArchiveSettings, probe: Probe) -> Option<Request> {
        let named = self.registration.newest();
        let document = |ahead| Some(registration::key(settings, named?.document.number + ahead));
        Some(match probe {
            Probe::Owner => Request::get(settings.layout.key(Name::Owner)),
            Probe::SameDocument => Request::Get { key: document(0)?, range: Range::Last(named?.checksum.len() as u64) },
            Probe::NoNextDocument => Request::Head { key: document(1)? },
            Probe::LastObject => match self.last_object {
                // The document names this process, so no life of this store began after it.
                Some(LogPlace { incarnation, life, seq })
                    if named?.document.first_log(life) <= seq && !named?.document.may_have_forgotten(life) =>
                {
                    Request::Head { key: settings.layout.key(Name::Log(incarnation, life, seq)) }
                }
                // There is none that retention keeps.
                _ => Request::Head { key: document(0)? },
            },
        })
    }

    pub(super) fn probed(&mut self, now_ms: u64, settings: &ArchiveSettings, probe: Probe, answered: Answered) {
        let Some((check, key)) = self.probes[probe as usize].asked.take() else { return };
        let outcome = match answered {
            Err(error) if !error.is_not_found() => Err(error),
            answered => self.judge(settings, probe, &key, answered.ok()),
        };
        let passed_before = self.passed();
        let state = &mut self.probes[probe as usize];
        state.error = outcome.as_ref().err().cloned();
        match outcome {
            Ok(Outcome::Passed) => *state = ProbeState { passed: check, ..ProbeState::default() },
            Ok(Outcome::AskAgain) => {}
            Ok(Outcome::Refused(refusal)) => {
                state.refusal = Some(refusal);
                state.backoff.fail(now_ms);
            }
            Err(_) => state.backoff.fail(now_ms),
        }
        if self.passed() > passed_before {
            self.passed_ms = Some(now_ms);
        }
    }

    fn judge(&mut self, settings: &ArchiveSettings, probe: Probe, key: &str, found: Option<Response>) -> Result<Outcome, ObjectError> {
        let is_unchanged = match (probe, found) {
            (Probe::Owner, Some(response)) => return self.judge_owner(settings, key, &response.into_bytes()),
            (Probe::Owner, None) => return Ok(Outcome::Refused(archive_missing(&settings.place, &settings.layout))),
            (Probe::LastObject, Some(response)) => {
                self.stand_in = match (response, settings.layout.parse(key)) {
                    (Response::Size { size }, Ok(Name::Log(incarnation, life, seq))) if size <= EMPTY_BYTES => {
                        Some(LogPlace { incarnation, life, seq })
                    }
                    _ => None,
                };
                return Ok(Outcome::Passed);
            }
            // The answer is about an earlier document or object.
            _ if self.request(settings, probe).is_none_or(|request| request.key() != key) => return Ok(Outcome::AskAgain),
            // The cluster document stood in for a log object.
            (Probe::LastObject, None) if !matches!(settings.layout.parse(key), Ok(Name::Log(..))) => false,
            (Probe::LastObject, None) => return Ok(Outcome::Refused(object_missing(&settings.place, &settings.layout, key))),
            (Probe::SameDocument, found) => {
                found.map(Response::into_bytes).as_ref() == self.registration.newest().map(|named| &named.checksum)
            }
            (Probe::NoNextDocument, found) => found.is_none() || planted(Mistake::TwinUnnoticed),
        };
        if is_unchanged {
            return Ok(Outcome::Passed);
        }
        self.registration.search_again();
        Ok(Outcome::AskAgain)
    }

    fn judge_owner(&mut self, settings: &ArchiveSettings, key: &str, bytes: &[u8]) -> Result<Outcome, ObjectError> {
        let owner = Owner::decode(bytes).map_err(|error| ObjectError::damaged(key, error))?;
        self.has_successor = owner.succeeds(settings.incarnation);
        let Owner { cluster, incarnation, .. } = owner;
        if cluster == settings.cluster && incarnation == settings.incarnation {
            return Ok(Outcome::Passed);
        }
        let message = format!(
            "{key} names cluster {cluster}, incarnation {incarnation}, as the owner of the path: this cluster has stopped archiving"
        );
        Ok(Outcome::Refused(ObjectError::new(ErrorClass::ForeignOwner, message)))
    }

    pub(super) fn beat_written(&mut self, now_ms: u64, answered: Answered) -> Result<(), ObjectError> {
        (self.beating, self.beat_ms) = (false, answered.is_ok().then_some(now_ms));
        if let Err(error) = answered {
            self.beat_backoff.fail(now_ms);
            // Nodes that start together take turns at this key, and archive nothing until then. Longer pauses would leave turns unused.
            if error.class == ErrorClass::Throttled {
                self.beat_backoff.shorten(now_ms + KEY_WRITE_PERIOD_MS);
            }
            return Err(error);
        }
        self.has_written = true;
        self.beat_backoff.succeed();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_that_start_together_use_every_turn_of_a_store_that_takes_one_heartbeat_a_second() {
        let mut guards: Vec<Guard> = std::iter::repeat_with(Guard::default).take(30).collect();
        let mut free_ms = 0;
        for now_ms in (0..31_000_u64).step_by(100) {
            for guard in guards.iter_mut().filter(|guard| !guard.has_written && guard.beat_backoff.is_due(now_ms)) {
                if now_ms < free_ms {
                    guard.beat_written(now_ms, Err(ObjectError::new(ErrorClass::Throttled, "too often"))).expect_err("it is reported");
                } else {
                    guard.beat_written(now_ms, Ok(Response::Done)).expect("it is stored");
                    free_ms = now_ms + 1_000;
                }
            }
        }
        assert_eq!(guards.iter().filter(|guard| guard.has_written).count(), 30);
    }
}
