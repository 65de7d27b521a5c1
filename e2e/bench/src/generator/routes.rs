//! Which keys of a load lie where: by CLUSTER SLOTS, as a smart client learns it.

use super::REPLY_DEADLINE;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use strata_base::SLOT_COUNT;
use strata_e2e::{
    failure::Failure,
    harness::{
        resp::{Connection, Reply, decimal},
        wait,
    },
    workload::{client::Endpoints, slot::slot_of},
};

/// How long it may take until every slot is said to be led.
const ROUTES_DEADLINE: Duration = Duration::from_secs(20);

/// The length of every key, in bytes.
pub const KEY_BYTES: usize = 16;

/// A key by its number.
pub fn key_name(number: u32) -> String {
    String::from_utf8_lossy(&key_bytes(number)).into_owned()
}

/// The same without an allocation.
pub fn key_bytes(number: u32) -> [u8; KEY_BYTES] {
    let mut key = *b"key:000000000000";
    decimal(number.into(), &mut key);
    key
}

/// Whom a key is asked of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    /// Its leader, by the cluster port.
    Leader,
    /// Any node, by the cluster port, after `READONLY`.
    Replicas,
    /// Any node, by the plain port.
    Plain,
}

/// The nodes of a cluster, and the keys that each is asked for. No node is without keys.
#[derive(Clone, Debug)]
pub struct Routes {
    seeds: Arc<Endpoints>,
    /// The keys that follow their leaders.
    keys: Arc<[u32]>,
    nodes: Vec<(String, Vec<u32>)>,
    way: Way,
}

impl Routes {
    /// Asks for the slots, and deals keys 0 to `count` out.
    pub async fn ask(seeds: Arc<Endpoints>, count: u32) -> Result<Routes, Failure> {
        Routes::of_keys(seeds, (0..count).collect()).await
    }

    /// Likewise with these keys.
    pub async fn of_keys(seeds: Arc<Endpoints>, keys: Arc<[u32]>) -> Result<Routes, Failure> {
        let leaders = wait::until(ROUTES_DEADLINE, "CLUSTER SLOTS names a leader of every slot", async || {
            let mut connection = Connection::connect(&seeds.cluster[0], Some(REPLY_DEADLINE)).await?;
            let slots = connection.call("CLUSTER SLOTS").await.map_err(|failure| failure.to_string())?;
            leaders(&slots).ok_or_else(|| slots.to_string())
        })
        .await?;
        let mut nodes: BTreeMap<&str, Vec<u32>> = BTreeMap::new();
        for key in keys.iter().copied() {
            nodes.entry(&leaders[usize::from(slot_of(&key_name(key)))]).or_default().push(key);
        }
        let nodes = nodes.into_iter().map(|(node, keys)| (node.to_owned(), keys)).collect();
        Ok(Routes { seeds, keys, nodes, way: Way::Leader })
    }

    /// Keys 0 to `count` on every node, for reads that replicas answer, too.
    pub fn to_replicas(seeds: Arc<Endpoints>, count: u32) -> Routes {
        let nodes = seeds.cluster.iter().map(|node| (node.clone(), (0..count).collect())).collect();
        Routes { seeds, keys: Arc::default(), nodes, way: Way::Replicas }
    }

    /// Keys 0 to `count` on every node, for clients that know nothing of shards.
    pub fn plain(seeds: Arc<Endpoints>, count: u32) -> Routes {
        let nodes = seeds.plain.iter().map(|node| (node.clone(), (0..count).collect())).collect();
        Routes { seeds, keys: Arc::default(), nodes, way: Way::Plain }
    }

    /// The same keys, where they are now.
    pub async fn again(&self) -> Result<Routes, Failure> {
        if self.way == Way::Leader { Routes::of_keys(self.seeds.clone(), self.keys.clone()).await } else { Ok(self.clone()) }
    }

    /// Whether connections are to say that replicas may answer them.
    pub fn are_replicas_read(&self) -> bool {
        self.way == Way::Replicas
    }

    /// All nodes with their keys.
    pub fn nodes(&self) -> impl Iterator<Item = (&str, &[u32])> {
        self.nodes.iter().map(|(node, keys)| (node.as_str(), keys.as_slice()))
    }

    /// The node of the connection of this number, and its keys.
    pub fn node(&self, connection: usize) -> (&str, &[u32]) {
        let (node, keys) = &self.nodes[connection % self.nodes.len()];
        (node, keys)
    }
}

/// The leader of every slot, if each has one.
fn leaders(slots: &Reply) -> Option<Vec<String>> {
    let mut leaders = vec![None; usize::from(SLOT_COUNT)];
    for range in slots.items() {
        let [Reply::Text(first), Reply::Text(last), node, ..] = range.items() else { return None };
        let [Reply::Text(host), Reply::Text(port), ..] = node.items() else { return None };
        // redis-server of a cluster of one does not know its own address.
        let host = if host.is_empty() { "127.0.0.1" } else { host };
        let slots = first.parse::<usize>().ok()?..=last.parse().ok()?;
        leaders.get_mut(slots)?.fill(Some(format!("{host}:{port}")));
    }
    leaders.into_iter().collect()
}
