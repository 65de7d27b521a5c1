//! The servers that the row compares, each on an empty folder.

use crate::{
    bench::{
        Ground,
        conda::{KVROCKS, VALKEY},
        found_product,
        resp::Connection,
        routes::Routes,
        rows::Side,
        standalone::StandaloneNode,
    },
    failure::Failure,
    harness::{child::Ward, ports::Ports, process::Options, wait},
    workload::client::Endpoints,
};
use clap::ValueEnum;
use std::{any::Any, fmt, path::Path, sync::Arc, time::Duration};

const START_DEADLINE: Duration = Duration::from_secs(60);

/// A server, and the way by which it is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Kind {
    /// A standalone node.
    Standalone,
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
    pub(super) fn is_ours(self) -> bool {
        matches!(self, Kind::Standalone | Kind::PlainPort | Kind::ClusterPort)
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
    _folder: tempfile::TempDir,
}

impl Server {
    pub(super) async fn start(kind: Kind, ground: &Ground) -> Result<Server, Failure> {
        let folder = tempfile::tempdir_in(ground.folder()).map_err(Failure::of("make a folder"))?;
        let (side, running): (Side, Box<dyn Any>) = match kind {
            Kind::Standalone => {
                let node = StandaloneNode::start(folder.path(), "").await?;
                (single(node.port, node.process()), Box::new(node))
            }
            Kind::PlainPort | Kind::ClusterPort => {
                let cluster = found_product(&ground.wish, Options::three_nodes(ground.wish.shards)).await?;
                (Side::ours(&cluster), Box::new(cluster))
            }
            Kind::Kvrocks | Kind::KvrocksFsync | Kind::Valkey => start_peer(kind, folder.path()).await?,
        };
        Ok(Server { kind, side, _running: running, _folder: folder })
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

fn single(port: u16, process: u32) -> Side {
    Side { endpoints: Arc::new(Endpoints { plain: vec![format!("127.0.0.1:{port}")], cluster: Vec::new() }), processes: vec![process] }
}
