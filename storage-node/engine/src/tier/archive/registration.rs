//! Looks for this process in the cluster documents of its own object store.
//!
//! Gossip says that a life is registered, but not in which store. A node with another endpoint than the first shard's leader may face an empty
//! bucket, or a stale copy, whose OWNER is right. Only the original holds a document that was written after this process started.

use super::{ArchiveSettings, archive_missing};
use crate::{
    objects::{ObjectError, Request, Response},
    tier::{
        Answered,
        calls::Backoff,
        documents::{ClusterDocument, Document},
        layout::Name,
        limits::REGISTRATION_DOCUMENTS_MAX,
        search::EndSearch,
    },
};

#[derive(Debug, Default)]
pub(super) struct Registration {
    stage: Stage,
    is_asked: bool,
    backoff: Backoff,
}

#[derive(Debug)]
enum Stage {
    /// Searches for the newest document.
    Searching(EndSearch),
    /// Reads documents, newest first.
    Reading {
        number: u64,
        oldest: u64,
        /// A document that did not decode, and may have named this process.
        damage: Option<ObjectError>,
    },
    Found,
}

impl Default for Stage {
    fn default() -> Stage {
        Stage::Searching(EndSearch::confirming(0))
    }
}

impl Registration {
    pub(super) fn is_found(&self) -> bool {
        matches!(self.stage, Stage::Found)
    }

    /// The store may be another one by now.
    pub(super) fn revoke(&mut self) {
        if self.is_found() {
            *self = Registration::default();
        }
    }

    pub(super) fn request(&mut self, now_ms: u64, settings: &ArchiveSettings) -> Option<Request> {
        if self.is_asked || !self.backoff.is_due(now_ms) {
            return None;
        }
        let request = match &self.stage {
            Stage::Searching(search) => Request::Head { key: key(settings, search.next()?) },
            Stage::Reading { number, .. } => Request::get(key(settings, *number)),
            Stage::Found => return None,
        };
        self.is_asked = true;
        Some(request)
    }

    pub(super) fn answered(&mut self, now_ms: u64, settings: &ArchiveSettings, answered: Answered) -> Result<(), ObjectError> {
        self.is_asked = false;
        let result = match answered {
            Ok(response) => self.advance(settings, Some(response)),
            Err(error) if error.is_not_found() => self.advance(settings, None),
            Err(error) => Err(error),
        };
        result.inspect_err(|_| self.backoff.fail(now_ms))
    }

    /// After an error the search begins anew.
    fn advance(&mut self, settings: &ArchiveSettings, response: Option<Response>) -> Result<(), ObjectError> {
        let missing = || archive_missing(&settings.place, &settings.layout);
        self.stage = match std::mem::take(&mut self.stage) {
            Stage::Searching(mut search) => {
                search.note(search.next().expect("a search that has ended asks nothing"), response.is_some());
                let (end, oldest) = (search.end(), search.end().saturating_sub(REGISTRATION_DOCUMENTS_MAX));
                match search.next() {
                    Some(_) => Stage::Searching(search),
                    None => Stage::Reading { number: end.checked_sub(1).ok_or_else(missing)?, oldest, damage: None },
                }
            }
            Stage::Reading { number, oldest, damage } => {
                let (is_named, damage) = match names_life(settings, number, response) {
                    Ok(is_named) => (is_named, damage),
                    Err(error) => (false, Some(error)),
                };
                match is_named {
                    true => Stage::Found,
                    false if number > oldest => Stage::Reading { number: number - 1, oldest, damage },
                    false => return Err(damage.unwrap_or_else(missing)),
                }
            }
            Stage::Found => Stage::Found,
        };
        Ok(())
    }
}

fn key(settings: &ArchiveSettings, number: u64) -> String {
    settings.layout.key(Name::Cluster(settings.incarnation, number))
}

fn names_life(settings: &ArchiveSettings, number: u64, response: Option<Response>) -> Result<bool, ObjectError> {
    let Some(Response::Bytes { bytes, .. }) = response else { return Ok(false) };
    let document = ClusterDocument::decode(&bytes).map_err(|error| ObjectError::damaged(&key(settings, number), error))?;
    Ok(document.lives.iter().any(|named| named.life == settings.life))
}
