//! Replays a shard's log, and stops at the entry of its digest to compare.

use super::Failure;
use crate::{descriptor::Applied, host};
use std::sync::Arc;
use strata_archive::Entry;
use strata_base::ShardId;
use strata_engine::tablet::{Tablet, TabletDigest};

/// The digest of a live replica, taken at a comparison entry.
#[derive(Clone, Debug)]
pub(super) struct LiveDigest {
    pub(super) shard: ShardId,
    index: u64,
    sha256: String,
}

impl LiveDigest {
    pub(super) fn parse(text: &str) -> Result<LiveDigest, String> {
        let parts = text.split_once(':').and_then(|(shard, rest)| {
            let (index, sha256) = rest.split_once(':')?;
            Some(LiveDigest { shard: shard.parse().ok()?, index: index.parse().ok()?, sha256: sha256.to_ascii_lowercase() })
        });
        let digest = parts.filter(|digest| digest.sha256.len() == 64 && digest.sha256.bytes().all(|digit| digit.is_ascii_hexdigit()));
        digest.ok_or_else(|| "write a shard id, a log index and 64 hexadecimal digits, separated by colons".to_owned())
    }
}

/// A tablet on its way from its checkpoint to its cut.
pub(super) struct Replay {
    pub(super) tablet: Arc<dyn Tablet>,
    pub(super) applied: Applied,
    digest: Option<LiveDigest>,
    /// Whether the tablet matched its digest; none until it has been scanned.
    is_equal: Option<bool>,
}

impl Replay {
    pub(super) fn new(tablet: Arc<dyn Tablet>, applied: Applied, digest: Option<LiveDigest>) -> Replay {
        Replay { tablet, applied, digest, is_equal: None }
    }

    /// One write for each entry, since decoded effects take several times their size.
    pub(super) fn apply(&mut self, shard: ShardId, entries: Vec<Entry>) -> Result<(), Failure> {
        for entry in entries {
            if self.digest.as_ref().is_some_and(|digest| entry.index > digest.index) {
                self.compare_once()?;
            }
            self.applied = host::replay(&self.tablet, self.applied, vec![entry]).map_err(|error| match error {
                // The planner has refused the formats of newer builds.
                host::ReplayError::Damaged(message) => Failure::Unsound(format!("shard {shard}: {message}")),
                host::ReplayError::DiskFailed(message) => Failure::of_scratch(message),
            })?;
        }
        Ok(())
    }

    /// Returns whether the shard was compared. Without a digest, the scan still shows that every record can be read.
    pub(super) fn compare_once(&mut self) -> Result<bool, Failure> {
        if let Some(is_equal) = self.is_equal {
            return Ok(is_equal);
        }
        let end = self.applied.index;
        if let Some(LiveDigest { shard, index, .. }) = self.digest.as_ref().filter(|digest| digest.index > end) {
            return Err(Failure::Unsound(format!("the log of shard {shard} ends at entry {end}, before entry {index} of its digest")));
        }
        let found = TabletDigest::of(&*self.tablet.snapshot());
        let found = found.map_err(|error| Failure::Unsound(format!("cannot read a restored shard: {error}")))?.to_string();
        let is_equal = match &self.digest {
            Some(digest) if digest.sha256 == found => true,
            Some(LiveDigest { shard, index, sha256 }) if end == *index => {
                return Err(Failure::Unsound(format!(
                    "shard {shard} differs at entry {index}: the cluster had the digest {sha256}, and the backup has {found}"
                )));
            }
            // Retention may give a backup a later checkpoint, which is past the digest's entry.
            _ => false,
        };
        self.is_equal = Some(is_equal);
        Ok(is_equal)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use strata_base::Hlc;
    use strata_engine::tablet::MemoryTablet;

    /// Replays entries 11 to 20 into an empty tablet. None where it fails.
    fn check(index: u64, sha256: &str) -> Option<bool> {
        let digest = LiveDigest::parse(&format!("{}:{index}:{sha256}", ShardId(1))).expect("it is well formed");
        let mut replay = Replay::new(Arc::new(MemoryTablet::default()), Applied { index: 10, ..Applied::default() }, Some(digest));
        replay.apply(ShardId(1), (11..=20).map(|index| Entry { index, term: 1, hlc: Hlc::ZERO, payload: Bytes::new() }).collect()).ok()?;
        replay.compare_once().ok()
    }

    #[test]
    fn an_entry_that_does_not_decode_or_follow_fails_the_backup() {
        for (index, payload) in [(1, Bytes::from_static(&[0xfe])), (2, Bytes::new())] {
            let mut replay = Replay::new(Arc::new(MemoryTablet::default()), Applied::default(), None);
            let outcome = replay.apply(ShardId(1), vec![Entry { index, term: 1, hlc: Hlc::ZERO, payload }]);
            assert!(matches!(outcome, Err(Failure::Unsound(_))), "{outcome:?}");
        }
    }

    #[test]
    fn a_wrong_digest_fails_unless_the_checkpoint_is_past_its_entry() {
        let right = TabletDigest::of(&*MemoryTablet::default().snapshot()).expect("memory never fails").to_string();
        let indexes = [9, 10, 15, 20, 21];
        assert_eq!(indexes.map(|index| check(index, &right)), [Some(true), Some(true), Some(true), Some(true), None], "the log ends at 20");
        assert_eq!(indexes.map(|index| check(index, &"0".repeat(64))), [Some(false), None, None, None, None]);
    }
}
