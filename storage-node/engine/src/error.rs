//! Errors of what survives a process.

use bytes::Bytes;
use std::{fmt::Display, path::Path};

/// Disk or library failed, or what they gave back is damaged.
///
/// There is no retry here: a replica whose tablet fails stops and is replaced; a node whose log fails stops as a process, since a failed fsync
/// may have dropped what it was to make durable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EngineError {
    /// The library or the operating system failed.
    #[error("{doing}: {reason}")]
    Failed {
        /// What was being done, as "cannot …".
        doing: &'static str,
        /// What the library said.
        reason: String,
    },
    /// The disk would have to be read, and only memory was asked.
    #[error("what was asked for is not in memory")]
    NotInMemory,
    /// The scan for a [page](crate::tablet::Tablet::snapshot_for_page) has passed many removed rows. It has visited all rows before this key.
    #[error("the scan has passed too many removed rows")]
    Tombstones(Bytes),
    /// A file of an attach-first restore is needed and has not arrived. Unlike the other errors, this one passes.
    #[error("the restore has not fetched the file {file} yet")]
    Absent {
        /// Its name in the tablet's folder.
        file: String,
    },
    /// What was read does not make sense.
    #[error("{what} is damaged: {reason}")]
    Damaged {
        /// What was read.
        what: String,
        /// What is wrong with it.
        reason: String,
    },
}

impl EngineError {
    /// A file or folder does not hold what was written.
    pub fn damaged(path: &Path, reason: impl Display) -> EngineError {
        EngineError::Damaged { what: path.display().to_string(), reason: reason.to_string() }
    }

    /// A file or folder that must exist is gone.
    pub fn missing(path: &Path) -> EngineError {
        EngineError::damaged(path, "it is missing")
    }

    /// For `map_err`: something failed on a file or folder.
    pub fn at<E: Display>(doing: &'static str, path: &Path) -> impl FnOnce(E) -> EngineError {
        move |error| EngineError::Failed { doing, reason: format!("{}: {error}", path.display()) }
    }

    /// For `map_err`: the library failed while doing something.
    pub fn failed<E: Display>(doing: &'static str) -> impl FnOnce(E) -> EngineError {
        move |error| EngineError::Failed { doing, reason: error.to_string() }
    }
}
