//! `KVObjectStore`: a bucket, and how to reach it.

use crate::{Condition, Problem, Reference};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{CustomResource, KubeSchema, core::Rule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An S3 bucket and how to reach it, for the archives of clusters. KVClusters and KVRestores refer to it.
///
/// To rotate the credentials, change the Secret. Nodes read it from mounted files, which Kubernetes updates within about a minute, and need no
/// restart. New credentials are not tested first: keep the old ones valid until all nodes have the new ones. When this object changes, the
/// operator tests it, and then restarts the nodes one by one.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "strata.dev",
    version = "v1alpha1",
    kind = "KVObjectStore",
    namespaced,
    status = "KVObjectStoreStatus",
    derive = "PartialEq",
    shortname = "kvos",
    category = "strata",
    doc = "An S3 bucket and how to reach it.",
    printcolumn(name = "Ready", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].status"#),
    printcolumn(name = "Reason", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].reason"#),
    printcolumn(name = "Bucket", type_ = "string", json_path = ".spec.bucket"),
    printcolumn(name = "Probed", type_ = "date", json_path = ".status.probedAt"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Message", type_ = "string", priority = "1", json_path = r#".status.conditions[?(@.type=="Ready")].message"#)
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = has_one_identity(), validation = has_region_for_sts())]
pub struct KVObjectStoreSpec {
    /// Name of the bucket, which must exist. Immutable.
    #[schemars(length(min = 1, max = 63))]
    #[x_kube(validation = Rule::new("self == oldSelf")
        .message("spec.bucket cannot be changed: clusters would lose sight of their archive; create another KVObjectStore"))]
    pub bucket: String,
    /// URL of the S3 server, such as `https://s3.example.com`. Default: Amazon's for the region.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    #[x_kube(validation = Rule::new("self.matches('^https?://[^/]+/?$')")
        .message("spec.endpoint is not an endpoint: write http:// or https:// and a host without a path, such as https://s3.example.com"))]
    pub endpoint: Option<String>,
    /// Region that requests are signed for. Stores without regions accept the default. Default: us-east-1.
    #[serde(default = "default_region")]
    #[schemars(length(min = 1, max = 63))]
    pub region: String,
    /// Whether URLs have the bucket in the path. If false, it is part of the host name (virtual-host addressing). Default: true.
    #[serde(default = "default_path_style")]
    pub path_style: bool,
    /// Secret with the entries `accessKeyID` and `secretAccessKey`. Set either this, `webIdentity` or `ambientCredentials`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_secret_ref: Option<Reference>,
    /// Whether the access key of `credentialsSecretRef` is temporary. If so, the Secret needs a third entry, `sessionToken`. Default: false.
    #[serde(default)]
    pub session_token: bool,
    /// A role that is assumed with the token of a ServiceAccount, as with IAM roles for service accounts (IRSA).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web_identity: Option<WebIdentity>,
    /// Whether the nodes and the operator each use the credentials of their own pod or machine: EKS Pod Identity, or the instance's role. The operator's
    /// chart must list the bucket in `s3.ambientBuckets`. Default: false.
    #[serde(default)]
    pub ambient_credentials: bool,
    /// Secret whose entry `ca.crt` has the PEM certificates that `endpoint` and `webIdentity.stsEndpoint` are checked against. Default: the public
    /// certificate authorities.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret_ref: Option<Reference>,
    /// Server-side encryption of new objects. Existing objects stay as they are. Default: that of the bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,
}

fn has_one_identity() -> Rule {
    Rule::new("[has(self.credentialsSecretRef), has(self.webIdentity), self.ambientCredentials].exists_one(given, given)")
        .message("spec needs exactly one kind of credentials: set credentialsSecretRef, webIdentity or ambientCredentials")
}

/// The region becomes part of the host name that gets a token for Amazon.
fn has_region_for_sts() -> Rule {
    Rule::new("!has(self.webIdentity) || has(self.webIdentity.stsEndpoint) || self.region.matches('^[a-z]+(-[a-z]+)+-[0-9]+$')")
        .message("spec.region is not a region of Amazon: write one such as eu-central-1, or set spec.webIdentity.stsEndpoint")
        .field_path(".region")
}

/// A role, and the ServiceAccount that it trusts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WebIdentity {
    /// The role, such as `arn:aws:iam::111122223333:role/strata`.
    #[serde(rename = "roleARN")]
    #[schemars(length(max = 2_048), regex(pattern = "^arn:[!-~]+$"))]
    pub role_arn: String,
    /// ServiceAccount of this namespace. The nodes run as it, and the operator requests tokens for it. The operator's chart must list the name in
    /// `s3.serviceAccounts`.
    #[schemars(length(max = 253), regex(pattern = "^[a-z0-9][-a-z0-9.]*$"))]
    pub service_account_name: String,
    /// URL of the STS server, such as `https://sts.example.com`, which is also the audience of the tokens. Default: Amazon's for the region, with the
    /// audience `sts.amazonaws.com`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512), regex(pattern = "^https?://[!-~]+$"))]
    pub sts_endpoint: Option<String>,
}

impl WebIdentity {
    /// The audience of tokens. It is not a setting, so that no server can be sent a token that another one accepts.
    pub fn audience(&self) -> &str {
        self.sts_endpoint.as_deref().unwrap_or("sts.amazonaws.com")
    }
}

/// Server-side encryption.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[x_kube(validation = Rule::new("!has(self.kmsKeyID) || self.type == 'SSE-KMS'")
    .message("spec.encryption.kmsKeyID is for SSE-KMS: set spec.encryption.type to SSE-KMS, or remove the key"))]
pub struct Encryption {
    /// Who keeps the keys: the store, or a key management service.
    #[serde(rename = "type")]
    pub kind: EncryptionKind,
    /// Id or ARN of the key for SSE-KMS. Default: the store's default key.
    #[serde(rename = "kmsKeyID", default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2_048), regex(pattern = "^[!-~]+$"))]
    pub kms_key_id: Option<String>,
}

/// Who keeps the keys of server-side encryption.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum EncryptionKind {
    /// The store.
    #[serde(rename = "SSE-S3")]
    S3,
    /// A key management service.
    #[serde(rename = "SSE-KMS")]
    Kms,
}

/// State of a bucket. The operator tests it every 30 seconds by writing, reading, listing and deleting a small object.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KVObjectStoreStatus {
    /// The `metadata.generation` that this status describes.
    pub observed_generation: i64,
    /// The last spec that passed a test, as JSON. Nodes keep using it while a newer spec fails the test.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verified_spec: Option<String>,
    /// Time of the last test.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub probed_at: Option<Time>,
    /// The `metadata.resourceVersion` of each Secret that the last test used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials_version: Option<String>,
    /// Why the last test failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<Problem>,
    /// The condition `Ready`.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

fn default_region() -> String {
    "us-east-1".to_owned()
}

fn default_path_style() -> bool {
    true
}
