//! Runs a command: fetches what its view needs, and prints the view.

use crate::{
    Result,
    arguments::{Arguments, Command, Logs, Restore, Target},
    bundle, drain, jobs,
    kubectl::{Kubectl, from_json, name, namespace},
    limits::CALLS_MAX,
    promote,
    terminal::{Format, note, print},
    undo,
    views::{
        Nodes, View, busiest,
        recovery::Recovery,
        shards,
        status::{Moves, Status},
        top::{self, Sample},
    },
};
use futures_util::{StreamExt, stream};
use std::time::{Duration, Instant};
use strata_crds::KVCluster;
use strata_node_api::{HotKey, REPLICAS_PATH, ReplicaSummary};

pub async fn run(Arguments { command, kubectl, output }: Arguments) -> Result<()> {
    let text = match command {
        Command::Status(target) => output.render(&Status::of(kubectl.cluster(&target).await?)),
        Command::Top { target, shards, keys, interval, watch } => {
            let interval = Duration::from_secs(interval);
            let again = watch.then_some(interval);
            return match (shards, keys) {
                (true, _) => repeat(again, output, async || Ok(busiest::shards(&replicas(&kubectl, &target).await?))).await,
                (_, true) => repeat(again, output, async || Ok(busiest::keys(hot_keys(&kubectl, &target).await?))).await,
                _ => show_top(&kubectl, &target, interval, watch, output).await,
            };
        }
        Command::Shards(target) => output.render(&shards::shards(&replicas(&kubectl, &target).await?)),
        Command::Lag(target) => output.render(&shards::lags(&replicas(&kubectl, &target).await?)),
        Command::Moves { target, wait: false, .. } => output.render(&Moves::of(kubectl.cluster(&target).await?)),
        Command::Moves { target, deadline, .. } => output.render(&Moves::of(jobs::settle(&kubectl, &target, &deadline).await?)),
        Command::Backup { target, name, deadline } => output.render(&jobs::backup(&kubectl, &target, name, &deadline).await?),
        Command::Recover { target, confirm, .. } if confirm.is_empty() => output.render(&Recovery::of(kubectl.cluster(&target).await?)),
        Command::Recover { target, confirm, deadline } => output.render(&jobs::recover(&kubectl, &target, &confirm, &deadline).await?),
        Command::Promote(arguments) => output.render(&promote::run(&kubectl, &arguments).await?),
        Command::Undo(arguments) => output.render(&undo::run(&kubectl, &arguments).await?),
        Command::Drain(arguments) => output.render(&drain::run(&kubectl, &arguments).await?),
        Command::Restore(Restore::Plan(plan)) => output.render(&jobs::plan(&kubectl, &plan).await?),
        Command::Logs(Logs::Bundle { target, to, operator_namespace }) => {
            output.render(&bundle::collect(&kubectl, &target, &to, operator_namespace).await?)
        }
    };
    print(&text).map(drop)
}

async fn replicas(kubectl: &Kubectl, target: &Target) -> Result<Nodes<Vec<ReplicaSummary>>> {
    ask_nodes(kubectl, &kubectl.cluster(target).await?, REPLICAS_PATH, from_json).await
}

/// The status port needs no certificate, and so never names a key. A program in the pod has the node's certificate.
async fn hot_keys(kubectl: &Kubectl, target: &Target) -> Result<Nodes<Vec<HotKey>>> {
    let ask = async |pod: &str| from_json(&kubectl.node_command(pod, "hot-keys").await?);
    ask_pods(&kubectl.cluster(target).await?, "create pods/exec", ask).await
}

/// Prints a view once, or again after each pause.
#[expect(clippy::disallowed_methods, reason = "the user has chosen the pause")]
async fn repeat<V: View>(pause: Option<Duration>, output: Format, view: impl AsyncFn() -> Result<V>) -> Result<()> {
    loop {
        let is_read = print(&output.render(&view().await?))?;
        let Some(pause) = pause.filter(|_| is_read) else { return Ok(()) };
        tokio::time::sleep(pause).await;
    }
}

#[expect(clippy::disallowed_methods, reason = "the one place that reads the clock: rates need the time between two samples")]
async fn show_top(kubectl: &Kubectl, target: &Target, interval: Duration, watch: bool, output: Format) -> Result<()> {
    let start = Instant::now();
    let sample =
        async || ask_nodes(kubectl, &kubectl.cluster(target).await?, "/metrics", |page| Ok(Sample::of(page, start.elapsed()))).await;
    let mut before = sample().await?;
    loop {
        tokio::time::sleep(interval).await;
        let now = sample().await?;
        if !print(&output.render(&top::loads(&before, &now)))? || !watch {
            return Ok(());
        }
        before = now;
    }
}

/// Reads a page of every node's status port.
async fn ask_nodes<T>(kubectl: &Kubectl, cluster: &KVCluster, path: &str, read: impl Fn(&str) -> Result<T>) -> Result<Nodes<T>> {
    ask_pods(cluster, "get pods/proxy", async |pod: &str| read(&kubectl.page(namespace(cluster), pod, path).await?)).await
}

/// Asks every node, which needs a right in Kubernetes. One that does not answer is a warning; if none does, that is an error.
async fn ask_pods<T>(cluster: &KVCluster, right: &str, ask: impl AsyncFn(&str) -> Result<T>) -> Result<Nodes<T>> {
    let ask = async |pod: String| {
        let answer = ask(&pod).await.inspect_err(|error| note(&format!("warning: {pod}: {error}")));
        (pod, answer.ok())
    };
    let pods = cluster.status.iter().flat_map(|status| &status.members).map(|member| member.pod.clone());
    let nodes: Nodes<T> = stream::iter(pods).map(ask).buffer_unordered(CALLS_MAX).collect().await;
    if nodes.values().all(Option::is_none) {
        return Err(format!("no node of {} answers: check kubectl strata status, and your right to {right}", name(cluster)));
    }
    Ok(nodes)
}
