//! The change stream, as clients and the programs of its guide read it.

mod history;
mod programs;
mod rights;
mod standalone;
mod under_faults;

use crate::{clients::python_with_redis, follow::servers::Redis};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};
use strata_e2e::{
    failure::Failure,
    harness::{
        archive::unix_millis,
        child::Ward,
        redis_server::RedisServer,
        resp::{Connection, Reply},
        wait,
    },
    place::repository,
    say::say,
};

const DEADLINE: Duration = Duration::from_secs(60);

/// The key in which `cache_in_step.py` keeps its id.
const ID_KEY: &str = "__changes__:id";

/// Also a line of `changes_to_json.py`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize)]
pub struct Event {
    id: String,
    /// Empty for a line in base64.
    #[serde(default)]
    pub fields: BTreeMap<String, String>,
}

/// An id in a form that compares.
fn numbers(id: &str) -> Vec<u64> {
    id.split('-').filter_map(|part| part.parse().ok()).collect()
}

pub async fn position(client: &mut Connection) -> Result<String, Failure> {
    Ok(client.run(&["XINFO STREAM __changes__"]).await?[0].items()[1].to_string())
}

/// The entries in a reply to XREAD.
fn entries(reply: &Reply) -> &[Reply] {
    reply.items().first().map_or(&[], |stream| stream.items()[1].items())
}

/// All events behind an id, read in pages.
pub async fn read_all(client: &mut Connection, stream: &str, after: &str) -> Result<Vec<Event>, Failure> {
    let mut events = Vec::<Event>::new();
    loop {
        let line = format!("XREAD COUNT 333 STREAMS {stream} {}", events.last().map_or(after, |last| &last.id));
        let reply = client.run(&[line]).await?.remove(0);
        if reply == Reply::Nil {
            return Ok(events);
        }
        for entry in entries(&reply).iter().map(Reply::items) {
            let fields = entry[1].items().chunks(2).map(|pair| (pair[0].to_string(), pair[1].to_string())).collect();
            events.push(Event { id: entry[0].to_string(), fields });
        }
    }
}

/// Expects that the changes behind an id are lost, and that the id in the error gives the events of exactly these keys.
async fn expect_lost(client: &mut Connection, after: &str, keys: &[&str]) -> Result<(), Failure> {
    for read in ["XREAD STREAMS __changes__ #", "XREAD BLOCK 0 STREAMS __changes__ #", "XRANGE __changes__ (# +"] {
        let reply = client.call(&read.replace('#', after)).await?;
        reply.check(read, "-CHANGESLOST")?;
        let named = reply.to_string().split(' ').nth(1).unwrap_or_default().to_owned();
        let range = client.call(&format!("XRANGE __changes__ {named} +")).await?;
        Failure::unless(!range.to_string().contains("CHANGESLOST") && range.items().len() == keys.len(), || {
            format!("from {named}: {range}")
        })?;
        for earliest in [&named, "0"] {
            let events = read_all(client, "__changes__", earliest).await?;
            Failure::unless(events.iter().map(|event| &event.fields["key"]).eq(keys), || format!("behind {earliest}: {events:?}"))?;
        }
    }
    Ok(())
}

/// A millisecond that is later than all events so far, and not later than any other.
async fn next_millisecond(client: &mut Connection) -> Result<u64, Failure> {
    let next = numbers(&position(client).await?)[0].max(unix_millis()) + 1;
    // The time of a cluster may be a little behind the system's.
    let has_passed = async || if unix_millis() > next + 100 { Ok(next) } else { Err("it has not".to_owned()) };
    wait::until(DEADLINE, "the millisecond has passed", has_passed).await
}

/// Whether a test that runs the guide's programs must be skipped.
fn lacks_tools(test: &str) -> bool {
    let lacks = python_with_redis().is_none() || !RedisServer::is_installed();
    if lacks {
        say(format!("skipped: {test}: it needs the Debian packages python3-redis and redis-server"));
    }
    lacks
}

/// A program of the guide. Dropping it sends SIGKILL.
struct Program {
    ward: Ward,
    log: PathBuf,
}

