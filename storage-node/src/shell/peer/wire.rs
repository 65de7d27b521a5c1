//! Between the host's messages and those of the protocol.

use crate::{
    host::{
        DiskGossip, Health, HealthNotice, HeardSighting, HistoryCheck, KeeperAnswer, LeadTerm, Led, NotDone, Outcome, PeerMessage, Promise,
        ShardSize, SyncGossip,
    },
    limits,
    pipeline::retry::Tag,
    routes::Route,
    shell::proto::{self, checkpoint_answer::State, message::Kind},
};
use bytes::{Bytes, BytesMut};
use std::sync::Arc;
use strata_archive::{
    Cut,
    format::{layout::LifeId, log_object::LogPlace},
    retention::Horizon,
    write::log::Fence,
};
use strata_base::{ArchiveEpoch, Epoch, Hlc, IncarnationId, PeerId, ShardId, SlotRange, StoreId};
use strata_engine::log::sync_history::SyncPoint;
use strata_kv::{
    ErrorReply, Reply, RequestId,
    protocol::{publication::Publication, reply_codec},
};
use strata_node_api::SplitPoint;

/// Wall clocks from here on are none: the hybrid clock has 48 bits for milliseconds since the Unix epoch.
const WALL_MS_END: u64 = 1 << 48;

/// A message, for the wire.
pub fn to_wire(message: PeerMessage) -> proto::Message {
    let kind = match message {
        PeerMessage::OfArchive { epoch, message } => return proto::Message { archive_epoch: epoch.0, ..to_wire(*message) },
        PeerMessage::Raft { shard, from, to, bytes } => Kind::Raft(proto::Raft { shard: shard.0, from: from.0, to: to.0, message: bytes }),
        PeerMessage::Gone { shard, peer, epoch } => Kind::Gone(proto::Gone { shard: shard.0, peer: peer.0, epoch: epoch.0 }),
        PeerMessage::Gossip { wall_ms, routes, life, registered, sighting, horizon, log_objects } => {
            let routes = Bytes::from(serde_json::to_vec(&routes).expect("routes are plain data"));
            let registered = registered.map(|lives| proto::Registered { lives: lives.into_iter().map(|life| life.0).collect() });
            Kind::Gossip(proto::Gossip {
                wall_ms,
                routes,
                life: life.0,
                registered,
                sighting: sighting.map(sighting_to_wire),
                floor_ms: horizon.earliest_ms(),
                window_ms: if horizon.backups_ms.is_empty() { 0 } else { horizon.floor_ms },
                backups_ms: horizon.backups_ms,
                log_objects,
            })
        }
        PeerMessage::Received { shard, peer, term, index } => Kind::Received(proto::Received { shard: shard.0, peer: peer.0, term, index }),
        PeerMessage::Standing { time_ms, led, syncs, disk, sizes } => Kind::Standing(standing_to_wire(time_ms, led, syncs, disk, sizes)),
        PeerMessage::Health(notice) => Kind::ReplicaHealth(health_to_wire(notice)),
        PeerMessage::History(check) => Kind::HistoryCheck(history_to_wire(check)),
        PeerMessage::Confirm { round, leads } => Kind::Confirm(leads_to_wire(round, leads)),
        PeerMessage::Confirmed { round, leads } => Kind::Confirmed(leads_to_wire(round, leads)),
        PeerMessage::Promise(promise) => Kind::Promise(promise_to_wire(promise)),
        PeerMessage::Promised(promise) => Kind::Promised(promise_to_wire(promise)),
        PeerMessage::AskCommitted { round, shards } => {
            Kind::AskCommitted(proto::AskCommitted { round, shards: shards.into_iter().map(|shard| shard.0).collect() })
        }
        PeerMessage::Committed { round, led } => {
            Kind::Committed(proto::Committed { round, led: led.into_iter().map(led_to_wire).collect() })
        }
        PeerMessage::Archived { shard, index, hlc, anchor } => Kind::Archived(archived_to_wire(shard, index, hlc, anchor)),
        PeerMessage::ArchiveEnds { ends } => {
            Kind::ArchiveEnds(proto::ArchiveEnds { ends: ends.into_iter().map(|(shard, end)| end_to_wire(shard, end)).collect() })
        }
        PeerMessage::VolumesBehind { archived_until_ms } => {
            Kind::VolumesBehind(proto::VolumesBehind { archived_until_ms, is_taken_over: None })
        }
        PeerMessage::Fenced(fence) => Kind::Fenced(proto::Fenced { is_taken_over: fence == Fence::TakenOver }),
        PeerMessage::CheckpointDue { shard, number } => Kind::CheckpointDue(proto::CheckpointDue { shard: shard.0, number }),
        PeerMessage::CheckpointAsk { shard, number, min_index } => {
            Kind::CheckpointAsk(proto::CheckpointAsk { shard: shard.0, number, min_index })
        }
        PeerMessage::CheckpointAnswer { shard, number, answer } => {
            Kind::CheckpointAnswer(proto::CheckpointAnswer { shard: shard.0, number, state: answer_to_wire(answer) })
        }
        PeerMessage::Published(Publication { is_sharded, channel, message }) => {
            Kind::Published(proto::Publication { is_sharded, channel, message })
        }
        PeerMessage::PublishedIn { table, publication: Publication { is_sharded, channel, message } } => {
            let publication = Some(proto::Publication { is_sharded, channel, message });
            Kind::PublishedIn(proto::PublishedIn { table, publication })
        }
        PeerMessage::SplitMade { child, point: SplitPoint { index, term, hlc } } => {
            Kind::SplitMade(proto::SplitMade { child: child.0, index, term, hlc: hlc.as_u64() })
        }
        PeerMessage::Tables { version, closed } => {
            Kind::Tables(proto::Tables { version, closed: closed.into_iter().map(|shard| shard.0).collect() })
        }
        PeerMessage::Catalog { incarnation, catalog } => {
            let json = serde_json::to_vec(&*catalog).expect("a catalog is plain data").into();
            Kind::Catalog(proto::Catalog { incarnation: incarnation.0, json })
        }
    };
    proto::Message { archive_epoch: 0, kind: Some(kind) }
}

