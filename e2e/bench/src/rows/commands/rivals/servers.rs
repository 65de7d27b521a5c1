//! The servers that the rows compare, each on an empty folder.

use crate::{
    Ground,
    generator::{ELEMENTS, Filling, fill_elements, routes::Routes},
    rows::commands::families::{Dialect, FUNCTION, load_library},
    servers::{
        Side,
        conda::{KVROCKS, VALKEY},
        found_product,
    },
};
use clap::ValueEnum;
use futures_util::future::try_join_all;
use std::{any::Any, fmt, path::Path, sync::Arc, time::Duration};
use strata_e2e::{
    failure::Failure,
    harness::{child::Ward, ports::Ports, process::Options, resp::Connection, standalone::StandaloneNode, wait},
    workload::client::Endpoints,
};
use tempfile::TempDir;

const START_DEADLINE: Duration = Duration::from_secs(60);

/// A server, and the way by which it is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Kind {
    /// A standalone node.
    Standalone,
    /// A standalone node of the build that --baseline names.
    Baseline,
    /// Three replicas, through the port for plain clients.
    PlainPort,
    /// Three replicas, through the cluster port of each key's leader.
    ClusterPort,
    /// Kvrocks with its defaults, which do not fsync.
    Kvrocks,
    /// Kvrocks with an fsync for each write.
    KvrocksFsync,
    /// Valkey with `appendfsync always`.
    Valkey,
}

impl Kind {
    /// Whether the figures of this server are divided by those of `other`.
    pub(super) fn is_compared_with(self, other: Kind) -> bool {
        (!self.is_peer() && other.is_peer())
            || matches!((self, other), (Kind::Standalone, Kind::Baseline) | (Kind::PlainPort, Kind::ClusterPort))
    }

    pub(super) fn is_kvrocks(self) -> bool {
        matches!(self, Kind::Kvrocks | Kind::KvrocksFsync)
    }

    /// How often it stores the data.
    pub(super) fn copies(self) -> usize {
        if matches!(self, Kind::PlainPort | Kind::ClusterPort) { 3 } else { 1 }
    }

    fn is_peer(self) -> bool {
        self.is_kvrocks() || self == Kind::Valkey
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.to_possible_value().expect("no kind is hidden").get_name())
    }
}

/// A running server. Dropping it ends its processes, and then removes its data.
pub(super) struct Server {
    pub(super) kind: Kind,
    pub(super) side: Side,
    _running: Box<dyn Any>,
    _folder: TempDir,
}

impl Server {
    /// A server that the caller has started on `folder`, and that ends when `running` is dropped.
    pub(super) fn new(kind: Kind, side: Side, running: Box<dyn Any>, folder: TempDir) -> Server {
        Server { kind, side, _running: running, _folder: folder }
    }

    /// Starts a server of each kind, and fills so many keys of a family on all of them at once.
    pub(super) async fn start_filled(
        ground: &Ground,
        kinds: &[Kind],
        family: [&'static str; 4],
        keys: u32,
    ) -> Result<Vec<Server>, Failure> {
        let mut servers = Vec::new();
        for kind in kinds {
            servers.push(Server::start(*kind, ground).await?);
        }
        try_join_all(servers.iter().map(|server| server.fill(family, keys, ground.wish.value_bytes))).await?;
        Ok(servers)
    }

    async fn fill(&self, [name, command, ..]: [&'static str; 4], keys: u32, value_bytes: usize) -> Result<(), Failure> {
        let elements = if matches!(command, "SET K V" | "INCR K") { 1 } else { ELEMENTS };
        let filling = Filling { command, elements, value_bytes, in_transactions: self.kind == Kind::KvrocksFsync };
        fill_elements(&Routes::plain(self.side.endpoints.clone(), keys), filling).await?;
        if name == FUNCTION {
            load_library(&self.side, if self.kind.is_kvrocks() { Dialect::Kvrocks } else { Dialect::Redis }).await?;
        }
        Ok(())
    }

    pub(super) async fn start(kind: Kind, ground: &Ground) -> Result<Server, Failure> {
        let folder = tempfile::tempdir_in(ground.folder()).map_err(Failure::of("make a folder"))?;
        let (side, running): (Side, Box<dyn Any>) = match kind {
            Kind::Standalone | Kind::Baseline => {
                let node = StandaloneNode::start_program(&ground.wish.rivals.node_program(kind)?, folder.path(), "").await?;
                (single(node.port, node.process()), Box::new(node))
            }
            Kind::PlainPort | Kind::ClusterPort => {
                let cluster = found_product(&ground.wish, Options::three_nodes(ground.wish.shards)).await?;
                (Side::ours(&cluster), Box::new(cluster))
            }
            Kind::Kvrocks | Kind::KvrocksFsync | Kind::Valkey => start_peer(kind, folder.path()).await?,
        };
        Ok(Server::new(kind, side, running, folder))
    }

    /// Whom keys 0 to `count` are asked of.
    pub(super) async fn routes(&self, count: u32) -> Result<Routes, Failure> {
        let endpoints = self.side.endpoints.clone();
        if self.kind == Kind::ClusterPort { Routes::ask(endpoints, count).await } else { Ok(Routes::plain(endpoints, count)) }
    }
}

async fn start_peer(kind: Kind, folder: &Path) -> Result<(Side, Box<dyn Any>), Failure> {
    let (package, settings): (_, &[&str]) = match kind {
        Kind::Valkey => (VALKEY, &["--save", "", "--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0"]),
        Kind::KvrocksFsync => (KVROCKS, &["--log-dir", "stdout", "--rocksdb.write_options.sync", "yes"]),
        _ => (KVROCKS, &["--log-dir", "stdout"]),
    };
    let (program, mut ports) = (package.program("leave it out of --servers").await?, Ports::reserve(80)?);
    let (port, log) = (ports.take(), folder.join("log"));
    let place = ["--bind", "127.0.0.1", "--port", &port.to_string(), "--dir", &folder.to_string_lossy()].map(str::to_owned);
    let mut ward = Ward::start(&program, place.iter().map(String::as_str).chain(settings.iter().copied()), &log)?;
    let ended = wait::until(START_DEADLINE, &format!("{kind} serves"), async || {
        let ping = async { Connection::open(port).await?.expect("PING", "PONG").await };
        match ward.ended() {
            None => ping.await.map(|()| None).map_err(|failure| failure.to_string()),
            ended => Ok(ended),
        }
    })
    .await?;
    Failure::unless(ended.is_none(), || format!("{kind} ended with {ended:?}: {}", std::fs::read_to_string(&log).unwrap_or_default()))?;
    Ok((single(port, ward.id()), Box::new((ward, ports))))
}

/// A side of one process on loopback.
pub(super) fn single(port: u16, process: u32) -> Side {
    Side { endpoints: Arc::new(Endpoints { plain: vec![format!("127.0.0.1:{port}")], cluster: Vec::new() }), processes: vec![process] }
}
