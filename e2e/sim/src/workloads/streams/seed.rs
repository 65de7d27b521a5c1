//! The admin stages a seed of the pair's primary, checks what its leaders report for a while, and drops it.

use crate::{
    checkers::{committed::CommittedLog, contents::SEEDED},
    models::{bucket::plan_from, cluster::Cluster},
    runtime::Context,
    time::{MILLI, SECOND},
    violation::Check,
};
use strata_archive::{
    Cut,
    restore::{Plan, Target},
};
use strata_base::{StreamRole, TableId};
use strata_kv::format::change_stream::{Role, stream_of};
use strata_node_api::{ArchivePlace, Catalog, Load, Seed, ShardOrigin, Table, stream_name};

const NAME: &str = "seeded";

#[derive(Default)]
pub(super) struct Seeder {
    /// When the staged table is dropped, in microseconds.
    until: u64,
    is_counted: bool,
}

impl Seeder {
    /// Changes the next version of the catalog, if that is due.
    pub(super) fn step(&mut self, cx: &mut Context, cluster: &Cluster, committed: &CommittedLog, source: TableId, next: &mut Catalog) {
        let is_working = cx.now() < cx.options.trouble_micros;
        match next.table(SEEDED) {
            Some(table) if is_working && cx.now() < self.until => self.check(cx, cluster, table),
            Some(_) => {
                next.tables.pop();
                next.streams.remove(NAME);
            }
            None if is_working && next.last_table < SEEDED && cx.rng.streams.u8(..30) == 0 => {
                let Some(table) = staged(cx, cluster, committed, source) else { return };
                (self.until, next.last_table) = (cx.now() + cx.rng.streams.u64(SECOND..8 * SECOND), SEEDED);
                next.tables.push(table);
                // A forced promotion changes the role of the name before the operator drops its seed.
                next.streams.insert(NAME.to_owned(), StreamRole::Primary);
            }
            None => {}
        }
    }

    /// Each shard is a standby of the source, and at its cut.
    fn check(&mut self, cx: &mut Context, cluster: &Cluster, table: &Table) {
        let source = table.load.as_ref().and_then(|load| load.seed.as_ref()).map(|seed| &seed.stream);
        for shard in &table.shards {
            let Some(stream) = cluster.leader(shard.shard).and_then(|(_, led)| led.stream) else { continue };
            if !stream.is_standby
                || stream.follows.as_ref() != source
                || shard.origin.map(|cut| cut.hlc.millis()) != Some(stream.position_ms)
            {
                return cx.fail(Check::Mirror.says(format!("the seed {shard:?} of {source:?} reports {stream:?}")));
            }
            cx.counts.streams.seeds += u64::from(!std::mem::replace(&mut self.is_counted, true));
        }
    }
}

/// None unless the bucket has the source as a primary.
fn staged(cx: &Context, cluster: &Cluster, committed: &CommittedLog, source: TableId) -> Option<Table> {
    let Plan { parent, mut shards, .. } = plan_from(cluster.bucket.as_ref()?.store.inner(), cx.now() / MILLI, Target::Latest).ok()?;
    shards.retain(|shard| shard.table == source);
    shards.sort_by_key(|shard| shard.slots);
    let is_primary = shards.iter().all(|from| {
        let mut now = committed.shards_of(source, from.slots).map(|shard| shard.state);
        now.all(|state| state.role == Role::Primary && state.since.max(state.promoted) <= from.cut.hlc)
    });
    let mut table = super::pair::staged_table(cx, cluster, (SEEDED, NAME), shards.iter().map(|shard| shard.slots).collect());
    for (shard, from) in table.shards.iter_mut().zip(&shards) {
        let Cut { fork_epoch, index, term, hlc } = from.cut;
        shard.origin = Some(ShardOrigin { shard: from.shard, fork_epoch, index, term, hlc });
    }
    let seed = Some(Seed { stream: stream_name(stream_of(parent.incarnation, source)), supersedes: None });
    let source = ArchivePlace { store: parent.place.store, bucket: parent.place.bucket, path: parent.path.path().to_owned() };
    let load = Some(Load { request: String::new(), source, build: parent.incarnation, seed });
    (is_primary && !shards.is_empty()).then_some(Table { load, ..table })
}
