//! Who may write below a path: read OWNER, watch the newest incarnation's BEAT where that is not enough, write the new OWNER.
//!
//! ```text
//! read OWNER ─► absent ────────────────────────────────────► initialise: write OWNER ─► read it back ─► Taken
//!           ├─► ours ───────────────────────────────────────────────────────────────────────────────► Taken
//!           ├─► same namespace, its KVCluster is gone ─────► write OWNER ─► read it back ────────────► Taken
//!           └─► another ─► watch BEAT for three periods ─┬─► stands: as above
//!                                                        └─► moves again and again: Refused, naming the owner
//! ```
//!
//! - Only an observed change counts, neither the value of a beat nor any clock's opinion of its age. The watch counts its own milliseconds,
//!   and only while reads succeed: it ends when three whole periods passed between the first read and one that is still the same. What an earlier
//!   claimant of the same cluster saw of that beat counts, too ([`Takeover::after`]): it can only shorten the watch, and never refuses.
//! - A change counts when it was read twice, since a bit may flip on the way, and begins the watch anew. It takes two of them to refuse, the last of
//!   them after two periods: a dead owner's last beats may take effect late, and nobody would ask again.
//! - An error of access is never an absence: whatever is not `NotFound` is repeated for ever, and shown.
//! - An existing OWNER never leads to initialise ([`Intent::Initialise`] is refused).
//! - The last act aborts unfinished multipart uploads of the predecessor. It is a kindness: one request at a time, and none is repeated.
//!
//! Not done here, and why: no lock. Two claimants of a free path may both believe they took it; the one whose OWNER was overwritten finds
//! out by [`super::log`] within seconds, and their incarnations never share a key but OWNER.

use crate::{
    Call, Place, TaskEvent,
    format::{
        documents::{Document, OwnedIncarnation, Owner},
        layout::{Layout, Name},
    },
    limits::{BEAT_PERIOD_MS, BEAT_PERIODS_WATCHED, SIGHTING_AGE_MS_MAX},
    store::{ObjectError, Request, Response, Upload},
    task::{Client, Progress, Task},
};
use bytes::Bytes;
use strata_base::{
    IncarnationId,
    planted::{Mistake, planted},
};

/// What the claimant wants to do with the path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intent {
    /// Begin with an empty cluster: only where nobody ever was.
    Initialise,
    /// Restore from what lies there.
    Continue,
    /// Go on with an incarnation that was published. It never takes the path back from a successor, since no restore would see its writes.
    Resume,
}

/// Who claims a path.
#[derive(Clone, Debug)]
pub struct Claim {
    /// The bucket.
    pub place: Place,
    /// The path within.
    pub layout: Layout,
    /// What for.
    pub intent: Intent,
    /// The OWNER to write. Its `incarnations` need only hold the new one: those of the OWNER found come before it.
    pub owner: Owner,
    /// Incarnations that an explicit restore leaves behind: they no longer count as leaves.
    pub retire: Vec<IncarnationId>,
    /// The UID of a KVCluster of the same namespace that Kubernetes, asked live, no longer has.
    pub gone: Option<String>,
}

/// What the host must do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TakeoverEffect {
    /// Ask the store.
    Call(Call),
    /// The path is ours: OWNER reads back as this document. Comes once.
    Taken(Owner),
    /// The path is not ours. Comes once, and nothing after it.
    Refused(Refusal),
}

/// Why a path was not taken.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Its owner lives.
    #[error("{path} belongs to the living cluster {} (KVCluster {}, incarnation {}): its heartbeat is still advancing; choose another archive path, or delete that cluster first", owner.cluster, owner.kv_cluster_uid, owner.incarnation)]
    OwnerLives {
        /// The path.
        path: String,
        /// Whose it is.
        owner: Box<Owner>,
    },
    /// The claimant had the path, and a successor has it now.
    #[error("{path} was taken over by cluster {} (KVCluster {}, incarnation {}): use that cluster, and retire this one once you have saved its unarchived writes. If it was deleted before it wrote a cluster document, delete {path}/OWNER and restart the nodes of this one", owner.cluster, owner.kv_cluster_uid, owner.incarnation)]
    TakenOver {
        /// The path.
        path: String,
        /// Whose it is.
        owner: Box<Owner>,
    },
    /// A cluster lies there, and the claim is for an empty path.
    #[error("{path} already holds cluster {} (KVCluster {}): bootstrap policy RestoreIfExists or RestoreOnly continues it, InitOnly needs an empty path", owner.cluster, owner.kv_cluster_uid)]
    PathInUse {
        /// The path.
        path: String,
        /// Whose it is.
        owner: Box<Owner>,
    },
}

/// What follows from OWNER alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Nobody ever was here, or the owner is known to be gone: write OWNER.
    Write,
    /// OWNER already says what the claim says.
    Ours,
    /// Watch the beat of this incarnation.
    Watch(IncarnationId),
    /// The claim is for an empty path, and this one is not; or a successor has it.
    InUse,
}

