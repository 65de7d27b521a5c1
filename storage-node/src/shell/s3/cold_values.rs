//! Values that clients read from the bucket: fetched beside everything else, and only whoever asked waits.

mod admission;
mod cache;

use super::object_stores::ObjectStores;
use crate::{
    host::{ReadValue, opened, request_of, unreadable},
    limits,
    memory::Account,
};
use admission::{Admission, Admitted};
use bytes::Bytes;
use cache::{Fetches, SlabCache, SlabName};
use futures_util::{
    FutureExt, StreamExt,
    future::{BoxFuture, WeakShared},
    stream,
};
use std::{
    collections::BTreeMap,
    future::pending,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};
use strata_archive::{
    Answered, Call, Place,
    format::layout::Layout,
    store::{ErrorClass, ObjectError, Response},
};
use strata_kv::{
    ErrorReply,
    format::{
        cold::{Frame, Wanted},
        record::Stub,
    },
};
use tokio::time::timeout;
use tracing::{Instrument, Span};

/// What a client is told whose command needs a value that cannot be had.
pub const UNAVAILABLE: ErrorReply =
    ErrorReply::fixed("COLDUNAVAILABLE the value lies in the object store, and has not come back in time; nothing was changed, try again");

/// What a client is told that asks for too many of them at once.
const TOO_MUCH: ErrorReply = ErrorReply::fixed(
    "ERR the command needs more than 64 MiB from the object store: ask for fewer keys at once, or read a large value in parts, or repeat the read \
     until enough of it is back on the volumes",
);

/// A value, and where it was frozen.
pub type Thawed = Arc<(Wanted, Frame)>;

/// All that was fetched for one read. A scan of slabs takes several rounds.
#[derive(Default)]
pub struct Fetched {
    /// The frames.
    pub values: Vec<Thawed>,
    /// Those of the last round that are a reason to bring something home.
    pub used: Vec<Thawed>,
    admitted: Option<Admitted>,
}

/// The segments of a cluster, and those of the clusters that it was restored from.
#[derive(Clone)]
pub struct Segments {
    objects: ObjectStores,
    place: Place,
    layout: Layout,
    reads: Arc<Mutex<Reads>>,
    cache: Arc<Mutex<SlabCache>>,
    fetches: Arc<Mutex<Fetches>>,
    admission: Admission,
    /// The size of the values that were read, and that their shards have yet to see.
    kept_bytes: Arc<AtomicU64>,
    /// The number of requests that were sent.
    requests: Arc<AtomicU64>,
}

/// The requests under way, by key and offset. One ends when its last client has gone.
type Reads = BTreeMap<(String, u64), WeakShared<BoxFuture<'static, Answered>>>;

impl Segments {
    /// Those of the archive at `layout`, in the stores' own bucket.
    pub fn new(objects: ObjectStores, layout: Layout, account: Account, requests: Arc<AtomicU64>) -> Segments {
        Segments {
            place: objects.place(),
            objects,
            layout,
            reads: Arc::default(),
            cache: Arc::new(Mutex::new(SlabCache::new(&account))),
            fetches: Arc::default(),
            admission: Admission::new(account),
            kept_bytes: Arc::default(),
            requests,
        }
    }

    /// Fetches more frames for a read, several at once. `done` gets all of them on a thread that may wait, or what to tell the client.
    pub fn fetch(
        &self,
        (fetched, wanted): (Fetched, Vec<Wanted>),
        now_ms: u64,
        span: Span,
        done: impl FnOnce(Result<Fetched, ErrorReply>) + Send + 'static,
    ) {
        let segments = self.clone();
        self.objects.run(async move {
            let deadline = Duration::from_millis(limits::FROZEN_READ_MILLIS_MAX);
            let found = timeout(deadline, segments.fetch_all(fetched, wanted, now_ms)).instrument(span).await.unwrap_or(Err(UNAVAILABLE));
            let _ = tokio::task::spawn_blocking(move || done(found)).await;
        });
    }

