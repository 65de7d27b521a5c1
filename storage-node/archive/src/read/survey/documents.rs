//! Reads OWNER and cluster documents: which incarnations exist, and which lives may hold a part of their log.

use super::{IncarnationSurvey, Source, Survey};
use crate::{
    Place,
    format::{
        documents::{ChildDocument, ClusterDocument, Document, DocumentError, Owner, ParentReference},
        layout::{Layout, LifeId, NUMBER_MAX, Name},
    },
    limits::{DOCUMENTS_READ_AT_ONCE, LIVES_MARGIN_MS, SEARCH_WIDTH},
    read::search::{EndSearch, guess_end},
    store::{Request, Response},
    task::{Client, Object},
};
use futures_util::future::{join, join_all};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{Hlc, IncarnationId, ShardId, UnsupportedLevel};

const MISSING: &str = "it is missing, and later ones exist";

/// Reads the first and the newest document of every incarnation below a path. Parents and children are followed whether OWNER names them or not:
/// the dead may have put back an OWNER that knows of none.
pub(crate) async fn read_lineage(client: &Client, place: Place, layout: Layout) -> Survey {
    let owner = client.document(&place, layout.key(Name::Owner), |_: &Owner| true).await.whole();
    let mut wanted: BTreeSet<IncarnationId> = owner.iter().flat_map(|owner| &owner.incarnations).map(|one| one.id).collect();
    let (incarnations, children, damaged) = Default::default();
    let mut survey = Survey { place, layout, owner, incarnations, children, damaged, unsupported: None };
    let mut seen = BTreeSet::new();
    while !wanted.is_empty() {
        let sources: Vec<Source> = wanted.iter().map(|id| Source::new(client, survey.at(*id))).collect();
        seen.append(&mut wanted);
        let read = join_all(sources.iter().map(|source| join(source.documents(1), source.children()))).await;
        for (source, (documents, children)) in sources.into_iter().zip(read) {
            let parent = documents.0.newest().and_then(|newest| newest.parent.as_ref()).filter(|parent| survey.is_here(parent));
            wanted.extend(parent.map(|parent| parent.incarnation).into_iter().chain(children.iter().map(|child| child.child)));
            survey.children.extend(children.iter().map(|child| ((child.incarnation, child.number), child.child)));
            survey.add(source.at, documents);
        }
        wanted.retain(|id| !seen.contains(id));
    }
    survey.apply_remains();
    survey.damaged = client.damaged();
    survey
}

/// The damage that a client has found in one bucket, without obsolete cluster documents: only their keys must exist.
pub(crate) async fn relevant_damage(client: &Client, place: &Place, layout: &Layout) -> BTreeMap<String, String> {
    let mut damaged = client.damaged();
    damaged.retain(|(bucket, _), _| bucket == place);
    let has_documents = damaged.keys().any(|(_, key)| matches!(layout.parse(key), Ok(Name::Cluster(..))));
    if has_documents {
        // A document is published before the tombstones that it allows, so the newest one explains all that were read.
        let lineage = read_lineage(client, place.clone(), layout.clone()).await;
        damaged.retain(|(_, key), what| {
            let Ok(Name::Cluster(incarnation, number)) = layout.parse(key) else { return true };
            let newest = lineage.incarnations.get(&lineage.at(incarnation)).and_then(IncarnationSurvey::newest);
            what.as_str() == MISSING || newest.is_none_or(|newest| !newest.obsolete_documents().contains(&number))
        });
    }
    damaged.into_iter().map(|((_, key), what)| (key, what)).collect()
}

impl Survey {
    /// Reads the documents of one incarnation, and of no other.
    pub(crate) async fn of_one(client: &Client, at: &ParentReference) -> Survey {
        let (owner, incarnations, children, damaged, unsupported) = Default::default();
        let mut survey = Survey { place: at.place.clone(), layout: at.path.clone(), owner, incarnations, children, damaged, unsupported };
        let source = Source::new(client, at.clone());
        let end = guess_end(1, None, SEARCH_WIDTH, |number| source.has_cluster(number)).await;
        survey.add(at.clone(), source.documents(end).await);
        survey
    }

    /// Reads the documents of a parent that lies elsewhere.
    pub(crate) async fn read_parent(&mut self, client: &Client, parent: ParentReference) {
        let source = Source::new(client, parent.clone());
        let mut documents = source.documents(1).await;
        let remains = if self.is_here(&parent) { self.remains().remove(&parent.incarnation) } else { source.remains().await };
        remains.into_iter().for_each(|remains| documents.0.apply(remains));
        self.add(parent, documents);
        self.damaged = client.damaged();
    }

