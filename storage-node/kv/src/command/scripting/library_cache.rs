//! Cached libraries, and the call that checks one against the shard of slot 0.
//!
//! ```text
//! function|find function [library version] ─► +OK               the library still has this version
//!                                             [library, record] the library that has the function now
//!                                             null              no library has it
//! ```
//!
//! The version of a library is the hash of its record, so nothing is stored for it, and it survives new leaders, restores and table switches.
//! No two libraries have the same function. A check therefore reads one record, and scans the others only if the function is not in it.

use crate::{
    ErrorReply, Failure, Reply, View,
    command::{Call, Keys, Run, Spec, Split},
    format::library::Library,
    limits,
};
use bytes::Bytes;
use std::{collections::BTreeMap, sync::Arc};
use xxhash_rust::xxh3::xxh3_128;

/// The memory of one function in the cache beside its name, in bytes.
const FUNCTION_BYTES: usize = 256;

/// The row of the check. It is no command: clients cannot name it.
pub static FIND_LIBRARY: Spec = Spec {
    name: "function|find",
    arity: -2,
    flags: &["readonly"],
    keys: Keys::LIBRARIES,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "server",
    since: "7.0.0",
    summary: "Returns the library of a function, unless the caller has it.",
    subcommands: &[],
};

const MALFORMED: ErrorReply = ErrorReply::fixed("ERR a message from another node about a library is malformed");

fn version_of(record: &[u8]) -> [u8; 16] {
    xxh3_128(record).to_be_bytes()
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let [_, function, cached @ ..] = arguments else { return Err(MALFORMED.into()) };
    let has_function = |library: &Library| library.function(function).is_some();
    let reply = |library: Library| Reply::Array(vec![Reply::Bulk(library.name.clone()), Reply::Bulk(library.encode())]);
    if let [name, version] = cached
        && let Some(record) = view.library_record(name)?
    {
        if version[..] == version_of(&record) {
            return Ok(Reply::OK);
        }
        if let Some(replacement) = Library::decode(name.clone(), record).filter(has_function) {
            return Ok(reply(replacement));
        }
    }
    Ok(view.libraries()?.into_iter().find(has_function).map_or(Reply::Null, reply))
}

/// One version of a library.
#[derive(Debug, PartialEq, Eq)]
pub struct CachedLibrary {
    /// The library.
    pub library: Library,
    version: Bytes,
    record_bytes: usize,
}

/// The libraries that a node has fetched. Any of them may be stale, so it gives them out only through a [`LibraryCheck`].
#[derive(Debug, Default)]
pub struct LibraryCache {
    /// By the name of the table, then by the name of each function in lower case.
    tables: BTreeMap<Vec<u8>, BTreeMap<Vec<u8>, Arc<CachedLibrary>>>,
    /// Includes the versions that were replaced since the cache was last emptied.
    bytes: usize,
    bytes_max: Option<usize>,
}

impl LibraryCache {
    /// Begins to look for the library of a function.
    pub fn check(&self, table: &[u8], function: &Bytes) -> LibraryCheck {
        let cached = self.tables.get(table).and_then(|functions| functions.get(&function.to_ascii_lowercase()));
        LibraryCheck { function: function.clone(), cached: cached.cloned() }
    }

    /// Lowers the maximum size, from the next library on. Returns the size now.
    pub fn limit(&mut self, bytes_max: usize) -> usize {
        self.bytes_max = Some(bytes_max);
        self.bytes
    }

    /// Caches a library that a check has fetched.
    pub fn insert(&mut self, table: &[u8], fetched: &Arc<CachedLibrary>) {
        let Library { name, functions, .. } = &fetched.library;
        let bytes =
            name.len() + fetched.record_bytes + functions.iter().map(|function| FUNCTION_BYTES + function.name.len()).sum::<usize>();
        if self.bytes + bytes > self.bytes_max.unwrap_or(usize::MAX).min(limits::CACHED_LIBRARY_BYTES_MAX) {
            (self.tables, self.bytes) = (BTreeMap::new(), 0);
        }
        self.bytes += bytes;
        let entries = functions.iter().map(|function| (function.name.to_ascii_lowercase(), fetched.clone()));
        self.tables.entry(table.to_vec()).or_default().extend(entries);
    }
}

/// Asks the leader of slot 0 which library has a function now.
#[derive(Debug)]
pub struct LibraryCheck {
    function: Bytes,
    cached: Option<Arc<CachedLibrary>>,
}

/// The result of a [`LibraryCheck`].
#[derive(Debug, PartialEq, Eq)]
pub enum Checked {
    /// The cached library is current.
    Current(Arc<CachedLibrary>),
    /// This library has the function, and the cache lacks it.
    Fetched(Arc<CachedLibrary>),
    /// No library has the function.
    Absent,
    /// The leader runs an older build, which answers only [`libraries_call`](super::libraries_call).
    Unsupported,
}

impl LibraryCheck {
    /// The call for the leader.
    pub fn call(&self) -> Call {
        let mut arguments = Vec::with_capacity(4);
        arguments.extend([Bytes::from_static(FIND_LIBRARY.name.as_bytes()), self.function.clone()]);
        arguments.extend(self.cached.iter().flat_map(|cached| [cached.library.name.clone(), cached.version.clone()]));
        Call::new(&FIND_LIBRARY, arguments)
    }

