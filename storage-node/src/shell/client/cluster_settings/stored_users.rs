//! The users as this node last knew them, in its data folder. Their checksum has a file of its own, since older builds read the text alone.

use bytes::Bytes;
use std::{fs, io, path::Path};
use strata_archive::format::documents::Digest;
use strata_engine::small_file;
use strata_kv::connection::acl::Users;

/// The name of their file.
pub const TEXT: &str = "users";
const CHECKSUM: &str = "users.sha256";

/// None if they are damaged or missing, or a crash came between the two files.
pub fn load(data_dir: &Path) -> Option<Bytes> {
    let text = fs::read(data_dir.join(TEXT)).unwrap_or_default();
    (fs::read_to_string(data_dir.join(CHECKSUM)).ok()? == Digest::of(&text).to_string()).then(|| text.into())
}

/// What an older build has left, which keeps no checksum; none unless it parses.
pub fn load_unchecked(data_dir: &Path) -> Option<Bytes> {
    fs::read(data_dir.join(TEXT)).ok().filter(|text| Users::parse(text).is_ok()).map(Bytes::from)
}

/// Stores them unless they are there already.
pub(super) fn store(data_dir: &Path, text: &[u8]) -> io::Result<()> {
    match load(data_dir) {
        Some(stored) if stored == text => return Ok(()),
        None if data_dir.join(CHECKSUM).exists() => {
            tracing::warn!("{} does not match its checksum, and is written anew from the data", data_dir.join(TEXT).display());
        }
        _ => {}
    }
    small_file::replace(&data_dir.join(TEXT), text)?;
    store_checksum(data_dir, text)
}

/// Trusts what an older build has left. Without users it wrote no file.
pub fn adopt(data_dir: &Path) -> io::Result<()> {
    small_file::read(&data_dir.join(TEXT)).map_or(Ok(()), |text| store_checksum(data_dir, &text.unwrap_or_default()))
}

/// Replaces the cached pages by what the disk holds. The node compares the files with the cluster's users about once a second.
pub fn uncache(data_dir: &Path) {
    [TEXT, CHECKSUM].into_iter().for_each(|name| drop(small_file::read(&data_dir.join(name))));
}

fn store_checksum(data_dir: &Path, text: &[u8]) -> io::Result<()> {
    small_file::replace(&data_dir.join(CHECKSUM), Digest::of(text).to_string().as_bytes())
}
