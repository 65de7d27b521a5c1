//! Sorting more than memory holds: records go into sorted runs on the disk, which are merged when they are read.
//!
//! ```text
//! push ─► buffer ─ full ─► sort by partition and key ─► run 0, 1, 2 … ─► merge of one partition ─► each key once, its last value
//! ```
//!
//! A run is one file that knows where each partition begins, so partitions are read by several threads at once. Files are this release's own: they have no format to
//! keep, and go with their folder.

mod rows;

pub use rows::{RowSorter, row_of};

use std::{
    cmp::Reverse,
    collections::BinaryHeap,
    fs::File,
    io::{self, BufReader, BufWriter, Read, Write},
    mem::size_of,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::Arc,
};

/// What is read of a run at once, in bytes.
const READ_BYTES: usize = 128 << 10;

/// The most runs: each is an open file, and takes [`READ_BYTES`] for each partition that is read.
const RUNS_MAX: usize = 500;

/// A record: a key, and its value.
pub type Record = (Vec<u8>, Vec<u8>);

/// Takes records in any order.
pub struct Sorter {
    folder: PathBuf,
    memory_bytes: usize,
    partitions: usize,
    bytes: Vec<u8>,
    places: Vec<Place>,
    runs: Vec<Run>,
}

/// Where a record lies in the buffer.
struct Place {
    partition: u16,
    /// How many were pushed before it since the last run.
    nth: u32,
    key_bytes: u32,
    value_bytes: u32,
    /// The first bytes of the key as a number: most comparisons end here, and need not look into the buffer.
    begin: u64,
    at: usize,
}

/// Sorted records on the disk.
struct Run {
    file: Arc<File>,
    /// Where each partition begins, and where the last one ends.
    bounds: Vec<u64>,
}

impl Place {
    fn key<'a>(&self, bytes: &'a [u8]) -> &'a [u8] {
        &bytes[self.at..self.at + self.key_bytes as usize]
    }

    fn value<'a>(&self, bytes: &'a [u8]) -> &'a [u8] {
        let begin = self.at + self.key_bytes as usize;
        &bytes[begin..begin + self.value_bytes as usize]
    }
}

impl Sorter {
    /// Sorts into `partitions`, with runs in `folder`, which exists, and about `memory_bytes` of memory, or as much as the largest record takes.
    pub fn new(folder: &Path, memory_bytes: usize, partitions: u16) -> Sorter {
        let partitions = partitions.into();
        Sorter { folder: folder.to_owned(), memory_bytes, partitions, bytes: Vec::new(), places: Vec::new(), runs: Vec::new() }
    }

    /// Takes a record. Of two with one key the later one counts.
    pub fn push(&mut self, partition: u16, key: &[u8], value: &[u8]) -> io::Result<()> {
        let held = self.bytes.len() + self.places.len() * size_of::<Place>();
        let is_full = held + key.len() + value.len() + size_of::<Place>() > self.memory_bytes || self.places.len() == u32::MAX as usize;
        if is_full && !self.places.is_empty() {
            self.spill()?;
        }
        let nth = self.places.len() as u32;
        let short = |length: usize| u32::try_from(length).map_err(|_| io::Error::other("a record has more than 4 GiB"));
        let (key_bytes, value_bytes, begin) = (short(key.len())?, short(value.len())?, begin_of(key));
        self.places.push(Place { partition, nth, key_bytes, value_bytes, begin, at: self.bytes.len() });
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value);
        Ok(())
    }

    /// Ends the taking.
    pub fn finish(mut self) -> io::Result<Sorted> {
        if !self.places.is_empty() {
            self.spill()?;
        }
        Ok(Sorted { runs: self.runs })
    }

    fn spill(&mut self) -> io::Result<()> {
        if self.runs.len() == RUNS_MAX {
            let message =
                format!("{RUNS_MAX} sorted files of {} MiB are not enough: allow more memory with --memory-mib", self.memory_bytes >> 20);
            return Err(io::Error::other(message));
        }
        let bytes = &self.bytes;
        // Later records come first among those of one key, and only the first of them is written.
        self.places.sort_unstable_by(|one, other| {
            (one.partition, one.begin, one.key(bytes), other.nth).cmp(&(other.partition, other.begin, other.key(bytes), one.nth))
        });
        self.places.dedup_by(|later, first| (later.partition, later.key(bytes)) == (first.partition, first.key(bytes)));
        let path = self.folder.join(format!("run-{:06}", self.runs.len()));
        let file = File::options().read(true).write(true).create(true).truncate(true).open(path)?;
        let mut out = BufWriter::with_capacity(READ_BYTES, &file);
        let (mut bounds, mut end) = (vec![0], 0);
        for place in &self.places {
            while bounds.len() <= place.partition.into() {
                bounds.push(end);
            }
            write_record(&mut out, place.key(bytes), place.value(bytes))?;
            end += 8 + u64::from(place.key_bytes) + u64::from(place.value_bytes);
        }
        out.flush()?;
        drop(out);
        bounds.resize(self.partitions + 1, end);
        self.runs.push(Run { file: Arc::new(file), bounds });
        self.bytes.clear();
        self.places.clear();
        Ok(())
    }
}

