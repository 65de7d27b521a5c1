//! A table with a change stream: some shards in maps, and the changes of all their entries.

use super::Random;
use bytes::Bytes;
use std::{collections::BTreeMap, ops::ControlFlow};
use strata_base::{FeatureLevel, Hlc, SlotRange, StreamRole};
use strata_kv::{
    Effect, Facts, Failure, Family, Overlay, Read, ReadError, Reply, View,
    command::{self, Call, Run},
    format::{
        change_stream::{Change, changes_of},
        entry::Entry,
        record::{Body, Chunks, Collection, DATABASES, Elements, Keyspace, Payload, Prefix, Record},
    },
    testing::{MapBucket, MapStore, step},
    upkeep::{
        expiry,
        role::{Wanted, settle},
        tiering,
    },
    view::staging::{self, Staging},
};

type Rows = Vec<(Vec<u8>, Bytes)>;

#[derive(Clone)]
pub struct Table {
    pub stream: u64,
    pub shards: Vec<(SlotRange, MapStore)>,
    pub hlc: Hlc,
    pub changes: Vec<Change>,
    pub database: u8,
    /// Larger writes are staged.
    pub entry_bytes_max: usize,
    /// Draws the layout of each command; none for the default one.
    pub seed: Option<u64>,
    /// A write ends after so many of its entries.
    pub entries_max: usize,
    /// One for each shard where rows move into slabs, and otherwise none.
    pub buckets: Vec<MapBucket>,
    catalog_version: u64,
}

impl Table {
    pub fn new(stream: u64, slots: Vec<SlotRange>, role: Option<StreamRole>) -> Table {
        let (shards, hlc) = (slots.into_iter().map(|slots| (slots, MapStore::default())).collect(), Hlc::from_millis(1_700_000_000_000));
        let mut table = Table {
            stream,
            shards,
            hlc,
            changes: Vec::new(),
            database: 0,
            entry_bytes_max: 1 << 20,
            seed: None,
            entries_max: usize::MAX,
            buckets: Vec::new(),
            catalog_version: 0,
        };
        table.declare(role);
        table
    }

    pub fn declare(&mut self, role: Option<StreamRole>) {
        self.catalog_version += 1;
        self.settle(Wanted {
            stream: self.stream,
            catalog_version: self.catalog_version,
            role,
            is_staged_seed: false,
            cut: Some(self.hlc),
        });
    }

    pub fn settle(&mut self, wanted: Wanted) {
        (0..self.shards.len())
            .for_each(|shard| drop(self.evaluate(shard, |view| settle(view, &wanted).map(|_| Reply::OK).expect("a map is readable"))));
    }

