//! Servers on both sides, the application that writes, and a comparison that shares no code with `strata-follow`.

use redis::{AsyncConnectionConfig, Value, aio::MultiplexedConnection};
use std::{collections::BTreeMap, path::Path, time::Duration};
use strata_e2e::{
    failure::Failure,
    harness::{child::Ward, wait},
};
use tokio::task::JoinSet;

/// How long something that is about to happen may take.
pub const SOON: Duration = Duration::from_secs(150);

pub struct Client(MultiplexedConnection);

impl Client {
    pub async fn connect(port: u16) -> Result<Client, Failure> {
        let client = redis::Client::open(("127.0.0.1", port)).map_err(Failure::of("make a client"))?;
        let config = AsyncConnectionConfig::new().set_response_timeout(Some(SOON));
        let connect = async || client.get_multiplexed_async_connection_with_config(&config).await.map_err(|error| error.to_string());
        wait::until(SOON, "a server listens", connect).await.map(Client)
    }

    /// Sends commands that are separated by `; `. Within a word, `·` is a space. Replies may be errors.
    pub async fn send(&mut self, commands: &str) -> Result<Vec<Value>, Failure> {
        let mut pipeline = redis::pipe();
        for command in commands.split("; ") {
            let words: Vec<String> = command.split(' ').map(|word| word.replace('·', " ")).collect();
            pipeline.cmd(&words[0]).arg(&words[1..]);
        }
        self.0.send_packed_commands(&pipeline, 0, pipeline.len()).await.map_err(Failure::of("talk to a server"))
    }

    /// Sends commands that must succeed, and returns the last reply.
    pub async fn run(&mut self, commands: &str) -> Result<Value, Failure> {
        let mut replies = self.send(commands).await?;
        let error = replies.iter().find(|reply| matches!(reply, Value::ServerError(_)));
        Failure::unless(error.is_none(), || format!("{commands:.200}: {error:?}"))?;
        Ok(replies.pop().unwrap_or(Value::Nil))
    }

    pub async fn get<T: redis::FromRedisValue>(&mut self, commands: &str) -> Result<T, Failure> {
        redis::from_redis_value(self.run(commands).await?).map_err(Failure::of(format!("read the reply to {commands}")))
    }

    /// Sends `template` for each number, which takes the place of `#`.
    pub async fn repeat(&mut self, count: usize, template: &str) -> Result<(), Failure> {
        for first in (0..count).step_by(1_000) {
            let commands: Vec<String> = (first..count.min(first + 1_000)).map(|nth| template.replace('#', &nth.to_string())).collect();
            self.run(&commands.join("; ")).await?;
        }
        Ok(())
    }

    /// Adds what ordinary commands read under each key of the first two databases.
    async fn read_all(&mut self, all: &mut BTreeMap<String, String>) -> Result<(), Failure> {
        for database in 0..2 {
            if self.run(&format!("SELECT {database}")).await.is_err() {
                continue;
            }
            for keys in self.get::<Vec<String>>("KEYS *").await?.chunks(1_000) {
                let types = self.send(&keys.iter().map(|key| format!("TYPE {key}")).collect::<Vec<_>>().join("; ")).await?;
                let types: Vec<String> = redis::from_redis_value(Value::Array(types)).map_err(Failure::of("read types"))?;
                let reads = keys.iter().zip(&types).map(|(key, kind)| format!("{}; PEXPIRETIME #", reads_of(kind)).replace('#', key));
                let mut replies = self.send(&reads.collect::<Vec<_>>().join("; ")).await?;
                for ((key, kind), replies) in keys.iter().zip(&types).zip(replies.chunks_mut(3)) {
                    match (kind.as_str(), &mut replies[0]) {
                        ("set", Value::Array(items)) => items.sort_by_cached_key(|item| format!("{item:?}")),
                        ("hash", Value::Array(items)) => items.as_chunks_mut::<2>().0.sort_by_cached_key(|pair| format!("{pair:?}")),
                        _ => {}
                    }
                    all.insert(format!("{database} {key}"), format!("{replies:?}"));
                }
            }
        }
        Ok(())
    }
}

fn reads_of(kind: &str) -> &'static str {
    match kind {
        "list" => "LRANGE # 0 -1; LLEN #",
        "set" => "SMEMBERS #; SCARD #",
        "zset" => "ZRANGE # 0 -1 WITHSCORES; ZCARD #",
        "hash" => "HGETALL #; HLEN #",
        "stream" => "XRANGE # - +; XPENDING # g",
        _ => "GET #; STRLEN #",
    }
}

/// Fails unless the target holds what the sources do together. Keys that expire between the two reads are waited for.
pub async fn hold_the_same(sources: &[u16], target: u16) -> Result<(), Failure> {
    let read = async |ports: &[u16]| {
        let mut all = BTreeMap::new();
        for port in ports {
            Client::connect(*port).await?.read_all(&mut all).await?;
        }
        Ok::<_, Failure>(all)
    };
    wait::until(Duration::from_secs(90), "both sides hold the same", async || {
        let (theirs, ours) =
            (read(sources).await.map_err(|error| error.to_string())?, read(&[target]).await.map_err(|error| error.to_string())?);
        let Some(key) = theirs.keys().chain(ours.keys()).find(|key| theirs.get(*key) != ours.get(*key)) else { return Ok(()) };
        let [theirs, ours] = [&theirs, &ours].map(|side| side.get(key).map_or("nothing", String::as_str));
        Err(format!("{key} holds {theirs:.500} on the source, and {ours:.500} on the target"))
    })
    .await
}

