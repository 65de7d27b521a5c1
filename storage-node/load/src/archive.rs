//! The archive as it lies in the bucket: whose path it is, the files of tablets, and the documents that make them count.
//!
//! ```text
//! read OWNER ─► free, or of a build that ended early ─► write it ─► file/… ─► ckpt/<shard>/0 ─► is it still ours? ─► cluster/0
//!                 └─ anything else ─► refused
//! ```
//!
//! Each build is an incarnation of its own. OWNER names the last one only, so an earlier build that goes on elsewhere makes nothing that counts.

use crate::{
    LoadError,
    store::{PAUSE, Store},
};
use bytes::Bytes;
use std::{collections::VecDeque, fs::File, io, os::unix::fs::FileExt, path::Path};
use strata_archive::{
    Call,
    format::{
        documents::{CheckpointDocument, ClusterDocument, Document, OwnedIncarnation, Owner},
        layout::{Layout, Name},
    },
    restore::{Options, Plan, Target},
    store::{ObjectError, Request, Response},
    write::checkpoint::{Checkpoint, CheckpointEffect, CheckpointEvent, CheckpointRequest},
};
use strata_base::{IncarnationId, ShardId};
use strata_node::shell::s3::inspect::BucketReader;
use tokio::task::JoinSet;

/// A path in a bucket.
#[derive(Clone)]
pub struct Archive {
    pub store: Store,
    pub layout: Layout,
}

/// What was found where a build wants to go.
pub enum Found {
    /// Nothing that counts: the path is this build's now.
    Free,
    /// A build that was finished.
    Finished(Box<ClusterDocument>),
}

impl Archive {
    /// The incarnation of the last build at the path, and its document if it was finished.
    pub async fn last_build(&self) -> Result<Option<(IncarnationId, Option<ClusterDocument>)>, LoadError> {
        let Some(owner) = self.document::<Owner>(Name::Owner).await? else { return Ok(None) };
        if owner.kv_cluster_uid != Owner::BUILDER {
            let (path, cluster, uid) = (self.layout.path(), &owner.cluster, &owner.kv_cluster_uid);
            return Err(LoadError::Refused(format!(
                "{path} belongs to cluster {cluster} (KVCluster {uid}): choose another path with --path"
            )));
        }
        Ok(Some((owner.incarnation, self.document(Name::Cluster(owner.incarnation, 0)).await?)))
    }

    /// Takes the path for a build, and removes what one left that ended early.
    pub async fn claim(&self, cluster: &str, incarnation: IncarnationId) -> Result<Found, LoadError> {
        let path = self.layout.path();
        let before = match self.last_build().await? {
            Some((_, Some(document))) => return Ok(Found::Finished(Box::new(document))),
            unfinished => unfinished.map(|(incarnation, _)| incarnation),
        };
        // Whoever deletes this archive one day deletes everything below its path.
        if before.is_none()
            && let Response::Page { objects, .. } = self.store.ask(Request::List { prefix: self.layout.prefix(), after: None }).await?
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
        self.store.ask(Request::put(self.layout.key(Name::Owner), owner.encode())).await?;
        self.require_path(incarnation).await?;
        if let Some(before) = before {
            self.store.remove(&self.layout.incarnation_prefix(before)).await?;
        }
        Ok(Found::Free)
    }

    /// Fails where OWNER names another than this build.
    pub async fn require_path(&self, incarnation: IncarnationId) -> Result<(), LoadError> {
        match self.document::<Owner>(Name::Owner).await? {
            Some(owner) if owner.incarnation == incarnation => Ok(()),
            _ => Err(LoadError::Refused(format!("another build took {} meanwhile: run one at a time", self.layout.path()))),
        }
    }

    /// Uploads the files of a tablet from `folder`, and returns the document that names them, for [`Archive::publish`].
    pub async fn upload(&self, request: CheckpointRequest, folder: &Path) -> Result<Bytes, LoadError> {
        let mut machine = Checkpoint::new(request);
        let mut under_way: JoinSet<CheckpointEvent> = JoinSet::new();
        let mut events = VecDeque::from([CheckpointEvent::Tick]);
        let mut pause = tokio::time::interval(PAUSE);
        let mut fails_since = None;
        loop {
            while let Some(event) = events.pop_front() {
                for effect in machine.step(self.store.clock.monotonic_ms(), event) {
                    match effect {
                        CheckpointEffect::Call(Call { id, place, request }) => {
                            let stores = self.store.stores.clone();
                            under_way.spawn(async move {
                                CheckpointEvent::Answered { id, answered: stores.ask(Call { id, place, request }).await }
                            });
                        }
                        CheckpointEffect::ReadFile { name, offset, length } => {
                            let bytes = read_part(&folder.join(&name), offset, length).map_err(|error| error.to_string());
                            events.push_back(CheckpointEvent::FileRead { name, offset, bytes });
                        }
                        CheckpointEffect::Propose { bytes, .. } => return Ok(bytes),
                        CheckpointEffect::Written(_) => unreachable!("nobody has agreed to the document"),
                        CheckpointEffect::Failed(message) => return Err(LoadError::Broken(message)),
                    }
                }
            }
            self.store.put_up_with(machine.problem(), &mut fails_since)?;
            events.push_back(tokio::select! {
                biased;
                Some(answered) = under_way.join_next() => answered.map_err(io::Error::other)?,
                _ = pause.tick() => CheckpointEvent::Tick,
            });
        }
    }

    /// Writes the documents of the checkpoints, and then the one with which the archive exists. Reads back what a restore would take from it.
    pub async fn publish(&self, document: &ClusterDocument, checkpoints: Vec<(ShardId, Bytes)>) -> Result<Plan, LoadError> {
        for (shard, bytes) in checkpoints {
            let name = || Name::Checkpoint(document.incarnation, shard, 0);
            self.store.ask(Request::put(self.layout.key(name()), bytes)).await?;
            if self.document::<CheckpointDocument>(name()).await?.is_none() {
                return Err(LoadError::Broken(format!("the store has lost {}: repeat the command", self.layout.key(name()))));
            }
        }
        self.require_path(document.incarnation).await?;
        self.store.ask(Request::put(self.layout.key(Name::Cluster(document.incarnation, document.number)), document.encode())).await?;
        let reader =
            BucketReader { stores: self.store.stores.clone(), clock: self.store.clock, patience_millis: self.store.patience_millis };
        let (plan, _) = reader.plan(self.store.place.clone(), self.layout.clone(), Target::Latest, Options::default()).await?;
        plan.map_err(|error| LoadError::Broken(format!("what was written cannot be restored: {error}")))
    }

    async fn document<D: Document>(&self, name: Name) -> Result<Option<D>, LoadError> {
        let key = self.layout.key(name);
        let decode = |bytes: Bytes| D::decode(&bytes).map_err(|error| ObjectError::damaged(&key, error));
        Ok(self.store.get(&key).await?.map(decode).transpose()?)
    }
}

fn read_part(path: &Path, offset: u64, length: u64) -> io::Result<Bytes> {
    let mut bytes = vec![0; usize::try_from(length).map_err(io::Error::other)?];
    File::open(path)?.read_exact_at(&mut bytes, offset)?;
    Ok(Bytes::from(bytes))
}
