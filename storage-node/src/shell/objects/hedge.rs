//! Hedged requests: a small request that stalls is repeated beside itself, and the first answer counts. The repetition takes another connection,
//! and so most likely another server of the store.

use crate::limits;
use futures_util::{StreamExt, stream::FuturesUnordered};
use std::time::Duration;
use strata_engine::objects::{Range, Request};
use tokio::{sync::Semaphore, time::timeout};

/// How long a request may take before it is repeated; none for one that is large, of unknown size, or not safe to repeat.
pub(super) fn patience(request: &Request) -> Option<Duration> {
    let bytes = match request {
        Request::Put { bytes, .. } => bytes.len() as u64,
        Request::Get { range: Range::From { length, .. } | Range::Last(length), .. } => *length,
        _ => return None,
    };
    (bytes <= limits::HEDGED_BYTES_MAX)
        .then(|| Duration::from_millis(limits::HEDGE_MILLIS + bytes * 1_000 / limits::HEDGE_BYTES_PER_SECOND))
}

/// Asks up to three times. Each repetition takes one of the `spare` permits, so that a store that is slow for all gets little more load.
pub(super) async fn hedged<F: Future>(patience: Duration, spare: &Semaphore, ask: impl Fn() -> F) -> F::Output {
    let (mut under_way, mut permits) = (FuturesUnordered::from_iter([ask()]), Vec::new());
    loop {
        if let Ok(answer) = timeout(patience, under_way.next()).await {
            return answer.expect("a request is under way");
        }
        if permits.len() < 2
            && let Ok(permit) = spare.try_acquire()
        {
            permits.push(permit);
            under_way.push(ask());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{cell::Cell, future::pending};

    /// Which request answers, from 1, if so many stall first; and how many were sent.
    async fn with_stalls(stalls: u32, spare: usize) -> (Option<u32>, u32) {
        let (sent, spare) = (Cell::new(0), Semaphore::new(spare));
        let ask = || {
            let nth = sent.get() + 1;
            sent.set(nth);
            async move { if nth <= stalls { pending().await } else { nth } }
        };
        (
            timeout(
                Duration::from_secs(if stalls < 3 && spare.available_permits() > 0 { 60 } else { 1 }),
                hedged(Duration::from_millis(1), &spare, ask),
            )
            .await
            .ok(),
            sent.get(),
        )
    }

    #[tokio::test]
    async fn a_stalled_request_is_repeated_twice_at_most_and_only_with_spare_permits() {
        assert_eq!(with_stalls(0, 8).await, (Some(1), 1));
        assert_eq!(with_stalls(2, 8).await, (Some(3), 3));
        assert_eq!(with_stalls(3, 8).await, (None, 3));
        assert_eq!(with_stalls(1, 0).await, (None, 1));
    }
}
