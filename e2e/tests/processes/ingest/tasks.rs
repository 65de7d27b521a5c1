//! Builds in tasks.

use super::{Tool, run, write};
use crate::{follow::servers::hold_the_same, standalone_bucket::bucket};
use futures_util::future::try_join_all;
use parquet::{data_type::Int64Type, file::writer::SerializedFileWriter, schema::parser::parse_message_type};
use strata_e2e::{
    failure::Failure,
    harness::{object_store::BUCKET, process::Options, s3_proxy::Traffic, standalone::StandaloneNode, wait},
    scene::{Ground, play_archived},
};

const GROUPS: i64 = 12;
const GROUP_ROWS: i64 = 2_000;

/// A file whose row groups each replace half of the keys of the group before.
fn parquet_file() -> parquet::errors::Result<Vec<u8>> {
    let schema = parse_message_type("message rows { required int64 key; required int64 value; required int64 gone; }")?;
    let mut writer = SerializedFileWriter::new(Vec::new(), schema.into(), Default::default())?;
    for group in 0..GROUPS {
        let keys = Vec::from_iter((0..GROUP_ROWS).map(|row| group * GROUP_ROWS / 2 + row));
        let gone = Vec::from_iter(keys.iter().map(|key| i64::from((key + group) % 10 == 0)));
        let mut rows = writer.next_row_group()?;
        for cells in [&keys, &vec![group; keys.len()], &gone] {
            let mut column = rows.next_column()?.expect("the schema has it");
            column.typed::<Int64Type>().write_batch(cells, None, None)?;
            column.close()?;
        }
        rows.close()?;
    }
    writer.into_inner()
}

fn step(ground: &Ground, path: &str, rest: &str) -> String {
    let work = if rest.starts_with("sort") || rest.starts_with("build") { "--work-dir @" } else { "" };
    format!("strata-load {rest} {work} {}", bucket(ground, &format!("--path {path}")))
}

#[test]
fn tasks_that_are_killed_or_run_twice_build_what_one_machine_builds() -> Result<(), Failure> {
    play_archived("tasks_that_are_killed_or_run_twice_build_what_one_machine_builds", Options::one_node(1), async |scene, ground| {
        ground.store.write("rows/0.parquet", &parquet_file().map_err(Failure::of("write a Parquet file"))?)?;
        write(scene, "late.csv", "key;value;gone\n1;last;\n2;;yes\n")?;
        let recipe = format!("s3://{BUCKET}/rows @/late.csv --shards 3 --delete-column gone");
        let single = run(scene, &step(ground, "loads/single", &format!("build {recipe}")), 0, &["marked as deleted"]).await?;
        let step = |rest: &str| step(ground, "loads/tasks", rest);
        let puts = |traffic: Traffic| traffic.count("PUT");

        run(scene, &step("sort --task 0"), 1, &["has no plan"]).await?;
        let planned = run(scene, &step(&format!("plan {recipe} --tasks 4")), 0, &["sort --task 0 to 3"]).await?;
        Failure::unless(!planned.contains("check:"), || format!("the Parquet file was not divided: {planned}"))?;
        run(scene, &step("sort --task 4"), 1, &["no task 4"]).await?;
        for (name, count, next) in [("sort", 4, "build --task 0"), ("build", 3, "finish")] {
            let (before, killed) = (puts(ground.proxy.traffic()), Tool::start(scene, &step(&format!("{name} --task 1")))?);
            let has_put = async || if puts(ground.proxy.traffic()) > before { Ok(()) } else { Err(killed.output()) };
            wait::until(super::SOON, "the task uploads", has_put).await?;
            drop(killed);
            run(scene, &step(next), 1, &["tasks are not done", &format!("`{name} --task` 0, ")]).await?;
            let lines = Vec::from_iter((0..count).chain([0]).map(|task| step(&format!("{name} --task {task}"))));
            try_join_all(lines.iter().map(|line| run(scene, line, 0, &[]))).await?;
            run(scene, &step(&format!("plan {recipe} --tasks 4")), 0, &["has this plan already"]).await?;
        }
        run(scene, &step("build --task 0 --shards 5"), 1, &["leave them out"]).await?;
        let counts = Vec::from_iter(single.lines().filter(|line| line.starts_with("left out")));
        run(scene, &step("finish"), 0, &counts).await?;
        for again in ["finish", "sort --task 0", "build --task 0", &format!("plan {recipe} --tasks 9")] {
            run(scene, &step(again), 0, &["nothing to do"]).await?;
        }
        let runs = Vec::from_iter(ground.store.keys("loads/tasks")?.into_iter().filter(|key| key.contains("/run/")));
        Failure::unless(runs.is_empty(), || format!("these runs were left: {runs:?}"))?;
        run(scene, &format!("strata-node verify-bucket --deep {}", bucket(ground, "--path loads/tasks")), 0, &[]).await?;
        let copy = async |name: &str| {
            StandaloneNode::start(&scene.cluster.folder().join(name), &bucket(ground, &format!("--from loads/{name}"))).await
        };
        let (single, tasks) = tokio::try_join!(copy("single"), copy("tasks"))?;
        hold_the_same(&[single.port], tasks.port).await
    })
}

#[test]
fn tasks_refuse_changed_files_damaged_runs_and_what_one_machine_refuses() -> Result<(), Failure> {
    play_archived("tasks_refuse_changed_files_damaged_runs_and_what_one_machine_refuses", Options::one_node(1), async |scene, ground| {
        let step = |rest: &str| step(ground, "loads/tasks", rest);
        let (plan, put) =
            (step(&format!("plan s3://{BUCKET}/rows --tasks 2 --shards 1")), |name, text: &str| ground.store.write(name, text.as_bytes()));
        let sort_all =
            async || try_join_all([0, 1].map(async |task| run(scene, &step(&format!("sort --task {task}")), 0, &[]).await)).await;
        put("rows/0.jsonl", "{\"key\": \"a\", \"value\": \"1\"}\n")?;
        put("rows/1.jsonl", "{\"key\": \"b\", \"valeu\": \"2\"}\n")?;
        run(scene, &step("plan - --tasks 2"), 1, &["a pipe"]).await?;
        run(scene, &plan, 0, &[]).await?;
        sort_all().await?;
        run(scene, &step("build --task 0"), 1, &["unknown field `valeu`"]).await?;

        put("rows/1.jsonl", "{\"key\": \"b\", \"value\": \"2\"}\n")?;
        run(scene, &step("sort --task 1"), 1, &["was replaced"]).await?;
        run(scene, &plan, 0, &["is planned"]).await?;
        sort_all().await?;
        let runs = Vec::from_iter(ground.store.keys("loads/tasks")?.into_iter().filter(|key| key.contains("/run/1-")));
        Failure::unless(runs.len() == 1, || format!("the new plan has left the old runs: {runs:?}"))?;
        ground.store.damage(&runs[0])?;
        run(scene, &step("build --task 0"), 1, &["repeat `sort --task 1`"]).await?;
        for line in ["sort --task 1", "build --task 0"] {
            run(scene, &step(line), 0, &[]).await?;
        }
        run(scene, &step("finish"), 0, &["2 keys in 1 shards"]).await.map(drop)
    })
}
