//! Runs a transaction whose later calls depend on the replies to earlier ones. It runs on the coordinator's node, and asks the shards for
//! each call. Its declared keys are held by then.
//!
//! Shards undo only all effects of a transaction together. So a call that fails after it has written ends the whole.

use super::{
    Transaction, dependent,
    plan::discarded,
    scratch::{Reserve, Scratch},
};
use crate::{
    ErrorReply, Facts, Failure, Overlay, ReadError, Reply, View,
    command::{self, Call, scripting::memory::NEEDS_MORE},
    connection::transaction,
    format::record::Keyspace,
    limits,
    protocol::publication::Publication,
    view::{Permissions, scripts::Reach},
};
use bytes::Bytes;
use std::{
    cell::{Cell, RefCell},
    sync::Arc,
};
use strata_base::Hlc;

/// Has the shards evaluate a part of the transaction, and waits for the reply to each of its calls. None if the attempt has ended.
pub type Ask<'a> = dyn FnMut(Call) -> Option<Vec<Reply>> + 'a;

/// How a run has ended.
#[derive(Debug, PartialEq)]
pub enum Ended {
    /// The transaction is to commit with this reply. Its scripts have published these messages, which go out afterwards.
    Ready(Reply, Vec<Publication>),
    /// The transaction is to have no effect, and the client gets this error.
    Failed(ErrorReply),
    /// A script has lacked memory. The next attempt asks for more.
    NeedsMemory,
    /// A part got no replies.
    Stopped,
}

/// The shards, as the calls of one run see them.
pub(super) struct Shards<'a, 'b> {
    transaction: &'a Transaction,
    ask: RefCell<&'a mut Ask<'b>>,
    pub(super) hlc: Hlc,
    pub(super) facts: Facts,
    pub(super) scratch: Scratch<'a>,
    /// Whether the present call may add data where only scripts have room on a disk.
    may_add_data: Cell<bool>,
    /// The number of write commands that have succeeded so far.
    writes: Cell<u64>,
    /// Why the run cannot go on. No script may catch it.
    ended: Cell<Option<Ended>>,
}

/// A failure that no script can catch. [`Shards::ended`] has the reason.
const UNWIND: Failure = Failure::Read(ReadError::Held(None));

impl Shards<'_, '_> {
    /// The replies to [independent](Call::is_independent) calls, in one round trip.
    pub(super) fn ask(&self, calls: &[Call]) -> Result<Vec<Reply>, Failure> {
        let part = self.transaction.part_of(&[], calls, self.may_add_data.get());
        let replies = self.ask.borrow_mut()(part).ok_or_else(|| self.end(Ended::Stopped))?;
        let writes = calls.iter().zip(&replies).filter(|(call, reply)| call.spec.is_write() && !matches!(reply, Reply::Error(_)));
        self.writes.set(self.writes.get() + writes.count() as u64);
        Ok(replies)
    }

    /// Likewise for the writes of one command, which must all succeed.
    pub(super) fn write_all(&self, calls: &[Call]) -> Result<(), Failure> {
        match self.ask(calls)?.into_iter().find_map(|reply| if let Reply::Error(error) = reply { Some(error) } else { None }) {
            Some(error) => Err(self.fail(error)),
            None => Ok(()),
        }
    }

    /// What the client's user may do.
    pub(super) fn rights(&self) -> Option<Arc<dyn Permissions>> {
        self.transaction.whole.rights.clone().map(|rights| rights as _)
    }

    /// Keeps so many more bytes of memory. Ends the run if any was refused.
    pub(super) fn keep(&self, bytes: usize) -> Result<(), Failure> {
        self.scratch.keep(bytes);
        self.scratch.shortage.get().map_or(Ok(()), |error| Err(self.end(Ended::Failed(error.clone()))))
    }

    fn end(&self, ended: Ended) -> Failure {
        self.ended.set(Some(ended));
        UNWIND
    }

    fn fail(&self, error: ErrorReply) -> Failure {
        self.end(Ended::Failed(if transaction::is_transaction(&self.transaction.whole) { discarded(&error) } else { error }))
    }

