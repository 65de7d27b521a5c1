//! Where the log archive and the checkpoints go, and how often.

use serde::Deserialize;
use std::path::PathBuf;
use strata_archive::{
    format::layout::Layout,
    store::{Credentials, Encryption, S3Options, Source, WebIdentity},
};

/// S3 bucket for the log archive and the checkpoints of the cluster. Without this section nothing is archived.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Archive {
    /// URL of the S3 server, such as `https://s3.eu-central-1.amazonaws.com` or `http://10.0.0.7:7070`. Required.
    pub endpoint: String,
    /// Region that requests are signed for. Servers without regions accept the default. Default: `us-east-1`.
    #[serde(default = "default_region")]
    pub region: String,
    /// Name of the bucket, which must exist. Required.
    pub bucket: String,
    /// Path in the bucket under which everything of the cluster is stored, such as `shop/orders`. Required.
    pub path: String,
    /// File with the access key id, read before each request. Set either this, `role_arn` or `ambient_credentials`. Default: none.
    pub access_key_id_file: Option<PathBuf>,
    /// File with the secret access key, read before each request. Default: none.
    pub secret_access_key_file: Option<PathBuf>,
    /// File with the session token of a temporary access key, read before each request. Default: none.
    pub session_token_file: Option<PathBuf>,
    /// Role to assume with the token in `web_identity_token_file`. Default: none.
    pub role_arn: Option<String>,
    /// File with an OpenID Connect token, read whenever the role is assumed. Default: none.
    pub web_identity_token_file: Option<PathBuf>,
    /// URL of the STS server that gets this token. Default: Amazon's for the region.
    pub sts_endpoint: Option<String>,
    /// Whether credentials come from the default chain of the AWS SDK: `AWS_` variables, a profile, EKS Pod Identity, the instance's role. Default: false.
    #[serde(default)]
    pub ambient_credentials: bool,
    /// File with the PEM certificates that `endpoint` and `sts_endpoint` are checked against, read before each request. Default: those of the system.
    pub ca_file: Option<PathBuf>,
    /// Whether URLs have the bucket in the host name and not in the path. Default: false.
    #[serde(default)]
    pub virtual_host: bool,
    /// Whether multipart uploads use Content-MD5 without trying CRC-32 first. Default: false.
    #[serde(default)]
    pub omit_multipart_checksums: bool,
    /// Server-side encryption that uploads ask for. Default: that of the bucket.
    pub encryption: Option<EncryptionKind>,
    /// Id or ARN of the key for SSE-KMS. Default: the store's default key.
    pub kms_key_id: Option<String>,
    /// Whether SSE-KMS uses an S3 Bucket Key, which saves KMS requests. Default: yes, unless the store denies it.
    pub bucket_key: Option<bool>,
    /// Longest time that committed entries are collected before they are uploaded, in milliseconds, 10 to 60000. They are uploaded earlier once they
    /// make 4 MiB. Default: 1000.
    #[serde(default = "default_flush_interval")]
    pub flush_interval_millis: u64,
    /// How much log that is not archived yet the node keeps, in bytes; at least `limits.log_bytes`. The node never keeps more than half of the volume
    /// for this. Default: 20 GiB.
    #[serde(default = "default_local_log_bound")]
    pub local_log_bound_bytes: u64,
    /// What happens when that limit is reached. Default: `KeepThenRefuseWrites`.
    #[serde(default)]
    pub on_store_down: OnStoreDown,
}

