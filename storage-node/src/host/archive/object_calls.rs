//! Requests of all machines to the object store: who waits for which answer, who may write, and whose turn it is.

use super::{Archiver, context::ArchiveContext};
use crate::{
    host::{Effect, mail::message::Task},
    limits,
};
use std::collections::{BTreeMap, VecDeque};
use strata_archive::{
    Answered, Call, CallId, TaskEvent,
    restore::fetch::FetchEvent,
    store::{ErrorClass, Range, Request},
    write::{
        checkpoint::CheckpointEvent,
        log::{ArchiveEvent, archive_missing},
    },
};
use strata_base::ShardId;
use strata_kv::format::record::Stub;
use strata_node_api::ColdRequests;

/// The requests of a node.
#[derive(Default)]
pub(crate) struct ObjectCalls {
    /// By the host's id: the machine that asked, and its own id.
    under_way: BTreeMap<CallId, (Requester, CallId)>,
    next: u64,
    /// Requests that wait for a permit, or for the check after a freeze, oldest first.
    waiting: VecDeque<(Requester, Call)>,
    /// The same for thaws. Clients wait for these, so they have permits of their own.
    waiting_thaws: VecDeque<(Requester, Call)>,
    /// Writes that were not sent. Their machines hear of it at the end of the turn.
    refused: Vec<(Requester, CallId)>,
    /// Those for cold data that were sent. Readers count their own.
    pub(super) cold: ColdRequests,
}

impl ObjectCalls {
    #[cfg(test)]
    pub(super) fn machine_of(&self, id: CallId) -> Option<Requester> {
        self.under_way.get(&id).map(|(machine, _)| *machine)
    }

    /// Drops the requests for an abandoned archive, and ignores their answers.
    pub(super) fn abandon(&mut self) {
        use Requester::{Backfill, Fetch, Plan, Recovery, Thaw};
        let goes_on = |machine: &Requester| matches!(machine, Plan(_) | Fetch(_) | Backfill(_) | Recovery(_) | Thaw(..));
        self.under_way.retain(|_, (machine, _)| goes_on(machine));
        self.waiting.retain(|(machine, _)| goes_on(machine));
        self.refused.clear();
    }

    fn thaws_under_way(&self) -> usize {
        self.under_way.values().filter(|(machine, _)| matches!(machine, Requester::Thaw(..))).count()
    }

    fn has_shared_permit(&self, requests_max: usize) -> bool {
        self.under_way.len() - self.thaws_under_way() < requests_max.min(limits::OBJECT_REQUESTS_MAX - limits::OBJECT_REQUESTS_RESERVED)
    }

    fn has_thaw_permit(&self, requests_max: usize) -> bool {
        self.thaws_under_way() < limits::thaw_requests(requests_max)
    }
}

impl Requester {
    /// Whether the log archive depends on it. These machines never wait behind others, and check the store themselves.
    fn keeps_archive(self) -> bool {
        matches!(self, Requester::Archive | Requester::Claim(_) | Requester::Publish(_))
    }
}

/// Which machine asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Requester {
    Archive,
    Claim(u64),
    Publish(u64),
    /// The audit's many reads of log objects.
    Ends(u64),
    Checkpoint(ShardId, u64),
    Upload(ShardId, u64),
    Plan(u64),
    Fetch(u64),
    Backfill(u64),
    Freeze(u64),
    Retention(u64),
    Recovery(u64),
    CopyCheck(u64),
    HoleWatch(u64),
    Thaw(ShardId, Stub),
}

impl Archiver {
    /// Asks the store in a machine's name.
    pub(super) fn call<T>(&mut self, cx: &mut ArchiveContext<'_, T>, machine: Requester, call: Call) {
        if machine.keeps_archive() {
            return self.send_call(cx, machine, call);
        }
        let waiting = if matches!(machine, Requester::Thaw(..)) { &mut self.calls.waiting_thaws } else { &mut self.calls.waiting };
        waiting.push_back((machine, call));
        self.send_waiting_calls(cx);
    }

