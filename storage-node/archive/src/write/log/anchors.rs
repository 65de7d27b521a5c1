//! Whether the bucket holds the log that a new leader continues.
//!
//! A shard's *anchor* is the log object by which it reached its archived position. It travels and is stored with that position. A new leader looks
//! for it before its first upload of the shard, and again afterwards. From then on, the node's own last object tells an older copy of the bucket.
//!
//! A node cannot tell a lost object from an older copy, which may also lack checkpoint files and cold values. So a person accepts a loss, by a
//! *stand-in*: an empty file under the object's key. The node replaces it with a log object without entries, which dates the loss, and looks for
//! the object before it. The shard then starts anew from a checkpoint. Restores count the object as lost for every shard without a later one.
//! So the date is not before any entry that the node knows of, and a node that finds a dated stand-in goes by that date.

use super::{ArchiveSettings, Ask, guard::Guard, object_missing};
use crate::{
    Answered,
    format::{
        layout::{LifeId, Name},
        log_object::{self, EMPTY_BYTES, LogPlace},
    },
    store::{ObjectError, Request, Response},
    task::calls::Backoff,
};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::Hlc;

/// Maximum number of requests in flight.
const REQUESTS_MAX: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Anchors(BTreeMap<LogPlace, Search>);

/// The search for one anchor. Checks are those of the [`Guard`].
#[derive(Debug, Default)]
struct Search {
    /// When it began, or the date of a stand-in if that is later. The anchor and the objects before it are older.
    date: Hlc,
    /// The number of stand-ins in a row, from the anchor backwards. The search is at the object before them.
    lost: u64,
    next: Action,
    /// The check that the request in flight counts for.
    asked: Option<u64>,
    /// The last check in which the object was there, or 0.
    passed: u64,
    /// The last error, and the latest check when errors began.
    failure: Option<(ObjectError, u64)>,
    backoff: Backoff,
}

/// What a search does with its object.
#[derive(Clone, Copy, Debug, Default)]
enum Action {
    #[default]
    Look,
    /// Looks for the first object of its life. A crash loop can leave a life that still counts without seal and entry, but only a forgotten
    /// one has no log.
    LookForFirst,
    WriteDate,
    ReadDate,
}

impl Search {
    /// None if stand-ins reach back to the start of the log.
    fn object(&self, anchor: LogPlace) -> Option<LogPlace> {
        Some(LogPlace { seq: anchor.seq.checked_sub(self.lost)?, ..anchor })
    }
}

fn key(settings: &ArchiveSettings, LogPlace { incarnation, life, seq }: LogPlace) -> String {
    settings.layout.key(Name::Log(incarnation, life, seq))
}

/// Whether the document knows nothing of a life. Had that begun after the document, it or its successor would be an unknown peer.
fn may_be_forgotten(guard: &Guard, life: LifeId) -> bool {
    let Some(named) = &guard.registration.named_in else { return false };
    named.document.may_have_forgotten(life) && !guard.peers.iter().any(|peer| named.document.may_have_forgotten(*peer))
}

impl Anchors {
    /// Looks for these anchors from now on.
    pub(super) fn track(&mut self, now: Hlc, wanted: BTreeSet<LogPlace>) {
        self.0.retain(|anchor, search| wanted.contains(anchor) || search.asked.is_some());
        for anchor in wanted {
            self.0.entry(anchor).or_insert_with(|| Search { date: now, ..Search::default() });
        }
    }

    /// Whether a shard with this anchor may upload.
    pub(super) fn admits(&self, anchor: Option<LogPlace>) -> bool {
        anchor.is_none_or(|anchor| self.0.get(&anchor).is_some_and(|search| search.passed > 0))
    }

    /// Whether the search has ended, and has found a stand-in.
    pub(super) fn is_lost(&self, anchor: LogPlace) -> bool {
        self.0.get(&anchor).is_some_and(|search| search.passed > 0 && search.lost > 0)
    }

    /// The latest date of the stand-ins that were found, or zero.
    pub(super) fn lost_at(&self) -> Hlc {
        self.0.values().filter(|search| search.lost > 0).map(|search| search.date).max().unwrap_or_default()
    }

