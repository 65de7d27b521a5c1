//! What a connection does for those who observe: its own client's cache, and the monitors of the node.

use super::Connection;
use crate::shell::client::tracking::TrackedTable;
use bytes::{Bytes, BytesMut};
use std::sync::Arc;
use strata_kv::{command::Call, connection::tracking::Tracking};

/// A connection that tracks keys, as its node knows it.
pub struct Tracker {
    id: u64,
    table: Arc<TrackedTable>,
    table_name: Bytes,
    tracking: Tracking,
    /// The keys of its writes that are not answered yet.
    written: Vec<Bytes>,
}

impl Drop for Tracker {
    fn drop(&mut self) {
        self.table.trackers().set(self.id, None);
    }
}

impl Connection {
    /// Tells the node what CLIENT TRACKING, MONITOR or RESET has chosen, or that the connection has another table now.
    pub(super) async fn follow_choices(&mut self) {
        let (id, table_name) = (self.session.id, self.router.table_name().clone());
        self.seat.monitor(self.session.is_monitor.then_some(&table_name));
        if let Some(left) = self.tracker.take_if(|tracker| tracker.table_name != table_name) {
            self.node.clients.invalidate(&left.table, |trackers| trackers.invalidate_client(id));
        }
        let Some(tracking) = self.session.tracking.clone() else { return self.tracker = None };
        let table = match &self.tracker {
            Some(tracker) if tracker.tracking == tracking => return,
            Some(tracker) => tracker.table.clone(),
            None => self.node.clients.tracked.join(&table_name).await,
        };
        self.node.clients.tracked.limit(&self.node.host.memory);
        table.trackers().set(id, Some(tracking.clone()));
        match &mut self.tracker {
            Some(tracker) => tracker.tracking = tracking,
            None => self.tracker = Some(Tracker { id, table, table_name, tracking, written: Vec::new() }),
        }
    }

    /// A call goes to a shard. Its keys are remembered first, so that no change after the read is missed.
    pub(super) fn track(&mut self, call: &Call) {
        let Some(tracker) = &mut self.tracker else { return };
        let keys = || call.key_positions().map(|position| &call.arguments[position]);
        let may_read = !call.spec.is_write() || ["transactions", "scripting"].contains(&call.spec.group);
        if may_read && self.session.tracks_reads() {
            self.node.clients.invalidate(&tracker.table, |trackers| trackers.remember(tracker.id, keys()));
        }
        if call.spec.is_write() && !tracker.tracking.is_without_loop {
            tracker.written.extend(keys().cloned());
        }
    }

    /// Everything is answered. The client hears with these replies which of its cached keys it has written.
    pub(super) fn invalidate_written(&mut self, output: &mut BytesMut) {
        let Some(tracker) = self.tracker.as_mut().filter(|tracker| !tracker.written.is_empty()) else { return };
        let written = std::mem::take(&mut tracker.written);
        if tracker.tracking.redirect.is_some() {
            return self.node.clients.invalidate(&tracker.table, |trackers| Vec::from_iter(trackers.invalidate_own(tracker.id, written)));
        }
        let invalidation = tracker.table.trackers().invalidate_own(tracker.id, written);
        if let Some(message) = invalidation.and_then(|invalidation| invalidation.message(&self.session)) {
            message.encode(self.session.protocol, output);
        }
    }
}
