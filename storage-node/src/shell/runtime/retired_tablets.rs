//! Tablets that no replica has any more, until their last reader has let go.
//!
//! Whoever drops the last handle closes the tablet, and waits for RocksDB's flushes and compactions. Leases hold handles, and they linger in
//! control's mail and in the routes of connections. So the worker keeps a handle until it is the last one.

use std::sync::Arc;
use strata_engine::tablet::Tablet;

/// At most the tablets that others keep open anyway.
#[derive(Default)]
pub(super) struct RetiredTablets(Vec<Arc<dyn Tablet>>);

impl RetiredTablets {
    /// Closes a tablet now, or in a later call if it is in use.
    pub(super) fn retire(&mut self, tablet: Arc<dyn Tablet>) {
        self.0.push(tablet);
        self.close_unused();
    }

    pub(super) fn close_unused(&mut self) {
        self.0.retain(|tablet| Arc::strong_count(tablet) > 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strata_engine::tablet::MemoryTablet;

    #[test]
    fn a_reader_never_closes_a_retired_tablet() {
        let [read, unused]: [Arc<dyn Tablet>; 2] = [Arc::new(MemoryTablet::default()), Arc::new(MemoryTablet::default())];
        let watched = [&read, &unused].map(Arc::downgrade);
        let are_open = || watched.each_ref().map(|tablet| tablet.strong_count() > 0);
        let mut retired = RetiredTablets::default();
        retired.retire(read.clone());
        retired.retire(unused);
        drop(read);
        assert_eq!(are_open(), [true, false]);
        retired.close_unused();
        assert_eq!(are_open(), [false, false]);
    }
}
