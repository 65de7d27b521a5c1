//! Clients of a table that two clusters have: writers that go where writes are taken, and probes of the lag.

use futures_util::future::try_join_all;
use redis::{Cmd, Value};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};
use strata_e2e::{
    failure::Failure,
    harness::{kubernetes::cluster::Cluster, wait},
    workload::client::{Door, Endpoints, RedisClient},
};
use tokio::task::JoinSet;

/// Of all users.
pub const PASSWORD: &str = "secret";
const DEADLINE: Duration = Duration::from_secs(60);
const WRITERS: u64 = 4;
/// Writes of all types. `#` is one of a few numbers, and `@` one of many.
const WRITES: [&str; 20] = [
    "SET string:# @",
    "SET lasting:# @ EX 86400",
    "SET brief:# @ PX 300",
    "APPEND text:# @",
    "INCR counter:#",
    "SETBIT bits:# @ 1",
    "PFADD visitors:# @",
    "HSET hash:# field:@ @",
    "HDEL hash:# field:@",
    "RPUSH list:# @ @",
    "LPOP list:#",
    "SADD set:# @ member:@",
    "SPOP set:#",
    "ZADD sorted:# @ member:@ 1 @",
    "ZPOPMIN sorted:#",
    "GEOADD places:# 13.@ 52.@ place:@",
    "XADD stream:# MAXLEN 50 * field @",
    "COPY hash:# {hash:#}:copy REPLACE",
    "EXPIRE set:# 86400",
    "DEL string:#",
];

/// A client of the user who has the name of the table.
pub fn client(cluster: &Cluster, table: &str) -> RedisClient {
    let plain = vec![format!("{table}:{PASSWORD}@{}", cluster.service().plain[0])];
    RedisClient::new(Door::Plain, Arc::new(Endpoints { plain, cluster: Vec::new() }), 0)
}

pub fn command(line: &str) -> Cmd {
    Cmd::new().arg(line.split(' ').collect::<Vec<_>>()).clone()
}

/// Repeats a command until it succeeds.
pub async fn ask(client: &mut RedisClient, command: &Cmd) -> Result<Value, Failure> {
    wait::until(DEADLINE, "a command succeeds", async || client.ask(command).await).await
}

/// What writers have seen.
#[derive(Default)]
pub struct Written {
    /// Each was acknowledged, as was one of [`WRITES`] before it.
    pub keys: Vec<String>,
    /// The longest time that a write took, with its retries in both clusters.
    pub pause: Duration,
}

pub struct Writers {
    is_over: Arc<AtomicBool>,
    tasks: JoinSet<Result<Written, String>>,
}

impl Writers {
    pub fn start(clusters: [&Cluster; 2], table: &str, draws: &mut fastrand::Rng) -> Writers {
        let is_over = Arc::new(AtomicBool::new(false));
        let tasks = (0..WRITERS).map(|_| write(clusters.map(|cluster| client(cluster, table)), draws.fork(), is_over.clone())).collect();
        Writers { is_over, tasks }
    }

    pub async fn finish(self) -> Result<Written, Failure> {
        self.is_over.store(true, Ordering::Relaxed);
        let mut all = Written::default();
        for written in self.tasks.join_all().await {
            let Written { keys, pause } = written.map_err(Failure::Broken)?;
            all.keys.extend(keys);
            all.pause = all.pause.max(pause);
        }
        Ok(all)
    }
}

async fn write(mut clients: [RedisClient; 2], mut draws: fastrand::Rng, is_over: Arc<AtomicBool>) -> Result<Written, String> {
    let mut written = Written::default();
    for template in WRITES.iter().cycle() {
        if written.keys.len() >= WRITES.len() && is_over.load(Ordering::Relaxed) {
            break;
        }
        let key = format!("acknowledged:{}", draws.u64(..));
        for line in [template.replace('#', &draws.u8(..8).to_string()).replace('@', &draws.u16(..500).to_string()), format!("SET {key} 1")]
        {
            let start = Instant::now();
            while let Err(error) = clients[0].ask(&command(&line)).await {
                if start.elapsed() > DEADLINE {
                    return Err(format!("neither cluster takes {line}: {error}"));
                }
                clients.reverse();
                wait::pause(Duration::from_millis(10)).await;
            }
            written.pause = written.pause.max(start.elapsed());
        }
        written.keys.push(key);
        // Six nodes and Kubernetes share the machine.
        wait::pause(Duration::from_millis(10)).await;
    }
    Ok(written)
}

/// The times from the reply to a write until the standby shows it, in ascending order.
pub async fn lags(primary: &Cluster, standby: &Cluster, draws: &mut fastrand::Rng) -> Result<Vec<Duration>, Failure> {
    let probe = async |mut draws: fastrand::Rng| {
        let ([mut writer, mut reader], mut lags) = ([primary, standby].map(|cluster| client(cluster, "default")), Vec::new());
        for _ in 0..25 {
            // Otherwise every write would meet the mirror at the same point of its pass.
            wait::pause(Duration::from_millis(draws.u64(..200))).await;
            let key = format!("probe:{}", draws.u64(..));
            ask(&mut writer, &command(&format!("SET {key} 1"))).await?;
            let start = Instant::now();
            until_present(&mut reader, &[key], DEADLINE).await?;
            lags.push(start.elapsed());
        }
        Ok::<_, Failure>(lags)
    };
    let mut lags = try_join_all((0..8).map(|_| probe(draws.fork()))).await?.concat();
    lags.sort();
    Ok(lags)
}

pub async fn until_present(client: &mut RedisClient, keys: &[String], deadline: Duration) -> Result<(), Failure> {
    for keys in keys.chunks(200) {
        wait::until(deadline, "all acknowledged keys are there", async || match client.ask(redis::cmd("EXISTS").arg(keys)).await? {
            Value::Int(count) if count == keys.len() as i64 => Ok(()),
            count => Err(format!("{count:?} of {}", keys.len())),
        })
        .await?;
    }
    Ok(())
}
