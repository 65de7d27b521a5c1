//! Which shards a restore brings back: those that existed at its moment. Before a split, the parent has the slots of both halves.

use super::{PlanError, Target};
use crate::format::documents::{ClusterDocument, ShardDocument, TableDocument};
use std::collections::BTreeSet;
use strata_base::{FeatureLevel, SLOT_COUNT, SlotRange};

/// The shards of these tables, with the slots that they had at the target.
pub(super) fn choose(document: &ClusterDocument, tables: &[TableDocument], target: &Target) -> Result<Vec<ShardDocument>, PlanError> {
    let mut shards = Vec::new();
    for shard in document.shards.iter().filter(|shard| tables.iter().any(|chosen| chosen.table == shard.table)) {
        if shard.split_from.is_none() || has_child(target, shard)? {
            shards.push(shard.clone());
        }
    }
    // Retention may have taken the children of a dropped table out of the document, so the slots follow from the shards that stay.
    let firsts: BTreeSet<_> = shards.iter().map(|shard| (shard.table, shard.slots.first())).collect();
    for shard in shards.iter_mut().filter(|shard| document.feature_level() >= FeatureLevel::SPLITS && shard.slots != SlotRange::ONE) {
        let next = firsts.range((shard.table, shard.slots.last() + 1)..=(shard.table, SLOT_COUNT)).next();
        shard.slots = shard.slots.until(next.map_or(SLOT_COUNT, |(_, first)| *first));
    }
    Ok(shards)
}

fn has_child(target: &Target, child: &ShardDocument) -> Result<bool, PlanError> {
    let is_born = child.start.hlc.millis() <= target.last_ms();
    match target {
        // They may have been planned before the split was published. The parent has all keys until then.
        Target::Cuts(cuts) => Ok(cuts.contains_key(&child.shard)),
        Target::Backup { checkpoints, .. } if is_born && !checkpoints.contains_key(&child.shard) => {
            Err(PlanError::ShardNotNamed { shard: child.shard })
        }
        _ => Ok(is_born),
    }
}
