//! The Secrets of mirrors: the passwords that the operator makes for their logins to this cluster, and those that `mirror` names.

use super::{Generate, Pass, digest};
use crate::certificates::{CA, Entries};
use rustls::crypto::aws_lc_rs::default_provider;
use strata_crds::{KVCluster, Mirror};

/// The Secrets of other people that a mirror mounts, each with the entry that it must have, if any.
pub(super) fn referenced<'a>(cluster: &'a KVCluster, mirror: &'a Mirror) -> impl Iterator<Item = (&'a String, Option<&'a str>)> {
    let password = mirror.secret_ref.as_ref().map(|secret| (&secret.name, Some(&secret.key[..])));
    let remote = mirror.tls.as_ref().and_then(|tls| Some((&tls.secret_ref.as_ref()?.name, None)));
    let local = cluster.spec.tls.as_ref().and_then(|tls| match mirror.local.as_ref().and_then(|local| local.tls_secret_ref.as_ref()) {
        Some(secret) => Some((&secret.name, None)),
        None => Some((&tls.secret_ref.as_ref()?.name, Some(CA))),
    });
    [password, remote, local].into_iter().flatten()
}

/// A password for each mirror, by table. Those that exist stay.
pub(super) fn passwords(cluster: &KVCluster, known: Option<&Entries>) -> Entries {
    let new = || {
        let mut bytes = [0; 24];
        default_provider().secure_random.fill(&mut bytes).expect("the operating system has random bytes");
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    };
    cluster.spec.mirrors().map(|(table, _)| (table.to_owned(), password(known, table).map_or_else(new, str::to_owned))).collect()
}

fn password<'a>(known: Option<&'a Entries>, table: &str) -> Option<&'a str> {
    Some(known?.get(table)?.trim_end_matches(['\r', '\n'])).filter(|text| !text.is_empty())
}

impl Pass<'_> {
    pub(super) fn take_mirrors(&mut self) {
        let known = self.secrets.get(&self.names.mirror_logins()).map(|(entries, _)| entries);
        for (table, mirror) in self.cluster.spec.mirrors() {
            match password(known, table) {
                Some(password) => drop(self.review.fact.mirror_passwords.insert(table.to_owned(), digest(password))),
                None => self.review.generate = self.review.generate.take().or(Some(Generate::MirrorPasswords)),
            }
            let problem = self.missing_for(mirror);
            self.review.fact.mirror_problems.extend(problem.map(|message| (table.to_owned(), message)));
        }
    }

    /// What keeps the pod of a mirror from starting or connecting.
    fn missing_for(&self, mirror: &Mirror) -> Option<String> {
        let wants_certificate = self.cluster.spec.tls.as_ref().is_some_and(|tls| tls.client_ca_secret_ref.is_some());
        if wants_certificate && mirror.local.as_ref().is_none_or(|local| local.tls_secret_ref.is_none()) {
            return Some("spec.tls.clientCASecretRef demands a client certificate of the mirror: set mirror.local.tlsSecretRef".to_owned());
        }
        referenced(self.cluster, mirror).find_map(|(name, key)| {
            let Some((entries, _)) = self.secrets.get(name) else { return Some(format!("the mirror needs the Secret {name}: create it")) };
            let key = key.filter(|key| entries.get(*key).is_none_or(String::is_empty))?;
            Some(format!("the mirror needs the entry {key} of the Secret {name}: add it, as UTF-8"))
        })
    }
}
