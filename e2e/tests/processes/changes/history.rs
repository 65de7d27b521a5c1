//! Positions that only the bucket has, and positions that nobody has.

use super::{DEADLINE, Event, Program, expect_lost, json_events, lacks_tools, next_millisecond, numbers, position, read_all};
use crate::{
    follow::servers::{ALL_TYPES, Client, Redis},
    load,
};
use strata_archive::restore::Target;
use strata_base::{ShardId, SlotRange, StreamRole::Primary, TableId};
use strata_e2e::{
    failure::Failure,
    harness::{
        archive::origin_of,
        ports::Ports,
        process::{Options, ProcessCluster},
        resp::Connection,
        wait,
    },
    scene::{Scene, play_archived},
    workload::slot::slot_of,
};
use strata_node_api::{ArchivePlace, Load, Table, TableShard, TableState};

fn expect_same(what: &str, found: &[Event], live: &[Event]) -> Result<(), Failure> {
    let first = || found.iter().zip(live).find(|(found, live)| found != live);
    Failure::unless(found == live, || {
        format!("{what}: {} events instead of {}; the first difference: {:?}", found.len(), live.len(), first())
    })
}

#[test]
fn the_bucket_has_the_same_events_until_the_retention_ends() -> Result<(), Failure> {
    const NAME: &str = "the_bucket_has_the_same_events_until_the_retention_ends";
    if lacks_tools(NAME) {
        return Ok(());
    }
    play_archived(NAME, Options::three_nodes(2), async |scene, ground| {
        let cluster = &mut scene.cluster;
        cluster.bootstrap_archived().await?;
        cluster.set_role(Some(Primary)).await?;
        let (port, mut live, mut times_ms) = (cluster.ports(0).plain, Vec::new(), Vec::new());
        let mut client = Connection::open(port).await?;
        let start = position(&mut client).await?;
        for part in 0..4 {
            match part {
                1 => cluster.transfer_leader(cluster.shards()[0]).await?,
                2 => cluster.begin_split(cluster.shards()[0]).await.map(drop)?,
                _ => {}
            }
            times_ms.push(next_millisecond(&mut client).await?);
            Client::connect(port).await?.repeat(50, &ALL_TYPES.replace(":#", &format!(":{part}:#"))).await?;
            live.push(read_all(&mut client, "__changes__", &times_ms[part].to_string()).await?);
            assert_eq!(live[part].len(), 50 * ALL_TYPES.split(';').count());
        }
        cluster.finish_splits().await?;
        let floor_ms = next_millisecond(&mut client).await?;
        cluster.cut_logs().await?;

        let (mut client, all, before) = (Connection::open(cluster.ports(1).plain).await?, live.concat(), ground.proxy.traffic());
        expect_same("from the start", &read_all(&mut client, "__changes__", &start).await?, &all)?;
        assert!(ground.proxy.traffic().since(&before).requests.keys().any(|(method, path)| method == "GET" && path.contains("/log/")));
        for nth in [0, 700, 1_300] {
            expect_same("from an event", &read_all(&mut client, "__changes__", &all[nth].id).await?, &all[nth + 1..])?;
        }
        // No range is that of a shard.
        for (first, last) in [(0, 999), (1_000, 9_999), (10_000, 16_383)] {
            let own = Vec::from_iter(all.iter().filter(|event| (first..=last).contains(&slot_of(&event.fields["key"]))).cloned());
            expect_same("some slots", &read_all(&mut client, &format!("__changes__:{first}-{last}"), "0").await?, &own)?;
        }
        let range = client.run(&[format!("XRANGE __changes__ {} {}", times_ms[1], times_ms[3] - 1)]).await?;
        assert!(
            range[0].items().iter().map(|entry| entry.items()[0].to_string()).eq(live[1..3].concat().into_iter().map(|event| event.id))
        );
        Program::json(cluster.folder(), port, &[times_ms[1], times_ms[3]])?.expect_end(None).await?;
        let mut as_text = live[1..3].concat();
        as_text
            .iter_mut()
            .filter(|event| event.fields.values().any(|value| value.contains(char::REPLACEMENT_CHARACTER)))
            .for_each(|event| event.fields.clear());
        expect_same("as JSON", &json_events(cluster.folder())?.collect::<Result<Vec<_>, _>>()?, &as_text)?;
        lose_to_retention(cluster, &start, floor_ms).await
    })
}

async fn lose_to_retention(cluster: &ProcessCluster, start: &str, floor_ms: u64) -> Result<(), Failure> {
    let mut client = Connection::open(cluster.ports(2).plain).await?;
    client.expect("SET kept 1", "OK").await?;
    cluster.checkpoint_all().await?;
    wait::until(DEADLINE, "the start is past the retention", async || {
        cluster.trim_archive(floor_ms).await?;
        client.expect(&format!("XREAD COUNT 1 STREAMS __changes__ {start}"), "-CHANGESLOST").await.map_err(|failure| failure.to_string())
    })
    .await?;
    expect_lost(&mut client, start, &["kept"]).await
}

#[test]
fn a_range_that_is_too_large_is_refused_and_frees_its_place() -> Result<(), Failure> {
    play_archived("a_range_that_is_too_large_is_refused_and_frees_its_place", Options::one_node(1), async |scene, _| {
        scene.cluster.bootstrap_archived().await?;
        scene.cluster.set_role(Some(Primary)).await?;
        let mut client = Connection::open(scene.cluster.ports(0).plain).await?;
        for _ in 0..80 {
            client.expect(&format!("SET large {}", "x".repeat(1 << 20)), "OK").await?;
        }
        for _ in 0..5 {
            client.expect("XRANGE __changes__ - +", "-more than 64 MiB").await?;
        }
        assert_eq!(client.run(&["XRANGE __changes__ - + COUNT 10"]).await?[0].items().len(), 10);
        Ok(())
    })
}

