//! The S3 client against a real server: versitygw, found by `STRATA_VERSITYGW`, on the `PATH`, or built by the lab. Without it this prints what it lacks.
//! `make stores` names another server by `STRATA_S3_STORE`.
#![cfg(feature = "s3")]

use bytes::Bytes;
use std::{
    collections::BTreeMap,
    net::{SocketAddr, TcpListener, TcpStream},
    path::PathBuf,
    process::{Child, Command, Stdio},
    time::Duration,
};
use strata_archive::store::{
    Credentials, Encryption, ErrorClass, Listed, ObjectError, Objects, Part, Range, Request, Response, S3Objects, S3Options, S3Settings,
    Source, Upload, WebIdentity,
};

const ACCESS: &str = "strata-test";
const SECRET: &str = "a-secret-of-no-value";

/// A gateway on a folder; ends with the test.
struct Gateway {
    process: Child,
    address: SocketAddr,
    _folder: tempfile::TempDir,
}

impl Drop for Gateway {
    fn drop(&mut self) {
        let _ended = self.process.kill();
        let _reaped = self.process.wait();
    }
}

#[expect(clippy::disallowed_methods, reason = "a test finds a tool of the machine it runs on")]
fn find_binary() -> Option<PathBuf> {
    let named = std::env::var_os("STRATA_VERSITYGW").map(PathBuf::from);
    let on_path = std::env::var_os("PATH").into_iter().flat_map(|path| std::env::split_paths(&path).collect::<Vec<_>>());
    named.into_iter().chain(on_path.map(|folder| folder.join("versitygw"))).find(|candidate| candidate.is_file()).or_else(of_the_lab)
}

fn of_the_lab() -> Option<PathBuf> {
    let lab = |arguments: &[&str]| Command::new("../../e2e/lab/lab").args(arguments).output().ok().filter(|output| output.status.success());
    let binary = PathBuf::from(String::from_utf8(lab(&["bin"])?.stdout).ok()?.trim()).join("versitygw");
    (binary.is_file() || lab(&["build", "versitygw"]).is_some()).then_some(binary)
}

fn start(binary: &PathBuf, flags: &[String]) -> Gateway {
    let folder = tempfile::tempdir().expect("a folder for the gateway");
    std::fs::create_dir(folder.path().join("bucket")).expect("a folder is a bucket");
    let free = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr()).expect("a free port");
    let process = Command::new(binary)
        .args(flags)
        .args(["--access", ACCESS, "--secret", SECRET, "--port", &free.to_string(), "posix"])
        .arg(folder.path())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("the gateway starts");
    let gateway = Gateway { process, address: free, _folder: folder };
    for _ in 0..500 {
        // Each attempt takes its time-out on a port that drops, and is refused at once on one that is closed.
        if TcpStream::connect_timeout(&free, Duration::from_millis(200)).is_ok() {
            return gateway;
        }
        let (_never, silence) = std::sync::mpsc::sync_channel::<()>(0);
        let _timed_out = silence.recv_timeout(Duration::from_millis(20));
    }
    panic!("the gateway does not listen on {free}")
}

/// Starts a store of `make stores`, and waits until it takes objects.
async fn start_other(name: &str) -> Gateway {
    let folder = tempfile::tempdir().expect("a folder for the store");
    let listeners = [(); 8].map(|()| TcpListener::bind("127.0.0.1:0").expect("a free port"));
    let free = listeners.map(|listener| listener.local_addr().expect("it has an address"));
    let mut serve = Command::new("../../e2e/stores/serve");
    serve.arg(name).arg(folder.path()).args(["bucket", ACCESS, SECRET]).args(free.map(|address| address.port().to_string()));
    let process = serve.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the store starts");
    let gateway = Gateway { process, address: free[0], _folder: folder };
    let mut ticks = tokio::time::interval(Duration::from_millis(200));
    let patient = S3Settings { deadline: Duration::from_secs(30), ..settings(format!("http://{}", gateway.address)) };
    let takes_object = async || ask(&patient, Request::put("ready", "?")).await.is_ok();
    for _ in 0..300 {
        // A new SeaweedFS takes one object, and holds the next for 15 s.
        if takes_object().await && takes_object().await {
            return gateway;
        }
        ticks.tick().await;
    }
    panic!("{name} takes no object on {}", gateway.address)
}

