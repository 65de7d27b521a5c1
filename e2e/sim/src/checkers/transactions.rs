//! A cut at one HLC tears no transaction across shards: a decision's entry lies above those of its intents, and restores are whole.

use super::restores::restore;
use crate::{
    models::{bucket::plan_from, cluster::Cluster, cold::ask_whole},
    runtime::{Context, action::Token},
    time::{EPOCH_MILLIS, MILLI},
    violation::{Check, Violation},
};
use bytes::Bytes;
use std::{collections::BTreeMap, sync::Arc};
use strata_archive::restore::Target;
use strata_base::{Hlc, SlotRange, StreamRole, TableId};
use strata_engine::tablet::{Tablet, TabletFamily};
use strata_kv::{
    Effect, Family, Overlay, Reply, View,
    command::Call,
    format::intent::{Commit, Intent, ROWS_BEGIN, ROWS_END, RowKind, TransactionId},
    protocol::slot::slot_of,
    upkeep::role,
    view::holds::Holds,
};
use strata_node::{
    agreement::LogEntry,
    bridge::{TabletReader, apply_effect, commands_of},
    host,
};

/// So many moments are restored before each total loss.
const MOMENTS: usize = 6;

/// Judges a table, given how it answers calls of one key.
pub(crate) type Audit<'a> = &'a dyn Fn(&dyn Fn(&Call) -> Reply) -> Result<(), String>;

/// The entries of transactions that were appended anywhere.
#[derive(Default)]
pub(crate) struct TransactionChecker {
    /// The latest entry with an intent of each transaction.
    prepared: BTreeMap<TransactionId, Hlc>,
    decided: BTreeMap<TransactionId, Hlc>,
}

impl TransactionChecker {
    /// After each turn of a machine.
    pub(crate) fn record(&mut self, cx: &mut Context, effects: &[host::Effect<Token>]) {
        if !cx.options.has_transactions {
            return;
        }
        let batches =
            effects.iter().filter_map(|effect| if let host::Effect::WriteLog { batch, .. } = effect { Some(batch) } else { None });
        let payloads = batches.flat_map(|batch| &batch.replicas).flat_map(|replica| &replica.entries).map(commands_of);
        for payload in payloads.filter(|payload| !payload.is_empty()) {
            let Ok(LogEntry::Commands(entry)) = LogEntry::decode(payload) else { continue };
            for effect in &entry.effects {
                let Effect::Put { family: Family::Meta, key, value } = effect else { continue };
                if let Err(violation) = self.record_row(key, value.clone(), entry.hlc) {
                    cx.fail(violation);
                }
            }
        }
    }

    fn record_row(&mut self, key: &[u8], value: Bytes, hlc: Hlc) -> Result<(), Violation> {
        match RowKind::split_key(key) {
            Some((RowKind::Intent, _)) => {
                let latest = self.prepared.entry(Intent::decode(value).expect("a leader writes valid rows").id).or_default();
                *latest = hlc.max(*latest);
            }
            Some((RowKind::Commit, _)) => {
                let id = Commit::decode(value).expect("a leader writes valid rows").id;
                if let Some(prepared) = self.prepared.get(&id).filter(|prepared| **prepared >= hlc) {
                    return Err(Check::Transactions.says(format!("{id:?} is decided at {hlc}, and prepared only at {prepared}")));
                }
                self.decided.insert(id, hlc);
            }
            None => {}
        }
        Ok(())
    }

