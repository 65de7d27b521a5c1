//! Looks for the files and segments of checkpoints, by lists where that is cheaper than a read for each.

use super::{SEGMENTS_FILE, SegmentRow};
use crate::{
    Place,
    format::{
        documents::CheckpointDocument,
        layout::{Name, ObjectId},
        segment,
    },
    limits::{READS_PER_LIST, SURVEY_CALLS_MAX, WANTED_OBJECTS_MAX},
    read::survey::Source,
    store::{Request, Response},
    task::Client,
};
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{Hlc, ShardId};

/// Reads a frame of [`SEGMENTS_FILE`]: the row, and when its segment was attached.
pub type DatedRowDecoder = fn(&[u8]) -> Option<(SegmentRow, Hlc)>;

/// The missing segments of a shard whose loss a person accepted when the archive began.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AbandonedSegments {
    /// Their number.
    pub count: u64,
    /// The key of one of them.
    pub key: String,
}

struct Wanted {
    shard: ShardId,
    /// With its size. None for a segment, which may have any size: a person accepts its loss by an empty file.
    file: Option<(ObjectId, u64)>,
    /// Whether its loss is accepted already.
    is_abandoned: bool,
}

impl Wanted {
    fn may_have(&self, size: u64) -> bool {
        self.file.is_none_or(|(_, expected)| expected == size)
    }
}

/// The objects that are absent or have a wrong size.
#[derive(Clone, Default)]
pub(super) struct Losses {
    pub(super) first_key: Option<String>,
    pub(super) files: BTreeSet<ObjectId>,
    /// Whose checkpoints need them.
    pub(super) shards: BTreeSet<ShardId>,
    /// The other fields leave these out.
    pub(super) abandoned: BTreeMap<ShardId, AbandonedSegments>,
}

impl Losses {
    fn add(&mut self, key: &str, wanted: &Wanted) {
        if wanted.is_abandoned {
            self.abandoned.entry(wanted.shard).or_insert_with(|| AbandonedSegments { count: 0, key: key.to_owned() }).count += 1;
            return;
        }
        self.first_key.get_or_insert_with(|| key.to_owned());
        self.files.extend(wanted.file.map(|(object, _)| object));
        self.shards.insert(wanted.shard);
    }
}

/// A search in batches, so that its memory does not grow with the cluster.
#[derive(Default)]
pub(super) struct Files {
    /// By the prefix to list, and then by key.
    wanted: BTreeMap<(Place, String), BTreeMap<String, Wanted>>,
    count: usize,
    losses: Losses,
}

impl Files {
    pub(super) async fn add(&mut self, source: &Source, document: &CheckpointDocument) {
        for file in &document.files {
            let name = Name::File(source.at.incarnation, file.object, file.kind());
            let wanted = Wanted { shard: document.shard, file: Some((file.object, file.size)), is_abandoned: false };
            self.want(source, source.at.path.file_prefix(source.at.incarnation), name, wanted).await;
        }
    }

    /// Adds the segments that were attached at a checkpoint. Those from up to `abandoned_ms` may be missing.
    pub(super) async fn add_segments(
        &mut self,
        source: &Source,
        document: &CheckpointDocument,
        decoder: DatedRowDecoder,
        abandoned_ms: Option<u64>,
    ) {
        let Some(file) = document.files.iter().find(|file| file.name == SEGMENTS_FILE) else { return };
        let key = source.key(Name::File(source.at.incarnation, file.object, file.kind()));
        let decode = move |response: Response| {
            segment::frames(&response.into_bytes()).map(|frames| frames.into_iter().filter_map(decoder).collect::<Vec<_>>())
        };
        let rows = source.client.read(&source.at.place, Request::get(key), decode).await.whole().unwrap_or_default();
        for (row, attached) in rows {
            if let Name::Segment(incarnation, owner, ..) = row.name
                && row.detached == Hlc::ZERO
            {
                let wanted =
                    Wanted { shard: document.shard, file: None, is_abandoned: abandoned_ms.is_some_and(|ms| attached.millis() <= ms) };
                self.want(source, source.at.path.segment_prefix(incarnation, owner), row.name, wanted).await;
            }
        }
    }

    pub(super) async fn losses(mut self, client: &Client) -> Losses {
        self.search(client).await;
        self.losses
    }

    async fn want(&mut self, source: &Source, prefix: String, name: Name, wanted: Wanted) {
        self.wanted.entry((source.at.place.clone(), prefix)).or_default().insert(source.key(name), wanted);
        self.count += 1;
        if self.count >= WANTED_OBJECTS_MAX {
            self.search(&source.client).await;
        }
    }

    async fn search(&mut self, client: &Client) {
        self.count = 0;
        for ((place, prefix), mut wanted) in std::mem::take(&mut self.wanted) {
            remove_listed(client, &place, &prefix, &mut wanted).await;
            // A list may lag, so only a read shows that an object is absent.
            let unlisted = Vec::from_iter(wanted);
            for batch in unlisted.chunks(4 * SURVEY_CALLS_MAX) {
                let heads: Vec<_> = batch.iter().map(|(key, _)| client.ask(&place, Request::Head { key: key.clone() })).collect();
                let answers = join_all(heads).await;
                for ((key, wanted), answer) in batch.iter().zip(answers) {
                    if !matches!(answer, Some(Response::Size { size }) if wanted.may_have(size)) {
                        self.losses.add(key, wanted);
                    }
                }
            }
        }
    }
}

/// The keys of files are random, so one page with few wanted ones shows that the rest is mostly of other checkpoints, too.
async fn remove_listed(client: &Client, place: &Place, prefix: &str, wanted: &mut BTreeMap<String, Wanted>) {
    let mut pages = client.pages(place, prefix.to_owned(), None);
    while wanted.len() > READS_PER_LIST
        && let Some(page) = pages.next().await
    {
        let before = wanted.len();
        for listed in page {
            if wanted.get(&listed.key).is_some_and(|wanted| wanted.may_have(listed.size)) {
                wanted.remove(&listed.key);
            }
        }
        if before - wanted.len() < READS_PER_LIST {
            return;
        }
    }
}
