//! Inputs in a bucket: `s3://BUCKET/KEY` is an object, or a folder of them. They lie at `--endpoint`, and are read with its credentials.
//!
//! An object is read in pieces, a few ahead. A piece that fails is asked for again, so a broken connection costs one piece and not the build.
//! All pieces must have the same ETag. We compare it ourselves, since a store may ignore `If-Match`.

use crate::{
    LoadError,
    columns::Partition,
    folder::{self, EXPORT_MARKS, Entry, ICEBERG_LOG, IS_TABLE, IS_UNFINISHED_EXPORT, TABLE_LOGS},
    part::{Location, Part},
    store::Store,
};
use bytes::{Buf as _, Bytes};
use serde::{Deserialize, Serialize};
use std::{
    collections::VecDeque,
    fmt,
    io::{self, Read},
    ops,
    sync::{Arc, OnceLock},
};
use strata_archive::store::{ErrorClass, Listed, ObjectError, Range, Request, Response};
use tokio::task::JoinSet;

/// Size of one read, in bytes.
const PIECE_BYTES: u64 = 4 << 20;

/// Maximum number of pieces that are fetched ahead of the one that is parsed.
const PIECES_AHEAD_MAX: usize = 4;

const REPLACED: &str = "the object was replaced while it was read: let its job finish, and repeat the build";

/// The bucket and the key in a name; none for the name of a local file.
pub fn address(name: &str) -> Result<Option<(&str, &str)>, LoadError> {
    let refused = |message: &str| Err(LoadError::File { file: name.to_owned(), message: message.to_owned() });
    match name.split_once("://").filter(|(scheme, _)| !scheme.contains('/')) {
        None => Ok(None),
        // Spark calls the scheme s3a.
        Some(("s3" | "s3a", rest)) => match rest.split_once('/').unwrap_or((rest, "")) {
            ("", _) => refused("it names no bucket: write s3://BUCKET/KEY"),
            address => Ok(Some(address)),
        },
        Some(_) => refused("only s3:// can be read: download the file, or pipe it into `-`"),
    }
}

/// A bucket with inputs.
#[derive(Clone)]
pub struct Bucket {
    client: Arc<Store>,
    /// What the keys of the archive begin with, if it is in this bucket.
    archive_prefix: Option<String>,
}

/// An object with rows.
pub struct Object {
    bucket: Bucket,
    key: String,
    size: u64,
    /// Its ETag in the list of its folder.
    listed_tag: Option<String>,
    /// The ETag of the first piece that was read.
    read_tag: OnceLock<String>,
}

/// One version of an object.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Version {
    pub bucket: String,
    pub key: String,
    pub size: u64,
    pub listed_tag: Option<String>,
    pub read_tag: Option<String>,
}

impl Bucket {
    /// The bucket of this name at the server of `store`. `archive_prefix` is where an archive is built in the bucket of `store`.
    pub fn new(store: &Store, name: &str, archive_prefix: Option<String>) -> Bucket {
        Bucket { client: Arc::new(store.in_bucket(name)), archive_prefix: archive_prefix.filter(|_| store.place.bucket == name) }
    }

    /// The object of a key, or else those below it, by the rules for folders and in the same order.
    pub fn parts(&self, key: &str) -> Result<Vec<Part>, LoadError> {
        let refused = |message: String| LoadError::File { file: format!("s3://{}/{key}", self.client.place.bucket), message };
        let unreadable = |error: ObjectError| refused(format!("cannot read: {error}"));
        let size = if key.is_empty() || key.ends_with('/') { None } else { self.size(key).map_err(unreadable)? };
        let prefix = if key.is_empty() { String::new() } else { format!("{}/", key.trim_end_matches('/')) };
        // Some tools mark a folder by an empty object of its name.
        let mut objects = if size.unwrap_or(0) == 0 { self.list(&prefix).map_err(unreadable)? } else { Vec::new() };
        if self.is_in_table(key.trim_end_matches('/')).map_err(unreadable)? {
            return Err(refused(IS_TABLE.to_owned()));
        }
        if self.has_unfinished_export(key.trim_end_matches('/'), &objects).map_err(unreadable)? {
            return Err(refused(IS_UNFINISHED_EXPORT.to_owned()));
        }
        if let Some(size) = size.filter(|_| objects.is_empty()) {
            return Ok(vec![self.part(Listed { key: key.to_owned(), size, tag: None }, Vec::new())]);
        }
        if self.archive_prefix.as_ref().is_some_and(|archive| archive.starts_with(&prefix)) {
            return Err(refused("the archive would lie among its own inputs: choose a --path outside this folder".to_owned()));
        }
        objects.sort_by(|one, other| one.key.split('/').cmp(other.key.split('/')));
        let mut parts = Vec::new();
        for object in objects {
            if let Some(partitions) =
                partitions(object.key.get(prefix.len()..).unwrap_or_default()).map_err(|why| refused(why.to_owned()))?
            {
                parts.push(self.part(object, partitions));
            }
        }
        if parts.is_empty() {
            return Err(refused(
                "there is no such object, and no folder with files of rows: name one of them, without wildcards".to_owned(),
            ));
        }
        Ok(parts)
    }

