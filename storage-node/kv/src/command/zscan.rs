//! `ZSCAN key cursor [MATCH pattern] [COUNT count]`: walks over the members of a sorted set and their scores, a page per call, as HSCAN does over fields.

use super::{Keys, Run, Spec, Split, hgetall::bulk, hscan::scan_page, scan::parse_cursor};
use crate::{Failure, Reply, View, protocol::number, view::score_of};
use bytes::Bytes;

/// The row of ZSCAN.
pub static SPEC: Spec = Spec {
    name: "zscan",
    arity: -3,
    flags: &["readonly"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "sorted-set",
    since: "2.8.0",
    summary: "Iterates over the members of a sorted set and their scores.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let begin = parse_cursor(&arguments[2])?;
    let set = view.load_sorted_set(&arguments[1])?;
    scan_page(&set, begin, &arguments[3..], view, |page, member, score| {
        let score = number::format_float(score_of(score).unwrap_or_default());
        page.extend([bulk(member), Reply::bulk(score)]);
    })
}
