//! Makes versitygw answer as stores do that no test can start, as far as their documents and their users describe them.
//!
//! ```text
//! client ─► proxy, which counts and plays faults ─► imitation ─► versitygw
//! ```
//!
//! The limit on writes to one key is exact here. The real stores may let a burst pass.

use super::locked;
use crate::failure::Failure;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::{Request, Response, body::Incoming, header::HeaderValue, http::request::Parts, server::conn::http1, service::service_fn};
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::{TokioExecutor, TokioIo},
};
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use tokio::{net::TcpListener, task::JoinSet};

/// Minimum time between two writes to one key.
const WRITE_PERIOD: Duration = Duration::from_secs(1);

/// The store to imitate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Habits {
    /// Google Cloud Storage: a key is written or deleted once a second, deleting an absent key fails, uploads need a length, and a list
    /// takes either `start-after` or a token.
    Gcs,
    /// Cloudflare R2: a key is written once a second, writes return a version id, and all parts but the last must have one size.
    R2,
    /// A store that refuses the headers for CRC-32.
    NoCrc32,
}

impl Habits {
    /// The store that `STRATA_S3_HABITS` names, if it is set (`make stores`).
    pub fn chosen() -> Result<Option<Habits>, Failure> {
        let Ok(name) = std::env::var("STRATA_S3_HABITS") else { return Ok(None) };
        match name.as_str() {
            "gcs" => Ok(Some(Habits::Gcs)),
            "r2" => Ok(Some(Habits::R2)),
            "no-crc32" => Ok(Some(Habits::NoCrc32)),
            _ => Err(Failure::broken(format!("STRATA_S3_HABITS is {name:?}: choose gcs, r2 or no-crc32"))),
        }
    }
}

/// The status, code and message of an S3 error.
struct Refusal(u16, &'static str, &'static str);

impl Refusal {
    fn response(self) -> io::Result<Response<Full<Bytes>>> {
        let Refusal(status, code, message) = self;
        let body = Bytes::from(format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>"));
        Response::builder().status(status).header("content-type", "application/xml").body(Full::new(body)).map_err(io::Error::other)
    }
}

/// The earlier requests that a refusal depends on.
#[derive(Default)]
struct History {
    /// When each path was changed, within the last [`WRITE_PERIOD`].
    changed: BTreeMap<String, Instant>,
    /// The sizes of the parts, by upload id and part number.
    parts: BTreeMap<String, BTreeMap<u32, usize>>,
}

impl History {
    /// Records a request whose body has `length` bytes, and says why the store would refuse it.
    fn refusal(&mut self, habits: Habits, now: Instant, head: &Parts, length: usize) -> Option<Refusal> {
        let has = |header: &str| head.headers.contains_key(header);
        match habits {
            Habits::Gcs if matches!(head.method.as_str(), "PUT" | "POST") && !has("content-length") => {
                Some(Refusal(411, "MissingContentLength", "the request has no length"))
            }
            Habits::Gcs if parameter(head, "start-after").is_some() && parameter(head, "continuation-token").is_some() => {
                Some(Refusal(400, "InvalidArgument", "start-after and continuation-token exclude each other"))
            }
            Habits::Gcs if (is_write(head) || is_delete(head)) && !self.take_turn(now, head) => {
                Some(Refusal(429, "SlowDown", "the object changes too often"))
            }
            Habits::R2 if !self.check_parts(head, length) => Some(Refusal(400, "InvalidPart", "the parts differ in size")),
            Habits::R2 if is_write(head) && !self.take_turn(now, head) => {
                Some(Refusal(429, "TooManyRequests", "the object changes too often"))
            }
            Habits::NoCrc32 if has("x-amz-checksum-crc32") || has("x-amz-checksum-algorithm") => {
                Some(Refusal(501, "NotImplemented", "x-amz-checksum-crc32 is not implemented"))
            }
            _ => None,
        }
    }

    /// Records a change of the key, unless the last one is too recent.
    fn take_turn(&mut self, now: Instant, head: &Parts) -> bool {
        self.changed.retain(|_, at| now < *at + WRITE_PERIOD);
        let is_free = !self.changed.contains_key(head.uri.path());
        self.changed.entry(head.uri.path().to_owned()).or_insert(now);
        is_free
    }

    /// Records the size of a part. Returns false for the completion of an upload whose parts differ.
    fn check_parts(&mut self, head: &Parts, length: usize) -> bool {
        let Some(upload) = parameter(head, "uploadId") else { return true };
        let parts = self.parts.entry(upload.to_owned()).or_default();
        if let Some(number) = parameter(head, "partNumber").and_then(|number| number.parse::<u32>().ok()) {
            parts.insert(number, length);
        }
        !is_write(head) || parts.values().rev().skip(1).all(|size| Some(size) == parts.values().next())
    }
}

fn parameter<'a>(head: &'a Parts, name: &str) -> Option<&'a str> {
    head.uri.query()?.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

/// Whether a request creates or replaces an object: a plain upload, or the completion of a multipart upload.
fn is_write(head: &Parts) -> bool {
    matches!((head.method.as_str(), parameter(head, "uploadId")), ("PUT", None) | ("POST", Some(_)))
}

fn is_delete(head: &Parts) -> bool {
    matches!((head.method.as_str(), parameter(head, "uploadId")), ("DELETE", None))
}

/// The file of the object at a percent-encoded path `/BUCKET/KEY`. Keys are ASCII.
fn file_of(bucket: &Path, path: &str) -> Option<PathBuf> {
    let mut pieces = path.strip_prefix('/')?.split_once('/')?.1.split('%');
    let mut key = pieces.next()?.to_owned();
    for piece in pieces {
        let (digits, rest) = piece.split_at_checked(2)?;
        key.push(char::from(u8::from_str_radix(digits, 16).ok()?));
        key.push_str(rest);
    }
    Some(bucket.join(key))
}

