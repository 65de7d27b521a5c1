//! Which log objects count although they lie behind the [`Seal`] of their process.
//!
//! A late upload from another copy of the volumes holds a second history. But an object also appears behind a seal if the bucket lacked it for a
//! while, as during a move. So a seal alone hides nothing: a late run gives way only to what another process has archived in its place.

use super::Span;
use crate::format::{documents::Seal, log_object::RunSummary};

/// The spans of one shard that count.
pub(super) fn without_superseded(spans: impl Iterator<Item = Span>, seals: &[Seal]) -> Vec<Span> {
    let is_late =
        |span: &Span| seals.iter().any(|seal| [span.object.seq, span.last_seq].iter().all(|seq| seal.is_late(span.object.life, *seq)));
    let (late, mut sure): (Vec<Span>, Vec<Span>) = spans.partition(is_late);
    // The successor's upload may be late, too. Then the process that was sealed last goes first.
    for seal in seals.iter().rev() {
        let own = late.iter().filter(|span| span.object.life == seal.life);
        let counting: Vec<Span> = own.filter(|span| counts(span, &late, &sure)).cloned().collect();
        sure.extend(counting);
    }
    sure
}

fn counts(span: &Span, late: &[Span], sure: &[Span]) -> bool {
    let RunSummary { fork_epoch, last, .. } = span.run;
    let sure = || sure.iter().map(|sure| &sure.run).filter(|run| run.fork_epoch == fork_epoch);
    if sure().any(|run| run.last >= last) {
        // The log goes on, so it is needed only to fill a hole.
        return !sure().any(|run| (run.first..=run.last).contains(&last));
    }
    // It would be the end of the log. Each late run continues the ones before it, and falls with them.
    let mut earlier = late.iter().filter(|other| other.object.life == span.object.life && other.run.fork_epoch == fork_epoch);
    !earlier.any(|other| sure().any(|run| run.last >= other.run.first))
}
