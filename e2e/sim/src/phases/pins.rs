//! A shard splits while its cold values are damaged. The child pins their segments, and copies the values after a repair.
//!
//! The script expects one shard, tiering within seconds, and an admin who finishes splits but orders neither splits nor trims.

use super::settle;
use crate::{
    checkers::{archive::attached_segments, restores},
    limits::{CONVERGED_BOUND, SERVING_BOUND},
    models::bucket::layout,
    simulation::Simulation,
    time::{MILLI, SECOND},
    violation::{Check, Violation, must_live},
};
use bytes::Bytes;
use std::collections::BTreeSet;
use strata_archive::{
    format::{layout::Name, segment::SegmentWriter},
    store::MemoryObjects,
};
use strata_base::{FeatureLevel, ShardId, TableId};
use strata_e2e::history::Call;
use strata_kv::protocol::slot::slot_of;
use strata_node::limits::SPLIT_PATIENCE_MILLIS;
use strata_node_api::{Split, TableShard};

/// The time in which values turn cold, or a trim reaches the segments, in microseconds.
const SETTLED: u64 = 10 * SECOND;

/// Maximum number of trims until pins and their segments are gone.
const TRIMS_MAX: usize = 6;

pub(super) fn play(sim: &mut Simulation) -> Result<(), Violation> {
    let (parent, slots) = sim.cluster.shards[0];
    let (_, upper) = slots.halves().expect("the shard has many slots");
    let key =
        (0..1_000).map(|nth| format!("cold:{nth}")).find(|key| upper.contains(slot_of(key.as_bytes()))).expect("half of all keys fit");
    let mut damaged = BTreeSet::new();
    damage_segments(sim, &mut damaged)?;
    // No other value can move now, so this one gets a segment that only the child will need.
    settle::serve(sim, vec![(key.clone(), Call::with("set", "v".repeat(256)))], sim.cx.now())?;
    damage_segments(sim, &mut damaged)?;
    let child = split(sim)?;

    // The next leader knows of the pins only from the bucket.
    if let Some((leader, _)) = sim.cluster.leader(parent) {
        sim.crash(leader);
        sim.cluster.nodes[leader].restart_after(&mut sim.cx, SECOND);
    }
    sim.run_for(SERVING_BOUND)?;
    // The child has made segments of its own by now.
    let lent = &(&used_by(sim, child) & &damaged) - &used_by(sim, parent);
    must_live(!lent.is_empty(), || "the parent has detached no segment that the child needs".to_owned())?;
    trim(sim)?;
    trim(sim)?;
    if let Some(gone) = (&lent - &segments(sim)).first() {
        return Err(Check::Bucket.says(format!("shard {child} needs {gone}, which its parent has deleted")));
    }
    restores::check_around_splits(&sim.cx, &sim.cluster, &sim.checkers.replicas)?;

    let empty = Some(SegmentWriter::default().finish());
    let pins = BTreeSet::from_iter(segments(sim).into_iter().filter(|key| store(sim).peek(key) == empty));
    must_live(pins.len() >= lent.len(), || format!("the child needs {lent:?}, and has only the pins {pins:?}"))?;
    sim.cx.tell("the segments are repaired");
    damaged.iter().for_each(|segment| invert(sim, segment));
    let unneeded = &pins | &lent;
    for _ in 0..TRIMS_MAX {
        if !segments(sim).is_disjoint(&unneeded) {
            trim(sim)?;
        }
    }
    let left = &segments(sim) & &unneeded;
    must_live(left.is_empty(), || format!("the segments are repaired, and the bucket keeps {left:?}"))?;
    settle::serve(sim, vec![(key, Call::plain("get"))], sim.cx.now())
}

/// Damages the segments that exist, and for a while each new one before the next walk.
fn damage_segments(sim: &mut Simulation, damaged: &mut BTreeSet<String>) -> Result<(), Violation> {
    let end = sim.cx.now() + SETTLED;
    while sim.cx.now() < end {
        for key in segments(sim) {
            if damaged.insert(key.clone()) {
                invert(sim, &key);
            }
        }
        sim.run_for(100 * MILLI)?;
    }
    Ok(())
}

/// Splits the only shard, and waits for the end of that. Returns the child.
fn split(sim: &mut Simulation) -> Result<ShardId, Violation> {
    let (catalog, (parent, slots)) = (sim.cluster.catalog(), sim.cluster.shards[0]);
    must_live(catalog.feature_level >= FeatureLevel::SEGMENT_PINS, || "the feature level was not raised".to_owned())?;
    let child = ShardId::derive(sim.cluster.id.incarnation.0, TableId::DEFAULT.0, 1);
    let mut next = catalog.clone();
    next.default_shards = vec![TableShard::serving(parent, slots)];
    next.splits.push(Split { table: TableId::DEFAULT, parent, child, slots, point: None });
    sim.control.admin.orders.change_catalog(&mut sim.cx, &sim.cluster, &catalog, next);
    let deadline = sim.cx.now() + 2 * SPLIT_PATIENCE_MILLIS * MILLI + CONVERGED_BOUND;
    let is_finished = sim.run_until(deadline, |sim| sim.cluster.shards.len() > 1 && sim.cluster.catalog().splits.is_empty())?;
    must_live(is_finished, || format!("damaged cold values hold up the split: {:?}", sim.cluster.catalog().splits))?;
    Ok(child)
}

/// The admin's own retention would not do: its backups keep segments with or without pins.
fn trim(sim: &mut Simulation) -> Result<(), Violation> {
    sim.control.admin.orders.trim_to_now(&mut sim.cx, &mut sim.cluster);
    sim.run_for(SETTLED)
}

fn store(sim: &Simulation) -> &MemoryObjects {
    sim.cluster.bucket.as_ref().expect("the run has a bucket").store.inner()
}

/// The keys of all segments and pins.
fn segments(sim: &Simulation) -> BTreeSet<String> {
    store(sim).keys().into_iter().filter(|key| matches!(layout().parse(key), Ok(Name::Segment(..)))).collect()
}

/// The keys of the segments that a shard has attached.
fn used_by(sim: &Simulation, shard: ShardId) -> BTreeSet<String> {
    let tablet = sim.cluster.leader(shard).and_then(|(node, _)| sim.cluster.nodes[node].disk.tablets.newest(shard));
    let tablet = tablet.expect("a cluster at rest has leaders");
    attached_segments(&*tablet).expect("no tablet is damaged").into_iter().map(|name| layout().key(name)).collect()
}

/// Damages an object, or repairs it again. One that was deleted stays so.
fn invert(sim: &Simulation, key: &str) {
    store(sim).tamper(key, |bytes| Some(bytes?.iter().map(|byte| !byte).collect::<Bytes>()));
}
