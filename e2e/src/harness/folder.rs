//! Copies and sizes of folders.

use super::wait;
use crate::failure::Failure;
use std::{path::Path, process::Command, time::Duration};

/// How long the threads of a process may take to return from their system calls and stop.
const STOP_DEADLINE: Duration = Duration::from_secs(30);

/// Copies a folder with the owners, times and hard links of its files.
pub fn copy(from: &Path, to: &Path) -> Result<(), Failure> {
    let status = Command::new("cp").arg("-a").args([from, to]).status().map_err(Failure::of("run cp"))?;
    Failure::unless(status.success(), || format!("cp of {} ended with {status}", from.display()))
}

/// Copies the folder of a process that was sent SIGSTOP. Its threads may go on writing for a moment, so this waits until all have stopped.
pub async fn copy_frozen(process: u32, from: &Path, to: &Path) -> Result<(), Failure> {
    wait::until(STOP_DEADLINE, &format!("process {process} has stopped"), async || {
        let threads = std::fs::read_dir(format!("/proc/{process}/task")).map_err(|error| error.to_string())?;
        let mut states = threads.flatten().filter_map(|thread| std::fs::read_to_string(thread.path().join("stat")).ok());
        states.find(|state| !state.contains(") T ")).map_or(Ok(()), Err)
    })
    .await?;
    copy(from, to)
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