/// A message from the wire; `None` for one that this build does not know or that makes no sense, which counts as lost.
pub fn from_wire(message: proto::Message) -> Option<PeerMessage> {
    Some(kind_from_wire(message.kind?)?.of_archive(ArchiveEpoch(message.archive_epoch)))
}

fn kind_from_wire(kind: Kind) -> Option<PeerMessage> {
    Some(match kind {
        Kind::Raft(raft) => {
            PeerMessage::Raft { shard: ShardId(raft.shard), from: PeerId(raft.from), to: PeerId(raft.to), bytes: raft.message }
        }
        Kind::Gone(gone) => PeerMessage::Gone { shard: ShardId(gone.shard), peer: PeerId(gone.peer), epoch: Epoch(gone.epoch) },
        Kind::Gossip(gossip) if gossip.wall_ms >= WALL_MS_END => return None,
        Kind::Gossip(gossip) => {
            let routes: Vec<Route> = serde_json::from_slice(&gossip.routes).ok()?;
            let registered = gossip.registered.map(|registered| registered.lives.into_iter().map(LifeId).collect());
            let sighting = gossip.sighting.map(sighting_from_wire);
            let horizon = Horizon { floor_ms: gossip.floor_ms.max(gossip.window_ms), backups_ms: gossip.backups_ms };
            PeerMessage::Gossip {
                wall_ms: gossip.wall_ms,
                routes,
                life: LifeId(gossip.life),
                registered,
                sighting,
                horizon,
                log_objects: gossip.log_objects,
            }
        }
        Kind::Standing(standing) if standing.time_ms.is_some_and(|time_ms| time_ms >= WALL_MS_END) => return None,
        Kind::Standing(standing) => standing_from_wire(standing),
        Kind::Received(proto::Received { shard, peer, term, index }) => {
            PeerMessage::Received { shard: ShardId(shard), peer: PeerId(peer), term, index }
        }
        Kind::ReplicaHealth(notice) => PeerMessage::Health(health_from_wire(notice)?),
        Kind::HistoryCheck(check) => PeerMessage::History(history_from_wire(check)),
        Kind::AskCommitted(asked) => {
            PeerMessage::AskCommitted { round: asked.round, shards: asked.shards.into_iter().map(ShardId).collect() }
        }
        Kind::Committed(told) => PeerMessage::Committed { round: told.round, led: told.led.into_iter().map(led_from_wire).collect() },
        Kind::Confirm(asked) => PeerMessage::Confirm { round: asked.round, leads: leads_from_wire(asked) },
        Kind::Confirmed(answer) => PeerMessage::Confirmed { round: answer.round, leads: leads_from_wire(answer) },
        Kind::Promise(promise) => PeerMessage::Promise(promise_from_wire(promise)),
        Kind::Promised(promise) => PeerMessage::Promised(promise_from_wire(promise)),
        Kind::Archived(proto::Archived { shard, index, hlc, anchor }) => {
            PeerMessage::Archived { shard: ShardId(shard), index, hlc: Hlc::from_u64(hlc), anchor: LogPlace::from_bytes(anchor) }
        }
        Kind::ArchiveEnds(told) => PeerMessage::ArchiveEnds { ends: told.ends.into_iter().map(end_from_wire).collect() },
        Kind::Fenced(proto::Fenced { is_taken_over })
        | Kind::VolumesBehind(proto::VolumesBehind { is_taken_over: Some(is_taken_over), .. }) => {
            PeerMessage::Fenced(if is_taken_over { Fence::TakenOver } else { Fence::Superseded })
        }
        Kind::VolumesBehind(told) => PeerMessage::VolumesBehind { archived_until_ms: told.archived_until_ms },
        Kind::CheckpointDue(due) => PeerMessage::CheckpointDue { shard: ShardId(due.shard), number: due.number },
        Kind::CheckpointAsk(ask) => PeerMessage::CheckpointAsk { shard: ShardId(ask.shard), number: ask.number, min_index: ask.min_index },
        Kind::CheckpointAnswer(told) => {
            PeerMessage::CheckpointAnswer { shard: ShardId(told.shard), number: told.number, answer: answer_from_wire(told.state)? }
        }
        Kind::Published(proto::Publication { is_sharded, channel, message }) => {
            PeerMessage::Published(Publication { is_sharded, channel, message })
        }
        Kind::PublishedIn(told) => {
            let proto::Publication { is_sharded, channel, message } = told.publication?;
            PeerMessage::PublishedIn { table: told.table, publication: Publication { is_sharded, channel, message } }
        }
        Kind::SplitMade(proto::SplitMade { child, index, term, hlc }) => {
            PeerMessage::SplitMade { child: ShardId(child), point: SplitPoint { index, term, hlc: Hlc::from_u64(hlc) } }
        }
        Kind::Tables(told) => PeerMessage::Tables { version: told.version, closed: told.closed.into_iter().map(ShardId).collect() },
        Kind::Catalog(told) => PeerMessage::Catalog {
            incarnation: IncarnationId(told.incarnation),
            catalog: Arc::new(serde_json::from_slice(&told.json).ok()?),
        },
    })
}

