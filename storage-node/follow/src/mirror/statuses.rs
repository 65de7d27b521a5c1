//! The status of the standby, which all workers share. Each read of it asks every shard.

use super::{Outcome, cluster::Cluster};
use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use strata_client::clock::Timer;
use strata_kv::format::mirror::ShardStatus;

type Status = Outcome<Arc<[ShardStatus]>>;

/// A connection, and its last answer with the time since it was asked.
pub struct Statuses<'a>(Mutex<(Cluster<'a>, Option<(Timer, Status)>)>);

impl<'a> Statuses<'a> {
    pub fn new(standby: Cluster<'a>) -> Statuses<'a> {
        Statuses(Mutex::new((standby, None)))
    }

    /// A status that was asked for at most `age_max` before this call.
    pub fn read(&self, age_max: Duration) -> Status {
        let waited = Timer::start();
        let (standby, last) = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let age_max = age_max + waited.elapsed();
        last.take_if(|(asked, _)| asked.elapsed() > age_max);
        last.get_or_insert_with(|| (Timer::start(), standby.status().map(Arc::from))).1.clone()
    }
}
