//! Values that lie in the bucket, and that somebody asks for.
//!
//! ```text
//! a read beside the queue ─► fetched by whoever reads ─► answered ─► read again soon: brought home
//! a command in the queue ──► refused without effect ─► fetched ─► brought home ─► whoever asked tries again, and finds it
//! ```
//!
//! No queue waits for the bucket, and no other client.

use super::maintenance::Upkeep;
use crate::{
    host::{
        Host, NotDone,
        archive::log::Feed,
        shard::replica::{Queued, Replica},
    },
    limits,
};
use std::sync::Arc;
use strata_base::{IncarnationId, ShardId};
use strata_engine::{
    objects::{Range, Request, Response},
    tier::{
        Answered, Call, CallId, Place,
        layout::{Layout, Name, ObjectId},
    },
};
use strata_kv::{
    ReadError,
    record::Stub,
    tiering::{Frame, Segment, Wanted},
};

/// A value on its way home.
#[derive(Debug)]
pub(in crate::host) enum Thawing {
    /// It was asked for.
    Asked(Wanted),
    /// It is here, and the shard must agree.
    Here(Upkeep),
}

/// The request for what a stub names, of a node whose archive lies at `place` and `layout`. None where the name of the segment makes no sense.
pub fn request_of(wanted: &Wanted, place: &Place, layout: &Layout) -> Option<Call> {
    let Segment { incarnation, shard, object, origin, .. } = &wanted.segment;
    let name = Name::Segment(IncarnationId(*incarnation), ShardId(*shard), u64::from(wanted.stub.segment), ObjectId(*object));
    let (place, key) = match origin.split_once('/') {
        None => (place.clone(), layout.key(name)),
        Some((bucket, path)) => (Place { bucket: bucket.to_owned(), ..place.clone() }, Layout::new(path).ok()?.key(name)),
    };
    let range = Range::From { offset: wanted.stub.offset.into(), length: u64::from(wanted.stub.bytes).max(1) };
    Some(Call { id: CallId(0), place, request: Request::Get { key, range } })
}

/// The value in an answer; none where it is none, or not what was frozen.
pub fn opened(wanted: &Wanted, answered: &Answered) -> Option<Frame> {
    if let Ok(Response::Bytes { bytes, .. }) = answered { wanted.open(bytes.clone()) } else { None }
}

impl<T> Host<T> {
    /// Refuses a command that needs a value or a file from the bucket; its router repeats it.
    pub(in crate::host) fn refuse_until_fetched(&mut self, replica: &mut Replica<T>, queued: Queued<T>, lacks: ReadError) {
        // What its connection has sent behind it must not pass it.
        queued.command.room.halt();
        let ReadError::Frozen(wanted) = lacks else { return self.refuse(queued.command.token, NotDone::Loading) };
        self.refuse(queued.command.token, NotDone::Frozen);
        self.begin_thaw(replica, *wanted);
    }

    /// A command in the queue needs a value from the bucket.
    pub(in crate::host) fn begin_thaw(&mut self, replica: &mut Replica<T>, wanted: Wanted) {
        let Some(settings) = self.tier.as_ref().map(|tier| &tier.settings) else { return };
        if replica.thaws.len() >= limits::THAWS_MAX || replica.thaws.contains_key(&wanted.stub) {
            return;
        }
        let Some(call) = request_of(&wanted, &settings.place, &settings.layout) else { return };
        let stub = wanted.stub;
        replica.thaws.insert(stub, Thawing::Asked(wanted));
        self.feed.push(Feed::FetchFrame { shard: replica.shard, stub, call });
    }

    /// The bucket answered. Where it has failed, whoever needs the value asks again.
    pub(in crate::host) fn on_thawed(&mut self, shard: ShardId, stub: Stub, answered: &Answered) {
        let Some(mut replica) = self.replicas.remove(&shard) else { return };
        if let Some(Thawing::Asked(wanted)) = replica.thaws.remove(&stub)
            && let Some(frame) = opened(&wanted, answered)
        {
            replica.thaws.insert(stub, Thawing::Here(Upkeep::Thaw(Arc::new((wanted, frame)))));
            self.settle_thaws(&mut replica);
        }
        self.replicas.insert(shard, replica);
        self.touch(shard);
    }

    /// Proposes what is here, now or at the next tick.
    pub(in crate::host) fn settle_thaws(&mut self, replica: &mut Replica<T>) {
        let here = replica
            .thaws
            .iter()
            .filter_map(|(stub, thawing)| if let Thawing::Here(step) = thawing { Some((*stub, step.clone())) } else { None });
        for (stub, step) in here.collect::<Vec<_>>() {
            if replica.overlay.bytes() > limits::THAWED_BYTES_AT_ONCE || self.keep_up(replica, &step).is_none() {
                return;
            }
            replica.thaws.remove(&stub);
        }
    }

    /// A client has read a value from the bucket.
    pub(in crate::host) fn on_frozen_read(&mut self, shard: ShardId, value: Arc<(Wanted, Frame)>) {
        // A disk that is nearly full is for writes, and so is a log that nobody can archive.
        if self.has_less_than(2 * self.disk.reserve_bytes) || self.is_archive_full() {
            return;
        }
        let since_ms = self.now_ms().saturating_sub(self.cold_after_ms(shard).unwrap_or(u64::MAX));
        let Some(mut replica) = self.replicas.remove(&shard) else { return };
        // Where it is not possible now, the next read costs another request.
        if replica.overlay.bytes() <= limits::THAWED_BYTES_AT_ONCE {
            self.keep_up(&mut replica, &Upkeep::NoteRead(value, since_ms));
        }
        self.replicas.insert(shard, replica);
        self.touch(shard);
    }
}
