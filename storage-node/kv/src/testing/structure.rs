//! The structure check: whether the records of a tablet agree with each other, by the format that [`crate::format::record`] documents and by no code of any command.
//! Property tests run it over models, and the simulation over every replica.

use super::index::{check_index, cold_elements};
use crate::{
    AllCounts, Family, StreamId,
    format::{
        change_stream::State,
        cold::Segment,
        record::{self, Body, Chunks, Collection, DATABASES, Due, Elements, Kind, Prefix, Record, SideKind, SideRecord},
        slab,
    },
};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use strata_base::SLOT_COUNT;

/// Keys and values, in the order of the keys.
type Pairs<'a> = Vec<(&'a [u8], &'a [u8])>;

/// What is wrong, if anything.
type Verdict = Result<(), &'static str>;

fn require(holds: bool, otherwise: &'static str) -> Verdict {
    if holds { Ok(()) } else { Err(otherwise) }
}

/// Checks the records of the families meta, data and due, each in the order of its keys, against each other and against the counts of the shard.
pub fn check_structure([meta, data, due]: [Vec<(&[u8], &[u8])>; 3], counts: &AllCounts) -> Result<(), String> {
    let about = |key: &[u8], problem: &str| format!("{}: {problem}", key.escape_ascii());
    let mut payloads: BTreeMap<Prefix, Pairs<'_>> = BTreeMap::new();
    let (index, data): (Pairs<'_>, Pairs<'_>) = data.into_iter().partition(|(key, _)| slab::split_index_key(key).is_some());
    let summaries = check_index(&index, &meta)?;
    for (key, value) in data {
        let prefix = Prefix::of(key).ok_or_else(|| about(key, "it is no key of the data family"))?;
        payloads.entry(prefix).or_default().push((&key[prefix.key(&[]).len()..], value));
    }
    let (cold, due) = (cold_elements(&summaries), due.into_iter().map(|(key, _)| key).collect());
    let mut walk = Walk { payloads, cold, due, ..Walk::default() };
    for summary in summaries.iter().filter(|summary| summary.family == Family::Meta) {
        walk.counts.set(summary.last[0], walk.counts.of(summary.last[0]).changed_by(summary.live_rows() as i64, 0));
    }
    for (key, value) in meta {
        walk.record(key, value).map_err(|problem| about(key, problem))?;
    }
    for key in std::mem::take(&mut walk.due) {
        walk.unclaimed_due(key).map_err(|problem| about(key, problem))?;
    }
    match walk.payloads.keys().chain(walk.cold.keys()).next() {
        Some(prefix) => Err(about(&prefix.key(&[]), "no record names this payload, and it is not being reclaimed")),
        None if walk.counts != *counts => Err(format!("the shard counts {counts:?} and holds {:?}", walk.counts)),
        None => Ok(()),
    }
}

#[derive(Default)]
struct Walk<'a> {
    /// Payloads and due entries that nothing has claimed yet.
    payloads: BTreeMap<Prefix, Pairs<'a>>,
    due: BTreeSet<&'a [u8]>,
    /// Likewise the numbers of rows that payloads have in slabs.
    cold: BTreeMap<Prefix, u64>,
    claimed: BTreeSet<Prefix>,
    counts: AllCounts,
    /// A flush leaves the due entries before this time behind.
    horizon_ms: u64,
}

impl<'a> Walk<'a> {
    fn claim(&mut self, prefix: Prefix) -> Result<Pairs<'a>, &'static str> {
        require(self.claimed.insert(prefix), "its payload belongs to another key")?;
        Ok(self.payloads.remove(&prefix).unwrap_or_default())
    }

