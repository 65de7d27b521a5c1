//! Files of running nodes are damaged, and the cluster repairs itself. `STRATA_ALL_FAULTS=1` plays every kind of fault.

use crate::world::{REPAIR_DEADLINE, World};
use rustix::process::{Pid, Signal, kill_process};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use strata_crds::KVClusterStatus;
use strata_e2e::{
    failure::Failure,
    harness::{
        folder::copy,
        kubernetes::cluster::{Cluster, is_whole},
        wait,
    },
    say::say,
    workload::Load,
};

/// Small memtables, so that every shard soon has files. Large values lie in the blob files of a table.
const SETTINGS: &str = "  scrub: {interval: 1m}\n  limits: {writeBuffer: 8Mi}\n";

/// Minimum size of a blob file whose middle is data, in bytes.
const BLOB_FILE_BYTES_MIN: u64 = 64 << 10;

#[derive(Clone, Copy, Debug)]
enum Fault {
    DamagedLog,
    MissingLog,
    DamagedIdentity,
    RolledBack,
    /// One blob file on each of so many nodes, in different shards.
    TableFiles(usize),
}

pub async fn damaged_volumes_are_repaired_under_load(world: &mut World) -> Result<(), Failure> {
    let cluster = world.declare("damaged", SETTINGS).await?;
    world.fill(&cluster, (0..256).map(|nth| format!("unread:{nth}"))).await?;
    let load = world.load(&cluster).await?;
    let all = [Fault::MissingLog, Fault::DamagedIdentity, Fault::RolledBack, Fault::TableFiles(1), Fault::DamagedLog, Fault::TableFiles(3)];
    for (nth, fault) in all.into_iter().enumerate().skip(if std::env::var_os("STRATA_ALL_FAULTS").is_some() { 0 } else { 4 }) {
        load.turn_page();
        load.until_acknowledged(200).await?;
        let (member, start) = (cluster.until_whole().await?.members.remove(nth % 3), Instant::now());
        if let Fault::TableFiles(nodes) = fault {
            damage_table_files(world, &cluster, nodes).await?;
        } else {
            damage_store(world, &Node::of(world, &member.pod).await?, fault, &load).await?;
            world.until_replaced(&cluster, &member).await?;
            let told = world.events(&cluster, "StoreQuarantined").await?;
            Failure::unless(told.contains(&member.pod), || format!("after {fault:?}, the events say {told:?}"))?;
        }
        say(format!("{fault:?}: three sound replicas after {:.1?} (bar {REPAIR_DEADLINE:?})", start.elapsed()));
    }
    world.judge(&cluster, load).await?;
    world.remove(&cluster).await
}

/// Changes the files of a stopped process, and kills it.
async fn damage_store(world: &World, node: &Node, fault: Fault, load: &Load) -> Result<(), Failure> {
    node.signal(Signal::STOP)?;
    let log = files(&node.folder, "raftlog");
    let newest = log.iter().max().ok_or_else(|| Failure::broken("the node has no log"))?;
    let damaged = match fault {
        Fault::DamagedLog => flip(newest, 3),
        Fault::MissingLog => log.iter().try_for_each(fs::remove_file),
        // One of the two alone is repaired from the other.
        Fault::DamagedIdentity => ["STORE", "STORE.copy"].iter().try_for_each(|name| flip(&node.folder.join(name), 0)),
        Fault::RolledBack => {
            let snapshot = world.folder.join("snapshot");
            copy(&node.folder, &snapshot)?;
            node.signal(Signal::CONT)?;
            load.until_acknowledged(2_000).await?;
            node.signal(Signal::STOP)?;
            fs::remove_dir_all(&node.folder).map_err(Failure::of("empty the volume"))?;
            copy(&snapshot, &node.folder)?;
            fs::remove_dir_all(snapshot)
        }
        Fault::TableFiles(_) => unreachable!("they are damaged while the node runs"),
    };
    damaged.map_err(Failure::of("damage the store"))?;
    node.signal(Signal::KILL)
}

/// Damages values that no client reads, and waits until those files are gone and nothing is reported any more.
async fn damage_table_files(world: &World, cluster: &Cluster, nodes: usize) -> Result<(), Failure> {
    let mut damaged = BTreeMap::new();
    for pod in cluster.pod_names().await?.iter().take(nodes) {
        let size = |file: &PathBuf| file.metadata().map_or(0, |found| found.len());
        // The files of snapshot transfers lie elsewhere, and no scrub reads them.
        let tablets = Node::of(world, pod).await?.folder.join("tablets");
        let found = files(&tablets, "blob").into_iter().filter(|file| size(file) >= BLOB_FILE_BYTES_MIN);
        let found = found.filter_map(|file| Some((shard_of(&file)?, file))).find(|(shard, _)| !damaged.contains_key(shard));
        let (shard, file) = found.ok_or_else(|| Failure::broken(format!("{pod} has no blob file")))?;
        let bytes = flip(&file, size(&file) / 2).and_then(|()| fs::read(&file)).map_err(Failure::of("damage a table file"))?;
        damaged.insert(shard, (file, bytes));
    }
    wait::until(REPAIR_DEADLINE, "the damaged files are gone", async || {
        wait::pause(Duration::from_millis(500)).await;
        let left = damaged.values().find(|(file, bytes)| fs::read(file).is_ok_and(|now| now == *bytes));
        left.map_or(Ok(()), |(file, _)| Err(format!("{} is there", file.display())))
    })
    .await?;
    let is_sound = |status: &KVClusterStatus| match status.problems.is_empty() && status.members.iter().all(|member| member.scrub.is_some())
    {
        true => is_whole(status),
        false => Err(format!("{:?}, {:?}", status.problems, status.members)),
    };
    cluster.until(REPAIR_DEADLINE, "is scrubbed and sound", is_sound).await.map(drop)
}

/// The process of a pod, and its data folder as this machine sees it.
struct Node {
    pid: Pid,
    folder: PathBuf,
}

impl Node {
    async fn of(world: &World, pod: &str) -> Result<Node, Failure> {
        let found = world.lab.pids(pod).await?.first().and_then(|number| Some((*number, Pid::from_raw(number.cast_signed())?)));
        let (number, pid) = found.ok_or_else(|| Failure::broken(format!("{pod} has no process")))?;
        Ok(Node { pid, folder: format!("/proc/{number}/root/var/lib/strata/node").into() })
    }

    fn signal(&self, signal: Signal) -> Result<(), Failure> {
        kill_process(self.pid, signal).map_err(Failure::of("signal a node"))
    }
}

/// The files with this extension below a folder.
fn files(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    entries
        .flat_map(|path| if path.extension().is_some_and(|found| found == extension) { vec![path] } else { files(&path, extension) })
        .collect()
}

/// The id of the shard in the path of a tablet's file.
fn shard_of(file: &Path) -> Option<String> {
    file.to_str()?.split(|letter: char| !letter.is_ascii_hexdigit()).find(|word| word.len() == 16).map(str::to_owned)
}

fn flip(path: &Path, offset: u64) -> io::Result<()> {
    let (file, mut byte) = (File::options().read(true).write(true).open(path)?, [0]);
    file.read_exact_at(&mut byte, offset)?;
    file.write_all_at(&[byte[0] ^ 1], offset)
}