    /// Reads the documents of an incarnation again. Whether they name a split up to `until` that was not known.
    pub(crate) async fn read_new_splits(&mut self, client: &Client, at: &ParentReference, until: Hlc) -> bool {
        let children = |survey: &Survey| -> BTreeSet<ShardId> {
            let shards = survey.incarnations.get(at).and_then(IncarnationSurvey::newest).into_iter().flat_map(|newest| &newest.shards);
            shards.filter(|shard| shard.split_from.is_some() && shard.start.hlc <= until).map(|shard| shard.shard).collect()
        };
        let known = children(self);
        self.read_parent(client, at.clone()).await;
        !children(self).is_subset(&known)
    }

    fn add(&mut self, at: ParentReference, (found, unsupported): (IncarnationSurvey, Option<UnsupportedLevel>)) {
        self.unsupported = self.unsupported.or(unsupported);
        if !found.clusters.is_empty() {
            self.incarnations.insert(at, found);
        }
    }
}

impl Source {
    pub(crate) fn cluster_key(&self, number: u64) -> String {
        self.key(Name::Cluster(self.at.incarnation, number))
    }

    pub(crate) async fn has_cluster(&self, number: u64) -> bool {
        self.client.ask(&self.at.place, Request::Head { key: self.cluster_key(number) }).await.is_some()
    }

    async fn children(&self) -> Vec<ChildDocument> {
        let (incarnation, mut children) = (self.at.incarnation, Vec::new());
        for number in 0.. {
            let is_it = move |document: &ChildDocument| (document.incarnation, document.number) == (incarnation, number);
            match self.client.document(&self.at.place, self.key(Name::Child(incarnation, number)), is_it).await {
                Object::Whole(child) => children.push(child),
                Object::Damaged => {}
                Object::Absent => break,
            }
        }
        children
    }

    /// The first document and the newest one that can be read; and the level of a later one that a newer build wrote. They do not end before `from`.
    async fn documents(&self, from: u64) -> (IncarnationSurvey, Option<UnsupportedLevel>) {
        let (mut found, mut unsupported) = (IncarnationSurvey::default(), None);
        match self.cluster(0).await {
            Object::Whole(first) => found.clusters.extend([(0, first)]),
            Object::Damaged => {}
            Object::Absent => return (found, None),
        }
        let mut search = EndSearch::confirming(from);
        while let Some(number) = search.next() {
            search.note(number, self.has_cluster(number).await);
        }
        for number in (0..search.end()).rev() {
            if found.clusters.contains_key(&number) {
                break;
            }
            if let Object::Whole(mut newest) = self.cluster(number).await {
                self.read_ended(&mut newest).await;
                if let Some(kept) = &mut newest.retention {
                    self.read_index(kept).await;
                }
                if let Some(kept) = newest.retention.as_mut().filter(|_| found.is_newest_lost) {
                    self.find_replaced_records(&mut kept.backups).await;
                }
                found.clusters.insert(number, newest);
                break;
            }
            found.is_newest_lost = true;
            if unsupported.is_none() {
                unsupported = self.unsupported_level(number).await;
            }
        }
        (found, unsupported)
    }

    /// Adds the ended tables that a document leaves out. It goes on naming those that cannot be read.
    pub(crate) async fn read_ended(&self, document: &mut ClusterDocument) {
        let mut before = document.number;
        while let Some(number) = document.ended_tables().map(|ended| ended.document).filter(|number| (1..before).contains(number)) {
            let mut read = self.cluster(number).await.whole();
            if read.is_none() {
                read = self.cluster(number - 1).await.whole();
            }
            read.iter().for_each(|earlier| document.include_ended(earlier));
            before = number;
        }
    }

    async fn unsupported_level(&self, number: u64) -> Option<UnsupportedLevel> {
        let decode = |response: Response| match ClusterDocument::decode(&response.into_bytes()) {
            Ok(_) => Ok(None),
            Err(DocumentError::Level(level)) => Ok(Some(level)),
            Err(error) => Err(error.to_string()),
        };
        self.client.read(&self.at.place, Request::get(self.cluster_key(number)), decode).await.whole().flatten()
    }

