//! Damage on the node's disk: the scrub that looks for it, and what probes, metrics and INFO say of it without asking the host.

#[cfg_attr(not(feature = "disk"), expect(dead_code, reason = "the fuzz targets use only its decoder"))]
pub mod progress;
#[cfg(feature = "disk")]
mod reader;
pub mod restart;
#[cfg(feature = "disk")]
pub mod scrub;

use crate::host::HostEvent;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
};
use strata_archive::write::log::Fence;
use strata_base::ShardId;
use strata_node_api::ScrubReport;

/// What the host and the scrub have found.
#[derive(Default)]
pub struct Findings {
    /// How often a replica, or a file that belongs to none, was found damaged since the process started.
    pub count: AtomicU64,
    /// The bytes that the scrub has read since then.
    pub scrubbed_bytes: AtomicU64,
    replicas: Mutex<BTreeMap<ShardId, String>>,
    /// Those of which the scrub has not heard yet. They may be repaired already.
    unseen: Mutex<BTreeSet<ShardId>>,
    /// Lasting damage in the Raft log.
    log: Mutex<Option<String>>,
    scrub: Mutex<Option<ScrubStatus>>,
    fence: Mutex<Option<Fence>>,
    has_hole: AtomicBool,
}

/// How far the scrub is.
#[derive(Clone)]
pub struct ScrubStatus {
    /// What the operator is told.
    pub report: ScrubReport,
    /// When the last complete pass ended, or else when the first one began, in milliseconds since the Unix epoch.
    pub since_ms: u64,
}

impl Findings {
    /// Follows what the host logs.
    pub fn observe(&self, event: &HostEvent) {
        match event {
            HostEvent::ReplicaDamaged { shard, reason } | HostEvent::ReplicaStopped { shard, reason } => {
                let earlier = lock(&self.replicas).insert(*shard, one_line(reason));
                if earlier.is_none() {
                    self.count.fetch_add(1, Relaxed);
                    lock(&self.unseen).insert(*shard);
                }
            }
            HostEvent::ReplicaRepaired { shard } | HostEvent::ReplicaRemoved { shard, .. } => drop(lock(&self.replicas).remove(shard)),
            HostEvent::FenceChanged(fence) => *lock(&self.fence) = *fence,
            HostEvent::HoleChanged(problem) => self.has_hole.store(problem.is_some(), Relaxed),
            _ => {}
        }
    }

    /// The damaged and the stopped replicas, with their reasons.
    pub fn replicas(&self) -> BTreeMap<ShardId, String> {
        lock(&self.replicas).clone()
    }

    /// Why the replica of a shard is one of them.
    pub fn reason(&self, shard: ShardId) -> Option<String> {
        lock(&self.replicas).get(&shard).cloned()
    }

    /// A sentence for everything that is damaged now.
    pub fn describe(&self) -> Vec<String> {
        let replicas = self.replicas().into_iter().map(|(shard, reason)| format!("the replica of shard {shard} is damaged: {reason}"));
        replicas.chain(lock(&self.log).clone()).collect()
    }

    /// None where scrubbing is off.
    pub fn scrub(&self) -> Option<ScrubStatus> {
        lock(&self.scrub).clone()
    }

    /// The fields of INFO.
    pub fn info(&self) -> Vec<(String, String)> {
        let replicas = self.replicas();
        let mut fields = vec![("strata_replicas_damaged".to_owned(), replicas.len().to_string())];
        let fence = match *lock(&self.fence) {
            None => "none",
            Some(Fence::TakenOver) => "taken_over",
            Some(Fence::Superseded) => "superseded",
        };
        fields.push(("strata_archive_fence".to_owned(), fence.to_owned()));
        fields.push(("strata_archive_hole".to_owned(), u8::from(self.has_hole.load(Relaxed)).to_string()));
        // Clients take a value with a comma and an equals sign for a list of fields.
        let text = |reason: &str| one_line(reason).replace(',', ";").replace('=', "is");
        fields.extend(replicas.iter().map(|(shard, reason)| (format!("strata_damaged_{shard}"), text(reason))));
        fields.extend(lock(&self.log).iter().map(|reason| ("strata_damaged_log".to_owned(), text(reason))));
        if let Some(ScrubStatus { report, .. }) = self.scrub() {
            let numbers = [
                ("interval_seconds", report.interval_millis / 1_000),
                ("last_completed_time", report.completed_millis.unwrap_or(0) / 1_000),
                ("damaged_files", report.damaged_files),
                ("done_bytes", report.done_bytes),
                ("total_bytes", report.total_bytes),
            ];
            fields.extend(numbers.map(|(name, number)| (format!("strata_scrub_{name}"), number.to_string())));
            fields.extend(report.findings.iter().enumerate().map(|(nth, finding)| (format!("strata_scrub_finding_{nth}"), text(finding))));
        }
        fields
    }
}

fn one_line(text: &str) -> String {
    text.replace(['\r', '\n'], " ")
}

fn lock<V>(mutex: &Mutex<V>) -> MutexGuard<'_, V> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
