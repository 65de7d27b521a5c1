//! `strata-follow copy --merge`, from a scratch copy.

use super::{Tool, VARIED_KEYS, expect, found, run, url, write, write_varied};
use crate::{
    cold_rows::{key, with_cold_mappings},
    follow::servers::{Client, hold_the_same},
    standalone_bucket::bucket,
};
use strata_base::SlotRange;
use strata_e2e::{
    failure::Failure,
    harness::{process::Options, standalone::StandaloneNode},
    scene::{Ground, Scene, play_archived},
};

fn merge(from: u16, to: u16, rest: &str) -> String {
    format!("strata-follow copy --merge --from {} --to {} {rest}", url(from), url(to))
}

async fn scratch_copy(scene: &Scene, ground: &Ground, name: &str, flags: &str) -> Result<StandaloneNode, Failure> {
    scene.cluster.until_archived().await?;
    let flags = bucket(ground, &format!("--from {} {flags}", scene.cluster.archive().path));
    StandaloneNode::start(&scene.cluster.folder().join(name), &flags).await
}

const ACCIDENT: &str = "DEL big:l big:bits; LPUSH big:new 1; HSET big:h 7 changed; ZINCRBY big:z 1 extra; XACK big:x g 1-10; \
    DEL n:1; SET h:1 changed; PERSIST t:1; SET added 1; SELECT 1; DEL other; SELECT 0";

#[test]
fn a_prefix_and_then_the_table_return_to_a_moment_and_that_is_undone() -> Result<(), Failure> {
    play_archived("a_prefix_and_then_the_table_return_to_a_moment_and_that_is_undone", Options::three_nodes(4), async |scene, ground| {
        let (mut live, to) = (found(scene).await?, scene.cluster.ports(0).plain);
        write_varied(&mut live).await?;
        let past = scratch_copy(scene, ground, "past", "").await?;
        live.run(ACCIDENT).await?;
        let merge = |rest: &str| merge(past.port, to, rest);

        for (flags, said) in [("", "--all-keys"), ("--prefix=", "--all-keys")] {
            run(scene, &merge(flags), 1, &[said]).await?;
        }
        run(scene, &merge("--dry-run").replace("--merge", ""), 1, &["need --merge"]).await?;
        run(scene, &merge("--prefix big:* --delete-others"), 0, &["leave out the *", "0 keys written, 0 deleted"]).await?;
        let compared = "2 keys to add, 3 to change, 1 to delete, 1 to keep";
        let mut asking = Tool::start(scene, &merge("--prefix big: --delete-others --approval-file @/yes"))?;
        asking.says("waiting for approval").await?;
        expect(&mut live, "EXISTS big:l big:bits", 0).await?;
        write(scene, "yes", "")?;
        let said = asking.ends(0, &[compared, "5 keys written, 1 deleted"]).await?;
        expect(&mut live, "MGET n:1 h:1 added", [None, Some("changed".to_owned()), Some("1".to_owned())]).await?;

        run(scene, &merge("--all-keys --only-new"), 0, &["2 keys to add, 0 to change, 0 to delete"]).await?;
        let compared = format!("0 keys to add, 2 to change, 1 to delete, {} to keep", VARIED_KEYS - 2);
        run(scene, &merge("--all-keys --delete-others --dry-run"), 0, &[&compared]).await?;
        run(scene, &merge("--all-keys --delete-others --plain-reads"), 0, &[&compared]).await?;
        hold_the_same(&[past.port], to).await?;

        let moment = said.lines().find_map(|line| line.strip_prefix("the state before this merge is that of ")).unwrap_or_default();
        let before = scratch_copy(scene, ground, "before", &format!("--at {moment}")).await?;
        let mut past = Client::connect(past.port).await?;
        past.run(ACCIDENT).await?;
        run(scene, &self::merge(before.port, to, "--all-keys --delete-others"), 0, &["4 deleted"]).await?;
        expect(&mut live, "EXISTS big:l big:bits n:1", 0).await?;
        expect(&mut live, "HGET big:h 7", past.get::<String>("HGET big:h 7").await?).await
    })
}

#[test]
fn a_key_that_the_source_cannot_read_is_neither_deleted_nor_changed() -> Result<(), Failure> {
    play_archived("a_key_that_the_source_cannot_read_is_neither_deleted_nor_changed", crate::tiering::options(), async |scene, ground| {
        with_cold_mappings(scene).await?;
        let source = scratch_copy(scene, ground, "copy", "").await?;
        let target = StandaloneNode::start(&scene.cluster.folder().join("target"), "").await?;
        let (mut live, prefix) = (Client::connect(target.port).await?, key(7));
        live.run(&format!("SET {prefix} live; SET {prefix}x live")).await?;
        let segments = Vec::from_iter(ground.store.keys("")?.into_iter().filter(|key| key.contains("/seg")));
        let saved = segments.iter().map(|key| ground.store.read(key)).collect::<Result<Vec<_>, _>>()?;
        segments.iter().try_for_each(|key| ground.store.remove(key))?;
        let line = merge(source.port, target.port, &format!("--prefix {prefix} --delete-others --patience-seconds 2"));
        run(scene, &line, 1, &["COLDUNAVAILABLE"]).await?;
        expect(&mut live, &format!("GET {prefix}"), "live".to_owned()).await?;

        segments.iter().zip(saved).try_for_each(|(key, bytes)| ground.store.write(key, &bytes))?;
        run(scene, &line.replace("seconds 2", "seconds 60"), 0, &["1 keys written"]).await?;
        expect(&mut live, &format!("MGET {prefix} {prefix}x"), [Some(crate::cold_rows::value(7)), None]).await
    })
}

#[test]
fn a_merge_checks_both_tables_and_succeeds_only_when_it_is_archived() -> Result<(), Failure> {
    play_archived("a_merge_checks_both_tables_and_succeeds_only_when_it_is_archived", Options::one_node(1), async |scene, ground| {
        let (mut live, to) = (found(scene).await?, scene.cluster.ports(0).plain);
        scene.cluster.serve_table(&mut scene.cluster.catalog().await, "features", SlotRange::split_evenly(1)).await?;
        live.run("SET stays 1").await?;
        Client::connect(to).await?.run("AUTH features secret; SET feature 1; WAITARCHIVED 60000").await?;
        let source = scratch_copy(scene, ground, "copy", "--table features").await?;
        run(scene, &merge(source.port, to, "--all-keys --delete-others"), 1, &["shows the table features, and not default"]).await?;
        let line = merge(source.port, to, "--all-keys --from-table features --patience-seconds 1");
        ground.store.stop();
        for _ in 0..2 {
            run(scene, &line, 1, &["its archive does not get the writes"]).await?;
        }
        ground.store.resume().await?;
        run(scene, &line.replace("seconds 1", "seconds 120"), 0, &["0 keys written"]).await?;
        expect(&mut live, "MGET stays feature", [1, 1]).await
    })
}
