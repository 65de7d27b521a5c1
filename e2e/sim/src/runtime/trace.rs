//! The fingerprint of a run.

use std::hash::{DefaultHasher, Hash, Hasher};
use strata_node::host::PeerMessage;

/// A hash of everything that happened, in order: equal traces, equal runs.
#[derive(Default)]
pub(crate) struct Trace {
    hasher: DefaultHasher,
    steps: u64,
}

impl Trace {
    /// Adds a fact.
    pub(crate) fn note(&mut self, fact: impl Hash) {
        self.steps += 1;
        fact.hash(&mut self.hasher);
    }

    /// Adds messages.
    pub(crate) fn note_messages(&mut self, messages: &[PeerMessage]) {
        for message in messages {
            match message {
                PeerMessage::Raft { shard, from, to, bytes } => self.note((shard.0, from.0, to.0, &bytes[..])),
                PeerMessage::Received { shard, peer, term, index } => self.note((shard.0, peer.0, term, index)),
                PeerMessage::Health(notice) => self.note(notice),
                PeerMessage::History(check) => self.note(check),
                PeerMessage::Gone { shard, peer, epoch } => self.note((shard.0, peer.0, epoch.0)),
                PeerMessage::Archived { shard, index, hlc, .. } => self.note((shard.0, index, hlc.as_u64())),
                PeerMessage::Confirm { round, leads } | PeerMessage::Confirmed { round, leads } => {
                    self.note(*round);
                    leads.iter().for_each(|lead| self.note((lead.shard.0, lead.peer.0, lead.term)));
                }
                PeerMessage::Promise(promise) | PeerMessage::Promised(promise) => self.note((promise.lead.shard.0, promise.hlc.as_u64())),
                PeerMessage::Gossip { wall_ms, routes, .. } => self.note((wall_ms, routes.len())),
                PeerMessage::Standing { time_ms, led, .. } => {
                    self.note(*time_ms);
                    led.iter().for_each(|led| self.note((led.shard.0, led.term, led.committed)));
                }
                PeerMessage::AskCommitted { round, shards } => self.note((*round, shards.len())),
                PeerMessage::Committed { round, led } => {
                    self.note(*round);
                    led.iter().for_each(|led| self.note((led.shard.0, led.term, led.committed)));
                }
                PeerMessage::ArchiveEnds { ends } => ends.iter().for_each(|(shard, end)| self.note((shard.0, end.index, end.term))),
                PeerMessage::OfArchive { message, .. } => self.note_messages(std::slice::from_ref(&**message)),
                PeerMessage::Fenced(fence) => self.note(*fence),
                PeerMessage::VolumesBehind { archived_until_ms } => self.note(*archived_until_ms),
                PeerMessage::CheckpointDue { shard, number }
                | PeerMessage::CheckpointAsk { shard, number, .. }
                | PeerMessage::CheckpointAnswer { shard, number, .. } => {
                    self.note((shard.0, number));
                }
                PeerMessage::SplitMade { child, point } => self.note((child.0, point.index)),
                PeerMessage::Tables { version, closed } => self.note((version, closed.len())),
                PeerMessage::Catalog { catalog, .. } => self.note(catalog.version),
                PeerMessage::Published(publication) | PeerMessage::PublishedIn { publication, .. } => self.note(&publication.channel),
            }
        }
    }

    /// The hash so far.
    pub(crate) fn hash(&self) -> u64 {
        self.hasher.finish()
    }

    /// How many facts there were.
    pub(crate) fn steps(&self) -> u64 {
        self.steps
    }
}
