//! What `strata-load` reads from a bucket, and what it leaves in its work folder. A scratch copy shows what it built.

use super::{START_DEADLINE, Site, bucket};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
};
use strata_e2e::{
    failure::Failure,
    harness::{node_process::built, object_store::BUCKET, process::Options, s3_proxy::Mode, wait},
    place::repository,
    scene::{Ground, play_archived},
};
use tokio::{
    io::AsyncWriteExt as _,
    process::{Child, Command},
};

/// Rows of an object that is read in several pieces.
const ROWS: usize = 10_000;

fn value(row: usize) -> String {
    format!("{row:05}").repeat(200)
}

fn start(ground: &Ground, work: &Path, flags: &str) -> Result<Child, Failure> {
    let line = bucket(ground, &format!("--shards 2 --work-dir {} {flags}", work.display()));
    let mut command = Command::new(built("strata-load")?);
    command.arg("build").args(line.split_whitespace()).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.kill_on_drop(true).spawn().map_err(Failure::of("start strata-load"))
}

/// Returns once the build reads its standard input: it has found its inputs and taken its path, and goes on when the pipe is closed.
async fn start_and_hold(ground: &Ground, work: &Path, flags: &str) -> Result<Child, Failure> {
    let mut build = start(ground, work, flags)?;
    // More than a pipe holds.
    let rows = format!("key,value\npiped,{}\n", "x".repeat(2 << 20));
    build.stdin.as_mut().expect("it is piped").write_all(rows.as_bytes()).await.map_err(Failure::of("write to strata-load"))?;
    Ok(build)
}

/// Closes its standard input, and expects the build to end with this code after it said all these words.
async fn ends(build: Child, code: i32, words: &[&str]) -> Result<(), Failure> {
    let output = build.wait_with_output().await.map_err(Failure::of("wait for strata-load"))?;
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    let is_right = output.status.code() == Some(code) && words.iter().all(|word| said.contains(word));
    Failure::unless(is_right, || format!("strata-load should end with {code} and say {words:?}, and said {said}"))
}

async fn gzip(folder: &Path, text: &str) -> Result<Vec<u8>, Failure> {
    fs::write(folder.join("plain"), text).map_err(Failure::of("write rows"))?;
    Ok(Command::new("gzip").arg("--stdout").arg(folder.join("plain")).output().await.map_err(Failure::of("run gzip"))?.stdout)
}

#[test]
fn objects_and_folders_of_a_bucket_are_loaded_although_reads_break_off() -> Result<(), Failure> {
    play_archived("objects_and_folders_of_a_bucket_are_loaded_although_reads_break_off", Options::one_node(1), async |scene, ground| {
        let work = scene.cluster.folder();
        let parquet = fs::read(repository().join("storage-node/load/testdata/parquet/zstd.parquet")).map_err(Failure::of("read a file"))?;
        let large: String = (0..ROWS).map(|row| format!("{row:05};{}\r\n", value(row))).collect();
        for (key, bytes) in [
            ("in/large.csv", format!("\u{feff}Key;Value\r\n{large}").into_bytes()),
            ("in/small.parquet", parquet),
            ("in/users/_SUCCESS", Vec::new()),
            ("in/users/.part-0.json.crc", b"crc".to_vec()),
            ("in/users/city-x.json", b"{\"key\":\"grace\",\"age\":85}\n".to_vec()),
            (
                "in/users/city/part-0.json.gz",
                gzip(work, "{\"key\":\"grace\",\"age\":0}\n{\"key\":\"ada\",\"age\":36,\"ttl_seconds\":9e4}").await?,
            ),
            ("in/users/city/part-1.json", Vec::new()),
            ("in/users-old/part-0.json", b"{\"key\":\"other\",\"age\":1}\n".to_vec()),
        ] {
            ground.store.write(key, &bytes)?;
        }
        let inputs = format!("s3://{BUCKET}/in/large.csv s3://{BUCKET}/in/small.parquet s3://{BUCKET}/in/users");
        let mut build = start_and_hold(ground, work, &format!("--path loads/a - {inputs}")).await?;
        ground.proxy.set_mode(Mode::CutShort);
        let before = ground.proxy.traffic();
        build.stdin = None;
        // The object has three pieces.
        let has_retried =
            async || if ground.proxy.traffic().since(&before).count("GET") > 6 { Ok(()) } else { Err("it has not".to_owned()) };
        wait::until(START_DEADLINE, "the build has asked again", has_retried).await?;
        ground.proxy.set_mode(Mode::Pass);
        ends(build, 0, &["10006 keys", "\"ada\"  hash {\"age\": \"36\"}  expires in 25 hours, at "]).await?;

        let mut copy = Site::new(work, "copy")?;
        copy.start(&bucket(ground, "--from loads/a")).await?;
        copy.expect(&[("GET a", "first"), ("HGET ada age", "36"), ("HGET grace age", "85"), ("EXISTS other", "0")]).await?;
        for row in (0..ROWS).step_by(7) {
            copy.expect(&[(&format!("GET {row:05}"), &value(row))]).await?;
        }
        ends(start_and_hold(ground, work, &format!("--path loads/a - {inputs}")).await?, 0, &["nothing to do"]).await?;

        let build = start_and_hold(ground, work, &format!("--path loads/b - {inputs}")).await?;
        ground.store.write("in/large.csv", b"key,value\na,b\n")?;
        ends(build, 1, &["in/large.csv", "replaced while it was read"]).await?;
        mistakes_are_named(ground, work).await
    })
}

