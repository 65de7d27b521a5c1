//! Clients with TLS and a password that never try again: some keep their connection, and some make a new one for every request.

use super::client::Endpoints;
use crate::{
    failure::Failure,
    harness::{certificates::Identity, wait},
};
use redis::{AsyncConnectionConfig, Client, ClientTlsConfig, RedisResult, TlsCertificates, aio::MultiplexedConnection};
use std::{path::Path, sync::Arc, time::Duration};
use tokio::{sync::RwLock, task::JoinSet};

const DEADLINE: Duration = Duration::from_secs(20);

/// How long a client rests between two requests.
const REST: Duration = Duration::from_millis(50);

/// What a client needs to get in.
#[derive(Clone)]
pub struct Login {
    /// `user:password`.
    pub credentials: String,
    /// The authorities that it trusts, in PEM.
    pub trusted: String,
    /// The certificate that it shows.
    pub identity: Option<Identity>,
}

impl Login {
    /// As the client library takes them.
    pub fn certificates(&self) -> RedisResult<TlsCertificates> {
        let read = |own: &Identity| -> RedisResult<_> {
            Ok(ClientTlsConfig { client_cert: std::fs::read(&own.certificate)?, client_key: std::fs::read(&own.key)? })
        };
        Ok(TlsCertificates { client_tls: self.identity.as_ref().map(read).transpose()?, root_cert: Some(self.trusted.clone().into()) })
    }

    /// The URL of `host:port`.
    pub fn url(&self, address: &str) -> String {
        format!("rediss://{}@{address}", self.credentials)
    }

    /// Connects and authenticates. The connection is never made anew.
    pub async fn connect(&self, address: &str) -> RedisResult<MultiplexedConnection> {
        let config = AsyncConnectionConfig::new().set_connection_timeout(Some(DEADLINE)).set_response_timeout(Some(DEADLINE));
        Client::build_with_tls(self.url(address), self.certificates()?)?.get_multiplexed_async_connection_with_config(&config).await
    }
}

/// The text of a PEM file.
pub fn pem(path: &Path) -> Result<String, Failure> {
    std::fs::read_to_string(path).map_err(Failure::of(format!("read {}", path.display())))
}

/// Two clients on each port of each node.
pub struct Logins {
    /// None ends them.
    login: Arc<RwLock<Option<Login>>>,
    clients: JoinSet<Result<u64, Failure>>,
}

impl Logins {
    /// Starts them.
    pub fn start(endpoints: &Endpoints, login: &Login) -> Logins {
        let (login, mut clients) = (Arc::new(RwLock::new(Some(login.clone()))), JoinSet::new());
        // Any node answers these on these ports.
        for (addresses, command) in [(&endpoints.plain, "INCR"), (&endpoints.cluster, "ECHO")] {
            for address in addresses.clone() {
                let login = login.clone();
                clients.spawn(async move { work(&address, command, &login).await.map_err(Failure::of(format!("use {address}"))) });
            }
        }
        Logins { login, clients }
    }

    /// Returns when no connection is being made with the previous login any more.
    pub async fn change(&self, login: &Login) {
        *self.login.write().await = Some(login.clone());
    }

    /// Ends them: how many connections were made, or the first that was refused or dropped.
    pub async fn finish(self) -> Result<u64, Failure> {
        *self.login.write().await = None;
        self.clients.join_all().await.into_iter().sum()
    }
}

async fn work(address: &str, command: &str, login: &RwLock<Option<Login>>) -> RedisResult<u64> {
    let (mut kept, mut made) = (None, 0);
    loop {
        let mut fresh = match &*login.read().await {
            Some(login) => login.connect(address).await?,
            None => return Ok(made),
        };
        made += 1;
        redis::cmd(command).arg(address).exec_async(&mut fresh).await?;
        redis::cmd(command).arg(address).exec_async(kept.get_or_insert(fresh)).await?;
        wait::pause(REST).await;
    }
}
