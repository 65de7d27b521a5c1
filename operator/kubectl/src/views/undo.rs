//! What the Job of an undo is doing, by its pod and its log, and the result.

pub mod job;

use super::View;
use crate::{arguments::Undo, kubectl::Kubectl};
use serde::Serialize;
use serde_json::Value;

/// What the progress and the errors of `strata-follow` begin with. Its other lines are results.
const PROGRESS: &str = "strata-follow: ";

/// What stands before the command that undoes an undo.
pub const REVERSAL: &str = "To undo it, together with later writes of clients to these keys:";

/// The end of the log of `strata-follow copy --merge`.
#[derive(Default)]
pub struct Report {
    /// The results since the last wait for approval, or else those before it.
    pub lines: Vec<String>,
    progress: Option<String>,
    awaits_approval: bool,
}

impl Report {
    pub fn of(log: &str) -> Report {
        let mut report = Report::default();
        for line in log.lines() {
            if std::mem::take(&mut report.awaits_approval) {
                report.lines.clear();
            }
            match line.strip_prefix(PROGRESS) {
                Some(progress) => report.progress = Some(progress.to_owned()),
                None if line.starts_with("waiting for approval") => report.awaits_approval = true,
                // That of a later pod lies within the undo, so the plugin names its own.
                None if line.starts_with("the state before this merge") => {}
                None => report.lines.push(line.to_owned()),
            }
        }
        report
    }
}

#[derive(Debug, PartialEq)]
pub enum Phase {
    /// With a line of progress.
    Running(String),
    AwaitsApproval,
    Done,
    Failed(String),
}

impl Phase {
    /// `pod` is the Job's newest, or null.
    pub fn of(job: &Value, pod: &Value, report: &Report) -> Phase {
        let has =
            |kind: &str| items(&job["status"]["conditions"]).find(|condition| condition["type"] == kind && condition["status"] == "True");
        let (scratch, merge) = (&pod["status"]["initContainerStatuses"][0], &pod["status"]["containerStatuses"][0]);
        let crash = &scratch["lastState"]["terminated"];
        if has("Complete").is_some() {
            return Phase::Done;
        }
        // Kubernetes would start it again and again.
        if crash["reason"] == "OOMKilled" {
            return Phase::Failed("the scratch copy has run out of memory: raise --memory".to_owned());
        }
        if crash["exitCode"] == 1 || crash["exitCode"] == 2 {
            let words = text(&crash["message"]).lines().next_back().unwrap_or_default();
            return Phase::Failed(format!("the scratch copy fails: {}", words.replace("--at", "--time")));
        }
        if let Some(failed) = has("Failed") {
            return Phase::Failed(match merge["state"]["terminated"]["exitCode"].as_i64() {
                Some(1) => report.lines.iter().chain(&report.progress).map(String::as_str).collect::<Vec<_>>().join("\n"),
                Some(2) => "the cluster's image cannot merge: upgrade the cluster".to_owned(),
                _ => format!("the Job has failed: {} {}", text(&failed["message"]), text(&pod["status"]["message"])).trim_end().to_owned(),
            });
        }
        if report.awaits_approval && merge["state"]["running"].is_object() {
            return Phase::AwaitsApproval;
        }
        let unscheduled = items(&pod["status"]["conditions"]).find(|condition| condition["reason"] == "Unschedulable");
        let obstacles = unscheduled.into_iter().chain([scratch, merge].map(|container| &container["state"]["waiting"]));
        let obstacle = obstacles.filter_map(|cause| cause["message"].as_str()).next().map(|why| format!("the pod waits: {why}"));
        let starting = if pod.is_null() { "the Job has no pod yet; if that lasts, see kubectl describe job" } else { "the pod starts" };
        Phase::Running(obstacle.or(report.progress.clone()).unwrap_or_else(|| starting.to_owned()))
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The result of an undo, or of its dry run.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Undone {
    /// Numbers of keys, as the last pod has found them.
    differences: Option<Differences>,
    /// What that pod says.
    report: Vec<String>,
    /// The command that undoes it; none if nothing was changed.
    undo_command: Option<String>,
}

#[derive(Serialize)]
struct Differences {
    add: u64,
    change: u64,
    delete: u64,
    keep: u64,
}

impl Undone {
    pub fn new(report: Report, undo_command: Option<String>) -> Undone {
        let compared = report.lines.iter().find_map(|line| line.strip_prefix("compared: ")).unwrap_or_default();
        let numbers: Vec<u64> = compared.split(' ').filter_map(|word| word.parse().ok()).collect();
        let differences = numbers.try_into().ok().map(|[add, change, delete, keep]: [u64; 4]| Differences { add, change, delete, keep });
        Undone { differences, report: report.lines, undo_command }
    }
}

impl View for Undone {
    fn text(&self) -> String {
        let end = self.undo_command.as_ref().map_or_else(|| "nothing was changed".to_owned(), |command| format!("{REVERSAL}\n  {command}"));
        self.report.iter().chain([&end]).map(|line| format!("{line}\n")).collect()
    }
}

/// The command that brings the same keys back to a moment before the undo. It must delete, even if the undo did not.
pub fn reversal(kubectl: &Kubectl, undo: &Undo, cluster: &str, moment: &str) -> String {
    let flags = [
        ("time", Some(moment)),
        ("prefix", undo.prefix.as_deref()),
        ("table", Some(&*undo.table).filter(|table| *table != strata_crds::DEFAULT_TABLE)),
        ("user", undo.user.as_deref()),
        ("password-secret", undo.password_secret.as_deref()),
        ("tls-secret", undo.tls_secret.as_deref()),
        ("memory", Some(&*undo.memory).filter(|memory| *memory != "2Gi")),
        ("scratch-class", undo.scratch_class.as_deref()),
        ("scratch-size", undo.scratch_size.as_deref()),
        ("namespace", kubectl.namespace.as_deref()),
        ("context", kubectl.context.as_deref()),
        ("kubeconfig", kubectl.kubeconfig.as_deref()),
    ];
    let mut command = format!("kubectl strata undo {cluster}");
    command.extend(flags.into_iter().filter_map(|(flag, value)| Some(format!(" --{flag}={}", quoted(value?)))));
    command.extend(undo.pod_label.iter().map(|(name, value)| format!(" --pod-label={}", quoted(&format!("{name}={value}")))));
    command.extend(undo.rate.map(|rate| format!(" --rate={rate}")));
    command + if undo.all_keys { " --all-keys" } else { "" }
}

/// A word for a shell.
fn quoted(word: &str) -> String {
    let is_plain = word.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_./:=".contains(letter));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests;
