//! Tells a slow open of the disk from one that hangs.
//!
//! RocksDB and raft-engine report no progress while they open, so the kernel's counters stand in. An open advances while its thread runs or wakes,
//! or another thread reads or writes. Without those counters no open counts as hung.

use crate::limits::OPENING_STALL_MILLIS_MAX;
use std::{
    fs,
    path::{Path, PathBuf},
};

const THIS_THREAD: &str = "/proc/thread-self";

/// The progress of an open.
pub(super) struct Opening {
    /// The folder in `/proc` of the thread that opens.
    thread: Option<PathBuf>,
    counters: Option<Vec<String>>,
    changed_ms: u64,
}

impl Opening {
    /// Watches the calling thread.
    pub(super) fn of_this_thread() -> Opening {
        Opening { thread: fs::canonicalize(THIS_THREAD).ok(), counters: None, changed_ms: 0 }
    }

    /// Whether the calls have seen no progress for too long.
    pub(super) fn hangs(&mut self, now_ms: u64) -> bool {
        let counters = self.thread.as_deref().and_then(read_counters);
        if counters.is_none() || counters != self.counters {
            (self.counters, self.changed_ms) = (counters, now_ms);
        }
        now_ms.saturating_sub(self.changed_ms) >= OPENING_STALL_MILLIS_MAX
    }
}

fn read(thread: &Path, file: &str) -> Option<String> {
    fs::read_to_string(thread.join(file)).ok()
}

fn read_counters(opener: &Path) -> Option<Vec<String>> {
    let (stat, status) = (read(opener, "stat")?, read(opener, "status")?);
    // User and system time are the 12th and 13th field after the name.
    let times = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
    let switches = status.lines().filter(|line| line.contains("ctxt_switches"));
    let mut counters: Vec<String> = times.chain(switches).map(str::to_owned).collect();
    // The threads that answer probes, and the governor, read `/proc` whatever the disk does.
    let prober = read(Path::new(THIS_THREAD), "comm")?;
    for thread in fs::read_dir(opener.parent()?).ok()?.flatten().map(|entry| entry.path()) {
        if read(&thread, "comm").is_some_and(|name| name != prober && name != "governor\n") {
            counters.push(read(&thread, "io")?);
        }
    }
    Some(counters)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_open_hangs_only_while_nothing_advances() {
        let tasks = tempfile::tempdir().expect("a folder");
        let write = |file: &str, text: &str| fs::write(tasks.path().join(file), text).expect("it is written");
        let prober = read(Path::new(THIS_THREAD), "comm").expect("a name");
        for (thread, name) in [("1", "node\n"), ("2", "rocksdb:high\n"), ("3", "governor\n"), ("4", prober.as_str())] {
            fs::create_dir(tasks.path().join(thread)).expect("a folder");
            write(&format!("{thread}/comm"), name);
            write(&format!("{thread}/io"), "rchar: 0");
        }
        let mut opening = Opening { thread: Some(tasks.path().join("1")), counters: None, changed_ms: 0 };
        let steps = [
            ("a counter is missing", "1/status", "voluntary_ctxt_switches: 1", false),
            ("it begins", "1/stat", "1 (node) D 0 0 0 0 0 0 0 0 0 0 5 5 0", false),
            ("only the governor reads", "3/io", "rchar: 1", true),
            ("it computes", "1/stat", "1 (node) D 0 0 0 0 0 0 0 0 0 0 6 5 0", false),
            ("only the probe reads", "4/io", "rchar: 1", true),
            ("it wakes, as from a slow sync", "1/status", "voluntary_ctxt_switches: 2", false),
            ("it waits for a thread that reads", "2/io", "rchar: 1", false),
            ("only the memory changes", "1/status", "VmRSS: 1\nvoluntary_ctxt_switches: 2", true),
        ];
        for (nth, (what, file, text, hangs)) in (1_u64..).zip(steps) {
            write(file, text);
            assert_eq!(opening.hangs(nth * OPENING_STALL_MILLIS_MAX), hangs, "{what}");
            assert_eq!(opening.hangs((nth + 1) * OPENING_STALL_MILLIS_MAX - 1), hangs, "{what}, just within the limit");
        }
    }

    #[test]
    fn the_kernel_has_the_counters() {
        let thread = Opening::of_this_thread().thread.expect("the thread has a folder");
        // A reading fails if a thread of another test ends in the middle of it.
        assert!((0..100).find_map(|_| read_counters(&thread)).is_some_and(|counters| counters.len() >= 4));
    }
}
