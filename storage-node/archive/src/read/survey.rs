//! The survey: what a bucket says of a cluster, without its data.
//!
//! ```text
//! OWNER ─► incarnations ─► cluster/0, …, n ───┬─► shards ─► ckpt/<shard>/<n>
//!            ▲   parents, elsewhere too │     └─► lives ──► log/<life>/<seq>: footers only
//!            └──────────────────────────┘
//!     below this path, each incarnation ─► child/0, 1, 2 …
//! ```
//!
//! The modules here read one kind of object each. A [`Planner`](crate::restore::Planner) reads only the window that its target needs, and a
//! [`Verifier`](crate::verify::Verifier) streams everything. A [`Surveyor`] keeps everything, and is the reference that tests compare windows with.
//!
//! - Names are dense numbers, so ends and moments are found by bisection. A list only hints at objects behind a hole, so a list that lags hides
//!   nothing that counts.
//! - What does not decode, after a few reads, is noted as damaged; that a confirmed log object is absent is noted as missing. What this means
//!   is decided in [`crate::restore`].

mod checkpoints;
mod cursor;
mod damage;
mod documents;
mod earlier;
mod held;
mod late;
mod life;
mod source;
mod whole;

pub(crate) use checkpoints::Limit;
pub(crate) use cursor::{LogCursor, LogItem};
pub(crate) use documents::{read_lineage, relevant_damage};
pub use held::Held;
pub(crate) use life::{Folding, ShardFolding};
pub use life::{LifeSurvey, Lost, Span};
pub(crate) use source::{Source, position_in};
pub use whole::Surveyor;

use crate::{
    Place,
    format::{
        documents::{Backup, CheckpointDocument, ClusterDocument, Owner, ParentReference, Remains},
        layout::{Layout, LifeId},
        log_object::{LogPlace, RunSummary},
    },
};
use std::collections::BTreeMap;
use strata_base::{IncarnationId, ShardId, UnsupportedLevel};

/// What a bucket says of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survey {
    /// The bucket.
    pub place: Place,
    /// The path within.
    pub layout: Layout,
    /// Whose path it is; none where nobody ever was.
    pub owner: Option<Owner>,
    /// Every incarnation that exists, and the parents elsewhere that a restore may still need.
    pub incarnations: BTreeMap<ParentReference, IncarnationSurvey>,
    /// What the incarnations below the path name as their children, by parent and number; whether these exist is another question.
    pub children: BTreeMap<(IncarnationId, u64), IncarnationId>,
    /// Objects that do not decode, with the reason.
    pub damaged: BTreeMap<(Place, String), String>,
    /// Set if one of them is not damaged, but a cluster document of a newer build.
    pub unsupported: Option<UnsupportedLevel>,
}

/// What a bucket says of an incarnation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IncarnationSurvey {
    /// Its first cluster document and the newest one that can be read, by number. A damaged first one is left out.
    pub clusters: BTreeMap<u64, ClusterDocument>,
    /// Whether a newer cluster document exists and cannot be read, so that nobody says what retention keeps.
    pub is_newest_lost: bool,
    /// The checkpoints that were read, by shard and number. One that is damaged is left out.
    pub checkpoints: BTreeMap<ShardId, BTreeMap<u64, CheckpointDocument>>,
    /// The log that was read, by life.
    pub lives: BTreeMap<LifeId, LifeSurvey>,
    /// What only its backups keep.
    pub held: Held,
    /// For each life whose log begins with a loss: the moment up to which backups are known to need nothing of that.
    pub unharmed_until_ms: BTreeMap<LifeId, u64>,
    /// What its successors keep of it, if they trim it. Its newest document is then changed to say so.
    pub remains: Option<Remains>,
}

impl Survey {
    /// An incarnation below the path.
    pub fn at(&self, incarnation: IncarnationId) -> ParentReference {
        ParentReference { place: self.place.clone(), path: self.layout.clone(), incarnation }
    }

    /// Whether an incarnation lies below the path.
    pub fn is_here(&self, at: &ParentReference) -> bool {
        (&at.place, &at.path) == (&self.place, &self.layout)
    }
}

impl IncarnationSurvey {
    /// Its newest cluster document.
    pub fn newest(&self) -> Option<&ClusterDocument> {
        self.clusters.values().next_back()
    }

    /// Its backups, oldest first.
    pub fn backups(&self) -> &[Backup] {
        self.newest().map_or(&[], ClusterDocument::backups)
    }

    /// A checkpoint, held by a backup or not.
    pub fn checkpoint(&self, shard: ShardId, number: u64) -> Option<&CheckpointDocument> {
        let held = self.held.checkpoints.get(&(shard, number)).and_then(Option::as_ref);
        held.or_else(|| self.checkpoints.get(&shard)?.get(&number))
    }

    /// Whether one of these shards has no checkpoint here.
    pub(crate) fn lacks_checkpoint(&self, mut shards: impl Iterator<Item = ShardId>) -> bool {
        shards.any(|shard| self.checkpoints.get(&shard).is_none_or(BTreeMap::is_empty))
    }

    /// The log of a shard that counts, held by a backup or not.
    pub fn spans(&self, shard: ShardId) -> impl Iterator<Item = Span> {
        let held = self.held.log.values().flatten().flat_map(Span::all_of).filter(move |span| span.run.shard == shard);
        let spans = held.chain(self.lives.values().flat_map(move |life| life.spans(shard)).cloned());
        late::without_superseded(spans, &self.newest().map(ClusterDocument::seals).unwrap_or_default()).into_iter()
    }

    /// A run that was not folded.
    pub(crate) fn single_run(&self, object: LogPlace, number: usize) -> Option<RunSummary> {
        let held = self.held.log.get(&(object.life, object.seq)).and_then(Option::as_ref).and_then(|footer| footer.runs.get(number));
        held.or_else(|| self.lives.get(&object.life)?.single_run(object.seq, number)).cloned()
    }
}
