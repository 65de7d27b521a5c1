//! `strata-node standalone`: one node by itself, on one disk, without certificates, operator or orders.
//!
//! It is the same node as in a cluster, with the same storage format, log and commands. What the operator would order, a cluster of one node with one
//! shard, it orders itself. Nobody else is known to it, so it opens only the two client ports.

use crate::{
    config::{Auth, ClientTls, Config, Listen, STANDALONE},
    run::{self, Failure, Node},
    shell::driver::{HostHandle, Input},
    sizing::parse_size,
};
use clap::Args;
use std::{
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    time::Duration,
};
use strata_base::{FeatureLevel, IncarnationId, PeerId, ShardId, SlotRange, TableId};
use strata_engine::identity::Identity;
use strata_node_api::{Answer, Catalog, Member, MemberRole, NodeAddress, Order, OrderKind, RefusalClass};
use strata_telemetry::LogFormat;
use tokio::{net::TcpListener, sync::oneshot, time::timeout};

/// The one table.
const TABLE: TableId = TableId(0);

/// How long the node may take to serve its shard after the start. A large log is replayed before, which this does not count.
const STARTED: Duration = Duration::from_secs(30);

/// How long the node waits for a new feature level to take effect before it repeats the order.
const ORDER_AGAIN: Duration = Duration::from_millis(100);

/// What a standalone node is told.
#[derive(Clone, Debug, Args)]
pub struct Arguments {
    /// Data folder; created if it does not exist
    #[arg(long, value_name = "DIR", default_value = "strata-data")]
    data: PathBuf,
    /// Port for Redis clients
    #[arg(long, default_value_t = 6379)]
    port: u16,
    /// Port for Redis Cluster clients [default: --port plus 1]
    #[arg(long, value_name = "PORT")]
    cluster_port: Option<u16>,
    /// Address to listen on; with 0.0.0.0 other machines can connect, so set a password
    #[arg(long, value_name = "ADDRESS", default_value_t = IpAddr::V4(Ipv4Addr::LOCALHOST))]
    bind: IpAddr,
    /// Memory that the node may use, page cache included, such as 8GiB [default: the container's limit, else a quarter of the machine's]
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    memory: Option<u64>,
    /// Raise the data folder to this feature level; builds without it then refuse the folder [default: the folder's level; the newest for a new one]
    #[arg(long, value_name = "N", value_parser = parse_level)]
    feature_level: Option<FeatureLevel>,
    /// File with the password that clients must use
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// File with users, in the format of Redis's ACL file
    #[arg(long, value_name = "FILE")]
    users_file: Option<PathBuf>,
    /// Certificate in PEM; with it both ports require TLS
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_certificate: Option<PathBuf>,
    /// Its private key in PEM
    #[arg(long, value_name = "FILE", requires = "tls_certificate")]
    tls_key: Option<PathBuf>,
    /// Authorities of which clients must show a certificate, in PEM
    #[arg(long, value_name = "FILE", requires = "tls_certificate")]
    tls_client_ca: Option<PathBuf>,
}

impl Arguments {
    /// The configuration of a node that has no peers and no archive.
    fn config(&self) -> Result<Config, Failure> {
        let next = if self.port == 0 { Some(0) } else { self.port.checked_add(1) };
        let cluster_port = self.cluster_port.or(next).ok_or("--port 65535 leaves no port for Redis Cluster clients: set --cluster-port")?;
        let at = |port| SocketAddr::new(self.bind, port);
        let listen = Listen { plain: at(self.port), cluster: at(cluster_port), ..Listen::default() };
        let mut config = Config::without_peers(self.data.clone(), listen);
        config.auth = Auth { password_file: self.password_file.clone(), users_file: self.users_file.clone() };
        let tls = |(certificate, key)| ClientTls { certificate, key, client_ca: self.tls_client_ca.clone(), optional: false };
        config.client_tls = self.tls_certificate.clone().zip(self.tls_key.clone()).map(tls);
        config.limits.memory_bytes = self.memory;
        Ok(config)
    }
}

fn parse_level(text: &str) -> Result<FeatureLevel, String> {
    let level = text.parse().ok().map(FeatureLevel).filter(|level| (FeatureLevel::FIRST..=FeatureLevel::NEWEST).contains(level));
    level.ok_or_else(|| format!("this build supports the feature levels {} to {}", FeatureLevel::FIRST, FeatureLevel::NEWEST))
}

