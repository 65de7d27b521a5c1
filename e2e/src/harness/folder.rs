//! How much a folder holds.

use std::path::Path;

/// The bytes of all files below a folder whose path contains `part`. What is removed meanwhile does not count.
pub fn bytes_below(folder: &Path, part: &str) -> u64 {
    let bytes = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => bytes_below(&entry.path(), part),
        Ok(found) if entry.path().to_string_lossy().contains(part) => found.len(),
        _ => 0,
    };
    std::fs::read_dir(folder).into_iter().flatten().flatten().map(bytes).sum()
}
