//! `ZUNION numkeys key [key …] [WEIGHTS weight …] [AGGREGATE SUM | MIN | MAX] [WITHSCORES]`: the members that any of the sorted sets has, in the order of their scores.
//!
//! A score is multiplied by the weight of its set; a member of several sets gets the sum of its scores, or the least or greatest. The keys may hold sets, too: their
//! members have the score 1. ZINTER and ZDIFF are other ways to combine the same, and each has a form that stores what it found.

use super::{
    Keys, Run, Spec, Split,
    zrange::{Room, Scored, show},
};
use crate::{ErrorReply, Failure, Members, Reply, View, protocol::number, view::check_key};
use bytes::Bytes;
use std::{collections::BTreeMap, ops::ControlFlow};

/// The row of ZUNION.
pub static SPEC: Spec = Spec {
    name: "zunion",
    arity: -3,
    flags: &["readonly"],
    keys: Keys::COUNTED,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "sorted-set",
    since: "6.2.0",
    summary: "Returns the union of several sorted sets.",
    subcommands: &[],
};

/// What a command makes of several sorted sets: members in any order, as many as there is room for.
pub(super) type Combine = fn(&Inputs, Room, &View<'_>) -> Result<Scored, Failure>;

/// Which options a command takes.
#[derive(Clone, Copy)]
pub(super) struct Takes {
    /// WEIGHTS and AGGREGATE.
    pub(super) weights: bool,
    pub(super) with_scores: bool,
    pub(super) limit: bool,
}

/// What is combined.
pub(super) struct Inputs {
    /// Each with the weight of its scores.
    pub(super) sets: Vec<(Members, f64)>,
    aggregate: Aggregate,
    with_scores: bool,
    /// How many members are counted at most.
    pub(super) limit: u64,
}

/// What becomes of the scores of one member.
#[derive(Clone, Copy)]
enum Aggregate {
    Sum,
    Min,
    Max,
}

impl Inputs {
    /// Reads the number of keys, the keys, and the options behind them. Every key is looked at before the options are.
    pub(super) fn parse(words: &[Bytes], takes: Takes, command: &str, view: &mut View<'_>) -> Result<Inputs, Failure> {
        let count = number::parse_integer(&words[0]).ok_or(ErrorReply::NOT_AN_INTEGER)?;
        if count < 1 {
            return Err(ErrorReply::new(format!("ERR at least 1 input key is needed for '{command}' command")).into());
        }
        let keys = usize::try_from(count).ok().and_then(|count| words[1..].split_at_checked(count));
        let (keys, mut rest) = keys.ok_or(ErrorReply::SYNTAX)?;
        let sets = keys.iter().map(|key| Ok((view.load_scored(key)?, 1.0)));
        let sets = sets.collect::<Result<Vec<_>, Failure>>()?;
        let mut inputs = Inputs { sets, aggregate: Aggregate::Sum, with_scores: false, limit: u64::MAX };
        while let [word, after @ ..] = rest {
            rest = match word.to_ascii_uppercase().as_slice() {
                b"WEIGHTS" if takes.weights && after.len() >= keys.len() => inputs.take_weights(after)?,
                b"AGGREGATE" if takes.weights && !after.is_empty() => inputs.take_aggregate(after)?,
                b"LIMIT" if takes.limit && !after.is_empty() => inputs.take_limit(after)?,
                b"WITHSCORES" if takes.with_scores => {
                    inputs.with_scores = true;
                    after
                }
                _ => return Err(ErrorReply::SYNTAX.into()),
            };
        }
        Ok(inputs)
    }

    fn take_weights<'a>(&mut self, words: &'a [Bytes]) -> Result<&'a [Bytes], ErrorReply> {
        const NOT_A_WEIGHT: ErrorReply = ErrorReply::fixed("ERR weight value is not a float");
        let (weights, rest) = words.split_at(self.sets.len());
        for ((_, weight), word) in self.sets.iter_mut().zip(weights) {
            *weight = number::parse_float(word).ok_or(NOT_A_WEIGHT)?;
        }
        Ok(rest)
    }

    fn take_aggregate<'a>(&mut self, words: &'a [Bytes]) -> Result<&'a [Bytes], ErrorReply> {
        self.aggregate = match words[0].to_ascii_uppercase().as_slice() {
            b"SUM" => Aggregate::Sum,
            b"MIN" => Aggregate::Min,
            b"MAX" => Aggregate::Max,
            _ => return Err(ErrorReply::SYNTAX),
        };
        Ok(&words[1..])
    }

    fn take_limit<'a>(&mut self, words: &'a [Bytes]) -> Result<&'a [Bytes], ErrorReply> {
        const NEGATIVE: ErrorReply = ErrorReply::fixed("ERR LIMIT can't be negative");
        let limit = number::parse_integer(&words[0]).and_then(|limit| u64::try_from(limit).ok()).ok_or(NEGATIVE)?;
        // 0 is no limit.
        self.limit = if limit == 0 { u64::MAX } else { limit };
        Ok(&words[1..])
    }

    /// The smallest first: Redis adds scores in this order, which a sum of floating point numbers shows.
    pub(super) fn by_size(&self) -> Vec<&(Members, f64)> {
        let mut sets: Vec<_> = self.sets.iter().collect();
        sets.sort_by_key(|(set, _)| set.len());
        sets
    }

    /// What a member's scores in two sets become. Infinities of both signs make zero.
    pub(super) fn aggregate(&self, one: f64, other: f64) -> f64 {
        match self.aggregate {
            Aggregate::Sum => number_or_zero(one + other),
            Aggregate::Min => {
                if other < one {
                    other
                } else {
                    one
                }
            }
            Aggregate::Max => {
                if other > one {
                    other
                } else {
                    one
                }
            }
        }
    }
}