/// A redis-server. Dropping it ends it.
pub struct Redis {
    pub port: u16,
    pub client: Client,
    _ward: Ward,
}

impl Redis {
    pub async fn start(parent: &Path, port: u16, options: &str) -> Result<Redis, Failure> {
        Redis::start_other(Path::new("redis-server"), parent, port, options).await
    }

    pub async fn start_kvrocks(program: &Path, parent: &Path, port: u16) -> Result<Redis, Failure> {
        let text = format!("--port {port} --bind 127.0.0.1 --dir {} --log-dir stdout", parent.join("kvrocks").display());
        let ward = Ward::start(program, text.split(' '), &parent.join("kvrocks.log"))?;
        Ok(Redis { port, client: Client::connect(port).await?, _ward: ward })
    }

    /// Another build of Redis or Valkey.
    pub async fn start_other(program: &Path, parent: &Path, port: u16, options: &str) -> Result<Redis, Failure> {
        let folder = parent.join(format!("redis-{port}"));
        std::fs::create_dir_all(&folder).map_err(Failure::of("make a folder for redis-server"))?;
        let text = format!("--port {port} --bind 127.0.0.1 --dir {} --repl-diskless-sync-delay 0 {options}", folder.display());
        let ward = Ward::start(program, text.split_whitespace().chain(["--save", ""]), &folder.join("log"))?;
        Ok(Redis { port, client: Client::connect(port).await?, _ward: ward })
    }

    /// The sum of the lines of INFO with these names.
    pub async fn info(&mut self, names: &[&str]) -> Result<f64, Failure> {
        let info: redis::InfoDict = self.client.get("INFO").await?;
        Ok(names.iter().filter_map(|name| info.get::<f64>(name)).sum())
    }

    /// Waits until it has run so many more commands.
    pub async fn until_commands(&mut self, count: usize) -> Result<(), Failure> {
        let goal = self.info(&["total_commands_processed"]).await? + count as f64;
        let mut beat = tokio::time::interval(Duration::from_millis(250));
        wait::until(SOON, "the application goes on", async || {
            beat.tick().await;
            let now = self.info(&["total_commands_processed"]).await.map_err(|error| error.to_string())?;
            if now >= goal { Ok(()) } else { Err(format!("{now} of {goal} commands")) }
        })
        .await
    }
}

/// Writes [`KEYS_OF_ALL_TYPES`] keys.
pub const ALL_TYPES: &str = "SET n:# #; SET t:# text-of-some-length-# EX 90000; RPUSH l:# a b #; SADD s:# a b #; ZADD z:# 1.5 a # b; HSET h:# a 1 b #; \
    XADD x:# * f #; XGROUP CREATE x:# g 0; PFADD p:# a #";
pub const KEYS_OF_ALL_TYPES: usize = 8;

pub const LIBRARY: &str = "FUNCTION LOAD #!lua·name=answers\nredis.register_function('answer',function()return(42)end)";

/// Writes of every type, most of which must not be applied twice. `#` and `%` are random numbers.
pub const ORDINARY: &[&str] = &[
    "INCR n:#",
    "SET t:# % EX 90000",
    "APPEND t:# %",
    "RPUSH l:# %",
    "LPOP l:#",
    "SADD s:# %",
    "SPOP s:#",
    "ZINCRBY z:# 0.5 %",
    "HINCRBY h:# % 1",
    "XADD x:# NOMKSTREAM MAXLEN ~ 50 * f %",
    "XREADGROUP GROUP g c% COUNT 1 STREAMS x:# >",
    "PFADD p:# %",
];

/// Writes over several slots and databases, and to keys that are about to expire.
pub const AWKWARD: &[&str] = &[
    "MULTI; INCR n:#; INCR n:%; EXEC",
    "EVAL redis.call('INCR',KEYS[1])redis.call('RPUSH',KEYS[2],1) 2 n:# l:%",
    "LMOVE l:# {l:#}done LEFT RIGHT",
    "RPUSH q:# %; LMOVE q:# q:% LEFT RIGHT",
    "SUNIONSTORE u:# s:# s:%",
    "MSET m:# % m:% #; RENAME m:# r:%",
    "UNLINK m:# u:%",
    "SET e:# 1 NX PX 300; INCR e:#; PERSIST e:%",
    "COPY h:# c:% REPLACE; MOVE c:# 1",
    "SORT l:# ALPHA STORE o:%",
];

/// An application that sends about 3,000 of these writes a second to each server, until it is dropped.
pub async fn write(ports: &[u16], writes: Vec<&str>, numbers: usize, seed: u64) -> Result<JoinSet<Result<(), Failure>>, Failure> {
    write_every(Duration::from_millis(1), ports, writes, numbers, seed).await
}

/// Likewise, with three writes in each period.
pub async fn write_every(
    period: Duration,
    ports: &[u16],
    writes: Vec<&str>,
    numbers: usize,
    seed: u64,
) -> Result<JoinSet<Result<(), Failure>>, Failure> {
    let mut writers = JoinSet::new();
    for &port in ports {
        let writes: Vec<String> = writes.iter().map(ToString::to_string).collect();
        let (mut client, mut rng) = (Client::connect(port).await?, fastrand::Rng::with_seed(seed));
        writers.spawn(async move {
            let mut beat = tokio::time::interval(period);
            beat.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
            loop {
                beat.tick().await;
                let mut draw = || {
                    let write = &writes[rng.usize(..writes.len())];
                    write.replace('#', &rng.usize(..numbers).to_string()).replace('%', &rng.usize(..numbers).to_string())
                };
                client.send(&[draw(), draw(), draw()].join("; ")).await?;
            }
        });
    }
    Ok(writers)
}
