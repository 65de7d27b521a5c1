//! The client against servers on the loopback interface, each with one habit of a real store.

use super::{S3Objects, S3Settings};
use crate::store::{Credentials, Encryption, ErrorClass, Objects, Part, Range, Request, Response, S3Options, Source, WebIdentity};
use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpListener,
    task::JoinSet,
};

const BUCKET_KEY: &str = "bucket-key-enabled: true";
const MD5_OF_HELLO: &str = "content-md5: XUFAKrxLKna5cZ2REBfFkg==";

/// A client and its server.
struct Store {
    client: S3Objects,
    requests: Arc<Mutex<Vec<String>>>,
    _server: JoinSet<()>,
}

impl Store {
    /// `answer` turns the text of a request into that of the response.
    async fn start(options: S3Options, answer: impl Fn(&str) -> String + Send + 'static) -> Store {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let client = S3Objects::new(S3Settings {
            endpoint: format!("http://{}", listener.local_addr().expect("it has an address")),
            region: "us-east-1".into(),
            bucket: "bucket".into(),
            credentials: Credentials::given("id", "secret"),
            options,
            connect_timeout: Duration::from_secs(30),
            deadline: Duration::from_secs(60),
        });
        let requests = Arc::new(Mutex::new(Vec::<String>::new()));
        let (seen, mut server) = (Arc::clone(&requests), JoinSet::new());
        server.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (mut stream, mut request) = (BufReader::new(stream), String::new());
                while stream.read_line(&mut request).await.expect("headers are text") > 2 {}
                let length = request.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse::<u64>().ok());
                (&mut stream).take(length.unwrap_or(0)).read_to_string(&mut request).await.expect("the body is text");
                let response = answer(&request);
                seen.lock().expect("nobody panicked").push(request);
                let _may_hang_up = stream.write_all(response.as_bytes()).await;
            }
        });
        Store { client, requests, _server: server }
    }

    /// Asserts the outcome of a call and its number of HTTP requests. Returns the last of them.
    async fn check(&self, request: &Request, expected: Result<(), ErrorClass>, count: usize) -> String {
        let answered = self.client.call(request.clone()).await;
        let mut sent = std::mem::take(&mut *self.requests.lock().expect("nobody panicked"));
        let outcome = answered.as_ref().map(|_| ()).map_err(|error| error.class);
        assert_eq!((outcome, sent.len()), (expected, count), "{request:?}: {answered:?} after {sent:#?}");
        sent.pop().unwrap_or_default()
    }
}

fn response(status: u16, headers: &str, body: &str) -> String {
    format!("HTTP/1.1 {status} Status\r\n{headers}etag: \"1\"\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}", body.len())
}

fn refuse(status: u16, code: &str) -> String {
    response(status, "", &format!("<Error><Code>{code}</Code></Error>"))
}

fn accept(request: &str) -> String {
    let body = if request.contains("?uploads") {
        "<InitiateMultipartUploadResult><UploadId>7</UploadId></InitiateMultipartUploadResult>"
    } else if request.starts_with("POST") {
        "<CompleteMultipartUploadResult></CompleteMultipartUploadResult>"
    } else if request.contains("x-amz-copy-source") {
        "<CopyObjectResult></CopyObjectResult>"
    } else {
        ""
    };
    response(200, "", body)
}

fn has_crc32(request: &str) -> bool {
    request.to_ascii_lowercase().contains("crc32")
}

fn kms() -> S3Options {
    S3Options { encryption: Some(Encryption::Kms(Some("ours".into()))), ..S3Options::default() }
}

fn put() -> Request {
    Request::put("key", "hello")
}

fn begin() -> Request {
    Request::BeginUpload { key: "key".into() }
}

fn multipart() -> [Request; 3] {
    let parts = vec![Part { number: 1, tag: "1".into(), crc32: crc32fast::hash(b"hello") }];
    [begin(), Request::put_part("key", "7", 1, "hello".into()), Request::FinishUpload { key: "key".into(), upload: "7".into(), parts }]
}