fn health_to_wire(HealthNotice { shard, from, to, health, gives_up }: HealthNotice) -> proto::ReplicaHealth {
    let health = match health {
        Health::Sound => proto::replica_health::Health::Sound,
        Health::Damaged => proto::replica_health::Health::Damaged,
        Health::Repairing => proto::replica_health::Health::Repairing,
        Health::LogDamaged => proto::replica_health::Health::LogDamaged,
    };
    proto::ReplicaHealth { shard: shard.0, from: from.0, to: to.0, health: health.into(), gives_up }
}

fn health_from_wire(proto::ReplicaHealth { shard, from, to, health, gives_up }: proto::ReplicaHealth) -> Option<HealthNotice> {
    let health = match health.try_into().ok()? {
        proto::replica_health::Health::Sound => Health::Sound,
        proto::replica_health::Health::Damaged => Health::Damaged,
        proto::replica_health::Health::Repairing => Health::Repairing,
        proto::replica_health::Health::LogDamaged => Health::LogDamaged,
    };
    Some(HealthNotice { shard: ShardId(shard), from: PeerId(from), to: PeerId(to), health, gives_up })
}

fn history_to_wire(HistoryCheck { shard, peer, recovery, index, term, is_diverged }: HistoryCheck) -> proto::HistoryCheck {
    proto::HistoryCheck { shard: shard.0, peer: peer.0, recovery: recovery.0, index, term, is_diverged }
}

