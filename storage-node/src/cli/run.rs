//! From a configuration to a running node, and to its end.

use crate::{
    config::{Archive, Config, OnStoreDown},
    host::{HostSettings, Stores, TierSettings},
    limits,
    memory::Account,
    shell::{
        admin::{
            api::{self, Api},
            probes::{self, Status},
        },
        client::{
            access::ClientAccess,
            cluster_settings::{self, Shared},
            listener,
            local_node::{Local, caches},
            node_view::{ClientCounters, NodeView},
            registry::Clients,
            router::Router,
            tracking,
        },
        disk::{Disk, OpenDisk},
        governor::Governor,
        integrity::scrub::Scrub,
        peer::{
            buffers::{Backlog, window_bytes},
            client::{Peers, Transport},
            server::PeerServer,
            snapshot::{INCOMING, OUTGOING, clear_incoming},
        },
        proto::peer_server::PeerServer as PeerService,
        runtime::{
            clock::SystemClock,
            files::clear_checkpoints,
            resources,
            shutdown::Leaver,
            threads::{self, Fatal, HostHandle, Surroundings},
        },
        s3::object_stores::ObjectStores,
        tls::{certificates::Certificates, listener::TlsListener, mounted_files::look_regularly},
    },
    sizing::Sizes,
};
use futures_util::FutureExt;
use std::{
    error::Error,
    io,
    net::SocketAddr,
    path::Path,
    pin::pin,
    sync::{Arc, Mutex},
};
use strata_archive::{Place, format::layout::Layout, limits::PART_BYTES, shares::Shares, write::log::WhenFull};
use strata_base::StoreId;
use strata_engine::tablet::RocksTabletStore;
use strata_kv::connection::{session::Port, settings::Settings, statistics::Statistics};
use strata_telemetry::{self as telemetry, LogFormat, Telemetry, Traces};
use tokio::{
    net::TcpListener,
    runtime::{Builder, Handle},
    signal::unix::{SignalKind, signal},
    sync::{oneshot, watch},
    task::JoinSet,
};

mod log_bound;

/// Why a node could not start, or had to stop.
pub type Failure = Box<dyn Error + Send + Sync>;

/// Why a node ends whose host gave no reason.
const STOPPED: &str = "the event loop of the node stopped";

/// Runs a node of a cluster until it is told to shut down, or must end.
pub fn run(config: Config, config_file: &Path) -> Result<(), Failure> {
    let traces = Traces::to(config.traces_endpoint.as_deref(), config.traces_one_in);
    let peer_runtime = runtime_builder().thread_name("peer").build()?;
    let outcome = start(
        runtime_builder().on_thread_start(resources::lower_thread_priority),
        LogFormat::Json,
        traces,
        serve(config, config_file, peer_runtime.handle()),
    );
    peer_runtime.shutdown_background();
    outcome
}

/// For a runtime whose threads can run scripts.
pub(crate) fn runtime_builder() -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder.thread_stack_size(strata_kv::command::scripting::STACK_BYTES).enable_all();
    builder
}

/// Starts logging and the runtime, and runs a node's tasks to their end.
pub(crate) fn start(
    runtime: &mut Builder,
    format: LogFormat,
    traces: Option<Traces>,
    node: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    let runtime = runtime.build()?;
    let telemetry = {
        let _in_runtime = runtime.enter();
        // At the default level there are no spans: `RUST_LOG=strata_node=debug` follows every command.
        Telemetry::start(&telemetry::Settings { service: "strata-node", format, filter: None, traces })?
    };
    let outcome = runtime.block_on(node);
    drop(telemetry);
    // Threads that wait for the disk are not waited for: everything acknowledged is durable.
    runtime.shutdown_background();
    outcome
}

/// Listens on an address; on `[::]` for both IPv4 and IPv6.
pub(crate) fn listen_on(address: SocketAddr) -> io::Result<TcpListener> {
    TcpListener::from_std(telemetry::listen::bind(address)?)
}

/// The sockets of a node of a cluster.
struct Listeners {
    plain: TcpListener,
    cluster: TcpListener,
    peer: TcpListener,
    api: TcpListener,
    status: TcpListener,
}

