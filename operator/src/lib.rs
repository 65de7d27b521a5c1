//! The operator: observe, decide, act, report.
//!
//! ```text
//!   KVCluster, pods, Secrets, … ─┐                ┌─► act ─► Kubernetes (nobody else writes), orders to nodes
//!                                ├─► observe ─► decide
//!   reports of nodes ────────────┘    plain data  └─► report ─► log, events
//! ```
//!
//! Rules that it keeps:
//!
//! - [`decide`] is pure, and so are the builders in [`resources`]. Same observation, same decision, same objects.
//! - [`observe`], [`decide`] and [`act`] do not import each other. [`controllers`] hand the result of each to the next.
//! - No decision depends on what an earlier pass remembers. Routine follows from watch caches ([`cache`]); what begins or destroys something follows
//!   from live reads.
//! - An object that is not the cluster's own is never changed or deleted ([`ownership`]).
//! - What orders follow from (incarnation, epoch, plan) is persisted under a resourceVersion precondition first ([`state`]), and the pass ends there.
//! - What the API server rejects is said in the status, in its words, and keeps nothing else from being done.
//! - No plan is acted on that `planner::check` objects to.
//! - One operator leads ([`lease`]); one that is not sure any more ends its process. The data plane needs none of them.
//! - A pod's template depends on what is declared alone, so upgrading the operator restarts nothing.
//! - A bucket is read ([`bucket`]) and never written below a cluster's path; one that was not read is never taken for an empty one.
//!
//! One worked example, the whole of it: [`controllers::cluster`].
//!
//! Known gaps are listed in `docs/src/reference/limits.md`.

// Each caller of a future has copies of it in its frame, and a pass is deep enough to overflow a thread's stack with them.
#![warn(clippy::large_futures)]

pub mod access;
pub mod act;
pub mod bucket;
pub mod bucket_access;
pub mod cache;
pub mod certificates;
pub mod context;
pub mod controllers;
pub mod decide;
pub mod decision;
pub mod error;
pub mod lease;
pub mod life;
pub mod limits;
pub mod metrics;
pub mod names;
pub mod node_client;
pub mod observation;
pub mod observe;
pub mod origin;
pub mod ownership;
pub mod places;
pub mod probes;
pub mod reader;
pub mod resources;
pub mod seen;
pub mod settings;
mod sizing;
pub mod state;
pub mod status;
pub mod tables;
pub mod tokens;
pub mod view;
