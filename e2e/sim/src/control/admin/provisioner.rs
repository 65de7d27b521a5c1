//! Makes empty nodes members of the cluster. Each node gets its orders one at a time, and each order until it is done.

use super::orders::Orders;
use crate::{
    models::{cluster::Cluster, node::Node},
    runtime::Context,
    time::SECOND,
    violation::Check,
};
use std::collections::VecDeque;
use strata_base::{ShardId, SlotRange, TableId};
use strata_node_api::{Answer, Member, NodeAddress, OrderKind, RefusalClass};

/// How long an answer is waited for until the order is given again, in microseconds.
const ANSWER_PATIENCE: u64 = SECOND / 2;

/// An order under way.
struct Asked {
    ticket: u64,
    since: u64,
}

/// What the admin wants of one node.
#[derive(Default)]
struct OrderQueue {
    todo: VecDeque<OrderKind>,
    asked: Option<Asked>,
}

/// The orders that are left, for each node.
#[derive(Default)]
pub(crate) struct Provisioner {
    queues: Vec<OrderQueue>,
}

impl Provisioner {
    pub(super) fn new(nodes: usize) -> Provisioner {
        Provisioner { queues: (0..nodes).map(|_| OrderQueue::default()).collect() }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.queues.iter().all(|queue| queue.todo.is_empty())
    }

    /// Queues the orders that found an incarnation with these shards.
    pub(super) fn found(&mut self, cx: &Context, cluster: &Cluster, shards: &[(ShardId, SlotRange, Vec<Member>)]) {
        let directory = directory(cx, cluster);
        let archive = cluster.bucket.as_ref().map(|bucket| OrderKind::OpenArchive { claim: bucket.claim() });
        let restore = cluster
            .bucket
            .as_ref()
            .and_then(|bucket| bucket.restore_order(cx.options.attach_first))
            .map(|restore| OrderKind::Restore { restore });
        let mut queues: Vec<OrderQueue> = cluster.nodes.iter().map(|_| OrderQueue::default()).collect();
        for (queue, node) in queues.iter_mut().zip(&cluster.nodes) {
            queue.todo.extend([
                OrderKind::Join,
                OrderKind::Directory { nodes: directory.clone(), copy_bytes_per_second: None, peer_ips: Default::default() },
            ]);
            queue.todo.extend(archive.clone().into_iter().chain(restore.clone()));
            for (shard, slots, members) in shards.iter().filter(|(.., members)| members.iter().any(|member| member.store == node.store())) {
                let origin = cluster.bucket.as_ref().and_then(|bucket| bucket.origin(*shard));
                let (shard, slots, members) = (*shard, *slots, members.clone());
                queue.todo.push_back(OrderKind::CreateShard { shard, table: TableId::DEFAULT, slots, members, origin });
            }
        }
        self.queues = queues;
    }

    /// Queues the orders for a node with a new disk, and the new directory for all.
    pub(super) fn rejoin(&mut self, cx: &Context, cluster: &Cluster, node: usize) {
        let directory = directory(cx, cluster);
        let archive = cluster.bucket.as_ref().map(|bucket| OrderKind::OpenArchive { claim: bucket.claim() });
        for (other, queue) in self.queues.iter_mut().enumerate() {
            if other == node {
                *queue = OrderQueue { todo: VecDeque::from([OrderKind::Join]), asked: None };
            }
            queue.todo.push_back(OrderKind::Directory {
                nodes: directory.clone(),
                copy_bytes_per_second: None,
                peer_ips: Default::default(),
            });
            queue.todo.extend(archive.clone().filter(|_| other == node));
        }
    }

    /// Queues a Join for a store that has forgotten its first one.
    pub(crate) fn join_again(&mut self, node: usize) {
        self.queues[node].todo.push_back(OrderKind::Join);
    }

    /// Gives every node the order that is due, again where no answer came.
    pub(crate) fn step(&mut self, cx: &mut Context, cluster: &Cluster, orders: &mut Orders) {
        let now = cx.now();
        for node in 0..cluster.nodes.len() {
            let queue = &self.queues[node];
            let is_waiting = queue.asked.as_ref().is_some_and(|asked| now < asked.since + ANSWER_PATIENCE);
            if !is_waiting && let Some(order) = queue.todo.front().cloned() {
                let ticket = orders.give(cx, cluster, node, order);
                self.queues[node].asked = Some(Asked { ticket, since: now });
            }
        }
    }

    /// A node answers an order.
    pub(crate) fn answered(&mut self, cx: &mut Context, cluster: &Cluster, node: usize, ticket: u64, answer: Answer) {
        let is_damaged = self.holds_damaged(cluster, node);
        let queue = &mut self.queues[node];
        if queue.asked.as_ref().is_none_or(|asked| asked.ticket != ticket) {
            return;
        }
        match answer {
            Answer::Done => {
                queue.asked = None;
                queue.todo.pop_front();
            }
            // Created by an earlier order, whose answer nobody heard, and rotted since: its report tells, as it tells the operator.
            Answer::Refused { class: RefusalClass::NotReady, .. } if is_damaged => {
                queue.asked = None;
                queue.todo.pop_front();
            }
            Answer::Refused { class: RefusalClass::NotReady, .. }
                if matches!(queue.todo.front(), Some(OrderKind::CreateShard { origin: Some(_), .. })) =>
            {
                // The process that had restored it is gone: the next one is told anew.
                let restore = cluster.bucket.as_ref().and_then(|bucket| bucket.restore_order(cx.options.attach_first));
                queue.asked = None;
                restore.into_iter().for_each(|restore| queue.todo.push_front(OrderKind::Restore { restore }));
            }
            Answer::Accepted | Answer::Refused { class: RefusalClass::NotReady, .. } => {}
            Answer::Refused { class, message } => {
                let order = queue.todo.front().cloned();
                cx.fail(Check::Host.says(format!("node {node} refused {order:?} with {class}: {message}")));
            }
        }
    }

    /// Whether the shard that a node is to create is there already, and stopped.
    fn holds_damaged(&self, cluster: &Cluster, node: usize) -> bool {
        let Some(OrderKind::CreateShard { shard, .. }) = self.queues[node].todo.front() else { return false };
        cluster.has_stopped(cluster.nodes[node].store(), *shard)
    }
}

fn directory(cx: &Context, cluster: &Cluster) -> Vec<NodeAddress> {
    let address = |(index, node): (usize, &Node)| NodeAddress {
        store: node.store(),
        zone: cx.options.zone_of(index),
        peer: String::new(),
        client_host: String::new(),
        plain_port: 1,
        cluster_port: 2,
    };
    cluster.nodes.iter().enumerate().map(address).collect()
}
