//! The scrub: a thread that reads every file of the store at a paced rate, so that damage is found while other replicas are still sound.
//!
//! - A pass takes the small files and the Raft log, then the tablets by shard, and their files by number. So one position says how far it is.
//! - It only marks a damaged tablet. What follows is the replica's decision.
//! - Faults of a disk come together, so any finding makes a pass urgent, and one from elsewhere starts the next pass early.
//! - Marked tablets are verified again and again, also where scrubbing is off. That names the file, and withdraws the mark if the error has passed.

use super::{
    lock,
    progress::{Pass, Progress, URGENT_RATE},
    reader::read_uncached,
};
use crate::{
    host::Event,
    shell::{
        disk::verify_small_files,
        runtime::{rate_limit::Pace, threads::HostHandle},
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering::Relaxed},
    thread::park_timeout,
    time::Duration,
};
use strata_base::ShardId;
use strata_engine::{
    EngineError,
    log::LogStore,
    tablet::{DamageMark, LiveFile, LiveTablet, RocksTabletStore},
};

/// How often the idle thread looks for work.
const LOOK: Duration = Duration::from_millis(200);

/// The time between two writes of the position, in milliseconds.
const STORE_MILLIS: u64 = 2_000;

/// The time between two verifications of a marked tablet or a damaged log, in milliseconds.
const RECHECK_MILLIS: u64 = 60_000;

/// The rate at which a replaced store is assumed to be filled again, in bytes a millisecond.
const REFILL_RATE: u64 = 100_000;

/// What a scrub works on.
pub struct Scrub {
    /// The time from the start of one pass to that of the next, in milliseconds; 0 for no passes.
    pub interval_ms: u64,
    /// The node's disk.
    pub data_dir: PathBuf,
    /// Its tablets.
    pub tablets: Arc<RocksTabletStore>,
    /// Its Raft log.
    pub log: Arc<dyn LogStore>,
    /// Where results go.
    pub host: HostHandle,
}

/// A scrub at work. Its times are monotonic milliseconds.
struct Scrubber<'a> {
    scrub: &'a Scrub,
    pace: Pace,
    progress: Progress,
    stored_ms: u64,
    /// When each marked tablet, by shard and generation, is verified next.
    rechecks: BTreeMap<(ShardId, u64), u64>,
    /// The tablets that an earlier process has marked, until they are verified. A person may have put their files back.
    inherited: BTreeSet<(ShardId, u64)>,
    /// No marked tablet is verified before this time, which leaves half of all time to the pass.
    rechecks_resume_ms: u64,
    /// While the Raft log is damaged: when that was found, and when it is verified next.
    log_recheck: Option<(u64, u64)>,
    /// The shards that the scrub has marked, and of which the host has yet to tell.
    marked: BTreeSet<ShardId>,
    /// Whether something else has found damage since the last pass began.
    is_suspect: bool,
}

impl Scrub {
    /// Runs for as long as the process.
    pub fn run(self) {
        let (pace, progress) = (Pace::new(self.host.clock), Progress::load(&self.data_dir).unwrap_or_default());
        let (rechecks, marked) = Default::default();
        let damaged = self.tablets.live_tablets().into_iter().filter(|tablet| tablet.damage().reason().is_some());
        let mut scrubber = Scrubber {
            scrub: &self,
            pace,
            progress,
            stored_ms: 0,
            rechecks_resume_ms: 0,
            log_recheck: None,
            rechecks,
            inherited: damaged.map(|tablet| (tablet.shard, tablet.generation)).collect(),
            marked,
            is_suspect: false,
        };
        loop {
            if self.interval_ms > 0 {
                scrubber.run_pass();
            }
            scrubber.watch_damage();
            park_timeout(LOOK);
        }
    }
}

