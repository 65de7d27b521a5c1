//! KVObjectStore: how a bucket is reached, and whether it answers. Probed by writing, reading, listing and deleting one small object.
//!
//! - A probe that fails shows its class; the first that succeeds heals. Nothing restarts for it. A passing error of the server is tried once more.
//! - The probe's object lies outside of every cluster's path, under the UID of the KVObjectStore.
//!
//! Not done here, and why: new contents of a Secret are not held back until they are probed: nodes mount the Secret itself.

use crate::{
    act,
    bucket::{self, class_of},
    bucket_access::unverified_change,
    context::{Context, within_deadline},
    error::Error,
    limits::{PROBE_ATTEMPTS_MAX, PROBE_PERIOD, PROBE_PERIOD_FAILING},
    observe,
    status::{self, Change},
};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};
use kube::{ResourceExt, runtime::controller::Action};
use std::{sync::Arc, time::Duration};
use strata_archive::{
    limits::KEY_WRITE_PERIOD_MS,
    store::{ErrorClass as Class, ObjectError, Objects, Request, Response},
};
use strata_crds::{ErrorClass, KVObjectStore, KVObjectStoreStatus, Problem};

/// One pass over one KVObjectStore.
pub async fn reconcile(object: Arc<KVObjectStore>, context: Arc<Context>) -> Result<Action, Error> {
    within_deadline(&*object, &context, pass(&object.name_any(), &context)).await
}

async fn pass(name: &str, context: &Context) -> Result<Action, Error> {
    let reader = context.sources.cached();
    let Some(store) = reader.get_living::<KVObjectStore>(name).await? else {
        return Ok(Action::await_change());
    };
    let access = observe::stores::access(context, reader, &store.spec).await?;
    let now = Timestamp::now();
    if let Some(wait) = not_due(now, &store, access.as_ref().ok().map(|access| access.version.as_str())) {
        return Ok(Action::requeue(wait));
    }
    let probed = match &access {
        Ok(access) => {
            let (bucket, key) = (bucket::objects(access, &access.place), format!("strata-probe/{}", store.uid().unwrap_or_default()));
            let depth = depth(now, &store, &access.version);
            let probed = match probe(&*bucket, &key, depth).await {
                Err(error) if error.class == Class::Internal => probe(&*bucket, &key, depth).await,
                probed => probed,
            };
            probed
                .map(|()| Found { is_versioned: depth == Depth::List || bucket.is_versioned() })
                .map_err(|error| (class_of(&error), error.message))
        }
        Err(trouble) => Err(trouble.clone()),
    };
    let next = decide(Timestamp::now(), &store, probed, access.ok().map(|access| access.version));
    let wait = if next.problem.is_some() { PROBE_PERIOD_FAILING } else { PROBE_PERIOD };
    act::replace_status(context, &store, &KVObjectStore { status: Some(next), ..store.clone() }).await?;
    Ok(Action::requeue(wait))
}

/// How long the last probe still holds: until its time is over, or the spec or the credentials are others.
pub fn not_due(now: Timestamp, store: &KVObjectStore, version: Option<&str>) -> Option<Duration> {
    let status = store.status.as_ref()?;
    let is_same = Some(status.observed_generation) == store.metadata.generation && status.credentials_version.as_deref() == version;
    let period = if status.problem.is_some() { PROBE_PERIOD_FAILING } else { PROBE_PERIOD };
    let age = Duration::try_from(now.duration_since(status.probed_at.as_ref()?.0)).ok()?;
    period.checked_sub(age).filter(|left| is_same && !left.is_zero())
}

/// The condition of a bucket that keeps old versions.
const VERSIONED: &str = "Versioned";

/// What a probe asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// Only a list: in a versioned bucket, every write leaves two versions.
    List,
    /// Writes an object, reads it back, lists it and deletes it.
    Write,
    /// A multipart upload, too, as checkpoints make them.
    Multipart,
}

/// What a probe that passed has found.
#[derive(Clone, Copy, Debug, Default)]
pub struct Found {
    /// Whether the bucket keeps old versions.
    pub is_versioned: bool,
}

/// What the next probe asks, with this version of the credentials.
pub fn depth(now: Timestamp, store: &KVObjectStore, version: &str) -> Depth {
    let status = store.status.clone().unwrap_or_default();
    let hour = |time: Timestamp| time.as_second() / 3_600;
    let is_fresh = status.probed_at.is_some_and(|at| hour(at.0) == hour(now)) && status.credentials_version.as_deref() == Some(version);
    if status.verified_spec.is_none() || unverified_change(store).0.is_some() {
        Depth::Multipart
    } else if is_fresh && status.conditions.iter().any(|condition| condition.type_ == VERSIONED) {
        Depth::List
    } else {
        Depth::Write
    }
}

