//! What nodes say to each other.

use super::Target;
use crate::{
    Verdict,
    check::{exact, steady},
    meter::{FACTOR, bounded_by},
};
use bytes::Bytes;
use prost::Message;
use strata_archive::{Cut, format::layout::LifeId};
use strata_base::{Epoch, Hlc, IncarnationId, PeerId, ShardId, SlotRange, StoreId, TableId};
use strata_kv::{Reply, protocol::publication::Publication};
use strata_node::{
    clock::{ClusterClock, Moment},
    host::{DiskGossip, HeardSighting, HistoryCheck, KeeperAnswer, LeadTerm, Led, NotDone, Outcome, PeerMessage, Promise, ShardSize},
    routes::{Route, RouteTable, coverage::Notice},
    shell::{
        peer::{forward, wire},
        proto::{Envelope, FilePiece, ForwardReply, ForwardRequest, SnapshotFile, SnapshotHead, SnapshotPiece, snapshot_piece::Kind},
    },
};

pub(super) const ENVELOPES: Target = Target {
    name: "envelopes",
    from: "other nodes",
    sources: &["storage-node/src/shell/peer/wire.rs", "storage-node/src/routes.rs"],
    play: envelopes,
    samples: envelope_samples,
};

pub(super) const MAP_NOTICES: Target = Target {
    name: "map_notices",
    from: "other nodes",
    sources: &["storage-node/src/routes/coverage/clients.rs"],
    play: |bytes| exact(bytes, |bytes| Notice::decode(&bytes), |(notice, wall_ms)| notice.encode(*wall_ms)),
    samples: || {
        vec![(
            "all_nodes",
            [&[1][..], &1_700_000_000_000_u64.to_be_bytes()[..], &[0, 1][..], &[7; 8][..], &b"10.0.0.7 redis-py"[..]].concat(),
        )]
    },
};

pub(super) const FORWARD_REQUESTS: Target = Target {
    name: "forward_requests",
    from: "other nodes",
    sources: &[
        "storage-node/src/shell/peer/forward.rs",
        "storage-node/kv/src/connection/acl/rights.rs",
        "storage-node/kv/src/connection/acl/selector.rs",
    ],
    play: forward_requests,
    samples: forward_request_samples,
};

pub(super) const FORWARD_REPLIES: Target = Target {
    name: "forward_replies",
    from: "other nodes",
    sources: &["storage-node/src/shell/peer/wire.rs"],
    play: forward_replies,
    samples: forward_reply_samples,
};

pub(super) const SNAPSHOT_PIECES: Target = Target {
    name: "snapshot_pieces",
    from: "other nodes",
    sources: &["storage-node/src/shell/peer/snapshot/receive.rs"],
    play: |bytes| steady(bytes, |bytes| SnapshotPiece::decode(bytes).ok(), |piece| Bytes::from(piece.encode_to_vec())),
    samples: snapshot_samples,
};

fn envelopes(bytes: &[u8]) -> Verdict {
    let given = Bytes::copy_from_slice(bytes);
    let read = |bytes: Bytes| {
        let envelope = Envelope::decode(bytes).ok()?;
        let messages: Vec<PeerMessage> = envelope.messages.into_iter().filter_map(wire::from_wire).collect();
        Some((envelope.from, envelope.to, messages))
    };
    let Some((from, to, messages)) = bounded_by(FACTOR, bytes, || read(given)) else { return Verdict::Refused };
    heard(from, &messages);
    let written = Envelope { from, to, messages: messages.iter().cloned().map(wire::to_wire).collect() };
    assert_eq!(read(written.encode_to_vec().into()), Some((from, to, messages)), "messages read as they were written");
    Verdict::Taken
}

/// What a host does with gossip before it asks anything else.
fn heard(from: u64, messages: &[PeerMessage]) {
    let now = Moment { monotonic_ms: 1_000, wall_ms: 1_700_000_000_000 };
    let (mut clock, mut table) = (ClusterClock::new(now), RouteTable::default());
    for message in messages {
        match message {
            PeerMessage::Gossip { wall_ms, routes, .. } => {
                clock.hear(now, StoreId(from), *wall_ms);
                for route in routes {
                    table.learn(route);
                }
            }
            PeerMessage::Standing { time_ms, .. } => clock.hear_time(now, StoreId(from), *time_ms),
            _ => continue,
        }
        clock.now_ms(Moment { monotonic_ms: now.monotonic_ms + 100, ..now });
        clock.step(now);
    }
    assert!(clock.peek_ms(now) < 1 << 49, "a clock that was heard stays within what the hybrid clock holds");
    assert!(table.announced(b"").iter().all(|route| route.slots.first() <= route.slots.last()), "a range of slots is one");
}

