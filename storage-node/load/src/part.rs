//! One file of rows, on a disk, in a pipe or in a bucket.

use crate::{bucket::Object, columns::Partition, parquet::RowGroups};
use std::{
    fmt,
    fs::File,
    io::{self, Read, Seek as _, SeekFrom},
    ops::Range,
    path::{Path, PathBuf},
};

/// What stands for standard input.
const STANDARD_INPUT: &str = "-";

/// A file of rows.
pub struct Part {
    pub location: Location,
    /// Of the folders between the one that was named and the file.
    pub partitions: Vec<Partition>,
    /// The only rows that count, in a Parquet file that several tasks share.
    pub row_groups: Option<RowGroups>,
}

/// Where a file is.
pub enum Location {
    File(PathBuf),
    Object(Object),
}

impl Part {
    pub fn new(location: Location, partitions: Vec<Partition>) -> Part {
        Part { location, partitions, row_groups: None }
    }

    /// Some of its bytes. It must be an object or a regular file.
    pub fn open_range(&self, range: Range<u64>) -> io::Result<Box<dyn Read + '_>> {
        match &self.location {
            Location::Object(object) => Ok(Box::new(object.open_range(range))),
            Location::File(path) => {
                let mut file = File::open(path)?;
                file.seek(SeekFrom::Start(range.start))?;
                Ok(Box::new(file.take(range.end.saturating_sub(range.start))))
            }
        }
    }

    /// Its bytes from the start.
    pub fn open(&self) -> io::Result<Box<dyn Read + '_>> {
        Ok(match &self.location {
            Location::File(path) if path == Path::new(STANDARD_INPUT) => Box::new(io::stdin().lock()),
            Location::File(path) => Box::new(File::open(path)?),
            Location::Object(object) => Box::new(object.open()),
        })
    }

    /// Its path, if it can be opened again and read at any offset.
    pub fn regular_file(&self) -> Option<&Path> {
        match &self.location {
            Location::File(path) if path != Path::new(STANDARD_INPUT) && path.is_file() => Some(path),
            _ => None,
        }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.location {
            Location::File(path) => write!(out, "{}", path.display()),
            Location::Object(object) => write!(out, "{object}"),
        }
    }
}

impl fmt::Debug for Part {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, out)
    }
}
