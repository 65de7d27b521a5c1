//! Files that are replaced as a whole.

use std::{
    fs::{self, File},
    io::{self, Read, Write},
    path::Path,
};

/// Replaces a file durably: after a crash either the old or the new one is there, whole. A crash may leave `<name>.next`.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut next = path.as_os_str().to_owned();
    next.push(".next");
    let mut file = File::create(&next)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&next, path)?;
    File::open(path.with_file_name("."))?.sync_all()
}

/// Reads a file from the disk, not from the page cache; none if it is missing.
pub fn read(path: &Path) -> io::Result<Option<Vec<u8>>> {
    let mut bytes = Vec::new();
    match open_uncached(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        file => file?.read_to_end(&mut bytes).map(|_| Some(bytes)),
    }
}

/// Opens a file, and drops its clean pages from the page cache.
pub(crate) fn open_uncached(path: &Path) -> io::Result<File> {
    let file = File::open(path)?;
    #[cfg(target_os = "linux")]
    let _only_advice = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed);
    Ok(file)
}