/// Decides from what OWNER says; `None` where the store said that there is none.
pub fn decide(found: Option<&Owner>, claim: &Claim) -> Decision {
    let Some(found) = found else { return Decision::Write };
    let (wanted, same_cluster) = (&claim.owner, found.cluster == claim.owner.cluster);
    if same_cluster && found.incarnation == wanted.incarnation && found.kv_cluster_uid == wanted.kv_cluster_uid {
        return Decision::Ours;
    }
    if claim.intent == Intent::Initialise || (claim.intent == Intent::Resume && found.succeeds(wanted.incarnation)) {
        return Decision::InUse;
    }
    let gone = found.namespace_uid == wanted.namespace_uid && claim.gone.as_ref() == Some(&found.kv_cluster_uid);
    if gone { Decision::Write } else { Decision::Watch(found.incarnation) }
}

/// A beat that was seen to stand, in milliseconds of the clock that the claim is stepped by.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sighting {
    /// Whose.
    pub incarnation: IncarnationId,
    /// What it says; `None` where the store says that there is none.
    pub beat: Option<Bytes>,
    /// When that was first read.
    pub first_ms: u64,
    /// When it was last read, and still the same.
    pub last_ms: u64,
}

/// How often a beat is read while it is watched, in milliseconds.
const LOOK_MS: u64 = 5_000;

/// How often a beat moves until its owner lives: once may be the last request of the dead.
const MOVES_OF_THE_LIVING: u32 = 2;

/// For how long a beat that still moves was watched by then, in milliseconds. Of the dead several requests may take effect late, and soon after
/// their death; only the living go on.
const LIVING_WATCHED_MS: u64 = 2 * BEAT_PERIOD_MS;

/// The take-over of a path.
#[derive(Debug)]
pub struct Takeover {
    task: Task<()>,
    status: Progress<Status>,
}

#[derive(Clone, Debug, Default)]
struct Status {
    watched: Option<Owner>,
    /// That of an earlier claimant, until this one has read the beat.
    sighting: Option<Sighting>,
    /// The result, until the host is told.
    result: Option<TakeoverEffect>,
}

impl Takeover {
    /// A claim that nothing was done for yet; begins with the first [`TaskEvent::Tick`].
    pub fn new(claim: Claim) -> Takeover {
        let status = Progress::default();
        Takeover { task: Task::new(|client| Claimant { client, claim, status: status.clone(), look_at_ms: 0 }.run()), status }
    }

    /// The claim, after what an earlier claimant of this cluster saw of the beat. It counts where the same beat still stands, and unless it is too
    /// old: whoever the path belongs to may have taken it anew since.
    #[must_use]
    pub fn after(self, earlier: Option<Sighting>) -> Takeover {
        self.status.update(|status| status.sighting = earlier);
        self
    }

    /// What was seen of the beat that is watched, by this claimant or by an earlier one.
    pub fn sighting(&self) -> Option<Sighting> {
        self.status.get().sighting
    }

    /// What keeps it from going on, while the store fails.
    pub fn problem(&self) -> Option<&ObjectError> {
        self.task.problem()
    }

    /// The owner whose beat is being watched.
    pub fn watched(&self) -> Option<Owner> {
        self.status.get().watched
    }

    /// Takes one event at `now_ms`, in milliseconds of a clock that never falls back.
    pub fn step(&mut self, now_ms: u64, event: TaskEvent) -> Vec<TakeoverEffect> {
        let (calls, mut result) = (self.task.step(now_ms, event), None);
        self.status.update(|status| result = status.result.take());
        // The result comes first, so that the host can stop before any upload is aborted.
        result.into_iter().chain(calls.into_iter().map(TakeoverEffect::Call)).collect()
    }
}

/// The code of a [`Takeover`].
struct Claimant {
    client: Client,
    claim: Claim,
    status: Progress<Status>,
    /// When the next read of a beat is due.
    look_at_ms: u64,
}

impl Claimant {
    async fn run(mut self) {
        match self.take_path().await {
            Ok(owner) => {
                self.status.update(|status| status.result = Some(TakeoverEffect::Taken(owner)));
                self.abort_uploads().await;
            }
            Err(refusal) => self.status.update(|status| status.result = Some(TakeoverEffect::Refused(refusal))),
        }
    }

