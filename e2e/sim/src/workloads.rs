//! The workloads. Each sends its own commands, under tokens of its own, and holds the replies to what it may be told.

mod applications;
pub(crate) mod clients;
mod loads;
mod mixture;
pub(crate) mod streams;
mod transactions;

use crate::{
    models::cluster::Cluster,
    runtime::{Context, action::Token},
    schedule::run::Run,
};
use applications::Applications;
use clients::Clients;
use loads::Loads;
use strata_node::host::Outcome;
use streams::Streams;
use transactions::Transactions;

/// All workloads. Those that a run's options leave out are never scheduled.
pub(crate) struct Workloads {
    pub(crate) clients: Clients,
    pub(crate) applications: Applications,
    pub(crate) loads: Loads,
    pub(crate) streams: Streams,
    pub(crate) transactions: Transactions,
}

impl Workloads {
    pub(crate) fn new(run: &Run) -> Workloads {
        Workloads {
            clients: Clients::new(run.options.clients),
            applications: Applications::default(),
            loads: Loads::new(run.seed),
            streams: Streams::default(),
            transactions: Transactions::default(),
        }
    }

    /// Hands an outcome to the workload that sent the command.
    pub(crate) fn command_done(&mut self, cx: &mut Context, cluster: &Cluster, token: Token, outcome: &Outcome) {
        if token & applications::TOKENS != 0 {
            self.applications.hear(token, outcome);
        } else if token & streams::TOKENS != 0 {
            self.streams.hear(token, outcome);
        } else if token & loads::TOKENS != 0 {
            self.loads.hear(cx, cluster, token, outcome);
        } else if token & transactions::TOKENS != 0 {
            self.transactions.hear(token, outcome);
        } else {
            self.clients.hear(cx, cluster, token, outcome);
        }
    }
}
