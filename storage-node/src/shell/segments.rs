//! Values that clients read from the bucket: fetched beside everything else, and only whoever asked waits.

use super::objects::ObjectStores;
use crate::{
    host::{opened, request_of},
    limits,
};
use futures_util::{StreamExt, stream};
use std::{sync::Arc, time::Duration};
use strata_engine::tier::{Place, layout::Layout};
use strata_kv::{
    ErrorReply,
    tiering::{Frame, Wanted},
};
use tokio::time::timeout;
use tracing::{Instrument, Span};

/// What a client is told whose command needs a value that cannot be had.
pub const UNAVAILABLE: ErrorReply =
    ErrorReply::fixed("COLDUNAVAILABLE the value lies in the object store, which does not return it; nothing was changed, try again");

/// What a client is told that asks for too many of them at once.
const TOO_MUCH: ErrorReply = ErrorReply::fixed("ERR the command needs more than 64 MiB from the object store: ask for fewer keys at once");

/// How often a value is asked for that arrives damaged: bytes flip on the way, too.
const TRIES: usize = 3;

/// A value, and where it was frozen.
pub type Thawed = Arc<(Wanted, Frame)>;

/// The segments of a cluster, and those of the clusters that it was restored from.
#[derive(Clone)]
pub struct Segments {
    objects: ObjectStores,
    place: Place,
    layout: Layout,
}

impl Segments {
    /// Those of the archive at `layout`, in the stores' own bucket.
    pub fn new(objects: ObjectStores, layout: Layout) -> Segments {
        Segments { place: objects.place(), objects, layout }
    }

    /// Fetches values, several at once; `done` gets them on a thread that may wait, or what to tell the client.
    pub fn fetch(&self, wanted: Vec<Wanted>, span: Span, done: impl FnOnce(Result<Vec<Thawed>, ErrorReply>) + Send + 'static) {
        let segments = self.clone();
        self.objects.run(async move {
            let found = segments.fetch_all(wanted).instrument(span).await;
            let _ = tokio::task::spawn_blocking(move || done(found)).await;
        });
    }

    async fn fetch_all(&self, wanted: Vec<Wanted>) -> Result<Vec<Thawed>, ErrorReply> {
        if wanted.iter().map(|wanted| u64::from(wanted.stub.bytes)).sum::<u64>() > limits::FROZEN_READ_BYTES_MAX {
            return Err(TOO_MUCH);
        }
        let fetches = stream::iter(wanted).map(|wanted| self.fetch_one(wanted)).buffer_unordered(limits::FROZEN_READS_AT_ONCE);
        let found = timeout(Duration::from_millis(limits::FROZEN_READ_MILLIS_MAX), fetches.collect::<Vec<_>>()).await;
        found.ok().and_then(|found| found.into_iter().collect()).ok_or(UNAVAILABLE)
    }

    async fn fetch_one(&self, wanted: Wanted) -> Option<Thawed> {
        for _ in 0..TRIES {
            let answered = self.objects.ask(request_of(&wanted, &self.place, &self.layout)?).await;
            if let Some(frame) = opened(&wanted, &answered) {
                return Some(Arc::new((wanted, frame)));
            }
            let stub = wanted.stub;
            match answered {
                Ok(_) => tracing::warn!(segment = stub.segment, offset = stub.offset, "a value from the object store is damaged"),
                Err(error) => tracing::warn!(segment = stub.segment, %error, "cannot read a value from the object store"),
            }
        }
        None
    }
}
