//! The node's certificate, and whom it believes. Both are read again when their files change; connections that exist go on with what they began with.

use super::mounted_files::{Mounted, Source};
use crate::config::Tls;
use rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    server::WebPkiClientVerifier,
};
use sha2::{Digest, Sha256};
use std::{io, path::Path, sync::Arc};
use strata_base::file_bytes;
use strata_node_api::Trust;

/// The protocol that nodes speak with each other, as TLS names it.
const HTTP2: &[u8] = b"h2";

/// A certificate could not be used.
#[derive(Debug, thiserror::Error)]
#[error("cannot use {what} at {path}: {reason}")]
pub struct TlsError {
    what: &'static str,
    path: String,
    reason: String,
}

/// The node's certificate, and whom it believes, as the files say now.
pub type Certificates = Mounted<Tls>;

/// What the certificates of one moment are used for. Callers without a certificate of a trusted authority are refused.
pub struct Configured {
    /// For the node-api's server.
    pub api_server: Arc<ServerConfig>,
    /// For the node-api's client.
    pub api_client: Arc<ClientConfig>,
    /// For the peer protocol's server.
    pub peer_server: Arc<ServerConfig>,
    /// For the peer protocol's client.
    pub peer_client: Arc<ClientConfig>,
    /// As reports tell it.
    pub trust: Trust,
}

impl Source for Tls {
    type Value = Configured;
    type Error = TlsError;

    const WHAT: &'static str = "certificates";

    fn paths(&self) -> Vec<&Path> {
        vec![&self.ca, &self.certificate, &self.key]
    }

    fn unreadable(&self, path: &Path, error: &io::Error) -> TlsError {
        let what = match path {
            path if path == self.ca => CA,
            path if path == self.certificate => CERTIFICATE,
            _ => KEY,
        };
        error_of(what, path, error)
    }

    fn make(&self, files: &[Vec<u8>]) -> Result<Configured, TlsError> {
        let [ca, certificate, key] = files else { return Err(error_of(CA, &self.ca, &"three files are needed")) };
        let authorities = certificates(ca).map_err(|error| error_of(CA, &self.ca, &error))?;
        let chain = certificates(certificate).map_err(|error| error_of(CERTIFICATE, &self.certificate, &error))?;
        let key = private_key(key).map_err(|error| error_of(KEY, &self.key, &error))?;
        let mut roots = RootCertStore::empty();
        for authority in &authorities {
            roots.add(authority.clone()).map_err(|error| error_of(CA, &self.ca, &error))?;
        }
        let roots = Arc::new(roots);
        let unusable = |error: rustls::Error| error_of(CERTIFICATE, &self.certificate, &error);

        let verifier = WebPkiClientVerifier::builder(roots.clone()).build().map_err(|error| error_of(CA, &self.ca, &error))?;
        let server = ServerConfig::builder().with_client_cert_verifier(verifier);
        let server = server.with_single_cert(chain.clone(), key.clone_key()).map_err(unusable)?;
        let client = ClientConfig::builder().with_root_certificates(roots);
        let client = client.with_client_auth_cert(chain.clone(), key).map_err(unusable)?;
        let (mut peer_server, mut peer_client) = (server.clone(), client.clone());
        peer_server.alpn_protocols = vec![HTTP2.to_vec()];
        peer_client.alpn_protocols = vec![HTTP2.to_vec()];
        Ok(Configured {
            api_server: Arc::new(server),
            api_client: Arc::new(client),
            peer_server: Arc::new(peer_server),
            peer_client: Arc::new(peer_client),
            trust: Trust {
                certificate: chain.first().map(fingerprint).unwrap_or_default(),
                authorities: authorities.iter().map(fingerprint).collect(),
                client_files: Vec::new(),
            },
        })
    }
}

const CA: &str = "the authority tls.ca";
const CERTIFICATE: &str = "the certificate tls.certificate";
const KEY: &str = "the key tls.key";

pub(in crate::shell) fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let pem = file_bytes(pem).map_err(|error| error.to_string())?;
    CertificateDer::pem_slice_iter(&pem).collect::<Result<_, _>>().map_err(|error| error.to_string())
}

pub(in crate::shell) fn private_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, String> {
    let pem = file_bytes(pem).map_err(|error| error.to_string())?;
    PrivateKeyDer::from_pem_slice(&pem).map_err(|_| "it holds no unencrypted private key in PEM".to_owned())
}

fn fingerprint(certificate: &CertificateDer<'_>) -> String {
    Sha256::digest(certificate).iter().map(|byte| format!("{byte:02x}")).collect()
}

fn error_of(what: &'static str, path: &Path, error: &dyn std::fmt::Display) -> TlsError {
    TlsError { what, path: path.display().to_string(), reason: error.to_string() }
}
