//! An export from a scratch copy, as Parquet and as RDB. A table that is built from the RDB files is exported again.

use super::{Site, duckdb};
use crate::{measure::meter::cpu_seconds, tell};
use strata_e2e::{failure::Failure, harness::standalone::StandaloneNode};

pub(super) const NAME: &str = "export";

/// The archive at `path` must hold the rows of the CSV files.
pub(super) async fn measure(site: &Site, path: &str, is_also_rdb: bool) -> Result<(), Failure> {
    let copy = site.scratch_copy(path).await?;
    export(site, &copy, path, "parquet").await?;
    check(site, path)?;
    if !is_also_rdb {
        return Ok(());
    }
    export(site, &copy, path, "rdb").await?;
    drop(copy);
    remove(site, &format!("copy-{path}"))?;
    site.build("rebuilt", &format!("rdb-{path}")).await?;
    remove(site, &format!("rdb-{path}"))?;
    export(site, &site.scratch_copy("rebuilt").await?, "rebuilt", "parquet").await?;
    check(site, "rebuilt")
}

async fn export(site: &Site, copy: &StandaloneNode, path: &str, format: &str) -> Result<(), Failure> {
    let before = cpu_seconds(&[copy.process()]);
    let cost = site.load(&format!("export --from redis://127.0.0.1:{} --format {format} @/{format}-{path}", copy.port)).await?;
    let (source_seconds, rate) = (cpu_seconds(&[copy.process()]) - before, f64::from(site.rows) / cost.seconds);
    tell(&format!(
        "bench {NAME} archive={path} format={format} minutes={:.1} peak_mib={:.0} ({} rows, {rate:.0} a second; CPU time {:.0} s, and \
         {source_seconds:.0} s of the scratch copy)",
        cost.seconds / 60.0,
        cost.peak_mib,
        site.rows,
        cost.cpu_seconds
    ));
    Ok(())
}

/// Compares the number of rows, and the sum of their hashes.
fn check(site: &Site, path: &str) -> Result<(), Failure> {
    let (files, exported) = (site.path("rows/*.csv"), site.path(&format!("parquet-{path}/string/*.parquet")));
    let wanted =
        duckdb(&format!("select count(*), sum(hash(key || ',' || value)) from read_csv('{}', all_varchar = true)", files.display()))?;
    let found = duckdb(&format!("select count(*), sum(hash(decode(key) || ',' || decode(value))) from '{}'", exported.display()))?;
    Failure::unless(found == wanted, || format!("the archive {path} holds {found}, and the CSV files {wanted}"))?;
    tell(&format!("  {NAME}: DuckDB finds the rows of the CSV files in the archive {path}: {found}"));
    remove(site, &format!("parquet-{path}"))
}

fn remove(site: &Site, name: &str) -> Result<(), Failure> {
    std::fs::remove_dir_all(site.path(name)).map_err(Failure::of("remove a folder"))
}
