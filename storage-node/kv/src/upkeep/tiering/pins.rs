//! Keeps the rows of a collection on the volume while a command needs more of them from the bucket.
//!
//! A command in the queue runs only once all its rows are home, and a refused one leaves no trace of use in any record. So a walk would take
//! its first rows away while it waits for the last. A command that needs only one round trip pins nothing: the old entries of a stream must go
//! on moving while a consumer reads through them.

use super::Run;
use crate::{
    command::Call,
    format::{
        cold::Wanted,
        record::{Prefix, Stub},
    },
};
use std::collections::{BTreeSet, VecDeque};

/// Maximum number of commands that a shard remembers.
const COMMANDS_MAX: usize = 64;

/// Maximum number of collections that one command pins.
const PAYLOADS_MAX: usize = 256;

/// The commands of a shard that wait for slabs of elements, in the order of their last refusals.
#[derive(Debug, Default)]
pub struct Pins(VecDeque<Refused>);

#[derive(Debug)]
struct Refused {
    /// See [`Call::checksum`].
    checksum: u32,
    /// The slab that it lacked first. None once it has lacked another one, which means a further round trip.
    first: Option<Stub>,
    payloads: BTreeSet<Prefix>,
    /// When it counts as given up, in monotonic milliseconds.
    until_ms: u64,
}

impl Refused {
    fn pins(&self) -> bool {
        self.first.is_none()
    }
}

impl Pins {
    /// A command was refused for what it lacks. If it is not repeated until that time, it is forgotten.
    pub fn on_refused(&mut self, call: &Call, wanted: &[Wanted], until_ms: u64) {
        let Some(stub) = wanted.iter().find(|wanted| wanted.has_elements()).map(|wanted| wanted.stub) else { return };
        let checksum = call.checksum();
        let known = self.0.iter().position(|refused| refused.checksum == checksum).and_then(|place| self.0.remove(place));
        let (first, mut payloads) = match known {
            Some(Refused { first, payloads, .. }) => (first.filter(|first| *first == stub), payloads),
            None => (Some(stub), BTreeSet::new()),
        };
        let room = PAYLOADS_MAX - payloads.len();
        payloads.extend(wanted.iter().filter_map(Wanted::payload).take(room));
        if self.0.len() == COMMANDS_MAX {
            self.0.remove(self.0.iter().position(|refused| !refused.pins()).unwrap_or(0));
        }
        self.0.push_back(Refused { checksum, first, payloads, until_ms });
    }

    /// A command has run.
    pub fn on_evaluated(&mut self, call: &Call) {
        if !self.0.is_empty() {
            let checksum = call.checksum();
            self.0.retain(|refused| refused.checksum != checksum);
        }
    }

    /// Forgets the commands that nobody has repeated in time.
    pub fn lapse(&mut self, now_ms: u64) {
        self.0.retain(|refused| now_ms < refused.until_ms);
    }

    /// Whether the rows of a run must stay.
    pub fn keeps(&self, run: &Run) -> bool {
        run.payload().is_some_and(|payload| self.has(payload))
    }

    fn has(&self, payload: Prefix) -> bool {
        self.0.iter().any(|refused| refused.pins() && refused.payloads.contains(&payload))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Family, command,
        format::{
            cold::{Segment, Subject, WantedRows},
            record, slab,
        },
    };
    use strata_base::Hlc;

    fn call(key: &str) -> Call {
        command::parse(["zpopmin", key].map(|word| word.to_owned().into()).into()).expect("it is well formed")
    }

    fn payload(number: u64) -> Prefix {
        Prefix::new(&record::meta_key(b"key"), Hlc::from_millis(number))
    }

    fn slab_of(number: u64, offset: u32) -> [Wanted; 1] {
        let (incarnation, shard, object, bytes, attached, detached, origin) = Default::default();
        let segment = Segment { incarnation, shard, object, bytes, attached, detached, origin };
        let rows =
            WantedRows { index_key: slab::index_key(Family::Data, &payload(number).key(b"last")), fingerprints: None, rows_bytes: 1 };
        [Wanted { subject: Subject::Slab(rows), stub: Stub { segment: 0, offset, bytes: 1, crc32: 0 }, segment }]
    }

    #[test]
    fn a_command_pins_from_its_second_round_trip_until_it_has_run_or_is_given_up() {
        let pinned = |pins: &Pins| [1, 2, 3].map(|number| pins.has(payload(number)));
        let mut pins = Pins::default();
        (0..3).for_each(|_| pins.on_refused(&call("a"), &slab_of(1, 0), 100));
        assert_eq!(pinned(&pins), [false; 3]);
        pins.on_refused(&call("a"), &slab_of(2, 1), 200);
        pins.on_evaluated(&call("b"));
        pins.lapse(199);
        assert_eq!(pinned(&pins), [true, true, false]);
        pins.lapse(200);
        assert_eq!(pinned(&pins), [false; 3]);
        (0..2).for_each(|offset| pins.on_refused(&call("a"), &slab_of(3, offset), 300));
        assert_eq!(pinned(&pins), [false, false, true]);
        pins.on_evaluated(&call("a"));
        assert_eq!(pinned(&pins), [false; 3]);
    }

    #[test]
    fn short_commands_do_not_crowd_out_a_long_one() {
        let mut pins = Pins::default();
        (0..2).for_each(|offset| pins.on_refused(&call("long"), &slab_of(1, offset), 100));
        (0..1_000).for_each(|number| pins.on_refused(&call(&number.to_string()), &slab_of(2, number), 100));
        assert!(pins.has(payload(1)) && pins.0.len() == COMMANDS_MAX);
    }
}
