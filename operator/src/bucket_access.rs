//! With which identity the operator asks the bucket of a KVObjectStore.
//!
//! The author of a KVObjectStore chooses its servers, and must gain nothing that belongs to the operator or to another namespace:
//!
//! - Secrets and ServiceAccounts are those of the store's namespace. The operator's own token goes to no server that a store names.
//! - The audience of a token is the server that gets it.
//! - The operator's ambient credentials are used only for the buckets that its installation grants to the namespace.

use crate::{
    bucket::{self, ACCESS_KEY, Access, SECRET_KEY},
    certificates::Entries,
    origin::Trouble,
};
use kube::ResourceExt;
use std::{collections::BTreeMap, str::FromStr};
use strata_archive::{
    Place,
    store::{Credentials, Encryption, S3Options, Source, WebIdentity},
};
use strata_crds::{EncryptionKind, ErrorClass, KVObjectStore, KVObjectStoreSpec, Reference};

/// The entry of the credentials' Secret with the session token.
pub const SESSION_TOKEN: &str = "sessionToken";
/// The entry of the CA's Secret.
pub const CA: &str = "ca.crt";

/// A bucket that the operator may ask with its ambient credentials on behalf of a namespace: `NAMESPACE=ENDPOINT/BUCKET`.
#[derive(Clone, Debug)]
pub struct Grant {
    namespace: String,
    place: Place,
}

impl FromStr for Grant {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Grant, Self::Err> {
        let parts = text.split_once('=').and_then(|(namespace, url)| Some((namespace, url.rsplit_once('/')?)));
        let (namespace, (store, bucket)) =
            parts.filter(|(_, (store, _))| store.contains("://")).ok_or("write NAMESPACE=ENDPOINT/BUCKET")?;
        Ok(Grant {
            namespace: namespace.to_owned(),
            place: Place { store: store.trim_end_matches('/').to_owned(), bucket: bucket.to_owned() },
        })
    }
}

/// What was read from Kubernetes for a KVObjectStore.
#[derive(Default)]
pub struct Found {
    /// The Secrets that exist, by name: entries and version.
    pub secrets: BTreeMap<String, (Entries, String)>,
    /// The role with its token, or why there is no token; `None` without `spec.webIdentity`.
    pub role: Option<Result<WebIdentity, Trouble>>,
}

/// How to ask a bucket, or why it cannot be asked.
pub fn decide(spec: &KVObjectStoreSpec, found: &Found, namespace: &str, grants: &[Grant]) -> Result<Access, Trouble> {
    let entry = |Reference { name }: &Reference, key: &str| {
        let missing = |what: String| (ErrorClass::SecretMissing, format!("the Secret {name} {what}"));
        let (entries, _) =
            found.secrets.get(name).ok_or_else(|| missing("does not exist: create it, or correct the reference".to_owned()))?;
        entries
            .get(key)
            .filter(|text| !text.trim().is_empty())
            .map(Source::given)
            .ok_or_else(|| missing(format!("lacks {key}: add it, as UTF-8")))
    };
    let place = bucket::place(spec);
    let granted: Vec<Place> = grants.iter().filter(|grant| grant.namespace == namespace).map(|grant| grant.place.clone()).collect();
    let credentials = match (&spec.credentials_secret_ref, &found.role) {
        (Some(secret), _) => Credentials::Keys {
            access_key_id: entry(secret, ACCESS_KEY)?,
            secret_access_key: entry(secret, SECRET_KEY)?,
            session_token: spec.session_token.then(|| entry(secret, SESSION_TOKEN)).transpose()?,
        },
        (None, Some(role)) => Credentials::WebIdentity(role.clone()?),
        (None, None) if granted.contains(&place) => Credentials::Ambient,
        (None, None) => {
            let grant = format!("{{namespace: {namespace}, endpoint: {}, bucket: {}}}", place.store, place.bucket);
            let message = format!("the operator may not use its own credentials here: add {grant} to s3.ambientBuckets of its chart");
            return Err((ErrorClass::AccessDenied, message));
        }
    };
    let encryption = spec.encryption.as_ref().map(|encryption| match encryption.kind {
        EncryptionKind::S3 => Encryption::S3,
        EncryptionKind::Kms => Encryption::Kms(encryption.kms_key_id.clone()),
    });
    let ca = spec.ca_secret_ref.as_ref().map(|secret| entry(secret, CA)).transpose()?;
    let version = found.secrets.values().map(|(_, version)| version.as_str()).collect::<Vec<_>>().join(",");
    let options = S3Options {
        ca,
        is_virtual_host: !spec.path_style,
        encryption,
        bucket_key: spec.encryption.as_ref().and_then(|encryption| encryption.bucket_key),
        omits_multipart_checksums: spec.omit_multipart_checksums,
        object_bytes_max: Some(crate::limits::OBJECT_BYTES_MAX),
    };
    Ok(Access { place, region: spec.region.clone(), credentials, options, granted, version, source: None })
}

/// The last spec that passed a probe, if the store was changed since; and why the change does not pass, once it was probed.
pub fn unverified_change(store: &KVObjectStore) -> (Option<KVObjectStoreSpec>, Option<Trouble>) {
    let status = store.status.clone().unwrap_or_default();
    let verified = status.verified_spec.and_then(|text| serde_json::from_str(&text).ok()).filter(|spec| *spec != store.spec);
    let problem = status.problem.filter(|_| verified.is_some() && Some(status.observed_generation) == store.metadata.generation);
    let held = format!("nodes keep the previous settings of the KVObjectStore {}", store.name_any());
    (verified, problem.map(|problem| (problem.class, format!("{held}: {}", problem.message))))
}
