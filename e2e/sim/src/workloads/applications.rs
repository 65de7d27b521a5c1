//! Small applications that rely on retries, ONCE, locks and KEYRANGE. Each knows exactly what it may be told.

mod application;
mod counters;
mod forwarding;
mod listing;
mod locks;

pub(super) use forwarding::TOKENS;

use super::clients::Clients;
use crate::{
    models::cluster::Cluster,
    runtime::{
        Context,
        action::{Action, Token},
    },
    time::MILLI,
    violation::Check,
};
use application::{Application, Shop, World, fresh_key};
use fastrand::Rng;
use forwarding::Pipeline;
use strata_node::host::Outcome;

/// All of them. They begin anew whenever the other clients do.
#[derive(Default)]
pub(crate) struct Applications {
    running: Vec<(Box<dyn Application>, Option<Pipeline>)>,
    shop: Shop,
    life: u32,
    batches: u64,
}

impl Applications {
    pub(crate) fn hear(&mut self, token: Token, outcome: &Outcome) {
        self.running.iter_mut().filter_map(|(_, pipeline)| pipeline.as_mut()).for_each(|pipeline| pipeline.hear(token, outcome));
    }

    fn begin(&mut self, rng: &mut Rng) {
        let all: [Box<dyn Application>; 6] = [
            Box::<counters::Pipelined>::default(),
            Box::<counters::Once>::default(),
            Box::<locks::Seller>::default(),
            Box::<locks::Seller>::default(),
            Box::<locks::Leases>::default(),
            Box::<listing::Lister>::default(),
        ];
        (self.running, self.shop) = (all.into_iter().map(|one| (one, None)).collect(), Shop::new(fresh_key(rng)));
    }

    /// One of the applications looks at its request.
    pub(crate) fn step(&mut self, cx: &mut Context, cluster: &Cluster, clients: &Clients) {
        let is_same_life = std::mem::replace(&mut self.life, clients.ledger.life) == clients.ledger.life;
        if !is_same_life || clients.is_closing() || cluster.shards.is_empty() {
            self.running.clear();
            return cx.queue.after(20 * MILLI, Action::Application);
        }
        cx.queue.after(4 * MILLI, Action::Application);
        if self.running.is_empty() {
            self.begin(&mut cx.rng.applications);
            if cx.options.lacks_memory {
                self.running.push((Box::<counters::LongReplies>::default(), None));
            }
        }
        if let Err(sentence) = self.step_one(cx, cluster) {
            cx.fail(Check::Account.says(sentence));
        }
    }

    fn step_one(&mut self, cx: &mut Context, cluster: &Cluster) -> Result<(), String> {
        let number = cx.rng.applications.usize(..self.running.len());
        let ((application, pipeline), home) = (&mut self.running[number], &cluster.nodes[number % cluster.nodes.len()]);
        self.batches += 1;
        let Some(id) = home.routes.request_id(number as u64, self.batches, home.moment(cx.now()).monotonic_ms) else {
            return Ok(());
        };
        let Some(outcomes) = pipeline.as_mut().map_or(Some(Vec::new()), |pipeline| pipeline.advance(cx, cluster)) else { return Ok(()) };
        cx.counts.application_requests += u64::from(pipeline.is_some());
        let applied = || {
            let (node, life, shard) = pipeline.as_ref().filter(|_| !cx.options.durability.on_receipt)?.asked;
            let report = cluster.nodes[node].host.as_ref().filter(|_| cluster.nodes[node].life == life)?.report();
            report.shards.iter().find(|replica| replica.shard == shard && replica.applied > 0).map(|replica| replica.hlc)
        };
        let mut world =
            World { rng: &mut cx.rng.applications, shop: &mut self.shop, time_is_sound: cx.options.time_is_sound, applied: &applied };
        let request = application.step(outcomes, &mut world)?;
        *pipeline = Some(forwarding::send(cx, cluster, id, request));
        Ok(())
    }
}
