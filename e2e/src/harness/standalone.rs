//! `strata-node standalone` as a process.

use crate::{
    failure::Failure,
    harness::{child::Ward, node_process::node_binary, ports::Ports, wait},
};
use std::{ffi::OsString, path::Path, time::Duration};

/// Maximum time until a node serves, which includes the replay of a log or a restore.
pub const START_DEADLINE: Duration = Duration::from_secs(90);

/// A running standalone node. Dropping it kills the process and keeps its folder.
pub struct StandaloneNode {
    /// The port for plain clients.
    pub port: u16,
    ward: Ward,
    _ports: Ports,
}

impl StandaloneNode {
    /// Starts a node with its data and its log in `folder`, and waits until it serves. `flags` are separated by spaces.
    pub async fn start(folder: &Path, flags: &str) -> Result<StandaloneNode, Failure> {
        StandaloneNode::start_program(&node_binary()?, folder, flags).await
    }

    /// The same with another build of `strata-node`.
    pub async fn start_program(program: &Path, folder: &Path, flags: &str) -> Result<StandaloneNode, Failure> {
        StandaloneNode::start_within(START_DEADLINE, program, folder, flags).await
    }

    /// The same with another deadline.
    pub async fn start_within(deadline: Duration, program: &Path, folder: &Path, flags: &str) -> Result<StandaloneNode, Failure> {
        let mut ports = Ports::reserve(u64::from(std::process::id()))?;
        let (port, cluster_port) = (ports.take(), ports.take());
        let (data, log) = (folder.join("data"), folder.join("node.log"));
        std::fs::create_dir_all(folder).and_then(|()| std::fs::write(&log, "")).map_err(Failure::of("create an empty log"))?;
        let line = format!("standalone --data {} --port {port} --cluster-port {cluster_port} {flags}", data.display());
        // With these, the AWS SDK looks for credentials nowhere else.
        let keys = [("AWS_ACCESS_KEY_ID", "none"), ("AWS_SECRET_ACCESS_KEY", "none"), ("AWS_EC2_METADATA_DISABLED", "true")];
        let environment = keys.map(|(name, value)| (name, OsString::from(value)));
        let mut ward = Ward::start_in_group(program, line.split_whitespace(), &log, None, environment)?;
        let said = || std::fs::read_to_string(&log).unwrap_or_default();
        let ended = wait::until(deadline, "the standalone node serves", async || match ward.ended() {
            None if !said().contains("ready to accept connections") => Err(said()),
            ended => Ok(ended),
        })
        .await?;
        Failure::unless(ended.is_none(), || format!("the standalone node ended with {ended:?}: {}", said()))?;
        Ok(StandaloneNode { port, ward, _ports: ports })
    }

    /// Fails if the process has ended.
    pub fn check_alive(&mut self) -> Result<(), Failure> {
        self.ward.ended().map_or(Ok(()), |status| Err(Failure::broken(format!("the standalone node ended with {status}"))))
    }

    /// Its process.
    pub fn process(&self) -> u32 {
        self.ward.id()
    }
}
