//! Who gets in on the client ports: passwords, users and TLS.

use crate::{Period, Reference, SecretKeyReference, quantity::is_period};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Authentication of clients. Adding or removing a reference restarts the nodes one by one; changing what a Secret holds restarts nothing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.passwordSecretRef) || has(self.usersSecretRef)")
    .message("spec.auth is empty and would protect nothing: set passwordSecretRef or usersSecretRef"))]
pub struct Auth {
    /// Secret entry with the password of the user `default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_secret_ref: Option<SecretKeyReference>,
    /// Secret that lists users in its entry `users.acl`. The format is that of a Redis ACL file, with one `user NAME RULE…` per line. The
    /// user `default` is disabled, unless `users.acl` lists it or `passwordSecretRef` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub users_secret_ref: Option<Reference>,
}

/// TLS on the client ports 6379 and 6380.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClientTls {
    /// Whether clients must use TLS. A change restarts the nodes one by one. Default: Required.
    #[serde(default)]
    pub mode: TlsMode,
    /// Secret with the server certificate in `tls.crt` and its private key in `tls.key`. A Secret written by cert-manager has this format.
    /// By default, the operator issues the certificate, and publishes the CA certificate in the ConfigMap `NAME-tls-ca`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<Reference>,
    /// DNS names or IP addresses that clients connect to. The operator adds them to the certificate that it issues. If you supply your own
    /// certificate in `secretRef`, it must be valid for all these names, and for the hosts of `spec.service.perNode.announcedHost`. If you
    /// set neither `names` nor `announcedHost`, it must be valid for `NAME.NAMESPACE.svc` and `*.NAME-nodes.NAMESPACE.svc`.
    #[serde(default)]
    #[schemars(length(max = 64), inner(length(min = 1, max = 253)))]
    pub names: Vec<String>,
    /// Secret with the CA certificates for verifying clients, in the entry `ca.crt`. A client that uses TLS must present a certificate
    /// signed by one of these CAs. The certificate does not replace the login that `spec.auth` requires. By default, clients need no
    /// certificate.
    #[serde(default, rename = "clientCASecretRef", skip_serializing_if = "Option::is_none")]
    pub client_ca_secret_ref: Option<Reference>,
    /// Time that clients get to trust a new CA when the operator replaces its CA. The operator publishes the new CA in the ConfigMap
    /// `NAME-tls-ca` at once, but the nodes keep their old certificate for this long. Clients must reload the ConfigMap within this time.
    /// Default: 720h.
    #[serde(default = "default_authority_overlap")]
    #[x_kube(validation = is_period("spec.tls.authorityOverlap"))]
    pub authority_overlap: Period,
}

fn default_authority_overlap() -> Period {
    Period("720h".to_owned())
}

/// Whether clients must use TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TlsMode {
    /// Clients without TLS are refused.
    #[default]
    Required,
    /// The same ports also accept clients without TLS. Use this while you move applications to TLS.
    Optional,
}

/// The certificate and the users of the client ports.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AccessStatus {
    /// When the certificate of the client ports expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_expires: Option<Time>,
    /// The resourceVersion that all nodes have loaded, for each Secret named in `spec.tls` or `spec.auth.usersSecretRef`. A Secret is
    /// missing from this map while its latest change has not reached all nodes, or if that change was rejected.
    pub loaded: BTreeMap<String, String>,
}
