//! A cluster of real processes on this machine: real disks, real sockets, `kill -9`.
//!
//! ```text
//! ProcessCluster ── certificates, ports, folders ──► NodeProcess × N ──► strata-node --config …
//!       │
//!       └── hand.rs: the operator's part, by hand ── NodeClient ──► node-api
//! ```
//!
//! Everything lies in one temporary folder on a real disk, and goes with the cluster; after a failure the folder stays, and is named.

use super::{
    certificates::{Authority, Identity, Mounted},
    folder,
    node_client::NodeClient,
    node_process::{NodePorts, NodeProcess, Settings, node_binary},
    ports::Ports,
    preload::Library,
    programs::target_directory,
    wait,
    wall_clock::WallClock,
};
use crate::{failure::Failure, workload::client::Endpoints};
use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};
use strata_base::{Epoch, IncarnationId, SlotRange, StoreId};
use strata_node_api::{Answer, NodeAddress, Order, OrderKind, Report};
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

/// How long a process may take from its start to its first report: a log of some size is replayed, on a machine that is busy.
const START_DEADLINE: Duration = Duration::from_secs(30);

/// How long a process may take from SIGTERM to its end: the grace period of a pod.
const GRACE_PERIOD: Duration = Duration::from_secs(60);

/// What a cluster is made of.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of nodes.
    pub nodes: usize,
    /// The number of zones that they lie in, in turn. By default each has its own.
    pub zones: usize,
    /// Shards of the one table.
    pub shards: u16,
    /// Whether the only shard keeps all keys in one slot.
    pub is_one_slot: bool,
    /// Replicas of each shard.
    pub replication_factor: usize,
    /// What each node is told.
    pub settings: Settings,
    /// The group of the first node's process, those of the others follow; without it, all have that of whoever starts them.
    pub first_group: Option<u32>,
    /// What gives each node's process a wall clock of its own; without it, all have the system's.
    pub clocks: Option<Arc<Library>>,
}

impl Options {
    /// Three nodes, every shard on each of them.
    pub fn three_nodes(shards: u16) -> Options {
        Options {
            nodes: 3,
            zones: usize::MAX,
            shards,
            replication_factor: 3,
            settings: Settings::default(),
            first_group: None,
            clocks: None,
            is_one_slot: false,
        }
    }

    /// One node that is alone.
    pub fn one_node(shards: u16) -> Options {
        Options {
            nodes: 1,
            zones: usize::MAX,
            shards,
            replication_factor: 1,
            settings: Settings::default(),
            first_group: None,
            clocks: None,
            is_one_slot: false,
        }
    }
}

/// A cluster of processes. Dropping it kills them all.
pub struct ProcessCluster {
    // Fields are dropped in this order: first the processes end, then their disks and ports are given back.
    nodes: Vec<NodeProcess>,
    pub(super) stores: Vec<StoreId>,
    /// The slots of the default table's shards, by ordinal.
    pub(super) slots: Vec<SlotRange>,
    client: NodeClient,
    authority: Arc<Authority>,
    mounted: Vec<Mounted>,
    pub(super) options: Options,
    pub(super) identity: ClusterIdentity,
    directory: TempDir,
    _ports: Ports,
}

/// Which cluster the orders are for.
#[derive(Clone, Debug)]
pub(super) struct ClusterIdentity {
    pub(super) cluster: String,
    pub(super) incarnation: IncarnationId,
    pub(super) epoch: Epoch,
}