/// The feature level that a folder is to have.
fn level_for(identity: &Identity, declared: Option<FeatureLevel>) -> Result<FeatureLevel, String> {
    let current = FeatureLevel(identity.format);
    match declared {
        Some(level) if level < current => Err(format!(
            "--feature-level is {level}, but the data folder is at level {current}, which cannot be lowered: leave the flag out, or set it to {current}"
        )),
        Some(level) => Ok(level),
        None if identity.membership.is_none() => Ok(FeatureLevel::NEWEST),
        None => Ok(current),
    }
}

/// Refuses a data folder whose Raft log is gone. The host removes tablets that the log does not know, and here they are the only copy.
fn require_log(data: &Path) -> Result<(), String> {
    let entries = |folder| std::fs::read_dir(data.join(folder)).into_iter().flatten().flatten().map(|entry| entry.path());
    let has_log = entries(run::LOG_FOLDER).any(|path| path.extension().is_some_and(|extension| extension == "raftlog"));
    if has_log || !entries(run::TABLETS_FOLDER).any(|path| path.is_dir()) {
        return Ok(());
    }
    Err(format!(
        "the data folder has tablets, but no Raft log in {}. That log is part of the data: put it back, or start with another --data",
        data.join(run::LOG_FOLDER).display()
    ))
}

/// Runs a standalone node until it is told to stop, or must.
pub fn run(arguments: &Arguments) -> Result<(), Failure> {
    let config = arguments.config()?;
    run::start(LogFormat::Text, None, serve(config, arguments.feature_level))
}

async fn serve(config: Config, declared_level: Option<FeatureLevel>) -> Result<(), Failure> {
    tracing::info!(
        "standalone node: one copy of the data, on this disk only; it is not replicated and not archived. Deploy a KVCluster for data that must outlive \
         this machine"
    );
    if !config.listen.plain.ip().is_loopback() && config.auth.password_file.is_none() && config.auth.users_file.is_none() {
        tracing::warn!(address = %config.listen.plain, "clients on other machines can read and write without a password: set --password-file");
    }
    let sizes = run::choose_sizes(&config)?;
    // Before anything is written: a second node by mistake finds the port taken, and leaves no folder behind.
    let (plain, cluster) = (listen("--port", config.listen.plain).await?, listen("--cluster-port", config.listen.cluster).await?);
    let (plain_at, cluster_at) = (plain.local_addr()?, cluster.local_addr()?);
    let mut disk = run::open_disk(&config)?;
    require_log(&config.data_dir)?;
    let level = level_for(&disk.identity, declared_level)?;
    if disk.identity.membership.is_none() {
        // It is stored together with the membership, so a first start that is interrupted leaves no folder that counts as an old one.
        disk.identity.format = level.0;
    }
    let identity = disk.identity.clone();
    let mut node = Node::start(&config, sizes, disk, None)?;
    let founder = Founder { host: node.host.clone(), order: order_for(&identity) };
    founder.found(plain_at, cluster_at).await?;
    founder.raise_level(level).await?;
    if level < FeatureLevel::NEWEST {
        let newest = FeatureLevel::NEWEST;
        tracing::info!(
            "the data folder is at feature level {level}: once you need no way back to an older build, start with --feature-level {newest}"
        );
    } else {
        tracing::info!("the data folder is at feature level {level}, the newest");
    }
    node.serve_clients(&config, plain, cluster, Path::new(""))?;
    tracing::info!(data = %config.data_dir.display(), redis = %plain_at, redis_cluster = %cluster_at, "ready to accept connections");
    node.until_stopped().await
}

async fn listen(flag: &str, address: SocketAddr) -> Result<TcpListener, Failure> {
    let refused = |error: io::Error| match error.kind() {
        io::ErrorKind::AddrInUse => {
            format!("cannot listen on {address}: {error}; stop the server that uses it, or choose another port with {flag}")
        }
        io::ErrorKind::AddrNotAvailable => format!("cannot listen on {address}: {error}; choose an address of this machine with --bind"),
        io::ErrorKind::PermissionDenied => format!("cannot listen on {address}: {error}; choose a port above 1023 with {flag}"),
        _ => format!("cannot listen on {address}: {error}"),
    };
    Ok(TcpListener::bind(address).await.map_err(refused)?)
}

/// The order that this store obeys, but for what it says.
fn order_for(identity: &Identity) -> Order {
    let incarnation = identity.membership.as_ref().map_or(IncarnationId(identity.store.0), |membership| membership.incarnation);
    Order { epoch: identity.epoch, cluster: STANDALONE.to_owned(), incarnation, store: identity.store, order: OrderKind::Join }
}