    fn part(&self, Listed { key, size, tag }: Listed, partitions: Vec<Partition>) -> Part {
        let object = Object { bucket: self.clone(), key, size, listed_tag: tag, read_tag: OnceLock::new() };
        Part::new(Location::Object(object), partitions)
    }

    fn size(&self, key: &str) -> Result<Option<u64>, ObjectError> {
        match self.client.wait(Request::Head { key: key.to_owned() }) {
            Ok(Response::Size { size }) => Ok(Some(size)),
            Err(error) if !error.is_not_found() => Err(error),
            _ => Ok(None),
        }
    }

    fn page(&self, prefix: &str, after: Option<String>) -> Result<(Vec<Listed>, bool), ObjectError> {
        self.client.runtime.block_on(self.client.page(prefix, after))
    }

    fn list(&self, prefix: &str) -> Result<Vec<Listed>, ObjectError> {
        let mut objects: Vec<Listed> = Vec::new();
        loop {
            let (page, more) = self.page(prefix, objects.last().map(|object| object.key.clone()))?;
            objects.extend(page);
            if !more {
                return Ok(objects);
            }
        }
    }

    /// Whether an export has begun and not ended, in the folder above a key or among the objects below it.
    fn has_unfinished_export(&self, key: &str, below: &[Listed]) -> Result<bool, ObjectError> {
        let (begun, ended) = EXPORT_MARKS;
        let has = |key: String| match self.page(&key, None) {
            Err(error) if error.class == ErrorClass::AccessDenied => Ok(false),
            page => page.map(|(objects, _)| objects.iter().any(|object| object.key == key)),
        };
        let above = &key[..key.rfind('/').map_or(0, |slash| slash + 1)];
        let mut exports = below.iter().filter_map(|object| object.key.strip_suffix(begun));
        let is_unfinished = |folder: &str| below.iter().all(|object| object.key.strip_prefix(folder) != Some(ended));
        Ok(exports.any(is_unfinished) || (has(format!("{above}{begun}"))? && !has(format!("{above}{ended}"))?))
    }

    /// Whether a folder above a key is a table. Credentials may be limited to the input, so a folder that may not be listed counts as none.
    fn is_in_table(&self, key: &str) -> Result<bool, ObjectError> {
        for folder in key.match_indices('/').map(|(at, _)| &key[..=at]).chain([""]) {
            // Iceberg's `v1.metadata.json` sorts behind all manifests, which may fill the first page.
            let logs = TABLE_LOGS.into_iter().chain([ICEBERG_LOG.0]).map(|log| format!("{log}/")).chain([format!("{}/v", ICEBERG_LOG.0)]);
            for log in logs {
                match self.page(&format!("{folder}{log}"), None) {
                    Ok((objects, _)) if objects.iter().any(|object| is_of_log(object.key.get(folder.len()..).unwrap_or_default())) => {
                        return Ok(true);
                    }
                    Err(error) if error.class != ErrorClass::AccessDenied => return Err(error),
                    _ => {}
                }
            }
        }
        Ok(false)
    }
}

/// Whether a path leads through the log of a table.
fn is_of_log(path: &str) -> bool {
    let is_iceberg = path.ends_with(ICEBERG_LOG.1) && path.rsplit('/').nth(1) == Some(ICEBERG_LOG.0);
    is_iceberg || path.split('/').any(|name| TABLE_LOGS.contains(&name))
}

/// The partitions in the path of an object below its folder; none if it holds no rows.
fn partitions(path: &str) -> Result<Option<Vec<Partition>>, &'static str> {
    if is_of_log(path) {
        return Err(IS_TABLE);
    }
    // Consoles and Hadoop mark folders by empty objects.
    if path.is_empty() || path.ends_with('/') || path.ends_with("_$folder$") {
        return Ok(None);
    }
    let (mut names, mut partitions) = (path.split('/').peekable(), Vec::new());
    while let Some(name) = names.next() {
        match folder::entry(name, names.peek().is_some())? {
            Entry::Hidden => return Ok(None),
            Entry::Rows(partition) => partitions.extend(partition),
        }
    }
    Ok(Some(partitions))
}

