//! The end of a node that is told to shut down: what clients and other nodes wait for is finished first.
//!
//! ```text
//! signal ─► not ready, leaders handed over ─► clients served on, by forwarding ─► their connections closed ─► tablets flushed ─► log closed
//! ```
//!
//! Each step has a bound, and all of them together fit into the grace period of a pod. A node that leads nothing and has no clients exits at once.

use super::{deadline, threads::HostHandle};
use crate::{
    host::{Departure, Event, Machine, MachineId},
    limits,
    shell::client::node_view::ClientCounters,
};
use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{Instant, interval, timeout_at},
};

/// How often it is looked whether a step is done.
const LOOK: Duration = Duration::from_millis(20);

/// What a node needs in order to leave.
pub struct Leaver {
    /// The host.
    pub host: HostHandle,
    /// What clients do.
    pub counters: Arc<ClientCounters>,
    /// Set once client connections shall end.
    pub closing: watch::Sender<bool>,
}

impl Leaver {
    /// Leaves. Nothing is lost where this is cut short: everything acknowledged is durable.
    pub async fn leave(self) {
        let begun = deadline::after(Duration::ZERO);
        let after = |millis| begun + Duration::from_millis(millis);
        let led = self.departure().await.leaders;
        self.tell(|| Event::Leave).await;
        let left = until(after(limits::HANDOVER_MILLIS_MAX), async || self.departure().await.leaders == 0).await;
        tracing::info!(leaders = led, complete = left, "leadership handover ended");
        // Nodes that have not heard of the new leaders still forward to this one.
        let farewell = deadline::after(Duration::from_millis(if led > 0 { limits::FAREWELL_MILLIS } else { 0 }));
        // New clients arrive until Kubernetes has taken this node out of the Service. Where there is no other node, none of it helps them.
        let is_alone = self.host.routes.borrow().nodes().count() < 2;
        until(after(limits::FORWARDING_MILLIS), async || is_alone || self.clients() == 0).await;
        until(farewell, async || false).await;
        // An order that was given before anybody knew may have brought leaders back.
        let returned = deadline::after(Duration::from_millis(limits::RETURNED_MILLIS_MAX));
        until(returned, async || self.departure().await.leaders == 0).await;
        self.closing.send_replace(true);
        let closed = until(deadline::after(Duration::from_millis(limits::CLOSING_MILLIS_MAX)), async || self.clients() == 0).await;
        self.tell(|| Event::FlushTablets).await;
        let last = deadline::after(Duration::from_millis(limits::LAST_FLUSH_MILLIS_MAX));
        let is_flushed = async || matches!(self.departure().await, Departure { flushes: 0, awaits_last_flush: false, .. });
        // In a cluster the next leaders upload the rest.
        let is_archived = async || !is_alone || self.departure().await.unarchived == 0;
        if !until(deadline::after(Duration::from_millis(limits::LAST_UPLOAD_MILLIS_MAX)), is_archived).await {
            tracing::error!("the last writes are not in the archive: keep the data folder, and start the node again when the bucket works");
        }
        let flushed = until(last, is_flushed).await;
        tracing::info!(closed, flushed, "client connections closed, exiting");
    }

    fn clients(&self) -> u64 {
        self.counters.connected.load(Relaxed)
    }

    async fn tell(&self, event: impl Fn() -> Event<super::threads::Token>) {
        let last = deadline::after(Duration::from_millis(limits::COMMAND_DEADLINE_MILLIS));
        until(last, async || self.host.offer(event())).await;
    }

    /// How far it is. A loop that does not answer can hand nothing over, and may have writes that the archive lacks.
    async fn departure(&self) -> Departure {
        let loops = self.host.look_at_each(|id| matches!(id, MachineId::Loop(_)), Machine::departure).await;
        loops.into_iter().map(|seen| seen.unwrap_or(Departure { unarchived: 1, ..Departure::default() })).sum()
    }
}

/// Waits until something is done, or until a moment; whether it is.
async fn until(last: Instant, is_done: impl AsyncFn() -> bool) -> bool {
    let mut looks = interval(LOOK);
    let wait = async {
        while !is_done().await {
            looks.tick().await;
        }
    };
    timeout_at(last, wait).await.is_ok()
}