    async fn take_path(&mut self) -> Result<Owner, Refusal> {
        let path = self.claim.layout.path().to_owned();
        let mut found = self.read_owner().await;
        loop {
            match (decide(found.as_ref(), &self.claim), found.clone().map(Box::new)) {
                (Decision::Write, _) | (_, None) => {}
                (Decision::Ours, Some(owner)) => return Ok(*owner),
                (Decision::InUse, Some(owner)) if owner.succeeds(self.claim.owner.incarnation) => {
                    return Err(Refusal::TakenOver { path, owner });
                }
                (Decision::InUse, Some(owner)) => return Err(Refusal::PathInUse { path, owner }),
                (Decision::Watch(incarnation), Some(owner)) => {
                    self.status.update(|status| status.watched = found);
                    let is_alive = self.is_alive(incarnation).await;
                    self.status.update(|status| (status.watched, status.sighting) = (None, None));
                    if is_alive {
                        return Err(Refusal::OwnerLives { path, owner });
                    }
                    // Another claimant may have watched the same beat and been first.
                    found = self.read_owner().await;
                    if found != Some(*owner) {
                        continue;
                    }
                }
            }
            // A repeated PUT is no worse than a late one, which every owner must expect.
            let put = Request::put(self.claim.layout.key(Name::Owner), self.next_owner(found).encode());
            self.client.ask(&self.claim.place, put).await;
            // It reads back as ours, unless somebody else wrote in between or the store has not kept it.
            found = self.read_owner().await;
        }
    }

    async fn read_owner(&self) -> Option<Owner> {
        self.client.intact_document(&self.claim.place, self.claim.layout.key(Name::Owner)).await
    }

    /// Watches the beat until it has stood for long enough, or has kept moving.
    async fn is_alive(&mut self, incarnation: IncarnationId) -> bool {
        let mut read = self.read_beat(incarnation).await;
        let since_ms = read.first_ms;
        let stands = |earlier: &Sighting| {
            (earlier.incarnation, &earlier.beat) == (incarnation, &read.beat)
                && since_ms.saturating_sub(earlier.last_ms) <= SIGHTING_AGE_MS_MAX
        };
        let mut seen = self.status.get().sighting.filter(stands).unwrap_or_else(|| read.clone());
        let (mut previous, mut moves) = (read.beat.clone(), 0);
        loop {
            let now_ms = read.last_ms;
            if read.beat == seen.beat {
                seen.last_ms = now_ms;
                if now_ms.saturating_sub(seen.first_ms) >= BEAT_PERIOD_MS * BEAT_PERIODS_WATCHED || planted(Mistake::OwnerUnwatched) {
                    return false;
                }
            } else if read.beat == previous {
                (seen, moves) = (read.clone(), moves + 1);
                if moves >= MOVES_OF_THE_LIVING && now_ms.saturating_sub(since_ms) >= LIVING_WATCHED_MS {
                    return true;
                }
            } else {
                // A bit may have flipped on the way: read again at once.
                self.look_at_ms = now_ms;
            }
            self.status.update(|status| status.sighting = Some(seen.clone()));
            previous = read.beat;
            read = self.read_beat(incarnation).await;
        }
    }

    /// The next read that succeeds. Failed ones keep the same pace.
    async fn read_beat(&mut self, incarnation: IncarnationId) -> Sighting {
        loop {
            self.client.wait_until(self.look_at_ms).await;
            self.look_at_ms = self.client.now_ms() + LOOK_MS;
            let get = Request::get(self.claim.layout.key(Name::Beat(incarnation)));
            if let Ok(response) = self.client.ask_once(&self.claim.place, get).await {
                let now_ms = self.client.now_ms();
                return Sighting { incarnation, beat: response.map(Response::into_bytes), first_ms: now_ms, last_ms: now_ms };
            }
        }
    }

    /// The new OWNER keeps what the old one knew of the past.
    fn next_owner(&self, found: Option<Owner>) -> Owner {
        let new = &self.claim.owner.incarnations;
        let past = found.into_iter().flat_map(|found| found.incarnations).filter(|old| new.iter().all(|new| new.id != old.id));
        let past = past.map(|old| OwnedIncarnation { retired: old.retired || self.claim.retire.contains(&old.id), ..old });
        Owner { incarnations: past.chain(new.iter().cloned()).collect(), ..self.claim.owner.clone() }
    }

    /// Aborts the unfinished uploads of predecessors.
    async fn abort_uploads(&self) {
        let Claim { place, layout, owner, .. } = &self.claim;
        let (own_prefix, mut after) = (layout.incarnation_prefix(owner.incarnation), None);
        loop {
            let list = Request::ListUploads { prefix: layout.prefix(), after };
            let Some(Response::Uploads { uploads, next }) = self.client.ask_best_effort(place, list).await else { return };
            for Upload { key, upload } in uploads.into_iter().rev() {
                // Another cluster's path may lie below ours, and our own nodes may upload by now.
                if layout.parse(&key).is_ok() && !key.starts_with(&own_prefix) {
                    self.client.ask_best_effort(place, Request::AbortUpload { key, upload }).await;
                }
            }
            if next.is_none() {
                return;
            }
            after = next;
        }
    }
}

#[cfg(test)]
mod tests;
