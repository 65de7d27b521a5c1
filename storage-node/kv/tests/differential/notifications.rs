//! What clients hear of changes to keys, beside the judge: after each random request the same events, in the same order.

use crate::{
    Ours, now_ms, seed,
    server::{Connection, Server, Value},
    show,
    stream::Requests,
    words,
};
use bytes::Bytes;
use std::collections::BTreeSet;
use strata_kv::Protocol;

const REQUESTS: usize = 20_000;

/// Where we may tell something else: commands, a word that they have, and why.
const DIFFERENCES: &[(&[&str], &str, &str)] = &[
    (&["SPOP", "SORT", "PFADD", "PFMERGE", "PFCOUNT"], "", "its effect is random, or was that of another draw"),
    (&["XADD"], "", "the judge tells of a trim besides"),
    (&["XREADGROUP", "XCLAIM", "XAUTOCLAIM", "XGROUP"], "", "the judge tells of consumers that these create"),
    (&["LTRIM"], "", "the judge tells of one that trims nothing"),
    (&["BITFIELD"], "FAIL", "the judge does not tell of one where a part fails"),
    (&["MSET", "MSETNX"], "", "the judge tells of a key twice that it has written twice"),
    (&["SET"], "AT ", "the judge writes what has expired already"),
];

/// What the judge has told since it was last asked.
pub fn heard(listener: &mut Connection) -> Vec<(String, String)> {
    listener.send(b"PING\r\n");
    let mut heard = Vec::new();
    loop {
        let reply = Value::of(&listener.reply());
        let text = |value: &Value| value.text().escape_ascii().to_string();
        match reply.items() {
            Some([_, _, channel, message]) => heard.push((text(channel), text(message))),
            _ => return heard,
        }
    }
}

#[test]
fn notifications_are_those_of_redis() {
    let (server, seed) = (Server::start("notifications"), seed());
    let (mut judge, mut listener) = (server.connect(), server.connect());
    judge.ask(&words("CONFIG SET notify-keyspace-events KEA"));
    listener.ask(&words("PSUBSCRIBE __key*__:*"));
    let (mut ours, mut requests) = (Ours::new(Protocol::Resp2, seed), Requests::new(seed, &[]));
    let (mut different, mut shown) = (BTreeSet::new(), Vec::new());
    for index in 0..REQUESTS {
        if index % 50 == 0 {
            ours.node.now_ms = now_ms(&mut judge);
        }
        let (request, _) = requests.next();
        // It would turn them off.
        if request[0].eq_ignore_ascii_case(b"config") {
            continue;
        }
        let (our_reply, their_reply) = (ours.ask(&request), judge.ask(&request));
        let told = std::mem::take(&mut ours.told).into_iter();
        let text = |bytes: Bytes| bytes.escape_ascii().to_string();
        let mut told: Vec<_> = told.map(|publication| (text(publication.channel), text(publication.message))).collect();
        let mut theirs = heard(&mut listener);
        // Keys whose time is over are noticed at other moments, and sets have no order.
        theirs.retain(|(channel, message)| message != "expired" && !channel.ends_with(":expired"));
        told.sort_unstable();
        theirs.sort_unstable();
        let name = String::from_utf8_lossy(&request[0]).to_ascii_uppercase();
        let line = show(&request).to_ascii_uppercase();
        let is_allowed = DIFFERENCES.iter().any(|(names, word, _)| names.contains(&name.as_str()) && line.contains(word));
        if told != theirs && our_reply == their_reply && !is_allowed && different.insert(name) {
            shown.push(format!("{}\n  ours:   {told:?}\n  theirs: {theirs:?}", show(&request)));
        }
    }
    assert!(shown.is_empty(), "STRATA_SEED={seed}:\n{}", shown.join("\n"));
}
