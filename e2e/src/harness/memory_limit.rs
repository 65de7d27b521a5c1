//! The memory limit of one node, and how close the node has come to it.
//!
//! A control group's own peak says little, since the page cache fills any limit. So a thread samples what the kernel cannot reclaim: the
//! process's anonymous memory, and the group's kernel memory. Where no group can be created, the peak alone decides.

use super::{
    memory_group::{MemoryGroup, field, quoted},
    node_process::node_binary,
};
use crate::{failure::Failure, say::say};
use std::{
    fmt, fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
        mpsc::{RecvTimeoutError, SyncSender, sync_channel},
    },
    thread::JoinHandle,
    time::Duration,
};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(10);

/// A limit for the node that [`MemoryLimit::launcher`] starts. Drop it after the node has ended, so that its group can be removed.
pub struct MemoryLimit {
    mib: u64,
    launcher: PathBuf,
    gauge: Arc<Gauge>,
    /// The thread ends when the sender is dropped.
    sampler: Option<(SyncSender<()>, JoinHandle<()>)>,
}

struct Gauge {
    group: Option<MemoryGroup>,
    /// The launcher writes it, so that sampling begins before the node serves.
    pid_file: PathBuf,
    peak_bytes: AtomicU64,
}

impl Gauge {
    fn anonymous_bytes(&self) -> Option<u64> {
        let process: u32 = fs::read_to_string(&self.pid_file).ok()?.trim().parse().ok()?;
        field(&fs::read_to_string(format!("/proc/{process}/status")).ok()?, "RssAnon:").map(|kib| kib << 10)
    }

    fn sample(&self) {
        let bytes = self.anonymous_bytes().unwrap_or(0) + self.group.as_ref().map_or(0, MemoryGroup::kernel_bytes);
        self.peak_bytes.fetch_max(bytes, Relaxed);
    }
}

impl MemoryLimit {
    /// Creates the limit, with its files in `folder`.
    pub fn create(mib: u64, folder: &Path) -> Result<MemoryLimit, Failure> {
        fs::create_dir_all(folder).map_err(Failure::of(format!("create {}", folder.display())))?;
        let group = MemoryGroup::create(mib).inspect_err(|failure| say(format!("memory is measured but not limited: {failure}"))).ok();
        let (launcher, pid_file, mut program) = (folder.join("launcher"), folder.join("pid"), node_binary()?);
        if let Some(group) = &group {
            let in_group = folder.join("in-group");
            group.write_launcher(&program, &in_group)?;
            program = in_group;
        }
        let script = format!("#!/bin/sh\necho $$ > {} && exec {} \"$@\"\n", quoted(&pid_file), quoted(&program));
        let written = fs::write(&launcher, script).and_then(|()| fs::set_permissions(&launcher, fs::Permissions::from_mode(0o755)));
        written.map_err(Failure::of(format!("write {}", launcher.display())))?;

        let gauge = Arc::new(Gauge { group, pid_file, peak_bytes: AtomicU64::new(0) });
        let (sampled, (stop, stopped)) = (Arc::clone(&gauge), sync_channel::<()>(0));
        let thread = std::thread::Builder::new().name("memory-sampler".to_owned()).spawn(move || {
            while stopped.recv_timeout(SAMPLE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                sampled.sample();
            }
        });
        Ok(MemoryLimit { mib, launcher, gauge, sampler: Some((stop, thread.map_err(Failure::of("start a thread"))?)) })
    }

    /// The program to start in place of `strata-node`.
    pub fn launcher(&self) -> &Path {
        &self.launcher
    }

    /// The node's anonymous memory now, in bytes.
    pub fn anonymous_bytes(&self) -> Result<u64, Failure> {
        self.gauge.anonymous_bytes().ok_or_else(|| Failure::broken("the node has ended"))
    }

    /// The peak so far, divided by the limit.
    pub fn peak_share(&self) -> f64 {
        self.gauge.peak_bytes.load(Relaxed) as f64 / (self.mib << 20) as f64
    }

    /// How often the kernel has killed the node. Without a group, a peak above the limit counts as one kill.
    pub fn kills(&self) -> u64 {
        match &self.gauge.group {
            Some(group) => group.used(None).oom_kills,
            None => u64::from(self.peak_share() > 1.0),
        }
    }
}

impl fmt::Display for MemoryLimit {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let anonymous_mib = self.gauge.anonymous_bytes().unwrap_or(0) >> 20;
        write!(out, "peak={:.0}% of {}MiB anonymous={anonymous_mib}MiB kills={}", self.peak_share() * 100.0, self.mib, self.kills())
    }
}

impl Drop for MemoryLimit {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.sampler.take() {
            drop(stop);
            // A panic of the thread has been printed already.
            drop(thread.join());
        }
    }
}
