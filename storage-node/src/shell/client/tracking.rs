//! Client-side caching: while a connection of a table tracks keys, its node asks every shard's leader which keys have changed.
//!
//! ```text
//! leader of each shard ─► changed keys ─► Trackers of the table ─► invalidations ─► Messages of each connection
//!                    no answer in time, or a leader that does not know the cursor ─► everything is invalidated
//! ```

use super::{registry::Clients, router::Router};
use crate::{limits, memory::Account, shell::runtime::deadline};
use bytes::Bytes;
use futures_util::{StreamExt, future::join_all, stream::FuturesUnordered};
use std::{
    collections::BTreeMap,
    future::pending,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use strata_base::ShardId;
use strata_kv::connection::{changes, session::Port, tracking::Trackers};
use tokio::{
    sync::{Notify, watch},
    time::{timeout, timeout_at},
};

/// How long a leader may take to answer.
const PATIENCE: Duration = Duration::from_millis(limits::CHANGES_ANSWER_MILLIS_MAX);

/// The tables that have caching clients on this node.
#[derive(Default)]
pub struct TrackedTables {
    tables: Mutex<BTreeMap<Bytes, Arc<TrackedTable>>>,
    /// Those that nobody follows yet.
    new: Mutex<Vec<Bytes>>,
    has_new: Notify,
}

/// One of them. It is followed as long as a connection holds it.
pub struct TrackedTable {
    trackers: Mutex<Trackers>,
    /// How many of its shards have not answered yet; none until they are known.
    unheard: watch::Sender<Option<usize>>,
}

impl TrackedTable {
    /// Who tracks what.
    pub fn trackers(&self) -> MutexGuard<'_, Trackers> {
        self.trackers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl TrackedTables {
    /// The table of a name, once its shards report their changes. A shard that is late invalidates everything with its first answer.
    pub async fn join(&self, name: &Bytes) -> Arc<TrackedTable> {
        let table = Arc::clone(self.tables().entry(name.clone()).or_insert_with(|| {
            self.new.lock().unwrap_or_else(PoisonError::into_inner).push(name.clone());
            self.has_new.notify_one();
            Arc::new(TrackedTable { trackers: Mutex::default(), unheard: watch::Sender::new(None) })
        }));
        let mut unheard = table.unheard.subscribe();
        let _may_be_late = timeout(PATIENCE, async { unheard.wait_for(|unheard| *unheard == Some(0)).await.is_ok() }).await;
        table
    }

    /// How many connections track keys.
    pub fn clients(&self) -> u64 {
        self.tables().values().map(|table| table.trackers().clients() as u64).sum()
    }

    /// Divides a sixteenth of the account among the tables. Returns the size of their tracked keys now.
    pub fn limit(&self, account: &Account) -> usize {
        let tables = self.tables();
        tables.values().map(|table| table.trackers().limit(account.capacity_bytes() / 16 / tables.len())).sum()
    }

    /// Forgets a table that only this map and its follower hold; whether it is forgotten.
    fn release(&self, name: &Bytes, table: &Arc<TrackedTable>) -> bool {
        let mut tables = self.tables();
        let is_known = tables.get(name).is_some_and(|known| Arc::ptr_eq(known, table));
        !is_known || (Arc::strong_count(table) <= 2 && tables.remove(name).is_some())
    }

    fn tables(&self) -> MutexGuard<'_, BTreeMap<Bytes, Arc<TrackedTable>>> {
        self.tables.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Follows the tables that have caching clients, for as long as the process lives.
pub async fn follow(clients: Arc<Clients>, router: Router) {
    let mut followed = FuturesUnordered::new();
    loop {
        tokio::select! {
            () = clients.tracked.has_new.notified() => {
                let names = std::mem::take(&mut *clients.tracked.new.lock().unwrap_or_else(PoisonError::into_inner));
                followed.extend(names.into_iter().map(|name| follow_table(&clients, router.of_table(name))));
            }
            Some(()) = followed.next() => {}
        }
    }
}

async fn follow_table(clients: &Clients, mut router: Router) {
    let name = router.table_name().clone();
    let Some(table) = clients.tracked.tables().get(&name).cloned() else { return };
    while !clients.tracked.release(&name, &table) {
        let shards = if router.follow_table().await.is_ok() { shards_of(&router) } else { Vec::new() };
        table.unheard.send_replace(Some(shards.len()));
        let feed = Feed { clients, router: &router, table: &table, shards: &shards };
        join_all(shards.iter().map(|(_, slot)| feed.follow_shard(*slot))).await;
        // The table was replaced or dropped, or has other shards now.
        clients.invalidate(&table, Trackers::invalidate_all);
        if shards.is_empty() {
            let _ = timeout(PATIENCE, pending::<()>()).await;
        }
    }
}

/// The shards of a router's table, each with one of its slots.
fn shards_of(router: &Router) -> Vec<(ShardId, u16)> {
    let routes = router.routes();
    router.table(&routes).iter().flat_map(|table| table.in_slot_order()).map(|route| (route.shard, route.slots.first())).collect()
}

/// The changes of a table that has these shards.
struct Feed<'a> {
    clients: &'a Clients,
    router: &'a Router,
    table: &'a Arc<TrackedTable>,
    shards: &'a [(ShardId, u16)],
}

impl Feed<'_> {
    async fn follow_shard(&self, slot: u16) {
        let (mut cursor, mut next_look) = (Bytes::new(), deadline::after(Duration::ZERO));
        loop {
            // Until then a shard that is not the table's any more answers with errors, which invalidate everything.
            if deadline::has_come(next_look) {
                if self.clients.tracked.release(self.router.table_name(), self.table) || shards_of(self.router) != self.shards {
                    return;
                }
                next_look = deadline::after(Duration::from_millis(limits::CHANGES_WAIT_MILLIS));
            }
            let asked = timeout(PATIENCE, self.router.route(Port::Plain, changes::read_call(slot, cursor.clone())));
            let Some((next, keys)) = asked.await.ok().and_then(changes::split_answer) else {
                self.clients.invalidate(self.table, Trackers::invalidate_all);
                let _ = timeout_at(next_look, pending::<()>()).await;
                continue;
            };
            match keys {
                Some(keys) => self.clients.invalidate(self.table, |trackers| trackers.invalidate(keys)),
                None => self.clients.invalidate(self.table, Trackers::invalidate_all),
            }
            if std::mem::replace(&mut cursor, next).is_empty() {
                self.table.unheard.send_modify(|unheard| *unheard = unheard.map(|shards| shards - 1));
            }
        }
    }
}
