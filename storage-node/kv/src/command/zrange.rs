//! `ZRANGE key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]`: members of a sorted set in the order of their scores.
//!
//! `start` and `stop` are places, negative ones from the end; with BYSCORE they are scores, `(` before one that is not meant itself; with BYLEX names, `[` or `(` before
//! them, or `-` and `+` for all. REV begins with the highest, and names the higher end first. ZRANGEBYSCORE and its like are parts of the same.

use super::{Keys, Run, Spec, Split};
use crate::{ErrorReply, Failure, Members, NameCut, Reply, Span, View, protocol::number, view::MemberVisitor};
use bytes::Bytes;
use std::ops::ControlFlow;

/// The row of ZRANGE.
pub static SPEC: Spec = Spec {
    name: "zrange",
    arity: -4,
    flags: &["readonly"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "sorted-set",
    since: "1.2.0",
    summary: "Returns members of a sorted set within a range.",
    subcommands: &[],
};

/// What the ends of a range are.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum By {
    Place,
    Score,
    Name,
}

/// What the name of a command says about its range; ZRANGE leaves it to options.
#[derive(Clone, Copy, Default)]
pub(super) struct Form {
    by: Option<By>,
    is_reversed: Option<bool>,
    /// Whether the members are stored, and not shown.
    stores: bool,
}

impl Form {
    pub(super) const STORED: Form = Form { by: None, is_reversed: None, stores: true };

    pub(super) const fn forth(by: By) -> Form {
        Form { by: Some(by), is_reversed: Some(false), stores: false }
    }

    pub(super) const fn back(by: By) -> Form {
        Form { by: Some(by), is_reversed: Some(true), stores: false }
    }
}

/// The ends of a range.
pub(super) enum Bounds {
    /// The first and the last place, negative ones from the end.
    Places(i64, i64),
    Scores(Span),
    Names(NameCut, NameCut),
}

impl Bounds {
    /// Reads them, the lower one first.
    pub(super) fn parse(by: By, low: &Bytes, high: &Bytes) -> Result<Bounds, ErrorReply> {
        let place = |text: &Bytes| number::parse_integer(text).ok_or(ErrorReply::NOT_AN_INTEGER);
        Ok(match by {
            By::Place => Bounds::Places(place(low)?, place(high)?),
            By::Score => Bounds::Scores(Span::of_scores(parse_score(low)?, parse_score(high)?)),
            By::Name => Bounds::Names(parse_name(low, false)?, parse_name(high, true)?),
        })
    }

    /// The members between them, in order or in reverse order. `limit` says how many are left out, and how many follow at most.
    pub(super) fn find(
        &self,
        set: &Members,
        is_reversed: bool,
        limit: (u64, u64),
        mut room: Room,
        view: &View<'_>,
    ) -> Result<Scored, Failure> {
        let span = match self {
            Bounds::Scores(span) => span.clone(),
            Bounds::Names(from, to) => view.span_of_names(set, from, to)?,
            Bounds::Places(start, stop) => {
                let (first, count) = places(*start, *stop, set.len());
                // From the nearer end.
                let behind = set.len().saturating_sub(first + count);
                let mut found = room.gather((0, count), view, |visit| {
                    view.scan_from_place(set, first.min(behind), is_reversed != (behind < first), visit)
                })?;
                if behind < first {
                    found.reverse();
                }
                return Ok(found);
            }
        };
        room.gather(limit, view, |visit| view.scan_span(set, &span, is_reversed, visit))
    }
}

impl Bounds {
    /// The span between them; none where places name no member.
    pub(super) fn span(&self, set: &Members, view: &View<'_>) -> Result<Option<Span>, Failure> {
        match self {
            Bounds::Places(start, stop) => {
                let (first, count) = places(*start, *stop, set.len());
                (count > 0).then(|| view.span_of_places(set, first, count)).transpose()
            }
            Bounds::Scores(span) => Ok(Some(span.clone())),
            Bounds::Names(from, to) => view.span_of_names(set, from, to).map(Some),
        }
    }

