//! End marks: where the members of a sorted set begin and end, so that a scan passes none of the tombstones beyond.
//!
//! ```text
//! order of scores    x x o x x x x x x x ┃ m m m m m m m …       x removed, m member
//!                        ▲               ▲
//!                     outlier          bound
//! ```
//!
//! A queue by priority and a capped leaderboard keep adding members among the tombstones, and take them next. Each such *outlier* is listed,
//! so that the bound can stay where it is.

use super::{
    SCORED_BEGIN, SCORED_END,
    stale::{put_short, take_short},
};
use bytes::{Buf, BufMut, Bytes, BytesMut};

/// A place is cut to this many bytes: section, score, and 64 bytes of the member. A cut place stands for all that begin with it.
const PLACE_BYTES_MAX: usize = 1 + 8 + 64;

/// Maximum number of outliers at one end. Each costs a lookup, so one more drops the mark.
const OUTLIERS_MAX: usize = 8;

/// The marks of a sorted set. An end gets one when a member is removed there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EndMarks {
    low: Option<Mark>,
    high: Option<Mark>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Mark {
    /// Only outliers lie before the low bound, and only outliers at the high bound or behind it.
    bound: Bytes,
    /// Their places, in order.
    outliers: Vec<Bytes>,
}

impl EndMarks {
    /// Whether neither end has a mark.
    pub fn is_empty(&self) -> bool {
        self.low.is_none() && self.high.is_none()
    }

    /// A member came to a place.
    pub fn note_added(&mut self, place: &[u8]) {
        for (end, is_high) in [(&mut self.low, false), (&mut self.high, true)] {
            let Some(mark) = end.as_mut().filter(|mark| mark.is_beyond(place, is_high)) else { continue };
            let outlier = Bytes::copy_from_slice(cut(place));
            if let Err(index) = mark.outliers.binary_search(&outlier) {
                mark.outliers.insert(index, outlier);
            }
            end.take_if(|mark| mark.outliers.len() > OUTLIERS_MAX);
        }
    }

    /// The lowest member is at this place now, or the highest.
    pub fn note_end(&mut self, place: &[u8], is_high: bool) {
        let end = if is_high { &mut self.high } else { &mut self.low };
        match end.as_mut().filter(|mark| mark.is_beyond(place, is_high)) {
            Some(mark) if is_high => mark.outliers.retain(|outlier| **outlier <= *place),
            Some(mark) => mark.outliers.retain(|outlier| **outlier >= *cut(place)),
            None => {
                let bound = if is_high { behind(cut(place)) } else { Bytes::copy_from_slice(cut(place)) };
                *end = Some(Mark { bound, outliers: Vec::new() });
            }
        }
    }

    /// Ranges of places that hold no member.
    pub fn gaps(&self) -> Vec<(Bytes, Bytes)> {
        let low = self.low.iter().map(|mark| (Bytes::from_static(SCORED_BEGIN), mark, mark.bound.clone()));
        let high = self.high.iter().map(|mark| (mark.bound.clone(), mark, Bytes::from_static(SCORED_END)));
        let mut gaps = Vec::new();
        for (mut from, mark, to) in low.chain(high) {
            for outlier in &mark.outliers {
                gaps.push((std::mem::replace(&mut from, behind(outlier)), outlier.clone()));
            }
            gaps.push((from, to));
        }
        gaps
    }

    pub(super) fn encode(&self, out: &mut BytesMut) {
        for end in [&self.low, &self.high] {
            out.put_u8(end.as_ref().map_or(0, |mark| 1 + mark.outliers.len() as u8));
            end.iter().flat_map(|mark| std::iter::once(&mark.bound).chain(&mark.outliers)).for_each(|place| put_short(out, place));
        }
    }

    pub(super) fn decode(from: &mut Bytes) -> Option<EndMarks> {
        let mut end = || {
            let Some(outliers) = from.try_get_u8().ok()?.checked_sub(1) else { return Some(None) };
            let bound = take_short(from)?;
            Some(Some(Mark { bound, outliers: (0..outliers).map(|_| take_short(from)).collect::<Option<_>>()? }))
        };
        Some(EndMarks { low: end()?, high: end()? }).filter(|marks| !marks.is_empty())
    }
}

impl Mark {
    fn is_beyond(&self, place: &[u8], is_high: bool) -> bool {
        (*place >= *self.bound) == is_high
    }
}

fn cut(place: &[u8]) -> &[u8] {
    &place[..place.len().min(PLACE_BYTES_MAX)]
}

/// The first place behind all that a cut place stands for.
fn behind(place: &[u8]) -> Bytes {
    match place.iter().rposition(|byte| *byte < u8::MAX).filter(|_| place.len() == PLACE_BYTES_MAX) {
        Some(last) => [&place[..last], &[place[last] + 1]].concat().into(),
        None => [place, &[0]].concat().into(),
    }
}