    pub(super) fn send_waiting_calls<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        while self.calls.has_thaw_permit(self.shares.requests)
            && let Some((machine, call)) = self.calls.waiting_thaws.pop_front()
        {
            self.send_call(cx, machine, call);
        }
        let may_write = self.may_write_objects();
        let is_waking = self.open.as_ref().is_some_and(|open| open.archive.is_waking(cx.env.now_ms));
        while self.calls.has_shared_permit(self.shares.requests)
            && let Some(next) = self.calls.waiting.iter().position(|(_, call)| !(is_waking && call.request.is_write()))
            && let Some((machine, call)) = self.calls.waiting.remove(next)
        {
            if call.request.is_write() && !may_write {
                self.calls.refused.push((machine, call.id));
            } else {
                self.send_call(cx, machine, call);
            }
        }
    }

    fn send_call<T>(&mut self, cx: &mut ArchiveContext<'_, T>, machine: Requester, call: Call) {
        let calls = &mut self.calls;
        match (machine, &call.request) {
            (Requester::Thaw(..), _) => calls.cold.writes += 1,
            (Requester::Freeze(_), Request::Get { range: Range::From { .. }, .. }) => calls.cold.rewrites += 1,
            (Requester::Freeze(_), Request::Put { .. } | Request::Get { .. }) => calls.cold.uploads += 1,
            _ => {}
        }
        calls.next += 1;
        let id = CallId(calls.next);
        calls.under_way.insert(id, (machine, call.id));
        cx.env.effects.push(Effect::Call(Call { id, ..call }));
    }

    pub(crate) fn on_answered<T>(&mut self, cx: &mut ArchiveContext<'_, T>, id: CallId, answered: Answered) {
        let Some((machine, id)) = self.calls.under_way.remove(&id) else { return };
        self.answer_requester(cx, machine, id, answered);
        self.send_waiting_calls(cx);
    }

    pub(super) fn answer_refused_calls<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        if self.calls.refused.is_empty() {
            return;
        }
        let mut error = archive_missing(&self.settings.place, &self.settings.layout);
        // No machine may take the refusal of a write for the absence of its object.
        error.class = ErrorClass::AccessDenied;
        for (machine, id) in std::mem::take(&mut self.calls.refused) {
            self.answer_requester(cx, machine, id, Err(error.clone()));
        }
    }

    /// Hands an answer to the machine that asked; `id` is the machine's own.
    fn answer_requester<T>(&mut self, cx: &mut ArchiveContext<'_, T>, machine: Requester, id: CallId, answered: Answered) {
        match machine {
            Requester::Archive => self.step_archive(cx, ArchiveEvent::Answered { id, answered }),
            Requester::Claim(attempt) => self.step_claim(cx, attempt, TaskEvent::Answered { id, answered }),
            Requester::Publish(attempt) | Requester::Ends(attempt) => {
                self.step_operation(cx, attempt, TaskEvent::Answered { id, answered })
            }
            Requester::Checkpoint(shard, attempt) => self.step_checkpoint(cx, shard, attempt, CheckpointEvent::Answered { id, answered }),
            Requester::Upload(shard, attempt) => self.step_upload(cx, shard, attempt, CheckpointEvent::Answered { id, answered }),
            Requester::Plan(attempt) => self.step_plan(cx, attempt, TaskEvent::Answered { id, answered }),
            Requester::Fetch(attempt) => self.step_fetch(cx, attempt, FetchEvent::Answered { id, answered }),
            Requester::Backfill(attempt) => self.step_backfill(cx, attempt, FetchEvent::Answered { id, answered }),
            Requester::Freeze(attempt) => self.on_segment(cx, attempt, id, answered),
            Requester::Retention(attempt) => self.step_retention(cx, attempt, TaskEvent::Answered { id, answered }),
            Requester::Recovery(attempt) => self.step_recoveries(cx, attempt, Some((id, answered))),
            Requester::CopyCheck(attempt) => self.step_copy_check(cx, attempt, Some((id, answered))),
            Requester::HoleWatch(round) => self.step_hole_watch(cx, round, Some((id, answered))),
            Requester::Thaw(shard, stub) => cx.give(shard, Task::Thawed(stub, Box::new(answered))),
        }
    }
}
