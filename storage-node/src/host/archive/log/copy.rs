//! Holds WAITARCHIVED back in a bucket that may be a copy with holes: the endpoint has changed, or the bucket has lacked a part of the archive.
//! Any other bucket is searched for holes in the background, and counts as such a copy once one is found.

use crate::{
    bridge::segment_rows,
    host::{
        Effect, HostEvent,
        archive::{ArchiveContext, Archiver, object_calls::Requester},
        mail::message::Proposal,
        shard::ReplicaStatus,
    },
};
use std::collections::BTreeMap;
use strata_archive::{
    Answered, CallId,
    format::documents::ParentReference,
    verify::{AbandonedSegments, ArchivedShard, CopyCheck},
};
use strata_base::ShardId;

fn archived_shards<T>(cx: &ArchiveContext<'_, T>) -> BTreeMap<ShardId, ArchivedShard> {
    let archived = |replica: &ReplicaStatus| {
        let index = if replica.is_archived_at_all() { replica.archived.index } else { 0 };
        (replica.shard, ArchivedShard { index, term: replica.serving_term(), checkpoint: replica.checkpoint_number() })
    };
    cx.shards.statuses().filter(|replica| !replica.is_unknown_to_archive).map(archived).collect()
}

impl Archiver {
    /// By the tick: begins, repeats and ends the checks.
    pub(crate) fn run_copy_check<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let Some(open) = self.open.as_ref().filter(|open| open.may_write() && !open.is_failing()) else {
            return;
        };
        let (now_ms, incarnation) = (cx.env.now.monotonic_ms, open.first.incarnation);
        let at = ParentReference { place: self.settings.place.clone(), path: self.settings.layout.clone(), incarnation };
        if !self.state.memory.is_copy {
            if self.hole_watch.is_due(now_ms) && cx.shards.statuses().any(|replica| replica.is_serving()) {
                if let Some(cause) = self.hole_watch.problem() {
                    cx.env.effects.push(Effect::Log(HostEvent::HoleSearchFailed(cause)));
                }
                self.hole_watch.begin(now_ms, at, archived_shards(cx));
            }
            return self.step_hole_watch(cx, self.hole_watch.round(), None);
        }
        if self.copy_check.as_ref().is_none_or(|(_, check)| check.is_stuck(now_ms)) {
            self.copy_check = Some((self.next_attempt(), CopyCheck::default()));
        }
        let Some((attempt, check)) = &mut self.copy_check else { return };
        if check.is_trusted() {
            (self.copy_check, self.state.memory.is_copy) = (None, false);
            return cx.env.post.announce_state();
        }
        let shards = archived_shards(cx);
        if check.take_repair(now_ms) {
            // A checkpoint follows each stamp, and is later than the hole even if the shard is idle.
            for (shard, _) in shards.iter().filter(|(_, replica)| replica.term.is_some()) {
                cx.propose(*shard, Proposal::Stamp);
            }
        }
        check.begin_if_due(now_ms, at, shards, segment_rows::dated_row);
        let attempt = *attempt;
        self.step_copy_check(cx, attempt, None);
    }

    pub(crate) fn step_hole_watch<T>(&mut self, cx: &mut ArchiveContext<'_, T>, round: u64, answer: Option<(CallId, Answered)>) {
        if round != self.hole_watch.round() {
            return;
        }
        let calls = self.hole_watch.step(cx.env.now.monotonic_ms, answer);
        calls.into_iter().for_each(|call| self.call(cx, Requester::HoleWatch(round), call));
        if self.hole_watch.take_hole() {
            self.state.memory.is_copy = true;
            cx.env.post.announce_state();
        }
    }

    pub(crate) fn step_copy_check<T>(&mut self, cx: &mut ArchiveContext<'_, T>, attempt: u64, answer: Option<(CallId, Answered)>) {
        let Some((_, check)) = self.copy_check.as_mut().filter(|(current, _)| *current == attempt) else { return };
        let calls = check.step(cx.env.now.monotonic_ms, answer);
        for (shard, AbandonedSegments { count, key }) in check.take_abandoned() {
            cx.env.effects.push(Effect::Log(HostEvent::ColdValuesAbandoned { shard, count, key }));
        }
        let has_hole = check.problem().is_some();
        if check.has_result() && has_hole != self.has_hole {
            self.has_hole = has_hole;
            cx.env.effects.push(Effect::Log(HostEvent::HoleChanged(self.copy_problem())));
        }
        calls.into_iter().for_each(|call| self.call(cx, Requester::CopyCheck(attempt), call));
    }

    pub(crate) fn copy_problem(&self) -> Option<String> {
        let reason = self.copy_check.as_ref()?.1.problem()?;
        let remedy = "put back what is missing, which `strata-node verify-bucket` lists. Otherwise new checkpoints bridge it within about ten \
                      minutes. They cannot replace a segment of cold values: to accept its loss, put an empty file under its key";
        Some(format!("WAITARCHIVED returns 0, since the bucket cannot be restored: {reason}; {remedy}"))
    }
}
