//! Keeps the caches and logs of a node's clients within their shares of the memory account.
//!
//! Each evicts by itself. Their sizes are entered into the account once a second, so that no command pays for that.

use crate::{
    memory::Purpose,
    shell::client::{node_view::NodeView, router::Router},
};
use std::{
    sync::{Arc, PoisonError},
    time::Duration,
};
use strata_kv::limits::SCRIPTS_BYTES_MAX;
use tokio::time::interval;

/// Runs for as long as the process lives.
pub async fn account(node: Arc<NodeView>, router: Router) {
    let mut reservations = limit(&node).map(|(purpose, _)| node.host.memory.reserve(purpose));
    let mut seconds = interval(Duration::from_secs(1));
    loop {
        seconds.tick().await;
        router.expire_cursors();
        reservations.iter_mut().zip(limit(&node)).for_each(|(reservation, (_, bytes))| reservation.resize(bytes));
    }
}

/// Gives each its share, and returns their sizes.
fn limit(node: &NodeView) -> [(Purpose, usize); 3] {
    let capacity = node.host.memory.capacity_bytes();
    node.clients.scripts().bytes_max = (capacity / 32).min(SCRIPTS_BYTES_MAX);
    let scripts = node.clients.scripts().bytes();
    let libraries = node.libraries.write().unwrap_or_else(PoisonError::into_inner).limit(capacity / 64);
    let tickets = node.scan_tickets.lock().unwrap_or_else(PoisonError::into_inner).0.limit(capacity / 128);
    let slow_log = node.statistics.limit_slow_log(capacity / 64);
    let tracked = node.clients.tracked.limit(&node.host.memory);
    [(Purpose::Scripts, scripts + libraries), (Purpose::Connections, tickets + slow_log), (Purpose::Subscriptions, tracked)]
}
