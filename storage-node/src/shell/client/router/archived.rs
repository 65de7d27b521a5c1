//! WAITARCHIVED: asks every shard until its writes are in the bucket.

use super::{REPLACED, Router, Target, command_deadline, nobody_leads};
use crate::shell::runtime::deadline;
use std::time::Duration;
use strata_kv::{
    Reply,
    command::{
        Call,
        waitarchived::{self, LogArchived},
    },
    session::Port,
};
use tokio::time::{Instant, interval};

/// How often a shard is asked whether it is archived by now: the archive writes about once a second.
const BEAT: Duration = Duration::from_millis(100);

impl Router {
    /// Waits until the bucket has what every shard holds now, whoever leads it.
    pub(super) async fn wait_archived(&self, call: &Call) -> Reply {
        let until = match waitarchived::patience(&call.arguments) {
            Ok(patience) => deadline::after(patience),
            Err(error) => return Reply::Error(error),
        };
        let routes = self.routes();
        let Some(table) = self.table(&routes) else { return REPLACED };
        let shards: Vec<Target> =
            table.in_slot_order().iter().map(|route| Target { shard: route.shard, slot: route.slots.first() }).collect();
        if shards.is_empty() {
            return nobody_leads(Port::Plain);
        }
        let under_way = shards.into_iter().map(|target| self.wait_shard_archived(call, target, until));
        let archived = futures_util::future::try_join_all(under_way).await;
        archived.map_or_else(|refusal| refusal, |archived| Reply::Integer(i64::from(archived.into_iter().all(|is_archived| is_archived))))
    }

    async fn wait_shard_archived(&self, call: &Call, target: Target, until: Instant) -> Result<bool, Reply> {
        let mut beat = interval(BEAT);
        let mut written = None;
        loop {
            beat.tick().await;
            let reply = self.route_one(Port::Plain, call.clone(), target, command_deadline()).await;
            let LogArchived { applied, archived } = LogArchived::of(reply)?;
            if archived >= *written.get_or_insert(applied) {
                return Ok(true);
            }
            if deadline::has_come(until) {
                return Ok(false);
            }
        }
    }
}