/// Repeats a throttled request after a pause. A probe changes its key up to three times, and some stores allow one change a second.
#[expect(clippy::disallowed_methods, reason = "no event tells when a store accepts the next write")]
async fn ask(store: &dyn Objects, request: Request) -> Result<Response, ObjectError> {
    for _ in 1..PROBE_ATTEMPTS_MAX {
        match store.call(request.clone()).await {
            Err(error) if error.class == Class::Throttled => tokio::time::sleep(Duration::from_millis(KEY_WRITE_PERIOD_MS)).await,
            answered => return answered,
        }
    }
    store.call(request).await
}

/// Uploads an object in one part. An upload that fails is aborted.
async fn probe_multipart(store: &dyn Objects, key: &str, text: &'static [u8]) -> Result<(), ObjectError> {
    let unexpected = || ObjectError::new(Class::NotS3, format!("{key}: an unexpected answer"));
    let Response::UploadBegun { upload } = ask(store, Request::BeginUpload { key: key.to_owned() }).await? else {
        return Err(unexpected());
    };
    let finished = async {
        let put = Request::put_part(key, &upload, 1, text.into());
        let Response::PartPut { part } = ask(store, put).await? else { return Err(unexpected()) };
        ask(store, Request::FinishUpload { key: key.to_owned(), upload: upload.clone(), parts: vec![part] }).await
    };
    let finished = finished.await;
    if finished.is_err() {
        let _best_effort = ask(store, Request::AbortUpload { key: key.to_owned(), upload }).await;
    }
    finished.map(drop)
}

/// Asks the bucket what nodes would, and leaves nothing behind.
pub async fn probe(store: &dyn Objects, key: &str, depth: Depth) -> Result<(), ObjectError> {
    let text = b"Written and deleted by the operator, to see whether the bucket answers.\n".as_slice();
    // The list comes first: SeaweedFS creates a misspelt bucket at the first PUT, and a cluster would then begin empty in it.
    ask(store, Request::List { prefix: key.to_owned(), after: None }).await?;
    if depth == Depth::List {
        return Ok(());
    }
    ask(store, Request::put(key, text)).await?;
    match ask(store, Request::get(key)).await? {
        Response::Bytes { bytes, .. } if bytes == text => {}
        _ => return Err(ObjectError::damaged(key, "the bytes read differ from those written")),
    }
    let in_parts = if depth == Depth::Multipart { probe_multipart(store, key, text).await } else { Ok(()) };
    ask(store, Request::Delete { key: key.to_owned() }).await?;
    let remedy = "checkpoints need multipart uploads: allow them, or set spec.omitMultipartChecksums if the store refuses their checksums";
    in_parts.map_err(|error| ObjectError::new(error.class, format!("{}; {remedy}", error.message)))
}

/// What is said after a probe.
pub fn decide(
    now: Timestamp,
    store: &KVObjectStore,
    probed: Result<Found, (ErrorClass, String)>,
    version: Option<String>,
) -> KVObjectStoreStatus {
    let old = store.status.clone().unwrap_or_default();
    let is_versioned = probed.as_ref().is_ok_and(|found| found.is_versioned);
    let problem = probed.err().map(|(class, message)| {
        let before = old.problem.as_ref().filter(|before| before.class == class);
        Problem {
            class,
            message,
            // Every probe is tried again, so that whatever is mended heals.
            retryable: true,
            since: before.map_or(Time(now), |before| before.since.clone()),
            attempts: before.map_or(1, |before| before.attempts.saturating_add(1)),
        }
    });
    let (reason, message) = match &problem {
        Some(problem) => (problem.class.name(), problem.message.clone()),
        None if is_versioned => ("Answers".to_owned(), "the bucket answers, and an object was written within the last hour".to_owned()),
        None => ("Answers".to_owned(), "an object was written, read back, listed and deleted".to_owned()),
    };
    let change = Change { now, generation: store.metadata.generation, reason, message };
    let mut conditions = vec![status::condition(&old.conditions, &change, "Ready", problem.is_none())];
    if is_versioned {
        let message = "the bucket keeps what is deleted, so retention frees nothing: add a lifecycle rule with NoncurrentVersionExpiration and \
                       ExpiredObjectDeleteMarker";
        let change = Change { reason: "KeepsOldVersions".to_owned(), message: message.to_owned(), ..change };
        conditions.push(status::condition(&old.conditions, &change, VERSIONED, true));
    }
    KVObjectStoreStatus {
        observed_generation: store.metadata.generation.unwrap_or_default(),
        verified_spec: if problem.is_none() { serde_json::to_string(&store.spec).ok() } else { old.verified_spec },
        probed_at: Some(Time(now)),
        credentials_version: version,
        conditions,
        problem,
    }
}
