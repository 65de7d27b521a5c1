//! Whose the path is, and what the cluster is: the leader of the first shard claims the path and publishes cluster documents.
//!
//! ```text
//! claim ─► Taken ─► the parent names it ─► agree on cluster/0 ─► PUT ─► reads back ─► published
//!                                               ▲                                        │ another life, other members
//!                                               └── agree on n + 1 ◄── check the volumes ◄┘
//! ```
//!
//! An incarnation that was published claims a path only where its latest documents lie: behind another endpoint there may be nothing to restore from, or
//! a stale copy. Before new lives are registered, the volumes are checked ([`super::rollback_check`]).
//!
//! OWNER cannot be written under a condition: where it names another one although the path was taken, the claim begins anew, which watches that
//! one's beat before it writes. What was seen of that beat is told to the other nodes, so that the next leader goes on with the watch: where leaders
//! change more often than it takes, the path would never come home.
//!
//! A number is proposed only after the one before reads back, so that the numbers in the bucket are dense. Whoever leads next uploads the last
//! agreed one if it is not there.

use super::{
    Archiver,
    context::{ArchiveContext, ArchiveView},
    object_calls::Requester,
    rollback_check::VolumeCheck,
};
use crate::{
    agreement::AgreementKind,
    host::{HeardSighting, mail::message::Proposal, node_state::NodeState},
    limits,
};
use bytes::Bytes;
use std::sync::Arc;
use strata_base::{
    ShardId, StoreId,
    planted::{Mistake, planted},
};
use strata_engine::{
    objects::{ObjectError, Request, Response},
    tier::{
        Answered, Call, CallId,
        archive::{ArchiveEvent, archive_missing},
        documents::{ChildDocument, ClusterDocument, Document, LifeDocument, MemberDocument, OwnedIncarnation, Owner},
        layout::{LifeId, Name},
        ownership::{Claim, Intent, Sighting, Takeover, TakeoverEffect, TakeoverEvent},
    },
};
use strata_node_api::{ClaimState, MemberRole, ObjectProblem};

/// The class of the problem of a store that lacks the current archive.
pub(crate) const ARCHIVE_MISSING: &str = "ArchiveMissing";

/// How far the claim and the cluster documents are.
#[derive(Default)]
pub(crate) struct Publication {
    takeover: Option<Takeover>,
    /// What this node or another one saw of the beat of the path's owner, before a claim of this node began.
    earlier: Option<Sighting>,
    state: ClaimState,
    /// When the path was taken, in monotonic milliseconds.
    taken_ms: u64,
    /// Whether the parent names it, so that it is found whatever becomes of OWNER.
    is_named: bool,
    /// The last document that reads back.
    written: Option<Arc<ClusterDocument>>,
    /// The lives that it names.
    pub(super) lives: Option<Vec<LifeId>>,
    pub(super) stage: Stage,
    /// The request whose answer is waited for.
    asked: Option<CallId>,
    /// Whether one of the last two agreed documents was found, so that the path holds this incarnation.
    is_present: bool,
    /// The last check of the volumes.
    pub(super) check: Option<VolumeCheck>,
    failure: Option<Failure>,
    /// When an agreement was last proposed, in monotonic milliseconds.
    proposed_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Stage {
    #[default]
    Idle,
    /// Looks for a document of an incarnation that was published: the last agreed one, and then the one before, which must have been written.
    Present(u64),
    /// Looks for its name among the children of its parent, at this number.
    Seeking(u64),
    /// Writes it there.
    Naming(u64),
    /// Looks whether a document is there already.
    Looking(u64),
    Putting(u64),
    Reading(u64),
    /// Looks for a document that the shard did not agree on.
    Newer(u64),
}

struct Failure {
    /// The class of the problem, as reports name it.
    class: &'static str,
    error: ObjectError,
    since_ms: u64,
    attempts: u64,
    retry_ms: u64,
}

impl Publication {
    pub(super) fn claim_state(&self) -> ClaimState {
        match self.takeover.as_ref().and_then(Takeover::watched) {
            Some(owner) if self.state == ClaimState::Claiming => ClaimState::Watching { cluster: owner.cluster.clone() },
            _ => self.state.clone(),
        }
    }

