//! A run: the sorted rows of one task, as one object. Each shard has a section of it, which is a zstd frame of the sorter's records.

use crate::{
    LoadError,
    bucket::{Object, Version},
    sort::{Sorted, write_record},
    store::Store,
    upload::Upload,
};
use serde::{Deserialize, Serialize};
use std::{
    fs::File,
    io::{self, BufWriter, Write},
    path::Path,
};
use strata_client::{clock::Timer, limits::PROGRESS, output::log};

/// The level of zstd. A run is read once, so speed counts more than size.
const LEVEL: i32 = 1;

/// The number of bytes that are compressed or written at once.
const BUFFER_BYTES: usize = 256 << 10;

#[derive(Serialize, Deserialize)]
pub struct Run {
    key: String,
    /// One for each shard.
    pub sections: Vec<Section>,
}

#[derive(Serialize, Deserialize)]
pub struct Section {
    /// The offset at which it ends, and the next one begins.
    end: u64,
    pub records: u64,
    /// The checksum of its records.
    crc32: u32,
}

/// Passes bytes on, and keeps their checksum and their number.
struct Summed<W> {
    output: W,
    hasher: crc32fast::Hasher,
    bytes: u64,
}

impl<W> Summed<W> {
    fn new(output: W) -> Summed<W> {
        Summed { output, hasher: crc32fast::Hasher::new(), bytes: 0 }
    }
}

impl<W: Write> Write for Summed<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.output.write(bytes)?;
        self.hasher.update(&bytes[..written]);
        self.bytes += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}

/// Stores sorted rows under a key.
pub fn upload(store: &Store, key: String, sorted: &Sorted, shards: u16) -> Result<Run, LoadError> {
    let (mut upload, mut sections, mut progress) = (Upload::new(store, key.clone()), Vec::new(), Timer::start());
    let failed = |error: io::Error| LoadError::Broken(format!("cannot write {key}: {error}"));
    for shard in 0..shards {
        let encoder = zstd::Encoder::new(&mut upload, LEVEL)?;
        let (mut out, mut records) = (BufWriter::with_capacity(BUFFER_BYTES, Summed::new(encoder)), 0);
        for record in sorted.read(shard)? {
            let (meta_key, packed) = record?;
            write_record(&mut out, &meta_key, &packed).map_err(failed)?;
            records += 1;
        }
        let Summed { output, hasher, .. } = out.into_inner().map_err(|error| failed(error.into_error()))?;
        sections.push(Section { end: output.finish().map_err(failed)?.size(), records, crc32: hasher.finalize() });
        if progress.every(PROGRESS) {
            log(format!("the rows of {} of {shards} shards are stored", shard + 1));
        }
    }
    upload.finish()?;
    Ok(Run { key, sections })
}

/// Fetches a shard's section of each run into a folder. Returns them as one partition, and the number of their records.
pub fn download(store: &Store, runs: &[Run], shard: u16, folder: &Path) -> Result<(Sorted, u64), LoadError> {
    let file = File::options().read(true).write(true).create_new(true).open(folder.join("sections"))?;
    let (mut bounds, mut records, mut progress) = (vec![0], 0, Timer::start());
    for (task, Run { key, sections }) in runs.iter().enumerate() {
        let (before, section) = (&sections[..usize::from(shard)], &sections[usize::from(shard)]);
        let failed = |why: String| {
            LoadError::Broken(format!("cannot copy {key} to --work-dir ({why}): if the object is at fault, repeat `sort --task {task}`"))
        };
        let mut out = Summed::new(BufWriter::with_capacity(BUFFER_BYTES, &file));
        if section.records > 0 {
            let (bucket, size) = (store.place.bucket.clone(), sections.last().map_or(0, |last| last.end));
            let object = Object::of_version(store, Version { bucket, key: key.clone(), size, listed_tag: None, read_tag: None });
            let input = object.open_range(before.last().map_or(0, |before| before.end)..section.end);
            zstd::stream::copy_decode(input, &mut out).and_then(|()| out.flush()).map_err(|error| failed(error.to_string()))?;
        }
        if out.hasher.finalize() != section.crc32 {
            return Err(failed("its checksum is wrong".to_owned()));
        }
        bounds.push(bounds[task] + out.bytes);
        records += section.records;
        if progress.every(PROGRESS) {
            log(format!("{} of {} runs are fetched", task + 1, runs.len()));
        }
    }
    Ok((Sorted::of_file(file, &bounds), records))
}
