//! The tail of the archived log: all entries of a shard behind a position, each once, and where the archive ends.
//!
//! ```text
//! archive   ──◆══════════════╪══════════════┤ end        ◆ the newest checkpoint
//!                          after ──steps───►
//! ```
//!
//! It bisects the log objects of each life by time, as a restore does, so its cost follows the length of the tail and not the age of the archive.
//! [`Fetch::of_log`](crate::restore::fetch::Fetch::of_log) then reads the entries in bounded memory.

#[cfg(test)]
mod child_tests;
#[cfg(test)]
mod tests;

use super::{
    lineage::{self, Stretch},
    survey::{IncarnationSurvey, Limit, Source, read_lineage},
};
use crate::{
    Answered, Call, CallId, Cut,
    format::{
        documents::{CheckpointDocument, ClusterDocument, Document, Fork, ParentReference},
        layout::Name,
    },
    restore::{End, Goal, ShardPlan, Step, contiguous, pieces_of, read_log},
    store::{ObjectError, Request, Response},
    task::{Client, Task},
    write::log::Position,
};
use bytes::Bytes;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use strata_base::{Hlc, ShardId};

const NO_LIMIT: Limit = Limit { until: Hlc::MAX, last: u64::MAX };

/// What is wanted of one shard.
#[derive(Clone, Debug)]
pub struct TailRequest {
    /// The shard.
    pub shard: ShardId,
    /// The last entry that the asker has.
    pub after: Position,
    /// The archive is known to reach this far, so nothing before it is read.
    pub archived: Position,
    /// The shard's histories after the first. The cluster document may not record the last one yet.
    pub forks: Vec<Fork>,
}

/// Changes the reader's copy of the newest cluster document. [`Tail::cluster`] stays as it is in the bucket.
pub type Amendment = Box<dyn FnOnce(&mut ClusterDocument) + Send>;

/// A number and the bytes of its document.
pub type Numbered = (u64, Bytes);

/// What the archive has of one shard.
#[derive(Clone, Debug)]
pub struct ShardTail {
    /// The steps behind [`TailRequest::after`]. Its cut is where the archive ends: behind a gap, the steps do not reach that.
    pub log: ShardPlan,
    /// Its last checkpoint document.
    pub checkpoint: Option<Numbered>,
    /// Set if entries were archived behind the steps, or may have been.
    pub hole: Option<Hole>,
}

/// Where a tail breaks off.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hole {
    /// The last index before it.
    pub after: u64,
    /// The last archived entry behind it; none if a lost object may hold a later one.
    pub end: Option<Cut>,
    /// The key of a missing or damaged object that may fill it.
    pub key: Option<String>,
}

/// What the archive has.
#[derive(Clone, Debug, Default)]
pub struct Tail {
    /// The shards that the cluster document names.
    pub shards: BTreeMap<ShardId, ShardTail>,
    /// The last cluster document; none if the incarnation is not in this bucket.
    pub cluster: Option<Numbered>,
}

/// Reads the tails of some shards of one incarnation.
#[derive(Debug)]
pub struct TailReader(Task<Tail>);

impl TailReader {
    /// Begins with the first step.
    pub fn new(at: ParentReference, requests: Vec<TailRequest>) -> TailReader {
        TailReader::amending(Box::new(|_| {}), at, requests)
    }

    /// Also reads shards that only the amended document names.
    pub fn amending(amend: Amendment, at: ParentReference, requests: Vec<TailRequest>) -> TailReader {
        TailReader(Task::new(|client| async move { read(&client, amend, at, &requests).await.unwrap_or_default() }))
    }

    /// What keeps it from going on, while the store fails.
    pub fn problem(&self) -> Option<&ObjectError> {
        self.0.problem()
    }

    /// The tails, once all is read.
    pub fn finished(&self) -> Option<&Tail> {
        self.0.finished()
    }

    /// Takes an answer or a tick at `now_ms`, in milliseconds of a clock that never falls back, and returns what to ask.
    pub fn step(&mut self, now_ms: u64, answer: Option<(CallId, Answered)>) -> Vec<Call> {
        self.0.step(now_ms, answer.into())
    }
}

