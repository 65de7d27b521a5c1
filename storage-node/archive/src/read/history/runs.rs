//! Fetches the runs that a round has located. Shards with one leader lie side by side in its objects, and share requests.

use super::{Found, window::Piece};
use crate::{
    Entry,
    format::{layout::LifeId, log_object},
    limits::RUN_GAP_BYTES_MAX,
    read::survey::Source,
    store::{Range, Request, Response},
    task::Object,
};
use bytes::Bytes;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use strata_base::planted::{Mistake, planted};

/// The object of a run, and its offset there.
type Address = (LifeId, u64, u64);

fn address(piece: &Piece) -> Address {
    (piece.object.life, piece.object.seq, piece.run.offset)
}

/// The answer for each shard.
pub(super) async fn read_all(source: &Source, located: Vec<Result<Vec<Piece>, Found>>) -> Vec<Found> {
    // Both halves of a split want the runs of their parent.
    let wanted: BTreeMap<Address, &Piece> = located.iter().flatten().flatten().map(|piece| (address(piece), piece)).collect();
    let wanted: Vec<&Piece> = wanted.into_values().collect();
    let reads: Vec<_> = wanted.chunk_by(|one, next| is_near(one, next)).map(|pieces| read_together(source, pieces)).collect();
    let runs: BTreeMap<_, _> = join_all(reads).await.into_iter().flatten().collect();
    located.into_iter().map(|located| located.map_or_else(|found| found, |pieces| join(&pieces, &runs))).collect()
}

fn is_near(one: &Piece, next: &Piece) -> bool {
    one.object == next.object && next.run.offset <= one.run.offset + one.run.length + RUN_GAP_BYTES_MAX
}

async fn read_together(source: &Source, pieces: &[&Piece]) -> Vec<(Address, Object<Vec<Entry>>)> {
    let (first, last, mut runs) = (pieces[0], &pieces[pieces.len() - 1].run, Vec::new());
    let request = request(source, first, last.offset + last.length - first.run.offset);
    let bytes = source.client.ask(&source.at.place, request).await.map(Response::into_bytes).unwrap_or_default();
    for piece in pieces {
        let start = (piece.run.offset - first.run.offset) as usize;
        // A copy, so that an entry that waits keeps only its own run in memory.
        let own = bytes.get(start..start + piece.run.length as usize).map(Bytes::copy_from_slice);
        let run = match own.and_then(|own| log_object::decode_run(&piece.run, own).ok()) {
            Some(entries) => Object::Whole(entries),
            None => read(source, piece).await,
        };
        runs.push((address(piece), run));
    }
    runs
}

/// Reads one run, and again while it does not decode.
pub(super) async fn read(source: &Source, piece: &Piece) -> Object<Vec<Entry>> {
    let decode = |response: Response| log_object::decode_run(&piece.run, response.into_bytes()).map_err(|error| error.to_string());
    source.client.read(&source.at.place, request(source, piece, piece.run.length), decode).await
}

fn request(source: &Source, from: &Piece, length: u64) -> Request {
    Request::Get { key: source.log_key(from.object.life, from.object.seq), range: Range::From { offset: from.run.offset, length } }
}

/// The entries of one shard, up to its first run that cannot be read.
fn join(pieces: &[Piece], runs: &BTreeMap<Address, Object<Vec<Entry>>>) -> Found {
    let mut entries = Vec::new();
    for piece in pieces {
        let counts = |entry: &&Entry| piece.indexes.contains(&entry.index) || planted(Mistake::DuplicateRun);
        match &runs[&address(piece)] {
            Object::Whole(run) => entries.extend(run.iter().filter(counts).cloned()),
            Object::Damaged if entries.is_empty() => return Found::Lost(piece.run.last_hlc),
            Object::Damaged | Object::Absent => break,
        }
    }
    entries.last().map(|last| last.index).map_or(Found::Pending, |index| Found::Entries(index, entries))
}
