//! Restores one shard into a folder, by carrying out the effects of the fetch machine.

use super::{
    Failure,
    replay::{LiveDigest, Replay},
    segments, tell,
};
use crate::{
    descriptor::{APPLIED_KEY, Applied},
    host::{FIRST_GENERATION, seal},
    shell::{peer::snapshot::is_plain_name, s3::inspect::BucketReader},
};
use std::{
    collections::{BTreeSet, VecDeque},
    fs::{self, OpenOptions},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    time::Duration,
};
use strata_archive::{
    format::documents::FileDocument,
    limits::PART_BYTES,
    restore::{
        Plan, ShardPlan,
        fetch::{Fetch, FetchEffect, FetchEvent},
    },
    store::ErrorClass,
};
use strata_base::ShardId;
use strata_engine::tablet::{RocksSettings, RocksTabletStore, TabletFamily, TabletStore};
use tokio::{task::JoinSet, time::MissedTickBehavior};

/// For one tablet, which is scanned once.
const ROCKS: RocksSettings = RocksSettings { block_cache_bytes: 32 << 20, write_buffer_bytes: 64 << 20, open_files: 512, direct_io: false };

/// How often the fetch machine is told that time passed.
const TICK: Duration = Duration::from_millis(50);

/// The time between two lines of progress, in milliseconds.
const PROGRESS_MILLIS: u64 = 10_000;

/// A shard that passed.
pub(super) struct Checked {
    pub(super) is_compared: bool,
    pub(super) keys: u64,
    pub(super) segments: usize,
}

struct Scratch {
    tablets: RocksTabletStore,
    /// The folder of fetched files.
    fetched: PathBuf,
}

/// Creates `folder` and restores into it. The tablet is closed on return.
pub(super) async fn check(
    reader: &BucketReader,
    plan: &Plan,
    wanted: &ShardPlan,
    digest: Option<LiveDigest>,
    folder: &Path,
) -> Result<Checked, Failure> {
    let (shard, fetched) = (wanted.shard, folder.join("fetched"));
    fs::create_dir(folder).and_then(|()| fs::create_dir(&fetched)).map_err(Failure::of_scratch)?;
    let scratch = Scratch { tablets: RocksTabletStore::new(&folder.join("tablets"), ROCKS).map_err(Failure::of_scratch)?, fetched };
    let mut replay = scratch.restore(reader, Fetch::new(plan, &BTreeSet::from([shard]), &BTreeSet::new(), PART_BYTES), digest).await?;
    if replay.applied.index != wanted.cut.index {
        return Err(Failure::Unsound(format!("shard {shard} reached entry {}, its cut is at {}", replay.applied.index, wanted.cut.index)));
    }
    seal(&replay.tablet).map_err(Failure::of_scratch)?;
    let is_compared = replay.compare_once()?;
    let segments = segments::check(reader, &plan.parent, replay.tablet.as_ref()).await?;
    Ok(Checked { is_compared, keys: replay.applied.counts.total().keys, segments })
}

impl Scratch {
    async fn restore(&self, reader: &BucketReader, mut fetch: Fetch, digest: Option<LiveDigest>) -> Result<Replay, Failure> {
        let (mut requests, mut done) = (JoinSet::<FetchEvent>::new(), VecDeque::<FetchEvent>::new());
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut replay, mut told_ms) = (None::<Replay>, reader.clock.monotonic_ms());
        let mut well_ms = told_ms;
        loop {
            let event = match done.pop_front() {
                Some(event) => event,
                None => tokio::select! {
                    biased;
                    Some(answer) = requests.join_next() => answer.expect("a request neither panics nor is ended early"),
                    _ = ticks.tick() => FetchEvent::Tick,
                },
            };
            for effect in fetch.step(reader.clock.monotonic_ms(), event) {
                match effect {
                    FetchEffect::Call(call) => {
                        let (stores, id) = (reader.stores.clone(), call.id);
                        requests.spawn(async move { FetchEvent::Answered { id, answered: stores.ask(call).await } });
                    }
                    FetchEffect::WriteFile { object, offset, bytes } => {
                        let path = self.fetched.join(String::from(object));
                        let file = OpenOptions::new().create(true).write(true).truncate(false).open(path);
                        file.and_then(|file| file.write_all_at(&bytes, offset)).map_err(Failure::of_scratch)?;
                        done.push_back(FetchEvent::Written { object, offset });
                    }
                    // Scratch files need not survive a crash.
                    FetchEffect::FinishFile { object } => done.push_back(FetchEvent::Finished { object }),
                    FetchEffect::FilesReady { shard, files } => replay = Some(self.build(shard, &files, digest.clone())?),
                    FetchEffect::Apply { shard, entries } => {
                        let replay = replay.as_mut().expect("files are ready before entries come");
                        replay.apply(shard, entries)?;
                        done.push_back(FetchEvent::Applied { shard, index: replay.applied.index });
                    }
                    FetchEffect::ShardReady { .. } => return Ok(replay.expect("files are ready before their shard is")),
                    FetchEffect::Failed { key, error } => return Err(Failure::of_object(&key, error)),
                }
            }
            let now_ms = reader.clock.monotonic_ms();
            // The machine gives up on damage by itself, and time spent on the disk is not the store's fault.
            match fetch.problem().filter(|error| error.class != ErrorClass::Damaged && done.is_empty()) {
                Some(error) if now_ms - well_ms >= reader.patience_millis => return Err(error.clone().into()),
                Some(_) => {}
                None => well_ms = now_ms,
            }
            if now_ms - told_ms >= PROGRESS_MILLIS {
                let problem = fetch.problem().map(|error| format!("; retrying: {error}")).unwrap_or_default();
                tell(&format!("{}% of {} bytes{problem}", fetch.progress().percent(), fetch.progress().total_bytes));
                told_ms = now_ms;
            }
        }
    }

    /// Every shard of a backup has a checkpoint.
    fn build(&self, shard: ShardId, files: &[FileDocument], digest: Option<LiveDigest>) -> Result<Replay, Failure> {
        let unsound = |what: &str| Failure::Unsound(format!("the checkpoint of shard {shard} {what}"));
        if files.iter().any(|file| !is_plain_name(&file.name)) {
            return Err(unsound("names a file outside its folder"));
        }
        let placed = Vec::from_iter(files.iter().map(|file| (self.fetched.join(String::from(file.object)), file.name.clone())));
        let tablet = self.tablets.build(shard, FIRST_GENERATION, &placed, None).map_err(Failure::of_scratch)?;
        // These links would keep the files that compactions replace.
        fs::remove_dir_all(&self.fetched).map_err(Failure::of_scratch)?;
        let applied = tablet.get(TabletFamily::System, APPLIED_KEY).map_err(Failure::of_scratch)?;
        let applied = applied.and_then(|bytes| Applied::decode(&bytes)).ok_or_else(|| unsound("has no applied index"))?;
        Ok(Replay::new(tablet, applied, digest))
    }
}
