//! The note that a tablet is damaged.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// I/O errors that say nothing about a file. RocksDB passes on only their text.
const SHORTAGES: [&str; 4] = ["No space left", "quota exceeded", "Too many open files", "Cannot allocate memory"];

/// Why a tablet is no sound copy. Any thread that meets damage notes it here, and the replica looks at every tick.
#[derive(Debug, Default)]
pub struct DamageMark(Mutex<Option<String>>);

impl DamageMark {
    /// Precedes the tablet's folder in a reason that names no file.
    pub const UNKNOWN_FILE: &str = "in a file of";

    /// Whether an error says that the node lacks space, file descriptors or memory.
    pub fn is_shortage(reason: &str) -> bool {
        SHORTAGES.iter().any(|shortage| reason.contains(shortage))
    }

    /// Notes damage, which a shortage is not. An earlier reason stays.
    pub fn note(&self, reason: String) {
        if !DamageMark::is_shortage(&reason) {
            self.lock().get_or_insert(reason);
        }
    }

    /// Replaces the note by the result of reading the tablet's files.
    pub fn set(&self, reason: Option<String>) {
        *self.lock() = reason;
    }

    /// What is wrong, and in which file.
    pub fn reason(&self) -> Option<String> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, Option<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
