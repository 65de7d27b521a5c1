//! The leader's side of [client-side caching](strata_kv::connection::changes): it tells other nodes which keys it has changed.
//!
//! It keeps a log only while somebody asks. A question waits until there is a change, or for a moment. An answer that names no key says that a cache
//! is still good, so it passes a read barrier first.

use super::queue::Queued;
use crate::{
    host::{
        NotDone, Outcome,
        shard::{context::LoopContext, read::barrier::Reading, replica::Replica},
    },
    limits,
};
use strata_engine::tablet::{TabletChange, TabletFamily};
use strata_kv::{Family, connection::changes::ChangeLog, format::slab};

/// What a leader keeps while nodes ask for its changes.
pub(crate) struct Changes<T> {
    log: Option<ChangeLog>,
    /// When the last question came, in monotonic milliseconds.
    asked_ms: u64,
    /// Questions that wait, each with the time when it came.
    questions: Vec<(u64, Queued<T>)>,
}

impl<T> Default for Changes<T> {
    fn default() -> Changes<T> {
        Changes { log: None, asked_ms: 0, questions: Vec::new() }
    }
}

impl<T> Changes<T> {
    /// A node asks.
    fn ask(&mut self, question: Queued<T>, now_ms: u64) {
        self.asked_ms = now_ms;
        self.questions.push((now_ms, question));
    }

    /// Whether a question waits.
    pub(super) fn is_asked(&self) -> bool {
        !self.questions.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.log.as_ref().map_or(0, ChangeLog::bytes)
    }

    pub(super) fn trim(&mut self, bytes_max: usize) {
        self.log.iter_mut().for_each(|log| log.trim(bytes_max));
    }

    /// Follows an entry that is applied. One that writes a summary of records only moves them, and changes no value.
    pub(crate) fn apply(&mut self, changes: &[TabletChange]) {
        let is_move = |change: &TabletChange| matches!(change, TabletChange::Put(TabletFamily::Data, key, _) if matches!(slab::split_index_key(key), Some((Family::Meta, _))));
        let Some(log) = self.log.as_mut().filter(|_| !changes.iter().any(is_move)) else { return };
        for change in changes {
            match change {
                TabletChange::Put(TabletFamily::Meta, key, _) | TabletChange::Delete(TabletFamily::Meta, key) => log.note(key),
                TabletChange::DeleteRange(TabletFamily::Meta, ..) => log.note_flush(),
                _ => {}
            }
        }
    }
}

impl<T> Replica<T> {
    /// Answers the questions that have waited enough.
    pub(crate) fn tell_changes(&mut self, cx: &mut LoopContext<'_, T>) {
        let now_ms = cx.env.now.monotonic_ms;
        if !self.writes.changes.is_asked() {
            self.writes.changes.log.take_if(|_| now_ms > self.writes.changes.asked_ms + limits::COMMAND_DEADLINE_MILLIS);
            return;
        }
        if !self.is_serving() {
            return self.refuse_questions(cx, NotDone::Busy);
        }
        let Changes { log, questions, .. } = &mut self.writes.changes;
        let log = log.get_or_insert_with(|| ChangeLog::new(cx.env.rng.u64(..)));
        let is_due = |(since_ms, question): &mut (u64, Queued<T>)| {
            !log.has_nothing_for(&question.command.call) || now_ms >= *since_ms + limits::CHANGES_WAIT_MILLIS
        };
        for (_, Queued { command, deadline_ms, .. }) in questions.extract_if(.., is_due) {
            let reply = log.answer(&command.call);
            if log.continues(&command.call) && !log.has_nothing_for(&command.call) {
                cx.env.done(command.token, Outcome::Reply(reply));
            } else {
                self.reads.push(Reading::Evaluated { token: command.token, reply, after: None, deadline_ms });
            }
        }
    }

    /// Refuses the questions that wait, and forgets the changes.
    pub(super) fn refuse_questions(&mut self, cx: &mut LoopContext<'_, T>, why: NotDone) {
        for (_, question) in std::mem::take(&mut self.writes.changes).questions {
            cx.env.refuse(question.command.token, why);
        }
    }

    pub(crate) fn ask_for_changes(&mut self, question: Queued<T>, now_ms: u64) {
        self.writes.changes.ask(question, now_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strata_kv::format::record::meta_key;

    #[test]
    fn a_key_that_moves_into_a_slab_has_not_changed() {
        let mut changes = Changes::<()> { log: Some(ChangeLog::new(1)), ..Changes::default() };
        let (empty, key) = (changes.bytes(), meta_key(b"key"));
        let summary = TabletChange::Put(TabletFamily::Data, slab::index_key(Family::Meta, &key), "summary".into());
        changes.apply(&[TabletChange::Delete(TabletFamily::Meta, key.clone()), summary]);
        assert_eq!(changes.bytes(), empty);
        changes.apply(&[TabletChange::Delete(TabletFamily::Meta, key)]);
        assert!(changes.bytes() > empty);
    }
}