impl Program {
    fn start(folder: &Path, name: &str, arguments: &str, password: Option<&str>) -> Result<Program, Failure> {
        let python = python_with_redis().ok_or_else(|| Failure::broken("redis-py is gone"))?;
        let (path, log) = (repository().join(format!("docs/src/guides/programs/{name}.py")), folder.join(format!("{name}.log")));
        let (path, environment) = (path.to_string_lossy(), password.map(|password| ("SOURCE_PASSWORD", password.into())));
        let arguments = ["-B", &path].into_iter().chain(arguments.split_whitespace());
        Ok(Program { ward: Ward::start_in_group(Path::new(python), arguments, &log, None, environment)?, log })
    }

    fn cache(folder: &Path, source: u16, cache: &Redis) -> Result<Program, Failure> {
        Program::start(folder, "cache_in_step", &format!("redis://127.0.0.1:{source} redis://127.0.0.1:{}", cache.port), None)
    }

    fn json(folder: &Path, source: u16, times_ms: &[u64]) -> Result<Program, Failure> {
        let times = Vec::from_iter(times_ms.iter().copied().map(strata_base::rfc3339)).join(" ");
        Program::start(folder, "changes_to_json", &format!("redis://127.0.0.1:{source} {} {times}", json_file(folder).display()), None)
    }

    /// The output of all its runs in one folder.
    fn said(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    fn check_alive(&mut self) -> Result<(), Failure> {
        Failure::unless(self.ward.ended().is_none(), || format!("the program has ended: {}", self.said()))
    }

    /// Waits for its end: a good one, or a failure whose last line has these words.
    async fn expect_end(mut self, error: Option<&str>) -> Result<(), Failure> {
        let status = wait::until(10 * DEADLINE, "the program ends", async || self.ward.ended().ok_or_else(|| self.said())).await?;
        let said = self.said();
        let is_named = error.is_none_or(|words| said.lines().last().is_some_and(|line| line.contains(words)));
        let is_right = status.success() == error.is_none() && is_named && !said.contains("Traceback");
        Failure::unless(is_right, || format!("the program should end with {error:?}, and ends with {status}: {said}"))
    }

    /// Waits until the cache has all writes so far.
    async fn until_in_step(&mut self, source: u16, cache: &mut Redis) -> Result<(), Failure> {
        let mut client = Connection::open(source).await?;
        let mark = position(&mut client).await?;
        client.expect(&format!("SET mark {mark}"), "OK").await?;
        wait::until(10 * DEADLINE, "the cache has the last write", async || {
            match (self.check_alive(), cache.client.get::<(String, String)>(&format!("MGET mark {ID_KEY}")).await) {
                (Err(ended), _) => Ok(Err(ended)),
                (_, Ok((found, id))) if found == mark && !id.is_empty() => Ok(Ok(())),
                (_, found) => Err(format!("{found:?}; {}", self.said())),
            }
        })
        .await?
    }

    /// Ends the program once it is in step, and compares both sides. It must have read all keys so many times.
    async fn compare(mut self, source: u16, cache: &mut Redis, rebuilds: usize) -> Result<(), Failure> {
        self.until_in_step(source, cache).await?;
        Failure::unless(self.said().matches("reading all keys").count() == rebuilds, || {
            format!("not {rebuilds} rebuilds: {}", self.said())
        })?;
        drop(self);
        let id: String = cache.client.get(&format!("GETDEL {ID_KEY}")).await?;
        crate::follow::servers::hold_the_same(&[source], cache.port).await?;
        cache.client.run(&format!("SET {ID_KEY} {id}")).await.map(drop)
    }
}

fn json_file(folder: &Path) -> PathBuf {
    folder.join("changes.jsonl")
}

fn json_events(folder: &Path) -> Result<impl Iterator<Item = Result<Event, Failure>>, Failure> {
    let file = std::io::BufReader::new(std::fs::File::open(json_file(folder)).map_err(Failure::of("open the JSON lines"))?);
    let parse = |line: std::io::Result<String>| Ok::<_, std::io::Error>(serde_json::from_str(&line?)?);
    Ok(std::io::BufRead::lines(file).map(move |line| parse(line).map_err(Failure::of("read a JSON line"))))
}
