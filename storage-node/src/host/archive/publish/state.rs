//! What the leader of the first shard knows of its claim and its cluster documents. The next leader starts without it.

use crate::{host::HeardSighting, limits};
use std::sync::Arc;
use strata_archive::{
    format::{documents::ClusterDocument, layout::LifeId},
    limits::{BEAT_PERIOD_MS, BEAT_PERIODS_WATCHED, PUBLISH_RETRY_MS},
    store::ObjectError,
    write::{
        audit::Finding,
        log::Fence,
        ownership::{Sighting, Takeover},
        publish::Operation,
    },
};
use strata_node_api::{ClaimState, ObjectProblem};

/// How far the claim and the cluster documents are. Times are monotonic milliseconds.
#[derive(Default)]
pub(crate) struct Publication {
    pub(super) takeover: Option<Takeover>,
    /// Tells its answers from those of an earlier takeover, whose calls had the same ids.
    pub(super) claim_attempt: u64,
    /// What this node or another one saw of the beat of the path's owner, before a claim of this node began.
    pub(super) earlier: Option<Sighting>,
    pub(super) state: ClaimState,
    /// When the path was taken.
    pub(super) taken_ms: u64,
    /// Whether the parent names it, so that it is found whatever becomes of OWNER.
    pub(super) is_named: bool,
    /// The last audit that passed.
    pub(super) audited: Option<Audited>,
    /// The last audit found a foreign document. A later leader may have written it, so it counts only once a quorum has confirmed this one.
    pub(super) doubt: Option<Doubt>,
    /// That document, if it has admitted nobody, and since when audits have found it.
    rival: Option<(Arc<ClusterDocument>, u64)>,
    /// Why this leader has the cluster refuse writes.
    pub(crate) fence: Option<Fence>,
    /// The processes that may upload.
    pub(crate) lives: Option<Vec<LifeId>>,
    /// The operation under way, and the attempt that its answers name.
    pub(super) operation: Option<(u64, Operation)>,
    /// Whether a withdrawal has begun. No operation follows it.
    pub(super) has_withdrawn: bool,
    /// The number of the last document that this leader has sent.
    pub(super) sent: Option<u64>,
    pub(super) failure: Option<Failure>,
    /// No audit or registration begins before this time.
    pub(super) retry_ms: u64,
    /// When an agreement was last proposed.
    pub(super) proposed_ms: Option<u64>,
}

pub(super) struct Audited {
    pub(super) document: Arc<ClusterDocument>,
    pub(super) finding: Finding,
    pub(super) finished_ms: u64,
    /// Since when audits have found this end of the archive, and this heartbeat.
    pub(super) ends_ms: u64,
}

pub(super) struct Doubt {
    /// The document that was audited.
    pub(super) number: u64,
    /// A confirmation with this version was asked for after the audit.
    pub(super) ends_version: u64,
}

pub(super) struct Failure {
    error: ObjectError,
    since_ms: u64,
    attempts: u64,
}

/// The class of an error of the archive, as reports name it.
pub(crate) fn problem_class(error: &ObjectError) -> &'static str {
    if error.is_not_found() { "ArchiveMissing" } else { error.class.name() }
}

impl Publication {
    pub(crate) fn claim_state(&self) -> ClaimState {
        match self.takeover.as_ref().and_then(Takeover::watched) {
            Some(owner) if self.state == ClaimState::Claiming => ClaimState::Watching { cluster: owner.cluster },
            _ => self.state.clone(),
        }
    }

    pub(crate) fn problem(&self, now_ms: u64) -> Option<ObjectProblem> {
        let (class, error, millis, attempts) = match (&self.failure, self.takeover.as_ref().and_then(Takeover::problem)) {
            (Some(failure), _) => {
                (problem_class(&failure.error), &failure.error, now_ms.saturating_sub(failure.since_ms), failure.attempts)
            }
            (None, Some(error)) => (error.class.name(), error, 0, 1),
            (None, None) => return None,
        };
        Some(ObjectProblem { class: class.to_owned(), message: error.message.clone(), millis, attempts })
    }

