//! Between the catalog, which says what is, and cluster documents, which also say since and until when.

use super::{Archiver, context::ArchiveContext, restore::cut_of};
use crate::descriptor::fork_of;
use strata_archive::{
    Cut,
    format::documents::{ClusterDocument, Lifetime, MemberDocument, ShardDocument, TableDocument},
};
use strata_base::{Epoch, Hlc, ShardId, StreamRole, TableId};
use strata_node_api::{Catalog, LOAD_SETTING, STREAMS_SETTING, Table, TableShard, TableState};
use strata_raft_group::Start;

/// Makes a document say what a catalog says; what changes does so at `now_ms`.
pub(crate) fn follow(document: &mut ClusterDocument, catalog: &Catalog, now_ms: u64) {
    document.raise_level(catalog.feature_level);
    for table in catalog.tables.iter().filter(|table| table.state != TableState::Closing) {
        if document.table(table.id).is_none() {
            let lifetime = Lifetime { since_ms: None, until_ms: None };
            document.tables.push(TableDocument { table: table.id, name: table.name.clone(), lifetime, ..TableDocument::default() });
            // One that serves already was created while the nodes ran without their bucket. Only checkpoints can hold its data.
            let running = (table.state == TableState::Serving).then(|| Cut { hlc: Hlc::from_millis(now_ms), ..Cut::default() });
            let shards = table.shards.iter().map(|shard| shard_document(table.id, shard));
            document.shards.extend(shards.map(|shard| ShardDocument { start: running.unwrap_or(shard.start), ..shard }));
            document.shards.sort_by_key(|shard| shard.shard);
        }
    }
    for (shard, fork) in catalog.recoveries.iter().filter_map(|recovery| Some((recovery.shard, fork_of(recovery)?))) {
        document.shards.iter_mut().filter(|of| of.shard == shard && !of.forks.contains(&fork)).for_each(|of| of.forks.push(fork));
    }
    super::split::describe(document, catalog);
    // Leaders have different clocks, and no two tables of one name may live at the same time.
    let now_ms = now_ms.max(document.tables_changed_ms(u64::MAX) + 1);
    for described in document.tables.iter_mut().filter(|table| table.lifetime.until_ms.is_none()) {
        let table = catalog.table(described.table);
        // Until the first shard has a catalog, the document knows better.
        if catalog.version > 0 {
            described.set_spans_shards(catalog.may_tear(described.table));
        }
        if let Some(Table { state: TableState::Serving, load, .. }) = table {
            described.lifetime.since_ms.get_or_insert(now_ms);
            described.settings.extend(load.iter().map(|load| (LOAD_SETTING.to_owned(), serde_json::json!(load))));
        } else if table.is_some_and(|table| table.state == TableState::Closing) || catalog.has_dropped(described.table) {
            described.lifetime.until_ms = Some(now_ms);
        }
    }
    // So a second document tells of each switch: the loss of one does not bring the old table back.
    document.shards.iter_mut().filter(|shard| catalog.has_dropped(shard.table)).for_each(|shard| shard.members.clear());
}

/// Notes the role of each table that may be a standby, for a restore whose manifest names none. [`agrees`] ignores it: a promotion must not
/// wait for the bucket.
fn note_roles(document: &mut ClusterDocument, catalog: &Catalog) {
    // Until the first shard has a catalog, the document knows better.
    for table in document.tables.iter_mut().filter(|table| catalog.version > 0 && table.lifetime.until_ms.is_none()) {
        match catalog.role_of(table.table) {
            None | Some(StreamRole::Primary) => table.settings.remove(STREAMS_SETTING),
            Some(role) => table.settings.insert(STREAMS_SETTING.to_owned(), serde_json::json!(role)),
        };
    }
}

/// Moves the last change of tables to the time at which it took effect.
pub(crate) fn postpone(document: &mut ClusterDocument, said_ms: u64, true_ms: u64) {
    if document.tables_changed_ms(u64::MAX) == said_ms {
        let times = document.tables.iter_mut().flat_map(|table| [&mut table.lifetime.since_ms, &mut table.lifetime.until_ms]);
        times.flatten().filter(|ms| **ms == said_ms).for_each(|ms| *ms = true_ms);
    }
}

/// Whether a document says what a catalog says.
pub(crate) fn agrees(document: &ClusterDocument, catalog: &Catalog) -> bool {
    let mut next = document.clone();
    follow(&mut next, catalog, 0);
    next == *document
}

fn shard_document(table: TableId, shard: &TableShard) -> ShardDocument {
    let empty = Cut { fork_epoch: 0, index: Start::ORIGIN, term: Start::ORIGIN, hlc: Hlc::ZERO };
    ShardDocument {
        shard: shard.shard,
        table,
        slots: shard.slots,
        epoch: Epoch(1),
        members: shard.members.iter().map(|member| MemberDocument { peer: member.peer, store: member.store, voter: true }).collect(),
        forks: Vec::new(),
        origin: None,
        // The forced recoveries of a seed's source are not this shard's.
        start: shard.origin.as_ref().map_or(empty, |origin| Cut { fork_epoch: 0, ..cut_of(origin) }),
        split_from: None,
    }
}

