//! Staged tables: each first member creates its own replicas, empty or from a load, which it fetches as it would a restore.
//!
//! Nobody waits for anybody: a member that misses the stage gets a snapshot from its leader. A fetch that failed stays failed, and is reported, until the
//! operator drops the table.

use crate::{
    descriptor::Descriptor,
    host::{
        control::{Control, context::ControlContext},
        mail::message::{ArchiveTask, Task},
    },
};
use strata_node_api::{TableShard, TableState};

impl Control {
    /// Goes on with the replicas of staged tables that are not here yet.
    pub(super) fn create_staged<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        let catalog = self.state.routes.catalog().clone();
        for table in catalog.in_state(TableState::Staged) {
            let missing: Vec<TableShard> = table.shards.iter().filter(|shard| self.lacks(cx, shard)).cloned().collect();
            missing.iter().for_each(|shard| self.place(cx, shard.shard));
            // What is refused is tried again.
            if table.load.is_none() {
                for TableShard { shard, slots, members, .. } in missing {
                    let descriptor = Box::new(Descriptor::create(shard, table.id, slots, &members));
                    self.give(cx, shard, Task::Create { ticket: None, descriptor, restored: None });
                }
            } else if cx.has_archiver() && !missing.is_empty() {
                cx.env.post.archive_task(ArchiveTask::Load { table: table.clone(), missing });
            }
        }
    }

    /// Whether this node is a first member, and never had its replica.
    fn lacks<T>(&self, cx: &ControlContext<'_, T>, TableShard { shard, members, .. }: &TableShard) -> bool {
        let had_it = cx.shards.has_begun(*shard) || cx.shards.was_removed(*shard);
        !had_it && members.iter().any(|member| member.store == self.state.identity.store)
    }
}
