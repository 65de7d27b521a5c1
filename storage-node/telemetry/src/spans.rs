//! Sampling, and the context that takes a trace to another process.
//!
//! Whether work is traced is decided once, before its first span exists: [`root_span!`](crate::root_span) gives a disabled span to work that is not sampled,
//! and [`child_span!`](crate::child_span) gives disabled children to a disabled span. Such work allocates nothing and takes no lock.

use opentelemetry::{
    Context,
    trace::{SpanContext, SpanId, Status, TraceContextExt, TraceFlags, TraceId, TraceState},
};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use tracing::{Span, level_filters::LevelFilter};
use tracing_opentelemetry::OpenTelemetrySpanExt;

/// What the targets of our spans begin with.
pub(crate) const OURS: &str = "strata";

/// One of so many traces is recorded. Global, as the subscriber is. Without a collector it stays 1, so that a log at level `debug` shows everything.
pub(crate) static ONE_IN: AtomicU32 = AtomicU32::new(1);

/// Begins a trace, if it is sampled. Takes the name and fields of `tracing::debug_span!`.
#[macro_export]
macro_rules! root_span {
    ($($span:tt)+) => {
        if $crate::spans::sample() { tracing::debug_span!(parent: None, $($span)+) } else { tracing::Span::none() }
    };
}

/// Begins a span below a `&Span`, if that one is recorded.
#[macro_export]
macro_rules! child_span {
    ($parent:expr, $($span:tt)+) => {
        match tracing::Span::id($parent) {
            Some(parent) => tracing::debug_span!(parent: parent, $($span)+),
            None => tracing::Span::none(),
        }
    };
}

/// Draws whether a new trace is recorded.
#[expect(
    clippy::disallowed_methods,
    reason = "no decision of a node depends on it, and a shared counter would be contended by every command"
)]
pub fn sample() -> bool {
    LevelFilter::current() >= LevelFilter::DEBUG && fastrand::u32(..ONE_IN.load(Relaxed)) == 0
}

/// The span that this task is in; a disabled one if that is a library's, which is not sampled.
pub fn current() -> Span {
    Some(Span::current()).filter(|span| span.metadata().is_some_and(|span| span.target().starts_with(OURS))).unwrap_or_else(Span::none)
}

/// Marks a span as failed.
pub fn fail(span: &Span, reason: impl ToString) {
    if !span.is_disabled() {
        span.set_status(Status::error(reason.to_string()));
    }
}

/// What another process needs to continue a trace: 16 bytes of trace id and 8 of span id. None if the span is not exported.
pub fn context_of(span: &Span) -> Option<Vec<u8>> {
    let ids = span.context().span().span_context().clone();
    ids.is_sampled().then(|| [&ids.trace_id().to_bytes()[..], &ids.span_id().to_bytes()].concat())
}

/// Begins a span below one of another process, from its [`context_of`]. Any other bytes give a disabled span.
pub fn continue_from(context: &[u8], begin: impl FnOnce() -> Span) -> Span {
    let ids = context
        .split_first_chunk()
        .and_then(|(trace, span)| Some((TraceId::from_bytes(*trace), SpanId::from_bytes(span.try_into().ok()?))));
    let Some((trace, parent)) = ids else { return Span::none() };
    let span = begin();
    let remote = SpanContext::new(trace, parent, TraceFlags::SAMPLED, true, TraceState::NONE);
    // It fails where this process has no collector.
    let _ = span.set_parent(Context::new().with_remote_span_context(remote));
    span
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_context_of_another_length_begins_no_span() {
        for length in [0, 15, 16, 23, 25] {
            continue_from(&vec![1; length], || panic!("{length} bytes began a span"));
        }
    }
}
