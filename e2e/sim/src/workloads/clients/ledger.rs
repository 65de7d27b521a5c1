//! The record of what clients were told: the history for the linearizability checker, and the account.
//!
//! A restored cluster begins with the keys that its tablets hold at their cuts. In the history each key of each life is a key of its own,
//! which begins with what was found there; so a life goes on from a prefix of the one before, and is checked like the first one.

use super::pairs;
use crate::{
    checkers::account::{Account, Expected},
    models::{cluster::Cluster, cold::ask_whole},
    runtime::Context,
    time::{EPOCH_MILLIS, MILLI},
    workloads::mixture,
};
use bytes::Bytes;
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use strata_base::{Hlc, IncarnationId, ShardId};
use strata_e2e::history::{Call, Fate, History, Operation};
use strata_engine::tablet::Tablet;
use strata_kv::{Reply, command};

/// Who is said to have written what was found: no client.
pub const FINDER: u32 = u32::MAX;

/// A command that waits for its outcome.
pub(crate) struct Pending {
    pub(super) client: usize,
    pub(super) node: usize,
    pub(super) key: String,
    pub(super) call: Call,
    pub(super) expected: Expected,
    pub(super) since: u64,
}

/// The outcomes of all commands so far.
#[derive(Default)]
pub(crate) struct Ledger {
    pub(crate) history: History,
    pub(super) account: Account,
    /// How often everything was lost.
    pub(crate) life: u32,
    /// Keys that were ever asked for.
    known: BTreeSet<String>,
    /// Shards of which it is known what this life begins with.
    inherited: BTreeSet<ShardId>,
    /// The incarnation that this life's first tablet was restored for, and the number of acknowledged commands then.
    heir: Option<(IncarnationId, u64)>,
    pub(crate) acknowledged: u64,
    pub(crate) unknown: u64,
    /// Commands that were refused: by a full disk, or since one may not write as much.
    pub(crate) refused: u64,
}

impl Ledger {
    /// Records an outcome, and says what is wrong with it.
    pub(crate) fn record(&mut self, pending: &Pending, now: u64, fate: Fate) -> Result<(), String> {
        match &fate {
            Fate::Ok(_) => self.acknowledged += 1,
            Fate::Unknown => self.unknown += 1,
            Fate::Failed => {}
        }
        if mixture::has(&pending.key) {
            return mixture::judge(&pending.key, &pending.call, &fate);
        }
        let judged = self.account.settle(&pending.key, &pending.call, &pending.expected, &fate);
        let judged = judged.and_then(|()| pairs::judge(&pending.key, &pending.call, &fate));
        let (client, start_nanos, end_nanos) = (pending.client as u32, nanos(pending.since), nanos(now));
        for (key, call, fate) in pairs::each(&pending.key, &pending.call, &fate) {
            let of_life = self.of_life(&key);
            self.known.insert(key);
            let key = of_life;
            self.history.record(Operation { client, key, call, start_nanos, end_nanos, fate });
        }
        judged
    }

    /// Reads of everything that was promised.
    pub(crate) fn final_reads(&self) -> Vec<(String, Call)> {
        self.account.keys().map(|key| (key.clone(), Call::plain("get"))).collect()
    }

    /// Holds the last reply for each key to what was promised.
    pub(crate) fn check_final_reads(&self) -> Result<(), String> {
        let mut last: BTreeMap<&str, &Value> = BTreeMap::new();
        let of_life = self.of_life("");
        for operation in self.history.operations() {
            if let (Fate::Ok(value), "get", Some(key)) = (&operation.fate, operation.call.name, operation.key.strip_suffix(&of_life)) {
                last.insert(key, value);
            }
        }
        self.account.judge_last_looks(&last)
    }

    /// Nothing that was acknowledged so far is owed any more.
    pub(super) fn begin_life(&mut self) {
        self.account = Account::default();
        self.life += 1;
        self.heir = None;
    }

    /// A tablet has reached its cut, with all commands up to `hlc`: the first of its shard says what clients of this life begin with.
    pub(crate) fn inherit(&mut self, cx: &Context, cluster: &Cluster, shard: ShardId, tablet: &Arc<dyn Tablet>, hlc: Hlc) {
        let is_known = cluster.shards.iter().any(|(known, _)| *known == shard);
        if !is_known || !self.inherited.insert(shard) {
            return;
        }
        // A restore may begin again, but only if it has answered nobody.
        if self.heir.is_some_and(|(heir, acknowledged)| heir != cluster.id.incarnation && acknowledged == self.acknowledged) {
            self.begin_life();
        }
        self.heir.get_or_insert((cluster.id.incarnation, self.acknowledged));
        let keys: Vec<String> = self.known.iter().filter(|key| cluster.shard_of(key) == shard).cloned().collect();
        let now = cx.now();
        for key in keys {
            let held = held(|call| ask_whole(tablet, cluster.bucket.as_ref(), hlc, call), &key);
            self.begin_with(&key, held, now);
        }
    }

    /// The key of this life by which a history knows a key.
    fn of_life(&self, key: &str) -> String {
        if self.life == 0 { key.to_owned() } else { format!("{key}@{}", self.life) }
    }

    fn begin_with(&mut self, key: &str, held: Vec<(Call, Value)>, now: u64) {
        if let Some((Call { name: "set", arguments }, _)) = held.first() {
            self.account.begin(key, &arguments[0]);
        }
        let nanos = nanos(now);
        for (call, reply) in held {
            let (key, fate) = (self.of_life(key), Fate::Ok(reply));
            self.history.record(Operation { client: FINDER, key, call, start_nanos: nanos, end_nanos: nanos, fate });
        }
    }
}

/// A moment, in nanoseconds since the Unix epoch.
fn nanos(micros: u64) -> u64 {
    (EPOCH_MILLIS * MILLI + micros) * 1_000
}

/// The commands that would make a key what a tablet holds, and their replies.
fn held(answer: impl Fn(&command::Call) -> Reply, key: &str) -> Vec<(Call, Value)> {
    let ask = |name: &'static str| {
        let words = [name, key].map(|word| Bytes::copy_from_slice(word.as_bytes()));
        command::parse(words.to_vec()).map_or(Reply::Null, |call| answer(&call))
    };
    let expires_ms = if let Reply::Integer(millis @ 0..) = ask("pexpiretime") { Some(millis) } else { None };
    match ask("type") {
        Reply::Status("string") => {
            let mut arguments = vec![text(&ask("get"))];
            arguments.extend(expires_ms.into_iter().flat_map(|millis| ["PXAT".to_owned(), millis.to_string()]));
            vec![(Call { name: "set", arguments }, json!("OK"))]
        }
        Reply::Status("hash") => {
            let Reply::Map(pairs) = ask("hgetall") else { return Vec::new() };
            let arguments = pairs.iter().flat_map(|(field, value)| [text(field), text(value)]).collect();
            let made = (Call { name: "hset", arguments }, json!(pairs.len()));
            let expiry = expires_ms.map(|millis| (Call::with("pexpireat", millis), json!(1)));
            [made].into_iter().chain(expiry).collect()
        }
        _ => Vec::new(),
    }
}

fn text(reply: &Reply) -> String {
    if let Reply::Bulk(bytes) = reply { String::from_utf8_lossy(bytes).into_owned() } else { format!("unexpected {reply:?}") }
}
