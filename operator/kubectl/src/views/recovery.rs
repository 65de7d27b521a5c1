//! `recover`: which shards have lost their quorum, and what a forced recovery may lose.

use super::{
    View, cell,
    jobs::{Job, Step},
    section, table,
};
use crate::kubectl::{name, namespace};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use strata_crds::{ErrorClass, KVCluster, LostQuorum, RecoveredShard};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Recovery {
    cluster: String,
    namespace: String,
    quorum_lost: Vec<LostQuorum>,
    /// The pod of each store that nobody hears; none where that pod has another volume by now.
    missing_stores: Vec<(String, Option<String>)>,
    /// Whether some shards have no leader, for whatever reason.
    is_degraded: bool,
    /// The bucket has all writes up to this time at least.
    archived_until: Option<String>,
    recovered: Vec<RecoveredShard>,
}

/// A cluster whose `spec.repair.lostStores` was set.
#[derive(Deserialize)]
pub struct Recovering(pub KVCluster);

impl Recovery {
    pub fn of(cluster: KVCluster) -> Recovery {
        let (name, namespace, status) = (name(&cluster).to_owned(), namespace(&cluster).to_owned(), cluster.status.unwrap_or_default());
        let stores: BTreeSet<&String> = status.quorum_lost.iter().flat_map(|shard| &shard.missing_stores).collect();
        let pod_of =
            |store: &String| status.members.iter().find(|member| member.store.as_ref() == Some(store)).map(|member| member.pod.clone());
        Recovery {
            cluster: name,
            namespace,
            missing_stores: stores.into_iter().map(|store| (store.clone(), pod_of(store))).collect(),
            is_degraded: status.shards.is_none_or(|shards| shards.led < shards.total),
            archived_until: status.recovery.and_then(|recovery| recovery.latest).map(|time| time.0.to_string()),
            quorum_lost: status.quorum_lost,
            recovered: status.recovered,
        }
    }

    /// Refuses to give up other stores than the missing ones.
    pub fn check(&self, stores: &[String]) -> Result<(), String> {
        if self.quorum_lost.is_empty() {
            return Err(format!("no shard of {} is known to have lost its quorum, so nothing was changed", self.cluster));
        }
        let is_same = BTreeSet::from_iter(stores).into_iter().eq(self.missing_stores.iter().map(|(store, _)| store));
        if is_same { Ok(()) } else { Err(format!("the missing stores are {}, so nothing was changed: name exactly these", self.stores())) }
    }

    fn stores(&self) -> String {
        self.missing_stores.iter().map(|(store, _)| store.as_str()).collect::<Vec<_>>().join(",")
    }
}

impl View for Recovery {
    fn text(&self) -> String {
        if self.quorum_lost.is_empty() {
            let kept = |shard: &RecoveredShard| {
                format!("shard {} kept its writes up to {}", shard.shard, cell(shard.last_write.as_ref().map(|time| time.0)))
            };
            let head = match self.is_degraded {
                true => "Some shards have no leader, but none with a survivor has lacked its quorum for 10 s. See kubectl strata status.\n",
                false => "Every shard had a quorum when the operator last looked.\n",
            };
            return head.to_owned() + &section("Recovered", self.recovered.iter().map(kept));
        }
        let row = |LostQuorum { shard, slots, missing_stores, survivor, last_write }: &LostQuorum| {
            [shard.clone(), slots.clone(), survivor.clone(), cell(last_write.as_ref().map(|time| time.0)), missing_stores.join(",")]
        };
        let stores = self.missing_stores.iter().map(|(store, pod)| match pod {
            Some(pod) => format!("{store}: {pod} does not answer"),
            None => format!("{store}: its volume was replaced"),
        });
        let bucket = self
            .archived_until
            .as_ref()
            .map_or("The status shows no archived writes.".to_owned(), |time| format!("The bucket adds all up to {time} at least."));
        format!(
            "{}{}\nWrites after LAST-WRITE may be lost. {bucket}\nIf enough stores for a majority can come back, wait for them: then nothing is lost.\n\
             Otherwise make sure that their machines are off. They can never return, and their volumes are deleted:\n\n  \
             kubectl strata recover {} --namespace {} --confirm {}\n",
            table(["SHARD", "SLOTS", "SURVIVOR", "LAST-WRITE", "MISSING-STORES"], self.quorum_lost.iter().map(row)),
            section("Missing stores", stores),
            self.cluster,
            self.namespace,
            self.stores()
        )
    }
}

impl Job for Recovering {
    fn step(&self) -> Step {
        let status =
            self.0.status.clone().filter(|status| Some(status.observed_generation) == self.0.metadata.generation).unwrap_or_default();
        if let Some(refusal) = status.problems.iter().find(|problem| problem.class == ErrorClass::RecoveryRefused) {
            return Step::Failed(refusal.message.clone());
        }
        match status.shards {
            Some(shards) if shards.led == shards.total && !status.recovered.is_empty() => Step::Done,
            Some(shards) => Step::Running {
                percent: (100 * shards.led / shards.total.max(1)) as u64,
                message: format!("{} of {} shards serve", shards.led, shards.total),
            },
            None => Step::Running { percent: 0, message: "waiting for the operator".to_owned() },
        }
    }
}