impl Listeners {
    fn bind(config: &Config) -> Result<Listeners, Failure> {
        let listen = &config.listen;
        let bind = |key: &str, address| {
            listen_on(address).map_err(|error| Failure::from(format!("cannot listen on {address} (listen.{key}): {error}")))
        };
        let listeners = Listeners {
            plain: bind("plain", listen.plain)?,
            cluster: bind("cluster", listen.cluster)?,
            peer: bind("peer", listen.peer)?,
            api: bind("api", listen.api)?,
            status: bind("status", listen.status)?,
        };
        tracing::info!(
            plain = %listeners.plain.local_addr()?,
            cluster = %listeners.cluster.local_addr()?,
            peer = %listeners.peer.local_addr()?,
            api = %listeners.api.local_addr()?,
            status = %listeners.status.local_addr()?,
            "listening"
        );
        Ok(listeners)
    }
}

async fn serve(config: Config, config_file: &Path, peer_runtime: &Handle) -> Result<(), Failure> {
    let certificates = Arc::new(Certificates::load(config.tls.clone())?);
    let log_bound = log_bound::LogBound::of(&config, config_file);
    let sizes = choose_sizes(&config)?;
    // If the port is taken, the disk may be, too, and that is the better message.
    let early = listen_on(config.listen.status).ok();
    let mut opening = early.map(|listener| probes::answer_while_opening(&listener)).transpose()?.unwrap_or_default();
    let disk = survey_disk(&config, &sizes)?;
    opening.shutdown().await;
    let listeners = Listeners::bind(&config)?;
    opening = probes::answer_while_opening(&listeners.status)?;
    let mut node =
        Node::start(&config, sizes, disk, Some(Transport { certificates: certificates.clone(), runtime: peer_runtime.clone() }))?;
    opening.shutdown().await;

    let (host, tablets) = (node.host.clone(), node.disk.tablets.clone());
    let open = move |path: &Path| tablets.open_received(path).map_err(|error| error.to_string());
    let (backlog, window) = (Backlog::new(&host.memory), window_bytes(&host.memory));
    let peer_server = PeerServer {
        host: host.clone(),
        clients: node.clients.clone(),
        incoming: config.data_dir.join(INCOMING),
        open: Arc::new(open),
        backlog,
    };
    let service = PeerService::new(peer_server).max_decoding_message_size(crate::limits::PEER_MESSAGE_BYTES_MAX);
    let incoming = {
        // A socket stays with the runtime that has registered it.
        let _in_runtime = peer_runtime.enter();
        let listener = TcpListener::from_std(listeners.peer.into_std()?)?;
        TlsListener::new(listener, certificates.clone(), |certificates| certificates.peer_server.clone())?
    };
    let transport = tonic::transport::Server::builder().initial_stream_window_size(window).initial_connection_window_size(2 * window);
    node.tasks.spawn_on(async move { Ok(transport.clone().add_service(service).serve_with_incoming(incoming).await?) }, peer_runtime);

    let incoming = TlsListener::new(listeners.api, certificates.clone(), |certificates| certificates.api_server.clone())?;
    let api =
        axum::serve(incoming, api::router(Api { host: host.clone(), certificates: certificates.clone(), access: node.access.clone() }));
    node.tasks.spawn(async move { Ok(api.await?) });
    let pages =
        probes::router(Status { host, counters: node.counters.clone(), clients: node.clients.clone(), governor: node.governor.clone() });
    let pages = pages.merge(api::public_router(node.host.clone()));
    node.tasks.spawn(async move { Ok(axum::serve(listeners.status, pages).await?) });
    node.tasks.spawn(async move {
        look_regularly(move || certificates.reload()).await;
        Ok(())
    });
    if let Some(log_bound) = log_bound {
        node.tasks.spawn(log_bound.follow(node.host.clone()).map(Ok));
    }

    node.serve_clients(&config, listeners.plain, listeners.cluster, config_file)?;
    node.until_stopped(|| {}).await
}

/// What a node of a cluster and a standalone one have in common: a host over a disk, and clients.
pub(crate) struct Node {
    pub host: HostHandle,
    /// The table of users that are bound to none; empty for the default table.
    pub default_table: bytes::Bytes,
    sizes: Sizes,
    governor: Arc<Governor>,
    disk: OpenDisk,
    peers: Peers,
    access: Arc<ClientAccess>,
    counters: Arc<ClientCounters>,
    clients: Arc<Clients>,
    local: &'static Local,
    /// Tells connections that the node is shutting down.
    closing: watch::Sender<bool>,
    /// None of them ends while the node is well.
    tasks: JoinSet<Result<(), Failure>>,
    fatal: oneshot::Receiver<String>,
}

