//! Commands on all keys on the cluster port. [`Coverage`] decides which slots they cover.

use super::{REPLACED, Router, command_deadline, hold, replies::unknown};
use crate::{
    routes::{
        RouteTable,
        coverage::{Client, Coverage, Leaders, Scan, Scans},
    },
    shell::runtime::deadline,
};
use std::sync::{Arc, MutexGuard, PoisonError, Weak};
use strata_kv::{
    ErrorReply, Reply,
    command::{Call, scan::Cursor},
};

/// After CLUSTERDOWN, redis-py reloads its slot map and repeats the round, and go-redis returns the error.
const CHANGED: Reply = Reply::Error(ErrorReply::fixed(
    "CLUSTERDOWN a shard has a new leader or none, so keys could be missed; the command was not executed on this node, reload CLUSTER SLOTS and repeat it on every primary",
));

const NO_PRIMARY: Reply = Reply::Error(ErrorReply::fixed(
    "CLUSTERDOWN this node leads no shard; the command was not executed on this node, reload CLUSTER SLOTS and repeat it on every primary",
));

/// What the routers of a node share.
pub(super) struct Rounds {
    coverage: Coverage,
    scans: Scans,
    /// The routes that were observed last. A strong reference would keep their tablets open.
    observed: Weak<RouteTable>,
}

impl Rounds {
    pub(super) fn new(random: u32) -> Rounds {
        Rounds { coverage: Coverage::default(), scans: Scans::new(random), observed: Weak::new() }
    }
}

impl Router {
    /// Notes when leaders change, until the host ends.
    pub async fn watch_leaders(self) {
        let mut routes = self.host.routes.clone();
        routes.mark_changed();
        while routes.changed().await.is_ok() {
            drop(self.rounds());
        }
    }

    /// Brings the coverage up to date with the routes.
    fn rounds(&self) -> MutexGuard<'_, Rounds> {
        let (mut rounds, routes) = (self.rounds.lock().unwrap_or_else(PoisonError::into_inner), self.routes());
        if rounds.observed.as_ptr() != Arc::as_ptr(&routes) {
            rounds.observed = Arc::downgrade(&routes);
            rounds.coverage.observe(self.host.store, &routes, self.host.clock.micros());
        }
        rounds
    }

    /// `see` also gets the time. Fails if the table was dropped.
    fn with_leaders<R>(&self, see: impl FnOnce(&mut Leaders, u64) -> R) -> Result<R, Reply> {
        self.rounds().coverage.of_table(self.table_name()).map(|leaders| see(leaders, self.host.clock.micros())).ok_or(REPLACED)
    }

    /// Takes note if a call is about to give the client the slot map.
    pub fn note_announcement(&self, client: &mut Client, call: &Call) {
        if let name @ ("cluster|slots" | "cluster|shards" | "cluster|nodes") = call.spec.name {
            self.with_leaders(|leaders, now| leaders.announce(client, name == "cluster|nodes", now)).unwrap_or_default();
        }
    }

    /// A call such as DBSIZE, for the shards that this node leads.
    pub async fn route_to_led(&self, client: &mut Client, call: &Call) -> Result<Reply, Reply> {
        let deadline = command_deadline();
        if call.spec.name == "mirror|status" {
            // Its reply names the slots that it covers.
            let led = self.with_leaders(|leaders, _| Vec::from_iter(leaders.led()))?;
            return Ok(self.route_to_slots(call, &led, deadline).await);
        }
        let mut begin = || {
            self.with_leaders(|leaders, now| {
                let round = leaders.begin_round(client, now);
                (!round.lacks_primary && leaders.is_steady(round)).then(|| (round, Vec::from_iter(leaders.led())))
            })
        };
        let Some((round, led)) = begin()? else {
            // Waiting cannot save this round, as other nodes may have answered. It lets the next one succeed: clients retry only a few times.
            let mut routes = self.host.routes.clone();
            while begin()?.is_none() && !deadline::has_come(deadline) {
                hold(&mut routes, deadline).await;
            }
            return Err(CHANGED);
        };
        if self.with_leaders(|leaders, _| leaders.is_mistaken_for_primary(client, call.spec.is_write()))? {
            return Err(NO_PRIMARY);
        }
        match self.route_to_slots(call, &led, deadline).await {
            reply if self.is_replaced(&reply) => Err(CHANGED),
            reply if matches!(reply, Reply::Error(_)) || self.with_leaders(|leaders, _| leaders.is_steady(round))? => Ok(reply),
            _ if call.spec.is_write() => Err(unknown("a shard changed its leader meanwhile, so repeat it on every primary")),
            _ => Err(CHANGED),
        }
    }

    /// The scan that a cursor begins or continues. None if it covers the whole table, as on the plain port.
    pub fn scan_at(&self, client: &mut Client, cursor: Cursor) -> Result<Option<Scan>, Reply> {
        if cursor != Cursor::default() {
            return Ok(self.rounds().scans.resume(self.table_name(), cursor));
        }
        self.with_leaders(|leaders, now| {
            if leaders.scans_everything() {
                return Ok(None);
            }
            let round = leaders.begin_round(client, now);
            if round.lacks_primary { Err(CHANGED) } else { Ok(Scan::begin(self.table_name().clone(), leaders, round)) }
        })?
    }

    /// The client's cursor after a page that has returned the cursor `next`.
    pub fn advance_scan(&self, scan: Scan, next: Cursor) -> Result<Cursor, Reply> {
        let Rounds { coverage, scans, .. } = &mut *self.rounds();
        Ok(scans.advance(scan, coverage.of_table(self.table_name()).ok_or(REPLACED)?, next))
    }

    /// A MOVED to this very node, which only makes a client reload its slot map.
    pub fn moved_here(&self) -> Reply {
        self.moved(0, self.host.store)
    }
}
