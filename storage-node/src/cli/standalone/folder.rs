//! Opens the data folder of a standalone node, and stores what it has to do with a bucket. A start that is refused writes nothing.

use super::{Arguments, damage};
use crate::{
    cli::run::{self, Failure},
    config::Config,
    limits,
    shell::{
        disk::{Disk, FOUNDING_FILE, read_founding},
        runtime::clock::SystemClock,
        s3::{inspect::BucketReader, object_stores::ObjectStores},
    },
    sizing::Sizes,
};
use std::{path::Path, time::Duration};
use strata_archive::{
    Call, CallId,
    format::{documents::Document, layout::Layout},
    restore::Options,
    store::{Request, Response},
};
use strata_base::{FeatureLevel, IncarnationId, TableId};
use strata_engine::{identity::Identity, small_file};
use strata_founding::{Beginning, Decision, Finding, Folder, Founding, PlannedRestore, Role, Wish, decide, gaps, successor};
use tokio::time::timeout;

/// A data folder that a node may start on.
pub(super) struct Opened {
    pub disk: Disk,
    pub incarnation: IncarnationId,
    /// None without a bucket.
    pub founding: Option<Founding>,
    /// Whether the founding names another bucket than the stored one. It is stored once the node has accepted that bucket.
    pub has_moved: bool,
    /// The feature level that it is to have.
    pub level: FeatureLevel,
    /// The number of shards of its default table.
    pub shards: u16,
}

pub(super) async fn open(arguments: &Arguments, config: &Config, sizes: &Sizes) -> Result<Opened, Failure> {
    let (data, wish) = (&config.data_dir, arguments.wish(config));
    // A new folder is made only after the bucket has been read. Any error of an old one is that of opening it.
    let mut old = (data.is_dir() && !matches!(Identity::load(data), Ok(None))).then(|| run::survey_disk(config, sizes)).transpose()?;
    old.iter_mut().try_for_each(|disk| damage::require_sound(arguments, config, disk))?;
    let folder =
        old.as_ref().map_or_else(|| Ok(Folder { name: data.display().to_string(), ..Folder::default() }), |disk| inspect(data, disk))?;
    let (clock, mut finding) = (SystemClock::start(), None);
    check_abandon(arguments, wish.as_ref(), &folder)?;
    let next = arguments.abandon.as_ref().zip(wish.as_ref()).and_then(|(old, wish)| successor(old, wish, &folder, clock.now().wall_ms));
    let is_published = folder.is_published && next.is_none();
    let (mut founding, beginning) = loop {
        if next.is_some() {
            break (next, None);
        }
        match (decide(wish.as_ref(), &folder, finding.as_ref(), clock.now().wall_ms)?, &wish) {
            (Decision::Plain, _) | (Decision::Read, None) => break (None, None),
            (Decision::Read, Some(wish)) => finding = Some(read_bucket(config, &wish.role, arguments.settings().patience_ms).await?),
            (Decision::Found(beginning), _) => break (None, Some(beginning)),
            (Decision::Resume(founding), _) => break (Some(*founding), None),
        }
    };
    let plan = if let Some(Beginning::Restored { plan, .. }) = &beginning { Some(plan) } else { None };
    if arguments.abandon.is_some() && !folder.has_joined && founding.is_none() && plan.is_none() {
        return Err(format!("{} is a new data folder, and has no archive to abandon: correct --data", folder.name).into());
    }
    let first = founding.as_ref().map(|founding| &founding.first);
    if let Some((tables, shards)) =
        plan.map(|plan| (&plan.tables, plan.shards.len())).or(first.map(|first| (&first.tables, first.shards.len())))
    {
        require_table(arguments.table.as_deref(), tables.iter().map(|table| table.name.as_str()).collect())?;
        require_memory(sizes, shards)?;
    }
    let tables = plan
        .iter()
        .flat_map(|plan| &plan.shards)
        .map(|shard| shard.table)
        .chain(first.iter().flat_map(|first| &first.shards).map(|shard| shard.table));
    let joined = old.as_ref().filter(|_| folder.has_joined).map(|disk| &disk.identity);
    let shards = shards_for(tables, joined, arguments.shards)?;
    require_memory(sizes, shards.into())?;
    require_files(sizes, arguments.shards.unwrap_or(1))?;
    let stored = joined.map(|identity| FeatureLevel(identity.format));
    let current = stored.or(first.map(|first| first.feature_level())).or(plan.map(|plan| plan.feature_level));
    let level = level_for(current, arguments.feature_level)?;
    let mut disk = old.map_or_else(|| open_new(config, sizes), Ok)?;
    let store = disk.identity.store;
    let incarnation = disk.identity.membership.as_ref().map_or(IncarnationId(store.0), |membership| membership.incarnation);
    if let Some((wish, beginning)) = wish.as_ref().zip(beginning.as_ref()) {
        announce(wish, beginning);
        founding = Some(Founding::new(wish, store, incarnation, beginning, current.unwrap_or(level), shards));
    }
    let (is_new, has_moved) = (founding != folder.founding, founding != folder.founding && is_published);
    if let Some(founding) = founding.as_ref().filter(|_| is_new && !has_moved) {
        check_successor(arguments, config, founding, level).await?;
        store_founding(data, founding)?;
    }
    // These are stored together with the membership, so a first start that is interrupted leaves no folder that counts as an old one.
    if !folder.has_joined {
        disk.identity.shards = Some(shards).filter(|shards| *shards > 1 && founding.is_none());
        disk.identity.format = current.unwrap_or(level).0;
        if let Some(founding) = founding.as_ref().filter(|founding| founding.is_scratch()) {
            // Other nodes get the restored tables when they open their archive.
            disk.identity.catalog = serde_json::to_value(crate::host::first_catalog(&founding.first))?;
        }
    }
    disk.is_scratch = founding.as_ref().is_some_and(Founding::is_scratch);
    Ok(Opened { disk, incarnation, founding, has_moved, level, shards })
}

