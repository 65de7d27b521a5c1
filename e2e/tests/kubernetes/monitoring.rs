//! What the chart ships for monitoring, against a real cluster and a real Prometheus.

use crate::world::World;
use serde_json::Value;
use strata_e2e::{
    failure::Failure,
    harness::{
        collector::Collector,
        kubernetes::{
            cluster::Cluster,
            install,
            manifest::{archived, manifest},
            prometheus::{self, Prometheus, items, text},
        },
    },
    say::say,
    workload::trickle,
};

/// Where pods reach this program.
const LAB: [u8; 4] = [10, 100, 0, 1];

pub async fn every_panel_has_data_and_traces_arrive(world: &mut World) -> Result<(), Failure> {
    let collector = Collector::start(LAB)?;
    install::set_values(&format!("tracesEndpoint={},tracesOneIn=1", collector.endpoint)).await?;
    world.object_store().await?;
    let traced = format!("  tracesEndpoint: {}\n  tracesOneIn: 1\n", collector.endpoint);
    world.kube.apply(&manifest("watched", &archived(&traced))).await?;
    let cluster = Cluster::new(&world.kube, "watched");
    cluster.until_ready().await?;
    let load = trickle::start(cluster.endpoints().await?);
    let objects = prometheus::render("podMonitor.interval=2s").await?;
    let prometheus = Prometheus::start(&world.kube, &objects).await?;

    let dashboard: String = objects.iter().map(|object| text(&object["data"]["strata.json"])).collect();
    let dashboard = dashboard.replace("$namespace", "default").replace("$cluster", "watched").replace("$__rate_interval", "1m");
    let dashboard: Value = serde_json::from_str(&dashboard).map_err(Failure::of("read the dashboard"))?;
    let queries: Vec<&str> = items(&dashboard["panels"]).flat_map(|panel| items(&panel["targets"])).map(|one| text(&one["expr"])).collect();
    Failure::unless(!queries.is_empty(), || "the dashboard has no queries".to_owned())?;
    for query in &queries {
        prometheus.until_data(query).await?;
    }
    say(format!("dashboard: {} queries have data", queries.len()));

    collector.until_paths(&["reconcile/observe/node_request", "reconcile/decide", "reconcile/act/node_request"]).await?;
    collector.until_paths(&["command/forward/serve/replicate", "upload/PutObject"]).await?;
    drop(load);
    world.remove(&cluster).await?;
    prometheus.until_data(r#"absent(strata_condition{name="watched"}) and on () strata_operator_leader == 1"#).await
}
