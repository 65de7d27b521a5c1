//! Calls of kubectl: the only way to the API server and to nodes.

use crate::{
    Result,
    arguments::Target,
    limits::{CALL_DEADLINE, NODE_DEADLINE},
};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use std::{process::Stdio, time::Duration};
use strata_crds::KVCluster;
use tokio::{io::AsyncWriteExt, process::Command, time::timeout};

/// The port of a node that needs no certificate.
const STATUS_PORT: u16 = 9121;

/// The container of a node, and its program.
const CONTAINER: &str = "strata-node";
const PROGRAM: &str = "/usr/local/bin/strata-node";

#[derive(Clone, clap::Args)]
pub struct Kubectl {
    /// Namespace. Default: that of the context.
    #[arg(short, long, global = true)]
    pub namespace: Option<String>,
    /// Context of the kubeconfig.
    #[arg(long, global = true)]
    pub context: Option<String>,
    /// Path of the kubeconfig.
    #[arg(long, global = true)]
    pub kubeconfig: Option<String>,
}

impl Kubectl {
    pub async fn run(&self, arguments: &[&str]) -> Result<String> {
        self.call(arguments, None, CALL_DEADLINE).await
    }

    pub async fn get<T: DeserializeOwned>(&self, arguments: &[&str]) -> Result<T> {
        from_json(&self.run(&[&["get", "--output=json"], arguments].concat()).await?)
    }

    /// Creates an object, and returns its `KIND/NAME`.
    pub async fn create(&self, object: &Value) -> Result<String> {
        Ok(self.call(&["create", "--filename=-", "--output=name"], Some(object), CALL_DEADLINE).await?.trim().to_owned())
    }

    /// Creates an object, and returns it as it is stored.
    pub async fn create_and_get(&self, object: &Value) -> Result<Value> {
        from_json(&self.call(&["create", "--filename=-", "--output=json"], Some(object), CALL_DEADLINE).await?)
    }

    /// Asks for the eviction of a pod, which its disruption budget may refuse.
    pub async fn evict(&self, namespace: &str, pod: &str, is_dry_run: bool) -> Result<()> {
        let url = format!("/api/v1/namespaces/{namespace}/pods/{pod}/eviction{}", if is_dry_run { "?dryRun=All" } else { "" });
        let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod, "namespace": namespace}});
        self.call(&["create", "--raw", &url, "--filename", "-"], Some(&eviction), CALL_DEADLINE).await.map(drop)
    }

    /// A page of a node's status port.
    pub async fn page(&self, namespace: &str, pod: &str, path: &str) -> Result<String> {
        let url = format!("/api/v1/namespaces/{namespace}/pods/{pod}:{STATUS_PORT}/proxy{path}");
        self.call(&["get", "--raw", &url], None, NODE_DEADLINE).await
    }

    /// The output of a subcommand of `strata-node` in a node's pod.
    pub async fn node_command(&self, pod: &str, subcommand: &str) -> Result<String> {
        let arguments = ["exec", pod, "--container", CONTAINER, "--", PROGRAM, subcommand];
        self.call(&arguments, None, NODE_DEADLINE).await.map_err(|error| {
            let is_old = error.contains("unrecognized subcommand");
            if is_old { format!("its version of strata-node has no {subcommand}: upgrade the cluster") } else { error }
        })
    }

    pub async fn clusters(&self) -> Result<Vec<KVCluster>> {
        #[derive(Deserialize)]
        struct List {
            items: Vec<KVCluster>,
        }
        Ok(self.get::<List>(&["kvclusters.strata.dev"]).await?.items)
    }

    /// The cluster that was named, as `NAME` or `kvc/NAME`, or the only one.
    pub async fn cluster(&self, target: &Target) -> Result<KVCluster> {
        let all = self.clusters().await?;
        let names = all.iter().map(name).collect::<Vec<_>>().join(", ");
        match (&target.cluster, &all[..]) {
            (_, []) => Err("there is no KVCluster in this namespace: choose another one with --namespace".to_owned()),
            (None, [only]) => Ok(only.clone()),
            (None, _) => Err(format!("there are several KVClusters: name one of {names}")),
            (Some(wanted), _) => {
                let found = all.into_iter().find(|cluster| Some(name(cluster)) == wanted.rsplit('/').next());
                found.ok_or_else(|| format!("there is no KVCluster {wanted}: name one of {names}"))
            }
        }
    }

    /// Adds the user's flags. They go before a `--`, after which they would be those of a program in a pod.
    fn with_flags(&self, arguments: &[&str]) -> Vec<String> {
        let flags = [("namespace", &self.namespace), ("context", &self.context), ("kubeconfig", &self.kubeconfig)];
        let mut words: Vec<String> = arguments.iter().map(|word| (*word).to_owned()).collect();
        let end = words.iter().position(|word| word == "--").unwrap_or(words.len());
        words.splice(end..end, flags.iter().filter_map(|(flag, value)| Some(format!("--{flag}={}", value.as_ref()?))));
        words
    }

    async fn call(&self, arguments: &[&str], input: Option<&Value>, deadline: Duration) -> Result<String> {
        let mut command = Command::new("kubectl");
        command.args(self.with_flags(arguments));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().map_err(|error| format!("cannot run kubectl: {error}; put it into PATH"))?;
        let exchange = async {
            if let (Some(mut stdin), Some(input)) = (child.stdin.take(), input) {
                // If kubectl has exited, its own error says more.
                let _ = stdin.write_all(input.to_string().as_bytes()).await;
            }
            child.wait_with_output().await.map_err(|error| format!("cannot read the output of kubectl: {error}"))
        };
        let late = |_| format!("kubectl {} got no answer within {} s", arguments.join(" "), deadline.as_secs());
        let output = timeout(deadline, exchange).await.map_err(late)??;
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).trim().trim_start_matches("error: ").to_owned());
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

pub fn from_json<T: DeserializeOwned>(text: &str) -> Result<T> {
    serde_json::from_str(text).map_err(|error| format!("cannot read the answer: {error}; use the plugin of the operator's version"))
}

pub fn name(cluster: &KVCluster) -> &str {
    cluster.metadata.name.as_deref().unwrap_or_default()
}

pub fn namespace(cluster: &KVCluster) -> &str {
    cluster.metadata.namespace.as_deref().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    #[test]
    fn flags_reach_kubectl_and_not_the_program_in_the_pod() {
        let kubectl = super::Kubectl { namespace: Some("shop".to_owned()), context: Some("west".to_owned()), kubeconfig: None };
        assert_eq!(kubectl.with_flags(&["get", "pods"]).join(" "), "get pods --namespace=shop --context=west");
        assert_eq!(kubectl.with_flags(&["exec", "a", "--", "b"]).join(" "), "exec a --namespace=shop --context=west -- b");
    }
}
