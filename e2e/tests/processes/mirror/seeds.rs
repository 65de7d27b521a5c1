//! A standby table that is seeded from the archive of its source. The test takes the operator's steps.

use super::{DEADLINE, port, restore};
use crate::{changes::position, payloads::payload};
use strata_base::{
    SlotRange,
    StreamRole::{Primary, Standby},
    TableId,
};
use strata_e2e::{
    failure::Failure,
    harness::{
        child::Ward,
        node_process::{ArchiveSettings, built},
        process::{Options, ProcessCluster},
        resp::Connection,
        wait,
    },
    scene::play_archived,
};

async fn client(cluster: &ProcessCluster) -> Result<Connection, Failure> {
    let mut client = Connection::open(port(cluster)).await?;
    client.expect("AUTH copy secret", "OK").await.map(|()| client)
}

async fn until_shown(client: &mut Connection, line: &str, expected: &str) -> Result<(), Failure> {
    wait::until(DEADLINE, line, async || client.expect(line, expected).await.map_err(|failure| failure.to_string())).await
}

#[test]
fn a_seed_follows_its_source_and_outlives_its_bucket() -> Result<(), Failure> {
    let mut options = Options::three_nodes(2);
    options.settings.archive = Some(ArchiveSettings { cold_after_seconds: Some(2), ..ArchiveSettings::below("scenario/east") });
    play_archived("a_seed_follows_its_source_and_outlives_its_bucket", options, async |scene, ground| {
        let (east, cold) = (&mut scene.cluster, payload(20_000));
        east.bootstrap_archived().await?;
        east.set_role(Some(Primary)).await?;
        east.serve_table(&mut east.catalog().await, "unrelated", SlotRange::split_evenly(1)).await?;
        let mut source = Connection::open(port(east)).await?;
        source.run(&[&format!("SET cold {cold}"), "MSET a 1 b 1", "ONCE writer 1 INCR counted"]).await?;
        wait::until(DEADLINE, "a value is cold", async || {
            let view = east.view().await;
            east.shards()
                .into_iter()
                .filter_map(|shard| view.leader(shard)?.1.frozen)
                .find(|frozen| frozen.keys > 0)
                .ok_or_else(|| "none is".to_owned())
        })
        .await?;
        east.until_archived().await?;

        let mut options = east.options().clone();
        options
            .settings
            .archive
            .iter_mut()
            .for_each(|archive| (archive.path, archive.cold_after_seconds) = ("scenario/west".to_owned(), None));
        let mut west = ProcessCluster::start(scene.seed ^ 0x1000, options).await?;
        let played = async {
            west.bootstrap_archived().await?;
            west.set_role(Some(Primary)).await?;
            west.serve_table(&mut west.catalog().await, "copy", SlotRange::split_evenly(3)).await?;
            super::expect(&west, &[("ACL SETUSER follower on >secret table=copy ~* +@all", "OK")]).await?;
            let mut reader = client(&west).await?;
            reader.expect("SET stale 1", "OK").await?;

            let seed = west.stage_seed("copy", east, TableId::DEFAULT).await?;
            source.run(&["INCR a", "DEL b"]).await?;
            reader.expect("MGET stale a", "[1 nil]").await?;
            let before = position(&mut reader).await?;
            west.switch_to(seed).await?;
            reader.expect_each(&[("MGET stale a b", "[nil 1 1]"), ("SET a 5", "-READONLY")]).await?;
            position(&mut reader).await?;
            reader.expect(&format!("XREAD STREAMS __changes__ {before}"), "-CHANGESLOST").await?;

            let line = format!("mirror --from redis://127.0.0.1:{} --to redis://follower@127.0.0.1:{}", port(east), port(&west));
            let (log, environment) = (west.folder().join("mirror.log"), [("TARGET_PASSWORD", "secret".into())]);
            let mirror = Ward::start_in_group(&built("strata-follow")?, line.split(' '), &log, None, environment)?;
            until_shown(&mut reader, "MGET a b", "[2 nil]").await?;
            drop(mirror);

            east.kill_all(&[0, 1, 2]);
            ground.store.keys("scenario/east/")?.iter().try_for_each(|key| ground.store.remove(key))?;
            let catalog = west.catalog().await;
            west.checkpoint(&Vec::from_iter(catalog.table(seed).into_iter().flat_map(|table| table.shard_ids()))).await?;
            west.lose_everything().await?;
            restore(&west, &west, Standby).await?;
            let mut reader = Connection::open(port(&west)).await?;
            reader.expect_each(&[("AUTH follower secret", "OK"), ("MGET a b counted", "[2 nil 1]"), ("GET cold", &cold)]).await?;
            west.check_alive()
        };
        played.await.map_err(|failure| failure.and(&west.autopsy()))
    })
}
