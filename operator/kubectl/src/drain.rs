//! Runs `drain`. [`crate::views::drain`] decides whether a quorum needs the machine.
//!
//! ```text
//! check ─► try the changes as a dry run ─► cordon ─► check again ─► delete the pods ─► wait until they have ended
//!                                                        └─► refused: uncordon
//! ```
//!
//! A disruption budget counts pods, and lets only one of a cluster go. So the first pod is evicted, which closes the budget for whoever
//! else drains meanwhile, and the others are deleted.

use crate::{
    Result, arguments,
    kubectl::{Kubectl, from_json},
    limits::{CALLS_MAX, DRAIN_CHECKS_MAX, MACHINES_NAMED_MAX, POLL},
    terminal::note,
    views::drain::{Cluster, Drain, Facts, LABEL_CLUSTER, Pod},
};
use futures_util::{StreamExt, stream};
use serde::Deserialize;
use serde_json::{Value, json};
use std::{collections::BTreeMap, time::Duration};
use strata_node_api::REPLICAS_PATH;
use tokio::time::{Interval, MissedTickBehavior, interval, timeout};

const UNCHANGED: &str = "nothing was changed";

/// In an error of kubectl: a right is missing.
const FORBIDDEN: &str = "(Forbidden)";

/// In an error of kubectl: a disruption budget refuses.
const BUDGET_CLOSED: &str = "(TooManyRequests)";

/// Has the API server check rights and admission, and store nothing.
const DRY_RUN: &str = "--dry-run=server";
const REAL_RUN: &str = "--dry-run=none";

pub async fn run(kubectl: &Kubectl, arguments: &arguments::Drain) -> Result<Drain> {
    // What an error has to say about the machine.
    let mut state = UNCHANGED.to_owned();
    let result = tokio::select! {
        biased;
        _ = tokio::signal::ctrl_c() => Err("interrupted".to_owned()),
        result = drain(kubectl, arguments, &mut state) => result,
    };
    result.map_err(|why| format!("{why}\n{state}"))
}

async fn drain(kubectl: &Kubectl, arguments: &arguments::Drain, state: &mut String) -> Result<Drain> {
    let machine = arguments.machine.rsplit('/').next().unwrap_or_default();
    let mut facts = check(kubectl, machine).await?;
    let was_cordoned = facts.is_cordoned();
    if !was_cordoned {
        set_cordon(kubectl, machine, true, DRY_RUN).await?;
    }
    delete(kubectl, &facts, DRY_RUN).await?;
    if !arguments.dry_run {
        let halfway = format!("the same command continues from here, and kubectl uncordon {machine} undoes it");
        if !was_cordoned {
            *state = format!("{machine} may be cordoned; {halfway}");
            set_cordon(kubectl, machine, true, REAL_RUN).await?;
        }
        // Until the cordon, another pod could arrive, and another drain could not see this one.
        facts = match check(kubectl, machine).await {
            Err(why) if !was_cordoned && set_cordon(kubectl, machine, false, REAL_RUN).await.is_ok() => {
                *state = format!("{machine} was uncordoned again, and no pod was deleted");
                return Err(why);
            }
            checked => checked?,
        };
        *state = format!("{machine} is cordoned; {halfway}");
        delete(kubectl, &facts, REAL_RUN).await?;
        until_ended(kubectl, &facts, arguments.timeout).await?;
    }
    let pods = facts.pods().map(|pod| format!("{}/{}", pod.namespace, pod.name)).collect();
    Ok(Drain { machine: machine.to_owned(), is_dry_run: arguments.dry_run, was_cordoned, pods })
}

/// Returns facts that allow the drain.
async fn check(kubectl: &Kubectl, machine: &str) -> Result<Facts> {
    let (mut polls, mut obstacles) = (polls(), Vec::new());
    for _ in 0..DRAIN_CHECKS_MAX {
        polls.tick().await;
        let (facts, warnings) = observe(kubectl, machine).await?;
        if facts.obstacles().is_empty() {
            return Ok(facts);
        }
        obstacles = [facts.obstacles(), warnings].concat();
    }
    Err(format!("cannot drain {machine}:\n  {}", obstacles.join("\n  ")))
}

