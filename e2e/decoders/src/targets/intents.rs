//! The rows of transactions across shards.

use super::Target;
use crate::{Verdict, check::exact};
use strata_kv::{
    Effect, Family,
    format::{
        intent::{Commit, Intent, RowKind, TransactionId},
        record,
    },
    protocol::publication::Publication,
};

pub(super) const INTENTS: Target =
    Target { name: "intents", from: "a tablet's files", sources: &["storage-node/kv/src/format/intent.rs"], play: intents, samples };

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
