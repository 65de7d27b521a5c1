//! What nodes get of a KVObjectStore: one volume with keys, token and CA, and the settings that name its files.
//!
//! A Secret that is missing keeps no pod from serving what its disk holds: the archive says so instead.

use crate::{
    bucket::{ACCESS_KEY, SECRET_KEY},
    bucket_access::{CA, SESSION_TOKEN},
};
use k8s_openapi::api::core::v1::{
    KeyToPath, ProjectedVolumeSource, SecretProjection, SecretVolumeSource, ServiceAccountTokenProjection, Volume, VolumeProjection,
};
use strata_crds::{KVObjectStoreSpec, Reference};

/// The file with the ServiceAccount's token, which the kubelet renews.
const TOKEN: &str = "token";

/// Lines of the section `[archive]` or `[source]`. Only what is used is written: an older node rejects keys that it does not know.
pub(super) fn settings(store: &KVObjectStoreSpec, folder: &str) -> String {
    let file = |is_used: bool, name: &str| is_used.then(|| format!("\"{folder}/{name}\""));
    let text = |text: Option<&String>| text.map(|text| format!("{text:?}"));
    let switch = |is_on: bool| is_on.then(|| "true".to_owned());
    let (has_keys, role, encryption) = (store.credentials_secret_ref.is_some(), store.web_identity.as_ref(), store.encryption.as_ref());
    let settings = [
        ("access_key_id_file", file(has_keys, ACCESS_KEY)),
        ("secret_access_key_file", file(has_keys, SECRET_KEY)),
        ("session_token_file", file(has_keys && store.session_token, SESSION_TOKEN)),
        ("role_arn", text(role.map(|role| &role.role_arn))),
        ("web_identity_token_file", file(role.is_some(), TOKEN)),
        ("sts_endpoint", text(role.and_then(|role| role.sts_endpoint.as_ref()))),
        ("ambient_credentials", switch(store.ambient_credentials)),
        ("ca_file", file(store.ca_secret_ref.is_some(), CA)),
        ("virtual_host", switch(!store.path_style)),
        ("omit_multipart_checksums", switch(store.omit_multipart_checksums)),
        ("encryption", encryption.map(|encryption| format!("\"{:?}\"", encryption.kind))),
        ("kms_key_id", text(encryption.and_then(|encryption| encryption.kms_key_id.as_ref()))),
        ("bucket_key", encryption.and_then(|encryption| encryption.bucket_key).map(|is_on| is_on.to_string())),
    ];
    settings.into_iter().filter_map(|(key, value)| Some(format!("{key} = {}\n", value?))).collect()
}

/// The same settings as flags of a command-line tool, which are named after the keys.
pub(super) fn flags(store: &KVObjectStoreSpec, folder: &str) -> Vec<String> {
    let flag = |(key, value): (&str, &str)| match value {
        "true" => format!("--{}", key.replace('_', "-")),
        quoted => format!("--{}={}", key.replace('_', "-"), quoted.trim_matches('"')),
    };
    settings(store, folder).lines().filter_map(|line| line.split_once(" = ")).map(flag).collect()
}

pub(super) fn volume(store: &KVObjectStoreSpec, name: &str) -> Volume {
    let entries = |secret: &Reference, keys: &[&str]| {
        let items = keys.iter().map(|&key| KeyToPath { key: key.to_owned(), path: key.to_owned(), mode: None }).collect();
        SecretProjection { name: secret.name.clone(), optional: Some(true), items: Some(items) }
    };
    let keys: &[&str] = if store.session_token { &[ACCESS_KEY, SECRET_KEY, SESSION_TOKEN] } else { &[ACCESS_KEY, SECRET_KEY] };
    let keys = store.credentials_secret_ref.as_ref().map(|secret| entries(secret, keys));
    let volume = Volume { name: name.to_owned(), ..Volume::default() };
    match (keys, store.ca_secret_ref.as_ref().map(|secret| entries(secret, &[CA]))) {
        // As earlier operators made it: a projection would restart their pods.
        (Some(SecretProjection { name, optional, items }), None) => {
            Volume { secret: Some(SecretVolumeSource { secret_name: Some(name), optional, items, default_mode: None }), ..volume }
        }
        (keys, ca) => {
            let secrets = keys.into_iter().chain(ca).map(|secret| VolumeProjection { secret: Some(secret), ..VolumeProjection::default() });
            let token = store.web_identity.as_ref().map(|role| {
                let audience = Some(role.audience().to_owned());
                let token = ServiceAccountTokenProjection { audience, path: TOKEN.to_owned(), expiration_seconds: None };
                VolumeProjection { service_account_token: Some(token), ..VolumeProjection::default() }
            });
            Volume {
                projected: Some(ProjectedVolumeSource { sources: Some(secrets.chain(token).collect()), default_mode: None }),
                ..volume
            }
        }
    }
}
