//! Transactions: the calls between MULTI and EXEC, as one call for the shard of their keys.
//!
//! ```text
//! connection   MULTI ─► Queue: calls, checked one by one ─► EXEC ─► Execution ─┬─► one call of rows below ─► the shard ─┐
//!                                                                              └─► what a connection answers ──────────┴─► one array
//! ```
//!
//! To the host it is a call like any other: evaluated at once, replicated in one entry, undone and repeated as a whole. So no other client sees a part of it, and no crash
//! leaves one. As in Redis a call that fails does not undo the others.
//!
//! WATCH remembers the HLC of each key's last write. EXEC sends them along, and any difference stops it. So leaders may change between the two, unless a key
//! was absent: see [`crate::connection::watches`].

use crate::{
    ErrorReply, Failure, Reply, View,
    command::{self, Call, Further, Keys, Run, Spec, call::wrappers, scan, scripting, select},
    connection::{
        acl::Rights,
        changes, consumer, cross_shard, long_replies,
        session::{Node, Port, Session},
        shared, watches,
    },
    format::record::{DATABASES, Keyspace},
    limits,
};
use bytes::{Buf, Bytes};
use std::{collections::BTreeMap, ops::Range, sync::Arc};
use strata_base::{
    Hlc,
    planted::{Mistake, planted},
};

/// What a connection gathers between MULTI and EXEC.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Queue {
    calls: Vec<Vec<Bytes>>,
    bytes: usize,
    /// Whether one of them was refused, so that none is executed.
    is_refused: bool,
}

impl Queue {
    /// How many calls wait.
    pub fn len(&self) -> usize {
        self.calls.len()
    }

    /// Whether none waits.
    pub fn is_empty(&self) -> bool {
        self.calls.is_empty()
    }

    /// Something between MULTI and EXEC was refused.
    pub fn refuse(&mut self) {
        self.is_refused = true;
    }

    /// Takes a call.
    pub fn push(&mut self, call: Call) -> Result<(), ErrorReply> {
        let words = if call.wrappers.is_empty() { call.arguments } else { call.words() };
        self.bytes += words.iter().map(|argument| argument.len() + size_of::<Bytes>()).sum::<usize>();
        if self.calls.len() >= limits::TRANSACTION_CALLS_MAX || self.bytes > limits::TRANSACTION_BYTES_MAX {
            self.refuse();
            return Err(ErrorReply::fixed("ERR transaction is larger than 1000000 commands or 64 MiB: split it"));
        }
        self.calls.push(words);
        Ok(())
    }
}

/// A transaction that EXEC began.
#[derive(Debug)]
pub struct Execution {
    /// What a shard evaluates, and what the connection answers, in the order of the transaction; or why a call is not made.
    calls: Vec<Result<Call, ErrorReply>>,
    watched: BTreeMap<(u8, Bytes), Hlc>,
    keyspace: Keyspace,
    rights: Option<Arc<Rights>>,
}

impl Execution {
    /// Begins what was gathered, provided that nothing was refused.
    pub(crate) fn new(
        queue: Queue,
        watched: BTreeMap<(u8, Bytes), Hlc>,
        (port, keyspace): (Port, Keyspace),
        rights: Option<Arc<Rights>>,
    ) -> Result<Execution, ErrorReply> {
        const ABORTED: ErrorReply = ErrorReply::fixed("EXECABORT Transaction discarded because of previous errors.");
        if queue.is_refused {
            return Err(ABORTED);
        }
        let mut selected = keyspace;
        let in_database = |arguments| {
            let mut call = command::parse(arguments)?;
            call.keyspace = selected;
            if call.spec.name == "select" {
                selected.database = select::chosen(&call.arguments, port).unwrap_or(selected.database);
            }
            Ok(Ok(call))
        };
        let calls = queue.calls.into_iter().map(in_database).collect::<Result<_, _>>()?;
        Ok(Execution { calls, watched, keyspace, rights })
    }

    /// The same with the scripts that its calls name by their hash, and those that it loads.
    pub fn with_scripts(self, node: &dyn Node) -> Execution {
        self.map(|call| scripting::resolve(call, node))
    }

    fn map(mut self, change: impl Fn(Call) -> Call) -> Execution {
        self.calls = self.calls.into_iter().map(|call| call.map(&change)).collect();
        self
    }

    /// Leaves out the calls that are refused now; the others are made.
    pub(crate) fn refuse_calls(&mut self, check: impl Fn(&Call) -> Result<(), ErrorReply>) {
        for call in &mut self.calls {
            if let Err(error) = call.as_ref().map_or(Ok(()), &check) {
                *call = Err(error);
            }
        }
    }

