//! How the code of a task reports before it has finished.

use std::sync::{Arc, Mutex, PoisonError};

/// A value that the code sets and its owner reads between steps. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Progress<T>(Arc<Mutex<T>>);

impl<T: Clone> Progress<T> {
    pub(crate) fn get(&self) -> T {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn update(&self, change: impl FnOnce(&mut T)) {
        change(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner));
    }
}
