//! The scripts that a node remembers, and a connection's shortcut to those that it uses.

use super::{Memory, check, sha1_hex, with_text};
use crate::{command::Call, limits};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, VecDeque},
    ops::DerefMut,
    sync::{
        Arc, Weak,
        atomic::{
            AtomicBool,
            Ordering::{Relaxed, SeqCst},
        },
    },
};
use xxhash_rust::xxh3::xxh3_64;

/// The memory of a remembered script beside its text, in bytes.
const ENTRY_BYTES: usize = 288;

#[derive(Debug)]
struct Script {
    hash: String,
    text: Bytes,
    /// Whether it was used since eviction last passed it.
    is_used: AtomicBool,
    /// Connections that use it during a flush keep it alive, so a live weak reference does not prove that the node has it.
    is_forgotten: AtomicBool,
}

/// Scripts by their hashes. Where there is no room, those that were not used lately go (second-chance eviction). A client sees that as after a
/// restart of Redis: it sends the script again. Dropping this invalidates all [`RecentScripts`].
#[derive(Debug)]
pub struct Scripts {
    by_hash: BTreeMap<String, Arc<Script>>,
    /// The next candidate for eviction is in front.
    queue: VecDeque<Arc<Script>>,
    bytes: usize,
    /// Maximum size of all scripts. A larger one is remembered alone.
    pub bytes_max: usize,
    /// The memory in which a new script is compiled to check it.
    pub compile_memory: Memory,
}

impl Default for Scripts {
    fn default() -> Scripts {
        Scripts {
            by_hash: BTreeMap::new(),
            queue: VecDeque::new(),
            bytes: 0,
            bytes_max: limits::SCRIPTS_BYTES_MAX,
            compile_memory: Memory::AMPLE,
        }
    }
}

impl Scripts {
    /// Forgets all scripts.
    pub fn clear(&mut self) {
        std::mem::take(&mut self.queue).iter().for_each(|script| script.is_forgotten.store(true, SeqCst));
        (self.by_hash, self.bytes) = (BTreeMap::new(), 0);
    }

    /// About how much memory they take.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Remembers a script.
    pub fn remember(&mut self, hash: &str, script: Bytes) {
        if self.entry(hash).is_some() || script.len() > limits::SCRIPTS_BYTES_MAX {
            return;
        }
        self.bytes += ENTRY_BYTES + script.len();
        self.evict();
        // What came with a request may be a small part of a large buffer.
        let text = Bytes::copy_from_slice(&script);
        let script = Arc::new(Script { hash: hash.to_owned(), text, is_used: false.into(), is_forgotten: false.into() });
        self.by_hash.insert(hash.to_owned(), script.clone());
        self.queue.push_back(script);
    }

    /// The script of a hash, which was used now.
    pub fn find(&self, hash: &str) -> Option<Bytes> {
        self.entry(hash).map(|script| script.text.clone())
    }

    /// How many there are.
    pub fn count(&self) -> usize {
        self.by_hash.len()
    }

    fn entry(&self, hash: &str) -> Option<Arc<Script>> {
        self.by_hash.get(hash).inspect(|script| script.is_used.store(true, Relaxed)).cloned()
    }

    fn evict(&mut self) {
        // Connections mark scripts meanwhile, so only a count ends the second chances.
        let mut chances = self.queue.len();
        while self.bytes > self.bytes_max
            && let Some(oldest) = self.queue.pop_front()
        {
            if chances > 0 && oldest.is_used.swap(false, Relaxed) {
                chances -= 1;
                self.queue.push_back(oldest);
            } else {
                oldest.is_forgotten.store(true, SeqCst);
                self.by_hash.remove(&oldest.hash);
                self.bytes -= ENTRY_BYTES + oldest.text.len();
            }
        }
    }
}

impl Drop for Scripts {
    fn drop(&mut self) {
        self.clear();
    }
}

/// The scripts that one connection has used lately. To use one again takes neither SHA-1 nor the node's lock.
#[derive(Debug, Default)]
pub struct RecentScripts {
    /// By a quick hash of what the client sent: the text or its SHA-1. They are weak so that an idle connection holds no text.
    entries: VecDeque<(u64, Weak<Script>)>,
}

