//! What ends a subcommand.

use crate::row::InputError;
use std::io;
use strata_archive::store::ObjectError;
use strata_engine::EngineError;
use strata_node::cli::bucket_arguments::NoBucket;

/// Why a subcommand has failed.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// A file of rows has a mistake.
    #[error("{file}: {error}")]
    Input {
        /// Which.
        file: String,
        /// What is wrong with it.
        error: InputError,
    },
    /// A file of rows cannot be used at all.
    #[error("{file}: {message}")]
    File {
        /// Which.
        file: String,
        /// Why, and what to do.
        message: String,
    },
    /// The path in the bucket cannot be used.
    #[error("{0}")]
    Refused(String),
    /// The flags name no bucket.
    #[error(transparent)]
    NoBucket(#[from] NoBucket),
    /// The bucket cannot be used.
    #[error("cannot write to the bucket: {0}")]
    Store(#[from] ObjectError),
    /// The work folder cannot be used.
    #[error("cannot use the work folder (--work-dir): {0}")]
    Disk(#[from] io::Error),
    /// A server cannot be used.
    #[error(transparent)]
    Server(#[from] strata_client::Error),
    /// A tablet cannot be written.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// What cannot happen unless the disk or this program is broken.
    #[error("{0}")]
    Broken(String),
}
