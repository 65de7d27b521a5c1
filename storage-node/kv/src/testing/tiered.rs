//! A bucket of the simplest kind, and a host that tiers a [`MapStore`] into it.

use super::MapStore;
use crate::{
    Facts, Failure, Overlay, ReadError, Reply, View,
    command::Call,
    format::{
        cold::{Frame, Segment, Wanted},
        record::Stub,
        slab,
    },
    upkeep::{
        expiry,
        tiering::{self, Census, Old, Run, Search, SlabLayout, Uploaded},
    },
    view::WithFrames,
};
use bytes::Bytes;
use std::{collections::BTreeMap, sync::Arc};
use strata_base::Hlc;

/// The frames of a shard's segments.
#[derive(Clone, Debug, Default)]
pub struct MapBucket {
    frames: BTreeMap<Stub, Bytes>,
    /// The number of the next segment.
    number: u32,
    /// The size of all frames that were stored.
    pub uploaded_bytes: usize,
}

/// A segment in the bucket, whose steps are not taken yet.
#[derive(Clone, Debug)]
pub struct Batch {
    number: u32,
    segment: Segment,
    values: Vec<Uploaded>,
    /// Its slabs.
    pub runs: Vec<Run>,
}

impl Batch {
    /// Takes its steps. Returns the number of values and runs that have moved.
    pub fn propose(&self, view: &mut View<'_>) -> Result<usize, Failure> {
        Ok(tiering::freeze(view, self.number, &self.segment, &self.values)?
            + tiering::move_out(view, self.number, &self.segment, &self.runs)?)
    }
}

impl MapBucket {
    /// Walks from [`Search::from`] to the end, and stores all that moves as one segment.
    pub fn upload(&mut self, tablet: &MapStore, search: &Search) -> Batch {
        let (number, mut search, mut values, mut pieces) = (self.number, search.clone(), Vec::new(), Vec::new());
        let (mut frames, mut bytes) = (BTreeMap::new(), 0);
        let mut store = |frame: &[u8]| {
            let stub = Stub { segment: number, offset: bytes, bytes: frame.len() as u32, crc32: crc32fast::hash(frame) };
            frames.insert(stub, Bytes::copy_from_slice(frame));
            bytes += stub.bytes;
            stub
        };
        loop {
            let found = tiering::find(tablet, &search).expect("a map is always readable");
            values.extend(found.old.into_iter().map(|Old { meta_key, record, frame }| Uploaded { meta_key, record, stub: store(&frame) }));
            values.extend(found.sparse.into_iter().map(|value| Uploaded { stub: store(&self.frames[&value.stub]), ..value }));
            pieces.extend(found.pieces);
            let Some(next) = found.next else { break };
            search.from = next;
        }
        let runs = tiering::merge(pieces, search.slabs, |stub| self.slab(stub), store);
        self.frames.append(&mut frames);
        (self.number, self.uploaded_bytes) = (number + 1, self.uploaded_bytes + bytes as usize);
        let (incarnation, shard, object, attached, detached, origin) = Default::default();
        Batch { number, segment: Segment { incarnation, shard, object, bytes, attached, detached, origin }, values, runs }
    }

    /// Moves every row that can into tiny slabs, whose fingerprints often collide.
    pub fn make_all_cold(&mut self, tablet: &mut MapStore) {
        let slabs =
            SlabLayout { rows_max: 3, fingerprint_bits: 2, bytes_min: 0, frame_bytes_max: 0, newest_entries: 1, ..SlabLayout::default() };
        let batch = self.upload(tablet, &Search { moves_rows: true, slabs, ..Search::default() });
        step(tablet, (Hlc::ZERO, Facts::default()), |view| batch.propose(view));
        self.remove_unneeded(tablet);
    }

    /// Deletes the segments that a census finds unused.
    pub fn remove_unneeded(&mut self, tablet: &MapStore) {
        let census = Census::take(tablet, || true).expect("a map is always readable");
        self.frames.retain(|stub, _| census.live.contains_key(&stub.segment));
    }

    /// A frame that a command needs. It must be there.
    pub fn fetch(&self, wanted: &Wanted) -> Frame {
        self.frames.get(&wanted.stub).and_then(|bytes| wanted.open(bytes.clone())).expect("the bucket has every frame that a shard names")
    }

