//! `GEOSEARCH key FROMMEMBER member | FROMLONLAT longitude latitude BYRADIUS radius unit | BYBOX width height unit [ASC | DESC] [COUNT count [ANY]] [WITHCOORD] [WITHDIST]
//! [WITHHASH]`: the members of a sorted set whose places lie within an area.
//!
//! COUNT takes the nearest, and with ANY those that are found first. GEORADIUS and GEORADIUSBYMEMBER are older forms of the same; GEOSEARCHSTORE stores what it found.
//! Looked at are up to nine ranges of scores, whatever the number of members elsewhere.

use super::{
    Keys, Run, Spec, Split,
    geoadd::parse_place,
    geodist::{parse_unit, show_distance},
    geopos::show_place,
    zrange::Room,
};
use crate::{
    ErrorReply, Failure, Members, Reply, Span, View,
    format::geo::{Place, Shape},
    protocol::number,
    view::check_key,
};
use bytes::Bytes;
use std::ops::ControlFlow;

/// The row of GEOSEARCH.
pub static SPEC: Spec = Spec {
    name: "geosearch",
    arity: -7,
    flags: &["readonly"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "geo",
    since: "6.2.0",
    summary: "Returns the places within an area.",
    subcommands: &[],
};

/// Which command asks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Search,
    SearchAndStore,
    Radius { is_of_member: bool, may_store: bool },
}

/// What is asked for.
#[derive(Default)]
struct Query {
    /// Around which place; a member of an absent set has none.
    middle: Option<Middle>,
    shape: Option<Shape>,
    /// How many metres the unit has in which distances are shown.
    unit: f64,
    order: Option<Order>,
    count: Option<u64>,
    takes_any: bool,
    with_distance: bool,
    with_score: bool,
    with_place: bool,
    /// Where the members are stored, and not shown.
    destination: Option<Bytes>,
    stores_distance: bool,
}

#[derive(Clone, Copy)]
enum Middle {
    Member(Option<Place>),
    Point(Place),
}

#[derive(Clone, Copy)]
enum Order {
    Nearest,
    Farthest,
}

/// A member within the area.
struct Found {
    member: Bytes,
    score: f64,
    place: Place,
    metres: f64,
    /// The position of its cell in the order in which Redis looks at them.
    cell: usize,
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    search(arguments, Form::Search, view)
}

/// The reply of any of the commands that look for places.
pub(super) fn search(arguments: &[Bytes], form: Form, view: &mut View<'_>) -> Result<Reply, Failure> {
    let source = if form == Form::SearchAndStore { 2 } else { 1 };
    let set = view.load_sorted_set(&arguments[source])?;
    let mut query = Query { unit: 1.0, ..Query::default() };
    let mut rest = &arguments[source + 1..];
    match form {
        Form::Search => {}
        Form::SearchAndStore => query.destination = Some(arguments[1].clone()),
        Form::Radius { is_of_member, .. } => rest = query.take_radius(rest, is_of_member, &set, view)?,
    }
    while !rest.is_empty() {
        rest = query.take_option(rest, form, &set, view)?;
    }
    query.check(form, &arguments[0])?;
    let found = query.find(&set, view)?;
    query.answer(found, view)
}

/// The place of a member; none where there is no set.
fn place_of(member: &[u8], set: &Members, view: &View<'_>) -> Result<Option<Place>, Failure> {
    const NO_MEMBER: ErrorReply = ErrorReply::fixed("ERR could not decode requested zset member");
    if set.is_empty() {
        return Ok(None);
    }
    Ok(Some(Place::of_score(view.score(set, member)?.ok_or(NO_MEMBER)?)))
}

fn parse_length(text: &[u8], name: &str) -> Result<f64, ErrorReply> {
    number::parse_float(text).ok_or_else(|| ErrorReply::new(format!("ERR need numeric {name}")))
}

impl Query {
    /// Reads the middle and the radius where they have fixed places. Redis does not look at the radius around a member where there is no set.
    fn take_radius<'a>(&mut self, words: &'a [Bytes], is_of_member: bool, set: &Members, view: &View<'_>) -> Result<&'a [Bytes], Failure> {
        let words = if is_of_member {
            let place = place_of(&words[0], set, view)?;
            self.middle = Some(Middle::Member(place));
            if place.is_none() {
                return Ok(&words[3..]);
            }
            &words[1..]
        } else {
            self.middle = Some(Middle::Point(parse_place(&words[0], &words[1])?));
            &words[2..]
        };
        self.take_circle(&words[0], &words[1])?;
        Ok(&words[2..])
    }