#[tokio::test]
async fn a_denied_bucket_key_is_left_out_from_then_on() {
    let requests = [put(), Request::Copy { from: "key".into(), to: "copy".into() }, begin()];
    for first in &requests {
        let store = Store::start(kms(), |sent| if sent.contains(BUCKET_KEY) { refuse(403, "AccessDenied") } else { accept(sent) }).await;
        store.check(first, Ok(()), 2).await;
        for request in &requests {
            let sent = store.check(request, Ok(()), 1).await;
            assert!(sent.contains("encryption: aws:kms") && sent.contains("key-id: ours") && !sent.contains("bucket-key"), "{sent}");
        }
    }
}

#[tokio::test]
async fn a_setting_rules_out_the_fallback() {
    for is_on in [false, true] {
        let store = Store::start(S3Options { bucket_key: Some(is_on), ..kms() }, |_| refuse(403, "AccessDenied")).await;
        let sent = store.check(&put(), Err(ErrorClass::AccessDenied), 1).await;
        assert!(sent.contains(&format!("bucket-key-enabled: {is_on}")), "{sent}");
    }
    let store = Store::start(S3Options { omits_multipart_checksums: true, ..kms() }, |_| refuse(501, "NotImplemented")).await;
    for request in multipart() {
        assert!(!has_crc32(&store.check(&request, Err(ErrorClass::Internal), 1).await));
    }
}

#[tokio::test]
async fn a_fallback_that_fails_too_is_not_remembered() {
    for (status, code, class) in [(403, "AccessDenied", ErrorClass::AccessDenied), (400, "InvalidArgument", ErrorClass::Internal)] {
        let store = Store::start(kms(), move |sent| if sent.contains("/refused") { refuse(status, code) } else { accept(sent) }).await;
        store.check(&Request::put("refused", "hello"), Err(class), 2).await;
        let sent = store.check(&put(), Ok(()), 1).await;
        assert!(sent.contains(BUCKET_KEY) && has_crc32(&sent), "{sent}");
    }
}

#[tokio::test]
async fn both_fallbacks_combine_and_are_undone_when_the_store_changes() {
    static WANTS_BOTH: AtomicBool = AtomicBool::new(false);
    let answer = |sent: &str| match WANTS_BOTH.load(Relaxed) {
        wanted if has_crc32(sent) != wanted => refuse(400, "InvalidRequest"),
        wanted if sent.contains(BUCKET_KEY) != wanted => refuse(403, "AccessDenied"),
        _ => accept(sent),
    };
    let store = Store::start(kms(), answer).await;
    for wants_both in [false, true] {
        WANTS_BOTH.store(wants_both, Relaxed);
        store.check(&put(), Ok(()), 3).await;
        store.check(&put(), Ok(()), 1).await;
    }
}

#[tokio::test]
async fn a_refused_crc32_is_replaced_by_md5() {
    for refusal in [refuse(501, "NotImplemented"), refuse(400, "InvalidArgument"), response(400, "", "")] {
        let store = Store::start(S3Options::default(), move |sent| if has_crc32(sent) { refusal.clone() } else { accept(sent) }).await;
        for count in [2, 1] {
            assert!(store.check(&put(), Ok(()), count).await.contains(MD5_OF_HELLO));
        }
        store.check(&Request::Put { key: "key".into(), bytes: "hello".into(), crc32: 1 }, Err(ErrorClass::Damaged), 0).await;
    }
}

#[tokio::test]
async fn any_step_of_a_multipart_upload_may_refuse_crc32() {
    for (refused, mark) in ["checksum-algorithm: CRC32", "partNumber", "<ChecksumCRC32>"].into_iter().enumerate() {
        let answer = move |sent: &str| {
            let is_refused = has_crc32(sent) && sent.contains(mark) && sent.contains("upload");
            if is_refused { refuse(501, "NotImplemented") } else { accept(sent) }
        };
        let store = Store::start(S3Options::default(), answer).await;
        for (step, request) in multipart().iter().enumerate() {
            store.check(request, Ok(()), if step == refused { 2 } else { 1 }).await;
        }
        for request in multipart() {
            let sent = store.check(&request, Ok(()), 1).await;
            assert!(!has_crc32(&sent) && sent.contains(MD5_OF_HELLO) == sent.starts_with("PUT"), "{sent}");
        }
        assert!(has_crc32(&store.check(&put(), Ok(()), 1).await));
    }
}

