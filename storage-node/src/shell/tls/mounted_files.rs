//! Files that change while the node runs: certificates and the password of clients. A kubelet exchanges the files of a mounted Secret in place.
//!
//! What is made of such files is made again when they change. Files that cannot be used, and such as are missing, replace nothing: the node goes on
//! with what it had, and says so once.

use crate::limits::MOUNTED_PERIOD_MILLIS;
use std::{
    fmt::Display,
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError, RwLock},
    time::Duration,
};
use strata_base::file_password;

/// What is made of files.
pub trait Source: Send + Sync + 'static {
    /// What is made of them.
    type Value: Send + Sync;
    /// Why it cannot be made.
    type Error: Display;

    /// What it is, for the log.
    const WHAT: &'static str;

    /// The files.
    fn paths(&self) -> Vec<&Path>;

    /// A file could not be read.
    fn unreadable(&self, path: &Path, error: &io::Error) -> Self::Error;

    /// Makes it of what the files hold, in the order of their paths.
    fn make(&self, files: &[Vec<u8>]) -> Result<Self::Value, Self::Error>;
}

/// The present value of a source. Whoever holds an earlier one goes on with that.
pub struct Mounted<S: Source> {
    source: S,
    current: RwLock<Arc<S::Value>>,
    /// What the files held when they were last looked at, or why they could not be read.
    seen: Mutex<Result<Vec<Vec<u8>>, String>>,
}

impl<S: Source> Mounted<S> {
    /// Reads the files for the first time. They must be usable.
    pub fn load(source: S) -> Result<Mounted<S>, S::Error> {
        let files = read(&source)?;
        let current = RwLock::new(Arc::new(source.make(&files)?));
        Ok(Mounted { source, current, seen: Mutex::new(Ok(files)) })
    }

    /// What the files say now.
    pub fn current(&self) -> Arc<S::Value> {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Looks at the files, and takes what they say if it is news.
    pub fn reload(&self) {
        let read = read(&self.source).map_err(|error| error.to_string());
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        if *seen == read {
            return;
        }
        let made = match &read {
            Ok(files) => self.source.make(files).map_err(|error| error.to_string()),
            Err(error) => Err(error.clone()),
        };
        *seen = read;
        match made {
            Ok(value) => {
                *self.current.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(value);
                tracing::info!(what = S::WHAT, "files changed, reloaded");
            }
            Err(error) => tracing::warn!(what = S::WHAT, error, "files changed, but cannot be used: the node keeps the previous version"),
        }
    }
}

/// Reads all files. They may be exchanged meanwhile, one after the other: what reads the same twice belongs together.
fn read<S: Source>(source: &S) -> Result<Vec<Vec<u8>>, S::Error> {
    const ATTEMPTS_MAX: usize = 4;
    let paths = source.paths();
    let all =
        || paths.iter().map(|path| std::fs::read(path).map_err(|error| source.unreadable(path, &error))).collect::<Result<Vec<_>, _>>();
    let mut files = all()?;
    for _ in 1..ATTEMPTS_MAX {
        let again = all()?;
        if again == files {
            break;
        }
        files = again;
    }
    Ok(files)
}

/// Calls `look` again and again, on a thread that may wait for a disk.
pub async fn look_regularly(look: impl Fn() + Clone + Send + 'static) {
    let mut beat = tokio::time::interval(Duration::from_millis(MOUNTED_PERIOD_MILLIS));
    loop {
        beat.tick().await;
        // A look that panicked is a bug that the next one shows again; nothing follows from it.
        let _ = tokio::task::spawn_blocking(look.clone()).await;
    }
}

/// The password of the default user; none where every client is let in.
pub struct PasswordFile(pub Option<PathBuf>);

impl Source for PasswordFile {
    type Value = Option<Vec<u8>>;
    type Error = String;

    const WHAT: &'static str = "client password";

    fn paths(&self) -> Vec<&Path> {
        self.0.iter().map(PathBuf::as_path).collect()
    }

    fn unreadable(&self, path: &Path, error: &io::Error) -> String {
        format!("cannot read auth.password_file {}: {error}", path.display())
    }

    fn make(&self, files: &[Vec<u8>]) -> Result<Option<Vec<u8>>, String> {
        let Some((path, text)) = self.0.as_ref().zip(files.first()) else { return Ok(None) };
        let password = file_password(text).map_err(|error| format!("cannot use auth.password_file {}: {error}", path.display()))?;
        if password.is_empty() {
            return Err(format!("auth.password_file {} is empty: write a password into it, or leave the key out", path.display()));
        }
        if std::str::from_utf8(&password).is_err() || password.contains(&b'\n') || password.trim_ascii() != password {
            tracing::warn!(
                file = %path.display(),
                "the password has several lines, begins or ends with a space, or is not UTF-8: clients must send exactly these bytes"
            );
        }
        Ok(Some(password))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_password_is_taken_and_an_unusable_one_is_not() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("password");
        let write = |text: &str| std::fs::write(&file, text).expect("a file is written");
        write("first\r\n");
        let password = Mounted::load(PasswordFile(Some(file.clone()))).expect("it is a password");
        assert_eq!(password.current().as_deref(), Some(b"first".as_slice()));
        write("second\n");
        password.reload();
        assert_eq!(password.current().as_deref(), Some(b"second".as_slice()));
        write("\n");
        password.reload();
        std::fs::remove_file(&file).expect("a file is removed");
        password.reload();
        assert_eq!(password.current().as_deref(), Some(b"second".as_slice()), "neither nothing nor a missing file is a password");
        write("third");
        password.reload();
        assert_eq!(password.current().as_deref(), Some(b"third".as_slice()));
    }

    #[test]
    fn a_password_is_the_same_however_an_editor_saved_it() {
        let made = |file: &[u8]| PasswordFile(Some("password".into())).make(&[file.to_vec()]);
        for file in [&b"\xef\xbb\xbfopen\r\n"[..], b"\xff\xfeo\0p\0e\0n\0\r\0\n\0", b"open\n\n"] {
            assert_eq!(made(file), Ok(Some(b"open".to_vec())));
        }
        assert!(made(b"\xef\xbb\xbf\r\n").is_err_and(|error| error.contains("is empty")));
        assert!(made(b"o\0p\0e\0n\0").is_err_and(|error| error.contains("UTF-16")));
    }

    #[test]
    fn without_a_file_there_is_no_password() {
        let password = Mounted::load(PasswordFile(None)).expect("nothing is read");
        password.reload();
        assert_eq!(*password.current(), None);
    }
}
