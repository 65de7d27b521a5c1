//! The rules of the account.

use super::*;
use futures_util::FutureExt;
use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    task::{Context, Wake, Waker},
};

const MIB: usize = 1 << 20;

/// Its large lanes have a ceiling of 32 MiB and a floor of 8 MiB.
fn account() -> Account {
    Account::new(128 * MIB)
}

fn reaches(reservation: &mut Reservation, target: usize) -> bool {
    reservation.poll_reach(target, &mut Context::from_waker(Waker::noop())).is_ready()
}

#[derive(Default)]
struct Wakes(AtomicUsize);

impl Wake for Wakes {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Relaxed);
    }
}

#[test]
fn freed_memory_wakes_only_the_oldest_waiters_that_it_suffices_for() {
    let (account, wakes) = (account(), Arc::new(Wakes::default()));
    let (mut holder, waker) = (account.reserve_in(Pool::Replies).with_bytes(32 * MIB), Waker::from(wakes.clone()));
    let mut crowd: Vec<Reservation> = (0..1_000).map(|_| account.reserve_in(Pool::Replies)).collect();
    assert!(crowd.iter_mut().all(|one| one.poll_reach(MIB, &mut Context::from_waker(&waker)).is_pending()));
    holder.resize(30 * MIB);
    assert_eq!(wakes.0.load(Relaxed), 2);
    assert_eq!([2, 1, 0].map(|nth| reaches(&mut crowd[nth], MIB)), [false, true, true]);
    drop((holder, crowd));
    assert_eq!((account.used_bytes(), account.usage().waiting, account.is_short()), (0, 0, false));
}

#[test]
fn small_work_passes_large_work_and_does_not_starve_it() {
    let account = account();
    let [mut holder, mut huge, mut large, mut small] = [(); 4].map(|()| account.reserve_in(Pool::Replies));
    assert!(holder.try_reach(10 * MIB) && !reaches(&mut huge, 40 * MIB));
    assert!(!large.try_reach(MIB) && small.try_reach(10_000));
    drop(holder);
    assert!(reaches(&mut huge, 40 * MIB));
}

#[test]
fn only_small_work_and_the_node_use_the_headroom() {
    let account = account();
    let _node = account.reserve(Purpose::Transfers).with_bytes(100 * MIB);
    let fill = |bytes| {
        let one = || {
            let mut one = account.reserve_in(Pool::Replies);
            one.try_reach(bytes).then_some(one)
        };
        std::iter::from_fn(one).collect::<Vec<_>>()
    };
    let large = fill(MIB);
    assert_eq!((large.len(), fill(MIB / 16).len()), (12, 16 * 16));
    assert_eq!(account.reserve(Purpose::Scripts).try_grow(16 * MIB), Ok(()));
    assert_eq!(account.reserve(Purpose::Scripts).try_grow(17 * MIB), Err(Shortage::Busy));
}

#[test]
fn requests_that_grow_while_they_hold_memory_all_finish_within_the_capacity() {
    for seed in 0..5 {
        let (account, mut rng) = (account(), fastrand::Rng::with_seed(seed));
        let mut open: Vec<_> = (0..300).map(|_| (account.reserve_in(Pool::Requests), rng.usize(MIB..30 * MIB))).collect();
        while !open.is_empty() {
            let mut has_moved = false;
            rng.shuffle(&mut open);
            open.retain_mut(|(request, size)| {
                let next = (2 * request.bytes() + 16_000).min(*size);
                has_moved |= reaches(request, next);
                assert!(account.used_bytes() <= account.capacity_bytes(), "seed {seed}");
                request.bytes() < *size
            });
            assert!(has_moved || account.usage().waiting < open.len(), "seed {seed}: all wait for each other");
        }
    }
}

#[test]
fn a_full_account_leaves_each_pool_its_floor() {
    let account = account();
    let _requests = account.reserve_in(Pool::Requests).with_bytes(128 * MIB);
    for pool in [Pool::Replies, Pool::ForwardedReplies] {
        let mut first = account.reserve_in(pool);
        assert!(first.try_reach(9 * MIB) && !account.reserve_in(pool).try_reach(MIB));
    }
}

#[test]
fn a_cancelled_wait_holds_nothing_even_if_it_was_granted() {
    let account = account();
    let (holder, mut waiter) = (account.reserve(Purpose::Transfers).with_bytes(128 * MIB), account.reserve(Purpose::Scripts));
    let mut wait = Box::pin(waiter.grow(MIB));
    assert_eq!(wait.as_mut().now_or_never(), None);
    drop(holder);
    assert_eq!(account.used_bytes(), MIB);
    drop(wait);
    assert_eq!(account.used_bytes(), 0);
    assert_eq!(waiter.grow(129 * MIB).now_or_never(), Some(Err(Shortage::TooLarge { limit_bytes: 128 * MIB })));
}

#[test]
fn the_lender_hears_of_steps_and_not_of_jitter() {
    let told = Arc::new(Mutex::new(Vec::new()));
    let list = told.clone();
    let account = Account::with_lender(1_600, Box::new(move |bytes| list.lock().expect("nobody panics").push(bytes)));
    let mut reservation = account.reserve(Purpose::Replies);
    [1, 100, 101, 99, 101, 750, 660, 650, 0].into_iter().for_each(|bytes| reservation.resize(bytes));
    assert_eq!(*told.lock().expect("nobody panics"), [100, 200, 800, 700, 0]);
}

#[test]
fn promoted_reservations_alternate_with_the_others() {
    let (account, mut context) = (Account::new(3 << 20), std::task::Context::from_waker(std::task::Waker::noop()));
    let mut waiting: Vec<_> = "abcdXY".chars().map(|name| (name, account.reserve_in(Pool::Replies))).collect();
    waiting[4..].iter_mut().for_each(|(_, reservation)| reservation.promote());
    let holder = account.reserve_in(Pool::Replies).with_bytes(1 << 20);
    let mut next = || {
        let granted = waiting.iter_mut().position(|(_, reservation)| reservation.poll_reach(1 << 20, &mut context).is_ready())?;
        Some(waiting.remove(granted).0)
    };
    assert_eq!(next(), None);
    drop(holder);
    assert_eq!(std::iter::from_fn(next).collect::<String>(), "aXbYcd");
}
