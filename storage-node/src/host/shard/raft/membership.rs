//! Changes of the members of a shard, which the operator orders.

use super::promise;
use crate::{
    descriptor::{Descriptor, standing},
    host::{
        event::{no_such_shard, refused},
        shard::ShardTurn,
    },
};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use strata_base::{
    Epoch, PeerId, ShardId, StoreId,
    planted::{Mistake, planted},
};
use strata_node_api::{Answer, MemberChange, RefusalClass};
use strata_raft_group::{Change, Refusal};

/// What travels with a change of members: where they lie.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChangeContext {
    /// The members as they shall be, with their stores.
    pub changes: Vec<MemberChange>,
}

impl ChangeContext {
    /// The bytes that go into the log beside Raft's own.
    pub fn encode(&self) -> Bytes {
        Bytes::from(serde_json::to_vec(self).expect("a context is plain data"))
    }

    /// Reads what [`ChangeContext::encode`] wrote; Raft's own entry that ends a joint change has none.
    pub fn decode(bytes: &[u8]) -> Result<ChangeContext, String> {
        if bytes.is_empty() {
            return Ok(ChangeContext::default());
        }
        serde_json::from_slice(bytes).map_err(|error| format!("the context of a change of members does not decode: {error}"))
    }
}

impl<T> ShardTurn<'_, T> {
    pub(crate) fn change_members(&mut self, shard: ShardId, shard_epoch: Epoch, changes: &[MemberChange]) -> Answer {
        let Some(replica) = self.replicas.get_mut(&shard) else { return no_such_shard(shard) };
        let (true, Some(descriptor)) = (replica.is_serving(), &replica.descriptor) else {
            return refused(RefusalClass::NotLeader, format!("this node does not lead shard {shard}"));
        };
        if descriptor.epoch != shard_epoch && !planted(Mistake::OrderWithoutEpoch) {
            let message = format!("shard {shard} is at epoch {}, the order was made for {shard_epoch}: plan again", descriptor.epoch);
            return refused(RefusalClass::Conflict, message);
        }
        let own = replica.group.peer();
        if changes.iter().any(|change| matches!(change, MemberChange::Remove { peer } if *peer == own)) {
            return refused(RefusalClass::Conflict, format!("peer {own} leads shard {shard}: transfer its leadership first"));
        }
        if let Some((store, known)) = second_on_store(descriptor, changes) {
            let message = format!("store {store} has member {known} of shard {shard} already: remove that first, or choose another store");
            return refused(RefusalClass::Conflict, message);
        }
        if !promise::log_floor(replica, &mut self.cx) {
            return refused(RefusalClass::NotReady, format!("shard {shard} takes no entry at this moment"));
        }
        let raft_changes: Vec<Change> = changes
            .iter()
            .map(|change| match change {
                MemberChange::Put { member } => Change::Put(member.peer, standing(member.role)),
                MemberChange::Remove { peer } => Change::Remove(*peer),
            })
            .collect();
        let context = ChangeContext { changes: changes.to_vec() }.encode();
        let answer = match replica.group.propose_change(&raft_changes, context) {
            Ok(_) => Answer::Accepted,
            Err(Refusal::ChangeRefused) => refused(RefusalClass::NotReady, "another change of members is under way"),
            Err(refusal) => refused(RefusalClass::NotReady, refusal.to_string()),
        };
        self.cx.touch(shard);
        answer
    }
}

/// A store that would get a second member, and its present one.
fn second_on_store(descriptor: &Descriptor, changes: &[MemberChange]) -> Option<(StoreId, PeerId)> {
    let removed = |peer: PeerId| changes.contains(&MemberChange::Remove { peer });
    changes.iter().find_map(|change| {
        let MemberChange::Put { member } = change else { return None };
        let other = descriptor.stores.iter().find(|(peer, store)| *store == member.store && *peer != member.peer && !removed(*peer));
        other.map(|(peer, store)| (*store, *peer))
    })
}