impl ProcessCluster {
    /// Starts the processes, each with an empty disk, and waits for a report of each. `seed` names the cluster.
    pub async fn start(seed: u64, options: Options) -> Result<ProcessCluster, Failure> {
        let binary = node_binary()?;
        let folder = test_folder()?;
        let directory = tempfile::Builder::new().prefix("cluster-").tempdir_in(&folder).map_err(Failure::of("make a folder"))?;
        let authority = Arc::new(Authority::create(directory.path())?);
        let client = NodeClient::new(authority.certificate(), &authority.sign("operator")?).map_err(Failure::of("make a client"))?;
        let client = client.on(options.settings.loopback);
        let mut ports = Ports::reserve(seed)?;
        let cluster = format!("00000000-0000-4000-8000-{:012x}", seed & 0xffff_ffff_ffff);
        let (mut nodes, mut mounted) = (Vec::with_capacity(options.nodes), Vec::with_capacity(options.nodes));
        for index in 0..options.nodes {
            let identity = authority.sign(&format!("node-{index}"))?;
            let folder = directory.path().join(format!("node-{index}"));
            std::fs::create_dir_all(&folder).map_err(Failure::of(format!("create {}", folder.display())))?;
            let certificates = Mounted::create(&folder, &[&authority], &identity)?;
            let (trusted, identity) = (certificates.trusted(), certificates.identity());
            let tls = (trusted.as_path(), &identity);
            let zone = zone(index % options.zones);
            let group = options.first_group.map(|first| first + index as u32);
            let node =
                NodeProcess::prepare(&binary, folder.clone(), NodePorts::take(&mut ports), (&cluster, &zone), tls, &options.settings)?;
            let clock = options.clocks.clone().map(|library| WallClock::right(library, &folder)).transpose()?;
            nodes.push(node.in_group(group).by_clock(clock).with_loops(options.settings.loops.iter().cycle().nth(index).copied()));
            mounted.push(certificates);
        }
        let identity = ClusterIdentity { cluster, incarnation: IncarnationId(seed | 1), epoch: Epoch(1) };
        let mut cluster = ProcessCluster {
            nodes,
            stores: Vec::new(),
            slots: SlotRange::of_table(options.shards, options.is_one_slot),
            client,
            authority,
            mounted,
            options,
            identity,
            directory,
            _ports: ports,
        };
        cluster.restart_all().await?;
        for index in cluster.indexes() {
            let store = cluster.report(index).await.map_err(Failure::Broken)?.store;
            cluster.stores.push(store);
        }
        Ok(cluster)
    }

    /// Every node's index.
    pub fn indexes(&self) -> std::ops::Range<usize> {
        0..self.nodes.len()
    }

    /// What the cluster was made of.
    pub fn options(&self) -> &Options {
        &self.options
    }

    /// The cluster's incarnation.
    pub fn incarnation(&self) -> IncarnationId {
        self.identity.incarnation
    }

    /// The processes that run.
    pub fn processes(&self) -> Vec<u32> {
        self.nodes.iter().filter_map(NodeProcess::id).collect()
    }

    /// The most memory that every process that runs has had, as the kernel counts it, in bytes.
    pub fn peak_bytes(&self) -> Result<Vec<u64>, Failure> {
        self.processes().into_iter().map(peak_bytes).collect()
    }

    /// The node's ports.
    pub fn ports(&self, index: usize) -> NodePorts {
        self.nodes[index].ports()
    }

    /// Where clients reach these nodes.
    pub fn endpoints_of(&self, nodes: &[usize]) -> Endpoints {
        let ports = || nodes.iter().map(|node| self.ports(*node));
        let address = |port: u16| self.options.settings.address(port).to_string();
        Endpoints {
            plain: ports().map(|ports| address(ports.plain)).collect(),
            cluster: ports().map(|ports| address(ports.cluster)).collect(),
        }
    }

    /// The folder of the node's disk.
    pub fn disk(&self, index: usize) -> PathBuf {
        self.nodes[index].data()
    }

    /// The wall clock that the node's process goes by, where it has one of its own.
    pub fn clock(&self, index: usize) -> Option<&WallClock> {
        self.nodes[index].clock()
    }

    /// The file that the node is configured by.
    pub fn config(&self, index: usize) -> PathBuf {
        self.nodes[index].config()
    }

    /// The folder that everything of this cluster lies in.
    pub fn folder(&self) -> &Path {
        self.directory.path()
    }

    /// The authority that signed all certificates.
    pub fn authority(&self) -> &Arc<Authority> {
        &self.authority
    }

    /// Mounts other certificates for a node, which goes on running.
    pub fn mount_certificates(&mut self, index: usize, trusted: &[&Authority], identity: &Identity) -> Result<(), Failure> {
        self.mounted[index].exchange(trusted, identity)
    }

    /// Trusts what node `index` trusts from now on, and shows `identity` to all nodes.
    pub fn call_as(&mut self, index: usize, identity: &Identity) -> Result<(), Failure> {
        let client = NodeClient::new(&self.mounted[index].trusted(), identity).map_err(Failure::of("make a client"))?;
        self.client = client.on(self.options.settings.loopback);
        Ok(())
    }

    /// Where the node is, as the others are told.
    pub fn address(&self, index: usize) -> NodeAddress {
        let ports = self.ports(index);
        NodeAddress {
            store: self.stores[index],
            zone: zone(index % self.options.zones),
            peer: self.options.settings.address(ports.peer).to_string(),
            client_host: self.options.settings.loopback.to_string(),
            plain_port: ports.plain,
            cluster_port: ports.cluster,
        }
    }

