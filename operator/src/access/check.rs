//! Whether certificates would work, judged by the library that the nodes use. Who issued one is the business of clients.

use crate::limits::CERTIFICATE_DAYS_LEFT_MIN;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use rustls::{
    CertificateError, RootCertStore,
    client::{verify_server_cert_signed_by_trust_anchor, verify_server_name},
    crypto::aws_lc_rs::default_provider,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject},
    server::ParsedCertificate,
    sign::CertifiedKey,
};
use std::time::Duration;

/// The time in which a certificate is valid.
pub(super) struct Validity {
    start: Timestamp,
    pub end: Timestamp,
}

impl Validity {
    /// Of the first certificate. rustls tells these times only as the reasons of a refusal, so it is asked about both ends of time.
    pub fn of(pem: &str) -> Option<Validity> {
        let der = CertificateDer::from_pem_slice(pem.as_bytes()).ok()?;
        let leaf = ParsedCertificate::try_from(&der).ok()?;
        let moment = |time: UnixTime| Timestamp::from_second(time.as_secs().cast_signed()).unwrap_or(Timestamp::MAX);
        let CertificateError::ExpiredContext { not_after, .. } = refusal(&leaf, u64::MAX)? else { return None };
        let start = match refusal(&leaf, 0) {
            Some(CertificateError::NotValidYetContext { not_before, .. }) => moment(not_before),
            _ => Timestamp::UNIX_EPOCH,
        };
        Some(Validity { start, end: moment(not_after) })
    }

    /// Whether its renewal is overdue. cert-manager renews when a third is left, so a short-lived one is judged by its last fifth.
    pub fn ends_soon(&self, now: Timestamp) -> bool {
        self.end.duration_since(now)
            < SignedDuration::from_hours(24 * CERTIFICATE_DAYS_LEFT_MIN).min(self.end.duration_since(self.start) / 5)
    }
}

/// The first reason for which a client that trusts nobody refuses a certificate. The unknown issuer comes last.
fn refusal(leaf: &ParsedCertificate<'_>, unix_seconds: u64) -> Option<CertificateError> {
    let time = UnixTime::since_unix_epoch(Duration::from_secs(unix_seconds));
    match verify_server_cert_signed_by_trust_anchor(leaf, &RootCertStore::empty(), &[], time, &[]) {
        Err(rustls::Error::InvalidCertificate(reason)) => Some(reason),
        _ => None,
    }
}

/// A name that a client may ask for; for a wildcard, one that it stands for.
fn server_name(name: &str) -> Result<ServerName<'static>, String> {
    let example = name.strip_prefix("*.").map_or_else(|| name.to_owned(), |domain| format!("any.{domain}"));
    // Verifiers ignore these in a certificate.
    let is_void = name.ends_with('.') || name.strip_prefix("*.").is_some_and(|domain| !domain.contains('.'));
    let name_of_server = ServerName::try_from(example).ok().filter(|_| !is_void);
    name_of_server.ok_or_else(|| {
        format!("spec.tls.names or an announced host has {name:?}: write it like kv.example.com, *.example.com or 192.0.2.7")
    })
}

pub(super) fn names(names: &[String]) -> Result<(), String> {
    names.iter().try_for_each(|name| server_name(name).map(drop))
}

fn list(pem: &str) -> Option<Vec<CertificateDer<'static>>> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>().ok().filter(|all| !all.is_empty())
}

/// Whether a server can show this chain now, under all these names.
pub(super) fn certificate(pem: &str, key: &str, names: &[String], now: Timestamp) -> Result<(), String> {
    const MALFORMED: &str = "tls.crt is not a list of X.509 v3 certificates in PEM; issue it again";
    let (chain, Validity { start, end }) = list(pem).zip(Validity::of(pem)).ok_or(MALFORMED)?;
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(|_| "tls.key is not an unencrypted private key in PEM; convert it")?;
    CertifiedKey::from_der(chain.clone(), key, &default_provider()).map_err(|error| match error {
        rustls::Error::InconsistentKeys(_) => "tls.key does not belong to the first certificate of tls.crt; replace both together",
        _ => "tls.key is of an unsupported kind; use ECDSA, Ed25519, or RSA with 2048 bits or more",
    })?;
    let leaf = ParsedCertificate::try_from(&chain[0]).map_err(|_| MALFORMED)?;
    match refusal(&leaf, now.as_second().cast_unsigned()) {
        Some(CertificateError::ExpiredContext { .. }) => return Err(format!("the certificate expired at {end}; renew it")),
        Some(CertificateError::NotValidYetContext { .. }) => {
            return Err(format!("the certificate is not valid before {start}; it is used from then on"));
        }
        Some(CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. }) => {
            return Err("the certificate is not for servers; issue it with the usage `server auth`".to_owned());
        }
        _ => {}
    }
    names.iter().try_for_each(|name| {
        verify_server_name(&leaf, &server_name(name)?).map_err(|_| {
            format!("the certificate is not valid for {name}; add that name, or list those that clients use in spec.tls.names")
        })
    })
}

/// Whether a server can verify clients by this list.
pub(super) fn authorities(pem: &str) -> Result<(), String> {
    let is_usable = list(pem).is_some_and(|all| all.into_iter().all(|authority| RootCertStore::empty().add(authority).is_ok()));
    if is_usable { Ok(()) } else { Err("ca.crt is not a list of certificates in PEM; correct it".to_owned()) }
}
