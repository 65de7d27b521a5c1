//! Puts into the catalog which tables have transactions across shards.

use super::Pass;
use crate::{decide::status, tables};
use k8s_openapi::jiff::Timestamp;
use strata_base::FeatureLevel;
use strata_crds::{ErrorClass, Transactions};

/// So long after a table has gone back to `Slot`, its last transactions across shards have ended, in milliseconds.
const LAST_TRANSACTION_MILLIS: u64 = 60_000;

impl Pass<'_> {
    /// A table that is only left out of the manifest goes on serving, so it keeps its setting.
    pub(super) fn declare_transactions(&mut self) {
        let spec = &self.seen.cluster.spec;
        let wanted = spec.feature_level.or_else(|| Some(self.seen.state()?.plan.feature_level?.0.cast_signed()));
        let named = tables::active(self.seen).map(|table| (&table.name[..], table.transactions));
        for (name, scope) in [("", spec.transactions)].into_iter().chain(named) {
            if scope != Some(Transactions::Table) {
                self.next.cross_shard.remove(name);
            } else if self.next.feature_level >= FeatureLevel::TRANSACTIONS {
                self.next.cross_shard.insert(name.to_owned());
            } else if wanted < Some(FeatureLevel::TRANSACTIONS.0.cast_signed()) {
                // With a higher one wanted, the level is on its way, or the status says why not.
                let table = if name.is_empty() { "default" } else { name };
                let message = format!("transactions: Table of table {table} needs feature level 12: raise spec.featureLevel");
                status::problem(self.seen, &mut self.decision.status, ErrorClass::WrongVersion, message, false);
            }
        }
        let exists = |name: &String| name.is_empty() || self.next.tables.iter().any(|table| table.name == *name);
        self.next.cross_shard.retain(exists);

        // Until the archives of all shards have the last transactions, a restore must still know that it may tear them.
        let millis = |time: Timestamp| time.as_millisecond().cast_unsigned();
        let until_ms = millis(self.seen.now) + LAST_TRANSACTION_MILLIS;
        let left = self.catalog.cross_shard.difference(&self.next.cross_shard);
        self.next.cross_shard_until.extend(left.map(|name| (name.clone(), until_ms)));
        let latest = self.decision.status.recovery.as_ref().and_then(|recovery| recovery.latest.as_ref());
        let archived_ms = if spec.archive.is_some() { latest.map_or(0, |latest| millis(latest.0)) } else { u64::MAX };
        self.next.cross_shard_until.retain(|name, until_ms| archived_ms < *until_ms && exists(name));
    }
}
