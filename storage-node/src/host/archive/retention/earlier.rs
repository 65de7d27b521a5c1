//! When the earlier incarnations of the path are trimmed: once for each floor, and whenever the orders change.

use super::{Retaining, Work};
use crate::bridge::segment_rows::DECODER;
use std::collections::{BTreeMap, BTreeSet};
use strata_archive::{
    format::documents::{ClusterDocument, ParentReference, Remains, Retention},
    retention::{EarlierOrders, EarlierOutcome, EarlierTrim},
};
use strata_base::{FeatureLevel, IncarnationId};

#[derive(Default)]
pub(super) struct Earlier {
    /// The incarnations to leave alone; none unless the last order asked to trim the others.
    spared: Option<BTreeSet<IncarnationId>>,
    /// The floor and the released backups of the latest pass.
    began_with: (u64, BTreeSet<(u64, String)>),
    /// The remains that were agreed when it began. Its proposal may follow only these.
    agreed: BTreeMap<IncarnationId, Remains>,
    /// Whether it has ended without a proposal.
    is_done: bool,
    pub(super) outcome: EarlierOutcome,
}

impl Earlier {
    /// Puts the proposal into the retention of the next document.
    pub(super) fn apply(&self, mut kept: Retention) -> Retention {
        if let Some(proposal) = self.outcome.proposal.as_ref().filter(|_| kept.earlier == self.agreed) {
            kept.earlier.clone_from(proposal);
        }
        kept
    }

    pub(super) fn finish(&mut self, outcome: EarlierOutcome) {
        (self.is_done, self.outcome) = (outcome.proposal.is_none(), outcome);
    }

    pub(super) fn has_backup(&self, id: (u64, &str)) -> bool {
        self.outcome.backups.iter().any(|backup| backup.id() == id)
    }
}

impl Retaining {
    /// Takes the part of an order to trim that concerns earlier incarnations. Another one voids all that is not agreed yet.
    pub(super) fn order_earlier(&mut self, spared: Option<BTreeSet<IncarnationId>>) {
        if self.earlier.spared != spared {
            self.work.take_if(|(_, work)| matches!(work, Work::Earlier(_)));
            // The operator derives `spared` from the reported backups, so these must outlast the change.
            let backups = if spared.is_some() { std::mem::take(&mut self.earlier.outcome.backups) } else { Vec::new() };
            self.earlier = Earlier { spared, outcome: EarlierOutcome { backups, ..EarlierOutcome::default() }, ..Earlier::default() };
        }
    }

    /// The pass that is due under a published document, if any.
    pub(super) fn begin_earlier(&mut self, owner: ParentReference, document: &ClusterDocument, unix_ms: u64) -> Option<Work> {
        let spared = self.earlier.spared.clone().filter(|_| document.feature_level() >= FeatureLevel::EARLIER_INCARNATIONS)?;
        let kept = document.retention.as_ref().filter(|kept| kept.floor_ms > 0)?;
        let released: BTreeSet<(u64, String)> = self.backups.released().cloned().collect();
        let (floor_ms, known) = &self.earlier.began_with;
        let is_done = self.earlier.is_done && *floor_ms == kept.floor_ms && released.is_subset(known);
        if is_done || self.next(Some(kept)) != document.retention {
            return None;
        }
        let earlier = &mut self.earlier;
        (earlier.began_with, earlier.agreed) = ((kept.floor_ms, released.clone()), kept.earlier.clone());
        (earlier.is_done, earlier.outcome.proposal) = (false, None);
        let (orders, swept) = (EarlierOrders { spared, released }, earlier.outcome.swept.clone());
        Some(Work::Earlier(Box::new(EarlierTrim::new(owner, document.clone(), orders, swept, unix_ms, DECODER))))
    }
}
