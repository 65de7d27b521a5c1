//! Traces of requests to the object store. All requests that write one object, its parts and retries included, are one trace.

use crate::limits::TRACED_UPLOADS_MAX;
use std::{
    collections::VecDeque,
    sync::{Mutex, PoisonError},
};
use strata_archive::{Answered, store::Request};
use strata_telemetry::{root_span, spans};
use tracing::{Instrument, Span};

/// The sampled uploads that have not ended, by key, oldest first.
#[derive(Default)]
pub(super) struct Traces {
    uploads: Mutex<VecDeque<(String, Span)>>,
}

impl Traces {
    /// Asks for `request` within its trace.
    pub(super) async fn follow<F: Future<Output = Answered>>(&self, request: Request, ask: impl FnOnce(Request) -> F) -> Answered {
        let span = self.span_of(&request);
        let is_last = matches!(request, Request::Put { .. } | Request::FinishUpload { .. } | Request::AbortUpload { .. });
        if matches!(request, Request::AbortUpload { .. }) {
            spans::fail(&span, "aborted");
        }
        let answered = ask(request).instrument(span.clone()).await;
        if is_last && answered.is_ok() {
            self.uploads.lock().unwrap_or_else(PoisonError::into_inner).retain(|(_, open)| open.id() != span.id());
        }
        answered
    }

    fn span_of(&self, request: &Request) -> Span {
        let (key, mut uploads) = (request.key(), self.uploads.lock().unwrap_or_else(PoisonError::into_inner));
        if let Some((_, span)) = uploads.iter().find(|(open, _)| open == key) {
            return span.clone();
        }
        match request {
            Request::Put { .. } | Request::BeginUpload { .. } => {
                let span = root_span!("upload", key);
                uploads.extend(span.id().map(|_| (key.to_owned(), span.clone())));
                if uploads.len() > TRACED_UPLOADS_MAX {
                    uploads.pop_front();
                }
                span
            }
            Request::PutPart { .. } | Request::FinishUpload { .. } => Span::none(),
            _ => root_span!("object", key),
        }
    }
}

/// The name that S3 has for a request.
pub(super) fn operation(request: &Request) -> &'static str {
    match request {
        Request::Put { .. } => "PutObject",
        Request::BeginUpload { .. } => "CreateMultipartUpload",
        Request::PutPart { .. } => "UploadPart",
        Request::FinishUpload { .. } => "CompleteMultipartUpload",
        Request::AbortUpload { .. } => "AbortMultipartUpload",
        Request::ListUploads { .. } => "ListMultipartUploads",
        Request::Get { .. } | Request::GetTagged { .. } => "GetObject",
        Request::Head { .. } => "HeadObject",
        Request::List { .. } => "ListObjectsV2",
        Request::Copy { .. } => "CopyObject",
        Request::Delete { .. } => "DeleteObject",
    }
}