fn settings(endpoint: String) -> S3Settings {
    S3Settings {
        endpoint,
        region: "us-east-1".into(),
        bucket: "bucket".into(),
        credentials: Credentials::given(ACCESS, SECRET),
        options: S3Options::default(),
        connect_timeout: Duration::from_secs(3),
        deadline: Duration::from_secs(10),
    }
}

async fn ask(settings: &S3Settings, request: Request) -> Result<Response, ObjectError> {
    S3Objects::new(settings.clone()).call(request).await
}

#[test]
fn a_real_store_answers_every_request() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    #[expect(clippy::disallowed_methods, reason = "a test is told which tool of the machine to use")]
    if let Ok(name) = std::env::var("STRATA_S3_STORE") {
        return runtime.block_on(async { check_store(&start_other(&name).await, &name).await });
    }
    let Some(binary) = find_binary() else {
        // Not by `eprintln!`, which libtest hides from the suite.
        let skipped =
            b"skipped: a_real_store_answers_every_request: no versitygw: run e2e/lab/lab build versitygw, or set STRATA_VERSITYGW\n";
        std::io::Write::write_all(&mut std::io::stderr(), skipped).expect("standard error is open");
        return;
    };
    let gateway = start(&binary, &[]);
    runtime.block_on(async {
        check_store(&gateway, "versitygw").await;
        check_private_ca(&binary).await;
        check_headers(&settings(format!("http://{}", gateway.address))).await;
    });
}

async fn check_store(gateway: &Gateway, name: &str) {
    let good = settings(format!("http://{}", gateway.address));
    check_objects(&good).await;
    check_refused_puts(&good, name != "seaweedfs").await;
    check_lists(&good).await;
    check_list_starts(&good).await;
    check_parts(&good).await;
    check_failures(&good).await;
    check_rotation(&good).await;
}

async fn check_objects(good: &S3Settings) {
    let store = S3Objects::new(good.clone());
    let text = Bytes::from("hello world");
    assert_eq!(store.call(Request::put("a/b", text.clone())).await, Ok(Response::Done));
    for (range, expected) in [
        (Range::All, "hello world"),
        (Range::From { offset: 6, length: 5 }, "world"),
        (Range::From { offset: 6, length: 500 }, "world"),
        (Range::From { offset: 11, length: 1 }, ""),
        (Range::Last(5), "world"),
        (Range::Last(500), "hello world"),
    ] {
        let got = store.call(Request::Get { key: "a/b".into(), range }).await;
        assert_eq!(got, Ok(Response::Bytes { bytes: expected.into(), size: 11 }), "{range:?}");
    }
    assert_eq!(store.call(Request::Head { key: "a/b".into() }).await, Ok(Response::Size { size: 11 }));
    assert_eq!(store.call(Request::put("empty", Bytes::new())).await, Ok(Response::Done));
    assert_eq!(store.call(Request::Head { key: "empty".into() }).await, Ok(Response::Size { size: 0 }));
    assert_eq!(store.call(Request::get("empty")).await, Ok(Response::Bytes { bytes: Bytes::new(), size: 0 }));
    assert_eq!(store.call(Request::Copy { from: "a/b".into(), to: "a/c".into() }).await, Ok(Response::Done));
    assert_eq!(store.call(Request::get("a/c")).await, Ok(Response::Bytes { bytes: text, size: 11 }));
    for _ in 0..2 {
        assert_eq!(store.call(Request::Delete { key: "a/c".into() }).await, Ok(Response::Done), "a second removal is no error");
    }
    for request in [Request::get("a/c"), Request::Head { key: "a/c".into() }, Request::get("a/b/c/d")] {
        let error = store.call(request).await.expect_err("there is none");
        assert_eq!(error.class, ErrorClass::NotFound, "{error}");
    }
}