#[test]
fn a_cache_is_rebuilt_after_a_restore_and_after_a_forced_recovery() -> Result<(), Failure> {
    const NAME: &str = "a_cache_is_rebuilt_after_a_restore_and_after_a_forced_recovery";
    if lacks_tools(NAME) {
        return Ok(());
    }
    play_archived(NAME, Options::three_nodes(1), async |scene, _| {
        let (cluster, mut reserved) = (&mut scene.cluster, Ports::reserve(scene.seed)?);
        cluster.bootstrap_archived().await?;
        cluster.set_role(Some(Primary)).await?;
        let (port, folder) = (cluster.ports(0).plain, &cluster.folder().to_owned());
        let (mut client, mut cache) = (Connection::open(port).await?, Redis::start(folder, reserved.take(), "").await?);
        client.expect("SET kept 1", "OK").await?;
        let moment_ms = next_millisecond(&mut client).await?;
        client.expect("SET undone 1", "OK").await?;
        Program::cache(folder, port, &cache)?.compare(port, &mut cache, 1).await?;
        let before = position(&mut client).await?;

        cluster.until_archived().await?;
        cluster.lose_everything().await?;
        let restoring = cluster.begin_restore(Target::Time(moment_ms)).await?.with_role(Primary);
        cluster.until_fetched().await?;
        cluster.finish_restore(&restoring).await?;
        let mut client = Connection::open(port).await?;
        client.expect_each(&[("MGET kept undone", "[1 nil]"), ("SET restored 1", "OK")]).await?;
        expect_lost(&mut client, &before, &["restored"]).await?;
        Program::cache(folder, port, &cache)?.compare(port, &mut cache, 2).await?;

        let before = position(&mut client).await?;
        cluster.until_archived().await?;
        cluster.kill_all(&[0, 1, 2]);
        cluster.restart(0).await?;
        cluster.recover_from(0).await?;
        let events = read_all(&mut Connection::open(port).await?, "__changes__", &before).await?;
        assert_eq!(Vec::from_iter(events.iter().map(|event| &event.fields["op"])), ["reset"]);
        assert!(numbers(&events[0].id) > numbers(&before));
        Program::cache(folder, port, &cache)?.compare(port, &mut cache, 3).await
    })
}

#[test]
fn a_load_ends_the_stream_of_the_table_that_it_replaces() -> Result<(), Failure> {
    play_archived("a_load_ends_the_stream_of_the_table_that_it_replaces", Options::one_node(1), async |scene, _| {
        let (cluster, port) = (&scene.cluster, scene.cluster.ports(0).plain);
        cluster.bootstrap_archived().await?;
        cluster.set_role(Some(Primary)).await?;
        cluster.serve_table(&mut cluster.catalog().await, "feeds", SlotRange::split_evenly(2)).await?;
        cluster.change_catalog(|catalog| catalog.streams.extend([("feeds".to_owned(), Primary)])).await?;
        let (mut client, mut blocked) = (Connection::open(port).await?, Connection::open(port).await?);
        client.run(&["SET of-default 1", "AUTH feeds secret", "XINFO STREAM __changes__", "SET old 1"]).await?;
        let events = read_all(&mut client, "__changes__", "0").await?;
        assert_eq!(Vec::from_iter(events.iter().map(|event| &event.fields["key"])), ["old"]);
        blocked.expect("AUTH feeds secret", "OK").await?;
        blocked.send(&[format!("XREAD BLOCK 0 STREAMS __changes__ {}", events[0].id)]).await?;

        stage_load(scene).await?;
        let last = position(&mut client).await?;
        cluster
            .change_catalog(|catalog| (catalog.tables[0].state, catalog.tables[1].state) = (TableState::Closing, TableState::Serving))
            .await?;
        blocked.read().await?.check("the blocked XREAD", "-CHANGESLOST")?;
        position(&mut client).await?;
        client.expect_each(&[("MGET old loaded", "[nil 1]"), ("SET new 1", "OK")]).await?;
        expect_lost(&mut client, &last, &["new"]).await
    })
}

/// Builds an archive with the key `loaded`, and stages it as the next table `feeds`.
async fn stage_load(scene: &Scene) -> Result<(), Failure> {
    let (cluster, id) = (&scene.cluster, TableId(2));
    load::built_well(scene, &[load::write(cluster.folder(), "rows.jsonl", "{\"key\": \"loaded\", \"value\": \"1\"}\n")?]).await?;
    let plan = cluster.plan_restore_from(load::layout(), Target::Latest).await.map_err(Failure::of("read the bucket"))?;
    let mut plan = plan.map_err(Failure::of("plan the load"))?;
    plan.shards.sort_by_key(|shard| shard.slots);
    let shards = Vec::from_iter((0..).zip(&plan.shards).map(|(nth, from)| TableShard {
        shard: ShardId::derive(cluster.incarnation().0, id.0, nth),
        slots: from.slots,
        members: cluster.first_members(0),
        origin: Some(origin_of(from)),
    }));
    let source =
        ArchivePlace { store: plan.parent.place.store, bucket: plan.parent.place.bucket, path: plan.parent.path.path().to_owned() };
    let load = Some(Load { request: "tonight".to_owned(), source, build: plan.parent.incarnation, seed: None });
    let staged = cluster.change_catalog(|catalog| {
        catalog.last_table = id;
        catalog.tables.push(Table { id, name: "feeds".to_owned(), state: TableState::Staged, shards, load });
    });
    staged.await?;
    cluster.until_held(id, plan.shards.len()).await
}
