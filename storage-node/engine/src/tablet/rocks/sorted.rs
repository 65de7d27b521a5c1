//! Tablets that are written once, in order, by whoever has all records before there is a tablet.
//!
//! ```text
//! records in the order of keys ─► files of 64 MiB, a sequence for each family ─► taken over as they are, at the bottom of the tree
//! ```
//!
//! Nothing passes a memtable, and nothing is left to compact: each record is written to the disk once. A file holds its values itself: whoever compacts it
//! later may put them elsewhere.

use super::{RocksTabletStore, options_of, remove_folder};
use crate::{
    EngineError,
    tablet::{Tablet, TabletChange, TabletFamily, TabletStore},
};
use rocksdb::{IngestExternalFileOptions, SstFileWriter};
use std::{fs, path::PathBuf, sync::Arc};
use strata_base::ShardId;

/// A file is closed when it has this many bytes: what RocksDB makes of the bottom by itself.
const FILE_BYTES: u64 = 64 << 20;

impl RocksTabletStore {
    /// Makes a new tablet of the records that `write` hands over in order, and then of the changes that it returns. What was left of an unfinished attempt is
    /// removed. Waits for the disk.
    pub fn create_sorted<E: From<EngineError>>(
        &self,
        shard: ShardId,
        generation: u64,
        write: impl FnOnce(&mut SortedWriter<'_>) -> Result<Vec<TabletChange>, E>,
    ) -> Result<Arc<dyn Tablet>, E> {
        drop(self.create(shard, generation)?);
        let path = self.path(shard, generation);
        let folder = path.with_extension("sorted");
        remove_folder(&folder)?;
        fs::create_dir_all(&folder).map_err(EngineError::failed("cannot create a folder for sorted files"))?;
        let options = TabletFamily::ALL.map(|family| options_of(family, &self.options));
        let families = TabletFamily::ALL.map(|family| Sequence {
            family,
            writer: SstFileWriter::create(&options[family as usize]),
            is_open: false,
            largest_row_bytes: 0,
            files: Vec::new(),
        });
        let mut writer = SortedWriter { folder: folder.clone(), families };
        let rest = write(&mut writer)?;
        let largest_row_bytes = writer.families[TabletFamily::Data as usize].largest_row_bytes;
        let files = writer.finish()?;

        let tablet = self.open_files(&path, false)?;
        let mut taking = IngestExternalFileOptions::default();
        taking.set_move_files(true);
        for (family, files) in files.into_iter().filter(|(_, files)| !files.is_empty()) {
            let taken = tablet.db.ingest_external_file_cf_opts(tablet.family(family), &taking, files);
            taken.map_err(EngineError::failed("cannot take over sorted files"))?;
        }
        tablet.large_rows.note(TabletFamily::Data, largest_row_bytes);
        tablet.large_rows.complete(&tablet);
        tablet.write(rest)?;
        tablet.flush()?;
        remove_folder(&folder)?;
        Ok(tablet)
    }
}

/// Takes records in the order of their keys, family by family or in turn.
pub struct SortedWriter<'a> {
    folder: PathBuf,
    families: [Sequence<'a>; TabletFamily::ALL.len()],
}

/// The files of a family.
struct Sequence<'a> {
    family: TabletFamily,
    writer: SstFileWriter<'a>,
    is_open: bool,
    largest_row_bytes: usize,
    files: Vec<PathBuf>,
}

impl SortedWriter<'_> {
    /// Writes a record. Its key is greater than all that its family was given before.
    pub fn put(&mut self, family: TabletFamily, key: &[u8], value: &[u8]) -> Result<(), EngineError> {
        let sequence = &mut self.families[family as usize];
        if !sequence.is_open {
            let path = self.folder.join(format!("{}-{:06}.sst", family.name(), sequence.files.len()));
            sequence.writer.open(&path).map_err(EngineError::failed("cannot create a sorted file"))?;
            sequence.files.push(path);
            sequence.is_open = true;
        }
        sequence.largest_row_bytes = sequence.largest_row_bytes.max(value.len());
        sequence.writer.put(key, value).map_err(EngineError::failed("cannot write a sorted file"))?;
        if sequence.writer.file_size() >= FILE_BYTES { sequence.close() } else { Ok(()) }
    }

    fn finish(mut self) -> Result<Vec<(TabletFamily, Vec<PathBuf>)>, EngineError> {
        self.families.iter_mut().filter(|sequence| sequence.is_open).try_for_each(Sequence::close)?;
        Ok(self.families.into_iter().map(|sequence| (sequence.family, sequence.files)).collect())
    }
}

