//! `GEOADD key [NX | XX] [CH] longitude latitude member [longitude latitude member …]`: gives members of a sorted set the scores of places, as ZADD would.

use super::{
    Keys, Run, Spec, Split,
    zadd::{Options, set_scores},
};
use crate::{ErrorReply, Failure, Reply, View, format::geo::Place, protocol::number};
use bytes::Bytes;

/// The row of GEOADD.
pub static SPEC: Spec = Spec {
    name: "geoadd",
    arity: -5,
    flags: &["write", "denyoom"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "geo",
    since: "3.2.0",
    summary: "Adds places to a sorted set, or moves them.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (mut options, mut rest) = (Options::default(), &arguments[2..]);
    while let [word, after @ ..] = rest {
        let option = match word.to_ascii_uppercase().as_slice() {
            b"NX" => &mut options.only_new,
            b"XX" => &mut options.only_known,
            b"CH" => &mut options.counts_changed,
            _ => break,
        };
        (*option, rest) = (true, after);
    }
    let (places @ [_, ..], []) = rest.as_chunks::<3>() else { return Err(ErrorReply::SYNTAX.into()) };
    if options.only_new && options.only_known {
        return Err(ErrorReply::SYNTAX.into());
    }
    let scored = places.iter().map(|[longitude, latitude, member]| Ok((parse_place(longitude, latitude)?.score(), member)));
    set_scores(&arguments[1], options, &scored.collect::<Result<Vec<_>, ErrorReply>>()?, view)
}

/// A place on the map.
pub(super) fn parse_place(longitude: &[u8], latitude: &[u8]) -> Result<Place, ErrorReply> {
    let degrees = |text| number::parse_float(text).ok_or(ErrorReply::NOT_A_FLOAT);
    let place = Place { longitude: degrees(longitude)?, latitude: degrees(latitude)? };
    let outside = || ErrorReply::new(format!("ERR invalid longitude,latitude pair {:.6},{:.6}", place.longitude, place.latitude));
    if place.is_on_map() { Ok(place) } else { Err(outside()) }
}
