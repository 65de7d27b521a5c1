//! Applies the [cost model](strata_archive::restore::cost) to all replicas of this node. Followers count too, since each restores for itself.
//! Their leaders may have other neighbours and see no need, so followers tell them.

use super::keeper::next_number;
use crate::host::{PeerMessage, archive::context::ArchiveContext, shard::ReplicaStatus};
use std::collections::{BTreeMap, BTreeSet};
use strata_archive::restore::cost::{ShardCost, due_checkpoints, restore_ms};
use strata_base::{ArchiveEpoch, ShardId};

/// The result of the last look.
#[derive(Default)]
pub(super) struct RestoreTime {
    /// The size of each shard's last checkpoint, by its number. Documents are long, so each is decoded once.
    file_bytes: BTreeMap<(ShardId, u64), u64>,
    /// The shards that need a checkpoint.
    pub(super) due: BTreeSet<ShardId>,
    /// The checkpoints that followers have called for since, by their numbers.
    pub(super) called_for: BTreeMap<ShardId, u64>,
    pub(super) estimate_ms: Option<u64>,
}

impl RestoreTime {
    pub(super) fn look<'a>(&mut self, replicas: impl Iterator<Item = &'a ReplicaStatus>, threads: usize) {
        let (known, mut costs) = (std::mem::take(&mut self.file_bytes), Vec::new());
        let called_for = std::mem::take(&mut self.called_for);
        self.due.clear();
        for replica in replicas {
            // A follower that lags calls for a checkpoint that exists.
            if replica.is_leader && called_for.get(&replica.shard) == Some(&next_number(replica)) {
                self.due.insert(replica.shard);
            }
            let file_bytes = match replica.checkpoint_number().map(|number| (replica.shard, number)) {
                Some(key) => {
                    let bytes = known.get(&key).copied().or_else(|| replica.checkpoint_document().map(|document| document.size()));
                    *self.file_bytes.entry(key).or_insert(bytes.unwrap_or(0))
                }
                // Its files are those of a parent, or have come from the backlog.
                None => replica.tablet().map_or(0, |tablet| tablet.file_bytes()).saturating_sub(replica.backlog.bytes()),
            };
            costs.push(ShardCost { shard: replica.shard, file_bytes, backlog: replica.backlog });
        }
        self.due.extend(due_checkpoints(&costs, threads));
        self.estimate_ms = Some(restore_ms(&costs, threads));
    }

    /// Calls for the due checkpoints of the shards that this node follows. It tells all members, since any may lead by now.
    pub(super) fn tell_leaders<T>(&self, cx: &mut ArchiveContext<'_, T>, epoch: ArchiveEpoch) {
        let own = cx.node.identity.store;
        for &shard in &self.due {
            let Some(replica) = cx.shards.status(shard).filter(|replica| !replica.is_leader) else { continue };
            for (_, store) in replica.descriptor.iter().flat_map(|descriptor| &descriptor.stores).filter(|(_, store)| *store != own) {
                cx.env.queue_message(*store, PeerMessage::CheckpointDue { shard, number: next_number(replica) }.of_archive(epoch));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        clock::Moment,
        host::{
            Effect, Event, FilesWork, Host, TierSettings,
            testing::{add_bucket, host_with_voters},
        },
    };
    use strata_archive::{
        Call, Place,
        format::{
            documents::{ClusterDocument, Document},
            layout::Layout,
        },
        store::{MemoryObjects, SimulatedObjects},
        write::log::WhenFull,
    };
    use strata_base::StoreId;
    use strata_engine::identity::Membership;
    use strata_node_api::ArchiveClaim;

    const SHARD: ShardId = ShardId(1);

    /// A host beside a bucket in memory. It leads only if it is the sole voter.
    struct Node {
        host: Host<()>,
        bucket: MemoryObjects,
        now_ms: u64,
        checkpoints_begun: usize,
        calls: Vec<PeerMessage>,
    }

    impl Node {
        fn new(voters: u64) -> Node {
            let first = ClusterDocument::decode(include_bytes!("../../../../archive/testdata/format/v1/cluster.json"));
            let first = ClusterDocument { parent: None, ..first.expect("it is a fixture") };
            let mut host = host_with_voters(voters);
            host.join(Membership { cluster: first.cluster.clone(), incarnation: first.incarnation });
            let settings = TierSettings {
                place: Place { store: "store".to_owned(), bucket: "bucket".to_owned() },
                layout: Layout::new("shop").expect("it is a path"),
                flush_interval_ms: 1_000,
                local_log_bound_bytes: 1 << 20,
                when_full: WhenFull::RefuseWrites,
                checkpoint_interval_ms: Some(u64::MAX),
                checkpoint_log_objects: u64::MAX,
                restart_search_ms: None,
                source_store: None,
                replay_threads: 1,
                part_bytes: 1 << 20,
                cold_after_ms: None,
                slabs: None,
                read_only: false,
            };
            add_bucket(&mut host, settings);
            let (namespace_uid, kv_cluster_uid) = ("uid".to_owned(), "uid".to_owned());
            let document = String::from_utf8(first.encode().to_vec()).expect("it is JSON");
            host.open_archive(ArchiveClaim { namespace_uid, kv_cluster_uid, may_continue: true, gone: None, retire: Vec::new(), document });
            host.state_mut().is_time_known = true;
            let mut node = Node { host, bucket: MemoryObjects::default(), now_ms: 0, checkpoints_begun: 0, calls: Vec::new() };
            node.run(Vec::new());
            assert_eq!((node.checkpoints_begun, node.calls.len()), (0, 0));
            node
        }

        fn with_long_backlog(voters: u64) -> Node {
            let mut node = Node::new(voters);
            node.host.first_loop_mut().backlog_mut(SHARD).add(6, 100_000_000, 1);
            node.run(Vec::new());
            node
        }

        /// Takes these events, and ticks for ten seconds.
        fn run(&mut self, mut events: Vec<Event<()>>) {
            for _ in 0..200 {
                self.now_ms += 50;
                let now = Moment { monotonic_ms: self.now_ms, wall_ms: 1_700_000_000_000 + self.now_ms };
                events.push(Event::Tick);
                while !events.is_empty() {
                    for effect in self.host.turn(now, std::mem::take(&mut events)) {
                        events.extend(self.perform(effect));
                    }
                }
            }
            // The fixture has other shards, so this one is declared to match the archive.
            self.host.archiver_mut().0.compared.entry(SHARD).or_insert(1);
        }

        fn perform(&mut self, effect: Effect<()>) -> Option<Event<()>> {
            match effect {
                Effect::WriteLog { batch, id } => {
                    self.host.env().log.writable().write(batch).expect("memory takes it");
                    return Some(Event::LogWritten(id));
                }
                Effect::Call(Call { id, request, .. }) => {
                    return Some(Event::Answered { id, answered: self.bucket.answer(0, request).result });
                }
                Effect::Files(FilesWork::Checkpoint { .. }) => self.checkpoints_begun += 1,
                Effect::Send { messages, .. } => {
                    self.calls.extend(messages.into_iter().filter(|message| matches!(message, PeerMessage::CheckpointDue { .. })));
                }
                _ => {}
            }
            None
        }
    }

    #[test]
    fn a_long_backlog_makes_a_leader_begin_one_checkpoint() {
        assert_eq!(Node::with_long_backlog(1).checkpoints_begun, 1);
    }

    #[test]
    fn a_leader_begins_the_next_checkpoint_when_a_follower_calls_for_it() {
        let mut leader = Node::new(1);
        let of_other_number = vec![PeerMessage::CheckpointDue { shard: SHARD, number: 5 }];
        for (messages, begun) in [(of_other_number, 0), (Node::with_long_backlog(3).calls, 1)] {
            leader.run(vec![Event::Messages { from: StoreId(2), messages }]);
            assert_eq!(leader.checkpoints_begun, begun);
        }
    }
}
