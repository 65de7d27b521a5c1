//! Data that released builds wrote opens, whole, in this build.
//!
//! ```text
//! e2e/fixtures/<release>/standalone-<level>.tar.xz    data/                       expected/latest
//!                        cluster-<level>.tar.xz       node-0/ to node-2/, bucket/ expected/{latest,backup,load,changes}
//! ```
//!
//! `expected` holds reads of all keys, with the replies that the release gave. `make fixtures` adds a release; none is ever changed or removed.

mod contents;
mod package;
mod script;
mod writer;

use contents::Contents;
use package::{Fixture, Kind};
use std::{
    path::{Path, PathBuf},
    time::Duration,
};
use strata_archive::{format::layout::Layout, restore::Target};
use strata_base::{FeatureLevel, ShardId};
use strata_e2e::{
    failure::Failure,
    harness::{
        child::Ward,
        info::Info,
        node_process::{ArchiveSettings, Settings, built, node_binary},
        ports::Ports,
        process::{Options, ProcessCluster, test_folder},
        resp::Connection,
        wait,
    },
    say::say,
    scene::{Ground, Scene, play_archived},
    workload::bank::audit_at_rest,
};
use strata_engine::identity::Identity;

const DEADLINE: Duration = Duration::from_secs(60);

// Stored fixtures depend on these values.
const ACCOUNTS: usize = 500;
const BANK: &str = "bank";
const CLUSTER_PATH: &str = "fixture/cluster";
const LOAD_PATH: &str = "fixture/load";
const BACKUP: &str = "nightly";
const SHARDS: u16 = 2;

#[test]
fn no_fixture_is_removed_or_changed_and_every_level_has_one() -> Result<(), Failure> {
    package::check_sums()?;
    let stored = Fixture::stored()?;
    let has = |kind, level| stored.iter().any(|fixture| fixture.kind == kind && fixture.level == FeatureLevel(level));
    for level in FeatureLevel::FIRST.0..=FeatureLevel::NEWEST.0 {
        Failure::unless(has(Kind::Cluster, level), || format!("feature level {level} has no fixture: add one with `make fixtures`"))?;
    }
    for name in ["standalone-1", "cluster-1", "cluster-2"] {
        let is_there = stored.iter().any(|fixture| fixture.path.ends_with(format!("f8bd0c5/{name}.tar.xz")));
        Failure::unless(is_there, || format!("the fixture {name} of the first release is gone: restore it from git"))?;
    }
    Ok(())
}

#[test]
fn stored_standalone_folders_open_and_keep_their_level_until_raised() -> Result<(), Failure> {
    for_each_stored(Kind::Standalone, open_standalone)
}

#[test]
fn stored_volumes_open_and_keep_their_level() -> Result<(), Failure> {
    for_each_stored(Kind::Cluster, open_volumes)
}

#[test]
fn stored_archives_restore_the_latest_state() -> Result<(), Failure> {
    for_each_stored(Kind::Cluster, restore_latest)
}

#[test]
fn stored_backups_restore_into_another_cluster() -> Result<(), Failure> {
    for_each_stored(Kind::Cluster, |fixture| restore_elsewhere(fixture, CLUSTER_PATH, &Target::Named(BACKUP.to_owned()), "backup"))
}

#[test]
fn stored_bulk_loads_restore_into_another_cluster() -> Result<(), Failure> {
    for_each_stored(Kind::Cluster, |fixture| restore_elsewhere(fixture, LOAD_PATH, &Target::Latest, "load"))
}

/// Keeps the writer working between releases. `make fixtures` runs it with the programs of a release, and keeps what it writes.
#[test]
fn newly_written_fixtures_open() -> Result<(), Failure> {
    let scratch = tempfile::tempdir_in(test_folder()?).map_err(Failure::of("make a folder"))?;
    let out = std::env::var_os("STRATA_FIXTURE_OUT").map_or_else(|| scratch.path().to_owned(), PathBuf::from);
    let programs = match std::env::var_os("STRATA_FIXTURE_BIN").map(PathBuf::from) {
        Some(folder) => writer::Programs { node: folder.join("strata-node"), load: folder.join("strata-load") },
        None => writer::Programs { node: node_binary()?, load: built("strata-load")? },
    };
    let levels = std::env::var("STRATA_FIXTURE_LEVELS").unwrap_or_default();
    let levels: Result<Vec<_>, _> = levels.split_whitespace().map(|level| level.parse().map(FeatureLevel)).collect();
    let levels = levels.map_err(Failure::of("read LEVELS as numbers"))?;
    block_on(writer::write_standalone(&programs, &out))?;
    for level in if levels.is_empty() { vec![FeatureLevel::NEWEST] } else { levels } {
        writer::write_cluster(&programs, level, &out)?;
    }
    Fixture::in_folder(&out)?.iter().try_for_each(|fixture| match fixture.kind {
        Kind::Standalone => open_standalone(fixture),
        Kind::Cluster => open_volumes(fixture),
    })
}

