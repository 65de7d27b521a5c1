//! The operator's lease, against an API server on loopback that holds one Lease and loses an answer.

use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, Client, Config};
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    thread,
    time::Duration,
};
use strata_operator::lease::acquire;

/// The write that is stored although its answer is an error. The first write takes the lease.
const UNANSWERED: u32 = 2;

/// The write after which another operator takes the lease.
const LAST: u32 = 3;

/// Answers one request. `writes` is the version of the lease, too.
fn serve(mut stream: TcpStream, lease: &mut Lease, writes: &mut u32) {
    let mut reader = BufReader::new(&stream);
    let head: Vec<String> = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok()).unwrap_or(0);
    let mut body = vec![0; length];
    // A client that has given up on a request repeats it.
    if head.is_empty() || reader.read_exact(&mut body).is_err() {
        return;
    }
    let error = |code: u16, reason: &str| (code, serde_json::json!({ "status": "Failure", "reason": reason, "code": code }).to_string());
    let (code, answer) = match serde_json::from_slice::<Lease>(&body) {
        Err(_) => (200, serde_json::json!(lease).to_string()),
        Ok(written) if written.metadata.resource_version != lease.metadata.resource_version => error(409, "Conflict"),
        Ok(written) => {
            *writes += 1;
            *lease = written;
            lease.metadata.resource_version = Some(writes.to_string());
            if *writes == UNANSWERED { error(500, "Timeout") } else { (200, serde_json::json!(lease).to_string()) }
        }
    };
    let _may_be_gone = write!(stream, "HTTP/1.1 {code} X\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{answer}", answer.len());
}

#[tokio::test]
async fn a_renewal_whose_answer_is_lost_keeps_the_lease_and_a_takeover_ends_it() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let (renewed, renewals) = std::sync::mpsc::sync_channel(1);
    let server = thread::Builder::new().name("api-server".to_owned()).spawn(move || {
        let (mut lease, mut writes) = (Lease::default(), 0);
        lease.metadata.name = Some("strata".to_owned());
        for stream in listener.incoming() {
            serve(stream.expect("a connection"), &mut lease, &mut writes);
            if writes == LAST {
                lease.metadata.resource_version = Some("taken".to_owned());
                lease.spec.get_or_insert_default().holder_identity = Some("another".to_owned());
                let _told_before = renewed.try_send(());
            }
        }
    });
    server.expect("a thread");
    let _installed_before = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let client = Client::try_from(Config::new(url.parse().expect("a URL"))).expect("a client");
    let held = acquire(Api::namespaced(client, "strata"), "strata", "this").await.expect("it is nobody's");

    let why = tokio::time::timeout(Duration::from_secs(60), held.keep()).await.expect("a takeover is noticed");
    assert!(renewals.try_recv().is_ok(), "it gave up before the takeover: {why}");
    assert!(why.contains("taken over"), "{why}");
}
