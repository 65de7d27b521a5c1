//! `SORT key [BY pattern] [LIMIT offset count] [GET pattern …] [ASC|DESC] [ALPHA] [STORE destination]`: the elements of a list, set or sorted set in the order of the
//! numbers that they are, or with ALPHA of their bytes.
//!
//! A pattern names a further key for each element, which stands in place of its `*`; behind `->` a field of the hash there. BY sorts by what lies there, and GET shows
//! it. `GET #` is the element itself, and BY a pattern without `*`, as in `BY nosort`, leaves the elements in the order that they have. With STORE the destination becomes
//! a list of them, whatever it held before, and the reply is their number.
//!
//! Where hash tags spread keys over slots, further keys may lie in other shards. There a pattern with `*` needs a transaction across shards.

mod pattern;

use super::{Call, Further, Keys, Run, Spec, Split};
use crate::{
    ErrorReply, Failure, ReadError, Reply, Side, View,
    format::record::{Body, Kind, Record},
    limits,
    protocol::number,
    view::scripts::Reach,
};
use bytes::Bytes;
use pattern::{Pattern, look_up_all};
use std::ops::ControlFlow;

/// The row of SORT.
pub static SPEC: Spec = Spec {
    name: "sort",
    arity: -2,
    flags: &["write", "denyoom"],
    keys: Keys::ONE.and(Further::Stored(2)),
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "generic",
    since: "1.0.0",
    summary: "Sorts the elements of a list, a set or a sorted set, and may store them.",
    subcommands: &[],
};

/// The rows that scripts call in place of SORT and SORT_RO.
static IN_SCRIPT: Spec = Spec { run: Run::Keyed { evaluate: evaluate_in_script, split: Split::Refuse }, ..SPEC };
static READ_ONLY_IN_SCRIPT: Spec = Spec { run: Run::Keyed { evaluate: evaluate_in_script, split: Split::Refuse }, ..super::sort_ro::SPEC };

impl Call {
    /// The call as a script makes it. As in Redis, SORT then gives the members of a set in the order of their bytes where BY asks for no order.
    pub(crate) fn with_script_order(self) -> Call {
        match self.spec.name {
            "sort" => Call { spec: &IN_SCRIPT, ..self },
            "sort_ro" => Call { spec: &READ_ONLY_IN_SCRIPT, ..self },
            _ => self,
        }
    }

    /// Whether it is a SORT that may look up keys which it does not name.
    pub(crate) fn has_key_patterns(&self) -> bool {
        let names_keys =
            |pair: &[Bytes]| (pair[0].eq_ignore_ascii_case(b"by") || pair[0].eq_ignore_ascii_case(b"get")) && pair[1].contains(&b'*');
        matches!(self.spec.name, "sort" | "sort_ro") && self.arguments.windows(2).skip(2).any(names_keys)
    }

    /// Whether its reply may depend on [the order of scripts](Call::with_script_order).
    pub(crate) fn needs_script_order(&self) -> bool {
        let is_in_script = std::ptr::eq(self.spec, &IN_SCRIPT) || std::ptr::eq(self.spec, &READ_ONLY_IN_SCRIPT);
        is_in_script && self.arguments.iter().any(|word| word.eq_ignore_ascii_case(b"by"))
    }
}

/// By what elements are sorted.
#[derive(Clone, Copy)]
enum Order<'a> {
    Themselves,
    /// By what lies at other keys.
    By(Pattern<'a>),
    /// The one that the collection has.
    Own,
}

fn is_of(record: &Record, kind: Kind) -> bool {
    matches!(&record.body, Body::Collection(collection) if collection.kind == kind)
}

struct Options<'a> {
    order: Order<'a>,
    /// Whether what decides the order is compared by its bytes, and not as numbers.
    is_by_bytes: bool,
    is_descending: bool,
    /// How many are left out, and how many follow at most.
    limit: (usize, usize),
    /// What is shown for each element: itself where this is empty.
    shown: Vec<Pattern<'a>>,
    destination: Option<&'a Bytes>,
    is_in_script: bool,
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let options = parse_options(arguments, true, view)?;
    sort_and_store(&arguments[1], &options, view)
}