fn for_each_stored(kind: Kind, check: impl Fn(&Fixture) -> Result<(), Failure>) -> Result<(), Failure> {
    for fixture in Fixture::stored()?.iter().filter(|fixture| fixture.kind == kind) {
        check(fixture).map_err(|failure| failure.and(&format!("the fixture is {}", fixture.path.display())))?;
    }
    Ok(())
}

fn open_standalone(fixture: &Fixture) -> Result<(), Failure> {
    let folder = fixture.unpack()?;
    let (data, expected) = (folder.path().join("data"), Contents::load(folder.path(), "latest")?);
    let newest = FeatureLevel::NEWEST.to_string();
    let starts: [(&[&str], _); 3] =
        [(&[], fixture.level), (&["--feature-level", &newest], FeatureLevel::NEWEST), (&[], FeatureLevel::NEWEST)];
    block_on(async {
        for (flags, level) in starts {
            let node = Standalone::start(&node_binary()?, folder.path(), flags).await?;
            expected.compare(node.port).await?;
            // A clean shutdown flushes, so the next start reads files of both builds.
            node.shut_down().await?;
            let found = level_of(&data)?;
            Failure::unless(found == level, || format!("after a start with {flags:?} the folder is at level {found}, not {level}"))?;
        }
        Ok(())
    })
}

fn open_volumes(fixture: &Fixture) -> Result<(), Failure> {
    play_archived("open_stored_volumes", options(ArchiveSettings::below(CLUSTER_PATH)), async |scene, ground| {
        let expected = unpack(fixture, ground, Some(scene), "latest")?;
        let cluster = &mut scene.cluster;
        cluster.restart_all().await?;
        cluster.until_published().await?;
        if fixture.level >= FeatureLevel::CHANGE_STREAMS {
            Contents::load(fixture.unpack()?.path(), "changes")?.compare(cluster.ports(0).plain).await?;
        }
        if fixture.level >= FeatureLevel::TRANSACTIONS {
            audit_bank(cluster, fixture).await?;
        }
        // Leaders answer the reads, so each replica leads once.
        for node in cluster.indexes() {
            for shard in all_shards(cluster).await? {
                lead(cluster, shard, node).await?;
            }
            expected.compare(cluster.ports(node).plain).await?;
        }
        cluster.until_archived().await?;
        check_level(cluster, fixture.level)
    })
}

/// The transactions that were under way are finished, each in all its shards or in none.
async fn audit_bank(cluster: &ProcessCluster, fixture: &Fixture) -> Result<(), Failure> {
    script::Session::open(cluster.ports(0).plain, BANK).await?;
    let mut recoveries = 0;
    for node in cluster.indexes() {
        let mut connection = Connection::open(cluster.ports(node).plain).await?;
        connection.expect(&format!("AUTH {BANK} any"), "OK").await?;
        Failure::unless(audit_at_rest(&mut connection, ACCOUNTS).await? > 100, || "the bank has lost transfers".to_owned())?;
        recoveries += Info::read(cluster.ports(node).plain, "transactions").await?.number("strata_transaction_recoveries")?;
    }
    // A new fixture may have met none by chance.
    let is_stored = Fixture::stored()?.iter().any(|stored| stored.path == fixture.path);
    Failure::unless(recoveries > 0 || !is_stored, || "the fixture has no transaction under way: write it anew".to_owned())
}

fn restore_latest(fixture: &Fixture) -> Result<(), Failure> {
    play_archived("restore_stored_archive", options(ArchiveSettings::below(CLUSTER_PATH)), async |scene, ground| {
        let expected = unpack(fixture, ground, Some(scene), "latest")?;
        scene.cluster.lose_everything().await?;
        crate::archive::is_sound_but_for_orphans(scene).await?;
        scene.cluster.restore(Target::Latest).await?;
        expected.compare(scene.cluster.ports(0).plain).await?;
        check_level(&scene.cluster, fixture.level)
    })
}

/// Restores a path of the fixture's bucket into a new cluster of one node, which has another path.
fn restore_elsewhere(fixture: &Fixture, path: &str, target: &Target, state: &str) -> Result<(), Failure> {
    play_archived("restore_stored_archive_elsewhere", Options::one_node(SHARDS), async |scene, ground| {
        let expected = unpack(fixture, ground, None, state)?;
        let restoring = scene.cluster.begin_restore_from(layout(path), target.clone()).await?;
        scene.cluster.until_fetched().await?;
        scene.cluster.finish_restore(&restoring).await?;
        expected.compare(scene.cluster.ports(0).plain).await
    })
}

