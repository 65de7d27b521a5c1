//! `ZADD key [NX | XX] [GT | LT] [CH] [INCR] score member [score member …]`: gives members of a sorted set their scores; the number of those that are new.
//!
//! CH counts those whose score changed, too. INCR adds to the score of one member, as ZINCRBY does, and replies with the sum.

use super::{Keys, Run, Spec, Split};
use crate::{ErrorReply, Failure, Reply, View, limits, protocol::number, view::check_key};
use bytes::Bytes;

/// The row of ZADD.
pub static SPEC: Spec = Spec {
    name: "zadd",
    arity: -4,
    flags: &["write", "denyoom", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "sorted-set",
    since: "1.2.0",
    summary: "Adds members to a sorted set, or changes their scores.",
    subcommands: &[],
};

/// What ZADD does with members.
#[derive(Clone, Copy, Default)]
pub(super) struct Options {
    pub(super) only_new: bool,
    pub(super) only_known: bool,
    only_greater: bool,
    only_less: bool,
    pub(super) counts_changed: bool,
    adds: bool,
}

impl Options {
    fn check(self) -> Result<(), ErrorReply> {
        let Options { only_new, only_known, only_greater, only_less, .. } = self;
        if only_new && only_known {
            return Err(ErrorReply::fixed("ERR XX and NX options at the same time are not compatible"));
        }
        if (only_new && (only_greater || only_less)) || (only_greater && only_less) {
            return Err(ErrorReply::fixed("ERR GT, LT, and/or NX options at the same time are not compatible"));
        }
        Ok(())
    }

    /// The score that a member gets, if it gets one.
    fn apply(self, old: Option<f64>, score: f64) -> Result<Option<f64>, ErrorReply> {
        const NOT_A_NUMBER: ErrorReply = ErrorReply::fixed("ERR resulting score is not a number (NaN)");
        let Some(old) = old else { return Ok((!self.only_known).then_some(score)) };
        if self.only_new {
            return Ok(None);
        }
        let score = if self.adds { old + score } else { score };
        if score.is_nan() {
            return Err(NOT_A_NUMBER);
        }
        let is_refused = self.only_greater && score <= old || self.only_less && score >= old;
        Ok((!is_refused).then_some(score))
    }
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (options, rest) = parse_options(&arguments[2..]);
    let (pairs @ [_, ..], []) = rest.as_chunks::<2>() else { return Err(ErrorReply::SYNTAX.into()) };
    options.check()?;
    if options.adds && pairs.len() > 1 {
        return Err(ErrorReply::fixed("ERR INCR option supports a single increment-element pair").into());
    }
    let scored = pairs.iter().map(|[score, member]| Ok((number::parse_float(score).ok_or(ErrorReply::NOT_A_FLOAT)?, member)));
    let scored: Vec<(f64, &Bytes)> = scored.collect::<Result<_, ErrorReply>>()?;
    set_scores(&arguments[1], options, &scored, view)
}

/// Gives members their scores, as ZADD does; its reply.
pub(super) fn set_scores(key: &[u8], options: Options, scored: &[(f64, &Bytes)], view: &mut View<'_>) -> Result<Reply, Failure> {
    let mut set = view.load_sorted_set(key)?;
    check_key(key)?;
    if scored.iter().any(|(_, member)| member.len() > limits::FIELD_BYTES_MAX) {
        return Err(ErrorReply::FIELD_TOO_LONG.into());
    }
    let (mut added, mut changed, mut last) = (0, 0, None);
    for (score, member) in scored {
        let old = view.score(&set, member)?;
        last = options.apply(old, *score)?;
        if let Some(score) = last.filter(|score| old != Some(*score)) {
            view.set_score(&mut set, member, score)?;
            added += i64::from(old.is_none());
            changed += i64::from(old.is_some());
        }
    }
    if added + changed > 0 {
        view.put_members(key, &set)?;
    }
    Ok(match options {
        Options { adds: true, .. } => last.map_or(Reply::Null, Reply::Double),
        Options { counts_changed: true, .. } => Reply::Integer(added + changed),
        _ => Reply::Integer(added),
    })
}

/// Adds to the score of a member, whether it is there or not; the sum is the reply.
pub(super) fn add_score(key: &[u8], (step, member): (f64, &Bytes), view: &mut View<'_>) -> Result<Reply, Failure> {
    set_scores(key, Options { adds: true, ..Options::default() }, &[(step, member)], view)
}

fn parse_options(words: &[Bytes]) -> (Options, &[Bytes]) {
    let (mut options, mut rest) = (Options::default(), words);
    while let [word, after @ ..] = rest {
        let option = match word.to_ascii_uppercase().as_slice() {
            b"NX" => &mut options.only_new,
            b"XX" => &mut options.only_known,
            b"GT" => &mut options.only_greater,
            b"LT" => &mut options.only_less,
            b"CH" => &mut options.counts_changed,
            b"INCR" => &mut options.adds,
            _ => break,
        };
        (*option, rest) = (true, after);
    }
    (options, rest)
}
