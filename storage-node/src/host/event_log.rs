//! What whoever looks after Raft looks for in a node's log: elections, leaders, members, snapshots, replicas that stop, slow disks.
//!
//! Each event renders its own line ([`HostEvent`]'s `Display`), in the words of Raft; the shell writes it. Where many shards change their leaders at
//! once, since a node is gone, they share a line: what happens between two ticks is told at the second one.

use super::{Effect, env::Env};
use crate::limits;
use std::{collections::BTreeMap, fmt, sync::Arc};
use strata_archive::write::log::Fence;
use strata_base::{PeerId, ShardId, StoreId};
use strata_node_api::{Catalog, Member, MemberRole};
use strata_raft_group::Role;

/// A shard, and a term of it.
pub type InTerm = (ShardId, u64);

/// Something that belongs into a node's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HostEvent {
    /// This node was elected.
    ElectionWon {
        /// This node's store.
        store: StoreId,
        /// Of which shards, in which terms.
        shards: Vec<InTerm>,
    },
    /// This node asked for votes, and another one leads.
    ElectionLost {
        /// Who leads.
        store: StoreId,
        /// Which shards, in which terms.
        shards: Vec<InTerm>,
    },
    /// Another node leads.
    LeaderChanged {
        /// Who leads.
        store: StoreId,
        /// Which shards, in which terms.
        shards: Vec<InTerm>,
    },
    /// Nobody leads, as far as this node knows.
    LeaderLost {
        /// Who led.
        store: StoreId,
        /// Which shards, in which terms.
        shards: Vec<InTerm>,
    },
    /// The members of a shard that this node leads are others.
    MembersChanged {
        /// The shard.
        shard: ShardId,
        /// The leader's term.
        term: u64,
        /// The members now.
        members: Vec<Member>,
    },
    /// A shard that this node leads has split.
    ShardSplit {
        /// The parent.
        shard: ShardId,
        /// The new shard.
        child: ShardId,
        /// For how long the parent evaluated no command, in milliseconds.
        paused_ms: u64,
    },
    /// This node goes on as the only member of a shard.
    ShardRecovered {
        /// The shard.
        shard: ShardId,
        /// The last entry that it keeps.
        index: u64,
    },
    /// A shard removed its replica on this node.
    ReplicaRemoved {
        /// The shard.
        shard: ShardId,
        /// The member that was removed.
        peer: PeerId,
    },
    /// A replica stopped: it takes part no more, and waits to be replaced.
    ReplicaStopped {
        /// The shard.
        shard: ShardId,
        /// Why.
        reason: String,
    },
    /// A snapshot has reached a damaged replica, and did not repair it.
    RepairFailed {
        /// The shard.
        shard: ShardId,
        /// Why.
        reason: String,
    },
    /// The tablet of a replica is damaged, or more is known of its damage.
    ReplicaDamaged {
        /// The shard.
        shard: ShardId,
        /// What is wrong, and in which file.
        reason: String,
    },
    /// A damaged replica has a sound tablet again.
    ReplicaRepaired {
        /// The shard.
        shard: ShardId,
    },
    /// A snapshot took the place of a replica's log and data.
    SnapshotInstalled {
        /// The shard.
        shard: ShardId,
        /// The term of the last entry that it holds.
        term: u64,
        /// The index of that entry.
        index: u64,
    },
    /// Another node received a snapshot from this one.
    SnapshotSent {
        /// The shard.
        shard: ShardId,
        /// The receiver.
        store: StoreId,
    },
    /// Writes to a shard were quicker than a copy of it.
    CopyOutrun {
        /// The shard.
        shard: ShardId,
        /// Whose copy.
        peer: PeerId,
        /// How many bytes a second would have sufficed, where that is known.
        sufficient: Option<u64>,
    },
    /// The node acts on another version of the catalog.
    CatalogChanged(Arc<Catalog>),
    /// Another writer has the archive's path, or no longer has it.
    FenceChanged(Option<Fence>),
    /// The bucket has a hole, given with its remedy, or no longer has one.
    HoleChanged(Option<String>),
    /// A search for holes in the bucket was given up, since its requests kept failing with this error.
    HoleSearchFailed(String),
    /// A new archive lacks segments whose loss a person has accepted.
    ColdValuesAbandoned {
        /// The shard that needs them.
        shard: ShardId,
        /// Their number.
        count: u64,
        /// The key of one of them.
        key: String,
    },
    /// The log took long to sync, so that writes waited.
    SlowDisk {
        /// The longest time since this was told last, in microseconds.
        micros: u64,
        /// How many took too long.
        syncs: u64,
    },
}

