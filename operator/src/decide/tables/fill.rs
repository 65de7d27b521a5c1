//! The steps that a load and a seed share: a staged table is filled from an archive, and then takes the place of the one that serves.

use super::Pass;
use crate::{
    bucket::{PlannedRestore, ShardCut},
    decide::restore,
    life,
    limits::LOAD_AHEAD_MILLIS_MAX,
    observation::Observation,
    tables,
};
use k8s_openapi::jiff::Timestamp;
use strata_archive::Cut;
use strata_base::Hlc;
use strata_crds::{ErrorClass, time_of_millis};
use strata_node_api::{ArchivePlace, Catalog, Load, ObjectProblem, OrderKind, RestoreState, ShardOrigin, Table, TableState};

/// What a load or a seed is at.
pub(super) enum Step {
    /// It goes on.
    Works(String),
    /// It goes on once a fault has passed.
    Waits(ErrorClass, String),
    /// It is given up.
    Fails(ErrorClass, String),
}

/// What people should do about a fetch that has failed.
#[derive(Clone, Copy)]
pub(super) struct Remedies {
    pub(super) disk: &'static str,
    pub(super) damage: &'static str,
}

/// Whether a table may be staged: nodes fetch one at a time, and disks hold no third copy of a table.
pub(super) fn may_begin(catalog: &Catalog, name: &str) -> bool {
    catalog.loading().is_none() && catalog.named(name, TableState::Closing).is_none()
}

/// Where the archive of a plan lies.
pub(super) fn place_of(found: &PlannedRestore) -> ArchivePlace {
    let place = found.parent.place.clone();
    ArchivePlace { store: place.store, bucket: place.bucket, path: found.parent.path.path().to_owned() }
}

/// The time of a write, if that lies too far ahead. The clocks of its shards would jump there, and keys expire early.
pub(super) fn time_ahead(seen: &Observation, write: Hlc) -> Option<Timestamp> {
    (time_of_millis(write.millis().saturating_sub(LOAD_AHEAD_MILLIS_MAX)).0 > seen.now).then(|| time_of_millis(write.millis()).0)
}

impl Pass<'_> {
    /// Stages a table with one shard for each cut.
    pub(super) fn stage_filled(&mut self, name: &str, load: Load, cuts: &[ShardCut]) -> Result<Step, Step> {
        let slots = cuts.iter().map(|shard| shard.slots).collect();
        let mut table = self.placed(name, slots).map_err(|why| Step::Waits(ErrorClass::NodesSilent, why))?;
        for (shard, from) in table.shards.iter_mut().zip(cuts) {
            let Cut { fork_epoch, index, term, hlc } = from.cut;
            shard.origin = Some(ShardOrigin { shard: from.shard, fork_epoch, index, term, hlc });
        }
        self.check_disks(&table, cuts)?;
        self.stage(Table { load: Some(load), ..table });
        Ok(Step::Works(format!("starting to fetch {} MiB", cuts.iter().map(|shard| shard.file_bytes).sum::<u64>().div_ceil(1 << 20))))
    }

    /// Both tables lie on the volumes until the switch, and a full volume would stop the writes of all tables.
    fn check_disks(&self, table: &Table, cuts: &[ShardCut]) -> Result<(), Step> {
        for (pod, report) in life::ours(self.seen, self.life).filter(|(_, report)| report.disk.total_bytes > 0) {
            let here = table.shards.iter().zip(cuts).filter(|(shard, _)| shard.members.iter().any(|member| member.store == report.store));
            let needed: u64 = here.map(|(_, from)| from.file_bytes).sum();
            let free = report.disk.free_bytes.saturating_sub(report.disk.reserve_bytes);
            if needed > free {
                let (needed, free) = (needed.div_ceil(1 << 30), free >> 30);
                let message =
                    format!("{pod} needs up to {needed} GiB for it, and has {free} GiB free: raise spec.storage.size, or add nodes");
                return Err(Step::Waits(ErrorClass::DiskFull, message));
            }
        }
        Ok(())
    }

    /// None once all replicas are there.
    pub(super) fn fetching(&self, table: &Table, remedies: Remedies) -> Option<Step> {
        if self.is_whole(table) {
            return None;
        }
        let current =
            tables::reports(self.seen).filter(|(_, report)| report.catalog.loading().is_some_and(|loading| loading.id == table.id));
        let (mut done, mut total, mut waits) = (0, 0, None);
        for (pod, fetch) in current.filter_map(|(pod, report)| Some((pod, report.load.as_ref()?))) {
            match &fetch.state {
                RestoreState::Failed { class, message } if class == "DiskFailed" => {
                    return Some(Step::Fails(ErrorClass::Internal, format!("{pod}: {message}; {}", remedies.disk)));
                }
                RestoreState::Failed { class, message } => {
                    return Some(Step::Fails(restore::class_of(class), format!("{message}; {}", remedies.damage)));
                }
                _ => waits = waits.or(fetch.problem.as_ref().map(held_up)),
            }
            (done, total) = (done + fetch.done_bytes, total + fetch.total_bytes);
        }
        waits.or_else(|| Some(Step::Works(format!("nodes have fetched {}%", (done * 100).checked_div(total).unwrap_or(0)))))
    }

    /// None once the cluster's own archive has all of it.
    pub(super) fn archiving(&mut self, table: &Table) -> Option<Step> {
        let leaders = table.shard_ids().filter_map(|shard| self.leader(shard)).map(|(_, _, led)| led);
        let lacking: Vec<_> = leaders.filter(|led| led.checkpoint.is_none()).collect();
        for led in lacking.iter().filter(|led| led.checkpointing.is_none()) {
            let reason = format!("checkpoint shard {}: it was loaded", led.shard);
            self.order(led.shard, reason, OrderKind::Checkpoint { shard: led.shard, not_before_millis: 1 });
        }
        let waits = lacking.iter().find_map(|led| led.checkpointing.as_ref()?.problem.as_ref()).map(held_up);
        let (done, total) = (table.shards.len() - lacking.len(), table.shards.len());
        waits.or_else(|| (done < total).then(|| Step::Works(format!("{done} of {total} shards are in the cluster's archive"))))
    }

    pub(super) fn switch(&mut self, old: &Table, new: &Table) -> Step {
        // One shard that cannot close would hold the commands of all.
        if old.shard_ids().any(|shard| self.leader(shard).is_none() && !self.is_lost(shard)) {
            let message = "a shard of the old table has no leader: repair its nodes, or turn them off and delete their claims and pods";
            return Step::Waits(ErrorClass::QuorumLost, message.to_owned());
        }
        self.set_state(old.id, TableState::Closing);
        self.set_state(new.id, TableState::Serving);
        Step::Works("switching".to_owned())
    }
}

fn held_up(problem: &ObjectProblem) -> Step {
    Step::Waits(ErrorClass::named(&problem.class).unwrap_or(ErrorClass::Internal), problem.message.clone())
}
