//! Numbered jobs on several threads.

use crate::LoadError;
use std::{
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
    thread::{self, Builder},
};

/// Runs the jobs `0..count`, and returns their results in order. After a failure, the other threads end with the job that they are at.
pub fn run_all<T: Send>(threads: usize, count: usize, job: impl Fn(usize) -> Result<T, LoadError> + Sync) -> Result<Vec<T>, LoadError> {
    let next = AtomicUsize::new(0);
    let work = || {
        let numbers = std::iter::repeat_with(|| next.fetch_add(1, Relaxed)).take_while(|number| *number < count);
        let done: Result<Vec<(usize, T)>, LoadError> = numbers.map(|number| Ok((number, job(number)?))).collect();
        done.inspect_err(|_| next.store(count, Relaxed))
    };
    let mut results = Vec::new();
    thread::scope(|scope| {
        let spawn = |nth| Builder::new().name(format!("worker-{nth}")).spawn_scoped(scope, work);
        for thread in (0..threads.min(count)).map(spawn).collect::<Result<Vec<_>, _>>()? {
            results.extend(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?);
        }
        Ok::<_, LoadError>(())
    })?;
    results.sort_by_key(|(number, _)| *number);
    Ok(results.into_iter().map(|(_, result)| result).collect())
}
