//! `strata-node standalone` with a bucket: a node that archives, and scratch copies of archives.

mod archived;
mod copies;
mod habits;
mod inputs;
mod salvage;
mod splits;
mod twins;

use redis::Value;
use rustix::process::Signal;
use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use strata_e2e::{
    failure::Failure,
    harness::{child::Ward, node_process::node_binary, object_store::BUCKET, ports::Ports, resp::Connection, s3_proxy::Traffic, wait},
    scene::Ground,
    workload::client::{Door, Endpoints, RedisClient},
};

/// How long a node may take until it serves or refuses to; a takeover alone takes 90 s.
const START_DEADLINE: Duration = Duration::from_secs(150);

/// How long a node may take to find out that it must not write.
const FENCED_DEADLINE: Duration = Duration::from_secs(40);

/// A data folder, its ports, and the node that runs on it, if one does.
struct Site {
    data: PathBuf,
    log: PathBuf,
    ports: [u16; 2],
    ward: Option<Ward>,
    _reserved: Ports,
}

/// The flags for the bucket of a scenario, followed by others.
pub fn bucket(ground: &Ground, more: &str) -> String {
    let (endpoint, files) = (ground.proxy.endpoint(), ground.store.credentials());
    let (id, secret) = (files.access_key_id.display(), files.secret_access_key.display());
    format!("--endpoint {endpoint} --bucket {BUCKET} --access-key-id-file {id} --secret-access-key-file {secret} {more}")
}

impl Site {
    fn new(parent: &Path, name: &str) -> Result<Site, Failure> {
        let mut reserved = Ports::reserve(u64::from(std::process::id()))?;
        let ports = [reserved.take(), reserved.take()];
        Ok(Site { data: parent.join(name), log: parent.join(format!("{name}.log")), ports, ward: None, _reserved: reserved })
    }

    /// Kills the node that runs, and starts another one with an empty log.
    fn launch(&mut self, flags: &str) -> Result<(), Failure> {
        self.ward = None;
        std::fs::write(&self.log, "").map_err(Failure::of("empty a log"))?;
        let (data, [plain, cluster]) = (self.data.display(), self.ports);
        let line = format!("standalone --data {data} --port {plain} --cluster-port {cluster} {flags}");
        // Whatever the flags lack, the AWS SDK looks no further than this.
        let keys = [("AWS_ACCESS_KEY_ID", "none"), ("AWS_SECRET_ACCESS_KEY", "none"), ("AWS_EC2_METADATA_DISABLED", "true")];
        let environment = keys.map(|(name, value)| (name, value.into()));
        self.ward = Some(Ward::start_in_group(&node_binary()?, line.split_whitespace(), &self.log, None, environment)?);
        Ok(())
    }

    fn said(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Waits until the running node has logged these words.
    async fn until_said(&mut self, words: &str) -> Result<(), Failure> {
        let heard = wait::until(START_DEADLINE, &format!("the node says {words:?}"), async || {
            let has_ended = self.ward.as_mut().is_none_or(|ward| ward.ended().is_some());
            match self.said() {
                said if said.contains(words) => Ok(Ok(())),
                said if has_ended => Ok(Err(Failure::broken(format!("the node ended before it said {words:?}: {said}")))),
                said => Err(said),
            }
        })
        .await;
        heard?
    }

    async fn start(&mut self, flags: &str) -> Result<(), Failure> {
        self.launch(flags)?;
        self.until_said("ready to accept connections").await
    }

    /// Expects a start to fail, with a last line that has all these words.
    async fn refuses(&mut self, flags: &str, words: &[&str]) -> Result<(), Failure> {
        self.launch(flags)?;
        self.until_refused(words).await
    }

    async fn until_refused(&mut self, words: &[&str]) -> Result<(), Failure> {
        let status = wait::until(START_DEADLINE, "the node ends", async || match self.ward.as_mut().and_then(Ward::ended) {
            Some(status) => Ok(Some(status)),
            None if self.said().contains("ready to accept") => Ok(None),
            None => Err(self.said()),
        })
        .await?;
        let said = self.said();
        let reason = said.lines().rfind(|line| line.starts_with("strata-node: ")).unwrap_or_default();
        let is_refused = status.is_some_and(|status| status.code() == Some(1)) && words.iter().all(|word| reason.contains(word));
        Failure::unless(is_refused, || format!("it should exit with 1 and {words:?}, and its status is {status:?}: {said}"))
    }

    fn signal(&self, signal: Signal) -> Result<(), Failure> {
        self.ward.iter().try_for_each(|ward| ward.signal(signal))
    }

    /// Waits until the node shows a fence, confirms nothing, and refuses writes with these words. It stays idle meanwhile, since the key does not exist.
    async fn until_fenced(&self, words: &str) -> Result<(), Failure> {
        wait::until(FENCED_DEADLINE, "the node refuses writes", async || {
            let info = format!("{:?}", self.client().ask(redis::cmd("INFO").arg("persistence")).await?);
            if !["superseded", "taken_over"].iter().any(|fence| info.contains(&format!("strata_archive_fence:{fence}"))) {
                return Err(info);
            }
            self.expect(&[("DEL nothing", &format!("-{words}")), ("WAITARCHIVED 0", "0")]).await.map_err(|failure| failure.to_string())
        })
        .await
    }

    fn client(&self) -> RedisClient {
        let [plain, cluster] = self.ports.map(|port| vec![format!("127.0.0.1:{port}")]);
        RedisClient::new(Door::Plain, Arc::new(Endpoints { plain, cluster }), 0)
    }

    /// Expects these replies, or errors that contain them.
    async fn expect(&self, conversation: &[(&str, &str)]) -> Result<(), Failure> {
        Connection::open(self.ports[0]).await?.expect_each(conversation).await
    }
}

async fn expect(client: &mut RedisClient, conversation: &[(&str, &str)]) -> Result<(), Failure> {
    for (line, wanted) in conversation {
        let mut command = redis::Cmd::new();
        command.arg(line.split(' ').collect::<Vec<_>>());
        let reply = client.ask(&command).await;
        let is_right = match &reply {
            Ok(Value::BulkString(bytes)) => bytes == wanted.as_bytes(),
            Ok(Value::Int(number)) => number.to_string() == *wanted,
            Ok(Value::Okay) => *wanted == "OK",
            Ok(Value::Nil) => *wanted == "nil",
            Ok(_) => false,
            Err(error) => wanted.strip_prefix('-').is_some_and(|words| error.contains(words)),
        };
        Failure::unless(is_right, || format!("{line} should give {wanted}, and gives {reply:?}"))?;
    }
    Ok(())
}

fn only_read(traffic: &Traffic) -> Result<(), Failure> {
    let writes: Vec<_> =
        traffic.requests.iter().filter(|((method, _), count)| **count > 0 && method != "GET" && method != "HEAD").collect();
    Failure::unless(writes.is_empty() && traffic.count("GET") + traffic.count("HEAD") > 0, || {
        format!("the bucket should be read and not written: {writes:?}")
    })
}
