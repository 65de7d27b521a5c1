//! A real S3 server that a scenario may stop, freeze and damage: versitygw over a plain folder, or the store that `STRATA_S3_STORE` names
//! (`make stores`).

mod requests;

use super::{child::Ward, ports::Ports, wait};
use crate::{failure::Failure, place::home};
pub use requests::Requests;
use rustix::process::Signal;
use std::{
    collections::BTreeMap,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    process::Command,
    sync::OnceLock,
    time::Duration,
};
use tempfile::TempDir;

/// How long the server may take until it answers. SeaweedFS first elects a master.
const START_DEADLINE: Duration = Duration::from_secs(60);

/// How many ports `e2e/stores/serve` takes beside the one for S3.
const INNER_PORTS: usize = 7;

/// The one bucket of a scenario.
pub const BUCKET: &str = "archive";

/// Who may ask.
pub(super) const ACCESS_KEY_ID: &str = "strata-test";

/// Not secret at all: the server listens on the loopback, and its data goes with the test.
pub(super) const SECRET_ACCESS_KEY: &str = "a-secret-of-no-value";

/// A server over a folder of its own. Dropping it ends it, and removes what it held.
pub struct ObjectStore {
    // Fields are dropped in this order: first the process ends, then its folder goes.
    ward: Option<Ward>,
    server: Server,
    port: u16,
    folder: TempDir,
}

enum Server {
    /// The program of versitygw, whose objects are plain files.
    Versitygw(PathBuf),
    /// A store that `e2e/stores/serve` starts.
    Other { name: String, inner_ports: Vec<u16>, _reserved: Ports },
}

impl Server {
    fn chosen(seed: u64) -> Result<Server, Failure> {
        let Ok(name) = std::env::var("STRATA_S3_STORE") else { return binary().map(Server::Versitygw) };
        let mut reserved = Ports::reserve(seed)?;
        Ok(Server::Other { name, inner_ports: (0..INNER_PORTS).map(|_| reserved.take()).collect(), _reserved: reserved })
    }
}

/// Files that hold credentials, as a mounted Secret does.
#[derive(Clone, Debug, Default)]
pub struct CredentialFiles {
    /// Holds the access key id.
    pub access_key_id: PathBuf,
    /// Holds the secret access key.
    pub secret_access_key: PathBuf,
}

impl ObjectStore {
    /// Starts a server whose data lies below `parent`, makes its bucket, and waits until it listens.
    pub async fn start(parent: &Path, port: u16) -> Result<ObjectStore, Failure> {
        let server = Server::chosen(port.into())?;
        let folder = tempfile::Builder::new().prefix("store-").tempdir_in(parent).map_err(Failure::of("make a folder for the store"))?;
        let mut store = ObjectStore { ward: None, server, port, folder };
        store.credentials().write(SECRET_ACCESS_KEY)?;
        store.resume().await?;
        Ok(store)
    }

