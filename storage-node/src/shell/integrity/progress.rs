//! The scrub's schedule and position, which the file `SCRUB` keeps across restarts.
//!
//! The file is JSON behind a line with its CRC-32C. It is only a hint: if it cannot be read, a pass begins at once.

use super::ScrubStatus;
use serde::{Deserialize, Serialize};
use std::{fs, io, path::Path};
use strata_base::ShardId;
use strata_engine::small_file;
use strata_node_api::ScrubReport;

const FILE: &str = "SCRUB";

/// Maximum number of findings that a pass keeps the text of.
const FINDINGS_MAX: usize = 8;

/// The slowest and the fastest pace, in bytes a second. The fastest reads 38 TB in a week.
const RATES: (u64, u64) = (4 << 20, 64 << 20);

/// The slowest pace on a disk that has shown damage, in bytes a second.
pub(super) const URGENT_RATE: u64 = 32 << 20;

/// Times are milliseconds since the Unix epoch.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The last complete pass, and when it ended.
    pub(super) last: Option<(Pass, u64)>,
    pub(super) current: Option<Pass>,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Pass {
    pub(super) started_ms: u64,
    /// Shard, generation and number of the last file that was verified.
    pub(super) cursor: Option<(ShardId, u64, u64)>,
    pub(super) done_bytes: u64,
    pub(super) total_bytes: u64,
    pub(super) is_urgent: bool,
    damaged_files: u64,
    findings: Vec<String>,
}

impl Pass {
    pub(super) fn new(started_ms: u64, total_bytes: u64, is_urgent: bool) -> Pass {
        Pass { started_ms, total_bytes, is_urgent, ..Pass::default() }
    }

    pub(super) fn add_finding(&mut self, finding: String) {
        (self.damaged_files, self.is_urgent) = (self.damaged_files + 1, true);
        self.findings.push(finding);
        self.findings.truncate(FINDINGS_MAX);
    }

    /// Its pace, in bytes a second. It aims at half the interval, which leaves time for growth and restarts.
    pub(super) fn rate(&self, interval_ms: u64) -> u64 {
        (self.total_bytes.saturating_mul(2_000) / interval_ms).clamp(if self.is_urgent { URGENT_RATE } else { RATES.0 }, RATES.1)
    }
}

impl Progress {
    pub(super) fn load(data_dir: &Path) -> Option<Progress> {
        Progress::decode(&fs::read(data_dir.join(FILE)).ok()?)
    }

    pub(super) fn store(&self, data_dir: &Path) -> io::Result<()> {
        small_file::replace(&data_dir.join(FILE), &self.encode())
    }

    /// Forgets the findings about files that were replaced, so that a pass begins at once.
    pub fn reset(data_dir: &Path) -> io::Result<()> {
        Progress::default().store(data_dir)
    }

    /// None if it is damaged, or of another version.
    pub fn decode(bytes: &[u8]) -> Option<Progress> {
        let (_, json) = std::str::from_utf8(bytes).ok()?.split_once('\n').filter(|(first, json)| *first == header(json))?;
        serde_json::from_str(json).ok()
    }

    /// The bytes of the file.
    pub fn encode(&self) -> Vec<u8> {
        let json = serde_json::to_string(self).expect("plain data is JSON");
        format!("{}\n{json}", header(&json)).into_bytes()
    }

    /// Whether the next pass shall begin. `is_suspect` says that something else has found damage since the last one began.
    pub(super) fn is_due(&self, now_ms: u64, interval_ms: u64, is_suspect: bool) -> bool {
        /// Urgent passes take at most one part in so many of the time, however often damage is found.
        const URGENT_SHARE: u64 = 5;
        let Some((last, ended_ms)) = &self.last else { return true };
        // A clock that was set back must not put the pass off.
        let Some(elapsed_ms) = now_ms.checked_sub(last.started_ms) else { return true };
        let has_rested = !last.is_urgent || elapsed_ms / URGENT_SHARE >= ended_ms.saturating_sub(last.started_ms);
        elapsed_ms >= interval_ms || (is_suspect && has_rested)
    }

    pub(super) fn status(&self, interval_millis: u64) -> ScrubStatus {
        let none = Pass::default();
        let (last, current) = (self.last.as_ref().map_or(&none, |(last, _)| last), self.current.as_ref().unwrap_or(&none));
        let report = ScrubReport {
            interval_millis,
            completed_millis: self.last.as_ref().map(|(_, ended_ms)| *ended_ms),
            damaged_files: last.damaged_files,
            findings: last.findings.clone(),
            done_bytes: current.done_bytes,
            total_bytes: current.total_bytes.max(current.done_bytes),
        };
        ScrubStatus { since_ms: report.completed_millis.unwrap_or(current.started_ms), report }
    }
}

fn header(json: &str) -> String {
    format!("v1 {:08x}", crc32c::crc32c(json.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const WEEK_MS: u64 = 7 * 24 * 3_600_000;

    #[test]
    fn a_pass_is_due_by_the_interval_by_damage_and_by_a_clock_that_went_back() {
        let after = |is_urgent| Progress { last: Some((Pass::new(1_000, 0, is_urgent), 1_100)), current: None };
        for (was_urgent, now_ms, is_suspect, is_due) in [
            (false, 999 + WEEK_MS, false, false),
            (false, 1_000 + WEEK_MS, false, true),
            (false, 999, false, true),
            (false, 1_100, true, true),
            (true, 1_499, true, false),
            (true, 1_500, true, true),
        ] {
            assert_eq!(after(was_urgent).is_due(now_ms, WEEK_MS, is_suspect), is_due, "at {now_ms}");
        }
    }

    #[test]
    fn the_pace_follows_the_size_within_bounds() {
        let rates = [1 << 30, 10 << 40, 100 << 40].map(|bytes| Pass::new(0, bytes, false).rate(WEEK_MS) >> 20);
        assert_eq!(rates, [4, 34, 64]);
    }

    #[test]
    fn files_of_version_1_mean_what_they_meant() {
        let folder = tempfile::tempdir().expect("a folder");
        strata_golden::check_fixture("testdata/format/v1/scrub_positions.txt", |encoding| {
            fs::write(folder.path().join(FILE), encoding.replace("\\n", "\n")).expect("it is written");
            format!("{:?}", Progress::load(folder.path()).expect("an old position loads"))
        });
    }

    #[test]
    fn a_file_with_a_flipped_bit_is_ignored() {
        let folder = tempfile::tempdir().expect("a folder");
        let progress = Progress { last: None, current: Some(Pass { cursor: Some((ShardId(7), 1, 12)), ..Pass::new(5, 9, true) }) };
        progress.store(folder.path()).expect("it is written");
        assert_eq!(Progress::load(folder.path()), Some(progress));
        let whole = fs::read(folder.path().join(FILE)).expect("a file");
        for place in 0..whole.len() {
            let mut bytes = whole.clone();
            bytes[place] ^= 1;
            fs::write(folder.path().join(FILE), bytes).expect("it is written");
            assert_eq!(Progress::load(folder.path()), None, "byte {place}");
        }
    }
}
