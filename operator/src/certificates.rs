//! A small certificate authority for each cluster, and the certificate that it issues for the nodes and for the operator.
//!
//! ```text
//! Secret NAME-authority       ca.crt ca.key, until when it is valid              read by the operator alone
//! Secret NAME-certificates    ca.crt tls.crt tls.key                             mounted by the nodes, and used by the operator to call them
//! ```
//!
//! `ca.crt` of the second one is a list: everybody accepts certificates of every authority in it. Both Secrets and what nodes report decide what is next
//! ([`crate::decide`]), for a Secret that was lost, for an authority whose time is over, and where somebody asked for a new one:
//!
//! ```text
//! there is no authority, or another one is wanted    make one
//! the nodes' list lacks it                           add it; their certificate stays
//! every node reports that it trusts it               issue the nodes' certificate by it
//! every node reports that it shows that one          take the others off the list
//! ```
//!
//! Nodes read the files again when they change, so none of this restarts anything, and at each moment every certificate that is shown is trusted by
//! all. Everything is valid for ten years, since nodes must trust each other for as long as there is no operator.
//!
//! Not done here, and why: where both Secrets are lost at once, nothing is left that old and new have in common. Connections go on; until every kubelet
//! has exchanged the files, about a minute, nodes cannot make new ones.

use crate::{
    limits::AUTHORITY_DAYS_LEFT_MIN,
    names::{ANNOTATION_ROTATE, Names},
};
use k8s_openapi::jiff::{SignedDuration, Timestamp, tz::TimeZone};
use rcgen::{BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, date_time_ymd};
use rustls::{
    RootCertStore,
    client::verify_server_cert_signed_by_trust_anchor,
    crypto::aws_lc_rs::default_provider,
    pki_types::{CertificateDer, PrivateKeyDer, UnixTime, pem::PemObject},
    server::ParsedCertificate,
};
use sha2::{Digest, Sha256};
use std::{collections::BTreeMap, time::Duration};

/// Certificates of authorities, in PEM.
pub const CA: &str = "ca.crt";
/// The authority's private key, in PEM.
pub const CA_KEY: &str = "ca.key";
/// A certificate, in PEM.
pub const CERTIFICATE: &str = "tls.crt";
/// Its private key, in PEM.
pub const KEY: &str = "tls.key";
/// Until when the authority and what it issues is valid, as a time of RFC 3339.
const EXPIRES: &str = "expires";
/// The value of the annotation that asked for this authority.
const ROTATION: &str = "rotation";

/// The name that the nodes' certificate carries besides the names of pods.
pub const NODE_NAME: &str = "strata-node";

/// For how many years certificates are valid.
const YEARS: i32 = 10;

/// Entries of a Secret.
pub type Entries = BTreeMap<String, String>;

/// What the cluster's Secrets say. One that is missing or cannot be used is none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecretsFact {
    /// The certificate authority.
    pub authority: Option<AuthorityFact>,
    /// The nodes' certificate, and whom they trust.
    pub nodes: Option<NodeCertificateFact>,
}

/// A certificate authority.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthorityFact {
    /// The fingerprint of its certificate, as nodes report those that they trust.
    pub fingerprint: String,
    /// Until when it is valid.
    pub expires: Timestamp,
    /// The value of the annotation that asked for it.
    pub rotation: Option<String>,
}

impl AuthorityFact {
    /// Whether it is to be replaced: an annotation asks for that, or it would expire.
    pub fn is_due(&self, wanted: Option<&String>, now: Timestamp) -> bool {
        let is_wanted = wanted.is_some() && wanted != self.rotation.as_ref();
        is_wanted || self.expires.duration_since(now) < SignedDuration::from_hours(24 * AUTHORITY_DAYS_LEFT_MIN)
    }
}

/// What the nodes mount.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeCertificateFact {
    /// The fingerprint of their certificate, as they report it.
    pub fingerprint: String,
    /// Whether the authority issued it, and it is valid.
    pub is_of_authority: bool,
    /// The fingerprints of the authorities that they are to trust.
    pub trusted: Vec<String>,
}

/// What both Secrets say. One that cannot be used counts as missing: it is made anew.
pub fn facts(authority: Option<&Entries>, nodes: Option<&Entries>, now: Timestamp) -> SecretsFact {
    let known = authority.and_then(|entries| {
        let certificate = certificates(entries, CA)?.into_iter().next()?;
        KeyPair::from_pem(entries.get(CA_KEY)?).ok()?;
        let expires = entries.get(EXPIRES)?.parse().ok()?;
        let fact = AuthorityFact { fingerprint: fingerprint(&certificate), expires, rotation: entries.get(ROTATION).cloned() };
        Some((certificate, fact))
    });
    let nodes = nodes.and_then(|entries| {
        let certificate = certificates(entries, CERTIFICATE)?.into_iter().next()?;
        PrivateKeyDer::from_pem_slice(entries.get(KEY)?.as_bytes()).ok()?;
        Some(NodeCertificateFact {
            fingerprint: fingerprint(&certificate),
            is_of_authority: known.as_ref().is_some_and(|(authority, _)| is_issued_by(&certificate, authority, now)),
            trusted: certificates(entries, CA)?.iter().map(fingerprint).collect(),
        })
    });
    SecretsFact { authority: known.map(|(_, fact)| fact), nodes }
}

