//! Tablets that are made beside the event loop: that of a replica that was ordered, and that of a snapshot that Raft took.
//!
//! ```text
//! CreateShard ──► an empty tablet, or a restored one ──┐                        ┌──► the replica is there, and the order is answered
//! Raft's ready ─► the files of a snapshot ─────────────┴─► a worker makes it ───┴──► the replica goes on with it
//! ```
//!
//! Whoever makes, adopts or opens a tablet waits for the disk, so the event loop does none of it. Meanwhile messages to the ordered replica find nobody, as
//! before the order, and the group that takes a snapshot says nothing. A crash may leave a tablet of which the log does not know: the next start removes it.

use super::raft::snapshot::{State, read_state};
use crate::{
    agreement::AgreementKind,
    bridge::{TabletReader, apply_effect},
    descriptor::{APPLIED_KEY, Applied, DESCRIPTOR_KEY, Descriptor},
};
use bytes::Bytes;
use std::{collections::BTreeMap, sync::Arc};
use strata_archive::{Place, format::documents::ParentReference, restore::ShardPlan};
use strata_base::ShardId;
use strata_engine::{
    EngineError,
    tablet::{Tablet, TabletChange, TabletFamily, TabletStore},
};
use strata_kv::{AllCounts, upkeep::tiering};

/// A tablet to make.
pub struct Making {
    shard: ShardId,
    generation: u64,
    source: Source,
}

/// What it is made of.
enum Source {
    /// What was restored, or nothing; then these changes.
    Order { restored: Option<Inherited>, changes: Vec<TabletChange> },
    /// The files that another member sent.
    Snapshot(Arc<dyn Tablet>),
    /// Hard links to the files of a shard that splits; then these changes.
    Split { parent: Arc<dyn Tablet>, changes: Vec<TabletChange> },
}

/// A restored tablet.
pub(crate) struct Inherited {
    pub(super) tablet: Arc<dyn Tablet>,
    pub(super) origins: Origins,
}

/// Where the values of a restored tablet lie that are in the bucket, as the origin of a segment names it; none for the cluster's own archive.
#[derive(Clone, Debug, Default)]
pub(crate) struct Origins {
    /// Of those that came with its checkpoint.
    base: Option<String>,
    /// Of those that an incarnation wrote whose log was replayed behind it.
    replayed: BTreeMap<u64, Option<String>>,
}

impl Origins {
    /// Of a shard that was restored by a plan, for a cluster whose archive lies at `own` and `path`.
    pub(crate) fn of(plan: &ShardPlan, (own, path): (&Place, &str)) -> Origins {
        let place = |at: &ParentReference| {
            if at.place.store.trim_end_matches('/') != own.store.trim_end_matches('/') {
                return Some(format!("{} {}/{}", at.place.store, at.place.bucket, at.path.path()));
            }
            let is_own = (&at.place.bucket, at.path.path()) == (&own.bucket, path);
            (!is_own).then(|| format!("{}/{}", at.place.bucket, at.path.path()))
        };
        let replayed = plan.steps.iter().map(|step| (step.place.at.incarnation.0, place(&step.place.at))).collect();
        Origins { base: plan.base.as_ref().and_then(|(at, _)| place(at)), replayed }
    }

    fn at(&self, incarnation: u64) -> Option<String> {
        self.replayed.get(&incarnation).unwrap_or(&self.base).clone()
    }
}

impl Inherited {
    /// The tablet, which knows where its values lie that are in the bucket.
    fn found(self) -> Result<Arc<dyn Tablet>, EngineError> {
        let Inherited { tablet, origins } = self;
        let named = tiering::name_origins(&TabletReader(tablet.clone()), &|incarnation| origins.at(incarnation));
        let effects = named.map_err(|error| EngineError::Damaged { what: "a restored tablet".to_owned(), reason: error.to_string() })?;
        let (mut changes, mut counts) = (Vec::new(), AllCounts::default());
        effects.into_iter().for_each(|effect| apply_effect(effect, &mut changes, &mut counts));
        tablet.write(changes)?;
        Ok(tablet)
    }
}

/// A tablet that was made, or could not be.
pub struct Made {
    pub(super) shard: ShardId,
    pub(super) generation: u64,
    pub(super) result: Result<(Arc<dyn Tablet>, State), EngineError>,
}

impl Made {
    pub(crate) fn shard(&self) -> ShardId {
        self.shard
    }
}

impl Making {
    /// The tablet of a new replica.
    pub(super) fn ordered(shard: ShardId, generation: u64, restored: Option<Inherited>, changes: Vec<TabletChange>) -> Making {
        Making { shard, generation, source: Source::Order { restored, changes } }
    }

