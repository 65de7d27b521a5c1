//! Runs `undo`: starts its Job, shows what that would change, asks, and lets it go on.
//!
//! ```text
//! Job ─► scratch copy ─► compare ─► waits for a file ─► merge
//!                                        ▲
//!                         yes ─► ConfigMap of the Job's name
//! ```
//!
//! The approval is an object, so a pod that replaces a killed one goes on without this command. Until the approval, any end deletes the Job.

use crate::{
    Result,
    arguments::Undo,
    jobs::location,
    kubectl::{Kubectl, name},
    limits::{ARCHIVE_DEADLINE, FAILED_POLLS_MAX, POLL, UNDO_LINES},
    terminal::{agrees, note},
    views::undo::{Phase, REVERSAL, Report, Undone, job, reversal},
};
use jiff::Timestamp;
use serde_json::{Value, json};
use strata_crds::KVCluster;
use tokio::time::{Interval, MissedTickBehavior, interval, timeout};

pub async fn run(kubectl: &Kubectl, arguments: &Undo) -> Result<Undone> {
    let cluster = kubectl.cluster(&arguments.target).await?;
    let path = location(&cluster)?.path;
    let sets: Value = kubectl.get(&["statefulsets", &format!("--selector=strata.dev/cluster={}", name(&cluster))]).await?;
    let job_name = format!("{:.45}-undo-{:x}", name(&cluster), Timestamp::now().as_millisecond());
    let manifest = job::manifest(&job_name, arguments, &cluster, &sets["items"][0], &path)?;
    if let Some(time) = arguments.time {
        await_archive(kubectl, arguments, time).await?;
    }
    let object = kubectl.create(&manifest).await?;
    note(&format!("{object} created; it restores a scratch copy, and compares it with the table"));
    let mut follower = Follower { kubectl, arguments, cluster: &cluster, job_name: &job_name, reversal: None, shown: String::new() };
    let ended = tokio::select! {
        biased;
        _ = tokio::signal::ctrl_c() => Err("interrupted".to_owned()),
        ended = timeout(arguments.timeout, follower.follow()) => ended.unwrap_or_else(|_| Err("not done within --timeout".to_owned())),
    };
    if follower.reversal.is_some() {
        let state =
            format!("some keys may have changed; `kubectl logs {object}` shows whether it goes on, and the same command finishes it");
        return ended.map_err(|why| format!("{why}; {state}"));
    }
    if let Err(error) = kubectl.run(&["delete", &object, "--wait=false"]).await {
        note(&format!("warning: cannot delete {object}: {error}"));
    }
    ended.map_err(|why| format!("{why}; nothing was changed"))
}

fn polls() -> Interval {
    let mut polls = interval(POLL);
    polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
    polls
}

/// A recent time may not be in the bucket yet.
async fn await_archive(kubectl: &Kubectl, arguments: &Undo, time: Timestamp) -> Result<()> {
    let (mut polls, mut latest) = (polls(), None);
    let reached = async {
        for nth in 0.. {
            polls.tick().await;
            latest = kubectl.cluster(&arguments.target).await?.status.and_then(|status| status.recovery?.latest).map(|latest| latest.0);
            match latest {
                Some(latest) if latest >= time => break,
                Some(latest) if time.duration_since(latest).unsigned_abs() > 2 * ARCHIVE_DEADLINE => return Ok(false),
                _ if nth == 0 => note(&format!("waiting for the archive to reach {time}")),
                _ => {}
            }
        }
        Ok::<bool, String>(true)
    };
    if timeout(ARCHIVE_DEADLINE, reached).await.unwrap_or(Ok(false))? {
        return Ok(());
    }
    let reach = latest.map_or_else(|| "has nothing to restore yet".to_owned(), |latest| format!("reaches only to {latest}"));
    Err(format!("the archive {reach}, and --time is {time}: check the time and its zone, and kubectl strata status"))
}

struct Follower<'a> {
    kubectl: &'a Kubectl,
    arguments: &'a Undo,
    cluster: &'a KVCluster,
    job_name: &'a str,
    /// From the approval on: the command that undoes this one.
    reversal: Option<String>,
    /// The last line of progress.
    shown: String,
}

impl Follower<'_> {
    async fn follow(&mut self) -> Result<Undone> {
        let (mut polls, mut failed_polls) = (polls(), 0);
        loop {
            polls.tick().await;
            let (job, pod, report) = match self.look().await {
                Ok(seen) => seen,
                Err(error) if failed_polls == FAILED_POLLS_MAX => return Err(error),
                Err(_) => {
                    failed_polls += 1;
                    continue;
                }
            };
            failed_polls = 0;
            match Phase::of(&job, &pod, &report) {
                Phase::Failed(why) => return Err(why),
                Phase::Done => return Ok(Undone::new(report, self.reversal.clone())),
                Phase::AwaitsApproval if self.reversal.is_none() => self.ask(&job, &pod, &report).await?,
                Phase::AwaitsApproval => {}
                Phase::Running(progress) if progress != self.shown => {
                    note(&progress);
                    self.shown = progress;
                }
                Phase::Running(_) => {}
            }
        }
    }

    /// The Job, its newest pod, and what that has said.
    async fn look(&self) -> Result<(Value, Value, Report)> {
        let job: Value = self.kubectl.get(&["job", self.job_name]).await?;
        let pods: Value = self.kubectl.get(&["pods", &format!("--selector=batch.kubernetes.io/job-name={}", self.job_name)]).await?;
        let pods = pods["items"].as_array().into_iter().flatten();
        let pod = pods.max_by_key(|pod| pod["metadata"]["creationTimestamp"].as_str()).cloned().unwrap_or_default();
        let log = match pod["metadata"]["name"].as_str().filter(|_| job::has_log(&pod)) {
            Some(pod) => self.kubectl.run(&["logs", pod, "--container", job::MERGE, &format!("--tail={UNDO_LINES}")]).await?,
            None => String::new(),
        };
        Ok((job, pod, Report::of(&log)))
    }

    async fn ask(&mut self, job: &Value, pod: &Value, report: &Report) -> Result<()> {
        report.lines.iter().for_each(|line| note(line));
        let question = format!("Change these keys of table {} in {}?", self.arguments.table, name(self.cluster));
        if !self.arguments.yes && !agrees(&question).await {
            return Err("not approved".to_owned());
        }
        let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": self.job_name, "uid": job["metadata"]["uid"]});
        let metadata = json!({"name": self.job_name, "ownerReferences": [owner]});
        let approval = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {job::APPROVAL: "yes"}});
        // From here on the Job may write, even if the answer to the request is lost.
        self.reversal = Some(String::new());
        let created = self.kubectl.create_and_get(&approval).await?;
        let moment = created["metadata"]["creationTimestamp"].as_str().unwrap_or_default();
        let command = self.reversal.insert(reversal(self.kubectl, self.arguments, name(self.cluster), moment));
        note(&format!("approved; the Job goes on if this command ends. {REVERSAL}\n  {command}"));
        // A change of its pod makes the kubelet mount the approval now, instead of within a minute.
        let pod = pod["metadata"]["name"].as_str().unwrap_or_default();
        let _ = self.kubectl.run(&["annotate", "pod", pod, "--overwrite", "strata.dev/approved=true"]).await;
        Ok(())
    }
}
