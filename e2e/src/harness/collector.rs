//! An OTLP endpoint that keeps the spans it receives.

use super::wait;
use crate::failure::Failure;
use opentelemetry_proto::tonic::{
    collector::trace::v1::{
        ExportTraceServiceRequest, ExportTraceServiceResponse,
        trace_service_server::{TraceService, TraceServiceServer},
    },
    trace::v1::Span,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};
use tokio::task::JoinSet;
use tonic::{
    Request, Response, Status,
    transport::{Server, server::TcpIncoming},
};

/// Spans that are kept; further ones are only counted.
const SPANS_MAX: usize = 50_000;

/// How long spans may take to arrive: programs send them every five seconds.
const DEADLINE: Duration = Duration::from_secs(60);

/// A collector. Dropping it ends it.
pub struct Collector {
    /// Where programs send to.
    pub endpoint: String,
    inbox: Inbox,
    _server: JoinSet<Result<(), tonic::transport::Error>>,
}

#[derive(Clone, Default)]
struct Inbox(Arc<Mutex<Received>>);

#[derive(Default)]
struct Received {
    spans: Vec<Span>,
    traces: usize,
}

impl Inbox {
    fn lock(&self) -> MutexGuard<'_, Received> {
        self.0.lock().expect("nobody panics while holding it")
    }
}

#[tonic::async_trait]
impl TraceService for Inbox {
    async fn export(&self, request: Request<ExportTraceServiceRequest>) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let mut received = self.lock();
        for span in request.into_inner().resource_spans.into_iter().flat_map(|process| process.scope_spans).flat_map(|scope| scope.spans) {
            received.traces += usize::from(span.parent_span_id.is_empty());
            if received.spans.len() < SPANS_MAX {
                received.spans.push(span);
            }
        }
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

impl Collector {
    /// Listens on a free port of an address.
    pub fn start(address: impl Into<IpAddr>) -> Result<Collector, Failure> {
        let incoming = TcpIncoming::bind((address.into(), 0).into()).map_err(Failure::of("listen for spans"))?.with_nodelay(Some(true));
        let endpoint = format!("http://{}", incoming.local_addr().map_err(Failure::of("listen for spans"))?);
        let (inbox, mut server) = (Inbox::default(), JoinSet::new());
        server.spawn(Server::builder().add_service(TraceServiceServer::new(inbox.clone())).serve_with_incoming(incoming));
        Ok(Collector { endpoint, inbox, _server: server })
    }

    /// How many root spans have arrived.
    pub fn traces(&self) -> usize {
        self.inbox.lock().traces
    }

    /// Whether any span holds this text, anywhere.
    pub fn mentions(&self, text: &str) -> bool {
        self.inbox.lock().spans.iter().any(|span| format!("{span:?}").contains(text))
    }

    /// For each span, the names from its oldest known ancestor down to it, such as `command/forward/serve`.
    pub fn paths(&self) -> BTreeSet<String> {
        let received = self.inbox.lock();
        let by_id: BTreeMap<_, _> = received.spans.iter().map(|span| ((&span.trace_id, &span.span_id), span)).collect();
        let path = |span: &Span| {
            let line = std::iter::successors(Some(span), |span| by_id.get(&(&span.trace_id, &span.parent_span_id)).copied());
            line.skip(1).fold(span.name.clone(), |path, ancestor| format!("{}/{path}", ancestor.name))
        };
        received.spans.iter().map(path).collect()
    }

    /// Waits until spans with all these [paths](Collector::paths) have arrived.
    pub async fn until_paths(&self, wanted: &[&str]) -> Result<(), Failure> {
        wait::until(DEADLINE, &format!("the collector has {wanted:?}"), async || {
            wait::pause(Duration::from_millis(250)).await;
            let paths = self.paths();
            if wanted.iter().all(|path| paths.contains(*path)) { Ok(()) } else { Err(format!("{paths:?}")) }
        })
        .await
    }
}