    /// What the node says of itself now.
    pub async fn report(&self, index: usize) -> Result<Report, String> {
        self.client.report(self.ports(index).api).await.map_err(|error| format!("node {index}: {error}"))
    }

    /// Gives the node an order for this cluster, at its present epoch, for the store that the node was last seen with.
    pub async fn order(&self, index: usize, order: OrderKind) -> Result<Answer, String> {
        self.give(index, &self.order_for(index, order)).await
    }

    /// The order as [`ProcessCluster::order`] gives it.
    pub fn order_for(&self, index: usize, order: OrderKind) -> Order {
        let ClusterIdentity { cluster, incarnation, epoch } = self.identity.clone();
        Order { epoch, cluster, incarnation, store: self.stores[index], order }
    }

    /// Gives the node any order, also one that it must refuse.
    pub async fn give(&self, index: usize, order: &Order) -> Result<Answer, String> {
        self.client.order(self.ports(index).api, order).await.map_err(|error| format!("node {index}: {error}"))
    }

    /// Ends the node as `kill -9` does.
    pub fn kill(&mut self, index: usize) {
        self.nodes[index].kill();
    }

    /// Ends all nodes as `kill -9` does, in the order given by `order`.
    pub fn kill_all(&mut self, order: &[usize]) {
        order.iter().for_each(|index| self.kill(*index));
    }

    /// Tells the node to shut down, and waits for its end. How long it took.
    pub async fn shut_down(&mut self, index: usize) -> Result<Duration, Failure> {
        let (node, begun) = (&mut self.nodes[index], Instant::now());
        node.terminate()?;
        let status =
            wait::until(GRACE_PERIOD, &format!("node {index} has shut down"), async || node.ended().ok_or_else(|| "it runs".to_owned()))
                .await?;
        self.kill(index);
        Failure::unless(status.success(), || format!("node {index} was told to shut down, and ended with {status}"))?;
        Ok(begun.elapsed())
    }

    /// Waits until Kubernetes would send clients to the node.
    pub async fn until_ready(&self, index: usize) -> Result<(), Failure> {
        wait::until(START_DEADLINE, &format!("node {index} is ready"), async || self.readiness(index).await).await
    }

    /// Whether Kubernetes would send clients to the node; otherwise why not.
    pub async fn readiness(&self, index: usize) -> Result<(), String> {
        let read = async {
            let mut stream = TcpStream::connect(self.options.settings.address(self.ports(index).status)).await?;
            stream.write_all(b"GET /readyz HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n").await?;
            let mut answer = String::new();
            stream.read_to_string(&mut answer).await.map(|_| answer)
        };
        let answer = read.await.map_err(|error: io::Error| error.to_string())?;
        if answer.starts_with("HTTP/1.1 200 ") { Ok(()) } else { Err(answer) }
    }

    /// Freezes the node with SIGSTOP.
    pub fn stop(&self, index: usize) -> Result<(), Failure> {
        self.nodes[index].freeze()
    }

    /// Thaws the node with SIGCONT.
    pub fn cont(&self, index: usize) -> Result<(), Failure> {
        self.nodes[index].thaw()
    }

    /// Changes the node's program, from its next start on.
    pub fn set_binary(&mut self, index: usize, binary: &Path) {
        self.nodes[index].set_binary(binary);
    }

    /// Starts the node's process, which must not run, without waiting for it.
    pub fn launch(&mut self, index: usize) -> Result<(), Failure> {
        self.nodes[index].start()
    }

    /// Whether the node was started and not killed.
    pub fn is_started(&self, index: usize) -> bool {
        self.nodes[index].is_started()
    }

    /// The file with everything that a node said in all its lives.
    pub fn log(&self, index: usize) -> PathBuf {
        self.nodes[index].log()
    }

    /// How many bytes each snapshot of a node had to send, by its log.
    pub fn snapshot_bytes_sent(&self, index: usize) -> Result<Vec<u64>, Failure> {
        let said = std::fs::read_to_string(self.log(index)).map_err(Failure::of("read the log of a node"))?;
        let lines = said.lines().filter(|line| line.contains("bytes of a snapshot"));
        Ok(lines.filter_map(|line| line.split_once("sending ")?.1.split(' ').next()?.parse().ok()).collect())
    }

    /// The end of what a node said in all its lives.
    pub fn last_words(&self, index: usize) -> String {
        self.nodes[index].last_words()
    }

    /// Ends the node if it runs, starts it, and waits for its report.
    pub async fn restart(&mut self, index: usize) -> Result<Report, Failure> {
        self.kill(index);
        self.launch(index)?;
        self.until_reported(index).await
    }