impl RecentScripts {
    /// Does what [`resolve`](super::resolve) does. `lock` gives the scripts of the node.
    pub fn resolve<Guard: DerefMut<Target = Scripts>>(&mut self, call: Call, lock: impl Fn() -> Guard) -> Call {
        match call.spec.name {
            "eval" | "eval_ro" | "script|load" => {
                let text = &call.arguments[if call.spec.name == "script|load" { 2 } else { 1 }];
                let remember = || {
                    let hash = sha1_hex(text);
                    let (known, memory) = {
                        let scripts = lock();
                        (scripts.entry(&hash), scripts.compile_memory)
                    };
                    if known.is_none() && check(text, memory).is_ok() {
                        lock().remember(&hash, text.clone());
                    }
                    // A script that is sent only once takes no entry from the others.
                    known
                };
                self.find(text, |script| script.text == text, remember);
                call
            }
            "evalsha" | "evalsha_ro" => {
                let hash = &call.arguments[1];
                let ask_node = || lock().entry(&String::from_utf8_lossy(hash).to_ascii_lowercase());
                match self.find(hash, |script| hash.eq_ignore_ascii_case(script.hash.as_bytes()), ask_node) {
                    Some(script) => with_text(call, script.text.clone()),
                    None => call,
                }
            }
            _ => call,
        }
    }

    fn find(
        &mut self,
        sent: &[u8],
        is_meant: impl Fn(&Script) -> bool,
        ask_node: impl FnOnce() -> Option<Arc<Script>>,
    ) -> Option<Arc<Script>> {
        let key = xxh3_64(sent);
        if let Some(at) = self.entries.iter().position(|(other, _)| *other == key) {
            if let Some(script) = self.entries[at].1.upgrade().filter(|script| !script.is_forgotten.load(SeqCst) && is_meant(script)) {
                script.is_used.store(true, Relaxed);
                return Some(script);
            }
            self.entries.remove(at);
        }
        let script = ask_node()?;
        self.entries.truncate(limits::RECENT_SCRIPTS_MAX - 1);
        self.entries.push_front((key, Arc::downgrade(&script)));
        Some(script)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command;
    use std::cell::{Cell, RefCell};

    const TEXT: &str = "return 1";
    const HASH: &str = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";

    /// The command that the shard gets, and how often the node's lock was taken.
    fn send(recent: &mut RecentScripts, node: &RefCell<Scripts>, name: &'static str, script: &'static str) -> (&'static str, usize) {
        let (call, locks) = (command::parse([name, script, "0"].map(Bytes::from).to_vec()).expect("it is well formed"), Cell::new(0));
        let lock = || {
            locks.update(|locks| locks + 1);
            node.borrow_mut()
        };
        (recent.resolve(call, lock).spec.name, locks.get())
    }

    #[test]
    fn the_scripts_that_were_not_used_for_longest_go() {
        let mut scripts = Scripts::default();
        let large = Bytes::from(vec![b' '; limits::SCRIPTS_BYTES_MAX / 3 - ENTRY_BYTES]);
        ["a", "b", "c"].iter().for_each(|hash| scripts.remember(hash, large.clone()));
        assert!(scripts.find("a").is_some());
        scripts.remember("d", large);
        assert_eq!(["a", "b", "c", "d"].map(|hash| scripts.find(hash).is_some()), [true, false, true, true]);
    }

    #[test]
    fn tiny_scripts_count_with_their_entries() {
        let mut scripts = Scripts::default();
        scripts.remember(HASH, TEXT.into());
        scripts.bytes_max = 30_000;
        scripts.clear();
        (0..1_000).for_each(|number| scripts.remember(&number.to_string(), TEXT.into()));
        assert_eq!(scripts.count(), 101);
    }

    #[test]
    fn a_repeated_script_takes_no_lock_until_a_flush() {
        let (mut recent, node) = Default::default();
        let mut send = |name, script| send(&mut recent, &node, name, script);
        assert_eq!([(); 3].map(|()| send("EVAL", TEXT).1), [2, 1, 0]);
        assert_eq!([(); 2].map(|()| send("EVALSHA_RO", HASH)), [("eval_ro", 1), ("eval_ro", 0)]);
        let _in_use_elsewhere = node.borrow().entry(HASH);
        node.take();
        assert_eq!(send("EVALSHA", HASH).0, "evalsha");
        send("EVAL", TEXT);
        assert_eq!(send("EVALSHA", HASH).0, "eval");
        send("EVAL", TEXT);
        assert_eq!(send("EVALSHA", TEXT).0, "evalsha", "a text is no hash");
    }

    #[test]
    fn a_use_without_the_lock_keeps_a_script_from_eviction() {
        let (mut recent, node) = Default::default();
        send(&mut recent, &node, "EVAL", TEXT);
        let large = Bytes::from(vec![b' '; limits::SCRIPTS_BYTES_MAX / 3 - ENTRY_BYTES]);
        for number in 0..8 {
            assert_eq!(send(&mut recent, &node, "EVALSHA", HASH), ("eval", usize::from(number == 0)));
            node.borrow_mut().remember(&number.to_string(), large.clone());
        }
    }
}
