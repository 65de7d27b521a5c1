//! A store of the simplest kind, for examples, golden scripts and models.

use crate::{
    Effect, ErrorReply, Family, Read, ReadError, Reply,
    command::{
        self, Call, Run,
        scripting::{self, Scripts},
    },
    connection::{
        acl::Users,
        pubsub::Listeners,
        session::{ClusterView, Node, NodeFacts, QUEUED, Session},
        settings::Settings,
        statistics::Statistics,
    },
    format::slab::{self, Summary},
    protocol::publication::Publication,
    view::{overlay::Visitor, scripts::RunningScript},
};
use bytes::Bytes;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};
use strata_base::FeatureLevel;

mod index;
mod structure;
mod tiered;

pub use structure::check_structure;
pub use tiered::{Batch, MapBucket, TieredShard, step};

/// A tablet that is three ordered maps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MapStore {
    families: [BTreeMap<Vec<u8>, Bytes>; Family::ALL.len()],
    /// Keys, and keys with a time to live, as the effects counted them.
    pub counts: crate::AllCounts,
}

impl MapStore {
    /// Applies an effect.
    pub fn apply(&mut self, effect: &Effect) {
        match effect {
            Effect::Put { family, key, value } => {
                self.families[*family as usize].insert(key.to_vec(), value.clone());
            }
            Effect::Delete { family, key } => {
                self.families[*family as usize].remove(&key[..]);
            }
            Effect::DeleteRange { family, from, to } => {
                self.families[*family as usize].retain(|key, _| !(**from <= **key && **key < **to));
            }
            Effect::Count { .. } | Effect::ResetCounts { .. } => self.counts.apply(effect),
            Effect::Command { .. } | Effect::Mark { .. } | Effect::Note(_) => {}
        }
    }

    /// The number of records of a family.
    pub fn len(&self, family: Family) -> usize {
        self.families[family as usize].len()
    }

    /// Whether no family holds a record.
    pub fn is_empty(&self) -> bool {
        self.families.iter().all(BTreeMap::is_empty)
    }

    /// Whether its records agree with each other: see [`check_structure`].
    pub fn check_structure(&self) -> Result<(), String> {
        let records = |family: Family| self.families[family as usize].iter().map(|(key, value)| (&key[..], &value[..])).collect();
        check_structure([Family::Meta, Family::Data, Family::Due].map(records), &self.counts)
    }

    /// The same store with every row of its slabs on the volume, and without their index. Fails if a row lives twice.
    pub fn without_slabs(&self, bucket: &MapBucket) -> Result<MapStore, String> {
        let mut whole = self.clone();
        for (key, value) in self.range(Family::Data, slab::INDEX_BEGIN, slab::INDEX_END) {
            whole.families[Family::Data as usize].remove(key);
            let Some(summary) = Summary::decode(key, value).map_err(|error| error.to_string())? else { continue };
            let slab = bucket.slab(summary.stub).ok_or("the bucket lacks a slab")?;
            for (_, (key, value)) in slab.iter().enumerate().filter(|(nth, _)| summary.is_live(*nth)) {
                let is_found = (&summary.first[..]..=&summary.last[..]).contains(&key) && summary.may_hold(key);
                if whole.families[summary.family as usize].insert(key.to_vec(), value.clone()).is_some() || !is_found {
                    return Err(format!("{} lives twice, or where nobody finds it", key.escape_ascii()));
                }
            }
        }
        Ok(whole)
    }

    fn range(&self, family: Family, from: &[u8], to: &[u8]) -> impl DoubleEndedIterator<Item = (&Vec<u8>, &Bytes)> {
        self.families[family as usize].range(from.to_vec()..to.max(from).to_vec())
    }
}

impl Read for MapStore {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        Ok(self.families[family as usize].get(key).cloned())
    }

    fn scan(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        // How it ended is the visitor's to know.
        let _ = self.range(family, from, to).try_for_each(|(key, value)| visit(key, value));
        Ok(())
    }

    fn scan_back(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        let _ = self.range(family, from, to).rev().try_for_each(|(key, value)| visit(key, value));
        Ok(())
    }
}

/// A node that says what it was told to say. Its clones are one node, as far as commands change it.
#[derive(Clone, Debug, Default)]
pub struct FixedNode {
    /// Milliseconds since the Unix epoch.
    pub now_ms: u64,
    /// What INFO shows.
    pub facts: NodeFacts,
    /// Who leads which slots.
    pub cluster: ClusterView,
    /// The feature level in effect; none for the newest.
    pub level: Option<FeatureLevel>,
    /// The answer of WAIT.
    pub replicas: u64,
    /// Who listens to what.
    pub listeners: Arc<Mutex<Listeners>>,
    /// What its connections have heard and not yet taken, each with the number of its connection.
    pub heard: Arc<Mutex<Vec<(u64, Reply)>>>,
    /// Its scripts, which copies of the node share.
    pub scripts: Arc<Mutex<Scripts>>,
    /// What commands change.
    pub changed: Arc<Mutex<Changed>>,
    /// What it counts.
    pub statistics: Arc<Statistics>,
}