    /// Starts the nodes that do not run, without waiting for them.
    pub fn launch_all(&mut self) -> Result<(), Failure> {
        self.indexes().filter(|index| !self.is_started(*index)).collect::<Vec<_>>().into_iter().try_for_each(|index| self.launch(index))
    }

    /// Starts all nodes that do not run, and waits for a report of each.
    pub async fn restart_all(&mut self) -> Result<(), Failure> {
        self.launch_all()?;
        for index in self.indexes() {
            self.until_reported(index).await?;
        }
        Ok(())
    }

    async fn until_reported(&mut self, index: usize) -> Result<Report, Failure> {
        let (node, client) = (&mut self.nodes[index], &self.client);
        let port = node.ports().api;
        wait::until(START_DEADLINE, &format!("node {index} reports"), async || match node.ended() {
            None => client.report(port).await.map(Ok),
            Some(status) => Ok(Err(Failure::broken(format!("node {index} ended at its start with {status}")))),
        })
        .await?
    }

    /// Replaces the disk of a node that does not run by an empty one: what comes back is another store.
    pub fn empty_disk(&mut self, index: usize) -> Result<(), Failure> {
        let disk = self.idle_disk(index);
        // What it holds goes, and the folder stays: something may be mounted on it.
        let emptied = std::fs::read_dir(&disk).and_then(|entries| {
            for entry in entries {
                let entry = entry?;
                if entry.file_type()?.is_dir() { std::fs::remove_dir_all(entry.path())? } else { std::fs::remove_file(entry.path())? }
            }
            Ok(())
        });
        emptied.map_err(Failure::of(format!("empty {}", disk.display())))
    }

    /// Copies the disk of a running node as it is at one moment.
    pub async fn copy_disk(&self, index: usize, to: &Path) -> Result<(), Failure> {
        self.stop(index)?;
        folder::copy_frozen(self.nodes[index].id().expect("it took a signal"), &self.disk(index), to).await?;
        self.cont(index)
    }

    /// Replaces the disk of a node that does not run by a copy of another.
    pub fn replace_disk(&mut self, index: usize, other: &Path) -> Result<(), Failure> {
        let disk = self.idle_disk(index);
        std::fs::remove_dir_all(&disk).map_err(Failure::of(format!("empty {}", disk.display())))?;
        folder::copy(other, &disk)
    }

    fn idle_disk(&self, index: usize) -> PathBuf {
        assert!(!self.nodes[index].is_started(), "node {index} must be killed before its disk is touched");
        self.nodes[index].data()
    }

    /// Fails if a process that nobody killed has ended.
    pub fn check_alive(&mut self) -> Result<(), Failure> {
        for index in self.indexes() {
            if let Some(status) = self.nodes[index].ended() {
                return Err(Failure::broken(format!("nobody killed node {index}, and it ended with {status}")));
            }
        }
        Ok(())
    }

    /// After a failure: keeps the folder, and tells where it is and what each node said last.
    pub fn autopsy(mut self) -> String {
        let mut text = String::new();
        for (index, node) in self.nodes.iter_mut().enumerate() {
            let state = match (node.is_started(), node.ended()) {
                (false, _) => "was killed".to_owned(),
                (true, None) => "runs".to_owned(),
                (true, Some(status)) => format!("ended with {status}"),
            };
            text += &format!("node {index} {state}; {} ends:\n{}\n", node.log().display(), node.last_words());
            node.kill();
        }
        self.directory.disable_cleanup(true);
        text + &format!("everything is kept in {}", self.directory.path().display())
    }
}

fn peak_bytes(process: u32) -> Result<u64, Failure> {
    let path = format!("/proc/{process}/status");
    let status = std::fs::read_to_string(&path).map_err(Failure::of(format!("read {path}")))?;
    let kilobytes = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().trim_end_matches(" kB").parse::<u64>().ok());
    kilobytes.map(|kilobytes| kilobytes << 10).ok_or_else(|| Failure::broken(format!("process {process} has no memory any more")))
}

/// The folder on a real disk that everything of scenarios lies in.
pub fn test_folder() -> Result<PathBuf, Failure> {
    let folder = match std::env::var_os("STRATA_TEST_DIR") {
        Some(folder) => PathBuf::from(folder),
        None => target_directory()?.join("strata-tests"),
    };
    std::fs::create_dir_all(&folder).map_err(Failure::of(format!("create {}", folder.display())))?;
    Ok(folder)
}

fn zone(index: usize) -> String {
    format!("zone-{index}")
}
