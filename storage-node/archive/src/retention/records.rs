//! Reads and writes the records of backups that have objects of their own.
//!
//! The id of such an object is a hash of its bytes, and as its tag the floor under which it was written. A document adopts it only while that
//! floor holds. So once a later floor is agreed without it, no document will name it, and a late DELETE does no harm.

use crate::{
    format::{
        documents::{Backup, Digest, Document},
        layout::{Name, ObjectId},
    },
    limits::SURVEY_CALLS_MAX,
    read::survey::{IncarnationSurvey, Source},
    store::{Request, Response},
};
use futures_util::future::join_all;
use std::{cmp::Reverse, collections::BTreeSet};

/// The pause before a record that did not read back is written again, in milliseconds.
const REWRITE_MS: u64 = 1_000;

fn id_of(bytes: &[u8], floor_ms: u64) -> ObjectId {
    let hash = u64::from_be_bytes(*Digest::of(bytes).0.first_chunk().expect("a digest has 32 bytes"));
    ObjectId((u128::from(hash) << 64) | u128::from(floor_ms))
}

impl Source {
    pub(crate) fn record_key(&self, object: ObjectId) -> String {
        self.key(Name::Backup(self.at.incarnation, object))
    }

    pub(super) async fn record(&self, object: ObjectId) -> Option<Backup> {
        self.read_hashed(object).await
    }

    /// A record or an index; none if the object is unreadable, or of the other kind.
    pub(super) async fn read_hashed<D: Document>(&self, object: ObjectId) -> Option<D> {
        let check = move |response: Response| {
            let bytes = response.into_bytes();
            if id_of(&bytes, object.tag()) == object { Ok(bytes) } else { Err("its bytes do not match the hash in its name".to_owned()) }
        };
        D::decode(&self.client.read(&self.at.place, Request::get(self.record_key(object)), check).await.whole()?).ok()
    }

    pub(super) async fn listed_records(&self) -> BTreeSet<ObjectId> {
        let mut pages = self.client.pages(&self.at.place, self.at.path.backup_prefix(self.at.incarnation), None);
        let mut listed = BTreeSet::new();
        while let Some(page) = pages.next().await {
            let names = page.iter().filter_map(|object| self.at.path.parse(&object.key).ok());
            listed.extend(names.filter_map(|name| if let Name::Backup(_, object) = name { Some(object) } else { None }));
        }
        listed
    }

    /// Completes the backups that are [unread](Backup::unread). Those whose objects are missing or damaged stay so.
    pub(crate) async fn read_records(&self, backups: &mut [Backup]) {
        join_all(backups.iter_mut().map(|backup| self.read_record(backup))).await;
    }

    pub(crate) async fn read_record(&self, backup: &mut Backup) {
        let Some(object) = backup.unread() else { return };
        if let Some(mut record) = self.record(object).await {
            // A survey may know of later objects that the backup holds.
            std::mem::take(&mut backup.log).into_iter().for_each(|(life, ranges)| record.log.entry(life).or_default().extend(ranges));
            *backup = Backup { object: Some(object), ..record };
        }
    }

    /// Points backups to the records that a lost cluster document gave them, where its sweep has deleted the earlier ones.
    pub(crate) async fn find_replaced_records(&self, backups: &mut [Backup]) {
        let named: BTreeSet<ObjectId> = backups.iter().filter_map(|backup| backup.object).collect();
        if named.is_empty() {
            return;
        }
        let listed = self.listed_records().await;
        let mut unnamed = Vec::from_iter(listed.difference(&named).copied());
        unnamed.sort_by_key(|object| Reverse(object.tag()));
        let records = join_all(unnamed.iter().map(|object| self.record(*object))).await;
        for backup in backups {
            let Some(deleted) = backup.object.filter(|object| !listed.contains(object)) else { continue };
            let later = unnamed
                .iter()
                .zip(&records)
                .find(|(object, record)| object.tag() >= deleted.tag() && record.as_ref().is_some_and(|record| record.id() == backup.id()));
            backup.object = Some(later.map_or(deleted, |(object, _)| *object));
        }
    }

    /// Writes records under the floor that is agreed, reads them back, and leaves their lines.
    pub(super) async fn write_records(&self, mut backups: Vec<&mut Backup>, floor_ms: u64) {
        for batch in backups.chunks_mut(SURVEY_CALLS_MAX) {
            join_all(batch.iter_mut().map(|backup| self.write_record(backup, floor_ms))).await;
        }
    }

    async fn write_record(&self, backup: &mut Backup, floor_ms: u64) {
        *backup = backup.moved_to(self.write_hashed(&*backup, floor_ms).await);
    }

    /// Writes a record or an index until it reads back.
    pub(super) async fn write_hashed<D: Document>(&self, document: &D, floor_ms: u64) -> ObjectId {
        let bytes = document.encode();
        let object = id_of(&bytes, floor_ms);
        loop {
            self.client.ask(&self.at.place, Request::put(self.record_key(object), bytes.clone())).await;
            if self.read_hashed::<D>(object).await.is_some() {
                return object;
            }
            self.client.wait_until(self.client.now_ms() + REWRITE_MS).await;
        }
    }
}

impl IncarnationSurvey {
    /// Its backups, for [`Source::read_records`].
    pub(crate) fn backups_mut(&mut self) -> &mut [Backup] {
        self.clusters.values_mut().next_back().and_then(|newest| newest.retention.as_mut()).map_or(&mut [], |kept| &mut kept.backups)
    }
}
