//! `TOPKEYS [count]`: the keys on which the leaders have spent the most work in about the last minute, the hottest first. It is Strata's own command.
//!
//! Each item is the key, its units of work per second, and its commands per second. The rates are estimates from samples.

use super::{Keys, Merge, Run, Spec};
use crate::{ErrorReply, Failure, Reply, View, limits, protocol::number};
use bytes::Bytes;
use std::cmp::Reverse;

/// The row of TOPKEYS. It shows keys whatever the user's patterns are, so it is for administrators, and not among the reads.
pub static SPEC: Spec = Spec {
    name: "topkeys",
    arity: -1,
    flags: &["admin", "noscript"],
    keys: Keys::NONE,
    run: Run::EveryShard { evaluate, merge: Merge::Hottest },
    group: "server",
    since: "7.2.0",
    summary: "Returns the keys that have caused the most work of late.",
    subcommands: &[],
};

const COUNT_DEFAULT: usize = 10;

fn count(arguments: &[Bytes]) -> Result<usize, ErrorReply> {
    const OUT_OF_RANGE: ErrorReply = ErrorReply::fixed("ERR count is not an integer or out of range: choose between 1 and 100");
    match &arguments[1..] {
        [] => Ok(COUNT_DEFAULT),
        [count] => {
            let count = number::parse_integer(count).and_then(|count| usize::try_from(count).ok());
            count.filter(|count| (1..=limits::HOT_KEYS_SHOWN_MAX).contains(count)).ok_or(OUT_OF_RANGE)
        }
        _ => Err(ErrorReply::SYNTAX),
    }
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let rate = |rate: u64| Reply::Integer(rate.cast_signed());
    let keys = view.hottest_keys(count(arguments)?).into_iter();
    Ok(Reply::Array(keys.map(|key| Reply::Array(vec![Reply::Bulk(key.name), rate(key.work), rate(key.commands)])).collect()))
}

/// The reply of a call, from the items of all shards.
pub(super) fn merge(arguments: &[Bytes], mut items: Vec<Reply>) -> Reply {
    let work = |item: &Reply| match item {
        Reply::Array(fields) if let Some(Reply::Integer(work)) = fields.get(1) => *work,
        _ => 0,
    };
    items.sort_by_key(|item| Reverse(work(item)));
    items.truncate(count(arguments).unwrap_or(COUNT_DEFAULT));
    Reply::Array(items)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::parse;

    #[test]
    fn the_hottest_keys_of_all_shards_make_the_reply() {
        let item = |work: i64| Reply::Array(vec![Reply::bulk("key"), Reply::Integer(work), Reply::Integer(100 - work)]);
        let shard = |works: &[i64]| (Vec::new(), Reply::Array(works.iter().copied().map(item).collect()));
        let call = parse(vec!["TOPKEYS".into(), "3".into()]).expect("a well-formed call");
        assert_eq!(call.merge(vec![shard(&[7, 2]), shard(&[]), shard(&[9, 5, 4])]), shard(&[9, 7, 5]).1);
    }

    #[test]
    fn a_count_is_between_1_and_100() {
        let counted = |line: &'static str| count(&line.split(' ').map(Bytes::from).collect::<Vec<_>>()).ok();
        assert_eq!(["TOPKEYS", "TOPKEYS 1", "TOPKEYS 100"].map(counted), [Some(10), Some(1), Some(100)]);
        assert_eq!(["TOPKEYS 0", "TOPKEYS 101", "TOPKEYS -1", "TOPKEYS ten", "TOPKEYS 1 2"].map(counted), [None; 5]);
    }
}
