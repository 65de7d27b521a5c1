//! The archive as it lies in the bucket: whose path it is, the files of tablets, and the documents that make them count.
//!
//! ```text
//! read OWNER ─► free, or of a build that ended early ─► write it ─► file/…, ckpt/<shard>/0 ─► is it still ours? ─► cluster/0
//!                 └─ anything else ─► refused
//! ```
//!
//! Each build is an incarnation of its own. OWNER names the last one only, so an earlier build that goes on elsewhere makes nothing that counts.

use crate::LoadError;
use bytes::Bytes;
use std::{collections::VecDeque, fs::File, io, os::unix::fs::FileExt, path::Path, time::Duration};
use strata_archive::{
    Call, CallId, Place,
    format::{
        documents::{ClusterDocument, Document, OwnedIncarnation, Owner},
        layout::{Layout, Name},
    },
    restore::{Options, Plan, Target},
    store::{ErrorClass, ObjectError, Request, Response},
    write::checkpoint::{Checkpoint, CheckpointEffect, CheckpointEvent, CheckpointRequest},
};
use strata_base::IncarnationId;
use strata_node::shell::{
    runtime::clock::SystemClock,
    s3::{inspect::BucketReader, object_stores::ObjectStores},
};
use tokio::task::JoinSet;

/// The pause before a request is repeated, and between looks at an upload.
const PAUSE: Duration = Duration::from_millis(200);

/// A path in a bucket.
#[derive(Clone)]
pub struct Archive {
    /// Where to ask.
    pub stores: ObjectStores,
    /// The bucket.
    pub place: Place,
    /// The path within.
    pub layout: Layout,
    /// For the pauses after a failure.
    pub clock: SystemClock,
    /// How long a failure that may pass by itself is put up with, in milliseconds.
    pub patience_millis: u64,
}

/// What was found where a build wants to go.
pub enum Found {
    /// Nothing that counts: the path is this build's now.
    Free,
    /// A build that was finished.
    Finished(Box<ClusterDocument>),
}

impl Archive {
    /// Takes the path for a build, and removes what one left that ended early.
    pub async fn claim(&self, cluster: &str, incarnation: IncarnationId) -> Result<Found, LoadError> {
        let path = self.layout.path();
        let before = self.document::<Owner>(Name::Owner).await?;
        if let Some(owner) = before.as_ref().filter(|owner| owner.kv_cluster_uid != Owner::BUILDER) {
            let (cluster, uid) = (&owner.cluster, &owner.kv_cluster_uid);
            return Err(LoadError::Refused(format!(
                "{path} belongs to cluster {cluster} (KVCluster {uid}): choose another path with --path"
            )));
        }
        if let Some(owner) = &before
            && let Some(document) = self.document::<ClusterDocument>(Name::Cluster(owner.incarnation, 0)).await?
        {
            return Ok(Found::Finished(Box::new(document)));
        }
        // Whoever deletes this archive one day deletes everything below its path.
        if before.is_none()
            && let Response::Page { objects, .. } = self.ask(Request::List { prefix: self.layout.prefix(), after: None }).await?
            && let Some(object) = objects.iter().find(|object| !object.key.ends_with('/'))
        {
            return Err(LoadError::Refused(format!("{path} is not empty (it has {}): choose another path with --path", object.key)));
        }
        let owner = Owner {
            cluster: cluster.to_owned(),
            namespace_uid: String::new(),
            kv_cluster_uid: Owner::BUILDER.to_owned(),
            incarnation,
            incarnations: vec![OwnedIncarnation { id: incarnation, parent: None, retired: false }],
        };
        self.ask(Request::put(self.layout.key(Name::Owner), owner.encode())).await?;
        self.require_path(incarnation).await?;
        if let Some(before) = before {
            self.remove(before.incarnation).await?;
        }
        Ok(Found::Free)
    }

    /// Fails where OWNER names another than this build.
    async fn require_path(&self, incarnation: IncarnationId) -> Result<(), LoadError> {
        match self.document::<Owner>(Name::Owner).await? {
            Some(owner) if owner.incarnation == incarnation => Ok(()),
            _ => Err(LoadError::Refused(format!("another build took {} meanwhile: run one at a time", self.layout.path()))),
        }
    }

