//! The receiving side.

use super::{kept::Kept, room::Room, unique_folder};
use crate::{
    host::Event,
    limits,
    memory::Purpose,
    shell::{
        proto::{FilePiece, FilesFound, SnapshotFile, SnapshotHead, SnapshotPiece, snapshot_piece::Kind},
        runtime::{resources::disk_bytes, threads::HostHandle},
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::{Read, Write},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use strata_base::{PeerId, ShardId};
use strata_engine::tablet::{FileChecksums, Tablet, is_immutable};
use tokio::time::timeout;
use tonic::{Code, Status, Streaming};

const PIECE_DEADLINE: Duration = Duration::from_millis(limits::SNAPSHOT_PIECE_MILLIS_MAX);

/// Opens the files of a received snapshot; they go with the tablet.
pub type OpenReceived = Arc<dyn Fn(&Path) -> Result<Arc<dyn Tablet>, String> + Send + Sync>;

/// Says which files of a snapshot came with a transfer that broke off.
pub async fn find(host: &HostHandle, incoming: &Path, head: SnapshotHead) -> Result<FilesFound, Status> {
    check(host, &head)?;
    let kept = Kept::of(incoming, &head);
    let is_damaged = host.integrity.reason(ShardId(head.shard)).is_some();
    let look = move || {
        if is_damaged {
            kept.clear_installed();
        }
        kept.clear_others();
        kept.clear_outdated(&head);
        FilesFound { files: kept.numbers(&head) }
    };
    tokio::task::spawn_blocking(look).await.map_err(|error| Status::internal(error.to_string()))
}

/// Receives a snapshot and gives it to the host.
pub async fn receive(host: &HostHandle, incoming: &Path, open: &OpenReceived, mut pieces: Streaming<SnapshotPiece>) -> Result<(), Status> {
    let Some(Kind::Head(head)) = next_piece(&mut pieces).await? else {
        return Err(Status::invalid_argument("a snapshot begins with its head"));
    };
    check(host, &head)?;
    let (folder, kept, begun) = (unique_folder(incoming, ShardId(head.shard)), Kept::of(incoming, &head), head.clone());
    let mut writer = blocking(move || Receiving::begin(folder, kept, &begun)).await?;
    let mut reservation = host.memory.reserve(Purpose::Transfers);
    while let Some(kind) = next_piece(&mut pieces).await? {
        let Kind::Piece(piece) = kind else { return Err(Status::invalid_argument("a snapshot has one head")) };
        // The next piece arrives meanwhile.
        reservation.resize(2 * piece.data.len());
        writer = blocking(move || writer.take(&piece).map(|()| writer)).await?;
    }
    let open = Arc::clone(open);
    let tablet = blocking(move || writer.finish(&open)).await?;
    let event = Event::SnapshotArrived {
        shard: ShardId(head.shard),
        from: PeerId(head.from_peer),
        to: PeerId(head.to_peer),
        bytes: head.message,
        tablet,
    };
    host.offer(event).then_some(()).ok_or_else(|| Status::unavailable("the node is busy"))
}

/// Whether a snapshot is for this node, and its names stay where they belong.
fn check(host: &HostHandle, head: &SnapshotHead) -> Result<(), Status> {
    if head.to != host.store.0 {
        return Err(Status::failed_precondition("this is another store: its disk was replaced"));
    }
    if !head.files.iter().map(|file| &file.name).chain([&head.source]).all(|name| is_plain_name(name)) {
        return Err(Status::invalid_argument("a snapshot's file has a name that is no plain file name"));
    }
    Ok(())
}

async fn blocking<R: Send + 'static>(work: impl FnOnce() -> Result<R, Status> + Send + 'static) -> Result<R, Status> {
    tokio::task::spawn_blocking(work).await.map_err(|error| Status::internal(error.to_string()))?
}

async fn next_piece(pieces: &mut Streaming<SnapshotPiece>) -> Result<Option<Kind>, Status> {
    let piece = timeout(PIECE_DEADLINE, pieces.message()).await;
    let piece = piece.map_err(|_| Status::deadline_exceeded("no piece of the snapshot came for 30 s"))??;
    Ok(piece.and_then(|piece| piece.kind))
}

/// A snapshot's files as they come. Dropped before it is finished, it leaves what came whole to the next transfer.
struct Receiving {
    folder: PathBuf,
    kept: Kept,
    files: Vec<SnapshotFile>,
    /// Files that are not sent: they were kept.
    found: BTreeSet<usize>,
    /// The checksums of the files that an earlier transfer has verified.
    verified: BTreeMap<String, u32>,
    current: Option<Current>,
    done: usize,
    /// None where the size of the disk is unknown.
    room: Option<Room>,
    is_finished: bool,
}

/// The file that is being written.
struct Current {
    number: usize,
    file: File,
    written: u64,
    unsynced: u64,
}

impl Drop for Receiving {
    fn drop(&mut self) {
        if !self.is_finished {
            let _ = std::fs::remove_dir_all(&self.folder);
        }
    }
}

/// Whether a name that came from elsewhere stays in the folder that it is joined to.
pub fn is_plain_name(name: &str) -> bool {
    !name.is_empty() && !name.contains(['/', '\\', '\0']) && name != "." && name != ".."
}

fn io_status(error: std::io::Error) -> Status {
    Status::internal(format!("cannot write a snapshot: {error}"))
}

impl Receiving {
    fn begin(folder: PathBuf, kept: Kept, head: &SnapshotHead) -> Result<Receiving, Status> {
        let _ = std::fs::remove_dir_all(&folder);
        std::fs::create_dir_all(&folder).map_err(io_status)?;
        let found = head.found.iter().map(|number| *number as usize).collect();
        let (files, verified) = (head.files.clone(), kept.take_verified());
        let mut receiving = Receiving { folder, kept, files, found, verified, current: None, done: 0, room: None, is_finished: false };
        let needed: u64 =
            receiving.files.iter().enumerate().filter(|(number, _)| !receiving.found.contains(number)).map(|(_, file)| file.bytes).sum();
        if let Some(disk) = disk_bytes(&receiving.folder) {
            let room = Room::take(needed, disk);
            let lacking = |left| format!("the snapshot needs {needed} bytes, and {left} are left on the disk beside others and a reserve");
            // Each repair frees a damaged copy, so there may be room once the other transfers have ended.
            let code = if Room::is_any_promised() { Code::Unavailable } else { Code::ResourceExhausted };
            receiving.room = Some(room.map_err(|left| Status::new(code, lacking(left)))?);
        }
        for number in &receiving.found {
            let file =
                receiving.files.get(*number).ok_or_else(|| Status::invalid_argument("a file was found that is not in the snapshot"))?;
            receiving.kept.give(&file.name, &receiving.folder).map_err(io_status)?;
        }
        Ok(receiving)
    }

    fn take(&mut self, piece: &FilePiece) -> Result<(), Status> {
        if crc32fast::hash(&piece.data) != piece.checksum {
            return Err(Status::aborted("a piece of the snapshot was damaged on its way"));
        }
        let number = piece.file as usize;
        while self.current.as_ref().is_none_or(|current| current.number != number) {
            self.end_file()?;
            if self.done > number || self.done >= self.files.len() {
                return Err(Status::invalid_argument("a piece is out of order"));
            }
            self.open_next()?;
        }
        let Some(current) = &mut self.current else { return Err(Status::internal("no file is open")) };
        current.file.write_all(&piece.data).map_err(io_status)?;
        (current.written, current.unsynced) = (current.written + piece.data.len() as u64, current.unsynced + piece.data.len() as u64);
        self.room.iter_mut().for_each(|room| room.written(piece.data.len() as u64));
        if current.unsynced >= limits::SNAPSHOT_UNSYNCED_BYTES_MAX {
            current.unsynced = 0;
            current.file.sync_data().map_err(io_status)?;
        }
        Ok(())
    }

    /// Begins the next file, or passes one that was kept.
    fn open_next(&mut self) -> Result<(), Status> {
        let number = self.done;
        if self.found.contains(&number) {
            self.done += 1;
            return Ok(());
        }
        let file = File::create(self.folder.join(&self.files[number].name)).map_err(io_status)?;
        self.current = Some(Current { number, file, written: 0, unsynced: 0 });
        Ok(())
    }

    fn end_file(&mut self) -> Result<(), Status> {
        let Some(Current { number, file, written, .. }) = self.current.take() else { return Ok(()) };
        let SnapshotFile { name, bytes } = &self.files[number];
        if written != *bytes {
            return Err(Status::aborted(format!("{name} has {written} bytes instead of {bytes}")));
        }
        file.sync_all().map_err(io_status)?;
        self.kept.keep(name, &self.folder);
        self.done = number + 1;
        Ok(())
    }

    /// All pieces came: verifies the files, and opens the tablet.
    fn finish(mut self, open: &OpenReceived) -> Result<Arc<dyn Tablet>, Status> {
        self.end_file()?;
        // Empty files have no pieces; any other that is missing has too few bytes.
        while self.done < self.files.len() {
            self.open_next()?;
            self.end_file()?;
        }
        let damaged = |reason: String| Status::data_loss(format!("the received files are damaged: {reason}"));
        // Where a file differs from its record, or has none, RocksDB reads the whole tablet and says whether that is damaged.
        let checksums = self.matching_checksums();
        let verified = open(&self.folder).and_then(|tablet| match checksums {
            Some(_) => Ok(tablet),
            None => tablet.verify().map(|()| tablet).map_err(|error| error.to_string()),
        });
        if verified.is_ok() {
            self.kept.note_verified(&checksums.unwrap_or_default())
        } else {
            self.kept.clear()
        }
        self.is_finished = verified.is_ok();
        verified.map_err(damaged)
    }

    /// The checksums that the MANIFEST records, if every file matches its own.
    fn matching_checksums(&self) -> Option<BTreeMap<String, u32>> {
        let recorded = FileChecksums::read(&self.folder)?;
        let matching = |(number, SnapshotFile { name, .. }): (usize, &SnapshotFile)| {
            let known = self.verified.get(name).copied().filter(|_| self.found.contains(&number));
            let checksum = known.or_else(|| crc32c_of(&self.folder.join(name)).ok())?;
            (recorded.of(name) == Some(checksum)).then(|| (name.clone(), checksum))
        };
        self.files.iter().enumerate().filter(|(_, file)| is_immutable(&file.name)).map(matching).collect()
    }
}

fn crc32c_of(path: &Path) -> std::io::Result<u32> {
    let (mut file, mut buffer, mut checksum) = (File::open(path)?, vec![0; limits::SNAPSHOT_PIECE_BYTES], 0);
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(checksum),
            length => checksum = crc32c::crc32c_append(checksum, &buffer[..length]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_leads_elsewhere_is_not_plain() {
        assert!(["000012.sst", "CURRENT", "..sst"].into_iter().all(is_plain_name));
        assert!(!["", ".", "..", "../000012.sst", "/etc/passwd", "a/b", "a\\b", "a\0"].into_iter().any(is_plain_name));
    }

    const FILES: [(&str, &[u8]); 4] = [("000007.sst", b"one"), ("000009.sst", b"three"), ("CURRENT", b"MANIFEST"), ("LOG", b"")];

    fn head(found: Vec<u32>) -> SnapshotHead {
        let files = FILES.map(|(name, bytes)| SnapshotFile { name: name.to_owned(), bytes: bytes.len() as u64 }).to_vec();
        SnapshotHead { shard: 7, source: "3-1".to_owned(), files, found, ..SnapshotHead::default() }
    }

    fn piece(file: usize) -> FilePiece {
        let data = bytes::Bytes::from_static(FILES[file].1);
        FilePiece { file: file as u32, checksum: crc32fast::hash(&data), data }
    }

    /// A memory tablet, where the files are as they were sent.
    fn opening() -> OpenReceived {
        Arc::new(|folder: &Path| {
            let is_whole = FILES.iter().all(|(name, bytes)| std::fs::read(folder.join(name)).is_ok_and(|read| read == *bytes));
            let tablet: Arc<dyn Tablet> = Arc::new(strata_engine::tablet::MemoryTablet::default());
            if is_whole { Ok(tablet) } else { Err("a file differs".to_owned()) }
        })
    }

    #[test]
    fn a_transfer_that_broke_off_goes_on_with_the_files_that_it_lacks() {
        let incoming = tempfile::tempdir().expect("a folder");
        let kept = |head: &SnapshotHead| Kept::of(incoming.path(), head);
        let begin = |head: &SnapshotHead| {
            let folder = unique_folder(incoming.path(), ShardId(7));
            Receiving::begin(folder, kept(head), head).expect("there is room")
        };
        let mut broken = begin(&head(Vec::new()));
        broken.take(&piece(0)).expect("it is in order");
        broken.take(&piece(1)).expect("it is in order");
        drop(broken);
        assert_eq!(kept(&head(Vec::new())).numbers(&head(Vec::new())), [0], "nobody knows whether the second was whole");
        let other = SnapshotHead { source: "4-1".to_owned(), ..head(Vec::new()) };
        assert!(kept(&other).numbers(&other).is_empty(), "files of another tablet are others");
        let mut next = begin(&head(vec![0]));
        next.take(&piece(1)).expect("the first is here");
        next.take(&piece(2)).expect("it is in order");
        assert!(next.finish(&opening()).is_ok());
        assert_eq!(kept(&head(Vec::new())).numbers(&head(Vec::new())), [0, 1], "the log may have outrun this copy");
    }

    #[test]
    fn files_that_cannot_be_read_are_not_kept() {
        let incoming = tempfile::tempdir().expect("a folder");
        let folder = unique_folder(incoming.path(), ShardId(7));
        let mut receiving =
            Receiving::begin(folder, Kept::of(incoming.path(), &head(Vec::new())), &head(Vec::new())).expect("there is room");
        (0..3).for_each(|file| receiving.take(&piece(file)).expect("it is in order"));
        let damaged: OpenReceived = Arc::new(|_: &Path| Err("a block is damaged".to_owned()));
        let refused = receiving.finish(&damaged).err().expect("it is damaged");
        assert_eq!(refused.code(), Code::DataLoss);
        assert!(Kept::of(incoming.path(), &head(Vec::new())).numbers(&head(Vec::new())).is_empty());
    }
}
