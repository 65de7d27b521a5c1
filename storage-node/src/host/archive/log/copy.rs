//! Holds WAITARCHIVED back in a bucket that may be a copy with holes: the endpoint has changed, or the bucket has lacked a part of the archive.

use crate::host::{
    archive::{ArchiveContext, Archiver, object_calls::Requester},
    shard::ReplicaStatus,
};
use strata_engine::tier::{
    Answered, CallId,
    documents::ParentReference,
    verify::{ArchivedShard, CopyCheck},
};

impl Archiver {
    /// By the tick: begins, repeats and ends the checks.
    pub(crate) fn run_copy_check<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let Some(open) = self.open.as_ref().filter(|open| self.state.memory.is_copy && open.may_write() && !open.is_failing()) else {
            return;
        };
        let (now_ms, incarnation) = (cx.env.now.monotonic_ms, open.first.incarnation);
        if self.copy_check.as_ref().is_none_or(|(_, check)| check.is_stuck(now_ms)) {
            self.copy_check = Some((self.next_attempt(), CopyCheck::default()));
        }
        let Some((attempt, check)) = &mut self.copy_check else { return };
        if check.is_trusted() {
            (self.copy_check, self.state.memory.is_copy) = (None, false);
            return cx.env.post.announce_state();
        }
        let at = ParentReference { place: self.settings.place.clone(), path: self.settings.layout.clone(), incarnation };
        let archived =
            |replica: &ReplicaStatus| (replica.shard, ArchivedShard { index: replica.archived.index, term: replica.serving_term() });
        check.begin_if_due(now_ms, at, cx.shards.statuses().filter(|replica| !replica.is_unknown_to_archive).map(archived).collect());
        let attempt = *attempt;
        self.step_copy_check(cx, attempt, None);
    }

    pub(crate) fn step_copy_check<T>(&mut self, cx: &mut ArchiveContext<'_, T>, attempt: u64, answer: Option<(CallId, Answered)>) {
        let Some((_, check)) = self.copy_check.as_mut().filter(|(current, _)| *current == attempt) else { return };
        let calls = check.step(cx.env.now.monotonic_ms, answer);
        calls.into_iter().for_each(|call| self.call(cx, Requester::CopyCheck(attempt), call));
    }

    pub(crate) fn copy_problem(&self) -> Option<String> {
        let reason = self.copy_check.as_ref()?.1.problem()?;
        let remedy = "copy the archive there again; if log objects are lost for good, write to every shard and complete a backup";
        Some(format!("WAITARCHIVED returns 0, since the bucket cannot be restored: {reason}; {remedy}"))
    }
}