    pub(super) fn problem(&self, now_ms: u64) -> Option<ObjectProblem> {
        let (class, error, millis, attempts) = match (&self.failure, self.takeover.as_ref().and_then(Takeover::problem)) {
            (Some(failure), _) => (failure.class, &failure.error, now_ms.saturating_sub(failure.since_ms), failure.attempts),
            (None, Some(error)) => (error.class.name(), error, 0, 1),
            (None, None) => return None,
        };
        Some(ObjectProblem { class: class.to_owned(), message: error.message.clone(), millis, attempts })
    }

    /// Forgets how far it is, and not what was seen of the owner.
    pub(super) fn begin_anew(&mut self) {
        let earlier = self.takeover.as_ref().and_then(Takeover::sighting).cloned().or(self.earlier.take());
        *self = Publication { earlier, ..Publication::default() };
    }

    /// What others are told of the beat that is watched.
    pub(super) fn sighting_told(&self, now_ms: u64) -> Option<HeardSighting> {
        let sighting = self.takeover.as_ref().and_then(Takeover::sighting)?;
        let is_small = sighting.beat.as_ref().is_none_or(|beat| beat.len() <= limits::BEAT_TOLD_BYTES_MAX);
        is_small.then(|| HeardSighting::told(sighting, now_ms))
    }

    /// Whether the last claim is so old that what is read of OWNER was read since.
    fn may_claim_again(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.taken_ms) >= limits::CLAIM_AGAIN_MILLIS
    }

    /// Whether nothing is under way, and it is not too early to try again.
    pub(super) fn may_ask(&self, now_ms: u64) -> bool {
        self.stage == Stage::Idle && self.failure.as_ref().is_none_or(|failure| failure.retry_ms <= now_ms)
    }

    fn fail(&mut self, now_ms: u64, error: ObjectError) {
        self.fail_as(now_ms, error.class.name(), error);
    }

    fn fail_as(&mut self, now_ms: u64, class: &'static str, error: ObjectError) {
        let (since_ms, attempts) = self.failure.as_ref().map_or((now_ms, 0), |failure| (failure.since_ms, failure.attempts));
        self.failure = Some(Failure { class, error, since_ms, attempts: attempts + 1, retry_ms: now_ms + limits::PUBLISH_RETRY_MILLIS });
    }

    /// Whether a document of this number reads back.
    fn has_written(&self, number: u64) -> bool {
        self.written.as_ref().is_some_and(|written| written.number == number)
    }

    /// What keeps a machine from going on that asks by itself; none where it goes on.
    pub(super) fn note_problem(&mut self, now_ms: u64, problem: Option<ObjectError>) {
        match problem {
            Some(error) => self.fail(now_ms, error),
            None => self.failure = None,
        }
    }
}

