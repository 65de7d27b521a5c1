//! `strata-node`: one storage node.

use clap::{Parser, Subcommand};
use std::{ffi::CStr, io::Write, path::PathBuf, process::ExitCode, ptr::null_mut};
use strata_node::{
    cli::{hot_keys, rehearse, remove_archive, standalone, verify_bucket, verify_replicas},
    config::Config,
    shell::governor,
};
use tikv_jemalloc_sys::mallctl;

/// For RocksDB, too: blocks of the cache come and go on many threads, and with the system's allocator a node kept four times the memory it was given.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// jemalloc's options, which `MALLOC_CONF` overrides. A node has over a hundred threads, so each caches few large objects, and they share one arena
/// for each CPU. A huge page would stay resident for the sake of one object.
#[expect(unsafe_code, reason = "jemalloc reads this symbol, a pointer to a C string, before `main`")]
#[unsafe(export_name = "malloc_conf")]
#[used]
static ALLOCATOR_OPTIONS: &u8 = &c"narenas_ratio:1,tcache_nslots_small_min:4,tcache_nslots_large:2,thp:never".to_bytes_with_nul()[0];

/// jemalloc's `mallctl` interface.
struct Mallctl;

#[expect(unsafe_code, reason = "no safe binding can purge arenas")]
impl governor::Allocator for Mallctl {
    fn allocated_and_resident(&self) -> (u64, u64) {
        let mut epoch = 1_u64;
        // SAFETY: the new value is valid for its stated size. Writing it refreshes the statistics.
        unsafe { mallctl(c"epoch".as_ptr(), null_mut(), null_mut(), (&raw mut epoch).cast(), size_of::<u64>()) };
        let read = |name: &CStr| {
            let (mut bytes, mut size) = (0_usize, size_of::<usize>());
            // SAFETY: jemalloc writes at most `size` bytes.
            unsafe { mallctl(name.as_ptr(), (&raw mut bytes).cast(), &raw mut size, null_mut(), 0) };
            bytes as u64
        };
        (read(c"stats.allocated"), read(c"stats.resident"))
    }

    fn purge(&self) {
        // SAFETY: this command takes and returns no value. Arena 4096 stands for all arenas.
        unsafe { mallctl(c"arena.4096.purge".as_ptr(), null_mut(), null_mut(), null_mut(), 0) };
    }
}

const _: () =
    assert!(!strata_base::planted::CAN_PLANT, "a node that serves cannot make mistakes on purpose: build it without the feature `planted`");

/// A storage node of Strata.
#[derive(Parser)]
#[command(version)]
struct Arguments {
    /// The configuration file; environment variables STRATA_* override its keys.
    #[arg(long, default_value = "/etc/strata/node.toml")]
    config: PathBuf,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand)]
enum Command {
    /// Runs one node by itself: a persistent, Redis-compatible server on one disk, without a cluster and without replicas.
    ///
    /// With --path it archives to a bucket, and restores itself into an empty folder. With --from it serves a scratch copy of any archive.
    Standalone(Box<standalone::Arguments>),
    /// Checks the configuration file and exits.
    CheckConfig,
    /// Checks an archive in a bucket: which states can be restored, and which objects are damaged, missing or unreferenced.
    ///
    /// Exit codes: 0 if the archive is sound, 1 if it is not, 2 if it cannot be read.
    VerifyBucket(verify_bucket::Arguments),
    /// Restores a backup into a scratch folder, one shard at a time, and compares it with digests of the cluster. It only reads the bucket.
    ///
    /// Exit codes: 0 if the backup passed, 1 if it failed or does not exist, 2 if there is no verdict.
    Rehearse(Box<rehearse::Arguments>),
    /// Deletes the archive of a cluster that is gone for good, with its backups and cold values. Without --delete it only checks.
    ///
    /// Exit codes: 0 if the path is removed or could be, 1 if it is still in use, 2 if the bucket fails.
    RemoveArchive(remove_archive::Arguments),
    /// Compares the replicas of a running cluster, each shard at the same log entry, and reports those that differ.
    ///
    /// Exit codes: 0 if all are equal, 1 if some differ, 2 if some could not be compared.
    VerifyReplicas(verify_replicas::Arguments),
    /// Prints the hottest keys of the shards that the node on this machine leads, as JSON. `kubectl strata top --keys` runs it in each pod.
    HotKeys(hot_keys::Arguments),
}

#[expect(clippy::disallowed_methods, reason = "the one place that reads the environment, for the configuration")]
fn main() -> ExitCode {
    governor::ALLOCATOR.get_or_init(|| &Mallctl);
    let arguments = Arguments::parse();
    match &arguments.command {
        Some(Command::Standalone(standalone)) => end(standalone::run(standalone)),
        Some(Command::VerifyBucket(bucket)) => return verify_bucket::run(bucket, std::env::vars()),
        // It skips the destructors of C++, as `end` does.
        Some(Command::Rehearse(backup)) => signal_hook::low_level::exit(rehearse::run(backup, std::env::vars())),
        Some(Command::RemoveArchive(archive)) => return remove_archive::run(archive, std::env::vars()),
        Some(Command::VerifyReplicas(cluster)) => return verify_replicas::run(cluster, std::env::vars()),
        Some(Command::HotKeys(node)) => {
            return hot_keys::run(node, std::env::vars()).map_or_else(|error| fail(&*error), |()| ExitCode::SUCCESS);
        }
        Some(Command::CheckConfig) | None => {}
    }
    let config = match Config::load(&arguments.config, std::env::vars()) {
        Ok(config) => config,
        Err(error) => return fail(&error),
    };
    if let Some(Command::CheckConfig) = arguments.command {
        return ExitCode::SUCCESS;
    }
    end(strata_node::cli::run::run(config, &arguments.config))
}

/// Ends the process of a node at once. Its threads may still be inside RocksDB, and they would crash if `exit` ran the static destructors of C++.
fn end(outcome: Result<(), strata_node::cli::run::Failure>) -> ! {
    if let Err(error) = &outcome {
        fail(&**error);
    }
    #[cfg(instrumented)]
    write_profile();
    signal_hook::low_level::exit(i32::from(outcome.is_err()))
}

/// Writes the counters for profile-guided optimisation, which LLVM's runtime would do only in `exit`.
#[cfg(instrumented)]
#[expect(unsafe_code, reason = "that runtime has no binding")]
fn write_profile() {
    unsafe extern "C" {
        safe fn __llvm_profile_write_file() -> std::ffi::c_int;
    }
    // It reports a failure on standard error itself.
    __llvm_profile_write_file();
}

fn fail(error: &dyn std::error::Error) -> ExitCode {
    // There is nobody left to tell if this fails.
    let _ = writeln!(std::io::stderr(), "strata-node: {error}");
    ExitCode::FAILURE
}
