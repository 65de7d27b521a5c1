//! `strata-load export`.

use super::{Tool, VARIED_KEYS, exists, expect, found, play_with_redis, run, store_flags, url, write_varied};
use crate::{
    follow::servers::{Client, LIBRARY, Redis, SOON, hold_the_same, write},
    standalone_bucket::bucket,
};
use parquet::file::reader::SerializedFileReader;
use std::{collections::BTreeSet, fs, num::NonZeroU64, path::Path};
use strata_e2e::{
    failure::Failure,
    harness::{object_store::BUCKET, ports::Ports, process::Options, standalone::StandaloneNode, wait},
    scene::{Scene, play_archived},
};
use strata_node_api::Quota;

fn export(scene: &Scene, rest: &str) -> String {
    format!("strata-load export --work-dir @ --from {} {rest}", url(scene.cluster.ports(0).plain))
}

/// The rows of all files in a folder, each as its cells. Bytes are shown as text, without padding.
fn rows(folder: &Path) -> Result<Vec<String>, Failure> {
    let mut rows = Vec::new();
    for file in fs::read_dir(folder).map_err(Failure::of("list an export"))?.flatten() {
        for row in SerializedFileReader::try_from(file.path().as_path()).map_err(Failure::of("open a Parquet file"))? {
            let cell = |(_, cell): (&String, &parquet::record::Field)| match cell {
                parquet::record::Field::Bytes(bytes) => String::from_utf8_lossy(bytes.data()).trim_end_matches('p').replace('\0', ""),
                other => other.to_string(),
            };
            rows.push(row.map_err(Failure::of("read a row"))?.get_column_iter().map(cell).collect::<Vec<_>>().join("|"));
        }
    }
    Ok(rows)
}

#[test]
fn all_types_come_out_as_parquet_and_as_rdb() -> Result<(), Failure> {
    play_with_redis("all_types_come_out_as_parquet_and_as_rdb", Options::three_nodes(4), async |scene, ground| {
        let (mut ours, port, mut ports) = (found(scene).await?, scene.cluster.ports(0).plain, Ports::reserve(scene.seed ^ 0xa5a5)?);
        write_varied(&mut ours).await?;
        ours.run(&format!("{LIBRARY}; EXPIREAT n:3 4102444800")).await?;
        let all = format!("{VARIED_KEYS} keys in");
        run(scene, &export(scene, "@/rdb --format rdb"), 0, &[&all]).await?;
        let file = format!("--dir {} --dbfilename part-00000.rdb", scene.cluster.folder().join("rdb").display());
        let mut redis = Redis::start(scene.cluster.folder(), ports.take(), &file).await?;
        hold_the_same(&[port], redis.port).await?;
        expect(&mut redis.client, "FCALL answer 0", 42).await?;
        run(scene, &export(scene, "@/rdb --format rdb --resume"), 1, &["holds a finished export"]).await?;
        run(scene, &export(scene, "@"), 1, &["is not empty"]).await?;
        run(scene, &format!("strata-load export --from {} @/redis", url(redis.port)), 1, &["redis-cli --rdb"]).await?;

        ours.run("HPEXPIREAT big:h 4102444800000 FIELDS 1 1400").await?;
        let folder = format!("s3://{BUCKET}/exports/today");
        run(scene, &export(scene, &format!("{folder} --format rdb --parts 3 {}", store_flags(ground))), 0, &[&all]).await?;
        let build = format!("strata-load build {} --work-dir @ {folder}", bucket(ground, "--path loads/again"));
        ground.store.remove("exports/today/_SUCCESS")?;
        run(scene, &build, 1, &["has not ended"]).await?;
        run(scene, &format!("{build}/part-00000.rdb"), 1, &["has not ended"]).await?;
        run(scene, &export(scene, &format!("{folder} --format rdb --resume {}", store_flags(ground))), 0, &[&all]).await?;
        run(scene, &build, 0, &[&all]).await?;
        let rebuilt = StandaloneNode::start(&scene.cluster.folder().join("rebuilt"), &bucket(ground, "--from loads/again")).await?;
        hold_the_same(&[port], rebuilt.port).await?;
        expect(&mut Client::connect(rebuilt.port).await?, "HPEXPIRETIME big:h FIELDS 2 1400 1", [4_102_444_800_000_i64, -1]).await?;

        run(scene, &export(scene, "@/tables --parts 2"), 0, &[&all]).await?;
        for (kind, count, examples) in [
            ("string", 62, &["1|other|null|1", "0|n:3|2100-01-01 00:00:00.000 +00:00|3", "0|big:bits|null|beginend"][..]),
            ("list", 1_560, &["0|l:7|null|2|7"]),
            ("set", 260, &["0|big:s|null|199"]),
            ("zset", 240, &["0|big:z|null|199|199.5"]),
            ("hash", 1_540, &["0|big:h|null|1400||2100-01-01 00:00:00.000 +00:00", "0|h:7|null|b|7|null"]),
            ("stream", 1_519, &["0|big:x|null|\"1-11499\"|0|f|"]),
        ] {
            let rows = rows(&scene.cluster.folder().join("tables").join(kind))?;
            let is_right = rows.len() == count && examples.iter().all(|example| rows.iter().any(|row| row == example));
            Failure::unless(is_right, || format!("{kind} has {} rows, such as {:.900}", rows.len(), rows.join(" ")))?;
        }
        run(scene, &format!("strata-load apply --work-dir @ --to {} @/tables", url(port)), 1, &["--format rdb to load it again"]).await?;
        run(scene, &export(scene, "@/lists --prefix big:l"), 0, &["1 keys in"]).await?;
        let list = rows(&scene.cluster.folder().join("lists/list"))?;
        let is_in_order = list.iter().enumerate().all(|(nth, row)| row.ends_with(&format!("|{nth}|{nth}")));
        Failure::unless(is_in_order && list.len() == 1_500, || format!("the list has the rows {:.900}", list.join(" ")))
    })
}