    /// The tablet that a snapshot puts in the place of the one before.
    pub(super) fn received(shard: ShardId, generation: u64, files: Arc<dyn Tablet>) -> Making {
        Making { shard, generation, source: Source::Snapshot(files) }
    }

    /// The tablet of a split's child: the parent's, without the documents that the parent agreed on.
    pub(super) fn split(generation: u64, parent: Arc<dyn Tablet>, descriptor: &Descriptor, applied: Applied) -> Making {
        let forget = AgreementKind::ALL.map(|kind| TabletChange::Delete(TabletFamily::System, Bytes::from_static(kind.key())));
        let changes = first_state(descriptor, applied).into_iter().chain(forget).collect();
        Making { shard: descriptor.shard, generation, source: Source::Split { parent, changes } }
    }

    /// Makes it, and waits for the disk.
    pub fn perform(self, tablets: &dyn TabletStore) -> Made {
        let Making { shard, generation, source } = self;
        let tablet = match source {
            Source::Snapshot(files) => tablets.adopt(shard, generation, &files),
            Source::Split { parent, changes } => {
                let child = tablets.adopt(shard, generation, &parent);
                // The links lead to the same bad blocks.
                child.inspect(|child| child.damage().set(parent.damage().reason())).and_then(|tablet| write_durably(tablet, changes))
            }
            Source::Order { restored, changes } => restored
                .map_or_else(|| tablets.create(shard, generation), Inherited::found)
                .and_then(|tablet| write_durably(tablet, changes)),
        };
        let result = tablet.and_then(|tablet| read_state(&tablet).map(|state| (tablet, state)));
        Made { shard, generation, result }
    }
}

/// What the tablet of a new replica says of itself.
pub(super) fn first_state(descriptor: &Descriptor, applied: Applied) -> Vec<TabletChange> {
    let put = |key: &'static [u8], value| TabletChange::Put(TabletFamily::System, Bytes::from_static(key), value);
    vec![put(DESCRIPTOR_KEY, descriptor.encode()), put(APPLIED_KEY, applied.encode())]
}

fn write_durably(tablet: Arc<dyn Tablet>, changes: Vec<TabletChange>) -> Result<Arc<dyn Tablet>, EngineError> {
    tablet.write(changes)?;
    tablet.flush()?;
    Ok(tablet)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bridge::ViewReader;
    use strata_base::Hlc;
    use strata_engine::tablet::{MemoryTablet, TabletFamily};
    use strata_kv::{Read, format::cold::Segment};

    #[test]
    fn a_tablet_from_another_archive_says_where_its_segments_lie() {
        let tablet: Arc<dyn Tablet> = Arc::new(MemoryTablet::default());
        let key = |number: u8| bytes::Bytes::copy_from_slice(&[0xff, 0xff, 0xff, 0, 0, 0, 0, 0, 0, 0, number]);
        for incarnation in [1, 2] {
            let (attached, detached, origin) = (Hlc::ZERO, Hlc::ZERO, String::new());
            let segment = Segment { incarnation, shard: 7, object: 5, bytes: 9, attached, detached, origin };
            let change = TabletChange::Put(TabletFamily::Meta, key(incarnation as u8), segment.encode());
            tablet.write(vec![change]).expect("memory takes it");
        }
        // The second incarnation began from the first one, in another bucket, and was lost before it had a checkpoint.
        for base in ["backups/default/shop", "other/path"] {
            let origins = Origins { base: Some(base.to_owned()), replayed: BTreeMap::from([(2, None)]) };
            let found = Inherited { tablet: tablet.clone(), origins }.found().expect("it can be read");
            let row = |number| ViewReader(found.snapshot()).get(strata_kv::Family::Meta, &key(number)).expect("it can be read");
            let named = |number| Segment::decode(&row(number).expect("it is there")).expect("it decodes").origin;
            assert_eq!(named(1), "backups/default/shop", "what came from elsewhere before still lies there");
            assert_eq!(named(2), "", "and what the cluster wrote itself lies in its own archive");
        }
        let origins = Origins { base: Some("https://east other/path".to_owned()), replayed: BTreeMap::new() };
        let found = Inherited { tablet, origins }.found().expect("it can be read");
        let clone = ViewReader(found.snapshot());
        let rows = [1, 2].map(|number| clone.get(strata_kv::Family::Meta, &key(number)).expect("it can be read").expect("it is there"));
        let named = rows.map(|row| Segment::decode(&row).expect("it decodes").origin);
        assert_eq!(named, ["https://east backups/default/shop", "https://east other/path"], "a clone in another store names both");
    }
}
