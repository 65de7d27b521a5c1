//! Reads the checksums of table and blob files from RocksDB's MANIFEST. RocksDB can only verify all files of a tablet at once, and its Rust binding
//! does not expose the checksum of one.
//!
//! The MANIFEST is a log of version edits (`db/log_format.h` and `db/version_edit.cc` in RocksDB). Anything unexpected in it gives no checksums at
//! all, and the caller then verifies the whole tablet.

use crate::fields::Fields;
use std::{collections::BTreeMap, fs, path::Path};

#[cfg(feature = "disk")]
mod damage;

#[cfg(feature = "disk")]
pub(super) use damage::{add_blob_files, locate};

const BLOCK_BYTES: usize = 32 << 10;
/// Checksum (4), length (2) and kind (1) of a fragment.
const HEADER_BYTES: usize = 7;
/// The kinds of fragments that end a record: a whole one, and the last of several.
const FINAL_FRAGMENTS: [u8; 2] = [1, 4];
/// An edit's field with this bit has a length, so that older readers can skip it.
const SKIPPABLE: u64 = 1 << 13;
/// The optional field of a table file that holds its checksum, and the one that ends these fields.
const TABLE_CHECKSUM: u64 = 7;
const TABLE_END: u64 = 1;
const TABLE_OLDEST_BLOB: u64 = 4;
const BLOB_END: u64 = 0;

/// The CRC-32C that each file had when RocksDB wrote it.
#[derive(Debug, Default)]
pub struct FileChecksums(BTreeMap<u64, u32>);

impl FileChecksums {
    /// Those of the tablet or checkpoint in a folder; none where its MANIFEST cannot be understood.
    pub fn read(folder: &Path) -> Option<FileChecksums> {
        let current = fs::read_to_string(folder.join("CURRENT")).ok()?;
        FileChecksums::decode(&fs::read(folder.join(current.trim_end())).ok()?)
    }

    /// The checksum of a file such as `000012.sst`.
    pub fn of(&self, name: &str) -> Option<u32> {
        self.0.get(&name.split_once('.')?.0.parse().ok()?).copied()
    }

    /// Those in the bytes of a MANIFEST; none where it cannot be understood.
    pub fn decode(manifest: &[u8]) -> Option<FileChecksums> {
        let mut checksums = FileChecksums::default();
        visit_edits(manifest, |edit| checksums.add_edit(Fields(&edit), &mut |_| {}))?;
        Some(checksums)
    }

    /// `on_blob` gets the oldest blob file that each new table file refers to.
    fn add_edit(&mut self, mut edit: Fields<'_>, on_blob: &mut dyn FnMut(u64)) -> Option<()> {
        while !edit.0.is_empty() {
            match edit.number()? {
                // Counters: log, next file, last sequence, previous log, oldest log, column family, highest family, atomic group.
                2 | 3 | 4 | 9 | 10 | 200 | 203 | 300 => edit.skip(1, 0)?,
                // Names: the comparator, a new family.
                1 | 201 => edit.skip(0, 1)?,
                // A dropped family, a compaction cursor, a deleted file.
                202 => {}
                5 => edit.skip(1, 1)?,
                6 => edit.skip(2, 0)?,
                103 => self.add_table(&mut edit, on_blob)?,
                400 => self.add_blob(&mut edit)?,
                // Garbage in a blob file.
                401 => edit.skip(3, 0).and_then(|()| edit.number().filter(|tag| *tag == BLOB_END)).map(drop)?,
                tag if tag & SKIPPABLE != 0 => edit.skip(0, 1)?,
                _ => return None,
            }
        }
        Some(())
    }

    fn add_table(&mut self, edit: &mut Fields<'_>, on_blob: &mut dyn FnMut(u64)) -> Option<()> {
        let (_level, file) = (edit.number()?, edit.number()?);
        // Its size and its first and last key, then its first and last sequence number.
        edit.skip(1, 2)?;
        edit.skip(2, 0)?;
        loop {
            match edit.number()? {
                TABLE_END => return Some(()),
                TABLE_OLDEST_BLOB => on_blob(Fields(edit.bytes()?).number()?),
                TABLE_CHECKSUM => self.add(file, edit.bytes()?),
                _ => edit.skip(0, 1)?,
            }
        }
    }

    fn add_blob(&mut self, edit: &mut Fields<'_>) -> Option<()> {
        let file = edit.number()?;
        // The count and bytes of its blobs, and the name of the checksum.
        edit.skip(2, 1)?;
        self.add(file, edit.bytes()?);
        (edit.number()? == BLOB_END).then_some(())
    }

