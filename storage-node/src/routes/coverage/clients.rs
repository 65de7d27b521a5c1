//! What a node knows of the age of its clients' slot maps.
//!
//! A client fetches its map on one connection to one node, and uses it on all others. Nothing ties those together but their *origin*: the client's
//! address and library. Several clients can share an origin, so its last fetch can make a new connection suspect, but does not clear an old one.

use super::limits;
use bytes::Bytes;
use std::collections::BTreeMap;
use strata_base::StoreId;

/// One connection.
#[derive(Clone, Debug)]
pub struct Client {
    host: String,
    library: Bytes,
    connected_micros: u64,
    /// When it connected, fetched the map, was found to know every primary, or was told to reload.
    pub(super) checked_micros: u64,
    /// Whether it was told to reload its map, and its caller has yet to get an error.
    pub is_redirected: bool,
}

impl Client {
    /// A client that has just connected from `host:port`.
    pub fn new(address: &str, now_micros: u64) -> Client {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host).to_owned();
        Client { host, library: Bytes::new(), connected_micros: now_micros, checked_micros: now_micros, is_redirected: false }
    }

    /// Takes the name that CLIENT SETINFO gave.
    pub fn set_library(&mut self, name: &[u8]) {
        let name = &name[..name.len().min(limits::LIBRARY_BYTES_MAX)];
        if self.library[..] != *name {
            self.library = Bytes::copy_from_slice(name);
        }
    }

    /// Whether the notice of a fetch could still be under way, and would count for this connection.
    pub(super) fn may_outrun_notice(&self, now_micros: u64) -> bool {
        self.reloads_before_rounds() || now_micros < self.connected_micros + limits::NOTICE_MICROS
    }

    fn reloads_before_rounds(&self) -> bool {
        self.library.starts_with(b"go-redis")
    }

    pub(super) fn sees_node_roles(&self) -> bool {
        strata_kv::connection::session::sees_node_roles(&self.library)
    }

    pub(super) fn origin(&self) -> Vec<u8> {
        [self.host.as_bytes(), &b" "[..], &self.library[..]].concat()
    }
}

/// What a node has told a client. The numbers are sent to other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Told {
    /// The map of CLUSTER SLOTS or CLUSTER SHARDS.
    Primaries = 0,
    /// The map of CLUSTER NODES, which lists every node. A script may ask them all, and a library may skip those without slots.
    AllNodes = 1,
    /// A refusal.
    ToReload = 2,
    /// A part of a round, although no map of the client is known.
    Part = 3,
}

/// Tells the other nodes what an origin was told. It may be lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    pub(super) told: Told,
    /// As the sender knew them.
    pub(super) primaries: Vec<StoreId>,
    pub(super) origin: Vec<u8>,
}

impl Notice {
    /// Includes the Unix time, since a notice can wait long for a node that is cut off.
    pub fn encode(&self, wall_ms: u64) -> Bytes {
        let count = (self.primaries.len() as u16).to_be_bytes();
        let primaries: Vec<u8> = self.primaries.iter().flat_map(|primary| primary.0.to_be_bytes()).collect();
        [&[self.told as u8][..], &wall_ms.to_be_bytes()[..], &count[..], &primaries[..], &self.origin[..]].concat().into()
    }

    /// The notice and its Unix time. None if this build does not know its kind.
    pub fn decode(bytes: &[u8]) -> Option<(Notice, u64)> {
        let (kind, rest) = bytes.split_first()?;
        let (wall_ms, rest) = rest.split_first_chunk::<8>()?;
        let (count, rest) = rest.split_first_chunk::<2>()?;
        let (primaries, origin) = rest.split_at_checked(usize::from(u16::from_be_bytes(*count)) * 8)?;
        let primaries = primaries.as_chunks::<8>().0.iter().map(|id| StoreId(u64::from_be_bytes(*id))).collect();
        let told = [Told::Primaries, Told::AllNodes, Told::ToReload, Told::Part].into_iter().find(|told| *told as u8 == *kind)?;
        Some((Notice { told, primaries, origin: origin.to_vec() }, u64::from_be_bytes(*wall_ms)))
    }
}