impl Node {
    /// Starts the host over its disk. Without a transport it has no peers.
    pub fn start(config: &Config, sizes: Sizes, disk: Disk, transport: Option<Transport>) -> Result<Node, Failure> {
        let (is_scratch, clock) = (disk.is_scratch, disk.clock);
        let access = Arc::new(ClientAccess::load(config)?);
        // Before the log is opened, which needs some free space.
        clear_transfers(&config.data_dir, clock);
        let (stores, disk) = disk.open(&sizes)?;
        crate::shell::runtime::compactor::start(&disk.tablets, config.data_dir.clone(), config.limits.disk_reserve_bytes, clock)?;
        let (governor, memory) = Governor::new(sizes.plan, disk.tablets.clone());
        let (watcher, watched) = (governor.clone(), memory.clone());
        // Before the host, which replays the log. The thread ends with the process.
        std::thread::Builder::new().name("governor".to_owned()).spawn(move || watcher.watch(&watched))?;
        let peers = Peers::new(stores.identity.store, transport, Handle::current(), sizes.loops, memory.clone());
        let (clients, local) = (Arc::new(Clients::new(peers.clone())), Local::leaked());
        let (host, fatal) =
            start_host(config, (&sizes, memory), (stores, is_scratch, clock), (&peers, &clients, local), disk.tablets.clone())?;
        peers.set_host(host.clone());
        let (closing, _) = watch::channel(false);
        let (counters, default_table) = Default::default();
        let tasks = JoinSet::from_iter([disk.keep_mark()]);
        Ok(Node { host, default_table, sizes, governor, disk, peers, access, counters, clients, local, closing, tasks, fatal })
    }

    /// Waits until the host must end, and says why.
    pub async fn failure(&mut self) -> Failure {
        (&mut self.fatal).await.unwrap_or_else(|_| STOPPED.to_owned()).into()
    }

    /// Runs a task for as long as the node. Its failure ends the node.
    pub fn run_beside(&mut self, task: impl Future<Output = Result<(), Failure>> + Send + 'static) {
        self.tasks.spawn(task);
    }

    /// Lets clients in, on both ports.
    pub fn serve_clients(&mut self, config: &Config, plain: TcpListener, cluster: TcpListener, config_file: &Path) -> Result<(), Failure> {
        let node = Arc::new(NodeView {
            host: self.host.clone(),
            clock: self.host.clock,
            counters: self.counters.clone(),
            clients: self.clients.clone(),
            shared: Shared::open(&config.data_dir, &self.access),
            settings: Mutex::new(Settings {
                idle_timeout_seconds: config.limits.client_idle_seconds,
                keepalive_seconds: config.limits.client_keepalive_seconds,
                ..Settings::default()
            }),
            statistics: Statistics::default(),
            local: self.local,
            libraries: Default::default(),
            scan_tickets: Mutex::new((Default::default(), fastrand::Rng::with_seed(seed(self.host.clock)))),
            access: self.access.clone(),
            ports: (plain.local_addr()?.port(), cluster.local_addr()?.port()),
            sizes: self.sizes.clone(),
            governor: self.governor.clone(),
            plain_staleness_millis: config.raft.plain_reads_followers.then(|| staleness_millis(config)).filter(|millis| *millis > 0),
            client_write_millis: config.limits.client_write_millis,
            config_file: config_file.display().to_string(),
            data_dir: config.data_dir.clone(),
            default_table: self.default_table.clone(),
        });
        self.local.attach(&node);
        let reloaded = node.clone();
        let reload = move || {
            reloaded.access.reload();
            cluster_settings::take_listed(&reloaded);
        };
        self.tasks.spawn(async move {
            look_regularly(reload).await;
            Ok(())
        });
        self.tasks.spawn(node.host.clone().measure_load().map(Ok));
        self.tasks.spawn(listener::close_idle(node.clone()).map(Ok));
        self.tasks.spawn(listener::evict_stalled(node.clone()).map(Ok));
        let router = Router::new(node.clone(), self.peers.clone());
        self.tasks.spawn(router.clone().recover_transactions(self.clients.recoveries.subscribe()).map(Ok));
        self.tasks.spawn(router.clone().watch_leaders(self.clients.notices.subscribe()).map(Ok));
        self.tasks.spawn(caches::account(node.clone(), router.clone()).map(Ok));
        let (shared, asking) = (node.clone(), router.clone());
        self.tasks.spawn(async move {
            cluster_settings::follow(shared, asking).await;
            Ok(())
        });
        let (clients, asking) = (self.clients.clone(), router.clone());
        self.tasks.spawn(async move {
            tracking::follow(clients, asking).await;
            Ok(())
        });
        for (listener, port) in [(plain, Port::Plain), (cluster, Port::Cluster)] {
            let (router, node, is_closing) = (router.clone(), node.clone(), self.closing.subscribe());
            self.tasks.spawn(async move {
                listener::serve(listener, port, router, node, is_closing).await;
                Ok(())
            });
        }
        Ok(())
    }

