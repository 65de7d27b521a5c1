//! Where the servers are, and how to log in. Passwords come from files or the environment, never from arguments.

use crate::{Error, Result, tls};
use bytes::Bytes;
use clap::Args;
use std::{
    ffi::OsString,
    fmt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use strata_base::file_password;

#[derive(Args)]
pub struct SourceArguments {
    /// The source, as `redis://[USER@]HOST[:PORT]`, or `rediss://…` for TLS: a primary, or any node of a Redis Cluster.
    #[arg(long, value_name = "URL")]
    from: String,
    /// File with the password of the source. By default it is read from the variable SOURCE_PASSWORD.
    #[arg(long, value_name = "FILE")]
    from_password_file: Option<PathBuf>,
    /// Folder with `ca.crt` to verify the source by, and with `tls.crt` and `tls.key` if it wants a client certificate. By default the system's authorities are trusted.
    #[arg(long, value_name = "DIR")]
    from_tls_dir: Option<PathBuf>,
    /// How long to retry temporary failures of a server, in seconds.
    #[arg(long, default_value_t = 120)]
    patience_seconds: u64,
}

#[derive(Args)]
pub struct BothArguments {
    #[command(flatten)]
    source: SourceArguments,
    #[command(flatten)]
    target: TargetArguments,
}

#[derive(Args)]
pub struct TargetArguments {
    /// The target, as `redis://[USER@]HOST[:PORT]`, or `rediss://…` for TLS: the port of Strata for plain clients, or a single Redis.
    #[arg(long, value_name = "URL")]
    to: String,
    /// File with the password of the target. By default it is read from the variable TARGET_PASSWORD.
    #[arg(long, value_name = "FILE")]
    to_password_file: Option<PathBuf>,
    /// Folder with `ca.crt` to verify the target by, and with `tls.crt` and `tls.key` if it wants a client certificate. By default the system's authorities are trusted.
    #[arg(long, value_name = "DIR")]
    to_tls_dir: Option<PathBuf>,
}

impl SourceArguments {
    pub fn source(&self) -> Result<Endpoint> {
        Endpoint::new(&SOURCE, &self.from, self.from_password_file.as_deref(), self.from_tls_dir.as_deref(), self.patience_seconds)
    }
}

impl BothArguments {
    pub fn source(&self) -> Result<Endpoint> {
        self.source.source()
    }

    pub fn target(&self) -> Result<Endpoint> {
        self.target.target(self.source.patience_seconds)
    }
}

impl TargetArguments {
    pub fn target(&self, patience_seconds: u64) -> Result<Endpoint> {
        Endpoint::new(&TARGET, &self.to, self.to_password_file.as_deref(), self.to_tls_dir.as_deref(), patience_seconds)
    }
}

/// How messages name a side and its settings.
pub struct Side {
    name: &'static str,
    pub option: &'static str,
    variable: &'static str,
}

const SOURCE: Side = Side { name: "source", option: "--from", variable: "SOURCE_PASSWORD" };
const TARGET: Side = Side { name: "target", option: "--to", variable: "TARGET_PASSWORD" };

impl Side {
    pub fn password_origin(&self) -> String {
        format!("the password of {}-password-file or {}", self.option, self.variable)
    }

    pub fn password_remedy(&self) -> String {
        format!("give the password with {}-password-file or in {}", self.option, self.variable)
    }
}

#[derive(Clone)]
pub struct Endpoint {
    pub side: &'static Side,
    /// `host:port`.
    pub address: String,
    pub user: Option<String>,
    /// Empty for a user that is named without one.
    pub password: Option<Bytes>,
    pub tls: Option<Arc<rustls::ClientConfig>>,
    /// How long temporary failures are retried.
    pub patience: Duration,
}

impl Endpoint {
    #[expect(clippy::disallowed_methods, reason = "the one place that reads the environment, for passwords")]
    fn new(
        side: &'static Side,
        url: &str,
        password_file: Option<&Path>,
        tls_dir: Option<&Path>,
        patience_seconds: u64,
    ) -> Result<Endpoint> {
        // The URL is never repeated in a message: it may contain a password.
        let refused = |why: &str| Err(Error::Failed(format!("{} {why}", side.option)));
        let secure = url.strip_prefix("rediss://");
        if secure.is_none() && tls_dir.is_some() {
            return refused("must begin with rediss:// to use TLS");
        }
        let tls = secure.map(|_| tls::configuration(tls_dir).map(Arc::new)).transpose();
        let tls = tls.map_err(|why| Error::Failed(format!("{why}; check {}-tls-dir", side.option)))?;
        let rest = secure.or(url.strip_prefix("redis://")).unwrap_or(url).trim_end_matches('/');
        let (user, host) = rest.rsplit_once('@').map_or((None, rest), |(user, host)| (Some(user.to_owned()), host));
        if user.as_ref().is_some_and(|user| user.contains(':')) {
            return refused(&format!("contains a password, which other processes can read: {}", side.password_remedy()));
        }
        if host.is_empty() || host.contains(['/', '?']) {
            return refused("must have the form redis://[USER@]HOST[:PORT], without a database: all databases are moved");
        }
        let address = if host.contains(':') && !host.ends_with(']') { host.to_owned() } else { format!("{host}:6379") };
        let read = |path: &Path| {
            let file = std::fs::read(path).map_err(|error| error.to_string());
            let password = file.and_then(|file| file_password(&file).map_err(|error| error.to_string()));
            password.map_err(|why| Error::Failed(format!("cannot read {}: {why}; check {}-password-file", path.display(), side.option)))
        };
        let password = password_file.map(read).transpose()?.or_else(|| std::env::var_os(side.variable).map(OsString::into_encoded_bytes));
        let password = password.filter(|password| !password.is_empty()).map(Bytes::from);
        // Without a login, a connection would act as `default`, and on its table.
        let user = user.filter(|user| !user.is_empty());
        let password = password.or_else(|| user.as_ref().filter(|user| *user != "default").map(|_| Bytes::new()));
        Ok(Endpoint { side, address, user, password, tls, patience: Duration::from_secs(patience_seconds) })
    }

    /// The name or the IP address, without port and brackets.
    pub fn host(&self) -> &str {
        self.address.rsplit_once(':').map_or(&*self.address, |(host, _)| host).trim_matches(['[', ']'])
    }

    /// An error whose sentence begins with this server.
    pub fn fails(&self, predicate: impl fmt::Display) -> Error {
        Error::Failed(format!("{self} {predicate}"))
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} {}", self.side.name, self.address)
    }
}
