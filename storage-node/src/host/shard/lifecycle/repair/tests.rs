//! The decisions around a repair, on member 1 of three.

use super::*;
use crate::host::{Host, Restart, testing::host_with_voters};
use strata_base::{Epoch, ShardId, StoreId};
use strata_engine::EngineError;
use strata_raft_group::{RaftGroup, Start};

const SHARD: ShardId = ShardId(1);
const OTHER: PeerId = PeerId(3);

fn with<R>(host: &mut Host<()>, act: impl FnOnce(&mut Replica<()>, &mut LoopContext<'_, ()>) -> R) -> R {
    let mut turn = host.shards();
    let replica: &mut Replica<()> = turn.replicas.get_mut(&SHARD).expect("it is there");
    act(replica, &mut turn.cx)
}

/// Members 1 and 2 have elected one of them, and committed an entry that the tablet has not got. Member 3 is not heard.
fn led_by(leader: usize) -> Host<()> {
    let mut host = host_with_voters(3);
    host.state_mut().heard.insert(StoreId(2), 0);
    with(&mut host, |replica, cx| {
        let start = Start::empty(PeerId(2), replica.group.configuration().clone());
        let mut second = RaftGroup::new(cx.raft_settings(), start, cx.log_reader(SHARD)).expect("it starts");
        replica.group.set_pledged(false);
        let groups = [&mut replica.group, &mut second];
        groups[leader - 1].campaign();
        for step in 0..24 {
            let (from, to) = ((leader + 1 + step) % 2, (leader + step) % 2);
            if step == 12 {
                groups[from].beat();
            }
            let ready = groups[from].ready();
            groups[from].persisted(ready.number);
            for message in ready.messages.iter().chain(&ready.after_persist) {
                groups[to].receive(&message.bytes).expect("nothing is lost");
            }
        }
        assert!(groups[leader - 1].is_leader());
    });
    host
}

fn hear(replica: &mut Replica<()>, peer: PeerId, health: Health) {
    replica.damage.peers.entry(peer).or_default().health = health;
}

#[test]
fn a_leader_of_an_earlier_term_does_not_remove_a_replica_without_a_tablet() {
    let mut host = host_with_voters(3);
    let (epoch, term) = with(&mut host, |replica, cx| {
        replica.tablet = None;
        damage::note(replica, cx, "it does not open".to_owned());
        (0..limits::LEADERLESS_MILLIS).for_each(|_| replica.group.tick_without_campaign());
        (replica.descriptor.take().expect("it had one").epoch, replica.group.term())
    });
    for told in [term - 1, term] {
        host.shards().notice_removal(SHARD, epoch, told);
        assert_eq!(with(&mut host, |replica, _| replica.raft.is_removed()), told == term);
    }
}

#[test]
fn a_learner_that_was_removed_before_its_snapshot_goes() {
    let mut host = host_with_voters(3);
    with(&mut host, |replica, cx| {
        let group = RaftGroup::new(cx.raft_settings(), Start::awaiting_snapshot(PeerId(4)), cx.log_reader(SHARD));
        *replica = Replica::new(SHARD, group.expect("it starts"));
    });
    for (ticks, goes) in [(1, false), (limits::LEADERLESS_MILLIS, true)] {
        with(&mut host, |replica, _| (0..ticks).for_each(|_| replica.group.tick()));
        host.shards().notice_removal(SHARD, Epoch(9), 1);
        assert_eq!(with(&mut host, |replica, _| replica.raft.is_removed()), goes);
    }
}

#[test]
fn an_older_leader_is_asked_only_while_the_third_member_takes_entries() {
    for (is_heard, health, asks) in [(false, Health::Sound, false), (true, Health::Repairing, false), (true, Health::Damaged, true)] {
        let mut host = led_by(2);
        host.state_mut().heard.extend(is_heard.then_some((StoreId(3), 0)));
        with(&mut host, |replica, cx| {
            damage::note(replica, cx, "a bad block".to_owned());
            hear(replica, OTHER, health);
            (0..limits::REPAIR_UNANSWERED_TICKS).for_each(|_| tick(replica, cx));
            assert_eq!(replica.group.has_ready(), asks, "{health:?}");
        });
    }
}

#[test]
fn handovers_to_a_member_that_cannot_lead_seldom_hold_writes() {
    let mut host = led_by(1);
    host.state_mut().is_leaving = true;
    with(&mut host, |replica, cx| {
        hear(replica, PeerId(2), Health::Damaged);
        let mut held_ticks = 0;
        for now in 0..1_000 {
            cx.env.tick = now;
            replica.give_way(cx);
            replica.step_transfer(cx);
            held_ticks += u64::from(replica.raft.is_transferring());
        }
        assert_eq!(held_ticks, 5 * (limits::TRANSFER_TICKS + 1));
    });
}

#[test]
fn a_member_is_given_up_only_for_its_own_failures_and_between_transfers() {
    with(&mut led_by(1), |replica, _| {
        replica.look_around(0);
        hear(replica, OTHER, Health::Damaged);
        for is_rejected in [false, true] {
            for _ in 0..limits::REPAIR_ATTEMPTS_MAX {
                replica.repair.sending = Some((OTHER, 0));
                assert!(on_sent(replica, 0, (OTHER, 0), false, is_rejected));
            }
            assert_eq!(gives_up(replica, 0, OTHER), is_rejected);
        }
        replica.repair.sending = Some((OTHER, 0));
        assert!(!gives_up(replica, 0, OTHER));
    });
}

#[test]
fn a_snapshot_that_does_not_open_leaves_the_replica_with_its_vote_and_its_tablet() {
    with(&mut led_by(2), |replica, cx| {
        damage::note(replica, cx, "a bad block".to_owned());
        let result = Err(EngineError::Failed { doing: "cannot open a tablet", reason: "Input/output error".to_owned() });
        on_opened(replica, cx, Made { shard: SHARD, generation: 2, result });
        advance(replica, cx);
        assert_eq!((&replica.stopped, replica.group.role()), (&None, Role::Follower(Some(PeerId(2)))));
        assert!(replica.repair.is_replaying() && replica.group.has_ready(), "the skipped entry is delivered again");
    });
}

#[test]
fn a_failed_flush_stops_only_a_replica_that_nobody_can_repair() {
    for (voters, expected) in [(1, (true, Health::Sound)), (3, (false, Health::Damaged))] {
        let mut host = host_with_voters(voters);
        let generation = with(&mut host, |replica, _| replica.generation);
        host.shards().on_flushed(SHARD, generation, Err("Input/output error".to_owned()));
        assert_eq!(with(&mut host, |replica, _| (replica.stopped.is_some(), damage::health(replica))), expected);
    }
}

#[test]
fn a_shortage_is_no_damage() {
    with(&mut host_with_voters(3), |replica, cx| {
        for (error, is_damage) in [("Too many open files", false), ("Input/output error", true)] {
            damage::note(replica, cx, format!("cannot read 000007.sst: {error}"));
            assert_eq!(replica.damage.is_damaged(), is_damage);
        }
    });
}

#[test]
fn a_node_whose_flush_lacked_space_restarts_once_there_is_room() {
    for (cause, free_bytes, restarts) in [("No space left", 0, false), ("No space left", 1 << 39, true), ("I/O error", 1 << 39, false)] {
        let mut host = host_with_voters(3);
        let disk = &mut host.state_mut().disk;
        (disk.total_bytes, disk.free_bytes) = (1 << 40, free_bytes);
        let generation = with(&mut host, |replica, _| replica.generation);
        host.shards().on_flushed(SHARD, generation, Err(cause.to_owned()));
        host.env().tick = limits::REOPEN_TICKS;
        with(&mut host, |replica, cx| damage::reopen_if_room(replica, cx));
        assert_eq!(host.env().effects.iter().any(|effect| matches!(effect, Effect::Restart(Restart::Reopen))), restarts);
    }
}

#[test]
fn a_leader_that_cannot_apply_hands_over_to_a_damaged_member_and_seldom_campaigns() {
    with(&mut led_by(1), |replica, cx| {
        replica.look_around(0);
        [PeerId(2), OTHER].into_iter().for_each(|peer| hear(replica, peer, Health::Damaged));
        damage::on_failed_write(replica, cx, "Input/output error".to_owned());
        damage::tick(replica, cx);
        assert!(replica.raft.is_transferring());
        assert_eq!((0..limits::REPAIR_PAUSE_TICKS).filter(|now| damage::may_campaign(replica, *now)).count(), 1);
    });
}

#[test]
fn rotations_slow_down_until_a_calm() {
    let mut state = damage::DamageState::default();
    assert_eq!([0, 100, 300, 700, 1_500, 9_000].map(|now| state.pause_rotation(now)), [100, 200, 400, 800, 1_200, 100]);
}

#[test]
fn a_divergence_outlasts_its_record_in_the_log() {
    let mut host = host_with_voters(3);
    Arc::make_mut(&mut host.state_mut().identity).diverged.insert(SHARD);
    with(&mut host, |replica, cx| {
        crate::host::shard::lifecycle::divergence::load(replica, cx);
        assert!(replica.recovery.is_diverged);
    });
}