/// A quota makes the export slow. Most keys share a tag, so its scan goes by tickets, which a restart loses.
#[test]
fn an_export_repeats_no_key_after_a_kill_or_a_restart_of_its_source() -> Result<(), Failure> {
    const KEYS: usize = 16_000;
    play_archived("an_export_repeats_no_key_after_a_kill_or_a_restart_of_its_source", Options::one_node(2), async |scene, _| {
        let mut ours = found(scene).await?;
        // The tag `a` lies in the upper half of the slots, and `b` in the lower.
        ours.repeat(KEYS, "SET {a}# #").await?;
        ours.run("SET {b} first").await?;
        let quota = Quota { commands_per_second: NonZeroU64::new(3_000), ..Quota::default() };
        scene.cluster.change_catalog(|catalog| catalog.quotas = [(String::new(), quota)].into()).await?;
        let (line, folder) = (export(scene, "@/out --parts 2 --resume"), scene.cluster.folder().join("out"));
        let killed = Tool::start(scene, &line)?;
        let receipt = folder.join("_export/part-00000.json");
        wait::until(SOON, "the first part is done", async || if exists(&receipt) { Ok(()) } else { Err(killed.output()) }).await?;
        drop(killed);
        Failure::unless(!exists(&folder.join("_SUCCESS")), || "the export ended before it was killed".to_owned())?;

        run(scene, &export(scene, "@/out"), 1, &["add --resume"]).await?;
        run(scene, &export(scene, "@/out --resume --format rdb"), 1, &["other options"]).await?;
        ours.run("SET {b} second").await?;
        let mut resumed = Tool::start(scene, &line)?;
        resumed.says("part 2 of 2 is at").await?;
        scene.cluster.restart(0).await?;
        resumed.ends(0, &[&format!("{} keys in 2 parts", KEYS + 1)]).await?;
        let rows = rows(&folder.join("string"))?;
        let distinct = BTreeSet::from_iter(rows.iter().map(String::as_str));
        let is_exact = [rows.len(), distinct.len()] == [KEYS + 1; 2] && distinct.contains("0|{b}|null|first");
        Failure::unless(is_exact && exists(&folder.join("_SUCCESS")), || {
            format!("{} rows, {} of them distinct", rows.len(), distinct.len())
        })
    })
}

#[test]
fn a_list_that_changes_fails_an_export_and_another_source_begins_it_anew() -> Result<(), Failure> {
    play_archived("a_list_that_changes_fails_an_export_and_another_source_begins_it_anew", Options::one_node(1), async |scene, _| {
        let mut ours = found(scene).await?;
        ours.repeat(1_500, &format!("RPUSH {{a}}queue #{}", "p".repeat(6_000))).await?;
        ours.run("SET {b} first").await?;
        let line = export(scene, "@/out --parts 2 --connections 1 --resume");
        let rotating = write(&[scene.cluster.ports(0).plain], vec!["LMOVE {a}queue {a}queue LEFT RIGHT"], 1, scene.seed).await?;
        run(scene, &line, 1, &["it changes while it is read"]).await?;
        drop(rotating);
        let other = StandaloneNode::start(&scene.cluster.folder().join("other"), "").await?;
        Client::connect(other.port).await?.run("SET {b} second").await?;
        run(scene, &line.replace(&url(scene.cluster.ports(0).plain), &url(other.port)), 0, &["1 keys in 2 parts"]).await?;
        let rows = rows(&scene.cluster.folder().join("out/string"))?;
        Failure::unless(rows == ["0|{b}|null|second"], || format!("the export has {rows:?}"))
    })
}