/// Writes a record of a run. Its key and its value are each shorter than 4 GiB, as [`Sorter::push`] has checked.
pub fn write_record(out: &mut impl Write, key: &[u8], value: &[u8]) -> io::Result<()> {
    [&(key.len() as u32).to_le_bytes(), &(value.len() as u32).to_le_bytes(), key, value]
        .into_iter()
        .try_for_each(|bytes| out.write_all(bytes))
}

/// The first eight bytes of a key, or all and zeros: of two keys with different ones, the smaller key has the smaller.
fn begin_of(key: &[u8]) -> u64 {
    let mut begin = [0; 8];
    let length = key.len().min(begin.len());
    begin[..length].copy_from_slice(&key[..length]);
    u64::from_be_bytes(begin)
}

/// Records that can be read in order.
pub struct Sorted {
    runs: Vec<Run>,
}

impl Sorted {
    /// Runs of one partition, which lie in a file between these offsets. Later ones win.
    pub fn of_file(file: File, bounds: &[u64]) -> Sorted {
        let file = Arc::new(file);
        Sorted { runs: bounds.windows(2).map(|bounds| Run { file: Arc::clone(&file), bounds: bounds.to_vec() }).collect() }
    }

    /// The records of a partition in the order of their keys, each key once.
    pub fn read(&self, partition: u16) -> io::Result<Merged> {
        let section = |run: &Run| Section {
            file: Arc::clone(&run.file),
            at: run.bounds[usize::from(partition)],
            end: run.bounds[usize::from(partition) + 1],
        };
        let mut sections: Vec<_> = self.runs.iter().map(|run| BufReader::with_capacity(READ_BYTES, section(run))).collect();
        let mut heads = BinaryHeap::new();
        for (run, section) in sections.iter_mut().enumerate() {
            heads.extend(next_of(section)?.map(|(key, value)| Head { order: Reverse(key), run, value }));
        }
        Ok(Merged { sections, heads, last: None })
    }
}

/// A part of a file.
struct Section {
    file: Arc<File>,
    at: u64,
    end: u64,
}

impl Read for Section {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = (self.end - self.at).min(buffer.len() as u64) as usize;
        let read = self.file.read_at(&mut buffer[..length], self.at)?;
        self.at += read as u64;
        Ok(read)
    }
}

fn next_of(section: &mut BufReader<Section>) -> io::Result<Option<Record>> {
    if section.buffer().is_empty() && section.get_ref().at == section.get_ref().end {
        return Ok(None);
    }
    let mut lengths = [0; 8];
    section.read_exact(&mut lengths)?;
    let [a, b, c, d, e, f, g, h] = lengths;
    let (mut key, mut value) = (vec![0; u32::from_le_bytes([a, b, c, d]) as usize], vec![0; u32::from_le_bytes([e, f, g, h]) as usize]);
    section.read_exact(&mut key)?;
    section.read_exact(&mut value)?;
    Ok(Some((key, value)))
}

/// The next record of a run. The smallest key is the greatest head, and among equal ones that of the latest run.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Head {
    order: Reverse<Vec<u8>>,
    run: usize,
    value: Vec<u8>,
}

/// The merge of one partition.
pub struct Merged {
    sections: Vec<BufReader<Section>>,
    heads: BinaryHeap<Head>,
    last: Option<Vec<u8>>,
}

impl Merged {
    fn read(&mut self) -> io::Result<Option<Record>> {
        while let Some(Head { order: Reverse(key), run, value }) = self.heads.pop() {
            self.heads.extend(next_of(&mut self.sections[run])?.map(|(key, value)| Head { order: Reverse(key), run, value }));
            if self.last.as_ref() != Some(&key) {
                self.last = Some(key.clone());
                return Ok(Some((key, value)));
            }
        }
        Ok(None)
    }
}

impl Iterator for Merged {
    type Item = io::Result<Record>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(200))]
        #[test]
        fn what_is_pushed_is_read_in_order_and_the_last_value_counts(
            records in prop::collection::vec((0_u16..3, prop::collection::vec(0_u8..3, 0..4), prop::collection::vec(any::<u8>(), 0..40)), 0..200),
            memory_bytes in 1_usize..2_000,
        ) {
            let folder = tempfile::tempdir().expect("a folder");
            let mut sorter = Sorter::new(folder.path(), memory_bytes, 3);
            let mut expected = BTreeMap::new();
            for (partition, key, value) in records {
                sorter.push(partition, &key, &value).expect("the disk has room");
                expected.insert((partition, key), value);
            }
            let sorted = sorter.finish().expect("the disk has room");
            let mut read = Vec::new();
            for partition in 0..3 {
                let records = sorted.read(partition).expect("it is there").map(|record| record.expect("and can be read"));
                read.extend(records.map(|(key, value)| ((partition, key), value)));
            }
            prop_assert_eq!(read, expected.into_iter().collect::<Vec<_>>());
        }
    }

    #[test]
    fn too_many_runs_are_an_error_with_a_remedy() {
        let folder = tempfile::tempdir().expect("a folder");
        let mut sorter = Sorter::new(folder.path(), 1, 1);
        let error = (0..=RUNS_MAX + 1).find_map(|_| sorter.push(0, b"key", b"value").err()).expect("each record is a run");
        assert!(error.to_string().contains("--memory-mib"), "{error}");
    }
}