/// What commands change of a [`FixedNode`].
#[derive(Debug, Default)]
pub struct Changed {
    /// Who may connect.
    pub users: Arc<Users>,
    /// What CONFIG SET chose.
    pub settings: Settings,
    /// The other connections. Each waits for a key.
    pub others: Vec<Session>,
}

impl FixedNode {
    /// What commands changed.
    pub fn changed(&self) -> MutexGuard<'_, Changed> {
        self.changed.lock().expect("no test panics with the lock")
    }
}

impl Node for FixedNode {
    fn now_ms(&self) -> u64 {
        self.now_ms
    }

    fn feature_level(&self) -> FeatureLevel {
        self.level.unwrap_or(FeatureLevel::NEWEST)
    }

    fn has_change_stream(&self, _: &[u8]) -> bool {
        false
    }

    fn facts(&self) -> NodeFacts {
        self.facts.clone()
    }

    fn cluster(&self) -> ClusterView {
        self.cluster.clone()
    }

    fn users(&self) -> Arc<Users> {
        self.changed().users.clone()
    }

    fn change_users(&self, _: &Arc<Users>, to: Users) -> Result<(), ErrorReply> {
        self.changed().users = Arc::new(to);
        Ok(())
    }

    fn settings(&self) -> Settings {
        self.changed().settings.clone()
    }

    fn change_settings(&self, settings: Settings) -> Result<(), ErrorReply> {
        self.statistics.adjust(&settings);
        self.changed().settings = settings;
        Ok(())
    }

    fn statistics(&self) -> &Statistics {
        &self.statistics
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        bytes.iter_mut().enumerate().for_each(|(place, byte)| *byte = place as u8);
    }

    fn other_clients(&self, _: u64) -> Vec<Session> {
        self.changed().others.clone()
    }

    fn close_client(&self, id: u64) -> bool {
        let others = &mut self.changed().others;
        let before = others.len();
        others.retain(|other| other.id != id);
        others.len() < before
    }

    fn unblock_client(&self, id: u64, _: bool) -> bool {
        self.changed().others.iter().any(|other| other.id == id)
    }

    fn replicas_holding_writes(&self) -> u64 {
        self.replicas
    }

    fn with_listeners(&self, see: &mut dyn FnMut(&mut Listeners)) {
        see(&mut self.listeners.lock().expect("nobody panics"));
    }

    fn publish(&self, publication: Publication) -> u64 {
        let heard = self.listeners.lock().expect("nobody panics").hear(&publication);
        let count = heard.len() as u64;
        self.heard.lock().expect("nobody panics").extend(heard);
        count
    }

    fn remember_script(&self, hash: &str, script: Bytes) {
        self.scripts.lock().expect("nobody panics with it").remember(hash, script);
    }

    fn script(&self, hash: &str) -> Option<Bytes> {
        self.scripts.lock().expect("nobody panics with it").find(hash)
    }

    fn running_scripts(&self) -> Vec<RunningScript> {
        Vec::new()
    }

    fn forget_scripts(&self) {
        *self.scripts.lock().expect("nobody panics with it") = Scripts::default();
    }
}

/// Answers a request as a connection does, with a shard that `evaluate` stands for.
pub fn answer(
    arguments: Vec<Bytes>,
    (session, node): (&mut Session, &dyn Node),
    mut evaluate: impl FnMut(&Call) -> Result<Reply, ErrorReply>,
) -> Result<Reply, ErrorReply> {
    let mut call = command::parse(arguments).inspect_err(|_| session.refuse())?;
    session.admit(&mut call, &node.users(), node).inspect_err(|_| session.refuse())?;
    let Some(call) = session.take(call)? else { return Ok(QUEUED) };
    let mut call = scripting::resolve(call, node);
    if scripting::needs_libraries(&call) {
        call = scripting::with_libraries(call, &evaluate(&scripting::libraries_call())?);
    }
    match call.spec.run {
        Run::Connection(_) => Ok(call.answer(session, node)),
        Run::Exec => {
            let mut execution = session.execute(node)?.with_scripts(node);
            if execution.needs_libraries() {
                execution = execution.with_libraries(&evaluate(&scripting::libraries_call())?);
            }
            let reply = execution.for_shard().map(|call| evaluate(&call)).transpose()?;
            Ok(execution.finish(reply, session, node))
        }
        Run::Hop => {
            let mut read = |mut read: Call| session.admit_part(&mut read, &node.users(), node).and_then(|()| evaluate(&read));
            let mut hop = command::hop::Hop::new(&call)?;
            hop.follow(read(hop.first.clone())?)?.into_iter().try_for_each(|second| hop.add(read(second)?))?;
            Ok(hop.finish())
        }
        Run::Watch(_) => {
            let reply = evaluate(&call)?;
            Ok(session.watch(&call, reply))
        }
        _ => evaluate(&call),
    }
}
