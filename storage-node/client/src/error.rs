//! What ends a subcommand.

/// Why a subcommand failed, by what the user does next.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The message names the remedy.
    #[error("{0}")]
    Failed(String),
    /// The target holds a copy that cannot be completed.
    #[error("{0}; the target is incomplete: empty it with FLUSHALL and start again")]
    Incomplete(String),
    /// The target is no longer this run's, and may be in use.
    #[error("{0} was cut over, taken by another run, or emptied: only if it was emptied, start again")]
    Replaced(String),
}

impl Error {
    /// The same failure, after the target was written to.
    pub fn incomplete(self) -> Error {
        match self {
            Error::Failed(message) => Error::Incomplete(message),
            Error::Incomplete(_) | Error::Replaced(_) => self,
        }
    }
}

/// The result of anything that may end a subcommand.
pub type Result<T> = std::result::Result<T, Error>;
