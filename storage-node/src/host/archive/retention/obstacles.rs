//! Why the cleanup keeps more than it should, for the node's report.

use super::Retaining;
use strata_node_api::ArchiveReport;

/// A review or sweep that runs for longer is reported, in milliseconds.
const SLOW_MILLIS: u64 = 3_600_000;

/// The findings of the last review and the last sweep. Each stays until the next of its kind has ended.
#[derive(Default)]
pub(super) struct Obstacles {
    /// None until this leader has ended a review.
    pub(super) of_review: Option<Vec<String>>,
    pub(super) of_sweep: Vec<String>,
    /// When the latest work began, in monotonic milliseconds.
    pub(super) began_ms: u64,
}

impl Obstacles {
    fn sentences(&self, now_ms: u64, is_working: bool) -> Vec<String> {
        let is_slow = is_working && now_ms.saturating_sub(self.began_ms) > SLOW_MILLIS;
        let slow = is_slow.then(|| ArchiveReport::SLOW_CLEANUP.to_owned());
        self.of_review.iter().flatten().chain(&self.of_sweep).cloned().chain(slow).collect()
    }
}

impl Retaining {
    /// Sentences with cause and remedy, at a monotonic time.
    pub(crate) fn obstacles(&self, now_ms: u64) -> Option<Vec<String>> {
        let all = [self.obstacles.sentences(now_ms, self.work.is_some()), self.earlier.outcome.obstacles.clone()].concat();
        (self.obstacles.of_review.is_some() || !all.is_empty()).then_some(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_cleanup_is_reported_beside_the_last_findings_until_it_ends() {
        let obstacles = Obstacles { of_review: Some(vec!["a".to_owned()]), of_sweep: vec!["b".to_owned()], began_ms: 5 };
        assert_eq!(obstacles.sentences(SLOW_MILLIS + 5, true), ["a", "b"]);
        assert_eq!(obstacles.sentences(SLOW_MILLIS + 6, true).len(), 3);
        assert_eq!(obstacles.sentences(SLOW_MILLIS + 6, false), ["a", "b"]);
    }
}
