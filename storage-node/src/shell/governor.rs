//! Keeps the process within its memory: the block cache lends to the account, and the allocator returns freed pages before they matter.
//!
//! jemalloc keeps freed pages for ten seconds, which is fast, and can double a node's size in a burst. So a thread watches the resident size,
//! more often the nearer it is to the limit. If returning those pages is not enough, the block cache gives up the rest.
//! Once it has no more, the memtables shrink and clients wait.

use super::runtime::threads::HostHandle;
use crate::{
    memory::{Account, Purpose, Usage},
    sizing::{BASE_BYTES, Plan},
};
use std::{
    sync::{Arc, LazyLock, Mutex, OnceLock, PoisonError},
    thread::park_timeout,
    time::Duration,
};
use strata_engine::tablet::CacheUsage;

/// Above this share of the limit, in percent, freed pages go back to the system.
const PURGE_PERCENT: u64 = 65;

/// Above this share the block cache shrinks, and below it the cache grows back.
const TARGET_PERCENT: u64 = 78;

/// Divides the budget of the memtables while the block cache has nothing left to lend.
const MEMTABLE_DIVISOR: u64 = 4;

/// How fast the process is assumed to grow at most, in bytes a millisecond.
const GROWTH_BYTES_PER_MILLI: u64 = 2 << 20;

/// The shortest and the longest pause between two checks, in milliseconds.
const PAUSE_MILLIS_MIN: u64 = 3;
const PAUSE_MILLIS_MAX: u64 = 250;

/// The program's allocator. `main` sets it, so that tools and tests which link this library keep their own.
pub static ALLOCATOR: OnceLock<&dyn Allocator> = OnceLock::new();

/// What the node asks of its allocator.
pub trait Allocator: Sync {
    /// The bytes that are allocated, and those that the allocator keeps resident.
    fn allocated_and_resident(&self) -> (u64, u64);
    /// Returns all freed pages to the system.
    fn purge(&self);
}

/// The memory that tablets share.
pub trait Caches: Send + Sync {
    /// What they take now.
    fn bytes(&self) -> u64;
    /// Sets the capacity of the block cache, and the budget of the memtables.
    fn resize(&self, bytes: u64, memtable_bytes: u64);
    /// The use of the block cache.
    fn usage(&self) -> CacheUsage;
}

#[cfg(feature = "disk")]
impl Caches for strata_engine::tablet::RocksTabletStore {
    fn bytes(&self) -> u64 {
        self.memory_bytes() as u64
    }

    fn resize(&self, bytes: u64, memtable_bytes: u64) {
        self.resize_block_cache(bytes as usize);
        self.resize_memtables(memtable_bytes as usize);
    }

    fn usage(&self) -> CacheUsage {
        self.block_cache_usage()
    }
}

/// Sizes the block cache.
pub struct Governor {
    plan: Plan,
    caches: Arc<dyn Caches>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    used_bytes: u64,
    /// What the block cache gives up for fragmentation, and for memory that is in no account.
    uncounted_bytes: u64,
    block_cache_bytes: u64,
}

impl Governor {
    /// The governor, and the account that it lends to.
    pub fn new(plan: Plan, caches: Arc<dyn Caches>) -> (Arc<Governor>, Account) {
        let governor = Arc::new(Governor { plan, caches, state: Mutex::default() });
        let lender = governor.clone();
        let lend = move |used_bytes: usize| lender.update(|state| state.used_bytes = used_bytes as u64);
        lend(0);
        (governor, Account::with_lender(plan.account_bytes as usize, Box::new(lend)))
    }

    /// Watches the resident size for as long as the process lives.
    pub fn watch(&self, account: &Account) {
        let measure = || Some(anonymous_bytes()? + socket_bytes(&account.usage()));
        loop {
            let mut resident = measure();
            if let Some(allocator) = ALLOCATOR.get().filter(|_| resident > Some(self.plan.limit_bytes / 100 * PURGE_PERCENT)) {
                allocator.purge();
                resident = measure();
            }
            park_timeout(Duration::from_millis(resident.map_or(PAUSE_MILLIS_MAX, |bytes| self.observe(account, bytes))));
        }
    }

    /// The memory of the node as of now.
    pub fn report(&self, host: &HostHandle) -> MemoryReport {
        let (allocated_bytes, resident_bytes) = ALLOCATOR.get().map(|allocator| allocator.allocated_and_resident()).unwrap_or_default();
        let usage = host.memory.usage();
        let used_bytes = usage.bytes.iter().sum::<usize>() as u64;
        let accounted_bytes = BASE_BYTES + used_bytes - socket_bytes(&usage) + self.caches.bytes() + host.record_cache.bytes();
        let block_cache_bytes = self.state.lock().unwrap_or_else(PoisonError::into_inner).block_cache_bytes;
        MemoryReport { plan: self.plan, usage, used_bytes, accounted_bytes, block_cache_bytes, allocated_bytes, resident_bytes }
    }

    /// The use of the block cache.
    pub fn block_cache_usage(&self) -> CacheUsage {
        self.caches.usage()
    }