impl HostEvent {
    /// The shard, the term and the store that it is about, where it is about one.
    pub fn subject(&self) -> (Option<ShardId>, Option<u64>, Option<StoreId>) {
        match self {
            HostEvent::ElectionWon { store, shards }
            | HostEvent::ElectionLost { store, shards }
            | HostEvent::LeaderChanged { store, shards }
            | HostEvent::LeaderLost { store, shards } => {
                let only = if let [only] = shards[..] { Some(only) } else { None };
                (only.map(|(shard, _)| shard), only.map(|(_, term)| term), Some(*store))
            }
            HostEvent::MembersChanged { shard, term, .. } | HostEvent::SnapshotInstalled { shard, term, .. } => {
                (Some(*shard), Some(*term), None)
            }
            HostEvent::ShardRecovered { shard, .. }
            | HostEvent::ShardSplit { shard, .. }
            | HostEvent::ReplicaRemoved { shard, .. }
            | HostEvent::ReplicaDamaged { shard, .. }
            | HostEvent::RepairFailed { shard, .. }
            | HostEvent::ReplicaRepaired { shard }
            | HostEvent::ReplicaStopped { shard, .. }
            | HostEvent::ColdValuesAbandoned { shard, .. }
            | HostEvent::CopyOutrun { shard, .. } => (Some(*shard), None, None),
            HostEvent::SnapshotSent { shard, store } => (Some(*shard), None, Some(*store)),
            HostEvent::CatalogChanged(_)
            | HostEvent::FenceChanged(_)
            | HostEvent::HoleChanged(_)
            | HostEvent::HoleSearchFailed(_)
            | HostEvent::SlowDisk { .. } => (None, None, None),
        }
    }

    /// Whether somebody should look.
    pub fn is_warning(&self) -> bool {
        matches!(
            self,
            HostEvent::ReplicaStopped { .. }
                | HostEvent::ReplicaDamaged { .. }
                | HostEvent::RepairFailed { .. }
                | HostEvent::CopyOutrun { .. }
                | HostEvent::SlowDisk { .. }
                | HostEvent::FenceChanged(Some(_))
                | HostEvent::ColdValuesAbandoned { .. }
                | HostEvent::HoleChanged(Some(_))
                | HostEvent::HoleSearchFailed(_)
        )
    }
}

impl fmt::Display for HostEvent {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HostEvent::ElectionWon { shards, .. } => write!(out, "elected leader of {}", Shards(shards)),
            HostEvent::ElectionLost { store, shards } => write!(out, "election lost: store {store} is the leader of {}", Shards(shards)),
            HostEvent::LeaderChanged { store, shards } => write!(out, "store {store} is the leader of {}", Shards(shards)),
            HostEvent::LeaderLost { store, shards } => write!(out, "no leader: store {store} no longer leads {}", Shards(shards)),
            HostEvent::MembersChanged { shard, members, .. } => {
                write!(out, "members of shard {shard} changed:")?;
                members.iter().try_for_each(|Member { peer, store, role }| {
                    write!(out, " {peer} on {store}{}", if *role == MemberRole::Learner { " (learner)" } else { "" })
                })
            }
            HostEvent::ShardSplit { shard, child, paused_ms } => {
                write!(out, "shard {shard} gave half of its slots to shard {child}, and paused for {paused_ms} ms")
            }
            HostEvent::ShardRecovered { shard, index } => write!(out, "shard {shard} goes on without its quorum, from entry {index}"),
            HostEvent::ReplicaRemoved { shard, peer } => write!(out, "replica removed: {peer} is no longer a member of shard {shard}"),
            HostEvent::ReplicaStopped { shard, reason } => write!(out, "replica of shard {shard} stopped: {reason}"),
            HostEvent::ReplicaDamaged { shard, reason } => write!(out, "replica of shard {shard} is damaged: {reason}"),
            HostEvent::RepairFailed { shard, reason } => write!(out, "replica of shard {shard} needs another snapshot: {reason}"),
            HostEvent::ReplicaRepaired { shard } => write!(out, "replica of shard {shard} is sound again"),
            HostEvent::SnapshotInstalled { shard, index, .. } => write!(out, "snapshot of shard {shard} installed, up to index {index}"),
            HostEvent::SnapshotSent { shard, store } => write!(out, "snapshot of shard {shard} sent to store {store}"),
            HostEvent::CopyOutrun { shard, peer, sufficient } => out.write_str(&outrun(*shard, *peer, *sufficient)),
            HostEvent::CatalogChanged(catalog) => {
                write!(out, "catalog version {}, feature level {}", catalog.version, catalog.feature_level)?;
                catalog.tables.iter().try_for_each(|table| write!(out, "; table {} (id {}) is {:?}", table.name, table.id, table.state))
            }
            HostEvent::FenceChanged(Some(fence)) => write!(out, "fenced: {fence}"),
            HostEvent::FenceChanged(None) => out.write_str("no longer fenced: writes are accepted again"),
            HostEvent::HoleChanged(Some(problem)) => out.write_str(problem),
            HostEvent::HoleChanged(None) => out.write_str("the bucket no longer has a hole in the shards that this node leads"),
            HostEvent::ColdValuesAbandoned { shard, count, key } => write!(
                out,
                "shard {shard} has lost {count} of its segments with the abandoned archive, such as {key}; `strata-node verify-bucket` \
                 lists them. Reads of their cold values fail with COLDUNAVAILABLE: delete or overwrite those keys"
            ),
            HostEvent::HoleSearchFailed(cause) => write!(
                out,
                "cannot search the bucket for holes, so lost objects go unnoticed: {cause}; check that the store answers, and that the \
                 credentials have s3:ListBucket and s3:GetObject for the archive and for any that it was restored from"
            ),
            HostEvent::SlowDisk { micros, syncs } => {
                write!(out, "slow disk: log fsync took {} ms, {syncs} of them above the bound since the last warning", micros / 1_000)
            }
        }
    }
}