    fn record(&mut self, key: &[u8], value: &[u8]) -> Verdict {
        let (database, (slot, _)) = record::database(key).zip(record::place(key)).ok_or("it is no key of the meta family")?;
        if SideKind::of(key).is_some() {
            let SideRecord { expire_ms, .. } = SideRecord::decode(key, Bytes::copy_from_slice(value)).map_err(|_| "it does not decode")?;
            return require(self.due.remove(&record::due_key(expire_ms, Due::Side(key))[..]), "a side record has no due entry");
        }
        if [SideKind::Lock, SideKind::Once, SideKind::Staged].iter().any(|kind| kind.horizon_key() == key) {
            self.horizon_ms = self.horizon_ms.max(number(value));
        }
        // A mirrored flush of some slots leaves their due entries behind.
        let has_mirrored = |state: State| [state.position, state.inherited].iter().any(|of| ![0, state.stream].contains(&of.stream));
        if State::written_by(key, value).is_some_and(has_mirrored) {
            self.horizon_ms = u64::MAX;
        }
        if database >= DATABASES {
            return require(slot < SLOT_COUNT || Segment::decode(value).is_some(), "the row of a segment does not decode");
        }
        let Record { expire_ms, body, .. } = Record::decode(key, &Bytes::copy_from_slice(value)).map_err(|_| "it does not decode")?;
        self.counts.set(database, self.counts.of(database).changed_by(1, expire_ms.is_some().into()));
        for (time_ms, due) in [(expire_ms, Due::Key(key)), (body.fields_due_ms(), Due::Fields(key))] {
            require(time_ms.is_none_or(|time_ms| self.due.remove(&record::due_key(time_ms, due)[..])), "it expires and has no due entry")?;
        }
        let apart = body.id().map(|id| self.claim(Prefix::new(key, id))).transpose()?;
        let cold_rows = body.id().and_then(|id| self.cold.remove(&Prefix::new(key, id)));
        match (&body, apart) {
            (Body::Collection(collection), Some(apart)) if cold_rows.is_some() => require(
                collection.records().checked_sub(apart.len() as u64) == cold_rows,
                "its local and cold rows are not as many as it says",
            ),
            (Body::Chunks(chunks), Some(apart)) => check_chunks(chunks, &apart),
            (Body::Collection(collection), Some(apart)) => check_collection(collection, &apart),
            (Body::Collection(collection @ Collection { elements: Elements::Here(packed), .. }), None) => {
                check_collection(collection, &packed.iter().collect())
            }
            // A short string, or a payload in the bucket.
            _ => Ok(()),
        }
    }

    fn unclaimed_due(&mut self, key: &[u8]) -> Verdict {
        match record::split_due_key(key).ok_or("it is no key of the due family")?.1 {
            Due::Payload(prefix) => {
                self.cold.remove(&prefix);
                self.claim(prefix).map(drop)
            }
            Due::Side(_) => Err("no side record expires at this time"),
            _ if number(&key[..8]) < self.horizon_ms => Ok(()),
            // FLUSHDB leaves the entries of its database behind while other databases have keys.
            Due::Key(of) | Due::Fields(of) => require(self.counts.total() != self.counts.of(of[0]), "no record expires at this time"),
        }
    }
}

/// The elements of a section, without the byte that names it.
fn section<'a>(elements: &Pairs<'a>, number: u8) -> Pairs<'a> {
    elements.iter().filter_map(|(key, value)| Some((key.strip_prefix(&[number])?, *value))).collect()
}

