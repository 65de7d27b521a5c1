//! The operator's own certificate for the client ports. Its authority is not that of the nodes among themselves, which can be replaced within minutes:
//! nobody knows when clients have read a new one.
//!
//! ```text
//! there is no authority, or another one is wanted    make one
//! the published list lacks it                        add it; the certificate stays
//! spec.tls.authorityOverlap later                    issue the certificate by it
//! every node uses that one                           take the others off the list
//! ```

use super::{Pass, Review, Secrets, check};
use crate::{
    certificates::{self, CA, CERTIFICATE, Entries, KEY},
    names::{ANNOTATION_ROTATE_TLS, Names},
};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use std::time::Duration;
use strata_crds::{ClientTls, ErrorClass, KVCluster};

/// The mounted entry that says when the newest authority was added to the list; absent if no certificate came before it.
pub(super) const PUBLISHED: &str = "published";

/// The overlap ends so long before the certificate in use expires: its successor must reach the nodes.
const DELIVERY: Duration = Duration::from_secs(600);

/// What needs a new key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Generate {
    /// An authority.
    Authority,
    /// A certificate for these names.
    Certificate(Vec<String>),
    /// The passwords of mirrors.
    MirrorPasswords,
}

/// The Secret to write next: its name and its entries.
pub fn generate(cluster: &KVCluster, secrets: &Secrets, review: &Review, now: Timestamp) -> Result<(String, Entries), rcgen::Error> {
    let (names, mut entries) = (Names::of(cluster), review.entries.clone());
    match (&review.generate, secrets.get(&names.tls_authority())) {
        (None, _) => {}
        (Some(Generate::MirrorPasswords), _) => {
            let known = secrets.get(&names.mirror_logins()).map(|(entries, _)| entries);
            return Ok((names.mirror_logins(), super::mirror::passwords(cluster, known)));
        }
        (Some(Generate::Certificate(subjects)), Some((authority, _))) => {
            entries.extend(certificates::issue_for_clients(&names, authority, subjects.clone())?);
        }
        (Some(_), _) => {
            return Ok((
                names.tls_authority(),
                certificates::new_authority(&names, now, cluster.annotations().get(ANNOTATION_ROTATE_TLS))?,
            ));
        }
    }
    Ok((names.access(), entries))
}

impl Pass<'_> {
    /// Takes the next step of the table above.
    pub(super) fn issue(&mut self, tls: &ClientTls, declared: Vec<String>) {
        self.keep(&[CERTIFICATE, KEY]);
        self.review.fact.authorities = self.mounted.get(CA).cloned();
        let authority = self.secrets.get(&self.names.tls_authority()).map(|(entries, _)| entries);
        let known = certificates::facts(authority, Some(self.mounted), self.now);
        let wanted = self.cluster.annotations().get(ANNOTATION_ROTATE_TLS);
        let Some(authority) = authority.filter(|_| known.authority.is_some_and(|fact| !fact.is_due(wanted, self.now))) else {
            self.review.generate = Some(Generate::Authority);
            return;
        };
        let (listed, subjects) = (certificates::trust(authority, &self.review.entries), self.subjects(declared.clone()));
        let text = |key: &str| self.mounted.get(key).map_or("", String::as_str);
        let is_valid_for = |names: &[String]| check::certificate(text(CERTIFICATE), text(KEY), names, self.now).is_ok();
        let overlap = Duration::from_millis(tls.authority_overlap.millis().unwrap_or(u64::MAX));
        let published: Timestamp = text(PUBLISHED).parse().unwrap_or_default();
        let latest = check::Validity::of(text(CERTIFICATE)).map(|validity| validity.end - DELIVERY);
        let switches = published.checked_add(overlap).unwrap_or(Timestamp::MAX).min(latest.unwrap_or_default());
        let own = known.nodes.filter(|nodes| nodes.is_of_authority);
        if listed != self.review.entries {
            self.review.entries = listed;
            self.review.entries.extend(latest.map(|_| (PUBLISHED.to_owned(), self.now.to_string())));
        } else if own.is_none() && self.now < switches && is_valid_for(&[]) {
            self.review.fact.switches = Some(switches);
            if let Some(name) = declared.into_iter().find(|name| !is_valid_for(std::slice::from_ref(name))) {
                let remedy = "once clients trust the new authority, shorten spec.tls.authorityOverlap";
                let message = format!("the certificate of the client ports lacks {name} until {switches:.0}; {remedy}");
                self.review.fact.problems.push((ErrorClass::InvalidCertificate, message));
            }
        } else if own.is_none() || !is_valid_for(&subjects) {
            self.review.generate = Some(Generate::Certificate(subjects));
        } else if own.is_some_and(|own| own.trusted.len() > 1) && self.late(CERTIFICATE).is_empty() {
            self.review.entries = certificates::distrust_others(authority, &self.review.entries);
        }
    }

    /// Every name of the Service and the pods, those of `kubectl port-forward`, and the declared ones.
    fn subjects(&self, declared: Vec<String>) -> Vec<String> {
        let Names { cluster, namespace } = &self.names;
        let short = [cluster.clone(), format!("{cluster}.{namespace}"), "localhost".to_owned(), "127.0.0.1".to_owned()];
        let long = [self.names.service_host(), self.names.host("*")].map(|host| [format!("{host}.cluster.local"), host]);
        short.into_iter().chain(long.concat()).chain(declared).collect()
    }
}
