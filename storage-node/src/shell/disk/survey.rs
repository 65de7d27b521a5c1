//! Checks the log, the tablets, and that they fit together. Nothing is written.
//!
//! The host removes the tablets that its log does not know, and RocksDB the files that its MANIFEST does not. So neither may see a log or a
//! MANIFEST that has lost something.

use super::{LOG_FOLDER, is_standalone};
use crate::{
    agreement::AgreementKind,
    descriptor::{APPLIED_KEY, Applied, DESCRIPTOR_KEY, Descriptor, ReplicaRecord},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
    path::Path,
};
use strata_archive::format::documents::{ClusterDocument, Document};
use strata_base::{FeatureLevel, ShardId};
use strata_engine::{
    EngineError,
    identity::Identity,
    log::{LogCheck, LogState, ShardOutline},
    tablet::{RocksTabletStore, TabletFamily, TabletStore},
};
use strata_kv::{
    Family,
    format::{record::DATABASES, slab},
};
use strata_node_api::ArchiveClaim;
use strata_raft_group::Start;

/// Minimum number of bytes between two lines about the progress of the log's check. A smaller log gets none.
const PROGRESS_BYTES_MIN: u64 = 128 << 20;

/// What a data folder holds.
pub struct Survey {
    /// Why its identity is not known.
    pub identity_damage: Option<EngineError>,
    /// Its log. The damage includes what only the tablets show.
    pub log: LogCheck,
    /// The tablets that the log names; all that were found if the log is damaged.
    pub tablets: BTreeMap<ShardId, TabletSurvey>,
}

/// One tablet.
pub struct TabletSurvey {
    /// Its generation.
    pub generation: u64,
    /// What it says of itself, if it opens at a state that the log continues.
    pub state: Option<(Applied, Descriptor)>,
    /// Why it must not be opened.
    pub damage: Option<EngineError>,
    /// Whether keys were seen that live in slabs.
    pub has_cold_keys: bool,
}

impl Survey {
    pub(super) fn take(data_dir: &Path, identity: &Identity, store: &RocksTabletStore) -> Result<Survey, EngineError> {
        let (folder, stored) = (data_dir.join(LOG_FOLDER), store.shards()?);
        let mut log = LogCheck::read(&folder, FeatureLevel(identity.format), &mut log_progress())?;
        // A node opens its log before it joins, and before it makes a tablet.
        if log.damage.is_none() && (identity.membership.is_some() || !stored.is_empty()) {
            log.damage = log.require_files().err();
        }
        let (mut tablets, mut unrecorded) = (BTreeMap::new(), BTreeMap::new());
        for shard in stored.into_iter().chain(log.shards.keys().copied()).collect::<BTreeSet<_>>() {
            let outline = log.shards.get(&shard).filter(|_| log.damage.is_none()).cloned().unwrap_or_default();
            let (record, generations) = (record_of(&outline), store.generations(shard)?);
            let lack = match (record, generations.last()) {
                // A generation is removed only after the log has recorded the next.
                (Some(ReplicaRecord::Here { generation: generation @ 1.., truncated_index, .. }), newest)
                    if log.is_marked || generations.contains(&generation) || newest < Some(&generation) =>
                {
                    let tablet = tablets.entry(shard).or_insert(TabletSurvey::take(store, shard, generation, truncated_index));
                    lacking_entry(&outline, truncated_index, tablet).map(|index| format!("entry {index}"))
                }
                (Some(ReplicaRecord::Gone { .. }), _) | (_, None) => None,
                (_, Some(&newest)) => {
                    let tablet = unrecorded.entry(shard).or_insert(TabletSurvey::take(store, shard, newest, 0));
                    let awaits_snapshot = matches!(record, Some(ReplicaRecord::Here { generation: 0, .. }));
                    // A record is written with the first entry at the latest, and by a standalone node before any client's write.
                    let was_recorded = (tablet.has_served() && !is_restoring(identity))
                        || (record.is_none() && outline.bounds.is_some())
                        || (is_standalone(identity) && !log.has_first_file && tablet.state.is_some());
                    (!log.is_marked && !awaits_snapshot && was_recorded).then(|| "the record".to_owned())
                }
            };
            if let Some(what) = lack {
                log.note_lack(shard, &what);
            }
        }
        if log.damage.is_some() {
            tablets.append(&mut unrecorded);
        }
        Ok(Survey { identity_damage: None, log, tablets })
    }

    /// Why the store may have forgotten a vote or an acknowledged entry.
    pub fn store_damage(&self) -> Option<&EngineError> {
        self.identity_damage.as_ref().or(self.log.damage.as_ref())
    }

