//! Files that the next transfer need not send: `incoming/kept/<shard>/<tablet of the sender>/<file>`. They are links to what was received, so they
//! take no room of their own while the transfer goes on.

use crate::{
    limits,
    shell::{proto::SnapshotHead, runtime::resources::disk_bytes},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};
use strata_base::ShardId;
use strata_engine::tablet::is_immutable;

const KEPT: &str = "kept";

/// The file that a finished transfer leaves: the checksum of each file that it has verified.
const VERIFIED: &str = "VERIFIED";

/// The part of a disk that must be free at the start for anything to be kept, as one in so many.
const ROOMY_SHARE: u64 = 10;

/// What is kept of one tablet of the sender.
pub(super) struct Kept {
    folder: PathBuf,
}

impl Kept {
    /// What is kept of the tablet that a transfer names. Its `source` was checked to be a plain name.
    pub(super) fn of(incoming: &Path, head: &SnapshotHead) -> Kept {
        Kept { folder: incoming.join(KEPT).join(ShardId(head.shard).to_string()).join(&head.source) }
    }

    /// The numbers of the files in a transfer that are here, whole.
    pub(super) fn numbers(&self, head: &SnapshotHead) -> Vec<u32> {
        let is_here = |name: &str, bytes: u64| fs::metadata(self.folder.join(name)).is_ok_and(|file| file.len() == bytes);
        let here = (0..).zip(&head.files).filter(|(_, file)| is_immutable(&file.name) && is_here(&file.name, file.bytes));
        here.map(|(number, _)| number).collect()
    }

    /// Puts a file that is here into the folder of a transfer.
    pub(super) fn give(&self, name: &str, folder: &Path) -> io::Result<()> {
        fs::hard_link(self.folder.join(name), folder.join(name))
    }

    /// Keeps a file that has just come whole. Where that fails it will be sent again.
    pub(super) fn keep(&self, name: &str, folder: &Path) {
        if is_immutable(name) {
            let _ = fs::create_dir_all(&self.folder).and_then(|()| fs::hard_link(folder.join(name), self.folder.join(name)));
        }
    }

    /// Forgets all that is kept of the shard: its files are no good.
    pub(super) fn clear(&self) {
        // What cannot be removed now is removed by the hour.
        let _ = self.folder.parent().map(fs::remove_dir_all);
    }

    /// Takes the checksums of the files that the last transfer has verified, by name.
    pub(super) fn take_verified(&self) -> BTreeMap<String, u32> {
        let text = fs::read(self.folder.join(VERIFIED)).unwrap_or_default();
        let _ = fs::remove_file(self.folder.join(VERIFIED));
        serde_json::from_slice(&text).unwrap_or_default()
    }

    /// A transfer has finished. Where this fails, the next one verifies all files.
    pub(super) fn note_verified(&self, checksums: &BTreeMap<String, u32>) {
        let _ = fs::write(self.folder.join(VERIFIED), serde_json::to_vec(checksums).expect("checksums are plain data"));
    }

    /// Forgets the files that the sender has compacted away.
    pub(super) fn clear_outdated(&self, head: &SnapshotHead) {
        let wanted: BTreeSet<PathBuf> =
            head.files.iter().map(|file| &file.name[..]).chain([VERIFIED]).map(|name| self.folder.join(name)).collect();
        for outdated in entries(Some(&self.folder)).filter(|file| !wanted.contains(file)) {
            let _ = fs::remove_file(outdated);
        }
    }

    /// Forgets the files that an installed tablet links, too: they share its damage.
    pub(super) fn clear_installed(&self) {
        for shared in entries(Some(&self.folder)).filter(|file| fs::metadata(file).is_ok_and(|file| file.nlink() > 1)) {
            let _ = fs::remove_file(shared);
        }
    }

    /// Forgets what is kept of other tablets of the shard: their sender leads no more.
    pub(super) fn clear_others(&self) {
        for other in entries(self.folder.parent()).filter(|other| *other != self.folder) {
            let _ = fs::remove_dir_all(other);
        }
    }
}

fn entries(folder: Option<&Path>) -> impl Iterator<Item = PathBuf> {
    folder.and_then(|folder| fs::read_dir(folder).ok()).into_iter().flatten().filter_map(|entry| Some(entry.ok()?.path()))
}

/// Removes what was kept for too long by a moment in milliseconds since the Unix epoch: the transfer did not go on.
pub fn sweep(incoming: &Path, now_ms: u64) {
    let is_old = |path: &Path| {
        let changed =
            fs::metadata(path).and_then(|folder| folder.modified()).ok().and_then(|changed| changed.duration_since(UNIX_EPOCH).ok());
        let kept_ms = if path.join(VERIFIED).exists() { limits::INSTALLED_FILES_MILLIS } else { limits::KEPT_FILES_MILLIS };
        changed.is_some_and(|changed| changed.as_millis() + u128::from(kept_ms) < u128::from(now_ms))
    };
    for tablet in entries(Some(&incoming.join(KEPT))).flat_map(|shard| entries(Some(&shard)).collect::<Vec<_>>()) {
        if is_old(&tablet) {
            let _ = fs::remove_dir_all(tablet);
        }
    }
}

/// Removes transfers that the end of a process broke off. What came whole of them stays where there is room: a full disk may be why the process ended.
pub fn clear_incoming(incoming: &Path, now_ms: u64) {
    let has_room = disk_bytes(incoming).is_some_and(|(total, free)| free >= total / ROOMY_SHARE);
    for leftover in entries(Some(incoming)).filter(|path| !has_room || !path.ends_with(KEPT)) {
        // A folder that cannot be removed now is in nobody's way.
        let _ = fs::remove_dir_all(leftover);
    }
    sweep(incoming, now_ms);
}