    /// Waits until the process is told to shut down, and until it has left the cluster; or until it must end. A second signal ends it at once.
    /// `announce` runs once signals lead to a clean stop.
    pub async fn until_stopped(self, announce: impl FnOnce()) -> Result<(), Failure> {
        let Node { host, counters, closing, tasks, fatal, disk, .. } = self;
        let is_log_closed = host.is_log_closed.clone();
        let leaver = Leaver { host, counters, closing };
        let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
        announce();
        let mut signalled = async || {
            tokio::select! {
                biased;
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
            }
        };
        let mut failure = pin!(failure(tasks, fatal));
        tokio::select! {
            biased;
            () = signalled() => tracing::info!("shutdown signal received"),
            failure = &mut failure => return Err(failure),
        }
        tokio::select! {
            biased;
            () = signalled() => tracing::warn!("second shutdown signal received, exiting at once"),
            failure = &mut failure => return Err(format!("during the shutdown: {failure}").into()),
            () = leaver.leave() => {
                is_log_closed.store(true, std::sync::atomic::Ordering::SeqCst);
                disk.close().await;
            }
        }
        Ok(())
    }
}

/// Chooses the node's sizes for this machine, and logs them.
pub(crate) fn choose_sizes(config: &Config) -> Result<Sizes, Failure> {
    let sizes = Sizes::choose(config, &resources::inspect(&config.data_dir))?;
    sizes.log();
    Ok(sizes)
}

/// Why the process must end.
async fn failure(mut tasks: JoinSet<Result<(), Failure>>, fatal: oneshot::Receiver<String>) -> Failure {
    let failed = async {
        while let Some(ended) = tasks.join_next().await {
            if let Err(failure) = ended.map_err(Failure::from).flatten() {
                return failure;
            }
        }
        "all servers of the node stopped".into()
    };
    tokio::select! {
        biased;
        reason = fatal => reason.unwrap_or_else(|_| STOPPED.to_owned()).into(),
        failure = failed => failure,
    }
}

/// Locks the data folder, and finds out what it holds.
pub(crate) fn survey_disk(config: &Config, sizes: &Sizes) -> Result<Disk, Failure> {
    let clock = SystemClock::start();
    Disk::survey(config, sizes, clock, StoreId(seed(clock).max(1)))
}

/// Removes the transfers that a crash has ended. A folder that cannot be removed now is in nobody's way.
fn clear_transfers(data_dir: &Path, clock: SystemClock) {
    let _ = std::fs::remove_dir_all(data_dir.join(OUTGOING));
    clear_incoming(&data_dir.join(INCOMING), clock.now().wall_ms);
}

