//! A connection that owns some keys, and remembers the last value of each.

use crate::generator::routes::{Routes, key_bytes};
use std::{
    cell::Cell,
    sync::Arc,
    time::{Duration, Instant},
};
use strata_e2e::{
    failure::Failure,
    harness::{
        resp::{Connection, encode},
        wait,
    },
    workload::client::Endpoints,
};

const WRITERS_PER_NODE: usize = 4;
const PIPELINE_COMMANDS: usize = 512;
const VALUE_BYTES: usize = 32;

/// Maximum time for which a pipeline is sent again.
const PIPELINE_DEADLINE: Duration = Duration::from_secs(120);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verb {
    Set,
    /// Fails unless the key has its last value.
    Get,
}

pub(super) struct Writer {
    /// The plain port of the keys' first leader, which forwards them after an election.
    address: String,
    connection: Option<Connection>,
    /// Each key, and how often it was overwritten.
    rows: Vec<(u32, u32)>,
}

impl Writer {
    pub(super) async fn for_keys(endpoints: Arc<Endpoints>, count: u32) -> Result<Vec<Writer>, Failure> {
        let (routes, mut writers) = (Routes::ask(endpoints.clone(), count).await?, Vec::new());
        for (leader, keys) in routes.nodes() {
            let node = endpoints.cluster.iter().position(|address| address.rsplit(':').next() == leader.rsplit(':').next());
            let node = node.ok_or_else(|| Failure::broken(format!("{leader} is no node of the cluster")))?;
            for keys in keys.chunks(keys.len().div_ceil(WRITERS_PER_NODE)) {
                let rows = keys.iter().map(|key| (*key, 0)).collect();
                writers.push(Writer { address: endpoints.plain[node].clone(), connection: None, rows });
            }
        }
        Ok(writers)
    }

    /// Sends one command for each key.
    pub(super) async fn visit_all(&mut self, verb: Verb) -> Result<(), Failure> {
        for first in (0..self.rows.len()).step_by(PIPELINE_COMMANDS) {
            let places = Vec::from_iter(first..self.rows.len().min(first + PIPELINE_COMMANDS));
            self.send(verb, &places).await?;
        }
        Ok(())
    }

    /// Overwrites random keys. Every write is acknowledged when it returns.
    pub(super) async fn overwrite(&mut self, until: Instant, writes: &Cell<u64>) -> Result<(), Failure> {
        let mut rng = fastrand::Rng::with_seed(self.rows[0].0.into());
        while Instant::now() < until {
            let places = Vec::from_iter((0..PIPELINE_COMMANDS).map(|_| rng.usize(..self.rows.len())));
            places.iter().for_each(|place| self.rows[*place].1 += 1);
            self.send(Verb::Set, &places).await?;
            writes.set(writes.get() + PIPELINE_COMMANDS as u64);
        }
        Ok(())
    }

    async fn send(&mut self, verb: Verb, places: &[usize]) -> Result<(), Failure> {
        let wrong = wait::until(PIPELINE_DEADLINE, "a pipeline is answered", async || self.exchange(verb, places).await).await?;
        wrong.map_or(Ok(()), |key| Err(Failure::broken(format!("key {key} does not have its last acknowledged value"))))
    }

    /// Returns the first key with a wrong value. After an error the connection is dropped.
    async fn exchange(&mut self, verb: Verb, places: &[usize]) -> Result<Option<u32>, String> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => Connection::connect(self.address.as_str(), Some(PIPELINE_DEADLINE)).await?,
        };
        for (key, version) in places.iter().map(|place| self.rows[*place]) {
            match verb {
                Verb::Set => encode(&[b"SET".as_slice(), &key_bytes(key), &value(key, version)], connection.output()),
                Verb::Get => encode(&[b"GET".as_slice(), &key_bytes(key)], connection.output()),
            }
        }
        connection.flush().await?;
        for (key, version) in places.iter().map(|place| self.rows[*place]) {
            let reply = connection.text().await.map_err(|error| format!("key {key}: {error}"))?;
            if verb == Verb::Get && reply != value(key, version).as_slice() {
                return Ok(Some(key));
            }
        }
        self.connection = Some(connection);
        Ok(None)
    }
}

fn value(key: u32, version: u32) -> [u8; VALUE_BYTES] {
    let mut value = [0; VALUE_BYTES];
    fastrand::Rng::with_seed((u64::from(key) << 32) | u64::from(version)).fill(&mut value);
    value
}