/// Also returns the error of each pod that did not answer.
async fn observe(kubectl: &Kubectl, machine: &str) -> Result<(Facts, Vec<String>)> {
    // Machines come before pods: another drain may uncordon its machine, but the pods that it deleted then show as down.
    let machines = machines(kubectl).await?;
    if !machines.contains_key(machine) {
        let names = Vec::from_iter(machines.keys().map(String::as_str)).join(", ");
        let remedy = if machines.len() > MACHINES_NAMED_MAX { "see kubectl get nodes".to_owned() } else { format!("name one of {names}") };
        return Err(format!("there is no machine {machine}: {remedy}"));
    }
    let mut clusters: BTreeMap<String, Cluster> = BTreeMap::new();
    for pod in pods(kubectl, &[]).await? {
        let name = format!("{}/{}", pod.namespace, pod.cluster);
        clusters.entry(name.clone()).or_insert_with(|| Cluster { name, ..Cluster::default() }).pods.push(pod);
    }
    clusters.retain(|_, cluster| cluster.pods.iter().any(|pod| pod.machine == machine));
    for declared in list(kubectl, "kvclusters.strata.dev", &["--all-namespaces"]).await? {
        let [namespace, name] = ["namespace", "name"].map(|field| declared["metadata"][field].as_str().unwrap_or_default());
        if let Some(cluster) = clusters.get_mut(&format!("{namespace}/{name}")) {
            cluster.is_rolling_out = !declared["status"]["update"].is_null();
        }
    }
    let mut errors = Vec::new();
    for Cluster { name, pods, replicas, .. } in clusters.values_mut() {
        let ask = async |pod: &Pod| {
            let page = kubectl.page(&pod.namespace, &pod.name, REPLICAS_PATH).await;
            (pod.name.clone(), page.and_then(|page| from_json(&page)))
        };
        let placed = pods.iter().filter(|pod| !pod.machine.is_empty());
        for (pod, answer) in stream::iter(placed).map(ask).buffered(CALLS_MAX).collect::<Vec<_>>().await {
            if let Some(why) = answer.as_ref().err().filter(|why| why.contains(FORBIDDEN)) {
                return Err(explain(&format!("ask the nodes of {name}"), why, "get pods/proxy"));
            }
            errors.extend(answer.as_ref().err().map(|error| format!("{name}: asking {pod} failed: {error}")));
            replicas.insert(pod, answer.ok());
        }
    }
    let cordoned = machines.into_iter().filter_map(|(name, is_cordoned)| is_cordoned.then_some(name)).collect();
    Ok((Facts { machine: machine.to_owned(), cordoned, clusters: clusters.into_values().collect() }, errors))
}

/// All machines, and whether each is cordoned.
pub async fn machines(kubectl: &Kubectl) -> Result<BTreeMap<String, bool>> {
    let read = |node: &Value| (node["metadata"]["name"].as_str().unwrap_or_default().to_owned(), node["spec"]["unschedulable"] == true);
    Ok(list(kubectl, "nodes", &[]).await?.iter().map(read).collect())
}

/// The storage nodes of all namespaces.
async fn pods(kubectl: &Kubectl, flags: &[&str]) -> Result<Vec<Pod>> {
    let selector = format!("--selector={LABEL_CLUSTER},app.kubernetes.io/name=strata,app.kubernetes.io/managed-by=strata-operator");
    Ok(list(kubectl, "pods", &[&["--all-namespaces", &selector], flags].concat()).await?.iter().map(Pod::of).collect())
}

