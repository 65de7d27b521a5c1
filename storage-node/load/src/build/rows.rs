//! Sorts the rows of a build by shard and key, and counts them.

use super::Recipe;
use crate::{
    LoadError,
    doubts::Doubts,
    input::Inputs,
    row::{Row, shown},
    sort::{RowSorter, Sorted},
    work_folder::WorkFolder,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use strata_base::{FeatureLevel, SlotRange};
use strata_kv::format::record;

/// What was seen in the files.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Totals {
    pub rows: u64,
    /// The feature level of the archive.
    pub level: FeatureLevel,
    /// How much of what was passed over.
    pub left_out: BTreeMap<String, u64>,
    pub doubts: Doubts,
}

impl Totals {
    /// Adds those of other files.
    pub fn add(&mut self, other: &Totals) {
        (self.rows, self.level) = (self.rows + other.rows, self.level.max(other.level));
        other.left_out.iter().for_each(|(what, count)| *self.left_out.entry(what.clone()).or_default() += count);
        self.doubts.add(other.doubts);
    }

    pub fn require_rows(&self) -> Result<(), LoadError> {
        let none =
            || LoadError::Refused("the archive would have no keys, since the input has no rows: check the job that wrote it".to_owned());
        if self.rows == 0 { Err(none()) } else { Ok(()) }
    }
}

/// Takes rows in the order of the input.
pub(super) struct Sorting<'a> {
    recipe: &'a Recipe,
    slots: Vec<SlotRange>,
    sorter: RowSorter,
    level: FeatureLevel,
    /// The number of rows that were left out for their level.
    above_level: u64,
}

impl<'a> Sorting<'a> {
    pub fn new(recipe: &'a Recipe, work: &WorkFolder, memory_bytes: usize) -> Result<Sorting<'a>, LoadError> {
        let sorter = RowSorter::new(&work.folder("rows")?, memory_bytes, recipe.shards);
        Ok(Sorting { recipe, slots: recipe.slots(), sorter, level: recipe.feature_level.unwrap_or_default(), above_level: 0 })
    }

    pub fn take(&mut self, row: Row) -> Result<(), LoadError> {
        if self.recipe.fixed_level().is_some_and(|level| row.level() > level) {
            self.above_level += 1;
            let (key, level) = (shown(&row.key), row.level());
            let refusal = format!("the string {key} needs feature level {level}: raise --feature-level, or use --skip-unsupported");
            return if self.recipe.input.skip_unsupported { Ok(()) } else { Err(LoadError::Refused(refusal)) };
        }
        self.level = self.level.max(row.level());
        let meta_key = row.meta_key(self.recipe.one_slot);
        let (slot, _) = record::place(&meta_key).expect("a meta key begins with its place");
        Ok(self.sorter.push(self.slots.partition_point(|range| range.last() < slot) as u16, &meta_key, &row)?)
    }

    /// After the last row of these readers.
    pub fn finish(self, Inputs { mut left_out, doubts, .. }: Inputs<'_>) -> Result<(Sorted, Totals), LoadError> {
        left_out.insert(format!("not supported: string too long for --feature-level {}", self.level), self.above_level);
        let totals = Totals { rows: self.sorter.rows(), level: self.level, left_out, doubts };
        Ok((self.sorter.finish()?, totals))
    }
}