/// The catalog that an incarnation begins with: the tables and the feature level that were restored, and their roles.
pub fn first_catalog(first: &ClusterDocument) -> Catalog {
    if first.added_at().is_some() {
        // The cluster had its catalog before this document.
        return Catalog::default();
    }
    let table = |described: &TableDocument| {
        let own = first.shards.iter().filter(|shard| shard.table == described.table);
        let mut shards: Vec<_> = own.map(|shard| TableShard::serving(shard.shard, shard.slots)).collect();
        shards.sort_by_key(|shard| shard.slots);
        let load = described.settings.get(LOAD_SETTING).and_then(|load| serde_json::from_value(load.clone()).ok());
        Table { id: described.table, name: described.name.clone(), state: TableState::Serving, shards, load }
    };
    let tables: Vec<Table> = first.tables.iter().filter(|table| table.table != TableId::DEFAULT).map(table).collect();
    let last_table = tables.last().map_or(TableId::DEFAULT, |table| table.id);
    let feature_level = first.feature_level();
    let streams = first.settings.get(STREAMS_SETTING).and_then(|streams| serde_json::from_value(streams.clone()).ok()).unwrap_or_default();
    Catalog {
        version: u64::from(!tables.is_empty() || !feature_level.is_first()),
        feature_level,
        last_table,
        tables,
        streams,
        ..Catalog::default()
    }
}

impl Archiver {
    /// Tells control once a restore would find the catalog that waits to take effect.
    pub(super) fn watch_catalog<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let Some(first) = cx.shards.first_shard_led() else { return };
        let agreed = self.catalog.read(cx.shards.status(first), cx.node);
        let known = cx.node.routes.catalog().version.max(self.state.catalog_in_bucket.map_or(0, |(version, _)| version));
        if agreed.version > known
            && let Some(published) = self.published_document(&cx.view(), first).filter(|published| agrees(published, &agreed))
        {
            self.state.catalog_in_bucket = Some((agreed.version, published.tables_changed_ms(u64::MAX)));
            cx.env.post.announce_state();
        }
    }

    /// Makes the next cluster document say what the first shard has agreed on.
    pub(super) fn describe_tables<T>(&mut self, cx: &mut ArchiveContext<'_, T>, first: ShardId, next: &mut ClusterDocument) {
        if let Some((said_ms, true_ms)) = self.postponed {
            postpone(next, said_ms, true_ms);
        }
        if cx.node.knows_time() {
            let catalog = self.catalog.read(cx.shards.status(first), cx.node);
            follow(next, &catalog, cx.env.now_ms);
            note_roles(next, &catalog);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{StreamRole, TableDocument, agrees, follow, note_roles, postpone};
    use TableState::*;
    use strata_archive::format::documents::ClusterDocument;
    use strata_base::{Hlc, TableId};
    use strata_node_api::{Catalog, Table, TableShard, TableState};

    fn empty() -> ClusterDocument {
        let text =
            r#"{"cluster": "", "incarnation": "0000000000000001", "number": 0, "shards": [], "lives": [], "tables": [], "settings": {}}"#;
        serde_json::from_str(text).expect("it is a document")
    }

    #[test]
    fn a_table_that_was_created_without_the_bucket_is_added_with_its_data() {
        let shard = TableShard { shard: strata_base::ShardId(7), slots: strata_base::SlotRange::ALL, members: vec![], origin: None };
        let table = Table { id: TableId(1), name: "jobs".into(), state: Serving, shards: vec![shard], load: None };
        let mut document = empty();
        follow(&mut document, &Catalog { tables: vec![table], ..Catalog::default() }, 50);
        assert_eq!((document.tables[0].lifetime.since_ms, document.shards[0].added_at()), (Some(50), Some(Hlc::from_millis(50))));
    }

    #[test]
    fn a_standby_is_noted_until_its_promotion_and_no_role_waits_for_that() {
        let mut document = ClusterDocument { tables: vec![TableDocument::default()], ..empty() };
        for (role, expected) in [(StreamRole::Standby, r#"{"streams":"Standby"}"#), (StreamRole::Primary, "{}")] {
            let catalog = Catalog { version: 1, streams: [(String::new(), role)].into(), ..Catalog::default() };
            assert!(agrees(&document, &catalog));
            note_roles(&mut document, &catalog);
            note_roles(&mut document, &Catalog::default());
            assert_eq!(serde_json::json!(document.tables[0].settings).to_string(), expected);
        }
    }

    #[test]
    fn one_table_of_a_name_lives_at_each_moment() {
        let mut document = empty();
        let versions: [(u64, &[TableState]); 4] = [(10, &[Staged]), (20, &[Serving]), (30, &[Serving, Staged]), (15, &[Closing, Serving])];
        for (now_ms, states) in versions {
            let table = |(id, &state)| Table { id: TableId(id), name: "features".into(), state, shards: vec![], load: None };
            let catalog = Catalog { tables: (1..).zip(states).map(table).collect(), ..Catalog::default() };
            assert!(!agrees(&document, &catalog));
            follow(&mut document, &catalog, now_ms);
            assert!(agrees(&document, &catalog));
        }
        let at = |document: &ClusterDocument, ms| document.tables.iter().map(|table| table.lifetime.contains(ms)).collect::<Vec<_>>();
        assert_eq!([19, 20, 21].map(|ms| at(&document, ms)), [[false, false], [true, false], [false, true]], "though a clock was behind");
        postpone(&mut document, 21, 90);
        assert_eq!([89, 90].map(|ms| at(&document, ms)), [[true, false], [false, true]]);
    }
}