    pub fn evaluate(&mut self, shard: usize, run: impl FnOnce(&mut View<'_>) -> Reply) -> Reply {
        let ((slots, store), mut overlay, hlc) = (&mut self.shards[shard], Overlay::default(), self.hlc.next(0));
        let facts = Facts {
            level: FeatureLevel::NEWEST,
            applied: self.hlc,
            counts: store.counts,
            slots: *slots,
            stream: self.stream,
            may_stream: true,
            random: hlc.as_u64(),
            effect_bytes_max: self.entry_bytes_max,
            staging: if self.entry_bytes_max < 1 << 20 { Staging::Here { bytes_max: 1 << 24 } } else { Staging::Off },
            layout: self.seed.map(|seed| Random(seed ^ hlc.as_u64()).layout()).unwrap_or_default(),
            ..Facts::default()
        };
        let mut view = View::with_facts(store, &mut overlay, hlc, facts);
        let (reply, bytes_max, mut evaluation) = (run(&mut view), view.effect_bytes_max(), view.finish());
        let parts = match staging::split(&mut evaluation.effects, hlc, bytes_max) {
            Ok(parts) => parts,
            Err(error) => return Reply::Error(error),
        };
        for effects in parts.into_iter().chain([evaluation.effects]).filter(|effects| !effects.is_empty()).take(self.entries_max) {
            self.hlc = self.hlc.max(evaluation.hlc).next(0);
            effects.iter().for_each(|effect| store.apply(effect));
            let entry = Entry { origin: 0, hlc: self.hlc, effects: [vec![Effect::Command { hlc: self.hlc }], effects].concat() };
            self.changes.extend(changes_of(Entry::decode(entry.encode()).expect("it decodes").effects));
        }
        reply
    }

    /// Evaluates a call, after the rows that it needs have come home.
    fn answer(&mut self, shard: usize, call: &Call) -> Reply {
        loop {
            let mut wanted = Vec::new();
            let reply = self.evaluate(shard, |view| match call.try_evaluate(view) {
                Ok(reply) => reply,
                Err(Failure::Reply(error)) => Reply::Error(error),
                Err(Failure::Read(ReadError::Frozen(lacking))) => (wanted = lacking, Reply::Null).1,
                Err(error) => panic!("a map is readable: {error}"),
            });
            if wanted.is_empty() {
                return reply;
            }
            for wanted in &wanted {
                let frame = self.buckets[shard].fetch(wanted);
                self.hlc = self.hlc.next(0);
                step(&mut self.shards[shard].1, (self.hlc, Facts::default()), |view| tiering::thaw(view, wanted, &frame));
            }
        }
    }

    pub fn make_all_cold(&mut self) {
        self.buckets.resize(self.shards.len(), MapBucket::default());
        self.shards.iter_mut().zip(&mut self.buckets).for_each(|((_, store), bucket)| bucket.make_all_cold(store));
    }

    pub fn call(&mut self, call: &Call) -> Reply {
        let of_all = matches!(call.spec.run, Run::EveryShard { .. });
        let slot = call.slot().ok().flatten();
        let shards: Vec<_> =
            (0..self.shards.len()).filter(|at| of_all || slot.is_some_and(|slot| self.shards[*at].0.served().contains(slot))).collect();
        let mut replies: Vec<_> = shards.into_iter().map(|shard| (Vec::new(), self.answer(shard, call))).collect();
        if of_all { call.merge(replies) } else { replies.pop().map_or(Reply::Null, |(_, reply)| reply) }
    }

    pub fn send(&mut self, words: Vec<Bytes>) -> Reply {
        let call = command::parse(words).expect("it is a call");
        self.call(&Call { keyspace: Keyspace { database: self.database, ..Keyspace::of(self.shards[0].0) }, ..call })
    }

    pub fn ask(&mut self, line: &str) -> Reply {
        self.send(line.split(' ').map(|word| Bytes::from(word.to_owned())).collect())
    }

    /// Lets time pass, and removes what is due.
    pub fn wait(&mut self, millis: u64) {
        self.hlc = Hlc::from_millis(self.hlc.millis() + millis);
        let of_commands = std::mem::replace(&mut self.entry_bytes_max, 12 << 20);
        for shard in 0..self.shards.len() {
            self.evaluate(shard, |view| expiry::remove_due(view, expiry::Work::of(1 << 20)).map(|_| Reply::OK).expect("a map is readable"));
        }
        self.entry_bytes_max = of_commands;
    }

    /// Every key with its expire time, state and rows, without what each cluster chooses for itself.
    pub fn contents(&self) -> BTreeMap<Vec<u8>, (Option<u64>, Body, Rows)> {
        let mut contents = BTreeMap::new();
        for (shard, (_, store)) in self.shards.iter().enumerate() {
            let whole = self.buckets.get(shard).map(|bucket| store.without_slabs(bucket).expect("each row lives once"));
            let store = whole.as_ref().unwrap_or(store);
            for (key, value) in scan(store, Family::Meta, &[], &[DATABASES], 0) {
                let Record { expire_ms, mut body, .. } = Record::decode(&key, &value).expect("it decodes");
                let prefix = body.id().map(|id| Prefix::new(&key, id));
                let rows = prefix.map(|prefix| scan(store, Family::Data, &prefix.key(&[]), &prefix.end(), Prefix::BYTES));
                if let Body::Chunks(Chunks { payload, .. }) | Body::Collection(Collection { elements: Elements::Apart(payload), .. }) =
                    &mut body
                {
                    *payload = Payload::Under(Hlc::ZERO);
                }
                contents.insert(key, (expire_ms, body, rows.unwrap_or_default()));
            }
        }
        contents
    }
}

fn scan(store: &MapStore, family: Family, from: &[u8], to: &[u8], skipped: usize) -> Rows {
    let mut rows = Vec::new();
    let scanned = store.scan(family, from, to, &mut |key, value| {
        rows.push((key[skipped..].to_vec(), Bytes::copy_from_slice(value)));
        ControlFlow::Continue(())
    });
    scanned.map(|()| rows).expect("a map is readable")
}

/// A client that sends random requests, some of them as transactions.
pub struct Client {
    requests: super::Requests,
    session: strata_kv::connection::session::Session,
    pub random: Random,
}

impl Client {
    pub fn new(seed: u64, table: &Table) -> Client {
        let mut session = strata_kv::connection::session::Session::new(
            1,
            strata_kv::connection::session::Port::Plain,
            &strata_kv::testing::FixedNode::default(),
        );
        session.keyspace = Keyspace::of(table.shards[0].0);
        Client { requests: super::Requests::new(seed, super::fields::TEMPLATES), session, random: Random(!seed) }
    }

    /// Returns what it has sent.
    pub fn write(&mut self, table: &mut Table) -> Vec<Vec<Bytes>> {
        let count = if table.shards.len() == 1 && self.random.below(8) == 0 { 6 } else { 1 };
        let is_write =
            |words: &Vec<Bytes>| command::parse(words.clone()).is_ok_and(|call| call.spec.is_write() || call.spec.name == "select");
        let mut sent: Vec<_> = std::iter::repeat_with(|| self.requests.next().0).filter(is_write).take(count).collect();
        if count > 1 {
            sent = [vec![vec!["MULTI".into()]], sent, vec![vec!["EXEC".into()]]].concat();
        }
        let node = strata_kv::testing::FixedNode::default();
        sent.iter()
            .for_each(|words| drop(strata_kv::testing::answer(words.clone(), (&mut self.session, &node), |call| Ok(table.call(call)))));
        if self.random.below(30) == 0 {
            table.wait([2, 2, 60_000_000][self.random.below(3)]);
        }
        sent
    }
}