fn history_from_wire(proto::HistoryCheck { shard, peer, recovery, index, term, is_diverged }: proto::HistoryCheck) -> HistoryCheck {
    HistoryCheck { shard: ShardId(shard), peer: PeerId(peer), recovery: Epoch(recovery), index, term, is_diverged }
}

fn answer_to_wire(answer: KeeperAnswer) -> Option<State> {
    match answer {
        KeeperAnswer::Working(progress) => Some(State::Working(serde_json::to_vec(&progress).expect("progress is plain data").into())),
        KeeperAnswer::Offer(document) => Some(State::Offer(document)),
        KeeperAnswer::Declined => None,
    }
}

fn answer_from_wire(state: Option<State>) -> Option<KeeperAnswer> {
    Some(match state {
        Some(State::Working(json)) => KeeperAnswer::Working(serde_json::from_slice(&json).ok()?),
        Some(State::Offer(document)) => KeeperAnswer::Offer(document),
        None => KeeperAnswer::Declined,
    })
}

pub(super) fn slots_to_wire(slots: SlotRange) -> u32 {
    u32::from(slots.first()) << 16 | u32::from(slots.last())
}

pub(super) fn slots_from_wire(slots: u32) -> Option<SlotRange> {
    SlotRange::new((slots >> 16) as u16, slots as u16)
}

pub(super) fn tag_to_wire(Tag { id: RequestId { connection, batch, number, sent_ms }, is_retry }: Tag) -> proto::Tag {
    proto::Tag { connection, batch, number: number.into(), sent_ms, is_retry }
}

pub(super) fn tag_from_wire(proto::Tag { connection, batch, number, sent_ms, is_retry }: proto::Tag) -> Tag {
    Tag { id: RequestId { connection, batch, number: number as u16, sent_ms }, is_retry }
}

fn standing_to_wire(time_ms: Option<u64>, led: Vec<Led>, syncs: SyncGossip, disk: DiskGossip, sizes: Vec<ShardSize>) -> proto::Standing {
    let size = |ShardSize { shard, last_slot, bytes }| proto::ShardSize { shard: shard.0, last_slot: last_slot.into(), bytes };
    let sizes = sizes.into_iter().map(size).collect();
    let DiskGossip { sync_micros, is_slow: is_disk_slow } = disk;
    let point = |SyncPoint { boot, number }| proto::SyncPoint { boot, number };
    let (sender_sync, receiver_sync) = (syncs.sender.map(point), syncs.receiver.map(point));
    proto::Standing {
        time_ms,
        led: led.into_iter().map(led_to_wire).collect(),
        sender_sync,
        receiver_sync,
        sync_micros,
        is_disk_slow,
        sizes,
    }
}

fn standing_from_wire(standing: proto::Standing) -> PeerMessage {
    let point = |proto::SyncPoint { boot, number }| SyncPoint { boot, number };
    let syncs = SyncGossip { sender: standing.sender_sync.map(point), receiver: standing.receiver_sync.map(point) };
    let disk = DiskGossip { sync_micros: standing.sync_micros, is_slow: standing.is_disk_slow };
    let size = |proto::ShardSize { shard, last_slot, bytes }| {
        Some(ShardSize { shard: ShardId(shard), last_slot: last_slot.try_into().ok()?, bytes })
    };
    let sizes = standing.sizes.into_iter().filter_map(size).collect();
    PeerMessage::Standing { time_ms: standing.time_ms, led: standing.led.into_iter().map(led_from_wire).collect(), syncs, disk, sizes }
}

fn led_to_wire(led: Led) -> proto::Led {
    proto::Led { shard: led.shard.0, term: led.term, committed: led.committed }
}

fn led_from_wire(led: proto::Led) -> Led {
    Led { shard: ShardId(led.shard), term: led.term, committed: led.committed }
}

fn archived_to_wire(shard: ShardId, index: u64, hlc: Hlc, anchor: Option<LogPlace>) -> proto::Archived {
    proto::Archived { shard: shard.0, index, hlc: hlc.as_u64(), anchor: anchor.map(LogPlace::to_bytes).unwrap_or_default() }
}

fn end_to_wire(shard: ShardId, end: Cut) -> proto::ArchiveEnd {
    let Cut { fork_epoch, index, term, hlc } = end;
    proto::ArchiveEnd { shard: shard.0, fork_epoch, index, term, hlc: hlc.as_u64() }
}

