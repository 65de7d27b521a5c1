//! The threads of a node. Each machine of the host has one, one writes the log, some do the slow work of tablets and files, and many read
//! what is not in memory.

mod busy;
mod effects;
mod handle;
mod inboxes;
mod ordered_reads;
mod turns;

pub use super::token::Token;
pub use handle::{HostHandle, Routes};
pub(super) use inboxes::Inboxes;

use super::{
    clock::SystemClock,
    files::{FilesWorker, ReplayPool},
    log_writer::LogWriter,
    rate_limit::Pace,
    readers::Readers,
    workers::{SlowWorker, look_at_disk},
};
use crate::{
    host::{Host, HostSettings, Stores},
    limits,
    routes::RouteTable,
    shell::{
        client::registry::Clients,
        peer::client::Peers,
        s3::{cold_values::Segments, history::ArchivedLog, object_stores::ObjectStores},
    },
};
use crossbeam_channel::{Receiver, Sender};
use effects::Performer;
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
    thread::Builder,
    time::Duration,
};
use strata_engine::EngineError;
use tokio::sync::{oneshot, watch};
use turns::Runner;

/// What the threads need beside the host.
pub struct Surroundings {
    /// The clocks.
    pub clock: SystemClock,
    /// The other nodes.
    pub peers: Peers,
    /// The connections.
    pub clients: Arc<Clients>,
    /// The node's disk.
    pub data_dir: PathBuf,
    /// The store of the archive, where one is declared.
    pub objects: Option<ObjectStores>,
    /// The same store for values that clients read there: uploads must not keep them waiting.
    pub cold_objects: Option<ObjectStores>,
    /// Told once, with the reason, when the process must end.
    pub fatal: Fatal,
}

/// Ends the process: a failed write of the log may have dropped what it was to make durable.
#[derive(Clone)]
pub struct Fatal {
    sender: Arc<Mutex<Option<oneshot::Sender<String>>>>,
}

impl Fatal {
    /// The signal, and where it arrives.
    pub fn channel() -> (Fatal, oneshot::Receiver<String>) {
        let (sender, receiver) = oneshot::channel();
        (Fatal { sender: Arc::new(Mutex::new(Some(sender))) }, receiver)
    }

    /// Ends the process with a reason.
    pub fn raise(&self, reason: String) {
        if let Some(sender) = self.sender.lock().unwrap_or_else(PoisonError::into_inner).take() {
            let _ = sender.send(reason);
        }
    }
}

/// Starts the threads of a host. They run for as long as the process.
pub fn start(settings: HostSettings, stores: Stores, around: Surroundings) -> Result<HostHandle, EngineError> {
    around.objects.iter().for_each(|objects| objects.add_permits(limits::THAW_REQUESTS_MAX));
    let bucket = around.cold_objects.clone().zip(settings.tier.as_ref().map(|tier| tier.layout.clone()));
    let archive = around.cold_objects.clone().zip(settings.tier.as_ref()).filter(|_| settings.archive().is_some());
    let archived_log = archive.map(|(objects, tier)| Arc::new(ArchivedLog::new(objects, tier.layout.clone(), around.clock)));
    let (tick, clock, fatal, data_dir) =
        (Duration::from_millis(settings.tick_millis), around.clock, around.fatal.clone(), around.data_dir.clone());
    let (log, tablets, store) = (stores.log.clone(), stores.tablets.clone(), stores.identity.store);
    let memory = settings.memory.clone();
    let (folder, reserve_bytes) = (data_dir.clone(), settings.disk_reserve_bytes);
    let disk = super::files::ReplayDisk { free_bytes: Box::new(move || super::resources::free_bytes(&folder)), reserve_bytes };
    let replays = ReplayPool::start(settings.tier.as_ref().map_or(1, |tier| tier.replay_threads), memory.clone(), disk, &fatal);
    let host = Host::new(settings, stores, clock.now())?;
    let segments = bucket.map(|(objects, layout)| Segments::new(objects, layout, memory.clone(), host.cold_reads()));
    let inboxes = Arc::new(Inboxes::new(host.placement()));
    let (publish, routes) = watch::channel(Arc::new(RouteTable::default()));
    let readers = Arc::new(Readers::start(inboxes.clone(), clock, segments, memory.capacity_bytes()));
    let handle = HostHandle {
        inboxes: inboxes.clone(),
        readers,
        routes,
        current_routes: Arc::default(),
        store,
        clock,
        archived_log,
        record_cache: host.record_cache(),
        write_stalls: host.write_stalls(),
        load: Arc::default(),
        integrity: Arc::default(),
        memory,
        is_log_closed: Arc::default(),
    };

    let writer = LogWriter { log: log.clone(), inboxes, clock, fatal: fatal.clone() };
    let pace = Arc::new(Pace::new(clock));
    let files = FilesWorker { tablets: tablets.clone(), host: handle.clone(), data_dir: data_dir.clone(), pace: pace.clone(), replays };
    // For control's first turn: a node that leads at once would fill a disk of which it knows nothing.
    look_at_disk(&handle, &data_dir);
    let performer = Arc::new(Performer {
        log: worker("log", &fatal, writer, LogWriter::run),
        slow: worker("tablets", &fatal, SlowWorker { log, tablets, handle: handle.clone(), data_dir }, SlowWorker::run),
        // Clients wait for absent files, so these do not queue behind the checkpoint of another shard.
        backfill: worker("backfill", &fatal, files.clone(), FilesWorker::run),
        // Checksums of a whole tablet take minutes, in which the uploads of other shards go on.
        checksums: worker("checksums", &fatal, files.clone(), FilesWorker::run),
        files: worker("files", &fatal, files, FilesWorker::run),
        handle: handle.clone(),
        around,
        publish,
        pace,
    });
    for mut machine in host.into_machines() {
        machine.trace_stages(Token::enter);
        let (name, runner) = (machine.id().to_string(), Runner::new(machine, tick, performer.clone()));
        spawn(name, fatal.clone(), move || runner.run());
    }
    Ok(handle)
}

/// Starts a thread that does what is sent to it.
fn worker<S: Send + 'static, W: Send + 'static>(name: &str, fatal: &Fatal, state: S, run: fn(S, &Receiver<W>)) -> Sender<W> {
    let (sender, receiver) = crossbeam_channel::bounded(limits::EVENTS_MAX);
    spawn(name.to_owned(), fatal.clone(), move || run(state, &receiver));
    sender
}

/// A thread that panics ends the process: the others would go on, and make the node look well.
pub fn spawn(name: String, fatal: Fatal, run: impl FnOnce() + Send + 'static) {
    let builder = Builder::new().name(name.clone()).stack_size(strata_kv::command::scripting::STACK_BYTES);
    let run = move || catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|_| fatal.raise(format!("the thread {name} panicked, exiting")));
    drop(builder.spawn(run).expect("the system starts a thread"));
}
