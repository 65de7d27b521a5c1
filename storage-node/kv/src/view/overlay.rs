//! The overlay: effects that are proposed and not yet applied, seen as if they were.

use crate::{
    Counts, Effect, Family, ReadError,
    format::{cold::Frame, record::Stub},
    view::ranges,
};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, VecDeque, btree_map::Entry},
    ops::{Bound, ControlFlow},
    sync::Arc,
};

/// What a command reads from.
pub trait Read {
    /// The value of a key.
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, ReadError>;

    /// Visits `from <= key < to` in order, until the visitor breaks.
    fn scan(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError>;

    /// Visits `from <= key < to` in descending order, until the visitor breaks.
    fn scan_back(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError>;

    /// A payload that lies in the bucket, where it was fetched for this command.
    fn frame(&self, _: Stub) -> Option<Arc<Frame>> {
        None
    }

    /// Whether the command may hold so many bytes in all. After a refusal, whoever evaluates it discards its result.
    fn may_keep(&self, _bytes: usize) -> bool {
        true
    }

    /// Likewise for its effects, and for what it gathers to make them.
    fn may_write(&self, _bytes: usize) -> bool {
        true
    }
}

/// Sees one key and value of a scan, and says whether to go on.
pub type Visitor<'a> = dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'a;

/// A round of evaluation: everything that one log entry will carry. Rounds are applied in order.
pub type Round = u64;

#[derive(Clone, Debug, PartialEq, Eq)]
struct Change {
    round: Round,
    value: Option<Bytes>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct HiddenRange {
    round: Round,
    family: Family,
    from: Bytes,
    to: Bytes,
}

/// Effects that are proposed and not yet applied.
///
/// Invariants: a change is of the newest round that touched its key; a hidden range hides the tablet below, never a change of the overlay
/// (those inside it were turned into deletions when it came).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overlay {
    changes: [BTreeMap<Bytes, Change>; Family::ALL.len()],
    hidden: Vec<HiddenRange>,
    touched: VecDeque<(Round, Family, Bytes)>,
    counted: VecDeque<CountChange>,
    round: Round,
    bytes: usize,
    journal: Journal,
}

/// What [`Overlay::rewind`] needs: how the overlay was at the last [`Overlay::mark`], and what was replaced since then.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Journal {
    begin: Savepoint,
    replaced: Vec<Replaced>,
}

/// A moment within a command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Savepoint {
    touched: usize,
    counted: usize,
    last_count: Option<CountChange>,
    bytes: usize,
    replaced: usize,
}

/// What an effect replaced in the overlay; `None` where nothing was there.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Replaced {
    Change(Family, Bytes, Option<Change>),
    /// The place of a range among those that are hidden, and the round that hid it before.
    Hidden(usize, Option<Round>),
}

/// What a round does to the counts of a database: where `resets`, they begin at zero before the rest is added.
#[derive(Clone, Debug, PartialEq, Eq)]
struct CountChange {
    round: Round,
    database: u8,
    resets: bool,
    keys: i64,
    expires: i64,
}

impl Overlay {
    /// Begins the next round and returns its number; effects recorded from now on are of it.
    pub fn begin_round(&mut self) -> Round {
        self.round += 1;
        self.round
    }

    /// Begins a command: [`Overlay::rewind`] returns to this moment.
    pub fn mark(&mut self) {
        self.journal.replaced.clear();
        self.journal.begin = self.savepoint();
    }

    /// This moment of the command, for [`Overlay::restore`].
    pub fn savepoint(&self) -> Savepoint {
        Savepoint {
            touched: self.touched.len(),
            counted: self.counted.len(),
            last_count: self.counted.back().cloned(),
            bytes: self.bytes,
            replaced: self.journal.replaced.len(),
        }
    }

    /// Ends a command: it can be undone no more.
    pub fn commit(&mut self) {
        self.journal.replaced.clear();
    }

    /// Undoes every effect recorded since the last [`Overlay::mark`], as if the command had never been evaluated.
    pub fn rewind(&mut self) {
        let begin = std::mem::take(&mut self.journal.begin);
        self.restore(&begin);
        self.journal.begin = begin;
    }

    /// Undoes every effect that the command has recorded since a moment.
    pub fn restore(&mut self, savepoint: &Savepoint) {
        for replaced in self.journal.replaced.drain(savepoint.replaced..).rev() {
            match replaced {
                Replaced::Change(family, key, Some(old)) => drop(self.changes[family as usize].insert(key, old)),
                Replaced::Change(family, key, None) => drop(self.changes[family as usize].remove(&key)),
                Replaced::Hidden(place, Some(round)) => self.hidden[place].round = round,
                Replaced::Hidden(place, None) => self.hidden.truncate(place),
            }
        }
        self.touched.truncate(savepoint.touched);
        self.counted.truncate(savepoint.counted);
        if let (Some(last), Some(before)) = (self.counted.back_mut(), &savepoint.last_count) {
            *last = before.clone();
        }
        self.bytes = savepoint.bytes;
    }

