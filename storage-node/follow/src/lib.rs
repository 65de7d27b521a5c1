//! Moves a live Redis or Valkey into Strata.
//!
//! ```text
//! source ─ PSYNC ─► link ─► spool (disk) ─► snapshot ─► restore ─────────────► target
//!    ▲                                  └─► commands ─► replay ─ sent once ──►   │
//!    └────── DUMP at a known offset ◄── keys whose outcome is not certain ◄──────┘
//! ```
//!
//! | subcommand | what it does |
//! | --- | --- |
//! | [`report`] | says what would not work or fit, and what the data would cost |
//! | [`sync`] | copies as a replica does, and follows until the cut-over |
//! | [`compare`] | compares every key of both sides |
//! | [`cut_over`] | stops writes on the source, and ends `sync` once the target has all of them |
//! | [`copy`] | copies by SCAN, with DUMP or plain reads, for sources without PSYNC and for the way back; with `--merge` into a live table |
//! | [`mirror`] | keeps a standby in step with its primary, both of them Strata |
//!
//! - No command of the source is sent twice. Where its effect is not certain, its keys are copied again.
//! - The target must be empty at the start, unless `sync` resumes an earlier run or `copy` merges. The program never empties it to make room.
//! - What does not fit is counted and named, and blocks the cut-over unless it is accepted.
//!
//! Not done here, and why: a `sync` that is killed within its snapshot does not resume, since a source cannot send the same snapshot again. Decision 0035 has the alternatives.

pub mod compare;
pub mod copy;
pub mod cut_over;
mod limits;
mod link;
mod marker;
pub mod mirror;
mod replay;
pub mod report;
mod spool;
pub mod sync;
