//! Keyspace notifications of commands whose events depend on what they found, and so do not follow from their arguments.

use super::{Members, View};
use crate::{
    format::record,
    view::notifications::{self, Event, Notice},
};
use bytes::Bytes;

impl View<'_> {
    /// Names the events of every key that the command has written. `new` and `del` are added for a key that appeared or is gone.
    pub(crate) fn notice_as(&mut self, events: &[Event]) {
        if let Some((name, _)) = events.first() {
            self.name_notes(|_, _| Bytes::from_static(name.as_bytes()));
        }
        let notices = notifications::notices_by(std::mem::take(&mut self.written), |_, _| events.to_vec());
        self.told.extend(notices.into_iter().flat_map(|notice| notice.publications(self.facts.notifications)));
    }

    /// Tells of an event of a collection, beside what the command itself is called.
    pub(super) fn notice_of(&mut self, members: &Members, (event, class): Event) {
        let key = members.meta_key.slice_ref(record::user_key(&members.meta_key).unwrap_or_default());
        self.told.extend(Notice { database: self.keyspace.database, key, event, class }.publications(self.facts.notifications));
    }
}
