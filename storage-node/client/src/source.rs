//! The source: one server, or all primaries of a Redis Cluster.

use crate::{
    Result,
    endpoint::Endpoint,
    key::Key,
    server::{Libraries, Server},
    wire::{Reply, Request},
};
use std::collections::BTreeMap;
use strata_kv::protocol::slot::slot_of;

pub struct Source {
    pub primaries: Vec<Server>,
    /// The index of the primary of each range of slots, by its first slot. Empty for a single server.
    owners: BTreeMap<u64, usize>,
}

impl Source {
    pub fn connect(endpoint: &Endpoint) -> Result<Source> {
        let mut first = Server::connect(endpoint.clone())?;
        if !first.is_cluster() {
            return Ok(Source { primaries: vec![first], owners: BTreeMap::new() });
        }
        if first.is_strata() {
            return Err(endpoint.fails("is Strata's port for cluster clients: name the port for plain clients, usually 6379"));
        }
        let (mut primaries, mut owners) = (Vec::<Server>::new(), BTreeMap::new());
        let slots = first.ask(Request::new("CLUSTER SLOTS"))?;
        let ranges: Option<Vec<_>> = slots.items().iter().map(|range| owner_of(range, &endpoint.address)).collect();
        let ranges = ranges.filter(|ranges| !ranges.is_empty());
        for (slot, address) in ranges.ok_or_else(|| endpoint.fails("knows no owners of slots: name another node of the cluster"))? {
            let known = primaries.iter().position(|primary| primary.endpoint.address == address);
            owners.insert(slot, known.unwrap_or(primaries.len()));
            if known.is_none() {
                primaries.push(Server::connect(Endpoint { address, ..endpoint.clone() })?);
            }
        }
        Ok(Source { primaries, owners })
    }

    /// Asks each primary about its keys, and returns the answers in the order of `keys`: `None` for a key whose database is empty or missing.
    pub fn by_owner<T>(&mut self, keys: &[Key], mut ask: impl FnMut(&mut Server, &[Key]) -> Result<Vec<T>>) -> Result<Vec<Option<T>>> {
        let owner = |key: &Key| self.owners.range(..=u64::from(slot_of(&key.name))).next_back().map_or(0, |(_, owner)| *owner);
        let mut answers: Vec<Option<T>> = keys.iter().map(|_| None).collect();
        for (index, primary) in self.primaries.iter_mut().enumerate() {
            let databases = if keys.iter().all(|key| key.database == 0) { [0].into() } else { primary.databases()? };
            let own = keys.iter().cloned().enumerate().filter(|(_, key)| owner(key) == index && databases.contains(&key.database));
            let (places, own): (Vec<usize>, Vec<Key>) = own.unzip();
            places.into_iter().zip(ask(primary, &own)?).for_each(|(place, answer)| answers[place] = Some(answer));
        }
        Ok(answers)
    }

    /// The libraries of all primaries together.
    pub fn libraries(&mut self) -> Result<Libraries> {
        let each = self.primaries.iter_mut().map(Server::libraries).collect::<Result<Vec<_>>>()?;
        Ok(each.into_iter().flatten().collect())
    }
}

/// The first slot and the primary's address in an item of CLUSTER SLOTS. An empty host is that of the node that was asked.
fn owner_of(range: &Reply, asked: &str) -> Option<(u64, String)> {
    let [first, _, primary, ..] = range.items() else { return None };
    let [host, port, ..] = primary.items() else { return None };
    let host = match &*host.text() {
        "" => asked.rsplit_once(':')?.0.to_owned(),
        host if host.contains(':') => format!("[{host}]"),
        host => host.to_owned(),
    };
    Some((first.number()?, format!("{host}:{}", port.number()?)))
}

/// The slots that a primary says it has; empty for a single server. An error while one is being moved.
pub fn own_slots(primary: &mut Server) -> Result<String> {
    const FIELDS_BEFORE_SLOTS: usize = 8;
    if !primary.is_cluster() {
        return Ok(String::new());
    }
    let nodes = primary.ask(Request::new("CLUSTER NODES"))?.text().into_owned();
    let own = nodes.lines().find(|line| line.contains(" myself,")).unwrap_or_default();
    let slots = own.splitn(FIELDS_BEFORE_SLOTS + 1, ' ').nth(FIELDS_BEFORE_SLOTS).unwrap_or_default();
    if slots.contains('[') { Err(primary.endpoint.fails("is moving slots: finish the resharding first")) } else { Ok(slots.to_owned()) }
}
