//! `strata-load apply`.

use super::{Tool, VARIED_KEYS, expect, found, play_with_redis, run, store_flags, url, write, write_varied};
use crate::follow::servers::{Client, LIBRARY, Redis, SOON, hold_the_same};
use strata_archive::restore::Target;
use strata_e2e::{
    failure::Failure,
    harness::{object_store::BUCKET, ports::Ports, process::Options, wait},
    scene::{Scene, play_archived},
};

fn apply(scene: &Scene, rest: &str) -> String {
    format!("strata-load apply --work-dir @ --to {} {rest}", url(scene.cluster.ports(0).plain))
}

const DELTA: &str =
    "key,value,expires_at,gone\nn:1,new,,\nn:2,,,TRUE\nl:3,text,4102444800,0\ns:4,late,1000000000,\nn:5,,,1\nn:5,back,,0\nnever,,,1\n";

#[test]
fn files_of_all_types_are_merged_into_a_live_table() -> Result<(), Failure> {
    play_with_redis("files_of_all_types_are_merged_into_a_live_table", Options::three_nodes(4), async |scene, ground| {
        let (mut ours, mut ports) = (found(scene).await?, Ports::reserve(scene.seed ^ 0xa5a5)?);
        let mut redis = Redis::start(scene.cluster.folder(), ports.take(), "").await?;
        write_varied(&mut redis.client).await?;
        redis.client.run(&format!("{LIBRARY}; SAVE; SET stays 1")).await?;
        ours.run("SET stays 1; HSET big:l old 1; HSET h:1 old 1; SET big:s old EX 90000; SET n:1 old EX 90000").await?;
        let dump = format!("@/redis-{}/dump.rdb", redis.port);

        write(scene, "bad.csv", "key,value\na,1\nb\n")?;
        run(scene, &apply(scene, &format!("{dump} @/bad.csv")), 1, &["bad.csv: line 3"]).await?;
        run(scene, &apply(scene, &format!("{dump} --dry-run")), 0, &[&format!("{VARIED_KEYS} keys would be written")]).await?;
        run(scene, &apply(scene, &format!("{dump} --to-table features")), 1, &["the table default, and not features"]).await?;
        write(scene, "marked.csv", "key,value,Is Deleted\nstays,,true\n")?;
        run(scene, &apply(scene, "@/marked.csv"), 1, &["name it with --delete-column"]).await?;
        run(scene, &apply(scene, &dump).replace("redis://", "redis://nobody@"), 1, &["refuses the login", "TARGET_PASSWORD"]).await?;
        expect(&mut ours, "DBSIZE", 5).await?;
        let spared = format!("{} keys written, 0 deleted, 4 spared", VARIED_KEYS - 4);
        run(scene, &apply(scene, &format!("{dump} --only-new")), 0, &[&spared, "the state before this merge"]).await?;
        expect(&mut ours, "MGET n:1 big:s", ["old".to_owned(), "old".to_owned()]).await?;
        for slots in ["0-8000", "8001-16383"] {
            run(scene, &apply(scene, &format!("{dump} --slots {slots}")), 0, &["the archive has all changes"]).await?;
        }
        expect(&mut ours, "FCALL answer 0", 42).await?;

        ground.store.write("deltas/today.csv", DELTA.as_bytes())?;
        write(scene, "twice.jsonl", "{\"key\": \"h:2\", \"hash\": {\"a\": \"1\", \"a\": \"2\"}}\n{\"key\": \"h:3\", \"gone\": true}\n")?;
        let files = format!("s3://{BUCKET}/deltas/today.csv @/twice.jsonl --delete-column gone {}", store_flags(ground));
        run(scene, &apply(scene, &files), 0, &["4 keys written, 3 deleted", "1 rows have expired"]).await?;
        redis.client.run("SET n:1 new; DEL n:2 s:4 h:2 h:3; SET l:3 text EXAT 4102444800; SET n:5 back; HSET h:2 a 2").await?;
        hold_the_same(&[redis.port], scene.cluster.ports(0).plain).await
    })
}

#[test]
fn a_locked_key_is_waited_for_and_then_keeps_its_value() -> Result<(), Failure> {
    play_archived("a_locked_key_is_waited_for_and_then_keeps_its_value", Options::one_node(2), async |scene, _| {
        let mut ours = found(scene).await?;
        let fields: Vec<String> = (0..300).map(|field| format!("\"{field}\": \"{}\"", "v".repeat(5_000))).collect();
        let small: String = ["a", "b", "c"].map(|name| format!("{{\"key\": \"{{t}}{name}\", \"value\": \"new\"}}\n")).concat();
        write(scene, "rows.jsonl", &format!("{small}{{\"key\": \"big\", \"hash\": {{{}}}}}\n", fields.join(",")))?;
        ours.run("SET {t}b old; SET big old").await?;
        let tokens: [String; 2] = [ours.get("LOCK {t}b me 600000").await?, ours.get("LOCK big me 600000").await?];
        run(
            scene,
            &apply(scene, "@/rows.jsonl --patience-seconds 3"),
            1,
            &["\"{t}b\" is left as it is", "LOCKED", "2 keys written, 0 deleted, 2 left out"],
        )
        .await?;
        expect(&mut ours, "MGET {t}a {t}b {t}c big", ["new", "old", "new", "old"].map(str::to_owned)).await?;
        expect(&mut ours, "DBSIZE", 4).await?;

        ours.run(&format!("UNLOCK big {}", tokens[1])).await?;
        let mut waiting = Tool::start(scene, &apply(scene, "@/rows.jsonl"))?;
        waiting.says("a key is locked").await?;
        ours.run(&format!("UNLOCK {{t}}b {}", tokens[0])).await?;
        waiting.ends(0, &["4 keys written"]).await?;
        expect(&mut ours, "HLEN big", 300).await?;
        expect(&mut ours, "TTL big", -1).await
    })
}

#[test]
fn rows_that_a_restore_has_lost_are_written_again() -> Result<(), Failure> {
    const ROWS: usize = 6_000;
    play_archived("rows_that_a_restore_has_lost_are_written_again", Options::three_nodes(4), async |scene, ground| {
        let mut ours = found(scene).await?;
        write(scene, "rows.csv", &(0..ROWS).fold("key,value\n".to_owned(), |text, row| text + &format!("{row},{row}\n")))?;
        scene.cluster.until_archived().await?;
        ground.store.stop();
        let merging = Tool::start(scene, &apply(scene, "@/rows.csv --rate 2000"))?;
        let has_begun = async || match ours.get::<usize>("DBSIZE").await {
            Ok(keys) if keys >= ROWS / 3 => Ok(()),
            other => Err(format!("{other:?}")),
        };
        wait::until(SOON, "a third of the rows is acknowledged", has_begun).await?;
        scene.cluster.lose_everything().await?;
        ground.store.resume().await?;
        scene.cluster.restore(Target::Latest).await?;
        merging.ends(0, &["writing again", &format!("{ROWS} keys written")]).await?;
        expect(&mut Client::connect(scene.cluster.ports(0).plain).await?, "DBSIZE", ROWS).await
    })
}
