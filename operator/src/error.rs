//! What can go wrong in a pass. Nothing of it is fatal: the pass is tried again.

/// Why a pass ended early.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Kubernetes refused or did not answer.
    #[error("Kubernetes: {0}")]
    Kubernetes(#[from] Box<kube::Error>),
    /// A node refused an order, which needs a new plan, or did not answer.
    #[error("node {pod}: {message}")]
    Node {
        /// The node's pod.
        pod: String,
        /// What it said, or why it could not be asked.
        message: String,
    },
    /// Certificates could not be issued.
    #[error("certificates: {0}")]
    Certificates(#[from] rcgen::Error),
    /// A pass took too long.
    #[error("reconciliation did not finish within {seconds} s: a node or the API server does not respond")]
    Deadline {
        /// The bound.
        seconds: u64,
    },
}

impl Error {
    /// Whether an object was written by somebody else since it was read.
    pub fn is_conflict(&self) -> bool {
        matches!(self, Error::Kubernetes(error) if matches!(&**error, kube::Error::Api(status) if status.is_conflict()))
    }

    /// Whether the operator lacks the right to a request.
    pub fn is_forbidden(&self) -> bool {
        matches!(self, Error::Kubernetes(error) if matches!(&**error, kube::Error::Api(status) if status.code == 403))
    }

    /// What the API server says against a request, where it has judged it. One that is busy, or not there, has not; and where somebody else was quicker, the
    /// next pass sees it.
    pub fn rejection(&self) -> Option<&str> {
        let Error::Kubernetes(error) = self else { return None };
        let kube::Error::Api(status) = &**error else { return None };
        (!matches!(status.code, 409 | 429 | 503 | 504)).then_some(status.message.as_str())
    }
}

impl From<kube::Error> for Error {
    fn from(error: kube::Error) -> Error {
        Error::Kubernetes(Box::new(error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejection_has_the_words_of_the_api_server_and_a_busy_one_rejects_nothing() {
        let said = |code: u16| {
            let status = kube::core::Status { code, message: "exceeded quota".to_owned(), ..kube::core::Status::default() };
            Error::from(kube::Error::Api(status.boxed()))
        };
        assert!([403, 422, 500].iter().all(|code| said(*code).rejection() == Some("exceeded quota")));
        assert!([429, 503, 504].iter().all(|code| said(*code).rejection().is_none()));
    }
}
