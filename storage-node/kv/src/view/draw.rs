//! Members and fields drawn at random, each with the same chance, whatever was removed before.
//!
//! Many are drawn by their ranks, in one pass over the collection. Few are drawn by rejection sampling (von Neumann, 1951): names lie in the
//! order of their hashes, which are divided into buckets. A try draws a bucket and an index in it, and is repeated if no member is there.

use crate::{
    ErrorReply, Failure, Members, ReadError, Reply, View,
    format::{cold::Wanted, record::Kind},
    limits,
    view::{FieldVisitor, Gathered, random::Stream, score_bytes},
};
use bytes::Bytes;
use std::{collections::BTreeSet, ops::ControlFlow};

/// A field with its value, a member of a sorted set with its score as stored, or a member of a set with nothing.
pub(crate) type Drawn = (Bytes, Bytes);

/// Mean number of members in a bucket.
const BUCKET_MEAN: u64 = 8;

/// Indexes are drawn below this. One bucket in ten thousand has more members; whoever meets one doubles the bound.
const BUCKET_BOUND: u64 = 20;

/// Tries for one member before its rank is drawn instead. All fail once in ten million draws, unless most buckets are empty.
const TRIES_MAX: u32 = 32;

/// One draw by buckets costs about as much as passing so many members.
const MEMBERS_PER_DRAW: u64 = 64;

/// `count` different members, or `-count` that may repeat. Fewer only where the collection has no more.
pub(crate) fn draw(members: &Members, count: i64, view: &View<'_>) -> Result<Vec<Drawn>, Failure> {
    let repeats = count < 0;
    let wanted = if repeats { count.unsigned_abs() } else { members.len().min(count.unsigned_abs()) };
    if members.is_empty() || wanted == 0 {
        return Ok(Vec::new());
    }
    if wanted > (view.reply_bytes_max() / size_of::<(Reply, Reply)>()) as u64 {
        return Err(ErrorReply::REPLY_TOO_LARGE.into());
    }
    view.reserve(wanted as usize * size_of::<(Reply, Reply)>())?;
    let mut draws = Draws { members, view, stream: Stream::new(view.random()), drawn: Vec::new(), bytes: 0 };
    let is_few = wanted.saturating_mul(MEMBERS_PER_DRAW) < members.len();
    if !is_few || !draws.one_by_one(wanted, repeats)? {
        (draws.drawn, draws.bytes) = (Vec::new(), 0);
        draws.in_one_pass(wanted, repeats)?;
    }
    if draws.is_full() { Err(ErrorReply::REPLY_TOO_LARGE.into()) } else { Ok(draws.drawn) }
}

struct Draws<'a, 'view> {
    members: &'a Members,
    view: &'a View<'view>,
    stream: Stream,
    drawn: Vec<Drawn>,
    /// The size of the reply.
    bytes: usize,
}

impl Draws<'_, '_> {
    fn take(&mut self, drawn: Drawn) {
        self.bytes += drawn.0.len() + drawn.1.len() + size_of::<(Reply, Reply)>();
        self.drawn.push(drawn);
    }

    fn is_full(&self) -> bool {
        !self.view.may_keep(self.bytes)
    }

    /// Whether the tries were enough.
    fn one_by_one(&mut self, wanted: u64, repeats: bool) -> Result<bool, Failure> {
        let (mut names, mut bound, mut tries) = (BTreeSet::new(), BUCKET_BOUND, 0);
        while (self.drawn.len() as u64) < wanted && !self.is_full() {
            let found = match self.try_once(&mut bound) {
                Err(Failure::Read(ReadError::Frozen(first))) if first.iter().all(Wanted::is_slab) => {
                    return Err(self.gather(first, wanted - self.drawn.len() as u64, bound));
                }
                found => found?,
            };
            match found.filter(|(name, _)| repeats || names.insert(name.clone())) {
                Some(drawn) => {
                    self.take(drawn);
                    tries = 0;
                }
                None if tries == TRIES_MAX => return Ok(false),
                None => tries += 1,
            }
        }
        Ok(true)
    }

