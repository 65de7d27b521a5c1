//! Hedged requests: a small request that stalls is repeated beside itself, and the first answer counts. The repetition takes another connection,
//! and so most likely another server of the store.

use crate::limits;
use futures_util::{FutureExt, StreamExt, stream::FuturesUnordered};
use std::time::Duration;
use strata_archive::{
    Answered,
    store::{Range, Request},
};
use tokio::{sync::Semaphore, time::timeout};

/// How many small requests a request counts for; none for one that is large, of unknown size, or not safe to repeat.
pub(super) fn weight(request: &Request) -> Option<u32> {
    let bytes = match request {
        // A copy that lands late must change nothing, and these two objects are overwritten.
        Request::Put { key, .. } if key.ends_with("/OWNER") || key.ends_with("/BEAT") => return None,
        // A late copy would bring back a cluster document that was withdrawn.
        Request::Put { key, .. } if key.rsplit('/').nth(1) == Some("cluster") => return None,
        Request::Put { bytes, .. } => bytes.len() as u64,
        // A restore reads whole log objects this way, and its replay waits for each.
        Request::Get { range: Range::Last(length), .. } => return u32::try_from(length.div_ceil(limits::HEDGED_BYTES_MAX).max(1)).ok(),
        Request::Get { range: Range::From { length, .. }, .. } | Request::GetTagged { range: Range::From { length, .. }, .. } => *length,
        // Every upload of log waits for these.
        Request::Head { .. } => 0,
        Request::Get { key, .. } if key.ends_with("/OWNER") => 0,
        _ => return None,
    };
    (bytes <= limits::HEDGED_BYTES_MAX).then_some(1)
}

/// Asks up to three times at once. Each repetition takes one of the `spare` permits, so that a store that is slow for all gets little more load.
/// `weight` multiplies the patience and the permits, up to all of them.
pub(super) async fn hedged<F: Future<Output = Answered>>(
    patience: Duration,
    weight: u32,
    spare: &Semaphore,
    ask: impl Fn() -> F,
) -> Answered {
    let numbered = |nth: usize| ask().map(move |answered| (nth, answered));
    let (mut under_way, mut permits) = (FuturesUnordered::from_iter([numbered(0)]), Vec::new());
    loop {
        match timeout(patience * weight, under_way.next()).await {
            // A repetition that is refused must not end the request that may still succeed. Another takes its place, since a request that
            // stalls in an outage may well outlast it.
            Ok(Some((1.., Err(error)))) if !error.is_not_found() => drop(permits.pop()),
            Ok(answer) => return answer.expect("the first request is under way").1,
            Err(_) if permits.len() < 2 => {
                if let Ok(permit) = spare.try_acquire_many(weight.min(limits::HEDGES_MAX as u32)) {
                    permits.push(permit);
                    under_way.push(numbered(permits.len()));
                }
            }
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{cell::Cell, future::pending};
    use strata_archive::store::{ErrorClass, ObjectError, Response};

    /// Plays requests that stall (`s`), fail (`f`) or are answered (`a`). Returns whether there was an answer, and how many were sent.
    async fn play(script: &str, spare: usize, deadline: Duration) -> (bool, usize) {
        play_weighted(script, 1, spare, deadline).await
    }

    async fn play_weighted(script: &str, weight: u32, spare: usize, deadline: Duration) -> (bool, usize) {
        let (sent, spare) = (Cell::new(0), Semaphore::new(spare));
        let ask = || {
            let fate = script.as_bytes()[sent.replace(sent.get() + 1)];
            async move {
                match fate {
                    b's' => pending().await,
                    b'f' => Err(ObjectError::new(ErrorClass::Throttled, "slow down")),
                    _ => Ok(Response::Done),
                }
            }
        };
        (matches!(timeout(deadline, hedged(Duration::from_millis(1), weight, &spare, ask)).await, Ok(Ok(_))), sent.get())
    }

    #[test]
    fn a_cluster_document_is_put_only_once() {
        let is_hedged = |key: &str| weight(&Request::put(key.to_owned(), bytes::Bytes::new())).is_some();
        assert!(!is_hedged("shop/01/cluster/02.json"));
        assert!(is_hedged("shop/cluster/01/log/02/03"));
    }

    #[tokio::test]
    async fn a_long_tail_is_repeated_within_the_same_bytes_as_small_requests() {
        let of = |range: Range| weight(&Request::Get { key: "shop/01/log/02/03".to_owned(), range });
        let ranges = [Range::Last(512 << 10), Range::Last(6 << 20), Range::From { offset: 0, length: 8 << 20 }];
        assert_eq!(ranges.map(of), [Some(1), Some(12), None]);
        assert_eq!(play_weighted("sa", 12, limits::HEDGES_MAX, Duration::from_secs(60)).await, (true, 2));
        assert!(!play_weighted("ssa", 12, limits::HEDGES_MAX, Duration::from_millis(200)).await.0);
    }

    #[tokio::test]
    async fn a_stalled_request_is_repeated_twice_at_once_at_most_and_only_with_spare_permits() {
        let (long, short) = (Duration::from_secs(60), Duration::from_millis(200));
        assert_eq!(play("a", 8, long).await, (true, 1));
        assert_eq!(play("f", 8, long).await, (false, 1));
        assert_eq!(play("ssa", 8, long).await, (true, 3));
        assert_eq!(play("sfa", 8, long).await, (true, 3));
        assert!(!play("sssa", 8, short).await.0);
        assert_eq!(play("sa", 0, short).await, (false, 1));
    }

    #[tokio::test]
    async fn a_request_that_stalls_in_an_outage_is_answered_when_the_store_is_back() {
        assert_eq!(play("sffffa", 1, Duration::from_secs(5)).await, (true, 6));
    }
}