    /// Where it listens.
    pub fn endpoint(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Its port on the loopback.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// The files that hold the credentials it accepts, until a scenario writes others into them.
    pub fn credentials(&self) -> CredentialFiles {
        let file = |name: &str| self.folder.path().join(name);
        CredentialFiles { access_key_id: file("access-key-id"), secret_access_key: file("secret-access-key") }
    }

    /// `id:secret` of who may ask, for programs that take them so. Neither is worth anything elsewhere.
    pub fn user(&self) -> String {
        format!("{ACCESS_KEY_ID}:{SECRET_ACCESS_KEY}")
    }

    /// The file that holds an object. Only versitygw has one, so the scenarios of `make stores` use the methods below.
    pub fn object(&self, key: &str) -> PathBuf {
        assert!(self.requests().is_none(), "only versitygw keeps objects as files: run this scenario without STRATA_S3_STORE");
        self.bucket_folder().join(key)
    }

    /// Makes a file of the same file system an object, without copying it.
    pub fn link(&self, key: &str, file: &Path) -> std::io::Result<()> {
        let path = self.object(key);
        path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
        std::fs::hard_link(file, &path)?;
        // Where the server keeps the ETag, without which nodes believe no answer.
        Ok(rustix::fs::setxattr(&path, "user.etag", b"\"linked\"", rustix::fs::XattrFlags::empty())?)
    }

    /// The keys of all objects that begin with `prefix`, in order.
    pub fn keys(&self, prefix: &str) -> Result<Vec<String>, Failure> {
        Ok(self.sizes(prefix)?.into_keys().collect())
    }

    /// The size in bytes of each object whose key begins with `prefix`. versitygw is not asked, so it may be stopped.
    pub fn sizes(&self, prefix: &str) -> Result<BTreeMap<String, u64>, Failure> {
        if let Some(requests) = self.requests() {
            return requests.list(prefix);
        }
        let root = self.bucket_folder();
        let (mut sizes, mut folders) = (BTreeMap::new(), vec![root.clone()]);
        while let Some(folder) = folders.pop() {
            for entry in std::fs::read_dir(&folder).map_err(Failure::of(format!("read {}", folder.display())))? {
                let path = entry.map_err(Failure::of(format!("read {}", folder.display())))?.path();
                let key = path.strip_prefix(&root).unwrap_or(&path).display().to_string();
                match path.metadata() {
                    Ok(found) if found.is_dir() => folders.push(path),
                    Ok(found) if key.starts_with(prefix) => drop(sizes.insert(key, found.len())),
                    // What was listed may be gone.
                    _ => {}
                }
            }
        }
        Ok(sizes)
    }

    /// The bytes of an object.
    pub fn read(&self, key: &str) -> Result<Vec<u8>, Failure> {
        match self.requests() {
            Some(requests) => requests.get(key),
            None => std::fs::read(self.object(key)).map_err(Failure::of(format!("read {key}"))),
        }
    }

    /// Creates or replaces an object. The server must run.
    pub fn write(&self, key: &str, bytes: &[u8]) -> Result<(), Failure> {
        Requests(self.endpoint()).put(key, bytes)
    }

    /// Removes an object. The server must run.
    pub fn remove(&self, key: &str) -> Result<(), Failure> {
        Requests(self.endpoint()).delete(key)
    }

    /// Flips a bit in the middle of an object's bytes.
    pub fn damage(&self, key: &str) -> Result<(), Failure> {
        self.change(key, |bytes| {
            let middle = bytes.len() / 2;
            bytes[middle] ^= 1;
        })
    }

    /// Exchanges an object's bytes; with versitygw, behind the server's back.
    pub fn change(&self, key: &str, change: impl FnOnce(&mut Vec<u8>)) -> Result<(), Failure> {
        let mut bytes = self.read(key)?;
        change(&mut bytes);
        match self.requests() {
            Some(requests) => requests.put(key, &bytes),
            // In place: what the server keeps beside the bytes stays as it is.
            None => std::fs::write(self.object(key), bytes).map_err(Failure::of(format!("write {key}"))),
        }
    }

    /// Ends the server as `kill -9` does: connections to it are refused. What it holds stays.
    pub fn stop(&mut self) {
        self.ward = None;
    }

    /// Starts it again where it was stopped.
    pub async fn resume(&mut self) -> Result<(), Failure> {
        let (started, requests) = (self.launch()?, self.requests());
        let ward = self.ward.insert(started);
        wait::until(START_DEADLINE, "the S3 server answers", async || {
            if let Some(status) = ward.ended() {
                return Ok(Err(Failure::broken(format!("the S3 server ended at its start with {status}"))));
            }
            tokio::net::TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).await.map_err(|error| error.to_string())?;
            // The other stores listen before they have a bucket. A new SeaweedFS takes one object, and holds the next for 15 s.
            let write = |requests: &Requests| requests.put("ready", b"?").and_then(|()| requests.delete("ready"));
            let written = requests.iter().try_for_each(|requests| write(requests).and_then(|()| write(requests)));
            written.map(Ok).map_err(|failure| failure.to_string())
        })
        .await?
    }

    fn launch(&self) -> Result<Ward, Failure> {
        let (data, log) = (self.data().display().to_string(), self.folder.path().join("log"));
        match &self.server {
            Server::Versitygw(binary) => {
                // versitygw takes a folder for a bucket.
                std::fs::create_dir_all(self.bucket_folder()).map_err(Failure::of("make a bucket"))?;
                let address = format!("127.0.0.1:{}", self.port);
                let arguments = ["--access", ACCESS_KEY_ID, "--secret", SECRET_ACCESS_KEY, "--port", &address, "--quiet", "posix", &data];
                Ward::start(binary, arguments, &log)
            }
            Server::Other { name, inner_ports, .. } => {
                let words = [name.as_str(), &data, BUCKET, ACCESS_KEY_ID, SECRET_ACCESS_KEY].map(str::to_owned);
                let ports = [&self.port].into_iter().chain(inner_ports).map(u16::to_string);
                Ward::start(&home().join("stores/serve"), words.into_iter().chain(ports), &log)
            }
        }
    }

