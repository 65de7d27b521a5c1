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
    /// Cuts a transaction whose calls each lie in one slot, or can be cut. `shard_of` gives the slots of a slot's shard.
    pub fn of(whole: &Call, shard_of: impl Fn(u16) -> SlotRange) -> Result<Plan, ErrorReply> {
        let (mut parts, mut calls) = (BTreeMap::<u16, Part<'_>>::new(), Vec::new());
        for watched in transaction::watched(whole) {
            parts.entry(shard_of(slot::slot_of(watched.1)).first()).or_default().watched.push(watched);
        }
        for call in transaction::calls_of(whole) {
            call.check_may_span_shards()?;
            let mut pieces = Vec::new();
            for piece in call.split(|slot| shard_of(slot).first().into())? {
                parts.entry(piece.shard as u16).or_default().calls.push(piece.call);
                pieces.push((piece.shard as u16, piece.key_order));
            }
            calls.push((call, pieces));
        }
        let pack = |Part { watched, calls }: Part<'_>| {
            let part = transaction::pack(watched.into_iter(), &Vec::from_iter(&calls));
            let is_exempt = part.spec.denies_oom() && !whole.spec.denies_oom();
            let Call { spec, arguments, .. } = if is_exempt { transaction::of_words(&part.arguments) } else { part };
            Arc::new(Call { spec, arguments, wrappers: Vec::new(), rights: whole.rights.clone(), spans_shards: false, ..*whole })
        };
        Ok(Plan { parts: parts.into_iter().map(|(slot, part)| (slot, pack(part))).collect(), is_read_only: !whole.spec.is_write(), calls })
    }

    /// The reply to each call, given those of each part. Fails if a write was refused in only some shards, since a call that fails must have
    /// no effect.
    pub(super) fn merge(&self, replies: Vec<Vec<Reply>>) -> Result<Vec<Reply>, ErrorReply> {
        let mut replies: BTreeMap<u16, _> =
            self.parts.iter().zip(replies).map(|((slot, _), replies)| (*slot, replies.into_iter())).collect();
        let merge_one = |(call, pieces): &(Call, Vec<Piece>)| {
            let mut next_of = |slot: &u16| replies.get_mut(slot).and_then(Iterator::next).unwrap_or(Reply::Null);
            let pieces: Vec<_> = pieces.iter().map(|(slot, key_order)| (key_order.clone(), next_of(slot))).collect();
            let has_written = call.spec.is_write() && pieces.iter().any(|(_, reply)| !matches!(reply, Reply::Error(_)));
            match call.merge(pieces) {
                Reply::Error(error) if has_written => Err(discarded(&error)),
                reply => Ok(reply),
            }
        };
        self.calls.iter().map(merge_one).collect()
    }
}

/// The reply to a transaction of which one call has failed after some of its writes. Only all effects together can be undone.
pub(super) fn discarded(error: &ErrorReply) -> ErrorReply {
    ErrorReply::new(format!("EXECABORT Transaction discarded because of: {}", error.text()))
}

impl Call {
    /// Whether it may use keys that it does not name.
    pub(crate) fn may_reach_further_keys(&self) -> bool {
        self.spec.group == "scripting" || self.has_key_patterns()
    }

    /// Whether it may be part of a [`Plan`]: each shard can evaluate its piece without the others.
    pub(super) fn is_independent(&self) -> bool {
        let is_cut = matches!(self.spec.run, Run::Keyed { split: Split::PerShard(_), .. });
        !self.may_reach_further_keys() && (is_cut || matches!(self.slot(), Ok(Some(_))))
    }

    /// Refuses a call that reads or writes more than the records and payloads of keys, since holds cover only those.
    pub(crate) fn check_may_span_shards(&self) -> Result<(), ErrorReply> {
        const STREAMS_APART: ErrorReply = ErrorReply::fixed(
            "CROSSSLOT streams that are read together must lie in one slot: give their keys one hash tag, or read each by itself",
        );
        let is_of_keys = matches!(self.spec.run, Run::Keyed { .. })
            && self.spec.keys != Keys::LIBRARIES
            && !matches!(self.spec.name, "keyrange" | "lock" | "unlock" | "breaklock");
        let name = match self.wrappers.first() {
            None if matches!(self.spec.name, "xread" | "xreadgroup") && self.slot().is_err() => return Err(STREAMS_APART),
            None if is_of_keys => return Ok(()),
            None => self.spec.name.to_owned(),
            Some(wrapper) => String::from_utf8_lossy(wrapper).to_lowercase(),
        };
        Err(ErrorReply::new(format!("ERR '{name}' cannot span shards: send it by itself, with keys of one slot")))
    }
}
