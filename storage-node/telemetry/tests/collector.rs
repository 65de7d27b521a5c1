//! Spans reach a collector that speaks OTLP.

use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
    trace_service_server::{TraceService, TraceServiceServer},
};
use std::{error::Error, time::Duration};
use strata_telemetry::{LogFormat, Settings, Telemetry, Traces};
use tokio::{net::TcpListener, sync::mpsc, task::JoinSet, time::timeout};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status, transport::Server};

struct Collector(mpsc::Sender<ExportTraceServiceRequest>);

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(&self, request: Request<ExportTraceServiceRequest>) -> Result<Response<ExportTraceServiceResponse>, Status> {
        self.0.send(request.into_inner()).await.map_err(|_| Status::unavailable("the test has ended"))?;
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn spans_of_ours_reach_the_collector_and_those_of_others_do_not() -> Result<(), Box<dyn Error>> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let endpoint = format!("http://{}", listener.local_addr()?);
    let (sender, mut received) = mpsc::channel(16);
    let mut tasks = JoinSet::new();
    let collector = Server::builder().add_service(TraceServiceServer::new(Collector(sender)));
    tasks.spawn(collector.serve_with_incoming(TcpListenerStream::new(listener)));

    let settings =
        Settings { service: "strata-test", format: LogFormat::Text, filter: Some("warn"), traces: Traces::to(Some(&endpoint), None) };
    let telemetry = Telemetry::start(&settings)?;
    tracing::debug_span!(target: "strata_node::shell", "command", name = "GET").in_scope(|| {});
    tracing::debug_span!(target: "hyper", "connection").in_scope(|| {});
    // Dropping it waits for the collector, which needs this runtime.
    tokio::task::spawn_blocking(move || drop(telemetry)).await?;

    let request = timeout(Duration::from_secs(20), received.recv()).await?.ok_or("the collector heard nothing")?;
    let spans = request.resource_spans.iter().flat_map(|resource| &resource.scope_spans).flat_map(|scope| &scope.spans);
    assert_eq!(spans.map(|span| span.name.as_str()).collect::<Vec<_>>(), ["command"]);
    let attributes = request.resource_spans.iter().filter_map(|spans| spans.resource.as_ref()).flat_map(|resource| &resource.attributes);
    assert!(attributes.into_iter().any(|attribute| attribute.key == "service.name"));
    Ok(())
}
