//! Reads of cold values wait for their memory before they ask the bucket. They get only a share of the account, since a slow bucket makes them hold
//! it for seconds.

use crate::memory::{Account, Purpose, Reservation};
use bytes::Bytes;
use std::sync::Arc;
use strata_archive::shares::Shares;
use strata_kv::ErrorReply;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The memory of a read beside its values: its request to the bucket, and the thread that makes the reply.
const READ_BYTES: usize = 32 << 10;

/// The memory of a decoded record beside its bytes.
const RECORD_BYTES: usize = size_of::<(Bytes, Bytes)>();

const TOO_LARGE: ErrorReply = ErrorReply::fixed(
    "OOM the command needs more from the object store than the node's memory limit allows: ask for fewer keys at once, or raise the limit",
);

/// The queue of a node's cold reads.
#[derive(Clone)]
pub(super) struct Admission {
    pub(super) account: Account,
    /// One permit for each byte.
    share: Arc<Semaphore>,
    share_bytes: usize,
}

/// The memory of one read.
pub(super) struct Admitted {
    reserved: Reservation,
    /// The part of that which is for values.
    value_bytes: usize,
    share: OwnedSemaphorePermit,
}

impl Admission {
    pub(super) fn new(account: Account) -> Admission {
        let share_bytes = Shares::of(account.capacity_bytes()).cold_read_bytes.min(u64::from(u32::MAX)) as usize;
        Admission { account, share: Arc::new(Semaphore::new(share_bytes)), share_bytes }
    }

    /// Waits for the memory of all values of a command, so that no two commands wait for each other. One that exceeds the share runs alone.
    /// `extended` is what [`Admission::try_extend`] has returned for the same size.
    pub(super) async fn admit(&self, extended: Option<Admitted>, value_bytes: usize) -> Result<Admitted, ErrorReply> {
        let bytes = value_bytes + READ_BYTES;
        // The reply may need as much again.
        if bytes > self.account.capacity_bytes() / 2 {
            return Err(TOO_LARGE);
        }
        let (mut reserved, share, more) = match extended {
            Some(Admitted { reserved, share, value_bytes: before }) => (reserved, share, value_bytes - before),
            None => {
                let share = self.share.clone().acquire_many_owned(self.permits(value_bytes)).await.expect("nobody closes the semaphore");
                (self.account.reserve(Purpose::Transfers), share, bytes)
            }
        };
        reserved.grow(more).await.map_err(|_| TOO_LARGE)?;
        Ok(Admitted { reserved, value_bytes, share })
    }

    /// Gives a read the share for more values, if that is free now. Otherwise the read loses what it had.
    pub(super) fn try_extend(&self, mut admitted: Admitted, value_bytes: usize) -> Option<Admitted> {
        let more = self.permits(value_bytes) - self.permits(admitted.value_bytes);
        admitted.share.merge(self.share.clone().try_acquire_many_owned(more).ok()?);
        Some(admitted)
    }

    fn permits(&self, value_bytes: usize) -> u32 {
        (value_bytes + READ_BYTES).min(self.share_bytes) as u32
    }
}

impl Admitted {
    /// Counts the records that the values turned out to have.
    pub(super) fn add_records(&mut self, records: usize) {
        self.reserved.resize(self.reserved.bytes() + records * RECORD_BYTES);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[test]
    fn a_crowd_of_cold_reads_takes_only_its_share() {
        let admission = Admission::new(Account::new(64 << 20));
        for (bytes, at_once) in [(1 << 20, 7), (9 << 20, 1), (3 << 20, 2)] {
            let admitted: Vec<Admitted> = (0..100).filter_map(|_| admission.admit(None, bytes).now_or_never()?.ok()).collect();
            assert_eq!(admitted.len(), at_once);
            assert!(admission.account.usage().bytes[Purpose::Transfers as usize] >= at_once * bytes);
            assert!(matches!(admission.admit(None, 40 << 20).now_or_never(), Some(Err(_))), "what can never fit does not wait");
        }
    }
}
