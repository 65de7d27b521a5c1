//! A completion queue: the outcomes of many commands come back through one queue, and wake their task once.

use crate::host::Outcome;
use std::{
    future::poll_fn,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Poll, Waker},
};

/// Outcomes that nobody has taken yet, each with the id of its command. It holds at most one for each command that is under way.
#[derive(Debug, Default)]
pub struct CompletionQueue(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    completed: Vec<(u64, Outcome)>,
    waker: Option<Waker>,
}

impl CompletionQueue {
    /// The way back for one command.
    pub fn expect(self: &Arc<CompletionQueue>, id: u64) -> Completion {
        Completion { queue: Some(self.clone()), id }
    }

    /// Waits for an outcome, and takes all that are there. It is for one task, and loses nothing if it is cancelled.
    pub async fn take(&self) -> Vec<(u64, Outcome)> {
        poll_fn(|context| {
            let mut state = self.lock();
            if state.completed.is_empty() {
                state.waker = Some(context.waker().clone());
                return Poll::Pending;
            }
            Poll::Ready(std::mem::take(&mut state.completed))
        })
        .await
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Puts exactly one outcome into its queue: an unknown one if it is dropped unused.
#[derive(Debug)]
pub struct Completion {
    queue: Option<Arc<CompletionQueue>>,
    id: u64,
}

impl Completion {
    /// Gives the command its outcome, unless it has one.
    pub fn complete(&mut self, outcome: Outcome) {
        let Some(queue) = self.queue.take() else { return };
        let mut state = queue.lock();
        state.completed.push((self.id, outcome));
        let waker = state.waker.take();
        drop(state);
        waker.into_iter().for_each(Waker::wake);
    }
}

impl Drop for Completion {
    fn drop(&mut self) {
        self.complete(Outcome::Unknown("the node is stopping"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::NotDone;
    use futures_util::FutureExt;

    #[test]
    fn each_command_completes_once_and_a_lost_one_is_unknown() {
        let queue = Arc::new(CompletionQueue::default());
        let (lost, mut refused) = (queue.expect(0), queue.expect(1));
        assert_eq!(queue.take().now_or_never(), None);
        refused.complete(Outcome::NotDone(NotDone::Busy));
        drop((refused, lost));
        let taken = queue.take().now_or_never().expect("both are there");
        assert!(matches!(taken[..], [(1, Outcome::NotDone(NotDone::Busy)), (0, Outcome::Unknown(_))]), "{taken:?}");
    }
}