fn end_from_wire(end: proto::ArchiveEnd) -> (ShardId, Cut) {
    let proto::ArchiveEnd { shard, fork_epoch, index, term, hlc } = end;
    (ShardId(shard), Cut { fork_epoch, index, term, hlc: Hlc::from_u64(hlc) })
}

fn sighting_to_wire(sighting: HeardSighting) -> proto::Sighting {
    let HeardSighting { incarnation, beat, stood_ms, age_ms } = sighting;
    proto::Sighting { incarnation: incarnation.0, beat, stood_ms, age_ms }
}

fn sighting_from_wire(sighting: proto::Sighting) -> HeardSighting {
    let proto::Sighting { incarnation, beat, stood_ms, age_ms } = sighting;
    HeardSighting { incarnation: IncarnationId(incarnation), beat, stood_ms, age_ms }
}

fn promise_to_wire(Promise { lead: LeadTerm { shard, peer, term }, hlc }: Promise) -> proto::Promise {
    proto::Promise { shard: shard.0, peer: peer.0, term, hlc: hlc.as_u64() }
}

fn promise_from_wire(proto::Promise { shard, peer, term, hlc }: proto::Promise) -> Promise {
    Promise { lead: LeadTerm { shard: ShardId(shard), peer: PeerId(peer), term }, hlc: Hlc::from_u64(hlc) }
}

fn leads_to_wire(round: u64, leads: Vec<LeadTerm>) -> proto::Leads {
    let leads = leads.into_iter().map(|lead| proto::Lead { shard: lead.shard.0, peer: lead.peer.0, term: lead.term }).collect();
    proto::Leads { round, leads }
}

fn leads_from_wire(leads: proto::Leads) -> Vec<LeadTerm> {
    leads.leads.into_iter().map(|lead| LeadTerm { shard: ShardId(lead.shard), peer: PeerId(lead.peer), term: lead.term }).collect()
}

/// The longest reply that a message between nodes can carry, in bytes.
const REPLY_BYTES_MAX: usize = limits::PEER_MESSAGE_BYTES_MAX - 64;

/// A reply, for the wire; an error in its place where it is too long, since that would end the stream for everybody.
fn encode_reply(reply: &Reply, bytes_max: usize) -> Bytes {
    let mut out = BytesMut::with_capacity(reply.size());
    reply_codec::encode(reply, &mut out);
    if out.len() > bytes_max {
        out.clear();
        reply_codec::encode(&Reply::Error(ErrorReply::REPLY_TOO_LARGE), &mut out);
    }
    out.freeze()
}

/// An outcome, for the wire.
pub fn outcome_to_wire(id: u64, outcome: &Outcome) -> proto::ForwardReply {
    use proto::not_done::Why;
    let outcome = match outcome {
        Outcome::Reply(reply) => proto::forward_reply::Outcome::Reply(encode_reply(reply, REPLY_BYTES_MAX)),
        Outcome::NotDone(why) => {
            let needed_bytes = if let NotDone::Memory { needed_bytes } = why { Some(*needed_bytes as u64) } else { None };
            let (why, leader) = match why {
                NotDone::NotLeader(leader) => (Why::NotLeader, leader.map_or(0, |store| store.0)),
                NotDone::Busy | NotDone::Memory { .. } => (Why::Busy, 0),
                NotDone::Deadline => (Why::Deadline, 0),
                NotDone::Stopped => (Why::Stopped, 0),
                NotDone::Frozen => (Why::Frozen, 0),
                NotDone::Loading => (Why::Loading, 0),
                NotDone::Overtaken => (Why::Overtaken, 0),
                NotDone::Untracked => (Why::Untracked, 0),
                NotDone::OneZone => (Why::OneZone, 0),
                NotDone::Held => (Why::Held, 0),
                NotDone::OtherSlots => (Why::OtherSlots, 0),
            };
            proto::forward_reply::Outcome::NotDone(proto::NotDone { why: why.into(), leader, needed_bytes })
        }
        Outcome::Unknown(reason) => proto::forward_reply::Outcome::Unknown((*reason).to_owned()),
    };
    proto::ForwardReply { id, outcome: Some(outcome) }
}

