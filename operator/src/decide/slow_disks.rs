//! The warning that names slow volumes.
//!
//! It is a condition of its own and not a problem: one stalled sync counts for ten minutes, and the cluster serves meanwhile.

use super::status;
use crate::{observation::Observation, places::claim_of};
use strata_crds::KVClusterStatus;

/// The condition's type. It is present only while it is false.
pub const DISKS_FAST: &str = "DisksFast";

/// Maximum number of volumes that the message names.
const NAMED_MAX: usize = 10;

pub(super) fn tell(seen: &Observation, status: &mut KVClusterStatus) {
    status.conditions.retain(|condition| condition.type_ != DISKS_FAST);
    let slow: Vec<String> = seen.reports.iter().filter(|(_, report)| report.disk.is_slow).map(|(pod, _)| claim_of(pod)).collect();
    let named = slow[..slow.len().min(NAMED_MAX)].join(", ");
    let subject = match slow.len() {
        0 => return,
        1 => format!("the volume {named} is"),
        2..=NAMED_MAX => format!("the volumes {named} are"),
        count => format!("the volumes {named} and {} more are", count - NAMED_MAX),
    };
    let message = format!("{subject} slow, by the syncs of the last ten minutes: look for throttling, or replace the disk");
    status.conditions.push(status::condition(seen, DISKS_FAST, status::FALSE, "DiskSlow", &message));
}
