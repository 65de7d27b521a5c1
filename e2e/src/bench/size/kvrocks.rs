//! Kvrocks: where its program comes from, and its settings.

use super::{
    Arguments, cache,
    server::{Kind, Program},
};
use crate::{bench::tell, failure::Failure};
use std::{path::PathBuf, time::Duration};
use tokio::process::Command;

/// The version that is installed if there is none.
const VERSION: &str = "2.14.0";

const INSTALL_DEADLINE: Duration = Duration::from_secs(900);

/// The program that the arguments name, or the one on `PATH`, or the one in the cache, which is installed if need be.
pub async fn find(arguments: &Arguments) -> Result<Program, Failure> {
    let path = match arguments.kvrocks.clone().or_else(|| on_path("kvrocks")) {
        Some(path) => path,
        None => install().await?,
    };
    Program::new(Kind::Kvrocks, path, arguments.kvrocks_settings.clone())
}

async fn install() -> Result<PathBuf, Failure> {
    let prefix = cache().join(format!("kvrocks-{VERSION}"));
    let program = prefix.join("bin/kvrocks");
    if program.is_file() {
        return Ok(program);
    }
    let lacking = |why: &str| {
        Failure::Lacking(format!(
            "there is no Kvrocks, and {why}. Install Kvrocks {VERSION} (conda-forge has it) and pass --kvrocks FILE, or pass --server strata"
        ))
    };
    let micromamba = on_path("micromamba").ok_or_else(|| lacking("no micromamba to install it"))?;
    tell(&format!("installing Kvrocks {VERSION} into {}", prefix.display()));
    let mut command = Command::new(micromamba);
    command.args(["create", "--yes", "--quiet", "--channel", "conda-forge", "--prefix"]).arg(&prefix).arg(format!("kvrocks={VERSION}"));
    match tokio::time::timeout(INSTALL_DEADLINE, command.kill_on_drop(true).status()).await {
        Ok(Ok(status)) if status.success() => Ok(program),
        Ok(Ok(status)) => Err(lacking(&format!("micromamba ended with {status}"))),
        Ok(Err(error)) => Err(lacking(&format!("micromamba does not start: {error}"))),
        Err(_) => Err(lacking(&format!("micromamba did not finish within {} s", INSTALL_DEADLINE.as_secs()))),
    }
}

fn on_path(name: &str) -> Option<PathBuf> {
    std::env::split_paths(&std::env::var_os("PATH")?).map(|folder| folder.join(name)).find(|path| path.is_file())
}

/// Parses the value of `--kvrocks-setting`.
pub fn parse_setting(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("write KEY=VALUE, such as rocksdb.compression=zstd")?;
    Ok((key.to_owned(), value.to_owned()))
}

/// The flags for a memory limit. Everything else is Kvrocks's default.
pub fn flags(memory_mib: u64, overrides: &[(String, String)]) -> Vec<String> {
    let ours = [
        // Its default of 4 GiB would get it killed. The rest of the limit is mainly page cache, as with Strata.
        ("rocksdb.block_cache_size", (memory_mib * 3 / 10).to_string()),
        // It keeps up to four of them; 64 MiB is its default.
        ("rocksdb.write_buffer_size", (memory_mib / 16).min(64).to_string()),
        ("rocksdb.write_options.sync", "no".to_owned()),
        // As in the kvrocks.conf that it ships; without a file it compresses nothing.
        ("rocksdb.compression", "snappy".to_owned()),
        // By default it keeps three hours of old log for replicas, which would count as its size on disk.
        ("rocksdb.wal_ttl_seconds", "0".to_owned()),
        ("rocksdb.wal_size_limit_mb", "0".to_owned()),
    ];
    let kept = ours.into_iter().filter(|(key, _)| overrides.iter().all(|(other, _)| other != key));
    let all = kept.chain(overrides.iter().map(|(key, value)| (key.as_str(), value.clone())));
    all.flat_map(|(key, value)| [format!("--{key}"), value]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caches_follow_the_limit_unless_they_are_set() {
        assert!(flags(512, &[]).join(" ").starts_with("--rocksdb.block_cache_size 153 --rocksdb.write_buffer_size 32 "));
        let set = flags(2_048, &[parse_setting("rocksdb.block_cache_size=9").expect("it has a value")]).join(" ");
        assert!(set.starts_with("--rocksdb.write_buffer_size 64 ") && set.ends_with(" --rocksdb.block_cache_size 9"), "{set}");
    }
}
