//! Merges into live tables, exports, and builds in tasks: `strata-load` and `strata-follow copy --merge` against real servers.

mod apply;
mod export;
mod merge;
mod patterns;
mod tasks;

use crate::follow::servers::{ALL_TYPES, Client, SOON};
use std::path::Path;
use strata_e2e::{
    failure::Failure,
    harness::{child::Ward, node_process::built, object_store::BUCKET, process::Options, redis_server::RedisServer, wait},
    say::say,
    scene::{Ground, Scene, play_archived},
};
use tempfile::NamedTempFile;

/// A run of one of the two programs. Dropping it kills it.
struct Tool {
    ward: Ward,
    log: NamedTempFile,
}

impl Tool {
    /// `line` begins with the program. `@` at the start of a word stands for the scenario's folder.
    fn start(scene: &Scene, line: &str) -> Result<Tool, Failure> {
        let folder = scene.cluster.folder();
        let (line, log) =
            (line.replace(" @", &format!(" {}", folder.display())), NamedTempFile::new_in(folder).map_err(Failure::of("create a log"))?);
        let mut words = line.split_whitespace();
        Ok(Tool { ward: Ward::start(&built(words.next().unwrap_or_default())?, words, log.path())?, log })
    }

    fn output(&self) -> String {
        std::fs::read_to_string(self.log.path()).unwrap_or_default()
    }

    async fn says(&mut self, part: &str) -> Result<(), Failure> {
        let is_over = async || if self.ward.ended().is_some() || self.output().contains(part) { Ok(()) } else { Err(self.output()) };
        wait::until(SOON, &format!("the program says {part:?}"), is_over).await?;
        Failure::unless(self.output().contains(part), || format!("the program ended without {part:?}: {}", self.output()))
    }

    async fn ends(mut self, code: i32, parts: &[&str]) -> Result<String, Failure> {
        let status = wait::until(SOON, "the program ends", async || self.ward.ended().ok_or_else(|| self.output())).await?;
        let output = self.output();
        let is_as_expected = status.code() == Some(code) && parts.iter().all(|part| output.contains(part));
        Failure::unless(is_as_expected, || format!("the program should end with {code} and {parts:?}; {status}: {output}"))?;
        Ok(output)
    }
}

async fn run(scene: &Scene, line: &str, code: i32, parts: &[&str]) -> Result<String, Failure> {
    Tool::start(scene, line)?.ends(code, parts).await
}

/// The flags for the scenario's S3 server, without a bucket.
fn store_flags(ground: &Ground) -> String {
    crate::standalone_bucket::bucket(ground, "").replace(&format!("--bucket {BUCKET}"), "")
}

fn url(port: u16) -> String {
    format!("redis://127.0.0.1:{port}")
}

fn write(scene: &Scene, name: &str, text: &str) -> Result<(), Failure> {
    crate::load::write(scene.cluster.folder(), name, text).map(drop)
}

/// Founds the cluster with its archive, at the newest level, and connects to its first node.
async fn found(scene: &Scene) -> Result<Client, Failure> {
    scene.cluster.bootstrap_archived().await?;
    scene.cluster.raise_level().await?;
    Client::connect(scene.cluster.ports(0).plain).await
}

fn play_with_redis(
    name: &'static str,
    options: Options,
    body: impl AsyncFn(&mut Scene, &mut Ground) -> Result<(), Failure>,
) -> Result<(), Failure> {
    if !RedisServer::is_installed() {
        say(format!("skipped: {name}: redis-server is not installed"));
        return Ok(());
    }
    play_archived(name, options, body)
}

/// Writes [`VARIED_KEYS`] keys of all types into two databases. Those named `big:…` exceed what one DUMP or one RESTORE of the tools carries.
async fn write_varied(client: &mut Client) -> Result<(), Failure> {
    client.run("SELECT 1; SET other 1; SELECT 0").await?;
    client.repeat(20, ALL_TYPES).await?;
    let padding = "p".repeat(6_000);
    client.repeat(1_500, &format!("RPUSH big:l #{padding}; HSET big:h # {padding}; XADD big:x 1-1# f {padding}")).await?;
    client.repeat(200, &format!("SADD big:s #{}; ZADD big:z #.5 #{0}", padding.repeat(8))).await?;
    client.run("XGROUP CREATE big:x g 0; XREADGROUP GROUP g c COUNT 1200 STREAMS big:x >; XDEL big:x 1-17; EXPIRE big:l 90000").await?;
    client.run("SETRANGE big:bits 9000000 end; SETRANGE big:bits 5 begin").await.map(drop)
}

const VARIED_KEYS: usize = 167;

async fn expect<T: redis::FromRedisValue + PartialEq + std::fmt::Debug>(client: &mut Client, line: &str, wanted: T) -> Result<(), Failure> {
    let found: T = client.get(line).await?;
    Failure::unless(found == wanted, || format!("{line:.60} says {:.300}, and not {wanted:?}", format!("{found:?}")))
}

fn exists(path: &Path) -> bool {
    path.try_exists().unwrap_or(false)
}
