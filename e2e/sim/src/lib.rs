//! A deterministic simulation of whole clusters: the real hosts, on one thread, over models of disks, network, clocks, bucket and Kubernetes.
//!
//! A host does no I/O: it takes events and returns effects. The simulation executes each effect on a model, draws how long that takes and
//! whether it fails, and puts the answer into an event queue. Time jumps from one entry to the next, so waiting costs nothing, and a
//! failure repeats exactly.
//!
//! ```text
//!  campaign    many seeds; a failure is shrunk and saved
//!  phases      faults ─► heal ─► serve ─► converge ─► a disaster ─► lose a quorum ─► lose every disk, and restore ─► a twin
//!  simulation  the event loop, which owns the parts below and hands each action to one of them
//!  faults      crashes, partitions, clocks, lost and rotten disks, a rival for the bucket
//!  workloads   clients, applications with forwarded retries, table loads, consumers and mirrors
//!  control     a scripted admin, or the operator's real decisions: founding, moves, splits, retention
//!  checkers    replicas, logs, leases, archive, restores, change streams
//!  shell       gives hosts their turns, and executes their effects
//!  models      nodes, threads, disks, network, bucket, Kubernetes
//!  runtime     queue and clock, random streams, trace, journal
//!  schedule    a run as plain data, drawn from a seed or read from a file
//! ```
//!
//! The rules it keeps:
//! - Imports run downwards in this picture (`e2e/tidy/src/layer.rs`). Each part owns its state and takes the rest as arguments. The shell
//!   reaches the parts above it only through its `Observer`.
//! - A [`Run`] decides everything: its options, its faults, and the seed of all other choices. [`Played::trace`] is a hash of what happened.
//!   A refactoring keeps it, and so keeps the order of random draws and of insertions into the queue.
//! - Each seed enables only some kinds of faults (swarm testing), so that no kind always hides another.
//! - Safety is checked throughout. Liveness is checked within bounds of simulated time. The first [`Violation`] ends the run, and a panic is one.
//! - The checks can fail: each [`Planted`] mutant must be found.
//!
//! A seed with one more fault:
//!
//! ```no_run
//! use strata_sim::{Fault, Run, TimedFault, shrink};
//!
//! let mut run = Run::of(42, false, None);
//! run.faults.insert(0, TimedFault { at_micros: 0, fault: Fault::SlowDisk { node: 0, micros: 5_000_000 } });
//! if let Err(violation) = run.play() {
//!     let shrunk = shrink(&run, &violation, |smaller| smaller.play().err(), |_| false);
//!     panic!("{violation}\n{}", shrunk.run.encode());
//! }
//! ```
//!
//! [`Run::play`] only records the clients' history. A [`campaign`] also gives it to the linearizability checker, which is another program.
//!
//! Not done, and why: sockets, RESP parsing, real threads, RocksDB and raft-engine are not deterministic or lie outside the host, so tests on
//! processes cover them. Forwarding uses the real retry rules in an imitation of the router. `docs/src/internals/simulation.md` lists the
//! faults, the checks and the other gaps.

pub mod campaign;
mod checkers;
mod control;
mod faults;
mod limits;
mod models;
mod phases;
mod planted;
mod played;
mod runtime;
mod schedule;
mod shell;
mod shrink;
mod simulation;
mod time;
mod violation;
mod workloads;

pub use limits::SHRINK_ATTEMPTS_MAX;
pub use planted::Planted;
pub use played::{Counts, Played, StreamCounts, TransactionCounts};
pub use schedule::{
    fault::{Amnesia, Disaster, Fault, Loss, Mishap, OperatorFault, RestoreStage, TimedFault, Victim, Work},
    options::{LoadMoves, OperatorTrouble, Options, StoreTrouble, StreamOptions},
    run::{Run, VERSION},
    setback::{Casualty, RestorePhase, Setback},
    steps::{SplitStage, Step},
};
pub use shrink::{Shrunk, shrink};
pub use violation::{Check, Violation};
pub use workloads::clients::ledger::FINDER;
