//! A bucket whose requests are repeated while their failure may pass by itself.

use bytes::Bytes;
use std::time::Duration;
use strata_archive::{
    Call, CallId, Place,
    store::{ErrorClass, Listed, ObjectError, Request, Response},
};
use strata_node::{
    config,
    shell::{runtime::clock::SystemClock, s3::object_stores::ObjectStores},
};
use tokio::{runtime::Handle, task::JoinSet};

/// The pause before a request is repeated, and between looks at an upload.
pub const PAUSE: Duration = Duration::from_millis(200);

/// A bucket, and the way to ask it.
#[derive(Clone)]
pub struct Store {
    pub stores: ObjectStores,
    pub place: Place,
    pub clock: SystemClock,
    /// How long a failure that may pass by itself is put up with, in milliseconds.
    pub patience_millis: u64,
    pub runtime: Handle,
}

impl Store {
    pub fn new(settings: &config::Archive, patience_seconds: u64, runtime: &Handle) -> Store {
        let (stores, patience_millis) = (ObjectStores::new(settings, runtime.clone()), patience_seconds.saturating_mul(1_000));
        Store { place: stores.place(), stores, clock: SystemClock::start(), patience_millis, runtime: runtime.clone() }
    }

    /// Another bucket of the same server.
    pub fn in_bucket(&self, name: &str) -> Store {
        Store { place: Place { bucket: name.to_owned(), ..self.place.clone() }, ..self.clone() }
    }

    /// Blocks a thread outside the runtime until a request is answered.
    pub fn wait(&self, request: Request) -> Result<Response, ObjectError> {
        self.runtime.block_on(self.ask(request))
    }

    /// A whole object; none if it does not exist.
    pub async fn get(&self, key: &str) -> Result<Option<Bytes>, ObjectError> {
        match self.ask(Request::get(key)).await {
            Err(error) if error.is_not_found() => Ok(None),
            answered => answered.map(|response| Some(response.into_bytes())),
        }
    }

    /// One page of a list, and whether more follow.
    pub async fn page(&self, prefix: &str, after: Option<String>) -> Result<(Vec<Listed>, bool), ObjectError> {
        match self.ask(Request::List { prefix: prefix.to_owned(), after }).await? {
            Response::Page { objects, more } => Ok((objects, more)),
            _ => Err(ObjectError::new(ErrorClass::Internal, format!("{prefix}: not an answer to a list"))),
        }
    }

    /// Removes all objects below a prefix, and their unfinished uploads.
    pub async fn remove(&self, prefix: &str) -> Result<(), ObjectError> {
        self.abort_uploads(prefix).await;
        let mut after = None;
        loop {
            let (objects, more) = self.page(prefix, after).await?;
            after = objects.last().map(|object| object.key.clone());
            let mut removals = JoinSet::new();
            for object in objects {
                let store = self.clone();
                removals.spawn(async move { store.ask(Request::Delete { key: object.key }).await });
            }
            removals.join_all().await.into_iter().try_for_each(|removed| removed.map(drop))?;
            if !more {
                return Ok(());
            }
        }
    }

    /// Aborts the unfinished uploads below a prefix, if the credentials allow that. They only take space.
    pub async fn abort_uploads(&self, prefix: &str) {
        let mut after = None;
        while let Ok(Response::Uploads { uploads, next }) = self.ask_once(Request::ListUploads { prefix: prefix.to_owned(), after }).await {
            for upload in uploads.into_iter().filter(|upload| upload.key.starts_with(prefix)) {
                let _ = self.ask_once(Request::AbortUpload { key: upload.key, upload: upload.upload }).await;
            }
            let Some(next) = next else { return };
            after = Some(next);
        }
    }

    pub async fn ask_once(&self, request: Request) -> Result<Response, ObjectError> {
        self.stores.ask(Call { id: CallId(0), place: self.place.clone(), request }).await
    }

    /// Asks until there is an answer, or a failure that does not pass.
    pub async fn ask(&self, request: Request) -> Result<Response, ObjectError> {
        let mut pause = tokio::time::interval(PAUSE);
        let mut fails_since = None;
        loop {
            pause.tick().await;
            match self.ask_once(request.clone()).await {
                Ok(response) => return Ok(response),
                Err(error) => self.put_up_with(Some(&error), &mut fails_since)?,
            }
        }
    }

    pub fn put_up_with(&self, problem: Option<&ObjectError>, fails_since: &mut Option<u64>) -> Result<(), ObjectError> {
        let now = self.clock.monotonic_ms();
        *fails_since = problem.map(|_| fails_since.unwrap_or(now));
        match (problem, fails_since) {
            (Some(error), Some(since)) if !error.retryable || now - *since >= self.patience_millis => Err(error.clone()),
            _ => Ok(()),
        }
    }
}
