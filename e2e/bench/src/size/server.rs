//! A standalone Strata or a Kvrocks, as a process under a memory limit.

use super::{disk, kvrocks};
use crate::{generator::sliding::connect_patiently, tell};
use clap::ValueEnum;
use rustix::process::Signal;
use std::{
    fmt,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};
use strata_e2e::{
    failure::Failure,
    harness::{
        child::Ward,
        memory_group::{MemoryGroup, MemoryUse},
        node_process::node_binary,
        ports::Ports,
        wait,
    },
};

/// Maximum time from a start until the server serves, and from SIGTERM until it has ended.
const START_DEADLINE: Duration = Duration::from_secs(600);
const STOP_DEADLINE: Duration = Duration::from_secs(60);

/// The files in a server's folder.
const DATA: &str = "data";
const LOG: &str = "server.log";
const LAUNCHER: &str = "launcher";

/// Which server it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    Strata,
    Kvrocks,
}

impl fmt::Display for Kind {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(if *self == Kind::Strata { "strata" } else { "kvrocks" })
    }
}

/// The program of a server.
pub struct Program {
    pub kind: Kind,
    path: PathBuf,
    /// Settings of Kvrocks from the command line.
    overrides: Vec<(String, String)>,
}

impl Program {
    /// Checks that the program runs, and prints its version.
    pub fn new(kind: Kind, path: PathBuf, overrides: Vec<(String, String)>) -> Result<Program, Failure> {
        let program = Program { kind, path, overrides };
        tell(&format!("{kind}: {} ({})", program.path.display(), program.output(&["--version"])?.trim()));
        Ok(program)
    }

    pub fn strata() -> Result<Program, Failure> {
        Program::new(Kind::Strata, node_binary()?, Vec::new())
    }

    fn output(&self, arguments: &[&str]) -> Result<String, Failure> {
        let output = Command::new(&self.path).args(arguments).output().map_err(Failure::of(format!("run {}", self.path.display())))?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn arguments(&self, data: &Path, memory_mib: u64, ports: [u16; 2]) -> Result<Vec<String>, Failure> {
        let (data, [port, cluster_port]) = (data.display().to_string(), ports.map(|port| port.to_string()));
        let (first, settings) = match self.kind {
            Kind::Kvrocks => (vec!["--dir", &data, "--log-dir", "stdout"], kvrocks::flags(memory_mib, &self.overrides)),
            Kind::Strata => {
                // Older releases have no such flag.
                let has_flag = self.output(&["standalone", "--help"])?.contains("--memory");
                let memory = if has_flag { vec!["--memory".to_owned(), format!("{memory_mib}MiB")] } else { Vec::new() };
                (vec!["standalone", "--data", &data, "--cluster-port", &cluster_port], memory)
            }
        };
        Ok(first.into_iter().chain(["--bind", "127.0.0.1", "--port", &port]).map(str::to_owned).chain(settings).collect())
    }
}

/// A running server. Dropping it kills the process and keeps its folder.
pub struct Server {
    // Fields are dropped in this order: the group can be removed only after the process has ended.
    process: Ward,
    group: MemoryGroup,
    arguments: Vec<String>,
    folder: PathBuf,
    pub port: u16,
    _ports: Ports,
}

impl Server {
    /// Starts a server on the data in `folder`, none of which is cached then, and waits until it serves.
    pub async fn start(program: &Program, folder: &Path, memory_mib: u64) -> Result<Server, Failure> {
        let data = folder.join(DATA);
        std::fs::create_dir_all(&data).map_err(Failure::of(format!("create {}", data.display())))?;
        disk::drop_from_page_cache(&data)?;
        let (group, mut ports) = (MemoryGroup::create(memory_mib)?, Ports::reserve(79)?);
        let port = ports.take();
        let arguments = program.arguments(&data, memory_mib, [port, ports.take()])?;
        tell(&format!("  {} with {memory_mib} MiB: {}", program.kind, arguments.join(" ")));
        group.write_launcher(&program.path, &folder.join(LAUNCHER))?;
        let process = Ward::start(&folder.join(LAUNCHER), &arguments, &folder.join(LOG))?;
        let mut server = Server { process, group, arguments, folder: folder.to_owned(), port, _ports: ports };
        server.until_serving().await?;
        Ok(server)
    }

    pub fn id(&self) -> u32 {
        self.process.id()
    }

    pub fn data(&self) -> PathBuf {
        self.folder.join(DATA)
    }

    pub fn memory(&self) -> MemoryUse {
        self.group.used(Some(self.id()))
    }

    /// Waits until its compactions are done, and says whether they were in time.
    pub async fn settle(&self, label: &str) -> bool {
        disk::settle(label, &[self.id()], &self.data(), disk::SETTLE_DEADLINE).await
    }

    /// As `kill -9`.
    pub fn kill(&self) -> Result<(), Failure> {
        self.process.signal(Signal::KILL)
    }

    /// Starts a killed server again, and returns the time from its start until it has acknowledged a write.
    pub async fn restart(&mut self) -> Result<Duration, Failure> {
        self.until_ended().await?;
        let start = Instant::now();
        self.process = Ward::start(&self.folder.join(LAUNCHER), &self.arguments, &self.folder.join(LOG))?;
        self.until_serving().await?;
        Ok(start.elapsed())
    }

    /// Shuts the server down. One that takes too long is killed, which loses nothing that it has acknowledged.
    pub async fn stop(mut self) {
        match self.process.ended() {
            Some(status) => tell(&format!("  the server has ended by itself with {status}: see {}", self.folder.join(LOG).display())),
            None if self.process.signal(Signal::TERM).is_ok() => drop(self.until_ended().await),
            None => {}
        }
    }

    async fn until_ended(&mut self) -> Result<(), Failure> {
        wait::until(STOP_DEADLINE, "the server has ended", async || self.process.ended().map(drop).ok_or_else(|| "it runs".to_owned()))
            .await
    }

    async fn until_serving(&mut self) -> Result<(), Failure> {
        let ended = wait::until(START_DEADLINE, "the server serves", async || match self.process.ended() {
            Some(status) => Ok(Some(status)),
            None => connect_patiently(self.port).await?.ask(&["SET", "serving", "yes"]).await.map(|_| None).map_err(String::from),
        });
        let Some(status) = ended.await? else { return Ok(()) };
        let (path, memory) = (self.folder.join(LOG), self.memory());
        let log = std::fs::read_to_string(&path).unwrap_or_default();
        let last_line = log.lines().last().unwrap_or_default();
        Err(Failure::broken(format!("the server ended at its start with {status} ({memory}); {} ends with: {last_line}", path.display())))
    }
}
