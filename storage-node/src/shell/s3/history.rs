//! Runs the readers of the archived log, for the change stream.

use super::object_stores::ObjectStores;
use crate::{
    change_stream::limits,
    shell::runtime::{clock::SystemClock, deadline},
};
use futures_util::{StreamExt, stream::FuturesUnordered};
use std::time::Duration;
use strata_archive::{
    Answered, Call, CallId,
    format::{documents::ParentReference, layout::Layout},
    limits::RETRY_MS_MIN,
    read::history::{Found, History},
};
use strata_base::IncarnationId;
use strata_kv::ErrorReply;
use tokio::sync::Semaphore;

/// The log of this node's cluster in the bucket.
pub struct ArchivedLog {
    objects: ObjectStores,
    layout: Layout,
    clock: SystemClock,
    requests: Semaphore,
}

impl ArchivedLog {
    /// That of the archive at `layout`, in the stores' own bucket.
    pub fn new(objects: ObjectStores, layout: Layout, clock: SystemClock) -> ArchivedLog {
        ArchivedLog { objects, layout, clock, requests: Semaphore::new(limits::HISTORY_REQUESTS_MAX) }
    }

    /// A reader that has read nothing yet.
    pub fn open(&self, incarnation: IncarnationId) -> History {
        History::new(ParentReference { place: self.objects.place(), path: self.layout.clone(), incarnation })
    }

    /// Runs a reader until its round is finished. After an error it is of no further use.
    pub async fn finish(&self, history: &mut History) -> Result<Vec<Found>, ErrorReply> {
        let (mut under_way, mut answer, mut heard_ms) = (FuturesUnordered::new(), None, self.clock.monotonic_ms());
        loop {
            let (now_ms, is_answered) = (self.clock.monotonic_ms(), answer.is_some());
            under_way.extend(history.step(now_ms, answer.take()).into_iter().map(|call| self.ask(call)));
            if let Some(found) = history.take_found() {
                return Ok(found);
            }
            if is_answered && history.problem().is_none() {
                heard_ms = now_ms;
            } else if now_ms > heard_ms + limits::BUCKET_SILENCE_MILLIS_MAX {
                let class = history.problem().map_or("no answer", |error| error.class.name());
                return Err(ErrorReply::new(format!("ERR these changes lie in the object store, which fails ({class}); try again")));
            }
            tokio::select! {
                Some(next) = under_way.next() => answer = Some(next),
                () = deadline::wait_until(deadline::after(Duration::from_millis(RETRY_MS_MIN))) => {}
            }
        }
    }

    async fn ask(&self, call: Call) -> (CallId, Answered) {
        let _request = self.requests.acquire().await;
        (call.id, self.objects.ask(call).await)
    }
}