    /// Whether nothing is proposed.
    pub fn is_empty(&self) -> bool {
        self.touched.is_empty() && self.hidden.is_empty() && self.counted.is_empty()
    }

    /// Keys and values held, in bytes: what the host's budget counts.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Makes an effect visible to the commands that follow.
    pub fn record(&mut self, effect: &Effect) {
        match effect {
            Effect::Put { family, key, value } => self.change(*family, key.clone(), Some(value.clone())),
            Effect::Delete { family, key } => self.change(*family, key.clone(), None),
            Effect::DeleteRange { family, from, to } => self.hide(*family, from, to),
            Effect::Count { database, keys, expires } => {
                let count = self.count_of_round(*database);
                count.keys += keys;
                count.expires += expires;
            }
            Effect::ResetCounts { database } => {
                let (round, database) = (self.round, *database);
                *self.count_of_round(database) = CountChange { round, database, resets: true, keys: 0, expires: 0 };
            }
            Effect::Command { .. } | Effect::Mark { .. } | Effect::Note(_) => {}
        }
    }

    /// Frees its copies of the values in an encoded log entry, and points into the entry instead. No read gives another result.
    pub fn share(&mut self, entry: Bytes) {
        /// A shorter value is not worth the lookup.
        const VALUE_BYTES_MIN: usize = 1 << 10;
        for effect in crate::format::entry::Entry::decode(entry).unwrap_or_default().effects {
            if let Effect::Put { family, key, value } = effect
                && value.len() >= VALUE_BYTES_MIN
                && let Some(Change { value: Some(own), .. }) = self.changes[family as usize].get_mut(&key)
                && *own == value
            {
                *own = value;
            }
        }
    }

    /// What is proposed for a key: `None` where nothing is, `Some(None)` where it is removed.
    pub fn proposed(&self, family: Family, key: &[u8]) -> Option<Option<&Bytes>> {
        self.changes[family as usize].get(key).map(|change| change.value.as_ref())
    }

    /// Whether anything proposed writes or removes a key.
    pub(crate) fn changes(&self, family: Family, key: &[u8]) -> bool {
        self.proposed(family, key).is_some() || self.hides(family, key)
    }

    /// The counts of a database once everything proposed is applied, given those of the last applied entry.
    pub fn counts(&self, database: u8, applied: Counts) -> Counts {
        self.counted.iter().filter(|change| change.database == database).fold(applied, |counts, change| {
            let before = if change.resets { Counts::default() } else { counts };
            before.changed_by(change.keys, change.expires)
        })
    }

    fn count_of_round(&mut self, database: u8) -> &mut CountChange {
        if self.counted.back().is_none_or(|last| (last.round, last.database) != (self.round, database)) {
            self.counted.push_back(CountChange { round: self.round, database, resets: false, keys: 0, expires: 0 });
        }
        self.counted.back_mut().expect("a change was just pushed")
    }

    /// Forgets the rounds up to `round`: the tablet has them now.
    pub fn applied(&mut self, round: Round) {
        // Usually no later round is under way, and no key needs to be looked up.
        if self.touched.back().is_some_and(|(last, ..)| *last <= round) {
            self.touched.clear();
            (self.changes, self.bytes) = Default::default();
        }
        while let Some((of, family, key)) = self.touched.pop_front_if(|(of, ..)| *of <= round) {
            if let Entry::Occupied(entry) = self.changes[family as usize].entry(key)
                && entry.get().round <= of
            {
                let (key, change) = entry.remove_entry();
                self.bytes -= size(&key, change.value.as_ref());
            }
        }
        self.hidden.retain(|range| range.round > round);
        while self.counted.pop_front_if(|change| change.round <= round).is_some() {}
    }

    /// Forgets everything: the leader stepped down, and what was proposed may never be.
    pub fn clear(&mut self) {
        let round = self.round;
        *self = Overlay { round, ..Overlay::default() };
    }

    fn change(&mut self, family: Family, key: Bytes, value: Option<Bytes>) {
        self.bytes += size(&key, value.as_ref());
        let change = Change { round: self.round, value };
        let old = self.changes[family as usize].insert(key.clone(), change);
        if let Some(old) = &old {
            self.bytes -= size(&key, old.value.as_ref());
        }
        // A key that a round writes often is remembered once.
        if old.as_ref().is_none_or(|old| old.round != self.round) {
            self.touched.push_back((self.round, family, key.clone()));
        }
        self.journal.replaced.push(Replaced::Change(family, key, old));
    }

    fn hide(&mut self, family: Family, from: &Bytes, to: &Bytes) {
        let inside: Vec<Bytes> = self.changes[family as usize].range(from.clone()..to.clone()).map(|(key, _)| key.clone()).collect();
        for key in inside {
            self.change(family, key, None);
        }
        // However often a shard is emptied, its range is hidden once, for as long as the last time asks.
        let is_same = |range: &HiddenRange| range.family == family && range.from == from && range.to == to;
        let place = self.hidden.iter().position(is_same);
        let old = place.map(|place| std::mem::replace(&mut self.hidden[place].round, self.round));
        self.journal.replaced.push(Replaced::Hidden(place.unwrap_or(self.hidden.len()), old));
        if place.is_none() {
            self.hidden.push(HiddenRange { round: self.round, family, from: from.clone(), to: to.clone() });
        }
    }

