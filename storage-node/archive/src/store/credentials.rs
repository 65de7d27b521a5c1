//! Who asks a store, and how: plain data, whether this build has a client for it or not.

use std::{
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
};

/// A key, token or certificate that may be replaced while it is in use. It is read whenever it is needed, and never printed.
#[derive(Clone)]
pub enum Source {
    /// In memory, shared with whoever renews it.
    Memory(Arc<Mutex<String>>),
    /// In a file, such as an entry of a mounted Secret.
    File(PathBuf),
}

impl Source {
    /// A text that stays as it is.
    pub fn given(text: impl Into<String>) -> Source {
        Source::Memory(Arc::new(Mutex::new(text.into())))
    }

    /// The current text, without a byte-order mark and surrounding white space. The error names the file.
    pub fn read(&self) -> Result<String, String> {
        let bytes = match self {
            Source::Memory(text) => text.lock().unwrap_or_else(PoisonError::into_inner).clone().into_bytes(),
            Source::File(path) => std::fs::read(path).map_err(|error| format!("cannot read {self:?}: {error}"))?,
        };
        let text = strata_base::file_text(&bytes).map_err(|error| format!("cannot read {self:?}: {error}"))?;
        Ok(text.trim().to_owned())
    }
}

impl std::fmt::Debug for Source {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Source::Memory(_) => out.write_str("(in memory)"),
            Source::File(path) => write!(out, "{}", path.display()),
        }
    }
}

/// Who asks.
#[derive(Clone, Debug)]
pub enum Credentials {
    /// An access key, read before each request.
    Keys {
        /// The access key id.
        access_key_id: Source,
        /// The secret access key.
        secret_access_key: Source,
        /// What a temporary key needs in addition.
        session_token: Option<Source>,
    },
    /// A role, assumed again before its session expires.
    WebIdentity(WebIdentity),
    /// What the default chain of the AWS SDK finds: variables, a profile, EKS Pod Identity, the role of the instance.
    Ambient,
}

impl Credentials {
    /// A permanent access key.
    pub fn given(access_key_id: &str, secret_access_key: &str) -> Credentials {
        Credentials::Keys {
            access_key_id: Source::given(access_key_id),
            secret_access_key: Source::given(secret_access_key),
            session_token: None,
        }
    }
}

/// The arguments of `AssumeRoleWithWebIdentity`.
#[derive(Clone, Debug)]
pub struct WebIdentity {
    /// Such as `arn:aws:iam::111122223333:role/strata`.
    pub role_arn: String,
    /// An OpenID Connect token, such as that of a ServiceAccount.
    pub token: Source,
    /// The server that gets the token; `None` for Amazon's in the region of the bucket.
    pub sts_endpoint: Option<String>,
}

/// What differs between stores.
#[derive(Clone, Debug, Default)]
pub struct S3Options {
    /// PEM certificates that are trusted instead of the system's, read before each request.
    pub ca: Option<Source>,
    /// Whether the bucket is part of the host name, and not of the path.
    pub is_virtual_host: bool,
    /// What uploads ask for; `None` leaves it to the bucket.
    pub encryption: Option<Encryption>,
    /// Whether SSE-KMS uses a Bucket Key; `None` asks for one unless that is denied.
    pub bucket_key: Option<bool>,
    /// Whether multipart uploads use Content-MD5 without trying CRC-32 first.
    pub omits_multipart_checksums: bool,
    /// The largest object that is read whole, in bytes; `None` for any.
    pub object_bytes_max: Option<u64>,
}

/// Server-side encryption.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Encryption {
    /// SSE-S3.
    S3,
    /// SSE-KMS, with this key or with the store's default key.
    Kms(Option<String>),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_the_same_however_an_editor_saved_it() {
        let folder = tempfile::tempdir().expect("a folder");
        let read = |bytes: &[u8]| {
            std::fs::write(folder.path().join("key"), bytes).expect("a file");
            Source::File(folder.path().join("key")).read()
        };
        for file in [&b"id"[..], b"id\r\n", b"\xef\xbb\xbfid\r\n", b"\xff\xfei\0d\0\r\0\n\0", b"\xfe\xff\0i\0d"] {
            assert_eq!(read(file).as_deref(), Ok("id"), "{file:?}");
        }
        assert_eq!(Source::given("\u{feff}id\n").read().as_deref(), Ok("id"));
        assert!(read(b"i\0d\0").is_err_and(|error| error.contains("/key: it looks like UTF-16")));
    }
}
