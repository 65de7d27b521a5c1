//! Which bucket a program means that is no node: named by flags, by a node's configuration, or by both.

use crate::config::{self, Config, ConfigError, EncryptionKind};
use clap::Args;
use std::path::PathBuf;

/// A path in a bucket, and who may ask for it.
#[derive(Args, Clone, Default, PartialEq)]
pub struct BucketArguments {
    /// Configuration file of a node, whose section [archive] is used; the flags below override its keys.
    #[arg(long)]
    config: Option<PathBuf>,
    /// URL of the S3 server, such as https://s3.eu-central-1.amazonaws.com.
    #[arg(long, required_unless_present = "config")]
    endpoint: Option<String>,
    /// Region that requests are signed for. Default: us-east-1.
    #[arg(long)]
    region: Option<String>,
    /// The bucket.
    #[arg(long, required_unless_present = "config")]
    bucket: Option<String>,
    /// Path of the cluster in the bucket, such as shop/orders.
    #[arg(long, required_unless_present = "config")]
    path: Option<String>,
    /// File with the access key id. Not needed with --role-arn or --ambient-credentials.
    #[arg(long, required_unless_present_any = ["config", "role_arn", "ambient_credentials"])]
    access_key_id_file: Option<PathBuf>,
    /// File with the secret access key.
    #[arg(long, required_unless_present_any = ["config", "role_arn", "ambient_credentials"])]
    secret_access_key_file: Option<PathBuf>,
    /// File with the session token of a temporary access key.
    #[arg(long)]
    session_token_file: Option<PathBuf>,
    /// Role to assume with the token of --web-identity-token-file.
    #[arg(long)]
    role_arn: Option<String>,
    /// File with an OpenID Connect token, such as that of a ServiceAccount.
    #[arg(long)]
    web_identity_token_file: Option<PathBuf>,
    /// URL of the STS server that gets this token. Default: Amazon's for the region.
    #[arg(long)]
    sts_endpoint: Option<String>,
    /// Use the default chain of the AWS SDK: AWS_ variables, a profile, IRSA, EKS Pod Identity, the instance's role.
    #[arg(long)]
    ambient_credentials: bool,
    /// File with the PEM certificates that servers are checked against. Default: those of the system.
    #[arg(long)]
    ca_file: Option<PathBuf>,
    /// Put the bucket into the host name of URLs, and not into the path.
    #[arg(long)]
    virtual_host: bool,
    /// Send multipart uploads with Content-MD5, without trying CRC-32 first.
    #[arg(long)]
    omit_multipart_checksums: bool,
    /// Server-side encryption that uploads ask for. Default: that of the bucket.
    #[arg(long, ignore_case = true)]
    encryption: Option<EncryptionKind>,
    /// Id or ARN of the key for --encryption kms. Default: the store's default key.
    #[arg(long)]
    kms_key_id: Option<String>,
    /// Whether SSE-KMS uses an S3 Bucket Key, which saves KMS requests. Default: yes, unless the store denies it.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    bucket_key: Option<bool>,
}

/// Arguments that name no bucket.
#[derive(Debug, thiserror::Error)]
pub enum NoBucket {
    /// The configuration cannot be read.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A setting is missing or makes no sense.
    #[error("{0}")]
    Settings(String),
}

impl BucketArguments {
    /// Whether no flag is given, for a program that needs no bucket.
    pub fn is_empty(&self) -> bool {
        *self == BucketArguments::default()
    }

    /// The value of `--path`.
    pub fn path(&self) -> Option<&str> {
        self.path.as_deref()
    }

    /// The bucket with a path in it, for a program whose flags are all optional. It reads no variables.
    pub fn settings_at(&self, path: &str) -> Result<config::Archive, NoBucket> {
        let has_credentials = self.access_key_id_file.is_some() || self.role_arn.is_some() || self.ambient_credentials;
        let keys = "--access-key-id-file and --secret-access-key-file, or --role-arn, or --ambient-credentials";
        let needed = [(self.endpoint.is_some(), "--endpoint"), (self.bucket.is_some(), "--bucket"), (has_credentials, keys)];
        if let Some((_, flag)) = needed.into_iter().find(|(is_given, _)| !is_given && self.config.is_none()) {
            return Err(NoBucket::Settings(format!("cannot reach {path} without {flag}: add that")));
        }
        BucketArguments { path: Some(path.to_owned()), ..self.clone() }.settings(std::iter::empty())
    }

    /// Likewise for a program that takes `s3://BUCKET/KEY` in place of `--bucket` and `--path`. Only the server and the credentials count.
    pub fn settings_in(&self, bucket: &str) -> Result<config::Archive, NoBucket> {
        if self.bucket.is_some() || self.path.is_some() {
            return Err(NoBucket::Settings("--bucket and --path have no use here: write s3://BUCKET/KEY in place of a file".to_owned()));
        }
        BucketArguments { bucket: Some(bucket.to_owned()), ..self.clone() }.settings_at("s3")
    }

    /// The bucket that is meant: the configuration's, with what flags replace.
    pub fn settings(&self, variables: impl Iterator<Item = (String, String)>) -> Result<config::Archive, NoBucket> {
        let base = match &self.config {
            Some(file) => {
                let archive = Config::load(file, variables)?.archive;
                let none = || {
                    format!("{}: there is no section [archive]: nothing is archived; add it, or name the bucket by flags", file.display())
                };
                Some(archive.ok_or_else(none).map_err(NoBucket::Settings)?)
            }
            None => None,
        };
        let base = base.unwrap_or_default();
        let settings = config::Archive {
            endpoint: self.endpoint.clone().unwrap_or(base.endpoint),
            region: self.region.clone().unwrap_or(base.region),
            bucket: self.bucket.clone().unwrap_or(base.bucket),
            path: self.path.clone().unwrap_or(base.path),
            access_key_id_file: self.access_key_id_file.clone().or(base.access_key_id_file),
            secret_access_key_file: self.secret_access_key_file.clone().or(base.secret_access_key_file),
            session_token_file: self.session_token_file.clone().or(base.session_token_file),
            role_arn: self.role_arn.clone().or(base.role_arn),
            web_identity_token_file: self.web_identity_token_file.clone().or(base.web_identity_token_file),
            sts_endpoint: self.sts_endpoint.clone().or(base.sts_endpoint),
            ambient_credentials: self.ambient_credentials || base.ambient_credentials,
            ca_file: self.ca_file.clone().or(base.ca_file),
            virtual_host: self.virtual_host || base.virtual_host,
            omit_multipart_checksums: self.omit_multipart_checksums || base.omit_multipart_checksums,
            encryption: self.encryption.or(base.encryption),
            kms_key_id: self.kms_key_id.clone().or(base.kms_key_id),
            bucket_key: self.bucket_key.or(base.bucket_key),
            ..base
        };
        settings.check().map_err(NoBucket::Settings)?;
        Ok(settings)
    }
}
