//! The planner: a view of the cluster and a policy in, a plan out. No I/O, no clock, no randomness: same view, same plan.
//!
//! ```text
//!   reports ─► View ─┐
//!                    ├─► plan ─► Plan { steps, waiting } ─► check ─► orders (the operator's)
//!   spec ──► Policy ─┘     │
//!                          ├ placement        first replicas of each shard; what was planned and is not there yet
//!                          ├ moves            replicas: lost, silent, leaving, crowded: learner → catch up → swap in one joint change
//!                          │ ├ copies           how many each node sends and receives
//!                          │ └ replica_balance  those that are better elsewhere, for the sake of disks and of numbers
//!                          ├ load_balance     leaders: away from a busy node or shard loop, where the policy asks for it
//!                          └ leader_balance   leaders: expectation ± tolerance, the shortest chain of transfers, preferably none
//!
//!   stores + bucket ─► bootstrap   adopt, restore, initialise, wait or refuse
//!   pods + View ─────► rollout     which pod restarts next, and what is not met
//!                  └─► evictions   how many pods others may take away
//! ```
//!
//! Rules that it keeps:
//!
//! - A plan leaves no choice to who executes it, and every step carries the [`Epoch`](strata_base::Epoch) of its view and the reason for it.
//! - What cannot be done yet is a [`Waiting`] with its reason, and becomes status. Nothing is waited for silently.
//! - Silence is neither emptiness nor loss. No order goes to a node whose report is old.
//! - Pickers compare ordered structs, one line per field, the last one the tie-breaker. There are no weighted sums.
//! - [`check`] lists every rule that a plan must satisfy, and shares no code with the pickers. Tests and the operator call it.
//! - Steps taken, the next plan has fewer; a cluster within its tolerances gets no step. So nothing flaps.
//!
//! One worked example, a cluster of one node that begins:
//!
//! ```
//! use std::collections::BTreeMap;
//! use strata_base::{Epoch, IncarnationId, SlotRange, StoreId, TableId};
//! use strata_planner::{Location, NodeState, NodeView, Policy, View, check, place, plan};
//!
//! let policy = Policy { replication_factor: 1, ..Policy::default() };
//! let store = StoreId(0xa1);
//! let location = Location { zone: "a".to_owned(), machine: "machine-1".to_owned() };
//! let planned = place(IncarnationId(1), TableId(0), SlotRange::split_evenly(2), &BTreeMap::from([(store, location.clone())]), &policy)?;
//! let mut node = NodeView {
//!     location,
//!     state: NodeState::Empty,
//!     report_age_millis: 10,
//!     heard_age_millis: u64::MAX,
//!     is_evicted: false,
//!     is_clock_off: false,
//!     is_disk_slow: false,
//!     awaits_dns: false,
//!     is_leaving: false,
//!     silent_millis: 0,
//!     disk_bytes: 100 << 30,
//!     disk_used_bytes: 0,
//!     replicas: Default::default(),
//!     load: None,
//! };
//! let view = |node: &NodeView| View {
//!     epoch: Epoch(3),
//!     nodes: [(store, node.clone())].into(),
//!     shards: vec![],
//!     planned: planned.clone(),
//!     awaits_restore: false,
//!     is_created: false,
//!     allows_evictions: false,
//!     is_archive_within_bound: true,
//!     is_rolling_out: false,
//! };
//!
//! let first = plan(&view(&node), &policy);
//! assert_eq!(first.steps[0].to_string(), "join 00000000000000a1: its store is empty");
//!
//! node.state = NodeState::Member;
//! let second = plan(&view(&node), &policy);
//! assert_eq!(second.steps.len(), 2, "both shards are created on the only node");
//! assert_eq!(check(&view(&node), &policy, &second), []);
//! # Ok::<(), strata_planner::PlacementError>(())
//! ```
//!
//! Not done here: the operator decides which shards split. Replicas never move by load, since copies add load and would fight the balance of disks.

pub mod bootstrap;
mod check;
mod copies;
pub mod evictions;
mod leader_balance;
mod ledger;
mod load_balance;
mod moves;
mod placement;
mod plan;
mod policy;
mod replica_balance;
pub mod rollout;
mod step;
mod stores;
mod view;

pub use check::{Rule, Violation, check, check_placement};
pub use placement::{PlacementError, place};
pub use plan::plan;
pub use policy::{LoadPolicy, Policy, REPLICATION_FACTOR_MAX};
pub use step::{Action, Cause, Overload, Plan, Reason, Step, Waiting};
pub use view::{Averages, LATER_PEERS_FROM, Location, MemberView, NodeLoad, NodeState, NodeView, PlannedShard, ShardLoad, ShardView, View};
