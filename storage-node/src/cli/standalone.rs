//! `strata-node standalone`: one node by itself, on one disk, without certificates or operator.
//!
//! ```text
//! flags ─► folder and bucket ─► founding.json ─► the host ─► the founder's orders ─► clients
//! ```
//!
//! It is the same node as in a cluster, with the same storage format, log, archive and commands. It gives itself the orders that the operator would
//! give; [`strata_founding`] decides which. Nobody else is known to it, so it opens only the two client ports.

mod arguments;
mod damage;
mod director;
mod folder;
mod reopen;

pub use arguments::Arguments;

use super::run::{self, Failure, Node};
use crate::{
    config::Config,
    limits,
    shell::{integrity::restart::REOPEN, runtime::threads::HostHandle},
};
use director::Director;
use folder::Opened;
use std::{io, net::SocketAddr, path::Path};
use strata_base::{FeatureLevel, SlotRange, rfc3339};
use strata_founding::{Founder, Founding, Role, Settings, is_current};
use strata_node_api::NodeAddress;
use strata_telemetry::LogFormat;
use tokio::net::TcpListener;

/// Runs a standalone node until it is told to stop, or must.
pub fn run(arguments: &Arguments) -> Result<(), Failure> {
    run_with(arguments, |_, _, _| std::future::pending())
}

/// Likewise with a task beside it, which gets the host, the configuration and the address of the plain port. Its failure ends the node.
pub fn run_with<Task>(arguments: &Arguments, beside: impl FnOnce(HostHandle, Config, SocketAddr) -> Task) -> Result<(), Failure>
where
    Task: Future<Output = Result<(), Failure>> + Send + 'static,
{
    let config = arguments.config()?;
    run::start(&mut run::runtime_builder(), LogFormat::Text, None, serve(arguments, config, beside))
}

async fn serve<Task>(
    arguments: &Arguments,
    config: Config,
    beside: impl FnOnce(HostHandle, Config, SocketAddr) -> Task,
) -> Result<(), Failure>
where
    Task: Future<Output = Result<(), Failure>> + Send + 'static,
{
    introduce(arguments, &config);
    let mut sizes = run::choose_sizes(&config)?;
    // Before anything is written: a second node by mistake finds the port taken, and leaves no folder behind.
    let (plain, cluster) = (listen("--port", config.listen.plain)?, listen("--cluster-port", config.listen.cluster)?);
    let (plain_at, cluster_at) = (plain.local_addr()?, cluster.local_addr()?);
    let Opened { disk, incarnation, founding, has_moved, level, shards } = folder::open(arguments, &config, &sizes).await?;
    arguments.check_level(level)?;
    // A loop without a shard would only tick.
    let replicas = founding.as_ref().map_or(shards.into(), |founding| founding.first.shards.len());
    if replicas < sizes.loops {
        sizes.loops = replicas;
        tracing::info!(loops = sizes.loops, "only one loop runs for each shard");
    }
    let identity = disk.identity.clone();
    let mut node = Node::start(&config, sizes, disk, None)?;
    // A client that hears an empty host takes the address that it connected to.
    let client_host = if plain_at.ip().is_unspecified() { String::new() } else { plain_at.ip().to_string() };
    let (store, plain_port, cluster_port) = (identity.store, plain_at.port(), cluster_at.port());
    let this = NodeAddress { store, zone: String::new(), peer: String::new(), client_host, plain_port, cluster_port };
    let founder = Founder::new(this, incarnation, founding.clone(), Settings { shards, ..arguments.settings() });
    let mut director = Director { host: node.host.clone(), epoch: identity.epoch, incarnation, founder };
    let archived = founding.as_ref().filter(|founding| !founding.is_scratch());
    let restoring = archived.filter(|founding| founding.first.parent.is_some() && !identity.is_published);
    tokio::select! {
        biased;
        failure = node.failure() => return Err(failure),
        found = director.found() => found?,
        failure = until_outdated(&config, restoring) => return Err(failure),
    }
    if let Some(founding) = archived.filter(|_| has_moved && !arguments.settings().serves_unarchived) {
        folder::store_founding(&config.data_dir, founding)?;
    }
    let is_raised = director.raise_level(level).await?;
    match founding.as_ref().filter(|founding| founding.is_scratch()) {
        Some(copy) => describe_copy(copy),
        None if is_raised => describe_level(level),
        // The folder must serve while its bucket is down.
        None if archived.is_some() => tracing::warn!("feature level {level} takes effect when the bucket records it"),
        None => return Err(format!("feature level {level} does not take effect: check that the disk is not full").into()),
    }
    if arguments.changes || arguments.no_changes {
        set_streams(&director, arguments.changes).await?;
    }
    if archived.is_some() {
        node.run_beside(director.keep_archive());
    }
    node.default_table = arguments.table.clone().filter(|table| table != "default").unwrap_or_default().into();
    node.serve_clients(&config, plain, cluster, Path::new(""))?;
    node.run_beside(beside(node.host.clone(), config.clone(), plain_at));
    if shards > 1 {
        tracing::info!(
            shards,
            "transactions, scripts, blocking commands and commands that combine keys in different hash slots fail with CROSSSLOT: use hash tags"
        );
    }
    let announce =
        || tracing::info!(data = %config.data_dir.display(), redis = %plain_at, redis_cluster = %cluster_at, "ready to accept connections");
    match node.until_stopped(announce).await {
        Err(failure) if failure.to_string() == REOPEN => {
            tracing::warn!("restarting to write to the tablets again, now that the disk has room");
            Err(format!("{failure}, and it cannot restart itself: {}", reopen::restart(&config.data_dir)).into())
        }
        outcome => outcome,
    }
}

