//! Gives orders: to all nodes at once, and to each node in their sequence.
//!
//! The status of a pass waits for its orders. Nodes that have gone since they reported must cost one deadline together, or `Ready` would outlast them.

use crate::{decision::Act, error::Error, limits::NODE_DEADLINE};
use futures_util::future::join_all;
use k8s_openapi::jiff::Timestamp;
use std::collections::{BTreeMap, BTreeSet};
use strata_base::ShardId;
use strata_node_api::{Order, OrderKind};

/// Returns the shards whose leaders have accepted to hand over. A pod that lets an order time out joins `hanging`, and gets no more.
pub(super) async fn give_all<'a, Given: Future<Output = Result<(), Error>>>(
    acts: &'a [Act],
    hanging: &mut BTreeSet<&'a str>,
    give: impl Fn(&'a str, &'a Order, &'a str) -> Given,
) -> Vec<ShardId> {
    let mut by_pod: BTreeMap<&str, Vec<(&Order, &str)>> = BTreeMap::new();
    for act in acts {
        if let Act::Order { pod, order, reason } = act
            && !hanging.contains(pod.as_str())
        {
            by_pod.entry(pod).or_default().push((order, reason));
        }
    }
    let mut asked = Vec::new();
    for (pod, orders) in by_pod {
        asked.push(give_in_sequence(pod, orders, &give));
    }
    let (hung, transferred): (Vec<_>, Vec<_>) = join_all(asked).await.into_iter().unzip();
    hanging.extend(hung.into_iter().flatten());
    transferred.concat()
}

/// Also returns the pod if it hangs.
async fn give_in_sequence<'a, Given: Future<Output = Result<(), Error>>>(
    pod: &'a str,
    orders: Vec<(&'a Order, &'a str)>,
    give: &impl Fn(&'a str, &'a Order, &'a str) -> Given,
) -> (Option<&'a str>, Vec<ShardId>) {
    let mut transferred = Vec::new();
    for (order, reason) in orders {
        let deadline = Timestamp::now() + NODE_DEADLINE;
        match (give(pod, order, reason).await, &order.order) {
            (Ok(()), OrderKind::TransferLeader { shard, .. }) => transferred.push(*shard),
            (Ok(()), _) => {}
            (Err(error), _) => tracing::warn!(%error, reason, "order failed"),
        }
        if Timestamp::now() >= deadline {
            return (Some(pod), transferred);
        }
    }
    (None, transferred)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{cell::Cell, future::pending};
    use strata_base::{Epoch, IncarnationId, PeerId, StoreId};

    #[tokio::test]
    async fn nodes_that_hang_cost_one_deadline_together_and_hold_back_no_other() {
        let transfer = |pod: String, shard: u64| {
            let order = OrderKind::TransferLeader { shard: ShardId(shard), to: PeerId(1) };
            let order = Order { epoch: Epoch(1), cluster: "shop".to_owned(), incarnation: IncarnationId(1), store: StoreId(1), order };
            Act::Order { pod, order: Box::new(order), reason: String::new() }
        };
        let gone = (0..40).map(|shard| transfer(format!("gone-{}", shard % 20), shard));
        let acts: Vec<Act> = gone.chain([102, 101].map(|shard| transfer("well".to_owned(), shard))).collect();
        let (asked, ended) = (&Cell::new(0), &Cell::new(0));
        let give = |pod: &str, _, _| {
            let pod = pod.to_owned();
            async move {
                if pod == "well" {
                    return Ok(());
                }
                asked.set(asked.get() + 1);
                assert_eq!(ended.get(), 0, "{pod} is asked only after another deadline");
                drop(tokio::time::timeout(NODE_DEADLINE, pending::<()>()).await);
                ended.set(ended.get() + 1);
                Err(Error::Node { pod, message: "no answer".to_owned() })
            }
        };
        let mut hanging = BTreeSet::new();
        for _ in 0..2 {
            assert_eq!(give_all(&acts, &mut hanging, give).await, [ShardId(102), ShardId(101)]);
        }
        assert_eq!((asked.get(), hanging.len()), (20, 20));
    }
}
