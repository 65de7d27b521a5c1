//! From the Secrets that `spec.tls` and `spec.auth.usersSecretRef` name to the one that nodes mount. Pure, but for the making of keys.
//!
//! ```text
//! certificate, client CA, users ─► checked ─┬─► Secret NAME-nodes-access ─► kubelet ─► nodes ─► digests in their reports ─► status.access
//! Secret NAME-tls-signer ─► issued ─────────┴─► ConfigMap NAME-tls-ca ─► clients
//! ```
//!
//! What fails its check replaces nothing, so even a pod that restarts meanwhile has what worked before. Decisions see an [`AccessFact`], which holds no
//! secret.

mod authority;
mod check;
mod mirror;

pub use authority::{Generate, generate};

use crate::{
    certificates::{CA, CERTIFICATE, Entries, KEY},
    names::{Names, pods},
};
use k8s_openapi::jiff::Timestamp;
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use strata_crds::{ClientTls, ErrorClass, KVCluster, Reference, SecretKeyReference, TlsMode};
use strata_kv::connection::acl::{UserFile, Users};

/// The entry with the users, in the referenced Secret and in the mounted one.
pub const USERS: &str = "users.acl";
/// The mounted entry with the authorities of client certificates.
pub const CLIENT_CA: &str = "client-ca.crt";

/// Those of [`secrets`] that exist, by name, with their versions.
pub type Secrets = BTreeMap<String, (Entries, String)>;

/// What decisions know of the client ports' certificates and users.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccessFact {
    /// Whether a Secret of the operator is to be written.
    pub is_outdated: bool,
    /// Whether a mounted Secret lacks something that is declared, so that a node would not start.
    pub is_incomplete: bool,
    /// What was rejected, or will stop working soon.
    pub problems: Vec<(ErrorClass, String)>,
    /// Names the mounted users whose right to run scripts depends on the feature level.
    pub script_warning: Option<String>,
    /// The pods that do not use all that they shall.
    pub late: BTreeSet<String>,
    /// The versions of referenced Secrets that all pods use, by name.
    pub loaded: BTreeMap<String, String>,
    /// When the certificate expires.
    pub expires: Option<Timestamp>,
    /// The operator's authorities that clients are to trust, in PEM.
    pub authorities: Option<String>,
    /// When nodes change to the newest of them, while they use an older one.
    pub switches: Option<Timestamp>,
    /// The SHA-256 of the password with which each mirror logs in to this cluster, by table.
    pub mirror_passwords: BTreeMap<String, String>,
    /// The Secrets that mirrors lack, in a sentence, by table.
    pub mirror_problems: BTreeMap<String, String>,
}

/// What follows from the Secrets.
#[derive(Default)]
pub struct Review {
    /// For the decision.
    pub fact: AccessFact,
    /// What the mounted Secret shall hold.
    pub entries: Entries,
    /// What needs a new key.
    pub generate: Option<Generate>,
}

/// The Secret with the users, if one is declared.
pub fn users_of(cluster: &KVCluster) -> Option<&Reference> {
    cluster.spec.auth.as_ref()?.users_secret_ref.as_ref()
}

/// The Secret with the password of `default`, if one is declared. Pods mount it as it is.
pub fn password_of(cluster: &KVCluster) -> Option<&SecretKeyReference> {
    cluster.spec.auth.as_ref()?.password_secret_ref.as_ref()
}

/// Whether the nodes of a cluster mount the Secret.
pub fn is_declared(cluster: &KVCluster) -> bool {
    cluster.spec.tls.is_some() || users_of(cluster).is_some()
}

/// What nodes are to demand of clients. Each takes effect when a pod is replaced.
pub fn protection(cluster: &KVCluster) -> Vec<&'static str> {
    let tls = cluster.spec.tls.as_ref().filter(|tls| tls.mode != TlsMode::Optional);
    let client_ca = tls.and_then(|tls| tls.client_ca_secret_ref.as_ref());
    [cluster.spec.auth.as_ref().map(|_| "auth"), tls.map(|_| "tls"), client_ca.map(|_| "client-certificate")]
        .into_iter()
        .flatten()
        .collect()
}