async fn list(kubectl: &Kubectl, kind: &str, flags: &[&str]) -> Result<Vec<Value>> {
    #[derive(Deserialize)]
    struct List {
        items: Vec<Value>,
    }
    let list = kubectl.get::<List>(&[&[kind], flags].concat()).await;
    list.map(|list| list.items)
        .map_err(|why| explain(&format!("list {kind}"), &why, &format!("list {kind} in the whole Kubernetes cluster")))
}

/// A patch, because `kubectl cordon` can fail with the exit code 0.
async fn set_cordon(kubectl: &Kubectl, machine: &str, is_cordoned: bool, mode: &str) -> Result<()> {
    let patch = json!({"spec": {"unschedulable": is_cordoned}}).to_string();
    let patched = kubectl.run(&["patch", "node", machine, "--type=merge", "--patch", &patch, mode]).await;
    patched.map(drop).map_err(|why| explain(&format!("cordon {machine}"), &why, "get and patch nodes"))
}

/// Deletes the pods of the machine, without waiting for one before the next.
async fn delete(kubectl: &Kubectl, facts: &Facts, mode: &str) -> Result<()> {
    for (cluster, pod) in facts.first_pods() {
        match kubectl.evict(&pod.namespace, &pod.name, mode == DRY_RUN).await {
            Ok(()) => {}
            // A pod that is down has closed the budget for everybody else, too, and the check has allowed for it.
            Err(why) if why.contains(BUDGET_CLOSED) && cluster.has_pod_down() => {}
            Err(why) if why.contains(BUDGET_CLOSED) => {
                let causes = "a pod has just started or stopped, or a replica is damaged, behind or being removed";
                let (machine, cluster) = (&facts.machine, &cluster.name);
                return Err(format!(
                    "cannot drain {machine}: the disruption budget of {cluster} is closed: {causes}; wait, or see kubectl strata status"
                ));
            }
            Err(why) => return Err(explain(&format!("evict {}", pod.name), &why, &format!("create pods/eviction in {}", pod.namespace))),
        }
    }
    let mut namespaces: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    facts.pods().filter(|pod| !pod.is_terminating).for_each(|pod| namespaces.entry(&pod.namespace).or_default().push(&pod.name));
    let delete = async |(namespace, pods): (&str, Vec<&str>)| {
        let kubectl = Kubectl { namespace: Some(namespace.to_owned()), ..kubectl.clone() };
        let deleted = kubectl.run(&[&["delete", "pods", "--wait=false", "--ignore-not-found", mode], &pods[..]].concat()).await;
        deleted.map(drop).map_err(|why| explain(&format!("delete {}", pods.join(", ")), &why, &format!("delete pods in {namespace}")))
    };
    stream::iter(namespaces).map(delete).buffer_unordered(CALLS_MAX).collect::<Vec<_>>().await.into_iter().collect()
}

async fn until_ended(kubectl: &Kubectl, facts: &Facts, deadline: Duration) -> Result<()> {
    let (mut polls, mut left) = (polls(), String::new());
    let on_machine = format!("--field-selector=spec.nodeName={}", facts.machine);
    let follow = async {
        loop {
            polls.tick().await;
            let now = Vec::from_iter(pods(kubectl, &[&on_machine]).await?.into_iter().map(|pod| pod.name)).join(", ");
            if now.is_empty() {
                return Ok(());
            }
            if now != left {
                note(&format!("waiting for {now} to end"));
                left = now;
            }
        }
    };
    let ended = timeout(deadline, follow).await;
    ended.map_err(|_| "the pods are deleted, but have not ended within --timeout".to_owned())?
}

fn polls() -> Interval {
    let mut polls = interval(POLL);
    polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
    polls
}

/// The error of a call, with the right that it needs if the API server has refused it.
fn explain(action: &str, why: &str, right: &str) -> String {
    let remedy = if why.contains(FORBIDDEN) { format!("; you need the right to {right}") } else { String::new() };
    format!("cannot {action}: {why}{remedy}")
}