fn number(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

fn check_chunks(chunks: &Chunks, elements: &Pairs<'_>) -> Verdict {
    let is_inside = |(key, value): &(&[u8], &[u8])| (number(&key[1..]) << chunks.bits) + value.len() as u64 <= chunks.length;
    require(elements.iter().all(is_inside), "a chunk reaches beyond the end of the string")
}

fn check_collection(collection: &Collection, elements: &Pairs<'_>) -> Verdict {
    let members = section(elements, 1);
    let stale = collection.stale.as_ref().filter(|_| collection.kind == Kind::SortedSet).map_or(0, |stale| stale.rows);
    require(members.len() as u64 == collection.size + stale, "its size is not the number of its members")?;
    require(elements.len() as u64 == collection.records(), "it has another number of elements than its record says")?;
    match collection.kind {
        Kind::Hash => check_hash(collection, &members, &section(elements, 2)),
        Kind::List => check_list(collection, &members),
        Kind::Set => Ok(()),
        Kind::SortedSet => check_sorted_set(collection, &members, elements),
        Kind::Stream => check_stream(collection, &members, elements),
    }
}

fn check_hash(Collection { expiring, numbered, .. }: &Collection, fields: &Pairs<'_>, by_time: &Pairs<'_>) -> Verdict {
    let number_of = |value: &[u8]| number(&value[if value[0] & 1 == 1 { 9 } else { 1 }..][..4]);
    let numbers: Vec<u64> = fields.iter().filter(|(_, value)| value[0] & 2 == 2).map(|(_, value)| number_of(value)).collect();
    require(BTreeSet::from_iter(&numbers).len() == numbers.len(), "two fields have one number")?;
    require(numbers.iter().all(|number| (1..=u64::from(*numbered)).contains(number)), "a field has a number that was never given")?;
    let with_time: BTreeSet<_> =
        fields.iter().filter(|(_, value)| value[0] & 1 == 1).map(|(key, value)| [&value[1..9], key].concat()).collect();
    require(with_time.iter().eq(by_time.iter().map(|(key, _)| key)), "the fields that expire are not those that are listed by time")?;
    require(expiring.map_or(0, |expiring| expiring.fields) == by_time.len() as u64, "it miscounts the fields that expire")?;
    let first_ms = by_time.first().map(|(key, _)| number(&key[..8]));
    require(expiring.is_none_or(|expiring| Some(expiring.due_ms) <= first_ms), "a field expires before the hash is due")
}

fn check_list(&Collection { low, high, .. }: &Collection, items: &Pairs<'_>) -> Verdict {
    let positions: Vec<u64> = items.iter().map(|(key, _)| number(key)).collect();
    require((positions.first(), positions.last()) == (Some(&low), Some(&(high & !1))), "its ends are not its first and last element")?;
    require(high & 1 == 1 || positions.windows(2).all(|two| two[1] - two[0] == 1 << 16), "it is uneven and does not say so")
}

fn check_sorted_set(
    &Collection { low, high, runs, parents, size, ref marks, .. }: &Collection,
    members: &Pairs<'_>,
    elements: &Pairs<'_>,
) -> Verdict {
    let places: Vec<_> = section(elements, 2).into_iter().map(|(place, _)| place).collect();
    let order = |score: u64| if score >> 63 == 0 { score | 1 << 63 } else { !score };
    let named: BTreeSet<_> = members.iter().map(|(key, score)| (order(number(score)), &key[8..])).collect();
    let is_named = |place: &&[u8]| named.contains(&(number(&place[..8]), &place[8..]));
    require(places.len() as u64 == size && places.iter().all(is_named), "its members by name are not those by score")?;
    let gaps = marks.iter().flat_map(|marks| marks.gaps()).collect::<Vec<_>>();
    let is_in_gap = |key: &[u8]| gaps.iter().any(|(from, to)| **from <= *key && *key < **to);
    require(!elements.iter().any(|(key, _)| is_in_gap(key)), "a member lies beyond its end marks")?;
    let ends = [places.first(), places.last()].map(|place| place.map(|place| number(&place[..8])));
    require(ends == [Some(low), Some(high)], "its ends are not its lowest and highest score")?;
    check_counters(runs, &section(elements, 3), &places)?;
    check_counters(parents, &section(elements, 4), &places)
}

fn check_counters(stated: u32, counters: &Pairs<'_>, places: &[&[u8]]) -> Verdict {
    let is_covered = counters.len() as u32 == stated && counters.first().is_none_or(|(first, _)| first.is_empty());
    require(is_covered, "its runs or parents do not cover it")?;
    let mut before = 0;
    for (begin, count) in counters {
        require(places.partition_point(|place| place < begin) as u64 == before, "a run or parent miscounts its members")?;
        before += number(count);
    }
    require(stated == 0 || before == places.len() as u64, "the last run or parent miscounts its members")
}

fn check_stream(Collection { stream, size, stale, .. }: &Collection, entries: &Pairs<'_>, elements: &Pairs<'_>) -> Verdict {
    let id = |(key, _): &(&[u8], &[u8])| StreamId::new(number(&key[..8]), number(&key[8..]));
    require(entries.first().map(id).unwrap_or_default() == stream.first, "its first id is not that of its first entry")?;
    require(entries.last().map(id) <= Some(stream.last) && stream.added >= *size, "it has entries that were never added")?;
    let below = |number: u8, prefix: &[u8]| -> Pairs<'_> {
        section(elements, number).into_iter().filter_map(|(key, value)| Some((key.strip_prefix(prefix)?, value))).collect()
    };
    let mut stale_rows = section(elements, 5).len();
    for (_, group) in section(elements, 2) {
        let [names, consumers, mut pending] = [3, 4, 5].map(|number| below(number, &group[..4]));
        pending.retain(|(_, entry)| consumers.iter().any(|(consumer, _)| entry.starts_with(consumer)));
        stale_rows -= pending.len();
        require(pending.len() as u64 == number(&group[28..36]), "a group miscounts its pending entries")?;
        require(pending.first().is_none_or(|(id, _)| group[36..] <= **id), "a pending entry lies before the lowest id of its group")?;
        require(names.len() == consumers.len(), "a consumer has no name")?;
        for (consumer, state) in consumers {
            let listed = below(6, &[&group[..4], consumer].concat());
            let theirs = pending.iter().filter(|(_, entry)| entry.starts_with(consumer)).map(|(id, _)| id);
            require(theirs.eq(listed.iter().map(|(id, _)| id)), "a consumer and its group disagree on its pending entries")?;
            require(listed.len() as u64 == number(&state[16..24]), "a consumer miscounts its pending entries")?;
        }
    }
    require(stale_rows as u64 == stale.as_ref().map_or(0, |stale| stale.rows), "it miscounts its stale rows")
}