    /// What the shard of its keys is to do; none where there is nothing for any.
    pub fn for_shard(&self) -> Option<Call> {
        let for_shard: Vec<&Call> = self.calls.iter().flatten().filter(|call| !is_own(call)).collect();
        if for_shard.is_empty() && self.watched.is_empty() {
            return None;
        }
        let watched = self.watched.iter().map(|((database, key), hlc)| (*database, key, hlc.as_u64()));
        Some(Call { keyspace: self.keyspace, rights: self.rights.clone(), ..pack(watched, &for_shard) })
    }

    /// Whether a command is among its calls, by the full name of its row.
    pub fn has(&self, is_wanted: impl Fn(&str) -> bool) -> bool {
        self.calls.iter().flatten().any(|call| is_wanted(call.spec.name))
    }

    /// The one call whose reply is that to EXEC, if the connection has nothing to do for the transaction before or afterwards.
    pub fn as_one_call(&self) -> Option<Call> {
        let is_plain = self.calls.iter().all(|call| call.as_ref().is_ok_and(|call| !is_own(call)));
        (is_plain && !self.needs_libraries() && !self.needs_all_keys()).then(|| self.for_shard())?
    }

    /// Whether a call runs a function, so that [`Execution::with_libraries`] must follow.
    pub fn needs_libraries(&self) -> bool {
        self.calls.iter().flatten().any(scripting::needs_libraries)
    }

    /// The same with the code of its functions, given the reply to [`scripting::libraries_call`].
    pub fn with_libraries(self, libraries: &Reply) -> Execution {
        self.map(|call| scripting::with_libraries(call, libraries))
    }

    /// Whether a call is about all keys, whatever their slot, or about libraries: one shard must have them all.
    pub fn needs_all_keys(&self) -> bool {
        let is_of_keys = |call: &Call| matches!(call.spec.run, Run::Keyed { .. }) && call.spec.keys != Keys::LIBRARIES;
        self.calls.iter().flatten().any(|call| !is_own(call) && !is_of_keys(call))
    }

    /// The reply to EXEC, given that of the shard.
    pub fn finish(self, of_shard: Option<Reply>, session: &mut Session, node: &dyn Node) -> Reply {
        let mut of_shard = match of_shard {
            None => Vec::new(),
            Some(Reply::Array(replies)) => replies,
            // A watched key was changed, or nothing was executed.
            Some(other) => return other,
        }
        .into_iter();
        let mut own_bytes = 0;
        let replies = self.calls.into_iter().map(|call| match call {
            Err(error) => Reply::Error(error),
            Ok(call) if is_own(&call) => bound_own(&call, call.answer(session, node), &mut own_bytes),
            Ok(_) => of_shard.next().unwrap_or(Reply::Null),
        });
        Reply::Array(replies.collect())
    }
}

/// The one call that stands for some calls and watched keys. Each key comes with its database and what WATCH has replied.
pub(super) fn pack<'a>(watched: impl ExactSizeIterator<Item = (u8, &'a Bytes, u64)>, calls: &[&Call]) -> Call {
    let spec = match () {
        () if calls.iter().any(|call| call.spec.denies_oom()) => &GROW,
        () if calls.iter().any(|call| call.spec.is_write()) || watched.len() > 0 => &WRITE,
        () => &READ,
    };
    let mut arguments = Vec::with_capacity(2 + 2 * watched.len() + calls.iter().map(|call| 1 + call.arguments.len()).sum::<usize>());
    arguments.extend([Bytes::from_static(spec.name.as_bytes()), number(0, watched.len() as u64)]);
    for (database, key, written) in watched {
        arguments.extend([key.clone(), number(database, written)]);
    }
    for call in calls {
        arguments.push(number(call.keyspace.database, (call.wrappers.len() + call.arguments.len()) as u64));
        arguments.extend_from_slice(&call.wrappers);
        arguments.extend_from_slice(&call.arguments);
    }
    Call::new(spec, arguments)
}

/// Bounds the replies that no shard meters. `bytes` sums those that are much larger than their requests, which only listings are.
fn bound_own(call: &Call, reply: Reply, bytes: &mut usize) -> Reply {
    const FREE_BYTES_PER_ARGUMENT: usize = 256;
    const TOO_MANY: ErrorReply =
        ErrorReply::fixed("OOM the listings in this transaction exceed its memory limit of 4 MiB: send them outside MULTI");
    let (size, free) = (reply.size(), call.arguments.iter().map(|argument| argument.len() + FREE_BYTES_PER_ARGUMENT).sum::<usize>());
    if size <= free || reply.is_push() {
        return reply;
    }
    if *bytes > limits::TRANSACTION_LISTING_BYTES_MAX {
        return Reply::Error(TOO_MANY);
    }
    *bytes += size;
    reply
}

