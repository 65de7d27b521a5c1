//! Reads the values of a batch that lie in sparse segments or in those of a parent, and its old slabs, with many requests at once.
//!
//! Each earlier walk wrote its segments in the order of keys. So the values of a batch lie in one run in each of many segments, and one ranged
//! request reads a run.

use super::{
    packed::{Packed, Sizes},
    upload::{Backoff, describe},
};
use crate::{host::shard::request_of, limits};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use strata_archive::{Answered, Call, CallId, Place, format::layout::Layout, store::Response};
use strata_kv::{
    format::{cold::Segment, record::Stub},
    upkeep::tiering::Uploaded,
};

/// Ranged reads that are under way.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Reads {
    requests: usize,
    bytes: u64,
}

impl Reads {
    pub(super) fn plus(self, other: Reads) -> Reads {
        Reads { requests: self.requests + other.requests, bytes: self.bytes + other.bytes }
    }

    /// A single read may have any size, or a large value could never be read.
    fn is_within(self, bytes_max: u64) -> bool {
        self.requests == 1 || (self.requests <= limits::GATHER_READS_MAX && self.bytes <= bytes_max)
    }
}

/// A frame of an old segment.
enum Old {
    Value(Box<Uploaded>),
    /// With the meta key by which a message names it.
    Slab(Stub, Bytes),
}

impl Old {
    fn stub(&self) -> Stub {
        match self {
            Old::Value(value) => value.stub,
            Old::Slab(stub, _) => *stub,
        }
    }
}

/// Neighbours in one segment, which one request reads.
struct Span {
    /// All bytes from the first to the last of them.
    range: Stub,
    segment: Segment,
    values: Vec<Old>,
    backoff: Backoff,
}

impl Span {
    fn read(&self) -> Reads {
        Reads { requests: 1, bytes: self.range.bytes.into() }
    }

    /// Extends the span to a value that does not lie before it, unless the gap or the whole would be too long.
    fn extend_to(&mut self, stub: Stub, sizes: Sizes) -> bool {
        let range = &mut self.range;
        if stub.segment != range.segment {
            return false;
        }
        let start = stub.offset - range.offset;
        let is_near = start.saturating_sub(range.bytes) <= sizes.gap_bytes && start.saturating_add(stub.bytes) <= sizes.read_bytes;
        if is_near {
            range.bytes = range.bytes.max(start + stub.bytes);
        }
        is_near
    }
}

/// A batch whose remaining values are being read.
pub(super) struct Gather {
    pub(super) batch: Packed,
    waiting: VecDeque<Span>,
    /// Each with the key of its object.
    asked: BTreeMap<CallId, (Span, String)>,
    calls: u64,
    /// Maximum size of the reads of the whole node.
    read_bytes_max: u64,
}

impl Gather {
    pub(super) fn new(mut batch: Packed, segments: &BTreeMap<u32, Segment>, sizes: Sizes) -> Gather {
        let slabs = batch.pieces.iter().filter_map(|piece| Some(Old::Slab(piece.old.as_ref()?.stub, piece.meta_key().clone())));
        let mut values: Vec<Old> =
            std::mem::take(&mut batch.sparse).into_iter().map(|value| Old::Value(value.into())).chain(slabs).collect();
        values.sort_by_key(Old::stub);
        // Several pieces may need one slab.
        values.dedup_by_key(|value| value.stub());
        let mut waiting: VecDeque<Span> = VecDeque::new();
        for value in values {
            let stub = value.stub();
            let Some(segment) = segments.get(&stub.segment) else {
                continue;
            };
            if !waiting.back_mut().is_some_and(|span| span.extend_to(stub, sizes)) {
                waiting.push_back(Span { range: stub, segment: segment.clone(), values: Vec::new(), backoff: Backoff::default() });
            }
            waiting.back_mut().expect("a span was extended or added").values.push(value);
        }
        Gather { batch, waiting, asked: BTreeMap::new(), calls: 0, read_bytes_max: sizes.gather_bytes }
    }

    pub(super) fn is_done(&self) -> bool {
        self.waiting.is_empty() && self.asked.is_empty()
    }

    pub(super) fn memory_bytes(&self) -> u64 {
        self.batch.bytes as u64 + self.reads().bytes
    }

    pub(super) fn reads(&self) -> Reads {
        self.asked.values().map(|(span, _)| span.read()).fold(Reads::default(), Reads::plus)
    }

    /// The next request, if it fits beside the reads of the whole node. While a failed one waits for its next try, the others wait behind it.
    pub(super) fn next_call(&mut self, of_node: Reads, (place, layout): (&Place, &Layout), now_ms: u64) -> Option<Call> {
        loop {
            self.waiting.front().filter(|span| span.backoff.is_over(now_ms) && of_node.plus(span.read()).is_within(self.read_bytes_max))?;
            let span = self.waiting.pop_front()?;
            let Some(call) = request_of(span.range, &span.segment, place, layout) else {
                continue;
            };
            self.calls += 1;
            self.asked.insert(CallId(self.calls), (span, call.request.key().to_owned()));
            return Some(Call { id: CallId(self.calls), ..call });
        }
    }

    /// Copies the values out of an answer, so that the gaps between them are not kept.
    ///
    /// An error has the reason, and whether that was the last try.
    pub(super) fn on_answered(&mut self, id: CallId, answered: Answered, now_ms: u64) -> Result<(), (String, bool)> {
        let Some((mut span, key)) = self.asked.remove(&id) else {
            return Ok(());
        };
        let (bytes, reason) = match answered {
            Ok(Response::Bytes { bytes, .. }) => (bytes, format!("{key} is damaged")),
            Err(error) if !error.is_not_found() => {
                let is_last_try = span.backoff.fail(now_ms);
                if !is_last_try || span.segment.origin.is_empty() {
                    self.waiting.push_front(span);
                    return Err((describe(&error), is_last_try));
                }
                // The source of a clone may be gone for good, which must not stop the rest of the walk.
                self.batch.unreadable.has_failed = true;
                (Bytes::new(), describe(&error))
            }
            _ => (Bytes::new(), format!("{key} is missing")),
        };
        for value in span.values {
            let stub = value.stub();
            let start = (stub.offset - span.range.offset) as usize;
            match (value, bytes.get(start..start + stub.bytes as usize).filter(|frame| crc32fast::hash(frame) == stub.crc32)) {
                (Old::Value(value), Some(frame)) => self.batch.add(value.meta_key, value.record, frame),
                (Old::Slab(..), Some(slab)) => drop(self.batch.old_slabs.insert(stub, Bytes::copy_from_slice(slab))),
                (Old::Value(value), None) => self.batch.unreadable.add(stub.segment, &value.meta_key, &reason),
                (Old::Slab(_, meta_key), None) => self.batch.unreadable.add(stub.segment, &meta_key, &format!("a slab of rows; {reason}")),
            }
        }
        Ok(())
    }
}
