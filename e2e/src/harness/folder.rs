//! Copies and sizes of folders.

use crate::failure::Failure;
use std::{path::Path, process::Command};

/// Copies a folder with the owners, times and hard links of its files.
pub fn copy(from: &Path, to: &Path) -> Result<(), Failure> {
    let status = Command::new("cp").arg("-a").args([from, to]).status().map_err(Failure::of("run cp"))?;
    Failure::unless(status.success(), || format!("cp of {} ended with {status}", from.display()))
}

/// The bytes of all files below a folder whose path contains `part`. What is removed meanwhile does not count.
pub fn bytes_below(folder: &Path, part: &str) -> u64 {
    let bytes = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => bytes_below(&entry.path(), part),
        Ok(found) if entry.path().to_string_lossy().contains(part) => found.len(),
        _ => 0,
    };
    std::fs::read_dir(folder).into_iter().flatten().flatten().map(bytes).sum()
}