    /// The rows of a slab, if it is there.
    pub fn slab(&self, stub: Stub) -> Option<Frame> {
        slab::decode(self.frames.get(&stub)?)
    }
}

/// A shard whose effects are applied at once, beside its bucket.
#[derive(Clone, Debug, Default)]
pub struct TieredShard {
    /// Its volume.
    pub tablet: MapStore,
    /// Its segments.
    pub bucket: MapBucket,
    /// What its commands are told.
    pub facts: Facts,
    /// The last HLC that was taken.
    pub hlc: Hlc,
    /// The number of frames that the last command has fetched in each round trip.
    pub round_trips: Vec<usize>,
}

impl TieredShard {
    /// Answers as a host does. A command in the queue has its frames brought home and is repeated; any other reads them beside the tablet.
    pub fn answer(&mut self, call: &Call, is_queued: bool) -> Reply {
        let mut frames = Vec::new();
        self.round_trips.clear();
        loop {
            let (tablet, mut overlay, hlc) = (WithFrames { tablet: &self.tablet, frames: &frames }, Overlay::default(), self.hlc.next(0));
            let mut view = View::with_facts(&tablet, &mut overlay, hlc, Facts { counts: self.tablet.counts, ..self.facts });
            let reply = match call.try_evaluate(&mut view) {
                Ok(reply) => reply,
                Err(Failure::Reply(error)) => Reply::Error(error),
                Err(Failure::Read(ReadError::Frozen(first))) => {
                    let wanted = tiering::wanted_by(call, &mut view, first);
                    drop(view);
                    self.round_trips.push(wanted.len());
                    if is_queued {
                        self.thaw(&wanted);
                    } else {
                        frames.extend(wanted.iter().map(|wanted| (wanted.stub, Arc::new(self.bucket.fetch(wanted)))));
                    }
                    continue;
                }
                Err(error) => panic!("a map is always readable: {error}"),
            };
            let evaluation = view.finish();
            evaluation.effects.iter().for_each(|effect| self.tablet.apply(effect));
            self.hlc = evaluation.hlc;
            return reply;
        }
    }

    /// Brings frames home, each of which the shard must still need.
    pub fn thaw(&mut self, wanted: &[Wanted]) {
        for wanted in wanted {
            let frame = self.bucket.fetch(wanted);
            assert!(self.step(|view| tiering::thaw(view, wanted, &frame)), "the shard has asked for a frame that it does not need");
        }
    }

    /// Takes a step of upkeep.
    pub fn step<R>(&mut self, run: impl FnOnce(&mut View<'_>) -> Result<R, Failure>) -> R {
        self.hlc = self.hlc.next(0);
        step(&mut self.tablet, (self.hlc, self.facts), run)
    }

    /// A whole walk, and its steps.
    pub fn tier(&mut self, search: &Search) {
        let batch = self.bucket.upload(&self.tablet, search);
        self.step(|view| batch.propose(view));
    }

    /// Takes one step over what is due, and brings home the slabs that sweeps ask for.
    pub fn remove_due(&mut self, records_max: usize) -> expiry::Step {
        let step = self.step(|view| expiry::remove_due(view, expiry::Work::of(records_max)));
        self.thaw(&step.wanted);
        step
    }

    /// Checks the structure as it is, and with all rows at home.
    pub fn check(&self) -> Result<(), String> {
        self.tablet.check_structure().and_then(|()| self.tablet.without_slabs(&self.bucket)?.check_structure())
    }
}

/// Takes a step of upkeep, of any size, and applies its effects.
pub fn step<R>(tablet: &mut MapStore, (hlc, facts): (Hlc, Facts), run: impl FnOnce(&mut View<'_>) -> Result<R, Failure>) -> R {
    let (mut overlay, facts) = (Overlay::default(), Facts { counts: tablet.counts, effect_bytes_max: usize::MAX / 2, ..facts });
    let mut view = View::with_facts(tablet, &mut overlay, hlc, facts);
    let result = run(&mut view).expect("a step needs nothing but the map");
    view.finish().effects.iter().for_each(|effect| tablet.apply(effect));
    result
}
