//! Reads the Secrets of a cluster: those that the operator writes, and those that its spec names.

use crate::{
    access::{self, Review, Secrets},
    certificates::Entries,
    error::Error,
    names::Names,
    observation::Observation,
    ownership,
    places::started_pods,
    reader::Reader,
};
use std::collections::BTreeMap;
use strata_crds::{KVCluster, SecretKeyReference};

/// A Secret that the operator writes, and its version. Somebody else's of that name counts as missing, and is noted as foreign.
pub(super) async fn own(reader: Reader<'_>, seen: &mut Observation, name: String) -> Result<Option<(Entries, String)>, Error> {
    let Some(secret) = reader.own_secret(&name).await? else { return Ok(None) };
    if ownership::is_ours(&Names::of(&seen.cluster), &secret.metadata) {
        return Ok(Some(secret.versioned()));
    }
    seen.foreign.insert(("Secret".to_owned(), name));
    Ok(None)
}

/// The Secrets of the client ports, and what follows from them.
pub(super) async fn review_access(reader: Reader<'_>, seen: &mut Observation) -> Result<(Secrets, Review), Error> {
    let (mut secrets, names) = (Secrets::new(), Names::of(&seen.cluster));
    let issues_certificate = seen.cluster.spec.tls.as_ref().is_some_and(|tls| tls.secret_ref.is_none());
    for name in access::secrets(&seen.cluster) {
        let is_own = [names.access(), names.mirror_logins()].contains(&name) || (issues_certificate && name == names.tls_authority());
        let secret =
            if is_own { own(reader, seen, name.clone()).await? } else { reader.secret(&name).await?.map(|secret| secret.versioned()) };
        secrets.extend(secret.map(|secret| (name, secret)));
    }
    if !access::is_declared(&seen.cluster) {
        // It is read only to be emptied.
        seen.foreign.remove(&("Secret".to_owned(), names.access()));
    }
    let files = |pod: &String| seen.reports.get(pod).map(|report| report.trust.client_files.clone()).unwrap_or_default();
    let in_use = started_pods(seen).map(|pod| (pod.clone(), files(&pod))).collect();
    let review = access::review(&seen.cluster, &secrets, &in_use, seen.now);
    seen.access = review.fact.clone();
    Ok((secrets, review))
}

/// Only their hashes go on, into decisions and orders.
pub(super) async fn table_passwords(reader: Reader<'_>, cluster: &KVCluster) -> Result<BTreeMap<String, Result<String, String>>, Error> {
    let mut hashes = BTreeMap::new();
    for table in &cluster.spec.tables {
        let Some(SecretKeyReference { name, key }) = &table.password_secret_ref else { continue };
        let secret = reader.secret(name).await?;
        let password = secret.as_ref().and_then(|secret| secret.entries.get(key)).map(|text| text.trim_end_matches(['\r', '\n']));
        let hash = password.filter(|text| !text.is_empty()).map(access::digest);
        let missing = || format!("the password of table {} is missing: create the Secret {name} with the entry {key}", table.name);
        hashes.insert(table.name.clone(), hash.ok_or_else(missing));
    }
    Ok(hashes)
}
