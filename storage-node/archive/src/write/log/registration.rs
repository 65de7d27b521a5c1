//! Looks for this process in the newest cluster document of its own object store.
//!
//! Gossip says that a process is registered, but not in which store, nor whether a copy of the volumes has replaced it since.

use super::{ArchiveSettings, Fence, archive_missing};
use crate::{
    Answered,
    format::{
        documents::{ClusterDocument, Document},
        layout::Name,
    },
    read::search::EndSearch,
    store::{ErrorClass, ObjectError, Request, Response},
    task::calls::Backoff,
};
use bytes::Bytes;

/// So many last bytes of a document hold its checksum.
const CHECKSUM_BYTES: usize = 24;

#[derive(Debug)]
pub(super) struct Registration {
    /// The last document that named this process.
    pub(super) named_in: Option<Named>,
    /// The search for the newest document, which is read once the search has ended. None while `named_in` counts as the newest.
    search: Option<EndSearch>,
    /// Why the last search did not find this process.
    pub(super) refusal: Option<ObjectError>,
    /// Why the last request failed.
    pub(super) error: Option<ObjectError>,
    is_asked: bool,
    backoff: Backoff,
}

#[derive(Debug)]
pub(super) struct Named {
    pub(super) document: ClusterDocument,
    /// Its last bytes, which tell it from another document of the same number.
    pub(super) checksum: Bytes,
}

impl Default for Registration {
    fn default() -> Registration {
        let search = Some(EndSearch::confirming(0));
        Registration { named_in: None, search, refusal: None, error: None, is_asked: false, backoff: Backoff::default() }
    }
}

impl Registration {
    /// Whether the last search found this process.
    pub(super) fn is_found(&self) -> bool {
        self.named_in.is_some() && self.refusal.is_none()
    }

    /// The newest document, unless it is being searched for.
    pub(super) fn newest(&self) -> Option<&Named> {
        self.named_in.as_ref().filter(|_| self.search.is_none())
    }

    /// The newest document may be another one by now.
    pub(super) fn search_again(&mut self) {
        let first = self.oldest_acceptable();
        self.search.get_or_insert(EndSearch::confirming(first));
    }

    /// A store whose documents end before this number holds an older copy of the archive.
    fn oldest_acceptable(&self) -> u64 {
        self.named_in.as_ref().map_or(0, |named| named.document.number)
    }

    pub(super) fn request(&mut self, now_ms: u64, settings: &ArchiveSettings) -> Option<Request> {
        let search = self.search.filter(|_| !self.is_asked && self.backoff.is_due(now_ms))?;
        self.is_asked = true;
        Some(match search.next() {
            Some(number) => Request::Head { key: key(settings, number) },
            None => Request::get(self.newest_key(settings, search)),
        })
    }

    fn newest_key(&self, settings: &ArchiveSettings, search: EndSearch) -> String {
        key(settings, search.end().saturating_sub(1).max(self.oldest_acceptable()))
    }

    pub(super) fn answered(&mut self, now_ms: u64, settings: &ArchiveSettings, answered: Answered) {
        (self.is_asked, self.error) = (false, None);
        let Some(mut search) = self.search else { return };
        match (search.next(), answered) {
            (_, Err(error)) if !error.is_not_found() => {
                self.error = Some(error);
                self.backoff.fail(now_ms);
            }
            (Some(number), answered) => {
                search.note(number, answered.is_ok());
                self.search = Some(search);
            }
            (None, answered) => {
                self.search = None;
                self.read_newest(settings, &self.newest_key(settings, search), answered.ok().map(Response::into_bytes));
                if self.refusal.is_some() || self.error.is_some() {
                    self.backoff.fail(now_ms);
                    self.search_again();
                } else {
                    self.backoff.succeed();
                }
            }
        }
    }

    fn read_newest(&mut self, settings: &ArchiveSettings, key: &str, bytes: Option<Bytes>) {
        match (bytes.map(|bytes| (ClusterDocument::decode(&bytes), bytes)), &self.named_in) {
            (Some((Err(error), _)), _) => {
                self.error = Some(ObjectError::damaged(key, format!("{error}; delete it, and the cluster uploads it again")))
            }
            (Some((Ok(document), bytes)), _) if document.names(settings.life) => {
                let checksum = Bytes::copy_from_slice(&bytes[bytes.len().saturating_sub(CHECKSUM_BYTES)..]);
                (self.named_in, self.refusal) = (Some(Named { document, checksum }), None);
            }
            (Some((Ok(newest), _)), Some(named)) => self.refusal = Some(left_out(settings, key, &named.document, &newest)),
            (None, _) | (_, None) => self.refusal = Some(archive_missing(&settings.place, &settings.layout)),
        }
    }
}

pub(super) fn key(settings: &ArchiveSettings, number: u64) -> String {
    settings.layout.key(Name::Cluster(settings.incarnation, number))
}

/// A cluster leaves out a process that its leader does not hear. Only a copy of the volumes replaces it, and all its peers with it.
fn left_out(settings: &ArchiveSettings, key: &str, known: &ClusterDocument, newest: &ClusterDocument) -> ObjectError {
    let store = known.lives.iter().find(|named| named.life == settings.life).map(|named| named.store);
    if newest.lives.iter().any(|named| Some(named.store) == store) && known.life_ids().is_disjoint(&newest.life_ids()) {
        return ObjectError::new(ErrorClass::ForeignOwner, Fence::Superseded.to_string());
    }
    let message = format!("{key} does not name this process, so it uploads nothing: check that it reaches the leader of the first shard");
    ObjectError::new(ErrorClass::Unreachable, message)
}