    /// The way to the objects, unless they are files.
    fn requests(&self) -> Option<Requests> {
        matches!(self.server, Server::Other { .. }).then(|| Requests(self.endpoint()))
    }

    /// Freezes it: connections are accepted by the kernel, and nothing is answered.
    pub fn freeze(&self) -> Result<(), Failure> {
        self.signal(Signal::STOP)
    }

    /// Thaws it.
    pub fn thaw(&self) -> Result<(), Failure> {
        self.signal(Signal::CONT)
    }

    fn signal(&self, signal: Signal) -> Result<(), Failure> {
        self.ward.as_ref().ok_or_else(|| Failure::broken("the S3 server does not run"))?.signal(signal)
    }

    fn data(&self) -> PathBuf {
        self.folder.path().join("data")
    }

    fn bucket_folder(&self) -> PathBuf {
        self.data().join(BUCKET)
    }

    /// After a failure: its folder stays.
    pub fn keep(&mut self) -> String {
        self.folder.disable_cleanup(true);
        format!("the bucket and the server's log are kept in {}", self.folder.path().display())
    }
}

impl CredentialFiles {
    /// Writes credentials that the server accepts.
    pub fn write_right(&self) -> Result<(), Failure> {
        self.write(SECRET_ACCESS_KEY)
    }

    /// Writes credentials that the server refuses.
    pub fn write_wrong(&self) -> Result<(), Failure> {
        self.write("rotated-away")
    }

    fn write(&self, secret: &str) -> Result<(), Failure> {
        for (path, text) in [(&self.access_key_id, ACCESS_KEY_ID), (&self.secret_access_key, secret)] {
            // Beside and renamed, as Kubernetes does: a reader sees the old or the new.
            let fresh = path.with_extension("fresh");
            let written = std::fs::write(&fresh, format!("{text}\n")).and_then(|()| std::fs::rename(&fresh, path));
            written.map_err(Failure::of(format!("write {}", path.display())))?;
        }
        Ok(())
    }
}

/// Builds the server's program where there is none, for whoever goes where modules cannot be fetched.
pub fn prepare() -> Result<(), Failure> {
    binary().map(drop)
}

/// The server's program: what `STRATA_VERSITYGW` names, what is on the `PATH`, or what the lab has built or can build.
fn binary() -> Result<PathBuf, Failure> {
    static FOUND: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    let lacking = |why| {
        Failure::Lacking(format!("there is no S3 server versitygw (set STRATA_VERSITYGW, or run e2e/lab/lab build versitygw): {why}"))
    };
    FOUND.get_or_init(find).clone().map_err(lacking)
}

fn find() -> Result<PathBuf, String> {
    let named = std::env::var_os("STRATA_VERSITYGW").map(PathBuf::from);
    let paths = std::env::var_os("PATH").unwrap_or_default();
    let on_path = std::env::split_paths(&paths).map(|folder| folder.join("versitygw"));
    if let Some(found) = named.into_iter().chain(on_path).find(|candidate| candidate.is_file()) {
        return Ok(found);
    }
    let lab = home().join("lab/lab");
    let ask = |arguments: &[&str]| {
        let output = Command::new(&lab).args(arguments).output().map_err(|error| format!("cannot run {}: {error}", lab.display()))?;
        let said = String::from_utf8_lossy(if output.status.success() { &output.stdout } else { &output.stderr }).trim().to_owned();
        if output.status.success() { Ok(said) } else { Err(said) }
    };
    let built = PathBuf::from(ask(&["bin"])?).join("versitygw");
    if !built.is_file() {
        ask(&["build", "versitygw"])
            .map_err(|why| format!("there is no S3 server versitygw, and e2e/lab/lab could not build it: {why}"))?;
    }
    if built.is_file() { Ok(built) } else { Err(format!("e2e/lab/lab built versitygw, and there is no {}", built.display())) }
}
