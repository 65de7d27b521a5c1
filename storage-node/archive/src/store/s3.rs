//! The store behind a network, by the AWS SDK: no retries of its own, one deadline for each request.
//!
//! - A request that fails is not repeated here: the machines of the tier know what a repetition means.
//!   Only a write whose headers were refused is sent again, with others.
//! - HEAD answers carry no body, so a missing bucket and a missing key look alike: sizes are asked by a read of one byte.
//! - Keys and CA certificates in files are read again before each request, so rotation needs no restart.

mod bounded;
mod classify;
mod connect;
mod uploads;
mod writes;

use super::{Credentials, ErrorClass, Listed, ObjectError, Objects, Pending, Range, Request, Response, S3Options};
use aws_sdk_s3::{Client, operation::get_object::GetObjectOutput};
use bounded::read_body;
use bytes::Bytes;
use classify::classify;
use connect::{Material, connect, with_remedy};
use std::{
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};
use uploads::list_uploads;
use writes::{Refused, write};

/// Where a bucket is and who asks.
#[derive(Clone, Debug)]
pub struct S3Settings {
    /// Such as `https://s3.eu-central-1.amazonaws.com` or `http://10.0.0.7:7070`.
    pub endpoint: String,
    /// Such as `us-east-1`; what stores without regions want is `us-east-1`.
    pub region: String,
    /// The bucket.
    pub bucket: String,
    /// Who asks.
    pub credentials: Credentials,
    /// Trust, addressing and encryption.
    pub options: S3Options,
    /// How long connecting may take. Default: 3 s.
    pub connect_timeout: Duration,
    /// How long a request may take, its bytes included. Default: 30 s.
    pub deadline: Duration,
}

/// A bucket behind a network.
#[derive(Debug)]
pub struct S3Objects {
    settings: S3Settings,
    client: Mutex<Option<(Material, Client)>>,
    is_versioned: AtomicBool,
    refused: Refused,
}

impl S3Objects {
    /// A bucket that was not yet asked for anything.
    pub fn new(settings: S3Settings) -> S3Objects {
        S3Objects { settings, client: Mutex::new(None), is_versioned: AtomicBool::new(false), refused: Refused::default() }
    }

    fn client(&self) -> Result<Client, ObjectError> {
        let material = Material::read(&self.settings)?;
        let mut held = self.client.lock().expect("nobody panics while making a client");
        match &*held {
            Some((known, client)) if *known == material => Ok(client.clone()),
            _ => {
                let client = connect(&self.settings, &material)?;
                *held = Some((material, client.clone()));
                Ok(client)
            }
        }
    }

    async fn ask(&self, request: Request) -> Result<Response, ObjectError> {
        let client = self.client()?;
        let what = format!("{} in bucket {} at {}", request.key(), self.settings.bucket, self.settings.endpoint);
        match tokio::time::timeout(self.settings.deadline, answer(&client, self, request, &what)).await {
            Ok(result) => result.map_err(|error| with_remedy(error, &self.settings)),
            Err(_) => Err(ObjectError::new(ErrorClass::Timeout, format!("{what}: no answer within {:?}", self.settings.deadline))),
        }
    }
}

impl Objects for S3Objects {
    fn call(&self, request: Request) -> Pending<'_> {
        Box::pin(self.ask(request))
    }

    fn is_versioned(&self) -> bool {
        self.is_versioned.load(Relaxed)
    }
}

async fn answer(client: &Client, store: &S3Objects, request: Request, what: &str) -> Result<Response, ObjectError> {
    let bucket = &store.settings.bucket;
    match request {
        Request::Get { key, range } => get(client, store, key, range, what).await.map(|(bytes, size, _)| Response::Bytes { bytes, size }),
        Request::GetTagged { key, range } => {
            get(client, store, key, range, what).await.map(|(bytes, size, tag)| Response::Tagged { bytes, size, tag })
        }
        Request::Head { key } => {
            get(client, store, key, Range::From { offset: 0, length: 1 }, what).await.map(|(_, size, _)| Response::Size { size })
        }
        Request::List { prefix, after } => list(client, bucket, prefix, after, what).await,
        Request::Delete { key } => {
            removed(client.delete_object().bucket(bucket).key(key).send().await.map_err(|error| classify(&error, what)))
        }
        Request::AbortUpload { key, upload } => {
            let abort = client.abort_multipart_upload().bucket(bucket).key(key).upload_id(upload).send().await;
            removed(abort.map_err(|error| classify(&error, what)))
        }
        Request::ListUploads { prefix, after } => list_uploads(client, bucket, &prefix, after, what).await,
        upload => write(client, store, upload, what).await,
    }
}

