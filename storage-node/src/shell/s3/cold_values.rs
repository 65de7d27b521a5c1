//! Values that clients read from the bucket: fetched beside everything else, and only whoever asked waits.

mod admission;
mod cache;

use super::object_stores::ObjectStores;
use crate::{
    host::{ReadValue, opened, request_of},
    limits,
    memory::Account,
};
use admission::{Admission, Admitted};
use cache::SlabCache;
use futures_util::{
    FutureExt, StreamExt,
    future::{BoxFuture, WeakShared},
    stream,
};
use std::{
    collections::BTreeMap,
    future::pending,
    sync::{Arc, Mutex, MutexGuard, PoisonError, atomic::AtomicU64},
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
        cold::{Frame, Subject, Wanted},
        record::describe_key,
    },
};
use tokio::time::timeout;
use tracing::{Instrument, Span};

/// What a client is told whose command needs a value that cannot be had.
pub const UNAVAILABLE: ErrorReply =
    ErrorReply::fixed("COLDUNAVAILABLE the value lies in the object store, which does not return it; nothing was changed, try again");

/// What a client is told that asks for too many of them at once.
const TOO_MUCH: ErrorReply = ErrorReply::fixed("ERR the command needs more than 64 MiB from the object store: ask for fewer keys at once");

/// How often a value is asked for that fails or arrives damaged: bytes flip on the way, too.
const TRIES: u32 = 3;

/// A value, and where it was frozen.
pub type Thawed = Arc<(Wanted, Frame)>;

/// All that was fetched for one read. A scan of slabs takes several rounds.
#[derive(Default)]
pub struct Fetched {
    /// The frames.
    pub values: Vec<Thawed>,
    /// Those of the last round that cost a request. Only they are a reason to bring anything home.
    pub from_bucket: Vec<Thawed>,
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
    admission: Admission,
    /// The size of the values that were read, and that their shards have yet to see.
    kept_bytes: Arc<AtomicU64>,
}

/// The requests under way, by key and offset. One ends when its last client has gone.
type Reads = BTreeMap<(String, u64), WeakShared<BoxFuture<'static, Answered>>>;

impl Segments {
    /// Those of the archive at `layout`, in the stores' own bucket.
    pub fn new(objects: ObjectStores, layout: Layout, account: Account) -> Segments {
        Segments {
            place: objects.place(),
            objects,
            layout,
            reads: Arc::default(),
            cache: Arc::new(Mutex::new(SlabCache::new(&account))),
            admission: Admission::new(account),
            kept_bytes: Arc::default(),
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
        let fetches = stream::iter(wanted).map(|wanted| self.fetch_one(wanted, now_ms)).buffer_unordered(limits::FROZEN_READS_AT_ONCE);
        let found = fetches.collect::<Vec<_>>().await.into_iter().collect::<Result<Vec<(Thawed, bool)>, ErrorReply>>()?;
        admitted.add_records(found.iter().map(|(value, _)| value.1.records().len()).sum());
        let from_bucket = found.iter().filter(|(_, was_cached)| !was_cached).map(|(value, _)| value.clone()).collect();
        values.extend(found.into_iter().map(|(value, _)| value));
        Ok(Fetched { values, from_bucket, admitted: Some(admitted) })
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
        let objects = self.objects.clone();
        // Clients that keep joining must not keep a stalled request alive.
        let stalled = ObjectError::new(ErrorClass::Timeout, format!("{}: no answer in time", name.0));
        let deadline = Duration::from_millis(limits::FROZEN_READ_MILLIS_MAX);
        let shared = async move { timeout(deadline, objects.ask(call)).await.unwrap_or(Err(stalled)) }.boxed().shared();
        reads.extend(shared.downgrade().map(|weak| (name, weak)));
        shared
    }

    /// A frame, and whether it was cached.
    async fn fetch_one(&self, wanted: Wanted, now_ms: u64) -> Result<(Thawed, bool), ErrorReply> {
        let call = request_of(wanted.stub, &wanted.segment, &self.place, &self.layout).ok_or(UNAVAILABLE)?;
        let name = (call.request.key().to_owned(), u64::from(wanted.stub.offset));
        let cached = self.cache().get(&name, now_ms);
        if let Some(slab) = cached.and_then(|bytes| wanted.open(bytes)) {
            return Ok((Arc::new((wanted, slab)), true));
        }
        let mut has_store_failed = false;
        let mut jitter = fastrand::Rng::with_seed(u64::from(wanted.stub.offset));
        for tried in 0..TRIES {
            if tried > 0 {
                let longest = limits::FROZEN_RETRY_MILLIS << (tried - 1);
                let _pause = timeout(Duration::from_millis(jitter.u64(longest / 4..longest)), pending::<()>()).await;
            }
            let answered = self.ask_once(call.clone(), name.1).await;
            if let Some(frame) = opened(&wanted, &answered) {
                if let (Ok(Response::Bytes { bytes, .. }), true) = (&answered, wanted.is_slab()) {
                    self.cache().insert(name, bytes, now_ms);
                }
                return Ok((Arc::new((wanted, frame)), false));
            }
            has_store_failed |= answered.as_ref().is_err_and(|error| !error.is_not_found());
            let stub = wanted.stub;
            match answered {
                Ok(_) => tracing::warn!(segment = stub.segment, offset = stub.offset, "a value from the object store is damaged"),
                Err(error) => tracing::warn!(segment = stub.segment, %error, "cannot read a value from the object store"),
            }
        }
        Err(if has_store_failed { UNAVAILABLE } else { unreadable(&wanted, &name.0) })
    }
}

/// What a client is told if the store answers, and does not have the value.
fn unreadable(wanted: &Wanted, object: &str) -> ErrorReply {
    const REMEDY: &str = "nothing was changed, put its segment back, or delete or overwrite the key";
    let Subject::Payload(meta_key) = &wanted.subject else {
        return ErrorReply::new(format!(
            "COLDUNAVAILABLE the command needs rows of {object}, which is damaged or missing in the object store; nothing was changed, put the \
             object back, or restore a backup"
        ));
    };
    let key = describe_key(meta_key);
    ErrorReply::new(format!("COLDUNAVAILABLE the value of {key} is damaged or missing in the object store; {REMEDY}"))
}
