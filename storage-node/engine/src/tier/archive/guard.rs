//! Whether this process may write to its object store, and the beat that says that the path is in use.

use super::{ArchiveSettings, Ask, archive_missing, registration::Registration};
use crate::{
    objects::{ErrorClass, ObjectError, Request, Response},
    tier::{
        Answered,
        calls::Backoff,
        documents::{Beat, Document, Owner},
        layout::Name,
        limits::BEAT_PERIOD_MS,
    },
};

#[derive(Debug, Default)]
pub(super) struct Guard {
    pub(super) leads_beat: bool,
    owner: Standing,
    pub(super) registration: Registration,
    /// When OWNER was last read and understood.
    read_ms: Option<u64>,
    reading: bool,
    owner_backoff: Backoff,
    /// When BEAT was last written.
    beat_ms: Option<u64>,
    beating: bool,
    beat_backoff: Backoff,
    beats: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Standing {
    #[default]
    Unknown,
    Ours,
    Foreign,
    Missing,
}

fn is_over(since_ms: Option<u64>, now_ms: u64) -> bool {
    since_ms.is_none_or(|since_ms| now_ms.saturating_sub(since_ms) >= BEAT_PERIOD_MS)
}

impl Guard {
    /// Whether OWNER named this incarnation when it was last read, and a cluster document names this process.
    pub(super) fn may_write(&self) -> bool {
        self.owner == Standing::Ours && self.registration.is_found()
    }

    /// Whether OWNER was read so recently that no claimant can have watched the beat since. After an outage the path may be another's.
    pub(super) fn is_fresh(&self, now_ms: u64) -> bool {
        self.read_ms.is_some_and(|read_ms| now_ms.saturating_sub(read_ms) < 2 * BEAT_PERIOD_MS)
    }

    /// Whether a beat of this process was stored.
    pub(super) fn has_written(&self) -> bool {
        self.beat_ms.is_some()
    }

    pub(super) fn has_lost_path(&self) -> bool {
        matches!(self.owner, Standing::Foreign | Standing::Missing)
    }

    /// What to ask the store now.
    pub(super) fn requests(&mut self, now_ms: u64, settings: &ArchiveSettings) -> Vec<(Ask, Request)> {
        let mut requests = Vec::new();
        if !self.reading && is_over(self.read_ms, now_ms) && self.owner_backoff.is_due(now_ms) {
            self.reading = true;
            requests.push((Ask::Owner, Request::get(settings.layout.key(Name::Owner))));
        }
        requests.extend(self.registration.request(now_ms, settings).map(|request| (Ask::Registration, request)));
        // Every process writes one, so that an idle node finds out that its identity may only read.
        let is_due = !self.has_written() || (self.leads_beat && is_over(self.beat_ms, now_ms));
        if is_due && self.may_write() && !self.beating && self.beat_backoff.is_due(now_ms) {
            self.beating = true;
            self.beats += 1;
            let beat = Beat { incarnation: settings.incarnation, life: settings.life, count: self.beats };
            requests.push((Ask::Beat, Request::put(settings.layout.key(Name::Beat(settings.incarnation)), beat.encode())));
        }
        requests
    }

    pub(super) fn owner_read(&mut self, now_ms: u64, settings: &ArchiveSettings, answered: Answered) -> Result<(), ObjectError> {
        self.reading = false;
        let key = settings.layout.key(Name::Owner);
        let result = answered.and_then(|response| match response {
            Response::Bytes { bytes, .. } => Owner::decode(&bytes).map_err(|error| ObjectError::damaged(&key, error)),
            other => Err(ObjectError::new(ErrorClass::Internal, format!("{key}: not an answer to a read: {other:?}"))),
        });
        match result {
            Ok(owner) if owner.cluster == settings.cluster && owner.incarnation == settings.incarnation => {
                self.owner = Standing::Ours;
                self.read_ms = Some(now_ms);
                self.owner_backoff.succeed();
                Ok(())
            }
            Ok(owner) => {
                self.owner = Standing::Foreign;
                self.read_ms = Some(now_ms);
                let Owner { cluster, incarnation, .. } = owner;
                let message = format!(
                    "{key} names cluster {cluster}, incarnation {incarnation}, as the owner of the path: this cluster has stopped archiving"
                );
                Err(ObjectError::new(ErrorClass::ForeignOwner, message))
            }
            Err(error) if error.is_not_found() => {
                if std::mem::replace(&mut self.owner, Standing::Missing) != Standing::Missing {
                    self.registration.revoke();
                }
                self.owner_backoff.fail(now_ms);
                Err(archive_missing(&settings.place, &settings.layout))
            }
            // A store that does not answer is still the same store.
            Err(error) => {
                self.owner_backoff.fail(now_ms);
                Err(error)
            }
        }
    }

    pub(super) fn beat_written(&mut self, now_ms: u64, answered: Answered) -> Result<(), ObjectError> {
        self.beating = false;
        match answered {
            Ok(_) => {
                self.beat_ms = Some(now_ms);
                self.beat_backoff.succeed();
                Ok(())
            }
            Err(error) => {
                self.beat_backoff.fail(now_ms);
                Err(error)
            }
        }
    }
}