/// The names of the Secrets that [`review`] needs.
pub fn secrets(cluster: &KVCluster) -> BTreeSet<String> {
    let (names, tls) = (Names::of(cluster), cluster.spec.tls.as_ref());
    let certificate = tls.map(|tls| tls.secret_ref.as_ref().map_or_else(|| names.tls_authority(), |given| given.name.clone()));
    let others = [tls.and_then(|tls| tls.client_ca_secret_ref.as_ref()), users_of(cluster)];
    let password = password_of(cluster).map(|secret| secret.name.clone());
    let of_mirrors = cluster.spec.mirrors().flat_map(|(_, of)| mirror::referenced(cluster, of)).map(|(name, _)| name.clone());
    let own = cluster.spec.mirrors().map(|_| names.mirror_logins()).chain([names.access()]);
    others.into_iter().flatten().map(|secret| secret.name.clone()).chain(certificate).chain(password).chain(of_mirrors).chain(own).collect()
}

/// The SHA-256 of a file, as nodes report it.
pub fn digest(text: &str) -> String {
    Sha256::digest(text).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Checks what is declared. `in_use` has the digests that each started pod reports; none for a silent one.
pub fn review(cluster: &KVCluster, secrets: &Secrets, in_use: &BTreeMap<String, Vec<String>>, now: Timestamp) -> Review {
    let (names, none) = (Names::of(cluster), Entries::new());
    let mounted = secrets.get(&names.access()).map_or(&none, |(entries, _)| entries);
    let mut pass = Pass { cluster, names, secrets, mounted, in_use, now, pending: BTreeSet::new(), review: Review::default() };
    if let Some(tls) = &cluster.spec.tls {
        pass.take_tls(tls);
    }
    if let Some(users) = users_of(cluster) {
        pass.take(("spec.auth.usersSecretRef", users), [(USERS, USERS)], ErrorClass::InvalidUsers, |[text]| {
            UserFile::parse(text.as_bytes()).map(drop).map_err(|error| format!("{USERS}, {error}; correct that line"))
        });
        let file = pass.review.entries.get(USERS).and_then(|text| UserFile::parse(text.as_bytes()).ok());
        pass.review.fact.script_warning = file.and_then(|file| Users::default().with_file(&file, None).script_warning());
    }
    if let Some(SecretKeyReference { name, key }) = password_of(cluster)
        && !secrets.get(name).is_some_and(|(entries, _)| entries.contains_key(key))
    {
        let message =
            format!("spec.auth.passwordSecretRef needs the Secret {name} with the entry {key}: create it; no pod is changed until then");
        pass.review.fact.problems.push((ErrorClass::SecretMissing, message));
        pass.review.fact.is_incomplete = true;
    }
    pass.take_mirrors();
    pass.finish()
}

struct Pass<'a> {
    cluster: &'a KVCluster,
    names: Names,
    secrets: &'a Secrets,
    mounted: &'a Entries,
    in_use: &'a BTreeMap<String, Vec<String>>,
    now: Timestamp,
    /// Secrets of which a part is rejected or on its way. Several fields may name the same one.
    pending: BTreeSet<String>,
    review: Review,
}

