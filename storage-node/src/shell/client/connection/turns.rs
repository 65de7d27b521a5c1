//! Connections that move much data take turns, so that small commands do not queue behind all of them.
//!
//! The runtime runs ready tasks in order. If hundreds of them only yielded, a GET would wait for a piece of each.

use crate::memory::limits::MEDIUM_BYTES_MAX;
use tokio::{sync::Semaphore, task::yield_now};

/// Lets one connection of each queue go on for each core, between two looks of the runtime at the sockets.
#[derive(Debug)]
pub struct Turns([Semaphore; 2]);

impl Default for Turns {
    fn default() -> Turns {
        Turns::new(std::thread::available_parallelism().map_or(1, |cores| cores.get()))
    }
}

impl Turns {
    fn new(cores: usize) -> Turns {
        Turns([(); 2].map(|()| Semaphore::new(cores)))
    }

    /// Returns when it is the caller's turn.
    pub async fn wait(&self) {
        self.wait_holding(0).await;
    }

    /// The same for a caller that holds replies of so many bytes. Large ones have their own queue: few of them fit into memory at once, so among
    /// hundreds of other connections they would get almost no turns, while thousands wait for their memory.
    pub async fn wait_holding(&self, reply_bytes: usize) {
        let _permit = self.0[usize::from(reply_bytes > MEDIUM_BYTES_MAX)].acquire().await;
        yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    };

    #[tokio::test]
    async fn another_task_and_a_large_reply_wait_for_few_of_many_turns() {
        let (turns, taken) = (Arc::new(Turns::new(2)), Arc::new(AtomicUsize::new(0)));
        let mut tasks = tokio::task::JoinSet::new();
        for (turns, taken) in vec![(turns.clone(), taken.clone()); 1_000] {
            tasks.spawn(async move {
                turns.wait().await;
                taken.fetch_add(1, Relaxed)
            });
        }
        let small = tokio::task::JoinSet::from_iter([async move {
            yield_now().await;
            let before_small = taken.load(Relaxed);
            turns.wait_holding(1 << 20).await;
            [before_small, taken.load(Relaxed) - before_small]
        }]);
        assert!(small.join_all().await[0].iter().all(|waited| *waited < 10));
        assert_eq!(tasks.join_all().await.len(), 1_000);
    }
}
