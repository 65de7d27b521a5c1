//! A client's call that needs keys of several slots, through all its attempts.

use super::{Manner, copies};
use crate::{ErrorReply, Reply, command::Call, connection::transaction};
use bytes::Bytes;
use std::collections::BTreeSet;

/// What the attempts of one transaction share.
#[derive(Clone, Debug)]
pub struct Transaction {
    /// An EXEC, a script, or a command that combines keys.
    pub(super) whole: Call,
    /// The keys that an attempt takes first, each with its database. None if it needs only one Hold for each shard.
    declared: Option<BTreeSet<(u8, Bytes)>>,
    /// How the next attempt takes them.
    pub manner: Manner,
    /// Whether a script has lacked memory in an earlier attempt.
    pub needs_large_memory: bool,
}

impl Transaction {
    /// Refuses a call that cannot span shards. `now_ms`, the wall clock, is its place in every line that it waits in.
    pub fn new(whole: Call, now_ms: u64) -> Result<Transaction, ErrorReply> {
        transaction::calls_of(&whole).try_for_each(|call| call.check_may_span_shards())?;
        let is_independent = transaction::is_transaction(&whole) && transaction::calls_of(&whole).all(|call| call.is_independent());
        let declared = (!is_independent).then(|| keys_of(&whole).collect());
        Ok(Transaction { whole: Call { waits_since_ms: now_ms, ..whole }, declared, manner: Manner::AtOnce, needs_large_memory: false })
    }

    /// Whether it must [run](super::run) call by call. Otherwise the replies of the first plan are those of EXEC.
    pub fn is_call_by_call(&self) -> bool {
        self.declared.is_some()
    }

    /// The transaction that an attempt [plans](super::Plan::of) first.
    pub fn first_part(&self) -> Call {
        let Some(declared) = &self.declared else { return self.whole.clone() };
        let calls: Vec<Call> = declared.iter().map(|(database, key)| copies::take(*database, key)).collect();
        self.part_of(&transaction::watched(&self.whole).collect::<Vec<_>>(), &calls, false)
    }

    /// An attempt has failed at these calls. The next one takes their keys first, so it may wait for them. Returns whether any is new.
    pub fn declare(&mut self, part: &Call) -> bool {
        let Some(declared) = &mut self.declared else { return false };
        let before = declared.len();
        declared.extend(keys_of(part));
        declared.len() > before
    }

    /// The reply to the client, given the replies to the calls of the whole.
    pub fn reply_of(&self, mut replies: Vec<Reply>) -> Reply {
        if transaction::is_transaction(&self.whole) { Reply::Array(replies) } else { replies.pop().unwrap_or(Reply::Null) }
    }

    /// Some watched keys and calls, as one transaction with the rights of the whole. It counts as a write if the whole does. With
    /// `may_add_data` it does not count as one that grows the data.
    pub(super) fn part_of(&self, watched: &[(u8, &Bytes, u64)], calls: &[Call], may_add_data: bool) -> Call {
        let mut part = transaction::pack(watched.iter().copied(), &Vec::from_iter(calls));
        if self.whole.spec.is_write() && (may_add_data || !part.spec.denies_oom()) {
            part = transaction::of_words(&part.arguments);
        }
        Call { rights: self.whole.rights.clone(), waits_since_ms: self.whole.waits_since_ms, ..part }
    }
}

fn keys_of(whole: &Call) -> impl Iterator<Item = (u8, Bytes)> {
    transaction::calls_of(whole)
        .flat_map(|call| call.key_positions().map(|at| (call.keyspace.database, call.arguments[at].clone())).collect::<Vec<_>>())
}