/// A second S3 store, with the archive that the cluster is restored from. The node only reads there, and sends these credentials nowhere else.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SourceStore {
    /// URL of the S3 server. Required.
    pub endpoint: String,
    /// Region that requests are signed for. Default: `us-east-1`.
    #[serde(default = "default_region")]
    pub region: String,
    /// Name of the bucket. If `archive.endpoint` is the same server, only this bucket is read with these credentials. Required.
    pub bucket: String,
    /// As `archive.access_key_id_file`. Default: none.
    pub access_key_id_file: Option<PathBuf>,
    /// As `archive.secret_access_key_file`. Default: none.
    pub secret_access_key_file: Option<PathBuf>,
    /// As `archive.session_token_file`. Default: none.
    pub session_token_file: Option<PathBuf>,
    /// As `archive.role_arn`. Default: none.
    pub role_arn: Option<String>,
    /// As `archive.web_identity_token_file`. Default: none.
    pub web_identity_token_file: Option<PathBuf>,
    /// As `archive.sts_endpoint`. Default: Amazon's for the region.
    pub sts_endpoint: Option<String>,
    /// As `archive.ambient_credentials`. Default: false.
    #[serde(default)]
    pub ambient_credentials: bool,
    /// As `archive.ca_file`. Default: those of the system.
    pub ca_file: Option<PathBuf>,
    /// As `archive.virtual_host`. Default: false.
    #[serde(default)]
    pub virtual_host: bool,
}

impl SourceStore {
    /// The settings of a client for this store. They have no path.
    pub fn settings(&self) -> Archive {
        let source = self.clone();
        Archive {
            endpoint: source.endpoint,
            region: source.region,
            bucket: source.bucket,
            access_key_id_file: source.access_key_id_file,
            secret_access_key_file: source.secret_access_key_file,
            session_token_file: source.session_token_file,
            role_arn: source.role_arn,
            web_identity_token_file: source.web_identity_token_file,
            sts_endpoint: source.sts_endpoint,
            ambient_credentials: source.ambient_credentials,
            ca_file: source.ca_file,
            virtual_host: source.virtual_host,
            ..Archive::default()
        }
    }

    /// What is wrong with it, naming the key and the remedy.
    pub(super) fn check(&self, has_archive: bool) -> Result<(), String> {
        if !has_archive {
            return Err("source is for restores, which need a bucket: add the section [archive], or remove [source]".to_owned());
        }
        self.settings().check_store().map_err(|message| message.replacen("archive", "source", 1))
    }
}

/// Who keeps the keys of server-side encryption.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, clap::ValueEnum)]
pub enum EncryptionKind {
    /// SSE-S3, with keys of the store.
    S3,
    /// SSE-KMS, with a key of a key management service.
    Kms,
}

/// What happens when the log that only the nodes have reaches its bound.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub enum OnStoreDown {
    /// Writes are rejected until the bucket accepts uploads again. The archive has no gaps.
    #[default]
    KeepThenRefuseWrites,
    /// Writes are accepted, and the oldest entries are dropped without being archived. The next checkpoint closes the gap.
    KeepThenDrop,
}

/// When checkpoints are made.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Checkpoint {
    /// Longest time between two checkpoints of a shard that was written to, in seconds, at most 30 days. With 0, checkpoints are only made for
    /// backups. Default: 21600.
    pub interval_seconds: u64,
}

impl Default for Checkpoint {
    fn default() -> Checkpoint {
        Checkpoint { interval_seconds: 21_600 }
    }
}

/// Moves values that nobody uses to the bucket of the archive, which is required. Keys, and values of up to 1 KiB, stay on the node.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tiering {
    /// Time after which a value that was neither written nor read is moved to the bucket, in seconds, at most 10 years. Required.
    pub cold_after_seconds: u64,
}

impl Tiering {
    /// What is wrong with it, naming the key and the remedy.
    pub(super) fn check(&self, has_archive: bool) -> Result<(), String> {
        const TEN_YEARS: u64 = 10 * 365 * 24 * 60 * 60;
        if !has_archive {
            return Err("tiering needs a bucket: add the section [archive], or remove [tiering]".to_owned());
        }
        if !(1..=TEN_YEARS).contains(&self.cold_after_seconds) {
            return Err(format!("tiering.cold_after_seconds is {}: choose between 1 and {TEN_YEARS}", self.cold_after_seconds));
        }
        Ok(())
    }
}

