//! Requests that create objects, and the two headers of theirs that a store may not accept.
//!
//! | header | the store answers | the alternative |
//! | --- | --- | --- |
//! | Bucket Key | access denied, if a policy names the ARNs of objects | the bucket's own setting |
//! | CRC-32 | 400 or 501, with a code that has no class of its own | `Content-MD5` |
//!
//! Such a request had no effect, so it is sent again with the alternative, at most once for each header. A choice is remembered only
//! after it has worked. It changes back by the same rule, since policies change, and an upload that began with CRC-32 may insist on it.

use super::{
    S3Objects, S3Settings,
    classify::{base64_crc32, classify},
    not_s3,
};
use crate::store::{Encryption, ErrorClass, ObjectError, Part, Request, Response, S3Options};
use aws_sdk_s3::{
    Client,
    config::http::HttpResponse,
    error::{ProvideErrorMetadata, SdkError},
    types::{ChecksumAlgorithm, CompletedMultipartUpload, CompletedPart, ServerSideEncryption},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use md5::{Digest as _, Md5};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// The headers that a bucket does not accept, as far as is known.
#[derive(Debug, Default)]
pub(super) struct Refused {
    bucket_key: AtomicBool,
    put_crc32: AtomicBool,
    multipart_crc32: AtomicBool,
}

/// Whether one request goes with a header.
struct Choice<'a> {
    /// `None` if the header does not apply to the request, or a setting decides.
    is_refused: Option<&'a AtomicBool>,
    is_on: bool,
    /// The error that made us try the alternative.
    first_error: Option<ObjectError>,
}

impl<'a> Choice<'a> {
    fn new(is_refused: Option<&'a AtomicBool>) -> Choice<'a> {
        Choice { is_refused, is_on: is_refused.is_some_and(|is_refused| !is_refused.load(Relaxed)), first_error: None }
    }

    /// Takes the alternative. If that has failed as well, the header was not the cause, and the first error is returned.
    fn switch(&mut self, error: ObjectError) -> Result<(), ObjectError> {
        if self.is_refused.is_none() {
            return Err(error);
        }
        self.is_on = !self.is_on;
        self.first_error.replace(error).map_or(Ok(()), Err)
    }

    fn remember(&self) {
        if let (Some(is_refused), Some(_)) = (self.is_refused, &self.first_error) {
            is_refused.store(!self.is_on, Relaxed);
        }
    }
}

/// Why one attempt failed.
enum Failure {
    Denied(ObjectError),
    Unsupported(ObjectError),
    Other(ObjectError),
}

impl From<ObjectError> for Failure {
    fn from(error: ObjectError) -> Failure {
        Failure::Other(error)
    }
}

fn failure<E: ProvideErrorMetadata + std::error::Error + 'static>(error: &SdkError<E, HttpResponse>, what: &str) -> Failure {
    let status = error.raw_response().map(|raw| raw.status().as_u16());
    let error = classify(error, what);
    match (error.class, status) {
        (ErrorClass::AccessDenied, Some(400..)) => Failure::Denied(error),
        // A checksum that does not match is a 400 too, but has the class `Damaged`.
        (ErrorClass::Internal | ErrorClass::NotS3, Some(400 | 501)) => Failure::Unsupported(error),
        _ => Failure::Other(error),
    }
}

pub(super) async fn write(client: &Client, store: &S3Objects, request: Request, what: &str) -> Result<Response, ObjectError> {
    let (options, refused) = (&store.settings.options, &store.refused);
    let is_automatic = matches!(options.encryption, Some(Encryption::Kms(_))) && options.bucket_key.is_none();
    let names_encryption = matches!(request, Request::Put { .. } | Request::Copy { .. } | Request::BeginUpload { .. });
    let mut bucket_key = Choice::new((is_automatic && names_encryption).then_some(&refused.bucket_key));
    let mut crc32 = Choice::new(match request {
        Request::Put { .. } => Some(&refused.put_crc32),
        Request::Copy { .. } => None,
        _ => (!options.omits_multipart_checksums).then_some(&refused.multipart_crc32),
    });
    loop {
        let headers = Headers { bucket_key: options.bucket_key.or(bucket_key.is_on.then_some(true)), has_crc32: crc32.is_on };
        match send(client, &store.settings, request.clone(), headers, what).await {
            Ok(response) => {
                bucket_key.remember();
                crc32.remember();
                return Ok(response);
            }
            Err(Failure::Denied(error)) => bucket_key.switch(error)?,
            Err(Failure::Unsupported(error)) => crc32.switch(error)?,
            Err(Failure::Other(error)) => return Err(error),
        }
    }
}

/// The choices for one attempt.
#[derive(Clone, Copy)]
struct Headers {
    bucket_key: Option<bool>,
    has_crc32: bool,
}

