//! The sending side.

use super::unique_folder;
use crate::{
    limits,
    memory::Purpose,
    shell::{
        peer::client::Peers,
        proto::{FilePiece, SnapshotFile, SnapshotHead, SnapshotPiece, snapshot_piece::Kind},
        runtime::rate_limit::Pace,
    },
};
use bytes::Bytes;
use std::{
    collections::BTreeSet,
    fs::File,
    future::pending,
    io::Read,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use strata_base::{PeerId, ShardId, StoreId};
use strata_engine::tablet::Tablet;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status};

/// The one reason for a transfer to end early that is not this node's disk.
const CLOSED: &str = "the receiver closed the connection";

/// Pieces that wait for the connection. Three more are being read, offered and encoded.
const QUEUED_PIECES: usize = 4;

/// What is sent to whom.
#[derive(Clone, Debug)]
pub struct Head {
    /// The receiving node.
    pub to: StoreId,
    /// The shard.
    pub shard: ShardId,
    /// The sending member.
    pub from_peer: PeerId,
    /// Which tablet of that member.
    pub generation: u64,
    /// The receiving member.
    pub to_peer: PeerId,
    /// The message that announces it.
    pub bytes: Bytes,
}

/// Why a snapshot did not arrive.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The tablet cannot be read in whole.
    #[error("its tablet is damaged: {0}")]
    Damaged(String),
    /// The disk or the tablet failed.
    #[error("cannot read the checkpoint: {0}")]
    Read(String),
    /// The receiver is unknown, unreachable or busy.
    #[error("the receiver cannot take it now: {0}")]
    Unavailable(String),
    /// The receiver refused.
    #[error("the receiver rejected it: {0}")]
    NotTaken(String),
}

/// Files of a checkpoint that exists for one transfer.
struct Checkpoint {
    folder: PathBuf,
    files: Vec<SnapshotFile>,
}

