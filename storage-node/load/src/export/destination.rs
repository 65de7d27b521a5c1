//! The folder of an export, on a disk or in a bucket. A file gets its name only when it is whole.

use crate::{LoadError, bucket, store::Store, upload::Upload};
use serde::{Serialize, de::DeserializeOwned};
use std::{
    fmt,
    fs::{self, File, Permissions},
    io::{self, ErrorKind, Seek as _, Write},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};
use strata_archive::store::Request;
use strata_node::cli::bucket_arguments::BucketArguments;
use tempfile::NamedTempFile;
use tokio::runtime::Handle;

/// Where files lie while they are written. Readers of the export pass over names that begin with `_`.
const UNFINISHED: &str = "_export/unfinished";

pub enum Destination {
    Folder(PathBuf),
    /// The keys begin with the text, which is empty or ends with a slash.
    Bucket(Store, String),
}

/// A file that is being written.
pub enum Output {
    File(NamedTempFile, PathBuf),
    Object(Box<Upload>),
}

impl Destination {
    pub fn open(folder: &Path, flags: &BucketArguments, patience_seconds: u64, runtime: &Handle) -> Result<Destination, LoadError> {
        let name = folder.display().to_string();
        let refused = |why: &str| LoadError::Refused(format!("cannot export to {name}: {why}"));
        match bucket::address(&name).map_err(|_| refused("name a folder, or write s3://BUCKET/KEY"))? {
            Some((bucket, key)) => {
                let prefix = format!("{}/", key.trim_matches('/')).trim_start_matches('/').to_owned();
                Ok(Destination::Bucket(Store::new(&flags.settings_in(bucket)?, patience_seconds, runtime), prefix))
            }
            None if name == "-" => Err(refused("an export has several files: name a folder")),
            None if !flags.is_empty() => Err(refused("flags for a bucket are given, but this is a folder: write s3://BUCKET/KEY")),
            None => fs::create_dir_all(folder)
                .map(|()| Destination::Folder(folder.to_owned()))
                .map_err(|error| refused(&format!("{error}: name a new or empty folder"))),
        }
    }

    pub fn refuses(&self, why: &str) -> LoadError {
        LoadError::Refused(format!("cannot export to {self}: {why}"))
    }

    pub fn fails(&self, error: &dyn fmt::Display) -> LoadError {
        self.refuses(&format!("{error}; remove the cause, and repeat the export with --resume"))
    }

    /// The name of something in it. A volume's `lost+found`, and what an export leaves that is killed at once, do not count.
    pub fn any_file(&self) -> Result<Option<String>, LoadError> {
        let names: Vec<String> = match self {
            Destination::Folder(folder) => {
                let entries = fs::read_dir(folder).map_err(|error| self.refuses(&error.to_string()))?;
                entries.flatten().map(|entry| entry.file_name().display().to_string()).collect()
            }
            Destination::Bucket(store, prefix) => {
                let (objects, _) = store.runtime.block_on(store.page(prefix, None)).map_err(|error| self.refuses(&error.to_string()))?;
                objects.into_iter().map(|object| object.key).filter(|key| !key.ends_with('/')).collect()
            }
        };
        Ok(names.into_iter().find(|name| !["lost+found", "_export"].contains(&name.as_str())))
    }

    /// Removes the files that an earlier attempt was writing.
    pub fn remove_unfinished(&self) -> Result<(), LoadError> {
        match self {
            Destination::Folder(folder) => {
                absent_is_fine(fs::remove_dir_all(folder.join(UNFINISHED))).map_err(|error| self.fails(&error))?
            }
            Destination::Bucket(store, prefix) => store.runtime.block_on(store.abort_uploads(prefix)),
        }
        Ok(())
    }

    pub fn has(&self, name: &str) -> Result<bool, LoadError> {
        self.read(name).map(|bytes| bytes.is_some())
    }

    pub fn remove(&self, name: &str) -> io::Result<()> {
        match self {
            Destination::Folder(folder) => absent_is_fine(fs::remove_file(folder.join(name))),
            Destination::Bucket(store, prefix) => {
                // The right to delete is needed only if there is something to remove.
                let key = format!("{prefix}{name}");
                match store.wait(Request::Head { key: key.clone() }) {
                    Err(error) if error.is_not_found() => Ok(()),
                    found => found.and_then(|_| store.wait(Request::Delete { key })).map(drop).map_err(io::Error::other),
                }
            }
        }
    }

    pub fn create(&self, name: &str) -> io::Result<Output> {
        match self {
            Destination::Folder(folder) => {
                fs::create_dir_all(folder.join(UNFINISHED))?;
                // The umask applies, as to any new file.
                let file = tempfile::Builder::new().permissions(Permissions::from_mode(0o666)).tempfile_in(folder.join(UNFINISHED))?;
                Ok(Output::File(file, folder.join(name)))
            }
            Destination::Bucket(store, prefix) => Ok(Output::Object(Box::new(Upload::new(store, format!("{prefix}{name}"))))),
        }
    }

    /// Writes a small document.
    pub fn put(&self, name: &str, document: &impl Serialize) -> Result<(), LoadError> {
        let write = |mut output: Output| output.write_all(&serde_json::to_vec(document)?).and_then(|()| output.finish());
        self.create(name).and_then(write).map(drop).map_err(|error| self.fails(&error))
    }

    /// Reads one; none if it does not exist.
    pub fn get<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, LoadError> {
        let document = self.read(name)?.map(|bytes| serde_json::from_slice(&bytes)).transpose();
        document.map_err(|error| self.refuses(&format!("cannot read {name} ({error}): choose another folder")))
    }

    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, LoadError> {
        let bytes = match self {
            Destination::Folder(folder) => absent_is_fine(fs::read(folder.join(name)).map(Some)),
            Destination::Bucket(store, prefix) => {
                store.runtime.block_on(store.get(&format!("{prefix}{name}"))).map(|bytes| bytes.map(Vec::from)).map_err(io::Error::other)
            }
        };
        bytes.map_err(|error| self.refuses(&format!("{error}: check the folder or bucket, and the right to read {name} in it")))
    }
}

fn absent_is_fine<T: Default>(outcome: io::Result<T>) -> io::Result<T> {
    outcome.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(T::default()) } else { Err(error) })
}

impl fmt::Display for Destination {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Destination::Folder(folder) => write!(out, "{}", folder.display()),
            Destination::Bucket(store, prefix) => write!(out, "s3://{}/{prefix}", store.place.bucket),
        }
    }
}

impl Output {
    /// Gives it its name, durably. Returns its size in bytes.
    pub fn finish(self) -> io::Result<u64> {
        match self {
            Output::File(mut file, path) => {
                let (size, folder) = (file.stream_position()?, path.parent().expect("it lies in the destination"));
                file.as_file().sync_all()?;
                fs::create_dir_all(folder)?;
                file.persist(&path)?;
                File::open(folder)?.sync_all().map(|()| size)
            }
            Output::Object(upload) => {
                let size = upload.size();
                upload.finish().map(|()| size).map_err(io::Error::other)
            }
        }
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Output::File(file, _) => file.write(bytes),
            Output::Object(upload) => upload.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