async fn read(client: &Client, amend: Amendment, at: ParentReference, requests: &[TailRequest]) -> Option<Tail> {
    let (mut survey, source) = (read_lineage(client, at.place.clone(), at.path.clone()).await, Source::new(client, at.clone()));
    amend(survey.incarnations.get_mut(&at)?.clusters.values_mut().next_back()?);
    let mut found = survey.incarnations.get(&at)?.clone();
    let named: Vec<_> =
        requests.iter().filter_map(|request| Some((request, lineage::stretches(&survey, &at, request.shard).pop()?))).collect();
    let starts = join_all(named.iter().map(|(request, stretch)| find_start(&source, &found, request, stretch))).await;
    let (goals, starts): (Vec<Goal>, Vec<_>) = starts.into_iter().unzip();
    read_log(&source, &mut found, &goals, End::Expected(u64::MAX)).await;
    let (newest, mut shards) = (found.newest()?, BTreeMap::new());
    for (((request, _), goal), (start, checkpoint)) in named.iter().zip(&goals).zip(starts) {
        let (pieces, described) = (pieces_of(&found, &goal.stretch), newest.shard(request.shard)?);
        let end = |Step { run, to, .. }: &Step| Cut { fork_epoch: run.fork_epoch, index: *to, term: run.last_term, hlc: run.last_hlc };
        let (cut, (steps, gap)) = (contiguous(&pieces, start.index).0.last().map_or(start, end), contiguous(&pieces, request.after.index));
        let (after, reached) = steps.last().map_or((request.after.index, request.after.hlc), |step| (step.to, step.run.last_hlc));
        let last = gap.and(pieces.iter().max_by_key(|piece| piece.to)).map(end);
        let key = lost_since(&source, &found, reached);
        let last = last.filter(|last| lost_since(&source, &found, last.hlc).is_none());
        let hole = (gap.is_some() || key.is_some()).then_some(Hole { after, end: last, key });
        let log = ShardPlan { shard: request.shard, table: described.table, slots: described.slots, base: None, steps, cut, gap };
        shards.insert(request.shard, ShardTail { log, checkpoint, hole });
    }
    let cluster = read_bytes::<ClusterDocument>(&source, Name::Cluster(at.incarnation, newest.number)).await;
    Some(Tail { shards, cluster: cluster.map(|bytes| (newest.number, bytes)) })
}

/// The key of a lost log object that may hold entries after a moment.
fn lost_since(source: &Source, found: &IncarnationSurvey, since: Hlc) -> Option<String> {
    found.lives.iter().find_map(|(life, log)| {
        let lost = log.lost().iter().find(|lost| lost.made_behind.is_none_or(|made| made > since))?;
        Some(source.log_key(*life, lost.seqs.start))
    })
}

/// Which log to read; up to where the archive is known to be whole; and the shard's last checkpoint document.
async fn find_start(
    source: &Source,
    found: &IncarnationSurvey,
    request: &TailRequest,
    stretch: &Stretch,
) -> (Goal, (Cut, Option<Numbered>)) {
    let stretch = Stretch { forks: request.forks.clone(), ..stretch.clone() };
    let checkpoints = source.checkpoints_around(source.first_checkpoint(found, request.shard).await, &stretch, NO_LIMIT).await;
    let mut last = None;
    if let Some(number) = checkpoints.keys().next_back().copied() {
        let name = Name::Checkpoint(source.at.incarnation, request.shard, number);
        last = read_bytes::<CheckpointDocument>(source, name).await.map(|bytes| (number, bytes));
    }
    let cut = |Position { index, hlc }| Cut { index, hlc, ..Cut::default() };
    let known = checkpoints.values().map(|document| document.at).filter(|at| stretch.has_checkpoint_at(*at));
    let beginnings = [cut(request.archived), stretch.origin.map_or(stretch.start, |origin| origin.cut)];
    let start = beginnings.into_iter().chain(known).max_by_key(|at| at.index).unwrap_or_default();
    let base = if request.after.index < start.index { cut(request.after) } else { start };
    let start_ms = base.hlc.millis();
    (Goal { stretch, limit: NO_LIMIT, base: Some(base), start_ms, later_index: None, dropped_ms: None, backup_end: 0 }, (start, last))
}

/// The exact bytes of a document that decodes.
async fn read_bytes<D: Document>(source: &Source, name: Name) -> Option<Bytes> {
    let decode = |response: Response| {
        let bytes = response.into_bytes();
        D::decode(&bytes).map(|_| bytes).map_err(|error| error.to_string())
    };
    source.client.large().read(&source.at.place, Request::get(source.key(name)), decode).await.whole()
}