impl Archiver {
    /// Goes on with the claim and the documents, if this node leads the first shard.
    pub(super) fn run_publication<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let (first, now_ms) = (cx.shards.first_shard_led(), cx.env.now.monotonic_ms);
        let is_behind = self.state.is_behind();
        let Some(open) = self.open().filter(|_| !is_behind) else { return };
        let Some(first) = first else {
            if open.publication.state != ClaimState::Elsewhere {
                open.publication.begin_anew();
                self.tell_beat(false);
            }
            return;
        };
        match open.publication.state {
            ClaimState::Elsewhere => {
                open.publication.state = ClaimState::Claiming;
                self.begin_claim(cx);
            }
            ClaimState::Claiming if open.publication.takeover.is_none() => self.begin_claim(cx),
            ClaimState::Claiming | ClaimState::Watching { .. } => self.step_claim(cx, TakeoverEvent::Tick),
            ClaimState::Refused { .. } => {}
            ClaimState::Taken if open.has_lost_path() && open.publication.may_claim_again(now_ms) => {
                // A late request of a predecessor may have put its name back. Whoever really lives there is seen by its beat.
                open.publication.begin_anew();
            }
            ClaimState::Taken => {
                if open.publication.takeover.is_some() {
                    self.step_claim(cx, TakeoverEvent::Tick);
                }
                self.step_documents(cx, first);
            }
        }
    }

    /// Whether a cluster document was ever seen in the bucket. Control may have yet to store that.
    fn is_published(&self, node: &NodeState) -> bool {
        self.state.is_published || node.identity.is_published
    }

    fn tell_beat(&mut self, leads: bool) {
        self.tell(ArchiveEvent::LeadsBeat(leads));
    }

    /// Claims the path; where this incarnation was published, only once the store was found to hold its latest documents.
    fn begin_claim<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let (now_ms, is_published) = (cx.env.now.monotonic_ms, self.is_published(cx.node) && !planted(Mistake::StoreTrusted));
        let agreed =
            cx.shards.first_replica().and_then(|first| first.agreed.get(&AgreementKind::Cluster)).map_or(0, |agreed| agreed.number);
        if let Some(open) = self.open.as_mut().filter(|open| is_published && !open.publication.is_present) {
            // A leader that published into a stale copy would make it look current.
            if open.publication.may_ask(now_ms) && !open.is_registered_elsewhere() {
                self.look_for_presence(cx, agreed);
            }
            return;
        }
        let (place, layout) = (self.settings.place.clone(), self.settings.layout.clone());
        let Some(open) = &mut self.open else { return };
        let owned = OwnedIncarnation { id: open.first.incarnation, parent: open.first.parent.clone(), retired: false };
        let owner = Owner {
            cluster: open.first.cluster.clone(),
            namespace_uid: open.claim.namespace_uid.clone(),
            kv_cluster_uid: open.claim.kv_cluster_uid.clone(),
            incarnation: open.first.incarnation,
            incarnations: vec![owned],
        };
        let intent = if open.claim.may_continue { Intent::Continue } else { Intent::Initialise };
        let (retire, gone) = (open.claim.retire.clone(), open.claim.gone.clone());
        let earlier = open.publication.earlier.take();
        open.publication.takeover = Some(Takeover::new(Claim { place, layout, intent, owner, retire, gone }).after(earlier));
        open.publication.state = ClaimState::Claiming;
        self.step_claim(cx, TakeoverEvent::Tick);
    }

    fn look_for_presence<T>(&mut self, cx: &mut ArchiveContext<'_, T>, number: u64) {
        let Some(open) = &mut self.open else { return };
        open.publication.stage = Stage::Present(number);
        let key = self.settings.layout.key(Name::Cluster(open.first.incarnation, number));
        self.ask(cx, Request::Head { key });
    }

    pub(super) fn step_claim<T>(&mut self, cx: &mut ArchiveContext<'_, T>, event: TakeoverEvent) {
        let now_ms = cx.env.now.monotonic_ms;
        let is_published = self.is_published(cx.node);
        let Some(takeover) = self.open().and_then(|open| open.publication.takeover.as_mut()) else { return };
        for effect in takeover.step(now_ms, event) {
            match effect {
                TakeoverEffect::Call(call) => self.call(cx, Requester::Claim, call),
                TakeoverEffect::Taken(_) => {
                    if let Some(open) = self.open() {
                        open.publication.state = ClaimState::Taken;
                        open.publication.taken_ms = now_ms;
                        if is_published {
                            // The sweep of unfinished uploads is for a predecessor's, not for those of our own nodes.
                            open.publication.takeover = None;
                        }
                    }
                    self.tell_beat(true);
                    if is_published {
                        return;
                    }
                }
                TakeoverEffect::Refused(refusal) => {
                    if let Some(open) = self.open() {
                        open.publication.state = ClaimState::Refused { message: refusal.to_string() };
                        open.publication.takeover = None;
                    }
                    return;
                }
            }
        }
    }

    /// Has the parent name the incarnation, where it lies below the same path.
    fn step_name<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let now_ms = cx.env.now.monotonic_ms;
        let (place, layout) = (&self.settings.place, &self.settings.layout);
        let Some(open) = &mut self.open else { return };
        let publication = &mut open.publication;
        let parent = open.first.parent.clone().map(|parent| parent.read_in(place));
        if parent.is_none_or(|parent| (&parent.place, &parent.path) != (place, layout)) {
            publication.is_named = true;
        } else if publication.may_ask(now_ms) {
            publication.stage = Stage::Seeking(0);
            self.ask_name(cx, 0, false);
        }
    }

    fn ask_name<T>(&mut self, cx: &mut ArchiveContext<'_, T>, number: u64, is_put: bool) {
        let Some((open, parent)) = self.open.as_ref().and_then(|open| Some((open, open.first.parent.as_ref()?))) else { return };
        let key = parent.path.key(Name::Child(parent.incarnation, number));
        let document = ChildDocument { incarnation: parent.incarnation, number, child: open.first.incarnation };
        let request = if is_put { Request::put(key, document.encode()) } else { Request::get(key) };
        self.ask(cx, request);
    }

    /// Asks the store for the stage that this is at.
    pub(crate) fn ask<T>(&mut self, cx: &mut ArchiveContext<'_, T>, request: Request) {
        let (id, place) = (CallId(self.next_attempt()), self.settings.place.clone());
        if let Some(open) = &mut self.open {
            open.publication.asked = Some(id);
        }
        self.call(cx, Requester::Publish, Call { id, place, request });
    }

    /// What lies at a number among the children: nothing, this one, or another, which a damaged one may be, too.
    fn child_answered<T>(&mut self, cx: &mut ArchiveContext<'_, T>, number: u64, found: Option<Bytes>) {
        let Some(open) = self.open() else { return };
        let child = open.first.incarnation;
        let next = match found.map(|bytes| ChildDocument::decode(&bytes)) {
            None => (Stage::Naming(number), true),
            Some(Ok(document)) if document.child == child => {
                open.publication.is_named = true;
                return;
            }
            Some(_) => (Stage::Seeking(number + 1), false),
        };
        open.publication.stage = next.0;
        let (Stage::Seeking(number) | Stage::Naming(number)) = next.0 else { return };
        self.ask_name(cx, number, next.1);
    }

    /// Agrees on the next document, or uploads the agreed one.
    fn step_documents<T>(&mut self, cx: &mut ArchiveContext<'_, T>, first: ShardId) {
        let now_ms = cx.env.now.monotonic_ms;
        let agreed = cx.shards.status(first).and_then(|replica| replica.agreed.get(&AgreementKind::Cluster).cloned());
        let Some(open) = self.open() else { return };
        let publication = &mut open.publication;
        if !publication.is_named {
            return self.step_name(cx);
        }
        let document = open.claim.document.clone();
        match agreed {
            None if planted(Mistake::ParentForgotten) => {
                let orphan = ClusterDocument { parent: None, ..ClusterDocument::clone(&open.first) };
                self.propose_document(cx, first, 0, orphan.encode());
            }
            None => self.propose_document(cx, first, 0, Bytes::from(document)),
            Some(agreed) if !publication.has_written(agreed.number) => {
                publication.proposed_ms = None;
                if publication.may_ask(now_ms) {
                    let put = planted(Mistake::VolumesTrusted).then_some(agreed.document);
                    publication.stage = if put.is_some() { Stage::Putting(agreed.number) } else { Stage::Looking(agreed.number) };
                    self.ask_document(cx, agreed.number, put);
                }
            }
            Some(agreed) => {
                let next = self.next_document(cx, first);
                let registered = self.open().and_then(|open| open.publication.lives.clone());
                let has_new_lives = next.as_ref().is_some_and(|next| Some(lives_of(next)) != registered);
                if (has_new_lives || self.ends_version() == 0) && !self.check_volumes(cx, &agreed) {
                    return;
                }
                if let Some(next) = next {
                    self.propose_document(cx, first, next.number, next.encode());
                }
            }
        }
    }

    pub(super) fn ask_document<T>(&mut self, cx: &mut ArchiveContext<'_, T>, number: u64, put: Option<Bytes>) {
        let Some(open) = &self.open else { return };
        let key = self.settings.layout.key(Name::Cluster(open.first.incarnation, number));
        let request = put.map_or_else(|| Request::get(key.clone()), |bytes| Request::put(key.clone(), bytes));
        self.ask(cx, request);
    }

    pub(super) fn document_answered<T>(&mut self, cx: &mut ArchiveContext<'_, T>, id: CallId, answered: Answered) {
        let now_ms = cx.env.now.monotonic_ms;
        let first = cx.shards.first_shard_led();
        let agreed = first.and_then(|first| cx.shards.status(first)?.agreed.get(&AgreementKind::Cluster).cloned());
        let missing = || archive_missing(&self.settings.place, &self.settings.layout);
        let Some(open) = &mut self.open else { return };
        let publication = &mut open.publication;
        // An answer to what an earlier claim asked says nothing of this one.
        if publication.asked.take_if(|asked| *asked == id).is_none() {
            return;
        }
        let stage = std::mem::take(&mut publication.stage);
        // Only a leader knows what was agreed. This node may lead again before the next tick, and then asks again.
        if first.is_none() {
            return;
        }
        match (stage, answered) {
            (Stage::Idle, _) => {}
            (Stage::Seeking(number), Err(error)) if error.is_not_found() => self.child_answered(cx, number, None),
            (Stage::Present(number), Err(error)) if error.is_not_found() => match agreed {
                Some(agreed) if agreed.number == number && number > 0 => self.look_for_presence(cx, number - 1),
                _ => publication.fail_as(now_ms, ARCHIVE_MISSING, missing()),
            },
            (Stage::Looking(number), Err(error)) if error.is_not_found() => {
                if let Some(agreed) = agreed.filter(|agreed| agreed.number == number) {
                    publication.stage = Stage::Putting(number);
                    self.ask_document(cx, number, Some(agreed.document));
                }
            }
            (Stage::Newer(_), Err(error)) if error.is_not_found() => self.read_ends(cx),
            (_, Err(error)) => publication.fail(now_ms, error),
            (Stage::Present(_), Ok(_)) => (publication.is_present, publication.failure) = (true, None),
            (Stage::Looking(_) | Stage::Newer(_), Ok(Response::Bytes { bytes, .. })) => self.document_found(cx, &bytes),
            (Stage::Looking(_) | Stage::Newer(_), Ok(_)) => {}
            (Stage::Seeking(number), Ok(Response::Bytes { bytes, .. })) => self.child_answered(cx, number, Some(bytes)),
            (Stage::Seeking(_), Ok(_)) => {}
            (Stage::Naming(number), Ok(_)) => {
                publication.stage = Stage::Seeking(number);
                self.ask_name(cx, number, false);
            }
            (Stage::Putting(number), Ok(_)) => {
                publication.stage = Stage::Reading(number);
                self.ask_document(cx, number, None);
            }
            (Stage::Reading(number), Ok(Response::Bytes { bytes, .. })) => {
                if agreed.is_some_and(|agreed| agreed.number == number && agreed.document == bytes) {
                    return self.document_found(cx, &bytes);
                }
                let error = ObjectError::damaged(&format!("cluster/{number}"), "it does not read back as it was written");
                publication.fail(now_ms, error);
            }
            (Stage::Reading(_), Ok(_)) => {}
        }
    }

    /// A cluster document lies in the bucket: the one that was agreed, or one of a history that the first shard does not know.
    fn document_found<T>(&mut self, cx: &mut ArchiveContext<'_, T>, bytes: &Bytes) {
        let now_ms = cx.env.now.monotonic_ms;
        let first = cx.shards.first_shard_led();
        let agreed = first.and_then(|first| cx.shards.status(first)?.agreed.get(&AgreementKind::Cluster).cloned());
        let Some(open) = self.open() else { return };
        let (publication, incarnation) = (&mut open.publication, open.first.incarnation);
        let document = match ClusterDocument::decode(bytes) {
            Ok(document) if document.incarnation == incarnation => document,
            Ok(_) => return publication.fail(now_ms, ObjectError::damaged("cluster", "it is the document of another incarnation")),
            Err(error) => return publication.fail(now_ms, ObjectError::damaged("cluster", error)),
        };
        publication.failure = None;
        if agreed.as_ref().is_some_and(|agreed| agreed.number == document.number && agreed.document == *bytes) {
            let lives = lives_of(&document);
            (publication.written, publication.lives) = (Some(Arc::new(document)), Some(lives.clone()));
            self.note_registered(cx, &lives);
        } else if agreed.is_none_or(|agreed| agreed.number <= document.number) {
            self.found_newer(cx, &document);
        }
    }

    /// The leader of the first shard watches the owner of the path. If this node leads next, it goes on with that.
    pub(super) fn note_sighting<T>(&mut self, cx: &mut ArchiveContext<'_, T>, sighting: HeardSighting) {
        let now_ms = cx.env.now.monotonic_ms;
        if let Some(open) = self.open() {
            open.publication.earlier = Some(sighting.heard(now_ms));
        }
    }

    /// The cluster is published, and these lives may upload.
    pub(super) fn note_registered<T>(&mut self, cx: &mut ArchiveContext<'_, T>, lives: &[LifeId]) {
        let own = LifeId(cx.node.life);
        let Some(open) = &mut self.open else { return };
        if lives.contains(&own) && !open.is_registered {
            open.is_registered = true;
            self.tell(ArchiveEvent::Registered);
        }
        if !std::mem::replace(&mut self.state.is_published, true) {
            cx.env.post.announce_state();
        }
    }

    fn propose_document<T>(&mut self, cx: &mut ArchiveContext<'_, T>, first: ShardId, number: u64, document: Bytes) {
        let now_ms = cx.env.now.monotonic_ms;
        let Some(open) = self.open() else { return };
        let waits = |since: u64| now_ms.saturating_sub(since) < limits::COMMAND_DEADLINE_MILLIS;
        if open.publication.proposed_ms.is_some_and(waits) {
            return;
        }
        open.publication.proposed_ms = Some(now_ms);
        cx.propose(first, Proposal::Document { kind: AgreementKind::Cluster, number, document });
    }

    /// The document that the first shard agreed on last, once it reads back.
    pub(super) fn published_document<T>(&self, cx: &ArchiveView<'_, T>, first: ShardId) -> Option<Arc<ClusterDocument>> {
        let agreed = cx.shards.status(first)?.agreed.get(&AgreementKind::Cluster)?;
        self.open.as_ref()?.publication.written.clone().filter(|written| written.number == agreed.number)
    }

    /// Whether a store has nothing to upload any more. The directory alone may lack a node that the operator does not see at the moment.
    fn has_left<T>(&self, cx: &ArchiveView<'_, T>, store: StoreId) -> bool {
        cx.node.routes.node(store).is_none() && !cx.node.routes.may_have_member(store) && !cx.node.is_heard(store)
    }

    /// The document that should follow, if anything changed.
    fn next_document<T>(&mut self, cx: &mut ArchiveContext<'_, T>, first: ShardId) -> Option<ClusterDocument> {
        let last = self.published_document(&cx.view(), first)?;
        let mut next = ClusterDocument { number: last.number + 1, ..ClusterDocument::clone(&last) };
        self.describe_tables(cx, first, &mut next);
        let own = (cx.node.identity.store, LifeId(cx.node.life));
        // A node that is not heard may have restarted, and its registered life must not be replaced by an older one.
        let known = cx
            .node
            .nodes
            .iter()
            .map(|node| node.store)
            .filter(|store| cx.node.is_heard(*store))
            .filter_map(|store| Some((store, *self.lives.get(&store)?)));
        next.register(known.chain([own]).map(|(store, life)| LifeDocument { life, store }), |store| self.has_left(&cx.view(), store));
        for shard in &mut next.shards {
            let descriptor = cx.shards.status(shard.shard).and_then(|replica| replica.descriptor.as_ref());
            if let Some(descriptor) = descriptor.filter(|descriptor| descriptor.epoch > shard.epoch) {
                shard.epoch = descriptor.epoch;
                let members = descriptor.members().into_iter();
                let document = |member: strata_node_api::Member| MemberDocument {
                    peer: member.peer,
                    store: member.store,
                    voter: member.role == MemberRole::Voter,
                };
                shard.members = members.map(document).collect();
            }
        }
        let retaining = self.open.as_ref().map(|open| &open.retaining);
        next.retention = retaining.and_then(|retaining| retaining.next(last.retention.as_ref()));
        next.forget_gone();
        let is_same =
            next.lives == last.lives && next.shards == last.shards && next.tables == last.tables && next.retention == last.retention;
        (!is_same || next.settings != last.settings).then_some(next)
    }
}