    fn take_circle(&mut self, radius: &[u8], unit: &[u8]) -> Result<(), ErrorReply> {
        const NEGATIVE: ErrorReply = ErrorReply::fixed("ERR radius cannot be negative");
        let radius = parse_length(radius, "radius")?;
        if radius < 0.0 {
            return Err(NEGATIVE);
        }
        self.unit = parse_unit(unit)?;
        self.shape = Some(Shape::Circle(radius * self.unit));
        Ok(())
    }

    fn take_box(&mut self, width: &[u8], height: &[u8], unit: &[u8]) -> Result<(), ErrorReply> {
        const NEGATIVE: ErrorReply = ErrorReply::fixed("ERR height or width cannot be negative");
        let (width, height) = (parse_length(width, "width")?, parse_length(height, "height")?);
        if width < 0.0 || height < 0.0 {
            return Err(NEGATIVE);
        }
        self.unit = parse_unit(unit)?;
        self.shape = Some(Shape::Rectangle(width * self.unit, height * self.unit));
        Ok(())
    }

    /// Reads the option at the beginning, and returns what follows it.
    fn take_option<'a>(&mut self, words: &'a [Bytes], form: Form, set: &Members, view: &View<'_>) -> Result<&'a [Bytes], Failure> {
        let [word, rest @ ..] = words else { return Ok(words) };
        let is_search = !matches!(form, Form::Radius { .. });
        let may_name_key = matches!(form, Form::Radius { may_store: true, .. });
        let is_circle = matches!(self.shape, Some(Shape::Circle(_)));
        match (word.to_ascii_uppercase().as_slice(), rest) {
            (b"WITHDIST", _) => self.with_distance = true,
            (b"WITHHASH", _) => self.with_score = true,
            (b"WITHCOORD", _) => self.with_place = true,
            (b"ANY", _) => self.takes_any = true,
            (b"ASC", _) => self.order = Some(Order::Nearest),
            (b"DESC", _) => self.order = Some(Order::Farthest),
            (b"COUNT", [count, rest @ ..]) => {
                const NO_COUNT: ErrorReply = ErrorReply::fixed("ERR COUNT must be > 0");
                let count = number::parse_integer(count).ok_or(ErrorReply::NOT_AN_INTEGER)?;
                self.count = Some(u64::try_from(count).ok().filter(|count| *count > 0).ok_or(NO_COUNT)?);
                return Ok(rest);
            }
            (b"STOREDIST", _) if form == Form::SearchAndStore => self.stores_distance = true,
            (name @ (b"STORE" | b"STOREDIST"), [key, rest @ ..]) if may_name_key => {
                (self.destination, self.stores_distance) = (Some(key.clone()), name == b"STOREDIST");
                return Ok(rest);
            }
            (b"FROMMEMBER", [member, rest @ ..]) if is_search && !matches!(self.middle, Some(Middle::Point(_))) => {
                self.middle = Some(Middle::Member(place_of(member, set, view)?));
                return Ok(rest);
            }
            (b"FROMLONLAT", [longitude, latitude, rest @ ..]) if is_search && !matches!(self.middle, Some(Middle::Member(_))) => {
                self.middle = Some(Middle::Point(parse_place(longitude, latitude)?));
                return Ok(rest);
            }
            (b"BYRADIUS", [radius, unit, rest @ ..]) if is_search && (self.shape.is_none() || is_circle) => {
                self.take_circle(radius, unit)?;
                return Ok(rest);
            }
            (b"BYBOX", [width, height, unit, rest @ ..]) if is_search && !is_circle => {
                self.take_box(width, height, unit)?;
                return Ok(rest);
            }
            _ => return Err(ErrorReply::SYNTAX.into()),
        }
        Ok(rest)
    }

