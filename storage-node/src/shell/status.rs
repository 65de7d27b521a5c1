//! `/healthz`, `/readyz` and `/metrics`: plain, read-only, without a certificate.

use super::{
    driver::HostHandle,
    metrics::{METRICS, Scrape},
    node::ClientCounters,
};
use crate::host::Host;
use axum::{
    Router,
    extract::State,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
    routing::get,
};
use std::sync::Arc;
use strata_telemetry::metrics::{CONTENT_TYPE, render};

/// What the pages are made of.
#[derive(Clone)]
pub struct Status {
    /// The host.
    pub host: HostHandle,
    /// What clients did.
    pub counters: Arc<ClientCounters>,
}

/// The routes of the status port.
pub fn router(status: Status) -> Router {
    Router::new().route("/healthz", get(health)).route("/readyz", get(ready)).route("/metrics", get(metrics)).with_state(status)
}

/// The process lives and its host turns.
async fn health(State(status): State<Status>) -> Response {
    match status.host.report().await {
        Some(_) => "ok\n".into_response(),
        None => (StatusCode::SERVICE_UNAVAILABLE, "the node does not respond\n").into_response(),
    }
}

/// Clients shall be sent here.
async fn ready(State(status): State<Status>) -> Response {
    let unready = status.host.look(Host::unready).await.unwrap_or_else(|| Some("the node does not respond".to_owned()));
    match unready {
        None => "ok\n".into_response(),
        Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")).into_response(),
    }
}

async fn metrics(State(status): State<Status>) -> Response {
    match Scrape::take(&status.host, status.counters).await {
        Some(scrape) => ([(header::CONTENT_TYPE, CONTENT_TYPE)], render(METRICS, &scrape)).into_response(),
        None => (StatusCode::SERVICE_UNAVAILABLE, "the node does not respond\n").into_response(),
    }
}
