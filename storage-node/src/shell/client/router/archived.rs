//! WAITARCHIVED: asks every shard until its writes are in the bucket.

use super::{Router, Target, command_deadline};
use crate::shell::runtime::deadline;
use std::{collections::BTreeMap, time::Duration};
use strata_base::SlotRange;
use strata_kv::{
    Reply,
    command::{Call, waitarchived},
    view::LogArchived,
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
        let shards = match self.covering(SlotRange::ALL, command_deadline()).await {
            Ok(shards) => shards,
            Err(refusal) => return refusal,
        };
        let under_way = shards.into_iter().map(|target| self.wait_shard_archived(call, target, until));
        let archived = futures_util::future::try_join_all(under_way).await;
        archived.map_or_else(|refusal| refusal, |archived| Reply::Integer(i64::from(archived.into_iter().all(|is_archived| is_archived))))
    }

    async fn wait_shard_archived(&self, call: &Call, target: Target, until: Instant) -> Result<bool, Reply> {
        let mut beat = interval(BEAT);
        // The shard, or those of its halves that are not archived yet. Each waits for what it held when it first answered.
        let (mut waiting, mut written) = (vec![target], BTreeMap::new());
        loop {
            beat.tick().await;
            for (target, reply) in self.ask_each(call, std::mem::take(&mut waiting), command_deadline()).await {
                let LogArchived { applied, archived } = LogArchived::of(reply)?;
                waiting.extend((archived < *written.entry(target.shard).or_insert(applied)).then_some(target));
            }
            if waiting.is_empty() {
                return Ok(true);
            }
            if deadline::has_come(until) {
                return Ok(false);
            }
        }
    }
}