    /// The last check in which all anchors were there that have admitted an upload.
    pub(super) fn passed(&self) -> u64 {
        self.0.values().map(|search| search.passed).filter(|passed| *passed > 0).min().unwrap_or(u64::MAX)
    }

    /// Why an anchor was not found. That takes a later check, since a new cluster document may say that retention has deleted it.
    pub(super) fn error(&self, guard: &Guard) -> Option<&ObjectError> {
        self.0.values().filter_map(|search| search.failure.as_ref()).find(|(_, since)| *since < guard.passed()).map(|(error, _)| error)
    }

    /// What to ask the store now.
    pub(super) fn requests(&mut self, now_ms: u64, settings: &ArchiveSettings, guard: &Guard) -> Vec<(Ask, Request)> {
        let mut requests = Vec::new();
        let Some(named) = guard.registration.newest().filter(|_| guard.may_write() && !guard.is_waking(now_ms)) else { return requests };
        let room = REQUESTS_MAX - self.0.values().filter(|search| search.asked.is_some()).count();
        let mut waiting: Vec<_> = self.0.iter_mut().filter(|(_, search)| search.asked.is_none() && search.passed < guard.begun).collect();
        waiting.sort_by_key(|(_, search)| search.passed);
        for (anchor, search) in waiting {
            match search.object(*anchor).filter(|object| named.document.first_log(object.life) <= object.seq) {
                // No restore needs it.
                None => (search.passed, search.failure) = (u64::MAX, None),
                Some(object) if requests.len() < room && search.backoff.is_due(now_ms) => {
                    let seq = if matches!(search.next, Action::LookForFirst) { 0 } else { object.seq };
                    let key = key(settings, LogPlace { seq, ..object });
                    let request = match search.next {
                        Action::Look | Action::LookForFirst => Request::Head { key },
                        Action::WriteDate => Request::put(key, log_object::encode(object, 0, search.date, &[])),
                        Action::ReadDate => Request::get(key),
                    };
                    search.asked = Some(guard.begun);
                    requests.push((Ask::Anchor(*anchor), request));
                }
                Some(_) => {}
            }
        }
        requests
    }

    pub(super) fn answered(&mut self, now_ms: u64, settings: &ArchiveSettings, guard: &Guard, anchor: LogPlace, answered: Answered) {
        let Some(search) = self.0.get_mut(&anchor) else { return };
        let (Some(check), Some(object)) = (search.asked.take(), search.object(anchor)) else { return };
        let action = std::mem::take(&mut search.next);
        let seems_forgotten = answered.as_ref().is_err_and(ObjectError::is_not_found) && may_be_forgotten(guard, object.life);
        let missing = || object_missing(&settings.place, &settings.layout, &key(settings, object));
        let answered = match (action, seems_forgotten) {
            (Action::Look, true) => {
                search.next = Action::LookForFirst;
                return;
            }
            // The next check asks again, since a seal or gossip may be on its way.
            (Action::LookForFirst, true) => {
                (search.passed, search.failure, search.backoff) = (check, None, Backoff::default());
                return;
            }
            (Action::LookForFirst, false) => Err(answered.err().unwrap_or_else(missing)),
            _ => answered,
        };
        let since = search.failure.take().map_or(guard.begun, |(_, since)| since);
        match answered {
            Ok(Response::Size { size }) if size > EMPTY_BYTES => (search.passed, search.backoff) = (check, Backoff::default()),
            Ok(Response::Size { size }) if size < EMPTY_BYTES => search.next = Action::WriteDate,
            Ok(Response::Size { .. }) => search.next = Action::ReadDate,
            Ok(Response::Bytes { bytes, .. }) => match log_object::decode(&bytes, object) {
                Ok((footer, _)) => (search.lost, search.date) = (search.lost + 1, search.date.max(footer.made)),
                Err(_) => search.next = Action::WriteDate,
            },
            Ok(_) => search.lost += 1,
            Err(error) => {
                search.failure = Some((if error.is_not_found() { missing() } else { error }, since));
                search.backoff.fail(now_ms);
            }
        }
    }
}