fn default_region() -> String {
    "us-east-1".to_owned()
}

const fn default_flush_interval() -> u64 {
    1_000
}

const fn default_local_log_bound() -> u64 {
    20 << 30
}

/// The defaults of the file; what is required there is empty.
impl Default for Archive {
    fn default() -> Archive {
        Archive {
            endpoint: String::new(),
            region: default_region(),
            bucket: String::new(),
            path: String::new(),
            access_key_id_file: None,
            secret_access_key_file: None,
            session_token_file: None,
            role_arn: None,
            web_identity_token_file: None,
            sts_endpoint: None,
            ambient_credentials: false,
            ca_file: None,
            virtual_host: false,
            omit_multipart_checksums: false,
            encryption: None,
            kms_key_id: None,
            bucket_key: None,
            flush_interval_millis: default_flush_interval(),
            local_log_bound_bytes: default_local_log_bound(),
            on_store_down: OnStoreDown::default(),
        }
    }
}

fn check_url(key: &str, url: &str) -> Result<(), String> {
    let host = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
    if host.is_none_or(|host| host.is_empty() || host.starts_with('/')) {
        return Err(format!("archive.{key} is {url:?}: write a URL, such as https://s3.example.org or http://10.0.0.7:7070"));
    }
    Ok(())
}

impl Archive {
    /// The credentials, if the keys describe exactly one kind.
    pub fn credentials(&self) -> Result<Credentials, String> {
        let file = |path: &Option<PathBuf>| path.clone().map(Source::File);
        let keys = (file(&self.access_key_id_file), file(&self.secret_access_key_file), file(&self.session_token_file));
        let role = (self.role_arn.clone(), file(&self.web_identity_token_file), self.sts_endpoint.clone());
        match (keys, role, self.ambient_credentials) {
            ((Some(access_key_id), Some(secret_access_key), session_token), (None, None, None), false) => {
                Ok(Credentials::Keys { access_key_id, secret_access_key, session_token })
            }
            ((None, None, None), (Some(role_arn), Some(token), sts_endpoint), false) => {
                Ok(Credentials::WebIdentity(WebIdentity { role_arn, token, sts_endpoint }))
            }
            ((None, None, None), (None, None, None), true) => Ok(Credentials::Ambient),
            _ => Err("archive needs exactly one kind of credentials: set access_key_id_file and secret_access_key_file, or role_arn and \
                      web_identity_token_file, or ambient_credentials"
                .to_owned()),
        }
    }

    /// Trust, addressing and encryption.
    pub fn options(&self) -> S3Options {
        let encryption = self.encryption.map(|kind| match kind {
            EncryptionKind::S3 => Encryption::S3,
            EncryptionKind::Kms => Encryption::Kms(self.kms_key_id.clone()),
        });
        S3Options {
            ca: self.ca_file.clone().map(Source::File),
            is_virtual_host: self.virtual_host,
            omits_multipart_checksums: self.omit_multipart_checksums,
            object_bytes_max: None,
            encryption,
            bucket_key: self.bucket_key,
        }
    }

    /// Every message begins with the name of the section.
    fn check_store(&self) -> Result<(), String> {
        check_url("endpoint", &self.endpoint)?;
        self.sts_endpoint.iter().try_for_each(|url| check_url("sts_endpoint", url))?;
        self.credentials()?;
        if self.kms_key_id.is_some() && self.encryption != Some(EncryptionKind::Kms) {
            return Err("archive.kms_key_id is for SSE-KMS: set archive.encryption to Kms, or remove the key".to_owned());
        }
        if self.bucket_key.is_some() && self.encryption != Some(EncryptionKind::Kms) {
            return Err(
                "archive.bucket_key is for SSE-KMS: set archive.encryption to Kms (--encryption kms), or remove the setting (--bucket-key)"
                    .to_owned(),
            );
        }
        if self.region.is_empty() {
            return Err("archive.region is empty: leave the key out where the store has no regions".to_owned());
        }
        if self.bucket.is_empty() || self.bucket.contains('/') {
            return Err(format!("archive.bucket is {:?}: name one bucket, and put what lies below it into archive.path", self.bucket));
        }
        Ok(())
    }