fn forward_requests(bytes: &[u8]) -> Verdict {
    let given = Bytes::copy_from_slice(bytes);
    let Some(request) = bounded_by(FACTOR, bytes, || ForwardRequest::decode(given).ok()) else { return Verdict::Refused };
    let again = ForwardRequest::decode(&request.encode_to_vec()[..]);
    assert_eq!(again.ok().as_ref(), Some(&request));
    // A refusal is an answer, too.
    let _ = request.rights.map(|rights| strata_kv::connection::acl::Rights::decode(&rights));
    let _ = forward::call_of(request.arguments, request.database);
    Verdict::Taken
}

fn forward_replies(bytes: &[u8]) -> Verdict {
    let decode = |bytes: Bytes| {
        let reply = ForwardReply::decode(bytes).ok()?;
        Some((reply.id, wire::outcome_from_wire(reply)))
    };
    // Why nobody knows is a sentence of whoever says so.
    let encode = |(id, outcome): &(u64, Outcome)| match outcome {
        Outcome::Unknown(_) => wire::outcome_to_wire(*id, &Outcome::Unknown("")),
        known => wire::outcome_to_wire(*id, known),
    };
    steady(bytes, decode, |outcome| Bytes::from(encode(outcome).encode_to_vec()))
}

fn envelope_samples() -> Vec<(&'static str, Vec<u8>)> {
    let (shard, peer) = (ShardId(7), PeerId(2));
    let route = Route {
        shard,
        table: TableId(0),
        slots: SlotRange::ALL,
        epoch: Epoch(3),
        term: 9,
        leader: Some(StoreId(101)),
        stores: vec![StoreId(101), StoreId(102)],
    };
    let leads = vec![LeadTerm { shard, peer, term: 9 }, LeadTerm { shard: ShardId(8), peer: PeerId(5), term: 1 }];
    let registered = Some(vec![LifeId(11), LifeId(12)]);
    let gossip = |sighting| {
        let (routes, registered) = (vec![route.clone()], registered.clone());
        let horizon = strata_archive::retention::Horizon { floor_ms: 1_600_000_000_000, backups_ms: Vec::new() };
        PeerMessage::Gossip { wall_ms: 1_700_000_000_000, routes, life: LifeId(11), registered, sighting, horizon, log_objects: 0 }
    };
    let sighting = HeardSighting { incarnation: IncarnationId(1), beat: Some("a beat".into()), stood_ms: 60_000, age_ms: 5_000 };
    let end = Cut { fork_epoch: 0, index: 40, term: 9, hlc: Hlc::from_millis(1_700_000_000_000) };
    let publication = Publication { is_sharded: false, channel: "news".into(), message: "one".into() };
    let standing = |time_ms, led, disk, sizes| PeerMessage::Standing { time_ms, led, syncs: Default::default(), disk, sizes };
    let sizes = vec![ShardSize { shard, last_slot: 8_191, bytes: 1 << 30 }];
    let kinds = [
        ("raft", PeerMessage::Raft { shard, from: PeerId(1), to: peer, bytes: "a message of the group".into() }),
        ("gone", PeerMessage::Gone { shard, peer, epoch: Epoch(4) }),
        (
            "history_check",
            PeerMessage::History(HistoryCheck { shard, peer, recovery: Epoch(4), index: 40, term: 9, is_diverged: Some(true) }),
        ),
        ("gossip", gossip(None)),
        ("gossip_sighting", gossip(Some(sighting))),
        ("standing", standing(Some(1_700_000_000_000), vec![Led { shard, term: 9, committed: 40 }], DiskGossip::default(), Vec::new())),
        ("standing_guess", standing(None, Vec::new(), DiskGossip::default(), Vec::new())),
        ("standing_disk_sizes", standing(None, Vec::new(), DiskGossip { sync_micros: Some(200_000), is_slow: true }, sizes)),
        ("confirm", PeerMessage::Confirm { round: 1, leads: leads.clone() }),
        ("confirmed", PeerMessage::Confirmed { round: 1, leads }),
        ("archived", PeerMessage::Archived { shard, index: 40, hlc: Hlc::from_millis(1_700_000_000_000), anchor: None }),
        ("archive_ends", PeerMessage::ArchiveEnds { ends: vec![(shard, end)] }),
        ("published", PeerMessage::Published(publication.clone())),
        ("published_in", PeerMessage::PublishedIn { table: "features".into(), publication }),
        ("tables", PeerMessage::Tables { version: 4, closed: vec![shard] }),
        ("catalog", PeerMessage::Catalog { incarnation: IncarnationId(1), catalog: super::api::catalog().into() }),
        ("checkpoint_ask", PeerMessage::CheckpointAsk { shard, number: 3, min_index: 40 }),
        ("checkpoint_offer", PeerMessage::CheckpointAnswer { shard, number: 3, answer: KeeperAnswer::Offer("a document".into()) }),
        ("volumes_behind", PeerMessage::VolumesBehind { archived_until_ms: 1_700_000_000_000 }),
    ];
    let envelope = |messages: Vec<PeerMessage>| {
        Envelope { from: 101, to: 102, messages: messages.into_iter().map(wire::to_wire).collect() }.encode_to_vec()
    };
    let all = ("all", envelope(kinds.iter().map(|(_, message)| message.clone()).collect()));
    let later = PeerMessage::CheckpointAsk { shard, number: 3, min_index: 40 }.of_archive(strata_base::ArchiveEpoch(1_700_000_000));
    let promise = Promise { lead: LeadTerm { shard, peer, term: 9 }, hlc: end.hlc };
    let later = [("of_archive", later), ("promise", PeerMessage::Promise(promise)), ("promised", PeerMessage::Promised(promise))];
    kinds.into_iter().chain(later).map(|(name, message)| (name, envelope(vec![message]))).chain([all]).collect()
}

