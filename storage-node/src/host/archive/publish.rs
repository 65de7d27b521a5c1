//! Whose the path is, and what the cluster is: the leader of the first shard claims the path and publishes cluster documents.
//!
//! ```text
//! claim ─► Taken ─► the parent names it ─► agree on cluster/0 ─► audit ─► PUT ─► audit ─► published
//!                                                                  ▲                        │ other processes, members or tables
//!                                                                  └──── agree on n + 1 ◄───┘
//! ```
//!
//! This file decides what comes next; [`strata_archive::write::publish`] does it in the bucket.
//!
//! An incarnation that was published passes an audit ([`strata_archive::write::audit`]) before its claim, too: the bucket may be an older copy, or the
//! volumes may be.
//!
//! OWNER cannot be written under a condition: where it names another one although the path was taken, the claim begins anew, which watches that
//! one's beat before it writes. What was seen of that beat is told to the other nodes, so that the next leader goes on with the watch: where leaders
//! change more often than it takes, the path would never come home.
//!
//! A number is proposed only after the one before reads back, so that the numbers in the bucket are dense. Whoever leads next uploads the last
//! agreed one if it is not there.

mod state;

pub(super) use state::{Publication, problem_class};

use super::{
    Archiver,
    context::{ArchiveContext, ArchiveView},
    object_calls::Requester,
};
use crate::{
    agreement::{Agreed, AgreementKind},
    host::{HeardSighting, TierSettings, mail::message::Proposal, node_state::NodeState},
    limits,
};
use bytes::Bytes;
use state::Doubt;
use std::sync::Arc;
use strata_archive::{
    TaskEvent,
    format::{
        documents::{ClusterDocument, Document, LifeDocument, MemberDocument, OwnedIncarnation, Owner, ParentReference},
        layout::LifeId,
    },
    limits::{CHECK_PERIOD_MS, PUBLISH_RETRY_MS},
    store::{ObjectError, Range, Request},
    write::{
        audit::{Subject, Verdict},
        log::{ArchiveEvent, Fence},
        ownership::{Claim, Intent, Refusal, Takeover, TakeoverEffect},
        publish::{Operation, Outcome},
    },
};
use strata_base::{
    IncarnationId, ShardId,
    planted::{Mistake, planted},
};
use strata_node_api::{ClaimState, MemberRole};

