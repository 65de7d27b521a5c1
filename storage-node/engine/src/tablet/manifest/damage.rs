//! Finds the damage in a MANIFEST that RocksDB passes over, and completes one that RocksDB's repair has made.

use super::{BLOB_END, BLOCK_BYTES, FileChecksums, HEADER_BYTES, fragment_header, visit_edits};
use crate::{EngineError, fields::Fields};
use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

/// The MANIFEST of the tablet in `folder`. Fails unless `CURRENT` names one that has no hole.
pub(in crate::tablet) fn locate(folder: &Path) -> Result<PathBuf, EngineError> {
    let current = folder.join("CURRENT");
    let text = read(&current)?.ok_or_else(|| EngineError::missing(if folder.exists() { &current } else { folder }))?;
    let is_name = |name: &&str| name.strip_prefix("MANIFEST-").is_some_and(|number| number.parse::<u64>().is_ok());
    let name = str::from_utf8(&text).ok().and_then(|text| text.strip_suffix('\n')).filter(is_name);
    let path = folder.join(name.ok_or_else(|| EngineError::damaged(&current, "it names no MANIFEST"))?);
    let manifest = read(&path)?.ok_or_else(|| EngineError::damaged(&path, format!("it is missing, or {} is wrong", current.display())))?;
    // RocksDB takes a header of zeros for allocated space, and goes on with the next block.
    let mut blocks = manifest.chunks(BLOCK_BYTES).skip_while(|block| !has_blank_header(block)).skip(1);
    if blocks.any(|block| block.iter().any(|byte| *byte != 0)) {
        return Err(EngineError::damaged(&path, "a part of it is zeroed"));
    }
    Ok(path)
}

fn read(path: &Path) -> Result<Option<Vec<u8>>, EngineError> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) if error.raw_os_error() == Some(rustix::io::Errno::IO.raw_os_error()) => Err(EngineError::damaged(path, error)),
        read => read.map(Some).map_err(EngineError::at("cannot open a tablet", path)),
    }
}

fn has_blank_header(mut block: &[u8]) -> bool {
    while let Some((&[.., low, high, kind], rest)) = block.split_first_chunk::<HEADER_BYTES>() {
        if [low, high, kind] == [0; 3] {
            return true;
        }
        block = rest.get(usize::from(u16::from_le_bytes([low, high]))..).unwrap_or_default();
    }
    false
}

/// Adds blob files to the repaired database in `folder`, for reading only. The repair lists each family's table files in one edit, and no blob files.
pub(in crate::tablet) fn add_blob_files(folder: &Path, numbers: BTreeSet<u64>) -> Result<(), EngineError> {
    let (path, mut completed) = (locate(folder)?, Vec::new());
    let understood = visit_edits(&read(&path)?.unwrap_or_default(), |mut edit| {
        let mut referenced = BTreeSet::new();
        FileChecksums::default().add_edit(Fields(&edit), &mut |number| referenced.extend([number]))?;
        for &number in referenced.union(&numbers).filter(|_| !referenced.is_empty()) {
            // A new blob file. Reads need neither its true count and size, nor the name and value of its checksum.
            [400, number, 1, 1, 0, 0, BLOB_END].into_iter().for_each(|field| put_number(&mut edit, field));
        }
        put_record(&mut completed, &edit);
        Some(())
    });
    understood.ok_or_else(|| EngineError::damaged(&path, "it has an unknown edit"))?;
    fs::write(&path, completed).map_err(EngineError::at("cannot write a MANIFEST", &path))
}

fn put_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn put_record(out: &mut Vec<u8>, record: &[u8]) {
    let mut rest = record;
    while !rest.is_empty() {
        let Some(room) = (BLOCK_BYTES - out.len() % BLOCK_BYTES).checked_sub(HEADER_BYTES) else {
            out.push(0);
            continue;
        };
        let (fragment, later) = rest.split_at(room.min(rest.len()));
        // Whole, first, middle or last.
        let kind = match (rest.len() == record.len(), later.is_empty()) {
            (true, true) => 1,
            (true, false) => 2,
            (false, false) => 3,
            (false, true) => 4,
        };
        out.extend(fragment_header(kind, fragment).iter().chain(fragment));
        rest = later;
    }
}