impl Object {
    /// Its bytes from the start.
    pub fn open(&self) -> impl Read + '_ {
        self.open_range(0..self.size)
    }

    /// Some of its bytes.
    pub fn open_range(&self, range: ops::Range<u64>) -> impl Read + '_ {
        Pieces { object: self, asked: range.start, end: range.end.min(self.size), under_way: VecDeque::new(), piece: Bytes::new() }
    }

    /// The version that was listed, for other processes. Without an ETag from a list, it reads a byte to learn one.
    pub fn version(&self) -> io::Result<Version> {
        if self.listed_tag.is_none() {
            io::copy(&mut self.open_range(0..1), &mut io::sink())?;
        }
        let (bucket, key, size) = (self.bucket.client.place.bucket.clone(), self.key.clone(), self.size);
        Ok(Version { bucket, key, size, listed_tag: self.listed_tag.clone(), read_tag: self.read_tag.get().cloned() })
    }

    /// The object at the server of `store`. Reading it fails if it has another version by then.
    pub fn of_version(store: &Store, Version { bucket, key, size, listed_tag, read_tag }: Version) -> Object {
        Object {
            bucket: Bucket::new(store, &bucket, None),
            key,
            size,
            listed_tag,
            read_tag: read_tag.map(OnceLock::from).unwrap_or_default(),
        }
    }

    /// Whether a piece with this ETag is of the version that was listed, and that the other pieces are of.
    fn is_unchanged(&self, tag: &str) -> Result<bool, ObjectError> {
        if self.read_tag.get().is_none() && self.listed_tag.as_deref().is_some_and(|listed| listed != tag) {
            // A store may write ETags differently in lists, so only a second list can tell.
            let (objects, _) = self.bucket.page(&self.key, None)?;
            if objects.iter().find(|object| object.key == self.key).map(|object| &object.tag) != Some(&self.listed_tag) {
                return Ok(false);
            }
        }
        Ok(self.read_tag.get_or_init(|| tag.to_owned()) == tag)
    }
}

impl fmt::Display for Object {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "s3://{}/{}", self.bucket.client.place.bucket, self.key)
    }
}

struct Pieces<'a> {
    object: &'a Object,
    /// The offset of the first byte that was not asked for.
    asked: u64,
    end: u64,
    /// One task each, in the order of their bytes. It returns the piece and its ETag.
    under_way: VecDeque<JoinSet<io::Result<(Bytes, String)>>>,
    /// What is left of the current piece.
    piece: Bytes,
}

impl Pieces<'_> {
    fn ask_ahead(&mut self) {
        let Object { bucket, key, size: listed, .. } = self.object;
        while self.asked < self.end && self.under_way.len() < PIECES_AHEAD_MAX {
            let (client, listed, length) = (Arc::clone(&bucket.client), *listed, PIECE_BYTES.min(self.end - self.asked));
            let request = Request::GetTagged { key: key.clone(), range: Range::From { offset: self.asked, length } };
            let fetch = async move {
                match client.ask(request).await.map_err(io::Error::other)? {
                    Response::Tagged { bytes, size, tag } if size == listed && bytes.len() as u64 == length => Ok((bytes, tag)),
                    _ => Err(io::Error::other(REPLACED)),
                }
            };
            let mut task = JoinSet::new();
            task.spawn_on(fetch, &bucket.client.runtime);
            self.under_way.push_back(task);
            self.asked += length;
        }
    }
}

impl Read for Pieces<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.piece.is_empty() {
            self.ask_ahead();
            let Some(mut task) = self.under_way.pop_front() else { return Ok(0) };
            let fetched = self.object.bucket.client.runtime.block_on(task.join_next()).expect("each set has one task");
            let (piece, tag) = fetched.map_err(io::Error::other)??;
            if !self.object.is_unchanged(&tag).map_err(io::Error::other)? {
                return Err(io::Error::other(REPLACED));
            }
            self.piece = piece;
        }
        let length = self.piece.len().min(buffer.len());
        self.piece.copy_to_slice(&mut buffer[..length]);
        Ok(length)
    }
}

#[cfg(test)]
mod version_tests;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_an_address_only_with_the_scheme_of_s3() {
        for (name, expected) in [("s3://b/k/l", Some(("b", "k/l"))), ("s3a://b", Some(("b", ""))), ("rows", None), ("./s3://b", None)] {
            assert_eq!(address(name).expect("it is a name"), expected);
        }
        assert!(address("gs://b/k").is_err() && address("s3:///k").is_err());
    }

    #[test]
    fn keys_follow_the_rules_for_folders() {
        assert_eq!(partitions("a=1/b/c=2"), Ok(Some(vec![Partition { column: "a".into(), value: Some("1".into()) }])));
        for marker in ["", "a=1/", "a=1_$folder$", "_SUCCESS", "a=1/.part.crc", "_logs/job"] {
            assert_eq!(partitions(marker), Ok(None), "{marker}");
        }
        for refused in ["_temporary/0/part", "_delta_log/0.json", "users/metadata/v1.metadata.json"] {
            assert!(partitions(refused).is_err(), "{refused}");
        }
    }
}