    /// The reply to any call but a script. `may_add_data` is what a script has earned by its flags or its earlier writes.
    fn call(&self, call: Call, may_add_data: bool) -> Result<Reply, Failure> {
        call.check_may_span_shards()?;
        self.may_add_data.set(may_add_data || !call.spec.denies_oom());
        // Shards get only the words of a call, and would not know that a script sorts.
        let is_plain = call.is_independent() && !call.needs_script_order();
        let reply =
            if is_plain { self.ask(&[call]).map(|mut all| all.pop().unwrap_or(Reply::Null)) } else { dependent::evaluate(&call, self) };
        self.may_add_data.set(false);
        reply
    }

    fn script(&self, call: &Call, view: &mut View<'_>) -> Result<Reply, Failure> {
        let (before, writes) = (view.savepoint(), self.writes.get());
        let result = call.evaluate_part(view);
        view.draw_anew();
        match result {
            Err(Failure::Reply(error)) if error == NEEDS_MORE => Err(self.end(Ended::NeedsMemory)),
            Err(Failure::Reply(error)) if self.writes.get() > writes => Err(self.fail(error)),
            result => result.inspect_err(|_| view.restore(before)),
        }
    }

    /// The replies to all calls. Independent ones that follow each other share a round trip.
    fn replies(&self, view: &mut View<'_>) -> Result<Vec<Reply>, Failure> {
        let calls: Vec<Call> = transaction::calls_of(&self.transaction.whole).collect();
        let (mut replies, mut bytes) = (Vec::with_capacity(calls.len()), 0);
        for group in calls.chunk_by(|one, next| one.is_independent() && next.is_independent()) {
            let result = match group {
                [call] if call.spec.group == "scripting" => self.script(call, view).map(|reply| vec![reply]),
                [call] => self.call(call.clone(), false).map(|reply| vec![reply]),
                calls => self.ask(calls),
            };
            let more = match result {
                Err(Failure::Reply(error)) => vec![Reply::Error(error)],
                result => result?,
            };
            let size = more.iter().map(Reply::size).sum::<usize>();
            self.keep(size)?;
            bytes += size;
            if bytes > limits::REPLY_BYTES_MAX {
                return Err(self.end(Ended::Failed(ErrorReply::REPLY_TOO_LARGE)));
            }
            replies.extend(more);
        }
        Ok(replies)
    }
}

/// The call of some words, in a database.
pub(super) fn call_in(database: u8, words: Vec<Bytes>) -> Result<Call, ErrorReply> {
    Ok(Call { keyspace: Keyspace { database, ..Keyspace::default() }, ..command::parse_bare(words)? })
}

/// Runs one attempt. With the same arguments and replies it asks the same.
pub fn run(transaction: &Transaction, hlc: Hlc, facts: Facts, reserve: &Reserve<'_>, ask: &mut Ask<'_>) -> Ended {
    const NO_MEMORY: ErrorReply = ErrorReply::fixed("OOM other scripts use all memory that this node has for them; try again");
    let (scratch, (writes, may_add_data, ended)) = (Scratch::new(reserve), Default::default());
    let shards = Shards { transaction, ask: RefCell::new(ask), hlc, facts, scratch, may_add_data, writes, ended };
    let remote =
        |database: u8, words: Vec<Bytes>, may_add_data: bool| shards.call(call_in(database, words)?.with_script_order(), may_add_data);
    let mut overlay = Overlay::default();
    let mut view = View::with_facts(&shards.scratch, &mut overlay, hlc, facts);
    (view.reach, view.rights) = (Reach::Table(&remote), shards.rights());
    view.script_memory.needs_large = transaction.needs_large_memory;
    match shards.replies(&mut view) {
        Ok(replies) => Ended::Ready(transaction.reply_of(replies), view.finish().told),
        // Without a reason, no allowance of memory has come in time.
        Err(_) => shards.ended.take().unwrap_or(Ended::Failed(NO_MEMORY)),
    }
}
