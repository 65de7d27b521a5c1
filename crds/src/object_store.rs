//! `KVObjectStore`: a bucket, and how to reach it.

use crate::{Condition, Problem, Reference};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{CustomResource, KubeSchema, core::Rule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Connection settings for an S3 bucket in which clusters store their archives. KVClusters and KVRestores refer to this object.
///
/// To rotate the credentials, change the Secret. The nodes need no restart, because they read the Secret from mounted files, which
/// Kubernetes updates within about a minute. The operator does not test new credentials before the nodes use them. Keep the old credentials
/// valid until all nodes have the new ones. When you change the KVObjectStore itself, the operator tests the new settings, and then
/// restarts the nodes one by one.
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
    /// URL of the S3 server, such as `https://s3.example.com`. Default: the Amazon S3 endpoint of `region`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    #[x_kube(validation = Rule::new("self.matches('^https?://[^/]+/?$')")
        .message("spec.endpoint is not an endpoint: write http:// or https:// and a host without a path, such as https://s3.example.com"))]
    pub endpoint: Option<String>,
    /// Region that requests are signed for. If your S3 server has no regions, keep the default. Default: us-east-1.
    #[serde(default = "default_region")]
    #[schemars(length(min = 1, max = 63))]
    pub region: String,
    /// Whether to use path-style addressing, with the bucket name in the path of the URL. If false, the bucket name is part of the host
    /// name (virtual-host addressing). Default: true.
    #[serde(default = "default_path_style")]
    pub path_style: bool,
    /// Whether multipart uploads use Content-MD5 without trying CRC-32 first. Without this setting, they change to Content-MD5
    /// when the store refuses CRC-32 with status 400 or 501. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub omit_multipart_checksums: bool,
    /// Secret with the entries `accessKeyID` and `secretAccessKey`. Set exactly one of `credentialsSecretRef`, `webIdentity` and
    /// `ambientCredentials`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_secret_ref: Option<Reference>,
    /// Whether the access key of `credentialsSecretRef` is temporary. If so, the Secret needs a third entry, `sessionToken`. Default: false.
    #[serde(default)]
    pub session_token: bool,
    /// IAM role that the nodes and the operator assume by presenting a ServiceAccount token, as with IAM roles for service accounts (IRSA).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web_identity: Option<WebIdentity>,
    /// Whether the nodes and the operator use the AWS credentials of their own pod or machine, such as EKS Pod Identity or an instance
    /// role. The bucket must be listed in the value `s3.ambientBuckets` of the operator's Helm chart. Default: false.
    #[serde(default)]
    pub ambient_credentials: bool,
    /// Secret with CA certificates in PEM format, in the entry `ca.crt`. They are used to verify the TLS certificates of `endpoint` and
    /// `webIdentity.stsEndpoint`. Default: the public certificate authorities.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret_ref: Option<Reference>,
    /// Server-side encryption of new objects. Existing objects stay as they are. Default: the bucket's own encryption setting.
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
    /// ARN of the role, such as `arn:aws:iam::111122223333:role/strata`.
    #[serde(rename = "roleARN")]
    #[schemars(length(max = 2_048), regex(pattern = "^arn:[!-~]+$"))]
    pub role_arn: String,
    /// Name of a ServiceAccount in this namespace. The storage nodes run as this ServiceAccount, and the operator requests tokens for it.
    /// The name must be listed in the value `s3.serviceAccounts` of the operator's Helm chart.
    #[schemars(length(max = 253), regex(pattern = "^[a-z0-9][-a-z0-9.]*$"))]
    pub service_account_name: String,
    /// URL of the STS server, such as `https://sts.example.com`. This URL is also the audience of the ServiceAccount tokens. By default,
    /// the AWS STS endpoint of `region` is used, with the audience `sts.amazonaws.com`.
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
#[x_kube(validation = Rule::new("!has(self.bucketKey) || self.type == 'SSE-KMS'")
    .message("spec.encryption.bucketKey is for SSE-KMS: set spec.encryption.type to SSE-KMS, or remove bucketKey"))]
pub struct Encryption {
    /// Type of encryption. With `SSE-S3`, the object store manages the encryption keys. With `SSE-KMS`, a key management service does.
    #[serde(rename = "type")]
    pub kind: EncryptionKind,
    /// Id or ARN of the key for SSE-KMS. Default: the store's default key.
    #[serde(rename = "kmsKeyID", default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2_048), regex(pattern = "^[!-~]+$"))]
    pub kms_key_id: Option<String>,
    /// Whether SSE-KMS uses an S3 Bucket Key, which saves KMS requests. A policy that names the ARNs of objects denies it. By default,
    /// uploads ask for one, and follow the bucket's own setting if that is denied.
    #[serde(rename = "bucketKey", default, skip_serializing_if = "Option::is_none")]
    pub bucket_key: Option<bool>,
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

/// State of a bucket. The operator tests the bucket every 30 seconds by writing, reading, listing and deleting a small object.
/// It tests multipart uploads once for each spec. A bucket with versioning is written to once an hour, and otherwise only listed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KVObjectStoreStatus {
    /// The `metadata.generation` that this status describes.
    pub observed_generation: i64,
    /// The last spec that passed the operator's test of the bucket, as JSON. If a newer spec fails the test, the nodes keep using the spec
    /// stored here.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verified_spec: Option<String>,
    /// When the operator last tested the bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub probed_at: Option<Time>,
    /// The `metadata.resourceVersion` of each Secret that the last test used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials_version: Option<String>,
    /// Why the last test of the bucket failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<Problem>,
    /// The condition `Ready`, and `Versioned` for a bucket that keeps old versions of objects.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

fn default_region() -> String {
    "us-east-1".to_owned()
}

fn default_path_style() -> bool {
    true
}
