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

use super::{log::Machine, rollback_check::VolumeCheck};
use crate::{
    agreement::{Agreement, AgreementKind},
    host::{
        Host,
        event::{Effect, HeardSighting},
    },
    limits,
};
use bytes::Bytes;
use std::sync::Arc;
use strata_base::{
    Hlc, ShardId, StoreId,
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
pub(in crate::host) const ARCHIVE_MISSING: &str = "ArchiveMissing";

/// How far the claim and the cluster documents are.
#[derive(Default)]
pub(in crate::host) struct Publication {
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
    pub(in crate::host) lives: Option<Vec<LifeId>>,
    pub(in crate::host) stage: Stage,
    /// The request whose answer is waited for.
    asked: Option<CallId>,
    /// Whether one of the last two agreed documents was found, so that the path holds this incarnation.
    is_present: bool,
    /// The last check of the volumes.
    pub(in crate::host) check: Option<VolumeCheck>,
    failure: Option<Failure>,
    /// When an agreement was last proposed, in monotonic milliseconds.
    proposed_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::host) enum Stage {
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
    pub(in crate::host) fn claim_state(&self) -> ClaimState {
        match self.takeover.as_ref().and_then(Takeover::watched) {
            Some(owner) if self.state == ClaimState::Claiming => ClaimState::Watching { cluster: owner.cluster.clone() },
            _ => self.state.clone(),
        }
    }

    pub(in crate::host) fn problem(&self, now_ms: u64) -> Option<ObjectProblem> {
        let (class, error, millis, attempts) = match (&self.failure, self.takeover.as_ref().and_then(Takeover::problem)) {
            (Some(failure), _) => (failure.class, &failure.error, now_ms.saturating_sub(failure.since_ms), failure.attempts),
            (None, Some(error)) => (error.class.name(), error, 0, 1),
            (None, None) => return None,
        };
        Some(ObjectProblem { class: class.to_owned(), message: error.message.clone(), millis, attempts })
    }

    /// Forgets how far it is, and not what was seen of the owner.
    pub(in crate::host) fn begin_anew(&mut self) {
        let earlier = self.takeover.as_ref().and_then(Takeover::sighting).cloned().or(self.earlier.take());
        *self = Publication { earlier, ..Publication::default() };
    }

    /// What others are told of the beat that is watched.
    pub(in crate::host) fn sighting_told(&self, now_ms: u64) -> Option<HeardSighting> {
        let sighting = self.takeover.as_ref().and_then(Takeover::sighting)?;
        let is_small = sighting.beat.as_ref().is_none_or(|beat| beat.len() <= limits::BEAT_TOLD_BYTES_MAX);
        is_small.then(|| HeardSighting::told(sighting, now_ms))
    }

    /// Whether the last claim is so old that what is read of OWNER was read since.
    fn may_claim_again(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.taken_ms) >= limits::CLAIM_AGAIN_MILLIS
    }

    /// Whether nothing is under way, and it is not too early to try again.
    pub(in crate::host) fn may_ask(&self, now_ms: u64) -> bool {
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
    pub(in crate::host) fn has_written(&self, number: u64) -> bool {
        self.written.as_ref().is_some_and(|written| written.number == number)
    }

    /// What keeps a machine from going on that asks by itself; none where it goes on.
    pub(in crate::host) fn note_problem(&mut self, now_ms: u64, problem: Option<ObjectError>) {
        match problem {
            Some(error) => self.fail(now_ms, error),
            None => self.failure = None,
        }
    }
}

impl<T> Host<T> {
    /// Goes on with the claim and the documents, if this node leads the first shard.
    pub(in crate::host) fn run_publication(&mut self) {
        let (first, now_ms) = (self.first_shard_led(), self.now.monotonic_ms);
        let is_behind = self.is_behind();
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
                self.begin_claim();
            }
            ClaimState::Claiming if open.publication.takeover.is_none() => self.begin_claim(),
            ClaimState::Claiming | ClaimState::Watching { .. } => self.step_claim(TakeoverEvent::Tick),
            ClaimState::Refused { .. } => {}
            ClaimState::Taken if open.has_lost_path() && open.publication.may_claim_again(now_ms) => {
                // A late request of a predecessor may have put its name back. Whoever really lives there is seen by its beat.
                open.publication.begin_anew();
            }
            ClaimState::Taken => {
                if open.publication.takeover.is_some() {
                    self.step_claim(TakeoverEvent::Tick);
                }
                self.step_documents(first);
            }
        }
    }

    fn tell_beat(&mut self, leads: bool) {
        if let Some(tier) = &mut self.tier {
            tier.tell(ArchiveEvent::LeadsBeat(leads));
        }
    }

    /// Claims the path; where this incarnation was published, only once the store was found to hold its latest documents.
    fn begin_claim(&mut self) {
        let (now_ms, is_published) = (self.now.monotonic_ms, self.stores.identity.is_published && !planted(Mistake::StoreTrusted));
        let agreed = self.first_replica().and_then(|first| first.agreed.get(&AgreementKind::Cluster)).map_or(0, |agreed| agreed.number);
        let Some(tier) = &mut self.tier else { return };
        if let Some(open) = tier.open.as_mut().filter(|open| is_published && !open.publication.is_present) {
            // A leader that published into a stale copy would make it look current.
            if open.publication.may_ask(now_ms) && !open.is_registered_elsewhere() {
                self.look_for_presence(agreed);
            }
            return;
        }
        let (place, layout) = (tier.settings.place.clone(), tier.settings.layout.clone());
        let Some(open) = &mut tier.open else { return };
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
        self.step_claim(TakeoverEvent::Tick);
    }

    fn look_for_presence(&mut self, number: u64) {
        let Some(tier) = &mut self.tier else { return };
        let Some(open) = &mut tier.open else { return };
        open.publication.stage = Stage::Present(number);
        let key = tier.settings.layout.key(Name::Cluster(open.first.incarnation, number));
        self.ask(Request::Head { key });
    }

    pub(in crate::host) fn step_claim(&mut self, event: TakeoverEvent) {
        let now_ms = self.now.monotonic_ms;
        let is_published = self.stores.identity.is_published;
        let Some(takeover) = self.open().and_then(|open| open.publication.takeover.as_mut()) else { return };
        for effect in takeover.step(now_ms, event) {
            match effect {
                TakeoverEffect::Call(call) => self.call(Machine::Claim, call),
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
    fn step_name(&mut self) {
        let now_ms = self.now.monotonic_ms;
        let Some(tier) = &mut self.tier else { return };
        let (place, layout) = (&tier.settings.place, &tier.settings.layout);
        let Some(open) = &mut tier.open else { return };
        let publication = &mut open.publication;
        let parent = open.first.parent.clone().map(|parent| parent.read_in(place));
        if parent.is_none_or(|parent| (&parent.place, &parent.path) != (place, layout)) {
            publication.is_named = true;
        } else if publication.may_ask(now_ms) {
            publication.stage = Stage::Seeking(0);
            self.ask_name(0, false);
        }
    }

    fn ask_name(&mut self, number: u64, is_put: bool) {
        let Some(tier) = &self.tier else { return };
        let Some((open, parent)) = tier.open.as_ref().and_then(|open| Some((open, open.first.parent.as_ref()?))) else { return };
        let key = parent.path.key(Name::Child(parent.incarnation, number));
        let document = ChildDocument { incarnation: parent.incarnation, number, child: open.first.incarnation };
        let request = if is_put { Request::put(key, document.encode()) } else { Request::get(key) };
        self.ask(request);
    }

    /// Asks the store for the stage that this is at.
    fn ask(&mut self, request: Request) {
        let Some(tier) = &mut self.tier else { return };
        let (id, place) = (CallId(tier.next_attempt()), tier.settings.place.clone());
        if let Some(open) = &mut tier.open {
            open.publication.asked = Some(id);
        }
        self.call(Machine::Publish, Call { id, place, request });
    }

    /// What lies at a number among the children: nothing, this one, or another, which a damaged one may be, too.
    fn child_answered(&mut self, number: u64, found: Option<Bytes>) {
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
        self.ask_name(number, next.1);
    }

    /// Agrees on the next document, or uploads the agreed one.
    fn step_documents(&mut self, first: ShardId) {
        let now_ms = self.now.monotonic_ms;
        let agreed = self.replicas.get(&first).and_then(|replica| replica.agreed.get(&AgreementKind::Cluster).cloned());
        let Some(open) = self.open() else { return };
        let publication = &mut open.publication;
        if !publication.is_named {
            return self.step_name();
        }
        let document = open.claim.document.clone();
        match agreed {
            None if planted(Mistake::ParentForgotten) => {
                let orphan = ClusterDocument { parent: None, ..open.first.clone() };
                self.propose_document(first, 0, orphan.encode());
            }
            None => self.propose_document(first, 0, Bytes::from(document)),
            Some(agreed) if !publication.has_written(agreed.number) => {
                publication.proposed_ms = None;
                if publication.may_ask(now_ms) {
                    let put = planted(Mistake::VolumesTrusted).then_some(agreed.document);
                    publication.stage = if put.is_some() { Stage::Putting(agreed.number) } else { Stage::Looking(agreed.number) };
                    self.ask_document(agreed.number, put);
                }
            }
            Some(agreed) => {
                let next = self.next_document(first);
                let registered = self.open().and_then(|open| open.publication.lives.clone());
                let has_new_lives = next.as_ref().is_some_and(|next| Some(lives_of(next)) != registered);
                if (has_new_lives || self.ends_version() == 0) && !self.check_volumes(&agreed) {
                    return;
                }
                if let Some(next) = next {
                    self.propose_document(first, next.number, next.encode());
                }
            }
        }
    }

    pub(in crate::host) fn ask_document(&mut self, number: u64, put: Option<Bytes>) {
        let Some(tier) = &self.tier else { return };
        let Some(open) = &tier.open else { return };
        let key = tier.settings.layout.key(Name::Cluster(open.first.incarnation, number));
        let request = put.map_or_else(|| Request::get(key.clone()), |bytes| Request::put(key.clone(), bytes));
        self.ask(request);
    }

    pub(in crate::host) fn document_answered(&mut self, id: CallId, answered: Answered) {
        let now_ms = self.now.monotonic_ms;
        let first = self.first_shard_led();
        let agreed = first.and_then(|first| self.replicas.get(&first)?.agreed.get(&AgreementKind::Cluster).cloned());
        let Some(tier) = &mut self.tier else { return };
        let missing = || archive_missing(&tier.settings.place, &tier.settings.layout);
        let Some(open) = &mut tier.open else { return };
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
            (Stage::Seeking(number), Err(error)) if error.is_not_found() => self.child_answered(number, None),
            (Stage::Present(number), Err(error)) if error.is_not_found() => match agreed {
                Some(agreed) if agreed.number == number && number > 0 => self.look_for_presence(number - 1),
                _ => publication.fail_as(now_ms, ARCHIVE_MISSING, missing()),
            },
            (Stage::Looking(number), Err(error)) if error.is_not_found() => {
                if let Some(agreed) = agreed.filter(|agreed| agreed.number == number) {
                    publication.stage = Stage::Putting(number);
                    self.ask_document(number, Some(agreed.document));
                }
            }
            (Stage::Newer(_), Err(error)) if error.is_not_found() => self.read_ends(),
            (_, Err(error)) => publication.fail(now_ms, error),
            (Stage::Present(_), Ok(_)) => (publication.is_present, publication.failure) = (true, None),
            (Stage::Looking(_) | Stage::Newer(_), Ok(Response::Bytes { bytes, .. })) => self.document_found(&bytes),
            (Stage::Looking(_) | Stage::Newer(_), Ok(_)) => {}
            (Stage::Seeking(number), Ok(Response::Bytes { bytes, .. })) => self.child_answered(number, Some(bytes)),
            (Stage::Seeking(_), Ok(_)) => {}
            (Stage::Naming(number), Ok(_)) => {
                publication.stage = Stage::Seeking(number);
                self.ask_name(number, false);
            }
            (Stage::Putting(number), Ok(_)) => {
                publication.stage = Stage::Reading(number);
                self.ask_document(number, None);
            }
            (Stage::Reading(number), Ok(Response::Bytes { bytes, .. })) => {
                if agreed.is_some_and(|agreed| agreed.number == number && agreed.document == bytes) {
                    return self.document_found(&bytes);
                }
                let error = ObjectError::damaged(&format!("cluster/{number}"), "it does not read back as it was written");
                publication.fail(now_ms, error);
            }
            (Stage::Reading(_), Ok(_)) => {}
        }
    }

    /// A cluster document lies in the bucket: the one that was agreed, or one of a history that the first shard does not know.
    fn document_found(&mut self, bytes: &Bytes) {
        let now_ms = self.now.monotonic_ms;
        let first = self.first_shard_led();
        let agreed = first.and_then(|first| self.replicas.get(&first)?.agreed.get(&AgreementKind::Cluster).cloned());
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
            self.note_registered(&lives);
        } else if agreed.is_none_or(|agreed| agreed.number <= document.number) {
            self.found_newer(&document);
        }
    }

    /// The leader of the first shard watches the owner of the path. If this node leads next, it goes on with that.
    pub(in crate::host) fn note_sighting(&mut self, sighting: HeardSighting) {
        let now_ms = self.now.monotonic_ms;
        if let Some(open) = self.open() {
            open.publication.earlier = Some(sighting.heard(now_ms));
        }
    }

    /// The cluster is published, and these lives may upload.
    pub(in crate::host) fn note_registered(&mut self, lives: &[LifeId]) {
        let own = LifeId(self.life);
        let Some(tier) = &mut self.tier else { return };
        let Some(open) = &mut tier.open else { return };
        if lives.contains(&own) && !open.is_registered {
            open.is_registered = true;
            tier.tell(ArchiveEvent::Registered);
        }
        if !self.stores.identity.is_published {
            self.stores.identity.is_published = true;
            self.effects.push(Effect::StoreIdentity(self.stores.identity.clone()));
            // Shards that waited for this may serve now.
            self.touched.extend(self.replicas.keys().copied());
        }
    }

    fn propose_document(&mut self, first: ShardId, number: u64, document: Bytes) {
        let now_ms = self.now.monotonic_ms;
        let Some(open) = self.open() else { return };
        let waits = |since: u64| now_ms.saturating_sub(since) < limits::COMMAND_DEADLINE_MILLIS;
        if open.publication.proposed_ms.is_some_and(waits) {
            return;
        }
        open.publication.proposed_ms = Some(now_ms);
        self.propose_agreement(first, AgreementKind::Cluster, number, document);
    }

    /// Proposes a document in a shard that this node leads; whether it was taken. Whether it counts is known when it is applied.
    pub(in crate::host) fn propose_agreement(&mut self, shard: ShardId, kind: AgreementKind, number: u64, document: Bytes) -> bool {
        self.propose_beside(shard, |hlc| Agreement { kind, number, hlc, document }.encode())
    }

    /// Proposes an entry that holds no commands, and repeats the last HLC before it; whether it was taken.
    pub(in crate::host) fn propose_beside(&mut self, shard: ShardId, encode: impl FnOnce(Hlc) -> Bytes) -> bool {
        let may_propose = self.may_propose();
        let Some(replica) = self.replicas.get_mut(&shard).filter(|_| may_propose) else { return false };
        let hlc = replica.proposed_hlc.max(replica.applied.hlc);
        let is_taken = replica.transfer.is_none() && replica.group.propose(encode(hlc)).is_ok();
        self.touch(shard);
        is_taken
    }

    /// The document that the first shard agreed on last, once it reads back.
    pub(in crate::host) fn published_document(&self, first: ShardId) -> Option<Arc<ClusterDocument>> {
        let agreed = self.replicas.get(&first)?.agreed.get(&AgreementKind::Cluster)?;
        self.tier.as_ref()?.open.as_ref()?.publication.written.clone().filter(|written| written.number == agreed.number)
    }

    /// Whether a store has nothing to upload any more. The directory alone may lack a node that the operator does not see at the moment.
    fn has_left(&self, store: StoreId) -> bool {
        self.routes.node(store).is_none() && !self.routes.may_have_member(store) && !self.is_heard(store)
    }

    /// The document that should follow, if anything changed.
    fn next_document(&mut self, first: ShardId) -> Option<ClusterDocument> {
        let last = self.published_document(first)?;
        let mut next = ClusterDocument { number: last.number + 1, ..ClusterDocument::clone(&last) };
        self.describe_tables(first, &mut next);
        let own = (self.stores.identity.store, LifeId(self.life));
        // A node that is not heard may have restarted, and its registered life must not be replaced by an older one.
        let known = self
            .nodes
            .iter()
            .map(|node| node.store)
            .filter(|store| self.is_heard(*store))
            .filter_map(|store| Some((store, *self.lives.get(&store)?)));
        next.register(known.chain([own]).map(|(store, life)| LifeDocument { life, store }), |store| self.has_left(store));
        for shard in &mut next.shards {
            let descriptor = self.replicas.get(&shard.shard).and_then(|replica| replica.descriptor.as_ref());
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
        let retaining = self.tier.as_ref().and_then(|tier| tier.open.as_ref()).map(|open| &open.retaining);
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
        archive::log::{Tier, TierSettings},
        shard::start::tests::host_with_voters,
    };
    use strata_engine::{
        identity::Membership,
        tier::{Place, archive::WhenFull, layout::Layout},
    };
    use strata_node_api::{Answer, ArchiveClaim};

    #[test]
    fn a_document_that_arrives_between_two_terms_as_leader_is_no_sign_of_old_volumes() {
        let text = include_str!("../../../engine/testdata/format/v1/cluster.json");
        let ClusterDocument { cluster, incarnation, .. } = ClusterDocument::decode(text.as_bytes()).expect("it is a fixture");
        let mut host = host_with_voters(3);
        host.stores.identity.membership = Some(Membership { cluster, incarnation });
        host.tier = Some(Tier::new(TierSettings {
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
        }));
        let (namespace_uid, kv_cluster_uid, document) = (String::new(), String::new(), text.to_owned());
        let claim = ArchiveClaim { namespace_uid, kv_cluster_uid, may_continue: true, gone: None, retire: Vec::new(), document };
        assert_eq!(host.open_archive(claim), Answer::Done);

        // It asked as the leader, and is a follower now.
        let publication = &mut host.open().expect("it was opened").publication;
        (publication.stage, publication.asked) = (Stage::Looking(0), Some(CallId(7)));
        host.document_answered(CallId(7), Ok(Response::Bytes { bytes: text.into(), size: text.len() as u64 }));
        let publication = &host.open().expect("it was opened").publication;
        assert!(publication.check.is_none() && publication.may_ask(0), "{:?} at {:?}", publication.check, publication.stage);
    }
}