fn evaluate_in_script(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let options = parse_options(arguments, arguments[0].eq_ignore_ascii_case(b"sort"), view)?;
    sort_and_store(&arguments[1], &Options { is_in_script: true, ..options }, view)
}

fn sort_and_store(key: &[u8], options: &Options<'_>, view: &mut View<'_>) -> Result<Reply, Failure> {
    let sorted = sort(key, options, view)?;
    let Some(destination) = options.destination else { return Ok(Reply::Array(sorted)) };
    view.delete(destination)?;
    let mut list = view.load_list(destination)?;
    for element in &sorted {
        view.push_item(&mut list, Side::Right, if let Reply::Bulk(element) = element { element } else { &[] })?;
    }
    view.put_members(destination, &list)?;
    Ok(Reply::Integer(sorted.len() as i64))
}

/// Evaluates SORT_RO, which stores nothing.
pub(super) fn evaluate_without_store(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let options = parse_options(arguments, false, view)?;
    sort(&arguments[1], &options, view).map(Reply::Array)
}

fn parse_options<'a>(arguments: &'a [Bytes], takes_store: bool, view: &View<'_>) -> Result<Options<'a>, Failure> {
    const REFUSED: ErrorReply = ErrorReply::fixed(
        "ERR patterns of SORT name keys of other slots: use the plain port of a table with transactions: Table, or one with slots: One",
    );
    let mut options = Options {
        order: Order::Themselves,
        is_by_bytes: false,
        is_descending: false,
        limit: (0, usize::MAX),
        shown: Vec::new(),
        destination: None,
        is_in_script: false,
    };
    let may_read_any_key = || {
        let spec = if takes_store { &SPEC } else { &super::sort_ro::SPEC };
        view.rights.as_ref().is_none_or(|rights| rights.allow_with_any_key(spec.name, arguments, view.level()))
    };
    let pattern = |option: &str, text: &'a [u8]| match Pattern::of(text) {
        Pattern::Key { .. } if !view.keyspace().is_one_slot => {
            Err(if matches!(view.reach, Reach::SlotForNow) { Failure::Read(ReadError::OtherSlots) } else { REFUSED.into() })
        }
        Pattern::Key { .. } if !may_read_any_key() => {
            Err(ErrorReply::new(format!("ERR {option} option of SORT denied due to insufficient ACL permissions.")).into())
        }
        pattern => Ok(pattern),
    };
    let mut rest = &arguments[2..];
    while let [word, after @ ..] = rest {
        rest = after;
        match (word.to_ascii_uppercase().as_slice(), after) {
            (b"ASC", _) => options.is_descending = false,
            (b"DESC", _) => options.is_descending = true,
            (b"ALPHA", _) => options.is_by_bytes = true,
            (b"LIMIT", [offset, count, after @ ..]) => {
                let number = |text: &[u8]| number::parse_integer(text).ok_or(ErrorReply::NOT_AN_INTEGER);
                let (offset, count) = (number(offset)?, number(count)?);
                options.limit = (usize::try_from(offset).unwrap_or(0), usize::try_from(count).unwrap_or(usize::MAX));
                rest = after;
            }
            (b"STORE", [destination, after @ ..]) if takes_store => (options.destination, rest) = (Some(destination), after),
            (b"BY", [text, after @ ..]) => {
                // Once the order is the collection's own, a later pattern does not change that, as in Redis.
                options.order = match (options.order, pattern("BY", text)?) {
                    (Order::Own, _) | (_, Pattern::Element | Pattern::Nothing) => Order::Own,
                    (_, pattern) => Order::By(pattern),
                };
                rest = after;
            }
            (b"GET", [text, after @ ..]) => {
                options.shown.push(pattern("GET", text)?);
                rest = after;
            }
            _ => return Err(ErrorReply::SYNTAX.into()),
        }
    }
    Ok(options)
}

