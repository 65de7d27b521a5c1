//! Reads single objects of one incarnation.

use crate::{
    Cut,
    format::{
        documents::{Beat, CheckpointDocument, ClusterDocument, Document, ParentReference},
        layout::{LifeId, Name},
        log_object::{self, End, Footer, LogPlace},
    },
    limits::{CHECKPOINT_PROBE_BYTES, FOOTER_GUESS_BYTES},
    store::{Range, Request, Response},
    task::{Client, Object},
};
use bytes::Bytes;
use serde::Deserialize;
use strata_base::ShardId;

/// An incarnation in its bucket.
#[derive(Clone)]
pub(crate) struct Source {
    pub(crate) client: Client,
    pub(crate) at: ParentReference,
}

impl Source {
    pub(crate) fn new(client: &Client, at: ParentReference) -> Source {
        Source { client: client.clone(), at }
    }

    pub(crate) fn key(&self, name: Name) -> String {
        self.at.path.key(name)
    }

    pub(crate) fn log_key(&self, life: LifeId, seq: u64) -> String {
        self.key(Name::Log(self.at.incarnation, life, seq))
    }

    pub(crate) fn checkpoint_key(&self, shard: ShardId, number: u64) -> String {
        self.key(Name::Checkpoint(self.at.incarnation, shard, number))
    }

    /// The names on one page of a list.
    pub(super) async fn list(&self, prefix: String, after: Option<String>) -> Vec<Name> {
        let (objects, _) = self.client.list(&self.at.place, prefix, after).await;
        objects.iter().filter_map(|object| self.at.path.parse(&object.key).ok()).collect()
    }

    pub(crate) async fn cluster(&self, number: u64) -> Object<ClusterDocument> {
        let incarnation = self.at.incarnation;
        let is_it = move |document: &ClusterDocument| (document.incarnation, document.number) == (incarnation, number);
        let read = self.client.document(&self.at.place, self.key(Name::Cluster(incarnation, number)), is_it).await;
        let Object::Whole(document) = read else { return read };
        Object::Whole(ClusterDocument { parent: document.parent.map(|parent| parent.read_in(&self.at.place)), ..document })
    }

    /// The last heartbeat. Nothing needs a damaged one, and the next one replaces it.
    pub(crate) async fn beat(&self) -> Option<Beat> {
        let response = self.client.ask(&self.at.place, Request::get(self.key(Name::Beat(self.at.incarnation)))).await?;
        Beat::decode(&response.into_bytes()).ok()
    }

    pub(crate) async fn checkpoint(&self, shard: ShardId, number: u64) -> Object<CheckpointDocument> {
        let name = (self.at.incarnation, shard, number);
        let is_it = move |document: &CheckpointDocument| (document.incarnation, document.shard, document.number) == name;
        self.client.large().document(&self.at.place, self.checkpoint_key(shard, number), is_it).await
    }

    /// The position of a checkpoint, from the first bytes of its document. No checksum covers them, so this is only a hint.
    pub(super) async fn probe_checkpoint(&self, shard: ShardId, number: u64) -> Option<Cut> {
        let range = Range::From { offset: 0, length: CHECKPOINT_PROBE_BYTES };
        let head = self.client.ask(&self.at.place, Request::Get { key: self.checkpoint_key(shard, number), range }).await?;
        match position_in(&head.into_bytes()) {
            Some(at) => Some(at),
            None => self.checkpoint(shard, number).await.whole().map(|document| document.at),
        }
    }

    /// The footer of a log object, and the bytes that were read for it.
    pub(crate) async fn log(&self, life: LifeId, seq: u64, mut range: Range) -> Object<(Footer, Bytes)> {
        let at = LogPlace { incarnation: self.at.incarnation, life, seq };
        let decode = move |response: Response| {
            let Response::Bytes { bytes, size } = response else { return Err("it has no bytes".to_owned()) };
            log_object::decode_end(bytes.clone(), size, at).map(|end| (end, bytes)).map_err(|error| error.to_string())
        };
        loop {
            match self.client.read(&self.at.place, Request::Get { key: self.log_key(life, seq), range }, decode).await {
                Object::Whole((End::Footer(footer), bytes)) => return Object::Whole((footer, bytes)),
                Object::Whole((End::Longer(length), _)) if range != Range::All => range = Range::Last(length),
                // The answer ended early.
                Object::Whole((End::Longer(_), _)) => {}
                Object::Damaged => return Object::Damaged,
                Object::Absent => return Object::Absent,
            }
        }
    }

    pub(crate) async fn footer(&self, life: LifeId, seq: u64) -> Object<Footer> {
        match self.log(life, seq, Range::Last(FOOTER_GUESS_BYTES)).await {
            Object::Whole((footer, _)) => Object::Whole(footer),
            Object::Damaged => Object::Damaged,
            Object::Absent => Object::Absent,
        }
    }

    /// The first log object of a life from `seq` on that a list names.
    pub(crate) async fn listed_log(&self, life: LifeId, seq: u64) -> Option<u64> {
        let after = seq.checked_sub(1).map(|before| self.log_key(life, before));
        let names = self.list(self.at.path.log_prefix(self.at.incarnation, life), after).await;
        names.into_iter().find_map(|name| if let Name::Log(_, _, seq) = name { Some(seq) } else { None })
    }
}

/// The field `at` in the beginning of a checkpoint document.
pub(crate) fn position_in(head: &[u8]) -> Option<Cut> {
    const FIELD: &[u8] = b"\"at\":";
    let value = head.windows(FIELD.len()).position(|window| window == FIELD)? + FIELD.len();
    Cut::deserialize(&mut serde_json::Deserializer::from_slice(&head[value..])).ok()
}
