//! Finds where the log of a process ends, and the last entry of each shard in its last objects.
//!
//! ```text
//! log/<life>/   0 1 2 3 … … … … 4093 4094 4095   4096 is absent: found by doubling and halving
//!                               └── read their footers ──┘
//! ```
//!
//! It takes a few dozen requests, whatever the age of the process. Shards that were last written long before the others are not looked for: outdated
//! volumes lack something of what was archived last, and one shard is enough to tell.

use crate::{
    Cut,
    format::{layout::LifeId, log_object::Footer},
    limits::ENDS_OBJECTS_READ,
    read::{search::EndSearch, survey::Source},
    task::Object,
};
use futures_util::future::join_all;
use std::{collections::BTreeMap, ops::Range};
use strata_base::ShardId;

/// Where the archive ends, as far as it was read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogEnds {
    /// The last entry that was found of each shard.
    pub entries: BTreeMap<ShardId, Cut>,
    /// The number of log objects of each process. The next search starts there.
    pub(super) objects: BTreeMap<LifeId, u64>,
}

impl LogEnds {
    /// Reads on in these logs, each within its range of objects.
    pub(super) async fn read(&mut self, source: &Source, logs: BTreeMap<LifeId, Range<u64>>) {
        let unread = |life: &LifeId, seqs: &Range<u64>| self.objects.get(life).map_or(seqs.start, |known| seqs.start.max(*known))..seqs.end;
        let reads: Vec<_> = logs.iter().map(|(life, seqs)| read_end(source, *life, unread(life, seqs))).collect();
        self.objects.clear();
        for (life, (objects, footers)) in logs.keys().zip(join_all(reads).await) {
            self.objects.insert(*life, objects);
            for run in footers.iter().flat_map(|footer| &footer.runs) {
                let end = Cut { fork_epoch: run.fork_epoch, index: run.last, term: run.last_term, hlc: run.last_hlc };
                self.note(run.shard, end);
            }
        }
    }

    /// The archived log of a shard reaches at least this far.
    pub(super) fn note(&mut self, shard: ShardId, end: Cut) {
        let known = self.entries.entry(shard).or_insert(end);
        if (known.fork_epoch, known.index) < (end.fork_epoch, end.index) {
            *known = end;
        }
    }
}

/// The number of objects that count, and the last footers among `seqs`.
async fn read_end(source: &Source, life: LifeId, seqs: Range<u64>) -> (u64, Vec<Footer>) {
    let mut search = EndSearch::from(seqs.start);
    while let Some(seq) = search.next() {
        search.note(seq, seq < seqs.end && !matches!(source.footer(life, seq).await, Object::Absent));
    }
    let last = search.end().saturating_sub(ENDS_OBJECTS_READ).max(seqs.start)..search.end();
    let read = join_all(last.clone().map(|seq| source.footer(life, seq))).await;
    let absent: Vec<u64> = last.zip(&read).filter(|(_, object)| matches!(object, Object::Absent)).map(|(seq, _)| seq).collect();
    let mut footers: Vec<Footer> = read.into_iter().filter_map(Object::whole).collect();
    // Uploads overtake each other. One that is still in flight ends the log, while one that was confirmed is only lost.
    let confirmed = footers.last().map_or(0, |footer| footer.confirmed);
    let end = absent.into_iter().find(|seq| *seq >= confirmed).unwrap_or(search.end());
    footers.retain(|footer| footer.at.seq < end);
    (end, footers)
}
