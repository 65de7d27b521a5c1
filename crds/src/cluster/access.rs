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
    /// Secret whose entry `users.acl` lists users as Redis's ACL file does: `user NAME RULE…` on each line. The user `default` is disabled unless it is
    /// listed there or has `passwordSecretRef`.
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
    /// Secret with the certificate of the nodes in `tls.crt` and its key in `tls.key`, as cert-manager writes it. Default: the operator issues one, and
    /// publishes its authority in the ConfigMap `NAME-tls-ca`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<Reference>,
    /// DNS names or IP addresses that clients connect to. The operator adds them to the certificate that it issues. A certificate from
    /// `secretRef` must be valid for all of them or, if none are listed, for `NAME.NAMESPACE.svc` and `*.NAME-nodes.NAMESPACE.svc`.
    #[serde(default)]
    #[schemars(length(max = 64), inner(length(min = 1, max = 253)))]
    pub names: Vec<String>,
    /// Secret whose entry `ca.crt` lists certificate authorities. A client that uses TLS must show a certificate of one of them, and still authenticates
    /// as `spec.auth` says. Default: none, clients need no certificate.
    #[serde(default, rename = "clientCASecretRef", skip_serializing_if = "Option::is_none")]
    pub client_ca_secret_ref: Option<Reference>,
    /// Delay between publishing a new certificate authority in the ConfigMap and using it on the nodes. Clients must reload the ConfigMap
    /// within this time.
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
    /// Maps each Secret of `spec.tls` and `spec.auth.usersSecretRef` to the resourceVersion that all nodes have loaded. A Secret is not
    /// listed while its latest change is being rolled out or is rejected.
    pub loaded: BTreeMap<String, String>,
}
