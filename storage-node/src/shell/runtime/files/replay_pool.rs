//! The threads that replay and seal the tablets of a restore. The host has one job for each shard at a time, so any thread may take any job.

use super::replayer::{ReplayDisk, Replayer};
use crate::{
    limits,
    memory::Account,
    shell::runtime::threads::{Fatal, spawn},
};
use crossbeam_channel::Sender;
use std::sync::{Arc, Barrier};
use strata_base::ShardId;

type Job = Box<dyn FnOnce(&Replayer) + Send>;

/// The threads end with its last clone.
#[derive(Clone)]
pub struct ReplayPool {
    replayer: Arc<Replayer>,
    jobs: Sender<Job>,
    threads: usize,
}

impl ReplayPool {
    /// Starts so many threads, which share one bound on unflushed writes.
    pub fn start(threads: usize, account: Account, disk: ReplayDisk, fatal: &Fatal) -> ReplayPool {
        let replayer = Arc::new(Replayer::new(account, disk));
        let (jobs, queue) = crossbeam_channel::bounded::<Job>(limits::EVENTS_MAX);
        for number in 0..threads {
            let (replayer, queue) = (replayer.clone(), queue.clone());
            spawn(format!("replay-{number}"), fatal.clone(), move || queue.iter().for_each(|job| job(&replayer)));
        }
        ReplayPool { replayer, jobs, threads }
    }

    pub(super) fn run(&self, job: impl FnOnce(&Replayer) + Send + 'static) {
        // This fails only after a panic, which ends the process.
        let _ = self.jobs.send(Box::new(job));
    }

    /// Waits until all earlier jobs are done. Only one thread may call this.
    pub(super) fn drain(&self) {
        self.replayer.set_draining(true);
        let barrier = Arc::new(Barrier::new(self.threads + 1));
        for _ in 0..self.threads {
            let barrier = barrier.clone();
            self.run(move |_| _ = barrier.wait());
        }
        barrier.wait();
        self.replayer.set_draining(false);
    }

    /// Lets go of a shard's tablet, which is about to be replaced.
    pub(super) fn release(&self, shard: ShardId) {
        self.replayer.release(shard);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn jobs_run_side_by_side_and_a_drain_waits_for_them() {
        const DEADLINE: Duration = Duration::from_secs(60);
        let disk = ReplayDisk { free_bytes: Box::new(|| u64::MAX), reserve_bytes: 0 };
        let pool = ReplayPool::start(2, Account::default(), disk, &Fatal::channel().0);
        let ((give, take), (report, reports)) = (crossbeam_channel::bounded::<()>(1), crossbeam_channel::bounded(1));
        pool.run(move |_| report.send(take.recv_timeout(DEADLINE).is_ok()).expect("the test waits"));
        pool.run(move |_| _ = give.send(()));
        pool.drain();
        assert_eq!(reports.try_recv(), Ok(true));
    }
}
