//! What is measured beside the load: CPU time, memory, fsyncs, latencies.

use rustix::process::Signal;
use std::{
    io::Write,
    path::Path,
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};
use strata_e2e::{failure::Failure, harness::wait};

/// How long servers may compact what was written: some gigabytes at most.
const QUIET_DEADLINE: Duration = Duration::from_secs(600);

/// Writes that the probe of the disk makes.
const PROBE_WRITES: usize = 200;

/// Times by powers of a sixteenth of an octave, from a microsecond on: within five percent, in little memory.
#[derive(Clone, Debug, Default)]
pub struct Latencies {
    buckets: Vec<u64>,
    count: u64,
}

impl Latencies {
    /// So many requests took this long.
    pub fn add(&mut self, time: Duration, count: usize) {
        let micros = (time.as_nanos() as f64 / 1_000.0).max(1.0);
        let bucket = (micros.log2() * 16.0) as usize;
        if self.buckets.len() <= bucket {
            self.buckets.resize(bucket + 1, 0);
        }
        self.buckets[bucket] += count as u64;
        self.count += count as u64;
    }

    /// Adds what was counted elsewhere.
    pub fn append(&mut self, other: &Latencies) {
        if self.buckets.len() < other.buckets.len() {
            self.buckets.resize(other.buckets.len(), 0);
        }
        self.buckets.iter_mut().zip(&other.buckets).for_each(|(sum, count)| *sum += count);
        self.count += other.count;
    }

    /// The time that the longest request took, in milliseconds.
    pub fn longest_ms(&self) -> f64 {
        f64::exp2((self.buckets.len() as f64 - 0.5) / 16.0) / 1_000.0
    }

    /// The time that this share of requests did not exceed, in milliseconds.
    pub fn quantile_ms(&self, share: f64) -> f64 {
        let mut left = (self.count as f64 * share) as u64;
        for (bucket, count) in self.buckets.iter().enumerate() {
            if *count > left {
                return f64::exp2((bucket as f64 + 0.5) / 16.0) / 1_000.0;
            }
            left -= count;
        }
        0.0
    }
}

/// CPU time of processes so far, in seconds: user and system, all their threads.
pub fn cpu_seconds(processes: &[u32]) -> f64 {
    processes.iter().filter_map(|process| cpu_time(*process)).sum::<Duration>().as_secs_f64()
}

