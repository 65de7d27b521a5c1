//! Rows and steps mean what they meant to earlier builds.

use crate::transaction;
use std::sync::Arc;
use strata_base::Hlc;
use strata_golden::{check_fixture, hex, unhex};
use strata_kv::{
    connection::cross_shard::{Request, Step},
    format::intent::{Commit, Intent, TransactionId},
    view::holds::Permit,
};

#[test]
fn stored_rows_mean_what_they_meant() {
    check_fixture("testdata/format/v2/intents.txt", |line| match line.split_once(' ').expect("a kind and a value") {
        ("intent", value) => format!("{:?}", Intent::decode(unhex(value).into()).expect("it decodes")),
        (_, value) => format!("{:?}", Commit::decode(unhex(value).into()).expect("it decodes")),
    });
}

#[test]
fn steps_travel_as_they_did() {
    check_fixture("testdata/format/v2/steps.txt", |name| {
        let (permit, call) = (Permit(0x0102), Arc::new(transaction(None, &["SET a 1"])));
        let step = match name {
            "hold" => Step::Hold { call, is_shared: false, waits: true, permit: None },
            "further-hold" => Step::Hold { call, is_shared: false, waits: false, permit: Some(permit) },
            "renew" => Step::Renew,
            "release" => Step::Release { permit },
            "prepare" => Step::Prepare { permit, anchor: 3 },
            "decide" => Step::Decide { permit, slots: vec![4, 5] },
            "resolve" => Step::Resolve,
            "abort" => Step::Abort,
            "inquire" => Step::Inquire,
            _ => Step::Forget,
        };
        let words = Request { id: TransactionId(7), slot: 8, after: Hlc::from_u64(9), step }.to_call().arguments;
        words[1..].iter().fold(String::from_utf8_lossy(&words[0]).into_owned(), |line, word| format!("{line} {}", hex(word)))
    });
}
