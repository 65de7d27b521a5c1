//! Reads and changes objects by S3 requests, for servers whose files are no objects. The client is curl, which shares no code with the nodes.

use super::{ACCESS_KEY_ID, BUCKET, SECRET_ACCESS_KEY};
use crate::failure::Failure;
use std::{collections::BTreeMap, process::Command};

/// How long a request may take, in seconds.
const DEADLINE_SECONDS: &str = "30";

/// The bucket of the server at an endpoint.
pub struct Requests(pub String);

impl Requests {
    pub(super) fn get(&self, key: &str) -> Result<Vec<u8>, Failure> {
        self.send(&format!("/{key}"), &[])
    }

    /// Writes an object. Unlike a file that is put into the server's folder, it has an ETag.
    pub fn put(&self, key: &str, bytes: &[u8]) -> Result<(), Failure> {
        let file = tempfile::NamedTempFile::new().and_then(|file| std::fs::write(&file, bytes).map(|()| file));
        let file = file.map_err(Failure::of("write the body of a request"))?;
        self.send(&format!("/{key}"), &["--upload-file", &file.path().to_string_lossy()]).map(drop)
    }

    pub(super) fn delete(&self, key: &str) -> Result<(), Failure> {
        self.send(&format!("/{key}"), &["--request", "DELETE"]).map(drop)
    }

    /// The size of each object whose key begins with `prefix`.
    pub(super) fn list(&self, prefix: &str) -> Result<BTreeMap<String, u64>, Failure> {
        let (mut sizes, mut token) = (BTreeMap::new(), String::new());
        loop {
            // curl signs the query as it stands, so it must be sorted and encoded.
            let page = self.send(&format!("?{token}list-type=2&prefix={}", encoded(prefix)), &[])?;
            let page = String::from_utf8_lossy(&page);
            for object in page.split("<Contents>").skip(1) {
                let listed = element(object, "Key").map(str::to_owned).zip(element(object, "Size").and_then(|size| size.parse().ok()));
                sizes.extend([listed.ok_or_else(|| Failure::broken(format!("a list names an object as {object}")))?]);
            }
            match element(&page, "NextContinuationToken").filter(|next| !next.is_empty()) {
                Some(next) => token = format!("continuation-token={}&", encoded(next)),
                None => return Ok(sizes),
            }
        }
    }

    fn send(&self, target: &str, arguments: &[&str]) -> Result<Vec<u8>, Failure> {
        let url = format!("{}/{BUCKET}{target}", self.0);
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--show-error", "--fail", "--noproxy", "*", "--max-time", DEADLINE_SECONDS]);
        curl.args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", &format!("{ACCESS_KEY_ID}:{SECRET_ACCESS_KEY}")]);
        let output = curl.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]).args(arguments).arg(&url).output();
        let output = output.map_err(Failure::of("run curl"))?;
        Failure::unless(output.status.success(), || format!("{url}: {}", String::from_utf8_lossy(&output.stderr).trim()))?;
        Ok(output.stdout)
    }
}

fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    Some(xml.split_once(&format!("<{name}>"))?.1.split_once('<')?.0)
}

fn encoded(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    text.bytes().map(|byte| if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") }).collect()
}