/// A removal has succeeded if there was nothing to remove. Google Cloud Storage answers 404 then.
fn removed<T>(answered: Result<T, ObjectError>) -> Result<Response, ObjectError> {
    match answered {
        Err(error) if !error.is_not_found() => Err(error),
        _ => Ok(Response::Done),
    }
}

/// The bytes in a range, and the size and ETag of their object.
async fn get(client: &Client, store: &S3Objects, key: String, range: Range, what: &str) -> Result<(Bytes, u64, String), ObjectError> {
    let bucket = &store.settings.bucket;
    let (header, bytes_max) = match range {
        Range::All => (None, store.settings.options.object_bytes_max.unwrap_or(u64::MAX)),
        Range::From { offset, length } => (Some(format!("bytes={offset}-{}", offset.saturating_add(length).saturating_sub(1))), length),
        Range::Last(length) => (Some(format!("bytes=-{length}")), length),
    };
    let output = match client.get_object().bucket(bucket).key(&key).set_range(header).send().await {
        Ok(output) => output,
        // Nothing lies in the range: the object ends before it, or is empty. Not every store says then how long it is.
        Err(error) if error.raw_response().is_some_and(|raw| raw.status().as_u16() == 416) => {
            let total = error.raw_response().and_then(|raw| raw.headers().get("content-range")).and_then(total_of);
            let size = match total {
                Some(total) => total,
                None => head(client, bucket, key, what).await?,
            };
            return Ok((Bytes::new(), size, String::new()));
        }
        Err(error) => return Err(classify(&error, what)),
    };
    let tag = output.e_tag().ok_or_else(|| not_s3(what))?.to_owned();
    // The answer to a PUT proves nothing: R2 names a version there, and keeps none.
    store.is_versioned.store(output.version_id().is_some_and(|version| !["", "null"].contains(&version)), Relaxed);
    let (size, expected) = sizes(&output);
    let bytes = read_body(output.body, expected, bytes_max, what).await?;
    let size = size.unwrap_or(bytes.len() as u64);
    range.require_whole(what, &bytes, size)?;
    Ok((bytes, size, tag))
}

/// The size of an object that is known to be there.
async fn head(client: &Client, bucket: &str, key: String, what: &str) -> Result<u64, ObjectError> {
    let output = client.head_object().bucket(bucket).key(key).send().await.map_err(|error| classify(&error, what))?;
    output.content_length().and_then(|length| u64::try_from(length).ok()).ok_or_else(|| not_s3(what))
}

/// The size of the whole object, and that of the answer.
fn sizes(output: &GetObjectOutput) -> (Option<u64>, Option<u64>) {
    let length = output.content_length().and_then(|length| u64::try_from(length).ok());
    (output.content_range().map_or(length, total_of), length)
}

/// The `789` of `bytes 0-99/789`.
fn total_of(content_range: &str) -> Option<u64> {
    content_range.rsplit_once('/').and_then(|(_, total)| total.parse().ok())
}

/// Stores return truncated pages without keys, and only their token leads on. So a page that says `more` always has a last key.
async fn list(client: &Client, bucket: &str, prefix: String, mut after: Option<String>, what: &str) -> Result<Response, ObjectError> {
    let mut token = None;
    loop {
        // Some stores refuse a start together with a token.
        let list = client.list_objects_v2().bucket(bucket).prefix(&prefix).set_start_after(after.take()).set_continuation_token(token);
        let output = list.send().await.map_err(|error| classify(&error, what))?;
        if output.is_truncated.is_none() && output.name.is_none() {
            return Err(not_s3(what));
        }
        let more = output.is_truncated == Some(true);
        let size = |size: Option<i64>| size.and_then(|size| u64::try_from(size).ok()).unwrap_or(0);
        let found = output.contents.unwrap_or_default().into_iter();
        let objects: Vec<Listed> =
            found.filter_map(|object| Some(Listed { key: object.key?, size: size(object.size), tag: object.e_tag })).collect();
        if !more || !objects.is_empty() {
            return Ok(Response::Page { objects, more });
        }
        token = Some(output.next_continuation_token.ok_or_else(|| not_s3(what))?);
    }
}

fn not_s3(what: &str) -> ObjectError {
    ObjectError::new(ErrorClass::NotS3, format!("{what}: the response is not from an S3 store"))
}

#[cfg(test)]
mod tests;
