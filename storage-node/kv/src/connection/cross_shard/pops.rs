//! Blocking calls whose keys lie in several slots. They hold nothing while they wait.
//!
//! ```text
//! try each key in order ─► all are empty ─► each shard waits for its keys, and takes nothing ─► try the key that was filled
//! ```
//!
//! Each element is popped once. But a later key may be served although an earlier one has just been filled.

use super::dependent;
use crate::{
    ErrorReply, Failure, Reply, View,
    command::{Call, Evaluate, Keys, Run, Spec, Split, call::waiting::Timeout},
    connection::transaction,
};
use bytes::Bytes;

const fn row(name: &'static str, evaluate: Evaluate) -> Spec {
    let (run, summary) = (Run::Keyed { evaluate, split: Split::Waits(Timeout::Last) }, "Waits until one of some keys has elements.");
    let keys = Keys::from(1, -2, 1);
    Spec { name, arity: -3, flags: &["blocking"], keys, run, group: "generic", since: "1.2.0", summary, subcommands: &[] }
}

static AWAIT_LIST: Spec = row("await|list", |arguments, view| evaluate(arguments, "list", view));
static AWAIT_SORTED_SET: Spec = row("await|zset", |arguments, view| evaluate(arguments, "zset", view));

pub(super) static ROWS: [&Spec; 2] = [&AWAIT_LIST, &AWAIT_SORTED_SET];

/// Replies with the first key that holds a type, or waits.
fn evaluate(arguments: &[Bytes], type_name: &str, view: &mut View<'_>) -> Result<Reply, Failure> {
    for key in arguments.get(1..arguments.len() - 1).unwrap_or_default() {
        if view.load(key)?.is_some_and(|record| record.body.type_name() == type_name) {
            return Ok(Reply::Bulk(key.clone()));
        }
    }
    view.wait();
    Ok(Reply::NullArray)
}

/// Whether a call waits for elements and takes none. Its client is about to pop them.
pub fn is_await(call: &Call) -> bool {
    call.spec.name.starts_with("await|")
}

impl Call {
    /// Whether it takes something for a blocked client, and so must end without effect if that client leaves.
    pub fn is_for_blocked_client(&self) -> bool {
        let is_try = self.waits_since_ms > 0 && transaction::is_transaction(self) && !matches!(self.spec.run, Run::Step(_));
        is_try || self.patience().is_some()
    }
}

/// The same pop for each of its keys alone, in their order. None for any other call.
pub(super) fn one_by_one(call: &Call) -> Option<Vec<Call>> {
    let is_counted = matches!(call.spec.name, "lmpop" | "zmpop" | "blmpop" | "bzmpop");
    if !is_counted && !matches!(call.spec.name, "blpop" | "brpop" | "bzpopmin" | "bzpopmax") {
        return None;
    }
    let positions: Vec<usize> = call.key_positions().collect();
    let (head, tail) = (&call.arguments[..*positions.first()?], &call.arguments[positions.last()? + 1..]);
    let alone = |position: &usize| {
        let mut arguments = [head, &call.arguments[*position..=*position], tail].concat();
        if is_counted {
            arguments[head.len() - 1] = Bytes::from_static(b"1");
        }
        Call { keyspace: call.keyspace, ..Call::new(call.spec, arguments) }
    };
    Some(positions.iter().map(alone).collect())
}

/// A blocking call, taken apart.
#[derive(Debug)]
pub struct BlockingPop {
    /// Each key that it waits for, with the transaction that serves it from there and does not wait.
    tries: Vec<(Bytes, Call)>,
    /// A wait for no key yet.
    wait: Call,
}

impl BlockingPop {
    /// Refuses a call that is malformed, or cannot span shards.
    pub fn of(call: &Call) -> Result<BlockingPop, ErrorReply> {
        call.check_may_span_shards()?;
        if let Err(Failure::Reply(error)) = dependent::without_keys(call) {
            return Err(error);
        }
        // A move waits only for its source.
        let tries = one_by_one(call).unwrap_or_else(|| vec![call.clone()]).into_iter().filter_map(|pop| {
            let key = pop.arguments[pop.key_positions().next()?].clone();
            Some((key, Call { spans_shards: true, waits_since_ms: call.waits_since_ms, ..transaction::pack(std::iter::empty(), &[&pop]) }))
        });
        let spec = if call.spec.group == "list" { &AWAIT_LIST } else { &AWAIT_SORTED_SET };
        let wait = Call::new(spec, vec![Bytes::from_static(spec.name.as_bytes())]);
        Ok(BlockingPop { tries: tries.collect(), wait: Call { keyspace: call.keyspace, waits_since_ms: call.waits_since_ms, ..wait } })
    }

    /// The keys that it waits for, in their order.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.tries.iter().map(|(key, _)| key)
    }

    /// The call that serves it from a key, if that has anything. [`BlockingPop::served_by`] reads its reply.
    pub fn try_of(&self, key: &[u8]) -> Option<&Call> {
        self.tries.iter().find(|(of, _)| of == key).map(|(_, call)| call)
    }

    /// The reply to the client after a try. None if there was nothing.
    pub fn served_by(reply: Reply) -> Option<Reply> {
        let reply = if let Reply::Array(mut replies) = reply { replies.pop()? } else { reply };
        (reply != Reply::NullArray).then_some(reply)
    }

    /// The call that waits for some keys of one shard, and replies with one that has elements. It needs a [patience](Call::with_patience).
    pub fn wait_for(&self, keys: impl IntoIterator<Item = Bytes>) -> Call {
        let mut wait = self.wait.clone();
        wait.arguments.extend(keys.into_iter().chain([Bytes::from_static(b"0")]));
        wait
    }
}
