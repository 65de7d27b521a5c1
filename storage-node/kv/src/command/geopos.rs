//! `GEOPOS key [member …]`: the longitudes and latitudes of members of a sorted set that are places; no array for one that is not there.

use super::{Keys, Run, Spec, Split};
use crate::{Failure, Reply, View, format::geo::Place};
use bytes::Bytes;

/// The row of GEOPOS.
pub static SPEC: Spec = Spec {
    name: "geopos",
    arity: -2,
    flags: &["readonly"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate: |arguments, view| show_places(arguments, Reply::NullArray, show_place, view), split: Split::Refuse },
    group: "geo",
    since: "3.2.0",
    summary: "Returns the longitudes and latitudes of places.",
    subcommands: &[],
};

/// What `show` makes of the places of members, and `absent` for those that are not there.
pub(super) fn show_places(arguments: &[Bytes], absent: Reply, show: fn(Place) -> Reply, view: &mut View<'_>) -> Result<Reply, Failure> {
    let set = view.load_sorted_set(&arguments[1])?;
    let shown = arguments[2..].iter().map(|member| {
        let score = view.score(&set, member)?;
        Ok(score.map_or(absent.clone(), |score| show(Place::of_score(score))))
    });
    shown.collect::<Result<_, Failure>>().map(Reply::Array)
}

/// Longitude and latitude.
pub(super) fn show_place(place: Place) -> Reply {
    Reply::Array(vec![Reply::Decimal(place.longitude), Reply::Decimal(place.latitude)])
}
