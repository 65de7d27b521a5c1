//! Looks for the files of checkpoints, by lists where that is cheaper than a read for each.

use crate::{
    objects::{Request, Response},
    tier::{
        documents::CheckpointDocument,
        layout::{Name, ObjectId},
        limits::{READS_PER_LIST, SURVEY_CALLS_MAX},
        survey::Source,
    },
};
use futures_util::future::join_all;
use std::collections::BTreeMap;

/// Files of one incarnation by key, each with its size.
#[derive(Default)]
pub(super) struct Files(BTreeMap<String, (ObjectId, u64)>);

impl Files {
    pub(super) fn add(&mut self, source: &Source, document: &CheckpointDocument) {
        for file in &document.files {
            self.0.insert(source.key(Name::File(source.at.incarnation, file.object, file.kind())), (file.object, file.size));
        }
    }

    /// Those that are absent or have another size, with their keys.
    pub(super) async fn lost(mut self, source: &Source) -> BTreeMap<ObjectId, String> {
        self.remove_listed(source).await;
        // A list may lag, so only a read shows that a file is absent.
        let (unlisted, mut lost) = (Vec::from_iter(self.0), BTreeMap::new());
        for batch in unlisted.chunks(4 * SURVEY_CALLS_MAX) {
            let heads: Vec<_> =
                batch.iter().map(|(key, _)| source.reader.ask(&source.at.place, Request::Head { key: key.clone() })).collect();
            let answers = join_all(heads).await;
            for ((key, (object, size)), answer) in batch.iter().zip(answers) {
                if answer != Some(Response::Size { size: *size }) {
                    lost.insert(*object, key.clone());
                }
            }
        }
        lost
    }

    /// Keys are random, so one page with few wanted files shows that the rest is mostly files of older checkpoints, too.
    async fn remove_listed(&mut self, source: &Source) {
        let mut after = None;
        while self.0.len() > READS_PER_LIST {
            let (page, more) = source.reader.list(&source.at.place, source.at.path.file_prefix(source.at.incarnation), after.take()).await;
            let wanted = self.0.len();
            for listed in page {
                if self.0.get(&listed.key).is_some_and(|(_, size)| *size == listed.size) {
                    self.0.remove(&listed.key);
                }
                after = Some(listed.key);
            }
            if !more || wanted - self.0.len() < READS_PER_LIST {
                return;
            }
        }
    }
}
