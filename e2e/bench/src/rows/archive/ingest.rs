//! Rows about `strata-load` at size: a merge into a live table, an export, and a build in tasks. They take long, and run only where they are named.
//!
//! Keys have 16 bytes, and values 32 hexadecimal digits. DuckDB judges contents, through `python3`.

mod export;
mod merge;
mod tasks;

use super::load_growth::peak_resident_kib;
use crate::{
    Ground,
    generator::{bulk::lacking_disk, routes::key_name},
    measure::meter::cpu_seconds,
};
use std::{
    fs::{self, File},
    io::{self, BufWriter, Write as _},
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};
use strata_e2e::{
    failure::Failure,
    harness::{
        child::Ward,
        node_process::{built, node_binary},
        object_store::{BUCKET, ObjectStore},
        standalone::StandaloneNode,
        wait,
    },
};
use tempfile::{NamedTempFile, TempDir};

const VALUE_BYTES: usize = 32;

/// The number of CSV files, and of tasks.
const FILES: u32 = 16;

/// MiB of disk for a million rows: their files, what is sorted of them, archives, copies and exports.
const MIB_PER_MILLION: u64 = 300;

/// How long one program may take.
const DEADLINE: Duration = Duration::from_secs(4 * 3_600);

pub(crate) async fn rows(ground: &mut Ground) -> Result<(), Failure> {
    if ground.wish.names(merge::NAME) {
        merge::measure(&Site::new(ground, ground.wish.ingest_rows / 2).await?, ground).await?;
    }
    if !ground.wish.names(export::NAME) && !ground.wish.names(tasks::NAME) {
        return Ok(());
    }
    duckdb("select 1")?;
    let site = Site::new(ground, ground.wish.ingest_rows).await?;
    let (single, mut path) = (site.build("single", "rows").await?, "single");
    if ground.wish.names(tasks::NAME) {
        tasks::measure(&site, &single).await?;
        path = tasks::PATH;
    }
    // An export shows what an archive holds, so it also checks the tasks.
    export::measure(&site, path, ground.wish.names(export::NAME)).await
}

/// A folder with CSV files in `rows`, and a bucket.
struct Site {
    folder: TempDir,
    store: ObjectStore,
    rows: u32,
    shards: u16,
}

/// What a program has taken.
#[derive(Default)]
struct Cost {
    seconds: f64,
    cpu_seconds: f64,
    peak_mib: f64,
    said: String,
}

impl Site {
    async fn new(ground: &mut Ground, rows: u32) -> Result<Site, Failure> {
        let wanted_mib = (u64::from(ground.wish.ingest_rows) * MIB_PER_MILLION).div_ceil(1_000_000);
        lacking_disk(ground.folder(), wanted_mib)?.map_or(Ok(()), |lacking| Err(Failure::Lacking(lacking)))?;
        let (folder, port) = (tempfile::tempdir_in(ground.folder()).map_err(Failure::of("make a folder"))?, ground.ports.take());
        let site = Site { store: ObjectStore::start(folder.path(), port).await?, folder, rows, shards: ground.wish.shards };
        for file in 0..FILES {
            let mut rng = fastrand::Rng::with_seed(file.into());
            let lines = (file..rows).step_by(FILES as usize).map(|row| format!("{},{:032x}", key_name(row), rng.u128(..)));
            write_csv(&site.path(&format!("rows/{file:02}.csv")), "key,value", lines).map_err(Failure::of("write the rows"))?;
        }
        Ok(site)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn bucket_flags(&self) -> String {
        let (endpoint, files) = (self.store.endpoint(), self.store.credentials());
        let (id, secret) = (files.access_key_id.display(), files.secret_access_key.display());
        format!("--endpoint {endpoint} --bucket {BUCKET} --access-key-id-file {id} --secret-access-key-file {secret}")
    }

    /// Runs `strata-load` until it ends, or kills it after some time. `@` stands for the folder.
    async fn load_for(&self, line: &str, life: Option<Duration>) -> Result<Cost, Failure> {
        let program = std::env::var_os("STRATA_LOAD_BIN").map_or_else(|| built("strata-load"), |path| Ok(PathBuf::from(path)))?;
        let (line, log) = (line.replace('@', &self.folder.path().display().to_string()), NamedTempFile::new_in(&self.folder));
        let (log, start, mut cost) = (log.map_err(Failure::of("create a log"))?, Instant::now(), Cost::default());
        let mut ward = Ward::start(&program, line.split_whitespace(), log.path())?;
        let status = wait::until(DEADLINE, "strata-load ends", async || {
            // A process that has ended keeps its times until it is waited for.
            cost.cpu_seconds = cpu_seconds(&[ward.id()]);
            cost.peak_mib = peak_resident_kib(ward.id()).map_or(cost.peak_mib, |kib| kib as f64 / 1_024.0);
            let ended = ward.ended();
            if ended.is_some() || life.is_some_and(|life| start.elapsed() > life) { Ok(ended) } else { Err("it runs".to_owned()) }
        })
        .await?;
        (cost.seconds, cost.said) = (start.elapsed().as_secs_f64(), fs::read_to_string(log.path()).unwrap_or_default());
        Failure::unless(status.is_none_or(|status| status.success()), || format!("strata-load {line}: {}", cost.said))?;
        Ok(cost)
    }

    async fn load(&self, line: &str) -> Result<Cost, Failure> {
        self.load_for(line, None).await
    }

    /// Builds an archive at a path from a folder of files, on one machine.
    async fn build(&self, path: &str, files: &str) -> Result<Cost, Failure> {
        self.load(&format!("build {} --path {path} --shards {} --work-dir @ @/{files}", self.bucket_flags(), self.shards)).await
    }

    async fn scratch_copy(&self, path: &str) -> Result<StandaloneNode, Failure> {
        let flags = format!("{} --from {path} --memory 2GiB", self.bucket_flags());
        StandaloneNode::start_within(DEADLINE, &node_binary()?, &self.path(&format!("copy-{path}")), &flags).await
    }
}

fn write_csv(path: &Path, header: &str, mut lines: impl Iterator<Item = String>) -> io::Result<()> {
    fs::create_dir_all(path.parent().unwrap_or(path))?;
    let mut out = BufWriter::with_capacity(1 << 20, File::create(path)?);
    writeln!(out, "{header}")?;
    lines.try_for_each(|line| writeln!(out, "{line}"))?;
    out.into_inner()?.sync_all()
}

/// The rows of a query, as Python prints them.
fn duckdb(query: &str) -> Result<String, Failure> {
    let program = "import duckdb, sys; duckdb.sql('set enable_progress_bar = false'); print(duckdb.sql(sys.argv[1]).fetchall())";
    let output = Command::new("python3").args(["-c", program, query]).output().map_err(Failure::of("run python3"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    if errors.contains("ModuleNotFoundError") {
        return Err(Failure::Lacking("these rows need DuckDB: run `pip install duckdb`".to_owned()));
    }
    Failure::unless(output.status.success(), || format!("DuckDB fails on {query}: {errors}"))?;
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
