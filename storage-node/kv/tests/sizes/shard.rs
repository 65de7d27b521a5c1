//! A shard whose tablet keeps tombstones, as RocksDB does until a compaction, and counts the rows that a command passes.

use bytes::Bytes;
use std::{cell::Cell, collections::BTreeSet, ops::ControlFlow};
use strata_base::{FeatureLevel, Hlc};
use strata_kv::{
    Effect, Facts, Failure, Family, Overlay, Read, ReadError, Reply, View, Visitor, command, limits,
    testing::MapStore,
    upkeep::expiry,
    view::staging::{self, Staging},
};

#[derive(Clone, Default)]
pub struct Tablet {
    pub store: MapStore,
    /// Every key of the data family that was ever written.
    written: BTreeSet<Bytes>,
    passed: Cell<usize>,
}

impl Tablet {
    pub fn apply(&mut self, effects: &[Effect]) {
        for effect in effects {
            if let Effect::Put { family: Family::Data, key, .. } = effect {
                self.written.insert(key.clone());
            }
            self.store.apply(effect);
        }
    }

    fn pass(&self, family: Family, (from, to): (&[u8], &[u8]), is_reversed: bool, visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        let (mut stop, mut visited) = (None, 0);
        let visit = &mut |key: &[u8], value: &[u8]| {
            let flow = visit(key, value);
            (stop, visited) = (flow.is_break().then(|| key.to_vec()), visited + 1);
            flow
        };
        if is_reversed { self.store.scan_back(family, from, to, visit) } else { self.store.scan(family, from, to, visit) }?;
        let (from, to) = if is_reversed { (stop.as_deref().unwrap_or(from), to) } else { (from, stop.as_deref().unwrap_or(to)) };
        let with_tombstones = self.written.range(Bytes::copy_from_slice(from)..Bytes::copy_from_slice(to));
        self.passed.set(self.passed.get() + 1 + if family == Family::Data { with_tombstones.count() } else { visited });
        Ok(())
    }
}

impl Read for Tablet {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        self.passed.set(self.passed.get() + 1);
        self.store.get(family, key)
    }

    fn scan(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.pass(family, (from, to), false, visit)
    }

    fn scan_back(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.pass(family, (from, to), true, visit)
    }
}

#[derive(Clone)]
pub struct Shard {
    pub tablet: Tablet,
    pub facts: Facts,
    hlc: Hlc,
    /// The size of the last command's effects, in bytes.
    pub written: usize,
}

impl Shard {
    /// With the limits of a write that is evaluated aside.
    pub fn new() -> Shard {
        let facts =
            Facts { level: FeatureLevel::NEWEST, staging: Staging::Here { bytes_max: limits::STAGED_BYTES_MAX }, ..Facts::default() };
        Shard { tablet: Tablet::default(), facts, hlc: Hlc::from_millis(1_700_000_000_000), written: 0 }
    }

    /// What an evaluation gives, and its entries, which are not applied yet.
    pub fn evaluate(&mut self, run: impl FnOnce(&mut View<'_>) -> Reply) -> (Reply, Vec<Vec<Effect>>) {
        let (hlc, mut overlay) = (Hlc::from_millis(self.hlc.millis() + 2), Overlay::default());
        let facts = Facts { counts: self.tablet.store.counts, random: hlc.as_u64().wrapping_mul(0x2545_f491_4f6c_dd1d), ..self.facts };
        let mut view = View::with_facts(&self.tablet, &mut overlay, hlc, facts);
        let reply = run(&mut view);
        let mut evaluation = view.finish();
        (self.hlc, self.written) = (evaluation.hlc, evaluation.effects.iter().map(Effect::size).sum());
        match staging::split(&mut evaluation.effects, hlc, facts.effect_bytes_max) {
            Ok(parts) => (reply, parts.into_iter().chain([evaluation.effects]).collect()),
            Err(error) => (Reply::Error(error), Vec::new()),
        }
    }

    pub fn call(&mut self, call: &command::Call) -> Reply {
        let (reply, entries) = self.evaluate(|view| call.evaluate(view));
        entries.iter().for_each(|entry| self.tablet.apply(entry));
        reply
    }

    pub fn ask(&mut self, line: &str) -> Reply {
        self.call(&parse(line))
    }

    /// Sends a command with the words of so many items, a thousand at a time.
    pub fn fill(&mut self, head: &str, count: usize, item: impl Fn(usize) -> String) {
        for batch in (0..count).collect::<Vec<_>>().chunks(1_000) {
            let reply = self.ask(&batch.iter().fold(head.to_owned(), |line, number| line + " " + &item(*number)));
            assert!(!matches!(reply, Reply::Error(_)), "{head}: {reply:?}");
        }
    }

    /// The rows, tombstones and seeks that some commands pass.
    pub fn cost(&mut self, run: impl FnOnce(&mut Shard)) -> usize {
        self.tablet.passed.set(0);
        run(self);
        self.tablet.passed.get()
    }

    /// Takes one step over what is due; whether it has done anything.
    pub fn step(&mut self) -> bool {
        // As on a node, upkeep has the usual limits.
        let of_commands = std::mem::replace(&mut self.facts.effect_bytes_max, limits::EFFECT_BYTES_MAX);
        let step = |view: &mut View<'_>| expiry::remove_due(view, expiry::Work::of(200)).map(|_| Reply::OK);
        let (_, entries) = self.evaluate(|view| step(view).unwrap_or_else(|failure: Failure| panic!("{failure}")));
        entries.iter().for_each(|entry| self.tablet.apply(entry));
        self.facts.effect_bytes_max = of_commands;
        self.written > 0
    }

    /// Takes steps until nothing is due, and checks the structure before and after.
    pub fn settle(&mut self) {
        self.check();
        while self.step() {}
        self.check();
    }

    pub fn check(&self) {
        assert_eq!(self.tablet.store.check_structure(), Ok(()));
    }

    /// The number of rows in the data family.
    pub fn rows(&self) -> usize {
        let mut rows = 0;
        let counted = self.tablet.store.scan(Family::Data, &[], &[u8::MAX], &mut |_, _| {
            rows += 1;
            ControlFlow::Continue(())
        });
        counted.expect("a map is always readable");
        rows
    }
}

pub fn parse(line: &str) -> command::Call {
    command::parse(line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()).expect("a well-formed call")
}

/// The bulk strings of a reply, in order, with spaces between them.
pub fn words(reply: &Reply) -> String {
    match reply {
        Reply::Bulk(word) => String::from_utf8_lossy(word).into_owned(),
        Reply::Integer(number) => number.to_string(),
        Reply::Array(items) | Reply::Set(items) => items.iter().map(words).collect::<Vec<_>>().join(" "),
        other => format!("{other:?}"),
    }
}