    /// Adds the slabs of the tries that so many more members will take, so that they are fetched together.
    fn gather(&mut self, first: Vec<Wanted>, members: u64, mut bound: u64) -> Failure {
        let mut gathered = Gathered::default();
        gathered.add(first);
        for _ in 1..(members * BUCKET_BOUND / BUCKET_MEAN).min(limits::READ_AHEAD_SLABS_MAX as u64) {
            match self.try_once(&mut bound) {
                Err(Failure::Read(ReadError::Frozen(more))) => gathered.add(more),
                Err(_) => break,
                Ok(_) => {}
            }
        }
        ReadError::Frozen(gathered.into()).into()
    }

    fn try_once(&mut self, bound: &mut u64) -> Result<Option<Drawn>, Failure> {
        if self.members.has_many_stale_rows() { self.try_rank() } else { self.try_bucket(bound) }
    }

    fn try_bucket(&mut self, bound: &mut u64) -> Result<Option<Drawn>, Failure> {
        let buckets = (self.members.len() / BUCKET_MEAN).max(1);
        let (bucket, index) = (self.stream.below(buckets), self.stream.below(*bound));
        let begin = |bucket: u64| (u128::from(bucket) << u64::BITS) / u128::from(buckets);
        let (mut found, mut count) = (None, 0);
        self.view.scan_hashes(self.members, begin(bucket) as u64..=(begin(bucket + 1) - 1) as u64, &mut |field| {
            if count == index {
                found = Some(copy(field.name, field.value));
            }
            count += 1;
            if count > *bound { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        if count > *bound {
            *bound *= 2;
            return Ok(None);
        }
        Ok(found)
    }

    /// For a sorted set whose names may be mostly stale.
    fn try_rank(&mut self) -> Result<Option<Drawn>, Failure> {
        let mut found = None;
        self.view.scan_from_place(self.members, self.stream.below(self.members.len()), false, &mut |member, score| {
            found = Some(copy(member, &score_bytes(score)));
            ControlFlow::Break(())
        })?;
        Ok(found)
    }

    fn in_one_pass(&mut self, wanted: u64, repeats: bool) -> Result<(), Failure> {
        let (members, view) = (self.members, self.view);
        let mut size = members.len();
        // Fields that have expired count until they are removed.
        if members.has_expiring_fields() {
            size = 0;
            scan(members, view, &mut |_, _, _| {
                size += 1;
                ControlFlow::Continue(())
            })?;
        }
        let mut ranks = self.ranks(if repeats && size > 0 { wanted } else { wanted.min(size) }, size, repeats).into_iter().peekable();
        let mut rank = 0;
        scan(members, view, &mut |_, name, value| {
            let mut copied = None;
            while !self.is_full() && ranks.next_if_eq(&rank).is_some() {
                self.take(copied.get_or_insert_with(|| copy(name, value)).clone());
            }
            rank += 1;
            if self.is_full() || ranks.peek().is_none() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        for place in (1..self.drawn.len()).rev() {
            self.drawn.swap(place, self.stream.below(place as u64 + 1) as usize);
        }
        Ok(())
    }

    /// `count` ranks below `size`, in order. Different ones are drawn by Floyd's algorithm.
    fn ranks(&mut self, count: u64, size: u64, repeats: bool) -> Vec<u64> {
        if repeats {
            let mut ranks: Vec<u64> = (0..count).map(|_| self.stream.below(size)).collect();
            ranks.sort_unstable();
            return ranks;
        }
        let mut ranks = BTreeSet::new();
        for highest in size - count..size {
            if !ranks.insert(self.stream.below(highest + 1)) {
                ranks.insert(highest);
            }
        }
        ranks.into_iter().collect()
    }
}

/// Visits every member once. A sorted set is passed in the order of scores, where no row is stale.
fn scan(members: &Members, view: &View<'_>, visit: &mut FieldVisitor<'_>) -> Result<(), Failure> {
    if members.kind() == Kind::SortedSet {
        return view.scan_from_place(members, 0, false, &mut |member, score| visit(0, member, &score_bytes(score)));
    }
    view.scan_fields(members, 0, visit)
}

fn copy(name: &[u8], value: &[u8]) -> Drawn {
    (Bytes::copy_from_slice(name), Bytes::copy_from_slice(value))
}
