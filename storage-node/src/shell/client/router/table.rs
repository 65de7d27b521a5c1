//! Which table a router serves. All parts of a call go to one table; where that is replaced meanwhile, the whole call goes to its successor.

use super::{Router, command_deadline};
use crate::routes::{RouteTable, TableRoutes};
use bytes::Bytes;
use strata_base::TableId;
use strata_kv::{ErrorReply, Reply};

/// What a call is answered whose table is not that of its name any more. Whatever it did is gone with that table, so it may be repeated.
pub(super) const REPLACED: Reply = Reply::Error(ErrorReply::fixed("ERR the table was replaced; the command was not executed, try again"));

/// The table of a router.
#[derive(Clone, Debug)]
pub(super) struct Binding {
    /// Empty for the default table.
    name: Bytes,
    /// The table that had the name when the router looked last.
    id: Option<TableId>,
}

impl Binding {
    pub(super) const DEFAULT: Binding = Binding { name: Bytes::new(), id: Some(TableId::DEFAULT) };
}

impl Router {
    /// Whether a call is to be repeated after [`Router::follow_table`]. Its reply alone does not tell: a script can give any.
    pub fn is_replaced(&self, reply: &Reply) -> bool {
        *reply == REPLACED && self.table(&self.routes()).is_none()
    }

    /// The name of its table; empty for the default table.
    pub fn table_name(&self) -> &Bytes {
        &self.table.name
    }

    /// A router for the table of another name. Unless that is the default table, [`Router::follow_table`] finds it.
    #[must_use]
    pub fn of_table(&self, name: Bytes) -> Router {
        let table = if name.is_empty() { Binding::DEFAULT } else { Binding { name, id: None } };
        Router { table, ..self.clone() }
    }

    /// A router for the table with an id, if the catalog has it.
    pub(super) fn of_table_id(&self, id: TableId) -> Option<Router> {
        let name = Bytes::from(self.routes().catalog().name_of(id)?.to_owned());
        Some(Router { table: Binding { name, id: Some(id) }, ..self.clone() })
    }

    /// Whether the transactions of its table may span shards.
    pub fn spans_shards(&self, routes: &RouteTable) -> bool {
        self.table.id.is_some_and(|id| routes.catalog().spans_shards(id))
    }

    /// The table and its quota, if that limits commands or written bytes.
    pub fn rate_quota(&self, routes: &RouteTable) -> Option<(TableId, strata_node_api::Quota)> {
        let id = self.table.id?;
        let quota = routes.catalog().quota_of(id)?;
        quota.commands_per_second.or(quota.write_bytes_per_second).map(|_| (id, *quota))
    }

    /// The shards of its table; none where another table, or none, has the name by these routes.
    pub fn table<'a>(&self, routes: &'a RouteTable) -> Option<TableRoutes<'a>> {
        routes.table(&self.table.name).filter(|table| Some(table.id) == self.table.id)
    }

    /// Turns to the table that has the name now, and waits for a switch that is under way. Whether it keeps all keys in one slot.
    pub async fn follow_table(&mut self) -> Result<bool, ErrorReply> {
        let name = self.table.name.clone();
        let settled = |routes: &RouteTable| match routes.table(&name) {
            Some(table) => Some(Some((table.id, table.is_one_slot()))),
            None => (!routes.is_switching(&name)).then_some(None),
        };
        let shown = name.escape_ascii();
        let (id, is_one_slot) = self
            .await_route(command_deadline(), settled)
            .await
            .ok_or_else(|| ErrorReply::new(format!("LOADING table {shown} is being replaced; the command was not executed, try again")))?
            .ok_or_else(|| ErrorReply::new(format!("ERR table {shown} does not exist: declare it in spec.tables of the KVCluster")))?;
        self.table.id = Some(id);
        Ok(is_one_slot)
    }
}
