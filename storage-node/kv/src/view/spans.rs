//! Removal of a span of a sorted set, however many members it has.
//!
//! Few members are removed one by one. If few are left, those are written anew, and the old payload is reclaimed. Otherwise one range removes
//! the span from the order of scores, and its names stay behind as [stale rows](super::stale).

use super::{Members, Span, View};
use crate::{Failure, limits};
use bytes::Bytes;
use std::ops::ControlFlow;
use strata_base::FeatureLevel;

impl View<'_> {
    /// The span of `count` members that `first` others lie before. All of them exist.
    pub fn span_of_places(&self, set: &Members, first: u64, count: u64) -> Result<Span, Failure> {
        let mut span = Span::all();
        let mut cut = |place: u64, is_end: bool| {
            let behind = set.len() - 1 - place;
            self.scan_from_place(set, place.min(behind), behind < place, &mut |member, score| {
                if is_end {
                    span.to = Span::behind(member, score).from;
                } else {
                    span.from = Span::before(member, score).to;
                }
                ControlFlow::Break(())
            })
        };
        if first > 0 {
            cut(first, false)?;
        }
        if first + count < set.len() {
            cut(first + count - 1, true)?;
        }
        Ok(span)
    }

    /// Removes the members of a span from the sorted set of a key, and writes its record. Returns their number.
    pub fn remove_span(&mut self, key: &[u8], mut set: Members, span: &Span) -> Result<u64, Failure> {
        let (few, bytes_max) = (self.removed_by_key_max(), self.effect_bytes_max() / limits::REMOVED_BY_KEY_SHARE);
        if let Some(members) = self.gather_spans(&set, std::slice::from_ref(span), (few, bytes_max))? {
            return self.remove_each(key, set, &members);
        }
        let count = self.count_span(&set, span)?;
        let others = [Span { to: span.from.clone(), ..Span::all() }, Span { from: span.to.clone(), ..Span::all() }];
        if set.len() - count <= few
            && let Some(kept) = self.gather_spans(&set, &others, (few, bytes_max))?
        {
            self.put_sorted_set_until(key, &kept, set.expire_ms)?;
        } else if self.level() >= FeatureLevel::STALE_ROWS {
            self.remove_places(&mut set, span, count)?;
            set.add_stale_rows(count);
            self.put_members(key, &set)?;
        } else {
            let members =
                self.gather_spans(&set, std::slice::from_ref(span), (self.effect_bytes_max() as u64 / 64, self.effect_bytes_max()))?;
            return self.remove_each(key, set, &members.ok_or(crate::ErrorReply::TOO_MUCH_AT_ONCE)?);
        }
        Ok(count)
    }

    /// Maximum number of members that are removed one by one where a range could do it: each range costs RocksDB as much as thousands of writes.
    pub(crate) fn removed_by_key_max(&self) -> u64 {
        u64::from(self.facts.layout.run_members_max) / 2
    }

    fn remove_each(&mut self, key: &[u8], mut set: Members, members: &[(Bytes, f64)]) -> Result<u64, Failure> {
        members.iter().try_for_each(|(member, score)| self.remove_scored(&mut set, member, *score))?;
        if !members.is_empty() {
            self.put_members(key, &set)?;
        }
        Ok(members.len() as u64)
    }

    /// The members of some spans; none if they are more than a count, or have more bytes than a size.
    fn gather_spans(
        &self,
        set: &Members,
        spans: &[Span],
        (count_max, bytes_max): (u64, usize),
    ) -> Result<Option<Vec<(Bytes, f64)>>, Failure> {
        let (mut members, mut bytes, mut fits) = (Vec::new(), 0, true);
        for span in spans {
            self.scan_span(set, span, false, &mut |member, score| {
                bytes += member.len();
                fits &= (members.len() as u64) < count_max && bytes <= bytes_max;
                if !fits {
                    return ControlFlow::Break(());
                }
                members.push((Bytes::copy_from_slice(member), score));
                ControlFlow::Continue(())
            })?;
        }
        Ok(fits.then_some(members))
    }
}