/// About how long a reply is on the wire, in bytes.
pub fn reply_size(reply: &proto::ForwardReply) -> usize {
    const OVERHEAD: usize = 32;
    OVERHEAD + if let Some(proto::forward_reply::Outcome::Reply(bytes)) = &reply.outcome { bytes.len() } else { 0 }
}

/// An outcome from the wire. What does not decode has an unknown outcome.
pub fn outcome_from_wire(reply: proto::ForwardReply) -> Outcome {
    use proto::not_done::Why;
    match reply.outcome {
        Some(proto::forward_reply::Outcome::Reply(bytes)) => match reply_codec::decode(bytes) {
            Some(reply) => Outcome::Reply(reply),
            None => Outcome::Unknown("the leader's reply does not decode"),
        },
        Some(proto::forward_reply::Outcome::NotDone(not_done)) => Outcome::NotDone(match not_done.why() {
            Why::NotLeader => NotDone::NotLeader((not_done.leader != 0).then_some(StoreId(not_done.leader))),
            Why::Busy => not_done.needed_bytes.map_or(NotDone::Busy, |bytes| NotDone::Memory { needed_bytes: bytes as usize }),
            Why::Deadline => NotDone::Deadline,
            Why::Stopped => NotDone::Stopped,
            Why::Frozen => NotDone::Frozen,
            Why::Loading => NotDone::Loading,
            Why::Overtaken => NotDone::Overtaken,
            Why::Untracked => NotDone::Untracked,
            Why::OneZone => NotDone::OneZone,
            Why::Held => NotDone::Held,
            Why::OtherSlots => NotDone::OtherSlots,
        }),
        Some(proto::forward_reply::Outcome::Unknown(_)) => Outcome::Unknown("the leader does not know its fate"),
        None => Outcome::Unknown("the leader's answer is of an unknown kind"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gossip(wall_ms: u64, routes: &'static [u8]) -> Option<PeerMessage> {
        let gossip = proto::Gossip { wall_ms, routes: Bytes::from_static(routes), life: 1, ..proto::Gossip::default() };
        from_wire(proto::Message { archive_epoch: 0, kind: Some(Kind::Gossip(gossip)) })
    }

    #[test]
    fn a_time_beyond_the_hybrid_clock_counts_as_lost() {
        let standing = |time_ms| {
            from_wire(proto::Message { archive_epoch: 0, kind: Some(Kind::Standing(proto::Standing { time_ms, ..Default::default() })) })
        };
        assert!(standing(None).is_some() && standing(Some(1_700_000_000_000)).is_some());
        assert_eq!(standing(Some(WALL_MS_END)), None);
    }

    #[test]
    fn a_fence_is_not_sent_as_the_message_that_halts_older_builds() {
        for message in [Fence::TakenOver, Fence::Superseded].map(PeerMessage::Fenced) {
            let sent = to_wire(message.clone());
            assert!(!matches!(sent.kind, Some(Kind::VolumesBehind(_))));
            assert_eq!(from_wire(sent), Some(message));
        }
    }

    #[test]
    fn a_reply_that_no_message_can_carry_becomes_an_error() {
        let decoded = |bytes_max| reply_codec::decode(encode_reply(&Reply::bulk("12345"), bytes_max));
        assert_eq!(decoded(10), Some(Reply::bulk("12345")));
        assert_eq!(decoded(9), Some(Reply::Error(ErrorReply::REPLY_TOO_LARGE)));
    }

    #[test]
    fn a_lack_of_memory_is_a_busy_shard_to_older_builds() {
        let outcome = Outcome::NotDone(NotDone::Memory { needed_bytes: 0 });
        let sent = outcome_to_wire(1, &outcome);
        assert!(matches!(&sent.outcome, Some(proto::forward_reply::Outcome::NotDone(told)) if told.why() == proto::not_done::Why::Busy));
        assert_eq!(outcome_from_wire(sent), outcome);
    }

    #[test]
    fn what_makes_no_sense_counts_as_lost() {
        assert!(gossip(1_700_000_000_000, b"[]").is_some());
        for wall_ms in [WALL_MS_END, 1 << 63, u64::MAX] {
            assert_eq!(gossip(wall_ms, b"[]"), None, "no clock shows {wall_ms}");
        }
        assert_eq!(gossip(1, b"{}"), None);
        assert_eq!(from_wire(proto::Message { archive_epoch: 0, kind: None }), None);
    }
}
