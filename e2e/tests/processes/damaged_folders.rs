//! A node starts on a damaged data folder. It serves the right data or names the file, and goes on with less only when a person accepts that.

mod copies;
mod members;
mod salvage;
mod single_faults;

use rustix::process::Signal;
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};
use strata_e2e::{
    failure::Failure,
    harness::{child::Ward, node_process::node_binary, ports::Ports, resp::Connection, wait},
};
use tempfile::TempDir;

const DEADLINE: Duration = Duration::from_secs(60);

const FIRST_LOG: &str = "log/0000000000000001.raftlog";

/// The data folder of a standalone node, and the node if it runs.
struct Site {
    ward: Option<Ward>,
    data: PathBuf,
    ports: [u16; 2],
    folder: TempDir,
    _reserved: Ports,
}

impl Site {
    fn new() -> Result<Site, Failure> {
        let (folder, mut reserved) =
            (tempfile::tempdir().map_err(Failure::of("make a folder"))?, Ports::reserve(std::process::id().into())?);
        Ok(Site { ward: None, data: folder.path().join("data"), ports: [reserved.take(), reserved.take()], folder, _reserved: reserved })
    }

    /// Kills the node that runs and starts another. Returns a connection to it, or its refusal.
    async fn try_start(&mut self, flags: &str) -> Result<Result<Connection, String>, Failure> {
        self.kill();
        let (log, [plain, cluster]) = (self.folder.path().join("output"), self.ports);
        fs::write(&log, "").expect("the output is emptied");
        // So little memory makes the files of the log small.
        let line = format!("standalone --data {} --port {plain} --cluster-port {cluster} --memory 160MiB {flags}", self.data.display());
        let mut ward = Ward::start(&node_binary()?, line.split_whitespace(), &log)?;
        let ended = wait::until(DEADLINE, "the node serves or ends", async || match ward.ended() {
            None if !self.said().contains("ready to accept connections") => Err(self.said()),
            ended => Ok(ended),
        });
        let Some(status) = ended.await? else {
            self.ward = Some(ward);
            return Connection::open(plain).await.map(Ok);
        };
        let refusal = self.said().lines().rfind(|line| line.starts_with("strata-node: ") && status.code() == Some(1)).map(str::to_owned);
        refusal.map(Err).ok_or_else(|| Failure::broken(format!("the node ended with {status}: {}", self.said())))
    }

    async fn start(&mut self, flags: &str) -> Result<Connection, Failure> {
        self.try_start(flags).await?.map_err(Failure::Broken)
    }

    /// Expects a refusal with these words that changes nothing, and returns the flag that accepts its loss.
    async fn refuses(&mut self, flags: &str, words: &[&str]) -> Result<String, Failure> {
        self.kill();
        let before = files(&self.data);
        let refusal = self.try_start(flags).await?.err().ok_or_else(|| Failure::broken(format!("it serves: {}", self.said())))?;
        assert!(words.iter().all(|word| refusal.contains(word)), "{words:?} should be in: {refusal}");
        assert_eq!(files(&self.data), before);
        accepting(&refusal)
    }

    fn said(&self) -> String {
        fs::read_to_string(self.folder.path().join("output")).unwrap_or_default()
    }

    fn kill(&mut self) {
        self.ward = None;
    }

    /// Kills the node, and removes what older builds do not write.
    fn leave_as_older_build(&mut self) {
        self.kill();
        ["log.mark", "log.mark2", "log/LOCK", "users.sha256"].iter().for_each(|name| drop(fs::remove_file(self.data.join(name))));
    }

    async fn stop(&mut self) -> Result<(), Failure> {
        let mut ward = self.ward.take().expect("it runs");
        ward.signal(Signal::TERM)?;
        let status = wait::until(DEADLINE, "the node ends", async || ward.ended().ok_or_else(|| self.said())).await?;
        Failure::unless(status.success(), || self.said())
    }
}

/// The flag that a refusal offers.
pub(crate) fn accepting(refusal: &str) -> Result<String, Failure> {
    let code = refusal.rsplit_once("start with --accept-data-loss ").and_then(|(_, rest)| rest.get(..8));
    code.map(|code| format!("--accept-data-loss {code}")).ok_or_else(|| Failure::broken(format!("no way out is named: {refusal}")))
}

/// The length and the time of the last change of each file below a folder.
fn files(folder: &Path) -> BTreeMap<PathBuf, (u64, SystemTime)> {
    let below = |entry: fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => files(&entry.path()),
        Ok(found) => [(entry.path(), (found.len(), found.modified().expect("files have times")))].into(),
        // A running node has renamed it.
        Err(_) => BTreeMap::new(),
    };
    fs::read_dir(folder).into_iter().flatten().flatten().flat_map(below).collect()
}

/// The largest file whose path contains a text, and those beside it of a similar size: a kill can leave both input and output of a compaction.
fn large_files(folder: &Path, part: &str) -> Vec<PathBuf> {
    let mut found = files(folder);
    found.retain(|path, _| path.to_string_lossy().contains(part));
    let (largest, (most, _)) = found.iter().max_by_key(|(_, (length, _))| *length).expect("there is such a file");
    found
        .iter()
        .filter(|(path, (length, _))| path.parent() == largest.parent() && *length > most / 3)
        .map(|(path, _)| path.clone())
        .collect()
}

fn edit(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(path).expect("the file is there");
    change(&mut bytes);
    fs::write(path, bytes).expect("the file is written");
}

/// Flips a bit where a file first has this text.
pub(crate) fn flip_in(path: &Path, text: &str) {
    edit(path, |bytes| {
        let at = bytes.windows(text.len()).position(|found| found == text.as_bytes()).expect("the file has the text");
        bytes[at] ^= 1;
    });
}