    /// The number of members between them.
    pub(super) fn count(&self, set: &Members, view: &View<'_>) -> Result<u64, Failure> {
        match self {
            Bounds::Places(start, stop) => Ok(places(*start, *stop, set.len()).1),
            Bounds::Scores(span) => view.count_span(set, span),
            Bounds::Names(from, to) => view.count_span(set, &view.span_of_names(set, from, to)?),
        }
    }

    /// Whether no member lies outside of them, as far as can be told at once.
    pub(super) fn hold_all(&self, set: &Members, view: &View<'_>) -> Result<bool, Failure> {
        match self {
            Bounds::Places(..) => Ok(self.count(set, view)? == set.len()),
            Bounds::Scores(span) => Ok(view.is_all(set, span)),
            Bounds::Names(from, to) => Ok(view.is_all(set, &view.span_of_names(set, from, to)?)),
        }
    }
}

/// The first of the places that are meant, and how many they are.
fn places(start: i64, stop: i64, length: u64) -> (u64, u64) {
    let length = length as i64;
    let place = |place: i64| if place < 0 { place.saturating_add(length) } else { place };
    let (first, last) = (place(start).max(0), place(stop).min(length - 1));
    (first as u64, (last - first + 1).max(0) as u64)
}

/// A score, and whether it is left out itself.
fn parse_score(text: &[u8]) -> Result<(f64, bool), ErrorReply> {
    const NOT_A_SCORE: ErrorReply = ErrorReply::fixed("ERR min or max is not a float");
    let (is_open, number) = text.strip_prefix(b"(").map_or((false, text), |number| (true, number));
    Ok((number::parse_float(number).ok_or(NOT_A_SCORE)?, is_open))
}

fn parse_name(text: &Bytes, is_high: bool) -> Result<NameCut, ErrorReply> {
    const NOT_A_NAME: ErrorReply = ErrorReply::fixed("ERR min or max not valid string range item");
    Ok(match (&text[..], is_high) {
        (b"-", _) => NameCut::First,
        (b"+", _) => NameCut::Last,
        ([b'[', ..], false) | ([b'(', ..], true) => NameCut::Before(text.slice(1..)),
        ([b'[', ..], true) | ([b'(', ..], false) => NameCut::Behind(text.slice(1..)),
        _ => return Err(NOT_A_NAME),
    })
}

/// Members, each with its score.
pub(super) type Scored = Vec<(Bytes, f64)>;

/// How many bytes of members may be gathered, and what is said when they are more.
pub(super) struct Room {
    taken: usize,
    bytes: usize,
    refusal: ErrorReply,
}

impl Room {
    /// For members that are shown.
    pub(super) fn to_reply(view: &View<'_>) -> Room {
        Room { taken: 0, bytes: view.reply_bytes_max(), refusal: ErrorReply::REPLY_TOO_LARGE }
    }

    /// For members that are written.
    pub(super) fn to_write(view: &View<'_>) -> Room {
        Room { taken: 0, bytes: view.result_bytes_max(), refusal: ErrorReply::TOO_MUCH_AT_ONCE }
    }

    /// A member to keep, which a scan only lends.
    pub(super) fn take(&mut self, member: &[u8], view: &View<'_>) -> Result<Bytes, ErrorReply> {
        self.taken += member.len() + size_of::<(Reply, Reply)>();
        if self.taken > self.bytes {
            return Err(self.refusal.clone());
        }
        view.reserve(self.taken)?;
        Ok(Bytes::copy_from_slice(member))
    }