/// Gives the orders that make a node a cluster of its own. All may be repeated, so that each start gives all.
struct Founder {
    host: HostHandle,
    order: Order,
}

impl Founder {
    async fn found(&self, plain: SocketAddr, cluster: SocketAddr) -> Result<(), Failure> {
        let store = self.order.store;
        let shard = ShardId::derive(self.order.incarnation.0, TABLE.0, 0);
        let members = vec![Member { peer: PeerId(1), store, role: MemberRole::Voter }];
        // A client that hears an empty host takes the address that it connected to.
        let client_host = if plain.ip().is_unspecified() { String::new() } else { plain.ip().to_string() };
        let (plain_port, cluster_port) = (plain.port(), cluster.port());
        let this = NodeAddress { store, zone: String::new(), peer: String::new(), client_host, plain_port, cluster_port };
        for order in [
            OrderKind::Join,
            OrderKind::Directory { nodes: vec![this], copy_bytes_per_second: None },
            OrderKind::CreateShard { shard, table: TABLE, slots: SlotRange::ONE, members, origin: None },
        ] {
            self.obey(order).await?;
        }
        let mut routes = self.host.routes.clone();
        let led = routes.wait_for(|routes| routes.by_shard(shard).is_some_and(|route| route.leader == Some(store)));
        let waited = timeout(STARTED, led).await;
        waited.map_err(|_| format!("the shard has no leader after {} s: see the log above", STARTED.as_secs()))??;
        Ok(())
    }

    /// Returns once the catalog has this level, or a higher one.
    async fn raise_level(&self, level: FeatureLevel) -> Result<(), Failure> {
        let mut routes = self.host.routes.clone();
        let raised = async {
            loop {
                let current = Catalog::clone(routes.borrow_and_update().catalog());
                if current.feature_level >= level {
                    return Ok(());
                }
                let catalog = Catalog { version: current.version + 1, feature_level: level, ..current };
                // Other refusals pass: the shard has yet to apply its log, which may hold a raise of an earlier start.
                if let Answer::Refused { class: RefusalClass::Invalid, message } = self.ask(OrderKind::ChangeCatalog { catalog }).await? {
                    return Err(Failure::from(format!("cannot raise the feature level to {level}: {message}")));
                }
                let _ = timeout(ORDER_AGAIN, routes.changed()).await;
            }
        };
        let waited = timeout(STARTED, raised).await;
        waited
            .map_err(|_| format!("feature level {level} is not in effect after {} s: check that the disk is not full", STARTED.as_secs()))?
    }

    async fn obey(&self, order: OrderKind) -> Result<(), Failure> {
        match self.ask(order).await? {
            Answer::Done | Answer::Accepted => Ok(()),
            Answer::Refused { class, message } => Err(format!("the node cannot start: {message} ({class})").into()),
        }
    }

    async fn ask(&self, order: OrderKind) -> Result<Answer, Failure> {
        let (sender, answer) = oneshot::channel();
        self.host.give(Input::Order(Box::new(Order { order, ..self.order.clone() }), sender));
        Ok(answer.await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        standalone: Arguments,
    }

    fn listen_of(line: &[&str]) -> Result<(String, String), String> {
        let line = Line::try_parse_from([&["strata-node"], line].concat()).map_err(|error| error.to_string())?;
        let listen = line.standalone.config().map_err(|error| error.to_string())?.listen;
        Ok((listen.plain.to_string(), listen.cluster.to_string()))
    }

    #[test]
    fn only_this_machine_is_let_in_unless_told_otherwise() {
        assert_eq!(listen_of(&[]), Ok(("127.0.0.1:6379".into(), "127.0.0.1:6380".into())));
        assert_eq!(listen_of(&["--bind", "0.0.0.0", "--port", "7000"]), Ok(("0.0.0.0:7000".into(), "0.0.0.0:7001".into())));
    }

    #[test]
    fn the_last_port_has_no_next_one() {
        let refusal = listen_of(&["--port", "65535"]).expect_err("there is no port 65536");
        assert!(refusal.contains("--cluster-port"), "{refusal}");
        assert_eq!(listen_of(&["--port", "65535", "--cluster-port", "1"]), Ok(("127.0.0.1:65535".into(), "127.0.0.1:1".into())));
    }
}