impl Pass<'_> {
    fn take_tls(&mut self, tls: &ClientTls) {
        let now = self.now;
        // Also beside `secretRef`, so that taking that back needs no overlap.
        self.carry_over(&[CA, authority::PUBLISHED]);
        let announced: Vec<String> =
            pods(self.cluster).iter().filter_map(|(pod, _)| self.cluster.spec.service.announced_host(pod)).collect();
        let declared = [tls.names.as_slice(), &announced].concat();
        match (check::names(&declared), &tls.secret_ref) {
            (Err(message), _) => {
                self.keep(&[CERTIFICATE, KEY]);
                self.review.fact.problems.push((ErrorClass::InvalidCertificate, message));
            }
            (Ok(()), None) => self.issue(tls, declared),
            (Ok(()), Some(given)) => {
                let names = if declared.is_empty() { vec![self.names.service_host(), self.names.host("*")] } else { declared };
                let check = |[chain, key]: [&str; 2]| check::certificate(chain, key, &names, now);
                self.take(("spec.tls.secretRef", given), [(CERTIFICATE, CERTIFICATE), (KEY, KEY)], ErrorClass::InvalidCertificate, check);
            }
        }
        if let Some(given) = &tls.client_ca_secret_ref {
            let check = |[pem]: [&str; 1]| check::authorities(pem);
            self.take(("spec.tls.clientCASecretRef", given), [(CA, CLIENT_CA)], ErrorClass::InvalidCertificate, check);
        }
        let Some(validity) = self.review.entries.get(CERTIFICATE).and_then(|chain| check::Validity::of(chain)) else { return };
        self.review.fact.expires = Some(validity.end);
        if validity.ends_soon(now) {
            let message = format!("the certificate of the client ports is valid only until {}: renew it", validity.end);
            self.review.fact.problems.push((ErrorClass::CertificateExpiring, message));
        }
    }

    /// Copies entries of a Secret to their mounted names if they pass a check, and keeps the mounted ones otherwise.
    fn take<const N: usize>(
        &mut self,
        (field, Reference { name }): (&str, &Reference),
        entries: [(&str, &str); N],
        class: ErrorClass,
        check: impl FnOnce([&str; N]) -> Result<(), String>,
    ) {
        let (from, to) = (entries.map(|(from, _)| from), entries.map(|(_, to)| to));
        self.keep(&to);
        let secret = self.secrets.get(name);
        let texts = from.map(|key| secret.and_then(|(entries, _)| entries.get(key)).map_or("", String::as_str));
        let checked = match secret {
            None => Err((ErrorClass::SecretMissing, format!("does not exist: create it with {}", from.join(" and ")))),
            Some(_) if texts.contains(&"") => Err((
                ErrorClass::SecretMissing,
                format!("has nothing in {}, or text in another encoding: fill it in, as UTF-8", from.join(" or ")),
            )),
            Some((_, version)) => check(texts).map(|()| version).map_err(|reason| (class, format!("is rejected: {reason}"))),
        };
        match checked {
            Ok(version) => {
                self.review.entries.extend(to.map(str::to_owned).into_iter().zip(texts.map(str::to_owned)));
                self.review.fact.loaded.insert(name.clone(), version.clone());
                self.pending.extend((self.in_use.is_empty() || !self.late(to[0]).is_empty()).then(|| name.clone()));
            }
            Err((class, what)) => {
                let meanwhile =
                    if self.mounted.contains_key(to[0]) { "nodes keep the previous version" } else { "no pod is changed until then" };
                self.review.fact.problems.push((class, format!("the Secret {name} of {field} {what}; {meanwhile}")));
                self.pending.insert(name.clone());
            }
        }
    }

    /// Carries over mounted entries without which a node does not start.
    fn keep(&mut self, keys: &[&str]) {
        self.review.fact.is_incomplete |= keys.iter().any(|key| !self.mounted.contains_key(*key));
        self.carry_over(keys);
    }

    fn carry_over(&mut self, keys: &[&str]) {
        self.review.entries.extend(keys.iter().filter_map(|key| Some(((*key).to_owned(), self.mounted.get(*key)?.clone()))));
    }

    /// The pods that do not use an entry as it shall be.
    fn late(&self, key: &str) -> Vec<String> {
        let Some(wanted) = self.review.entries.get(key).map(|text| digest(text)) else { return Vec::new() };
        self.in_use.iter().filter(|(_, digests)| !digests.contains(&wanted)).map(|(pod, _)| pod.clone()).collect()
    }

    fn finish(mut self) -> Review {
        self.review.fact.late = [CERTIFICATE, CLIENT_CA, USERS].into_iter().flat_map(|key| self.late(key)).collect();
        let Review { fact, entries, generate } = &mut self.review;
        fact.loaded.retain(|name, _| !self.pending.contains(name));
        let mut undeclared = self.mounted.iter().filter(|(key, _)| !entries.contains_key(*key)).map(|(_, text)| digest(text));
        if fact.is_incomplete || undeclared.any(|old| self.in_use.values().any(|digests| digests.contains(&old))) {
            // A pod with the old configuration does not start without it.
            *entries = self.mounted.clone().into_iter().chain(std::mem::take(entries)).collect();
        }
        fact.is_outdated = generate.is_some() || entries != self.mounted;
        self.review
    }
}
