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
}

impl Error {
    /// The same failure, after the target was written to.
    pub(crate) fn incomplete(self) -> Error {
        let (Error::Failed(message) | Error::Incomplete(message)) = self;
        Error::Incomplete(message)
    }
}

/// The result of anything that may end a subcommand.
pub type Result<T> = std::result::Result<T, Error>;
