//! Cuts a transaction into one part for each shard, and merges the replies of the parts.

use crate::{
    ErrorReply, Reply,
    command::{Call, Keys, Run, Split},
    connection::transaction,
    protocol::slot,
};
use bytes::Bytes;
use std::{collections::BTreeMap, sync::Arc};
use strata_base::SlotRange;

/// A transaction, as the shards get it.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The part of each shard, by its first slot. This is the order in which transactions wait.
    pub(super) parts: Vec<(u16, Arc<Call>)>,
    pub(super) is_read_only: bool,
    calls: Vec<(Call, Vec<Piece>)>,
}

/// One shard's piece of a call: the first slot of the shard, and the places of its keys among those of the call.
type Piece = (u16, Vec<usize>);

/// The watched keys and the calls of one shard.
#[derive(Default)]
struct Part<'a> {
    watched: Vec<(u8, &'a Bytes, u64)>,
    calls: Vec<Call>,
}

impl Plan {
    /// Cuts the call that [`Execution::for_shard`](transaction::Execution::for_shard) has made. `shard_of` gives the slots of a slot's shard.
    pub fn of(whole: &Call, shard_of: impl Fn(u16) -> SlotRange) -> Result<Plan, ErrorReply> {
        let (mut parts, mut calls) = (BTreeMap::<u16, Part<'_>>::new(), Vec::new());
        for watched in transaction::watched(whole) {
            parts.entry(shard_of(slot::slot_of(watched.1)).first()).or_default().watched.push(watched);
        }
        for call in transaction::calls_of(whole) {
            call.check_may_span_shards()?;
            let is_cut = matches!(call.spec.run, Run::Keyed { split: Split::PerShard(_), .. });
            if !is_cut && !matches!(call.slot(), Ok(Some(_))) {
                return Err(ErrorReply::new(format!(
                    "CROSSSLOT in a transaction across shards, '{}' needs keys of exactly one slot: give them one hash tag",
                    call.spec.name
                )));
            }
            let mut pieces = Vec::new();
            for piece in call.split(|slot| shard_of(slot).first().into())? {
                parts.entry(piece.shard as u16).or_default().calls.push(piece.call);
                pieces.push((piece.shard as u16, piece.key_order));
            }
            calls.push((call, pieces));
        }
        let pack = |Part { watched, calls }: Part<'_>| {
            let Call { spec, arguments, .. } = transaction::pack(watched.into_iter(), &Vec::from_iter(&calls));
            Arc::new(Call { spec, arguments, wrappers: Vec::new(), rights: whole.rights.clone(), ..*whole })
        };
        Ok(Plan { parts: parts.into_iter().map(|(slot, part)| (slot, pack(part))).collect(), is_read_only: !whole.spec.is_write(), calls })
    }

    /// The reply to EXEC, given those of each part by its slot. Fails if a write was refused in only some shards, since a call that fails must
    /// have no effect.
    pub(super) fn merge(&self, replies: impl Iterator<Item = (u16, Vec<Reply>)>) -> Result<Reply, ErrorReply> {
        let mut replies: BTreeMap<u16, _> = replies.map(|(slot, replies)| (slot, replies.into_iter())).collect();
        let merge_one = |(call, pieces): &(Call, Vec<Piece>)| {
            let mut next_of = |slot: &u16| replies.get_mut(slot).and_then(Iterator::next).unwrap_or(Reply::Null);
            let pieces: Vec<_> = pieces.iter().map(|(slot, key_order)| (key_order.clone(), next_of(slot))).collect();
            let has_written = call.spec.is_write() && pieces.iter().any(|(_, reply)| !matches!(reply, Reply::Error(_)));
            match call.merge(pieces) {
                Reply::Error(error) if has_written => {
                    Err(ErrorReply::new(format!("EXECABORT Transaction discarded because of: {}", error.text())))
                }
                reply => Ok(reply),
            }
        };
        self.calls.iter().map(merge_one).collect::<Result<_, _>>().map(Reply::Array)
    }
}

impl Call {
    /// Refuses a call that reads or writes more than the records and payloads of keys, since holds cover only those.
    pub(crate) fn check_may_span_shards(&self) -> Result<(), ErrorReply> {
        let is_of_keys = matches!(self.spec.run, Run::Keyed { .. })
            && self.spec.keys != Keys::LIBRARIES
            && !matches!(self.spec.name, "keyrange" | "lock" | "unlock" | "breaklock");
        let name = match self.wrappers.first() {
            None if is_of_keys => return Ok(()),
            None => self.spec.name.to_owned(),
            Some(wrapper) => String::from_utf8_lossy(wrapper).to_lowercase(),
        };
        Err(ErrorReply::new(format!("ERR '{name}' cannot be part of a transaction across shards: send it by itself")))
    }
}