/// A score in a set of some weight; zero where infinity meets zero.
pub(super) fn weigh(score: f64, weight: f64) -> f64 {
    number_or_zero(score * weight)
}

/// There is one zero, and no score that is no number.
fn number_or_zero(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score + 0.0 }
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    combine_to_reply(arguments, true, unite, view)
}

/// Replies with what `combine` makes of the sorted sets of some keys.
pub(super) fn combine_to_reply(arguments: &[Bytes], takes_weights: bool, combine: Combine, view: &mut View<'_>) -> Result<Reply, Failure> {
    let takes = Takes { weights: takes_weights, with_scores: true, limit: false };
    let inputs = Inputs::parse(&arguments[1..], takes, &name_of(arguments), view)?;
    let mut found = combine(&inputs, Room::to_reply(view), view)?;
    found.sort_unstable_by(|(one, of_one), (other, of_other)| of_one.total_cmp(of_other).then_with(|| one.cmp(other)));
    Ok(show(found, inputs.with_scores))
}

/// Makes the key in the first argument hold what `combine` makes of the others, whatever it held before; how many members these are.
pub(super) fn combine_to_key(arguments: &[Bytes], takes_weights: bool, combine: Combine, view: &mut View<'_>) -> Result<Reply, Failure> {
    let takes = Takes { weights: takes_weights, with_scores: false, limit: false };
    let inputs = Inputs::parse(&arguments[2..], takes, &name_of(arguments), view)?;
    let found = combine(&inputs, Room::to_write(view), view)?;
    check_key(&arguments[1])?;
    view.put_sorted_set(&arguments[1], &found)?;
    Ok(Reply::Integer(found.len() as i64))
}

/// The name of a command, as errors show it.
pub(super) fn name_of(arguments: &[Bytes]) -> String {
    String::from_utf8_lossy(&arguments[0]).to_ascii_lowercase()
}

/// The members that any of the sets has.
pub(super) fn unite(inputs: &Inputs, mut room: Room, view: &View<'_>) -> Result<Scored, Failure> {
    let mut found: BTreeMap<Bytes, f64> = BTreeMap::new();
    for (set, weight) in inputs.by_size() {
        view.scan_scored(set, &mut |member, score| {
            let score = weigh(score, *weight);
            match found.get_mut(member) {
                Some(old) => *old = inputs.aggregate(*old, score),
                None => drop(found.insert(room.take(member, view)?, score)),
            }
            Ok(ControlFlow::Continue(()))
        })?;
    }
    Ok(found.into_iter().collect())
}