fn inspect(data: &Path, disk: &Disk) -> Result<Folder, Failure> {
    let (path, identity) = (data.join(FOUNDING_FILE), &disk.identity);
    let founding = read_founding(data, identity)?;
    if founding.iter().flat_map(|founding| &founding.first.shards).flat_map(|shard| &shard.members).any(|one| one.store != identity.store) {
        return Err(format!("{} is that of another data folder: put the right one back", path.display()).into());
    }
    let (has_joined, has_claim) = (identity.membership.is_some(), !identity.archive.is_null());
    // After a crash, the identity may still describe an abandoned archive.
    let is_published = identity.is_published && founding.as_ref().is_none_or(|own| own.first.archive_epoch() == identity.archive_epoch);
    Ok(Folder { name: data.display().to_string(), founding, has_joined, has_claim, is_published })
}

/// `--abandon` must name the folder's archive, unless the folder already has the new path.
fn check_abandon(arguments: &Arguments, wish: Option<&Wish>, folder: &Folder) -> Result<(), String> {
    let founding = folder.founding.as_ref().filter(|founding| folder.is_published && !founding.is_scratch());
    let (Some(abandoned), Some(wish), Some(founding)) = (arguments.abandon.as_ref(), wish, founding) else { return Ok(()) };
    let (name, path) = (&folder.name, &founding.archive.path);
    if path == abandoned || *path == wish.archive.path {
        return Ok(());
    }
    Err(format!(
        "--abandon {abandoned} does not match the archive of the data folder {name}: use --abandon {path} to give that archive up, or \
         correct --path or --data"
    ))
}

/// An archive that replaces another has the same incarnation, so it would take any remains of that one for its own.
async fn check_successor(arguments: &Arguments, config: &Config, founding: &Founding, level: FeatureLevel) -> Result<(), Failure> {
    let Some(archive) = config.archive.as_ref().filter(|_| !founding.first.archive_epoch().is_first()) else { return Ok(()) };
    let (needed, path) = (FeatureLevel::NEW_ARCHIVES, &archive.path);
    if arguments.abandon.is_none() {
        return Err("this folder was interrupted while it began a new archive: repeat the command with --abandon".into());
    }
    if level < needed {
        return Err(format!("a new archive needs feature level {needed}: add --feature-level {needed}").into());
    }
    let stores = ObjectStores::read_only(archive, tokio::runtime::Handle::current());
    let request = Request::List { prefix: Layout::new(path.as_str())?.prefix(), after: None };
    match stores.ask(Call { id: CallId(0), place: stores.place(), request }).await {
        Ok(Response::Page { objects, .. }) if objects.is_empty() => {
            tracing::warn!("beginning a new archive at {path}: it can be restored once the first checkpoint is uploaded");
            Ok(())
        }
        Ok(_) => Err(format!("{path} is not empty: choose another --path for the new archive").into()),
        Err(error) => Err(format!("cannot list {path}: {error}; check --endpoint, --bucket and the credentials").into()),
    }
}

/// Opens a folder that held nothing before the bucket was read.
fn open_new(config: &Config, sizes: &Sizes) -> Result<Disk, Failure> {
    let (disk, data) = (run::survey_disk(config, sizes)?, &config.data_dir);
    if disk.identity.membership.is_some() || data.join(FOUNDING_FILE).exists() {
        return Err(format!("another process has used the data folder {} during this start: start again", data.display()).into());
    }
    Ok(disk)
}

/// After a crash either the old or the new file is there, whole.
pub(super) fn store_founding(data: &Path, founding: &Founding) -> Result<(), String> {
    let path = data.join(FOUNDING_FILE);
    small_file::replace(&path, &founding.encode()).map_err(|error| format!("cannot write {}: {error}", path.display()))
}

