//! Checks files and segments against what their checkpoints and shards say of them.

use super::Depth;
use crate::{
    format::{documents::FileDocument, layout::Name, segment},
    limits::{PART_BYTES, SURVEY_CALLS_MAX},
    read::survey::Source,
    store::{Request, Response},
    task::Object,
};
use futures_util::future::join_all;

/// An object, and what is known of it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Expected {
    pub(super) name: Name,
    pub(super) size: u64,
    /// Of a file. A segment has a checksum for each frame.
    pub(super) crc32: Option<u32>,
}

impl Expected {
    pub(super) fn of_file(source: &Source, file: &FileDocument) -> Expected {
        Expected { name: Name::File(source.at.incarnation, file.object, file.kind()), size: file.size, crc32: Some(file.crc32) }
    }

    fn compare(self, response: Response) -> Result<(), String> {
        let (Response::Size { size } | Response::Bytes { size, .. }) = response else { return Err("it has no size".to_owned()) };
        if size != self.size {
            let witness = if self.crc32.is_some() { "checkpoint" } else { "shard" };
            return Err(format!("it has {size} bytes, and its {witness} says {}", self.size));
        }
        match (response, self.crc32) {
            (Response::Bytes { bytes, .. }, Some(crc32)) if crc32fast::hash(&bytes) != crc32 => {
                Err("its bytes do not match the checksum in the checkpoint's document".to_owned())
            }
            (Response::Bytes { bytes, .. }, None) => segment::frames(&bytes).map(drop),
            _ => Ok(()),
        }
    }
}

/// The keys of those that are absent. Damage is noted by the reader.
pub(super) async fn check(source: &Source, depth: Depth, objects: &[Expected]) -> Vec<String> {
    let mut missing = Vec::new();
    for batch in objects.chunks(4 * SURVEY_CALLS_MAX) {
        missing.extend(join_all(batch.iter().map(|expected| check_one(source, depth, *expected))).await.into_iter().flatten());
    }
    missing
}

async fn check_one(source: &Source, depth: Depth, expected: Expected) -> Option<String> {
    let key = source.key(expected.name);
    let (client, request) = match depth {
        Depth::Sizes => (source.client.clone(), Request::Head { key: key.clone() }),
        Depth::Bytes if expected.size > PART_BYTES => (source.client.large(), Request::get(key.clone())),
        Depth::Bytes => (source.client.clone(), Request::get(key.clone())),
    };
    let read = client.read(&source.at.place, request, move |response| expected.compare(response)).await;
    matches!(read, Object::Absent).then_some(key)
}