fn certificates(entries: &Entries, key: &str) -> Option<Vec<CertificateDer<'static>>> {
    let all: Vec<_> = CertificateDer::pem_slice_iter(entries.get(key)?.as_bytes()).collect::<Result<_, _>>().ok()?;
    (!all.is_empty()).then_some(all)
}

/// The SHA-256 of a certificate, as nodes report it.
fn fingerprint(certificate: &CertificateDer<'_>) -> String {
    Sha256::digest(certificate).iter().map(|byte| format!("{byte:02x}")).collect()
}

fn is_issued_by(certificate: &CertificateDer<'_>, authority: &CertificateDer<'static>, now: Timestamp) -> bool {
    let mut roots = RootCertStore::empty();
    let (Ok(()), Ok(leaf)) = (roots.add(authority.clone()), ParsedCertificate::try_from(certificate)) else { return false };
    let now = UnixTime::since_unix_epoch(Duration::from_secs(u64::try_from(now.as_second()).unwrap_or_default()));
    verify_server_cert_signed_by_trust_anchor(&leaf, &roots, &[], now, default_provider().signature_verification_algorithms.all).is_ok()
}

/// A new authority, asked for by the annotation's value, if any.
pub fn new_authority(names: &Names, now: Timestamp, rotation: Option<&String>) -> Result<Entries, rcgen::Error> {
    let year = year_of(now);
    let key = KeyPair::generate()?;
    let certificate = authority_params(names, year).self_signed(&key)?.pem();
    let expires = format!("{}-01-01T00:00:00Z", year + YEARS);
    let entries = [(CA, certificate), (CA_KEY, key.serialize_pem()), (EXPIRES, expires)];
    let rotation = rotation.map(|value| (ROTATION.to_owned(), value.clone()));
    Ok(entries.map(|(key, value)| (key.to_owned(), value)).into_iter().chain(rotation).collect())
}

/// The nodes' Secret with a new certificate of the authority. Whom nodes trusted before, they go on to trust.
pub fn issue(names: &Names, authority: &Entries, nodes: Option<&Entries>) -> Result<Entries, rcgen::Error> {
    // A node is a server to some and a client to others.
    let usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let mut entries = nodes.map_or_else(|| distrust_others(authority, &Entries::new()), |nodes| trust(authority, nodes));
    entries.extend(issue_one(names, authority, node_names(names), usages)?);
    Ok(entries)
}

/// A certificate and its key for the client ports.
pub fn issue_for_clients(names: &Names, authority: &Entries, subjects: Vec<String>) -> Result<Entries, rcgen::Error> {
    issue_one(names, authority, subjects, vec![ExtendedKeyUsagePurpose::ServerAuth])
}

/// The nodes' Secret with the authority on the list of those that are trusted, before the others.
pub fn trust(authority: &Entries, nodes: &Entries) -> Entries {
    let (new, known) = (authority.get(CA).cloned().unwrap_or_default(), nodes.get(CA).cloned().unwrap_or_default());
    let mut nodes = nodes.clone();
    nodes.insert(CA.to_owned(), if known.contains(new.trim()) { known } else { format!("{}\n{known}", new.trim_end()) });
    nodes
}

/// The nodes' Secret with the authority alone on the list.
pub fn distrust_others(authority: &Entries, nodes: &Entries) -> Entries {
    let mut nodes = nodes.clone();
    nodes.insert(CA.to_owned(), authority.get(CA).cloned().unwrap_or_default());
    nodes
}

/// The value by which somebody asks for a new authority.
pub fn wanted_rotation(annotations: Option<&BTreeMap<String, String>>) -> Option<&String> {
    annotations.and_then(|annotations| annotations.get(ANNOTATION_ROTATE))
}

fn year_of(time: Timestamp) -> i32 {
    i32::from(time.to_zoned(TimeZone::UTC).year())
}

fn authority_params(names: &Names, year: i32) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.distinguished_name.push(DnType::CommonName, format!("strata {}/{}", names.namespace, names.cluster));
    valid_for_years(&mut params, year);
    params
}

