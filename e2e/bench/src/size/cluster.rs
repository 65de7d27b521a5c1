//! The row `cluster`: a load through the plain port of one of three nodes that are configured like the example KVCluster.

use super::{
    Arguments, disk,
    figures::{self, Figures},
    summary,
};
use crate::{
    generator::{checked::Access, sliding::Traffic},
    servers::product_settings,
    tell,
};
use strata_crds::KVCluster;
use strata_e2e::{
    failure::Failure,
    harness::{
        limited_nodes::use_defaults,
        memory_group::{MemoryGroup, MemoryUse},
        node_process::{ArchiveSettings, Settings, node_binary},
        object_store::ObjectStore,
        ports::Ports,
        process::{Options, ProcessCluster, test_folder},
    },
};

const EXAMPLE: &str = include_str!("../../../../crds/examples/cluster.yaml");

/// A cluster whose nodes have their default settings, and each a memory limit.
pub struct LimitedCluster {
    // Fields are dropped in this order: the groups can be removed only after the processes have ended.
    pub cluster: ProcessCluster,
    groups: Vec<MemoryGroup>,
}

impl LimitedCluster {
    /// Starts the nodes, creates the shards, and spreads their leaders.
    pub async fn start(options: Options, memory_mib: u64, archive: Option<ArchiveSettings>) -> Result<LimitedCluster, Failure> {
        let groups = (0..options.nodes).map(|_| MemoryGroup::create(memory_mib)).collect::<Result<Vec<_>, _>>()?;
        let has_archive = archive.is_some();
        let cluster = ProcessCluster::start(80, Options { settings: Settings { archive, ..product_settings() }, ..options }).await?;
        let mut limited = LimitedCluster { cluster, groups };
        let LimitedCluster { cluster, groups } = &mut limited;
        for (node, group) in groups.iter().enumerate() {
            cluster.kill(node);
            use_defaults(&cluster.config(node))?;
            let launcher = cluster.config(node).with_file_name("launcher");
            group.write_launcher(&node_binary()?, &launcher)?;
            cluster.set_binary(node, &launcher);
        }
        cluster.restart_all().await?;
        if has_archive {
            cluster.bootstrap_archived().await?;
        } else {
            cluster.bootstrap().await?;
        }
        cluster.spread_leaders().await?;
        Ok(limited)
    }

    /// The highest peaks of any node, and the kills of all.
    pub fn memory(&self) -> MemoryUse {
        let nodes = self.groups.iter().zip(self.cluster.processes());
        nodes.map(|(group, process)| group.used(Some(process))).fold(MemoryUse::default(), MemoryUse::merge)
    }

    /// Inserts rows on one connection to the plain port of the first node.
    pub async fn load(&self, arguments: &Arguments, label: &str, work: Access) -> Figures {
        let (port, depth) = (self.cluster.ports(0).plain, arguments.load_depth);
        let traffic = Traffic { port, work, connections: 1, depth, duration: arguments.load_deadline() };
        let figures = figures::measure(label, &traffic, &self.cluster.processes(), arguments.interval()).await;
        let figures = Figures { memory: self.memory(), ..figures };
        tell(&format!("  {label}: {figures}"));
        figures
    }
}

/// The example's nodes and shards, and the memory of a node in MiB: its limit, or else its request.
fn example() -> (Options, u64) {
    let spec = serde_yaml_ng::from_str::<KVCluster>(EXAMPLE).expect("the example is a KVCluster").spec;
    let memory = spec.resources.limits.memory.or(spec.resources.requests.memory).and_then(|memory| memory.bytes());
    let (nodes, replication_factor) = (spec.nodes as usize, spec.replication_factor as usize);
    let options = Options { nodes, replication_factor, ..Options::three_nodes(spec.shards as u16) };
    (options, memory.expect("the example states its memory") >> 20)
}

/// Measures the row and prints its line.
pub async fn measure(arguments: &Arguments) -> Result<(), Failure> {
    let ((options, memory_mib), rows, folder) = (example(), arguments.cluster_rows, test_folder()?);
    let memory_mib = arguments.cluster_memory_mib.unwrap_or(memory_mib);
    disk::require_room(&folder, rows * (options.replication_factor as u64 + 1))?;
    let with = if arguments.no_archive { "no" } else { "an" };
    let settings = format!("{} nodes with {memory_mib} MiB each, {} shards, {with} archive", options.nodes, options.shards);
    tell(&format!("  cluster: {settings}, in {}", folder.display()));
    let mut ports = Ports::reserve(81)?;
    let store = if arguments.no_archive { None } else { Some(ObjectStore::start(&folder, ports.take()).await?) };
    let archive = store.as_ref().map(|store| ArchiveSettings {
        endpoint: store.endpoint(),
        credentials: store.credentials(),
        ..ArchiveSettings::below("bench/size")
    });
    let mut limited = LimitedCluster::start(options, memory_mib, archive).await?;
    let before = limited.cluster.elections().await?;
    let mut figures = limited.load(arguments, "cluster", Access::Insert { rows: 0..rows, expiry: None }).await;
    if let Err(failure) = limited.cluster.check_alive() {
        return Err(failure.and(&limited.cluster.autopsy()));
    }
    let elections = limited.cluster.elections().await? - before;
    if figures.inserted_below > 0 {
        figures.errors.append(figures::check_rows(limited.cluster.ports(0).plain, figures.inserted_below).await);
    }
    let conditions = [
        ("all rows loaded", Some(figures.inserted_below == rows)),
        ("no error", Some(figures.is_clean())),
        ("no election", Some(elections == 0)),
    ];
    let (text, target) = (format!("strata {figures} elections={elections} [{settings}]"), format!("{rows} rows, no error, no election"));
    tell(&summary::line("cluster", &text, &target, &conditions));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_has_three_nodes_and_states_their_memory() {
        let (options, memory_mib) = example();
        assert_eq!((options.nodes, options.replication_factor), (3, 3));
        assert!(memory_mib >= 64, "{memory_mib} MiB");
    }
}