/// Shards in a sentence, with their terms.
struct Shards<'a>(&'a [InTerm]);

impl fmt::Display for Shards<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        const NAMED_MAX: usize = 16;
        if let [(shard, term)] = self.0 {
            return write!(out, "shard {shard} in term {term}");
        }
        write!(out, "{} shards:", self.0.len())?;
        self.0.iter().take(NAMED_MAX).try_for_each(|(shard, term)| write!(out, " {shard} (term {term})"))?;
        if self.0.len() > NAMED_MAX { write!(out, " …") } else { Ok(()) }
    }
}

/// What became of a shard's leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Turnover {
    Lost,
    Changed,
    ElectionLost,
    ElectionWon,
}

/// What is to be told at the next tick.
#[derive(Debug, Default)]
pub(super) struct EventLog {
    turnovers: BTreeMap<(Turnover, StoreId), Vec<InTerm>>,
    events: Vec<HostEvent>,
    /// Slow syncs of the log that were not told: the longest, in microseconds, and how many.
    slow_syncs: (u64, u64),
    /// When a slow disk may be told of again, in ticks.
    next_slow_tick: u64,
}

/// What was told last of a shard's leadership.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ToldLeader {
    /// Who leads; none while nobody is known to.
    leader: Option<StoreId>,
    /// The term of the last leader that was told of.
    term: u64,
    /// The last term in which this member asked for votes.
    asked_in: u64,
}

impl<T> Env<T> {
    /// Something happened that belongs into the log.
    pub(super) fn note(&mut self, event: HostEvent) {
        self.event_log.events.push(event);
    }

    /// A replica knows another leader, term or epoch than before.
    pub(super) fn note_leader(&mut self, told: &mut ToldLeader, (shard, term): InTerm, role: Role, leader: Option<StoreId>) {
        // Whether anybody would vote for it is asked first, in the term of the leader that was lost: that is no election yet.
        if role == Role::Candidate && term > told.term {
            told.asked_in = term;
        }
        let turnover = match (told.leader, leader) {
            (None, None) => return,
            (Some(known), Some(store)) if known == store && told.term == term => return,
            (Some(gone), None) => (Turnover::Lost, gone),
            (_, Some(store)) if role == Role::Leader => (Turnover::ElectionWon, store),
            (_, Some(store)) if told.asked_in == term => (Turnover::ElectionLost, store),
            (_, Some(store)) => (Turnover::Changed, store),
        };
        *told = ToldLeader { leader, term: if leader.is_some() { term } else { told.term }, ..*told };
        self.event_log.turnovers.entry(turnover).or_default().push((shard, term));
    }