    /// Refuses options that do not go together, or are missing.
    fn check(&self, form: Form, command: &[u8]) -> Result<(), ErrorReply> {
        const ANY_OF_ALL: ErrorReply = ErrorReply::fixed("ERR the ANY argument requires COUNT argument");
        let is_radius = matches!(form, Form::Radius { .. });
        if self.destination.is_some() && (self.with_distance || self.with_score || self.with_place) {
            let what = if is_radius { "STORE option in GEORADIUS" } else { "GEOSEARCHSTORE" };
            return Err(ErrorReply::new(format!("ERR {what} is not compatible with WITHDIST, WITHHASH and WITHCOORD options")));
        }
        let lacks =
            |what: &str| ErrorReply::new(format!("ERR exactly one of {what} can be specified for {}", String::from_utf8_lossy(command)));
        if self.middle.is_none() {
            return Err(lacks("FROMMEMBER or FROMLONLAT"));
        }
        if self.shape.is_none() && !is_radius {
            return Err(lacks("BYRADIUS and BYBOX"));
        }
        if self.takes_any && self.count.is_none() { Err(ANY_OF_ALL) } else { Ok(()) }
    }

    /// The members within the area, in the order in which they are wanted.
    fn find(&self, set: &Members, view: &View<'_>) -> Result<Vec<Found>, Failure> {
        let (Some(Middle::Member(Some(middle)) | Middle::Point(middle)), Some(shape)) = (self.middle, self.shape) else {
            return Ok(Vec::new());
        };
        let count = self.count.unwrap_or(u64::MAX);
        let (mut found, mut room, mut refused) = (Vec::new(), Room::to_reply(view), None);
        let is_enough = |found: &Vec<Found>| self.takes_any && found.len() as u64 >= count;
        let mut cells: Vec<_> = shape.cells(middle).into_iter().enumerate().collect();
        // Cells whose scores follow each other share a scan. With ANY, the order of the scans decides which members are found.
        if !self.takes_any {
            cells.sort_by(|(_, one), (_, other)| one.start.total_cmp(&other.start));
        }
        for cells in cells.chunk_by(|(_, one), (_, next)| one.end == next.start) {
            let span = Span::of_scores((cells[0].1.start, false), (cells[cells.len() - 1].1.end, true));
            view.scan_span(set, &span, false, &mut |member, score| {
                let place = Place::of_score(score);
                if let Some(metres) = shape.metres_inside(middle, place) {
                    let cell = cells.iter().find(|(_, scores)| score < scores.end).map_or(0, |(cell, _)| *cell);
                    match room.take(member, view) {
                        Ok(member) => found.push(Found { member, score, place, metres, cell }),
                        Err(refusal) => refused = Some(refusal),
                    }
                }
                if refused.is_some() || is_enough(&found) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
            if let Some(refusal) = refused {
                return Err(refusal.into());
            }
            if is_enough(&found) {
                break;
            }
        }
        found.sort_by_key(|found| found.cell);
        // Some of all would mean nothing: they are the nearest.
        let nearest = (self.count.is_some() && !self.takes_any).then_some(Order::Nearest);
        match self.order.or(nearest) {
            Some(Order::Nearest) => found.sort_by(|one, other| one.metres.total_cmp(&other.metres)),
            Some(Order::Farthest) => found.sort_by(|one, other| other.metres.total_cmp(&one.metres)),
            None => {}
        }
        found.truncate(usize::try_from(count).unwrap_or(usize::MAX));
        Ok(found)
    }

    fn answer(&self, found: Vec<Found>, view: &mut View<'_>) -> Result<Reply, Failure> {
        if let Some(destination) = &self.destination {
            let score = |found: &Found| if self.stores_distance { found.metres / self.unit } else { found.score };
            let members: Vec<(Bytes, f64)> = found.iter().map(|found| (found.member.clone(), score(found))).collect();
            check_key(destination)?;
            view.put_sorted_set(destination, &members)?;
            return Ok(Reply::Integer(members.len() as i64));
        }
        let show = |Found { member, score, place, metres, .. }: Found| {
            let parts = [
                self.with_distance.then(|| show_distance(metres, self.unit)),
                self.with_score.then_some(Reply::Integer(score as i64)),
                self.with_place.then(|| show_place(place)),
            ];
            let (member, mut parts) = (Reply::Bulk(member), parts.into_iter().flatten().peekable());
            if parts.peek().is_none() { member } else { Reply::Array([member].into_iter().chain(parts).collect()) }
        };
        Ok(Reply::Array(found.into_iter().map(show).collect()))
    }
}
