//! The rows that share one loaded folder per server: `load`, `disk`, `gets`, `overwrites` and `restart`.

use super::{
    Arguments, Row,
    disk::{self, DiskUse},
    figures::{self, Figures},
    server::{Kind, Program, Server},
    summary,
};
use crate::{
    generator::{checked::Access, sliding::Traffic},
    tell,
};
use serde::{Deserialize, Serialize};
use std::{
    cell::RefCell,
    fs::{self, File},
    io::ErrorKind,
    path::PathBuf,
    time::Duration,
};
use strata_e2e::{
    failure::Failure,
    harness::{memory_group::MemoryUse, wait},
};

/// The file beside a server's data. It exists once a load has ended.
const RESULTS: &str = "results.json";

/// Kills in `restart`. The time to recover depends on how much is unflushed at that moment.
const KILLS: u32 = 3;

/// The latest figures of a server, kept so that each server can be measured in a run of its own.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Results {
    pub load: Figures,
    /// Taken right after the load, before overwrites add garbage.
    pub disk: DiskUse,
    /// Whether compactions had finished by then.
    pub is_settled: bool,
    pub gets: Option<Figures>,
    pub overwrites: Option<Figures>,
    pub restart: Option<Restart>,
}

/// The figures of `restart`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Restart {
    pub settings: String,
    /// Time until the server served again, for each kill.
    pub seconds: Vec<f64>,
    /// GETs afterwards that failed, or found no value or a wrong one.
    pub errors: u64,
    pub memory: MemoryUse,
}

/// Measures a row with these programs, after loading those that have no data yet, and prints its line.
pub async fn measure(arguments: &Arguments, row: Row, programs: &[Program]) -> Result<(), Failure> {
    for program in programs {
        let _lock = lock(arguments, program.kind)?;
        let mut results = match read(arguments, program.kind)? {
            Some(results) => {
                let (folder, rows) = (folder(arguments, program.kind), results.load.inserted_below);
                tell(&format!("  {} has {rows} rows from an earlier load; --reload loads them again", folder.display()));
                results
            }
            None => load(arguments, program).await?,
        };
        let rows = results.load.inserted_below;
        match row {
            Row::Gets => results.gets = Some(random(arguments, program, "gets", Access::Get(rows)).await?),
            Row::Overwrites => results.overwrites = Some(random(arguments, program, "overwrites", Access::Overwrite(rows)).await?),
            Row::Restart => results.restart = Some(restart(arguments, program, rows).await?),
            _ => {}
        }
        write(arguments, program.kind, &results)?;
    }
    let (strata, kvrocks) = (read(arguments, Kind::Strata)?, read(arguments, Kind::Kvrocks)?);
    let (strata, kvrocks) = (strata.as_ref(), kvrocks.as_ref());
    tell(&match row {
        Row::Disk => summary::disk(arguments.rows, strata, kvrocks),
        Row::Gets => summary::random("gets", arguments.rows, 1.7, [strata, kvrocks], |results| results.gets.as_ref()),
        Row::Overwrites => summary::random("overwrites", arguments.rows, 0.6, [strata, kvrocks], |results| results.overwrites.as_ref()),
        Row::Restart => summary::restart(arguments.rows, strata, kvrocks),
        _ => summary::load(arguments.rows, strata, kvrocks),
    });
    Ok(())
}

async fn load(arguments: &Arguments, program: &Program) -> Result<Results, Failure> {
    let (label, folder) = (format!("load {}", program.kind), folder(arguments, program.kind));
    // An interrupted load leaves data without results.
    remove_folder(arguments, program.kind)?;
    disk::require_room(&arguments.folder(), arguments.rows)?;
    let server = Server::start(program, &folder, arguments.memory_mib).await?;
    let (work, depth) = (Access::Insert { rows: 0..arguments.rows, expiry: None }, arguments.load_depth);
    let traffic = Traffic { port: server.port, work, connections: 1, depth, duration: arguments.load_deadline() };
    let figures = figures::measure(&label, &traffic, &[server.id()], arguments.interval()).await;
    Failure::unless(figures.inserted_below > 0, || format!("{} took no row; errors: {}", program.kind, figures.errors))?;
    let is_settled = server.settle(&label).await;
    let settings = format!("{} MiB, {depth} SETs in flight, intervals of {} s", arguments.memory_mib, arguments.interval_seconds);
    let load = Figures { settings, memory: server.memory(), ..figures };
    tell(&format!("  {label}: {load}"));
    let results = Results { load, disk: DiskUse::of(&server.data()), is_settled, ..Results::default() };
    server.stop().await;
    write(arguments, program.kind, &results)?;
    Ok(results)
}

