//! The pods that a cluster has: those that `spec.nodes` declares, and those beyond it that leave.
//!
//! ```text
//! spec.nodes is lowered                   the pods beyond it leave: they get no replicas, and theirs go to other nodes
//!   └─ no shard names their stores        their volume claims are deleted, which Kubernetes delays until their pods are gone
//!        └─ the last claims are going     the StatefulSet shrinks, and its last pods go with their volumes
//! spec.nodes is raised again              whoever has a claim stays; a pod whose claim is going is made anew, with a new volume
//! ```
//!
//! A pod belongs to the cluster as long as its volume may hold what a shard counts on, whatever is declared, and whoever deleted the claim. So a cluster that is
//! applied again with fewer nodes finds all of its volumes first, and is drained then.
//!
//! A claim that a user has prepared outlives its pod. So it starts a pod only until the KVCluster has an incarnation, and a pod that has left stays away.

use crate::{
    life::Life,
    limits::NODES_MAX,
    names::{self, Names},
    observation::Observation,
    tables,
};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{
    SLOT_COUNT, ShardId, StoreId, TableId,
    planted::{Mistake, planted},
};
use strata_crds::Size;
use strata_node_api::{Report, ShardRole, Table};

/// A pod that a cluster has, or is to have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// The pod's name.
    pub pod: String,
    /// Its zone; empty without zones.
    pub zone: String,
    /// Whether `spec.nodes` declares it.
    pub is_declared: bool,
    /// Whether its volume claim was deleted, and is there until the pod is gone.
    pub is_claim_going: bool,
}

impl Place {
    /// Whether it is to get no replicas, and to give away those that it has.
    pub fn is_leaving(&self) -> bool {
        !self.is_declared || self.is_claim_going
    }
}

/// The volume claim of a pod.
pub fn claim_of(pod: &str) -> String {
    format!("data-{pod}")
}

/// The pod of a volume claim.
pub fn pod_of(claim: &str) -> Option<&str> {
    claim.strip_prefix("data-")
}

/// The size of the volume that a user has prepared for a pod, unless it turned out to be somebody else's.
pub(crate) fn prepared_size<'a>(seen: &'a Observation, pod: &str) -> Option<&'a Size> {
    let is_foreign = seen.foreign.contains(&("PersistentVolumeClaim".to_owned(), claim_of(pod)));
    seen.prepared_volumes.get(pod).filter(|_| !is_foreign).map(|claim| &claim.requested)
}

/// Whether a claim without the cluster's label may count, given the pods that exist and the names of the labelled claims.
pub fn may_have_prepared_claims(seen: &Observation, pods: impl Iterator<Item = String>, labelled: &BTreeSet<String>) -> bool {
    let members = seen.cluster.status.iter().flat_map(|status| &status.members).map(|member| member.pod.clone());
    let mut known = pods.chain(members).chain(places(seen).into_iter().map(|place| place.pod));
    Life::last_known(seen).is_none() || known.any(|pod| !labelled.contains(&claim_of(&pod)))
}

/// The stores that shards count on, as every replica that reports knows its members. None where not every shard has a leader that reports: another member may
/// have been added meanwhile. A member that left is named until the others have heard that the change ended; before, an election may need its vote.
pub struct Needed(Option<BTreeSet<StoreId>>);

impl Needed {
    /// What the nodes say.
    pub fn of(seen: &Observation) -> Needed {
        let replicas = || seen.reports.values().flat_map(|report: &Report| &report.shards);
        let led = replicas().filter(|replica| replica.role == ShardRole::Leader && !replica.is_joint);
        let ids: BTreeSet<ShardId> = led.clone().map(|replica| replica.shard).collect();
        let has_tables = tables::catalog(seen).tables.iter().flat_map(Table::shard_ids).all(|shard| ids.contains(&shard));
        let default = led.filter(|replica| replica.table == TableId::DEFAULT);
        let slots: BTreeMap<u16, u32> = default.map(|replica| (replica.slots.first(), replica.slots.served_count())).collect();
        let is_whole = has_tables && slots.values().sum::<u32>() == u32::from(SLOT_COUNT);
        // A shard that kept its quorum names a banned store until another takes its place, and that may have to be the next store of the same pod.
        let (named, banned) = (replicas().flat_map(|replica| &replica.members).map(|member| member.store), seen.banned());
        Needed(is_whole.then(|| named.filter(|store| !banned.contains(store)).collect()))
    }