/// Reads the CPU clock of a process. In `/proc`, `stat` counts in steps of 10 ms, and `schedstat` forgets threads that have ended.
#[expect(unsafe_code, reason = "rustix cannot name the CPU clock of another process")]
fn cpu_time(process: u32) -> Option<Duration> {
    let (process, mut clock, mut time) = (process.try_into().ok()?, 0, libc::timespec { tv_sec: 0, tv_nsec: 0 });
    // SAFETY: each call writes only to the local variable that it is given.
    let is_read = unsafe { libc::clock_getcpuclockid(process, &mut clock) == 0 && libc::clock_gettime(clock, &mut time) == 0 };
    is_read.then(|| Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
}

/// Waits until servers that were filled have compacted what was written.
pub async fn until_quiet(processes: &[u32]) -> Result<(), Failure> {
    until_quiet_for(processes, Duration::from_secs(2)).await
}

/// Waits until every process has been nearly idle for `window`.
pub async fn until_quiet_for(processes: &[u32], window: Duration) -> Result<(), Failure> {
    // The limit is for each process, since many idle nodes together exceed it.
    const QUIET_CORES: f64 = 0.1;
    let read = || processes.iter().map(|process| cpu_seconds(&[*process]));
    wait::until(QUIET_DEADLINE, "the servers have compacted what was written", async || {
        let before: Vec<f64> = read().collect();
        wait::pause(window).await;
        let cores = read().zip(before).map(|(after, before)| after - before).fold(0.0, f64::max) / window.as_secs_f64();
        if cores < QUIET_CORES { Ok(()) } else { Err(format!("one uses {cores:.2} cores")) }
    })
    .await
}

/// The resident memory of a process, in bytes.
pub fn resident_bytes(process: u32) -> Option<u64> {
    let text = std::fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    Some(line.trim().trim_end_matches(" kB").parse::<u64>().ok()? << 10)
}

/// Counts calls of fsync and fdatasync of processes from outside, by the kernel's tracepoints: the same for us and for every peer.
/// The default counts nothing.
#[derive(Default)]
pub struct SyncCounter {
    perf: Option<Child>,
}

impl SyncCounter {
    /// Begins to count. Where there is no `perf`, or it may not, nothing is counted.
    pub fn start(processes: &[u32]) -> SyncCounter {
        let list: Vec<String> = processes.iter().map(u32::to_string).collect();
        let mut command = Command::new("perf");
        command.args(["stat", "-x", ",", "-e", "syscalls:sys_enter_fdatasync,syscalls:sys_enter_fsync", "-p", &list.join(",")]);
        let perf = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().ok();
        SyncCounter { perf }
    }

    /// Ends, with the count.
    pub fn stop(self) -> Option<u64> {
        let child = self.perf?;
        let id = rustix::process::Pid::from_raw(child.id() as i32)?;
        rustix::process::kill_process(id, Signal::INT).ok()?;
        let said = child.wait_with_output().ok()?;
        let counts = String::from_utf8_lossy(&said.stderr).lines().map(count_of).collect::<Vec<_>>();
        counts.iter().any(Option::is_some).then(|| counts.into_iter().flatten().sum())
    }
}

/// `42,,syscalls:sys_enter_fsync,…`; what never happened is `<not counted>`.
fn count_of(line: &str) -> Option<u64> {
    let (count, rest) = line.split_once(',')?;
    let is_ours = rest.contains("syscalls:sys_enter_f");
    if is_ours && count == "<not counted>" { Some(0) } else { count.parse().ok().filter(|_| is_ours) }
}

/// The median time of a small append and its fdatasync on the file system of `folder`.
pub fn probe_disk(folder: &Path) -> Result<Duration, Failure> {
    let path = folder.join("probe");
    let probe = || -> std::io::Result<Duration> {
        let mut file = std::fs::File::create(&path)?;
        let mut times = Vec::with_capacity(PROBE_WRITES);
        for _ in 0..PROBE_WRITES {
            let start = Instant::now();
            file.write_all(&[0x5a; 512])?;
            file.sync_data()?;
            times.push(start.elapsed());
        }
        std::fs::remove_file(&path)?;
        times.sort_unstable();
        Ok(times[PROBE_WRITES / 2])
    };
    probe().map_err(Failure::of(format!("probe {}", path.display())))
}

/// The least that a durable server does: one thread sends requests at an even rate, and another appends and syncs those that have gathered.
/// Returns the times of the syncs, and of the requests. One long sync is rare among the former, and delays many of the latter.
pub fn probe_syncs(folder: &Path, length: Duration, request_rate: u32) -> Result<(Latencies, Latencies), Failure> {
    let (path, start, (sender, requests)) = (folder.join("probe"), Instant::now(), std::sync::mpsc::sync_channel(1 << 16));
    let send = move || {
        let times = (0..).map(|nth| start + Duration::from_secs(nth) / request_rate).take_while(|due| *due < start + length);
        times.inspect(|due| wait::pace(*due)).try_for_each(|due| sender.send(due))
    };
    let serve = || -> std::io::Result<(Latencies, Latencies)> {
        let (mut file, mut syncs, mut waits) = (std::fs::File::create(&path)?, Latencies::default(), Latencies::default());
        while let Ok(first) = requests.recv() {
            let (gathered, begun): (Vec<Instant>, _) = ([first].into_iter().chain(requests.try_iter()).collect(), Instant::now());
            file.write_all(&[0x5a; 512])?;
            file.sync_data()?;
            syncs.add(begun.elapsed(), 1);
            gathered.iter().for_each(|due| waits.add(due.elapsed(), 1));
        }
        std::fs::remove_file(&path).map(|()| (syncs, waits))
    };
    let served = std::thread::scope(|scope| {
        scope.spawn(send);
        let served = serve();
        requests.iter().for_each(drop);
        served
    });
    served.map_err(Failure::of(format!("probe {}", path.display())))
}

/// How many bytes a second a plain program writes to the disk of `folder`, the fsync at its end included.
pub fn probe_writing(folder: &Path) -> Result<f64, Failure> {
    const MIB: usize = 1 << 20;
    const PIECES: usize = 1_024;
    let path = folder.join("probe-writing");
    let probe = || -> std::io::Result<f64> {
        let (piece, start) = (vec![0x5a; MIB], Instant::now());
        let mut file = std::fs::File::create(&path)?;
        (0..PIECES).try_for_each(|_| file.write_all(&piece))?;
        file.sync_data()?;
        let seconds = start.elapsed().as_secs_f64();
        std::fs::remove_file(&path)?;
        Ok((PIECES * MIB) as f64 / seconds)
    };
    probe().map_err(Failure::of(format!("probe {}", path.display())))
}

/// The type of the file system of a folder, refused where it is memory: its fsync costs nothing.
pub fn file_system(folder: &Path) -> Result<&'static str, Failure> {
    let kind = rustix::fs::statfs(folder).map_err(Failure::of(format!("look at {}", folder.display())))?.f_type;
    match kind {
        0x0102_1994 | 0x8584_58f6 => {
            Err(Failure::Lacking(format!("{} is in memory: name a folder on a disk in STRATA_TEST_DIR", folder.display())))
        }
        0xef53 => Ok("ext4"),
        0x5846_5342 => Ok("xfs"),
        0x9123_683e => Ok("btrfs"),
        _ => Ok("of another kind"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_within_five_percent() {
        let mut latencies = Latencies::default();
        (1..=1_000).for_each(|micros| latencies.add(Duration::from_micros(micros), 1));
        for (share, expected) in [(0.5, 0.5), (0.99, 0.99)] {
            let seen = latencies.quantile_ms(share);
            assert!((seen / expected - 1.0).abs() < 0.05, "{seen} is far from {expected}");
        }
    }

    #[test]
    fn only_a_process_that_exists_has_cpu_time() {
        assert!(cpu_seconds(&[std::process::id()]) > 0.0);
        // Linux has no process ids above 2^22.
        assert_eq!(cpu_time(1 << 23), None);
    }

    #[test]
    fn counts_of_perf_are_read() {
        assert_eq!(count_of("42,,syscalls:sys_enter_fdatasync,100,100.00,,"), Some(42));
        assert_eq!(count_of("<not counted>,,syscalls:sys_enter_fsync,0,0.00,,"), Some(0));
        assert_eq!(count_of("<not supported>,,syscalls:sys_enter_fsync,0,0.00,,"), None);
    }
}