impl Headers {
    /// The algorithm, the key, and a Bucket Key, which saves a billed KMS request for each object.
    fn encryption(self, options: &S3Options) -> (Option<ServerSideEncryption>, Option<String>, Option<bool>) {
        match &options.encryption {
            None => (None, None, None),
            Some(Encryption::S3) => (Some(ServerSideEncryption::Aes256), None, None),
            Some(Encryption::Kms(key)) => (Some(ServerSideEncryption::AwsKms), key.clone(), self.bucket_key),
        }
    }

    fn crc32(self, crc32: u32) -> Option<String> {
        self.has_crc32.then(|| base64_crc32(crc32))
    }

    /// The caller's CRC-32 is verified here when the store cannot, or the MD5 would vouch for bytes that are already damaged.
    fn md5(self, bytes: &[u8], crc32: u32, what: &str) -> Result<Option<String>, ObjectError> {
        if self.has_crc32 {
            return Ok(None);
        }
        if crc32fast::hash(bytes) != crc32 {
            return Err(ObjectError::new(ErrorClass::Damaged, format!("{what}: the bytes to upload do not match their CRC-32")));
        }
        Ok(Some(STANDARD.encode(Md5::digest(bytes))))
    }
}

async fn send(client: &Client, settings: &S3Settings, request: Request, headers: Headers, what: &str) -> Result<Response, Failure> {
    let (bucket, (algorithm, kms_key, bucket_key)) = (&settings.bucket, headers.encryption(&settings.options));
    match request {
        Request::Put { key, bytes, crc32 } => {
            let put = client.put_object().bucket(bucket).key(key);
            let put = put.set_checksum_crc32(headers.crc32(crc32)).set_content_md5(headers.md5(&bytes, crc32, what)?);
            let put = put.set_server_side_encryption(algorithm).set_ssekms_key_id(kms_key).set_bucket_key_enabled(bucket_key);
            let output = put.body(bytes.into()).send().await.map_err(|error| failure(&error, what))?;
            output.e_tag().map(|_| Response::Done).ok_or_else(|| Failure::Other(not_s3(what)))
        }
        Request::Copy { from, to } => {
            let copy = client.copy_object().bucket(bucket).copy_source(format!("{bucket}/{from}")).key(to);
            let copy = copy.set_server_side_encryption(algorithm).set_ssekms_key_id(kms_key).set_bucket_key_enabled(bucket_key);
            copy.send().await.map(|_| Response::Done).map_err(|error| failure(&error, what))
        }
        Request::BeginUpload { key } => {
            let begin = client.create_multipart_upload().bucket(bucket).key(key);
            let begin = begin.set_checksum_algorithm(headers.has_crc32.then_some(ChecksumAlgorithm::Crc32));
            let begin = begin.set_server_side_encryption(algorithm).set_ssekms_key_id(kms_key).set_bucket_key_enabled(bucket_key);
            // The SDK sends no length for an empty body, and some stores refuse a POST without one.
            let begin = begin.customize().mutate_request(|request| drop(request.headers_mut().insert("content-length", "0")));
            let output = begin.send().await.map_err(|error| failure(&error, what))?;
            Ok(Response::UploadBegun { upload: output.upload_id.ok_or_else(|| not_s3(what))? })
        }
        Request::PutPart { key, upload, number, bytes, crc32 } => {
            let part_number =
                i32::try_from(number).map_err(|_| ObjectError::new(ErrorClass::Internal, format!("{what}: too many parts")))?;
            let put = client.upload_part().bucket(bucket).key(key).upload_id(upload).part_number(part_number);
            let put = put.set_checksum_crc32(headers.crc32(crc32)).set_content_md5(headers.md5(&bytes, crc32, what)?);
            let output = put.body(bytes.into()).send().await.map_err(|error| failure(&error, what))?;
            Ok(Response::PartPut { part: Part { number, tag: output.e_tag.ok_or_else(|| not_s3(what))?, crc32 } })
        }
        Request::FinishUpload { key, upload, parts } => {
            let part = |part: Part| {
                let builder = CompletedPart::builder().part_number(part.number as i32).e_tag(part.tag);
                builder.set_checksum_crc32(headers.crc32(part.crc32)).build()
            };
            let parts = CompletedMultipartUpload::builder().set_parts(Some(parts.into_iter().map(part).collect())).build();
            let finish = client.complete_multipart_upload().bucket(bucket).key(key).upload_id(upload).multipart_upload(parts);
            finish.send().await.map(|_| Response::Done).map_err(|error| failure(&error, what))
        }
        other => Err(Failure::Other(ObjectError::new(ErrorClass::Internal, format!("{what}: not an upload: {other:?}")))),
    }
}
