//! A light load that keeps no history, so that it may run for any time.

use super::client::{Door, Endpoints, RedisClient};
use crate::harness::wait;
use std::{sync::Arc, time::Duration};
use tokio::task::JoinSet;

/// Sends each node up to ten commands a second, until the result is dropped. Replies are not judged.
#[must_use]
pub fn start(endpoints: Endpoints) -> JoinSet<()> {
    let (endpoints, mut clients) = (Arc::new(endpoints), JoinSet::new());
    for node in 0..endpoints.plain.len() {
        let mut client = RedisClient::new(Door::Plain, endpoints.clone(), node);
        clients.spawn(async move {
            for key in (0..1_000).cycle().map(|number| format!("trickle-{number}")) {
                client.call(redis::cmd("SET").arg(&key).arg(node)).await;
                client.call(redis::cmd("GET").arg(&key)).await;
                wait::pause(Duration::from_millis(200)).await;
            }
        });
    }
    clients
}