    /// What is wrong with it, naming the key and the remedy.
    pub fn check(&self) -> Result<(), String> {
        self.check_store()?;
        Layout::new(self.path.as_str()).map_err(|error| format!("archive.path: {error}"))?;
        if !(10..=60_000).contains(&self.flush_interval_millis) {
            return Err(format!(
                "archive.flush_interval_millis is {}: choose between 10 and 60000 milliseconds",
                self.flush_interval_millis
            ));
        }
        Ok(())
    }

    /// What is wrong with it beside the node's own limit of the log, in bytes.
    pub(super) fn check_beside(&self, log_bytes: u64) -> Result<(), String> {
        self.check()?;
        if self.local_log_bound_bytes < log_bytes {
            let bound = self.local_log_bound_bytes;
            return Err(format!(
                "archive.local_log_bound_bytes is {bound}, below limits.log_bytes, {log_bytes}: choose at least as much, since the log holds \
                 what is archived too"
            ));
        }
        Ok(())
    }
}

impl Checkpoint {
    /// What is wrong with it, naming the key and the remedy.
    pub(super) fn check(&self) -> Result<(), String> {
        const THIRTY_DAYS: u64 = 30 * 24 * 60 * 60;
        if self.interval_seconds > THIRTY_DAYS {
            return Err(format!("checkpoint.interval_seconds is {}: choose at most {THIRTY_DAYS}, or 0 for none", self.interval_seconds));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Config, ConfigError};
    use super::*;

    const NODE: &str = "data_dir = '/data'\n[tls]\nca = 'ca.pem'\ncertificate = 'node.pem'\nkey = 'node.key'\n";
    const ARCHIVE: &str = "[archive]\nendpoint = 'http://10.0.0.7:7070'\nbucket = 'archive'\npath = 'shop/orders'\n\
                           access_key_id_file = '/etc/id'\nsecret_access_key_file = '/etc/secret'\n";

    fn parse(text: &str, variables: &[(&str, &str)]) -> Result<Config, ConfigError> {
        let variables = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        Config::parse(text, "node.toml", variables)
    }

    #[test]
    fn without_the_section_nothing_is_archived() {
        let config = parse(NODE, &[]).expect("valid");
        assert!(config.archive.is_none());
        assert_eq!(config.checkpoint.interval_seconds, 21_600);
    }

    #[test]
    fn what_is_not_said_has_a_default() {
        let config = parse(&format!("{NODE}{ARCHIVE}"), &[]).expect("valid");
        let archive = config.archive.expect("there is a section");
        assert_eq!((archive.region.as_str(), archive.flush_interval_millis), ("us-east-1", 1_000));
        assert_eq!((archive.local_log_bound_bytes, archive.on_store_down), (21_474_836_480, OnStoreDown::KeepThenRefuseWrites));
    }

    #[test]
    fn variables_say_all_that_the_file_can() {
        let variables = [
            ("STRATA_ARCHIVE_ENDPOINT", "https://s3.example.org"),
            ("STRATA_ARCHIVE_REGION", "eu-central-1"),
            ("STRATA_ARCHIVE_BUCKET", "archive"),
            ("STRATA_ARCHIVE_PATH", "shop/orders"),
            ("STRATA_ARCHIVE_ACCESS_KEY_ID_FILE", "/etc/id"),
            ("STRATA_ARCHIVE_SECRET_ACCESS_KEY_FILE", "/etc/secret"),
            ("STRATA_ARCHIVE_FLUSH_INTERVAL_MILLIS", "10"),
            ("STRATA_ARCHIVE_LOCAL_LOG_BOUND_BYTES", "1073741824"),
            ("STRATA_ARCHIVE_ON_STORE_DOWN", "KeepThenDrop"),
            ("STRATA_CHECKPOINT_INTERVAL_SECONDS", "0"),
        ];
        let config = parse(NODE, &variables).expect("valid");
        let archive = config.archive.expect("variables make a section");
        assert_eq!((archive.endpoint.as_str(), archive.region.as_str()), ("https://s3.example.org", "eu-central-1"));
        assert_eq!((archive.bucket.as_str(), archive.path.as_str()), ("archive", "shop/orders"));
        assert_eq!((archive.flush_interval_millis, archive.local_log_bound_bytes), (10, 1 << 30));
        assert_eq!(archive.on_store_down, OnStoreDown::KeepThenDrop);
        assert_eq!(config.checkpoint.interval_seconds, 0);
    }

    #[test]
    fn a_bucket_key_is_a_switch_for_kms() {
        let variables = [("STRATA_ARCHIVE_BUCKET_KEY", "false")];
        let config = parse(&format!("{NODE}{ARCHIVE}encryption = 'Kms'\nbucket_key = true\n"), &variables).expect("valid");
        let options = config.archive.expect("there is a section").options();
        assert_eq!(options.bucket_key, Some(false));
        let error = parse(&format!("{NODE}{ARCHIVE}"), &variables).expect_err("must be refused").to_string();
        assert!(error.contains("archive.bucket_key is for SSE-KMS"), "{error}");
    }

    #[test]
    fn a_number_for_a_name_stays_a_name() {
        let config = parse(&format!("{NODE}{ARCHIVE}"), &[("STRATA_ARCHIVE_BUCKET", "2024")]).expect("a bucket may be all digits");
        assert_eq!(config.archive.expect("there is a section").bucket, "2024");
    }

    #[test]
    fn a_mistake_is_named_with_its_remedy() {
        let with = |from: &str, to: &str| format!("{NODE}{}", ARCHIVE.replace(from, to));
        for (text, named) in [
            (with("http://", "s3://"), "archive.endpoint"),
            (with("10.0.0.7:7070", ""), "archive.endpoint"),
            (with("'archive'", "''"), "archive.bucket"),
            (with("'archive'", "'archive/shop'"), "archive.path"),
            (with("shop/orders", "/shop/"), "archive.path"),
            (with("shop/orders", "shop/../orders"), "archive.path"),
            (with("access_key_id_file", "session_token_file"), "one kind of credentials"),
            (format!("{NODE}{ARCHIVE}ambient_credentials = true\n"), "one kind of credentials"),
            (format!("{NODE}{ARCHIVE}sts_endpoint = 'sts'\n"), "archive.sts_endpoint"),
            (format!("{NODE}{ARCHIVE}kms_key_id = 'ours'\n"), "archive.encryption"),
            (with("bucket", "bukket"), "bukket"),
            (with("path = 'shop/orders'\n", ""), "path"),
            (format!("{NODE}{ARCHIVE}region = ''\n"), "archive.region"),
            (format!("{NODE}{ARCHIVE}flush_interval_millis = 9\n"), "archive.flush_interval_millis"),
            (format!("{NODE}{ARCHIVE}flush_interval_millis = 60001\n"), "archive.flush_interval_millis"),
            (format!("{NODE}{ARCHIVE}local_log_bound_bytes = 1\n"), "limits.log_bytes"),
            (format!("{NODE}{ARCHIVE}on_store_down = 'Hope'\n"), "KeepThenRefuseWrites"),
            (format!("{NODE}[checkpoint]\ninterval_seconds = 2592001\n"), "checkpoint.interval_seconds"),
            (format!("{NODE}[checkpoint]\ninterval = 5\n"), "interval"),
        ] {
            let error = parse(&text, &[]).expect_err("must be refused").to_string();
            assert!(error.starts_with("node.toml") && error.contains(named), "{error}");
        }
    }
}
