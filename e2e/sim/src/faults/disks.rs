//! Disks that are full, are lost, lose synced writes, or rot, so that records and entries cannot be read any more.
//!
//! Amid other faults only one disk of a run is harmed, so that every shard keeps a sound majority. Nodes repair rotten tablets, and the admin or the
//! operators discard quarantined stores.

use super::scrub::Scrub;
use crate::{
    control::ControlPlane,
    models::{cluster::Cluster, disk::Disk},
    planted::Planted,
    runtime::{Context, action::Action},
    schedule::fault::Amnesia,
    shell::{observer::Connections, process},
    time::{MILLI, SECOND},
    violation::Check,
    workloads::clients::Clients,
};
use std::collections::BTreeMap;
use strata_base::{ShardId, StoreId};
use strata_engine::tablet::{Tablet, TabletChange, TabletFamily};

/// Keeps the harm to disks within what a cluster can survive.
#[derive(Default)]
pub(crate) struct DiskFaults {
    pub(crate) scrub: Scrub,
    has_lost_disk: bool,
    /// The last snapshot of each volume.
    snapshots: BTreeMap<StoreId, Disk>,
}

impl DiskFaults {
    /// Loses the disk of a node, once in a run. Whether it did.
    pub(super) fn lose(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        control: &mut ControlPlane,
        connections: &mut impl Connections,
        node: usize,
        micros: u64,
    ) -> bool {
        let is_other_damaged = cluster.damaged().is_some_and(|damaged| damaged != node);
        let may_lose = !self.has_lost_disk && !is_other_damaged && control.admin.is_idle();
        if may_lose {
            self.has_lost_disk = true;
            control.lose_disk(cx, cluster, connections, node);
            cluster.nodes[node].restart_after(cx, micros);
        }
        may_lose
    }

    /// Takes a snapshot of a volume. It makes a difference only later.
    pub(crate) fn take_snapshot(&mut self, cluster: &Cluster, node: usize) -> bool {
        let disk = &cluster.nodes[node].disk;
        self.snapshots.insert(disk.identity.store, disk.copy());
        false
    }

    /// Whether every shard keeps a majority without one more disk.
    pub(super) fn may_harm(&self, cx: &Context, cluster: &Cluster, control: &ControlPlane) -> bool {
        let is_whole = !self.has_lost_disk && cluster.damaged().is_none();
        is_whole && control.is_founded() && control.admin.is_idle() && cx.options.replicas > 2
    }

    /// A log loses what it has synced since the snapshot of its volume, or everything. Whether there is such a write.
    pub(crate) fn forget(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        control: &mut ControlPlane,
        connections: &mut impl Connections,
        node: usize,
        (how, micros): (Amnesia, u64),
    ) -> bool {
        let store = cluster.nodes[node].store();
        let older = if how == Amnesia::LogLost { Some(Disk::empty(store)) } else { self.snapshots.remove(&store) };
        let Some(older) = older.filter(|older| older.synced_at < cluster.nodes[node].disk.synced_at) else { return false };
        process::crash(cx, cluster, connections, node);
        let (disk, forgot_after) = (&mut cluster.nodes[node].disk, Some(older.synced_at));
        match how {
            Amnesia::RolledBack => *disk = Disk { forgot_after, ..older },
            Amnesia::LogDamaged | Amnesia::LogLost => {
                (disk.log, disk.peer_syncs, disk.forgot_after) = (older.log, older.peer_syncs, forgot_after)
            }
        }
        if disk.identity.membership.is_none() && control.operators.is_none() {
            control.admin.provisioner.join_again(node);
        }
        control.operators.iter_mut().for_each(|operators| operators.checker.forget_epoch(store));
        self.has_lost_disk = true;
        cluster.nodes[node].restart_after(cx, micros);
        // Restoring a volume takes longer than any message to the old process is on its way.
        cx.queue.cancel(|action| matches!(action, Action::Deliver { to, .. } if *to == store));
        true
    }

    /// One disk of a run rots, where none is lost, and not before the cluster is founded: a shard without one of its first members is none.
    fn may_rot(&self, cx: &Context, cluster: &Cluster, control: &ControlPlane, node: usize, shard: usize) -> Option<ShardId> {
        let is_other = cluster.damaged().is_some_and(|damaged| damaged != node);
        let (shard, _) = *cluster.shards.get(shard)?;
        let is_spared = is_other || self.has_lost_disk;
        (!is_spared && control.is_founded() && cx.options.replicas > 2).then_some(shard)
    }

