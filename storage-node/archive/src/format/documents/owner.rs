//! `OWNER`: whose path it is. Written only when a path is taken, after reading it.

use super::Document;
use crate::{Place, format::layout::Layout};
use serde::{Deserialize, Serialize};
use strata_base::IncarnationId;

/// Whose path it is, and every incarnation that ever lived below it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Owner {
    /// The cluster, by a UUID drawn when it was first created.
    pub cluster: String,
    /// The UID of the Kubernetes namespace.
    pub namespace_uid: String,
    /// The UID of the `KVCluster`.
    pub kv_cluster_uid: String,
    /// The one incarnation that may write below the path.
    pub incarnation: IncarnationId,
    /// Oldest first. One without a `cluster/0` does not exist: it was given up before it lived.
    pub incarnations: Vec<OwnedIncarnation>,
}

/// An incarnation that lived, or was about to, below the path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OwnedIncarnation {
    /// Which.
    pub id: IncarnationId,
    /// What it was restored from; none for one that began empty.
    pub parent: Option<ParentReference>,
    /// Whether an explicit restore went on from elsewhere, so that it no longer counts as a leaf.
    pub retired: bool,
}

/// Where a parent lies.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ParentReference {
    /// The bucket. In a document it is left out where that is the document's own: a bucket that was copied to another store is whole.
    #[serde(default, skip_serializing_if = "Place::is_unnamed")]
    pub place: Place,
    /// The path within.
    pub path: Layout,
    /// The incarnation below the path.
    pub incarnation: IncarnationId,
}

impl ParentReference {
    /// As a document in the bucket `here` names it.
    #[must_use]
    pub fn named_in(self, here: &Place) -> ParentReference {
        if self.place == *here { ParentReference { place: Place::default(), ..self } } else { self }
    }

    /// What a document in the bucket `here` means by it.
    #[must_use]
    pub fn read_in(self, here: &Place) -> ParentReference {
        if self.place.is_unnamed() { ParentReference { place: here.clone(), ..self } } else { self }
    }
}

impl Owner {
    /// How a build of `strata-load` names itself, in place of the UID of a KVCluster.
    pub const BUILDER: &'static str = "strata-load";

    /// Whether the owner took the path after this incarnation had it.
    pub fn succeeds(&self, earlier: IncarnationId) -> bool {
        self.incarnation != earlier && self.incarnations.iter().any(|listed| listed.id == earlier)
    }
}

impl Document for Owner {
    const FORMAT: &'static str = "strata/owner";
}