    /// A write of the log took so long.
    pub(super) fn note_sync(&mut self, micros: u64) {
        if micros >= limits::SLOW_SYNC_MICROS {
            let (longest, syncs) = self.event_log.slow_syncs;
            self.event_log.slow_syncs = (longest.max(micros), syncs + 1);
        }
    }

    /// By the tick: tells what happened since the last one.
    pub(super) fn write_event_log(&mut self) {
        let (micros, syncs) = self.event_log.slow_syncs;
        if syncs > 0 && self.tick >= self.event_log.next_slow_tick {
            self.event_log.next_slow_tick = self.tick + limits::SLOW_SYNC_TICKS;
            self.event_log.slow_syncs = (0, 0);
            self.note(HostEvent::SlowDisk { micros, syncs });
        }
        let turnovers = std::mem::take(&mut self.event_log.turnovers).into_iter().map(|((turnover, store), shards)| match turnover {
            Turnover::Lost => HostEvent::LeaderLost { store, shards },
            Turnover::Changed => HostEvent::LeaderChanged { store, shards },
            Turnover::ElectionLost => HostEvent::ElectionLost { store, shards },
            Turnover::ElectionWon => HostEvent::ElectionWon { store, shards },
        });
        let events = std::mem::take(&mut self.event_log.events);
        self.effects.extend(turnovers.chain(events).map(Effect::Log));
    }
}

/// What is said of a copy that was outrun.
pub(crate) fn outrun(shard: ShardId, peer: PeerId, sufficient: Option<u64>) -> String {
    let rate = sufficient.map(|bytes| format!(" to at least {}Mi", (bytes >> 20) + 1)).unwrap_or_default();
    format!(
        "the copy of shard {shard} for replica {peer} is slower than writes to the shard: the log that is kept for it reached a quarter of the free disk, or its \
         share of the memory, and a further copy sends the new files; if this repeats, raise spec.balance.rate{rate}, or write less until it is there"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::testing::{host_with_voters, tick};

    #[test]
    fn lines_say_what_happened_in_the_words_of_raft() {
        let (shard, store, term) = (ShardId(0x1f), StoreId(0xa1), 7);
        let member = |peer, role| Member { peer: PeerId(peer), store, role };
        let lines = [
            (HostEvent::ElectionWon { store, shards: vec![(shard, term)] }, "elected leader of shard 000000000000001f in term 7"),
            (
                HostEvent::LeaderChanged { store, shards: vec![(ShardId(1), 7), (ShardId(2), 8)] },
                "store 00000000000000a1 is the leader of 2 shards: 0000000000000001 (term 7) 0000000000000002 (term 8)",
            ),
            (
                HostEvent::MembersChanged { shard, term, members: vec![member(1, MemberRole::Voter), member(9, MemberRole::Learner)] },
                "members of shard 000000000000001f changed: 1 on 00000000000000a1 9 on 00000000000000a1 (learner)",
            ),
            (
                HostEvent::SlowDisk { micros: 812_000, syncs: 3 },
                "slow disk: log fsync took 812 ms, 3 of them above the bound since the last warning",
            ),
        ];
        for (event, line) in lines {
            assert_eq!(event.to_string(), line);
        }
    }

    #[test]
    fn an_election_is_told_once() {
        let mut host = host_with_voters(1);
        let lines: Vec<String> = (1..=100).flat_map(|nth| tick(&mut host, 50 * nth)).collect();
        assert_eq!(lines, ["elected leader of shard 0000000000000001 in term 6"]);
    }

    #[test]
    fn a_slow_disk_is_told_once_in_a_while() {
        let mut host = host_with_voters(1);
        let lines = (1..=2 * limits::SLOW_SYNC_TICKS).flat_map(|nth| {
            host.env().note_sync(limits::SLOW_SYNC_MICROS + nth);
            tick(&mut host, 50 * nth)
        });
        let slow: Vec<String> = lines.filter(|line| line.starts_with("slow disk")).collect();
        assert_eq!(slow.len(), 2, "{slow:?}");
        assert!(slow[1].contains("500 ms, 200 of them"), "{slow:?}");
    }

    #[test]
    fn many_shards_share_a_line_of_bounded_length() {
        let shards = (0..10_000).map(|shard| (ShardId(shard), 1)).collect();
        let event = HostEvent::LeaderLost { store: StoreId(1), shards };
        assert!(event.to_string().len() < 1_000, "{event}");
        assert_eq!(event.subject(), (None, None, Some(StoreId(1))));
    }
}