/// A number between the parts of a transaction, and the database that the part is about.
fn number(database: u8, number: u64) -> Bytes {
    Bytes::from([&[database][..], &number.to_be_bytes()].concat())
}

fn split_number(mut bytes: &[u8]) -> Option<(u8, u64)> {
    let parts = (bytes.try_get_u8().ok()?, bytes.try_get_u64().ok()?);
    (bytes.is_empty() && parts.0 < DATABASES).then_some(parts)
}

/// Whether the connection answers it.
fn is_own(call: &Call) -> bool {
    matches!(call.spec.run, Run::Connection(_))
}

/// The rows of transactions for a shard. They are no commands: clients cannot name them.
const fn row(name: &'static str, flags: &'static [&'static str]) -> Spec {
    Spec {
        name,
        arity: -2,
        flags,
        keys: Keys::NONE.and(Further::InCalls),
        run: Run::Keyed { evaluate, split: command::Split::Refuse },
        group: "transactions",
        since: "1.2.0",
        summary: "Executes a transaction.",
        subcommands: &[],
    }
}

static READ: Spec = row("exec|read", &["readonly"]);
static WRITE: Spec = row("exec|write", &["write"]);
/// It may make data grow.
static GROW: Spec = row("exec|grow", &["write", "denyoom"]);

/// The call of arguments that another node forwards, if it is one that clients cannot make: a transaction, a function with its code, what nodes share.
pub fn call_of(arguments: &[Bytes]) -> Option<Call> {
    let rows = [
        &READ,
        &WRITE,
        &GROW,
        &scripting::CALL_TO_READ,
        &scripting::CALL_TO_WRITE,
        &scripting::FIND_LIBRARY,
        &shared::READ,
        &shared::CHANGE,
        &changes::READ,
        &consumer::READ_LOG,
        &scan::FROM_KEY,
        &long_replies::READ,
    ];
    let spec = rows.into_iter().chain(cross_shard::rows()).find(|spec| arguments.first().is_some_and(|name| name == spec.name))?;
    Some(Call::new(spec, arguments.to_vec()))
}

/// The transaction that has these words, whatever the first one is.
pub(super) fn of_words(words: &[Bytes]) -> Call {
    Call::new(&WRITE, [Bytes::from_static(WRITE.name.as_bytes())].into_iter().chain(words.iter().skip(1).cloned()).collect())
}

/// Where the parts of a transaction are among its arguments.
#[derive(Debug, Default)]
struct Parts {
    /// The positions of watched keys; each is followed by its database and its HLC.
    watched: Vec<usize>,
    /// The arguments of each call, and its database.
    calls: Vec<(u8, Range<usize>)>,
}

fn parts(arguments: &[Bytes]) -> Option<Parts> {
    let arguments = cross_shard::wire::without_head(arguments);
    let number = |position: usize| {
        let (database, number) = split_number(arguments.get(position)?)?;
        Some((database, usize::try_from(number).ok()?))
    };
    let mut position = 2;
    let mut parts = Parts::default();
    // A count is a claim: nothing is made for what is not there.
    for _ in 0..number(1).filter(|(_, watched)| *watched <= arguments.len())?.1 {
        parts.watched.push(position);
        position += 2;
    }
    while position < arguments.len() {
        let (database, count) = number(position)?;
        let end = count.checked_add(position + 1).filter(|end| *end <= arguments.len() && *end > position + 1)?;
        parts.calls.push((database, position + 1..end));
        position = end;
    }
    (position == arguments.len()).then_some(parts)
}

/// The keys that a transaction watches, each with its database and what WATCH has replied. There are none for any other call.
pub(crate) fn watched(call: &Call) -> impl Iterator<Item = (u8, &Bytes, u64)> {
    let count = call.arguments.get(1).filter(|_| is_transaction(call)).and_then(|count| split_number(count));
    let pairs = call.arguments.get(2..).unwrap_or_default().as_chunks().0.iter().take(count.map_or(0, |(_, count)| count as usize));
    pairs.filter_map(|[key, watched]| split_number(watched).map(|(database, watched)| (database, key, watched)))
}

/// Whether a call stands for the calls between MULTI and EXEC.
pub fn is_transaction(call: &Call) -> bool {
    call.spec.keys.further == Further::InCalls
}

/// Whether a call may turn out to need keys that it does not name, as a script does.
pub fn may_leave_its_slot(call: &Call) -> bool {
    call.may_reach_further_keys() || (is_transaction(call) && calls_of(call).any(|call| call.may_reach_further_keys()))
}

/// The well-formed calls of a transaction, each in its database. Any other call is its own only one.
pub(crate) fn calls_of(call: &Call) -> impl Iterator<Item = Call> {
    let is_transaction = is_transaction(call);
    let ranges = is_transaction.then(|| parts(&call.arguments)).flatten().unwrap_or_default().calls;
    let parsed = ranges.into_iter().filter_map(|(database, range)| {
        let part = parse_part(call.arguments[range].to_vec()).ok()?;
        Some(Call { keyspace: Keyspace { database, ..part.keyspace }, ..part })
    });
    parsed.chain((!is_transaction).then(|| call.clone()))
}

/// The positions of all keys of a transaction among its arguments.
pub(crate) fn key_positions(arguments: &[Bytes]) -> Vec<usize> {
    let Some(Parts { watched, calls }) = parts(arguments) else { return Vec::new() };
    let of_call = |(_, range): (u8, Range<usize>)| {
        let among_words = |call: Call| Vec::from_iter(call.lock_positions().chain(call.key_positions().map(|at| call.wrappers.len() + at)));
        let positions = parse_part(arguments[range.clone()].to_vec()).map(among_words).unwrap_or_default();
        positions.into_iter().map(move |position| range.start + position)
    };
    watched.into_iter().chain(calls.into_iter().flat_map(of_call)).collect()
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const MALFORMED: ErrorReply = ErrorReply::fixed("ERR a transaction from another node is malformed");
    let parts = parts(arguments).ok_or(MALFORMED)?;
    for position in parts.watched {
        let (database, hlc) = split_number(&arguments[position + 1]).ok_or(MALFORMED)?;
        view.select(database);
        if written(&arguments[position], view)? != watches::expected(hlc) {
            return Ok(Reply::NullArray);
        }
    }
    let (mut replies, mut bytes) = (Vec::with_capacity(parts.calls.len()), 0);
    for (database, range) in parts.calls {
        let reply = match parse_part(arguments[range].to_vec()) {
            Ok(call) => part(&Call { keyspace: Keyspace { database, ..call.keyspace }, ..call }, view)?,
            Err(error) => Reply::Error(error),
        };
        bytes += reply.size();
        view.reserve(bytes)?;
        if bytes > limits::REPLY_BYTES_MAX {
            return Err(ErrorReply::REPLY_TOO_LARGE.into());
        }
        replies.push(reply);
    }
    Ok(Reply::Array(replies))
}

/// A call as a client made it, or as its node has rewritten it: see [`call_of`].
pub fn parse_part(words: Vec<Bytes>) -> Result<Call, ErrorReply> {
    wrappers::parse(words, |arguments| call_of(&arguments).map_or_else(|| command::parse_bare(arguments), Ok))
}

/// Evaluates one call of a transaction. Where the client made a mistake, only this call has no effect.
pub(crate) fn part(call: &Call, view: &mut View<'_>) -> Result<Reply, Failure> {
    let before = view.savepoint();
    let result = call.evaluate_part(view);
    view.go_on();
    view.draw_anew();
    match result {
        Ok(reply) if matches!(call.spec.run, Run::Keyed { .. }) => Ok(reply),
        Ok(reply) => Ok(call.merge(vec![((0..call.key_positions().count()).collect(), reply)])),
        // All of it together is too much: it is done whole, or not at all.
        Err(Failure::Reply(error)) if error != ErrorReply::TOO_MUCH_AT_ONCE || planted(Mistake::HalfTransaction) => {
            view.restore(before);
            Ok(Reply::Error(error))
        }
        Err(failure) => Err(failure),
    }
}

/// When a key was written last; zero where there is none.
pub(crate) fn written(key: &[u8], view: &mut View<'_>) -> Result<Hlc, Failure> {
    Ok(view.load(key)?.map_or(Hlc::ZERO, |record| record.hlc))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_that_claims_more_than_it_has_is_malformed() {
        for rest in [
            vec![number(0, u64::MAX)],
            vec![number(0, 1), "key".into()],
            vec![number(0, 0), number(0, u64::MAX)],
            vec![number(0, 0), number(0, 2), "GET".into()],
            vec![number(0, 0), number(DATABASES, 1), "DBSIZE".into()],
        ] {
            let arguments: Vec<Bytes> = [Bytes::from("exec|write")].into_iter().chain(rest).collect();
            assert!(parts(&arguments).is_none() && key_positions(&arguments).is_empty(), "{arguments:?}");
        }
    }

    #[test]
    fn listings_in_a_transaction_are_bounded_and_other_replies_are_not() {
        let (call, mut bytes) = (command::parse(vec!["COMMAND".into()]).expect("it is well-formed"), 0);
        let replies = (0..10).map(|_| bound_own(&call, Reply::bulk(vec![0; 1 << 20]), &mut bytes));
        assert_eq!(replies.filter(|reply| matches!(reply, Reply::Bulk(_))).count(), 4);
        assert_eq!(bound_own(&call, Reply::OK, &mut bytes), Reply::OK);
    }
}
