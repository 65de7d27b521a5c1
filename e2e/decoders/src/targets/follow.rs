//! What `strata-follow` reads from the servers on both sides.

use super::Target;
use crate::{
    Verdict,
    check::{exact, steady},
    meter::{FACTOR, bounded_by},
};
use bytes::Bytes;
use strata_base::{FeatureLevel, Hlc, SlotRange, StreamRole};
use strata_kv::{
    Facts, Overlay, StreamId, View, command,
    format::{
        change_stream::{self, Position, State},
        mirror::{Batch, Page, ReadRequest, ShardStatus},
    },
    testing::MapStore,
    upkeep::role::{self, Wanted},
};
use strata_node::change_stream::Question;

pub(super) const SERVER_REPLIES: Target = Target {
    name: "server_replies",
    from: "a Redis that is followed",
    sources: &["storage-node/client/src/wire.rs"],
    play: |bytes| bounded_by(FACTOR, bytes, || strata_client::wire::decode(&mut &bytes[..])).map_or(Verdict::Refused, |_| Verdict::Taken),
    samples: || vec![("nested", b"*4\r\n+OK\r\n-ERR no\r\n$-1\r\n*2\r\n:-2\r\n$3\r\nAda\r\n".to_vec())],
};

pub(super) const MIRROR_MESSAGES: Target = Target {
    name: "mirror_messages",
    from: "a mirror, or the clusters on both sides of it",
    sources: &[
        "storage-node/kv/src/format/mirror.rs",
        "storage-node/kv/src/format/change_stream/note.rs",
        "storage-node/kv/src/format/change_stream/state.rs",
        "storage-node/src/change_stream/question.rs",
    ],
    play: |bytes| match bytes {
        [0, rest @ ..] => exact(rest, ShardStatus::decode, ShardStatus::encode),
        [1, rest @ ..] => exact(rest, ReadRequest::decode, ReadRequest::encode),
        [2, rest @ ..] => exact(rest, Batch::decode, |batch| {
            batch.page.changes.iter().for_each(|change| drop(change.to_event(SlotRange::ALL)));
            effects_in(StreamRole::Standby, [batch.words()]);
            batch.encode()
        }),
        [3, rest @ ..] => steady(rest, |bytes| Question::decode(&bytes), Question::encode),
        _ => Verdict::Refused,
    },
    samples: mirror_samples,
};

/// The effects of some requests in an empty shard.
fn effects_in(role: StreamRole, requests: impl IntoIterator<Item = Vec<Bytes>>) -> Vec<strata_kv::Effect> {
    let (store, mut overlay, layout) =
        (MapStore::default(), Overlay::default(), strata_kv::Layout { elements_bytes_max: 0, ..Default::default() });
    let facts = Facts { level: FeatureLevel::NEWEST, stream: 1, may_stream: true, layout, ..Facts::default() };
    let mut view = View::with_facts(&store, &mut overlay, Hlc::from_millis(1), facts);
    role::settle(&mut view, &Wanted { stream: 1, catalog_version: 1, role: Some(role), is_staged_seed: false, cut: None })
        .expect("a map is readable");
    requests.into_iter().for_each(|words| drop(command::parse(words).expect("it is a call").evaluate(&mut view)));
    view.finish().effects
}

fn mirror_samples() -> Vec<(&'static str, Vec<u8>)> {
    let lines = ["SET k v", "HSET {h}1 a 1 b 2", "HDEL {h}1 a", "RENAME {h}1 {h}2", "FLUSHDB"];
    let changes = change_stream::changes_of(effects_in(StreamRole::Primary, lines.map(|line| line.split(' ').map(Bytes::from).collect())));
    let (slots, after, until) = (SlotRange::ALL, Position::default(), StreamId::new(1, 0));
    let page = Page { level: FeatureLevel::CHANGE_STREAMS, until, changes };
    let samples = [
        ("status", ShardStatus { slots, applied: Hlc::ZERO, state: State::default() }.encode()),
        ("read", ReadRequest { slots, standby: 1, after, until }.encode()),
        ("batch", Batch { slots, expected: after, stream: 2, is_drained: false, page }.encode()),
        ("question", Question { after: Hlc::ZERO, place: Some((5, 0)), wanted: Hlc::ZERO, reached: None, bytes: 1 }.encode()),
    ];
    (0..).zip(samples).map(|(kind, (name, bytes))| (name, [&[kind], &bytes[..]].concat())).collect()
}
