//! What orders follow from, as the operator keeps it: the ConfigMap `NAME-operator-state`.
//!
//! ```text
//! decide ─► write it under the version that was read ─► the status names its incarnation ─► the next pass reads both back ─► orders
//! ```
//!
//! - It is one object, so that identity, epoch and plan change together or not at all.
//! - It names the KVCluster that it was written for by its UID. One of another KVCluster, as a backup tool may bring back, counts as missing.
//! - It may be deleted: nodes say what they belong to and hold, and it is written anew from that.
//!
//! Not done here, and why: nothing that people read. That is the status, which is computed anew at every pass.

use crate::names::fingerprint;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use strata_base::{FeatureLevel, IncarnationId};

/// The entry with everything but the document.
const STATE: &str = "state.json";

/// The entry with the first document of the archive.
const DOCUMENT: &str = "cluster-0.json";

/// The entry that holds the other two together: half of an edit, or an entry of another day, is noticed.
const FINGERPRINT: &str = "fingerprint";

/// The version of the format.
const VERSION: u32 = 1;

/// What orders follow from.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OperatorState {
    /// The UID of the KVCluster that it was written for.
    pub kv_cluster_uid: String,
    /// The cluster's UUID; it stays the same through restores.
    pub cluster: String,
    /// The life of the cluster that it is in: a new one after every restore.
    pub incarnation: IncarnationId,
    /// The epoch of the latest orders. Nodes refuse older ones.
    pub epoch: u64,
    /// The operator process that this epoch was made for; another one makes a higher epoch before its first order.
    pub epoch_holder: String,
    /// What was decided when the incarnation began.
    pub plan: PersistedPlan,
}

/// What was decided when an incarnation began, persisted before the first order.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PersistedPlan {
    /// The incarnation that it began from; none if it began empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent: Option<String>,
    /// For each shard, in the order of slots, its first members as `peer:store`, the expected leader first, with a space between them.
    /// Ids of shards follow from incarnation, table and position; their slots from position and count. Empty where volumes were adopted.
    pub members: Vec<String>,
    /// Whether the only shard keeps all keys in one slot.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_one_slot: bool,
    /// The feature level that a new cluster is raised to once it runs. Restored and adopted clusters have none: they keep their own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub feature_level: Option<FeatureLevel>,
    /// The bytes of `cluster/0.json` below the archive's path: exactly these go into the bucket. None without an archive.
    #[serde(skip)]
    pub document: Option<String>,
    /// Whether the archive's path may hold a cluster already, to be continued; otherwise only a path where nobody ever was is taken.
    pub continues: bool,
    /// Whether the archive was added to the running cluster, and some shard may still lack its first checkpoint.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub adding: bool,
    /// The UID of the KVCluster that owned the path and, as Kubernetes said when asked, is gone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gone: Option<String>,
    /// Incarnations that the KVRestore left behind: they no longer count as living.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub retire: Vec<String>,
    /// The KVRestore that was obeyed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore: Option<String>,
    /// The outline of the restore's plan, for the nodes; none where it would not fit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outline: Option<String>,
    /// Stretches of log that the bucket lacked, one sentence each.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<String>,
    /// Where the restore may have torn a transaction across shards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub torn: Option<strata_crds::TornInterval>,
}

/// What the entry `state.json` holds.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Envelope {
    version: u32,
    #[serde(flatten)]
    state: OperatorState,
}

impl OperatorState {
    /// The entries of the ConfigMap.
    pub fn entries(&self) -> BTreeMap<String, String> {
        let text = serde_json::to_string_pretty(&Envelope { version: VERSION, state: self.clone() }).expect("plain data is JSON");
        let document = self.plan.document.clone();
        let fingerprint = fingerprint(&(text.clone() + document.as_deref().unwrap_or_default()));
        let document = document.map(|document| (DOCUMENT.to_owned(), document));
        [(STATE.to_owned(), text), (FINGERPRINT.to_owned(), fingerprint)].into_iter().chain(document).collect()
    }