impl Archiver {
    /// Goes on with the claim and the documents, if this node leads the first shard.
    pub(super) fn run_publication<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        if self.open.as_ref().is_some_and(|open| open.publication.is_withdrawing()) {
            return self.tick_operation(cx);
        }
        let (first, now_ms) = (cx.shards.first_shard_led(), cx.env.now.monotonic_ms);
        if first.is_some() && self.open.as_ref().is_some_and(|open| open.publication.has_read_ends()) {
            self.await_objections(&cx.view());
        }
        let is_behind = self.state.is_behind();
        let Some(open) = self.open().filter(|_| !is_behind) else { return };
        let Some(first) = first else {
            if open.publication.state != ClaimState::Elsewhere {
                open.publication.begin_anew();
                self.tell_beat(false);
            }
            return;
        };
        let attempt = open.publication.claim_attempt;
        match open.publication.state {
            ClaimState::Elsewhere => {
                open.publication.state = ClaimState::Claiming;
                self.begin_claim(cx);
            }
            ClaimState::Claiming if open.publication.takeover.is_none() => self.begin_claim(cx),
            ClaimState::Claiming | ClaimState::Watching { .. } => self.step_claim(cx, attempt, TaskEvent::Tick),
            ClaimState::Refused { .. } => {}
            ClaimState::Taken if open.has_lost_path() && open.publication.may_claim_again(now_ms) => {
                // A late request of a predecessor may have put its name back. Whoever really lives there is seen by its beat.
                open.publication.begin_anew();
                self.tell_beat(false);
            }
            ClaimState::Taken => {
                if open.publication.takeover.is_some() {
                    self.step_claim(cx, attempt, TaskEvent::Tick);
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
        let is_published = self.is_published(cx.node);
        if is_published && self.open().is_some_and(|open| open.publication.audited.is_none()) {
            return self.run_audit(cx);
        }
        let (place, layout, attempt) = (self.settings.place.clone(), self.settings.layout.clone(), self.next_attempt());
        let Some(open) = &mut self.open else { return };
        let owned = OwnedIncarnation { id: open.first.incarnation, parent: open.first.parent.clone(), retired: false };
        let owner = Owner {
            cluster: open.first.cluster.clone(),
            namespace_uid: open.claim.namespace_uid.clone(),
            kv_cluster_uid: open.claim.kv_cluster_uid.clone(),
            incarnation: open.first.incarnation,
            incarnations: vec![owned],
        };
        let intent = match (open.claim.may_continue, is_published) {
            (false, _) => Intent::Initialise,
            (true, false) => Intent::Continue,
            (true, true) => Intent::Resume,
        };
        let (retire, gone) = (open.claim.retire.clone(), open.claim.gone.clone());
        let earlier = open.publication.earlier.take();
        open.publication.takeover = Some(Takeover::new(Claim { place, layout, intent, owner, retire, gone }).after(earlier));
        open.publication.claim_attempt = attempt;
        open.publication.state = ClaimState::Claiming;
        self.step_claim(cx, attempt, TaskEvent::Tick);
    }

    pub(super) fn step_claim<T>(&mut self, cx: &mut ArchiveContext<'_, T>, attempt: u64, event: TaskEvent) {
        let now_ms = cx.env.now.monotonic_ms;
        let is_published = self.is_published(cx.node);
        let current = self.open().filter(|open| open.publication.claim_attempt == attempt);
        let Some(takeover) = current.and_then(|open| open.publication.takeover.as_mut()) else { return };
        for effect in takeover.step(now_ms, event) {
            match effect {
                TakeoverEffect::Call(call) => self.call(cx, Requester::Claim(attempt), call),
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
                // The bucket still names this process, so the heartbeats were those of this cluster's own nodes, which write one as they start.
                TakeoverEffect::Refused(Refusal::OwnerLives { .. }) if self.may_write_objects() => {
                    return self.open().into_iter().for_each(|open| open.publication.begin_anew());
                }
                TakeoverEffect::Refused(refusal) => {
                    if let Some(open) = self.open() {
                        // The stored claim of a node may name a KVCluster that was replaced since. The operator sends the new one.
                        let is_outdated =
                            matches!(&refusal, Refusal::PathInUse { owner, .. } if owner.incarnation == open.first.incarnation);
                        open.publication.fence = (is_published && !is_outdated).then_some(Fence::TakenOver);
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
        let (parent, child) = (open.first.parent.clone().map(|parent| parent.read_in(place)), open.first.incarnation);
        match parent.filter(|parent| (&parent.place, &parent.path) == (place, layout)) {
            None => open.publication.is_named = true,
            Some(parent) if open.publication.may_ask(now_ms) => self.begin_operation(cx, Operation::register(parent, child)),
            Some(_) => self.tick_operation(cx),
        }
    }

    /// Agrees on the next document, or uploads the agreed one.
    fn step_documents<T>(&mut self, cx: &mut ArchiveContext<'_, T>, first: ShardId) {
        let now_ms = cx.env.now.monotonic_ms;
        let Some(open) = &mut self.open else { return };
        if !open.publication.is_named {
            return self.step_name(cx);
        }
        let Some(agreed) = agreed_document(cx) else {
            let orphan = planted(Mistake::ParentForgotten).then(|| ClusterDocument { parent: None, ..ClusterDocument::clone(&open.first) });
            let document = orphan.map_or_else(|| open.claim.document.clone().into(), |orphan| orphan.encode());
            return self.propose_document(cx, first, 0, document);
        };
        let Some(audited) = open.publication.uploaded(agreed.number) else {
            open.publication.proposed_ms = None;
            return self.run_audit(cx);
        };
        // The guard of this process has found something in the bucket that only an audit can explain.
        let is_suspect = open.is_registered && !open.may_write() && now_ms - audited.finished_ms >= CHECK_PERIOD_MS;
        let is_auditing = open.publication.operation.is_some();
        if audited.finding.is_settled {
            open.publication.lives = Some(audited.document.life_ids().into_iter().collect());
        }
        let lives = open.publication.lives.get_or_insert_default().clone();
        self.note_registered(cx, &lives);
        if is_suspect || is_auditing {
            self.run_audit(cx);
        } else if self.may_replace(cx)
            && let Some(next) = self.next_document(cx, first)
        {
            self.propose_document(cx, first, next.number, next.encode());
        }
    }

    /// Whether the audited document may go ahead: it replaces no other copy of the volumes, or the volumes have what that archived.
    fn may_replace<T>(&self, cx: &ArchiveContext<'_, T>) -> bool {
        let Some(audited) = self.open.as_ref().and_then(|open| open.publication.audited.as_ref()) else { return false };
        let now_ms = cx.env.now.monotonic_ms;
        // A peer that was left out while it was not heard goes on uploading, so the archive would never stand still.
        let is_peer = |life: LifeId| self.lives.iter().any(|(store, known)| *known == life && cx.node.is_heard(*store));
        !audited.finding.replaces_all
            || audited.finding.seals.iter().any(|seal| is_peer(seal.life))
            || self.seems_current(&cx.view(), now_ms - audited.ends_ms)
    }

    /// Begins an audit of the agreed document, or goes on with the operation under way.
    fn run_audit<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let (now_ms, is_published) = (cx.env.now.monotonic_ms, self.is_published(cx.node));
        let Some(open) = &mut self.open else { return };
        let publication = &mut open.publication;
        if !publication.may_ask(now_ms) {
            return self.tick_operation(cx);
        }
        let agreed = match agreed_document(cx).map(|agreed| ClusterDocument::decode(&agreed.document)).transpose() {
            Ok(agreed) => agreed.map_or_else(|| open.first.clone(), Arc::new),
            Err(error) => return publication.fail(now_ms, ObjectError::damaged("the cluster document in the first shard", error)),
        };
        let (last_object, ends) = (open.archive.last_object(), publication.audited.as_ref().map(|last| last.finding.ends.clone()));
        let (at, abandoned) = (location(&self.settings, open.first.incarnation), publication.abandoned(now_ms));
        self.begin_operation(cx, Operation::audit(Subject { at, agreed, is_published, last_object, ends, abandoned }));
    }

    /// Replaces the operation under way, whose answers are then ignored.
    fn begin_operation<T>(&mut self, cx: &mut ArchiveContext<'_, T>, operation: Operation) {
        let attempt = self.next_attempt();
        let Some(open) = &mut self.open else { return };
        open.publication.operation = Some((attempt, operation));
        self.step_operation(cx, attempt, TaskEvent::Tick);
    }

    fn tick_operation<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        if let Some(&(attempt, _)) = self.open.as_ref().and_then(|open| open.publication.operation.as_ref()) {
            self.step_operation(cx, attempt, TaskEvent::Tick);
        }
    }

    pub(super) fn step_operation<T>(&mut self, cx: &mut ArchiveContext<'_, T>, attempt: u64, event: TaskEvent) {
        let (now_ms, is_answer) = (cx.env.now.monotonic_ms, matches!(event, TaskEvent::Answered { .. }));
        let Some(publication) = self.open().map(|open| &mut open.publication) else { return };
        let Some((_, operation)) = publication.operation.as_mut().filter(|(current, _)| *current == attempt) else { return };
        // A follower must not write. If this node leads again before the next tick, it starts the operation again.
        if cx.shards.first_shard_led().is_none() {
            publication.operation = None;
            return;
        }
        let calls = operation.step(now_ms, event);
        if let Some(outcome) = operation.finished().cloned() {
            (publication.operation, publication.retry_ms) = (None, 0);
            match outcome {
                Outcome::Registered => (publication.is_named, publication.failure) = (true, None),
                Outcome::Audited(document, verdict) => self.on_verdict(cx, document, *verdict),
                Outcome::Sent => self.run_audit(cx),
                Outcome::Withdrawn => {}
            }
            return;
        }
        if let Some(error) = operation.problem().filter(|_| is_answer).cloned() {
            publication.fail(now_ms, error);
        }
        for call in calls {
            let is_footer = matches!(call.request, Request::Get { range: Range::Last(_), .. });
            self.call(cx, if is_footer { Requester::Ends(attempt) } else { Requester::Publish(attempt) }, call);
        }
    }

    fn on_verdict<T>(&mut self, cx: &mut ArchiveContext<'_, T>, document: Arc<ClusterDocument>, verdict: Verdict) {
        let (now_ms, number) = (cx.env.now.monotonic_ms, document.number);
        // Only a leader knows what was agreed. This node may lead again before the next tick, and then asks again.
        if cx.shards.first_shard_led().is_none()
            || agreed_document(cx).map_or(0, |agreed| agreed.number) != number
            || self.state.is_behind()
        {
            return;
        }
        let ends_version = if matches!(verdict, Verdict::Superseded | Verdict::Contested(_)) { self.renew_ends() } else { 0 };
        let Some(publication) = self.open().map(|open| &mut open.publication) else { return };
        if let Verdict::Contested(rival) = &verdict {
            publication.note_rival(now_ms, rival.clone());
        }
        match verdict {
            Verdict::Unusable(error) => {
                (publication.audited, publication.lives) = (None, None);
                publication.fail(now_ms, error);
            }
            Verdict::Superseded | Verdict::Contested(_) => {
                (publication.audited, publication.lives, publication.failure) = (None, None, None);
                (publication.doubt, publication.retry_ms) = (Some(Doubt { number, ends_version }), now_ms + CHECK_PERIOD_MS);
            }
            Verdict::Current(finding) => {
                let (entries, must_put) = (finding.ends.entries.clone(), !finding.is_uploaded && publication.state == ClaimState::Taken);
                publication.pass_audit(now_ms, document, finding);
                self.note_ends(entries);
                if must_put { self.put_document(cx) } else { self.run_publication(cx) }
            }
        }
    }

    /// Uploads the agreed document right after an audit has found its number free, or leaves that to the next audit.
    fn put_document<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let agreed = agreed_document(cx).filter(|_| self.may_replace(cx));
        let Some(open) = &mut self.open else { return };
        let Some(Agreed { number, document }) = agreed else {
            open.publication.retry_ms = cx.env.now.monotonic_ms + PUBLISH_RETRY_MS;
            return;
        };
        open.publication.sent = Some(number);
        let at = location(&self.settings, open.first.incarnation);
        self.begin_operation(cx, Operation::upload(at, number, document));
    }

    /// The volumes are behind. If this leader has just replaced the processes of another copy, it deletes that document, which has admitted nobody,
    /// and the other copy goes on.
    pub(super) fn withdraw_document<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let (Some(open), Some(Agreed { number, document })) = (&mut self.open, agreed_document(cx)) else { return };
        let has_replaced = open.publication.uploaded(number).is_some_and(|audited| audited.finding.replaces_all);
        if has_replaced && open.publication.sent == Some(number) && !open.is_registered {
            open.publication.has_withdrawn = true;
            let at = location(&self.settings, open.first.incarnation);
            self.begin_operation(cx, Operation::withdraw(at, number, document));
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
        if lives.contains(&own) {
            (open.told_fence, open.remembered_fence) = (None, None);
            if !std::mem::replace(&mut open.is_registered, true) {
                self.tell(ArchiveEvent::Registered);
                self.admit_compared();
            }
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

    /// The document that the first shard agreed on last, once it reads back and cannot be withdrawn.
    pub(super) fn published_document<T>(&self, cx: &ArchiveView<'_, T>, first: ShardId) -> Option<Arc<ClusterDocument>> {
        let agreed = cx.shards.status(first)?.agreed.get(&AgreementKind::Cluster)?;
        let audited = self.open.as_ref()?.publication.uploaded(agreed.number)?;
        (!audited.finding.replaces_all).then(|| audited.document.clone())
    }

    /// The document that should follow, if anything changed.
    fn next_document<T>(&mut self, cx: &mut ArchiveContext<'_, T>, first: ShardId) -> Option<ClusterDocument> {
        let audited = self.open.as_ref()?.publication.audited.as_ref()?;
        let (last, seals, is_settled) = (audited.document.clone(), audited.finding.seals.clone(), audited.finding.is_settled);
        let mut next = ClusterDocument { number: last.number + 1, ..ClusterDocument::clone(&last) };
        if audited.finding.replaces_all {
            next.seal_ends(&self.unproven_ends(&cx.view()));
        }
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
        // A process that is not heard may run on another copy of the volumes, and must stop before a new one uploads.
        next.register(known.chain([own]).map(|(store, life)| LifeDocument { life, store }), |_| true);
        next.seal(&seals);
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
        next.retention = retaining.and_then(|retaining| retaining.next_stored(last.retention.as_ref()));
        retaining.into_iter().for_each(|retaining| retaining.describe_ended(&last, &mut next));
        next.forget_gone();
        let is_same =
            next.lives == last.lives && next.shards == last.shards && next.tables == last.tables && next.retention == last.retention;
        (!is_settled || !is_same || next.settings != last.settings).then_some(next)
    }
}

/// Where this node archives an incarnation.
fn location(settings: &TierSettings, incarnation: IncarnationId) -> ParentReference {
    ParentReference { place: settings.place.clone(), path: settings.layout.clone(), incarnation }
}

/// The cluster document that was agreed last, if this node leads the first shard.
fn agreed_document<T>(cx: &ArchiveContext<'_, T>) -> Option<Agreed> {
    cx.shards.status(cx.shards.first_shard_led()?)?.agreed.get(&AgreementKind::Cluster).cloned()
}

#[cfg(test)]
mod tests;
