//! A real Prometheus within the lab, configured from the PodMonitors and rules that the chart renders.
//!
//! The lab has no Prometheus Operator, and Debian's Prometheus has no Kubernetes discovery. So the pods that a PodMonitor selects are listed once,
//! at the start, and become static targets with the labels that discovery would give them.

use super::{
    command::Call,
    kube::{Kube, NAMESPACE},
};
use crate::{
    failure::Failure,
    harness::{child::Ward, ports::Ports, wait},
    place::repository,
};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde::Deserialize;
use serde_json::{Value, json};
use std::{path::Path, time::Duration};
use tempfile::TempDir;

/// How long a program may take, or a query until it has data.
const DEADLINE: Duration = Duration::from_secs(180);

/// The elements of a JSON array; none of anything else.
pub fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// A JSON string; empty for anything else.
pub fn text(string: &Value) -> &str {
    string.as_str().unwrap_or_default()
}

/// The chart's objects for monitoring, all switched on; `value` sets one more value below `monitoring`.
pub async fn render(value: &str) -> Result<Vec<Value>, Failure> {
    let chart = repository().join("charts/strata").display().to_string();
    let values = ["podMonitor.enabled=true", "rules.enabled=true", "dashboard.enabled=true", value].map(|one| format!("monitoring.{one}"));
    let arguments = ["template", "strata", &chart, "--show-only=templates/monitoring.yaml", "--set", &values.join(",")];
    let rendered = Call::new("helm", &arguments, DEADLINE).run().await?;
    let objects = serde_yaml_ng::Deserializer::from_str(&rendered).map(Value::deserialize);
    objects.collect::<Result<_, _>>().map_err(Failure::of("read what the chart renders"))
}

/// A Prometheus. Dropping it ends it, and removes its data.
pub struct Prometheus {
    address: String,
    _process: Ward,
    _folder: TempDir,
    _ports: Ports,
}

impl Prometheus {
    /// Starts one for what [`render`] gave, and waits until it has scraped every target.
    pub async fn start(kube: &Kube, objects: &[Value]) -> Result<Prometheus, Failure> {
        let folder = tempfile::tempdir().map_err(Failure::of("make a folder"))?;
        let write = |name, value: &Value| std::fs::write(folder.path().join(name), value.to_string()).map_err(Failure::of("write a file"));
        let mut jobs = Vec::new();
        for object in objects {
            match text(&object["kind"]) {
                "PodMonitor" => jobs.push(job(kube, object).await?),
                "PrometheusRule" => write("rules.json", &object["spec"])?,
                _ => {}
            }
        }
        write("config.json", &json!({"rule_files": ["rules.json"], "scrape_configs": jobs}))?;
        let mut ports = Ports::reserve(std::process::id().into())?;
        let (address, at) = (format!("127.0.0.1:{}", ports.take()), folder.path().display());
        let arguments = [
            format!("--config.file={at}/config.json"),
            format!("--storage.tsdb.path={at}/data"),
            format!("--web.listen-address={address}"),
        ];
        let log = folder.path().join("log");
        let process = Ward::start(Path::new("prometheus"), arguments, &log)?;
        let prometheus = Prometheus { address, _process: process, _folder: folder, _ports: ports };
        let targets = jobs.iter().flat_map(|job| items(&job["static_configs"])).count();
        let scraped = prometheus.until_data(&format!("sum(up) == {targets}")).await;
        scraped.map_err(|failure| failure.and(&std::fs::read_to_string(log).unwrap_or_default()))?;
        Ok(prometheus)
    }

    /// The series that a query gives now.
    pub async fn query(&self, query: &str) -> Result<Value, Failure> {
        Ok(self.get("query", &format!("query={query}")).await?["result"].take())
    }

    /// Waits until a query gives a finite number.
    pub async fn until_data(&self, query: &str) -> Result<(), Failure> {
        wait::until(DEADLINE, &format!("`{query}` has data"), async || {
            let found = self.query(query).await;
            if found.iter().flat_map(items).any(|series| text(&series["value"][1]).parse().is_ok_and(f64::is_finite)) {
                return Ok(());
            }
            wait::pause(Duration::from_millis(500)).await;
            Err(format!("{found:?}"))
        })
        .await
    }

    /// The alerts that fire now, with their labels and annotations. A rule that cannot be evaluated is a failure.
    pub async fn firing(&self) -> Result<Vec<Value>, Failure> {
        let data = self.get("rules", "type=alert").await?;
        let rules: Vec<&Value> = items(&data["groups"]).flat_map(|group| items(&group["rules"])).collect();
        Failure::unless(!rules.is_empty() && rules.iter().all(|rule| rule["health"] != "err"), || format!("the rules are {data}"))?;
        Ok(rules.iter().flat_map(|rule| items(&rule["alerts"])).filter(|alert| alert["state"] == "firing").cloned().collect())
    }

    async fn get(&self, path: &str, parameter: &str) -> Result<Value, Failure> {
        let url = format!("http://{}/api/v1/{path}", self.address);
        let arguments = [&url, "--silent", "--fail-with-body", "--noproxy", "*", "--get", "--data-urlencode", parameter];
        let body = Call::new("curl", &arguments, DEADLINE).run().await?;
        Ok(serde_json::from_str::<Value>(&body).map_err(Failure::of("read the answer of Prometheus"))?["data"].take())
    }
}

/// The scrape job of a PodMonitor.
async fn job(kube: &Kube, monitor: &Value) -> Result<Value, Failure> {
    let endpoint = &monitor["spec"]["podMetricsEndpoints"][0];
    let labels = monitor["spec"]["selector"]["matchLabels"].as_object().into_iter().flatten();
    let selector = labels.map(|(label, value)| format!("{label}={}", text(value))).collect::<Vec<_>>().join(",");
    let targets: Vec<Value> = kube.list::<Pod>(&selector).await?.iter().filter_map(|pod| target(pod, text(&endpoint["port"]))).collect();
    Failure::unless(!targets.is_empty(), || format!("no pod with {selector} has the port {}", endpoint["port"]))?;
    let relabeling = |rule: &Value| {
        let replacement = rule["replacement"].as_str().unwrap_or("$1");
        json!({"source_labels": rule["sourceLabels"], "target_label": rule["targetLabel"], "replacement": replacement})
    };
    Ok(json!({
        "job_name": monitor["metadata"]["name"],
        "scrape_interval": endpoint["interval"],
        "honor_labels": endpoint["honorLabels"] == true,
        "static_configs": targets,
        "relabel_configs": items(&endpoint["relabelings"]).map(relabeling).collect::<Value>(),
    }))
}

fn target(pod: &Pod, port: &str) -> Option<Value> {
    let address = pod.status.as_ref()?.pod_ip.as_ref().filter(|_| pod.metadata.deletion_timestamp.is_none())?;
    let mut ports = pod.spec.as_ref()?.containers.iter().flat_map(|container| container.ports.iter().flatten());
    let port = ports.find(|one| one.name.as_deref() == Some(port))?.container_port;
    let mut labels = json!({"namespace": NAMESPACE, "pod": pod.name_any(), "__meta_kubernetes_pod_uid": pod.uid()});
    for (label, value) in pod.labels() {
        labels[format!("__meta_kubernetes_pod_label_{}", label.replace(['.', '/', '-'], "_"))] = json!(value);
    }
    Some(json!({"targets": [format!("{address}:{port}")], "labels": labels}))
}