    fn hides(&self, family: Family, key: &[u8]) -> bool {
        self.hidden.iter().any(|range| range.family == family && *range.from <= *key && *key < *range.to)
    }
}

fn size(key: &Bytes, value: Option<&Bytes>) -> usize {
    const ENTRY_OVERHEAD: usize = 128;
    key.len() + value.map_or(0, Bytes::len) + ENTRY_OVERHEAD
}

/// An overlay over a tablet.
pub struct Layered<'a> {
    /// What is proposed.
    pub overlay: &'a Overlay,
    /// What is applied.
    pub tablet: &'a dyn Read,
}

impl Layered<'_> {
    /// Scans the tablet around the hidden ranges, which may hold millions of records.
    fn scan_tablet(&self, family: Family, range: (&[u8], &[u8]), is_reversed: bool, visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        let scan = |from: &[u8], to: &[u8], visit: &mut Visitor<'_>| {
            if is_reversed { self.tablet.scan_back(family, from, to, visit) } else { self.tablet.scan(family, from, to, visit) }
        };
        if self.overlay.hidden.is_empty() {
            return scan(range.0, range.1, visit);
        }
        let hidden = self.overlay.hidden.iter().filter(|range| range.family == family).map(|range| (&range.from[..], &range.to[..]));
        ranges::scan_parts(ranges::without(range, hidden), is_reversed, visit, scan)
    }
}

/// Visits the records of both layers in one order. `changes` has those of the overlay, `scan` visits those of the tablet, and both have the order that
/// `is_before` tells.
fn merge<'a>(
    changes: impl Iterator<Item = (&'a Bytes, &'a Change)>,
    scan: impl FnOnce(&mut Visitor<'_>) -> Result<(), ReadError>,
    is_before: fn(&[u8], &[u8]) -> bool,
    visit: &mut Visitor<'_>,
) -> Result<(), ReadError> {
    let mut changes = changes.peekable();
    let mut stopped = false;
    scan(&mut |key, value| {
        while let Some((changed, change)) = changes.next_if(|(changed, _)| is_before(changed, key)) {
            if let Some(value) = &change.value
                && visit(changed, value).is_break()
            {
                stopped = true;
                return ControlFlow::Break(());
            }
        }
        let flow = match changes.next_if(|(changed, _)| ***changed == *key) {
            Some((_, Change { value: Some(value), .. })) => visit(key, value),
            Some((_, Change { value: None, .. })) => ControlFlow::Continue(()),
            None => visit(key, value),
        };
        stopped = flow.is_break();
        flow
    })?;
    if !stopped {
        for (key, change) in changes {
            if let Some(value) = &change.value
                && visit(key, value).is_break()
            {
                break;
            }
        }
    }
    Ok(())
}

impl Read for Layered<'_> {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        if let Some(change) = self.overlay.changes[family as usize].get(key) {
            return Ok(change.value.clone());
        }
        if self.overlay.hides(family, key) {
            return Ok(None);
        }
        self.tablet.get(family, key)
    }

    fn scan(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        if from >= to {
            return Ok(());
        }
        let changes = self.overlay.changes[family as usize].range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)));
        merge(changes, |visit| self.scan_tablet(family, (from, to), false, visit), |changed, key| changed < key, visit)
    }

    fn scan_back(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        if from >= to {
            return Ok(());
        }
        let changes = self.overlay.changes[family as usize].range::<[u8], _>((Bound::Included(from), Bound::Excluded(to))).rev();
        merge(changes, |visit| self.scan_tablet(family, (from, to), true, visit), |changed, key| changed > key, visit)
    }

    fn frame(&self, stub: Stub) -> Option<Arc<Frame>> {
        self.tablet.frame(stub)
    }
}

#[cfg(test)]
mod tests {
    use super::{Effect, Family, Overlay};
    use crate::format::entry::Entry;

    #[test]
    fn sharing_an_entry_frees_copies_and_changes_no_value() {
        let put = |key: &'static str, byte: u8| Effect::Put { family: Family::Data, key: key.into(), value: vec![byte; 4_096].into() };
        let entry = Entry { effects: vec![put("kept", 1), put("rewritten", 2), put("deleted", 3)], ..Entry::default() };
        let later = [put("rewritten", 4), Effect::Delete { family: Family::Data, key: "deleted".into() }];
        let mut overlay = Overlay::default();
        entry.effects.iter().chain(&later).for_each(|effect| overlay.record(effect));
        let (before, encoded) = (overlay.clone(), entry.encode());
        overlay.share(encoded.clone());
        assert_eq!(overlay, before);
        let kept = overlay.proposed(Family::Data, b"kept").flatten().expect("it was written");
        assert!(encoded.as_ptr_range().contains(&kept.as_ptr()));
    }
}
