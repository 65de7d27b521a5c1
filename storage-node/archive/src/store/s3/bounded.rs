//! Bounds what is read of an answer, so that a server that never ends cannot exhaust the memory.

use crate::store::{ErrorClass, ObjectError};
use aws_sdk_s3::{
    config::{ConfigBag, Intercept, RuntimeComponents, interceptors::BeforeDeserializationInterceptorContextMut},
    error::BoxError,
    primitives::{ByteStream, SdkBody},
};
use aws_smithy_runtime_api::client::orchestrator::Metadata;
use bytes::{Bytes, BytesMut};
use http_body_util::Limited;

/// The longest list or error, in bytes. A page of 1,000 keys of the greatest length takes less than half of it.
const XML_BYTES_MAX: usize = 4 << 20;

/// The most that is allocated for an announced length, in bytes. The longest run of a log object fits, since a buffer that grows is copied.
const ALLOCATED_BYTES_MAX: u64 = 20 << 20;

/// Bounds every answer but objects. The SDK collects those answers before it parses them.
#[derive(Debug)]
pub(super) struct BoundedXml;

impl Intercept for BoundedXml {
    fn name(&self) -> &'static str {
        "BoundedXml"
    }

    fn modify_before_deserialization(
        &self,
        context: &mut BeforeDeserializationInterceptorContextMut<'_>,
        _: &RuntimeComponents,
        config: &mut ConfigBag,
    ) -> Result<(), BoxError> {
        let is_read = config.load::<Metadata>().is_some_and(|operation| operation.name() == "GetObject");
        let response = context.response_mut();
        if !(is_read && response.status().is_success()) {
            let body = response.take_body();
            *response.body_mut() = SdkBody::from_body_1_x(Limited::new(body, XML_BYTES_MAX));
        }
        Ok(())
    }
}

/// The bytes of an object, which must be `expected` if that is known, and at most `bytes_max`.
pub(super) async fn read_body(mut body: ByteStream, expected: Option<u64>, bytes_max: u64, what: &str) -> Result<Bytes, ObjectError> {
    let too_long =
        || ObjectError::new(ErrorClass::NotS3, format!("{what}: the answer is longer than the {bytes_max} bytes that it may be"));
    let broke_off = |why: String| ObjectError::new(ErrorClass::Unreachable, format!("{what}: the answer broke off{why}"));
    if expected.is_some_and(|expected| expected > bytes_max) {
        return Err(too_long());
    }
    let mut bytes = BytesMut::with_capacity(expected.unwrap_or(0).min(ALLOCATED_BYTES_MAX) as usize);
    while let Some(piece) = body.try_next().await.map_err(|error| broke_off(format!(": {error}")))? {
        if (bytes.len() + piece.len()) as u64 > bytes_max {
            return Err(too_long());
        }
        bytes.extend_from_slice(&piece);
    }
    if expected.is_some_and(|expected| expected != bytes.len() as u64) {
        return Err(broke_off(format!(" after {} bytes", bytes.len())));
    }
    Ok(bytes.freeze())
}
