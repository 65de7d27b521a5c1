//! What a cursor asks the leader of a shard, and the answer. Both travel as JSON in a forwarded call, and entries as they are stored.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use strata_base::{Hlc, IncarnationId};
use strata_kv::Reply;

/// A request for the next applied entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    /// The asker has all entries up to this HLC.
    pub after: Hlc,
    /// The last index that it has, and [`Answer::recoveries`] at that time. Without it the leader searches its log.
    pub place: Option<(u64, u64)>,
    /// The asker waits for an entry or a promise with this HLC or a later one.
    pub wanted: Hlc,
    /// An HLC that some shard of the table has applied or promised. The leader may move its own up to here, whatever its clock shows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reached: Option<Hlc>,
    /// No further entry is returned beyond this many bytes.
    pub bytes: u64,
}

/// A leader's answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// The id of the table's stream.
    pub stream: u64,
    /// The number of the shard's forced recoveries.
    pub recoveries: u64,
    /// What its log has.
    pub log: Log,
}

/// What a leader's log has behind a position.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Log {
    /// The stream begins later.
    Begins {
        /// Behind this HLC.
        since: Hlc,
        /// Whether the shard was empty then.
        is_empty: bool,
    },
    /// The next entries may be cut off.
    Cut {
        /// Whose archive has them.
        incarnation: IncarnationId,
        /// The shard's current history there.
        fork_epoch: u64,
        /// The last index that is cut off.
        last: u64,
        /// The log has all behind this HLC.
        earliest: Hlc,
    },
    /// The next entries.
    Entries {
        /// With them, the asker has all up to this index.
        last: u64,
        /// If the leader has no more to give: an HLC up to which the asker has all.
        applied: Option<Hlc>,
        /// Their bytes.
        #[serde(skip)]
        payloads: Vec<Bytes>,
    },
}

impl Question {
    /// The argument of its call.
    pub fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("a question is plain data").into()
    }

    /// Reads that argument.
    pub fn decode(bytes: &[u8]) -> Option<Question> {
        serde_json::from_slice(bytes).ok()
    }
}

impl Answer {
    /// The reply to the call.
    pub fn into_reply(self) -> Reply {
        let head = Reply::bulk(serde_json::to_vec(&self).expect("an answer is plain data"));
        let payloads = if let Log::Entries { payloads, .. } = self.log { payloads } else { Vec::new() };
        Reply::Array(std::iter::once(head).chain(payloads.into_iter().map(Reply::Bulk)).collect())
    }

    /// Reads that reply.
    pub fn from_reply(reply: Reply) -> Option<Answer> {
        let Reply::Array(parts) = reply else { return None };
        let mut parts = parts.into_iter().map(|part| if let Reply::Bulk(bytes) = part { Some(bytes) } else { None });
        let mut answer: Answer = serde_json::from_slice(&parts.next()??).ok()?;
        if let Log::Entries { payloads, .. } = &mut answer.log {
            *payloads = parts.collect::<Option<_>>()?;
        }
        Some(answer)
    }
}
