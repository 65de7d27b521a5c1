//! How a program tells what it does: its log on standard error, and its spans to a collector.
//!
//! Node and operator share this, so that one description fits both:
//!
//! - **Log lines** are for people and for whatever gathers logs. A filter says how much of them; the default is `info`.
//! - **Traces** leave by OTLP over gRPC, to the one address that is set; by default there is none, and nothing is recorded. [`spans`] samples them.
//!   `OTEL_RESOURCE_ATTRIBUTES` adds to what is said of the process. Where the collector is away, or slow, spans are dropped, and nothing waits.
//! - **Metrics** are rows of a table, see [`metrics`].
//! - **Ports** listen on IPv4 and IPv6, see [`listen`].

pub mod listen;
pub mod metrics;
pub mod spans;

use opentelemetry::{KeyValue, trace::TracerProvider};
use opentelemetry_otlp::{SpanExporter, WithExportConfig};
use opentelemetry_sdk::{Resource, trace::SdkTracerProvider};
use std::{
    io::{self, IsTerminal},
    num::NonZeroU32,
    sync::atomic::Ordering::Relaxed,
};
use tracing::level_filters::LevelFilter;
use tracing_subscriber::{
    EnvFilter, Layer, Registry,
    filter::Targets,
    fmt::{self, format::FmtSpan},
    layer::SubscriberExt,
    util::SubscriberInitExt,
};

/// How log lines look.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// One JSON object each, for whatever gathers logs.
    Json,
    /// For a person at a terminal.
    Text,
}

/// What a program tells, and where.
#[derive(Clone, Debug)]
pub struct Settings<'a> {
    /// Its name among the services of a trace.
    pub service: &'static str,
    /// How log lines look.
    pub format: LogFormat,
    /// Which log lines are written, in the words of `tracing`'s filters; without it the variable `RUST_LOG` says so. What makes no sense counts as `info`.
    pub filter: Option<&'a str>,
    /// Where spans go; none for nowhere.
    pub traces: Option<Traces>,
}

/// Where traces go, and how many.
#[derive(Clone, Debug)]
pub struct Traces {
    endpoint: String,
    one_in: u32,
}

impl Traces {
    /// To a collector such as `http://collector:4317`, if there is one. One trace in `one_in` is recorded, by default one in 100.
    pub fn to(endpoint: Option<&str>, one_in: Option<NonZeroU32>) -> Option<Traces> {
        Some(Traces { endpoint: endpoint?.to_owned(), one_in: one_in.map_or(100, NonZeroU32::get) })
    }
}

/// The address of the collector cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("cannot send traces to {endpoint}: {reason}; it should look like http://collector:4317")]
pub struct TracesError {
    endpoint: String,
    reason: String,
}

/// What is under way to the collector. Dropping it sends the rest, for some seconds at most.
#[must_use = "the last spans are sent when it is dropped"]
pub struct Telemetry {
    provider: Option<SdkTracerProvider>,
}

impl Telemetry {
    /// Starts logging, and tracing if a collector is named: once in a process, within its runtime.
    pub fn start(settings: &Settings) -> Result<Telemetry, TracesError> {
        let provider = settings.traces.as_ref().map(|traces| provider(settings.service, &traces.endpoint)).transpose()?;
        spans::ONE_IN.store(settings.traces.as_ref().map_or(1, |traces| traces.one_in), Relaxed);
        let filter = settings.filter.map_or_else(|| EnvFilter::try_from_default_env().ok(), |filter| EnvFilter::try_new(filter).ok());
        let filter = filter.unwrap_or_else(|| "info".into());
        // A log that shows our spans says how long each took. Below that level it would tell only of libraries', such as every pass of a controller.
        let ends = if filter.max_level_hint() >= Some(LevelFilter::DEBUG) { FmtSpan::CLOSE } else { FmtSpan::NONE };
        let lines = fmt::layer().with_span_events(ends).with_writer(io::stderr);
        let lines = match settings.format {
            LogFormat::Json => lines.json().boxed(),
            LogFormat::Text => lines.with_target(false).with_ansi(io::stderr().is_terminal()).boxed(),
        };
        let spans = provider.as_ref().map(|provider| {
            let ours = Targets::new().with_target(spans::OURS, LevelFilter::DEBUG);
            // Each of these costs every span some attributes, or work at every poll.
            let lean = tracing_opentelemetry::layer().with_location(false).with_threads(false).with_target(false);
            lean.with_tracked_inactivity(false)
                .with_context_activation(false)
                .with_tracer(provider.tracer(settings.service))
                .with_filter(ours)
        });
        Registry::default().with(lines.with_filter(filter)).with(spans).init();
        Ok(Telemetry { provider })
    }
}

impl Drop for Telemetry {
    fn drop(&mut self) {
        if let Some(Err(error)) = self.provider.as_ref().map(SdkTracerProvider::shutdown) {
            tracing::debug!(%error, "the last spans did not reach the collector");
        }
    }
}

fn provider(service: &'static str, endpoint: &str) -> Result<SdkTracerProvider, TracesError> {
    let failed = |reason: String| TracesError { endpoint: endpoint.to_owned(), reason };
    let is_url = ["http://", "https://"].iter().any(|scheme| endpoint.strip_prefix(scheme).is_some_and(|host| !host.is_empty()));
    if !is_url {
        return Err(failed("it is no URL".to_owned()));
    }
    let exporter = SpanExporter::builder().with_tonic().with_endpoint(endpoint).build().map_err(|error| failed(error.to_string()))?;
    // On Kubernetes it is the name of the pod.
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").map(|name| KeyValue::new("host.name", name.trim().to_owned()));
    let resource = Resource::builder().with_service_name(service).with_attributes(host).build();
    Ok(SdkTracerProvider::builder().with_batch_exporter(exporter).with_resource(resource).build())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_that_is_no_url_is_refused_with_an_example() {
        for endpoint in ["collector:4317", "http://", ""] {
            let refusal = provider("test", endpoint).expect_err("must be refused").to_string();
            assert!(refusal.contains("http://collector:4317"), "{refusal}");
        }
    }
}