async fn random(arguments: &Arguments, program: &Program, name: &str, work: Access) -> Result<Figures, Failure> {
    let (label, memory_mib) = (format!("{name} {}", program.kind), arguments.small_memory_mib);
    let &Arguments { connections, depth, seconds, warm_seconds, .. } = arguments;
    let server = Server::start(program, &folder(arguments, program.kind), memory_mib).await?;
    server.settle(&label).await;
    let traffic = Traffic { port: server.port, work, connections, depth, duration: Duration::from_secs(warm_seconds) };
    let warm_up = figures::measure(&format!("{label}, warm-up"), &traffic, &[server.id()], arguments.interval()).await;
    let traffic = Traffic { duration: Duration::from_secs(seconds), ..traffic };
    let mut figures = figures::measure(&label, &traffic, &[server.id()], arguments.interval()).await;
    figures.errors.append(warm_up.errors);
    figures.settings = format!("{memory_mib} MiB, {connections} connections with {depth} in flight, {seconds} s after {warm_seconds} s");
    figures.memory = server.memory();
    tell(&format!("  {label}: {figures}"));
    server.stop().await;
    Ok(figures)
}

async fn restart(arguments: &Arguments, program: &Program, rows: u64) -> Result<Restart, Failure> {
    let mut server = Server::start(program, &folder(arguments, program.kind), arguments.memory_mib).await?;
    let writing = Duration::from_secs(arguments.seconds) / KILLS;
    let settings = format!("{} MiB, {KILLS} kills, each after {:.0} s of overwrites", arguments.memory_mib, writing.as_secs_f64());
    let mut restart = Restart { settings, ..Restart::default() };
    for _ in 0..KILLS {
        // The kill ends the writes, not their duration.
        let (work, tally) = (Access::Overwrite(rows), RefCell::default());
        let traffic = Traffic { port: server.port, work, connections: 1, depth: arguments.load_depth, duration: writing * 2 };
        let kill = async {
            wait::pause(writing).await;
            server.kill()
        };
        tokio::join!(traffic.run(&tally), kill).1?;
        let seconds = server.restart().await?.as_secs_f64();
        let (errors, writes) = (figures::check_rows(server.port, rows).await, tally.into_inner().operations);
        tell(&format!("  restart {}: killed after {writes} overwrites, serves after {seconds:.2}s, errors={errors}", program.kind));
        restart.seconds.push(seconds);
        restart.errors += errors.total();
    }
    restart.memory = server.memory();
    server.stop().await;
    Ok(restart)
}

fn folder(arguments: &Arguments, kind: Kind) -> PathBuf {
    arguments.folder().join(format!("{kind}-{}", arguments.rows))
}

/// Keeps a second run from deleting a folder that this one is loading.
fn lock(arguments: &Arguments, kind: Kind) -> Result<File, Failure> {
    let path = folder(arguments, kind).with_extension("lock");
    let file = File::create(&path).map_err(Failure::of(format!("create {}", path.display())))?;
    file.try_lock()
        .map_err(|_| Failure::Lacking(format!("another run holds {}: wait for it, or choose another --folder", path.display())))?;
    Ok(file)
}

/// Deletes a server's loaded data and its results.
pub fn remove(arguments: &Arguments, kind: Kind) -> Result<(), Failure> {
    let _lock = lock(arguments, kind)?;
    remove_folder(arguments, kind)
}

fn remove_folder(arguments: &Arguments, kind: Kind) -> Result<(), Failure> {
    let folder = folder(arguments, kind);
    if folder.exists() { fs::remove_dir_all(&folder).map_err(Failure::of(format!("remove {}", folder.display()))) } else { Ok(()) }
}

fn read(arguments: &Arguments, kind: Kind) -> Result<Option<Results>, Failure> {
    let path = folder(arguments, kind).join(RESULTS);
    let attempt = format!("read {} (--reload replaces it)", path.display());
    match fs::read(&path) {
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(Failure::of(attempt)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Failure::of(attempt)(error)),
    }
}

fn write(arguments: &Arguments, kind: Kind, results: &Results) -> Result<(), Failure> {
    let path = folder(arguments, kind).join(RESULTS);
    let (partial, text) = (path.with_extension("partial"), serde_json::to_vec_pretty(results).expect("figures are plain data"));
    fs::write(&partial, text).and_then(|()| fs::rename(&partial, &path)).map_err(Failure::of(format!("write {}", path.display())))
}
