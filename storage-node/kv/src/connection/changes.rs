//! The keys that a shard has changed of late, for the nodes whose clients cache them.
//!
//! Such a node asks the shard's leader again and again, each time with the cursor of the last answer. A leader that cannot say exactly what has
//! changed since, because it is new or has forgotten, says so. The node then invalidates everything.

use crate::{
    ErrorReply, Reply,
    command::{Call, Keys, Run, Spec},
    format::record::{self, DATABASES},
    limits,
};
use bytes::Bytes;
use std::collections::VecDeque;

/// The row of the question. It is no command: clients cannot name it, and the host answers it without evaluation.
pub static READ: Spec = Spec {
    name: "changes|read",
    arity: 3,
    flags: &["readonly"],
    keys: Keys::NONE,
    run: Run::Slot(|_, _| Err(ErrorReply::fixed("ERR only the leader's event loop knows which keys have changed").into())),
    group: "server",
    since: "6.0.0",
    summary: "Lists the keys that have changed since a cursor.",
    subcommands: &[],
};

/// The question for the shard of a slot. The cursor is empty at first.
pub fn read_call(slot: u16, cursor: Bytes) -> Call {
    Call::new(&READ, vec![Bytes::from_static(READ.name.as_bytes()), cursor, slot.to_string().into()])
}

/// Whether a call is that question.
pub fn is_read(call: &Call) -> bool {
    std::ptr::eq(call.spec, &raw const READ)
}

/// The next cursor of an answer, and the keys; no keys if any key may have changed. None for a reply that is no answer.
pub fn split_answer(reply: Reply) -> Option<(Bytes, Option<Vec<Bytes>>)> {
    let Reply::Array(parts) = reply else { return None };
    let [Reply::Bulk(cursor), keys] = <[Reply; 2]>::try_from(parts).ok()? else { return None };
    let Reply::Array(keys) = keys else { return Some((cursor, None)) };
    Some((cursor, keys.into_iter().map(|key| if let Reply::Bulk(key) = key { Some(key) } else { None }).collect()))
}

/// The latest changes that one leader has applied.
#[derive(Debug)]
pub struct ChangeLog {
    /// Tells its cursors from those of any other log.
    id: u64,
    /// The number of the first key.
    first: u64,
    keys: VecDeque<Bytes>,
    bytes: usize,
}

impl ChangeLog {
    /// An empty log with a random id.
    pub fn new(id: u64) -> ChangeLog {
        ChangeLog { id, first: 0, keys: VecDeque::new(), bytes: 0 }
    }

    /// The record of this meta key was written or deleted.
    pub fn note(&mut self, meta_key: &[u8]) {
        let Some(key) = record::user_key(meta_key).filter(|_| record::database(meta_key) < Some(DATABASES)) else { return };
        self.bytes += size(key);
        self.keys.push_back(Bytes::copy_from_slice(key));
        self.trim(limits::CHANGE_LOG_BYTES_MAX);
    }

    /// Its size in memory.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Forgets the oldest keys beyond a size.
    pub fn trim(&mut self, bytes_max: usize) {
        while self.bytes > bytes_max
            && let Some(oldest) = self.keys.pop_front()
        {
            (self.bytes, self.first) = (self.bytes - size(&oldest), self.first + 1);
        }
    }

    /// A database was flushed.
    pub fn note_flush(&mut self) {
        *self = ChangeLog { first: self.end() + 1, ..ChangeLog::new(self.id) };
    }

    /// Whether nothing has changed since the cursor of a question.
    pub fn has_nothing_for(&self, question: &Call) -> bool {
        self.position(question) == Some(self.end())
    }

    /// Whether the cursor of a question is one of this log, and no change since is forgotten.
    pub fn continues(&self, question: &Call) -> bool {
        self.position(question).is_some()
    }

    /// The answer to a question.
    pub fn answer(&self, question: &Call) -> Reply {
        let since = |position: u64| self.keys.range((position - self.first) as usize..).cloned().map(Reply::Bulk).collect();
        let keys = self.position(question).map_or(Reply::Null, |position| Reply::Array(since(position)));
        Reply::Array(vec![Reply::bulk([self.id.to_be_bytes(), self.end().to_be_bytes()].concat()), keys])
    }

    fn position(&self, question: &Call) -> Option<u64> {
        let position = question.arguments.get(1)?.strip_prefix(&self.id.to_be_bytes())?;
        Some(u64::from_be_bytes(position.try_into().ok()?)).filter(|position| (self.first..=self.end()).contains(position))
    }

    fn end(&self) -> u64 {
        self.first + self.keys.len() as u64
    }
}

fn size(key: &[u8]) -> usize {
    key.len() + size_of::<Bytes>()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asks, and moves the cursor on.
    fn ask(log: &ChangeLog, cursor: &mut Bytes) -> Option<Vec<Bytes>> {
        let (next, keys) = split_answer(log.answer(&read_call(0, cursor.clone()))).expect("it is an answer");
        *cursor = next;
        keys
    }

    #[test]
    fn a_reader_gets_every_change_or_hears_that_some_are_unknown() {
        let (mut log, mut cursor) = (ChangeLog::new(1), Bytes::new());
        assert_eq!(ask(&log, &mut cursor), None, "the first question");
        assert!(log.has_nothing_for(&read_call(0, cursor.clone())));
        [record::meta_key(b"a"), record::segment_key(1), record::meta_key(b"b")].iter().for_each(|key| log.note(key));
        assert_eq!(ask(&log, &mut cursor), Some(vec!["a".into(), "b".into()]));
        assert_eq!(ask(&log, &mut cursor), Some(Vec::new()));
        assert_eq!(ask(&ChangeLog::new(2), &mut cursor.clone()), None, "another leader");
        log.note_flush();
        assert_eq!(ask(&log, &mut cursor), None, "a flush");
        (0..=limits::CHANGE_LOG_BYTES_MAX / 1_000).for_each(|_| log.note(&record::meta_key(&[b'k'; 1_000])));
        assert_eq!(ask(&log, &mut cursor), None, "more than the log keeps");
        assert_eq!(ask(&log, &mut cursor), Some(Vec::new()));
    }
}
