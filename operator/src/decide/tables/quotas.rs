//! Puts the quotas of tables into the catalog, and warns of the tables that have reached theirs.

use super::Pass;
use crate::{decide::status, life, tables};
use std::{collections::BTreeSet, num::NonZeroU64};
use strata_base::FeatureLevel;
use strata_crds::{DEFAULT_TABLE, ErrorClass, Size};
use strata_node_api::Quota;

/// The condition's type. It is present only while it is false. A full table is its users' matter, so the cluster is not `Degraded`.
pub const WITHIN_QUOTAS: &str = "WithinQuotas";

fn of_spec(declared: &strata_crds::Quota) -> Quota {
    Quota {
        storage_bytes: declared.storage.as_ref().and_then(Size::bytes),
        commands_per_second: declared.commands_per_second_per_node.and_then(|count| NonZeroU64::new(count.try_into().ok()?)),
        write_bytes_per_second: declared.write_bytes_per_second_per_node.as_ref().and_then(|size| NonZeroU64::new(size.bytes()?)),
    }
}

fn shown(name: &str) -> &str {
    if name.is_empty() { DEFAULT_TABLE } else { name }
}

impl Pass<'_> {
    /// A table that is only left out of the manifest goes on serving, so it keeps its quota.
    pub(super) fn declare_quotas(&mut self) {
        let spec = &self.seen.cluster.spec;
        let named = tables::active(self.seen).map(|table| (&table.name[..], &table.quota));
        for (name, declared) in [("", &spec.quota)].into_iter().chain(named) {
            let quota = declared.as_ref().map(of_spec).unwrap_or_default();
            if quota == Quota::default() {
                self.next.quotas.remove(name);
            } else if self.next.feature_level >= FeatureLevel::QUOTAS {
                self.next.quotas.insert(name.to_owned(), quota);
            } else if spec.feature_level < Some(FeatureLevel::QUOTAS.0.cast_signed()) {
                // With a higher one declared, the level is on its way, or the status says why not.
                let message = format!("the quota of table {} needs feature level 12: raise spec.featureLevel", shown(name));
                status::problem(self.seen, &mut self.decision.status, ErrorClass::WrongVersion, message, false);
            }
        }
        self.next.quotas.retain(|name, _| name.is_empty() || self.next.tables.iter().any(|table| table.name == *name));
        self.tell_of_quotas();
    }

    fn tell_of_quotas(&mut self) {
        let reported = life::ours(self.seen, self.life).flat_map(|(_, report)| &report.tables).flat_map(|tables| &tables.at_quota);
        let full: BTreeSet<&str> = reported.filter_map(|table| self.catalog.name_of(*table)).map(shown).collect();
        let conditions = &mut self.decision.status.conditions;
        conditions.retain(|condition| condition.type_ != WITHIN_QUOTAS);
        if !full.is_empty() {
            let names = Vec::from_iter(full).join(", ");
            let message =
                format!("these tables have reached their quota.storage and refuse to grow: {names}; delete data, or raise the quota");
            conditions.push(status::condition(self.seen, WITHIN_QUOTAS, status::FALSE, "StorageQuotaReached", &message));
        }
    }
}