/// SeaweedFS accepts both of these, as the guide to object stores says.
async fn check_refused_puts(good: &S3Settings, are_refused: bool) {
    let damaged = ask(good, Request::Put { key: "a/d".into(), bytes: "x".into(), crc32: 1 }).await;
    let astray = ask(&S3Settings { bucket: "misspelt".into(), ..good.clone() }, Request::put("x", "y")).await;
    for (answered, class) in [(damaged, ErrorClass::Damaged), (astray, ErrorClass::NoSuchBucket)] {
        assert_eq!(answered.map_err(|error| error.class), if are_refused { Err(class) } else { Ok(Response::Done) }, "{class}");
    }
}

async fn check_lists(good: &S3Settings) {
    let store = S3Objects::new(good.clone());
    let expected: Vec<Listed> = (0..1_050).map(|number| Listed { key: format!("list/{number:05}"), size: 1, tag: None }).collect();
    for listed in &expected {
        store.call(Request::put(listed.key.clone(), "x")).await.expect("it is put");
    }
    let mut found = Vec::new();
    loop {
        let after = found.last().map(|last: &Listed| last.key.clone());
        match store.call(Request::List { prefix: "list/".into(), after }).await {
            Ok(Response::Page { objects, more }) => {
                found.extend(objects.into_iter().map(|object| Listed { tag: None, ..object }));
                if !more {
                    break;
                }
            }
            other => panic!("a page, not {other:?}"),
        }
    }
    assert_eq!(found, expected);
}

/// Sweeps start behind keys that were deleted, and surveys behind keys that never existed.
async fn check_list_starts(good: &S3Settings) {
    let store = S3Objects::new(good.clone());
    let keys = ["from/1/log/a/1", "from/1/log/a/3", "from/1/log/c/1", "from/2/log/a/1", "from/OWNER"];
    for key in keys {
        store.call(Request::put(key, "x")).await.expect("it is put");
    }
    for prefix in ["", "from/", "from/1/log/", "from/1/log/a/"] {
        for after in ["from/1/log/a/0", "from/1/log/a/1", "from/1/log/a/2", "from/1/log/a/9", "from/1/log/b/1", "from/1/~"] {
            if !after.starts_with(prefix) {
                continue;
            }
            let page = store.call(Request::List { prefix: prefix.into(), after: Some(after.into()) }).await;
            let Ok(Response::Page { objects, .. }) = page else { panic!("a page, not {page:?}") };
            let found: Vec<&str> = objects.iter().map(|object| object.key.as_str()).filter(|key| *key < "g").collect();
            let expected: Vec<&str> = keys.into_iter().filter(|key| key.starts_with(prefix) && *key > after).collect();
            assert_eq!(found, expected, "below {prefix:?}, after {after}");
        }
    }
}

