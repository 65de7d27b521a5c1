//! The incarnation that a cluster is in, and the nodes that belong to it.

use crate::{observation::Observation, state::OperatorState};
use strata_base::IncarnationId;
use strata_node_api::{NodeState as ReportedState, Report};

/// What belongs to the life that a cluster is in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Life {
    /// The cluster's UUID.
    pub cluster: String,
    /// The incarnation.
    pub incarnation: IncarnationId,
}

impl Life {
    /// The life of the operator's state; that of the status while the state is missing or unreadable.
    pub fn last_known(seen: &Observation) -> Option<Life> {
        seen.state().map(Life::of).or_else(|| {
            let status = seen.cluster.status.as_ref()?;
            Some(Life { cluster: status.cluster_id.clone()?, incarnation: status.incarnation.as_ref()?.parse().ok()? })
        })
    }

    /// The life that the operator's state is about.
    pub fn of(state: &OperatorState) -> Life {
        Life { cluster: state.cluster.clone(), incarnation: state.incarnation }
    }
}

/// The nodes that belong to this life and report, by pod.
pub fn ours<'a>(seen: &'a Observation, life: &Life) -> impl Iterator<Item = (&'a String, &'a Report)> {
    let life = ReportedState::Member { cluster: life.cluster.clone(), incarnation: life.incarnation };
    seen.reports.iter().filter(move |(_, report)| report.state == life)
}