    /// Removes all objects of an incarnation that never existed.
    async fn remove(&self, incarnation: IncarnationId) -> Result<(), LoadError> {
        let (prefix, mut after) = (self.layout.incarnation_prefix(incarnation), None);
        loop {
            let Response::Page { objects, more } = self.ask(Request::List { prefix: prefix.clone(), after }).await? else { return Ok(()) };
            after = objects.last().map(|object| object.key.clone());
            let mut removals = JoinSet::new();
            for object in objects {
                let archive = self.clone();
                removals.spawn(async move { archive.ask(Request::Delete { key: object.key }).await });
            }
            while let Some(removed) = removals.join_next().await {
                removed.map_err(io::Error::other)??;
            }
            if !more {
                return Ok(());
            }
        }
    }

    /// Uploads the files of a tablet from `folder`, and then the document that makes them count. How many bytes the files have.
    pub async fn upload(&self, request: CheckpointRequest, folder: &Path) -> Result<u64, LoadError> {
        let mut machine = Checkpoint::new(request);
        let mut under_way: JoinSet<CheckpointEvent> = JoinSet::new();
        let mut events = VecDeque::from([CheckpointEvent::Tick]);
        let mut pause = tokio::time::interval(PAUSE);
        let mut fails_since = None;
        loop {
            while let Some(event) = events.pop_front() {
                for effect in machine.step(self.clock.monotonic_ms(), event) {
                    match effect {
                        CheckpointEffect::Call(Call { id, place, request }) => {
                            let stores = self.stores.clone();
                            under_way.spawn(async move {
                                CheckpointEvent::Answered { id, answered: stores.ask(Call { id, place, request }).await }
                            });
                        }
                        CheckpointEffect::ReadFile { name, offset, length } => {
                            let bytes = read_part(&folder.join(&name), offset, length).map_err(|error| error.to_string());
                            events.push_back(CheckpointEvent::FileRead { name, offset, bytes });
                        }
                        // There is no shard that could disagree.
                        CheckpointEffect::Propose { .. } => events.push_back(CheckpointEvent::Agreed),
                        CheckpointEffect::Written(document) => return Ok(document.size()),
                        CheckpointEffect::Failed(message) => return Err(LoadError::Broken(message)),
                    }
                }
            }
            self.put_up_with(machine.problem(), &mut fails_since)?;
            events.push_back(tokio::select! {
                biased;
                Some(answered) = under_way.join_next() => answered.map_err(io::Error::other)?,
                _ = pause.tick() => CheckpointEvent::Tick,
            });
        }
    }

    /// Writes the document with which the archive exists, and reads back what a restore would take from it.
    pub async fn publish(&self, document: &ClusterDocument) -> Result<Plan, LoadError> {
        self.require_path(document.incarnation).await?;
        self.ask(Request::put(self.layout.key(Name::Cluster(document.incarnation, document.number)), document.encode())).await?;
        let reader = BucketReader { stores: self.stores.clone(), clock: self.clock, patience_millis: self.patience_millis };
        let (plan, _) = reader.plan(self.place.clone(), self.layout.clone(), Target::Latest, Options::default()).await?;
        plan.map_err(|error| LoadError::Broken(format!("what was written cannot be restored: {error}")))
    }

    async fn document<D: Document>(&self, name: Name) -> Result<Option<D>, LoadError> {
        let key = self.layout.key(name);
        match self.ask(Request::get(key.clone())).await {
            Ok(Response::Bytes { bytes, .. }) => Ok(Some(D::decode(&bytes).map_err(|error| ObjectError::damaged(&key, error))?)),
            Ok(_) => Err(ObjectError::new(ErrorClass::Internal, format!("{key}: not an answer to a read")).into()),
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Asks until there is an answer, or a failure that does not pass.
    pub async fn ask(&self, request: Request) -> Result<Response, ObjectError> {
        let mut pause = tokio::time::interval(PAUSE);
        let mut fails_since = None;
        loop {
            pause.tick().await;
            let call = Call { id: CallId(0), place: self.place.clone(), request: request.clone() };
            match self.stores.ask(call).await {
                Ok(response) => return Ok(response),
                Err(error) => self.put_up_with(Some(&error), &mut fails_since)?,
            }
        }
    }

    fn put_up_with(&self, problem: Option<&ObjectError>, fails_since: &mut Option<u64>) -> Result<(), ObjectError> {
        let now = self.clock.monotonic_ms();
        *fails_since = problem.map(|_| fails_since.unwrap_or(now));
        match (problem, fails_since) {
            (Some(error), Some(since)) if !error.retryable || now - *since >= self.patience_millis => Err(error.clone()),
            _ => Ok(()),
        }
    }
}

fn read_part(path: &Path, offset: u64, length: u64) -> io::Result<Bytes> {
    let mut bytes = vec![0; usize::try_from(length).map_err(io::Error::other)?];
    File::open(path)?.read_exact_at(&mut bytes, offset)?;
    Ok(Bytes::from(bytes))
}
