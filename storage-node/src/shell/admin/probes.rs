//! `/healthz`, `/readyz` and `/metrics`: plain, read-only, without a certificate.

use super::{
    metrics::{METRICS, Scrape},
    opening::Opening,
};
use crate::{
    host::{Machine, MachineId},
    shell::{
        client::{node_view::ClientCounters, registry::Clients},
        governor::Governor,
        runtime::{clock::SystemClock, threads::HostHandle},
    },
};
use axum::{
    Router,
    extract::State,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
    routing::get,
};
use std::{
    io,
    os::fd::AsFd,
    sync::{Arc, Mutex, PoisonError},
};
use strata_telemetry::metrics::{CONTENT_TYPE, render};
use tokio::{net::TcpListener, task::JoinSet};

/// What the pages are made of.
#[derive(Clone)]
pub struct Status {
    /// The host.
    pub host: HostHandle,
    /// What clients did.
    pub counters: Arc<ClientCounters>,
    /// The connections.
    pub clients: Arc<Clients>,
    /// Knows what the memory holds.
    pub governor: Arc<Governor>,
}

/// The routes of the status port.
pub fn router(status: Status) -> Router {
    Router::new().route("/healthz", get(health)).route("/readyz", get(ready)).route("/metrics", get(metrics)).with_state(status)
}

/// Answers `/healthz` while the calling thread opens the disk, which may take any time as long as it advances. It ends when the result is dropped.
pub fn answer_while_opening(listener: &TcpListener) -> io::Result<JoinSet<io::Result<()>>> {
    let listener = TcpListener::from_std(listener.as_fd().try_clone_to_owned()?.into())?;
    // A connection that stayed open would never reach the real pages.
    let close = [(header::CONNECTION, "close")];
    let unready = (StatusCode::SERVICE_UNAVAILABLE, close.clone(), "the node opens its disk\n");
    let (opening, clock) = (Arc::new(Mutex::new(Opening::of_this_thread())), SystemClock::start());
    let alive = move || async move {
        if opening.lock().unwrap_or_else(PoisonError::into_inner).hangs(clock.monotonic_ms()) {
            tracing::error!("opening the disk makes no progress: check the volume");
            return (StatusCode::SERVICE_UNAVAILABLE, close, "opening the disk makes no progress\n");
        }
        (StatusCode::OK, close, "ok\n")
    };
    let pages = Router::new().route("/healthz", get(alive)).fallback(unready);
    let mut task = JoinSet::new();
    task.spawn(async move { axum::serve(listener, pages).await });
    Ok(task)
}

/// The process lives and all its machines take turns.
async fn health(State(status): State<Status>) -> Response {
    match status.host.look_at(MachineId::Control, Machine::unhealthy).await {
        Some(Some(reason)) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")).into_response(),
        Some(None) => ok(&status),
        None => (StatusCode::SERVICE_UNAVAILABLE, "the node does not respond\n").into_response(),
    }
}

/// Clients shall be sent here.
async fn ready(State(status): State<Status>) -> Response {
    let unready = status.host.look_at_all(Machine::unready).await.unwrap_or_else(|| vec![Some("the node does not respond".to_owned())]);
    match unready.into_iter().flatten().next() {
        None => ok(&status),
        Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")).into_response(),
    }
}

/// Damage is named, and fails no probe: a restart repairs nothing, and the node serves its other shards.
fn ok(status: &Status) -> Response {
    let damaged = status.host.integrity.describe().into_iter().map(|line| line + "\n");
    std::iter::once("ok\n".to_owned()).chain(damaged).collect::<String>().into_response()
}

async fn metrics(State(status): State<Status>) -> Response {
    match Scrape::take(&status.host, status.counters, &status.clients, &status.governor).await {
        Some(scrape) => ([(header::CONTENT_TYPE, CONTENT_TYPE)], render(METRICS, &scrape)).into_response(),
        None => (StatusCode::SERVICE_UNAVAILABLE, "the node does not respond\n").into_response(),
    }
}