async fn check_parts(good: &S3Settings) {
    let store = S3Objects::new(good.clone());
    let key = || "parts/whole".to_owned();
    let begin = async || match store.call(Request::BeginUpload { key: key() }).await {
        Ok(Response::UploadBegun { upload }) => upload,
        other => panic!("an upload begins, not {other:?}"),
    };
    let upload = begin().await;
    let mut parts: BTreeMap<u32, Part> = BTreeMap::new();
    let mut whole = Vec::new();
    for (number, size) in [(1_u32, 5 << 20), (2, 5 << 20), (3, 77)] {
        let bytes = Bytes::from(vec![number as u8; size]);
        whole.extend_from_slice(&bytes);
        let crc32 = crc32_of(&bytes);
        match store.call(Request::PutPart { key: key(), upload: upload.clone(), number, bytes, crc32 }).await {
            Ok(Response::PartPut { part }) => drop(parts.insert(number, part)),
            other => panic!("a part is acknowledged, not {other:?}"),
        }
    }
    assert!(store.call(Request::get(key())).await.expect_err("not finished").is_not_found());
    let parts = parts.into_values().collect();
    assert_eq!(store.call(Request::FinishUpload { key: key(), upload, parts }).await, Ok(Response::Done));
    let size = whole.len() as u64;
    assert_eq!(store.call(Request::get(key())).await, Ok(Response::Bytes { bytes: whole.into(), size }));

    let left = begin().await;
    store.call(Request::BeginUpload { key: "parts-of-another/whole".into() }).await.expect("it begins");
    let list = || Request::ListUploads { prefix: "parts/".into(), after: None };
    let expected = vec![Upload { key: key(), upload: left.clone() }];
    assert_eq!(store.call(list()).await, Ok(Response::Uploads { uploads: expected, next: None }));
    for _ in 0..2 {
        assert_eq!(store.call(Request::AbortUpload { key: key(), upload: left.clone() }).await, Ok(Response::Done));
    }
    assert_eq!(store.call(list()).await, Ok(Response::Uploads { uploads: Vec::new(), next: None }));
}

fn crc32_of(bytes: &Bytes) -> u32 {
    match Request::put("", bytes.clone()) {
        Request::Put { crc32, .. } => crc32,
        other => panic!("a put, not {other:?}"),
    }
}

async fn check_failures(good: &S3Settings) {
    let with = Credentials::given;
    let role =
        |token: Source, sts: String| Credentials::WebIdentity(WebIdentity { role_arn: "role".into(), token, sts_endpoint: Some(sts) });
    let not_s3 = not_s3_at_all();
    let closed = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr()).expect("a port that nobody listens on");
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port that accepts and says nothing");
    let silent_endpoint = format!("http://{}", silent.local_addr().expect("it has an address"));
    let cases = [
        (ErrorClass::AccessDenied, S3Settings { credentials: with("nobody", SECRET), ..good.clone() }),
        (ErrorClass::AccessDenied, S3Settings { credentials: with(ACCESS, "wrong"), ..good.clone() }),
        (ErrorClass::AccessDenied, S3Settings { credentials: role(Source::File("/none".into()), not_s3.clone()), ..good.clone() }),
        (ErrorClass::Unreachable, S3Settings { credentials: role(Source::given("token"), format!("http://{closed}")), ..good.clone() }),
        (ErrorClass::NotS3, S3Settings { credentials: role(Source::given("token"), not_s3.clone()), ..good.clone() }),
        (ErrorClass::NoSuchBucket, S3Settings { bucket: "no-such-bucket".into(), ..good.clone() }),
        (ErrorClass::Unreachable, S3Settings { endpoint: format!("http://{closed}"), ..good.clone() }),
        (ErrorClass::Dns, S3Settings { endpoint: "http://no-such-host.invalid:7070".into(), ..good.clone() }),
        (ErrorClass::Tls, S3Settings { endpoint: good.endpoint.replace("http://", "https://"), ..good.clone() }),
        (ErrorClass::Timeout, S3Settings { endpoint: silent_endpoint, deadline: Duration::from_millis(500), ..good.clone() }),
        (ErrorClass::NotS3, S3Settings { endpoint: not_s3, ..good.clone() }),
    ];
    let mut wrong = Vec::new();
    for (expected, settings) in cases {
        let requests = [
            Request::get("a/b"),
            Request::get("none"),
            Request::Head { key: "none".into() },
            Request::put("x", "y"),
            Request::List { prefix: String::new(), after: None },
        ];
        for request in requests.into_iter().filter(|request| !(expected == ErrorClass::NoSuchBucket && request.is_write())) {
            let said = format!("{request:?}");
            match ask(&settings, request).await {
                Err(error) if error.class == expected => {}
                other => wrong.push(format!("expected {expected} for {said}: {other:?}")),
            }
        }
    }
    assert_eq!(wrong, Vec::<String>::new());
    drop(silent);
}

