//! The node as evaluation sees it: it answers INFO and PUBSUB for scripts, lists those that run for long, and counts lookups and expired keys.

pub mod caches;
mod script_memory;

use super::{node_view::NodeView, running_scripts::RunningScripts};
use crate::shell::runtime::per_cpu::Counter;
use bytes::Bytes;
use script_memory::ScriptMemory;
use std::sync::{Arc, OnceLock, PoisonError, Weak, atomic::AtomicBool};
use strata_base::TableId;
use strata_kv::{
    ErrorReply, LocalNode, Lookups, Reply, command,
    connection::{session::Session, settings::STREAM_BLOCK_ENTRIES},
    view::scripts::{Allowance, Need, RunningScript},
};

/// There is one in a process. The host starts before clients are served, so their side is attached later.
#[derive(Debug, Default)]
pub struct Local {
    view: OnceLock<Weak<NodeView>>,
    script_memory: OnceLock<ScriptMemory>,
    /// The scripts that run for long.
    pub scripts: RunningScripts,
    /// Reads that found their key.
    pub hits: Counter,
    /// Reads that found no key.
    pub misses: Counter,
    /// Keys that were removed since their time was over.
    pub expired: Counter,
}

impl Local {
    /// One that lives as long as the process, so that the facts of a command stay plain data.
    pub fn leaked() -> &'static Local {
        Box::leak(Box::default())
    }

    /// Clients are served from now on.
    pub fn attach(&'static self, view: &Arc<NodeView>) {
        self.view.get_or_init(|| Arc::downgrade(view));
        let cores = std::thread::available_parallelism().map_or(1, |cores| cores.get());
        let memory = self.script_memory.get_or_init(|| ScriptMemory::new(&view.host.memory, cores));
        view.clients.scripts().compile_memory = memory.per_core();
    }

    fn view(&self) -> Option<Arc<NodeView>> {
        self.view.get()?.upgrade()
    }

    fn monotonic_ms(&self) -> u64 {
        self.view().map_or(0, |view| view.clock.monotonic_ms())
    }
}

impl LocalNode for Local {
    fn answer(&self, table: TableId, arguments: &[Bytes]) -> Reply {
        let Some(view) = self.view() else {
            return Reply::Error(ErrorReply::fixed("LOADING the node does not serve clients yet; try again"));
        };
        let routes = view.host.routes.borrow().clone();
        let named = routes.catalog().tables.iter().find(|named| named.id == table);
        let name = named.map(|named| Bytes::from(named.name.clone())).unwrap_or_default();
        command::parse(arguments.to_vec()).map_or_else(Reply::Error, |call| call.answer(&mut Session::default(), &view.in_table(&name)))
    }

    fn begin_script(&self, table: TableId, fcall: Option<Arc<[Bytes]>>) -> Arc<AtomicBool> {
        self.scripts.begin(table, fcall, self.monotonic_ms())
    }

    fn script_allowance(&'static self, need: Need) -> Option<Allowance> {
        self.script_memory.get()?.allow(need)
    }

    fn running_scripts(&self, table: TableId) -> Vec<RunningScript> {
        self.scripts.of(table, self.monotonic_ms())
    }

    fn stream_block_entries(&self) -> u64 {
        self.view().map_or(STREAM_BLOCK_ENTRIES, |view| view.settings.lock().unwrap_or_else(PoisonError::into_inner).stream_block_entries)
    }

    fn count_lookups(&self, Lookups { hits, misses }: Lookups) {
        for (counter, more) in [(&self.hits, hits), (&self.misses, misses)] {
            if more > 0 {
                counter.add(more);
            }
        }
    }

    fn count_conflict(&self, table: TableId, meta_key: Option<&[u8]>, waits: bool) {
        self.view().into_iter().for_each(|view| view.counters.conflicts.note(table, meta_key, waits));
    }

    fn count_expired(&self, keys: u64) {
        self.expired.add(keys);
    }
}
