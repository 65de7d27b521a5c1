//! Requests of all machines to the object store: who waits for which answer, who may write, and whose turn it is.

use super::log::Machine;
use crate::{
    host::{Host, event::Effect},
    limits,
};
use std::collections::{BTreeMap, VecDeque};
use strata_engine::{
    objects::ErrorClass,
    tier::{Answered, Call, CallId, archive::archive_missing},
};

/// The requests of a node.
#[derive(Default)]
pub(in crate::host) struct ObjectCalls {
    /// By the host's id: the machine that asked, and its own id.
    under_way: BTreeMap<CallId, (Machine, CallId)>,
    next: u64,
    /// Requests that wait for a permit, oldest first.
    waiting: VecDeque<(Machine, Call)>,
    /// Writes that were not sent. Their machines hear of it at the end of the turn.
    refused: Vec<(Machine, CallId)>,
}

impl ObjectCalls {
    #[cfg(test)]
    pub(in crate::host) fn machine_of(&self, id: CallId) -> Option<Machine> {
        self.under_way.get(&id).map(|(machine, _)| *machine)
    }

    fn has_shared_permit(&self) -> bool {
        self.under_way.len() < limits::OBJECT_REQUESTS_MAX - limits::OBJECT_REQUESTS_RESERVED
    }
}

impl Machine {
    /// Whether the log archive depends on it. These machines never wait behind others, and check the store themselves.
    fn keeps_archive(self) -> bool {
        matches!(self, Machine::Archive | Machine::Claim | Machine::Publish)
    }
}

impl<T> Host<T> {
    /// Asks the store in a machine's name.
    pub(in crate::host) fn call(&mut self, machine: Machine, call: Call) {
        let Some(tier) = &mut self.tier else { return };
        if machine.keeps_archive() {
            return self.send_call(machine, call);
        }
        tier.calls.waiting.push_back((machine, call));
        self.send_waiting_calls();
    }

    fn send_waiting_calls(&mut self) {
        let may_write = self.may_write_objects();
        while let Some(calls) = self.tier.as_mut().map(|tier| &mut tier.calls).filter(|calls| calls.has_shared_permit())
            && let Some((machine, call)) = calls.waiting.pop_front()
        {
            if call.request.is_write() && !may_write {
                calls.refused.push((machine, call.id));
            } else {
                self.send_call(machine, call);
            }
        }
    }

    fn send_call(&mut self, machine: Machine, call: Call) {
        let Some(calls) = self.tier.as_mut().map(|tier| &mut tier.calls) else { return };
        calls.next += 1;
        let id = CallId(calls.next);
        calls.under_way.insert(id, (machine, call.id));
        self.effects.push(Effect::Call(Call { id, ..call }));
    }

    pub(in crate::host) fn on_answered(&mut self, id: CallId, answered: Answered) {
        let Some((machine, id)) = self.tier.as_mut().and_then(|tier| tier.calls.under_way.remove(&id)) else { return };
        self.answer_machine(machine, id, answered);
        self.send_waiting_calls();
    }

    pub(in crate::host) fn answer_refused_calls(&mut self) {
        let Some(tier) = self.tier.as_mut().filter(|tier| !tier.calls.refused.is_empty()) else { return };
        let mut error = archive_missing(&tier.settings.place, &tier.settings.layout);
        // No machine may take the refusal of a write for the absence of its object.
        error.class = ErrorClass::AccessDenied;
        for (machine, id) in std::mem::take(&mut tier.calls.refused) {
            self.answer_machine(machine, id, Err(error.clone()));
        }
    }
}
