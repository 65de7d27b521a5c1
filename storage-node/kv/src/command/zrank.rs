//! `ZRANK key member [WITHSCORE]`: how many members of a sorted set lie before one, in the order of scores. ZREVRANK counts from the other end.

use super::{Keys, Run, Spec, Split};
use crate::{ErrorReply, Failure, Reply, Span, View};
use bytes::Bytes;

/// The row of ZRANK.
pub static SPEC: Spec = Spec {
    name: "zrank",
    arity: -3,
    flags: &["readonly", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate: |arguments, view| rank(arguments, false, view), split: Split::Refuse },
    group: "sorted-set",
    since: "2.0.0",
    summary: "Returns the place of a member of a sorted set.",
    subcommands: &[],
};

/// The place of a member, counted from the lowest score or from the highest.
pub(super) fn rank(arguments: &[Bytes], is_reversed: bool, view: &mut View<'_>) -> Result<Reply, Failure> {
    let with_score = match &arguments[3..] {
        [] => false,
        [word] if word.eq_ignore_ascii_case(b"withscore") => true,
        _ => return Err(ErrorReply::SYNTAX.into()),
    };
    let (set, member) = (view.load_sorted_set(&arguments[1])?, &arguments[2]);
    let Some(score) = view.score(&set, member)? else { return Ok(if with_score { Reply::NullArray } else { Reply::Null }) };
    // The cost grows with the answer, so the top of a large leaderboard is cheap.
    let passed = if is_reversed { Span::behind(member, score) } else { Span::before(member, score) };
    let place = Reply::Integer(view.count_span(&set, &passed)? as i64);
    Ok(if with_score { Reply::Array(vec![place, Reply::Double(score)]) } else { place })
}
