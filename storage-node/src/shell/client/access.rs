//! The files that decide who gets in on the client ports: password, users and certificates. Each kind is reloaded by itself, so that a mistake in one
//! holds back no other.

use crate::{
    config::{ClientTls, Config},
    shell::tls::{
        certificates::{certificates, private_key},
        mounted_files::{Mounted, PasswordFile, Source},
    },
};
use rustls::{
    RootCertStore, ServerConfig,
    server::{NoServerSessionStorage, WebPkiClientVerifier},
};
use sha2::{Digest, Sha256};
use std::{
    fmt::Display,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};
use strata_kv::connection::acl::UserFile;

/// What the files say now.
pub struct ClientAccess {
    /// The password of the user `default`. Whoever gave an earlier one stays authenticated, as in Redis.
    pub password: Mounted<PasswordFile>,
    users: Option<Mounted<UsersFile>>,
    tls: Option<Mounted<ClientTls>>,
    /// Whether clients without TLS are refused.
    pub requires_tls: bool,
}

impl ClientAccess {
    /// Reads the files for the first time. They must be usable.
    pub fn load(config: &Config) -> Result<ClientAccess, String> {
        Ok(ClientAccess {
            password: Mounted::load(PasswordFile(config.auth.password_file.clone()))?,
            users: config.auth.users_file.clone().map(UsersFile).map(Mounted::load).transpose()?,
            tls: config.client_tls.clone().map(Mounted::load).transpose()?,
            requires_tls: config.client_tls.as_ref().is_some_and(|tls| !tls.optional),
        })
    }

    /// Takes what has changed.
    pub fn reload(&self) {
        self.password.reload();
        self.users.iter().for_each(Mounted::reload);
        self.tls.iter().for_each(Mounted::reload);
    }

    /// The users of `auth.users_file`, if that is set.
    pub fn users(&self) -> Option<Arc<UserFile>> {
        self.users.as_ref().map(|users| users.current().value.clone())
    }

    /// The configuration for a handshake that begins now; none without `client_tls`.
    pub fn tls(&self) -> Option<Arc<ServerConfig>> {
        self.tls.as_ref().map(|tls| tls.current().value.clone())
    }

    /// The SHA-256 of each file of users or certificates that is in use.
    pub fn digests(&self) -> Vec<String> {
        let users = self.users.iter().flat_map(|users| users.current().digests.clone());
        users.chain(self.tls.iter().flat_map(|tls| tls.current().digests.clone())).collect()
    }
}

/// What was made of files, and the SHA-256 of each.
pub struct Loaded<T> {
    value: Arc<T>,
    digests: Vec<String>,
}

impl<T> Loaded<T> {
    fn new(value: T, files: &[Vec<u8>]) -> Loaded<T> {
        let digest = |file| Sha256::digest(file).iter().map(|byte| format!("{byte:02x}")).collect();
        Loaded { value: Arc::new(value), digests: files.iter().map(digest).collect() }
    }
}

struct UsersFile(PathBuf);

impl Source for UsersFile {
    type Value = Loaded<UserFile>;
    type Error = String;

    const WHAT: &'static str = "users";

    fn paths(&self) -> Vec<&Path> {
        vec![&self.0]
    }

    fn unreadable(&self, path: &Path, error: &io::Error) -> String {
        format!("cannot read auth.users_file {}: {error}", path.display())
    }

    fn make(&self, files: &[Vec<u8>]) -> Result<Loaded<UserFile>, String> {
        let unusable = |reason: &str| format!("cannot use auth.users_file {}: {reason}", self.0.display());
        // A file that is rewritten in place is empty for a moment, which must not end every connection.
        let text =
            files.first().filter(|text| !text.is_empty()).ok_or_else(|| unusable("it is empty; write users or a comment into it"))?;
        Ok(Loaded::new(UserFile::parse(text).map_err(|reason| unusable(&reason))?, files))
    }
}

impl Source for ClientTls {
    type Value = Loaded<ServerConfig>;
    type Error = String;

    const WHAT: &'static str = "certificates of the client ports";

    fn paths(&self) -> Vec<&Path> {
        [&self.key, &self.certificate].into_iter().chain(&self.client_ca).map(PathBuf::as_path).collect()
    }

    fn unreadable(&self, path: &Path, error: &io::Error) -> String {
        unusable(path, error)
    }

    fn make(&self, files: &[Vec<u8>]) -> Result<Loaded<ServerConfig>, String> {
        let [key, chain, authorities @ ..] = files else { return Err(unusable(&self.key, "it was not read")) };
        let key = private_key(key).map_err(|error| unusable(&self.key, error))?;
        let chain = certificates(chain).map_err(|error| unusable(&self.certificate, error))?;
        let verifier = match self.client_ca.as_ref().zip(authorities.first()) {
            None => WebPkiClientVerifier::no_client_auth(),
            Some((path, pem)) => {
                let mut roots = RootCertStore::empty();
                for authority in certificates(pem).map_err(|error| unusable(path, error))? {
                    roots.add(authority).map_err(|error| unusable(path, error))?;
                }
                WebPkiClientVerifier::builder(Arc::new(roots)).build().map_err(|error| unusable(path, error))?
            }
        };
        let server = ServerConfig::builder().with_client_cert_verifier(verifier).with_single_cert(chain, key);
        let mut server = server.map_err(|error| unusable(&self.certificate, error))?;
        if self.client_ca.is_some() {
            // A resumed session is not verified again, and would outlive its certificate.
            server.session_storage = Arc::new(NoServerSessionStorage {});
        }
        Ok(Loaded::new(server, &files[1..]))
    }
}

fn unusable(path: &Path, reason: impl Display) -> String {
    format!("cannot use {} for TLS on the client ports: {reason}", path.display())
}
