//! `make alerts`: each fault of the chaos test fires its alert within two minutes, and no other; a quiet cluster fires none.
//!
//! Rules and scrape interval are the chart's. A fault is held for the whole two minutes, under light load. Each has a Prometheus of its own,
//! since alerts for restarts go on firing for ten minutes.

use super::{
    super::play::Stage,
    evidence::Evidence,
    schedule::{Fault, Victim},
    stage::KubernetesStage,
};
use crate::{
    failure::Failure,
    harness::{
        kubernetes::{
            kube::Kube,
            lab::Lab,
            prometheus::{self, Prometheus, text},
        },
        wait,
    },
    place::repository,
    say::say,
    workload::trickle,
};
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

/// Within this time a fault must fire its alert.
const BAR: Duration = Duration::from_secs(120);

/// What is done to the cluster.
enum Trial {
    Fault(Fault),
    Loss,
    Quiet,
}

/// Each trial with its name and its alert.
const TRIALS: [(&str, Trial, Option<&str>); 11] = [
    ("pod", Trial::Fault(Fault::Pod { victim: Victim::Leader }), Some("StrataNodeRestarted")),
    ("api-server", Trial::Fault(Fault::ApiServer), Some("StrataOperatorNotReady")),
    ("kubelet", Trial::Fault(Fault::Kubelet { machine: 2 }), Some("StrataPodNotReady")),
    ("partition", Trial::Fault(Fault::CutBetween { one: 0, other: 1 }), Some("StrataNodesPartitioned")),
    ("disk", Trial::Fault(Fault::Disk { machine: 1 }), Some("StrataVolumeReplaced")),
    ("operator", Trial::Fault(Fault::Operator), Some("StrataOperatorRestarted")),
    ("frozen", Trial::Fault(Fault::Frozen { machine: 0 }), Some("StrataNodeDown")),
    ("cut", Trial::Fault(Fault::Cut { machine: 1 }), Some("StrataNodeDown")),
    ("all-pods", Trial::Fault(Fault::Pod { victim: Victim::All }), Some("StrataNodeRestarted")),
    ("loss", Trial::Loss, Some("StrataClusterDown")),
    ("quiet", Trial::Quiet, None),
];

/// The names of all trials.
pub fn names() -> Vec<&'static str> {
    TRIALS.iter().map(|(name, ..)| *name).collect()
}

/// Within a lab: plays the trials named in `only`, or all, and prints a line for each. Whether all passed.
pub async fn run(lab: &str, only: &[String], quiet: Duration) -> Result<bool, Failure> {
    let mut stage = KubernetesStage::found(Lab::of(lab), Arc::new(Evidence::new()?), Arc::default()).await?;
    let (mut passed, mut failed) = (0, 0);
    for (name, trial, alert) in TRIALS.iter().filter(|(name, ..)| only.is_empty() || only.iter().any(|wanted| wanted == name)) {
        let length = if alert.is_some() { BAR } else { quiet };
        let fired = match play(&mut stage, trial, length).await {
            Ok(fired) => fired,
            Err(failure) => return Err(failure.and(&stage.autopsy().await)),
        };
        let is_well = fired.keys().map(String::as_str).eq(*alert);
        *(if is_well { &mut passed } else { &mut failed }) += 1;
        let (verdict, expected) = (if is_well { "ok" } else { "FAILED" }, alert.unwrap_or("none"));
        say(format!("alerts: {name} {verdict} watched={}s expected={expected} fired_after_seconds={fired:?}", length.as_secs()));
    }
    // A bucket that somebody writes to cannot be removed.
    Lab::of(lab).stop_s3().await?;
    say(format!("alerts: {passed} passed, {failed} failed"));
    Ok(failed == 0)
}

/// Plays a trial until the cluster is whole again; which alerts fired, and after how many seconds.
async fn play(stage: &mut KubernetesStage, trial: &Trial, length: Duration) -> Result<BTreeMap<String, u64>, Failure> {
    let _load = trickle::start(stage.endpoints());
    let kube = Kube::connect().await?;
    // Pods are marked as not ready only when their machine changes to that state, in which the trial before may have left it.
    let wait = async || {
        kube.kubectl(&["wait", "nodes", "--all", "--for=condition=Ready", "--timeout=20s"]).await.map_err(|failure| failure.to_string())
    };
    wait::until(BAR, "all machines are Ready", wait).await?;
    let prometheus = Prometheus::start(&kube, &prometheus::render("rules.enabled=true").await?).await?;
    prometheus.until_data(r#"strata_command_duration_seconds_count{access="write"} > 0"#).await?;
    // An alert that is pending since the trial before would fire early, or without the fault.
    prometheus.until_data("min(strata_cluster_pod_ready) == 1 unless on () ALERTS").await?;
    let begun = Instant::now();
    match trial {
        Trial::Fault(fault) => Failure::unless(stage.begin(fault).await?, || format!("this machine cannot inflict {fault:?}"))?,
        Trial::Loss => stage.lose_everything().await?,
        Trial::Quiet => {}
    }
    let fired = watch(&prometheus, begun, length).await?;
    match trial {
        Trial::Fault(fault) => stage.end(fault).await?,
        Trial::Loss => drop(stage.restore().await?),
        Trial::Quiet => {}
    }
    stage.until_whole().await?;
    Ok(fired)
}

async fn watch(prometheus: &Prometheus, begun: Instant, length: Duration) -> Result<BTreeMap<String, u64>, Failure> {
    let mut fired = BTreeMap::new();
    while begun.elapsed() < length {
        for alert in prometheus.firing().await? {
            let runbook = text(&alert["annotations"]["runbook_url"]);
            Failure::unless(repository().join(runbook).is_file(), || format!("an alert links to no runbook: {alert}"))?;
            fired.entry(text(&alert["labels"]["alertname"]).to_owned()).or_insert_with(|| {
                say(format!("  {} {runbook}", text(&alert["annotations"]["summary"])));
                begun.elapsed().as_secs()
            });
        }
        wait::pause(Duration::from_secs(2)).await;
    }
    Ok(fired)
}
