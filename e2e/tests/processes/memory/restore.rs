//! A node restores an archive with the memory that wrote it, however long its log is.

use std::{net::Ipv4Addr, time::Duration};
use strata_e2e::{
    failure::Failure,
    harness::{
        limited_nodes::LimitedNodes,
        object_store::{BUCKET, ObjectStore},
        ports::Ports,
        process::test_folder,
        resp::{Connection, Error, encode},
        standalone::START_DEADLINE,
    },
    say::say,
    scene::number,
};

const VALUE_BYTES: usize = 20_000;

/// Number of commands in a pipeline.
const DEPTH: usize = 100;

/// The writer waits for the archive after so many pipelines, to stay below the node's bound on log that is not archived.
const UNARCHIVED_PIPELINES_MAX: usize = 100;

/// A restore that replays fewer bytes in a second misses its deadline.
const REPLAY_RATE_MIN: u64 = 5_000_000;

#[tokio::test]
async fn an_archive_is_restored_with_the_memory_that_wrote_it() -> Result<(), Failure> {
    check(256, number("STRATA_LOG_BYTES", 150_000_000)?).await
}

#[tokio::test]
async fn a_log_larger_than_the_memory_is_restored() -> Result<(), Failure> {
    check(512, 600_000_000).await
}

async fn check(memory_mib: u64, log_bytes: u64) -> Result<(), Failure> {
    let name = format!("memory: a restore of {log_bytes} bytes with {memory_mib} MiB");
    let mut ports = Ports::reserve(memory_mib)?;
    let store = match ObjectStore::start(&test_folder()?, ports.take()).await {
        Err(Failure::Lacking(what)) if what.contains("versitygw") => {
            say(format!("skipped: {name}: {what}"));
            return Ok(());
        }
        started => started?,
    };
    let (endpoint, files) = (store.endpoint(), store.credentials());
    let (id, secret) = (files.access_key_id.display(), files.secret_access_key.display());
    let bucket = format!("--endpoint {endpoint} --bucket {BUCKET} --access-key-id-file {id} --secret-access-key-file {secret}");
    let values = Values::new(log_bytes);

    let writer = LimitedNodes::standalone(memory_mib, &format!("{bucket} --path source"), START_DEADLINE).await?;
    let written = values.write(writer.ports[0]).await;
    finish(&format!("{name}: the writer"), writer, written).await?;

    let deadline = START_DEADLINE + Duration::from_secs(log_bytes / REPLAY_RATE_MIN);
    let copy = LimitedNodes::standalone(memory_mib, &format!("{bucket} --from source"), deadline).await?;
    // This line tells how much came from the log, and how much from a checkpoint.
    copy.logs()[0].lines().filter(|line| line.contains("log_bytes=")).for_each(say);
    let read = values.read(copy.ports[0]).await;
    finish(&format!("{name}: the copy"), copy, read).await
}

/// Ends a node, which must have served its client and stayed within its memory.
async fn finish(name: &str, mut node: LimitedNodes, served: Result<(), Error>) -> Result<(), Failure> {
    say(format!("{name}: {}", node.limits[0]));
    match served.map_err(|error| Failure::broken(format!("{name}: {error}"))).and(node.check_alive()) {
        Ok(()) => Ok(()),
        Err(failure) => Err(failure.and(&node.describe().await)),
    }
}

/// The values of the keys 0, 1, 2 and so on. Each is another slice of the same random bytes.
struct Values {
    random: Vec<u8>,
    pipelines: usize,
}

impl Values {
    fn new(total_bytes: u64) -> Values {
        let mut random = vec![0_u8; 16 << 20];
        fastrand::Rng::with_seed(1).fill(&mut random);
        Values { random, pipelines: (total_bytes as usize).div_ceil(DEPTH * VALUE_BYTES) }
    }

    fn of(&self, key: usize) -> &[u8] {
        &self.random[key * (VALUE_BYTES + 11) % (self.random.len() - VALUE_BYTES)..][..VALUE_BYTES]
    }

    async fn write(&self, port: u16) -> Result<(), Error> {
        let mut client = Connection::connect((Ipv4Addr::LOCALHOST, port), Some(START_DEADLINE)).await?;
        for pipeline in 1..=self.pipelines {
            for key in (pipeline - 1) * DEPTH..pipeline * DEPTH {
                encode(&[b"SET".as_slice(), key.to_string().as_bytes(), self.of(key)], client.output());
            }
            client.flush().await?;
            for _ in 0..DEPTH {
                client.text().await?;
            }
            let must_wait = pipeline == self.pipelines || pipeline.is_multiple_of(UNARCHIVED_PIPELINES_MAX);
            if must_wait && client.ask(&["WAITARCHIVED", "60000"]).await? != b"1" {
                return Err(Error::Unexpected("to WAITARCHIVED".to_owned()));
            }
        }
        Ok(())
    }

    async fn read(&self, port: u16) -> Result<(), Error> {
        let mut client = Connection::connect((Ipv4Addr::LOCALHOST, port), Some(START_DEADLINE)).await?;
        for pipeline in 0..self.pipelines {
            let keys = pipeline * DEPTH..(pipeline + 1) * DEPTH;
            for key in keys.clone() {
                encode(&["GET", key.to_string().as_str()], client.output());
            }
            client.flush().await?;
            for key in keys {
                if client.text().await? != self.of(key) {
                    return Err(Error::Unexpected(format!("to GET {key}")));
                }
            }
        }
        Ok(())
    }
}