    /// A part of a tablet's files cannot be read any more. Whether there is such a part.
    pub(super) fn rot_tablet(
        &mut self,
        cx: &Context,
        cluster: &mut Cluster,
        control: &ControlPlane,
        node: usize,
        shard: usize,
        one_in: u32,
    ) -> bool {
        self.may_rot(cx, cluster, control, node, shard).is_some_and(|shard| self.scrub.rot(cluster, node, shard, one_in))
    }

    /// A part of a log cannot be read any more. Whether there is such a part.
    pub(super) fn rot_log(
        &self,
        cx: &Context,
        cluster: &mut Cluster,
        control: &ControlPlane,
        node: usize,
        shard: usize,
        one_in: u32,
    ) -> bool {
        let Some(shard) = self.may_rot(cx, cluster, control, node, shard) else {
            return false;
        };
        let disk = &mut cluster.nodes[node].disk;
        let has_rotted = disk.log.rot(shard, one_in.into());
        if has_rotted {
            disk.damaged.insert(shard);
        }
        has_rotted
    }

    /// Once everything is mended a person replaces a disk that nobody else will repair, when nothing else is under way.
    pub(crate) fn replace_damaged(&mut self, cx: &mut Context, cluster: &mut Cluster, control: &mut ControlPlane, clients: &mut Clients) {
        // Writers may be waiting for this very replica, as the only one in a second zone.
        let is_due = clients.is_idle() || cx.options.durability.in_two_zones;
        if cx.era == 0 || !control.admin.is_idle() || !is_due {
            return;
        }
        if let Some(node) = cluster.damaged().filter(|node| needs_person(cx, cluster, *node)) {
            cx.tell(format!("node {node} is given an empty disk"));
            self.has_lost_disk = true;
            control.lose_disk(cx, cluster, clients, node);
            cluster.nodes[node].restart_after(cx, 50 * MILLI);
            control.heal(cx);
        }
    }
}

/// Whether a volume was rolled back without a witness, or has a stopped replica and no operator to replace it.
fn needs_person(cx: &Context, cluster: &Cluster, node: usize) -> bool {
    let disk = &cluster.nodes[node].disk;
    let is_unseen = disk.forgot_after.is_some() && !(0..cluster.nodes.len()).any(|peer| cluster.is_witness(peer, node));
    let has_stopped = cx.options.operator.is_none() && disk.damaged.iter().any(|shard| cluster.has_stopped(disk.identity.store, *shard));
    disk.marker.is_none() && (is_unseen || has_stopped)
}

/// A disk is full for a while; the node hears of both within a second.
pub(super) fn fill(cx: &mut Context, cluster: &mut Cluster, node: usize, micros: u64) -> bool {
    let now = cx.now();
    cluster.nodes[node].full_until = now + micros;
    for change in [0, micros] {
        let delay = cx.rng.disks.u64(..SECOND);
        cx.queue.after(change + delay, Action::LookAtDisk { node });
    }
    true
}

/// A node looks at the free space of its disk.
pub(crate) fn report_free_space(cx: &mut Context, cluster: &Cluster, node: usize) {
    if cluster.nodes[node].host.is_some() {
        let event = cluster.nodes[node].disk_event(cx.now());
        cluster.nodes[node].arrive_after(cx, 0, event);
    }
}

/// The mistake of [`Planted::StrayRecord`].
pub(crate) fn plant_record(cx: &mut Context, cluster: &Cluster) {
    if cx.planted == Some(Planted::StrayRecord)
        && cx.now() > SECOND
        && let Some((shard, _)) = cluster.shards.first()
        && let Some(tablet) = cluster.nodes[0].disk.tablets.newest(*shard)
    {
        // Among the libraries, where the structure check has nothing to compare it with.
        let stray = TabletChange::Put(TabletFamily::Meta, strata_kv::format::record::library_key(b"stray"), "stray".into());
        if let Err(error) = tablet.write(vec![stray]) {
            cx.fail(Check::Host.says(error.to_string()));
        }
    }
}