    /// Forgets how far it is, and not what was seen of the owner.
    pub(crate) fn begin_anew(&mut self) {
        let earlier = self.takeover.as_ref().and_then(Takeover::sighting).or(self.earlier.take());
        *self = Publication { earlier, ..Publication::default() };
    }

    /// What others are told of the beat that is watched.
    pub(crate) fn sighting_told(&self, now_ms: u64) -> Option<HeardSighting> {
        let sighting = self.takeover.as_ref().and_then(Takeover::sighting)?;
        let is_small = sighting.beat.as_ref().is_none_or(|beat| beat.len() <= limits::BEAT_TOLD_BYTES_MAX);
        is_small.then(|| HeardSighting::told(&sighting, now_ms))
    }

    /// Whether the last claim is so old that what is read of OWNER was read since.
    pub(super) fn may_claim_again(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.taken_ms) >= limits::CLAIM_AGAIN_MILLIS
    }

    /// Whether nothing is under way, and it is not too early to try again.
    pub(super) fn may_ask(&self, now_ms: u64) -> bool {
        self.operation.is_none() && self.retry_ms <= now_ms
    }

    pub(super) fn fail(&mut self, now_ms: u64, error: ObjectError) {
        let (since_ms, attempts) = self.failure.as_ref().map_or((now_ms, 0), |failure| (failure.since_ms, failure.attempts));
        (self.failure, self.retry_ms) = (Some(Failure { error, since_ms, attempts: attempts + 1 }), now_ms + PUBLISH_RETRY_MS);
    }

    /// The audit that has found the document of this number in the bucket.
    pub(super) fn uploaded(&self, number: u64) -> Option<&Audited> {
        self.audited.as_ref().filter(|audited| audited.document.number == number && audited.finding.is_uploaded)
    }

    pub(super) fn note_rival(&mut self, now_ms: u64, document: Arc<ClusterDocument>) {
        if self.rival.as_ref().is_none_or(|(known, _)| *known != document) {
            self.rival = Some((document, now_ms));
        }
    }

    /// The rival's document, once a copy that runs would have written its next one.
    pub(super) fn abandoned(&self, now_ms: u64) -> Option<Arc<ClusterDocument>> {
        let (document, since_ms) = self.rival.as_ref()?;
        (now_ms.saturating_sub(*since_ms) >= BEAT_PERIOD_MS * BEAT_PERIODS_WATCHED).then(|| document.clone())
    }

    pub(super) fn pass_audit(&mut self, now_ms: u64, document: Arc<ClusterDocument>, finding: Finding) {
        let same_ends = self.audited.as_ref().filter(|last| last.finding.ends.entries == finding.ends.entries);
        let has_same_beat = |last: &&Audited| last.finding.beat.as_ref().zip(finding.beat.as_ref()).is_none_or(|(old, new)| old == new);
        let ends_ms = same_ends.filter(has_same_beat).map_or(now_ms, |last| last.ends_ms);
        if finding.is_uploaded && finding.is_settled {
            self.rival = None;
        }
        // A failure to upload the document stands until it is there.
        if finding.is_uploaded || self.sent != Some(document.number) {
            self.failure = None;
        }
        (self.audited, self.doubt, self.fence) = (Some(Audited { document, finding, finished_ms: now_ms, ends_ms }), None, None);
    }

    /// A quorum has confirmed that this node led when it knew `ends_version`, and the last agreed document has this number.
    pub(crate) fn confirm_lead(&mut self, number: u64, ends_version: u64) {
        if self.doubt.as_ref().is_some_and(|doubt| doubt.number == number && doubt.ends_version <= ends_version) {
            self.fence = Some(Fence::Superseded);
        }
    }

    pub(crate) fn is_in_doubt(&self) -> bool {
        self.doubt.is_some()
    }

    /// The number of the last agreed document, if the bucket has a foreign one in its place or behind it.
    pub(crate) fn superseded_document(&self) -> Option<u64> {
        self.doubt.as_ref().map(|doubt| doubt.number)
    }

    pub(crate) fn has_read_ends(&self) -> bool {
        self.audited.is_some()
    }

    pub(crate) fn is_withdrawing(&self) -> bool {
        self.has_withdrawn && self.operation.is_some()
    }
}
