//! Hosts over stores in memory, for the tests of all three machines.

use super::{Effect, Event, Host, HostSettings, Stores, TierSettings, archive::Archiver};
use crate::{clock::Moment, descriptor::Descriptor};
use bytes::Bytes;
use std::sync::Arc;
use strata_base::{IncarnationId, PeerId, ShardId, SlotRange, StoreId, TableId};
use strata_engine::{
    identity::{Identity, Membership},
    log::{LogBatch, LogState, LogStore, MemoryLogStore, ReplicaBatch},
    tablet::MemoryTabletStore,
};
use strata_node_api::{Member, MemberRole};

/// A host that starts on a disk with one shard, of which the log holds these records.
pub(super) fn host_over(states: Vec<(LogState, Bytes)>) -> (Host<()>, ShardId) {
    let (log, shard) = (Arc::new(MemoryLogStore::default()), ShardId(1));
    let batch = ReplicaBatch { shard, states, ..ReplicaBatch::default() };
    log.write(LogBatch { replicas: vec![batch], sync: true }).expect("memory takes it");
    (host_over_log(log), shard)
}

pub(super) fn host_over_log(log: Arc<MemoryLogStore>) -> Host<()> {
    let settings = HostSettings {
        seed: 1,
        tick_millis: 50,
        log_bytes: 1 << 20,
        unarchived_entries_max: u64::MAX,
        disk_reserve_bytes: 0,
        leases: true,
        pledge_millis: 400,
        staleness_millis: 0,
        effect_bytes_max: strata_kv::limits::EFFECT_BYTES_MAX,
        staged_bytes_max: strata_kv::limits::STAGED_BYTES_MAX,
        node: None,
        layout: strata_kv::Layout::default(),
        records_at_once: crate::limits::RECORDS_AT_ONCE,
        record_cache_bytes: 0,
        write_records_at_once: crate::limits::WRITE_RECORDS_AT_ONCE,
        script_clock: None,
        zone: "default".to_owned(),
        tier: None,
    };
    let tablets = Arc::new(MemoryTabletStore::default());
    let stores = Stores { log, tablets, identity: Identity::new(StoreId(1)) };
    Host::new(settings, stores, Moment::default()).expect("it starts")
}

/// A host that belongs to a cluster, with one shard of so many voters; the others never say a word.
pub(super) fn host_with_voters(voters: u64) -> Host<()> {
    let mut host = host_over_log(Arc::default());
    host.control.state_mut().identity.membership = Some(Membership { cluster: "shop".to_owned(), incarnation: IncarnationId(1) });
    let members: Vec<Member> =
        (1..=voters).map(|number| Member { peer: PeerId(number), store: StoreId(number), role: MemberRole::Voter }).collect();
    let descriptor = Descriptor::create(ShardId(1), TableId(0), SlotRange::ALL, &members);
    assert_eq!(host.shards().create_shard(Some(1), descriptor, None), Ok(()));
    for effect in std::mem::take(&mut host.env.effects) {
        if let Effect::Make(making) = effect {
            let made = making.perform(&MemoryTabletStore::default());
            host.shards().on_made(made);
        }
    }
    host
}

/// A tick, and all that follows from it on a disk that writes at once; the lines that were logged.
pub(super) fn tick(host: &mut Host<()>, millis: u64) -> Vec<String> {
    let (mut events, mut lines) = (vec![Event::Tick], Vec::new());
    while !events.is_empty() {
        let effects = host.turn(Moment { monotonic_ms: millis, wall_ms: millis }, events.drain(..));
        for effect in effects {
            match effect {
                Effect::WriteLog { number, .. } => events.push(Event::LogWritten { number, micros: 1 }),
                Effect::Log(event) => lines.push(event.to_string()),
                _ => {}
            }
        }
    }
    lines
}

/// Gives a running host a bucket.
pub(super) fn add_bucket(host: &mut Host<()>, settings: TierSettings) {
    (host.env.settings.tier, host.archiver) = (Some(settings.clone()), Some(Archiver::new(settings)));
}