/// Returns if the archive goes on while a node restores it to take it over. The old node may stop in time for the watch of its heartbeat to pass, and
/// what it archived after the plan was made would be abandoned.
async fn until_outdated(config: &Config, restoring: Option<&Founding>) -> Failure {
    let Some(founding) = restoring else { return std::future::pending().await };
    let mut looks = director::every(limits::RESTORE_REPLAN_MILLIS);
    loop {
        looks.reset();
        looks.tick().await;
        // A store that fails holds up the takeover, too, and the founder says so.
        if let Ok(finding) = folder::read_bucket(config, &Role::Archived, limits::RESTORE_REPLAN_MILLIS).await
            && let Err(refusal) = is_current(founding, &finding, &config.data_dir.display().to_string())
        {
            return refusal.into();
        }
    }
}

fn introduce(arguments: &Arguments, config: &Config) {
    match arguments.wish(config).map(|wish| (wish.role, wish.archive.path)) {
        None => tracing::info!(
            "standalone node: one copy of the data, on this disk only; it is not replicated and not archived. Add --bucket and --path, or deploy a \
             KVCluster, for data that must outlive this machine"
        ),
        Some((Role::Archived, path)) if arguments.settings().serves_unarchived => {
            tracing::warn!("standalone node: with --serve-unarchived, writes may never reach {path}")
        }
        Some((Role::Archived, path)) => {
            tracing::info!("standalone node: the data is not replicated; it is on this disk, and archived to {path}")
        }
        Some((Role::Scratch(_), path)) => tracing::info!("standalone node: a scratch copy of {path}; writes stay on this disk"),
    }
    if !config.listen.plain.ip().is_loopback() && config.auth.password_file.is_none() && config.auth.users_file.is_none() {
        tracing::warn!(address = %config.listen.plain, "clients on other machines can read and write without a password: set --password-file");
    }
}

fn describe_level(level: FeatureLevel) {
    let newest = FeatureLevel::NEWEST;
    if level < newest {
        tracing::info!(
            "the data folder is at feature level {level}: once you need no way back to an older build, start with --feature-level {newest}"
        );
    } else {
        tracing::info!("the data folder is at feature level {level}, the newest");
    }
}

/// Logs how a scratch copy differs from what its source was.
fn describe_copy(copy: &Founding) {
    let (path, first) = (&copy.archive.path, &copy.first);
    let tables: Vec<&str> = first.tables.iter().map(|table| table.name.as_str()).collect();
    let state = copy.restored_ms().filter(|ms| *ms > 0).map_or("before its first write".to_owned(), |ms| format!("as of {}", rfc3339(ms)));
    tracing::info!(shards = first.shards.len(), tables = tables.join(","), "this is a copy of {path} {state}");
    tracing::warn!(
        "cold values are still read from {path}, if it has any: once its retention deletes them, commands that need them fail with COLDUNAVAILABLE"
    );
    tracing::warn!("keys expire by today's clock: those that have expired since are gone");
    if first.shards.iter().any(|shard| shard.slots != SlotRange::ONE) {
        tracing::info!("as in the source, commands with keys in different hash slots fail with CROSSSLOT");
    }
}

fn listen(flag: &str, address: SocketAddr) -> Result<TcpListener, Failure> {
    let refused = |error: io::Error| match error.kind() {
        io::ErrorKind::AddrInUse => {
            format!(
                "cannot listen on {address}: {error}; stop the server that uses it, or choose another port with {flag} (by default, a node also takes its --port plus 1)"
            )
        }
        io::ErrorKind::AddrNotAvailable => format!("cannot listen on {address}: {error}; choose an address of this machine with --bind"),
        io::ErrorKind::PermissionDenied => format!("cannot listen on {address}: {error}; choose a port above 1023 with {flag}"),
        _ => format!("cannot listen on {address}: {error}"),
    };
    Ok(run::listen_on(address).map_err(refused)?)
}

async fn set_streams(director: &Director, are_on: bool) -> Result<(), Failure> {
    if !are_on && !director.host.current_routes().catalog().streams.is_empty() {
        tracing::warn!("the change stream ends here, by --no-changes: its consumers will have to read all keys again");
    }
    let is_set = director.set_streams(are_on).await?;
    if is_set { Ok(()) } else { Err("the change stream cannot be turned on or off: check the disk, and the bucket".into()) }
}