fn forward_request_samples() -> Vec<(&'static str, Vec<u8>)> {
    let request = |is_beside_queue, arguments: &[&'static str]| {
        let arguments = arguments.iter().map(|word| Bytes::from_static(word.as_bytes())).collect();
        ForwardRequest { id: 5, to: 102, shard: 7, is_beside_queue, arguments, database: 3, ..ForwardRequest::default() }.encode_to_vec()
    };
    vec![
        ("read", request(true, &["GET", "user:7"])),
        ("write", request(false, &["SET", "user:7", "Ada"])),
        ("ping", request(true, &["PING"])),
    ]
}

fn forward_reply_samples() -> Vec<(&'static str, Vec<u8>)> {
    [
        ("reply", Outcome::Reply(Reply::Array(vec![Reply::bulk("a"), Reply::Null]))),
        ("not_leader", Outcome::NotDone(NotDone::NotLeader(Some(StoreId(103))))),
        ("nobody_leads", Outcome::NotDone(NotDone::NotLeader(None))),
        ("busy", Outcome::NotDone(NotDone::Busy)),
        ("deadline", Outcome::NotDone(NotDone::Deadline)),
        ("stopped", Outcome::NotDone(NotDone::Stopped)),
        ("frozen", Outcome::NotDone(NotDone::Frozen)),
        ("unknown", Outcome::Unknown("the leader is stopping")),
    ]
    .into_iter()
    .map(|(name, outcome)| (name, wire::outcome_to_wire(9, &outcome).encode_to_vec()))
    .collect()
}

fn snapshot_samples() -> Vec<(&'static str, Vec<u8>)> {
    let files = vec![SnapshotFile { name: "000012.sst".to_owned(), bytes: 3 }, SnapshotFile { name: "CURRENT".to_owned(), bytes: 0 }];
    let message = "the message that announces it".into();
    let head = SnapshotHead { to: 102, shard: 7, from_peer: 1, to_peer: 2, message, files, source: String::new(), found: vec![] };
    // What an earlier attempt brought is not sent again.
    let resumed = SnapshotHead { source: "tablet-7-1".to_owned(), found: vec![0], ..head.clone() };
    let piece = FilePiece { file: 0, data: "abc".into(), checksum: crc32fast::hash(b"abc") };
    let encode = |kind| SnapshotPiece { kind: Some(kind) }.encode_to_vec();
    vec![("head", encode(Kind::Head(head))), ("resumed", encode(Kind::Head(resumed))), ("piece", encode(Kind::Piece(piece)))]
}
