//! Commands on all keys on the cluster port. [`Coverage`] decides which slots they cover.

use super::{REPLACED, Router, command_deadline, hold, replies::unknown};
use crate::{
    routes::{
        RouteTable,
        coverage::{Client, Coverage, Leaders, Notice, Scan, Scans, Told, limits::NOTICE_MICROS},
    },
    shell::{client::registry::NOTICE_TABLE, runtime::deadline},
};
use bytes::Bytes;
use std::sync::{Arc, MutexGuard, PoisonError, Weak};
use strata_base::SlotRange;
use strata_kv::{
    ErrorReply, Reply,
    command::{Call, scan::Cursor},
    protocol::publication::Publication,
};
use tokio::sync::broadcast;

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
    /// Notes when leaders change and what other nodes tell their clients, until the host ends.
    pub async fn watch_leaders(self, mut notices: broadcast::Receiver<Publication>) {
        let mut routes = self.host.routes.clone();
        routes.mark_changed();
        loop {
            tokio::select! {
                biased;
                changed = routes.changed() => match changed {
                    Ok(()) => drop(self.rounds()),
                    Err(_) => return,
                },
                heard = notices.recv() => match heard {
                    Ok(publication) => self.hear_notice(&publication),
                    Err(broadcast::error::RecvError::Lagged(_)) => {}
                    Err(broadcast::error::RecvError::Closed) => return,
                },
            }
        }
    }

    fn hear_notice(&self, publication: &Publication) {
        let Some((notice, sent_ms)) = Notice::decode(&publication.message) else { return };
        let age_micros = self.host.clock.now().wall_ms.saturating_sub(sent_ms).saturating_mul(1_000);
        if let Some(leaders) = self.rounds().coverage.of_table(&publication.channel) {
            leaders.hear(&notice, self.host.clock.micros().saturating_sub(age_micros));
        }
    }

    fn note_told(&self, client: &mut Client, told: Told) {
        if let Ok(Some(notice)) = self.with_leaders(|leaders, now| leaders.tell(client, told, now)) {
            let (channel, message) = (self.table_name().clone(), notice.encode(self.host.clock.now().wall_ms));
            self.peers.publish(&Bytes::from_static(NOTICE_TABLE), &Publication { is_sharded: false, channel, message });
        }
    }

    /// Waits a moment if the client may just have fetched its map from another node. If it has none, tells the others of its round.
    async fn exchange_notices(&self, client: &mut Client) -> Result<(), Reply> {
        let (mut routes, end) = (self.host.routes.clone(), self.host.clock.micros() + NOTICE_MICROS);
        while self.with_leaders(|leaders, now| now < end && leaders.awaits_notice(client, now))? {
            hold(&mut routes, command_deadline()).await;
        }
        self.note_told(client, Told::Part);
        Ok(())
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
    pub fn note_announcement(&self, client: &mut Client, library: &[u8], call: &Call) {
        let told = match call.spec.name {
            "cluster|slots" | "cluster|shards" => Told::Primaries,
            "cluster|nodes" => Told::AllNodes,
            _ => return,
        };
        client.set_library(library);
        self.note_told(client, told);
    }

    /// A call such as DBSIZE, for the shards that this node leads.
    pub async fn route_to_led(&self, client: &mut Client, call: &Call) -> Result<Reply, Reply> {
        let deadline = command_deadline();
        if call.spec.name == "mirror|status" {
            // Its reply names the slots that it covers.
            let led = self.with_leaders(|leaders, _| Vec::from_iter(leaders.led()))?;
            return Ok(self.route_to_slots(call, &led, deadline).await);
        }
        if call.spec.is_write() && self.with_leaders(|leaders, _| leaders.is_one_shard())? {
            // Whichever node the client takes for the primary, a flush can only mean this shard.
            let reply = self.route_to_slots(call, &[SlotRange::ALL], deadline).await;
            return if self.is_replaced(&reply) { Err(CHANGED) } else { Ok(reply) };
        }
        self.exchange_notices(client).await?;
        let begun =
            self.with_leaders(|leaders, now| leaders.begin_exact(client, now).map(|round| (round, Vec::from_iter(leaders.led()))))?;
        let Some((round, led)) = begun else {
            // Waiting cannot save this round, as other nodes may have answered. It lets the next one succeed: clients retry only a few times.
            let mut routes = self.host.routes.clone();
            while !self.with_leaders(|leaders, now| leaders.is_settled(now))? && !deadline::has_come(deadline) {
                hold(&mut routes, deadline).await;
            }
            self.note_told(client, Told::ToReload);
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
    pub async fn scan_at(&self, client: &mut Client, cursor: Cursor) -> Result<Option<Scan>, Reply> {
        if cursor != Cursor::default() {
            return Ok(self.rounds().scans.resume(self.table_name(), cursor));
        }
        if self.with_leaders(|leaders, _| leaders.scans_everything())? {
            return Ok(None);
        }
        self.exchange_notices(client).await?;
        self.with_leaders(|leaders, now| Scan::begin(self.table_name().clone(), leaders, leaders.begin_scan(client, now)))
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