impl Drop for Checkpoint {
    fn drop(&mut self) {
        // What cannot be removed now is removed at the next start.
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}

/// Makes a checkpoint of a tablet and sends what the receiver lacks of it. `tell` hears now and then how many bytes are there, and of how many.
pub async fn send(
    peers: &Peers,
    (outgoing, pace): (&Path, Arc<Pace>),
    head: &Head,
    tablet: Arc<dyn Tablet>,
    tell: impl Fn(u64, u64) + Send + 'static,
) -> Result<(), SnapshotError> {
    let not_taken = |status: Status| match status.code() {
        Code::Unavailable => SnapshotError::Unavailable(status.message().to_owned()),
        _ => SnapshotError::NotTaken(status.message().to_owned()),
    };
    let connection = peers.snapshots(head.to).ok_or_else(|| SnapshotError::Unavailable("its address is not known".to_owned()))?;
    let (folder, source) = (unique_folder(outgoing, head.shard), Arc::clone(&tablet));
    let made = tokio::task::spawn_blocking(move || (source.defer_rewrites(), make_checkpoint(folder, &source))).await;
    let (deferred, checkpoint) = made.map_err(|error| SnapshotError::Read(error.to_string()))?;
    let checkpoint = checkpoint.map_err(SnapshotError::Read)?;
    let mut first = SnapshotHead {
        to: head.to.0,
        shard: head.shard.0,
        from_peer: head.from_peer.0,
        to_peer: head.to_peer.0,
        message: head.bytes.clone(),
        files: checkpoint.files.clone(),
        source: format!("{}-{}", head.from_peer, head.generation),
        found: Vec::new(),
    };
    let mut client = connection.client().await.map_err(not_taken)?;
    first.found = client.find_files(first.clone()).await.map_err(not_taken)?.into_inner().files;
    let total_bytes: u64 = first.files.iter().map(|file| file.bytes).sum();
    let found_bytes: u64 = first.found.iter().filter_map(|number| first.files.get(*number as usize)).map(|file| file.bytes).sum();
    tracing::info!(shard = %head.shard, to = %head.to, "sending {} of the {total_bytes} bytes of a snapshot", total_bytes.saturating_sub(found_bytes));
    // A node that comes back may need a snapshot of every shard at once.
    let piece_bytes = (peers.memory().capacity_bytes() / 1_024).clamp(32 << 10, limits::SNAPSHOT_PIECE_BYTES);
    let mut reservation = peers.memory().reserve(Purpose::Transfers);
    reservation.resize((QUEUED_PIECES + 3) * piece_bytes);
    let (pieces, stream) = mpsc::channel(QUEUED_PIECES);
    let reader = tokio::task::spawn_blocking(move || Pieces { checkpoint, pieces, piece_bytes, pace }.read(first, tell));
    let taken = client.send_snapshot(ReceiverStream::new(stream)).await;
    let read = reader.await.map_err(|error| SnapshotError::Read(error.to_string()))?;
    drop(reservation);
    match taken {
        // Either disk may be why the receiver cannot read what it got.
        Err(status) if status.code() == Code::DataLoss || read.as_ref().is_err_and(|reason| reason != CLOSED) => {
            let verified = tokio::task::spawn_blocking(move || tablet.verify()).await;
            let is_whole = verified.map_err(|error| SnapshotError::Read(error.to_string()))?;
            Err(is_whole.err().map_or_else(|| not_taken(status), |error| SnapshotError::Damaged(error.to_string())))
        }
        Err(status) => Err(not_taken(status)),
        Ok(_) => {
            peers.run(async move {
                let _ = tokio::time::timeout(Duration::from_millis(limits::REWRITES_DEFERRED_MILLIS), pending::<()>()).await;
                drop(deferred);
            });
            read.map_err(SnapshotError::Read)
        }
    }
}

fn make_checkpoint(folder: PathBuf, tablet: &Arc<dyn Tablet>) -> Result<Checkpoint, String> {
    let parent = folder.parent().map_or(Ok(()), std::fs::create_dir_all);
    parent.map_err(|error| error.to_string())?;
    let mut checkpoint = Checkpoint { folder, files: Vec::new() };
    tablet.checkpoint(&checkpoint.folder).map_err(|error| error.to_string())?;
    let entries = std::fs::read_dir(&checkpoint.folder).map_err(|error| error.to_string())?;
    for entry in entries {
        let entry = entry.map_err(|error| error.to_string())?;
        let bytes = entry.metadata().map_err(|error| error.to_string())?.len();
        checkpoint.files.push(SnapshotFile { name: entry.file_name().to_string_lossy().into_owned(), bytes });
    }
    checkpoint.files.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(checkpoint)
}

/// Reads a checkpoint's files for one receiver.
struct Pieces {
    checkpoint: Checkpoint,
    pieces: mpsc::Sender<SnapshotPiece>,
    piece_bytes: usize,
    pace: Arc<Pace>,
}

impl Pieces {
    fn give(&self, kind: Kind) -> Result<(), String> {
        let given = self.pieces.blocking_send(SnapshotPiece { kind: Some(kind) });
        given.map_err(|_| CLOSED.to_owned())
    }

    /// Gives the head, and then the files that the receiver does not have.
    fn read(self, head: SnapshotHead, tell: impl Fn(u64, u64)) -> Result<(), String> {
        let found: BTreeSet<usize> = head.found.iter().map(|number| *number as usize).collect();
        let files = &self.checkpoint.files;
        let (total, mut done) = (files.iter().map(|file| file.bytes).sum(), 0);
        self.give(Kind::Head(head))?;
        let (mut buffer, mut told) = (vec![0; self.piece_bytes], 0);
        for (number, file) in files.iter().enumerate() {
            if found.contains(&number) {
                done += file.bytes;
                continue;
            }
            let mut open = File::open(self.checkpoint.folder.join(&file.name)).map_err(|error| error.to_string())?;
            loop {
                let length = open.read(&mut buffer).map_err(|error| error.to_string())?;
                if length == 0 {
                    break;
                }
                self.pace.take(length as u64);
                let data = Bytes::copy_from_slice(&buffer[..length]);
                let checksum = crc32fast::hash(&data);
                self.give(Kind::Piece(FilePiece { file: number as u32, data, checksum }))?;
                (done, told) = (done + length as u64, told + 1);
                if told % limits::SNAPSHOT_PIECES_TOLD == 1 {
                    tell(done, total);
                }
            }
        }
        tell(total, total);
        Ok(())
    }
}