    /// Whether no shard counts on the volume of a pod, for sure. Where nobody knows its store, all stores that shards name have to be those of other pods.
    pub fn spares(&self, seen: &Observation, pod: &str) -> bool {
        let Some(named) = &self.0 else { return false };
        let stores = seen.stores();
        match stores.get(pod) {
            Some(store) => !named.contains(store) || planted(Mistake::VolumeInUse),
            None => named.iter().all(|store| stores.values().any(|known| known == store)),
        }
    }
}

/// All pods that the cluster has, zone by zone.
pub fn places(seen: &Observation) -> Vec<Place> {
    let names = Names::of(&seen.cluster);
    let needed = Needed::of(seen);
    let of_zone = |(zone, declared): (String, i32)| {
        let set = names.stateful_set(&zone);
        let place = move |ordinal: i32| {
            let pod = format!("{set}-{ordinal}");
            let is_claim_going = seen.claims.get(&claim_of(&pod)).or(seen.prepared_volumes.get(&pod)).is_some_and(|claim| claim.is_going);
            Place { pod, zone: zone.clone(), is_declared: ordinal < declared, is_claim_going }
        };
        (0..declared.max(claimed(seen, &needed, &place(0).pod))).map(place).collect::<Vec<_>>()
    };
    names::zones(&seen.cluster).into_iter().flat_map(of_zone).collect()
}

/// The pods that may have read a Secret. One that has not run yet mounts what there is when it starts.
pub fn started_pods(seen: &Observation) -> impl Iterator<Item = String> {
    places(seen).into_iter().map(|place| place.pod).filter(|pod| seen.pods.get(pod).is_none_or(|fact| !fact.is_idle))
}

/// How many pods each StatefulSet is to have, by its name.
pub fn sizes(seen: &Observation) -> BTreeMap<String, i32> {
    let names = Names::of(&seen.cluster);
    let mut sizes: BTreeMap<String, i32> = BTreeMap::new();
    places(seen).into_iter().for_each(|place| *sizes.entry(names.stateful_set(&place.zone)).or_default() += 1);
    sizes
}

/// How many pods of a StatefulSet there are up to the last one whose claim stays, or has a volume that is needed. `first` is its first pod.
fn claimed(seen: &Observation, needed: &Needed, first: &str) -> i32 {
    let set = first.strip_suffix('0').unwrap_or(first);
    let prefix = claim_of(set);
    let ordinal = |name: &String| name.strip_prefix(&prefix)?.parse::<i32>().ok();
    let claims = seen.claims.iter().filter_map(|(name, claim)| Some((ordinal(name)?, claim)));
    let staying = claims.filter(|(ordinal, claim)| !claim.is_going || !needed.spares(seen, &format!("{set}{ordinal}")));
    let is_new = Life::last_known(seen).is_none();
    let prepared = seen.prepared_volumes.keys().filter_map(|pod| {
        // A copy may be named after a date.
        let ordinal = ordinal(&claim_of(pod)).filter(|ordinal| *ordinal < NODES_MAX && *pod == format!("{set}{ordinal}"))?;
        let is_present = seen.pods.contains_key(pod) || seen.last_member(pod).is_some();
        (is_new || (is_present && !needed.spares(seen, pod))).then_some(ordinal)
    });
    staying.map(|(ordinal, _)| ordinal).chain(prepared).max().map_or(0, |last| last.saturating_add(1))
}