struct Imitation {
    habits: Habits,
    upstream: u16,
    /// The folder of the bucket. Only its files tell which keys exist, since scenarios also write past the proxy.
    bucket: PathBuf,
    client: Client<HttpConnector, Full<Bytes>>,
    history: Mutex<History>,
}

impl Imitation {
    async fn answer(self: Arc<Self>, request: Request<Incoming>) -> io::Result<Response<Full<Bytes>>> {
        let (head, body) = request.into_parts();
        let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
        if self.habits == Habits::Gcs && is_delete(&head) && file_of(&self.bucket, head.uri.path()).is_some_and(|file| !file.is_file()) {
            // The server still has to run, and to accept the credentials.
            let response = self.forward(head, body).await?;
            return if response.status().is_success() {
                Refusal(404, "NoSuchKey", "there is no such key").response()
            } else {
                Ok(response)
            };
        }
        let refusal = locked(&self.history).refusal(self.habits, Instant::now(), &head, body.len());
        if let Some(refusal) = refusal {
            return refusal.response();
        }
        let (path, writes, deletes) = (head.uri.path().to_owned(), is_write(&head), is_delete(&head));
        let mut answered = self.forward(head, body).await;
        match answered.as_mut().ok().filter(|response| response.status().is_success()) {
            Some(response) if writes && self.habits == Habits::R2 => {
                response.headers_mut().insert("x-amz-version-id", HeaderValue::from_static("7e0123456789abcdef0123456789abcd"));
            }
            // A request that failed has not changed the key.
            None if writes || deletes => {
                locked(&self.history).changed.remove(&path);
            }
            _ => {}
        }
        answered
    }

    /// The headers pass unchanged, `Host` too, so the signature holds.
    async fn forward(&self, mut head: Parts, body: Bytes) -> io::Result<Response<Full<Bytes>>> {
        head.uri = format!("http://127.0.0.1:{}{}", self.upstream, head.uri).parse::<hyper::Uri>().map_err(io::Error::other)?;
        let response = self.client.request(Request::from_parts(head, Full::new(body))).await.map_err(io::Error::other)?;
        let (mut head, body) = response.into_parts();
        head.headers.remove("transfer-encoding");
        let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
        Ok(Response::from_parts(head, Full::new(body)))
    }
}

/// Serves until it is dropped, before the versitygw on port `upstream` that keeps its objects in the folder `bucket`.
pub(super) async fn imitate(listener: TcpListener, habits: Habits, upstream: u16, bucket: PathBuf) {
    let mut connector = HttpConnector::new();
    connector.set_nodelay(true);
    // An idle connection would not survive a restart of the server.
    let client = Client::builder(TokioExecutor::new()).pool_max_idle_per_host(0).build(connector);
    let imitation = Arc::new(Imitation { habits, upstream, bucket, client, history: Mutex::default() });
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        let Ok((stream, _)) = listener.accept().await else { continue };
        let _only_slower = stream.set_nodelay(true);
        let imitation = imitation.clone();
        let service = service_fn(move |request: Request<Incoming>| imitation.clone().answer(request));
        connections.spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each row has the time in milliseconds, the request, the length of its body, and the expected status.
    fn check(habits: Habits, header: &str, rows: &[(u64, &str, usize, u16)]) {
        let (mut history, start) = (History::default(), Instant::now());
        for &(millis, line, length, status) in rows {
            let (method, uri) = line.split_once(' ').expect("two words");
            let head = Request::builder().method(method).uri(uri).header(header, "1").body(()).expect("a request").into_parts().0;
            let refusal = history.refusal(habits, start + Duration::from_millis(millis), &head, length);
            assert_eq!(refusal.map_or(200, |refusal| refusal.0), status, "{habits:?}: {line} at {millis} ms");
        }
    }

    #[test]
    fn a_key_changes_once_a_second() {
        for (habits, deleted) in [(Habits::Gcs, 429), (Habits::R2, 200)] {
            let rows = [
                (0, "PUT /b/k", 1, 200),
                (1, "PUT /b/other", 1, 200),
                (2, "PUT /b/k?partNumber=1&uploadId=u", 1, 200),
                (999, "POST /b/k?uploadId=u", 1, 429),
                (1_000, "POST /b/k?uploadId=u", 1, 200),
                (1_001, "DELETE /b/k", 0, deleted),
            ];
            check(habits, "content-length", &rows);
        }
    }

    #[test]
    fn only_the_last_part_may_differ_on_r2() {
        for (second, status) in [(8, 200), (7, 400)] {
            let rows = [
                (0, "PUT /b/k?partNumber=3&uploadId=u", 2, 200),
                (0, "PUT /b/k?partNumber=1&uploadId=u", 8, 200),
                (0, "PUT /b/k?partNumber=2&uploadId=u", second, 200),
                (0, "POST /b/k?uploadId=u", 1, status),
            ];
            check(Habits::R2, "content-length", &rows);
        }
    }

    #[test]
    fn requests_are_refused_by_their_heads() {
        check(Habits::Gcs, "host", &[(0, "POST /b/k?uploads", 0, 411)]);
        check(Habits::Gcs, "host", &[(0, "GET /b?start-after=k", 0, 200), (0, "GET /b?continuation-token=t&start-after=k", 0, 400)]);
        check(Habits::NoCrc32, "x-amz-checksum-crc32", &[(0, "PUT /b/k", 1, 501)]);
        check(Habits::NoCrc32, "content-md5", &[(0, "PUT /b/k", 1, 200)]);
    }
}
