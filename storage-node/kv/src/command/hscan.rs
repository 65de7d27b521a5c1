//! `HSCAN key cursor [MATCH pattern] [COUNT count] [NOVALUES]`: walks over the fields of a hash, a page per call.
//!
//! Fields lie in the order of their hashes; a cursor is the upper 63 bits of the hash to go on at, and fields that agree in them come in one
//! reply. A hash of few fields comes in one page whatever COUNT says, and in the order of HGETALL, as in Redis. SSCAN walks over the members of a set in the same way.

use super::{
    Keys, Run, Spec, Split,
    hgetall::{bulk, gather_up_to},
    scan::{Options, parse_cursor},
};
use crate::{Failure, Members, Reply, Span, View, format::record::Kind, limits, view::score_bytes};
use bytes::Bytes;
use std::ops::ControlFlow;

/// The row of HSCAN.
pub static SPEC: Spec = Spec {
    name: "hscan",
    arity: -3,
    flags: &["readonly"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "hash",
    since: "2.8.0",
    summary: "Iterates over the fields of a hash.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let begin = parse_cursor(&arguments[2])?;
    let hash = view.load_hash(&arguments[1])?;
    // It is the only option without an operand.
    let (mut options, mut has_values) = (Vec::new(), true);
    for word in &arguments[3..] {
        if options.len() % 2 == 0 && word.eq_ignore_ascii_case(b"novalues") {
            has_values = false;
        } else {
            options.push(word.clone());
        }
    }
    scan_page(&hash, begin, &options, view, |page, field, value| {
        page.extend([bulk(field)].into_iter().chain(has_values.then(|| bulk(value))))
    })
}

/// The reply with a page of a hash or set, and the cursor of the next one. `show` adds a field and its value, or a member, to the page.
pub(super) fn scan_page(
    hash: &Members,
    begin: u64,
    options: &[Bytes],
    view: &View<'_>,
    show: impl Fn(&mut Vec<Reply>, &[u8], &[u8]),
) -> Result<Reply, Failure> {
    let reply = |cursor: u64, page| Ok(Reply::Array(vec![Reply::bulk(cursor.to_string()), Reply::Array(page)]));
    // Redis does not look at the options where there is nothing to walk over.
    if hash.is_empty() {
        return reply(0, Vec::new());
    }
    let options = Options::parse(options, false)?;
    let is_small = hash.len() <= limits::SMALL_HASH_FIELDS_MAX;
    if is_small
        && begin == 0
        && let Some(all) = in_order(hash, view)?
    {
        let mut page = Vec::new();
        all.iter().filter(|(field, _)| options.matches(field)).for_each(|(field, value)| show(&mut page, field, value));
        return reply(0, page);
    }
    let count = if is_small { usize::MAX } else { options.count };
    let (mut page, mut next, mut visited, mut bytes, mut last) = (Vec::new(), 0, 0, 0, None);
    view.scan_fields(hash, begin << 1, &mut |field_hash, field, value| {
        let place = field_hash >> 1;
        if last != Some(place)
            && (visited >= count || bytes > limits::PAGE_BYTES_MAX || view.reserve(bytes + page.len() * size_of::<Reply>()).is_err())
        {
            next = place;
            return ControlFlow::Break(());
        }
        (visited, last) = (visited + 1, Some(place));
        if options.matches(field) {
            bytes += field.len() + value.len();
            show(&mut page, field, value);
        }
        ControlFlow::Continue(())
    })?;
    reply(next, page)
}

/// Every field with its value, or member with its score, in Redis's order; none if they are too large for one page.
fn in_order(members: &Members, view: &View<'_>) -> Result<Option<Vec<(Bytes, Bytes)>>, Failure> {
    let copy = Bytes::copy_from_slice;
    if members.kind() != Kind::SortedSet {
        return gather_up_to(members, limits::PAGE_BYTES_MAX, view, |field| (copy(field.name), copy(field.value)));
    }
    let (mut all, mut bytes) = (Vec::new(), 0);
    view.scan_span(members, &Span::all(), false, &mut |member, score| {
        bytes += member.len();
        all.push((copy(member), copy(&score_bytes(score))));
        if bytes > limits::PAGE_BYTES_MAX { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    Ok((bytes <= limits::PAGE_BYTES_MAX).then_some(all))
}
