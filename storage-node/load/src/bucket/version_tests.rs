//! An input that is replaced by one of the same size.

use super::{Bucket, PIECE_BYTES};
use crate::store::Store;
use std::io;
use strata_node::config;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpListener,
    task::JoinSet,
};

const SIZE: u64 = PIECE_BYTES + 1;

/// Serves the object `rows/part`, with these ETags in its first and in later lists, and in its two pieces. The second piece fails once.
async fn serve(listener: TcpListener, mut lists: [char; 2], pieces: [char; 2]) {
    let mut has_failed = false;
    while let Ok((stream, _)) = listener.accept().await {
        let (mut stream, mut request) = (BufReader::new(stream), String::new());
        while stream.read_line(&mut request).await.unwrap_or(0) > 2 {}
        let piece = |tag: char, from: u64, to: u64| {
            (206, format!("etag: \"{tag}\"\r\ncontent-range: bytes {from}-{}/{SIZE}\r\n", to - 1), "x".repeat((to - from) as usize))
        };
        let page = |inner: &str| (200, String::new(), format!("<ListBucketResult><Name>bucket</Name>{inner}</ListBucketResult>"));
        let (status, headers, body) = if request.contains("prefix=rows") {
            let tag = lists[0];
            lists[0] = lists[1];
            page(&format!("<Contents><Key>rows/part</Key><Size>{SIZE}</Size><ETag>\"{tag}\"</ETag></Contents>"))
        } else if request.contains("list-type") {
            page("")
        } else if request.contains("bytes=0-") {
            piece(pieces[0], 0, PIECE_BYTES)
        } else if std::mem::replace(&mut has_failed, true) {
            piece(pieces[1], PIECE_BYTES, SIZE)
        } else {
            (503, String::new(), String::new())
        };
        let response = format!("HTTP/1.1 {status} Status\r\n{headers}content-length: {}\r\nconnection: close\r\n\r\n{body}", body.len());
        let _may_hang_up = stream.write_all(response.as_bytes()).await;
    }
}

/// The number of bytes in the folder `rows`.
fn read(lists: [char; 2], pieces: [char; 2]) -> io::Result<u64> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0"))?;
    let key = tempfile::NamedTempFile::new()?;
    std::fs::write(key.path(), "key")?;
    let settings = config::Archive {
        endpoint: format!("http://{}", listener.local_addr()?),
        bucket: "bucket".into(),
        access_key_id_file: Some(key.path().to_owned()),
        secret_access_key_file: Some(key.path().to_owned()),
        ..config::Archive::default()
    };
    let mut server = JoinSet::new();
    server.spawn_on(serve(listener, lists, pieces), runtime.handle());
    let parts = Bucket::new(&Store::new(&settings, 30, runtime.handle()), "bucket", None).parts("rows/").expect("the folder is listed");
    let mut input = parts[0].open()?;
    io::copy(&mut input, &mut io::sink())
}

#[test]
fn an_input_that_is_replaced_between_pieces_or_after_the_list_is_refused() {
    for pieces in [['a', 'b'], ['b', 'b']] {
        let error = read(['a', 'b'], pieces).expect_err("two versions do not mix");
        assert!(error.to_string().contains("the object was replaced"), "{error}");
    }
}

#[test]
fn an_unchanged_input_is_read_even_if_lists_give_it_another_etag() {
    for lists in [['a', 'a'], ['z', 'z']] {
        assert_eq!(read(lists, ['a', 'a']).expect("it is read"), SIZE);
    }
}