impl Scrubber<'_> {
    /// Finishes the pass that a restart has interrupted, or makes one that is due.
    fn run_pass(&mut self) {
        let Scrub { tablets, host: HostHandle { clock, .. }, interval_ms, .. } = self.scrub;
        if self.progress.current.is_none() && self.progress.is_due(clock.now().wall_ms, *interval_ms, self.is_suspect) {
            let total_bytes = tablets.live_tablets().iter().map(|tablet| tablet.bytes).sum();
            self.progress.current = Some(Pass::new(clock.now().wall_ms, total_bytes, std::mem::take(&mut self.is_suspect)));
            self.store();
        }
        self.publish();
        let Some(pass) = &self.progress.current else { return };
        let cursor = pass.cursor;
        self.pace.adjust(pass.rate(*interval_ms));
        if cursor.is_none() {
            self.scrub_shared_files();
        }
        tablets
            .live_tablets()
            .iter()
            .filter(|tablet| Some((tablet.shard, tablet.generation, u64::MAX)) > cursor)
            .for_each(|tablet| self.scrub_tablet(tablet));
        self.progress.last = self.progress.current.take().map(|pass| (pass, clock.now().wall_ms));
        self.store();
        self.publish();
        tracing::info!(damaged_files = self.progress.status(*interval_ms).report.damaged_files, "scrub complete");
    }

    /// Verifies what belongs to no single replica.
    fn scrub_shared_files(&mut self) {
        let log = self.scrub.log.verify(&mut |bytes| self.count_read(bytes)).err();
        if log.is_some() && self.log_recheck.is_none() {
            self.schedule_log_recheck(self.scrub.host.clock.monotonic_ms());
        }
        for error in verify_small_files(&self.scrub.data_dir).err().into_iter().chain(log) {
            self.scrub.host.integrity.count.fetch_add(1, Relaxed);
            self.add_finding(error.to_string());
        }
    }

    /// Most of the log is dead entries, and new writes push a damaged file out. The store waits for that as long as replacing it would take.
    fn recheck_log(&mut self, found_ms: u64) {
        self.pace.adjust(URGENT_RATE);
        let verified = self.scrub.log.verify(&mut |bytes| self.count_read(bytes));
        let damage = verified.err().filter(|error| matches!(error, EngineError::Damaged { .. })).map(|error| error.to_string());
        self.log_recheck = None;
        if let Some(damage) = &damage {
            tracing::error!(
                "{damage}; the node serves on, but its next start replaces or refuses this Raft log: copy or archive data that has no other replica"
            );
            self.schedule_log_recheck(found_ms);
        }
        lock(&self.scrub.host.integrity.log).clone_from(&damage);
        let store_bytes: u64 = self.scrub.tablets.live_tablets().iter().map(|tablet| tablet.bytes).sum();
        let is_overdue = self.scrub.host.clock.monotonic_ms() >= found_ms + store_bytes / REFILL_RATE;
        self.scrub.host.give(Event::LogVerified { damage, is_overdue });
    }

    fn schedule_log_recheck(&mut self, found_ms: u64) {
        self.log_recheck = Some((found_ms, self.scrub.host.clock.monotonic_ms() + RECHECK_MILLIS.min(self.scrub.interval_ms)));
    }

    fn scrub_tablet(&mut self, tablet: &LiveTablet<'_>) {
        let files = match self.files_of(tablet) {
            Ok(files) => files,
            Err(error) => return self.mark(tablet, &error),
        };
        if !files.iter().all(LiveFile::has_checksum)
            && let Err(error) = tablet.verify_blocks()
        {
            self.mark(tablet, &error);
        }
        for file in files {
            let position = Some((tablet.shard, tablet.generation, file.number));
            let Some(pass) = self.progress.current.as_mut().filter(|pass| pass.cursor < position) else { continue };
            (pass.cursor, pass.done_bytes, pass.is_urgent) = (position, pass.done_bytes + file.bytes, pass.is_urgent || self.is_suspect);
            self.pace.adjust(pass.rate(self.scrub.interval_ms));
            if let Err(error) = tablet.verify(&file, &mut |path, take| self.read(path, take)) {
                self.mark(tablet, &error);
            }
            if self.scrub.host.clock.monotonic_ms() >= self.stored_ms + STORE_MILLIS {
                self.store();
            }
            self.publish();
            self.watch_damage();
        }
    }

    /// The table and blob files of a tablet. Damaged metadata is rewritten on the way: the tablet would not open again.
    fn files_of(&mut self, tablet: &LiveTablet<'_>) -> Result<Vec<LiveFile>, EngineError> {
        tablet.files(&mut |path, take| self.read(path, take)).or_else(|error| {
            let rewritten = tablet.rewrite_metadata().and_then(|()| tablet.files(&mut |path, take| self.read(path, take)));
            let files = rewritten.map_err(|_| error.clone())?;
            self.scrub.host.integrity.count.fetch_add(1, Relaxed);
            self.add_finding(format!("{error}; it was rewritten from memory"));
            Ok(files)
        })
    }

    fn mark(&mut self, tablet: &LiveTablet<'_>, error: &EngineError) {
        if DamageMark::is_shortage(&error.to_string()) {
            tracing::warn!(%error, "the scrub cannot read a file now, and leaves it to the next pass");
            return;
        }
        if tablet.damage().reason().is_none() {
            self.marked.insert(tablet.shard);
        }
        tablet.damage().note(error.to_string());
        self.add_finding(error.to_string());
    }

    fn add_finding(&mut self, finding: String) {
        tracing::error!("scrub: {finding}");
        if let Some(pass) = &mut self.progress.current {
            pass.add_finding(finding);
        }
    }

    /// Takes note of what others have found, and verifies the marked tablet that is due first.
    fn watch_damage(&mut self) {
        let Scrub { tablets, host: HostHandle { integrity: findings, clock, .. }, .. } = self.scrub;
        if let Some((found_ms, _)) = self.log_recheck.filter(|(_, due_ms)| *due_ms <= clock.monotonic_ms()) {
            self.recheck_log(found_ms);
        }
        for shard in std::mem::take(&mut *lock(&findings.unseen)) {
            self.is_suspect |= !self.marked.remove(&shard);
        }
        let mut marked = if lock(&findings.replicas).is_empty() { Vec::new() } else { tablets.live_tablets() };
        marked.retain(|tablet| tablet.damage().reason().is_some());
        let key = |tablet: &LiveTablet<'_>| (tablet.shard, tablet.generation);
        self.rechecks.retain(|known, _| marked.iter().any(|tablet| key(tablet) == *known));
        let first = marked.iter().map(|tablet| (self.rechecks.get(&key(tablet)).copied(), tablet)).min_by_key(|(due_ms, _)| *due_ms);
        let begun_ms = clock.monotonic_ms();
        let Some((due_ms, tablet)) = first.filter(|(due_ms, _)| due_ms.unwrap_or(0).max(self.rechecks_resume_ms) <= begun_ms) else {
            return;
        };
        let is_inherited = self.inherited.remove(&key(tablet));
        match self.recheck(tablet).map_err(|error| error.to_string()) {
            Err(found) if !DamageMark::is_shortage(&found) => tablet.damage().set(Some(found)),
            // A record that does not decode lies in a file that verifies. Its repair gets until the second time.
            Ok(true) if due_ms.is_some() || is_inherited => tablet.damage().set(None),
            _ => {}
        }
        let ended_ms = clock.monotonic_ms();
        self.rechecks.insert(key(tablet), ended_ms + RECHECK_MILLIS);
        self.rechecks_resume_ms = ended_ms + (ended_ms - begun_ms);
    }

    /// Verifies a tablet up to its first damaged file, beginning with the one that its mark names. Returns whether checksums prove it sound.
    fn recheck(&mut self, tablet: &LiveTablet<'_>) -> Result<bool, EngineError> {
        let reason = tablet.damage().reason().unwrap_or_default();
        self.pace.adjust(URGENT_RATE);
        let mut files = self.files_of(tablet)?;
        if !files.iter().all(LiveFile::has_checksum) {
            return Ok(false);
        }
        files.sort_by_cached_key(|file| !reason.contains(&*file.path.to_string_lossy()));
        files.iter().try_for_each(|file| tablet.verify(file, &mut |path, take| self.read(path, take))).map(|()| true)
    }

    fn read(&self, path: &Path, take: &mut dyn FnMut(&[u8])) -> io::Result<()> {
        read_uncached(path, |part| {
            take(part);
            self.count_read(part.len() as u64);
        })
    }

    fn count_read(&self, bytes: u64) {
        self.scrub.host.integrity.scrubbed_bytes.fetch_add(bytes, Relaxed);
        self.pace.take(bytes);
    }

    fn publish(&self) {
        *lock(&self.scrub.host.integrity.scrub) = Some(self.progress.status(self.scrub.interval_ms));
    }

    fn store(&mut self) {
        self.stored_ms = self.scrub.host.clock.monotonic_ms();
        // The marks go first: no restart may resume behind a damaged file and forget it.
        let recorded = self.scrub.tablets.record_damage().map_err(io::Error::other);
        if let Err(error) = recorded.and_then(|()| self.progress.store(&self.scrub.data_dir)) {
            tracing::warn!(%error, "cannot store the position of the scrub; a restart repeats some of it");
        }
    }
}