/// Plans the restore that a role asks for.
pub(super) async fn read_bucket(config: &Config, role: &Role, patience_millis: u64) -> Result<Finding, Failure> {
    let archive = config.archive.as_ref().ok_or("no bucket is named: add --endpoint and --bucket")?;
    let (path, bucket, endpoint) = (&archive.path, &archive.bucket, &archive.endpoint);
    let stores = ObjectStores::read_only(archive, tokio::runtime::Handle::current());
    let (place, reader) = (stores.place(), BucketReader { stores, clock: SystemClock::start(), patience_millis });
    let options = Options { compares_entries: true, ..Options::default() };
    let mut reading = std::pin::pin!(reader.plan(place, Layout::new(path.as_str())?, role.target(), options));
    let read = loop {
        match timeout(Duration::from_millis(limits::START_PROGRESS_MILLIS), &mut reading).await {
            Ok(read) => break read,
            Err(_) => tracing::info!("reading {path} in bucket {bucket} at {endpoint}"),
        }
    };
    let (plan, survey) = read
        .map_err(|error| format!("cannot read bucket {bucket} at {endpoint}: {error}; check --endpoint, --bucket and the credentials"))?;
    for ((_, key), what) in survey.damaged.iter().filter(|_| plan.is_ok()) {
        tracing::warn!("{key} is damaged, but this state does not need it: {what}");
    }
    Ok(Finding { plan: plan.map(|plan| PlannedRestore::of(plan, &survey)), owner: survey.owner })
}

fn announce(wish: &Wish, beginning: &Beginning) {
    let path = &wish.archive.path;
    match beginning {
        Beginning::Empty => tracing::info!("{path} holds no archive: starting empty"),
        Beginning::Running { .. } => tracing::info!("adding the archive {path}: it can be restored once the first checkpoint is uploaded"),
        Beginning::Restored { plan, .. } => {
            tracing::info!(shards = plan.shards.len(), checkpoint_bytes = plan.file_bytes, log_bytes = plan.log_bytes, "restoring {path}");
            gaps(&plan.shards).iter().for_each(|gap| tracing::warn!("{gap}"));
        }
    }
}

fn require_table(wanted: Option<&str>, names: Vec<&str>) -> Result<(), String> {
    match wanted.filter(|wanted| !names.contains(wanted)) {
        Some(wanted) => Err(format!("the copy has no table {wanted}: set --table to one of {}", names.join(", "))),
        None => Ok(()),
    }
}

/// The shares of the memory leave room for one tablet, and each shard has one.
fn require_memory(sizes: &Sizes, shards: usize) -> Result<(), String> {
    let tablets = (shards as u64).saturating_sub(1) * limits::TABLET_MEMORY_BYTES;
    if shards <= 1 || sizes.budgets.memory_bytes_needed() + tablets <= sizes.memory_bytes {
        return Ok(());
    }
    // Block cache and memtables take less than half of any memory.
    let needed_mib = (2 * (strata_node_api::sizing::OVERHEAD_BYTES + tablets)).div_ceil(1 << 20);
    Err(format!("{shards} shards are too many for {}MiB of memory: set --memory to {needed_mib}MiB or more", sizes.memory_bytes >> 20))
}

/// An empty tablet keeps seven files open. Tablets have a quarter of a low limit, and a part of the reserve, which is another quarter.
fn require_files(sizes: &Sizes, shards: u16) -> Result<(), String> {
    let needed = 4 * u64::from(shards);
    if needed <= sizes.tablet_files {
        return Ok(());
    }
    Err(format!(
        "{shards} shards are too many for the limit on open files: raise it to {} or more (ulimit -n), or lower --shards",
        4 * needed
    ))
}

/// The number of shards of the default table. `founded` has the table of each shard of a founding or a restore, if there is one.
fn shards_for(founded: impl Iterator<Item = TableId>, joined: Option<&Identity>, declared: Option<u16>) -> Result<u16, String> {
    let founded = u16::try_from(founded.filter(|table| *table == TableId::DEFAULT).count()).ok().filter(|shards| *shards > 0);
    let current = founded.or(joined.map(|identity| identity.shards.unwrap_or(1)));
    match declared.zip(current) {
        Some((declared, current)) if declared != current => Err(format!(
            "--shards is {declared}, but the data has {current}, which cannot be changed: leave the flag out, or copy the keys into a new node"
        )),
        _ => Ok(current.or(declared).unwrap_or(1)),
    }
}

/// The feature level that a folder is to have, which has `current` from its data or from its archive.
fn level_for(current: Option<FeatureLevel>, declared: Option<FeatureLevel>) -> Result<FeatureLevel, String> {
    match declared.zip(current) {
        Some((level, current)) if level < current => Err(format!(
            "--feature-level is {level}, but the data is at level {current}, which cannot be lowered: leave the flag out, or set it to {current}"
        )),
        _ => Ok(declared.or(current).unwrap_or(FeatureLevel::NEWEST)),
    }
}