fn start_host(
    config: &Config,
    (sizes, memory): (&Sizes, Account),
    (disk, is_scratch, clock): (Stores, bool, SystemClock),
    (peers, clients, local): (&Peers, &Arc<Clients>, &'static Local),
    tablets: Arc<RocksTabletStore>,
) -> Result<(HostHandle, oneshot::Receiver<String>), Failure> {
    let log_bytes = sizes.budgets.log_bytes;
    let (fatal, ended) = Fatal::channel();
    let settings = HostSettings {
        loops: sizes.loops,
        feed_bytes_max: limits::FEED_BYTES_MAX.min(memory.capacity_bytes() / 16) / sizes.loops,
        memory,
        seed: seed(clock),
        tick_millis: config.raft.tick_millis,
        log_bytes,
        record_cache_bytes: sizes.record_cache_bytes(),
        unarchived_entries_max: sizes.memory_bytes / limits::MEMORY_BYTES_PER_UNARCHIVED_ENTRY,
        disk_reserve_bytes: config.limits.disk_reserve_bytes,
        slow_disk: Default::default(),
        leases: config.raft.leases,
        pledge_millis: limits::PLEDGE_MILLIS,
        staleness_millis: staleness_millis(config),
        effect_bytes_max: strata_kv::limits::EFFECT_BYTES_MAX,
        staged_bytes_max: strata_kv::limits::STAGED_BYTES_MAX,
        node: Some(local),
        layout: strata_kv::Layout::default(),
        records_at_once: limits::RECORDS_AT_ONCE,
        write_records_at_once: limits::WRITE_RECORDS_AT_ONCE,
        script_clock: Some(crate::shell::runtime::clock::thread_cpu_time),
        zone: config.zone.clone(),
        tier: config.archive.as_ref().map(|archive| tier_settings(config, sizes, archive, is_scratch)),
    };
    clear_checkpoints(&config.data_dir);
    let open = |archive| ObjectStores::open(archive, config.source.as_ref(), Handle::current(), is_scratch);
    let stores = || config.archive.as_ref().map(open);
    let (objects, cold_objects) = (stores(), stores());
    let (peers, clients) = (peers.clone(), clients.clone());
    let around = Surroundings { clock, peers, clients, data_dir: config.data_dir.clone(), objects, cold_objects, fatal: fatal.clone() };
    let log = disk.quarantine.is_none().then(|| disk.log.clone());
    let host = threads::start(settings, disk, around)?;
    if let Some(log) = log {
        let (interval_ms, data_dir) = (config.scrub.interval_seconds.saturating_mul(1_000), config.data_dir.clone());
        let scrub = Scrub { interval_ms, data_dir, tablets, log, host: host.clone() };
        threads::spawn("scrub".to_owned(), fatal, move || scrub.run());
    }
    Ok((host, ended))
}

/// How old what followers answer may be, in milliseconds; 0 where only leaders answer.
fn staleness_millis(config: &Config) -> u64 {
    if config.raft.leases { config.raft.staleness_millis } else { 0 }
}

fn tier_settings(config: &Config, sizes: &Sizes, archive: &Archive, read_only: bool) -> TierSettings {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    TierSettings {
        place: Place { store: archive.endpoint.clone(), bucket: archive.bucket.clone() },
        source_store: config.source.as_ref().map(|source| source.endpoint.clone()),
        layout: Layout::new(archive.path.clone()).expect("the configuration was checked"),
        flush_interval_ms: archive.flush_interval_millis,
        local_log_bound_bytes: archive.local_log_bound_bytes,
        when_full: match archive.on_store_down {
            OnStoreDown::KeepThenRefuseWrites => WhenFull::RefuseWrites,
            OnStoreDown::KeepThenDrop => WhenFull::DropAndRecordGap,
        },
        checkpoint_interval_ms: Some(config.checkpoint.interval_seconds * 1_000).filter(|interval| *interval > 0),
        checkpoint_log_objects: limits::CHECKPOINT_LOG_OBJECTS,
        restart_search_ms: Some(limits::RESTART_SEARCH_MS),
        replay_threads: Shares::of(sizes.plan.account_bytes as usize).replay_threads(cores),
        part_bytes: PART_BYTES,
        cold_after_ms: config.tiering.as_ref().map(|tiering| tiering.cold_after_seconds * 1_000),
        slabs: None,
        read_only,
    }
}

/// A number that no other process has: from the system's random source, or from the time where there is none.
pub fn seed(clock: SystemClock) -> u64 {
    let mut bytes = [0; 8];
    let read = std::fs::File::open("/dev/urandom").and_then(|mut source| io::Read::read_exact(&mut source, &mut bytes));
    match read {
        Ok(()) => u64::from_ne_bytes(bytes),
        Err(_) => clock.now().wall_ms << 20 ^ clock.micros() ^ u64::from(std::process::id()),
    }
}