    /// All damage that was found.
    pub fn damage(&self) -> impl Iterator<Item = &EngineError> {
        self.identity_damage.iter().chain(&self.log.damage).chain(self.tablets.values().flat_map(|tablet| &tablet.damage))
    }

    pub(super) fn verify_tablets(&mut self, store: &RocksTabletStore) {
        for (shard, tablet) in self.tablets.iter_mut().filter(|(_, tablet)| tablet.damage.is_none()) {
            let verified = store.inspect(*shard, tablet.generation).and_then(|(opened, _)| opened.verify());
            tablet.damage = verified.err().map(|error| as_damage(&store.path(*shard, tablet.generation), error));
        }
    }
}

impl TabletSurvey {
    /// Of a tablet that must have applied the entries up to `truncated`, since its log begins after them.
    fn take(store: &RocksTabletStore, shard: ShardId, generation: u64, truncated: u64) -> TabletSurvey {
        let (mut unreadable_row, mut has_cold_keys) = (None, false);
        let state = store.inspect(shard, generation).and_then(|(tablet, manifest)| {
            let get = |key| tablet.get(TabletFamily::System, key).map_err(|error| as_damage(&store.path(shard, generation), error));
            let applied = get(APPLIED_KEY)?.and_then(|bytes| Applied::decode(&bytes));
            // A tablet that was split off or restored begins as that of another shard.
            let descriptor = get(DESCRIPTOR_KEY)?.and_then(|bytes| Descriptor::decode(&bytes).ok()).filter(|own| own.shard == shard);
            // The host opens no replica without these, and they may lie in other files.
            unreadable_row = AgreementKind::ALL.into_iter().find_map(|kind| get(kind.key()).err());
            let [from, to] = [0, DATABASES].map(|database| slab::index_key(Family::Meta, &[database]));
            let _left_to_the_scrub = tablet.scan(TabletFamily::Data, &from, &to, &mut |_, _| {
                has_cold_keys = true;
                ControlFlow::Break(())
            });
            let is_behind = || EngineError::damaged(&manifest, format!("it has lost its end: the tablet lacks entries up to {truncated}"));
            applied.filter(|applied| applied.index >= truncated).zip(descriptor).ok_or_else(is_behind)
        });
        TabletSurvey { generation, damage: state.as_ref().err().cloned().or(unreadable_row), state: state.ok(), has_cold_keys }
    }

    /// Whether it has applied an entry. A crash can leave a new tablet without its record.
    fn has_served(&self) -> bool {
        self.state.as_ref().is_some_and(|(applied, descriptor)| {
            applied.index
                > descriptor.split.filter(|split| split.child == descriptor.shard).map_or(Start::ORIGIN, |split| split.point.index)
        })
    }
}

/// Logs the start and the end of a large log's check, and at most each percent between them.
fn log_progress() -> impl FnMut(u64, u64) {
    let mut next = 0_u64;
    move |done: u64, total: u64| {
        if total >= PROGRESS_BYTES_MIN && done >= next.min(total) {
            next = done + PROGRESS_BYTES_MIN.max(total / 100);
            tracing::info!("checking the Raft log: {} of {} MiB", done >> 20, total >> 20);
        }
    }
}

/// Whether the store belongs to a restore that has served nobody yet. Its tablets begin with the applied index of their source.
fn is_restoring(identity: &Identity) -> bool {
    !identity.is_published
        && serde_json::from_value::<ArchiveClaim>(identity.archive.clone())
            .is_ok_and(|claim| ClusterDocument::decode(claim.document.as_bytes()).is_ok_and(|first| first.parent.is_some()))
}

pub(super) fn record_of(outline: &ShardOutline) -> Option<ReplicaRecord> {
    ReplicaRecord::decode(outline.states.get(&LogState::Replica)?).ok()
}

/// An entry that the log must have, by its own record or by the tablet.
fn lacking_entry(outline: &ShardOutline, truncated: u64, tablet: &TabletSurvey) -> Option<u64> {
    let (first, last) = outline.bounds.unwrap_or_default();
    let applied = tablet.state.as_ref().map(|(applied, _)| applied.index);
    (first > truncated + 1).then_some(truncated + 1).or(applied.filter(|applied| *applied > last.max(truncated)))
}

fn as_damage(tablet: &Path, error: EngineError) -> EngineError {
    if let EngineError::Failed { reason, .. } = error { EngineError::damaged(tablet, reason) } else { error }
}
