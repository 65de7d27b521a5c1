//! Comparisons of replicas: an entry of the shard's log says where, and every replica digests what it held right behind that entry.
//!
//! ```text
//! order ─► entry ─► applied by every replica ─► a moment of its tablet ─► digested where nobody waits ─► told in reports
//! ```
//!
//! Replicas are at different entries at any moment, and a busy shard is never at rest; what all of them held at one entry can be compared. Nobody
//! collects the digests here: who asked reads the reports. Nothing of it outlives the process: an entry that is applied again is digested again.

use super::{context::LoopContext, replica::Replica};
use crate::{
    descriptor::Applied,
    host::{Effect, FilesWork},
    limits,
};
use std::sync::atomic::Ordering;
use strata_engine::tablet::{Access, TabletDigest};
use strata_node_api::{ComparisonReport, ComparisonState};

/// What a replica held at the entry of the last comparison.
pub(crate) struct Compared {
    number: u64,
    at: Applied,
    /// None while it is digested.
    found: Option<Result<TabletDigest, String>>,
}

impl<T> LoopContext<'_, T> {
    /// The entry of a comparison is applied, and nothing behind it.
    pub(super) fn begin_comparison(&mut self, replica: &mut Replica<T>, number: u64) {
        if replica.compared.as_ref().is_some_and(|known| known.number == number) {
            return;
        }
        let found = self.begin_digest(replica).err().map(Err);
        replica.compared = Some(Compared { number, at: replica.applied, found });
    }

    fn begin_digest(&mut self, replica: &Replica<T>) -> Result<(), String> {
        if replica.attachment().is_some() {
            return Err("its restore still fetches files: ask again when that has ended".to_owned());
        }
        let tablet = replica.tablet.clone().ok_or("it has no tablet: wait until its leader has sent one")?;
        let moment = tablet.moment(Access::Sequential).map_err(|error| error.to_string())?;
        let one_more = |digests| (digests < limits::DIGESTS_MAX).then_some(digests + 1);
        if let Err(digests) = self.node.common.digests.fetch_update(Ordering::Relaxed, Ordering::Relaxed, one_more) {
            return Err(format!("it digests {digests} tablets already, some perhaps for nobody any more: ask again when that has ended"));
        }
        self.env.effects.push(Effect::Files(FilesWork::Digest { shard: replica.shard, index: replica.applied.index, moment }));
        Ok(())
    }
}

impl Compared {
    pub(super) fn number(&self) -> u64 {
        self.number
    }

    pub(super) fn note_digest(&mut self, index: u64, result: Result<TabletDigest, String>) {
        if self.at.index == index {
            self.found = Some(result);
        }
    }

    pub(super) fn report(&self) -> ComparisonReport {
        let Applied { index, term, hlc, counts } = self.at;
        let state = match &self.found {
            None => ComparisonState::Digesting,
            Some(Ok(digest)) => ComparisonState::Done { records: digest.records, digest: digest.to_string() },
            Some(Err(message)) => ComparisonState::Failed { message: message.clone() },
        };
        let counts = counts.total();
        ComparisonReport { comparison: self.number, index, term, hlc, keys: counts.keys, expires: counts.expires, state }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{descriptor::ReplicaRecord, host::testing::host_over};
    use strata_base::PeerId;
    use strata_engine::{
        log::LogState,
        tablet::{MemoryTablet, Tablet},
    };

    #[test]
    fn a_digest_of_another_entry_is_not_taken_for_that_of_the_last_comparison() {
        let (truncated_index, truncated_term, archived_index, archived_hlc) = Default::default();
        let here = ReplicaRecord::Here { peer: PeerId(1), generation: 0, truncated_index, truncated_term, archived_index, archived_hlc };
        let (mut host, shard) = host_over(vec![(LogState::Replica, here.encode())]);
        let compared = Compared { number: 1, at: Applied { index: 9, ..Applied::default() }, found: None };
        host.first_loop_mut().replicas.get_mut(&shard).expect("it is there").compared = Some(compared);
        let digest = || TabletDigest::of(&*MemoryTablet::default().snapshot()).map_err(|error| error.to_string());
        for (index, is_taken) in [(5, false), (9, true)] {
            host.shards().on_digested(shard, index, digest());
            let found = host.first_loop().replicas[&shard].compared.as_ref().and_then(|known| known.found.as_ref());
            assert_eq!(found.is_some(), is_taken, "the digest of entry {index}");
        }
    }
}