async fn mistakes_are_named(ground: &Ground, work: &Path) -> Result<(), Failure> {
    for key in ["delta/_delta_log/0.json", "delta/monday/part-0.json", "running/_temporary/0/part-0.json", "running/part-0.json"] {
        ground.store.write(key, b"{}")?;
    }
    for (input, named) in [("in/user", "no such object"), ("delta", "Delta"), ("delta/monday/", "Delta"), ("running", "_temporary")] {
        ends(start(ground, work, &format!("--path loads/c s3://{BUCKET}/{input}"))?, 1, &[input, named]).await?;
    }
    ends(start(ground, work, &format!("--path in/users/out s3://{BUCKET}/in/users"))?, 1, &["among its own inputs"]).await?;
    ends(start(ground, work, "--path loads/c s3://misspelt/in/users")?, 1, &["s3://misspelt", "NoSuchBucket"]).await?;
    ground.proxy.set_mode(Mode::Fail);
    ends(start(ground, work, &format!("--path loads/c --patience-seconds 1 s3://{BUCKET}/in/users"))?, 1, &["cannot read"]).await?;
    ground.proxy.set_mode(Mode::Pass);
    Ok(())
}

#[test]
fn a_build_removes_what_a_killed_one_left_and_nothing_else() -> Result<(), Failure> {
    play_archived("a_build_removes_what_a_killed_one_left_and_nothing_else", Options::one_node(1), async |scene, ground| {
        let work = scene.cluster.folder().join("work");
        let mine = work.join("strata-load/rows.csv");
        fs::create_dir_all(work.join("strata-load"))
            .and_then(|()| fs::write(&mine, "key,value\na,x\n"))
            .map_err(Failure::of("write rows"))?;
        let entries = || -> Vec<PathBuf> { fs::read_dir(&work).into_iter().flatten().flatten().map(|entry| entry.path()).collect() };
        start_and_hold(ground, &work, "--path loads/a -").await?.kill().await.map_err(Failure::of("kill strata-load"))?;
        Failure::unless(entries().len() == 2, || format!("the killed build should leave its folder, and there is {:?}", entries()))?;

        // The input is the work folder itself, and the key is saved as Notepad saves it.
        let key = ground.store.credentials().access_key_id;
        let id = fs::read_to_string(&key).map_err(Failure::of("read the key"))?;
        fs::write(&key, format!("\u{feff}{}\r\n", id.trim())).map_err(Failure::of("write the key"))?;
        let build = start(ground, &work, &format!("--path loads/a {}", work.display()))?;
        ends(build, 0, &["a killed run had left", ": 1 keys", "\"a\"  string \"x\"  does not expire"]).await?;
        Failure::unless(entries().len() == 1 && mine.is_file(), || format!("only the input should be left, and there is {:?}", entries()))
    })
}