    /// Restores moments around decisions, up to `latest_ms`, finishes their transactions, and audits the default table.
    pub(crate) fn check_restores(
        &mut self,
        cx: &mut Context,
        cluster: &Cluster,
        latest_ms: u64,
        audit: Audit<'_>,
    ) -> Result<(), Violation> {
        let decided: Vec<Hlc> = std::mem::take(&mut self.decided).into_values().filter(|hlc| hlc.millis() < latest_ms).collect();
        // After clocks were set back, a write that follows a promise can carry an earlier time.
        let Some(bucket) = cluster.bucket.as_ref().filter(|_| cx.options.time_is_sound) else { return Ok(()) };
        let (store, now_ms) = (bucket.store.inner(), cx.now() / MILLI);
        for hlc in cx.rng.transactions.choose_multiple(decided, MOMENTS) {
            let moment_ms = latest_ms.min(hlc.millis() + cx.rng.transactions.u64(..12) - 4);
            let Ok(plan) = plan_from(store, now_ms, Target::Time(moment_ms)) else { continue };
            if plan.shards.iter().any(|shard| shard.gap.is_some()) {
                continue;
            }
            let says = |why: String| Check::Transactions.says(format!("a restore to {} ms: {why}", moment_ms.saturating_sub(EPOCH_MILLIS)));
            let shards = plan.shards.iter().filter(|shard| shard.table == TableId::DEFAULT);
            let tablets: Result<Vec<_>, _> = shards.map(|shard| restore(store, shard).map(|tablet| (shard.slots, tablet))).collect();
            let tablets = tablets.map_err(|why| says(why.to_string()))?;
            tablets.iter().try_for_each(|(_, tablet)| check_standby(tablet, hlc)).map_err(says)?;
            cx.counts.transactions.restored_intents += finish(&tablets);
            let answer = |call: &Call| {
                let (_, tablet) = tablets.iter().find(|(slots, _)| slots.contains(slot_of(&call.arguments[1]))).expect("one has the slot");
                ask_whole(tablet, Some(bucket), Hlc::from_millis(moment_ms), call)
            };
            audit(&answer).map_err(says)?;
            cx.counts.transactions.restores += 1;
        }
        Ok(())
    }
}

/// A clone that begins as a standby keeps no row to recover, since the stream will bring the same effects.
fn check_standby(tablet: &Arc<dyn Tablet>, cut: Hlc) -> Result<(), String> {
    let (reader, mut overlay, mut kept) = (TabletReader(tablet.clone()), Overlay::default(), rows_of(&**tablet).len());
    let holds = Holds::load(&reader).map_err(|error| error.to_string())?;
    let settle = |view: &mut View<'_>, stream: u64, role: StreamRole| {
        let wanted = role::Wanted { stream, catalog_version: 1, role: Some(role), is_staged_seed: false, cut: Some(cut) };
        role::settle(view, &wanted).map_err(|failure| format!("it cannot become a {role:?}: {failure:?}"))
    };
    // The source of a standby has a stream, which most runs lack.
    settle(&mut View::new(&reader, &mut overlay, cut), 1, StreamRole::Primary)?;
    let mut view = View::new(&reader, &mut overlay, cut).with_holds(&holds);
    settle(&mut view, 2, StreamRole::Standby)?;
    let is_discarded = |effect: &&Effect| matches!(effect, Effect::Delete { key, .. } if RowKind::split_key(key).is_some());
    kept -= view.finish().effects.iter().filter(is_discarded).count();
    if kept == 0 { Ok(()) } else { Err(format!("as a standby it keeps {kept} rows of transactions")) }
}

/// The intents and commit rows of a tablet.
fn rows_of(tablet: &dyn Tablet) -> Vec<(RowKind, Bytes)> {
    let mut rows = Vec::new();
    let scanned = tablet.scan(TabletFamily::Meta, ROWS_BEGIN, ROWS_END, &mut |key, value| {
        rows.extend(RowKind::split_key(key).map(|(kind, _)| (kind, Bytes::copy_from_slice(value))));
        std::ops::ControlFlow::Continue(())
    });
    scanned.expect("a restored tablet is sound");
    rows
}

/// Applies the intents whose anchors have a commit row. Returns the number of all intents.
fn finish(tablets: &[(SlotRange, Arc<dyn Tablet>)]) -> u64 {
    let rows = |tablet: &dyn Tablet, wanted: RowKind| rows_of(tablet).into_iter().filter(move |(kind, _)| *kind == wanted).map(|row| row.1);
    let mut count = 0;
    for (_, tablet) in tablets {
        for Intent { id, anchor, effects, .. } in rows(&**tablet, RowKind::Intent).filter_map(Intent::decode) {
            count += 1;
            let anchors = tablets.iter().filter(|(slots, _)| slots.contains(anchor));
            if anchors.flat_map(|(_, anchor)| rows(&**anchor, RowKind::Commit)).filter_map(Commit::decode).any(|commit| commit.id == id) {
                let (mut changes, mut counts) = Default::default();
                effects.into_iter().for_each(|effect| apply_effect(effect, &mut changes, &mut counts));
                tablet.write(changes).expect("a restored tablet is sound");
            }
        }
    }
    count
}
