//! From rows to the records of a tablet, by the functions that commands use.

use crate::row::{Row, Value};
use bytes::Bytes;
use strata_base::{FeatureLevel, Hlc, SlotRange};
use strata_engine::tablet::{TabletChange, TabletFamily};
use strata_kv::{AllCounts, Facts, Failure, Family, Overlay, Read, ReadError, View, Visitor, command};
use strata_node::bridge::apply_effect;

/// What a shard holds before a row is written whose key was never there.
struct Nothing;

impl Read for Nothing {
    fn get(&self, _: Family, _: &[u8]) -> Result<Option<Bytes>, ReadError> {
        Ok(None)
    }

    fn scan(&self, _: Family, _: &[u8], _: &[u8], _: &mut Visitor<'_>) -> Result<(), ReadError> {
        Ok(())
    }

    fn scan_back(&self, _: Family, _: &[u8], _: &[u8], _: &mut Visitor<'_>) -> Result<(), ReadError> {
        Ok(())
    }
}

/// Writes the rows of a shard, each of another key, as commands would.
pub struct Records {
    /// The slots of the shard.
    pub slots: SlotRange,
    /// The formats that records may have.
    pub level: FeatureLevel,
    /// The last HLC that was given out.
    pub hlc: Hlc,
    /// What the shard holds so far.
    pub counts: AllCounts,
}

impl Records {
    /// The records of a row in the order of families and keys, each once. Where rows come in the order of their encoded keys, so do the records of the meta family,
    /// and those of the data family too: they lie by database, slot and id, and ids grow from row to row.
    pub fn of(&mut self, row: &Row) -> Result<Vec<(TabletFamily, Bytes, Bytes)>, Failure> {
        let mut overlay = Overlay::default();
        let facts = Facts { slots: self.slots, level: self.level, effect_bytes_max: usize::MAX / 2, ..Facts::default() };
        let mut view = View::with_facts(&Nothing, &mut overlay, self.hlc.next(0), facts);
        view.select(row.database);
        match &row.value {
            Value::Dumped(payload) => {
                let expire_ms = row.expire_ms.unwrap_or(0).to_string().into();
                evaluate(vec!["RESTORE".into(), row.key.clone(), expire_ms, payload.clone(), "ABSTTL".into()], &mut view)?;
            }
            Value::Deleted => {}
            Value::Library(code) => evaluate(vec!["FUNCTION".into(), "LOAD".into(), code.clone()], &mut view)?,
            Value::String(value) => view.put_string(&row.key, value.clone(), row.expire_ms)?,
            Value::Hash(fields) => {
                let mut hash = view.load_hash(&row.key)?;
                hash.expire_ms = row.expire_ms;
                fields.iter().try_for_each(|(field, value)| view.set_field(&mut hash, field, value).map(drop))?;
                view.put_members(&row.key, &hash)?;
            }
            Value::SortedSet(members) => {
                let mut set = view.load_sorted_set(&row.key)?;
                set.expire_ms = row.expire_ms;
                members.iter().try_for_each(|(member, score)| view.set_score(&mut set, member, *score).map(drop))?;
                view.put_members(&row.key, &set)?;
            }
        }
        let evaluation = view.finish();
        self.hlc = evaluation.hlc;
        let mut changes = Vec::new();
        evaluation.effects.into_iter().for_each(|effect| apply_effect(effect, &mut changes, &mut self.counts));
        Ok(last_of_each(changes))
    }
}

fn evaluate(arguments: Vec<Bytes>, view: &mut View<'_>) -> Result<(), Failure> {
    let call = command::Call { keyspace: view.keyspace(), ..command::parse(arguments)? };
    call.try_evaluate(view).map(drop)
}

/// What is left of changes, in order, on an empty tablet.
fn last_of_each(changes: Vec<TabletChange>) -> Vec<(TabletFamily, Bytes, Bytes)> {
    let mut last: Vec<_> = changes
        .into_iter()
        .map(|change| match change {
            TabletChange::Put(family, key, value) => (family, key, Some(value)),
            TabletChange::Delete(family, key) | TabletChange::DeleteRange(family, key, _) => (family, key, None),
        })
        .collect();
    // Stable: of one key the last change is the last.
    last.sort_by(|(family, key, _), (other_family, other_key, _)| (family, key).cmp(&(other_family, other_key)));
    let mut left: Vec<(TabletFamily, Bytes, Option<Bytes>)> = Vec::with_capacity(last.len());
    for change in last {
        left.pop_if(|before| (before.0, &before.1) == (change.0, &change.1));
        left.push(change);
    }
    left.into_iter().filter_map(|(family, key, value)| Some((family, key, value?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rdb::{Options, Rows};
    use strata_kv::format::record::split_due_key;

    #[test]
    fn a_field_of_a_file_is_due_at_its_expire_time_or_left_out() {
        // The hash `h` of Redis 7.4, whose one field expires at 9,000 ms.
        let file = [&b"REDIS0012\x18\x01h"[..], &9_000_u64.to_le_bytes(), b"\x01\x01\x01f\x01v\xff", &[0; 8]].concat();
        let row = Rows::new(&file[..], Options::default()).next().expect("one row").expect("it is whole");
        let at = |now_ms| {
            Records { slots: SlotRange::ALL, level: FeatureLevel::FIRST, hlc: Hlc::from_millis(now_ms), counts: AllCounts::default() }
                .of(&row)
                .expect("it fits")
        };
        let due = at(5_000).into_iter().find(|(family, ..)| *family == TabletFamily::Due).expect("something is due");
        assert_eq!(split_due_key(&due.1).map(|(due_ms, _)| due_ms), Some(9_000));
        assert_eq!(at(10_000), []);
    }
}
