//! Member 1 of three returns to a shard that has elected a leader at entry 6, in term 6.

use super::*;
use crate::{
    descriptor::APPLIED_KEY,
    host::{
        Effect, Host,
        testing::{host_with_voters, tick},
    },
};
use strata_base::Hlc;
use strata_engine::tablet::{TabletChange, TabletFamily};
use strata_node_api::{NodeAddress, Recovery};

const SHARD: ShardId = ShardId(1);
const PEER: StoreId = StoreId(2);

fn replica(host: &mut Host<()>) -> &mut Replica<()> {
    host.first_loop_mut().replicas.get_mut(&SHARD).expect("it is there")
}

fn connected(voters: u64) -> Host<()> {
    let mut host = host_with_voters(voters);
    host.state_mut().checked_peers.extend([StoreId(1), PEER]);
    host
}

/// Its last entry is far ahead, so only its term history tells of entry 6.
fn leader() -> Host<()> {
    let mut host = connected(1);
    (1..=40).for_each(|nth| drop(tick(&mut host, 50 * nth)));
    let Replica { applied, tablet, .. } = replica(&mut host);
    assert_eq!(applied.term, 6);
    applied.index = 900;
    let ahead = TabletChange::Put(TabletFamily::System, Bytes::from_static(APPLIED_KEY), applied.encode());
    tablet.as_ref().expect("it has one").write(vec![ahead]).expect("memory takes it");
    host
}

/// It has applied entry 6 in this term.
fn returning(term: u64) -> Host<()> {
    let (mut host, (zone, peer, client_host)) = (connected(3), Default::default());
    host.state_mut().nodes = vec![NodeAddress { store: PEER, zone, peer, client_host, plain_port: 1, cluster_port: 2 }];
    let applied = &mut replica(&mut host).applied;
    (applied.index, applied.term) = (6, term);
    host
}

/// Hands over the check that one host has queued.
fn deliver(from: &mut Host<()>, to: &mut Host<()>) {
    from.env().send_queued();
    for effect in std::mem::take(&mut from.env().effects) {
        let Effect::Send { messages, .. } = effect else { continue };
        for message in messages {
            if let PeerMessage::History(check) = message {
                to.shards().with_replica(SHARD, |replica, cx| on_check(replica, cx, PEER, check));
            }
        }
    }
}

fn is_kept(host: &mut Host<()>) -> bool {
    replica(host).recovery.is_diverged && host.report().integrity.damaged.iter().any(|damaged| damaged.reason.contains(KEPT))
}

#[test]
fn a_snapshot_of_another_history_stops_the_replica() {
    for (term, is_diverged) in [(6, false), (5, true), (7, true)] {
        let (mut host, tablet) = (returning(term), replica(&mut leader()).tablet.clone().expect("it has one"));
        host.shards().on_snapshot_arrived(SHARD, PeerId(1), PeerId(1), &Bytes::new(), tablet);
        assert_eq!(is_kept(&mut host), is_diverged, "term {term}");
    }
}

#[test]
fn a_removed_replica_goes_only_if_the_leader_has_its_writes_or_was_recovered() {
    for (term, is_recovered, goes) in [(6, false, true), (5, false, false), (5, true, true)] {
        let (mut host, mut leader) = (returning(term), leader());
        let recovery = Recovery { shard: SHARD, shard_epoch: Epoch(9), last_write: Hlc::ZERO, fork: None };
        replica(&mut leader).descriptor.as_mut().expect("it has one").recoveries.extend(is_recovered.then_some(recovery));
        host.shards().notice_removal(SHARD, Epoch(9), 6);
        assert!(!replica(&mut host).raft.is_removed());
        deliver(&mut host, &mut leader);
        deliver(&mut leader, &mut host);
        assert_eq!((replica(&mut host).raft.is_removed(), is_kept(&mut host)), (goes, !goes), "term {term}");
    }
}

#[test]
fn a_leader_that_never_answers_delays_a_removal_only_for_a_while() {
    let mut host = returning(6);
    for nth in 0..=QUESTIONS_MAX {
        host.env().tick += limits::GOSSIP_TICKS;
        host.shards().notice_removal(SHARD, Epoch(9), 6);
        assert_eq!(replica(&mut host).raft.is_removed(), nth == QUESTIONS_MAX);
    }
}

#[test]
fn the_stored_mark_keeps_its_format() {
    assert_eq!((LogState::Diverged as u8, &encode(PeerId(1025))[..]), (5, &[0, 0, 0, 0, 0, 0, 4, 1][..]));
}