    /// Keeps a value beyond its read, if there is room.
    pub fn keep(&self, value: Thawed) -> Option<Arc<ReadValue>> {
        ReadValue::admit(&self.admission.account, &self.kept_bytes, value)
    }

    async fn fetch_all(&self, fetched: Fetched, mut wanted: Vec<Wanted>, now_ms: u64) -> Result<Fetched, ErrorReply> {
        let Fetched { mut values, admitted, .. } = fetched;
        let bytes: u64 = wanted.iter().chain(values.iter().map(|value| &value.0)).map(|wanted| u64::from(wanted.open_bytes())).sum();
        if bytes > limits::FROZEN_READ_BYTES_MAX {
            return Err(TOO_MUCH);
        }
        let admitted = admitted.and_then(|admitted| self.admission.try_extend(admitted, bytes as usize));
        if admitted.is_none() {
            // A read holds no memory while it waits for more, or two could wait for each other. It fetches its frames again.
            wanted.extend(values.drain(..).map(|value| value.0.clone()));
        }
        let mut admitted = self.admission.admit(admitted, bytes as usize).await?;
        let fetches =
            stream::iter(neighbours(wanted)).map(|run| self.fetch_run(run, now_ms)).buffer_unordered(limits::FROZEN_READS_AT_ONCE);
        let found = fetches.collect::<Vec<_>>().await.into_iter().collect::<Result<Vec<_>, ErrorReply>>()?.concat();
        admitted.add_records(found.iter().map(|(value, _)| value.1.records().len()).sum());
        let used = found.iter().filter(|(_, is_used)| *is_used).map(|(value, _)| value.clone()).collect();
        values.extend(found.into_iter().map(|(value, _)| value));
        Ok(Fetched { values, used, admitted: Some(admitted) })
    }

    fn cache(&self) -> MutexGuard<'_, SlabCache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Clients that want the same value share one request.
    fn ask_once(&self, call: Call, offset: u64) -> impl Future<Output = Answered> + use<> {
        let mut reads = self.reads.lock().unwrap_or_else(PoisonError::into_inner);
        let name = (call.request.key().to_owned(), offset);
        if let Some(shared) = reads.get(&name).and_then(WeakShared::upgrade) {
            return shared;
        }
        // Sweeping at powers of two costs a constant for each request.
        if reads.len().is_power_of_two() {
            reads.retain(|_, read| read.upgrade().is_some());
        }
        self.requests.fetch_add(1, Relaxed);
        let objects = self.objects.clone();
        // Clients that keep joining must not keep a stalled request alive.
        let stalled = ObjectError::new(ErrorClass::Timeout, format!("{}: no answer in time", name.0));
        let deadline = Duration::from_millis(limits::FROZEN_READ_MILLIS_MAX);
        let shared = async move { timeout(deadline, objects.ask(call)).await.unwrap_or(Err(stalled)) }.boxed().shared();
        reads.extend(shared.downgrade().map(|weak| (name, weak)));
        shared
    }

    /// Fetches neighbours by one request; any that it does not bring is asked for alone. Says of each whether its shard should hear of it.
    async fn fetch_run(&self, run: Vec<Wanted>, now_ms: u64) -> Result<Vec<(Thawed, bool)>, ErrorReply> {
        let (mut found, mut lacking) = (Vec::new(), Vec::new());
        for wanted in run {
            let call = request_of(wanted.stub, &wanted.segment, &self.place, &self.layout).ok_or(UNAVAILABLE)?;
            let name = (call.request.key().to_owned(), u64::from(wanted.stub.offset));
            let cached = self.cache().get(&name, now_ms);
            match cached.and_then(|bytes| wanted.open(bytes)) {
                Some(slab) => found.push((Arc::new((wanted, slab)), false)),
                None => lacking.push((name, call, wanted)),
            }
        }
        let span = if let [(.., first), .., (.., last)] = &lacking[..] { self.fetch_span(first, last.stub).await } else { None };
        let begin = lacking.first().map_or(0, |(.., first)| first.stub.offset);
        for (name, call, wanted) in lacking {
            let place = (wanted.stub.offset - begin) as usize..(wanted.stub.offset - begin + wanted.stub.bytes) as usize;
            let part = span.as_ref().filter(|span| place.end <= span.len()).map(|span| span.slice(place));
            let (bytes, frame) = match part.and_then(|part| Some((part.clone(), wanted.open(part)?))) {
                Some(opened) => opened,
                None => self.fetch_one(&wanted, call, &name).await?,
            };
            let is_used = self.note_fetch(&wanted, name, &bytes, now_ms);
            found.push((Arc::new((wanted, frame)), is_used));
        }
        Ok(found)
    }