/// What SORT replies with: the elements that LIMIT leaves, or what GET shows in place of each.
fn sort(key: &[u8], options: &Options<'_>, view: &mut View<'_>) -> Result<Vec<Reply>, Failure> {
    let Some(record) = view.load(key)? else { return Ok(Vec::new()) };
    let is_sortable = [Kind::List, Kind::Set, Kind::SortedSet].into_iter().any(|kind| is_of(&record, kind));
    let members = view.members(key, &record).filter(|_| is_sortable).ok_or(ErrorReply::WRONG_TYPE)?;
    // A set has no order of its own that one could store, or that a script could rely on.
    let is_unordered =
        matches!(options.order, Order::Own) && is_of(&record, Kind::Set) && (options.destination.is_some() || options.is_in_script);
    let (order, is_by_bytes) = if is_unordered { (Order::Themselves, true) } else { (options.order, options.is_by_bytes) };
    let (offset, count) = options.limit;
    let is_small_set = is_of(&record, Kind::Set) && members.len() <= limits::SMALL_HASH_FIELDS_MAX;
    let needed =
        if matches!(order, Order::Own) && !options.is_descending && !is_small_set { offset.saturating_add(count) } else { usize::MAX };
    let (mut values, mut bytes) = (Vec::new(), 0);
    let shown: &[Pattern<'_>] = if options.shown.is_empty() { &[Pattern::Element] } else { &options.shown };
    view.scan_values(&members, &mut |value| {
        if values.len() >= needed || !view.may_keep(bytes) {
            return ControlFlow::Break(());
        }
        bytes += (value.len() + size_of::<Reply>()) * shown.len();
        values.push(Bytes::copy_from_slice(value));
        ControlFlow::Continue(())
    })?;
    let mut values = match order {
        _ if !view.may_keep(bytes) => return Err(ErrorReply::REPLY_TOO_LARGE.into()),
        Order::Own if is_small_set => {
            let ranks = values.iter().map(|value| number::parse_integer(value)).collect();
            super::hgetall::in_order(values, ranks)
        }
        Order::Own => values,
        Order::Themselves => in_order(values.into_iter().map(|value| (Some(value.clone()), value)).collect(), is_by_bytes)?,
        Order::By(pattern) => {
            let (mut held, mut weights) = (bytes, Vec::new());
            look_up_all(&values, &[pattern], view, |weight, view| {
                held += weight.as_ref().map_or(0, Bytes::len);
                weights.push(weight);
                Ok(view.reserve(held)?)
            })?;
            in_order(weights.into_iter().zip(values).collect(), is_by_bytes)?
        }
    };
    if options.is_descending {
        values.reverse();
    }
    let (mut replies, rest) = (Vec::new(), values.get(offset..).unwrap_or_default());
    look_up_all(&rest[..count.min(rest.len())], shown, view, |value, view| {
        let reply = Reply::bulk_or_null(value);
        bytes += reply.size();
        replies.push(reply);
        view.reserve(bytes)?;
        if bytes > 2 * view.reply_bytes_max() { Err(ErrorReply::REPLY_TOO_LARGE.into()) } else { Ok(()) }
    })?;
    Ok(replies)
}

/// The elements in the order of what was looked up for each. What does not exist comes first among bytes, and is 0 among numbers; equal ones are in the order of
/// their bytes.
fn in_order(weighed: Vec<(Option<Bytes>, Bytes)>, is_by_bytes: bool) -> Result<Vec<Bytes>, ErrorReply> {
    const NOT_NUMBERS: ErrorReply = ErrorReply::fixed("ERR One or more scores can't be converted into double");
    if is_by_bytes {
        let mut weighed = weighed;
        weighed.sort_unstable();
        return Ok(weighed.into_iter().map(|(_, value)| value).collect());
    }
    let weighed = weighed.into_iter().map(|(by, value)| Ok((by.map_or(Some(0.0), |by| weight(&by)).ok_or(NOT_NUMBERS)?, value)));
    let mut weighed = weighed.collect::<Result<Vec<_>, ErrorReply>>()?;
    weighed.sort_unstable_by(|(one, value), (other, other_value)| one.total_cmp(other).then_with(|| value.cmp(other_value)));
    Ok(weighed.into_iter().map(|(_, value)| value).collect())
}

/// The number that an element is, as C reads it: behind white space, and up to a zero byte. Nothing at all is 0.
fn weight(value: &[u8]) -> Option<f64> {
    let text = value.split(|byte| *byte == 0).next().unwrap_or_default();
    // There is one zero.
    if text.is_empty() { Some(0.0) } else { number::parse_float(text.trim_ascii_start()).map(|number| number + 0.0) }
}
