//! The outline of a plan: the plan with numbers in place of its checkpoint documents, and so small enough for an order.
//!
//! The operator plans once. Nodes then read one document for each shard, instead of every footer of the window again.

use super::{Plan, RunPlace, ShardPlan, Step};
use crate::{
    Cut, Place,
    format::{
        documents::{ParentReference, TableDocument},
        layout::LifeId,
        log_object::{LogPlace, RunSummary},
    },
    read::survey::Source,
    task::Client,
};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use strata_base::{FeatureLevel, Hlc, ShardId, SlotRange, TableId};

/// A plan without its checkpoint documents. It does not name the bucket of the restored incarnation, whose endpoint may change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Outline {
    parent: ParentReference,
    shards: Vec<ShardOutline>,
    tables: Vec<TableDocument>,
    feature_level: FeatureLevel,
    end: Hlc,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ShardOutline {
    shard: ShardId,
    table: TableId,
    slots: SlotRange,
    /// The incarnation of the checkpoint, the shard's id there, and its number.
    base: Option<(ParentReference, ShardId, u64)>,
    steps: Vec<StepOutline>,
    cut: Cut,
    gap: Option<(u64, u64)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct StepOutline {
    at: ParentReference,
    life: LifeId,
    /// The first and the last object.
    seqs: (u64, u64),
    /// Which run of the first object.
    nth: usize,
    run: RunSummary,
    /// The first and the last index to replay.
    indexes: (u64, u64),
}

impl Outline {
    /// The outline of a plan.
    pub fn of(plan: &Plan) -> Outline {
        let named = |at: &ParentReference| at.clone().named_in(&plan.parent.place);
        let step = |Step { place, last_seq, run, from, to }: &Step| StepOutline {
            at: named(&place.at),
            life: place.object.life,
            seqs: (place.object.seq, *last_seq),
            nth: place.run,
            run: run.clone(),
            indexes: (*from, *to),
        };
        let shard = |plan: &ShardPlan| ShardOutline {
            shard: plan.shard,
            table: plan.table,
            slots: plan.slots,
            base: plan.base.as_ref().map(|(at, document)| (named(at), document.shard, document.number)),
            steps: plan.steps.iter().map(step).collect(),
            cut: plan.cut,
            gap: plan.gap,
        };
        let (shards, tables) = (plan.shards.iter().map(shard).collect(), plan.tables.clone());
        Outline { parent: named(&plan.parent), shards, tables, feature_level: plan.feature_level, end: plan.end }
    }

    /// The text that an order carries.
    pub fn to_text(&self) -> String {
        serde_json::to_string(self).expect("an outline is plain data")
    }

    /// None for the outline of another build that this one does not understand: then the node plans for itself.
    pub fn from_text(text: &str) -> Option<Outline> {
        serde_json::from_str(text).ok()
    }

    /// Where each shard ends.
    pub(super) fn cuts(&self) -> super::Target {
        super::Target::Cuts(self.shards.iter().map(|shard| (shard.shard, shard.cut)).collect())
    }

    /// The plan again, for a parent in the bucket `here`; none where a checkpoint can no longer be read.
    pub(super) async fn read_plan(self, client: &Client, here: &Place) -> Option<Plan> {
        let shards = join_all(self.shards.into_iter().map(|shard| shard.read_plan(client, here))).await;
        let (parent, shards) = (self.parent.read_in(here), shards.into_iter().collect::<Option<_>>()?);
        Some(Plan { parent, shards, tables: self.tables, feature_level: self.feature_level, end: self.end, common_end: Hlc::MAX })
    }
}

impl ShardOutline {
    async fn read_plan(self, client: &Client, here: &Place) -> Option<ShardPlan> {
        let mut base = None;
        if let Some((at, shard, number)) = self.base {
            let source = Source::new(client, at.read_in(here));
            let document = source.checkpoint(shard, number).await.whole()?;
            base = Some((source.at, document));
        }
        let step = |StepOutline { at, life, seqs: (seq, last_seq), nth, run, indexes: (from, to) }| {
            let object = LogPlace { incarnation: at.incarnation, life, seq };
            Step { place: RunPlace { at: at.read_in(here), object, run: nth }, last_seq, run, from, to }
        };
        let steps = self.steps.into_iter().map(step).collect();
        Some(ShardPlan { shard: self.shard, table: self.table, slots: self.slots, base, steps, cut: self.cut, gap: self.gap })
    }
}