    /// A file without a checksum has an empty one.
    fn add(&mut self, file: u64, checksum: &[u8]) {
        self.0.extend(checksum.try_into().ok().map(|bytes| (file, u32::from_be_bytes(bytes))));
    }
}

/// Visits the edits of a MANIFEST; none at the first that is damaged, or that `visit` refuses.
fn visit_edits(manifest: &[u8], mut visit: impl FnMut(Vec<u8>) -> Option<()>) -> Option<()> {
    let mut record = Vec::new();
    for mut block in manifest.chunks(BLOCK_BYTES) {
        // Fewer bytes at the end of a block are padding.
        while let Some((header, rest)) = block.split_first_chunk::<HEADER_BYTES>() {
            let [.., low, high, kind] = *header;
            let (fragment, rest) = rest.split_at_checked(usize::from(u16::from_le_bytes([low, high])))?;
            if *header != fragment_header(kind, fragment) {
                return None;
            }
            record.extend_from_slice(fragment);
            if FINAL_FRAGMENTS.contains(&kind) {
                visit(std::mem::take(&mut record))?;
            }
            block = rest;
        }
    }
    Some(())
}

fn fragment_header(kind: u8, fragment: &[u8]) -> [u8; HEADER_BYTES] {
    let [a, b, c, d] = crc32c::crc32c_append(crc32c::crc32c(&[kind]), fragment).rotate_right(15).wrapping_add(0xa282_ead8).to_le_bytes();
    let [low, high] = (fragment.len() as u16).to_le_bytes();
    [a, b, c, d, low, high, kind]
}

#[cfg(test)]
#[cfg(feature = "disk")]
mod tests {
    use super::*;
    use crate::tablet::{RocksSettings, RocksTabletStore, TabletChange, TabletFamily, TabletStore, is_immutable};
    use bytes::Bytes;
    use strata_base::ShardId;

    /// A checkpoint after flushes and compactions, with blob files, and with keys so long that edits span blocks.
    fn checkpoint(folder: &Path) -> std::path::PathBuf {
        let settings = RocksSettings { block_cache_bytes: 1 << 20, write_buffer_bytes: 64 << 20, open_files: 512, direct_io: false };
        let store = RocksTabletStore::new(&folder.join("tablets"), settings).expect("a store");
        let tablet = store.create(ShardId(1), 1).expect("a tablet");
        for round in 0..12 {
            let (key, value) = (Bytes::from(vec![round % 3; 3_000]), Bytes::from(vec![round; 5_000]));
            let changes = [TabletFamily::Meta, TabletFamily::Data].map(|family| TabletChange::Put(family, key.clone(), value.clone()));
            tablet.write(changes.to_vec()).and_then(|()| tablet.flush()).expect("it takes records");
        }
        tablet.checkpoint(&folder.join("checkpoint")).expect("a checkpoint");
        folder.join("checkpoint")
    }

    fn names(folder: &Path) -> Vec<String> {
        fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("a file").file_name().to_string_lossy().into_owned()).collect()
    }

    #[test]
    fn every_table_and_blob_file_has_the_checksum_of_its_bytes() {
        let folder = tempfile::tempdir().expect("a folder");
        let folder = checkpoint(folder.path());
        let (checksums, names) = (FileChecksums::read(&folder).expect("the MANIFEST is understood"), names(&folder));
        assert!([".sst", ".blob"].iter().all(|kind| names.iter().any(|name| name.ends_with(kind))), "{names:?}");
        for name in names.iter().filter(|name| is_immutable(name)) {
            assert_eq!(checksums.of(name), Some(crc32c::crc32c(&fs::read(folder.join(name)).expect("a file"))), "{name}");
        }
    }

    #[test]
    fn a_manifest_with_a_flipped_bit_gives_no_wrong_checksum() {
        let folder = tempfile::tempdir().expect("a folder");
        let folder = checkpoint(folder.path());
        let name = names(&folder).into_iter().find(|name| name.starts_with("MANIFEST")).expect("there is one");
        let mut manifest = fs::read(folder.join(name)).expect("a file");
        assert!(manifest.len() > BLOCK_BYTES);
        let whole = FileChecksums::decode(&manifest).expect("it is understood");
        for place in (0..manifest.len()).step_by(97) {
            manifest[place] ^= 0x10;
            assert!(FileChecksums::decode(&manifest).is_none_or(|read| read.0 == whole.0), "byte {place}");
            manifest[place] ^= 0x10;
        }
    }
}