    /// Reads the entries of the ConfigMap. The error says what is wrong with them.
    pub fn read(entries: &BTreeMap<String, String>) -> Result<OperatorState, String> {
        let text = entries.get(STATE).ok_or_else(|| format!("it has no entry {STATE}"))?;
        let document = entries.get(DOCUMENT).cloned();
        if entries.get(FINGERPRINT) != Some(&fingerprint(&(text.clone() + document.as_deref().unwrap_or_default()))) {
            return Err("its entries are not what the operator wrote".to_owned());
        }
        let malformed = |error: serde_json::Error| format!("{STATE}: {error}");
        let value: serde_json::Value = serde_json::from_str(text).map_err(malformed)?;
        let version = value.get("version").and_then(serde_json::Value::as_u64).unwrap_or_default();
        if version != u64::from(VERSION) {
            return Err(format!("{STATE} has version {version}, and this operator reads version {VERSION}: use a newer operator"));
        }
        let Envelope { mut state, .. } = serde_json::from_value(value).map_err(malformed)?;
        state.plan.document = document;
        Ok(state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strata_archive::{
        Cut,
        format::documents::{ClusterDocument, Document, MemberDocument, Origin, ShardDocument},
    };
    use strata_base::{Epoch, Hlc, PeerId, ShardId, SlotRange, StoreId, TableId};

    fn state() -> OperatorState {
        let members = vec!["1:00000000000000a1 2:00000000000000b1".to_owned()];
        OperatorState {
            kv_cluster_uid: "the-uid".to_owned(),
            cluster: "6f1c9a54".to_owned(),
            incarnation: IncarnationId(7),
            epoch: 3,
            epoch_holder: "operator/2".to_owned(),
            plan: PersistedPlan { members, document: Some("{\"a\": 1}\n".to_owned()), continues: true, ..PersistedPlan::default() },
        }
    }

    #[test]
    fn it_reads_as_it_was_written() {
        assert_eq!(OperatorState::read(&state().entries()), Ok(state()));
        let bare = OperatorState { plan: PersistedPlan::default(), ..state() };
        assert_eq!(OperatorState::read(&bare.entries()), Ok(bare));
    }

    #[test]
    fn what_somebody_edited_or_mixed_is_refused() {
        let mut edited = state().entries();
        edited.insert(STATE.to_owned(), edited[STATE].replace("\"epoch\": 3", "\"epoch\": 4"));
        assert!(OperatorState::read(&edited).is_err_and(|error| error.contains("not what the operator wrote")));
        let mut mixed = state().entries();
        mixed.remove(DOCUMENT);
        assert!(OperatorState::read(&mixed).is_err());
        assert!(OperatorState::read(&BTreeMap::new()).is_err_and(|error| error.contains(STATE)));
    }

    /// What an older operator wrote is read for ever.
    #[test]
    fn formats_stay_readable() {
        strata_golden::check_fixture("testdata/format/v1/operator-state.txt", |line| {
            let entries: BTreeMap<String, String> = serde_json::from_str(line).expect("the entries of a ConfigMap");
            let state = OperatorState::read(&entries).expect("what an older operator wrote is read");
            let (plan, epoch) = (&state.plan, state.epoch);
            format!(
                "incarnation {} of {} for {}, epoch {epoch} of {}, members {:?}, from {:?}, restored by {:?}, gone {:?}, retires {:?}, gaps {:?}, \
                 continues {}, document {:?}",
                state.incarnation,
                state.cluster,
                state.kv_cluster_uid,
                state.epoch_holder,
                plan.members,
                plan.parent,
                plan.restore,
                plan.gone,
                plan.retire,
                plan.gaps,
                plan.continues,
                plan.document
            )
        });
    }

    /// The largest cluster that can be declared, restored from another one, fits into an object of Kubernetes.
    #[test]
    fn the_largest_cluster_fits() {
        const SHARDS: u32 = 512;
        const REPLICAS: u64 = 9;
        const OBJECT_BYTES_MAX: usize = 1 << 20;
        let store = |peer: u64| StoreId(u64::MAX - peer);
        let cut = Cut { fork_epoch: 99, index: 1 << 50, term: 1 << 30, hlc: Hlc::from_millis(1_800_000_000_000) };
        let shard = |shard: u32| ShardDocument {
            shard: ShardId::derive(u64::MAX, 0, shard),
            table: TableId(0),
            slots: SlotRange::ALL,
            epoch: Epoch(1),
            members: (1..=REPLICAS).map(|peer| MemberDocument { peer: PeerId(peer), store: store(peer), voter: true }).collect(),
            forks: Vec::new(),
            origin: Some(Origin { shard: ShardId(u64::MAX), cut }),
            start: Cut::default(),
            split_from: None,
        };
        let document = ClusterDocument {
            cluster: state().cluster,
            incarnation: IncarnationId(u64::MAX),
            number: 0,
            parent: None,
            shards: (0..SHARDS).map(shard).collect(),
            lives: Vec::new(),
            tables: Vec::new(),
            settings: BTreeMap::new(),
            retention: None,
        };
        let members: Vec<String> = (1..=REPLICAS).map(|peer| format!("{peer}:{}", store(peer))).collect();
        let document = String::from_utf8(document.encode().into()).expect("a document is text");
        let plan =
            PersistedPlan { members: vec![members.join(" "); SHARDS as usize], document: Some(document), ..PersistedPlan::default() };
        let bytes: usize = OperatorState { plan, ..state() }.entries().iter().map(|(key, value)| key.len() + value.len()).sum();
        assert!(bytes < OBJECT_BYTES_MAX / 10 * 9, "{bytes} bytes");
    }
}
