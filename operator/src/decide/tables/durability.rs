//! Puts the declared durability of each table into the catalog.

use super::Pass;
use crate::{
    decide::{begin, status},
    tables,
};
use strata_base::FeatureLevel;
use strata_crds::{Acknowledge, DurabilityPolicy, ErrorClass};
use strata_node_api::Durability;

impl Pass<'_> {
    /// A table that is only left out of the manifest goes on serving, so it keeps its setting.
    pub(super) fn declare_durability(&mut self) {
        let named = tables::active(self.seen).map(|spec| (&spec.name[..], &spec.durability));
        for (name, policy) in [("", &self.seen.cluster.spec.durability)].into_iter().chain(named) {
            let DurabilityPolicy { zones, acknowledge } = policy.clone().unwrap_or_default();
            let mut wanted = Durability { in_two_zones: zones > Some(1), on_receipt: acknowledge == Acknowledge::Received };
            if let Some(why) = self.refusal_of(name, wanted).filter(|_| wanted != Durability::default()) {
                let message = format!("the durability of table {} is not in effect: {why}", if name.is_empty() { "default" } else { name });
                status::problem(self.seen, &mut self.decision.status, ErrorClass::InvalidDurability, message, false);
                wanted = Durability::default();
            }
            self.next.durability.insert(name.to_owned(), wanted);
        }
        let exists = |name: &String| name.is_empty() || self.next.tables.iter().any(|table| table.name == *name);
        self.next.durability.retain(|name, setting| *setting != Durability::default() && exists(name));
    }

    fn refusal_of(&self, name: &str, wanted: Durability) -> Option<&'static str> {
        let spec = &self.seen.cluster.spec;
        Some(match () {
            () if self.next.feature_level < FeatureLevel::DURABILITY => "it needs feature level 5; raise spec.featureLevel",
            () if wanted.in_two_zones && spec.zones.len() < 2 => "spec.zones names fewer than two zones; remove durability.zones",
            () if wanted.in_two_zones && begin::policy_of(self.seen, name).replication_factor < 2 => {
                "one replica cannot lie in two zones; remove durability.zones"
            }
            () => return None,
        })
    }
}
