//! A node that restores while the others go on.

use super::*;
use crate::{
    host::{
        TierSettings,
        testing::{add_bucket, host_with_voters},
    },
    routes::Route,
};
use strata_archive::{limits::PART_BYTES, write::log::WhenFull};
use strata_base::{IncarnationId, SlotRange, StoreId, TableId};
use strata_node_api::ArchivePlace;

fn tier() -> TierSettings {
    TierSettings {
        place: Place::default(),
        layout: Layout::new("shop").expect("it is a path"),
        flush_interval_ms: 1_000,
        local_log_bound_bytes: 1 << 30,
        when_full: WhenFull::RefuseWrites,
        checkpoint_interval_ms: None,
        checkpoint_log_objects: u64::MAX,
        restart_search_ms: None,
        source_store: None,
        replay_threads: 1,
        part_bytes: PART_BYTES,
        cold_after_ms: None,
        slabs: None,
        read_only: false,
    }
}

fn order_for(shards: &[ShardId]) -> RestoreOrder {
    let wanted = |shard: &ShardId| {
        let origin = ShardOrigin { shard: ShardId(shard.0 ^ 0xff00), fork_epoch: 0, index: 9, term: 6, hlc: Hlc::ZERO };
        RestoreShard { shard: *shard, stores: vec![StoreId(1)], origin }
    };
    let source = ArchivePlace { store: String::new(), bucket: String::new(), path: "shop".to_owned() };
    let shards = shards.iter().map(wanted).collect();
    RestoreOrder { source, incarnation: IncarnationId(7), accept_damage: false, attach_first: true, shards, outline: None }
}

#[test]
fn a_restore_makes_way_for_snapshots_once_all_its_shards_run_without_it() {
    let shards = [1, 2].map(|ordinal| ShardId::derive(1, 0, ordinal));
    for led in 0..=shards.len() {
        let mut host = host_with_voters(3);
        for shard in &shards[..led] {
            let descriptor = Descriptor::create(*shard, TableId::DEFAULT, SlotRange::ALL, &[]);
            host.state_mut().routes.learn(&Route::of(&descriptor, 7, Some(StoreId(2))));
        }
        add_bucket(&mut host, tier());
        let (archiver, mut cx) = host.archiver_mut();
        assert_eq!(archiver.order_restore(&mut cx, order_for(&shards)), Answer::Accepted);
        let restore = archiver.restore.as_mut().expect("it was ordered");
        (restore.reserving_version, restore.state) = (None, RestoreState::Ready);
        let takes_snapshots = [0, OVERTAKEN_MILLIS - 1, OVERTAKEN_MILLIS].map(|now_ms| {
            cx.env.now.monotonic_ms = now_ms;
            archiver.run_restore(&mut cx);
            archiver.state.restoring.is_empty()
        });
        assert_eq!(takes_snapshots, [false, false, led == shards.len()]);
    }
}

#[test]
fn a_failed_replay_blames_the_archive_only_for_its_entries() {
    let [own, other] = [1, 2].map(|ordinal| ShardId::derive(1, 0, ordinal));
    let failed = |class: &str| RestoreState::Failed { class: class.to_owned(), message: "why".to_owned() };
    for (shard, result, expected) in [
        (own, Err(ReplayError::Damaged("why".to_owned())), failed("Damaged")),
        (own, Err(ReplayError::DiskFailed("why".to_owned())), failed("DiskFailed")),
        (other, Ok(EMPTY), RestoreState::Fetching),
    ] {
        let mut host = host_with_voters(3);
        add_bucket(&mut host, tier());
        let (archiver, mut cx) = host.archiver_mut();
        assert_eq!(archiver.order_restore(&mut cx, order_for(&[own])), Answer::Accepted);
        let restore = archiver.restore.as_mut().expect("it was ordered");
        (restore.fetch, restore.state) = (Some(Fetch::of_log(std::iter::empty())), RestoreState::Fetching);
        archiver.on_fetched_files(&mut cx, FilesDone::Replayed { shard, result });
        assert_eq!(archiver.restore.as_ref().expect("it stays").state, expected);
    }
}
