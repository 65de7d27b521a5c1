//! Progress and results of the commands that take long.

use super::{View, fields, interval, section, size};
use serde::Serialize;
use strata_crds::{JobPhase, KVBackup, KVCluster, KVRestore, Problem, RestorePlan};

const NOT_SEEN: &str = "waiting for the operator";

#[derive(Debug, PartialEq)]
pub enum Step {
    Running { percent: u64, message: String },
    Done,
    Failed(String),
}

/// An object that can be waited for.
pub trait Job {
    fn step(&self) -> Step;
}

fn step(phase: JobPhase, problem: Option<Problem>, percent: u64, doing: &str) -> Step {
    let doing = if phase == JobPhase::Pending { NOT_SEEN } else { doing };
    let message = problem.map_or_else(|| doing.to_owned(), |problem| format!("{:?}: {}", problem.class, problem.message));
    match phase {
        JobPhase::Complete => Step::Done,
        JobPhase::Failed => Step::Failed(message),
        JobPhase::Pending | JobPhase::Running | JobPhase::Waiting => Step::Running { percent, message },
    }
}

impl Job for KVBackup {
    fn step(&self) -> Step {
        let status = self.status.clone().unwrap_or_default();
        let shards = status.shards.as_deref().unwrap_or("no");
        let percent = shards.split_once('/').and_then(|(done, all)| (done.parse::<u64>().ok()? * 100).checked_div(all.parse().ok()?));
        step(status.phase, status.problem, percent.unwrap_or(0), &format!("{shards} shards are in the bucket"))
    }
}

impl Job for KVRestore {
    fn step(&self) -> Step {
        let status = self.status.clone().unwrap_or_default();
        // The operator would wait for a mistyped path or store to appear. Asking for a plan again costs nothing.
        let phase = if status.problem.is_some() { JobPhase::Failed } else { status.phase };
        step(phase, status.problem, 0, "reading the bucket")
    }
}

impl Job for KVCluster {
    fn step(&self) -> Step {
        let Some(status) = self.status.as_ref().filter(|status| self.metadata.generation == Some(status.observed_generation)) else {
            return Step::Running { percent: 0, message: NOT_SEEN.to_owned() };
        };
        if status.conditions.iter().any(|condition| condition.type_ == "Progressing" && condition.status == "False") {
            return Step::Done;
        }
        let copied: u64 = status.work.iter().filter_map(|work| u64::try_from(work.percent?).ok()).sum();
        match copied.checked_div(status.work.len() as u64) {
            Some(percent) => Step::Running { percent, message: format!("replicas being copied: {}", status.work.len()) },
            None => Step::Running { percent: 0, message: status.waiting.first().map_or("in progress", String::as_str).to_owned() },
        }
    }
}

impl View for KVBackup {
    fn text(&self) -> String {
        let status = self.status.clone().unwrap_or_default();
        fields([
            ("Backup", self.metadata.name.clone()),
            ("Time", status.time.map(|time| time.0.to_string())),
            ("Size", Some(size(status.bytes_total))),
            ("Store", status.object_store),
            ("Path", status.path),
        ])
    }
}

impl View for RestorePlan {
    fn text(&self) -> String {
        fields([
            ("Incarnation", Some(self.parent.clone())),
            ("Last write", Some(self.reachable.as_ref().map_or_else(|| "none".to_owned(), |time| time.0.to_string()))),
            ("Shards", Some(self.shards.to_string())),
            ("Checkpoints", Some(size(self.checkpoint_bytes))),
            ("Log to replay", Some(size(self.log_bytes))),
        ]) + &section("Gaps", &self.gaps)
            + &section(
                "Transactions across shards that may come back in part",
                self.torn.iter().map(|torn| interval(torn) + "; --consistent ends before them"),
            )
    }
}

#[derive(Serialize)]
pub struct Bundle {
    pub folder: String,
    pub files: Vec<String>,
    /// What could not be fetched, and why.
    pub missing: Vec<String>,
}

impl View for Bundle {
    fn text(&self) -> String {
        format!("Wrote {} files to {}.\n", self.files.len(), self.folder) + &section("Missing", &self.missing)
    }
}
