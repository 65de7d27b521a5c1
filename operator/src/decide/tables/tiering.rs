//! Puts into the catalog which tables move their rows to the bucket.

use super::Pass;
use crate::{decide::status, tables};
use strata_base::FeatureLevel;
use strata_crds::ErrorClass;

impl Pass<'_> {
    /// A table that is only left out of the manifest goes on serving, so it keeps its setting.
    pub(super) fn declare_tiering(&mut self) {
        let spec = &self.seen.cluster.spec;
        let named = tables::active(self.seen).map(|table| (&table.name[..], table.tiering.as_ref().is_some_and(|tiering| tiering.rows)));
        for (name, moves_rows) in [("", spec.tiering.as_ref().is_some_and(|tiering| tiering.rows))].into_iter().chain(named) {
            if !moves_rows {
                self.next.tiered_rows.remove(name);
            } else if self.next.feature_level >= FeatureLevel::SLABS {
                self.next.tiered_rows.insert(name.to_owned());
            } else if spec.feature_level < Some(FeatureLevel::SLABS.0.cast_signed()) {
                // With a higher one declared, the level is on its way, or the status says why not.
                let table = if name.is_empty() { "default" } else { name };
                let message = format!("tiering.rows of table {table} needs feature level 11: raise spec.featureLevel");
                status::problem(self.seen, &mut self.decision.status, ErrorClass::WrongVersion, message, false);
            }
        }
        self.next.tiered_rows.retain(|name| name.is_empty() || self.next.tables.iter().any(|table| table.name == *name));
    }
}
