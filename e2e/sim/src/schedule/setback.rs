//! What a restore by operators loses, and when.

use super::{fault::Loss, options::Options};
use crate::planted::Planted;
use fastrand::Rng;
use serde::{Deserialize, Serialize};
use strata_base::planted::Mistake;

/// One of so many restores has a setback.
const SETBACK_SHARE: u8 = 3;

/// A loss amid a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Setback {
    /// It comes when the first node has reached this phase.
    pub phase: RestorePhase,
    /// What is lost.
    pub casualty: Casualty,
}

/// How far a node is with a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RestorePhase {
    /// It belongs to the new incarnation.
    Joining,
    /// It has the order to fetch.
    Fetching,
    /// It has a replica.
    Creating,
    /// It leads a shard.
    Claiming,
    /// It knows that the bucket has the first document.
    Published,
}

/// What a restore loses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Casualty {
    /// The volume of one member of the first shard.
    Volume,
    /// The volumes of a majority of them.
    Majority,
    /// The machine of one of them. No seed draws it, since other faults would start its node again.
    Machine,
    /// The operator's process and its state.
    Operator,
}

/// Gives setbacks to some of the restores that run to their end.
pub(super) fn draw(options: &Options, losses: &mut [Loss], planted: Option<Planted>, rng: &mut Rng) {
    use RestorePhase::{Claiming, Creating, Fetching, Joining, Published};
    for loss in losses.iter_mut().filter(|loss| options.operator.is_some() && loss.next_after_micros.is_none()) {
        let phase = [Joining, Fetching, Creating, Claiming][rng.usize(..4)];
        let casualty = [Casualty::Volume, Casualty::Majority, Casualty::Operator][rng.usize(..3)];
        loss.setback = match planted {
            Some(Planted::Rule(Mistake::PublishedRestoreAbandoned)) => Some(Setback { phase: Published, casualty: Casualty::Majority }),
            Some(_) => None,
            None => (rng.u8(..SETBACK_SHARE) == 0).then_some(Setback { phase, casualty }),
        };
    }
}