    /// What a scan visits, but for the first `skipped`, and at most `taken` of them.
    fn gather(
        &mut self,
        (mut skipped, taken): (u64, u64),
        view: &View<'_>,
        scan: impl FnOnce(&mut MemberVisitor<'_>) -> Result<(), Failure>,
    ) -> Result<Scored, Failure> {
        let (mut found, mut refused) = (Scored::new(), None);
        if taken == 0 {
            return Ok(found);
        }
        scan(&mut |member, score| {
            if skipped > 0 {
                skipped -= 1;
                return ControlFlow::Continue(());
            }
            match self.take(member, view) {
                Ok(member) => found.push((member, score)),
                Err(refusal) => refused = Some(refusal),
            }
            if refused.is_some() || found.len() as u64 == taken { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        refused.map_or(Ok(found), |refusal| Err(refusal.into()))
    }
}

/// What a command asks for.
pub(super) struct Query {
    bounds: Bounds,
    is_reversed: bool,
    with_scores: bool,
    limit: (u64, u64),
}

impl Query {
    /// Reads the ends of a range, and the options behind them.
    pub(super) fn parse(form: Form, words: &[Bytes]) -> Result<Query, ErrorReply> {
        const LIMIT_OF_PLACES: ErrorReply =
            ErrorReply::fixed("ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX");
        const SCORES_OF_NAMES: ErrorReply = ErrorReply::fixed("ERR syntax error, WITHSCORES not supported in combination with BYLEX");
        let [start, stop, options @ ..] = words else { return Err(ErrorReply::SYNTAX) };
        let (mut form, mut rest, mut with_scores, mut limit) = (form, options, false, (0, -1));
        while let [word, after @ ..] = rest {
            rest = after;
            match (word.to_ascii_uppercase().as_slice(), after) {
                (b"BYSCORE", _) if form.by.is_none() => form.by = Some(By::Score),
                (b"BYLEX", _) if form.by.is_none() => form.by = Some(By::Name),
                (b"REV", _) if form.is_reversed.is_none() => form.is_reversed = Some(true),
                (b"WITHSCORES", _) if !form.stores => with_scores = true,
                (b"LIMIT", [offset, count, after @ ..]) => {
                    let number = |text| number::parse_integer(text).ok_or(ErrorReply::NOT_AN_INTEGER);
                    limit = (number(offset)?, number(count)?);
                    rest = after;
                }
                _ => return Err(ErrorReply::SYNTAX),
            }
        }
        let (by, is_reversed) = (form.by.unwrap_or(By::Place), form.is_reversed.unwrap_or(false));
        // Redis takes a count of -1 for no limit.
        if by == By::Place && limit.1 != -1 {
            return Err(LIMIT_OF_PLACES);
        }
        if by == By::Name && with_scores {
            return Err(SCORES_OF_NAMES);
        }
        // Places are counted from the other end instead.
        let (low, high) = if is_reversed && by != By::Place { (stop, start) } else { (start, stop) };
        let (offset, count) = limit;
        let limit = match u64::try_from(offset) {
            Ok(offset) => (offset, u64::try_from(count).unwrap_or(u64::MAX)),
            // Nothing lies before the first one.
            Err(_) => (0, 0),
        };
        Ok(Query { bounds: Bounds::parse(by, low, high)?, is_reversed, with_scores, limit })
    }

    pub(super) fn find(&self, set: &Members, room: Room, view: &View<'_>) -> Result<Scored, Failure> {
        self.bounds.find(set, self.is_reversed, self.limit, room, view)
    }
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    answer(arguments, Form::default(), view)
}

/// The reply of a command that shows a range.
pub(super) fn answer(arguments: &[Bytes], form: Form, view: &mut View<'_>) -> Result<Reply, Failure> {
    let query = Query::parse(form, &arguments[2..])?;
    let set = view.load_sorted_set(&arguments[1])?;
    Ok(show(query.find(&set, Room::to_reply(view), view)?, query.with_scores))
}

pub(super) fn show(members: Scored, with_scores: bool) -> Reply {
    let pairs = members.into_iter().map(|(member, score)| (Reply::Bulk(member), Reply::Double(score)));
    if with_scores { Reply::Pairs(pairs.collect()) } else { Reply::Array(pairs.map(|(member, _)| member).collect()) }
}