fn issue_one(
    names: &Names,
    authority: &Entries,
    subjects: Vec<String>,
    usages: Vec<ExtendedKeyUsagePurpose>,
) -> Result<Entries, rcgen::Error> {
    let text = |key: &str| authority.get(key).map_or("", String::as_str);
    let year = year_of(text(EXPIRES).parse().unwrap_or(Timestamp::UNIX_EPOCH)) - YEARS;
    let issuer = Issuer::new(authority_params(names, year), KeyPair::from_pem(text(CA_KEY))?);
    let key = KeyPair::generate()?;
    let mut params = CertificateParams::new(subjects.clone())?;
    params.distinguished_name.push(DnType::CommonName, subjects.first().cloned().unwrap_or_default());
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = usages;
    params.use_authority_key_identifier_extension = true;
    valid_for_years(&mut params, year);
    Ok([(CERTIFICATE.to_owned(), params.signed_by(&key, &issuer)?.pem()), (KEY.to_owned(), key.serialize_pem())].into())
}

fn valid_for_years(params: &mut CertificateParams, year: i32) {
    // From the year before, since clocks of nodes may lag.
    params.not_before = date_time_ymd(year - 1, 1, 1);
    params.not_after = date_time_ymd(year + YEARS, 1, 1);
}

fn node_names(names: &Names) -> Vec<String> {
    let service = format!("{}.{}.svc", names.headless(), names.namespace);
    vec![NODE_NAME.to_owned(), format!("*.{service}"), format!("*.{service}.cluster.local"), "localhost".to_owned()]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names() -> Names {
        Names { cluster: "orders".into(), namespace: "shop".into() }
    }

    fn at(time: &str) -> Timestamp {
        time.parse().expect("the fixture is a time")
    }

    #[test]
    fn an_authority_is_exchanged_without_a_moment_of_distrust() {
        let now = at("2026-05-01T00:00:00Z");
        let first = new_authority(&names(), now, None).expect("an authority is made");
        let nodes = issue(&names(), &first, None).expect("a certificate is issued");
        let known = facts(Some(&first), Some(&nodes), now);
        let (old, of_nodes) = (known.authority.expect("it is usable"), known.nodes.expect("it is usable"));
        assert_eq!((of_nodes.is_of_authority, &of_nodes.trusted), (true, &vec![old.fingerprint.clone()]));
        assert!(!nodes.contains_key(CA_KEY), "nodes never see the authority's key");

        let second = new_authority(&names(), now, Some(&"today".to_owned())).expect("an authority is made");
        let both = trust(&second, &nodes);
        assert_eq!(trust(&second, &both), both, "it is trusted once");
        let known = facts(Some(&second), Some(&both), now);
        let (new, of_nodes) = (known.authority.expect("it is usable"), known.nodes.expect("it is usable"));
        assert_eq!((new.rotation.as_deref(), of_nodes.is_of_authority), (Some("today"), false));
        assert_eq!(of_nodes.trusted, [new.fingerprint.clone(), old.fingerprint]);
        assert_eq!(both[CERTIFICATE], nodes[CERTIFICATE], "nobody knows the new authority yet");

        let issued = issue(&names(), &second, Some(&both)).expect("a certificate is issued");
        let of_nodes = facts(Some(&second), Some(&issued), now).nodes.expect("it is usable");
        assert_eq!((of_nodes.is_of_authority, of_nodes.trusted.len()), (true, 2));
        let of_nodes = facts(Some(&second), Some(&distrust_others(&second, &issued)), now).nodes.expect("it is usable");
        assert_eq!(of_nodes.trusted, [new.fingerprint]);
    }

    #[test]
    fn a_certificate_is_valid_as_long_as_its_authority() {
        let authority = new_authority(&names(), at("2026-05-01T00:00:00Z"), None).expect("an authority is made");
        // Issued again years later, after the nodes' Secret was lost.
        let nodes = issue(&names(), &authority, None).expect("a certificate is issued");
        let is_valid = |time| facts(Some(&authority), Some(&nodes), at(time)).nodes.expect("it is usable").is_of_authority;
        assert_eq!((is_valid("2035-12-31T00:00:00Z"), is_valid("2036-01-02T00:00:00Z")), (true, false));
    }

    #[test]
    fn what_cannot_be_used_counts_as_missing() {
        let now = at("2026-05-01T00:00:00Z");
        let authority = new_authority(&names(), now, None).expect("an authority is made");
        let nodes = issue(&names(), &authority, None).expect("a certificate is issued");
        for entry in [CA, CA_KEY, EXPIRES] {
            let mut broken = authority.clone();
            broken.insert(entry.to_owned(), "rubbish".to_owned());
            assert_eq!(facts(Some(&broken), Some(&nodes), now).authority, None, "{entry}");
        }
        for entry in [CA, CERTIFICATE, KEY] {
            let mut broken = nodes.clone();
            broken.remove(entry);
            assert_eq!(facts(Some(&authority), Some(&broken), now).nodes, None, "{entry}");
        }
    }
}