/// The last map and the last refusal that an origin got from any node.
#[derive(Clone, Debug, Default)]
pub(super) struct Origin {
    pub(super) map: Option<Told>,
    pub(super) fetched_micros: u64,
    /// The primaries that this map named, sorted.
    primaries: Vec<StoreId>,
    /// When a map last named a primary that the one before may have lacked.
    grown_micros: Option<u64>,
    /// When it first asked a node for all keys without a map. That round may still be under way.
    first_asked_micros: Option<u64>,
    /// When it was first refused since its last map.
    pub(super) first_refused_micros: Option<u64>,
    pub(super) refused_micros: u64,
    is_refused_here: bool,
}

impl Origin {
    /// Whether the last map gives its client no reason to ask a node.
    pub(super) fn omits(&self, node: StoreId) -> bool {
        self.map.is_some() && self.primaries.binary_search(&node).is_err()
    }

    /// Whether a round may still be under way with a map that lacks a primary of the last one.
    pub(super) fn has_just_grown(&self, now_micros: u64) -> bool {
        self.grown_micros.is_some_and(|micros| is_recent(micros, now_micros))
    }

    /// The earliest time at which the client may have got its map.
    pub(super) fn map_micros(&self, client: &Client, now_micros: u64) -> u64 {
        match self.map {
            // Probably a plain client, which has no map, and must be served while leaders stay.
            None => {
                let earliest_micros = now_micros.saturating_sub(limits::PAUSE_MICROS_MAX);
                client.connected_micros.min(self.first_asked_micros.unwrap_or(u64::MAX).max(earliest_micros))
            }
            Some(_) if client.reloads_before_rounds() && is_recent(self.fetched_micros, now_micros) => self.fetched_micros,
            Some(_) => client.checked_micros.min(self.fetched_micros),
        }
    }

    /// The same, if a client reloads when it is told to. A script that asks a fixed list of nodes never does, and must not be refused for ever.
    pub(super) fn warned_micros(&self, client: &Client, now_micros: u64) -> u64 {
        // One refusal for each round suffices. The node that gave it goes on refusing the origin's other clients.
        let is_left_to_other = !self.is_refused_here && is_recent(self.refused_micros, now_micros);
        let refused_micros = if is_left_to_other { self.refused_micros } else { client.checked_micros.min(self.refused_micros) };
        self.map_micros(client, now_micros).max(refused_micros)
    }
}

fn is_recent(micros: u64, now_micros: u64) -> bool {
    now_micros < micros + limits::SETTLE_MICROS
}

/// The origins that were told something most recently.
#[derive(Debug, Default)]
pub(super) struct Origins(BTreeMap<Vec<u8>, Origin>);

impl Origins {
    pub(super) fn of(&self, client: &Client) -> Origin {
        self.0.get(&client.origin()).cloned().unwrap_or_default()
    }

    pub(super) fn note(&mut self, notice: &Notice, is_own: bool, micros: u64) {
        if self.0.len() >= limits::ORIGINS_MAX && !self.0.contains_key(&notice.origin) {
            let oldest = self
                .0
                .iter()
                .min_by_key(|(_, origin)| origin.fetched_micros.max(origin.refused_micros).max(origin.first_asked_micros.unwrap_or(0)));
            let name = oldest.map(|(name, _)| name.clone()).unwrap_or_default();
            self.0.remove(&name);
        }
        let origin = self.0.entry(notice.origin.clone()).or_default();
        match notice.told {
            // Two nodes that refuse at once must not each rely on the other.
            Told::ToReload if !is_own && origin.is_refused_here && is_recent(origin.refused_micros, micros) => {}
            Told::ToReload => {
                (origin.refused_micros, origin.is_refused_here) = (origin.refused_micros.max(micros), is_own);
                origin.first_refused_micros = origin.first_refused_micros.or(Some(micros));
            }
            Told::Part => origin.first_asked_micros = origin.first_asked_micros.or(Some(micros)),
            Told::Primaries | Told::AllNodes => {
                let had_unknown_map = origin.map.is_none() && origin.first_refused_micros.is_some();
                if had_unknown_map || notice.primaries.iter().any(|primary| origin.omits(*primary)) {
                    origin.grown_micros = origin.grown_micros.max(Some(micros));
                }
                (origin.map, origin.fetched_micros) = (Some(notice.told), origin.fetched_micros.max(micros));
                origin.primaries.clone_from(&notice.primaries);
                origin.first_refused_micros = None;
            }
        }
    }
}