/// Fills the bucket, gives the volumes to the cluster of `scene` if there is one, and returns the expected contents of a state.
fn unpack(fixture: &Fixture, ground: &Ground, scene: Option<&mut Scene>, state: &str) -> Result<Contents, Failure> {
    let folder = fixture.unpack()?;
    let bucket = folder.path().join("bucket");
    for file in package::files_below(&bucket)? {
        ground.store.link(&file.to_string_lossy(), &bucket.join(&file)).map_err(Failure::of("put an object into the bucket"))?;
    }
    if let Some(Scene { cluster, .. }) = scene {
        let volumes: Vec<PathBuf> = cluster.indexes().map(|node| folder.path().join(format!("node-{node}"))).collect();
        cluster.adopt_volumes(&volumes)?;
    }
    say(format!("fixture: {} ({state})", fixture.path.display()));
    Contents::load(folder.path(), state)
}

async fn lead(cluster: &ProcessCluster, shard: ShardId, node: usize) -> Result<(), Failure> {
    // Each transfer goes to the next voter.
    for _ in 0..2 * cluster.indexes().len() {
        if cluster.leader_now(shard).await?.0 == node {
            return Ok(());
        }
        cluster.transfer_leader(shard).await?;
    }
    Err(Failure::broken(format!("node {node} does not become the leader of shard {shard}")))
}

/// The shards of all tables. Every node has a replica of each.
async fn all_shards(cluster: &ProcessCluster) -> Result<Vec<ShardId>, Failure> {
    Ok(cluster.report(0).await.map_err(Failure::Broken)?.shards.iter().map(|replica| replica.shard).collect())
}

fn check_level(cluster: &ProcessCluster, level: FeatureLevel) -> Result<(), Failure> {
    cluster.indexes().try_for_each(|node| {
        let found = level_of(&cluster.disk(node))?;
        Failure::unless(found == level, || format!("the volume of node {node} is at level {found}, not {level}"))
    })
}

fn level_of(data: &Path) -> Result<FeatureLevel, Failure> {
    let identity = Identity::load(data).map_err(Failure::of(format!("read the identity of {}", data.display())))?;
    identity.map(|identity| FeatureLevel(identity.format)).ok_or_else(|| Failure::broken(format!("{} is empty", data.display())))
}

fn options(archive: ArchiveSettings) -> Options {
    Options { settings: Settings { archive: Some(archive), tick_millis: 100, ..Settings::default() }, ..Options::three_nodes(SHARDS) }
}

fn layout(path: &str) -> Layout {
    Layout::new(path).expect("the paths of fixtures are valid")
}

fn block_on(work: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(Failure::of("start a runtime"))?.block_on(work)
}

/// A standalone node over `data` in a folder. Dropping it kills it.
struct Standalone {
    ward: Ward,
    port: u16,
    _ports: Ports,
}

impl Standalone {
    async fn start(program: &Path, folder: &Path, flags: &[&str]) -> Result<Standalone, Failure> {
        let mut ports = Ports::reserve(u64::from(std::process::id()))?;
        let (port, log) = (ports.take(), folder.join("log"));
        let values = [folder.join("data").display().to_string(), port.to_string(), ports.take().to_string()];
        let arguments = ["standalone", "--data", &values[0], "--port", &values[1], "--cluster-port", &values[2]];
        std::fs::write(&log, "").map_err(Failure::of("empty the log"))?;
        let mut ward = Ward::start(program, arguments.iter().chain(flags), &log)?;
        let is_ready = wait::until(DEADLINE, "the standalone node is ready", async || {
            let (ended, said) = (ward.ended(), std::fs::read_to_string(&log).unwrap_or_default());
            match ended {
                Some(status) => Ok(Err(Failure::broken(format!("the standalone node ended with {status}: {said}")))),
                None if said.contains("ready to accept connections") => Ok(Ok(())),
                None => Err(said),
            }
        });
        is_ready.await??;
        Ok(Standalone { ward, port, _ports: ports })
    }

    async fn shut_down(mut self) -> Result<(), Failure> {
        self.ward.signal(rustix::process::Signal::TERM)?;
        let has_ended = async || self.ward.ended().ok_or_else(|| "it runs".to_owned());
        let status = wait::until(DEADLINE, "the standalone node has shut down", has_ended).await?;
        Failure::unless(status.success(), || format!("the standalone node ended with {status}"))
    }
}