    /// Reads the leader's reply. An error is the reply to the FCALL.
    pub fn finish(self, reply: Reply) -> Result<Checked, ErrorReply> {
        match reply {
            Reply::Status("OK") => self.cached.map(Checked::Current).ok_or(MALFORMED),
            Reply::Null => Ok(Checked::Absent),
            Reply::Array(parts) => {
                let [Reply::Bulk(name), Reply::Bulk(record)] = &parts[..] else { return Err(MALFORMED) };
                // A reply may be a small part of a large buffer.
                let library = Library::decode(Bytes::copy_from_slice(name), Bytes::copy_from_slice(record)).ok_or(MALFORMED)?;
                let version = Bytes::copy_from_slice(&version_of(record));
                Ok(Checked::Fetched(Arc::new(CachedLibrary { library, version, record_bytes: record.len() })))
            }
            Reply::Error(error) if error.text().starts_with("ERR unknown command") => Ok(Checked::Unsupported),
            Reply::Error(error) => Err(error),
            _ => Err(MALFORMED),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Family, Overlay, Read, ReadError,
        command::{self, scripting::with_library},
        testing::MapStore,
        view::overlay::Visitor,
    };
    use std::cell::Cell;
    use strata_base::Hlc;

    /// A shard that counts its lookups and scans, and the cache of some node.
    #[derive(Default)]
    struct Cluster {
        store: MapStore,
        gets: Cell<usize>,
        scans: Cell<usize>,
        cache: LibraryCache,
    }

    impl Read for Cluster {
        fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
            self.gets.update(|gets| gets + 1);
            self.store.get(family, key)
        }

        fn scan(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
            self.scans.update(|scans| scans + 1);
            self.store.scan(family, from, to, visit)
        }

        fn scan_back(&self, _: Family, _: &[u8], _: &[u8], _: &mut Visitor<'_>) -> Result<(), ReadError> {
            unreachable!("libraries are scanned forwards")
        }
    }

    fn call(words: &[&str]) -> Call {
        command::parse(words.iter().map(|word| Bytes::from(word.to_string())).collect()).expect("it is well formed")
    }

    impl Cluster {
        fn evaluate(&mut self, call: &Call) -> Reply {
            let mut overlay = Overlay::default();
            let mut view = View::new(&*self, &mut overlay, Hlc::from_millis(1));
            let reply = call.evaluate(&mut view);
            view.finish().effects.iter().for_each(|effect| self.store.apply(effect));
            reply
        }

        fn load(&mut self, library: &str, function: &str, result: i64) {
            let code = format!("#!lua name={library}\nredis.register_function('{function}', function() return {result} end)");
            assert!(matches!(self.evaluate(&call(&["FUNCTION", "LOAD", "REPLACE", &code])), Reply::Bulk(_)));
        }

        fn fcall(&mut self, function: &str) -> String {
            (self.gets, self.scans) = Default::default();
            let fcall = call(&["FCALL", function, "0"]);
            let check = self.cache.check(b"table", &fcall.arguments[1]);
            let reply = self.evaluate(&check.call());
            let (how, cached) = match check.finish(reply) {
                Ok(Checked::Current(cached)) => ("cached", cached),
                Ok(Checked::Fetched(fetched)) => {
                    self.cache.insert(b"table", &fetched);
                    ("fetched", fetched)
                }
                other => return format!("{other:?}"),
            };
            let reply = self.evaluate(&with_library(fcall, &cached.library));
            format!("{reply:?} {how} gets={} scans={}", self.gets.get(), self.scans.get())
        }
    }

    #[test]
    fn a_check_reads_one_record_and_sees_every_change() {
        let mut cluster = Cluster::default();
        (0..100).for_each(|number| cluster.load(&format!("l{number}"), &format!("f{number}"), number));
        assert_eq!(cluster.fcall("f7"), "Integer(7) fetched gets=0 scans=1");
        cluster.load("l8", "f8", 0);
        assert_eq!(cluster.fcall("F7"), "Integer(7) cached gets=1 scans=0");
        cluster.load("l7", "f7", 1);
        assert_eq!(cluster.fcall("f7"), "Integer(1) fetched gets=1 scans=0");
        cluster.load("l7", "other", 2);
        assert_eq!(cluster.fcall("f7"), "Ok(Absent)");
        cluster.load("moved", "f7", 3);
        assert_eq!(cluster.fcall("f7"), "Integer(3) fetched gets=1 scans=1");
        cluster.evaluate(&call(&["FUNCTION", "DELETE", "moved"]));
        assert_eq!(cluster.fcall("f7"), "Ok(Absent)");
    }

    #[test]
    fn an_older_leader_is_recognised_by_its_refusal() {
        let check = LibraryCache::default().check(b"table", &"f".into());
        let refusal = command::parse(check.call().arguments).expect_err("it is no command");
        assert_eq!(check.finish(Reply::Error(refusal)), Ok(Checked::Unsupported));
    }

    #[test]
    fn a_full_cache_is_emptied() {
        let library = Library { name: "l".into(), code: Bytes::new(), functions: Vec::new() };
        let large = Arc::new(CachedLibrary { library, version: Bytes::new(), record_bytes: limits::CACHED_LIBRARY_BYTES_MAX / 2 });
        let mut cache = LibraryCache::default();
        (0..10).for_each(|table| cache.insert(&[table], &large));
        assert_eq!(cache.tables.len(), 1);
    }
}
