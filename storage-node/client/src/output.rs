//! Results on standard output, progress on standard error. A closed output is no failure: the exit code remains.

use crate::{key::Key, limits::EXAMPLES_MAX};
use std::{collections::BTreeMap, fmt::Display, io::Write};

/// Writes a line of progress, or an error, behind the name of the program.
pub fn log(line: impl Display) {
    let path = std::path::PathBuf::from(std::env::args_os().next().unwrap_or_default());
    let _ = writeln!(std::io::stderr(), "{}: {line}", path.file_name().unwrap_or_default().display());
}

/// Writes a line of the result.
pub fn say(line: impl Display) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

pub fn size(bytes: u64) -> String {
    let (shift, unit) = [(30, "GiB"), (20, "MiB")].into_iter().find(|(shift, _)| bytes >> shift > 0).unwrap_or((10, "KiB"));
    format!("{:.1} {unit}", bytes as f64 / f64::from(1 << shift))
}

/// Keys counted by reason, with the names of the first ones.
#[derive(Default)]
pub struct Tally(BTreeMap<String, (usize, Vec<String>)>);

impl Tally {
    pub fn add(&mut self, reason: &str, key: &Key) {
        let (count, examples) = self.0.entry(reason.to_owned()).or_default();
        *count += 1;
        if examples.len() < EXAMPLES_MAX {
            examples.push(key.to_string());
        }
    }

    pub fn total(&self) -> usize {
        self.0.values().map(|(count, _)| count).sum()
    }

    /// Writes one line of the result for each reason.
    pub fn say(&self, heading: &str) {
        for (reason, (count, examples)) in &self.0 {
            say(format!("{heading}: {reason} ({count}): {}{}", examples.join(", "), if *count > examples.len() { ", …" } else { "" }));
        }
    }
}
