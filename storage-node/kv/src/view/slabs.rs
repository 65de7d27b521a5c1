//! Writes beside [slabs](crate::format::slab). A row comes home before it is written, so a write never has to change a slab.

use super::{View, index, rows::Rows, staging};
use crate::{
    Effect, Failure, Family, Read, ReadError,
    format::{
        record::Prefix,
        slab::{self, Summary},
    },
};
use bytes::Bytes;
use std::ops::ControlFlow;
use strata_base::planted::{Mistake, planted};

impl View<'_> {
    /// The rows of clients, on the volume and in slabs.
    pub(crate) fn rows(&self) -> Rows<'_> {
        Rows { local: self.layered(), markers: &self.markers, passed: &self.passed }
    }

    /// Whether rows of a payload live in slabs.
    pub(super) fn has_slabs(&self, prefix: Prefix) -> Result<bool, ReadError> {
        self.rows().has_slabs(Family::Data, &prefix.key(&[]))
    }

    /// Refuses an effect on a row that lives in a slab. Deletes the summaries that a range delete covers.
    pub(super) fn prepare_slabs_for(&mut self, effect: &Effect) -> Result<(), Failure> {
        match effect {
            _ if staging::new_payload(effect, self.hlc).is_some() => Ok(()),
            // Whoever writes a record has read it, and that has failed if it needed a slab.
            Effect::Put { family: Family::Meta, .. } | Effect::Delete { family: Family::Meta, .. } if !self.markers.has_read_slab.get() => {
                Ok(())
            }
            Effect::Put { family, key, .. } | Effect::Delete { family, key } => Ok(self.check_not_in_slab(*family, key)?),
            Effect::DeleteRange { family, from, to } => self.remove_summaries(*family, (from, to), 0),
            _ => Ok(()),
        }
    }

    fn check_not_in_slab(&self, family: Family, key: &[u8]) -> Result<(), ReadError> {
        let rows = self.rows();
        match rows.candidate(family, key)? {
            Some(summary) if rows.local.get(family, key)?.is_none() && !planted(Mistake::WrittenWhileCold) => {
                self.passed.pass(rows.wanted(&summary, Some(key))?)
            }
            _ => Ok(()),
        }
    }

    /// Deletes the rows of a range that live in slabs. A slab that it covers in part must come home first.
    /// More summaries than `by_key_max` go by one range.
    pub(super) fn remove_summaries(&mut self, family: Family, (from, to): (&[u8], &[u8]), by_key_max: usize) -> Result<(), Failure> {
        let rows = self.rows();
        if from >= to || !rows.has_slabs(family, from)? || planted(Mistake::RangeKeepsSummary) {
            return Ok(());
        }
        let mut cut: Vec<Summary> =
            [index::across(&rows.local, family, from)?, index::across(&rows.local, family, to)?].into_iter().flatten().collect();
        cut.dedup();
        if !cut.is_empty() {
            return Err(ReadError::Frozen(cut.iter().map(|summary| rows.wanted(summary, None)).collect::<Result<_, _>>()?).into());
        }
        let (begin, end, mut keys) = (slab::index_key(family, from), slab::index_key(family, to), Vec::new());
        rows.local.scan(Family::Data, &begin, &end, &mut |key, _| {
            keys.push(Bytes::copy_from_slice(key));
            if keys.len() > by_key_max { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        if keys.len() > by_key_max {
            self.write_local(Effect::DeleteRange { family: Family::Data, from: begin, to: end })?;
        } else {
            keys.into_iter().try_for_each(|key| self.write_local(Effect::Delete { family: Family::Data, key }))?;
        }
        self.settle_markers(family, from)
    }

    /// Writes a summary, or deletes it if no row lives in its slab. [`View::settle_markers`] must follow.
    pub(crate) fn put_summary(&mut self, summary: &Summary) -> Result<(), Failure> {
        let (family, key) = (Family::Data, summary.key());
        self.write_local(if summary.live_rows() == 0 {
            Effect::Delete { family, key }
        } else {
            Effect::Put { family, key, value: summary.encode() }
        })
    }

    /// Makes the markers true after a change of the summaries at a key.
    pub(crate) fn settle_markers(&mut self, family: Family, key: &[u8]) -> Result<(), Failure> {
        self.markers.forget();
        if self.layered().get(Family::Meta, slab::SHARD_MARKER)?.is_none() {
            self.write_local(Effect::Put { family: Family::Meta, key: Bytes::from_static(slab::SHARD_MARKER), value: Bytes::new() })?;
        }
        let Some(prefix) = Prefix::of(key).filter(|_| family == Family::Data) else { return Ok(()) };
        let has_summaries = !index::first(&self.layered(), family, (&prefix.key(&[]), &prefix.end()), 1)?.is_empty();
        let key = slab::payload_marker(prefix);
        match (has_summaries, self.layered().get(family, &key)?.is_some()) {
            (true, false) => self.write_local(Effect::Put { family, key, value: Bytes::new() }),
            (false, true) => self.write_local(Effect::Delete { family, key }),
            _ => Ok(()),
        }
    }

    /// Puts a row on the volume, or takes it off, while a summary changes the other way. It is no write of its key.
    pub(crate) fn move_row(&mut self, family: Family, key: Bytes, value: Option<Bytes>) -> Result<(), Failure> {
        self.last = None;
        self.write_local(match value {
            Some(value) => Effect::Put { family, key, value },
            None => Effect::Delete { family, key },
        })
    }
}