impl Sequence<'_> {
    fn close(&mut self) -> Result<(), EngineError> {
        self.is_open = false;
        self.writer.finish().map_err(EngineError::failed("cannot finish a sorted file"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tablet::{RocksSettings, TabletDigest};
    use bytes::Bytes;

    const SETTINGS: RocksSettings =
        RocksSettings { block_cache_bytes: 8 << 20, write_buffer_bytes: 8 << 20, open_files: 512, direct_io: false };
    const SHARD: ShardId = ShardId(7);

    /// Keys and values that no compression makes small, so that they take several files.
    fn records() -> impl Iterator<Item = (Bytes, Bytes)> {
        let mut draws = fastrand::Rng::with_seed(1);
        (0..70_000_u32).map(move |number| {
            let value: Vec<u8> = std::iter::repeat_with(|| draws.u8(..)).take(1_000).collect();
            (Bytes::copy_from_slice(&number.to_be_bytes()), Bytes::from(value))
        })
    }

    fn digest(tablet: Arc<dyn Tablet>) -> TabletDigest {
        let (told, tells) = std::sync::mpsc::sync_channel(1);
        let moment = tablet.moment(crate::tablet::Access::Sequential).expect("a moment is held");
        moment.read(Box::new(move |read| told.send(TabletDigest::of(read)).expect("somebody waits")));
        tells.recv().expect("the moment is read").expect("it can be")
    }

    #[test]
    fn a_sorted_tablet_holds_what_a_written_one_does_and_has_nothing_to_compact() {
        let folder = tempfile::tempdir().expect("a folder");
        let store = RocksTabletStore::new(folder.path(), SETTINGS).expect("a store");
        let own = || vec![TabletChange::Put(TabletFamily::System, "own".into(), "state".into())];
        let sorted = store.create_sorted(SHARD, 1, |writer| {
            for (key, value) in records() {
                writer.put(TabletFamily::Data, &key, &value)?;
                writer.put(TabletFamily::Meta, &key, b"meta")?;
            }
            Ok::<_, EngineError>(own())
        });
        drop(sorted.expect("it is written"));

        let written = store.create(ShardId(8), 1).expect("a tablet");
        for (key, value) in records() {
            let meta = TabletChange::Put(TabletFamily::Meta, key.clone(), "meta".into());
            written.write(vec![meta, TabletChange::Put(TabletFamily::Data, key, value)]).expect("it takes records");
        }
        let files = store.open_files(&store.path(SHARD, 1), false).expect("it opens again");
        let levels = |family| {
            let at = |level: usize| files.db.property_int_value_cf(files.family(family), &format!("rocksdb.num-files-at-level{level}"));
            (0..7).map(|level| at(level).expect("it is a property").expect("and a number")).collect::<Vec<_>>()
        };
        assert_eq!(levels(TabletFamily::Data), [0, 0, 0, 0, 0, 0, 2]);
        assert_eq!(levels(TabletFamily::Meta), [0, 0, 0, 0, 0, 0, 1]);
        assert_eq!(levels(TabletFamily::Due), [0; 7]);
        assert_eq!(files.get(TabletFamily::System, b"own"), Ok(Some("state".into())));
        assert_eq!(digest(files), digest(written));
        assert!(!store.path(SHARD, 1).with_extension("sorted").exists(), "nothing is left beside it");
    }

    #[test]
    fn records_out_of_order_are_refused() {
        let folder = tempfile::tempdir().expect("a folder");
        let store = RocksTabletStore::new(folder.path(), SETTINGS).expect("a store");
        let written = store.create_sorted(SHARD, 1, |writer| {
            writer.put(TabletFamily::Meta, b"b", b"")?;
            writer.put(TabletFamily::Meta, b"a", b"").map(|()| Vec::new())
        });
        let error: EngineError = written.err().expect("the order is wrong");
        assert!(error.to_string().contains("cannot write a sorted file"), "{error}");
    }
}
