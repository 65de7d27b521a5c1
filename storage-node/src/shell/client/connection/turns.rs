//! Connections that move much data take turns, so that small commands do not queue behind all of them.
//!
//! The runtime runs ready tasks in order. If hundreds of them only yielded, a GET would wait for a piece of each.

use tokio::{sync::Semaphore, task::yield_now};

/// Lets one such connection for each core go on, between two looks of the runtime at the sockets.
#[derive(Debug)]
pub struct Turns(Semaphore);

impl Default for Turns {
    fn default() -> Turns {
        Turns(Semaphore::new(std::thread::available_parallelism().map_or(1, |cores| cores.get())))
    }
}

impl Turns {
    /// Returns when it is the caller's turn.
    pub async fn wait(&self) {
        let _permit = self.0.acquire().await;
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
    async fn another_task_waits_for_few_of_many_turns() {
        let (turns, taken) = (Arc::new(Turns(Semaphore::new(2))), Arc::new(AtomicUsize::new(0)));
        let mut tasks = tokio::task::JoinSet::new();
        for (turns, taken) in vec![(turns, taken.clone()); 1_000] {
            tasks.spawn(async move {
                turns.wait().await;
                taken.fetch_add(1, Relaxed)
            });
        }
        let small = tokio::task::JoinSet::from_iter([async move {
            yield_now().await;
            taken.load(Relaxed)
        }]);
        assert!(small.join_all().await[0] < 10);
        assert_eq!(tasks.join_all().await.len(), 1_000);
    }
}
