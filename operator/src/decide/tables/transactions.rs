//! Puts into the catalog which tables have transactions across shards.

use super::Pass;
use crate::{decide::status, tables};
use strata_base::FeatureLevel;
use strata_crds::{ErrorClass, Transactions};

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
        self.next.cross_shard.retain(|name| name.is_empty() || self.next.tables.iter().any(|table| table.name == *name));
    }
}
