//! The node-api: reports and orders, over mutual TLS.

use crate::{
    limits,
    shell::{client::access::ClientAccess, runtime::threads::HostHandle, tls::certificates::Certificates},
};
use axum::{
    Json, Router,
    extract::{DefaultBodyLimit, State, rejection::JsonRejection},
    http::StatusCode,
    response::{IntoResponse, Response},
    routing::{get, post},
};
use std::{sync::Arc, time::Duration};
use strata_node_api::{
    Answer, BODY_BYTES_MAX, HOT_KEYS_PATH, HotKey, ORDERS_PATH, Order, REPLICAS_PATH, REPORT_PATH, RefusalClass, ReplicaSummary, Report,
    Trust,
};
use tokio::time::timeout;

/// How long an order may take to be answered.
const ORDER: Duration = Duration::from_secs(30);

/// What the node-api answers from.
#[derive(Clone)]
pub struct Api {
    /// The host.
    pub host: HostHandle,
    /// The node's certificates, which reports tell of.
    pub certificates: Arc<Certificates>,
    /// Those of the client ports, and the users, likewise.
    pub access: Arc<ClientAccess>,
}

/// The routes of the node-api.
pub fn router(api: Api) -> Router {
    Router::new()
        .route(REPORT_PATH, get(report))
        .route(HOT_KEYS_PATH, get(hot_keys))
        .route(ORDERS_PATH, post(order))
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .with_state(api)
}

/// The route that needs no certificate, for the status port.
pub fn public_router(host: HostHandle) -> Router {
    Router::new().route(REPLICAS_PATH, get(replicas)).with_state(host)
}

async fn replicas(State(host): State<HostHandle>) -> Result<Json<Vec<ReplicaSummary>>, StatusCode> {
    let report = host.report().await.ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
    Ok(Json(report.shards.into_iter().map(ReplicaSummary::from).collect()))
}

async fn report(State(api): State<Api>) -> Response {
    let trust = Trust { client_files: api.access.digests(), ..api.certificates.current().trust.clone() };
    match api.host.report().await {
        Some(report) => Json(Report { trust, ..report }).into_response(),
        None => {
            let seconds = limits::COMMAND_DEADLINE_MILLIS / 1_000;
            (StatusCode::SERVICE_UNAVAILABLE, format!("the node did not respond within {seconds} s: its disk may hang")).into_response()
        }
    }
}

async fn hot_keys(State(api): State<Api>) -> Result<Json<Vec<HotKey>>, StatusCode> {
    api.host.hot_keys().await.map(Json).ok_or(StatusCode::SERVICE_UNAVAILABLE)
}

async fn order(State(api): State<Api>, body: Result<Json<Order>, JsonRejection>) -> Response {
    let refuse = |class, message: String| Json(Answer::Refused { class, message }).into_response();
    let order = match body {
        Ok(Json(order)) => order,
        Err(rejection) => return refuse(RefusalClass::Invalid, rejection.body_text()),
    };
    let Some(answer) = api.host.order(order) else {
        return refuse(RefusalClass::NotReady, "the node is busy: give the order again".to_owned());
    };
    match timeout(ORDER, answer).await {
        Ok(Ok(answer)) => Json(answer).into_response(),
        _ => (StatusCode::SERVICE_UNAVAILABLE, "the order was not answered within 30 s: give it again").into_response(),
    }
}
