//! Fetches of less than everything, for an attach-first restore: first a plan without its large files, later these one by one.

use super::{Ask, Fetch};
use crate::{
    format::{
        documents::{AttachmentDocument, FileDocument, ParentReference},
        is_immutable,
    },
    limits::SMALL_FILES_PER_PART,
};
use strata_base::ShardId;

impl Fetch {
    /// A fetch of one file, which ends with [`super::FetchEffect::FinishFile`] or [`super::FetchEffect::Failed`].
    pub fn of_file(at: &ParentReference, file: &FileDocument, part_bytes: u64) -> Fetch {
        let mut fetch = Fetch::empty(part_bytes);
        fetch.add_file(at, file);
        fetch
    }

    /// Leaves out the large table files and blob files. To be called before the first event.
    pub fn defer_large_files(&mut self) {
        let small_bytes = self.part_bytes / SMALL_FILES_PER_PART;
        for (object, file) in self.files.extract_if(.., |_, file| is_immutable(&file.document.name) && file.document.size > small_bytes) {
            self.progress.total_bytes -= file.document.size;
            for shard in self.shards.values_mut() {
                if shard.unfinished.remove(&object) {
                    shard.deferred.push(file.document.clone());
                }
            }
        }
        self.queue.retain(|ask| !matches!(ask, Ask::Part { object, .. } if !self.files.contains_key(object)));
    }

    /// The files of a shard that were left out; none if there are none.
    pub fn deferred(&self, shard: ShardId) -> Option<AttachmentDocument> {
        let shard = self.shards.get(&shard).filter(|shard| !shard.deferred.is_empty())?;
        Some(AttachmentDocument { source: shard.plan.base.as_ref()?.0.clone(), files: shard.deferred.clone() })
    }

    /// Fetches a deferred file after all, because the tablet cannot begin without it. [`super::FetchEffect::FilesReady`] then comes again.
    pub fn require(&mut self, id: ShardId, name: &str) {
        let Some(shard) = self.shards.get_mut(&id) else { return };
        let Some(at) = shard.plan.base.as_ref().map(|(at, _)| at.clone()) else { return };
        let Some(file) = shard.deferred.extract_if(.., |file| file.name == name).next() else { return };
        shard.unfinished.insert(file.object);
        shard.opened = false;

        // Before the log, which cannot be applied without it.
        let queued = self.queue.len();
        self.add_file(&at, &file);
        self.queue.rotate_left(queued);
    }
}