fn lives_of(document: &ClusterDocument) -> Vec<LifeId> {
    document.lives.iter().map(|life| life.life).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::{
        TierSettings,
        testing::{add_bucket, host_with_voters},
    };
    use strata_engine::{
        identity::Membership,
        tier::{Place, archive::WhenFull, layout::Layout},
    };
    use strata_node_api::ArchiveClaim;

    #[test]
    fn a_document_that_arrives_between_two_terms_as_leader_is_no_sign_of_old_volumes() {
        let text = include_str!("../../../engine/testdata/format/v1/cluster.json");
        let ClusterDocument { cluster, incarnation, .. } = ClusterDocument::decode(text.as_bytes()).expect("it is a fixture");
        let mut host = host_with_voters(3);
        host.join(Membership { cluster, incarnation });
        add_bucket(
            &mut host,
            TierSettings {
                place: Place { store: "store".to_owned(), bucket: "bucket".to_owned() },
                layout: Layout::new("shop").expect("it is a path"),
                flush_interval_ms: 1_000,
                local_log_bound_bytes: 1 << 20,
                when_full: WhenFull::RefuseWrites,
                checkpoint_interval_ms: None,
                checkpoint_log_objects: u64::MAX,
                part_bytes: 1 << 20,
                cold_after_ms: None,
                read_only: false,
            },
        );
        let (namespace_uid, kv_cluster_uid, document) = (String::new(), String::new(), text.to_owned());
        let claim = ArchiveClaim { namespace_uid, kv_cluster_uid, may_continue: true, gone: None, retire: Vec::new(), document };
        host.open_archive(claim);

        // It asked as the leader, and is a follower now.
        let publication = &mut host.archiver_mut().0.open().expect("it was opened").publication;
        (publication.stage, publication.asked) = (Stage::Looking(0), Some(CallId(7)));
        let (archiver, mut cx) = host.archiver_mut();
        archiver.document_answered(&mut cx, CallId(7), Ok(Response::Bytes { bytes: text.into(), size: text.len() as u64 }));
        let publication = &host.archiver_mut().0.open().expect("it was opened").publication;
        assert!(publication.check.is_none() && publication.may_ask(0), "{:?} at {:?}", publication.check, publication.stage);
    }
}
