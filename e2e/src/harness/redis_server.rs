//! Debian's redis-server as a process: what we are compared with, and what the judge is tried on.

use super::{child::Ward, wait};
use crate::{
    failure::Failure,
    workload::client::{Door, Endpoints, RedisClient},
};
use redis::Value;
use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

/// Maximum time until the server answers. One that cannot start ends, and is not waited for.
const START_DEADLINE: Duration = Duration::from_secs(10);

/// The file, in its folder, that it says everything in.
const LOG: &str = "redis-server.log";

/// A server that serves all slots as a Redis Cluster of one node.
pub struct RedisServer {
    folder: PathBuf,
    /// That of clients, and that of the cluster bus. By default the second is the first plus 10,000, where outgoing connections get theirs.
    ports: [u16; 2],
    keeping: Keeping,
    ward: Ward,
}

/// What a server keeps on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keeping {
    /// Nothing.
    Nothing,
    /// Every write, before it is acknowledged; its file is never rewritten, which would cost the server's time.
    EveryWrite,
}

impl RedisServer {
    /// Whether there is a redis-server on this machine.
    pub fn is_installed() -> bool {
        let paths = std::env::var_os("PATH").unwrap_or_default();
        std::env::split_paths(&paths).any(|folder| folder.join("redis-server").is_file())
    }

    /// Starts a server with a port for clients and one for its cluster bus, and waits until it serves.
    pub async fn start(folder: &Path, ports: [u16; 2]) -> Result<RedisServer, Failure> {
        RedisServer::start_keeping(folder, ports, Keeping::Nothing).await
    }

    /// Starts a server that keeps what it is told to keep, and waits until it serves.
    pub async fn start_keeping(folder: &Path, ports: [u16; 2], keeping: Keeping) -> Result<RedisServer, Failure> {
        let mut server = RedisServer { folder: folder.to_owned(), ports, keeping, ward: launch(folder, ports, keeping)? };
        server.until_serving().await?;
        Ok(server)
    }

    /// Ends it as `kill -9` does, with all that it held, and starts it anew.
    pub async fn restart(&mut self) -> Result<(), Failure> {
        self.ward.signal(rustix::process::Signal::KILL)?;
        wait::until(START_DEADLINE, "redis-server has ended", async || self.ward.ended().ok_or_else(|| "it runs".to_owned())).await?;
        self.ward = launch(&self.folder, self.ports, self.keeping)?;
        self.until_serving().await
    }

    /// Its process.
    pub fn process(&self) -> u32 {
        self.ward.id()
    }

    /// Its one port, which serves plain clients and those of Redis Cluster alike.
    pub fn endpoints(&self) -> Endpoints {
        let address = format!("127.0.0.1:{}", self.ports[0]);
        Endpoints { plain: vec![address.clone()], cluster: vec![address] }
    }

    async fn until_serving(&mut self) -> Result<(), Failure> {
        let mut client = RedisClient::new(Door::Plain, Arc::new(self.endpoints()), 0);
        let log = self.folder.join(LOG);
        let last_line = || std::fs::read_to_string(&log).ok()?.lines().last().map(str::to_owned);
        let served = wait::until(START_DEADLINE, "redis-server serves", async || {
            if let Some(status) = self.ward.ended() {
                return Ok(Err(Failure::broken(format!("redis-server ended with {status}: {}", last_line().unwrap_or_default()))));
            }
            // All but the first time it says that the slots are taken.
            drop(client.ask(redis::cmd("CLUSTER").arg("ADDSLOTSRANGE").arg(0).arg(16_383)).await);
            match client.ask(redis::cmd("SET").arg("served").arg("yes")).await {
                Ok(Value::Okay) => Ok(Ok(())),
                other => Err(format!("{other:?}; its log ends with: {}", last_line().unwrap_or_default())),
            }
        });
        served.await?
    }
}

fn launch(folder: &Path, ports: [u16; 2], keeping: Keeping) -> Result<Ward, Failure> {
    let [port, bus] = ports.map(|port| port.to_string());
    let folder_text = folder.display().to_string();
    let arguments = [
        "--port",
        &port,
        "--bind",
        "127.0.0.1",
        "--dir",
        &folder_text,
        "--save",
        "",
        "--cluster-enabled",
        "yes",
        "--cluster-port",
        &bus,
        "--cluster-config-file",
        "nodes.conf",
    ];
    let keeping: &[&str] = match keeping {
        Keeping::Nothing => &[],
        Keeping::EveryWrite => &["--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0"],
    };
    let arguments = arguments.iter().chain(keeping);
    Ward::start(Path::new("redis-server"), arguments, &folder.join(LOG))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_server_that_cannot_start_says_why_at_once() {
        if !RedisServer::is_installed() {
            return crate::say::say("skipped: a_server_that_cannot_start_says_why_at_once: redis-server is not installed");
        }
        let folder = tempfile::tempdir().expect("a temporary folder");
        let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let port = taken.local_addr().expect("it listens").port();
        let refusal = RedisServer::start(folder.path(), [port; 2]).await.err().expect("the port is taken").to_string();
        assert!(refusal.contains("redis-server ended") && refusal.contains(&port.to_string()), "{refusal}");
    }
}
