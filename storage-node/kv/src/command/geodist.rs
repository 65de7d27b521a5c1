//! `GEODIST key member member [M | KM | FT | MI]`: the distance between two members of a sorted set that are places, in metres if no unit is given.

use super::{Keys, Run, Spec, Split};
use crate::{ErrorReply, Failure, Reply, View, format::geo::Place};
use bytes::Bytes;

/// The row of GEODIST.
pub static SPEC: Spec = Spec {
    name: "geodist",
    arity: -4,
    flags: &["readonly"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "geo",
    since: "3.2.0",
    summary: "Returns the distance between two places.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let unit = match &arguments[4..] {
        [] => 1.0,
        [unit] => parse_unit(unit)?,
        _ => return Err(ErrorReply::SYNTAX.into()),
    };
    let set = view.load_sorted_set(&arguments[1])?;
    let (one, other) = (view.score(&set, &arguments[2])?, view.score(&set, &arguments[3])?);
    let places = one.zip(other).map(|(one, other)| (Place::of_score(one), Place::of_score(other)));
    Ok(places.map_or(Reply::Null, |(one, other)| show_distance(one.metres_to(other), unit)))
}

/// How many metres a unit has.
pub(super) fn parse_unit(text: &[u8]) -> Result<f64, ErrorReply> {
    const UNKNOWN: ErrorReply = ErrorReply::fixed("ERR unsupported unit provided. please use M, KM, FT, MI");
    Ok(match text.to_ascii_uppercase().as_slice() {
        b"M" => 1.0,
        b"KM" => 1_000.0,
        b"FT" => 0.3048,
        b"MI" => 1_609.34,
        _ => return Err(UNKNOWN),
    })
}

/// A distance in a unit, with four decimals.
pub(super) fn show_distance(metres: f64, unit: f64) -> Reply {
    Reply::bulk(format!("{:.4}", metres / unit))
}
