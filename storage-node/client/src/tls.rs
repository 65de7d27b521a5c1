//! Whom a `rediss://` connection trusts, and the certificate that it shows.

use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};
use std::path::Path;
use strata_base::file_bytes;

/// From a folder with the files of a Kubernetes Secret: `ca.crt` in the place of the system's authorities, and `tls.crt` with `tls.key` for mutual TLS.
pub fn configuration(folder: Option<&Path>) -> Result<ClientConfig, String> {
    let file = |name: &str| folder.map(|folder| folder.join(name)).filter(|path| path.exists());
    let (authorities, own) = (file("ca.crt"), file("tls.crt"));
    if folder.is_some() && authorities.is_none() && own.is_none() {
        return Err("the folder has neither ca.crt nor tls.crt".to_owned());
    }
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(match authorities {
        Some(path) => certificates(&path)?,
        None => rustls_native_certs::load_native_certs().certs,
    });
    let builder = ClientConfig::builder().with_root_certificates(roots);
    let Some(own) = own else { return Ok(builder.with_no_client_auth()) };
    let key = PrivateKeyDer::from_pem_slice(&read(&own.with_extension("key"))?).map_err(|_| "tls.key is no unencrypted key in PEM")?;
    builder.with_client_auth_cert(certificates(&own)?, key).map_err(|error| format!("tls.crt and tls.key do not fit: {error}"))
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    CertificateDer::pem_slice_iter(&read(path)?).collect::<Result<_, _>>().map_err(|error| unreadable(path, error))
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    let file = std::fs::read(path).map_err(|error| unreadable(path, error))?;
    Ok(file_bytes(&file).map_err(|error| unreadable(path, error))?.into_owned())
}

fn unreadable(path: &Path, error: impl std::fmt::Display) -> String {
    format!("cannot read {}: {error}", path.display())
}
