//! Calls for several shards. A part whose shard splits before it is done is divided again, so no slot is missed and none is asked twice.

use super::{Router, Target, replies::merge};
use futures_util::future::{BoxFuture, join_all};
use strata_base::SlotRange;
use strata_kv::{command::Call, connection::session::Port, protocol::resp::Reply};
use tokio::time::Instant;

impl Router {
    /// A call such as MGET, whose keys lie in several slots.
    pub(super) async fn route_split(&self, call: Call, deadline: Instant) -> Reply {
        merge(&call, self.ask_parts(&call, deadline).await)
    }

    /// The reply of each shard, with the positions of its keys among those of the call. Merging halves early would hide that one was executed.
    fn ask_parts<'a>(&'a self, call: &'a Call, deadline: Instant) -> BoxFuture<'a, Vec<(Vec<usize>, Reply)>> {
        Box::pin(async move {
            let divided = self.await_table(Port::Plain, deadline, |table| {
                // Shards are numbered by their first slots.
                let parts = match call.split(|slot| table.by_slot(slot).map_or(slot, |route| route.slots.first()).into()) {
                    Ok(parts) => parts,
                    Err(error) => return Some(Err(Reply::Error(error))),
                };
                let aimed = parts.into_iter().map(|part| Some((Target::of(table.by_slot(part.shard as u16)?, part.shard as u16), part)));
                aimed.collect::<Option<Vec<_>>>().map(Ok)
            });
            let parts = match divided.await.flatten() {
                Ok(parts) => parts,
                Err(refusal) => return vec![(Vec::new(), refusal)],
            };
            let under_way = parts.into_iter().map(|(target, part)| async move {
                match self.route_one(Port::Plain, &part.call, target, deadline).await {
                    Some(reply) => vec![(part.key_order, reply)],
                    None => {
                        let mut halves = self.ask_parts(&part.call, deadline).await;
                        halves.iter_mut().flat_map(|(key_order, _)| key_order).for_each(|key| *key = part.key_order[*key]);
                        halves
                    }
                }
            });
            join_all(under_way).await.into_iter().flatten().collect()
        })
    }

    /// A call such as DBSIZE, for the shards of these slots.
    pub(super) async fn route_to_slots(&self, call: &Call, ranges: &[SlotRange], deadline: Instant) -> Reply {
        let mut targets = Vec::new();
        for slots in ranges {
            match self.covering(*slots, deadline).await {
                Ok(shards) => targets.extend(shards),
                Err(refusal) => return refusal,
            }
        }
        merge(call, self.ask_each(call, targets, deadline).await.into_iter().map(|(_, reply)| (Vec::new(), reply)).collect())
    }

    /// RANDOMKEY: the first reply that is not null, from the shards in random order. A cluster client gets a key of this node if there is one.
    pub(super) async fn route_anywhere(&self, port: Port, call: Call, deadline: Instant) -> Reply {
        let mut targets = match self.covering(SlotRange::ALL, deadline).await {
            Ok(targets) => targets,
            Err(refusal) => return refusal,
        };
        fastrand::Rng::with_seed(self.host.clock.micros()).shuffle(&mut targets);
        if port == Port::Cluster {
            let routes = self.routes();
            targets.sort_by_key(|target| routes.by_shard(target.shard).and_then(|route| route.leader) != Some(self.host.store));
        }
        for target in targets {
            if let Some((_, reply)) =
                self.ask_each(&call, vec![target], deadline).await.into_iter().find(|(_, reply)| *reply != Reply::Null)
            {
                return reply;
            }
        }
        Reply::Null
    }

    /// The replies of these shards, or of their halves.
    pub(super) async fn ask_each(&self, call: &Call, mut targets: Vec<Target>, deadline: Instant) -> Vec<(Target, Reply)> {
        let mut replies = Vec::with_capacity(targets.len());
        while !targets.is_empty() {
            let ask = |target| async move { (target, self.route_one(Port::Plain, call, target, deadline).await) };
            for (target, reply) in join_all(std::mem::take(&mut targets).into_iter().map(ask)).await {
                match reply {
                    Some(reply) => replies.push((target, reply)),
                    None => match self.covering(target.slots, deadline).await {
                        Ok(halves) => targets.extend(halves),
                        Err(refusal) => replies.push((target, refusal)),
                    },
                }
            }
        }
        replies
    }

    pub(super) async fn covering(&self, slots: SlotRange, deadline: Instant) -> Result<Vec<Target>, Reply> {
        self.await_table(Port::Plain, deadline, |table| {
            Some(table.covering(slots)?.iter().map(|route| Target::of(route, route.slots.first())).collect())
        })
        .await
    }
}