/// A web server that answers everything with a page.
fn not_s3_at_all() -> String {
    use std::io::{Read, Write};
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let endpoint = format!("http://{}", listener.local_addr().expect("it has an address"));
    let serve = move || {
        for stream in listener.incoming() {
            let Ok(mut stream) = stream else { return };
            let mut request = [0; 64 << 10];
            let _length = stream.read(&mut request);
            let page = "<html><body>It works!</body></html>";
            let answer =
                format!("HTTP/1.1 200 OK\r\ncontent-type: text/html\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{page}", page.len());
            let _sent = stream.write_all(answer.as_bytes());
        }
    };
    let server = std::thread::Builder::new().name("not-s3".into()).spawn(serve);
    drop(server.expect("a thread for the page; it ends with the test's process"));
    endpoint
}

async fn check_rotation(good: &S3Settings) {
    let folder = tempfile::tempdir().expect("a folder for credentials");
    let (access, secret) = (folder.path().join("access"), folder.path().join("secret"));
    let write = |path: &PathBuf, text: &str| std::fs::write(path, format!("{text}\n")).expect("a file is written");
    let credentials = Credentials::Keys {
        access_key_id: Source::File(access.clone()),
        secret_access_key: Source::File(secret.clone()),
        session_token: None,
    };
    let store = S3Objects::new(S3Settings { credentials, ..good.clone() });
    let denied = async || store.call(Request::get("a/b")).await.expect_err("not yet").class;
    assert_eq!(denied().await, ErrorClass::AccessDenied, "there are no files");
    write(&access, ACCESS);
    write(&secret, "old");
    assert_eq!(denied().await, ErrorClass::AccessDenied);
    write(&secret, SECRET);
    assert!(store.call(Request::get("a/b")).await.is_ok(), "rotated without a restart");
}