#[tokio::test]
async fn a_mismatch_or_an_outage_does_not_change_the_checksum() {
    for (status, code, class) in [
        (400, "BadDigest", ErrorClass::Damaged),
        (400, "XAmzContentChecksumMismatch", ErrorClass::Damaged),
        (400, "RequestTimeout", ErrorClass::Timeout),
        (500, "InternalError", ErrorClass::Internal),
    ] {
        let store = Store::start(kms(), move |sent| if has_crc32(sent) { refuse(status, code) } else { accept(sent) }).await;
        for request in [put(), put()].into_iter().chain(multipart()) {
            store.check(&request, Err(class), 1).await;
        }
    }
}

#[tokio::test]
async fn deleting_an_absent_key_succeeds() {
    for (code, expected) in [("NoSuchKey", Ok(())), ("NoSuchBucket", Err(ErrorClass::NoSuchBucket))] {
        let store = Store::start(S3Options::default(), move |_| refuse(404, code)).await;
        store.check(&Request::Delete { key: "key".into() }, expected, 1).await;
    }
}

#[tokio::test]
async fn a_bucket_is_versioned_only_if_a_read_names_a_version() {
    const VERSION: &str = "x-amz-version-id: 7\r\n";
    for (of_read, expected) in [("", false), ("x-amz-version-id: null\r\n", false), (VERSION, true)] {
        let answer = move |sent: &str| response(200, if sent.starts_with("PUT") { VERSION } else { of_read }, "");
        let store = Store::start(S3Options::default(), answer).await;
        store.check(&put(), Ok(()), 1).await;
        store.check(&Request::get("key"), Ok(()), 1).await;
        assert_eq!(store.client.is_versioned(), expected, "{of_read}");
    }
}

#[tokio::test]
async fn an_answer_with_less_than_its_range_broke_off() {
    let read = Request::Get { key: "key".into(), range: Range::From { offset: 2, length: 100 } };
    let store = Store::start(S3Options::default(), |_| response(206, "content-range: bytes 2-6/7\r\n", "hello")).await;
    store.check(&read, Ok(()), 1).await;
    let store = Store::start(S3Options::default(), |_| response(206, "content-range: bytes 2-6/7\r\n", "hel")).await;
    store.check(&read, Err(ErrorClass::Unreachable), 1).await;
}

#[tokio::test]
async fn only_an_object_may_be_long() {
    let page = format!("<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>{}", " ".repeat(5 << 20));
    let size = page.len() as u64;
    let store = Store::start(S3Options::default(), move |_| response(200, "", &page)).await;
    assert_eq!(store.client.call(Request::get("key")).await.as_ref().map(Response::size), Ok(size));
    for request in [Request::List { prefix: String::new(), after: None }, put()] {
        let error = store.client.call(request).await.expect_err("the answer is too long");
        assert!(error.message.contains("length limit"), "{error}");
    }
    let settings = store.client.settings.clone();
    let role = WebIdentity { role_arn: "role".into(), token: Source::given("token"), sts_endpoint: Some(settings.endpoint.clone()) };
    let client = S3Objects::new(S3Settings { credentials: Credentials::WebIdentity(role), ..settings });
    let error = client.call(put()).await.expect_err("the answer of STS is too long");
    assert!(error.message.contains("length limit"), "{error}");
}

#[tokio::test]
async fn a_list_sends_either_its_start_or_a_token() {
    let page = |inner: &str| response(200, "", &format!("<ListBucketResult>{inner}</ListBucketResult>"));
    let answer = move |sent: &str| match (sent.contains("start-after=a"), sent.contains("continuation-token=next")) {
        (true, false) => page("<IsTruncated>true</IsTruncated><NextContinuationToken>next</NextContinuationToken>"),
        (false, true) => page("<IsTruncated>false</IsTruncated>"),
        _ => refuse(400, "InvalidArgument"),
    };
    let store = Store::start(S3Options::default(), answer).await;
    store.check(&Request::List { prefix: String::new(), after: Some("a".into()) }, Ok(()), 2).await;
}
