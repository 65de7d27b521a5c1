//! The rows and the steps of transactions across shards.

use super::Target;
use crate::{Verdict, check::exact};
use bytes::Bytes;
use strata_base::Hlc;
use strata_kv::{
    Effect, Family, Overlay, Reply, View,
    connection::{
        cross_shard::{Request, Step},
        transaction,
    },
    format::{
        intent::{Commit, Intent, RowKind, TransactionId},
        record,
    },
    protocol::publication::Publication,
    testing::MapStore,
    view::holds::Permit,
};

pub(super) const INTENTS: Target =
    Target { name: "intents", from: "a tablet's files", sources: &["storage-node/kv/src/format/intent.rs"], play: intents, samples };

pub(super) const STEPS: Target = Target {
    name: "steps",
    from: "other nodes",
    sources: &["storage-node/kv/src/connection/cross_shard/wire.rs"],
    play: steps,
    samples: step_samples,
};

/// The words of a step, with a line feed between them.
fn steps(bytes: &[u8]) -> Verdict {
    let words: Vec<Bytes> = bytes.split(|byte| *byte == b'\n').map(Bytes::copy_from_slice).collect();
    let is_step = words[0].starts_with(b"step|") || words[0].starts_with(b"hold|");
    let Some(call) = transaction::call_of(&words).filter(|call| is_step && call.slot().is_ok()) else { return Verdict::Refused };
    match call.evaluate(&mut View::new(&MapStore::default(), &mut Overlay::default(), Hlc::from_millis(1))) {
        Reply::Error(_) => Verdict::Refused,
        _ => Verdict::Taken,
    }
}

fn step_samples() -> Vec<(&'static str, Vec<u8>)> {
    let words = |step: Step| Request { id: TransactionId(7), slot: 8, after: Hlc::ZERO, step }.to_call().arguments.join(&b'\n');
    let read = transaction::call_of(&[Bytes::from_static(b"exec|read"), vec![0; 9].into()]).expect("it is a transaction");
    vec![
        ("hold", words(Step::Hold { call: read.into(), is_shared: true, waits: false, permit: None })),
        ("prepare", words(Step::Prepare { permit: Permit(1), anchor: 2 })),
        ("decide", words(Step::Decide { permit: Permit(1), slots: vec![2, 3] })),
    ]
}

fn intents(bytes: &[u8]) -> Verdict {
    if let Some((kind, number)) = RowKind::split_key(bytes) {
        assert_eq!(kind.key(number), bytes);
    }
    match (exact(bytes, Intent::decode, Intent::encode), exact(bytes, Commit::decode, Commit::encode)) {
        (Verdict::Refused, Verdict::Refused) => Verdict::Refused,
        _ => Verdict::Taken,
    }
}

fn samples() -> Vec<(&'static str, Vec<u8>)> {
    let (id, key) = (TransactionId(7 << 100 | 9), record::meta_key(b"account:7"));
    let told = vec![Publication { is_sharded: false, channel: "__keyevent@0__:del".into(), message: "account:7".into() }];
    let effects = vec![Effect::Delete { family: Family::Meta, key: key.clone() }, Effect::Count { database: 0, keys: -1, expires: 0 }];
    let (intent, commit) = (Intent { id, anchor: 1_024, keys: vec![key], told, effects }, Commit { id, slots: vec![2_048, 15_360] });
    vec![("intent", intent.encode().to_vec()), ("commit", commit.encode().to_vec())]
}
