//! Clients whose transactions span shards, and the recoveries that leaders ask for.

mod bank;
mod driver;
mod link;

pub(super) use link::TOKENS;

use super::{clients::Clients, streams::router};
use crate::{
    checkers::contents::PAIR,
    models::cluster::Cluster,
    runtime::{
        Context,
        action::{Action, Token},
    },
    time::MILLI,
    violation::{Check, Violation},
};
use bank::{Bank, Operation};
use driver::Driver;
use link::Origin;
use std::collections::BTreeMap;
use strata_base::{FeatureLevel, SlotRange, TableId};
use strata_kv::{Reply, command::Call, connection::cross_shard::Verdict, format::intent::TransactionId};
use strata_node::host::{Outcome, Recovery};

/// The last one only reads single keys.
const CLIENTS: usize = 4;

/// All of them. They begin a new bank whenever the other clients begin a new life.
#[derive(Default)]
pub(crate) struct Transactions {
    clients: [Option<(Operation, Driver)>; CLIENTS],
    /// By node, and by the shard and the transaction of the row.
    recoveries: BTreeMap<(usize, SlotRange, TransactionId), Driver>,
    bank: Bank,
    life: Option<u32>,
}

impl Transactions {
    pub(crate) fn hear(&mut self, token: Token, outcome: &Outcome) {
        let clients = self.clients.iter_mut().flatten().map(|(_, driver)| driver);
        clients.chain(self.recoveries.values_mut()).for_each(|driver| driver.hear(token, outcome));
    }

    /// This node is to finish a transaction.
    pub(crate) fn recover(&mut self, cx: &mut Context, cluster: &Cluster, node: usize, Recovery { table, slots, orphan }: Recovery) {
        self.recoveries.entry((node, slots, orphan.id())).or_insert_with(|| {
            cx.counts.transactions.recoveries += 1;
            let origin = Origin::new(cx, cluster, node, table, CLIENTS);
            Driver::recovering(cx, cluster, origin, orphan, slots)
        });
    }

    /// Each client and each recovery looks at its requests.
    pub(crate) fn step(&mut self, cx: &mut Context, cluster: &Cluster, clients: &Clients) {
        let early = self.clients.iter_mut().flatten().filter_map(|(_, driver)| driver.early_recovery.take());
        for (node, recovery) in early.filter(|(node, _)| cluster.nodes[*node].host.is_some()).collect::<Vec<_>>() {
            self.recover(cx, cluster, node, recovery);
        }
        self.recoveries.retain(|_, driver| driver.advance(cx, cluster).is_none());
        if let Err(violation) = self.step_clients(cx, cluster, clients) {
            cx.fail(violation);
        }
        let is_busy = !self.recoveries.is_empty() || self.clients.iter().any(Option::is_some) || !clients.is_closing();
        cx.queue.after(if is_busy { 2 * MILLI } else { 20 * MILLI }, Action::Transactions);
    }

    fn step_clients(&mut self, cx: &mut Context, cluster: &Cluster, clients: &Clients) -> Result<(), Violation> {
        if self.life.replace(clients.ledger.life) != Some(clients.ledger.life) || cluster.are_volumes_old {
            self.check_history()?;
            (self.clients, self.bank) = (Default::default(), Bank::new(&mut cx.rng.transactions));
        }
        for number in 0..CLIENTS {
            self.clients[number] = match self.clients[number].take() {
                None => self.begin(cx, cluster, number, clients.is_closing()),
                Some((operation, mut driver)) => match driver.advance(cx, cluster) {
                    None => Some((operation, driver)),
                    Some(verdict) => {
                        cx.counts.transactions.committed += u64::from(matches!(verdict, Verdict::Committed(_)) && operation.spans_slots());
                        cx.counts.transactions.unknown += u64::from(verdict == Verdict::Unknown);
                        self.bank.judge(operation, verdict, cx.now()).map_err(|sentence| Check::Transactions.says(sentence))?;
                        None
                    }
                },
            };
        }
        Ok(())
    }

    fn begin(&mut self, cx: &mut Context, cluster: &Cluster, number: usize, is_closing: bool) -> Option<(Operation, Driver)> {
        let has_pair = cx.options.streams.is_some_and(|streams| streams.pair.is_some() && !streams.flushes_all);
        let (now, rng) = (cx.now(), &mut cx.rng.transactions);
        let (node, is_reader) = (rng.usize(..cluster.nodes.len()), number == CLIENTS - 1);
        let table = if has_pair { PAIR[rng.usize(..PAIR.len())] } else { TableId::DEFAULT };
        let at = &cluster.nodes[node];
        let is_served = at.host.is_some() && at.routes.table(router::name_of(table).as_bytes()).is_some();
        if !is_served || at.routes.catalog().feature_level < FeatureLevel::TRANSACTIONS || (!is_reader && rng.u8(..4) > 0) {
            return None;
        }
        // A standby shows the parts of a transaction one by one, so a pair gets only transactions that write.
        let operation = match (is_closing, is_reader) {
            (true, false) => self.bank.next_audit(now, has_pair)?,
            (false, false) => self.bank.choose(rng, now, has_pair),
            (false, true) if !has_pair => self.bank.choose_read(rng, now),
            (_, true) => return None,
        };
        let origin = Origin::new(cx, cluster, node, table, number);
        let driver = Driver::new(cx, cluster, origin, &operation, !is_closing);
        Some((operation, driver))
    }

    /// From now on the clients audit the accounts, until each audit has a reply.
    pub(crate) fn order_audits(&mut self) {
        self.bank.order_audits();
    }

    pub(crate) fn is_audited(&self) -> bool {
        self.bank.is_audited()
    }

    /// Holds the replies so far to strict serializability.
    pub(crate) fn check_history(&self) -> Result<(), Violation> {
        self.bank.check_history().map_err(|sentence| Check::Transactions.says(sentence))
    }

    /// Audits a restored table, which answers calls of one key.
    pub(crate) fn audit_restored(&self, answer: &dyn Fn(&Call) -> Reply) -> Result<(), String> {
        self.bank.audit_restored(answer)
    }
}