    /// The lives that may hold entries from `start_ms` on. Reads documents backwards, until one is older than that, or down to `oldest`.
    pub(crate) async fn lives_since(&self, found: &IncarnationSurvey, oldest: u64, start_ms: u64) -> BTreeSet<LifeId> {
        let Some(newest) = found.newest().filter(|_| !found.is_expired()) else { return BTreeSet::new() };
        let (mut lives, mut end, mut is_complete) = (newest.life_ids(), newest.number, !found.is_newest_lost);
        let (before_ms, mut is_old) = (start_ms.saturating_sub(LIVES_MARGIN_MS), BTreeMap::new());
        while end > oldest {
            let numbers = end.saturating_sub(DOCUMENTS_READ_AT_ONCE).max(oldest)..end;
            end = numbers.start;
            let named = join_all(numbers.map(|number| self.lives_in(found, number))).await;
            is_complete &= named.iter().all(Option::is_some);
            lives.extend(named.iter().flatten().flatten());
            let Some(Some(earliest)) = named.first().filter(|_| before_ms > 0 && end > oldest) else { continue };
            let unknown: Vec<LifeId> = lives.iter().copied().filter(|life| !is_old.contains_key(life)).collect();
            let footers = join_all(unknown.iter().map(|life| self.footer(*life, newest.first_log(*life)))).await;
            let began_before = footers.into_iter().map(|first| first.whole().is_some_and(|first| first.made.millis() < before_ms));
            is_old.extend(unknown.into_iter().zip(began_before));
            // A process ends before its successor on the same store uploads. So a life that only earlier documents name is too old if all lives of
            // this document are old, or if later documents have added two old ones. One alone may have begun with a clock that was far behind.
            let are_all_old = !earliest.is_empty() && earliest.iter().all(|life| is_old[life]);
            if are_all_old || lives.difference(earliest).filter(|life| is_old[life]).count() >= 2 {
                break;
            }
        }
        // A document that cannot be read may be the only one to name a life. So may one that a copy of the volumes has overwritten.
        if !is_complete || self.beat().await.is_some_and(|beat| !lives.contains(&beat.life)) {
            lives.extend(self.listed_lives().await);
        }
        lives
    }

    /// The lives that ran at a time, and the next to begin, by a search among the documents. Clocks and lost objects can make it miss some.
    pub(crate) async fn lives_near(&self, found: &IncarnationSurvey, start_ms: u64, width: u64) -> BTreeSet<LifeId> {
        let Some(newest) = found.newest() else { return BTreeSet::new() };
        let is_earlier = |number| async move {
            let lives = self.lives_in(found, number).await.unwrap_or_default();
            let footers = join_all(lives.into_iter().map(|life| self.footer(life, newest.first_log(life)))).await;
            footers.into_iter().filter_map(Object::whole).all(|first| first.made.millis() < start_ms)
        };
        if is_earlier(newest.number).await {
            return newest.life_ids();
        }
        let later = guess_end(newest.first_document(), Some(newest.number), width, is_earlier).await;
        let numbers = later.saturating_sub(1)..=newest.number.min(later + SEARCH_WIDTH / 2);
        join_all(numbers.map(|number| self.lives_in(found, number))).await.into_iter().flatten().flatten().collect()
    }

    /// The lives in a document before the newest; none where it is obsolete or cannot be read.
    async fn lives_in(&self, found: &IncarnationSurvey, number: u64) -> Option<BTreeSet<LifeId>> {
        if let Some(known) = found.clusters.get(&number) {
            return Some(known.life_ids());
        }
        // A tombstone would be read several times, and remembered as damaged.
        let is_obsolete = found.newest().is_some_and(|newest| newest.obsolete_documents().contains(&number));
        if is_obsolete && self.has_cluster(number).await {
            return None;
        }
        let read = self.cluster(number).await;
        if matches!(read, Object::Absent) {
            self.client.note_damaged(&self.at.place, self.cluster_key(number), MISSING.to_owned());
        }
        read.whole().as_ref().map(ClusterDocument::life_ids)
    }

    /// All lives that have a log object, by one list each.
    pub(crate) async fn listed_lives(&self) -> BTreeSet<LifeId> {
        let mut lives = BTreeSet::new();
        loop {
            let after = lives.last().map(|last| self.log_key(*last, NUMBER_MAX));
            let names = self.list(self.at.path.lives_prefix(self.at.incarnation), after).await;
            let Some(Name::Log(_, life, _)) = names.first() else { return lives };
            lives.insert(*life);
        }
    }
}