async fn check_private_ca(binary: &PathBuf) {
    let folder = tempfile::tempdir().expect("a folder for certificates");
    let write = |name: &str, text: &str| {
        std::fs::write(folder.path().join(name), text).expect("a file is written");
        format!("--{name}={}", folder.path().join(name).display())
    };
    let [ours, other] = [(); 2].map(|()| rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate"));
    let gateway = start(binary, &[write("cert", &ours.cert.pem()), write("key", &ours.signing_key.serialize_pem())]);
    let public = settings(format!("https://{}", gateway.address));
    assert_eq!(ask(&public, Request::put("x", "y")).await.expect_err("the system does not trust it").class, ErrorClass::Tls);
    let options = S3Options { ca: Some(Source::File(folder.path().join("ca"))), ..S3Options::default() };
    let store = S3Objects::new(S3Settings { options, ..public });
    let no_certificate = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----";
    for (bundle, remedy) in [("", "PEM"), (no_certificate, "PEM"), (&ours.cert.pem()[..99], "PEM"), (&other.cert.pem(), "provide the CA")] {
        write("ca", bundle);
        let error = store.call(Request::put("x", "y")).await.expect_err("it is not trusted");
        assert!(error.class == ErrorClass::Tls && error.message.contains(remedy), "{error}");
    }
    write("ca", &(other.cert.pem() + &ours.cert.pem()));
    store.call(Request::put("x", "y")).await.expect("the bundle was replaced without a restart");
}

/// The gateway does not encrypt, so this reads what is sent.
async fn check_headers(good: &S3Settings) {
    use tokio::io::{AsyncBufReadExt, BufReader};
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let endpoint = format!("http://{}", listener.local_addr().expect("it has an address"));
    let headers = async || {
        let mut lines = BufReader::new(listener.accept().await.expect("the client connects").0).lines();
        let mut found = Vec::new();
        while let Some(line) = lines.next_line().await.expect("headers are text").filter(|line| !line.is_empty()) {
            found.extend(line.strip_prefix("x-amz-server-side-").map(str::to_owned));
        }
        found.sort();
        found
    };
    for (encryption, expected) in [
        (None, &[][..]),
        (Some(Encryption::S3), &["encryption: AES256"]),
        (
            Some(Encryption::Kms(Some("ours".into()))),
            &["encryption-aws-kms-key-id: ours", "encryption-bucket-key-enabled: true", "encryption: aws:kms"],
        ),
    ] {
        let settings = S3Settings { endpoint: endpoint.clone(), options: S3Options { encryption, ..S3Options::default() }, ..good.clone() };
        for request in
            [Request::put("x", "y"), Request::Copy { from: "x".into(), to: "y".into() }, Request::BeginUpload { key: "x".into() }]
        {
            let (sent, _unanswered) = tokio::join!(tokio::time::timeout(good.deadline, headers()), ask(&settings, request.clone()));
            assert_eq!(sent.expect("it is sent"), expected, "{request:?}");
        }
    }
}

/// Answers requests with these bodies, one each. Returns its endpoint, and the first line of each request.
async fn scripted(bodies: Vec<String>) -> (String, impl Future<Output = Vec<String>>) {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let endpoint = format!("http://{}", listener.local_addr().expect("it has an address"));
    let serve = async move {
        let mut asked = Vec::new();
        for body in bodies {
            let mut lines = BufReader::new(listener.accept().await.expect("the client connects").0).lines();
            asked.extend(lines.next_line().await.expect("a request is text"));
            while lines.next_line().await.expect("headers are text").is_some_and(|line| !line.is_empty()) {}
            let answer = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}", body.len());
            lines.get_mut().write_all(answer.as_bytes()).await.expect("the client reads");
        }
        asked
    };
    (endpoint, async { tokio::time::timeout(Duration::from_secs(30), serve).await.expect("every page is asked for") })
}

#[tokio::test]
async fn a_list_follows_truncated_pages_without_keys() {
    let page = |inner: &str| format!("<ListBucketResult><IsTruncated>true</IsTruncated>{inner}</ListBucketResult>");
    let pages = ["<NextContinuationToken>second</NextContinuationToken>", "<Contents><Key>a/1</Key><Size>7</Size></Contents>"];
    let (endpoint, served) = scripted(pages.map(page).into()).await;
    let settings = settings(endpoint);
    let (asked, answered) = tokio::join!(served, ask(&settings, Request::List { prefix: "a/".into(), after: None }));
    assert_eq!(answered, Ok(Response::Page { objects: vec![Listed { key: "a/1".into(), size: 7, tag: None }], more: true }));
    assert!(asked[1].contains("continuation-token=second"), "{asked:?}");
}

#[tokio::test]
async fn a_list_of_uploads_goes_on_at_the_marker_of_the_store_until_that_stands_still() {
    let marker = "<IsTruncated>true</IsTruncated><NextUploadIdMarker>7</NextUploadIdMarker>";
    let (endpoint, served) = scripted(vec![format!("<ListMultipartUploadsResult>{marker}</ListMultipartUploadsResult>"); 2]).await;
    let settings = settings(endpoint);
    let list = async |after| ask(&settings, Request::ListUploads { prefix: "a/".into(), after }).await;
    let next = Some(Upload { key: String::new(), upload: "7".into() });
    let (asked, (first, second)) = tokio::join!(served, async { (list(None).await, list(next.clone()).await) });
    assert_eq!(first, Ok(Response::Uploads { uploads: Vec::new(), next }));
    assert_eq!(second.map_err(|error| error.class), Err(ErrorClass::NotS3));
    assert!(asked[1].contains("upload-id-marker=7") && !asked[1].contains("key-marker"), "{asked:?}");
}
