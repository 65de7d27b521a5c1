//! The note that a tablet is damaged.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Why a tablet is no sound copy. Any thread that meets damage notes it here, and the replica looks at every tick.
#[derive(Debug, Default)]
pub struct DamageMark(Mutex<Option<String>>);

impl DamageMark {
    /// Notes damage. An earlier reason stays.
    pub fn note(&self, reason: String) {
        self.lock().get_or_insert(reason);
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
