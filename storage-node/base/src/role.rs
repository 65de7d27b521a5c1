//! The role that the catalog gives to a table with a change stream.

use serde::{Deserialize, Serialize};

/// Who may write to a table. Each shard takes it over by an entry of its own log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StreamRole {
    /// Clients write. A standby is promoted at once, and loses its lag.
    Primary,
    /// Only the mirror writes.
    Standby,
    /// Clients write. A standby is promoted only when its source is demoted and all its changes have arrived.
    Successor,
}
