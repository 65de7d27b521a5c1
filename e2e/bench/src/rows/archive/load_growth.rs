//! How the memory and the time of `strata-load build` grow with its input: a CSV file of id mappings, and one with ten times the rows.

use crate::{Ground, generator::bulk::lacking_disk, tell};
use std::{
    fs::{self, File},
    io::{BufWriter, Write},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use strata_e2e::{
    failure::Failure,
    harness::{
        child::Ward,
        node_process::built,
        object_store::{BUCKET, ObjectStore},
        wait,
    },
};

/// The row's name.
pub(crate) const NAME: &str = "bulk_load_growth";

/// MiB of disk for a million rows: the file, what is sorted of it, and the bucket.
const MIB_PER_MILLION: u64 = 160;

/// How long a build may take.
const DEADLINE: Duration = Duration::from_secs(4 * 3_600);

/// The row.
pub(crate) async fn growth(ground: &mut Ground) -> Result<(), Failure> {
    let few = u64::from(ground.wish.csv_rows);
    if let Some(lacking) = lacking_disk(ground.folder(), (10 * few * MIB_PER_MILLION).div_ceil(1_000_000))? {
        tell(&format!("bench {NAME} skipped: {lacking}"));
        return Ok(());
    }
    let program = std::env::var_os("STRATA_LOAD_BIN").map_or_else(|| built("strata-load"), |path| Ok(PathBuf::from(path)))?;
    let ((few_mib, few_seconds), (many_mib, many_seconds)) =
        (build(ground, &program, few).await?, build(ground, &program, 10 * few).await?);
    let (memory, time) = (many_mib / few_mib, many_seconds / few_seconds);
    tell(&format!("bench {NAME} memory={memory:.2} time={time:.2} (of {} rows against {few}; {})", 10 * few, program.display()));
    Ok(())
}

/// The peak resident memory of a build in MiB, and its time in seconds.
async fn build(ground: &mut Ground, program: &Path, rows: u64) -> Result<(f64, f64), Failure> {
    let port = ground.ports.take();
    let store = ObjectStore::start(ground.folder(), port).await?;
    let (file, log) = (ground.folder().join("rows.csv"), ground.folder().join(format!("load-{rows}.log")));
    write_rows(&file, rows).map_err(Failure::of("write the rows"))?;
    let (credentials, text) = (store.credentials(), |path: &Path| path.display().to_string());
    let flags = [
        ("endpoint", store.endpoint()),
        ("bucket", BUCKET.to_owned()),
        ("path", "bench/load".to_owned()),
        ("shards", ground.wish.shards.to_string()),
        ("access-key-id-file", text(&credentials.access_key_id)),
        ("secret-access-key-file", text(&credentials.secret_access_key)),
        ("work-dir", text(ground.folder())),
    ];
    let arguments = ["build".to_owned(), text(&file)].into_iter().chain(flags.map(|(name, value)| format!("--{name}={value}")));
    let (start, mut peak_kib) = (Instant::now(), 0);
    let mut building = Ward::start(program, arguments, &log)?;
    let status = wait::until(DEADLINE, "the build ends", async || {
        peak_kib = peak_resident_kib(building.id()).unwrap_or(peak_kib);
        building.ended().ok_or_else(|| "it runs".to_owned())
    })
    .await?;
    let (mib, seconds) = (peak_kib as f64 / 1_024.0, start.elapsed().as_secs_f64());
    let said = fs::read_to_string(&log).map_err(Failure::of("read the log of strata-load"))?;
    Failure::unless(status.success() && said.contains(&format!(": {rows} keys")), || format!("strata-load: {said}"))?;
    fs::remove_file(&file).map_err(Failure::of("remove the rows"))?;
    tell(&format!("{NAME}: {rows} rows in {seconds:.1} s, with a peak of {mib:.0} MiB"));
    Ok((mib, seconds))
}

/// The kernel keeps the peak, so none is missed between two looks.
pub(super) fn peak_resident_kib(process: u32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?.trim().trim_end_matches(" kB").parse().ok()
}

/// Rows of one length, so that ten times the rows are ten times the bytes.
fn write_rows(path: &Path, rows: u64) -> std::io::Result<()> {
    let (mut out, mut random) = (BufWriter::with_capacity(1 << 20, File::create(path)?), fastrand::Rng::with_seed(1));
    writeln!(out, "key,value")?;
    (0..rows).try_for_each(|row| writeln!(out, "id:{row:012},{:016x}", random.u64(..)))?;
    out.into_inner()?.sync_all()
}
