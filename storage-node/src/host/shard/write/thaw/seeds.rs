//! The seeds of commands that were refused until their slabs come home. With a new seed, the repeated SPOP would need other slabs each time.
//!
//! A refused command has shown nothing of its seed, so any equal command may take it, once.

use crate::limits;
use std::collections::VecDeque;
use strata_kv::command::Call;

/// Seeds, oldest first, each with the checksum of its command's name and first key.
#[derive(Debug, Default)]
pub(crate) struct Seeds(VecDeque<(u32, u64)>);

impl Seeds {
    pub(super) fn keep(&mut self, call: &Call, seed: u64) {
        self.0.extend(checksum(call).map(|checksum| (checksum, seed)));
        if self.0.len() > limits::THAWS_AHEAD_MAX {
            self.0.pop_front();
        }
    }

    /// The seed of the equal command that was refused last.
    pub(crate) fn take(&mut self, call: &Call) -> Option<u64> {
        let wanted = self.0.front().and_then(|_| checksum(call))?;
        self.0.remove(self.0.iter().rposition(|(checksum, _)| *checksum == wanted)?).map(|(_, seed)| seed)
    }
}

/// None for a command that never draws.
fn checksum(call: &Call) -> Option<u32> {
    const DRAWING: [&str; 4] = ["spop", "srandmember", "hrandfield", "zrandmember"];
    let (name, group) = (call.spec.name, call.spec.group);
    let may_draw = ["scripting", "transactions"].contains(&group) || DRAWING.iter().any(|drawing| name.eq_ignore_ascii_case(drawing));
    may_draw.then(|| call.checksum())
}
