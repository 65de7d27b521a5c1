//! The sentences that declare a standby, and where it is cloned from.

use super::{Reference, StoreFact, World, yaml};

impl World {
    /// Whether the sentence is about a standby or its source.
    pub(super) fn declares_standby(&mut self, words: &[&str]) -> bool {
        let (spec, east) = (&mut self.seen.cluster.spec, Reference { name: "east".to_owned() });
        match words {
            ["standby"] => {
                (spec.feature_level, spec.changes, spec.role, spec.mirror) = (None, Some(true), yaml("Standby"), yaml("{address: 'a:1'}"))
            }
            ["sourceStoreRef"] => spec.bootstrap.source_store_ref = Some(east),
            ["source", "at", url] => {
                let spec = yaml(&format!("{{bucket: strata, endpoint: '{url}', credentialsSecretRef: {{name: east}}}}"));
                self.seen.stores.insert(east.name.clone(), StoreFact { spec, problem: None, verified: None });
                let restore = self.seen.restore.as_mut().and_then(|fact| fact.found.as_mut()).expect("restoreRef comes first");
                restore.spec.source.object_store_ref = east;
            }
            _ => return false,
        }
        true
    }
}