    /// The bytes of a segment from one frame to the end of another.
    async fn fetch_span(&self, first: &Wanted, last: Stub) -> Option<Bytes> {
        let span = Stub { bytes: last.offset - first.stub.offset + last.bytes, ..first.stub };
        self.requests.fetch_add(1, Relaxed);
        let answered = self.objects.ask(request_of(span, &first.segment, &self.place, &self.layout)?).await;
        if let Ok(Response::Bytes { bytes, .. }) = answered { Some(bytes) } else { None }
    }

    /// Caches a slab. Returns whether the shard should hear of the read: of a range it does only for elements, at their second fetch.
    fn note_fetch(&self, wanted: &Wanted, name: SlabName, bytes: &[u8], now_ms: u64) -> bool {
        // Clients that have shared a request count as one.
        let is_new = wanted.is_slab() && self.cache().insert(name.clone(), bytes, now_ms);
        let is_repeated = || self.fetches.lock().unwrap_or_else(PoisonError::into_inner).is_repeated(&name);
        !wanted.is_range() || (wanted.has_elements() && is_new && is_repeated())
    }

    async fn fetch_one(&self, wanted: &Wanted, call: Call, name: &SlabName) -> Result<(Bytes, Frame), ErrorReply> {
        let mut has_store_failed = false;
        let mut jitter = fastrand::Rng::with_seed(u64::from(wanted.stub.offset));
        for tried in 0..limits::FROZEN_TRIES {
            if tried > 0 {
                let longest = limits::FROZEN_RETRY_MILLIS << (tried - 1);
                let _pause = timeout(Duration::from_millis(jitter.u64(longest / 4..longest)), pending::<()>()).await;
            }
            let answered = self.ask_once(call.clone(), name.1).await;
            if let (Some(frame), Ok(Response::Bytes { bytes, .. })) = (opened(wanted, &answered), &answered) {
                return Ok((bytes.clone(), frame));
            }
            has_store_failed |= answered.as_ref().is_err_and(|error| !error.is_not_found());
            let stub = wanted.stub;
            match answered {
                Ok(_) => tracing::warn!(segment = stub.segment, offset = stub.offset, "a value from the object store is damaged"),
                Err(error) => tracing::warn!(segment = stub.segment, %error, "cannot read a value from the object store"),
            }
        }
        Err(if has_store_failed { UNAVAILABLE } else { unreadable(wanted, &name.0) })
    }
}

/// Divides what a read needs into runs of slabs that follow each other in a segment. Every other frame is a run of its own.
fn neighbours(mut wanted: Vec<Wanted>) -> Vec<Vec<Wanted>> {
    wanted.sort_by_key(|wanted| (wanted.stub.segment, wanted.stub.offset));
    let mut runs = Vec::<Vec<Wanted>>::new();
    for next in wanted {
        let follows = |run: &&mut Vec<Wanted>| {
            let (first, last, stub) = (run[0].stub, run[run.len() - 1].stub, next.stub);
            let is_adjacent =
                stub.segment == last.segment && (stub.offset - last.offset).saturating_sub(last.bytes) <= limits::SLAB_GAP_BYTES_MAX;
            run[0].is_slab() && next.is_slab() && is_adjacent && stub.offset - first.offset + stub.bytes <= limits::SLAB_RUN_BYTES_MAX
        };
        match runs.last_mut().filter(follows) {
            Some(run) => run.push(next),
            None => runs.push(vec![next]),
        }
    }
    runs
}