    /// Takes a resident size, and returns the pause until the next check in milliseconds.
    fn observe(&self, account: &Account, resident_bytes: u64) -> u64 {
        let target = self.plan.limit_bytes / 100 * TARGET_PERCENT;
        let (excess, room) = (resident_bytes.saturating_sub(target), target.saturating_sub(resident_bytes));
        // The cache grows back slowly, since the resident size shows that only once it has filled.
        self.update(|state| {
            state.uncounted_bytes = (state.uncounted_bytes + excess).saturating_sub(room / 64).min(self.plan.block_cache_bytes_max);
        });
        let State { uncounted_bytes, block_cache_bytes, .. } = *self.state.lock().unwrap_or_else(PoisonError::into_inner);
        account.set_pressure(uncounted_bytes > 0 && self.is_least(block_cache_bytes));
        (room / GROWTH_BYTES_PER_MILLI).clamp(PAUSE_MILLIS_MIN, PAUSE_MILLIS_MAX)
    }

    fn is_least(&self, block_cache_bytes: u64) -> bool {
        block_cache_bytes == self.plan.block_cache_bytes(u64::MAX, 0)
    }

    fn update(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut state);
        let bytes = self.plan.block_cache_bytes(state.used_bytes, state.uncounted_bytes);
        if std::mem::replace(&mut state.block_cache_bytes, bytes) != bytes {
            let divisor = if self.is_least(bytes) { MEMTABLE_DIVISOR } else { 1 };
            self.caches.resize(bytes, self.plan.memtable_bytes_max / divisor);
        }
    }
}

fn socket_bytes(usage: &Usage) -> u64 {
    usage.bytes[Purpose::Sockets as usize] as u64
}

/// The resident memory without the pages of the program's file, which the kernel can drop.
fn anonymous_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    // Sandboxes such as gVisor tell only the total.
    let line = ["RssAnon:", "VmRSS:"].into_iter().find_map(|name| status.lines().find_map(|line| line.strip_prefix(name)))?;
    Some(line.split_whitespace().next()?.parse::<u64>().ok()? << 10)
}

/// What `INFO memory` and the metrics show.
pub struct MemoryReport {
    pub(super) plan: Plan,
    pub(super) usage: Usage,
    used_bytes: u64,
    /// The account, the caches, the memtables and the base together.
    pub(super) accounted_bytes: u64,
    pub(super) block_cache_bytes: u64,
    pub(super) allocated_bytes: u64,
    resident_bytes: u64,
}

impl MemoryReport {
    /// The fields of `INFO memory`.
    pub fn info(&self) -> Vec<(&'static str, u64)> {
        static NAMES: LazyLock<Vec<String>> =
            LazyLock::new(|| Purpose::ALL.iter().map(|purpose| format!("memory_account_{}", purpose.name())).collect());
        let mut fields = vec![("memory_account_capacity", self.plan.account_bytes), ("memory_account_used", self.used_bytes)];
        fields.extend(NAMES.iter().zip(self.usage.bytes).map(|(name, bytes)| (name.as_str(), bytes as u64)));
        fields.extend([
            ("memory_account_waiting", self.usage.waiting as u64),
            ("memory_accounted", self.accounted_bytes),
            ("block_cache_capacity", self.block_cache_bytes),
            ("allocator_allocated", self.allocated_bytes),
            ("allocator_resident", self.resident_bytes),
        ]);
        fields
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::Pool;
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
    use strata_node_api::sizing::Budgets;

    /// A block cache that is always full.
    impl Caches for AtomicU64 {
        fn bytes(&self) -> u64 {
            self.load(Relaxed)
        }

        fn resize(&self, bytes: u64, _: u64) {
            self.store(bytes, Relaxed);
        }

        fn usage(&self) -> CacheUsage {
            CacheUsage { used_bytes: self.bytes(), ..CacheUsage::default() }
        }
    }

    #[test]
    fn the_block_cache_makes_room_for_the_account_and_for_uncounted_memory_and_grows_back() {
        let (plan, cache) = (Plan::new(128 << 20, Budgets::of_memory(128 << 20)), Arc::new(AtomicU64::new(0)));
        let ((governor, account), full) = (Governor::new(plan, cache.clone()), plan.block_cache_bytes_max);
        let mut reservation = account.reserve(Purpose::Replication);
        reservation.resize(account.capacity_bytes());
        assert!((1..full / 3).contains(&cache.bytes()));
        drop(reservation);
        assert_eq!(cache.bytes(), full);
        assert_eq!(governor.observe(&account, plan.limit_bytes), PAUSE_MILLIS_MIN);
        assert!(cache.bytes() < full / 2);
        let _first = account.reserve_in(Pool::Replies).with_bytes(1 << 20);
        let admits_second = || account.reserve_in(Pool::Replies).try_reach(1 << 20);
        assert!(admits_second(), "the cache has more to give");
        governor.observe(&account, plan.limit_bytes);
        assert!(!admits_second());
        assert!((0..100).all(|_| governor.observe(&account, plan.limit_bytes / 2) > PAUSE_MILLIS_MIN));
        assert_eq!((cache.bytes(), admits_second()), (full, true));
    }
}
